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
	retryDelayMax  = 30 * 24 * time.Hour
)

// Handler processes an entry. It can run twice for one entry, so make its effects idempotent.
//
// Without an error, the entry is acknowledged. A batch is applied atomically with that, and so only once. After an error or a panic, the
// delivery fails, and the group's policy decides about a retry; see also [Reject] and [RetryAfter].
//
// The context ends when the result can no longer count: the job is cancelled, the lease is lost, or HandlerTimeout or Grace has passed.
// [context.Cause] says which.
type Handler func(ctx context.Context, delivery Delivery) (*Batch, error)

// Delivery is an entry for a handler, or from [Client.ReadGroup].
type Delivery struct {
	Entry
	// DeliveryCount is the number of deliveries of the entry, including this one.
	DeliveryCount int64
	// Token identifies this delivery in a [Settlement].
	Token uint64
}

// NewDelivery makes a first delivery with the id 1-0, for the unit test of a handler. It panics if an append would refuse the payload.
func NewDelivery(payload Payload) Delivery {
	fields, err := toFields(payload)
	if err != nil {
		panic(err)
	}
	return Delivery{Entry: Entry{ID{1, 0}, fromFields(fields)}, DeliveryCount: 1}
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

// isClosed tells whether the error of a handler is an [ErrClosed].
func isClosed(err error) bool {
	// Unwrap of a nil pointer can panic.
	defer func() { _ = recover() }()
	return errors.Is(err, ErrClosed)
}

// toFailure returns the settlement for the error of a handler, and whether the handler has chosen it.
func toFailure(err error) (settlement *pb.Settlement, isDeliberate bool) {
	// Unlike a call of Error, this survives a nil pointer.
	settlement = &pb.Settlement{Action: pb.SettleAction_SETTLE_ACTION_FAIL, Reason: toReason(fmt.Sprint(err))}
	// Unwrap of a nil pointer can panic. The delivery then fails as after any other error.
	defer func() { _ = recover() }()
	var rejection *RejectError
	var retry *RetryError
	switch {
	case errors.As(err, &retry):
		delay := toMs(min(retry.Delay, retryDelayMax))
		settlement.DelayMs = &delay
	case errors.As(err, &rejection):
		settlement.Action = pb.SettleAction_SETTLE_ACTION_REJECT
	case errors.Is(err, ErrDecode):
		settlement.Action = pb.SettleAction_SETTLE_ACTION_REJECT
		return settlement, false
	default:
		return settlement, false
	}
	return settlement, true
}
