package millstream

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"slices"
	"strings"
	"time"

	"millstream/pb"
)

// job is a delivery that a worker has.
type job struct {
	Delivery
	receivedAt time.Time
	// The call that has delivered it.
	call *consumeCall
	// The task that has it. Nil while it waits for a handler.
	task *task
	// An extension is on its way.
	isExtending bool
}

// bytes is an upper bound for its size in the window. A node also counts the encoding of each field.
func (j *job) bytes() (sum int) {
	const encodingBytesMax = 8
	for _, field := range j.Fields {
		sum += encodingBytesMax + len(field.Name) + len(field.Value)
	}
	return sum
}

// task is one call of the handler.
type task struct {
	jobs []*job
	// The jobs were part of an earlier task.
	isRepeat bool
	// The rest is set from its start on. The timer is for HandlerTimeout.
	startedAt time.Time
	cancel    context.CancelCauseFunc
	timer     *time.Timer
	// One for each job.
	states []deliveryState
	// The number of jobs that the worker no longer has.
	lost int
	// The jobs that the handler has not failed, once it has returned.
	succeeded []*job
	// The handler has returned a batch.
	isStoring bool
	// More failures may follow, so the window returns to its base.
	hasFailed bool
}

// newTask takes over the slice.
func newTask(jobs []*job, isRepeat bool) *task {
	for _, job := range jobs {
		job.call.busy++
	}
	return &task{jobs: jobs, isRepeat: isRepeat}
}

// begin starts the handler of a task.
func (w *worker) begin(task *task) {
	ctx, cancel := context.WithCancelCause(w.lifetime)
	w.running[task], task.startedAt, task.cancel = true, time.Now(), cancel
	task.states = make([]deliveryState, len(task.jobs))
	deliveries := make([]Delivery, len(task.jobs))
	for i, job := range task.jobs {
		job.task, job.state = task, &task.states[i]
		deliveries[i] = job.Delivery
	}
	if limit := w.options.HandlerTimeout; limit > 0 {
		exceeded := fmt.Errorf("the handler exceeded its time limit of %v: %w", limit, context.DeadlineExceeded)
		limited, stop := context.WithTimeoutCause(ctx, limit, exceeded)
		ctx, task.cancel = limited, func(why error) { cancel(why); stop() }
		// The context cannot replace the timer, because it also ends with the leases, while the handler keeps its place.
		task.timer = time.AfterFunc(limit, func() {
			<-limited.Done()
			w.update(func() {
				if w.running[task] {
					w.failTask(task, exceeded)
					w.vacate(task)
				}
			})
		})
	}
	go w.process(ctx, task, deliveries)
}

// process runs the handler, and reports its result.
func (w *worker) process(ctx context.Context, task *task, deliveries []Delivery) {
	defer task.cancel(nil)
	var batch *Batch
	// It stays if the handler calls runtime.Goexit.
	err := errors.New("the handler has ended its goroutine")
	var endSpan func(error)
	defer func() {
		if value := recover(); value != nil {
			err = fmt.Errorf("panic: %v", value)
			w.logger.Error("millstream: the handler has panicked", "id", task.jobs[0].ID, "panic", value, "stack", string(debug.Stack()))
		}
		if err = w.complete(ctx, task, batch, err); endSpan != nil {
			endSpan(task.spanError(err))
		}
	}()
	ctx, endSpan = w.client.traceHandler(ctx, w.start.Stream, w.start.Group, deliveries)
	for i := range task.states {
		task.states[i].parent, task.states[i].logger = ctx, w.logger
	}
	batch, err = w.handler(ctx, deliveries)
}

// spanError returns why a task or one of its entries has failed. A wait is no failure.
func (t *task) spanError(err error) error {
	if err != nil {
		return unlessWait(err)
	}
	for i := range t.states {
		if err := unlessWait(t.states[i].end()); err != nil {
			return err
		}
	}
	return nil
}

