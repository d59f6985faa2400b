//! Runs the state machine and the model with the same commands.

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};

use bytes::Bytes;
use millstream_streams::rows::META_PREFIX;
use millstream_streams::*;

use super::compare;
use super::coverage::Coverage;
use super::generate::Generator;
use crate::support::Store;
use millstream_streams_model::Model;

#[expect(clippy::large_enum_variant, reason = "nearly all are of the largest variant")]
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Event {
    Propose(Proposal),
    /// The state machine writes a checkpoint and removes blocks from memory.
    Checkpoint,
    /// The state machine writes a checkpoint and is restored from it.
    Restart,
}

/// The number of commands after which all streams are compared, not only those in the command.
const COMPARE_ALL_EVERY: u64 = 16;
/// The log index from which the state machine has a quota. The model has no sizes, and does not know it.
const QUOTA_FROM_INDEX: u64 = 40;

#[derive(Default)]
pub(crate) struct Pair {
    pub(crate) model: Model,
    core: State,
    store: Store,
    index: u64,
}

impl Pair {
    /// Applies one step to both. The error describes the difference.
    pub(crate) fn step(&mut self, event: &Event, coverage: &mut Coverage) -> Result<(), String> {
        let proposal = match event {
            Event::Propose(proposal) => proposal,
            Event::Checkpoint => {
                self.store.checkpoint(&mut self.core);
                return Ok(());
            }
            Event::Restart => {
                self.store.checkpoint(&mut self.core);
                let quotas: Vec<_> = self.core.quotas().collect();
                self.core = self.store.restore();
                if !self.core.quotas().eq(quotas.iter().cloned()) {
                    return Err(format!("a restart has changed the usage {quotas:?}"));
                }
                return compare::all(&self.model, &self.core, &self.store);
            }
        };
        if QUOTA_FROM_INDEX <= self.index && self.core.quotas().next().is_none() {
            self.set_quota()?;
        }
        // Log indexes can have gaps.
        self.index += 1 + self.index % 2;
        let command = &proposal.command;
        let may_be_undone = matches!(command, Command::Batch(batch) if batch.mode != BatchMode::ContinueOnError);
        let before = if may_be_undone { self.rows() } else { Vec::new() };
        let applied = self
            .core
            .apply(self.index, &proposal.encode(), &self.store, true)
            .map_err(|error| format!("the core failed: {error}"))?;
        coverage.count(command, &applied.outcome);
        let could_read = compare::readers_with_work(&self.model);
        self.model.step(self.index, proposal, &applied.outcome)?;
        if may_be_undone && applied.outcome.is_err() && before != self.rows() {
            return Err("a batch that was refused left a trace in the rows".to_owned());
        }
        self.core.verify_quotas()?;
        compare::applied(&self.model, &applied)?;
        compare::readers_are_woken(&could_read, &self.model, &applied)?;
        if let Command::Query(query) = command {
            compare::without_log(query, &applied, &self.core, &self.store, proposal.bytes_max)?;
        }
        if self.index % COMPARE_ALL_EVERY < 2
            || matches!(
                command,
                Command::Batch(_)
                    | Command::Pipeline(_)
                    | Command::DeleteAll(_)
                    | Command::FireTimers(_)
                    | Command::SetTimeOffset(_)
                    | Command::EnforceRetention(_)
            )
        {
            return compare::all(&self.model, &self.core, &self.store);
        }
        for stream in command.keys() {
            compare::stream(stream, &self.model, &self.core, &self.store)?;
        }
        Ok(())
    }
}

impl Pair {
    /// Gives one of the streams a quota that it never reaches, so that its usage can be compared with a recount.
    fn set_quota(&mut self) -> Result<(), String> {
        let quota = Some(Quota { max_bytes: Some(1 << 40), ..Quota::default() });
        let command = SetQuota { prefix: "orders".into(), quota }.into();
        let proposal = Proposal { at_ms: 0, request: None, command, bytes_max: 0, users_at: 0 };
        self.index += 1;
        let applied = self.core.apply(self.index, &proposal.encode(), &self.store, true);
        applied.map(drop).map_err(|error| format!("the core failed: {error}"))
    }

    /// All rows except the clock and the digest.
    fn rows(&self) -> Vec<(RowKey, Bytes)> {
        let mut rows = self.core.all_rows(&self.store).unwrap();
        rows.retain(|(key, _)| key.as_bytes()[0] != META_PREFIX);
        rows
    }
}

#[derive(Debug)]
pub(crate) struct Failure {
    /// The index of the failed step, from 0.
    pub(crate) at: usize,
    pub(crate) problem: String,
}

pub(crate) fn replay(events: &[Event]) -> Result<(), Failure> {
    let mut pair = Pair::default();
    let mut coverage = Coverage::default();
    for (at, event) in events.iter().enumerate() {
        guarded(|| pair.step(event, &mut coverage)).map_err(|problem| Failure { at, problem })?;
    }
    guarded(|| compare::all(&pair.model, &pair.core, &pair.store))
        .map_err(|problem| Failure { at: events.len().saturating_sub(1), problem })
}

/// Runs random steps and returns them.
pub(crate) fn random(seed: u64, length: u64, coverage: &mut Coverage) -> Result<Vec<Event>, (Vec<Event>, Failure)> {
    let mut generator = Generator::new(seed);
    let mut pair = Pair::default();
    let mut events = Vec::new();
    for _ in 0..length {
        events.push(generator.event(&pair.model));
        let at = events.len() - 1;
        if let Err(problem) = guarded(|| pair.step(&events[at], coverage)) {
            return Err((events, Failure { at, problem }));
        }
    }
    let same = guarded(|| compare::all(&pair.model, &pair.core, &pair.store));
    coverage.add_corners(&pair.model.corners);
    match same {
        Ok(()) => Ok(events),
        Err(problem) => Err((events, Failure { at: length as usize - 1, problem })),
    }
}

/// Converts a panic into an error.
fn guarded(step: impl FnOnce() -> Result<(), String>) -> Result<(), String> {
    catch_unwind(AssertUnwindSafe(step)).unwrap_or_else(|panic| {
        let words = panic.downcast_ref::<String>().cloned();
        let words = words.or_else(|| panic.downcast_ref::<&str>().map(|&words| words.to_owned()));
        Err(format!("panic: {}", words.unwrap_or_default()))
    })
}

/// Adds up the events for waiting readers, independently of their order.
pub(crate) fn sum(changes: &[Change]) -> BTreeMap<String, u64> {
    let mut sums = BTreeMap::new();
    for change in changes {
        let (what, entries) = match change {
            Change::Appended { stream, entries } => (format!("appended {stream:?}"), *entries),
            Change::Released { stream, group, entries } => (format!("released {stream:?} {group:?}"), *entries),
            Change::Available { .. } => continue,
            other => (format!("{other:?}"), 1),
        };
        *sums.entry(what).or_default() += entries;
    }
    sums
}
