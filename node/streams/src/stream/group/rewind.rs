//! Lets a group with waiting and deferred entries start again before them.
//!
//! A merge puts lost entries before those that wait, and a new field for tenants divides the backlog in another way. So the group forgets its
//! [`Unread`](super::unread::Unread) entries, moves back, and looks ahead again. It must then skip the entries that it has delivered
//! out of order. Behind the backlog of one tenant, those can be millions, each in a range of its own. So the group keeps the deferred
//! ranges instead, which tell from the fields of an entry whether it was read.

use std::sync::Arc;

use super::Group;
use super::rewind_state::{Rewind, Rewinds};
use crate::limits::REWINDS_MAX;
use crate::stream::entries::Entries;
use crate::types::entry_id::EntryId;
use crate::types::id_ranges::IdRanges;

impl Group {
    fn rewinds(&self) -> &[Rewind] {
        self.head.rewinds.as_ref().map_or(&[], |rewinds| &rewinds.0)
    }

    /// The ids that the group had passed before its rewinds. Their entries are read or were deferred.
    pub(super) fn passed_before_rewinds(&self) -> impl Iterator<Item = &IdRanges> {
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

    /// Makes the waiting and the deferred entries new again. That takes time in proportion to the waiting entries and the ranges.
    pub(crate) fn rewind(&mut self) {
        let Some(unread) = self.unread() else { return };
        let ends = unread.deferred().values().map(|range| range.last);
        let last = ends.chain(unread.waiting().last_key_value().map(|(id, _)| *id)).max();
        self.rewind_from(last.unwrap_or_default());
    }

    /// Rewinds a group with tenants or priorities if its deferred entries are divided by other fields than its policy has, or if it lacks
    /// their ids. It then looks ahead as a new group does.
    pub(crate) fn restart_look_ahead(&mut self, entries: &Entries) {
        if self.has_deferred()
            && (self.has_earlier_partitions() || !self.lists_deferred())
            && self.rewinds().len() < REWINDS_MAX
            // The group could deliver nothing while the object store is down, and would know its lag only after loading all segments.
            && entries.segments().is_none_or(|segments| segments.entries == 0)
        {
            // The group returns to this position when it has looked ahead.
            let last = entries.last_live().unwrap_or_default().clamp(self.unread_after(), self.last_id());
            self.set_position(last, None);
            self.set_reclassify_after(None);
            self.rewind_from(last);
        }
    }

    /// The group reads the stream again from its first unread entry up to the id `last`.
    fn rewind_from(&mut self, last: EntryId) {
        let Some(unread) = self.unread() else { return };
        let waiting: IdRanges = unread.waiting().keys().map(|id| (id.prev().unwrap_or_default(), *id)).collect();
        let deferred: Vec<_> = unread.deferred().iter().map(|(key, range)| (*key, range.after, range.last)).collect();
        let span = IdRanges::from_iter([(unread.after(), last.min(self.last_id()))]);
        let deferred_by = self.head.deferred_by.as_deref().or(self.policy()).cloned().unwrap_or_default();

        self.forget_unread();
        let before = IdRanges::from_iter([(EntryId::MIN, self.last_id())]).difference(&span);
        let read: IdRanges = self.head.read_ranges.iter().flat_map(IdRanges::iter).chain(before.iter()).collect();
        Arc::make_mut(&mut self.head.rewinds.get_or_insert_default().0).push(Rewind {
            passed: span,
            deferred_by,
            deferred,
        });
        self.reopen_rewinds(&waiting);
        self.set_read_ranges(read.difference(&waiting));
    }

    /// Makes these ids count as unread, whatever the group had read before its rewinds.
    pub(super) fn reopen_rewinds(&mut self, unread: &IdRanges) {
        if let Some(rewinds) = &mut self.head.rewinds {
            Arc::make_mut(&mut rewinds.0).iter_mut().for_each(|it| it.passed = it.passed.difference(unread));
            self.mark_head();
        }
    }

    /// Must not be called during a scan, which stores the ranges that it defers only at its end.
    #[cold]
    pub(super) fn forget_finished_rewinds(&mut self) {
        let unread_after = self.unread_after();
        let is_needed = |rewind: &Rewind| rewind.passed.last().is_some_and(|last| unread_after < last);
        if !self.rewinds().iter().all(is_needed) {
            let needed: Vec<_> = self.rewinds().iter().filter(|rewind| is_needed(rewind)).cloned().collect();
            self.head.rewinds = (!needed.is_empty()).then(|| Rewinds(Arc::new(needed)));
            self.mark_head();
        }
    }
}
