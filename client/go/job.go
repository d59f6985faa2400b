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
	// These three are set when its handler starts. The timer is for HandlerTimeout.
	startedAt time.Time
	cancel    context.CancelCauseFunc
	timer     *time.Timer
	// An extension is on its way.
	isExtending bool
	// Its handler has returned a batch.
	isStoring bool
	// It was settled without an acknowledgement.
	hasFailed bool
}

// begin starts the handler of a job.
func (w *worker) begin(job *job) {
	ctx, cancel := context.WithCancelCause(w.lifetime)
	w.running[job], job.startedAt, job.cancel = true, time.Now(), cancel
	job.call.busy++
	if limit := w.options.HandlerTimeout; limit > 0 {
		exceeded := fmt.Errorf("the handler exceeded its time limit of %v: %w", limit, context.DeadlineExceeded)
		limited, stop := context.WithTimeoutCause(ctx, limit, exceeded)
		ctx, job.cancel = limited, func(why error) { cancel(why); stop() }
		// The context cannot replace the timer, because it also ends with the lease, while the handler keeps its place.
		job.timer = time.AfterFunc(limit, func() {
			<-limited.Done()
			w.update(func() {
				if w.running[job] {
					w.end(job, exceeded)
				}
			})
		})
	}
	go w.process(ctx, job)
}

// process runs the handler, and reports its result.
func (w *worker) process(ctx context.Context, job *job) {
	defer job.cancel(nil)
	var batch *Batch
	// It stays if the handler calls runtime.Goexit.
	err := errors.New("the handler has ended its goroutine")
	endSpan := func(error) {}
	defer func() {
		if value := recover(); value != nil {
			err = fmt.Errorf("panic: %v", value)
			w.logger.Error("millstream: the handler has panicked", "id", job.ID, "panic", value, "stack", string(debug.Stack()))
		}
		endSpan(w.complete(ctx, job, batch, err))
	}()
	if w.client.tracer != nil {
		ctx, endSpan = w.client.tracer.Process(ctx, w.start.Stream, w.start.Group, job.Entry)
	}
	batch, err = w.handler(ctx, job.Delivery)
}

// complete settles a job whose handler has returned, and returns why it has failed.
func (w *worker) complete(ctx context.Context, job *job, batch *Batch, err error) error {
	if err == nil && batch != nil {
		err = batch.err
	}
	mustStore := false
	w.update(func() {
		if job.timer != nil {
			job.timer.Stop()
		}
		if !w.running[job] {
			// It has exceeded a time limit.
			err = context.Cause(ctx)
		} else if ctx.Err() == context.DeadlineExceeded {
			// It has noticed its deadline before the timer.
			err = context.Cause(ctx)
			w.end(job, err)
		} else if mustStore = err == nil && batch != nil && w.held[job.Token] != nil; mustStore {
			delete(w.running, job)
			job.isStoring = true
			w.storing++
		} else if err == nil && batch != nil {
			// An acknowledgement without the batch must never succeed.
			err = context.Cause(ctx)
			w.end(job, errLeaseLost)
		} else {
			w.end(job, err)
		}
	})
	if !mustStore {
		return err
	}
	err = w.store(ctx, job, batch)
	w.update(func() {
		w.storing--
		switch {
		case err == nil:
			delete(w.held, job.Token)
		case errors.Is(err, ErrConflict) && details(err).Metadata["id"] != "":
			// Only the settlement names an entry. Any other condition is the handler's, which then decides again.
			w.logger.Warn("millstream: the entry was settled before, or its lease is lost; this attempt stored no result", "id", job.ID)
			// After the group was moved back, the entry holds its ordering key until this worker lets go of it.
			w.release(job)
		case errors.Is(err, ErrAlreadyExists) && details(err).Metadata["first_id"] != "":
			// The same batch was stored before, so the work is done.
			err = nil
			w.settle(job, &pb.Settlement{Action: pb.SettleAction_SETTLE_ACTION_ACK})
		case errors.Is(err, ErrAccessDenied) || errors.Is(err, ErrClosed) || needsNewerNodes(err):
			// This is not the fault of the entry. Failing the delivery would make each entry a dead letter.
			if w.fatal == nil {
				w.fatal = err
			}
			w.stop()
			w.release(job)
		case errors.Is(err, ErrUnavailable) || errors.Is(err, ErrOutcomeUnknown):
			// Unlike a failure or an expired lease, this uses up no delivery.
			w.release(job)
		default:
			w.fail(job, err)
		}
		w.vacate(job)
	})
	return err
}

// end acknowledges or fails a running job.
func (w *worker) end(job *job, err error) {
	delete(w.running, job)
	if err == nil {
		w.settle(job, &pb.Settlement{Action: pb.SettleAction_SETTLE_ACTION_ACK})
	} else {
		w.fail(job, err)
	}
	w.vacate(job)
}

func (w *worker) fail(job *job, err error) {
	if w.client.closing.Err() != nil && isClosed(err) {
		// This is not the fault of the entry, and a release uses up no delivery.
		w.fatal = cmp.Or(w.fatal, err)
		w.stop()
		w.release(job)
		return
	}
	settlement, isDeliberate := toFailure(err)
	// A loss was reported, and is the likely cause of the error.
	if !isDeliberate && w.held[job.Token] != nil {
		w.logger.Warn("millstream: the delivery has failed", "id", job.ID, "delivery", job.DeliveryCount, "error", err)
	}
	w.settle(job, settlement)
}

// store applies a batch together with the acknowledgement. It waits during an outage, and until a stop also for room.
func (w *worker) store(ctx context.Context, job *job, batch *Batch) (err error) {
	ack := &pb.Settlement{Id: toID(job.ID), Token: job.Token, Action: pb.SettleAction_SETTLE_ACTION_ACK}
	settle := &pb.SettleRequest{Stream: w.start.Stream, Group: w.start.Group, Consumer: w.start.Consumer, Settlements: []*pb.Settlement{ack}}
	request := batch.request()
	for _, operation := range request.Operations {
		other := operation.GetAck()
		isOwn := func(id *pb.EntryId) bool { return fromID(id) == job.ID }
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
		// The token lets only one of the attempts succeed.
		lacksRoom := errors.Is(err, ErrStreamFull) || errors.Is(err, ErrUnavailable) && details(err).Reason == "OVERLOADED"
		if failures == 0 || !lacksRoom {
			w.logger.Warn("millstream: the result waits", "id", job.ID, "error", err)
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
