package millstream

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"slices"
	"sync"
	"time"

	"millstream/pb"
)

// The causes with which the context of a handler ends.
var (
	errLeaseLost    = errors.New("the lease is lost; the entry may be processed again")
	errJobCancelled = errors.New("the entry was cancelled")
	errGracePassed  = errors.New("the handler did not finish within the grace time")
)

// ConsumeOptions change a worker.
type ConsumeOptions struct {
	// Concurrency is the number of calls of the handler that run at a time, at most 10,000. Zero: 1.
	Concurrency int

	// HandlerTimeout sets the deadline of a handler's context. The delivery then fails, and another handler takes the place. The late
	// result is ignored. The time in which a returned batch waits does not count. Zero: no limit.
	HandlerTimeout time.Duration

	// Grace is how long handlers may run after a stop. Then their contexts end, and their entries are released. Zero: 30 s.
	Grace time.Duration

	// Name is that of the consumer. The default is unique, contains the host name and the process id, and is deleted after a stop.
	Name string

	// MaxEntries limits the entries that the worker holds, including those that wait for a handler. A crash counts as a failed delivery
	// of each. Zero: twice Concurrency, and while the handlers are fast, up to 256 or 16 times Concurrency, whichever is more.
	// [Client.ConsumeBulk] multiplies Concurrency by its size for this.
	MaxEntries int

	// MaxBytes limits the size of those entries. Zero: 16 MiB.
	MaxBytes int
}

// worker has the state of one call of Client.Consume or Client.ConsumeBulk.
type worker struct {
	client  *Client
	handler BulkHandler
	options ConsumeOptions
	start   *pb.ConsumeStart
	logger  *slog.Logger
	timeout time.Duration
	// It has the values of the caller's context, and ends when the worker returns.
	lifetime context.Context
	// It has an element when the state may have changed.
	changed chan struct{}
	results results

	// It guards the rest, the jobs and the tasks. Only run, update, locked, later, wait, and the methods that block are called without it.
	mu sync.Mutex
	// The deliveries whose leases the worker extends, by their tokens.
	held      map[uint64]*job
	heldBytes int
	waiting   []*job
	// The tasks that start before the jobs that wait. Only a stop releases them, or a split might never end.
	repeats     []*task
	running     map[*task]bool
	unconfirmed map[uint64]*pb.Settlement
	// The deliveries that were released while they waited, until a node confirms that.
	returning map[uint64]bool
	// The number of tasks whose batches are on their way. They count against the concurrency, so that 1 keeps the results in order.
	storing int
	window  window
	// When a handler has last started, or entries have begun to wait.
	progressAt                      time.Time
	lease                           time.Duration
	extension, waitCheck, bulkCheck *time.Timer
	// Nil unless a node has accepted a call.
	call                                        *consumeCall
	isDrained                                   bool
	isStopping, isClosing, hasConnectionStopped bool
	// A node has got the start of a call, and may already lease entries for it.
	isCalling bool
	fatal     error
}

// Consume passes the entries of a group to a handler until the context ends, and extends their leases. The group needs a policy with a
// lease; see [Client.DeclareQueue]. At the end, it releases the entries that wait, lets the running handlers finish, and returns nil.
//
// It fails with [ErrUnavailable] if the first connection takes [Options.Timeout]; later it reconnects without a limit. It fails with
// [ErrRefused] if a node refuses it, as after the deletion of the group, or if the user may not apply the batch of a handler. It fails
// with [ErrOutcomeUnknown] if results remain unconfirmed after a stop.
func (c *Client) Consume(ctx context.Context, stream, group string, handler Handler, options ConsumeOptions) error {
	if handler == nil {
		return invalid("handler", "must not be nil")
	}
	single := func(ctx context.Context, deliveries []Delivery) (*Batch, error) { return handler(ctx, deliveries[0]) }
	return c.ConsumeBulk(ctx, stream, group, 1, single, options)
}

