package millstream_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/trace"
	"go.opentelemetry.io/otel/trace/noop"

	"millstream"
	"millstream/otelmillstream"
)

// queue is a stream of numbered entries, in a group that allows one delivery.
type queue struct {
	*testing.T
	ctx             context.Context
	client          *millstream.Client
	stream, results string

	mu sync.Mutex
	// The numbers of the entries of each call of the handler.
	calls []string
}

func newQueue(t *testing.T, count int) *queue {
	ctx, client, stream := connect(t)
	producer := client.NewProducer(stream, millstream.ProducerOptions{})
	for n := range count {
		must(producer.Send(ctx, millstream.Map{"n": fmt.Sprint(n)}))
	}
	check(producer.Close(ctx))
	return &queue{T: t, ctx: ctx, client: client, stream: stream, results: stream + ":results"}
}

// start returns a function that stops the worker, and waits for that.
func (q *queue) start(size int, options millstream.ConsumeOptions, handler millstream.BulkHandler) (stop func()) {
	ctx, cancel := context.WithCancel(q.ctx)
	ended := make(chan error)
	recording := func(ctx context.Context, deliveries []millstream.Delivery) (*millstream.Batch, error) {
		numbers := ""
		for _, delivery := range deliveries {
			numbers += delivery.Get("n")
		}
		q.mu.Lock()
		q.calls = append(q.calls, numbers)
		q.mu.Unlock()
		return handler(ctx, deliveries)
	}
	go func() { ended <- q.client.ConsumeBulk(ctx, q.stream, "g", size, recording, options) }()
	return func() { cancel(); check(<-ended) }
}

// work runs a worker until all entries are finished.
func (q *queue) work(size int, options millstream.ConsumeOptions, handler millstream.BulkHandler) {
	defer q.start(size, options, handler)()
	q.until(q.isFinished)
}

func (q *queue) until(condition func() bool) {
	// The calls of the condition fail when the context ends.
	for !condition() {
		time.Sleep(10 * time.Millisecond)
	}
}

func (q *queue) isFinished() bool {
	for group, err := range q.client.Groups(q.ctx, q.stream) {
		check(err)
		return group.Pending == 0 && group.LastDeliveredID == must(q.client.Info(q.ctx, q.stream)).LastID
	}
	return false
}

func (q *queue) counters() millstream.PolicyInfo {
	return must(q.client.GetPolicy(q.ctx, q.stream, "g"))
}

// copies returns a batch that copies the entries that have no failure.
func (q *queue) copies(deliveries []millstream.Delivery) *millstream.Batch {
	batch := millstream.NewBatch()
	for _, delivery := range deliveries {
		if delivery.Failure() == nil {
			batch.Append(q.results, millstream.Map{"n": delivery.Get("n")})
		}
	}
	return batch
}

func (q *queue) values(stream, field string) (values []string) {
	for entry, err := range q.client.Range(q.ctx, stream, millstream.RangeOptions{}) {
		check(err)
		values = append(values, entry.Get(field))
	}
	return values
}

// expect takes the calls, the numbers of the results, and those of the dead letters.
func (q *queue) expect(calls, results, dead string) {
	q.Helper()
	letters := slices.Sorted(slices.Values(q.values(q.stream+":dead", "n")))
	q.mu.Lock()
	defer q.mu.Unlock()
	actual := []string{strings.Join(q.calls, " "), strings.Join(q.values(q.results, "n"), ""), strings.Join(letters, "")}
	if expected := []string{calls, results, dead}; !slices.Equal(actual, expected) {
		q.Errorf("the calls, results and dead letters are %q instead of %q", actual, expected)
	}
}

var defaults millstream.ConsumeOptions

func TestCallsGetFullListsInOrderAndThenTheRest(t *testing.T) {
	q := newQueue(t, 7)
	q.work(4, defaults, func(_ context.Context, deliveries []millstream.Delivery) (*millstream.Batch, error) {
		defer clear(deliveries)
		return q.copies(deliveries), nil
	})
	q.expect("0123 456", "0123456", "")
}

func TestConcurrentCallsOfTheGreatestSizeStoreEachResultOnce(t *testing.T) {
	q := newQueue(t, 3000)
	q.work(1000, millstream.ConsumeOptions{Concurrency: 3}, func(_ context.Context, deliveries []millstream.Delivery) (*millstream.Batch, error) {
		return q.copies(deliveries), nil
	})
	results := slices.Sorted(slices.Values(q.values(q.results, "n")))
	if count := len(results); count != 3000 || len(slices.Compact(results)) != count {
		t.Errorf("there are %d results, or some are equal", count)
	}
}

