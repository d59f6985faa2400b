// These tests have one node. node/interop/languages tests failovers, the contract of workers, and the abilities of all libraries.
package millstream_test

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"io/fs"
	"iter"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"millstream"
	"millstream/millstreamtest"
)

// nodeProgram is found before the environment is cleared.
var nodeProgram = must(exec.LookPath(cmp.Or(os.Getenv("MILLSTREAM_NODE"), "millstream-node")))

func TestMain(m *testing.M) {
	node := must(millstreamtest.StartNode())
	defer node.Stop()
	os.Clearenv()
	check(os.Setenv("MILLSTREAM_ENDPOINTS", node.Endpoint))
	m.Run()
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func second[T any](_ T, err error) error {
	return err
}

// connect returns a stream with the group "g", whose entries become dead letters after one failure.
func connect(t *testing.T) (ctx context.Context, client *millstream.Client, stream string) {
	options := millstream.OptionsFromEnv()
	options.Logger = slog.New(slog.NewTextHandler(testWriter{t}, nil))
	client = must(millstream.New(options))
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	t.Cleanup(func() { cancel(); client.Close() })
	stream = t.Name()
	must(client.DeclareQueue(ctx, stream, "g", millstream.Policy{Lease: time.Hour, MaxDeliveries: 1}))
	return ctx, client, stream
}

type testWriter struct{ *testing.T }

func (w testWriter) Write(line []byte) (int, error) {
	w.Log(string(line))
	return len(line), nil
}

func TestErrorsHaveKinds(t *testing.T) {
	ctx, client, stream := connect(t)
	entry := millstream.Map{"n": "1"}
	must(client.Append(ctx, stream, entry, millstream.RequestKey(stream)))
	check(client.SetCapacity(ctx, stream, millstream.Capacity{MaxLength: 1}))
	short, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	full := second(client.Append(short, stream, entry))

	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	check(listener.Close())
	absent := must(millstream.New(millstream.Options{Endpoints: []string{listener.Addr().String()}, Timeout: 200 * time.Millisecond}))
	unavailable := second(absent.Append(context.Background(), stream, entry))
	check(absent.Close())

	for _, pair := range [][2]error{
		{second(client.Append(ctx, stream, millstream.Map{})), millstream.ErrInvalidArgument},
		{second(client.Append(ctx, stream, millstream.JSON(7))), millstream.ErrInvalidArgument},
		{second(client.Append(ctx, stream, entry, millstream.KeepDue())), millstream.ErrInvalidArgument},
		{second(client.Append(ctx, stream, millstream.Map{"n": "2"}, millstream.RequestKey(stream))), millstream.ErrAlreadyExists},
		{second(client.Append(ctx, stream, millstream.JSON(map[string]string{"traceparent": "mine"}))), millstream.ErrInvalidArgument},
		{second(client.Commit(ctx, millstream.NewBatch().SetString("key", "value", 3600))), millstream.ErrInvalidArgument},
		{second(client.Info(ctx, "missing")), millstream.ErrNotFound},
		{second(client.Info(ctx, "missing")), millstream.ErrRefused},
		{full, millstream.ErrStreamFull},
		{unavailable, millstream.ErrUnavailable},
		{second(absent.Info(ctx, stream)), millstream.ErrClosed},
	} {
		if !errors.Is(pair[0], pair[1]) {
			t.Errorf("%v is not %v", pair[0], pair[1])
		}
	}
}

func TestEachFailureOfAHandlerBecomesItsReason(t *testing.T) {
	ctx, client, stream := connect(t)
	reasons := []string{"panic: oops", "ended its goroutine", "<nil>", "no customer", "at least one", "own entry", "time limit"}
	for _, reason := range reasons {
		must(client.Append(ctx, stream, millstream.Map{"reason": reason}))
	}
	handler := func(ctx context.Context, delivery millstream.Delivery) (*millstream.Batch, error) {
		switch slices.Index(reasons, delivery.Get("reason")) {
		case 0:
			panic("oops")
		case 1:
			runtime.Goexit()
		case 2:
			return nil, (*fs.PathError)(nil)
		case 3:
			return nil, millstream.Reject(errors.New("no customer"))
		case 4:
			return millstream.NewBatch().Append("results", millstream.Map{}), nil
		case 5:
			return millstream.NewBatch().Ack(stream, "g", delivery.ID), nil
		}
		<-ctx.Done()
		return nil, nil
	}
	working, stop := context.WithCancel(ctx)
	ended := make(chan error)
	go func() {
		ended <- client.Consume(working, stream, "g", handler, millstream.ConsumeOptions{HandlerTimeout: 2 * time.Second})
	}()
	count := 0
	for letter, err := range client.Tail(ctx, stream+":dead", millstream.Start, millstream.TailOptions{}) {
		check(err)
		if !strings.Contains(letter.Get("dead-letter-reason"), letter.Get("reason")) {
			t.Errorf("the dead letter is %v", letter.Fields)
		}
		if count++; count == len(reasons) {
			break
		}
	}
	stop()
	check(<-ended)
}

func TestAStopAtAnyMomentLeavesNoLeaseAndNoConsumer(t *testing.T) {
	ctx, client, stream := connect(t)
	handler := func(context.Context, millstream.Delivery) (*millstream.Batch, error) { return nil, nil }
	for n := range 50 {
		must(client.Append(ctx, stream, millstream.Map{"n": "1"}))
		working, stop := context.WithTimeout(ctx, time.Duration(n*n)*5*time.Microsecond)
		check(client.Consume(working, stream, "g", handler, millstream.ConsumeOptions{}))
		stop()
	}
	if leased := must(client.GetPolicy(ctx, stream, "g")).InFlight; leased != 0 {
		t.Errorf("%d entries are leased", leased)
	}
	for group, err := range client.Groups(ctx, stream) {
		if must(group, err).Consumers != 0 {
			t.Errorf("%d consumers remain", group.Consumers)
		}
	}
}

func TestAProducerKeepsTheOrderOfEachSender(t *testing.T) {
	ctx, client, stream := connect(t)
	producer := client.NewProducer(stream, millstream.ProducerOptions{MaxEntries: 50})
	var senders sync.WaitGroup
	for sender := range 4 {
		senders.Add(1)
		go func() {
			defer senders.Done()
			for n := range 500 {
				must(producer.Send(ctx, millstream.Map{"sender": strconv.Itoa(sender), "n": strconv.Itoa(n)}))
			}
		}()
	}
	senders.Wait()
	check(producer.Close(ctx))
	counts := map[string]int{}
	for entry, err := range client.Range(ctx, stream, millstream.RangeOptions{}) {
		sender := must(entry, err).Get("sender")
		if entry.Get("n") != strconv.Itoa(counts[sender]) {
			t.Fatalf("%v follows %d entries of its sender", entry, counts[sender])
		}
		counts[sender]++
	}
	if length := must(client.Info(ctx, stream)).Length; length != 2000 {
		t.Errorf("the stream has %d entries", length)
	}
}

func TestClosingAClientStoresTheEntriesOfItsProducersOrFails(t *testing.T) {
	ctx, client, stream := connect(t)
	entry := millstream.Map{"n": "1"}
	sendAndClose := func(stream string, options millstream.ProducerOptions) error {
		sender := must(millstream.New(millstream.OptionsFromEnv()))
		producer := sender.NewProducer(stream, options)
		for range 100 {
			must(producer.Send(ctx, entry))
		}
		err := sender.Close()
		if late := second(producer.Send(ctx, entry)); !errors.Is(late, millstream.ErrClosed) {
			t.Errorf("an entry after the end: %v", late)
		}
		return err
	}
	check(sendAndClose(stream, millstream.ProducerOptions{}))
	if length := must(client.Info(ctx, stream)).Length; length != 100 {
		t.Errorf("the stream has %d entries", length)
	}
	check(client.SetCapacity(ctx, stream, millstream.Capacity{MaxLength: 100}))
	if err := sendAndClose(stream, millstream.ProducerOptions{Timeout: time.Second}); err == nil || !strings.Contains(err.Error(), stream) {
		t.Errorf("a full stream: %v", err)
	}
	// This entry has failed before the client closes.
	must(client.Commit(ctx, millstream.NewBatch().SetString(stream+":string", "x", 0)))
	refused := second(must(client.NewProducer(stream+":string", millstream.ProducerOptions{}).Send(ctx, entry)).Wait(ctx))
	if err := client.Close(); refused == nil || !errors.Is(err, refused) {
		t.Errorf("%v is not %v", err, refused)
	}
}

func TestATailReportsTheTrimsAfterItsStart(t *testing.T) {
	ctx, client, stream := connect(t)
	add := func(options ...millstream.Option) millstream.ID {
		return must(client.Append(ctx, stream, millstream.Map{"n": "1"}, options...)).ID
	}
	tail := func(after millstream.ID, options millstream.TailOptions) func() (millstream.Entry, error, bool) {
		next, stop := iter.Pull2(client.Tail(ctx, stream, after, options))
		t.Cleanup(stop)
		return next
	}
	expect := func(next func() (millstream.Entry, error, bool), want, wantTrimmed millstream.ID) {
		t.Helper()
		entry, err, _ := next()
		trimmed := &millstream.TrimmedError{}
		if errors.As(err, &trimmed); entry.ID != want || trimmed.TrimmedID != wantTrimmed {
			t.Errorf("got %v, %v", entry.ID, err)
		}
	}
	var none millstream.ID
	first, missed, kept := add(), add(), add(millstream.MaxLength(1))
	expect(tail(first, millstream.TailOptions{}), none, missed)
	expect(tail(first, millstream.TailOptions{SkipTrims: true}), kept, none)
	fromStart := tail(millstream.Start, millstream.TailOptions{})
	expect(fromStart, kept, none)
	missed, _ = add(), add(millstream.MaxLength(1))
	expect(fromStart, none, missed)

	// A stream without entries has nothing to miss.
	must(client.Trim(ctx, stream, 0))
	must(client.Schedule(ctx, stream, millstream.Map{"n": "1"}, millstream.After(500*time.Millisecond)))
	_, err, _ := tail(millstream.Start, millstream.TailOptions{})()
	check(err)
}

func TestATailThatReadsAheadKeepsTheOrderAndEndsWithItsContext(t *testing.T) {
	ctx, client, stream := connect(t)
	batch := millstream.NewBatch()
	for n := range 3500 {
		batch.Append(stream, millstream.Map{"n": strconv.Itoa(n)})
	}
	must(client.Commit(ctx, batch))
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	count := 0
	for entry, err := range client.Tail(ctx, stream, millstream.Start, millstream.TailOptions{}) {
		if count == 3000 && errors.Is(err, context.Canceled) {
			return
		}
		if err != nil || entry.Get("n") != strconv.Itoa(count) {
			t.Fatalf("entry %d is %v, %v", count, entry, err)
		}
		if count++; count == 3000 {
			cancel()
		}
	}
	t.Errorf("the tail has ended without an error after %d entries", count)
}

func TestTheReadmeShowsTheExamples(t *testing.T) {
	examples := string(must(os.ReadFile("example_test.go")))
	for _, part := range strings.Split(string(must(os.ReadFile("README.md"))), "```go\n")[1:] {
		code, _, _ := strings.Cut(part, "```")
		if !strings.Contains(strings.Join(strings.Fields(examples), " "), strings.Join(strings.Fields(code), " ")) {
			t.Errorf("no example has this code:\n%s", code)
		}
	}
}

func TestAPasswordLeavesThisMachineInClearTextOnlyOnPurpose(t *testing.T) {
	for endpoints, isRefused := range map[string]bool{
		"a": true, "localhost,localhost.example": true, "http://a,localhost": true, "192.0.2.1:1": true,
		"http://a, http://b:1": false, "localhost,127.0.0.2,[::1]": false,
	} {
		options := millstream.Options{Endpoints: strings.Split(endpoints, ",")}
		check(must(millstream.New(options)).Close())
		options.User, options.Password = "ada", "secret"
		client, err := millstream.New(options)
		if errors.Is(err, millstream.ErrInvalidArgument) != isRefused {
			t.Errorf("%s: %v", endpoints, err)
		}
		if err == nil {
			check(client.Close())
		}
		options.TLS = &tls.Config{}
		check(must(millstream.New(options)).Close())
	}
}