// complete settles a task whose handler has returned, and returns why it has failed as a whole.
func (w *worker) complete(ctx context.Context, task *task, batch *Batch, err error) error {
	if err == nil && batch != nil {
		err = batch.err
	}
	w.update(func() {
		if task.timer != nil {
			task.timer.Stop()
		}
		if !w.running[task] {
			// It has exceeded a time limit.
			err = context.Cause(ctx)
			return
		}
		if ctx.Err() == context.DeadlineExceeded {
			// It has noticed its deadline before the timer.
			err = context.Cause(ctx)
		}
		if err != nil {
			w.failTask(task, err)
		} else {
			err = w.acceptResult(task, batch)
		}
		if task.isStoring {
			delete(w.running, task)
			w.storing++
		} else {
			w.vacate(task)
		}
	})
	if !task.isStoring {
		return err
	}
	err = w.store(ctx, task, batch)
	w.update(func() {
		w.storing--
		err = w.settleStored(task, err)
		w.vacate(task)
	})
	return err
}

// acceptResult ends a task whose handler has returned no error, or sets isStoring if its batch must be stored first.
func (w *worker) acceptResult(task *task, batch *Batch) error {
	hasFailures := false
	for i := range task.states {
		hasFailures = task.states[i].end() != nil || hasFailures
	}
	if task.succeeded = task.jobs; hasFailures {
		task.succeeded = slices.DeleteFunc(slices.Clone(task.jobs), func(job *job) bool { return job.state.failure != nil })
	}
	switch {
	// Only an acknowledgement keeps a batch from being stored twice.
	case batch == nil || len(task.succeeded) == 0:
		w.settle(ack, task.succeeded...)
		w.settleFailures(task)
	case task.lost > 0:
		// The batch may contain the work for a lost entry, and an acknowledgement without the batch must never succeed.
		w.repeat(task, task.jobs)
		return errLeaseLost
	default:
		task.isStoring = true
	}
	return nil
}

// settleStored takes the result of store, and returns it unless the work is done.
func (w *worker) settleStored(task *task, err error) error {
	switch {
	case err == nil:
		for _, job := range task.succeeded {
			w.forget(job)
		}
		w.settleFailures(task)
		return nil
	case errors.Is(err, ErrAlreadyExists) && details(err).Metadata["first_id"] != "" && len(task.jobs) == 1:
		// The same batch was stored before. With several entries, that may be true for only one of them.
		w.settle(ack, task.succeeded...)
		return nil
	case errors.Is(err, ErrConflict) && details(err).Metadata["id"] != "":
		// Only a settlement names an entry. Any other condition is the handler's, which then decides again.
		id := details(err).Metadata["id"]
		w.logger.Warn("millstream: the entry was settled before, or its lease is lost; this attempt stored no result", "id", id)
		// The other deliveries may be gone too. After the group was moved back, an entry holds its ordering key until its release.
		w.release(task.jobs...)
	case errors.Is(err, ErrAccessDenied) || errors.Is(err, ErrClosed) || needsNewerNodes(err):
		w.stopWith(err, task.jobs...)
	case errors.Is(err, ErrUnavailable) || errors.Is(err, ErrOutcomeUnknown):
		w.release(task.jobs...)
	default:
		w.failTask(task, err)
	}
	task.hasFailed = true
	return err
}

// stopWith ends the worker for a fault that is not that of the entries. Failing the deliveries would make each entry a dead letter.
func (w *worker) stopWith(err error, jobs ...*job) {
	w.fatal = cmp.Or(w.fatal, err)
	w.stop()
	w.release(jobs...)
}

// settleFailures applies the calls of [Delivery.Fail].
func (w *worker) settleFailures(task *task) {
	for i, job := range task.jobs {
		if err := task.states[i].failure; err != nil {
			w.fail(task, err, job)
		}
	}
}

