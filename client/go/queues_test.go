package millstream_test

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"millstream"
)

func all[T any](items iter.Seq2[T, error]) (found []T) {
	for item, err := range items {
		found = append(found, must(item, err))
	}
	return found
}

// firstReason waits for a dead letter, which the server appends shortly after the failure.
func firstReason(ctx context.Context, client *millstream.Client, stream string) string {
	for letter, err := range client.Tail(ctx, stream+":dead", millstream.Start, millstream.TailOptions{}) {
		return must(letter, err).Get("dead-letter-reason")
	}
	return ""
}

func TestADeclarationSetsOnlyWhatItNames(t *testing.T) {
	ctx, client, _ := connect(t)
	declare := func(want millstream.Policy, changes bool, named millstream.Policy, options ...millstream.Option) {
		t.Helper()
		changed := must(client.DeclareQueue(ctx, "jobs", "g", named, options...))
		if got := *must(client.GetPolicy(ctx, "jobs", "g")).Policy; changed != changes || !reflect.DeepEqual(got, want) {
			t.Errorf("changed: %t, to %+v with %+v", changed, got, got.Backoff)
		}
	}
	want := millstream.Policy{
		Lease: 30 * time.Second, Backoff: &millstream.Backoff{Min: time.Second, Max: time.Minute},
		MaxDeliveries: 20, DeadLetterStream: "jobs:dead",
	}
	declare(want, true, millstream.Policy{})
	want.Backoff = &millstream.Backoff{}
	declare(want, true, millstream.Policy{Backoff: &millstream.Backoff{}})
	declare(want, false, millstream.Policy{})
	declare(want, true, millstream.Policy{}, millstream.DeleteFinished())
	if retention := must(client.GetStreamSettings(ctx, "jobs")).Retention; *retention.MaxLength != 0 {
		t.Errorf("the retention is %+v", retention)
	}
}

func TestAWorkerWithoutAQueueRecommendsTheDeclaration(t *testing.T) {
	ctx, client, stream := connect(t)
	must(client.CreateGroup(ctx, stream, "plain", millstream.Start))
	handler := func(context.Context, millstream.Delivery) (*millstream.Batch, error) { return nil, nil }
	for _, names := range [][2]string{{stream, "plain"}, {stream, "missing"}, {"missing", "g"}} {
		err := client.Consume(ctx, names[0], names[1], handler, millstream.ConsumeOptions{})
		if !strings.Contains(fmt.Sprint(err), fmt.Sprintf("DeclareQueue(ctx, %q, %q, millstream.Policy{})", names[0], names[1])) {
			t.Errorf("%v: %v", names, err)
		}
	}
}

func TestReferencesAreNamedOnlyByTheUser(t *testing.T) {
	ctx, client, stream := connect(t)
	limit := int64(10)
	const keep = millstream.ReferencesKeep
	// What a change names, and what the stream then has.
	for _, step := range [][2]millstream.References{{0, 0}, {keep, keep}, {0, keep}} {
		retention := millstream.Retention{MaxLength: &limit, References: step[0]}
		for range 2 {
			retention = must(client.ConfigureStream(ctx, stream, millstream.StreamChanges{Retention: &retention})).Retention
			if retention.References != step[1] {
				t.Errorf("%v: the references are %v", step, retention.References)
			}
		}
	}
}

func TestAViewIsRebuiltWhileItsWorkerRuns(t *testing.T) {
	ctx, client, stream := connect(t)
	check(client.SetPolicy(ctx, stream, "g", millstream.Policy{Lease: time.Hour, OrderingKey: "account"}))
	for _, n := range []string{"a", "b", "c"} {
		must(client.Append(ctx, stream, millstream.Map{"account": "7", "n": n}))
	}
	working, stop := context.WithCancel(ctx)
	view, isRebuilt := stream+":view", false
	handler := func(_ context.Context, event millstream.Delivery) (*millstream.Batch, error) {
		seen, _, err := client.GetString(ctx, view)
		if event.Get("n") == "b" && !isRebuilt {
			isRebuilt = true
			must(client.Commit(ctx, millstream.NewBatch().DeleteKey(view).SetGroupPosition(stream, "g", millstream.Start)))
		} else if event.Get("n") == "c" {
			stop()
		}
		return millstream.NewBatch().SetString(view, seen+event.Get("n"), 0), err
	}
	check(client.Consume(working, stream, "g", handler, millstream.ConsumeOptions{}))
	if seen, _, err := client.GetString(ctx, view); seen != "abc" {
		t.Errorf("the view is %q: %v", seen, err)
	}
}

