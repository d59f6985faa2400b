package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"log"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/codes"
	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"millstream"
	"millstream/otelmillstream"
)

type order struct {
	ID       string  `json:"id"`
	Customer string  `json:"customer"`
	Cents    int     `json:"cents"`
	Paid     bool    `json:"paid"`
	Note     *string `json:"note"`
	Items    []item  `json:"items"`
}

type item struct {
	SKU   string `json:"sku"`
	Count int    `json:"count"`
}

var first = millstream.ID{Ms: 1}

// runAbility shows one of the abilities that ../../test_abilities.py describes.
func runAbility(ctx context.Context, ability, stream string) {
	options := millstream.OptionsFromEnv()
	if ability == "trace" {
		options.Tracer = otelmillstream.NewTracer()
	}
	client := must(millstream.New(options))
	defer client.Close()
	switch ability {
	case "batch":
		entry := millstream.Map{"n": "1"}
		batch := millstream.NewBatch().IfLastID(stream, millstream.Start).Append(stream, entry).Append(stream+":copy", entry)
		fmt.Println(len(must(client.Commit(ctx, batch))))
		printConflict(client.Commit(ctx, batch))
	case "result":
		handler := func(_ context.Context, delivery millstream.Delivery) (*millstream.Batch, error) {
			return project(stream, delivery), nil
		}
		check(client.Consume(ctx, stream, "g", handler, millstream.ConsumeOptions{}))
	case "bulk":
		bulk(ctx, client, stream)
	case "wait":
		waitTwice(ctx, client, stream)
	case "hold":
		holdOnce(ctx, client, stream)
	case "key_field":
		keyField(ctx, client, stream)
	case "compaction":
		compaction(ctx, client, stream)
	case "recurring":
		recurring(ctx, client, stream)
	case "debounce":
		name := millstream.Name("index")
		must(client.Schedule(ctx, stream, millstream.Map{"n": "1"}, millstream.After(time.Hour), name))
		must(client.Schedule(ctx, stream, millstream.Map{"n": "2"}, millstream.After(2*time.Hour), name, millstream.KeepDue()))
	case "expiry":
		check(client.SetPolicy(ctx, stream, "g", millstream.Policy{MaxWait: time.Hour, DeadLetterStream: stream + ":dead"}))
	case "queue":
		for range 2 {
			fmt.Println(must(client.DeclareQueue(ctx, stream, "g", millstream.Policy{MaxDeliveries: 7}, millstream.DeleteFinished())))
		}
	case "cancel":
		fmt.Println(must(client.Cancel(ctx, stream, first)))
	case "settings":
		settings(ctx, client, stream)
	case "move_group":
		check(client.SetGroupPosition(ctx, stream, "g", first))
	case "dead_letters":
		deadLetters(ctx, client, stream)
	case "views":
		views(ctx, client, stream)
	case "write_json":
		must(client.Append(ctx, stream, millstream.JSON(order{"1001", "Zoë", 1250, true, nil, []item{{"tea", 2}}})))
	case "read_json":
		check(client.Consume(ctx, stream, "g", printOrder, millstream.ConsumeOptions{}))
	case "trimmed_tail":
		trimmedTail(ctx, client, stream)
	case "trace":
		trace(ctx, client, stream)
	case "unit_test":
		result := func(n string) *millstream.Batch {
			return project(stream, millstream.NewDelivery(millstream.Map{"n": n}))
		}
		fmt.Printf("%t %t\n%v\n", result("1").Equal(result("1")), result("1").Equal(result("2")), result("1"))
	default:
		log.Fatal("unknown ability")
	}
}

func printConflict[T any](_ T, err error) {
	if errors.Is(err, millstream.ErrConflict) {
		fmt.Println("conflict")
	}
}

func collect[T any](items iter.Seq2[T, error]) (all []T) {
	for item, err := range items {
		all = append(all, must(item, err))
	}
	return all
}

func project(stream string, delivery millstream.Delivery) *millstream.Batch {
	return millstream.NewBatch().
		SetHashFields(stream+":view", millstream.Map{delivery.Get("n"): "done"}).
		Append(stream+":out", millstream.Map{"key": "a"}, millstream.IfKeyLastID(millstream.Start))
}

func bulk(ctx context.Context, client *millstream.Client, stream string) {
	handler := func(_ context.Context, deliveries []millstream.Delivery) (*millstream.Batch, error) {
		var done []string
		for _, delivery := range deliveries {
			switch n := delivery.Get("n"); n {
			case "4":
				return nil, errors.New("broken")
			case "2":
				delivery.Fail(millstream.Reject(errors.New("invalid")))
			default:
				done = append(done, n)
			}
		}
		return millstream.NewBatch().Append(stream+":out", millstream.Map{"done": strings.Join(done, " ")}), nil
	}
	check(client.ConsumeBulk(ctx, stream, "g", 3, handler, millstream.ConsumeOptions{}))
}