// failTask splits a task whose error may be the fault of only one entry, until that entry is alone.
func (w *worker) failTask(task *task, err error) {
	failure, isDeliberate := toFailure(err)
	if len(task.jobs) == 1 || failure.hasDelay {
		w.fail(task, err, task.jobs...)
		return
	}
	// If both halves succeed, nothing else tells of the error.
	if !isDeliberate && !task.isRepeat && task.lost == 0 {
		w.logger.Warn("millstream: a call has failed, and is repeated in halves", "id", task.jobs[0].ID, "entries", len(task.jobs), "error", err)
	}
	middle := (len(task.jobs) + 1) / 2
	w.repeat(task, task.jobs[:middle], task.jobs[middle:])
}

// repeat makes each part of a task's jobs a task of its own.
func (w *worker) repeat(task *task, parts ...[]*job) {
	task.hasFailed = true
	if w.isStopping {
		w.release(task.jobs...)
		return
	}
	for _, job := range task.jobs {
		job.task = nil
	}
	for _, part := range slices.Backward(parts) {
		w.repeats = slices.Insert(w.repeats, 0, newTask(slices.Clone(part), true))
	}
}

func (w *worker) fail(task *task, err error, jobs ...*job) {
	if w.client.closing.Err() != nil && isClosed(err) {
		w.stopWith(err, jobs...)
		return
	}
	failure, isDeliberate := toFailure(err)
	task.hasFailed = task.hasFailed || failure.action != pb.SettleAction_SETTLE_ACTION_WAIT || failure.holdsTenant
	for _, job := range jobs {
		// A loss was reported, and is the likely cause of the error.
		if !isDeliberate && w.held[job.Token] != nil {
			w.logger.Warn("millstream: the delivery has failed", "id", job.ID, "delivery", job.DeliveryCount, "error", err)
		}
	}
	w.settle(failure, jobs...)
}

// store applies a batch together with the acknowledgements. It waits during an outage, and until a stop also for room.
func (w *worker) store(ctx context.Context, task *task, batch *Batch) (err error) {
	settle := &pb.SettleRequest{Stream: w.start.Stream, Group: w.start.Group, Consumer: w.start.Consumer}
	settle.Settlements = convertAll(task.succeeded, ack.of)
	request := batch.request()
	isOwn := func(id *pb.EntryId) bool {
		return slices.ContainsFunc(task.jobs, func(job *job) bool { return job.ID == fromID(id) })
	}
	for _, operation := range request.Operations {
		other := operation.GetAck()
		if other.GetStream() == w.start.Stream && other.GetGroup() == w.start.Group && slices.ContainsFunc(other.GetIds(), isOwn) {
			return invalid("batch", "must not acknowledge the handler's own entry, because the worker does that")
		}
	}
	// It is last, so that an error has the index that the operation has in the handler's batch.
	request.Operations = append(request.Operations, &pb.BatchOperation{Operation: &pb.BatchOperation_Settle{Settle: settle}})
	if w.client.tracer != nil {
		end := w.client.traceEntries(ctx, "send", request)
		defer func() { end(err) }()
	}
	// Later attempts are alone, so that a result without room does not get the calls of others refused.
	for failures, send := 0, w.results.store; ; failures, send = failures+1, w.results.call {
		err = send(request)
		if !errors.Is(err, ErrUnavailable) && !errors.Is(err, ErrOutcomeUnknown) {
			return err
		}
		// The tokens let only one of the attempts succeed.
		lacksRoom := errors.Is(err, ErrStreamFull) || errors.Is(err, ErrUnavailable) && details(err).Reason == "OVERLOADED"
		if failures == 0 || !lacksRoom {
			w.logger.Warn("millstream: the result waits", "id", task.jobs[0].ID, "error", err)
		}
		if lacksRoom && w.locked(func() bool { return w.isStopping }) || !sleep(w.lifetime, fullPause(failures)) {
			return err
		}
	}
}

// needsNewerNodes recognises how a node refuses a feature of a later version. It ignores unknown fields, so the request looks incomplete.
func needsNewerNodes(err error) bool {
	text := err.Error()
	return strings.Contains(text, "runs a version without") || strings.Contains(text, "one of its choices must be set")
}
