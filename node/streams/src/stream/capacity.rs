//! Whether a stream is full.

use super::Stream;
use super::counters::Counters;
use super::group::Group;
use super::unfinished_index::UnfinishedIndex;
use crate::encoding::block::{BlockError, Blocks};
use crate::limits::{ENTRIES_ADDED_MAX, FEW_GROUPS};
use crate::types::capacity::CapacityLimit;
use crate::types::entry_id::EntryId;

/// The ranges that a group skips after a merge count as finished up to this number, because an append may read two blocks for each.
const SKIPPED_RANGES_MAX: usize = 4;

impl Stream {
    /// The entries that a group has not acknowledged. `count_after` counts those after an id, if the counters cannot. It
    /// counts a divided segment as a whole, and any divided block if it `is_estimate`. The result is then too high, but never too low.
    pub(crate) fn unfinished_of<E>(
        &self,
        group: &Group,
        is_estimate: bool,
        count_after: impl Fn(EntryId) -> Result<u64, E>,
    ) -> Result<u64, E> {
        let counters = self.entries.counters();
        let (position, entries_read) = group.position().lag_position();
        // Clients can set the counters, and a wrong number must not keep the stream full.
        let mut new = match self.entries.last_live().is_some_and(|last| position < last) {
            true => counters.lag(entries_read, position).map_or_else(|| count_after(position), Ok)?,
            false => 0,
        };
        for (after, last) in group.position().ranges_to_skip().take(SKIPPED_RANGES_MAX) {
            let after = self.entries.round_up(after, is_estimate);
            new = new.saturating_sub(count_after(after)?.saturating_sub(count_after(last)?));
        }
        Ok(new.saturating_add(group.unread_count()).min(counters.length) + group.pending().len())
    }

    /// The limit of its capacity that the stream has reached, with its value.
    #[inline]
    pub(crate) fn full(&self, blocks: &dyn Blocks) -> Result<Option<(CapacityLimit, u64)>, BlockError> {
        if self.has_capacity() && !crate::mutant!(FullStreamAccepts) {
            self.compare_with_capacity(blocks)
        } else {
            Ok(None)
        }
    }

    fn compare_with_capacity(&self, blocks: &dyn Blocks) -> Result<Option<(CapacityLimit, u64)>, BlockError> {
        let (capacity, &Counters { length, bytes, .. }) = (self.extensions().capacity, self.entries.counters());
        let Some(max) = capacity.max_unfinished else { return Ok(capacity.reached(length, bytes, 0)) };
        let is_full = self.has_full_group(max, |group| {
            Ok(max <= length + group.pending().len()
                && max <= self.unfinished_of(group, false, |id| self.entries.count_after(id, blocks))?)
        })?;
        Ok(capacity.reached(length, bytes, if is_full { max } else { 0 }))
    }

    /// Updates the [index](super::unfinished_index) before an append.
    #[inline]
    pub(crate) fn index_unfinished(&mut self) {
        if self.has_extensions() && FEW_GROUPS < self.groups.len() {
            self.update_unfinished();
        }
    }

    /// Returns true if the next append must update that index for many groups.
    pub(crate) fn has_stale_unfinished(&self) -> bool {
        let index = self.tracking.as_ref().and_then(|tracking| tracking.unfinished.as_ref());
        FEW_GROUPS < self.groups.len()
            && self.extensions().capacity.max_unfinished.is_some()
            && index.is_none_or(|index| index.changed.iter().nth(FEW_GROUPS).is_some())
    }

    fn update_unfinished(&mut self) {
        let Some(max) = self.extensions().capacity.max_unfinished else { return self.forget_unfinished() };
        let index = self.tracking.get_or_insert_default().unfinished.get_or_insert_with(|| {
            let mut index = UnfinishedIndex::default();
            self.groups.keys().for_each(|name| index.note_change(name));
            index
        });
        while let Some(name) = index.changed.pop_first() {
            index.update(&name, self.groups.get(&name).map(|group| &**group), &self.entries, max);
        }
    }

    /// Must be called after any change but an append that can raise a lag: of the stream's counters, or of its segments.
    pub(crate) fn forget_unfinished(&mut self) {
        self.tracking.iter_mut().for_each(|tracking| tracking.unfinished = None);
    }

    /// Returns true if `is_full` does so for a group. It omits those that certainly have fewer than `max` unfinished entries.
    fn has_full_group<E>(&self, max: u64, mut is_full: impl FnMut(&Group) -> Result<bool, E>) -> Result<bool, E> {
        let index = self.tracking.as_ref().and_then(|tracking| tracking.unfinished.as_ref());
        let ends = |group: &std::sync::Arc<Group>| Some(is_full(group)).filter(|it| !matches!(it, Ok(false)));
        // At its maximum, the counter no longer counts the appends.
        let found = match index {
            Some(index) if self.entries.counters().entries_added < ENTRIES_ADDED_MAX => {
                let names = index.reaching(&self.entries, max).chain(index.changed.iter());
                names.filter_map(|name| self.groups.get(name)).find_map(ends)
            }
            _ => self.groups.values().find_map(ends),
        };
        found.unwrap_or(Ok(false))
    }
}
