package millstream_test

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"os"
	"strings"
	"testing"
	"time"

	"millstream"
	"millstream/millstreamtest"
)

func TestNoCallReachesAnUnrelatedCluster(t *testing.T) {
	ctx, stranger, stream := connect(t)
	t.Setenv("MILLSTREAM_NODE", nodeProgram)
	own, other := must(millstreamtest.StartNode()), os.Getenv("MILLSTREAM_ENDPOINTS")
	defer own.Stop()
	logger := slog.New(slog.NewTextHandler(testWriter{t}, nil))
	client := must(millstream.New(millstream.Options{Endpoints: []string{own.Endpoint, other}, Timeout: 2 * time.Second, Logger: logger}))
	defer client.Close()
	entry := millstream.Map{"n": "1"}
	must(client.Append(ctx, stream, entry, millstream.RequestKey("1")))
	own.Stop()

	unlimited := context.Background()
	handler := func(context.Context, millstream.Delivery) (*millstream.Batch, error) { return nil, nil }
	for _, err := range []error{
		second(client.GetPolicy(unlimited, stream, "g")),
		second(client.Append(unlimited, stream, entry)),
		second(client.Append(unlimited, stream, entry, millstream.RequestKey("2"))),
		client.Consume(unlimited, stream, "g", handler, millstream.ConsumeOptions{}),
	} {
		if !errors.Is(err, millstream.ErrUnavailable) || !strings.Contains(err.Error(), other+": this node belongs to another cluster") {
			t.Errorf("the error is %v", err)
		}
	}
	if length := len(all(stranger.Range(ctx, stream, millstream.RangeOptions{}))); length != 0 {
		t.Errorf("the other cluster has %d entries", length)
	}
}

func TestAWorkerLearnsItsClusterWithoutAWarning(t *testing.T) {
	ctx, producer, stream := connect(t)
	must(producer.Append(ctx, stream, millstream.Map{"n": "1"}))
	var log bytes.Buffer
	options := millstream.OptionsFromEnv()
	options.Logger = slog.New(slog.NewTextHandler(&log, nil))
	client := must(millstream.New(options))
	defer client.Close()
	working, stop := context.WithCancel(ctx)
	defer stop()
	handler := func(context.Context, millstream.Delivery) (*millstream.Batch, error) {
		stop()
		return nil, nil
	}
	check(client.Consume(working, stream, "g", handler, millstream.ConsumeOptions{}))
	if ctx.Err() != nil || log.Len() != 0 {
		t.Errorf("the worker has ended with %v, and has logged %q", ctx.Err(), &log)
	}
}
