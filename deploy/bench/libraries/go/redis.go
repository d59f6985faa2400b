package main

import (
	"context"
	"strconv"

	"github.com/redis/go-redis/v9"
)

func connect(address string) *redis.Client {
	return redis.NewClient(&redis.Options{Addr: address})
}

func perform(client *redis.Client, r run) {
	ctx, page := context.Background(), min(1000, 1_000_000/r.bytes)
	switch r.name {
	case "append":
		for n := range r.count {
			check(client.XAdd(ctx, &redis.XAddArgs{Stream: r.output, Values: []string{"body", r.body(n)}}).Err())
		}
	case "producer", "producer-keys":
		pipeline := client.Pipeline()
		for n := range r.count {
			if r.name == "producer" {
				pipeline.Do(ctx, "xadd", r.output, "*", "body", r.body(n))
			} else {
				pipeline.Do(ctx, "xadd", r.output, "IDMP", "bench", strconv.Itoa(n), "*", "body", r.body(n))
			}
			if pipeline.Len() == page || n == r.count-1 {
				must(pipeline.Exec(ctx))
			}
		}
	case "tail":
		for after := "0-0"; r.count > 0; {
			entries := must(client.XRead(ctx, &redis.XReadArgs{Streams: []string{r.jobs, after}, Count: int64(page)}).Result())[0].Messages
			after = entries[len(entries)-1].ID
			r.count -= len(entries)
		}
	default:
		read := &redis.XReadGroupArgs{Group: "workers", Consumer: "worker", Streams: []string{r.jobs, ">"}, Count: int64(r.handlers())}
		for r.count > 0 {
			entries := must(client.XReadGroup(ctx, read).Result())[0].Messages
			pipeline, ids := client.Pipeline(), make([]string, len(entries))
			if r.name == "worker-batch" {
				pipeline = client.TxPipeline()
			}
			for index, entry := range entries {
				ids[index] = entry.ID
				if r.name == "worker-batch" {
					pipeline.XAdd(ctx, &redis.XAddArgs{Stream: r.output, Values: entry.Values})
				}
			}
			pipeline.XAck(ctx, r.jobs, "workers", ids...)
			must(pipeline.Exec(ctx))
			r.count -= len(entries)
		}
	}
}
