//! Counts the calls of clients, if metrics are enabled.

pub(crate) mod limit_refusals;
pub(crate) mod redeliveries;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use millstream_node_metrics::{Metrics, Outcome};
use millstream_node_replica::{Committed, Unavailable};
use millstream_streams::{ClusterLimit, Command, GroupName, Query, Refusal, StreamName};
use tokio::time::Instant;

use crate::{Error, Result, Service};

/// The names of everything that clients can call.
pub fn operations() -> impl Iterator<Item = &'static str> {
    // A query has a name of its own, and so has each command of a pipeline.
    let commands = Command::NAMES.iter().filter(|name| !["query", "pipeline"].contains(name));
    commands.chain(Query::NAMES).copied().collect::<BTreeSet<_>>().into_iter()
}

/// A call under way. If it is dropped before its end, the client did not wait for the outcome.
pub struct Measured {
    metrics: Option<(Arc<Metrics>, Instant)>,
    operation: &'static str,
    has_waited: AtomicBool,
}

/// Metrics, warnings and audit records of this node.
#[derive(Clone, Copy)]
pub struct Records<'a>(pub(crate) &'a Service);

impl Service {
    pub fn records(&self) -> Records<'_> {
        Records(self)
    }
}

impl Records<'_> {
    /// Logs and counts that a client of this node was refused at a limit, with the error `text`.
    pub fn note_refusal(self, limit: ClusterLimit, user: &str, text: &str) {
        self.0.limit_warnings.note(self.0.metrics.as_deref(), limit, user, text);
    }

    /// For each group, the entries that clients of this node have received again since its start. Forgets deleted groups.
    pub fn redeliveries(self) -> BTreeMap<(StreamName, GroupName), u64> {
        let mut counts = self.0.redeliveries.0.lock();
        self.0.replica.with_state(|state| counts.retain(|(stream, group), _| state.policy_info(stream, group).is_ok()));
        counts.clone()
    }

    /// Measures a call with everything that it needs, such as a read barrier.
    pub fn measure(self, operation: &'static str) -> Measured {
        let metrics = self.0.metrics.clone().map(|metrics| (metrics, Instant::now()));
        Measured { metrics, operation, has_waited: AtomicBool::new(false) }
    }

    /// Measures each command of a pipeline as a call of its own.
    pub(crate) fn measure_pipeline(self, commands: &[Command]) -> MeasuredPipeline {
        if self.0.metrics.is_none() {
            return MeasuredPipeline(Vec::new());
        }
        let measure = |command: &Command| match command {
            Command::Query(query) => PipelinedCall { measured: self.measure(query.name()), is_query: true },
            command => PipelinedCall { measured: self.measure(command.name()), is_query: false },
        };
        MeasuredPipeline(commands.iter().map(measure).collect())
    }
}

/// The commands of a pipeline that are under way, in their order.
pub(crate) struct MeasuredPipeline(Vec<PipelinedCall>);

struct PipelinedCall {
    measured: Measured,
    is_query: bool,
}

impl MeasuredPipeline {
    /// Counts the commands that have their final outcome. The connection executes the others again, and they count then.
    pub(crate) fn end(self, result: &Result<Vec<Committed>>) {
        for (index, PipelinedCall { mut measured, is_query }) in self.0.into_iter().enumerate() {
            let ended = match result {
                Ok(applied) => applied.get(index).map(|committed| match &committed.outcome {
                    Ok(_) => Outcome::Ok,
                    // For Redis clients, reads such as XRANGE and XLEN find a missing stream empty.
                    Err(Refusal::StreamNotFound { .. }) if is_query => Outcome::Ok,
                    Err(_) => Outcome::Refused,
                }),
                // A read is repeated after any failure. So is a write if nothing was applied, and the cause may concern only
                // some of the commands.
                Err(_) if is_query => None,
                Err(Error::Denied(_) | Error::Refused(_) | Error::Unavailable(Unavailable::DiskFull { .. })) => None,
                Err(error) => Some(outcome(error)),
            };
            match ended {
                Some(outcome) => measured.end_with(outcome),
                None => measured.metrics = None,
            }
        }
    }
}

impl Measured {
    /// The call waits for entries, so its duration says nothing about the node.
    pub(crate) fn waits(&self) {
        self.has_waited.store(true, Ordering::Relaxed);
    }

    pub(crate) fn end<T>(self, result: Result<T>) -> Result<T> {
        self.end_with(result.as_ref().err().map_or(Outcome::Ok, outcome));
        result
    }

    pub fn end_with(mut self, outcome: Outcome) {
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
        Error::Unavailable(_) | Error::Storage(_) | Error::Archive(_) | Error::Internal(_) => Outcome::Unavailable,
    }
}
