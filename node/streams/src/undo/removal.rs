//! Finds the elements that an operation has removed from a value, and tells their loss from the normal work of a queue.

use std::collections::{BTreeMap, BTreeSet};

use crate::commands::Command;
use crate::commands::values::{
    End, Expiry, Interval, KeyWrite, ListWrite, SetWrite, SortedSetWrite, StringWrite, ValueWrite, WriteValues,
};
use crate::state::State;
use crate::types::blob::Blob;
use crate::types::names::Key;
use crate::types::value_type::ValueType;
use crate::value::collection::Collection;
use crate::value::pages::Item;

/// The scripts of concurrent workers share a log entry. More finished jobs than this, with few other removals, are the work of one
/// script.
const FINISHED_MAX: usize = 32;

/// How an operation chooses what it removes from a collection.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Removal {
    Named,
    Range,
    Pop,
    /// It deletes or overwrites the key.
    Whole,
}

impl Removal {
    /// Also returns the keys that can lose elements.
    pub(super) fn of(WriteValues { keys, operation, .. }: &WriteValues) -> Option<(Self, &[Key])> {
        use ValueWrite::{List, Set, SortedSet};

        Some(match operation {
            _ if !operation.removed_names().is_empty() => (Self::Named, keys),
            List(ListWrite::Trim(..)) | SortedSet(SortedSetWrite::RemoveInterval(_)) => (Self::Range, keys),
            List(ListWrite::Pop(_, Some(_)) | ListWrite::PopFirst(_, Some(_)))
            | SortedSet(SortedSetWrite::Pop(_, Some(_)) | SortedSetWrite::PopFirst(_, Some(_)))
            | Set(SetWrite::Pop(Some(_))) => (Self::Pop, keys),
            Set(SetWrite::Store(_))
            | SortedSet(SortedSetWrite::StoreSelection(_) | SortedSetWrite::StoreCombination(_)) => {
                (Self::Whole, keys.get(..1)?)
            }
            ValueWrite::Key(KeyWrite::Rename { replace: true } | KeyWrite::Copy { replace: true }) => {
                (Self::Whole, keys.get(1..)?)
            }
            ValueWrite::Key(KeyWrite::Expire(Expiry::AtMs(_) | Expiry::AfterMs(..=0), _))
            | ValueWrite::String(
                StringWrite::Set { .. }
                | StringWrite::SetMany { .. }
                | StringWrite::SetManyAndExpire { .. }
                | StringWrite::DeleteIf(None),
            ) => (Self::Whole, keys),
            _ => return None,
        })
    }
}

/// The key that an element of a queue stands for: `jobs:25` for the element `25` of `jobs:wait`.
pub fn key_named_by(queue: &Key, element: &[u8]) -> Option<Key> {
    let name = queue.as_bytes();
    let prefix = name.iter().rposition(|byte| *byte == b':').map_or(0, |colon| colon + 1);
    Key::from_bytes(queue.db(), &[&name[..prefix], element].concat()).ok()
}

/// The elements that an operation adds by name to a list, a set or a sorted set.
pub(super) fn added_names(operation: &ValueWrite) -> Vec<&Blob> {
    match operation {
        ValueWrite::List(ListWrite::Push { elements: names, .. }) | ValueWrite::Set(SetWrite::Add(names)) => {
            names.iter().collect()
        }
        ValueWrite::SortedSet(SortedSetWrite::Add(add)) => add.members.iter().map(|(_, member)| member).collect(),
        _ => Vec::new(),
    }
}

/// Workers finish a job with these forms of LREM. Scripts use the count 1 to remove a job that waits.
pub(super) fn finishes_job(operation: &ValueWrite, is_script: bool) -> bool {
    matches!(operation, ValueWrite::List(ListWrite::Remove(count, _)) if *count == -1 || *count == 1 && !is_script)
}

pub(super) fn collection(state: &State, key: &Key) -> Option<Collection> {
    Some(state.keyspace.values.get(key)?.value.collection()?.into_owned())
}

pub(super) fn length(state: &State, key: &Key) -> usize {
    state.keyspace.values.get(key).map_or(0, |record| record.value.len())
}

/// How often each name occurs.
pub(super) fn counts<'a>(items: impl Iterator<Item = Item<'a>>) -> BTreeMap<&'a [u8], usize> {
    let mut counts = BTreeMap::new();
    items.for_each(|(name, _)| *counts.entry(name).or_default() += 1);
    counts
}

/// Takes one occurrence of a name. Returns false if none is left.
pub(super) fn take_one(counts: &mut BTreeMap<&[u8], usize>, name: &[u8]) -> bool {
    counts.get_mut(name).filter(|count| 0 < **count).map(|count| *count -= 1).is_some()
}

/// What the other operations of a script or a transaction say about a removal.
pub(super) struct Surroundings<'a> {
    /// The states around the whole log entry.
    states: [&'a State; 2],
    pub(super) is_script: bool,
    /// Elements that have left a key, and are not lost: they were moved to another key, or their job is finished.
    settled: BTreeSet<(&'a Key, &'a [u8])>,
    /// The keys with the data of those jobs.
    pub(super) finished: BTreeSet<Key>,
    /// Lists with an LSET. A script removes by position if it marks elements with that, and then removes the marks.
    marked: BTreeSet<&'a Key>,
}