func TestABatchThatWasStoredBeforeAcknowledgesItsEntry(t *testing.T) {
	ctx, client, stream := connect(t)
	events, copies := stream+":events", stream+":copies"
	check(client.SetKeyField(ctx, events, "order"))
	event := millstream.Map{"order": "7"}
	batch := millstream.NewBatch().
		Append(events, event, millstream.IfKeyLastID(millstream.Start), millstream.IdempotencyKey("shop", "7")).Append(copies, event)
	must(client.Commit(ctx, batch))
	must(client.Append(ctx, stream, event))
	working, stop := context.WithCancel(ctx)
	handler := func(context.Context, millstream.Delivery) (*millstream.Batch, error) { stop(); return batch, nil }
	check(client.Consume(working, stream, "g", handler, millstream.ConsumeOptions{}))
	pending := all(client.Pending(ctx, stream, "g", millstream.PendingOptions{}))
	dead := all(client.DeadLetters(ctx, stream+":dead", millstream.RangeOptions{}))
	if length := must(client.Info(ctx, copies)).Length; length != 1 || len(pending)+len(dead) > 0 {
		t.Errorf("%d copies, pending: %v, dead: %v", length, pending, dead)
	}
}

func TestAnEntryThatCannotBeDecodedIsLoggedAndRejected(t *testing.T) {
	ctx, client, stream := connect(t)
	must(client.DeclareQueue(ctx, stream, "g", millstream.Policy{MaxDeliveries: 2}))
	must(client.Append(ctx, stream, millstream.Map{"n": "text"}))
	var log strings.Builder
	options := millstream.OptionsFromEnv()
	options.Logger = slog.New(slog.NewTextHandler(&log, nil))
	logging := must(millstream.New(options))
	defer logging.Close()
	working, stop := context.WithCancel(ctx)
	handler := func(_ context.Context, job millstream.Delivery) (*millstream.Batch, error) {
		stop()
		return nil, job.Decode(&struct{ N int }{})
	}
	check(logging.Consume(working, stream, "g", handler, millstream.ConsumeOptions{}))
	if reason := firstReason(ctx, client, stream); !strings.Contains(reason, "cannot decode") || !strings.Contains(log.String(), "cannot decode") {
		t.Errorf("the reason: %s; the log: %s", reason, &log)
	}
}

func TestAClosingClientStopsItsWorkersAndUsesUpNoDelivery(t *testing.T) {
	ctx, client, stream := connect(t)
	full, entry := stream+":full", millstream.Map{"n": "1"}
	must(client.Commit(ctx, millstream.NewBatch().Append(full, entry).Append(stream, entry).Append(stream, entry)))
	check(client.SetCapacity(ctx, full, millstream.Capacity{MaxLength: 1}))
	closing := must(millstream.New(millstream.OptionsFromEnv()))
	producer := closing.NewProducer(full, millstream.ProducerOptions{})
	must(producer.Send(ctx, entry))
	closed, calls := make(chan error, 1), 0
	handler := func(ctx context.Context, _ millstream.Delivery) (*millstream.Batch, error) {
		if calls++; calls == 1 {
			go func() { closed <- closing.Close() }()
		}
		for ; ; time.Sleep(time.Millisecond) {
			if _, err := producer.Send(ctx, entry); err != nil {
				return nil, fmt.Errorf("forwarding: %w", err)
			}
		}
	}
	err := closing.Consume(ctx, stream, "g", handler, millstream.ConsumeOptions{})
	if info := must(client.GetPolicy(ctx, stream, "g")); !errors.Is(err, millstream.ErrClosed) || calls != 1 || info.Failed+info.InFlight > 0 {
		t.Errorf("%v after %d calls: %+v", err, calls, info)
	}
	check(client.SetCapacity(ctx, full, millstream.Capacity{MaxLength: 1 << 20}))
	check(<-closed)
}

