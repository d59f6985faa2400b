//! Finds the groups that may have reached `max_unfinished`, so that an append need not visit thousands of others.
//!
//! An append adds at most one unfinished entry to a group. So each group has a number of appends before which it cannot reach the limit,
//! unless a command changes that group. The index is not stored, and differs between replicas: it must never omit a group that is full.

use super::entries::Entries;
use super::group::Group;
use crate::types::cow_map::{CowMap, CowSet};
use crate::types::entry_id::EntryId;
use crate::types::names::GroupName;

#[derive(Debug, Clone, Default)]
pub(super) struct UnfinishedIndex {
    bounds: CowMap<GroupName, UpperBound>,
    /// By [`UpperBound::unfinished`].
    ordered: CowSet<(i128, GroupName)>,
    /// The groups whose bounds may be wrong.
    pub(super) changed: CowSet<GroupName>,
}

/// Both numbers are relative: the entries that were ever added to the stream must be added to them.
#[derive(Debug, Clone, Copy)]
struct UpperBound {
    /// The entries after `position`. Counting them visits many blocks, so it is kept while the group only moves forward.
    later: i128,
    position: EntryId,
    unfinished: i128,
}

impl UnfinishedIndex {
    pub(super) fn note_change(&mut self, group: &GroupName) {
        self.changed.insert(group.clone());
    }

    pub(super) fn update(&mut self, name: &GroupName, group: Option<&Group>, entries: &Entries, max: u64) {
        let old = self.bounds.remove(name);
        old.into_iter().for_each(|old| _ = self.ordered.remove(&(old.unfinished, name.clone())));
        let Some(group) = group else { return };
        let (position, entries_read) = group.position().lag_position();
        let added = i128::from(entries.counters().entries_added);
        // The lag comes either from the group's counter, which clients can set, or from the entries.
        let by_counter = entries_read.map(|read| -i128::from(read));
        let passed = i128::from(group.unread_count()) + i128::from(group.pending().len());
        let bound = |later: i128, position| UpperBound {
            later,
            position,
            unfinished: by_counter.map_or(later, |it| it.max(later)) + passed,
        };
        let kept = old.filter(|old| old.position <= position).map(|old| bound(old.later, old.position));
        let new = kept
            .filter(|kept| kept.unfinished + added < i128::from(max))
            .unwrap_or_else(|| bound(i128::from(entries.estimate_after(position)) - added, position));
        self.ordered.insert((new.unfinished, name.clone()));
        self.bounds.insert(name.clone(), new);
    }

    /// The groups whose bounds have reached `max`.
    pub(super) fn reaching(&self, entries: &Entries, max: u64) -> impl Iterator<Item = &GroupName> {
        let least = i128::from(max) - i128::from(entries.counters().entries_added);
        self.ordered.iter().rev().take_while(move |(unfinished, _)| least <= *unfinished).map(|(_, name)| name)
    }
}
