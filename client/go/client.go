// Package millstream is the client library of Millstream, a replicated stream store.
//
// A [Client] retries each call at the other nodes, and applies a write at most once. A [Producer] appends entries in batches,
// [Client.Consume] runs a worker, and [Client.Tail] follows a stream.
//
// A call ends at the deadline of its context, or without one after [Options.Timeout]. It can fail with [ErrRefused], [ErrUnavailable] or
// [ErrClosed], and a write also with [ErrOutcomeUnknown]. A write that adds to a full stream waits for room, and fails with
// [ErrStreamFull] shortly before its time is up.
package millstream

import (
	"cmp"
	"context"
	"log/slog"
	"time"

	"google.golang.org/protobuf/proto"
)

// Client is a handle to a cluster. A whole program can share it.
type Client struct {
	transport *transport
	calls     *calls
	logger    *slog.Logger
	tracer    Tracer
	producers busyProducers
	// It ends when Close begins.
	closing      context.Context
	beginClosing context.CancelFunc
}

// New checks the options, and returns a client that connects with its first call. The error is an [ErrInvalidArgument].
func New(options Options) (*Client, error) {
	transport, err := newTransport(options)
	if err != nil {
		return nil, err
	}
	if options.Timeout < 0 {
		return nil, invalid("Timeout", "must not be negative")
	}
	logger := cmp.Or(options.Logger, slog.Default())
	client := &Client{transport: transport, calls: newCalls(transport, options.Timeout), logger: logger, tracer: options.Tracer}
	client.closing, client.beginClosing = context.WithCancel(context.Background())
	return client, nil
}

// Close stores what the client's producers have queued, and waits for that up to their [ProducerOptions.Timeout]. It then closes the
// session and the connections, and ends all calls. Workers take no further entries, but Close does not wait for their handlers.
//
// It fails if an entry was not stored, unless a flush has reported that. It also logs the error, because a deferred call drops it.
func (c *Client) Close() error {
	c.beginClosing()
	err := c.producers.close()
	if err != nil {
		c.logger.Error("millstream: the client has closed without storing all entries", "error", err)
	}
	c.calls.close()
	c.transport.close()
	return err
}

// Call makes any unary call of the package pb, with retries. It fills the identity of a write that has no request key.
func (c *Client) Call(ctx context.Context, request, response proto.Message) error {
	if request == nil || response == nil {
		return invalid("request", "needs a request and a response")
	}
	return c.call(ctx, proto.Clone(request), response)
}

// call may change the request, but none of the operations in it.
func (c *Client) call(ctx context.Context, request, response proto.Message) (err error) {
	if c.tracer != nil {
		end := c.traceEntries(ctx, "send", request)
		defer func() { end(err) }()
	}
	return c.calls.call(ctx, request, response)
}

// message is a pointer to a generated message.
type message[T any] interface {
	*T
	proto.Message
}

// invoke makes a call, and returns its response. That is empty after an error.
func invoke[T any, Response message[T]](ctx context.Context, c *Client, request proto.Message) (Response, error) {
	response := Response(new(T))
	return response, c.call(ctx, request, response)
}

// toMs rounds up. A negative duration counts as 0.
func toMs(duration time.Duration) uint64 {
	ms := max(duration, 0) / time.Millisecond
	if ms*time.Millisecond < duration {
		ms++
	}
	return uint64(ms)
}

func fromMs(ms uint64) time.Duration {
	return time.Duration(ms) * time.Millisecond
}
