//! Finds what the operations of a log entry have destroyed, by comparing the states before and after each.

use super::removal::{Removal, Surroundings, finishes_job};
use crate::commands::values::{KeyWrite, ValueWrite, WriteValues};
use crate::commands::{Applied, Command, Outcome, Reply};
use crate::encoding::block::{BlockError, Blocks};
use crate::limits::{DATABASES, TEMPORARY_PREFIX};
use crate::state::State;
use crate::stream::references::References;
use crate::timers::Timer;
use crate::types::names::Key;
use crate::types::value_type::ValueType;

/// A string that is deleted at most this many milliseconds before its expiry counts as a lock.
const LOCK_MS_MAX: u64 = 300_000;

/// A log entry that was just applied.
pub struct Replayed<'a> {
    pub command: &'a Command,
    pub applied: &'a Applied,
    /// The keys before the entry. They are needed only if [`Command::may_damage`] says so.
    pub before: Option<&'a State>,
    pub after: &'a State,
    pub blocks: &'a dyn Blocks,
    /// That of the proposal.
    pub bytes_max: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Effect {
    Deleted,
    Replaced,
    Trimmed,
    GroupDeleted,
    GroupMoved,
    ConsumerDeleted,
}

impl Effect {
    pub fn name(self) -> &'static str {
        match self {
            Self::Deleted => "deleted",
            Self::Replaced => "replaced",
            Self::Trimmed => "trimmed",
            Self::GroupDeleted => "group deleted",
            Self::GroupMoved => "group moved",
            Self::ConsumerDeleted => "consumer deleted",
        }
    }

    /// Whether the whole key is gone.
    pub fn is_deletion(self) -> bool {
        matches!(self, Self::Deleted | Self::Replaced)
    }
}

/// What one operation has done to one key.
#[derive(Debug, Clone)]
pub struct Damage {
    pub key: Key,
    pub kind: ValueType,
    pub effect: Effect,
    /// The number of entries, elements or groups.
    pub removed: u64,
    /// The number of entries or elements that can be affected, to tell mistakes from routine.
    pub extent: u64,
    /// The log index of the last change of the key before it.
    pub changed_at: u64,
    /// Applications do this to values all the time, so only the operator can say that it was a mistake.
    pub is_routine: bool,
    /// A DEL of a string that would have expired soon.
    pub is_lock: bool,
    /// A key of the same log entry that is deleted, and that the first lost element [names](super::key_named_by).
    pub(super) named: Option<Key>,
}

impl Damage {
    /// `removed` is also its extent.
    pub fn new(key: Key, kind: ValueType, effect: Effect, removed: u64) -> Self {
        let (extent, changed_at) = (removed, 0);
        Self { key, kind, effect, removed, extent, changed_at, is_routine: false, is_lock: false, named: None }
    }
}

impl Command {
    /// Whether an operation can destroy data of a chosen key in this state, or can set the position of one of its groups.
    pub fn may_damage(&self, state: &State, is_chosen: &dyn Fn(&Key) -> bool) -> bool {
        self.operations_and_effects()
            .any(|it| matches!(it, Command::DeleteAll(_)) || endangered(it, state).iter().any(is_chosen))
    }
}