impl<'a> Surroundings<'a> {
    pub(super) fn of(command: &'a Command, states: [&'a State; 2]) -> Self {
        let is_script = matches!(command, Command::CommitScripts(_));
        let (settled, finished, marked) = Default::default();
        let mut this = Self { states, is_script, settled, finished, marked };
        let writes: Vec<_> = command
            .operations_and_effects()
            .filter(|_| !matches!(command, Command::Pipeline(_)))
            .filter_map(
                |it| if let Command::WriteValues(write) = it { write.keys.first().zip(Some(write)) } else { None },
            )
            .collect();
        let finishing = writes.iter().filter(|(_, write)| finishes_job(&write.operation, is_script)).count();
        let removals = writes.iter().filter_map(|(_, write)| Removal::of(write));
        let removals = removals.filter(|(removal, _)| matches!(removal, Removal::Named | Removal::Range)).count();
        // Otherwise those LREMs are all that an undo of this entry can mean.
        let has_workers = is_script && finishing < removals && (finishing <= FINISHED_MAX || 2 * finishing <= removals);
        let mut added_later = BTreeSet::<&Blob>::new();
        let mut jobs_added_later = BTreeSet::new();
        for (key, WriteValues { operation, .. }) in writes.into_iter().rev() {
            let is_finished = has_workers && finishes_job(operation, is_script);
            for name in operation.removed_names() {
                // Another queue may use the same number for a job of its own.
                let is_same_job = |job: Key| jobs_added_later.contains(&job);
                if added_later.contains(name) && this.deleted_key(key, name).is_none_or(is_same_job) {
                    this.settled.insert((key, &name[..]));
                } else if is_finished {
                    this.settled.insert((key, &name[..]));
                    this.finished.extend(key_named_by(key, name));
                }
            }
            for name in added_names(operation) {
                added_later.insert(name);
                jobs_added_later.extend(this.deleted_key(key, name));
            }
            this.marked.extend(matches!(operation, ValueWrite::List(ListWrite::Set(..))).then_some(key));
        }
        this
    }

    /// The key that an element names, if the log entry has deleted that key.
    pub(super) fn deleted_key(&self, queue: &Key, element: &[u8]) -> Option<Key> {
        key_named_by(queue, element).filter(|key| self.states.map(|it| it.value_type(key).is_some()) == [true, false])
    }

    /// Calls `visit` with the lost items in their order: those from the front of a list or from another type, and those from the back
    /// of a list.
    pub(super) fn with_lost<R>(
        &self,
        key: &Key,
        operation: &ValueWrite,
        states: [&State; 2],
        visit: impl FnOnce([Vec<Item<'_>>; 2]) -> R,
    ) -> Option<R> {
        let (before, after) = (collection(states[0], key)?, collection(states[1], key));
        let after = after.unwrap_or_else(|| Collection::new(before.kind));
        let (len, count) = (before.len(), before.len().saturating_sub(after.len()));
        let range = |ranks| before.items.range(ranks, false).collect::<Vec<_>>();
        let is_lost = |name: &[u8]| !self.settled.contains(&(key, name));
        let unmarked = self.marked.contains(key).then(|| collection(self.states[0], key)).flatten();
        Some(visit(match (operation, &unmarked) {
            _ if count == 0 => Default::default(),
            (ValueWrite::List(ListWrite::Remove(..)), Some(unmarked)) => {
                let mut kept = counts(after.items.iter());
                let mut lost: Vec<_> = unmarked.items.iter().filter(|(name, _)| !take_one(&mut kept, name)).collect();
                // Workers have taken the others, earlier in the same log entry.
                if count < lost.len() {
                    lost.retain(|(name, _)| self.deleted_key(key, name).is_some_and(|it| !self.finished.contains(&it)));
                }
                [lost, Vec::new()]
            }
            (ValueWrite::List(ListWrite::Remove(_, name)), None) => {
                [vec![(&name[..], &[][..]); if is_lost(name) { count } else { 0 }], Vec::new()]
            }
            _ if before.kind == ValueType::List && count == len => [range(0..len), Vec::new()],
            (ValueWrite::List(ListWrite::Trim(start, stop)), _) => {
                let kept = Interval::Ranks(*start, *stop).ranks(&before);
                [range(0..kept.start), range(kept.end..len)]
            }
            (ValueWrite::List(ListWrite::Pop(End::Back, _) | ListWrite::PopFirst(End::Back, _)), _) => {
                [Vec::new(), range(len - count..len)]
            }
            (ValueWrite::List(_), _) => [range(0..count), Vec::new()],
            (ValueWrite::SortedSet(SortedSetWrite::RemoveInterval(interval)), _) => {
                [range(interval.ranks(&before)), Vec::new()]
            }
            _ if operation.removed_names().is_empty() => {
                [before.items.iter().filter(|(name, _)| after.get(name).is_none()).collect(), Vec::new()]
            }
            _ => {
                let mut seen = BTreeSet::new();
                let names = operation.removed_names().iter().filter(|name| is_lost(name) && seen.insert(*name));
                [names.filter_map(|name| Some((&name[..], before.get(name)?))).collect(), Vec::new()]
            }
        }))
    }
}
