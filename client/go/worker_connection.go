package millstream

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"millstream/pb"
)

// The pause between two reports of a worker that cannot connect, and the longest one between two attempts.
const reportInterval = 4 * time.Second

// stayConnected calls Consume again and again. It returns a refusal, the failure of the first connection, or nil when the worker closes.
func (w *worker) stayConnected(ctx context.Context) error {
	firstDeadline, hasConnected := time.Now().Add(w.timeout), false
	var reportedAt time.Time
	var previous *failure
	// After a redirection, any node may serve the next call: the leader may be unreachable, or two nodes may name each other.
	seeksLeader, leader := true, ""
	for failures := 0; ; failures++ {
		attempt, err := w.client.transport.attemptAt(leader)
		if err != nil {
			return err
		}
		limit := w.timeout
		if !hasConnected {
			limit = time.Until(firstDeadline)
		}
		if attempt.isRedirected {
			// If the leader is silent, time remains for a follower.
			limit /= 2
		}
		attempt.seeksLeader = seeksLeader
		hasStarted, f := w.serve(ctx, attempt, limit)
		if w.forgetCall() || ctx.Err() != nil {
			return nil
		}
		if f.repeatsAtOnce {
			continue
		}
		if leader = f.redirection; leader != "" {
			seeksLeader = false
			continue
		}
		if hasStarted {
			seeksLeader = true
			hasConnected, failures, previous, reportedAt = true, 0, nil, time.Time{}
		}
		if strings.Contains(f.message, "needs a policy with a lease") || refusalKinds[f.reason] == ErrNotFound {
			f.message += fmt.Sprintf("; call DeclareQueue(ctx, %q, %q, millstream.Policy{}) first", w.start.Stream, w.start.Group)
		}
		f.keepCause(previous)
		previous = f
		pause := max(retryPause(failures), min(f.retryDelay, reportInterval))
		if !f.retryable || !hasConnected && time.Until(firstDeadline) <= pause {
			return f.toError(ctx, false)
		}
		if time.Since(reportedAt) >= reportInterval {
			w.logger.Warn("millstream: the worker has no connection, and keeps trying", "error", f.message)
			reportedAt = time.Now()
		}
		if !sleep(ctx, pause) {
			return nil
		}
	}
}

// serve processes the responses of one call until it ends. The first one must arrive within the limit.
func (w *worker) serve(ctx context.Context, attempt attempt, limit time.Duration) (hasStarted bool, _ *failure) {
	defer attempt.begin(0)()
	callContext, cancel := context.WithCancel(attempt.withMetadata(ctx))
	defer cancel()
	// A node can answer health checks without serving calls.
	timer := time.AfterFunc(limit, cancel)
	defer timer.Stop()
	stream, err := pb.NewDeliveryServiceClient(attempt.channel).Consume(callContext)
	if err != nil {
		return false, attempt.failed(ctx, err, false)
	}
	isClosing := false
	if w.update(func() { w.isCalling, isClosing = true, w.isClosing }); isClosing {
		return false, &failure{}
	}
	call := &consumeCall{wake: make(chan struct{}, 1), maxEntries: w.start.MaxEntries}
	call.send(&pb.ConsumeRequest{Message: &pb.ConsumeRequest_Start{Start: w.start}})
	go call.sendTo(callContext, stream)
	for {
		response, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			if w.locked(func() bool { return w.isClosing }) {
				return hasStarted, &failure{}
			}
			err = status.Error(codes.Unavailable, "the node has ended the call")
		} else if status.Code(err) == codes.Canceled && !hasStarted {
			err = status.Error(codes.DeadlineExceeded, "the node did not answer in time")
		}
		if err != nil {
			return hasStarted, attempt.failed(ctx, err, true)
		}
		if !hasStarted {
			timer.Stop()
			attempt.started()
			hasStarted = true
		}
		w.update(func() { w.receive(call, response) })
	}
}

func (w *worker) receive(call *consumeCall, response *pb.ConsumeResponse) {
	switch message := response.Message.(type) {
	case *pb.ConsumeResponse_Started:
		w.resume(call, message.Started)
	case *pb.ConsumeResponse_Entries:
		w.accept(call, message.Entries)
	case *pb.ConsumeResponse_Settled:
		for _, result := range message.Settled.Results {
			w.confirm(result)
		}
	case *pb.ConsumeResponse_Heartbeat:
		w.setLease(message.Heartbeat.LeaseMs)
	case *pb.ConsumeResponse_Cancelled:
		w.cancelJobs(message.Cancelled.Ids)
	case *pb.ConsumeResponse_Drained:
		w.isDrained = true
	}
}

