package millstream

import "time"

const (
	windowEntriesMax = 10_000
	// The outcomes of one call of a handler fit into one message.
	bulkSizeMax = messageSettlementsMax
	// For this time, an entry waits for others to share its call of the handler.
	bulkWaitTime = 50 * time.Millisecond
	// A window doubles if the handlers finish it in less than the first time, and halves if they need more than the second.
	windowTimeMin = 25 * time.Millisecond
	windowTimeMax = 100 * time.Millisecond
	// If an entry has waited this long for a handler, those beyond the base go to other consumers.
	waitTimeMax = 200 * time.Millisecond
	// If no handler has started for this time, all entries that wait go to other consumers.
	stallTime = 2 * time.Second
)

// window decides how many unsettled entries a worker may have. Many entries share a commit in a large one, but wait behind slow
// handlers while other workers may be idle.
type window struct {
	// It is above the base only while the handlers are fast, and below it only while they are very slow.
	size                 int
	base, most, handlers int
	// The greatest number of entries for one handler.
	bulkSize int
	// The jobs that have ended since the last decision, and their time together.
	jobs int
	busy time.Duration
}

// newWindow returns a window that grows only if the user has chosen no size.
func newWindow(handlers, bulkSize, chosen int) window {
	if chosen != 0 {
		return window{size: chosen, base: chosen, most: chosen, handlers: handlers, bulkSize: bulkSize}
	}
	base := min(2*bulkSize*handlers, windowEntriesMax)
	return window{size: base, base: base, most: min(max(256, 8*base), windowEntriesMax), handlers: handlers, bulkSize: bulkSize}
}

// record takes the time for which some jobs have occupied a handler.
func (w *window) record(took time.Duration, jobs int) {
	w.jobs, w.busy = w.jobs+jobs, w.busy+took
	switch elapsed := w.busy / time.Duration(w.handlers); {
	case took >= stallTime:
		w.resize(min(w.base, w.bulkSize*w.handlers))
	case w.size < w.base || elapsed > windowTimeMax:
		w.resize(max(w.size/2, w.base))
	case w.jobs < w.size:
		// A few fast jobs say little about the next ones.
	case elapsed < windowTimeMin:
		w.resize(min(2*w.size, w.most))
	default:
		w.resize(w.size)
	}
}

// resize also begins the next measurement.
func (w *window) resize(size int) {
	w.size, w.jobs, w.busy = size, 0, 0
}
