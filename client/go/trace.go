package millstream

import (
	"context"
	"slices"

	"google.golang.org/protobuf/proto"

	"millstream/pb"
)

// The fields with W3C's trace context.
const (
	traceparent = "traceparent"
	tracestate  = "tracestate"
)

// Tracer makes the spans of a client. The package otelmillstream has one for OpenTelemetry.
type Tracer interface {
	// Produce starts the span for new entries. The operation is "send" or "create", and the stream is empty if there are several.
	// It returns the fields that the entries get, and a function that ends the span.
	Produce(ctx context.Context, operation, stream string) (traceContext Map, end func(error))

	// Process starts the span of a delivery, and returns the context for its handler.
	Process(ctx context.Context, stream, group string, entry Entry) (_ context.Context, end func(error))
}

// BulkTracer is a [Tracer] that also makes a span for a call of a [BulkHandler] with several entries.
type BulkTracer interface {
	Tracer

	// ProcessBulk is like Process. The span is linked to the trace of each entry.
	ProcessBulk(ctx context.Context, stream, group string, entries []Entry) (_ context.Context, end func(error))
}

// traceHandler starts the span for a call of a handler. Without a span, end is nil.
func (c *Client) traceHandler(ctx context.Context, stream, group string, deliveries []Delivery) (_ context.Context, end func(error)) {
	if c.tracer != nil && len(deliveries) == 1 {
		return c.tracer.Process(ctx, stream, group, deliveries[0].Entry)
	}
	if tracer, ok := c.tracer.(BulkTracer); ok {
		return tracer.ProcessBulk(ctx, stream, group, convertAll(deliveries, func(delivery Delivery) Entry { return delivery.Entry }))
	}
	return ctx, nil
}

// traceEntries starts a span if the request has entries, and adds it to those that have no trace yet. It replaces the operations of a
// batch by copies.
func (c *Client) traceEntries(ctx context.Context, operation string, request proto.Message) (end func(error)) {
	requests := []proto.Message{request}
	if batch, ok := request.(*pb.BatchRequest); ok {
		batch.Operations = slices.Clone(batch.Operations)
		for i, original := range batch.Operations {
			copied := proto.Clone(original).(*pb.BatchOperation)
			batch.Operations[i], requests = copied, append(requests, copied.GetAppend(), copied.GetSchedule())
		}
	}
	var streams []string
	var entries []*[]*pb.Field
	for _, request := range requests {
		// An idempotency key that is derived from the fields must not depend on the trace.
		if it, _ := request.(*pb.AppendRequest); it != nil && !it.Idempotency.GetFromFields() {
			streams, entries = append(streams, it.Stream), append(entries, &it.Fields)
		} else if it, _ := request.(*pb.ScheduleRequest); it != nil && !it.Idempotency.GetFromFields() {
			streams, entries = append(streams, it.Stream), append(entries, &it.Fields)
		}
	}
	if len(entries) == 0 {
		return func(error) {}
	}
	if streams = slices.Compact(streams); len(streams) > 1 {
		streams[0] = ""
	}
	traceContext, end := c.tracer.Produce(ctx, operation, streams[0])
	added, _ := traceContext.encode() // A map cannot fail.
	for _, fields := range entries {
		if len(*fields) > 0 && !slices.ContainsFunc(*fields, func(field *pb.Field) bool { return string(field.Name) == traceparent }) {
			*fields = slices.Concat(*fields, added)
		}
	}
	return end
}
