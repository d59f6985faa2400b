// A producer that appends each line of its input as an order, and a worker that bills the orders.
package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"strings"
	"sync"

	"consume/pb"
)

// bill simulates a payment: an order that ends with "declined" always fails, and one that ends with "busy" fails once.
func bill(_ context.Context, leased *pb.LeasedEntry) error {
	for _, field := range leased.Entry.Fields {
		if string(field.Name) != "order" {
			continue
		}
		order := string(field.Value)
		if strings.HasSuffix(order, "declined") || (strings.HasSuffix(order, "busy") && leased.DeliveryCount == 1) {
			return errors.New("payment failed")
		}
		_, err := fmt.Println(order)
		return err
	}
	return errors.New("no order")
}

// produceLines appends about 32 orders at a time, and prints their ids in the order of the input.
func produceLines(ctx context.Context, client pb.StreamServiceClient, stream string) error {
	lines, results := bufio.NewScanner(os.Stdin), make(chan func() (*pb.EntryId, error), 32)
	go func() {
		defer close(results)
		for lines.Scan() {
			order := lines.Text()
			result := sync.OnceValues(func() (*pb.EntryId, error) { return produce(ctx, client, stream, order) })
			go result()
			results <- result
		}
	}()
	for result := range results {
		id, err := result()
		if err != nil {
			return err
		}
		fmt.Printf("%d-%d\n", id.Ms, id.Seq)
	}
	return lines.Err()
}

func run(ctx context.Context, role, endpoints, stream string) error {
	channel, err := connect(strings.Split(endpoints, ","))
	if err != nil {
		return err
	}
	defer channel.Close()
	if role == "work" {
		host, _ := os.Hostname()
		return work(ctx, pb.NewDeliveryServiceClient(channel), stream, "billing", fmt.Sprint(host, "-", os.Getpid()), bill)
	}
	return produceLines(ctx, pb.NewStreamServiceClient(channel), stream)
}

func main() {
	if len(os.Args) != 4 || (os.Args[1] != "produce" && os.Args[1] != "work") {
		fmt.Fprintln(os.Stderr, "usage: consume produce|work HOST:PORT[,HOST:PORT...] STREAM")
		os.Exit(2)
	}
	if err := run(context.Background(), os.Args[1], os.Args[2], os.Args[3]); err != nil {
		log.Fatal(err)
	}
}
