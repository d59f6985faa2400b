package millstream

import (
	"slices"
	"testing"
	"time"
)

func TestAWindowFollowsTheTimeOfItsHandlers(t *testing.T) {
	type phase struct {
		jobs int
		took time.Duration
		size int
	}
	const ms = time.Millisecond
	for name, c := range map[string]struct {
		handlers, chosen int
		phases           []phase
	}{
		"it doubles once for each window": {1, 0, []phase{{1, 0, 2}, {1, 0, 4}, {3, 0, 4}, {1, 0, 8}, {1000, 0, 256}}},
		"it stays between the two times":  {1, 0, []phase{{1000, ms, 32}, {1000, 3 * ms, 32}, {1000, 10 * ms, 8}, {10, time.Second, 2}}},
		"handlers share the work":         {100, 0, []phase{{10_000, 10 * ms, 400}, {10_000, ms, 1600}}},
		"a node limits it":                {4000, 0, []phase{{50_000, 0, 10_000}}},
		"nothing waits behind long jobs":  {3, 0, []phase{{1000, 0, 256}, {1, stallTime, 3}, {1, ms, 6}}},
		"a chosen size does not grow":     {2, 5, []phase{{1000, 0, 5}, {1, stallTime, 2}, {1, time.Second, 5}}},
	} {
		w := newWindow(c.handlers, 1, c.chosen)
		for _, phase := range c.phases {
			for range phase.jobs {
				w.record(phase.took, 1)
			}
			if w.size != phase.size {
				t.Errorf("%s: the size is %d after %+v", name, w.size, phase)
			}
		}
	}
}

func TestAWindowHasRoomForTheEntriesOfEachCall(t *testing.T) {
	w := newWindow(2, 100, 0)
	sizes := []int{w.size}
	for _, took := range []time.Duration{0, 0, 0, 0, stallTime, 0} {
		w.record(took, 100)
		sizes = append(sizes, w.size)
	}
	if !slices.Equal(sizes, []int{400, 400, 400, 400, 800, 200, 400}) {
		t.Errorf("the sizes are %v", sizes)
	}
}

func TestACallWaitsOnlyForEntriesThatTheWindowAllows(t *testing.T) {
	for _, c := range []struct {
		bulkSize, maxEntries, maxBytes int
		waits                          bool
	}{{2, 2, 101, true}, {1, 2, 101, false}, {2, 1, 101, false}, {2, 2, 100, false}} {
		lone := &job{receivedAt: time.Now().Add(time.Hour)}
		w := &worker{waiting: []*job{lone}, held: map[uint64]*job{1: lone}, heldBytes: 100, options: ConsumeOptions{MaxBytes: c.maxBytes}}
		w.window = newWindow(1, c.bulkSize, c.maxEntries)
		if w.waitsForMore() != c.waits {
			t.Errorf("%+v does not hold", c)
		}
	}
}
