//! Lets a group with waiting and deferred entries start again before them.
//!
//! A merge puts lost entries before those that wait, and a new field for tenants divides the backlog in another way. So the group forgets its
//! [`Unread`](super::Unread) entries, moves back, and looks ahead again. It must then skip the entries that it has delivered
//! out of order. Behind the backlog of one tenant, those can be millions, each in a range of its own. So the group keeps the deferred
//! ranges instead, which tell from the fields of an entry whether it was read.
//!
//! Each rewind adds such a record. It is dropped when its entries are read, or when a whole look-ahead has not needed it. So a policy that
//! alternates between some fields keeps about one record for each of them.

use std::sync::Arc;

use super::rewind_state::{Rewind, Rewinds, RewoundLag};
use crate::stream::entries::Entries;
use crate::stream::group::Group;
use crate::stream::group::policy::Policy;
use crate::stream::group::queue::Replay;
use crate::types::entry_id::EntryId;
use crate::types::id_ranges::IdRanges;

/// Checking an entry against this many rewinds costs one work unit.
const REWINDS_PER_WORK: u64 = 4;

impl Group {
    pub(crate) fn rewinds(&self) -> &[Rewind] {
        self.head.rewinds.as_ref().map_or(&[], |rewinds| &rewinds.0)
    }

    /// The ids that the group had passed before its rewinds. Their entries are read or were deferred.
    pub(crate) fn passed_before_rewinds(&self) -> impl Iterator<Item = &IdRanges> {
        self.rewinds().iter().map(|rewind| &rewind.passed)
    }

    /// Returns true if the fields of an entry after the position can decide whether the group has read it.
    pub(crate) fn is_rewound(&self) -> bool {
        self.head.rewinds.is_some()
    }

    /// Returns true if a scan must skip an entry, because the group has read it before a rewind.
    #[inline]
    pub(crate) fn has_read_before_rewind(&self, id: EntryId, packed: &[u8]) -> bool {
        self.rewinds().iter().any(|rewind| rewind.has_read(id, packed))
    }

    /// The same for a scan that moves the position. It notes which rewind was needed for the answer.
    #[inline]
    pub(crate) fn skips_after_rewind(&mut self, id: EntryId, packed: &[u8]) -> bool {
        let Some(Rewinds(rewinds)) = &mut self.head.rewinds else { return false };
        let Some((newest, rewind)) = rewinds.iter().enumerate().rfind(|(_, it)| it.has_read(id, packed)) else {
            return false;
        };
        if rewind.is_needed == Some(false)
            && let Some(rewind) = Arc::make_mut(rewinds).get_mut(newest)
        {
            rewind.is_needed = Some(true);
            self.dirty_head = true;
        }
        true
    }

    /// Must be called if the position may have passed entries without [`Group::skips_after_rewind`].
    pub(crate) fn keep_rewinds(&mut self) {
        if let Some(Rewinds(rewinds)) = &mut self.head.rewinds {
            Arc::make_mut(rewinds).iter_mut().for_each(|it| it.is_needed = it.is_needed.and(Some(true)));
            self.dirty_head = true;
        }
    }

    /// The work units that the rewinds add to each entry of a scan. Those of 0.6.0 were few, and cost none.
    pub(crate) fn rewind_work(&self) -> u64 {
        self.rewinds().iter().filter(|rewind| rewind.is_needed.is_some()).count() as u64 / REWINDS_PER_WORK
    }

    /// Returns true if the deferred entries must be divided by new fields. A group that no longer reorders them just delivers them.
    pub(crate) fn must_rewind(&self) -> bool {
        self.has_earlier_partitions() && self.policy().is_some_and(Policy::reorders)
    }

    /// Drops the rewinds that the last look-ahead has passed without needing them, and starts the next one.
    pub(crate) fn rewind_for_policy(&mut self, entries: &Entries) {
        let position = self.last_id();
        if let Some(Rewinds(rewinds)) = &mut self.head.rewinds {
            let rewinds = Arc::make_mut(rewinds);
            rewinds
                .retain(|it| it.is_needed != Some(false) || Some(position) < it.passed.last().min(entries.last_live()));
            rewinds.iter_mut().for_each(|it| it.is_needed = Some(false));
        }
        let ((position, entries_read), unread) = (self.lag_position(), self.unread_count());
        self.restart_look_ahead(entries);
        self.head.rewound_lag = Some(Box::new(RewoundLag { position, entries_read, unread }));
    }

