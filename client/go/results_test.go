// test.sh builds without a module, and so with the timers of older versions, which synctest refuses.
//go:debug asynctimerchan=0

package millstream

import (
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"millstream/pb"
)

func TestResultsThatWaitShareACallAndKeepTheirOutcomes(t *testing.T) {
	entry, large := Map{"n": "1"}, Map{"n": strings.Repeat("x", 400)}
	plain := func(name string) *Batch { return NewBatch().Append(name, entry) }
	acknowledging := plain("c")
	acknowledging.operations = append(acknowledging.operations, &pb.BatchOperation{Operation: &pb.BatchOperation_Ack{Ack: &pb.AckRequest{}}})
	abc := []*Batch{plain("a"), plain("b"), plain("c")}
	for name, c := range map[string]struct {
		// The first one is in progress while the others arrive.
		batches []*Batch
		// The outcome of each call with the stream "c".
		err error
		// The streams of each call, sorted, and those of the results that have failed.
		calls, failed string
	}{
		"success":            {abc, nil, "a bc", ""},
		"a refusal":          {abc, ErrConflict, "a b bc c", "c"},
		"a full stream":      {abc, ErrStreamFull, "a b bc c", "c"},
		"an unknown outcome": {abc, ErrOutcomeUnknown, "a bc", "bc"},
		"a lone refusal":     {abc[2:], ErrConflict, "c", "c"},
		"the limit of bytes": {[]*Batch{plain("a"), NewBatch().Append("b", large), NewBatch().Append("c", large), NewBatch().Append("d", large)}, nil, "a bc d", ""},
		"a large result":     {[]*Batch{plain("a"), plain("b"), NewBatch().Append("c", large).Append("c", large), plain("d")}, nil, "a bd cc", ""},
		"an acknowledgement": {[]*Batch{plain("a"), plain("b"), acknowledging, plain("d")}, nil, "a bd c", ""},
		"a call that hangs":  {abc, nil, "a b c", ""},
		"conditions and trims": {[]*Batch{
			plain("a"), plain("b"), plain("c").IfLastID("c", Start), NewBatch().Append("d", entry, IfKeyLastID(Start)),
			NewBatch().Append("e", entry, MaxLength(1)), plain("f").DeleteKey("b"), plain("g").SetString("k", "v", 0),
		}, nil, "a bg c d e f", ""},
	} {
		synctest.Test(t, func(t *testing.T) {
			var mu sync.Mutex
			var calls []string
			answer := make(chan struct{})
			r := &results{bytesMax: 1000, waitMax: time.Second, call: func(request *pb.BatchRequest) error {
				<-answer
				streams := ""
				for _, operation := range request.Operations {
					streams += operation.GetAppend().GetStream()
				}
				mu.Lock()
				defer mu.Unlock()
				if calls = append(calls, streams); strings.Contains(streams, "c") {
					return c.err
				}
				return nil
			}}
			outcomes := make([]error, len(c.batches))
			for i, batch := range c.batches {
				request := batch.request()
				request.Operations = append(request.Operations, &pb.BatchOperation{Operation: &pb.BatchOperation_Settle{Settle: &pb.SettleRequest{}}})
				go func() { outcomes[i] = r.store(request) }()
				synctest.Wait()
			}
			if name == "a call that hangs" {
				time.Sleep(2 * time.Second)
			}
			close(answer)
			time.Sleep(10 * gatherTimeMax)
			synctest.Wait()
			failed := ""
			for i, err := range outcomes {
				if err != nil && errors.Is(err, c.err) {
					failed += c.batches[i].operations[0].GetAppend().Stream
				} else if err != nil {
					t.Errorf("%s: %v", name, err)
				}
			}
			if slices.Sort(calls); strings.Join(calls, " ") != c.calls || failed != c.failed {
				t.Errorf("%s: the calls are %v, and %q have failed", name, calls, failed)
			}
		})
	}
}

func TestFastHandlersAllShareACallAndOneAcknowledgement(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var acks []int
		r := &results{bytesMax: 1000, waitMax: time.Second, call: func(request *pb.BatchRequest) error {
			acks = append(acks, len(request.Operations[len(request.Operations)-1].GetSettle().Settlements))
			time.Sleep(time.Millisecond)
			return nil
		}}
		var handlers sync.WaitGroup
		for range 5 {
			handlers.Go(func() {
				for range 3 {
					ack := &pb.BatchOperation_Settle{Settle: &pb.SettleRequest{Settlements: []*pb.Settlement{{}}}}
					_ = r.store(&pb.BatchRequest{Operations: []*pb.BatchOperation{{Operation: ack}}})
					time.Sleep(time.Microsecond)
				}
			})
			synctest.Wait()
		}
		handlers.Wait()
		time.Sleep(gatherTimeMax)
		if synctest.Wait(); !slices.Equal(acks, []int{1, 5, 5, 4}) {
			t.Errorf("the calls acknowledge %v jobs", acks)
		}
	})
}