// ConsumeBulk is like [Client.Consume], but passes up to size entries, 1 to 1,000, to each call of the handler, in the order of their
// delivery. A call starts with fewer when the first has waited 50 ms, or when MaxEntries or MaxBytes allows no more.
func (c *Client) ConsumeBulk(ctx context.Context, stream, group string, size int, handler BulkHandler, options ConsumeOptions) error {
	options.Concurrency, options.Grace = cmp.Or(options.Concurrency, 1), cmp.Or(options.Grace, 30*time.Second)
	options.MaxBytes = cmp.Or(options.MaxBytes, 16<<20)
	window := newWindow(options.Concurrency, size, options.MaxEntries)
	switch {
	case handler == nil:
		return invalid("handler", "must not be nil")
	case size < 1 || size > bulkSizeMax:
		return invalid("size", "must be from 1 to 1,000")
	case min(options.Concurrency, window.base) < 1 || max(options.Concurrency, window.base) > windowEntriesMax:
		return invalid("options", "Concurrency and MaxEntries must be from 1 to 10,000")
	case options.MaxBytes < 0 || options.Grace < time.Millisecond || options.HandlerTimeout != 0 && options.HandlerTimeout < time.Millisecond:
		return invalid("options", "MaxBytes must not be negative, and Grace and HandlerTimeout must be at least 1 ms")
	case ctx.Err() != nil:
		return nil
	}
	host, _ := os.Hostname()
	start := &pb.ConsumeStart{
		Stream:         stream,
		Group:          group,
		Consumer:       cmp.Or(options.Name, fmt.Sprintf("%s-%d-%06x", host, os.Getpid(), rand.N(1<<24))),
		MaxEntries:     uint32(window.base),
		MaxBytes:       uint64(options.MaxBytes),
		ExtendsLeases:  true,
		DeleteConsumer: options.Name == "",
	}
	lifetime, end := context.WithCancel(context.WithoutCancel(ctx))
	defer end()
	w := &worker{
		client:      c,
		handler:     handler,
		options:     options,
		start:       start,
		logger:      c.logger.With("stream", stream, "group", group),
		timeout:     cmp.Or(c.calls.timeout, defaultTimeout),
		lifetime:    lifetime,
		changed:     make(chan struct{}, 1),
		held:        map[uint64]*job{},
		running:     map[*task]bool{},
		unconfirmed: map[uint64]*pb.Settlement{},
		returning:   map[uint64]bool{},
		window:      window,
	}
	w.results.bytesMax, w.results.waitMax = batchBytesMax(w.timeout), w.timeout/10
	w.results.call = func(request *pb.BatchRequest) error {
		return c.calls.callUnlessFull(lifetime, request, &pb.BatchResponse{}, c.calls.limitOf(lifetime, request))
	}
	defer context.AfterFunc(ctx, func() { w.update(w.stop) })()
	defer context.AfterFunc(c.closing, func() { w.update(w.stopForClose) })()
	return w.run()
}

func (w *worker) run() (err error) {
	go func() {
		err := w.stayConnected(w.lifetime)
		w.update(func() {
			w.fatal, w.hasConnectionStopped = cmp.Or(w.fatal, err), true
			w.stop()
		})
	}()
	for !w.wait(time.Hour, func() bool { return w.isStopping }) {
	}
	w.wait(w.options.Grace, func() bool { return len(w.running) == 0 })
	w.update(w.abandonHandlers)
	w.wait(w.timeout, func() bool {
		return w.storing == 0 && (w.hasConnectionStopped || len(w.unconfirmed) == 0 && (!w.isCalling || w.isDrained))
	})
	w.update(func() {
		results := w.storing
		for _, settlement := range w.unconfirmed {
			if settlement.Action != pb.SettleAction_SETTLE_ACTION_RELEASE {
				results++
			}
		}
		if err = w.fatal; err == nil && results > 0 {
			err = &Error{message: fmt.Sprintf("no node confirmed the results of %d deliveries", results), kind: ErrOutcomeUnknown}
		}
		// The node must end the call. After a cancelled one, it would keep the consumer.
		if w.isClosing = true; w.call != nil {
			w.call.finish()
		}
	})
	w.wait(closeTime, func() bool { return w.call == nil })
	return err
}

// update changes the state.
func (w *worker) update(change func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	change()
	if w.isStopping {
		signal(w.changed)
	}
}

func (w *worker) locked(condition func() bool) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return condition()
}

func (w *worker) later(delay time.Duration, change func()) *time.Timer {
	return time.AfterFunc(delay, func() { w.update(change) })
}

// wait returns whether a condition for the shutdown has become true within the limit.
func (w *worker) wait(limit time.Duration, condition func() bool) bool {
	timer := time.NewTimer(limit)
	defer timer.Stop()
	for !w.locked(condition) {
		select {
		case <-w.changed:
		case <-timer.C:
			return false
		}
	}
	return true
}

func (w *worker) stop() {
	if !w.isStopping {
		w.isStopping = true
		w.sendDrain()
		for _, task := range w.repeats {
			w.release(task.jobs...)
		}
		w.repeats = nil
		w.releaseWaiting(0)
	}
}

// stopForClose stops a worker whose client has begun to close, because its handlers can no longer use producers.
func (w *worker) stopForClose() {
	if !w.isStopping {
		w.fatal = errClientClosed
		w.stop()
	}
}

func (w *worker) abandonHandlers() {
	if len(w.running) > 0 {
		w.logger.Warn("millstream: handlers did not finish; their entries are released", "handlers", len(w.running))
	}
	for task := range w.running {
		delete(w.running, task)
		task.cancel(errGracePassed)
		w.release(task.jobs...)
	}
}

// releaseWaiting keeps this many of the oldest entries.
func (w *worker) releaseWaiting(kept int) {
	kept = min(kept, len(w.waiting))
	for _, job := range w.waiting[kept:] {
		w.returning[job.Token] = true
	}
	// Before the releases, or the node would deliver those entries to this worker again.
	w.sendWindow()
	for _, job := range w.waiting[kept:] {
		w.release(job)
	}
	w.waiting = slices.Delete(w.waiting, kept, len(w.waiting))
}

