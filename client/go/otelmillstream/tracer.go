// Package otelmillstream connects the client library to OpenTelemetry, by its conventions for messaging. A program that does not import
// this package does not contain OpenTelemetry.
package otelmillstream

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"

	"millstream"
)

type tracer struct{ tracer trace.Tracer }

var _ millstream.BulkTracer = tracer{}

// NewTracer returns a value for [millstream.Options.Tracer], which uses the global tracer provider.
func NewTracer() millstream.Tracer {
	return tracer{otel.Tracer("millstream")}
}

func (t tracer) Produce(ctx context.Context, operation, stream string) (millstream.Map, func(error)) {
	ctx, end := t.start(ctx, operation, stream, trace.WithSpanKind(trace.SpanKindProducer))
	// Not the global propagator: its baggage would be stored with each entry.
	fields := millstream.Map{}
	propagation.TraceContext{}.Inject(ctx, propagation.MapCarrier(fields))
	return fields, end
}

func (t tracer) Process(ctx context.Context, stream, group string, entry millstream.Entry) (context.Context, func(error)) {
	ctx = withTraceOf(ctx, entry)
	return t.process(ctx, stream, group, attribute.Stringer("messaging.message.id", entry.ID), []trace.Link{trace.LinkFromContext(ctx)})
}

func (t tracer) ProcessBulk(ctx context.Context, stream, group string, entries []millstream.Entry) (context.Context, func(error)) {
	links := make([]trace.Link, len(entries))
	for i, entry := range entries {
		links[i] = trace.LinkFromContext(withTraceOf(ctx, entry))
	}
	return t.process(withoutTrace(ctx), stream, group, attribute.Int("messaging.batch.message_count", len(entries)), links)
}

func withTraceOf(ctx context.Context, entry millstream.Entry) context.Context {
	fields := propagation.MapCarrier{"traceparent": entry.Get("traceparent"), "tracestate": entry.Get("tracestate")}
	return propagation.TraceContext{}.Extract(withoutTrace(ctx), fields)
}

// withoutTrace leaves the trace of the worker, to which no entry belongs.
func withoutTrace(ctx context.Context) context.Context {
	return trace.ContextWithSpanContext(ctx, trace.SpanContext{})
}

func (t tracer) process(ctx context.Context, stream, group string, what attribute.KeyValue, links []trace.Link) (context.Context, func(error)) {
	links = slices.DeleteFunc(links, func(link trace.Link) bool { return !link.SpanContext.IsValid() })
	attributes := trace.WithAttributes(attribute.String("messaging.consumer.group.name", group), what)
	return t.start(ctx, "process", stream, trace.WithSpanKind(trace.SpanKindConsumer), attributes, trace.WithLinks(links...))
}

func (t tracer) start(ctx context.Context, operation, stream string, options ...trace.SpanStartOption) (context.Context, func(error)) {
	attributes := []attribute.KeyValue{
		attribute.String("messaging.system", "millstream"),
		attribute.String("messaging.operation.name", operation),
		attribute.String("messaging.operation.type", operation),
	}
	if stream != "" {
		attributes = append(attributes, attribute.String("messaging.destination.name", stream))
	}
	ctx, span := t.tracer.Start(ctx, strings.TrimSpace(operation+" "+stream), append(options, trace.WithAttributes(attributes...))...)
	return ctx, func(err error) {
		if err != nil {
			span.SetAttributes(attribute.String("error.type", fmt.Sprintf("%T", err)))
			span.SetStatus(codes.Error, fmt.Sprint(err))
		}
		span.End()
	}
}