func TestEachEntryHasItsOwnOutcome(t *testing.T) {
	for _, results := range []string{"", "04"} {
		t.Run(results, func(t *testing.T) {
			q := newQueue(t, 5)
			q.work(5, defaults, func(_ context.Context, deliveries []millstream.Delivery) (*millstream.Batch, error) {
				for i, err := range []error{nil, errors.New("wrong"), millstream.Reject(io.EOF), millstream.RetryAfter(0, errors.New("busy"))} {
					deliveries[i].Fail(err)
				}
				if results == "" {
					return nil, nil
				}
				return q.copies(deliveries), nil
			})
			q.expect("01234", results, "123")
			reasons := slices.Sorted(slices.Values(q.values(q.stream+":dead", "dead-letter-reason")))
			if fmt.Sprint(reasons) != "[EOF busy wrong]" {
				t.Errorf("the reasons are %q", reasons)
			}
		})
	}
}

func TestHalvesFindTheBadEntry(t *testing.T) {
	for _, reason := range []string{"EOF", "never", "panic", "decode", "time limit", "of the type", "at least one", "own entry"} {
		t.Run(reason, func(t *testing.T) {
			q := newQueue(t, 10)
			var options millstream.ConsumeOptions
			if reason == "time limit" {
				options.HandlerTimeout = 500 * time.Millisecond
			}
			q.work(8, options, func(ctx context.Context, deliveries []millstream.Delivery) (*millstream.Batch, error) {
				bad, batch := slices.IndexFunc(deliveries, func(it millstream.Delivery) bool { return it.Get("n") == "2" }), q.copies(deliveries)
				if bad < 0 {
					return batch, nil
				}
				if len(deliveries) > 1 {
					deliveries[len(deliveries)-1].Fail(errors.New("forgotten"))
				}
				switch reason {
				case "EOF":
					return nil, io.EOF
				case "never":
					return nil, millstream.Reject(errors.New("never"))
				case "panic":
					panic("oops")
				case "decode":
					return nil, deliveries[bad].Decode(&struct{ N []int }{})
				case "time limit":
					<-deliveries[bad].Context().Done()
				case "of the type":
					batch.SetHashFields(q.stream, millstream.Map{"n": "1"})
				case "at least one":
					batch.Append(q.results, millstream.Map{})
				case "own entry":
					batch.Ack(q.stream, "g", deliveries[bad].ID)
				}
				return batch, nil
			})
			q.expect("01234567 0123 01 23 2 3 4567 89", "013456789", "2")
			if actual := q.values(q.stream+":dead", "dead-letter-reason"); !strings.Contains(fmt.Sprint(actual), reason) {
				t.Errorf("the reason is %q", actual)
			}
		})
	}
}

func TestARetryAppliesToAllEntriesOfACall(t *testing.T) {
	q := newQueue(t, 3)
	q.work(3, defaults, func(context.Context, []millstream.Delivery) (*millstream.Batch, error) {
		return nil, millstream.RetryAfter(0, io.EOF)
	})
	q.expect("012", "", "012")
}

func TestTheStoredWorkOfOneEntryDoesNotAcknowledgeTheOthers(t *testing.T) {
	q := newQueue(t, 3)
	keyed := q.stream + ":keyed"
	check(q.client.SetKeyField(q.ctx, keyed, "n"))
	add := func(batch *millstream.Batch, n string) *millstream.Batch {
		entry := millstream.Map{"n": n}
		return batch.Append(keyed, entry, millstream.IfKeyLastID(millstream.Start), millstream.IdempotencyKey("p", n)).Append(q.results, entry)
	}
	must(q.client.Commit(q.ctx, add(millstream.NewBatch(), "0")))
	q.work(3, defaults, func(_ context.Context, deliveries []millstream.Delivery) (*millstream.Batch, error) {
		batch := millstream.NewBatch()
		for _, delivery := range deliveries {
			add(batch, delivery.Get("n"))
		}
		return batch, nil
	})
	q.expect("012 01 0 1 2", "012", "")
}

func TestACancelledEntryCostsTheOthersNoDelivery(t *testing.T) {
	for name, c := range map[string]struct {
		isTold         bool
		calls, results string
	}{"they run again": {true, "012 02", "02"}, "the node refuses the batch": {false, "012 02", "02"}, "no batch": {true, "012", ""}} {
		t.Run(name, func(t *testing.T) {
			q := newQueue(t, 3)
			q.work(3, defaults, func(ctx context.Context, deliveries []millstream.Delivery) (*millstream.Batch, error) {
				if len(deliveries) == 3 {
					if must(q.client.Cancel(ctx, q.stream, deliveries[1].ID)); c.isTold {
						<-deliveries[1].Context().Done()
					}
				}
				if err := errors.Join(ctx.Err(), deliveries[0].Context().Err()); err != nil {
					t.Errorf("the context of a neighbour has ended: %v", err)
				}
				if c.results == "" {
					return nil, nil
				}
				return q.copies(deliveries), nil
			})
			q.expect(c.calls, c.results, "")
		})
	}
}

