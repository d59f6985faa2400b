//! What the program logs on stderr: the filter, the format, and how often a message is repeated.

use std::collections::HashMap;
use std::fmt::{self, Write};
use std::io::IsTerminal;
use std::sync::Arc;
use std::time::Duration;

use clap::ValueEnum;
use millstream_node::world::{AUDIT_TARGET, LOG_FILTER, Logging};
use parking_lot::{Mutex, MutexGuard};
use tracing::callsite::Identifier;
use tracing::field::{Field, Visit};
use tracing::{Event, Level, Metadata};
use tracing_subscriber::filter::{FilterExt, Targets};
use tracing_subscriber::layer::{Context, Filter, SubscriberExt};
use tracing_subscriber::util::SubscriberInitExt;
use tracing_subscriber::{EnvFilter, Layer, Registry, reload};

use crate::recent_log::RecentLog;

/// How often one place in the code may log within [`PERIOD`].
const REPEATS_MAX: u64 = 10;
const PERIOD: Duration = Duration::from_secs(60);

#[derive(Debug, Clone, Copy, ValueEnum)]
pub(crate) enum LogFormat {
    Text,
    /// One object per line, with the fields `timestamp`, `level`, `target`, `message` and those of the message
    Json,
}

/// Starts logging. Within a tokio runtime.
pub(crate) fn start(format: LogFormat) -> Arc<dyn Logging> {
    let given = std::env::var("MILLSTREAM_LOG").ok().and_then(|text| Some((EnvFilter::try_new(&text).ok()?, text)));
    let (filter, text) = given.unwrap_or_else(|| (EnvFilter::new(LOG_FILTER), LOG_FILTER.to_owned()));
    let (filter, handle) = reload::Layer::new(filter);
    let repeats = Arc::new(Repeats::default());
    let lines = tracing_subscriber::fmt::layer().with_writer(std::io::stderr);
    let lines = match format {
        LogFormat::Text => {
            let no_colour = std::env::var_os("NO_COLOR").is_some_and(|no| !no.is_empty());
            lines.with_ansi(std::io::stderr().is_terminal() && !no_colour).boxed()
        }
        LogFormat::Json => lines.json().flatten_event(true).boxed(),
    };
    let recent = RecentLog::default();
    let lines = lines.and_then(recent.clone());
    let audit = Targets::new().with_target(AUDIT_TARGET, Level::INFO);
    tracing_subscriber::registry().with(lines.with_filter(filter.or(audit).and(Omitting(repeats.clone())))).init();
    tokio::spawn(async move {
        loop {
            tokio::time::sleep(PERIOD).await;
            for (repeated, omitted) in repeats.take() {
                tracing::warn!(omitted, repeated, "a message was repeated too often to log it each time");
            }
        }
    });
    Arc::new(Program { handle, filter: Mutex::new(text), recent })
}

struct Program {
    handle: reload::Handle<EnvFilter, Registry>,
    filter: Mutex<String>,
    recent: RecentLog,
}

impl Logging for Program {
    fn recent(&self) -> String {
        self.recent.text()
    }

    fn filter(&self) -> String {
        self.filter.lock().clone()
    }

    fn set_filter(&self, text: &str) -> Result<(), String> {
        let filter = EnvFilter::try_new(text).map_err(|error| error.to_string())?;
        let mut current = self.filter.lock();
        self.handle.reload(filter).map_err(|error| error.to_string())?;
        text.clone_into(&mut current);
        Ok(())
    }
}

/// Counts the messages of each place in the code since the last call of [`Repeats::take`].
#[derive(Default)]
struct Repeats(Mutex<HashMap<Identifier, Repeated>>);

#[derive(Default)]
struct Repeated {
    count: u64,
    /// The text of an omitted message, without its fields.
    message: String,
}

impl Repeats {
    /// Whether to log a message.
    fn admits(&self, place: Identifier, write_message: impl FnOnce(&mut String)) -> bool {
        let is_first_omitted = {
            let mut places = self.places();
            let repeated = places.entry(place.clone()).or_default();
            repeated.count += 1;
            if repeated.count <= REPEATS_MAX {
                return true;
            }
            repeated.message.is_empty()
        };
        if is_first_omitted {
            // Without the lock, as the values in the text might log something themselves.
            let mut text = String::new();
            write_message(&mut text);
            self.places().entry(place).or_default().message = text;
        }
        false
    }

    /// Starts to count again, and returns what was omitted and how often.
    fn take(&self) -> Vec<(String, u64)> {
        let places = std::mem::take(&mut *self.places());
        let omitted = places.into_values().filter(|repeated| REPEATS_MAX < repeated.count);
        let mut omitted: Vec<_> = omitted.map(|repeated| (repeated.message, repeated.count - REPEATS_MAX)).collect();
        omitted.sort_unstable();
        omitted
    }

    fn places(&self) -> MutexGuard<'_, HashMap<Identifier, Repeated>> {
        self.0.lock()
    }
}

struct Omitting(Arc<Repeats>);

impl<S> Filter<S> for Omitting {
    fn enabled(&self, _: &Metadata<'_>, _: &Context<'_, S>) -> bool {
        true
    }

    fn event_enabled(&self, event: &Event<'_>, _: &Context<'_, S>) -> bool {
        event.metadata().target() == AUDIT_TARGET
            || self.0.admits(event.metadata().callsite(), |text| event.record(&mut Message(text)))
    }
}

/// Takes the text of a message without its fields.
struct Message<'a>(&'a mut String);

impl Visit for Message<'_> {
    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        if field.name() == "message" {
            // Writing to a string does not fail.
            let _ = write!(self.0, "{value:?}");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repeated_messages_are_counted() {
        let repeats = Arc::new(Repeats::default());
        let logged = Arc::new(Mutex::new(Vec::new()));
        let writer = logged.clone();
        let lines = tracing_subscriber::fmt::layer().with_writer(move || Lines(writer.clone()));
        let subscriber = tracing_subscriber::registry().with(lines.with_filter(Omitting(repeats.clone())));
        tracing::subscriber::with_default(subscriber, || {
            for n in 0..REPEATS_MAX + 3 {
                tracing::warn!(n, "a connection was refused");
            }
            tracing::warn!("something else");
        });
        let lines = String::from_utf8(logged.lock().clone()).expect("text");
        assert_eq!(lines.matches("a connection was refused").count() as u64, REPEATS_MAX, "{lines}");
        assert_eq!(lines.matches("something else").count(), 1, "{lines}");
        assert_eq!(repeats.take(), [("a connection was refused".to_owned(), 3)]);
        assert_eq!(repeats.take(), []);
    }

    struct Lines(Arc<Mutex<Vec<u8>>>);

    impl std::io::Write for Lines {
        fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
            self.0.lock().extend_from_slice(bytes);
            Ok(bytes.len())
        }

        fn flush(&mut self) -> std::io::Result<()> {
            Ok(())
        }
    }
}
