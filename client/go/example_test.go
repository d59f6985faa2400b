package millstream_test

import (
	"context"
	"errors"
	"fmt"
	"time"

	"millstream"
)

func ExampleClient_Append() {
	ctx := context.Background()
	client := must(millstream.New(millstream.OptionsFromEnv()))
	defer client.Close()

	// With a request key, even another process can repeat the call.
	for range 2 {
		appended := must(client.Append(ctx, "payments", millstream.Map{"order": "17"}, millstream.RequestKey("payment-17")))
		fmt.Println(appended.Duplicate)
	}
	_, err := client.Append(ctx, "payments", millstream.Map{"order": "18"}, millstream.IfLastID(millstream.Start))
	fmt.Println(errors.Is(err, millstream.ErrConflict))
	// Output:
	// false
	// true
	// true
}

func ExampleProducer() {
	ctx := context.Background()
	client := must(millstream.New(millstream.OptionsFromEnv()))
	defer client.Close()

	producer := client.NewProducer("clicks", millstream.ProducerOptions{})
	for n := range 5000 {
		must(producer.Send(ctx, millstream.Map{"page": fmt.Sprint("/article/", n)}))
	}
	check(producer.Close(ctx))

	for entry, err := range client.Range(ctx, "clicks", millstream.RangeOptions{Reverse: true, Count: 2}) {
		check(err)
		fmt.Println(entry.Get("page"))
	}
	// Output:
	// /article/4999
	// /article/4998
}

func ExampleClient_Consume() {
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	client := must(millstream.New(millstream.OptionsFromEnv()))
	defer client.Close()

	type Order struct {
		Customer string `json:"customer"`
		Cents    int    `json:"cents"`
	}
	must(client.DeclareQueue(ctx, "orders", "billing", millstream.Policy{}))
	must(client.Append(ctx, "orders", millstream.JSON(Order{"c-17", 1250})))

	bill := func(ctx context.Context, delivery millstream.Delivery) (*millstream.Batch, error) {
		var order Order
		if err := delivery.Decode(&order); err != nil {
			return nil, err
		}
		fmt.Println("billed", order.Customer, order.Cents)
		stop() // A real worker gets its context from signal.NotifyContext.
		return millstream.NewBatch().Append("invoices", millstream.Map{"order": delivery.ID.String()}), nil
	}
	check(client.Consume(ctx, "orders", "billing", bill, millstream.ConsumeOptions{Concurrency: 8, HandlerTimeout: time.Minute}))
	fmt.Println(must(client.Info(context.Background(), "invoices")).Length)
	// Output:
	// billed c-17 1250
	// 1
}

func ExampleClient_Tail() {
	ctx := context.Background()
	client := must(millstream.New(millstream.OptionsFromEnv()))
	defer client.Close()

	must(client.Schedule(ctx, "reminders", millstream.Map{"order": "17"}, millstream.After(100*time.Millisecond)))
	for entry, err := range client.Tail(ctx, "reminders", millstream.Start, millstream.TailOptions{}) {
		check(err)
		fmt.Println(entry.Get("order"))
		break
	}
	// Output: 17
}

func ExampleClient_ReadGroup() {
	ctx := context.Background()
	client := must(millstream.New(millstream.OptionsFromEnv()))
	defer client.Close()

	must(client.DeclareQueue(ctx, "readings", "export", millstream.Policy{}))
	for range 3 {
		must(client.Append(ctx, "readings", millstream.Map{"celsius": "21"}))
	}
	deliveries := must(client.ReadGroup(ctx, "readings", "export", "exporter-1", millstream.ReadGroupOptions{Count: 500, Wait: time.Second}))
	var ids []millstream.ID
	for _, delivery := range deliveries {
		ids = append(ids, delivery.ID)
	}
	fmt.Println(must(client.Ack(ctx, "readings", "export", ids...)))
	// Output: 3
}