func TestHandlerTimeoutIsTheDeadlineOfTheContext(t *testing.T) {
	ctx, client, stream := connect(t)
	must(client.Append(ctx, stream, millstream.Map{"n": "1"}))
	working, stop := context.WithCancel(ctx)
	seen := make(chan string, 1)
	handler := func(ctx context.Context, _ millstream.Delivery) (*millstream.Batch, error) {
		stop()
		_, hasDeadline := ctx.Deadline()
		<-ctx.Done()
		seen <- fmt.Sprint(hasDeadline, ctx.Err() == context.DeadlineExceeded)
		return nil, nil
	}
	check(client.Consume(working, stream, "g", handler, millstream.ConsumeOptions{HandlerTimeout: 50 * time.Millisecond}))
	if got, reason := <-seen, firstReason(ctx, client, stream); got != "true true" || !strings.Contains(reason, "time limit of 50ms") {
		t.Errorf("a deadline, and exceeded: %s; the reason: %s", got, reason)
	}
}

func TestDeliveriesAreReadListedAndSettled(t *testing.T) {
	ctx, client, stream := connect(t)
	read := func(consumer string, options millstream.ReadGroupOptions) []millstream.Delivery {
		return must(client.ReadGroup(ctx, stream, "g", consumer, options))
	}
	if early := read("a", millstream.ReadGroupOptions{Wait: 20 * time.Millisecond}); len(early) > 0 {
		t.Errorf("an empty stream delivers %v", early)
	}
	batch := millstream.NewBatch()
	for range 1003 {
		batch.Append(stream, millstream.Map{"n": "1"})
	}
	must(client.Commit(ctx, batch))
	few, many := read("a", millstream.ReadGroupOptions{Count: 2}), read("b", millstream.ReadGroupOptions{Count: 2000, Wait: 2 * time.Hour})
	own := read("a", millstream.ReadGroupOptions{PendingAfter: &few[0].ID})
	if len(few) != 2 || len(many) != 1001 || len(own) != 1 || own[0].ID != few[1].ID {
		t.Fatalf("%d and %d deliveries, and again %v", len(few), len(many), own)
	}
	for options, count := range map[millstream.PendingOptions]int{
		{}: 1003, {Consumer: "a"}: 2, {Start: many[1].ID}: 1000, {MinIdle: time.Hour}: 0,
	} {
		if pending := all(client.Pending(ctx, stream, "g", options)); len(pending) != count {
			t.Errorf("%+v selects %d", options, len(pending))
		}
	}
	accepted := must(client.Settle(ctx, stream, "g", "b",
		millstream.Settlement{ID: many[0].ID, Token: many[0].Token, Action: millstream.ActionReject, Reason: "no customer"},
		millstream.Settlement{ID: few[0].ID, Token: few[0].Token, Action: millstream.ActionAck}))
	if reason := firstReason(ctx, client, stream); !slices.Equal(accepted, []bool{true, false}) || reason != "no customer" {
		t.Errorf("accepted: %v, the reason: %s", accepted, reason)
	}
	if count := must(client.Ack(ctx, stream, "g", few[0].ID, many[0].ID)) + must(client.Ack(ctx, stream, "g")); count != 1 {
		t.Errorf("%d entries were acknowledged", count)
	}
	if first := all(client.Pending(ctx, stream, "g", millstream.PendingOptions{}))[0]; first.ID != few[1].ID || first.Consumer != "a" {
		t.Errorf("the first pending entry is %+v", first)
	}
	if _, err := client.ReadGroup(ctx, stream, "missing", "a", millstream.ReadGroupOptions{}); !errors.Is(err, millstream.ErrNotFound) {
		t.Errorf("a missing group: %v", err)
	}
}

func TestARefusedResultAmongManyFailsOnlyItsOwnDelivery(t *testing.T) {
	const count = 200
	ctx, client, stream := connect(t)
	out, text := stream+":out", stream+":text"
	jobs := millstream.NewBatch().SetString(text, "no stream", 0)
	for n := range count {
		jobs.Append(stream, millstream.Map{"to": map[bool]string{true: text, false: out}[n%50 == 7]})
	}
	must(client.Commit(ctx, jobs))
	working, stop := context.WithCancel(ctx)
	var started sync.WaitGroup
	started.Add(count)
	handler := func(_ context.Context, job millstream.Delivery) (*millstream.Batch, error) {
		started.Done()
		started.Wait()
		stop()
		return millstream.NewBatch().Append(job.Get("to"), millstream.Map{"job": job.ID.String()}), nil
	}
	check(client.Consume(working, stream, "g", handler, millstream.ConsumeOptions{Concurrency: count}))
	info := must(client.GetPolicy(ctx, stream, "g"))
	if stored := must(client.Info(ctx, out)).Length; stored != count-4 || info.Failed != 4 || info.InFlight+info.Ready > 0 {
		t.Errorf("%d results are stored: %+v", stored, info)
	}
}
