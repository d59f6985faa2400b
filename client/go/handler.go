package millstream

import (
	"context"
	"errors"
	"fmt"
	"time"

	"millstream/pb"
)

const (
	reasonBytesMax = 1024
	delayMax       = 30 * 24 * time.Hour
)

// Handler processes an entry. It can run twice for one entry, so make its effects idempotent.
//
// Without an error, the entry is acknowledged. A batch is applied atomically with that, and so only once. After an error or a panic, the
// delivery fails, and the group's policy decides about a retry; see also [Reject], [RetryAfter] and [Wait].
//
// The context ends when the result can no longer count: the job is cancelled, the lease is lost, or HandlerTimeout or Grace has passed.
// [context.Cause] says which.
type Handler func(ctx context.Context, delivery Delivery) (*Batch, error)

// BulkHandler processes several entries like a [Handler]. Without an error, they are acknowledged, except those for which it has called
// [Delivery.Fail]. An error of [RetryAfter], [Wait] or [HoldTenant] applies to all. After any other error, its time limit, or the refusal
// of its batch, it is called again with each half, down to single entries, so it can see an entry several times in one delivery.
//
// The context ends when the result can no longer count for any entry. [Delivery.Context] tells that for one.
type BulkHandler func(ctx context.Context, deliveries []Delivery) (*Batch, error)

// Delivery is an entry for a handler, or from [Client.ReadGroup].
type Delivery struct {
	Entry
	// DeliveryCount is the number of deliveries of the entry, including this one.
	DeliveryCount int64
	// Token identifies this delivery in a [Settlement].
	Token uint64

	state *deliveryState
}

// NewDelivery makes a first delivery with the id 1-0, for the unit test of a handler. It panics if an append would refuse the payload.
func NewDelivery(payload Payload) Delivery {
	fields, err := toFields(payload)
	if err != nil {
		panic(err)
	}
	return Delivery{Entry: Entry{ID{1, 0}, fromFields(fields)}, DeliveryCount: 1, state: &deliveryState{}}
}

// RejectError is the result of [Reject].
type RejectError struct{ Err error }

func (e *RejectError) Error() string { return fmt.Sprint(e.Err) }
func (e *RejectError) Unwrap() error { return e.Err }

// Reject marks the error of an entry that must not be delivered again. Its text becomes the reason of the dead letter. Without a
// dead-letter stream, the entry stays pending.
func Reject(err error) error {
	return &RejectError{err}
}

// RetryError is the result of [RetryAfter].
type RetryError struct {
	Delay time.Duration
	Err   error
}

func (e *RetryError) Error() string { return fmt.Sprint(e.Err) }
func (e *RetryError) Unwrap() error { return e.Err }

// RetryAfter marks an error, so that the entry waits for the delay instead of its backoff. The delay is limited to 30 days.
func RetryAfter(delay time.Duration, err error) error {
	return &RetryError{delay, err}
}

// WaitError is the result of [Wait] and [HoldTenant].
type WaitError struct {
	Delay      time.Duration
	Reason     string
	HoldTenant bool
}

func (e *WaitError) isValid() bool { return 0 <= e.Delay && e.Delay <= delayMax }

func (e *WaitError) Error() string {
	if !e.isValid() {
		return fmt.Sprintf("a wait must be from 0 to 30 days, not %v: %s", e.Delay, e.Reason)
	}
	return fmt.Sprintf("the entry waits for %v: %s", e.Delay, e.Reason)
}

// Wait is the result for an entry that cannot be processed yet, as after HTTP 429. The entry is delivered again after the delay, and keeps
// its place in its ordering key. The delivery does not count, also not for the circuit breaker. The reason may be empty.
//
// A delay outside the range from 0 to 30 days is an ordinary failure, whose reason says so.
func Wait(delay time.Duration, reason string) error {
	return &WaitError{Delay: delay, Reason: reason}
}

// HoldTenant is like [Wait], but the group delivers no other entry of the tenant meanwhile. In a group without tenants, the worker ends
// with [ErrInvalidArgument].
func HoldTenant(delay time.Duration, reason string) error {
	return &WaitError{Delay: delay, Reason: reason, HoldTenant: true}
}

// isClosed tells whether the error of a handler is an [ErrClosed].
func isClosed(err error) bool {
	// Unwrap of a nil pointer can panic.
	defer func() { _ = recover() }()
	return errors.Is(err, ErrClosed)
}

// outcome is a settlement without its entry.
type outcome struct {
	action                pb.SettleAction
	reason                string
	delayMs               uint64
	hasDelay, holdsTenant bool
}

var ack = outcome{action: pb.SettleAction_SETTLE_ACTION_ACK}

func (o outcome) of(job *job) *pb.Settlement {
	settlement := &pb.Settlement{Id: toID(job.ID), Token: job.Token, Action: o.action, Reason: o.reason, HoldTenant: o.holdsTenant}
	if o.hasDelay {
		settlement.DelayMs = new(o.delayMs)
	}
	return settlement
}

// toFailure returns the outcome for the error of a handler, and whether the handler has chosen it.
func toFailure(err error) (failure outcome, isDeliberate bool) {
	// Unlike a call of Error, this survives a nil pointer.
	failure = outcome{action: pb.SettleAction_SETTLE_ACTION_FAIL, reason: toReason(fmt.Sprint(err))}
	// Unwrap of a nil pointer can panic. The delivery then fails as after any other error.
	defer func() { _ = recover() }()
	var rejection *RejectError
	var retry *RetryError
	var wait *WaitError
	switch {
	case errors.As(err, &wait):
		// A wait uses up no delivery, so no dead letter would ever show the mistake. A refused settlement would end the worker.
		if !wait.isValid() {
			return failure, false
		}
		failure.delayMs, failure.reason = toMs(wait.Delay), toReason(wait.Reason)
		failure.action, failure.hasDelay, failure.holdsTenant = pb.SettleAction_SETTLE_ACTION_WAIT, true, wait.HoldTenant
	case errors.As(err, &retry):
		failure.delayMs, failure.hasDelay = toMs(min(retry.Delay, delayMax)), true
	case errors.As(err, &rejection):
		failure.action = pb.SettleAction_SETTLE_ACTION_REJECT
	case errors.Is(err, ErrDecode):
		failure.action = pb.SettleAction_SETTLE_ACTION_REJECT
		return failure, false
	default:
		return failure, false
	}
	return failure, true
}

// unlessWait returns nil for a [WaitError], and any other error as it is.
func unlessWait(err error) error {
	if err == nil {
		return nil
	}
	if failure, _ := toFailure(err); failure.action == pb.SettleAction_SETTLE_ACTION_WAIT {
		return nil
	}
	return err
}
