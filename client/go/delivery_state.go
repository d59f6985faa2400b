package millstream

import (
	"context"
	"log/slog"
	"sync"
)

// deliveryState is what a worker and one call of its handler tell each other about one entry. The copies of a Delivery share it.
type deliveryState struct {
	// They are set before the handler starts. The context is that of the call.
	parent context.Context
	logger *slog.Logger

	mu      sync.Mutex
	failure error
	// The handler has returned without an error, so failure no longer changes.
	hasEnded bool
	// Why the worker no longer has the entry.
	loss error
	// They are made on demand, because few handlers use them.
	ctx    context.Context
	cancel context.CancelCauseFunc
}

// Fail gives this entry the outcome that returning the error has in a [Handler], such as a failure, [Reject], [RetryAfter] or [Wait].
// It takes effect when the handler returns, and is forgotten if the handler fails. A returned batch is stored with the acknowledgements of
// the other entries, and dropped if there are none. A nil error does nothing.
//
// Any goroutine may call it. After the handler has returned, it only logs an error. It panics unless the delivery is from a worker or from
// [NewDelivery]; use [Client.Settle] after [Client.ReadGroup].
func (d Delivery) Fail(err error) {
	if d.state == nil {
		panic("millstream: Fail needs a delivery of a worker or of NewDelivery; use Settle after ReadGroup")
	}
	if err == nil {
		return
	}
	d.state.mu.Lock()
	defer d.state.mu.Unlock()
	if d.state.hasEnded {
		d.state.logger.Error("millstream: Fail has no effect, because the handler has already returned", "id", d.ID, "error", err)
	} else {
		d.state.failure = err
	}
}

// Failure returns the last error that [Delivery.Fail] has got, for the unit test of a handler.
func (d Delivery) Failure() error {
	if d.state == nil {
		return nil
	}
	d.state.mu.Lock()
	defer d.state.mu.Unlock()
	return d.state.failure
}

// Context is that of the handler, but also ends if only this entry is cancelled or loses its lease. Without a worker, it never ends.
func (d Delivery) Context() context.Context {
	s := d.state
	if s == nil || s.parent == nil {
		return context.Background()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ctx == nil {
		if s.ctx, s.cancel = context.WithCancelCause(s.parent); s.loss != nil {
			s.cancel(s.loss)
		}
	}
	return s.ctx
}

func (s *deliveryState) lose(why error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.loss = why; s.cancel != nil {
		s.cancel(why)
	}
}

// end returns the final failure.
func (s *deliveryState) end() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.hasEnded = true
	return s.failure
}
