//! Where a stream may have entries to which no group refers.
//!
//! A trim with ACKED must find the few acknowledged entries in a large backlog without reading that backlog. So each command that ends a
//! reference, such as XACK, adds the id to a set of ranges, and the trim examines and removes those ranges. They may include any other
//! entries, so close ranges are joined, and there is at most about one for every second block.

use super::Stream;
use super::finished_ranges::{Finished, FinishedRange};
use super::group::Group;
use super::references::References;
use crate::types::entry_id::EntryId;
use crate::types::names::GroupName;

impl Stream {
    /// `None` until the first trim with ACKED from the rules of 0.6.0 on, so that other streams pay nothing.
    pub(super) fn finished(&self) -> Option<&Finished> {
        self.tracking.as_ref()?.finished.as_ref()
    }

    pub(super) fn finished_mut(&mut self) -> Option<&mut Finished> {
        self.tracking.as_mut()?.finished.as_mut()
    }

    /// Begins to track finished entries. The next trims examine everything that a group has passed before.
    pub(crate) fn track_finished(&mut self) {
        if self.finished().is_none() {
            self.tracking.get_or_insert_default().finished = Some(Finished::default());
            self.dirty_head = true;
            self.add_all_passed();
        }
    }

    /// Must precede a group read from the rules of 0.6.0 on, so that the retention never examines what that read only looks at. The read
    /// of a missing group is refused, so it must change nothing.
    #[inline]
    pub(crate) fn prepare_acked_retention(&mut self, group: &GroupName) {
        if self.references_of_retention() == References::Acked
            && self.finished().is_none()
            && self.groups.contains_key(group)
        {
            self.track_finished();
        }
    }

    /// Makes the next trims examine all entries that a group has passed. It is for rare changes, and visits each group.
    pub(crate) fn add_all_passed(&mut self) {
        if self.finished().is_some()
            && let Some(last) = self.groups.values().map(|group| group.position().last_passed()).max()
        {
            self.add_finished(EntryId::MIN, last);
        }
    }

    /// Makes the next trims examine the ids from `first` to `last`.
    pub(crate) fn add_finished(&mut self, first: EntryId, last: EntryId) {
        if let Some(finished) = self.tracking.as_mut().and_then(|tracking| tracking.finished.as_mut())
            && first <= last
            && !last.is_zero()
        {
            finished.add(&self.entries, first, last);
        }
    }

    /// Adds the ranges that a group has noted during a command.
    pub(super) fn add_noted(&mut self, mut ranges: Vec<(EntryId, EntryId)>) {
        ranges.sort_unstable();
        ranges.dedup_by(|later, earlier| {
            let is_close = self.entries.are_close(earlier.1, later.0);
            if is_close {
                earlier.1 = earlier.1.max(later.1);
            }
            is_close
        });
        ranges.into_iter().for_each(|(first, last)| self.add_finished(first, last));
    }

    /// Must be called before a group is added. That group may start after entries that exist, or that come later.
    pub(super) fn note_new_group(&mut self, group: &Group) {
        let first = if self.groups.is_empty() { Some(EntryId::MIN) } else { self.entries.counters().last_id.next() };
        first.into_iter().for_each(|first| self.add_finished(first, group.position().last_passed()));
    }

    /// Must be called after a group was deleted.
    pub(super) fn note_deleted_group(&mut self, group: &Group) {
        if self.finished().is_some() {
            let pending = group.pending().iter_from(EntryId::MIN).next().map(|pending| pending.id);
            let first = pending.into_iter().fold(group.unread_after(), EntryId::min);
            self.add_finished(first, self.entries.counters().last_id);
        }
    }

    /// Adds a range from its row. Returns false if the head of the stream says that it has none.
    pub(crate) fn restore_finished(&mut self, first: EntryId, range: FinishedRange) -> bool {
        self.finished_mut().map(|finished| finished.restore(first, range)).is_some()
    }
}
