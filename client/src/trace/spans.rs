//! The spans, by OpenTelemetry's conventions for messaging, and W3C's trace context in the fields of an entry.

use std::collections::BTreeSet;

use millstream_proto::v1 as pb;
use opentelemetry::trace::{
    Link, SpanContext, SpanId, SpanKind, Status, TraceContextExt, TraceFlags, TraceId, TraceState, Tracer,
};
use opentelemetry::{Context, KeyValue, global};

use super::HasEntries;
use crate::{Client, Entry};

const TRACEPARENT: &str = "traceparent";
const TRACESTATE: &str = "tracestate";

impl Client {
    /// Returns a handle of this client that makes spans with the global tracer provider of OpenTelemetry. New entries get the field
    /// `traceparent`, and the span of each delivery continues that trace. Producers and consumers inherit this from their client.
    pub fn with_tracing(&self) -> Self {
        Self { has_tracing: true, ..self.clone() }
    }
}

fn attributes(operation: &'static str, stream: Option<&str>) -> Vec<KeyValue> {
    let mut attributes = vec![
        KeyValue::new("messaging.system", "millstream"),
        KeyValue::new("messaging.operation.name", operation),
        KeyValue::new("messaging.operation.type", operation),
    ];
    attributes.extend(stream.map(|stream| KeyValue::new("messaging.destination.name", stream.to_owned())));
    attributes
}

/// Starts a span for the entries of a request, and adds it to those that have no trace yet. It ends when the context is dropped.
pub(crate) fn produce(operation: &'static str, request: &mut dyn HasEntries) -> Option<Context> {
    let entries = request.entries();
    let streams: BTreeSet<_> = entries.iter().map(|(stream, _)| *stream).collect();
    let first = *streams.first()?;
    let stream = if streams.len() == 1 { Some(first) } else { None };
    let name = stream.map_or(operation.to_owned(), |stream| format!("{operation} {stream}"));
    let tracer = global::tracer("millstream");
    let span = tracer.span_builder(name).with_kind(SpanKind::Producer).with_attributes(attributes(operation, stream));
    let context = Context::current_with_span(span.start(&tracer));
    let own = context.span().span_context().clone();
    let parent = format!("00-{}-{}-{:02x}", own.trace_id(), own.span_id(), own.trace_flags());
    for (_, fields) in entries {
        if own.is_valid() && !fields.is_empty() && fields.iter().all(|field| field.name != TRACEPARENT) {
            for (name, value) in [(TRACEPARENT, parent.clone()), (TRACESTATE, own.trace_state().header())] {
                fields.extend((!value.is_empty()).then(|| pb::Field { name: name.into(), value: value.into() }));
            }
        }
    }
    Some(context)
}

/// Starts the span of a call of a handler. It is linked to the trace of each entry, and continues that of a single one.
pub(crate) fn process(stream: &str, group: &str, entries: &[&Entry]) -> Context {
    let producers: Vec<_> = entries.iter().copied().filter_map(producer_of).collect();
    let mut attributes = attributes("process", Some(stream));
    attributes.push(KeyValue::new("messaging.consumer.group.name", group.to_owned()));
    attributes.push(match entries {
        [entry] => KeyValue::new("messaging.message.id", entry.id.to_string()),
        _ => KeyValue::new("messaging.batch.message_count", entries.len() as i64),
    });
    let parent = match (entries, &producers[..]) {
        ([_], [producer]) => Context::new().with_remote_span_context(producer.clone()),
        _ => Context::new(),
    };
    let tracer = global::tracer("millstream");
    let span = tracer.span_builder(format!("process {stream}")).with_kind(SpanKind::Consumer);
    let span = span.with_attributes(attributes).with_links(producers.into_iter().map(Link::with_context).collect());
    parent.with_span(span.start_with_context(&tracer, &parent))
}

/// `None` if the entry has no valid trace context.
fn producer_of(entry: &Entry) -> Option<SpanContext> {
    let text = |name| str::from_utf8(entry.get(name)?).ok();
    let parts: Vec<_> = text(TRACEPARENT)?.split('-').take(4).collect();
    let [_version, trace, span, flags] = parts[..] else { return None };
    let flags = TraceFlags::new(u8::from_str_radix(flags, 16).ok()?);
    let state = text(TRACESTATE).and_then(|state| state.parse::<TraceState>().ok()).unwrap_or_default();
    let context = SpanContext::new(TraceId::from_hex(trace).ok()?, SpanId::from_hex(span).ok()?, flags, true, state);
    context.is_valid().then_some(context)
}

pub(crate) fn fail(context: &Context, kind: &'static str, description: String) {
    context.span().set_attribute(KeyValue::new("error.type", kind));
    context.span().set_status(Status::error(description));
}
