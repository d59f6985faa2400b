//! Whether a stream is full.

use super::Stream;
use super::counters::Counters;
use super::group::Group;
use crate::encoding::block::{BlockError, Blocks};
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
        // Clients can set the counters, and a wrong number must not keep the stream full.
        let mut new = match self.entries.last_live().is_some_and(|last| group.last_id() < last) {
            true => {
                counters.lag(group.entries_read(), group.last_id()).map_or_else(|| count_after(group.last_id()), Ok)?
            }
            false => 0,
        };
        for (after, last) in group.ranges_to_skip().take(SKIPPED_RANGES_MAX) {
            let after = self.entries.round_up(after, is_estimate);
            new = new.saturating_sub(count_after(after)?.saturating_sub(count_after(last)?));
        }
        Ok(new.saturating_add(group.unread_count()).min(counters.length) + group.pending().len())
    }

    /// The limit of its capacity that the stream has reached, with its value.
    #[inline]
    pub(crate) fn full(&self, blocks: &dyn Blocks) -> Result<Option<(CapacityLimit, u64)>, BlockError> {
        if self.has_extensions() && !crate::mutant!(FullStreamAccepts) {
            self.compare_with_capacity(blocks)
        } else {
            Ok(None)
        }
    }

    fn compare_with_capacity(&self, blocks: &dyn Blocks) -> Result<Option<(CapacityLimit, u64)>, BlockError> {
        let (capacity, &Counters { length, bytes, .. }) = (self.extensions().capacity, self.entries.counters());
        let mut most = 0;
        if let Some(max) = capacity.max_unfinished {
            for group in self.groups.values().filter(|group| max <= length + group.pending().len()) {
                most = most.max(self.unfinished_of(group, false, |id| self.entries.count_after(id, blocks))?);
            }
        }
        Ok(capacity.reached(length, bytes, most))
    }
}
