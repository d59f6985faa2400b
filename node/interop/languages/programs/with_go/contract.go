package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"syscall"
	"time"

	"millstream"
)

// runContract has the roles that ../../contract/trial.py describes.
func runContract(ctx context.Context, role, stream string, arguments []string) {
	number := func(index int) int { return must(strconv.Atoi(arguments[index])) }
	options := millstream.OptionsFromEnv()
	if role == "send" || role == "read" {
		options.Timeout = seconds(arguments[len(arguments)-1])
	}
	client := must(millstream.New(options))
	defer client.Close()
	switch role {
	case "work":
		maxEntries := number(0) + number(1)
		if os.Getenv("DEFAULT_WINDOW") != "" {
			maxEntries = 0
		}
		check(client.Consume(ctx, stream, "billing", runJob, millstream.ConsumeOptions{
			Concurrency: number(0), MaxEntries: maxEntries, HandlerTimeout: seconds(arguments[2]), Grace: seconds(arguments[3]),
		}))
	case "send":
		job := millstream.Map{"job": "sent", "body": strings.Repeat("x", number(1))}
		if number(0) == 1 {
			must(client.Append(ctx, stream, job))
			return
		}
		producer := client.NewProducer(stream, millstream.ProducerOptions{})
		for range number(0) {
			must(producer.Send(ctx, job))
		}
		check(producer.Close(ctx))
	case "read":
		for entry, err := range client.Range(ctx, stream, millstream.RangeOptions{}) {
			fmt.Println(len(must(entry, err).Get("body")))
		}
	case "policy":
		check(client.SetPolicy(ctx, stream, "billing", millstream.Policy{MaxDeliveries: 5, DeadLetterStream: stream + ":dead"}))
	}
}

func seconds(text string) time.Duration {
	return must(time.ParseDuration(text + "s"))
}

func exists(file string) bool {
	_, err := os.Stat(file)
	return err == nil
}

func runJob(ctx context.Context, delivery millstream.Delivery) (result *millstream.Batch, err error) {
	words := strings.Fields(delivery.Get("job"))
	name := words[0]
	fmt.Println("start", name, delivery.DeliveryCount, len(delivery.Get("body")))
	for _, word := range words[1:] {
		switch step, value, _ := strings.Cut(word, "="); step {
		case "sleep":
			time.Sleep(seconds(value))
		case "wait":
			// It ignores its context, as a handler that hangs does.
			for !exists(value) {
				time.Sleep(200 * time.Millisecond)
			}
		case "watch":
			<-ctx.Done()
			fmt.Println("told", name)
		case "need":
			if !exists(value) {
				return nil, errors.New("the dependency is down")
			}
		case "crash":
			check(syscall.Kill(os.Getpid(), syscall.SIGKILL))
			select {}
		case "store":
			result = millstream.NewBatch().Append(value, millstream.Map{"job": name})
		default:
			return nil, fmt.Errorf("unknown step %s", step)
		}
	}
	fmt.Println("done", name)
	return result, nil
}
