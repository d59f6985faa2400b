package millstream_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"millstream"
)

// spanCounter reports the number of entries of each span of a handler, and its error.
type spanCounter chan string

func (spanCounter) Produce(context.Context, string, string) (millstream.Map, func(error)) {
	return nil, func(error) {}
}

func (s spanCounter) Process(ctx context.Context, stream, group string, entry millstream.Entry) (context.Context, func(error)) {
	return s.ProcessBulk(ctx, stream, group, []millstream.Entry{entry})
}

func (s spanCounter) ProcessBulk(ctx context.Context, _, _ string, entries []millstream.Entry) (context.Context, func(error)) {
	return ctx, func(err error) { s <- fmt.Sprint(len(entries), err) }
}

func TestAWaitIsNoFailure(t *testing.T) {
	q, calls, spans := newQueue(t, 3), 0, make(spanCounter, 100)
	var log strings.Builder
	options := millstream.OptionsFromEnv()
	options.Tracer, options.Logger = spans, slog.New(slog.NewTextHandler(&log, nil))
	q.client = must(millstream.New(options))
	defer q.client.Close()
	q.work(3, defaults, func(_ context.Context, deliveries []millstream.Delivery) (*millstream.Batch, error) {
		if calls++; calls == 1 {
			return nil, fmt.Errorf("wrapped: %w", millstream.Wait(0, "closed"))
		} else if calls == 2 {
			deliveries[0].Fail(millstream.Wait(time.Millisecond, ""))
		}
		return q.copies(deliveries), nil
	})
	q.expect("012 012 0", "120", "")
	ended := slices.Sorted(slices.Values([]string{<-spans, <-spans, <-spans}))
	if !slices.Equal(ended, []string{"1 <nil>", "3 <nil>", "3 <nil>"}) || log.Len() > 0 || q.counters().Failed > 0 {
		t.Errorf("the spans are %q, the log has %q, and the counters are %+v", ended, &log, q.counters())
	}
}

func TestAWaitOutsideItsRangeIsAFailure(t *testing.T) {
	q := newQueue(t, 2)
	must(q.client.DeclareQueue(q.ctx, q.stream, "g", millstream.Policy{MaxDeliveries: 1, DeadLetterStream: q.stream + ":wrong"}))
	delays := map[string]time.Duration{"0": -time.Second, "1": 31 * 24 * time.Hour}
	stop := q.start(1, defaults, func(_ context.Context, deliveries []millstream.Delivery) (*millstream.Batch, error) {
		return nil, millstream.Wait(delays[deliveries[0].Get("n")], "closed")
	})
	q.until(func() bool { return q.counters().DeadLettered == 2 })
	stop()
	var reasons []string
	for letter, err := range q.client.DeadLetters(q.ctx, q.stream+":wrong", millstream.RangeOptions{}) {
		reasons = append(reasons, must(letter, err).Reason)
	}
	expected := []string{"a wait must be from 0 to 30 days, not -1s: closed", "a wait must be from 0 to 30 days, not 744h0m0s: closed"}
	if !slices.Equal(reasons, expected) {
		t.Errorf("the reasons are %q", reasons)
	}
}

func TestAHeldTenantDelaysNoOther(t *testing.T) {
	q, handled := newQueue(t, 1), make(chan struct{}, 100)
	must(q.client.DeclareQueue(q.ctx, q.stream, "g", millstream.Policy{FairnessField: "n"}))
	stop := q.start(1, defaults, func(_ context.Context, deliveries []millstream.Delivery) (*millstream.Batch, error) {
		if handled <- struct{}{}; deliveries[0].Get("n") == "0" {
			return nil, millstream.HoldTenant(time.Hour, "HTTP 429")
		}
		return nil, nil
	})
	<-handled
	q.until(func() bool { return q.counters().InFlight == 0 })
	for _, tenant := range []string{"0", "1", "0", "1"} {
		must(q.client.Append(q.ctx, q.stream, millstream.Map{"n": tenant}))
	}
	<-handled
	<-handled
	stop()
	q.expect("0 1 1", "", "")
}

func TestHoldTenantEndsTheWorkerOfAGroupWithoutTenants(t *testing.T) {
	q := newQueue(t, 1)
	handler := func(context.Context, millstream.Delivery) (*millstream.Batch, error) {
		return nil, millstream.HoldTenant(time.Second, "")
	}
	if err := q.client.Consume(q.ctx, q.stream, "g", handler, defaults); !errors.Is(err, millstream.ErrInvalidArgument) {
		t.Errorf("the worker has ended with %v", err)
	}
}

func TestSettleLetsAnEntryWait(t *testing.T) {
	q := newQueue(t, 1)
	read := func() millstream.Delivery {
		return must(q.client.ReadGroup(q.ctx, q.stream, "g", "a", millstream.ReadGroupOptions{Wait: time.Minute}))[0]
	}
	wait := millstream.Settlement{ID: read().ID, Action: millstream.ActionWait, HoldTenant: true}
	if _, err := q.client.Settle(q.ctx, q.stream, "g", "a", wait); !errors.Is(err, millstream.ErrInvalidArgument) {
		t.Errorf("holding a tenant in a group without any: %v", err)
	}
	wait.HoldTenant = false
	if accepted := must(q.client.Settle(q.ctx, q.stream, "g", "a", wait)); !accepted[0] || read().DeliveryCount != 1 {
		t.Error("the wait was refused, or has used up a delivery")
	}
}
