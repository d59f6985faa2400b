//! Collects what a scan defers, so that it stores each range and each page once.

use std::collections::BTreeMap;

use crate::stream::group::Group;
use crate::stream::group::unread::{DeferredRange, Partition};
use crate::types::entry_id::EntryId;

pub(crate) struct Ranges {
    /// Each with the ids for its pages.
    pub(crate) changed: BTreeMap<Partition, (DeferredRange, Vec<EntryId>)>,
    /// See [`Unread::listed_up_to`](crate::stream::group::unread::Unread::listed_up_to).
    listed_up_to: EntryId,
}

impl Ranges {
    pub(crate) fn new(listed_up_to: EntryId) -> Ranges {
        Ranges { changed: BTreeMap::new(), listed_up_to }
    }

    #[inline]
    pub(crate) fn get(&self, group: &Group, partition: Partition) -> Option<DeferredRange> {
        let changed = self.changed.get(&partition).map(|(range, _)| *range);
        changed.or_else(|| group.unread().deferred_range(partition)).filter(|it| it.after < it.last)
    }

    pub(crate) fn set(&mut self, partition: Partition, range: DeferredRange) {
        self.changed.insert(partition, (range, Vec::new()));
    }

    /// Defers an entry if its partition has deferred entries or no room, and returns true then.
    pub(crate) fn defer(&mut self, group: &Group, id: EntryId, partition: Partition) -> bool {
        let mut range = match self.get(group, partition) {
            Some(range) if !crate::mutant!(DeferredEntriesOvertaken) || !group.has_room(partition) => range,
            _ if group.has_room(partition) => return false,
            _ => DeferredRange {
                after: id.prev().unwrap_or_default(),
                last: id,
                entries: 0,
                refill_at: 0,
                recounted: None,
            },
        };
        if self.listed_up_to != EntryId::MAX && id <= self.listed_up_to {
            range.recount();
        }
        self.extend(partition, DeferredRange { last: id, entries: range.entries + 1, ..range });
        true
    }

    /// Adds a pending entry to the range of its partition, and returns false if there is none. The next deferred entry would extend
    /// that range over it, and a list must have all entries of its range.
    pub(crate) fn include(&mut self, group: &Group, id: EntryId, partition: Partition) -> bool {
        if id <= self.listed_up_to
            && let Some(range) = self.get(group, partition)
        {
            self.extend(partition, DeferredRange { last: id, ..range });
            return true;
        }
        false
    }

    fn extend(&mut self, partition: Partition, range: DeferredRange) {
        let (changed, ids) = self.changed.entry(partition).or_insert_with(|| (range, Vec::new()));
        *changed = range;
        if range.last <= self.listed_up_to {
            ids.push(range.last);
        }
    }

    pub(crate) fn store(self, group: &mut Group) {
        // The empty ones last: with its last range, the group forgets by which policy it has deferred entries.
        let (others, empty): (Vec<_>, Vec<_>) = self.changed.into_iter().partition(|(_, (it, _))| it.after < it.last);
        for (partition, (range, ids)) in others.into_iter().chain(empty) {
            if !ids.is_empty() {
                group.deferred_ids_to_fill().extend(partition, &ids, self.listed_up_to);
            }
            group.set_deferred_range(partition, range);
        }
    }
}
