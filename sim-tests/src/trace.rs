//! Adds turmoil's packets to the trace, and the simulated time to log messages.

use std::fmt::{self, Write as _};
use std::io;

pub use millstream_workload::trace::{Digest, Trace, fingerprint};
use tracing::field::{Field, Visit};
use tracing::{Event, Subscriber};
use tracing_subscriber::Layer;
use tracing_subscriber::filter::{EnvFilter, Targets};
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::time::FormatTime;
use tracing_subscriber::layer::{Context, SubscriberExt};

use crate::entropy::Time;

/// Sends turmoil's packet events to `trace`, and log messages selected by `log` to standard error, with simulated time.
pub fn subscriber(trace: &Trace, log: Option<&str>, time: Time) -> impl Subscriber + Send + Sync + use<> {
    let packets = PacketLayer(trace.clone()).with_filter(Targets::new().with_target("turmoil", tracing::Level::TRACE));
    let log = log.map(|filter| {
        let lines = tracing_subscriber::fmt::layer().with_timer(Timer(time)).with_writer(io::stderr).with_ansi(false);
        lines.with_filter(EnvFilter::new(filter))
    });
    tracing_subscriber::registry().with(packets).with(log)
}

struct Timer(Time);

impl FormatTime for Timer {
    fn format_time(&self, writer: &mut Writer<'_>) -> fmt::Result {
        let elapsed = self.0.elapsed();
        write!(writer, "{:>6}.{:03}", elapsed.as_secs(), elapsed.subsec_millis())
    }
}

/// Traces turmoil's packet events with a hash of their content: Send, Delivered, Recv, Drop and Hold.
///
/// turmoil emits them at level TRACE. A release build of `tracing` with a static maximum level removes them; see
/// [`packets_are_traced`].
struct PacketLayer(Trace);

impl<S: Subscriber> Layer<S> for PacketLayer {
    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        let mut text = EventText::default();
        event.record(&mut text);
        // turmoil's step counter is not an event of the cluster.
        if !text.message.starts_with("step ") {
            self.0.line("packet", format_args!("{}{}", text.message, text.fields));
        }
    }
}

#[derive(Default)]
struct EventText {
    message: String,
    fields: String,
}

impl Visit for EventText {
    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        let _ = match field.name() {
            "message" => write!(self.message, "{value:?}"),
            // The bytes of the segment, in hexadecimal, are too long for a line.
            "protocol" => {
                let mut segment = String::new();
                write!(segment, "{value:?}").and_then(|()| match segment.split_once('[') {
                    Some((kind, bytes)) => write!(self.fields, " {kind}[{:016x}]", fingerprint(bytes.as_bytes())),
                    None => write!(self.fields, " {segment}"),
                })
            }
            name => write!(self.fields, " {name}={value:?}"),
        };
    }
}

/// Whether this build includes turmoil's packet events. The bytes that nodes read and write are always traced.
pub fn packets_are_traced() -> bool {
    tracing::level_filters::STATIC_MAX_LEVEL >= tracing::level_filters::LevelFilter::TRACE
}