fn endangered(operation: &Command, state: &State) -> Vec<Key> {
    use Command::*;

    let mut keys: Vec<Key> = match operation {
        Append(append) if append.trim.is_none() => return Vec::new(),
        // A dead letter may be the only copy of a cancelled job.
        DeleteEntries(delete) if delete.references == References::Delete => {
            let of_letters = state.keyspace.stream(&delete.stream).into_iter().flat_map(|it| it.dead_letter_streams());
            [&delete.stream].into_iter().chain(of_letters.filter(|name| **name != delete.stream)).cloned().collect()
        }
        DeclareQueue(declare) => vec![declare.stream.clone()],
        Append(_) | Trim(_) | DeleteEntries(_) | DeleteStream(_) | CreateGroup(_) | DeleteGroup(_)
        | SetGroupPosition(_) | DeleteConsumer(_) => operation.keys().into_iter().cloned().collect(),
        WriteValues(write) => {
            let (removal, losing) = Removal::of(write).unwrap_or((Removal::Whole, &[]));
            // An earlier operation of the same log entry may create the value.
            let may_lose =
                |key| removal != Removal::Whole || state.value_type(key).is_some_and(|it| it != ValueType::String);
            let streams = write.keys.iter().filter(|key| state.keyspace.get(key).is_some());
            let values = losing.iter().filter(|key| state.keyspace.get(key).is_none() && may_lose(*key));
            streams.chain(values).cloned().collect()
        }
        EnforceRetention(enforce) => enforce.streams.clone(),
        FireTimers(fire) => fire
            .timers
            .iter()
            .filter_map(|it| if let Timer::Key(key) = it { Some(key.clone()) } else { None })
            .collect(),
        DeleteAll(all) => {
            let of_database =
                |db| state.keys_from(db, 0).filter_map(move |(_, found)| Key::from_bytes(db, found?.0).ok());
            (0..DATABASES).filter(|db| all.db.is_none_or(|only| only == *db)).flat_map(of_database).collect()
        }
        _ => return Vec::new(),
    };
    keys.retain(|key| key.db() < DATABASES && !key.as_bytes().starts_with(TEMPORARY_PREFIX.as_bytes()));
    keys
}

/// What a write has done to a collection.
fn of_collection(key: Key, write: &WriteValues, states: [&State; 2], around: &Surroundings<'_>) -> Option<Damage> {
    let [old, new] = states.map(|state| state.key_summary(&key));
    let old = old.filter(|old| Some(*old) != new && !states[0].has_expired(&key, states[1].clock_ms()))?;
    let (effect, removed, is_routine, named) = match (Removal::of(write)?.0, new) {
        (Removal::Whole, None) => (Effect::Deleted, old.length, false, None),
        (Removal::Whole, Some(_)) if matches!(write.operation, ValueWrite::Key(KeyWrite::Expire(..))) => return None,
        (Removal::Whole, Some(new)) => (Effect::Replaced, old.length, old.kind == new.kind, None),
        (Removal::Pop, _) if around.is_script => return None,
        (Removal::Pop, _) => (Effect::Trimmed, old.length.saturating_sub(new.map_or(0, |it| it.length)), true, None),
        (Removal::Named | Removal::Range, _) => around.with_lost(&key, &write.operation, states, |lost| {
            let named = lost.iter().flatten().next().and_then(|(name, _)| around.deleted_key(&key, name));
            let removed = lost.iter().map(Vec::len).sum::<usize>() as u64;
            let is_finished = finishes_job(&write.operation, around.is_script);
            (Effect::Trimmed, removed, is_finished || removed == 1 && named.is_none(), named)
        })?,
    };
    let damage = Damage::new(key, old.kind, effect, removed);
    (0 < removed).then_some(Damage { changed_at: old.last_change_index, is_routine, named, ..damage })
}

/// What an operation has done to the chosen keys.
pub(super) fn damages(
    operation: &Command,
    [before, after]: [&State; 2],
    around: &Surroundings<'_>,
    is_chosen: &dyn Fn(&Key) -> bool,
) -> Vec<Damage> {
    let of_key = |key: Key| {
        let old = before.key_summary(&key)?;
        match operation {
            _ if old.kind == ValueType::Stream => {}
            Command::WriteValues(_) if old.kind == ValueType::String => return None,
            Command::WriteValues(write) => return of_collection(key, write, [before, after], around),
            Command::DeleteStream(_) if around.finished.contains(&key) => return None,
            _ => {}
        }
        let groups = |name| {
            Some((before.keyspace.find_group(&key, name).ok()?.1, after.keyspace.find_group(&key, name).ok()?.1))
        };
        let (effect, removed) = match (after.key_summary(&key), operation) {
            (None, _) => (Effect::Deleted, old.length),
            (Some(new), _) if (old.kind, old.incarnation) != (new.kind, new.incarnation) => {
                (Effect::Replaced, old.length)
            }
            (Some(new), _) if new.groups < old.groups => (Effect::GroupDeleted, old.groups - new.groups),
            (_, Command::SetGroupPosition(set)) => {
                groups(&set.group).filter(|(a, b)| !a.has_position_of(b)).map(|_| (Effect::GroupMoved, 0))?
            }
            (_, Command::DeleteConsumer(delete)) => groups(&delete.group)
                .map(|(a, b)| (Effect::ConsumerDeleted, a.pending().len().saturating_sub(b.pending().len())))?,
            (Some(new), _) => (
                Effect::Trimmed,
                (old.length + new.entries_added.saturating_sub(old.entries_added)).saturating_sub(new.length),
            ),
        };
        let extent =
            if matches!(effect, Effect::Trimmed | Effect::ConsumerDeleted) { removed } else { old.length.max(1) };
        let expires_at_ms = before.keyspace.properties(&key)?.expires_at_ms;
        let is_lock = matches!((operation, old.kind), (Command::DeleteStream(_), ValueType::String))
            && expires_at_ms.is_some_and(|at_ms| at_ms <= after.clock_ms().saturating_add(LOCK_MS_MAX));
        let damage = Damage::new(key, old.kind, effect, removed);
        (0 < extent).then_some(Damage { extent, changed_at: old.last_change_index, is_lock, ..damage })
    };
    endangered(operation, before).into_iter().filter(is_chosen).filter_map(of_key).collect()
}

