//! Trims with ACKED before the rules of 0.6.0.
//!
//! One trim skips a limited number of entries that groups refer to. The stream remembers where it has stopped, and the next one
//! continues there.

use crate::encoding::block::{BlockError, Blocks};
use crate::limits::BLOCK_ENTRIES;
use crate::stream::Stream;
use crate::stream::trim::{Bound, Verdict};
use crate::types::entry_id::EntryId;
use crate::types::rules::Rules;

impl Stream {
    fn set_trim_after(&mut self, after: Option<EntryId>) {
        self.change_extensions(|extensions| extensions.trim_after = after);
    }

    /// Calls `trim` for the oldest entries, then from where the last trim has stopped, and then from the start again. It gets what is
    /// left of `limit` and of `passes`.
    pub(super) fn continue_acked_trim(
        &mut self,
        limit: Option<u64>,
        passes: &mut u64,
        mut trim: impl FnMut(&mut Stream, Option<u64>, &mut u64) -> Result<u64, BlockError>,
    ) -> Result<u64, BlockError> {
        let Some(stopped) = self.extensions().trim_after else { return trim(self, limit, passes) };
        self.set_trim_after(None);
        let mut removed = trim(self, limit, &mut 0)?;
        self.set_trim_after(Some(stopped));
        for after in [Some(stopped), None] {
            let left = limit.map(|limit| limit.saturating_sub(removed));
            if left == Some(0) || *passes == 0 {
                break;
            }
            self.set_trim_after(after);
            removed += trim(self, left, passes)?;
        }
        Ok(removed)
    }

    /// See [`Stream::trim_to`].
    pub(super) fn trim_acked(
        &mut self,
        bound: Bound,
        limit: Option<u64>,
        passes: &mut u64,
        rules: Rules,
        blocks: &dyn Blocks,
    ) -> Result<u64, BlockError> {
        let Some(end) = self.referenced_after() else { return self.entries.trim(bound, limit, blocks) };
        let read_by_all = self.smallest_position().filter(|_| !crate::mutant!(AckedTrimRemovesUnread)).unwrap_or(end);
        let length = self.entries.counters().length;
        let remembers = 0 < *passes && Rules::V0_5 <= rules;
        let mut after = self.extensions().trim_after.unwrap_or_default();
        loop {
            let left =
                |stream: &Stream| limit.map(|limit| limit.saturating_sub(length - stream.entries.counters().length));
            let (groups, limit) = (&self.groups, left(self));
            let trimmed = self.entries.trim_where((after, EntryId::MAX), bound, limit, blocks, |entry| {
                let id = entry.id();
                if end < id {
                    return Verdict::Stop;
                }
                let is_read =
                    id <= read_by_all || groups.values().all(|group| group.has_read_packed(id, entry.packed()));
                if is_read && groups.values().all(|group| group.pending().get(id).is_none()) {
                    return Verdict::Remove;
                }
                (after, *passes) = (id, passes.saturating_sub(1));
                if *passes > 0 { Verdict::PassOver } else { Verdict::Stop }
            });
            let segment = match trimmed {
                Err(BlockError::Offloaded(segment)) if Rules::V0_5 <= rules => segment,
                trimmed => break trimmed.map(drop)?,
            };
            // The range of an offloaded segment must tell whether a group refers to it.
            let last = self.entries.record_of(segment).map_or(EntryId::MAX, |record| record.last);
            if self.groups.values().any(|group| group.position().last_id() < last) || end < last {
                return trimmed;
            }
            if self.may_be_unread(segment.first, last) || self.has_pending(segment.first, last) {
                *passes = passes.saturating_sub(BLOCK_ENTRIES as u64);
            } else if !self.entries.trim_segment(segment.first, bound, left(self)) {
                return trimmed;
            }
            after = last;
            if *passes == 0 {
                break;
            }
        }
        if remembers && *passes == 0 {
            self.set_trim_after(Some(after));
        }
        Ok(length - self.entries.counters().length)
    }
}
