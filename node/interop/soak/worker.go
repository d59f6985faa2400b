// A worker that stores an invoice for each order, together with the acknowledgement. After SIGTERM, it finishes its jobs and ends.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"log"
	"os"
	"os/signal"
	"strconv"
	"time"

	"golang.org/x/sys/unix"

	"millstream"
)

const (
	// One in this number of orders fails at its first attempt.
	failsEvery = 100
	// One in this number of orders is slow, so that a fault always interrupts a handler before its result is stored.
	slowEvery = 5
	slowTime  = 4 * time.Second
)

// record writes a line for ledger.py, like the function of shared.mjs.
func record(details ...any) error {
	var now unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_MONOTONIC, &now); err != nil {
		return err
	}
	return json.NewEncoder(os.Stdout).Encode(append([]any{float64(now.Nano()) / 1e9}, details...))
}

func bill(_ context.Context, order millstream.Delivery) (*millstream.Batch, error) {
	number, err := strconv.Atoi(order.Get("number"))
	if err != nil {
		return nil, millstream.Reject(err)
	}
	if order.DeliveryCount == 1 && number%failsEvery == 0 {
		return nil, errors.New("a planned failure")
	}
	if err := record("done", "go", number, order.ID.String()); err != nil {
		return nil, err
	}
	if number%slowEvery == 1 {
		time.Sleep(slowTime)
	}
	return millstream.NewBatch().Append("invoices", millstream.Map{"number": order.Get("number"), "body": order.Get("body")}), nil
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), unix.SIGTERM)
	defer stop()
	client, err := millstream.New(millstream.OptionsFromEnv())
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()
	if err := client.Consume(ctx, "orders", "billing", bill, millstream.ConsumeOptions{Concurrency: 25}); err != nil {
		log.Fatal(err)
	}
}
