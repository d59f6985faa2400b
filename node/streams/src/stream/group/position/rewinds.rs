//! Lets a group with waiting and deferred entries start again before them.
//!
//! A merge puts lost entries before those that wait, and a new field for tenants divides the backlog in another way. So the group forgets its
//! unread entries, moves back, and looks ahead again. It must then skip the entries that it has delivered
//! out of order. Behind the backlog of one tenant, those can be millions, each in a range of its own. So the group keeps the deferred
//! ranges instead, which tell from the fields of an entry whether it was read.
//!
//! Each rewind adds such a record. It is dropped when its entries are read, or when a whole look-ahead has not needed it. So a policy that
//! alternates between some fields keeps about one record for each of them.

use std::sync::Arc;

use super::Position;
use super::rewind_state::{Rewind, Rewinds, RewoundLag};
use crate::types::entry_id::EntryId;
use crate::types::id_ranges::IdRanges;

/// Checking an entry against this many rewinds costs one work unit.
const REWINDS_PER_WORK: u64 = 4;

impl Position {
    pub(crate) fn rewinds(&self) -> &[Rewind] {
        self.rewinds.as_ref().map_or(&[], |rewinds| &rewinds.0)
    }

    /// The ids that the group had passed before its rewinds. Their entries are read or were deferred.
    pub(super) fn passed_before_rewinds(&self) -> impl Iterator<Item = &IdRanges> {
        self.rewinds().iter().map(|rewind| &rewind.passed)
    }

    /// Returns true if the fields of an entry after the position can decide whether the group has read it.
    pub(crate) fn is_rewound(&self) -> bool {
        self.rewinds.is_some()
    }

    /// Returns true if a scan must skip an entry, because the group has read it before a rewind.
    #[inline]
    pub(crate) fn has_read_before_rewind(&self, id: EntryId, packed: &[u8]) -> bool {
        self.rewinds().iter().any(|rewind| rewind.has_read(id, packed))
    }

    /// The same for a scan that moves the position. It notes which rewind was needed for the answer.
    #[inline]
    pub(crate) fn skips_after_rewind(&mut self, id: EntryId, packed: &[u8]) -> bool {
        let Some(Rewinds(rewinds)) = &mut self.rewinds else { return false };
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

    /// Must be called if the position may have passed entries without [`Self::skips_after_rewind`].
    pub(crate) fn keep_rewinds(&mut self) {
        if let Some(Rewinds(rewinds)) = &mut self.rewinds {
            Arc::make_mut(rewinds).iter_mut().for_each(|it| it.is_needed = it.is_needed.and(Some(true)));
            self.dirty_head = true;
        }
    }

    /// The work units that the rewinds add to each entry of a scan. Those of 0.6.0 were few, and cost none.
    pub(crate) fn rewind_work(&self) -> u64 {
        self.rewinds().iter().filter(|rewind| rewind.is_needed.is_some()).count() as u64 / REWINDS_PER_WORK
    }

    /// Drops the rewinds that the last look-ahead has passed without needing them. `last_live` is the last id in the stream.
    pub(in crate::stream::group) fn forget_unneeded_rewinds(&mut self, last_live: Option<EntryId>) {
        if let Some(Rewinds(rewinds)) = &mut self.rewinds {
            let rewinds = Arc::make_mut(rewinds);
            rewinds.retain(|it| it.is_needed != Some(false) || Some(self.last_id) < it.passed.last().min(last_live));
            rewinds.iter_mut().for_each(|it| it.is_needed = Some(false));
            self.dirty_head = true;
        }
    }

    /// Adds a rewind, and returns the ids that the group has read whatever their fields. The caller then sets the position.
    pub(in crate::stream::group) fn add_rewind(&mut self, rewind: Rewind) -> IdRanges {
        let before = IdRanges::from_iter([(EntryId::MIN, self.last_id)]).difference(&rewind.passed);
        Arc::make_mut(&mut self.rewinds.get_or_insert_default().0).push(rewind);
        self.read_ranges.iter().flat_map(IdRanges::iter).chain(before.iter()).collect()
    }

    /// Makes these ids count as unread, whatever the group had read before its rewinds.
    pub(in crate::stream::group) fn reopen_rewinds(&mut self, unread: &IdRanges) {
        if let Some(rewinds) = &mut self.rewinds {
            Arc::make_mut(&mut rewinds.0).iter_mut().for_each(|it| it.passed = it.passed.difference(unread));
            self.dirty_head = true;
        }
    }

    /// Must not be called during a scan, which stores the ranges that it defers only at its end.
    #[cold]
    pub(in crate::stream::group) fn forget_finished_rewinds(&mut self, unread_after: EntryId) {
        let is_needed = |rewind: &Rewind| rewind.passed.last().is_some_and(|last| unread_after < last);
        if !self.rewinds().iter().all(is_needed) {
            let needed: Vec<_> = self.rewinds().iter().filter(|rewind| is_needed(rewind)).cloned().collect();
            self.rewinds = (!needed.is_empty()).then(|| Rewinds(Arc::new(needed)));
            self.dirty_head = true;
        }
    }

    /// The position after which all entries count in the lag, and the number of entries up to there, if it is known.
    pub(crate) fn lag_position(&self) -> (EntryId, Option<u64>) {
        match &self.rewound_lag {
            Some(lag) => (lag.position, lag.entries_read),
            None => (self.last_id, self.entries_read),
        }
    }

    /// The unread entries up to [`Self::lag_position`] that the group has not found again. `None` unless a rewind has left it behind.
    pub(in crate::stream::group) fn rewound_unread(&self) -> Option<u64> {
        self.rewound_lag.as_ref().map(|lag| lag.unread)
    }

    pub(in crate::stream::group) fn set_rewound_lag(&mut self, lag: RewoundLag) {
        self.rewound_lag = Some(Box::new(lag));
        self.dirty_head = true;
    }

    /// Must be called when unread entries after the position are passed or deleted. `first` is the smallest id.
    #[inline]
    pub(crate) fn uncount_rewound(&mut self, first: EntryId, entries: u64) {
        if let Some(lag) = &mut self.rewound_lag
            && self.last_id < first
            && first <= lag.position
        {
            lag.unread = lag.unread.saturating_sub(entries);
            self.dirty_head = true;
        }
    }

    /// Must be called if other entries before [`Self::lag_position`] may have become read or unread.
    pub(in crate::stream::group) fn forget_rewound_lag(&mut self) {
        self.dirty_head |= self.rewound_lag.take().is_some();
    }
}
