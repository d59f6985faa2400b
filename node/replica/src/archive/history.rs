//! Finds the commands that have removed data from a key.
//!
//! It compares the key before and after each command of a replay. So it also finds the effects of scripts, retention and expiry,
//! and leaves out commands that were refused or found nothing.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use millstream_node_archive::{ArchiveError, Point, Until, Window};
use millstream_streams::{BlockError, Command, Key, KeySummary, Proposal, Scope, State, Trial, ValueType};
use parking_lot::Mutex;

use super::replay::{Replay, Replayer, no_base};

const EVENTS_MAX: usize = 100;
const TRIMMED: &str = "trimmed";

/// What was removed from a key.
#[derive(Debug, Default)]
pub struct History {
    /// The newest events, the oldest first.
    pub events: VecDeque<HistoryEvent>,
    /// The number of earlier ones.
    pub omitted: u64,
    pub searched: Vec<Window>,
    /// Why other parts of the log could not be searched.
    pub problems: Vec<String>,
    /// The key at the end of the search.
    pub last: Option<KeySummary>,
}

/// A command that has removed data, or a series of similar trims.
#[derive(Debug, Clone)]
pub struct HistoryEvent {
    /// The first command.
    pub at: Point,
    pub command: String,
    pub effect: &'static str,
    /// The number of entries, elements or groups.
    pub removed: u64,
    /// The number of log entries in the series.
    pub commands: u64,
    /// The most that one of them has removed.
    largest: u64,
}

/// The effect of a command on a key, and the number of entries, elements or groups that it has removed.
fn removal(before: Option<KeySummary>, after: Option<KeySummary>) -> Option<(&'static str, u64)> {
    let before = before.filter(|_| before != after)?;
    let Some(after) = after else { return Some(("deleted", before.length)) };
    if (before.kind, before.incarnation) != (after.kind, after.incarnation) || before.kind == ValueType::String {
        return Some(("replaced", before.length));
    }
    if after.groups < before.groups {
        return Some(("group deleted", before.groups - after.groups));
    }
    let removed =
        (before.length + after.entries_added.saturating_sub(before.entries_added)).saturating_sub(after.length);
    (0 < removed).then_some((TRIMMED, removed))
}

/// The names of the operations in a log entry that can have removed data from a key.
fn names_of(command: &Command, key: &Key) -> String {
    let name = |operation: &Command| match (operation, operation.scope()) {
        (Command::FireTimers(_) | Command::EnforceRetention(_), _) => Some("timer".to_owned()),
        (Command::DeleteAll(all), _) => Some(if all.db.is_some() { "flushdb" } else { "flushall" }.to_owned()),
        _ if !operation.keys().contains(&key) => None,
        (Command::Append(append), _) if append.trim.is_none() => None,
        (Command::Ack(_) | Command::ReadGroup(_) | Command::CreateGroup(_), _) => None,
        (Command::WriteValues(write), _) if !write.name.is_empty() => {
            Some(String::from_utf8_lossy(&write.name).into_owned())
        }
        (_, Scope::Keys(name)) => Some(name.to_owned()),
        _ => None,
    };
    let mut names: Vec<_> = command.operations_and_effects().filter_map(name).collect();
    names.sort_unstable();
    names.dedup();
    let names = if names.is_empty() { "timer".to_owned() } else { names.join(", ") };
    if let Command::CommitScripts(_) = command { format!("script: {names}") } else { names }
}

impl History {
    fn note(&mut self, key: &Key, since_ms: u64, at: Point, proposal: &Bytes, state: &State) {
        let before = std::mem::replace(&mut self.last, state.key_summary(key));
        if let Some(window) = self.searched.last_mut() {
            window.last = at;
        }
        let Some((effect, removed)) = removal(before, self.last).filter(|_| since_ms <= at.unix_ms) else { return };
        let command = Proposal::decode(proposal).map(|proposal| names_of(&proposal.command, key)).unwrap_or_default();
        // A trim that is far larger than the routine ones before it may be the mistake.
        let mut trims = self.events.iter_mut().rev().take_while(|event| event.effect == TRIMMED && effect == TRIMMED);
        if let Some(series) =
            trims.find(|series| series.command == command && removed <= series.largest.saturating_mul(4))
        {
            series.removed = series.removed.saturating_add(removed);
            series.commands += 1;
            series.largest = series.largest.max(removed);
            return;
        }
        if self.events.len() == EVENTS_MAX {
            self.events.pop_front();
            self.omitted += 1;
        }
        self.events.push_back(HistoryEvent { at, command, effect, removed, commands: 1, largest: removed });
    }
}

impl Replayer {
    /// Searches the log from a time in milliseconds since the Unix epoch. After damage, it continues at the next base.
    pub async fn history(&self, key: &Key, since_ms: u64) -> Result<History, ArchiveError> {
        let bases = self.archive.bases().await?.complete;
        let end = self.archive.end().await?.ok_or_else(no_base)?.log_index;
        let first = bases.iter().rposition(|base| base.id.point.unix_ms < since_ms).unwrap_or(0);
        let history = Arc::new(Mutex::new(History::default()));
        for base in &bases[first..] {
            let start = base.id.point;
            if history.lock().searched.last().is_some_and(|window| start.log_index <= window.last.log_index) {
                continue;
            }
            let search = async {
                let mut replay = self.load(base).await?;
                history.lock().last = replay.state.key_summary(key);
                history.lock().searched.push(Window { first: start, last: start });
                let (history, key) = (history.clone(), key.clone());
                replay.on_applied = Some(Box::new(move |log_index, proposal, state| {
                    history.lock().note(&key, since_ms, Point { log_index, unix_ms: state.unix_ms() }, proposal, state);
                }));
                replay.advance(Until::Index(end), end).await
            };
            match search.await {
                Err(ArchiveError::Damaged(problem)) => history.lock().problems.push(problem),
                replay => {
                    self.discard(replay?).await;
                    break;
                }
            }
        }
        Ok(std::mem::take(&mut history.lock()))
    }
}

impl Replay {
    /// The state within the next log entry, before the request that removes the most from a key. Pipelined and concurrent requests
    /// share an entry, and the appends before a mistake must not be lost with it. Blocks.
    pub fn before_removal(&self, key: &Key) -> Result<Trial, BlockError> {
        let Some(Proposal { command: Command::Pipeline(pipeline), at_ms, bytes_max, .. }) = &self.next_command else {
            return Ok(self.state.trial(0, 0));
        };
        let mut trial = self.state.trial(*at_ms, *bytes_max);
        let mut largest = (None, self.state.trial(0, 0));
        for request in &pipeline.requests {
            let before = trial.state().trial(0, 0);
            let _outcome = trial.replay(request, self.blocks())?;
            let removed = removal(before.state().key_summary(key), trial.state().key_summary(key));
            let weight = removed.map(|(effect, removed)| (effect != TRIMMED, removed));
            if largest.0 < weight {
                largest = (weight, before);
            }
        }
        Ok(largest.1)
    }
}
