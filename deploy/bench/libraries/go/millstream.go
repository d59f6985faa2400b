package main

import (
	"context"
	"strconv"
	"strings"
	"sync/atomic"

	"millstream"
)

// workInBulk is set in a file of its own, which is left out for an earlier library.
var workInBulk func(*millstream.Client, run)

func connect(addresses string) *millstream.Client {
	return must(millstream.New(millstream.Options{Endpoints: strings.Split(addresses, ",")}))
}

func perform(client *millstream.Client, r run) {
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	switch r.name {
	case "append":
		for n := range r.count {
			must(client.Append(ctx, r.output, millstream.Map{"body": r.body(n)}))
		}
	case "producer", "producer-keys":
		producer := client.NewProducer(r.output, millstream.ProducerOptions{})
		for n := range r.count {
			var options []millstream.Option
			if r.name == "producer-keys" {
				options = append(options, millstream.IdempotencyKey("bench", strconv.Itoa(n)))
			}
			must(producer.Send(ctx, millstream.Map{"body": r.body(n)}, options...))
		}
		check(producer.Close(ctx))
	case "worker-bulk":
		workInBulk(client, r)
	case "tail":
		for _, err := range client.Tail(ctx, r.jobs, millstream.Start, millstream.TailOptions{}) {
			check(err)
			if r.count--; r.count == 0 {
				break
			}
		}
	default:
		var handled atomic.Int64
		handler := func(_ context.Context, job millstream.Delivery) (*millstream.Batch, error) {
			if handled.Add(1) == int64(r.count) {
				stop()
			}
			if r.name == "worker-batch" {
				return millstream.NewBatch().Append(r.output, millstream.Map{"body": job.Get("body")}), nil
			}
			return nil, nil
		}
		check(client.Consume(ctx, r.jobs, "workers", handler, millstream.ConsumeOptions{Concurrency: r.handlers()}))
	}
}
