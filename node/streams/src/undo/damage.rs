//! Finds what the operations of a log entry have destroyed, by comparing the states before and after each.

use crate::commands::{Applied, Command, Outcome, Reply};
use crate::encoding::block::{BlockError, Blocks};
use crate::limits::{DATABASES, TEMPORARY_PREFIX};
use crate::state::State;
use crate::timers::Timer;
use crate::types::names::Key;
use crate::types::value_type::ValueType;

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
        Append(_) | Trim(_) | DeleteEntries(_) | DeleteStream(_) | CreateGroup(_) | DeleteGroup(_)
        | SetGroupPosition(_) | DeleteConsumer(_) => operation.keys().into_iter().cloned().collect(),
        WriteValues(write) => write.keys.iter().filter(|key| state.keyspace.get(key).is_some()).cloned().collect(),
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

/// What an operation has done to the chosen keys.
pub(super) fn damages(
    operation: &Command,
    [before, after]: [&State; 2],
    is_chosen: &dyn Fn(&Key) -> bool,
) -> Vec<Damage> {
    let of_key = |key: Key| {
        let old = before.key_summary(&key)?;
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
        (0 < extent).then_some(Damage { key, kind: old.kind, effect, removed, extent })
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

impl Replayed<'_> {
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
        self.for_each_operation(is_chosen, |operation, _, states| {
            states
                .into_iter()
                .flat_map(|states| damages(operation, states, is_chosen))
                .for_each(|damage| visit(operation, damage));
        })
    }
}
