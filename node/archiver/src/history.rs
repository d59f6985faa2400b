//! Finds the commands that have removed data from one key, or from any.
//!
//! It compares the keys before and after each command of a replay. So it also finds the effects of scripts, retention and expiry,
//! and leaves out commands that were refused or found nothing.

use std::collections::VecDeque;
use std::sync::Arc;

use millstream_node_archive::{ArchiveError, Point, Until, Window};
use millstream_streams::undo::{Damage, Effect, Replayed};
use millstream_streams::{BlockError, Command, Key, KeySummary, Proposal, Scope, State, Trial, ValueType};
use parking_lot::Mutex;

use super::events::{EntryEvents, HistoryEvent};
use super::replay::{Observer, Replay, Replayer, no_base};

/// What was removed.
#[derive(Debug, Default)]
pub struct History {
    /// The newest events of a key, or the largest ones of all keys. The oldest is first.
    pub events: VecDeque<HistoryEvent>,
    /// The number of the others, with the routine ones.
    pub omitted: u64,
    pub searched: Vec<Window>,
    /// Why other parts of the log could not be searched.
    pub problems: Vec<String>,
    /// The key at the end of the search.
    pub last: Option<KeySummary>,
}

/// Decides whether a key is searched.
type KeyFilter = Box<dyn Fn(&Key) -> bool + Send + Sync>;

struct Search {
    history: History,
    /// `None`: all keys that `is_readable` accepts.
    key: Option<Key>,
    is_readable: KeyFilter,
    since_ms: u64,
}

/// The effect of a command on a key, and the number of entries, elements or groups that it has removed.
fn removal(before: Option<KeySummary>, after: Option<KeySummary>) -> Option<(Effect, u64)> {
    let before = before.filter(|_| before != after)?;
    let Some(after) = after else { return Some((Effect::Deleted, before.length)) };
    if (before.kind, before.incarnation) != (after.kind, after.incarnation) || before.kind == ValueType::String {
        return Some((Effect::Replaced, before.length));
    }
    if after.groups < before.groups {
        return Some((Effect::GroupDeleted, before.groups - after.groups));
    }
    let removed =
        (before.length + after.entries_added.saturating_sub(before.entries_added)).saturating_sub(after.length);
    (0 < removed).then_some((Effect::Trimmed, removed))
}

/// The names of the operations in a log entry that can have removed data from a key.
fn names_of(command: &Command, key: &Key) -> String {
    let name = |operation: &Command| match (operation, operation.scope()) {
        (Command::FireTimers(_) | Command::EnforceRetention(_), _) => Some("timer".to_owned()),
        (Command::DeleteAll(all), _) => Some(if all.db.is_some() { "flushdb" } else { "flushall" }.to_owned()),
        _ if !operation.keys().contains(&key) => None,
        (Command::Append(append), _) if append.trim.is_none() => None,
        (Command::Ack(_) | Command::ReadGroup(_) | Command::CreateGroup(_) | Command::DeclareQueue(_), _) => None,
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

impl Search {
    fn is_chosen(&self, key: &Key) -> bool {
        self.key.as_ref().map_or_else(|| (self.is_readable)(key), |chosen| chosen == key)
    }
}

impl Observer for Search {
    fn needs_state_before(&self, _: u64, command: &Command, state: &State) -> bool {
        command.may_damage(state, &|key| self.is_chosen(key))
    }

    fn add(&mut self, entry: &Replayed<'_>) -> Result<(), BlockError> {
        let at = Point { log_index: entry.applied.index, unix_ms: entry.after.unix_ms() };
        let before =
            std::mem::replace(&mut self.history.last, self.key.as_ref().and_then(|key| entry.after.key_summary(key)));
        if let Some(window) = self.history.searched.last_mut() {
            window.last = at;
        }
        if at.unix_ms < self.since_ms {
            return Ok(());
        }
        // The clock may be set back later.
        self.since_ms = 0;
        entry.for_each_merge(|key| self.history.events.iter_mut().for_each(|event| event.end_at_merge(key)))?;
        let mut found = EntryEvents::new(entry.command);
        let mut locks = 0;
        entry.for_each_damage(&|key| self.is_chosen(key), |operation, damage| {
            if damage.is_lock && self.key.is_none() {
                locks += 1;
            } else {
                found.add(at, names_of(operation, &damage.key), operation, damage);
            }
        })?;
        self.history.omitted += locks;
        let mut events = found.finish();
        // Values lose elements and expire all the time, so that is shown only for one key.
        if let (Some(key), Some(old), Some((effect, removed)), []) =
            (&self.key, before, removal(before, self.history.last), &events[..])
            && !matches!(entry.command, Command::Import(_))
        {
            let damage = Damage::new(key.clone(), old.kind, effect, removed);
            events.push(HistoryEvent::new(at, names_of(entry.command, key), damage, false));
        }
        for event in events {
            self.history.omitted += event.add_to_history(&mut self.history.events, self.key.is_some());
        }
        Ok(())
    }
}

impl Replayer {
    /// Searches the log from a time in milliseconds since the Unix epoch. After damage, it continues at the next base.
    pub async fn history(
        &self,
        key: Option<Key>,
        is_readable: KeyFilter,
        since_ms: u64,
    ) -> Result<History, ArchiveError> {
        let bases = self.archive.bases().await?.complete;
        let end = self.archive.end().await?.ok_or_else(no_base)?.log_index;
        // After a step of the clock, the times of the bases are not in order.
        let first = bases.iter().take_while(|base| base.id.point.unix_ms < since_ms).count().saturating_sub(1);
        let search = Arc::new(Mutex::new(Search { history: History::default(), key, is_readable, since_ms }));
        for base in &bases[first..] {
            let start = base.id.point;
            if search.lock().history.searched.last().is_some_and(|window| start.log_index <= window.last.log_index) {
                continue;
            }
            let replayed = async {
                let mut replay = self.load(base).await?;
                {
                    let Search { history, key, .. } = &mut *search.lock();
                    if history.searched.is_empty() && since_ms < start.unix_ms && replay.state.has_had_keys() {
                        // The command line recognises this problem by its last words.
                        history.problems.push(format!(
                            "nothing before {start} could be searched, because this archive begins there"
                        ));
                    }
                    history.last = key.as_ref().and_then(|key| replay.state.key_summary(key));
                    history.searched.push(Window { first: start, last: start });
                }
                replay.observer = Some(search.clone());
                replay.advance(Until::Index(end), end).await
            };
            match replayed.await {
                Err(ArchiveError::Damaged(problem)) => search.lock().history.problems.push(problem),
                replay => {
                    self.discard(replay?).await;
                    break;
                }
            }
        }
        let Search { history, key, .. } = &mut *search.lock();
        let found = history.events.len();
        history.events.retain(|event| key.is_some() || !event.is_routine());
        history.omitted += (found - history.events.len()) as u64;
        Ok(std::mem::take(history))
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
            let weight = removed.map(|(effect, removed)| (effect != Effect::Trimmed, removed));
            if largest.0 < weight {
                largest = (weight, before);
            }
        }
        Ok(largest.1)
    }
}