// releaseBeyond releases the newest entries that wait, until the rest fits into a window of this size.
func (w *worker) releaseBeyond(size int) {
	if w.call != nil {
		w.releaseWaiting(max(size-w.call.busy, 0))
	}
}

// isPaused keeps the entries of a lone handler in their order: it accepts none that could overtake those on their way back to the group.
func (w *worker) isPaused() bool {
	return w.options.Concurrency == 1 && len(w.returning) > 0
}

func (w *worker) accept(call *consumeCall, message *pb.LeasedEntries) {
	now, earlier, hasRetry := time.Now(), len(w.waiting), false
	if earlier == 0 {
		w.progressAt = now
	}
	for _, leased := range message.Entries {
		delivery := Delivery{Entry: fromEntry(leased.Entry), DeliveryCount: int64(leased.DeliveryCount), Token: leased.Token}
		job := &job{Delivery: delivery, receivedAt: now, call: call}
		hasRetry = hasRetry || job.DeliveryCount > 1
		w.held[job.Token], w.waiting = job, append(w.waiting, job)
		w.heldBytes += job.bytes()
	}
	if w.isStopping {
		w.releaseWaiting(0)
	} else if w.isPaused() {
		w.releaseWaiting(earlier)
	}
	if hasRetry {
		// A crash would use up a delivery of each entry that waits, and this may be its last one.
		w.returnToBase()
	}
	w.setLease(message.LeaseMs)
	w.startHandlers()
}

func (w *worker) startHandlers() {
	for len(w.running)+w.storing < w.options.Concurrency {
		task := w.nextTask()
		if task == nil {
			break
		}
		if task.jobs = slices.DeleteFunc(task.jobs, w.dropIfLost); len(task.jobs) > 0 {
			w.progressAt = time.Now()
			w.begin(task)
		}
	}
	if w.waitCheck == nil {
		w.checkWaiting()
	}
}

// nextTask returns nil if none can start yet.
func (w *worker) nextTask() (next *task) {
	// Without a call, the leases of the repeats may expire.
	if w.call == nil {
		return nil
	}
	if len(w.repeats) > 0 {
		next, w.repeats[0], w.repeats = w.repeats[0], nil, w.repeats[1:]
	} else if len(w.waiting) > 0 && !w.waitsForMore() {
		count := min(len(w.waiting), w.window.bulkSize)
		next = newTask(slices.Clone(w.waiting[:count]), false)
		clear(w.waiting[:count])
		w.waiting = w.waiting[count:]
	}
	return next
}

// waitsForMore tells whether further entries may still join those that wait. If so, a timer ends that time.
func (w *worker) waitsForMore() bool {
	if len(w.waiting) >= w.window.bulkSize || len(w.held) >= w.window.size || w.heldBytes >= w.options.MaxBytes {
		return false
	}
	left := bulkWaitTime - time.Since(w.waiting[0].receivedAt)
	if left > 0 && w.bulkCheck == nil {
		w.bulkCheck = w.later(left, func() {
			w.bulkCheck = nil
			w.startHandlers()
		})
	}
	return left > 0
}

// dropIfLost takes a job without a lease from a task that has not started.
func (w *worker) dropIfLost(job *job) bool {
	if w.held[job.Token] != nil {
		return false
	}
	job.call.busy--
	// This only frees the entry's place in the window.
	w.release(job)
	return true
}

// checkWaiting gives the entries that wait behind slow handlers to other consumers.
func (w *worker) checkWaiting() {
	w.waitCheck = nil
	if len(w.waiting) == 0 || w.call == nil {
		return
	}
	untilStall := stallTime - time.Since(w.progressAt)
	if untilStall <= 0 {
		w.shrink(0)
		return
	}
	untilLate := waitTimeMax - time.Since(w.waiting[0].receivedAt)
	if untilLate <= 0 {
		// Entries of a larger window can arrive after it has shrunk.
		if max(w.window.size, len(w.waiting)+w.call.busy) > w.window.base {
			w.shrink(min(w.window.size, w.window.base))
		}
		untilLate = waitTimeMax
	}
	w.waitCheck = w.later(min(untilStall, untilLate), w.checkWaiting)
}

// shrink releases the entries that wait beyond a smaller window.
func (w *worker) shrink(size int) {
	w.window.resize(size)
	w.releaseBeyond(size)
}

func (w *worker) returnToBase() {
	w.window.resize(min(w.window.size, w.window.base))
	w.releaseBeyond(w.window.base)
}

// vacate gives the place of a task to the next one.
func (w *worker) vacate(task *task) {
	delete(w.running, task)
	hasRetry := false
	for _, job := range task.jobs {
		job.call.busy--
		hasRetry = hasRetry || job.DeliveryCount > 1
	}
	w.window.record(time.Since(task.startedAt), len(task.jobs))
	// Neither a circuit breaker nor a held tenant stops the entries that wait here, and more retries often follow a retry.
	if task.hasFailed || task.isRepeat || hasRetry {
		w.returnToBase()
	}
	w.sendWindow()
	w.startHandlers()
}