func waitTwice(ctx context.Context, client *millstream.Client, stream string) {
	var calls atomic.Int32
	handler := func(_ context.Context, delivery millstream.Delivery) (*millstream.Batch, error) {
		fmt.Println(delivery.ID, delivery.DeliveryCount)
		if delivery.Get("n") == "2" {
			return nil, millstream.Wait(31*24*time.Hour, "closed")
		}
		if calls.Add(1) <= 2 {
			return nil, millstream.Wait(0, "busy")
		}
		return nil, nil
	}
	check(client.Consume(ctx, stream, "g", handler, millstream.ConsumeOptions{}))
}

func holdOnce(ctx context.Context, client *millstream.Client, stream string) {
	var calls atomic.Int32
	handler := func(_ context.Context, delivery millstream.Delivery) (*millstream.Batch, error) {
		if delivery.Get("tenant") == "down" && calls.Add(1) == 1 {
			return nil, millstream.HoldTenant(time.Hour, "HTTP 429")
		}
		return millstream.NewBatch().Append(stream+":out", millstream.Map{"id": delivery.ID.String()}), nil
	}
	check(client.Consume(ctx, stream, "g", handler, millstream.ConsumeOptions{}))
}

func keyField(ctx context.Context, client *millstream.Client, stream string) {
	check(client.SetKeyField(ctx, stream, "order"))
	fmt.Println(must(client.GetKeyField(ctx, stream)))
	event := func(order, kind string, last millstream.ID) (millstream.Appended, error) {
		return client.Append(ctx, stream, millstream.Map{"order": order, "type": kind}, millstream.IfKeyLastID(last))
	}
	placed := must(event("7", "placed", millstream.Start)).ID
	must(event("8", "placed", millstream.Start))
	must(event("7", "paid", placed))
	printConflict(event("7", "paid", placed))
	for _, options := range []millstream.RangeOptions{{}, {After: placed}} {
		var kinds []string
		for _, entry := range collect(client.History(ctx, stream, "7", options)) {
			kinds = append(kinds, entry.Get("type"))
		}
		fmt.Println(strings.Join(kinds, " "))
	}
	fmt.Println(must(client.EraseKey(ctx, stream, "7")))
}

func compaction(ctx context.Context, client *millstream.Client, stream string) {
	check(client.SetCompaction(ctx, stream, nil))
	fmt.Println(must(client.GetCompaction(ctx, stream)).Compaction == nil)
	tombstone := &millstream.Tombstone{Field: "gone", Value: "yes", Lifetime: time.Second}
	check(client.SetCompaction(ctx, stream, &millstream.Compaction{Tombstone: tombstone}))
	settings := must(client.GetCompaction(ctx, stream)).Compaction
	fmt.Println(settings.Keep, settings.Tombstone.Field, settings.Tombstone.Value, settings.Tombstone.Lifetime.Seconds())
}

func recurring(ctx context.Context, client *millstream.Client, stream string) {
	for range 2 {
		nightly := millstream.Recurrence{Cron: "0 3 29 2 *", TimeZone: "Europe/Berlin"}
		fmt.Println(must(client.SetRecurringSchedule(ctx, stream, "nightly", millstream.Map{"n": "1"}, nightly)))
	}
	yearly := millstream.Recurrence{Every: 8760 * time.Hour, NoOverlapGroup: "g"}
	must(client.SetRecurringSchedule(ctx, stream, "yearly", millstream.Map{"n": "2"}, yearly))
	fmt.Println(must(client.PauseSchedule(ctx, stream, "yearly")))
	must(client.TriggerSchedule(ctx, stream, "nightly"))
	for _, it := range collect(client.Schedules(ctx, stream)) {
		times := cmp.Or(it.Recurrence.Cron, strconv.Itoa(int(it.Recurrence.Every.Seconds())))
		fmt.Println(it.Name, times, cmp.Or(it.Recurrence.NoOverlapGroup, it.Recurrence.TimeZone), it.Paused, it.Appended, len(it.NextTimes))
	}
	fmt.Println(must(client.ResumeSchedule(ctx, stream, "yearly")))
	fmt.Println(must(client.DeleteSchedule(ctx, stream, "yearly")))
}

func settings(ctx context.Context, client *millstream.Client, stream string) {
	five := int64(5)
	retention := &millstream.Retention{MaxLength: &five}
	must(client.ConfigureStream(ctx, stream, millstream.StreamChanges{Retention: retention}))
	check(client.SetCapacity(ctx, stream, millstream.Capacity{MaxLength: 10}))
	must(client.SetDefaults(ctx, stream+":*", millstream.Defaults{Retention: retention}))
	fmt.Println(*must(client.GetStreamSettings(ctx, stream)).Retention.MaxLength)
	fmt.Println(must(client.GetCapacity(ctx, stream)).Capacity.MaxLength)
}

