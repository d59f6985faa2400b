// The Go library in the suites of this folder: the scenario, the contract of workers, and the abilities.
package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"millstream"
)

func main() {
	// The signals stay caught until the end, so a repeated one is ignored.
	ctx, _ := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	switch arguments := os.Args[2:]; os.Args[1] {
	case "contract":
		runContract(ctx, arguments[0], arguments[1], arguments[2:])
	case "abilities":
		runAbility(ctx, arguments[0], arguments[1])
	default:
		client := must(millstream.New(millstream.Options{Endpoints: strings.Split(arguments[0], ","), Timeout: time.Minute}))
		defer client.Close()
		if os.Args[1] == "produce" {
			produce(ctx, client, arguments[1])
		} else {
			check(client.Consume(ctx, arguments[1], "billing", bill, millstream.ConsumeOptions{Concurrency: 5}))
		}
	}
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func bill(_ context.Context, delivery millstream.Delivery) (*millstream.Batch, error) {
	order := delivery.Get("order")
	if strings.HasSuffix(order, "declined") || (strings.HasSuffix(order, "busy") && delivery.DeliveryCount == 1) {
		return nil, errors.New("payment failed")
	}
	_, err := fmt.Println(order)
	return nil, err
}

func produce(ctx context.Context, client *millstream.Client, stream string) {
	producer := client.NewProducer(stream, millstream.ProducerOptions{})
	pending := make(chan *millstream.PendingAppend, 32)
	go func() {
		defer close(pending)
		for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
			pending <- must(producer.Send(ctx, millstream.Map{"order": lines.Text()}))
		}
	}()
	for entry := range pending {
		fmt.Println(must(entry.Wait(ctx)).ID)
	}
	check(producer.Close(ctx))
}