    /// The position after which all entries count in the lag, and the number of entries up to there, if it is known.
    pub(crate) fn lag_position(&self) -> (EntryId, Option<u64>) {
        match &self.head.rewound_lag {
            Some(lag) => (lag.position, lag.entries_read),
            None => (self.last_id(), self.entries_read()),
        }
    }

    /// Must be called when unread entries after the position are passed or deleted. `first` is the smallest id.
    #[inline]
    pub(crate) fn uncount_rewound(&mut self, first: EntryId, entries: u64) {
        if let Some(lag) = &mut self.head.rewound_lag
            && self.head.last_id < first
            && first <= lag.position
        {
            lag.unread = lag.unread.saturating_sub(entries);
            self.dirty_head = true;
        }
    }

    /// Must be called if other entries before [`Group::lag_position`] may have become read or unread.
    pub(crate) fn forget_rewound_lag(&mut self) {
        self.dirty_head |= self.head.rewound_lag.take().is_some();
    }

    /// Rewinds the group, which then looks ahead as a new group does.
    pub(crate) fn restart_look_ahead(&mut self, entries: &Entries) {
        // The group returns to this position when it has looked ahead.
        let last = entries.last_live().unwrap_or_default().clamp(self.unread_after(), self.last_id());
        self.set_position(last, None);
        self.set_reclassify_after(None);
        self.rewind_from(last);
    }

    /// Makes the waiting and the deferred entries new again. That takes time in proportion to the waiting entries and the ranges.
    pub(crate) fn rewind(&mut self) {
        let Some(unread) = self.unread() else { return };
        let ends = unread.deferred().values().map(|range| range.last);
        let last = ends.chain(unread.waiting().last_key_value().map(|(id, _)| *id)).max();
        self.rewind_from(last.unwrap_or_default());
    }

    /// The group reads the stream again from its first unread entry up to the id `last`.
    fn rewind_from(&mut self, last: EntryId) {
        let Some(unread) = self.unread() else { return };
        self.start_again(Rewind {
            passed: IdRanges::from_iter([(unread.after(), last.min(self.last_id()))]),
            deferred_by: self.head.deferred_by.as_deref().or(self.policy()).cloned().unwrap_or_default(),
            deferred: unread.deferred().iter().map(|(key, range)| (*key, range.after, range.last)).collect(),
            is_needed: None,
            has_hashes: false,
        });
    }

    /// Moves the group before its waiting entries, and before the deferred ones that `rewind` describes.
    pub(crate) fn start_again(&mut self, rewind: Rewind) {
        self.set_replays(Some(Replay::Ahead));
        let replayed = self.replayed_ids();
        let waiting = self.unread().into_iter().flat_map(|unread| unread.waiting().keys().copied()).chain(replayed);
        let waiting: IdRanges = waiting.map(|id| (id.prev().unwrap_or_default(), id)).collect();
        self.forget_unread();
        let before = IdRanges::from_iter([(EntryId::MIN, self.last_id())]).difference(&rewind.passed);
        let read: IdRanges = self.head.read_ranges.iter().flat_map(IdRanges::iter).chain(before.iter()).collect();
        Arc::make_mut(&mut self.head.rewinds.get_or_insert_default().0).push(rewind);
        self.reopen_rewinds(&waiting);
        self.set_read_ranges(read.difference(&waiting));
    }

    /// Makes these ids count as unread, whatever the group had read before its rewinds.
    pub(crate) fn reopen_rewinds(&mut self, unread: &IdRanges) {
        if let Some(rewinds) = &mut self.head.rewinds {
            Arc::make_mut(&mut rewinds.0).iter_mut().for_each(|it| it.passed = it.passed.difference(unread));
            self.mark_head();
        }
    }

    /// Must not be called during a scan, which stores the ranges that it defers only at its end.
    #[cold]
    pub(crate) fn forget_finished_rewinds(&mut self) {
        let unread_after = self.unread_after();
        let is_needed = |rewind: &Rewind| rewind.passed.last().is_some_and(|last| unread_after < last);
        if !self.rewinds().iter().all(is_needed) {
            let needed: Vec<_> = self.rewinds().iter().filter(|rewind| is_needed(rewind)).cloned().collect();
            self.head.rewinds = (!needed.is_empty()).then(|| Rewinds(Arc::new(needed)));
            self.mark_head();
        }
    }
}