func deadLetters(ctx context.Context, client *millstream.Client, stream string) {
	dead := stream + ":dead"
	letters := collect(client.DeadLetters(ctx, dead, millstream.RangeOptions{}))
	for _, it := range letters {
		fmt.Println(it.Stream, it.OriginalID, it.Group, it.Consumer, it.DeliveryCount, it.Reason, len(it.Fields))
	}
	fmt.Println(must(client.DiscardDeadLetters(ctx, dead, letters[0].ID)))
	fmt.Println(must(client.Redrive(ctx, stream, "g", dead, millstream.RedriveOptions{})).Redriven)
}

func views(ctx context.Context, client *millstream.Client, stream string) {
	text, hash, gone := stream+":string", stream+":hash", stream+":gone"
	fields := millstream.Map{}
	for n := range 2500 {
		fields[strconv.Itoa(n)] = "v"
	}
	batch := millstream.NewBatch().SetString(text, "grün", time.Hour).SetString(gone, "x", 0)
	must(client.Commit(ctx, batch.SetHashFields(hash, fields).DeleteHashFields(hash, "0").DeleteKey(gone)))
	get := func(key string) string {
		value, exists, err := client.GetString(ctx, key)
		if !must(exists, err) {
			return "none"
		}
		return value
	}
	fmt.Println(get(text), get(gone))
	some := must(client.GetHashFields(ctx, hash, "0", "1"))
	fmt.Println(len(must(client.GetHash(ctx, hash))), len(some), some["1"])
}

func printOrder(_ context.Context, delivery millstream.Delivery) (*millstream.Batch, error) {
	var it order
	if err := delivery.Decode(&it); err != nil {
		return nil, err
	}
	none := "none"
	fmt.Println(it.ID, it.Customer, it.Cents+1, it.Paid, *cmp.Or(it.Note, &none), it.Items[0].SKU, it.Items[0].Count)
	return nil, nil
}

func trimmedTail(ctx context.Context, client *millstream.Client, stream string) {
	options := millstream.TailOptions{}
	var trimmed *millstream.TrimmedError
	for _, err := range client.Tail(ctx, stream, first, options) {
		if !errors.As(err, &trimmed) {
			log.Fatal("the trim was not reported")
		}
	}
	fmt.Println("trimmed", trimmed.TrimmedID)
	count := 0
	for entry, err := range client.Tail(ctx, stream, trimmed.TrimmedID, options) {
		fmt.Println(must(entry, err).ID)
		if count++; count == 2 {
			break
		}
	}
}

func trace(ctx context.Context, client *millstream.Client, stream string) {
	spans := tracetest.NewSpanRecorder()
	otel.SetTracerProvider(sdk.NewTracerProvider(sdk.WithSpanProcessor(spans)))
	tracer := otel.Tracer("test")
	for range 2 {
		request, span := tracer.Start(ctx, "request")
		must(client.Append(request, stream, millstream.Map{"n": "1"}, millstream.RequestKey(stream)))
		span.End()
	}
	var calls atomic.Int32
	handler := func(ctx context.Context, _ millstream.Delivery) (*millstream.Batch, error) {
		_, span := tracer.Start(ctx, "charge")
		span.End()
		if calls.Add(1) <= 2 {
			return nil, errors.New("declined")
		}
		return millstream.NewBatch().Append(stream+":out", millstream.Map{"n": "1"}), nil
	}
	waitForEntry := func(name string) {
		for _, err := range client.Tail(ctx, stream+":"+name, millstream.Start, millstream.TailOptions{}) {
			check(err)
			return
		}
	}
	working, stop := context.WithCancel(ctx)
	go func() {
		defer stop()
		waitForEntry("dead")
		must(client.Redrive(ctx, stream, "g", stream+":dead", millstream.RedriveOptions{}))
		waitForEntry("out")
	}()
	check(client.Consume(working, stream, "g", handler, millstream.ConsumeOptions{}))
	for _, span := range spans.Ended() {
		attributes := map[string]string{}
		for _, attribute := range span.Attributes() {
			attributes[string(attribute.Key)] = attribute.Value.Emit()
		}
		check(json.NewEncoder(os.Stdout).Encode(map[string]any{
			"name": span.Name(), "kind": span.SpanKind().String(), "trace": span.SpanContext().TraceID(), "id": span.SpanContext().SpanID(),
			"parent": span.Parent().SpanID(), "failed": span.Status().Code == codes.Error, "attributes": attributes,
		}))
	}
}
