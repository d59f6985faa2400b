package millstream_test

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"millstream"
)

func TestARefusalNamesTheOptionAsTheUserWroteIt(t *testing.T) {
	ctx, client, stream := connect(t)
	declare := func(policy millstream.Policy) error { return second(client.DeclareQueue(ctx, stream, "g", policy)) }
	const year = 365 * 24 * time.Hour
	entry, late := millstream.Map{"n": "1"}, millstream.After(20*year)
	longMemory, often := millstream.StreamChanges{IdempotencyDuration: year}, millstream.Recurrence{Every: 30}
	for want, err := range map[string]error{
		"Lease exceeds the limit of 30 days":               declare(millstream.Policy{Lease: year}),
		"Backoff.Max: must be at least 1 ms":               declare(millstream.Policy{Backoff: &millstream.Backoff{Min: time.Second}}),
		"OrderingKey exceeds the limit of 1024 bytes":      declare(millstream.Policy{OrderingKey: strings.Repeat("k", 2000)}),
		"IdempotencyDuration exceeds the limit of 86400 s": second(client.ConfigureStream(ctx, stream, longMemory)),
		"Every: must be at least 1000 ms":                  second(client.SetRecurringSchedule(ctx, stream, "s", entry, often)),
		"After exceeds the limit of ":                      second(client.Schedule(ctx, stream, entry, late)),
		"operations[0].schedule.After exceeds":             second(client.Commit(ctx, millstream.NewBatch().Schedule(stream, entry, late))),
		"Endpoints: number 1 is a URL for Redis clients":   second(millstream.New(millstream.Options{Endpoints: []string{"redis://localhost"}})),
		"Endpoints: number 1 is a URL with https":          second(millstream.New(millstream.Options{Endpoints: []string{"https://localhost"}})),
	} {
		if !strings.HasPrefix(fmt.Sprint(err), want) {
			t.Errorf("%q is not %q", err, want)
		}
	}
}

func TestAWrongPortIsNamed(t *testing.T) {
	// Like a node's Redis port, it closes the connection of a gRPC client without a word.
	redis := must(net.Listen("tcp", "127.0.0.1:0"))
	defer redis.Close()
	go func() {
		for conn, err := redis.Accept(); err == nil; conn, err = redis.Accept() {
			if line, _ := bufio.NewReader(conn).ReadString('\n'); line == "*1\r\n" {
				fmt.Fprint(conn, "+PONG\r\n")
			}
			conn.Close()
		}
	}()
	web := httptest.NewServer(http.NotFoundHandler())
	defer web.Close()
	for endpoint, want := range map[string]string{redis.Addr().String(): "a port for Redis clients", web.URL: "an HTTP port"} {
		client := must(millstream.New(millstream.Options{Endpoints: []string{endpoint}, Timeout: time.Second}))
		// On a busy machine, the probe can outlast a call.
		var text string
		for calls := 0; calls < 10 && !strings.Contains(text, want); calls++ {
			text = second(client.Info(context.Background(), "orders")).Error()
		}
		if !strings.Contains(text, want) || strings.Contains(text, "TLS") {
			t.Errorf("%s: %s", want, text)
		}
		check(client.Close())
	}
}
