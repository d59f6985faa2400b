package millstream_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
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

func ExampleClient_ConsumeBulk() {
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	client := must(millstream.New(millstream.OptionsFromEnv()))
	defer client.Close()

	must(client.DeclareQueue(ctx, "sales", "report", millstream.Policy{}))
	batch := millstream.NewBatch()
	for _, cents := range []string{"250", "many", "100"} {
		batch.Append("sales", millstream.Map{"cents": cents})
	}
	must(client.Commit(ctx, batch))

	sum := func(ctx context.Context, deliveries []millstream.Delivery) (*millstream.Batch, error) {
		total := 0
		for _, delivery := range deliveries {
			var sale struct {
				Cents int `json:"cents"`
			}
			if err := delivery.Decode(&sale); err != nil {
				delivery.Fail(err)
				continue
			}
			total += sale.Cents
		}
		fmt.Println(len(deliveries), "entries,", total, "cents")
		stop()
		return millstream.NewBatch().Append("totals", millstream.Map{"cents": fmt.Sprint(total)}), nil
	}
	check(client.ConsumeBulk(ctx, "sales", "report", 100, sum, millstream.ConsumeOptions{}))
	// Output: 3 entries, 350 cents
}

func ExampleWait() {
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	client := must(millstream.New(millstream.OptionsFromEnv()))
	defer client.Close()

	must(client.DeclareQueue(ctx, "webhooks", "send", millstream.Policy{FairnessField: "customer"}))
	must(client.Append(ctx, "webhooks", millstream.Map{"customer": "c-17"}))
	statuses := []int{http.StatusTooManyRequests, http.StatusOK}
	post := func(millstream.Delivery) (status int) {
		if status, statuses = statuses[0], statuses[1:]; len(statuses) == 0 {
			stop()
		}
		return status
	}
	send := func(ctx context.Context, delivery millstream.Delivery) (*millstream.Batch, error) {
		if post(delivery) == http.StatusTooManyRequests {
			return nil, millstream.HoldTenant(time.Second, "HTTP 429")
		}
		fmt.Println("sent in delivery", delivery.DeliveryCount)
		return nil, nil
	}
	check(client.Consume(ctx, "webhooks", "send", send, millstream.ConsumeOptions{}))
	// Output: sent in delivery 1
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