func TestAStopReleasesTheHalvesThatHaveNotStarted(t *testing.T) {
	q, began := newQueue(t, 4), make(chan struct{})
	stop := q.start(4, defaults, func(_ context.Context, deliveries []millstream.Delivery) (*millstream.Batch, error) {
		if len(deliveries) == 4 {
			return nil, io.EOF
		}
		close(began)
		q.until(func() bool { return q.counters().InFlight == 2 })
		return q.copies(deliveries), nil
	})
	<-began
	stop()
	q.expect("0123 01", "01", "")
	if counters := q.counters(); counters.Ready != 2 || counters.Failed != 0 {
		t.Errorf("the counters are %+v", counters)
	}
}

func TestFailDropsTheBatchOfALoneEntryAndHasNoEffectLater(t *testing.T) {
	q := newQueue(t, 2)
	var last millstream.Delivery
	q.work(1, defaults, func(_ context.Context, deliveries []millstream.Delivery) (*millstream.Batch, error) {
		batch := q.copies(deliveries)
		if last = deliveries[0]; last.Get("n") == "0" {
			last.Fail(io.EOF)
		}
		return batch, nil
	})
	q.expect("0 1", "1", "0")
	if last.Fail(io.EOF); last.Failure() != nil {
		t.Error("a late failure was accepted")
	}
}

func TestADeliveryForAUnitTestKeepsItsFailure(t *testing.T) {
	delivery := millstream.NewDelivery(millstream.Map{"n": "1"})
	delivery.Fail(io.EOF)
	if delivery.Fail(nil); delivery.Failure() != io.EOF || delivery.Context().Err() != nil {
		t.Errorf("the failure is %v", delivery.Failure())
	}
}

func TestTheSizeOfACallIsLimited(t *testing.T) {
	ctx, client, stream := connect(t)
	handler := func(context.Context, []millstream.Delivery) (*millstream.Batch, error) { return nil, nil }
	for _, size := range []int{-1, 0, 1001} {
		if err := client.ConsumeBulk(ctx, stream, "g", size, handler, defaults); !errors.Is(err, millstream.ErrInvalidArgument) {
			t.Errorf("%d: %v", size, err)
		}
	}
}

// spanStarts is a provider of OpenTelemetry whose tracer keeps the start of its last span.
type spanStarts struct {
	noop.TracerProvider
	recordingTracer
}

type recordingTracer struct {
	noop.Tracer
	parent trace.SpanContext
	config trace.SpanConfig
}

func (s *spanStarts) Tracer(string, ...trace.TracerOption) trace.Tracer { return &s.recordingTracer }

func (r *recordingTracer) Start(ctx context.Context, name string, options ...trace.SpanStartOption) (context.Context, trace.Span) {
	r.parent, r.config = trace.SpanContextFromContext(ctx), trace.NewSpanStartConfig(options...)
	return r.Tracer.Start(ctx, name)
}

func TestTheSpanOfACallIsLinkedToTheTraceOfEachEntry(t *testing.T) {
	spans := &spanStarts{}
	otel.SetTracerProvider(spans)
	var entries []millstream.Entry
	for _, parent := range []string{fmt.Sprintf("00-%032d-%016d-01", 1, 1), "invalid", fmt.Sprintf("00-%032d-%016d-01", 2, 2)} {
		entries = append(entries, millstream.NewDelivery(millstream.Map{"traceparent": parent}).Entry)
	}
	tracer := otelmillstream.NewTracer().(millstream.BulkTracer)
	ctx, _ := tracer.Process(t.Context(), "s", "g", entries[0])
	if links := spans.config.Links(); len(links) != 1 || !spans.parent.Equal(links[0].SpanContext) {
		t.Errorf("the span of one entry has the parent %v and the links %v", spans.parent, links)
	}
	tracer.ProcessBulk(ctx, "s", "g", entries)
	if links := spans.config.Links(); len(links) != 2 || links[1].SpanContext.SpanID() != (trace.SpanID{7: 2}) || spans.parent.IsValid() {
		t.Errorf("the span of several entries has the parent %v and the links %v", spans.parent, links)
	}
}
