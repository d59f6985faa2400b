//! Counts the calls of clients, if somebody reads the counts.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use millstream_streams::{Command, Query};
use tokio::time::Instant;

use super::{Error, Result, Service};
use crate::metrics::{Metrics, Outcome};
use crate::replica::Unavailable;

/// The names of queries.
const QUERIES: [&str; 8] =
    ["range", "read", "get_stream", "inspect_stream", "pending_summary", "pending", "list_groups", "list_consumers"];

/// The names of everything that clients can call.
pub(crate) fn operations() -> impl Iterator<Item = &'static str> {
    // A query has a name of its own, and a pipeline counts as a batch.
    Command::NAMES.iter().copied().filter(|name| !["query", "pipeline"].contains(name)).chain(QUERIES)
}

pub(crate) fn name_of(query: &Query) -> &'static str {
    match query {
        Query::Range(_) => "range",
        Query::Read(_) => "read",
        Query::Stream(_) | Query::Length(_) => "get_stream",
        Query::Details { .. } => "inspect_stream",
        Query::PendingSummary { .. } => "pending_summary",
        Query::Pending(_) => "pending",
        Query::Groups { .. } => "list_groups",
        Query::Consumers { .. } => "list_consumers",
    }
}

/// A call under way. If it is dropped before its end, the client did not wait for the outcome.
pub(crate) struct Measured {
    metrics: Option<(Arc<Metrics>, Instant)>,
    operation: &'static str,
    has_waited: AtomicBool,
}

impl Service {
    /// Measures a call with everything that it needs, such as a read barrier.
    pub(crate) fn measure(&self, operation: &'static str) -> Measured {
        let metrics = self.metrics.clone().map(|metrics| (metrics, Instant::now()));
        Measured { metrics, operation, has_waited: AtomicBool::new(false) }
    }
}

impl Measured {
    /// The call waits for entries, so its duration says nothing about the node.
    pub(super) fn waits(&self) {
        self.has_waited.store(true, Ordering::Relaxed);
    }

    pub(super) fn end<T>(self, result: Result<T>) -> Result<T> {
        self.end_with(result.as_ref().err().map_or(Outcome::Ok, outcome));
        result
    }

    pub(crate) fn end_with(mut self, outcome: Outcome) {
        self.add(outcome);
    }

    fn add(&mut self, outcome: Outcome) {
        if let Some((metrics, began)) = self.metrics.take()
            && let Some(calls) = metrics.calls.get(self.operation)
        {
            calls.add(outcome, (!self.has_waited.load(Ordering::Relaxed)).then(|| began.elapsed()));
        }
    }
}

impl Drop for Measured {
    fn drop(&mut self) {
        // Readers who wait may leave at any time.
        let outcome = if self.has_waited.load(Ordering::Relaxed) { Outcome::Ok } else { Outcome::Unknown };
        self.add(outcome);
    }
}

fn outcome(error: &Error) -> Outcome {
    match error {
        Error::Refused(_) | Error::Denied(_) => Outcome::Refused,
        Error::Unavailable(Unavailable::CommitUnknown(_) | Unavailable::Stopped) => Outcome::Unknown,
        Error::Unavailable(_) | Error::Storage(_) | Error::Internal(_) => Outcome::Unavailable,
    }
}
