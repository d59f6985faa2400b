// Package otelmillstream connects the client library to OpenTelemetry, by its conventions for messaging. A program that does not import
// this package does not contain OpenTelemetry.
package otelmillstream

import (
	"context"
	"fmt"
	"strings"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"

	"millstream"
)

type tracer struct{ tracer trace.Tracer }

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
	fields := propagation.MapCarrier{"traceparent": entry.Get("traceparent"), "tracestate": entry.Get("tracestate")}
	// An entry without a trace does not belong to that of the worker.
	ctx = propagation.TraceContext{}.Extract(trace.ContextWithSpanContext(ctx, trace.SpanContext{}), fields)
	options := []trace.SpanStartOption{
		trace.WithSpanKind(trace.SpanKindConsumer),
		trace.WithAttributes(attribute.String("messaging.consumer.group.name", group), attribute.Stringer("messaging.message.id", entry.ID)),
	}
	if producer := trace.LinkFromContext(ctx); producer.SpanContext.IsValid() {
		options = append(options, trace.WithLinks(producer))
	}
	return t.start(ctx, "process", stream, options...)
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