/// Collects the operations that were executed, each with its outcome if that is known. A refused batch has executed none.
fn executed<'a>(command: &'a Command, outcome: &'a Outcome, all: &mut Vec<(&'a Command, Option<&'a Outcome>)>) {
    let (commands, outcomes) = match (command, outcome) {
        (Command::Pipeline(pipeline), Ok(Reply::Pipelined(done))) => (&pipeline.requests, &done.results),
        (Command::Batch(batch), Ok(Reply::Batched(done))) => (&batch.operations, &done.results),
        (Command::Pipeline(_) | Command::Batch(_) | Command::CommitScripts(_), Err(_)) | (Command::Query(_), _) => {
            return;
        }
        (Command::CommitScripts(commit), _) => return all.extend(commit.effects.iter().map(|effect| (effect, None))),
        _ => return all.push((command, Some(outcome))),
    };
    commands.iter().zip(outcomes).for_each(|(command, outcome)| executed(command, outcome, all));
}

impl<'a> Replayed<'a> {
    /// `None` without the keys before the entry.
    pub(super) fn surroundings(&self) -> Option<Surroundings<'a>> {
        Some(Surroundings::of(self.command, [self.before?, self.after]))
    }

    /// Visits each operation with its outcome, and with the states around it if it may damage a chosen key. Pipelined and concurrent
    /// requests share a log entry, and the appends just before a mistake must not be lost with it.
    pub(super) fn for_each_operation(
        &self,
        is_chosen: &dyn Fn(&Key) -> bool,
        mut visit: impl FnMut(&Command, Option<&Outcome>, Option<[&State; 2]>),
    ) -> Result<(), BlockError> {
        let mut operations = Vec::new();
        if !self.applied.repeated {
            executed(self.command, &self.applied.outcome, &mut operations);
        }
        let Some(before) = self.before.filter(|_| 1 < operations.len()) else {
            let states = self.before.map(|before| [before, self.after]);
            operations.into_iter().for_each(|(operation, outcome)| visit(operation, outcome, states));
            return Ok(());
        };
        let mut trial = match self.command {
            Command::CommitScripts(commit) => before.trial(commit.now_ms, commit.bytes_max),
            _ => before.trial(self.after.clock_ms(), self.bytes_max),
        };
        for (operation, outcome) in operations {
            let before = operation.may_damage(trial.state(), is_chosen).then(|| trial.state().clone_keys());
            if outcome.is_none_or(Result::is_ok) {
                let _same_outcome = trial.replay(operation, self.blocks)?;
            }
            visit(operation, outcome, before.as_ref().map(|before| [before, trial.state()]));
        }
        Ok(())
    }

    /// Visits each damage to a chosen key, with the operation that has caused it.
    pub fn for_each_damage(
        &self,
        is_chosen: &dyn Fn(&Key) -> bool,
        mut visit: impl FnMut(&Command, Damage),
    ) -> Result<(), BlockError> {
        let Some(around) = self.surroundings() else { return Ok(()) };
        self.for_each_operation(is_chosen, |operation, _, states| {
            states
                .into_iter()
                .flat_map(|states| damages(operation, states, &around, is_chosen))
                .for_each(|damage| visit(operation, damage));
        })
    }
}
