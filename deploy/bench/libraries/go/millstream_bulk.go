package main

import (
	"context"

	"millstream"
)

func init() {
	workInBulk = func(client *millstream.Client, r run) {
		ctx, stop := context.WithCancel(context.Background())
		defer stop()
		handler := func(_ context.Context, jobs []millstream.Delivery) (*millstream.Batch, error) {
			if r.count -= len(jobs); r.count == 0 {
				stop()
			}
			return nil, nil
		}
		check(client.ConsumeBulk(ctx, r.jobs, "workers", 100, handler, millstream.ConsumeOptions{}))
	}
}
