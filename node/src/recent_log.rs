//! Keeps the last messages of the log for bug reports, because a node cannot read its own stderr.

use std::collections::VecDeque;
use std::fmt::{self, Write};
use std::sync::Arc;

use parking_lot::Mutex;
use tracing::field::Field;
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::Layer;
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::time::{FormatTime, SystemTime};
use tracing_subscriber::layer::Context;

const LINES_MAX: usize = 2_000;
const LINE_BYTES_MAX: usize = 1_000;

/// The crates whose messages keep their fields. The others handle requests, so their fields can contain what a client has sent, such
/// as the text of a script's `redis.log`, or a password in the place of a name.
const WITH_FIELDS: [&str; 6] = [
    "millstream_node",
    "millstream_node_archiver",
    "millstream_node_network",
    "millstream_node_replica",
    "millstream_node_storage",
    "millstream_node_transport",
];

/// Clones share the messages.
#[derive(Clone, Default)]
pub(crate) struct RecentLog(Arc<Mutex<VecDeque<String>>>);

impl RecentLog {
    /// The oldest message is first.
    pub(crate) fn text(&self) -> String {
        self.0.lock().make_contiguous().join("\n")
    }
}

impl<S: Subscriber> Layer<S> for RecentLog {
    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        let (level, target) = (*event.metadata().level(), event.metadata().target());
        // Detailed messages of libraries can contain data. This also leaves out the audit records.
        let level_max = if target.starts_with("millstream") { Level::INFO } else { Level::ERROR };
        if level_max < level {
            return;
        }
        let has_fields = WITH_FIELDS.contains(&target.split("::").next().unwrap_or_default());
        let mut line = String::new();
        // Writing to a string does not fail.
        let _ = SystemTime.format_time(&mut Writer::new(&mut line));
        let _ = write!(line, " {level} {target}:");
        event.record(&mut |field: &Field, value: &dyn fmt::Debug| {
            if field.name() == "message" {
                let _ = write!(line, " {value:?}");
            } else if has_fields {
                let _ = write!(line, " {field}={value:?}");
            }
        });
        line.truncate(line.floor_char_boundary(LINE_BYTES_MAX));
        let mut lines = self.0.lock();
        if lines.len() == LINES_MAX {
            lines.pop_front();
        }
        lines.push_back(millstream_text::escape::line(&line).into_owned());
    }
}

#[cfg(test)]
mod tests {
    use tracing_subscriber::layer::SubscriberExt;

    use super::*;

    #[test]
    fn only_the_last_messages_are_kept() {
        let log = RecentLog::default();
        tracing::subscriber::with_default(tracing_subscriber::registry().with(log.clone()), || {
            for number in 0..=LINES_MAX {
                tracing::info!(number, "two\nlines");
            }
            tracing::warn!(target: "openraft", "an entry");
        });
        let text = log.text();
        assert_eq!(text.lines().count(), LINES_MAX);
        assert!(text.lines().next().is_some_and(|line| line.ends_with("lines number=1")), "{text}");
    }
}