func (w *worker) resume(call *consumeCall, started *pb.ConsumeStarted) {
	w.call, w.lease = call, fromMs(started.LeaseMs)
	w.sendHeartbeats(call, fromMs(started.HeartbeatMs))
	w.sendWindow()
	if w.isStopping {
		w.sendDrain()
	}
	// The token makes a repeated settlement harmless.
	for _, settlement := range w.unconfirmed {
		call.settle(settlement)
	}
	w.extendLeases()
	w.startHandlers()
}

// forgetCall reports whether the worker closes.
func (w *worker) forgetCall() (isClosing bool) {
	w.update(func() {
		w.call, w.isCalling, w.isDrained, isClosing = nil, false, false, w.isClosing
		for _, job := range w.held {
			job.isExtending = false
		}
		// The next call has an empty window, so waiting entries would accumulate. Their leases may also expire meanwhile.
		w.releaseWaiting(0)
	})
	return isClosing
}

// sendHeartbeats continues as long as the call. The node delivers nothing to a worker that has been silent for most of a lease, and
// batches are not sent on this call.
func (w *worker) sendHeartbeats(call *consumeCall, interval time.Duration) {
	if w.call == call {
		call.send(&pb.ConsumeRequest{Message: &pb.ConsumeRequest_Heartbeat{Heartbeat: true}})
		w.later(min(interval, w.lease/3), func() { w.sendHeartbeats(call, interval) })
	}
}

func (w *worker) sendWindow() {
	size := uint32(w.window.size)
	if w.isPaused() {
		size = 0
	}
	if w.call != nil && w.call.maxEntries != size {
		w.call.maxEntries = size
		w.call.send(&pb.ConsumeRequest{Message: &pb.ConsumeRequest_MaxEntries{MaxEntries: size}})
	}
}

func (w *worker) sendDrain() {
	if w.call != nil {
		w.call.send(&pb.ConsumeRequest{Message: &pb.ConsumeRequest_Drain{Drain: true}})
	}
}

func (w *worker) setLease(ms uint64) {
	if fromMs(ms) != w.lease {
		w.lease = fromMs(ms)
		w.extendLeases()
	}
}

// extendLeases extends all leases now, and again after a third of the lease.
func (w *worker) extendLeases() {
	if w.extension != nil {
		w.extension.Stop()
	}
	if w.call == nil {
		return
	}
	for _, job := range w.held {
		if !job.isExtending {
			job.isExtending = true
			w.call.settle(&pb.Settlement{Id: toID(job.ID), Token: job.Token, Action: pb.SettleAction_SETTLE_ACTION_EXTEND})
		}
	}
	w.extension = w.later(w.lease/3, w.extendLeases)
}

// settle reports the end of some deliveries, and repeats that until a node confirms it.
func (w *worker) settle(outcome outcome, jobs ...*job) {
	settlements := make([]*pb.Settlement, len(jobs))
	for i, job := range jobs {
		w.forget(job)
		settlements[i] = outcome.of(job)
		w.unconfirmed[job.Token] = settlements[i]
	}
	if w.call != nil && len(jobs) > 0 {
		w.call.settle(settlements...)
	}
}

// release uses up no delivery, unlike a failure or an expired lease.
func (w *worker) release(jobs ...*job) {
	w.settle(outcome{action: pb.SettleAction_SETTLE_ACTION_RELEASE}, jobs...)
}

// forget stops extending a lease.
func (w *worker) forget(job *job) {
	if w.held[job.Token] != nil {
		delete(w.held, job.Token)
		w.heldBytes -= job.bytes()
	}
}

func (w *worker) confirm(result *pb.SettlementResult) {
	if result.Action != pb.SettleAction_SETTLE_ACTION_EXTEND {
		delete(w.unconfirmed, result.Token)
		delete(w.returning, result.Token)
		w.sendWindow()
	} else if job := w.held[result.Token]; job != nil && result.Accepted {
		job.isExtending = false
	} else if job != nil {
		w.lose(job, errLeaseLost)
	}
}

func (w *worker) cancelJobs(ids []*pb.EntryId) {
	cancelled := map[ID]bool{}
	for _, id := range ids {
		cancelled[fromID(id)] = true
	}
	for _, job := range w.held {
		if cancelled[job.ID] {
			w.lose(job, errJobCancelled)
		}
	}
}

// lose tells the handler that the worker no longer has the entry.
func (w *worker) lose(job *job, why error) {
	w.forget(job)
	task := job.task
	// The task's own batch may have removed the entry, and its reply tells.
	if task != nil && task.isStoring {
		return
	}
	w.logger.Warn("millstream: "+why.Error(), "id", job.ID)
	if task != nil {
		job.state.lose(why)
		if task.lost++; task.lost == len(task.jobs) {
			task.cancel(why)
		}
	}
}
