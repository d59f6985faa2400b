//! Trims with ACKED from the rules of 0.6.0 on. They examine only the [finished](super::finished) ranges.

use super::Stream;
use super::entries::BlockSpan;
use super::trim::{Bound, Verdict};
use crate::encoding::block::{BlockError, Blocks};
use crate::encoding::outline::{FieldNames, OutlinedEntry};
use crate::limits::{BLOCK_ENTRIES, RETENTION_BYTES_PER_SKIP, SCAN_BYTES_PER_WORK};
use crate::types::entry_id::EntryId;

/// The blocks that are loaded ahead of a trim. One run of a retention reads about as many.
const READ_AHEAD_BLOCKS: usize = 600;
/// See [`Stream::add_read_segments`].
const READ_SEGMENTS_MAX: usize = 32;

/// What counts against the entries that a trim may skip.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Charge<'a> {
    /// A client's trim deletes all that it can, as in Redis.
    Kept,
    /// A retention continues in the next command. With the names of the fields that the groups examine, it trims by outlines.
    Read(Option<&'a FieldNames>),
}

/// What a trim has done with one block.
struct Step {
    /// It has examined the finished ids up to this one.
    examined: Option<EntryId>,
    /// In skipped entries.
    cost: u64,
    /// The bound holds, or the limit is reached.
    is_last: bool,
}

impl Step {
    fn up_to(id: EntryId, cost: u64) -> Step {
        Step { examined: Some(id), cost, is_last: false }
    }
}

impl Stream {
    /// See [`Stream::trim_to`].
    pub(super) fn trim_finished(
        &mut self,
        (bound, limit): (Bound, Option<u64>),
        passes: &mut u64,
        charge: Charge<'_>,
        blocks: &dyn Blocks,
    ) -> Result<u64, BlockError> {
        let Some(end) = self.referenced_after() else { return self.entries.trim(bound, limit, blocks) };
        self.count_open_group();
        self.track_finished();
        // A group may be ahead of the stream, and has then finished entries that do not exist yet.
        let end = end.min(self.entries.counters().last_id);
        let read_by_all = self.smallest_position().filter(|_| !crate::mutant!(AckedTrimRemovesUnread)).unwrap_or(end);
        let length = self.entries.counters().length;
        self.add_read_segments(read_by_all);
        while let Some((first, last)) = self.finished().and_then(|it| it.first()).filter(|(first, _)| *first <= end) {
            let (last, counters) = (last.min(end), self.entries.counters());
            let limit = limit.map(|limit| limit.saturating_sub(length - counters.length));
            let block = self.entries.spans_from(first).next().filter(|block| block.first <= last);
            let step = match block {
                None => Step::up_to(last, u64::from(charge != Charge::Kept)),
                Some(block)
                    if limit == Some(0) || bound.holds(counters.length, counters.bytes, block.first.max(first)) =>
                {
                    Step { examined: block.first.prev(), cost: 0, is_last: true }
                }
                Some(block) => {
                    self.trim_block(block, (first, last), (bound, limit), (read_by_all, end), charge, blocks)?
                }
            };
            if let Some((id, finished)) = step.examined.zip(self.finished_mut()) {
                finished.remove_up_to(id);
            }
            *passes = passes.saturating_sub(step.cost);
            if step.is_last || 0 < step.cost && *passes == 0 {
                break;
            }
        }
        // For the timer of the next run.
        self.add_read_segments(read_by_all);
        Ok(length - self.entries.counters().length)
    }

    /// Adds the first offloaded segments that all groups have read. A trim may have passed over one because a deferred range lay across
    /// it, and no command need have finished any of its entries since.
    fn add_read_segments(&mut self, read_by_all: EntryId) {
        let Some(segments) = self.entries.segments() else { return };
        let read = segments.iter().take(READ_SEGMENTS_MAX).take_while(|(_, segment)| segment.last <= read_by_all);
        let offloaded = read.filter(|(_, segment)| segment.loaded_ms.is_none());
        for (first, last) in offloaded.map(|(first, segment)| (first, segment.last)).collect::<Vec<_>>() {
            self.add_finished(first, last);
        }
    }

    /// Trims the entries of a block from `first` to `last`. All groups have read up to `read_by_all`, and one refers to all after `end`.
    fn trim_block(
        &mut self,
        block: BlockSpan,
        (first, last): (EntryId, EntryId),
        (bound, limit): (Bound, Option<u64>),
        (read_by_all, end): (EntryId, EntryId),
        charge: Charge<'_>,
        blocks: &dyn Blocks,
    ) -> Result<Step, BlockError> {
        let has_pending = self.has_pending(block.first, block.last);
        if let Some(segment) = block.segment {
            // Its range must tell whether a group refers to it. When it is loaded, its entries are examined again.
            let is_passed =
                block.last <= end && self.groups.values().all(|group| block.last <= group.position().last_id());
            let must_stay = has_pending || !self.entries.may_delete_unread(block.key);
            if is_passed && (must_stay || self.may_be_unread(block.first, block.last)) {
                return Ok(Step::up_to(block.last, BLOCK_ENTRIES as u64));
            }
            return match is_passed && self.entries.trim_segment(block.key, bound, limit) {
                true => Ok(Step::up_to(block.last, 0)),
                false => Err(BlockError::Offloaded(segment)),
            };
        }
        if block.last <= read_by_all && !has_pending && self.entries.trim_segment(block.key, bound, limit) {
            return Ok(Step::up_to(block.last, 0));
        }
        let last = last.min(block.last);
        // The index has the ids of large entries.
        if block.entries <= 2 && self.is_pending(block.first) && self.is_pending(block.last) {
            return Ok(Step::up_to(last, block.entries));
        }
        let (groups, mut reached, mut kept) = (&self.groups, None, 0);
        let after = first.prev().unwrap_or_default();
        let judge = |entry: OutlinedEntry<'_>| {
            let id = entry.id();
            reached = Some(id.min(last));
            if last < id {
                return Verdict::Stop;
            }
            let is_read = id <= read_by_all || groups.values().all(|group| group.has_read_packed(id, entry.packed()));
            if is_read && !(has_pending && groups.values().any(|group| group.pending().get(id).is_some())) {
                return Verdict::Remove;
            }
            kept += 1 + entry.packed_len() as u64 / SCAN_BYTES_PER_WORK;
            Verdict::PassOver
        };
        let removed = match charge {
            Charge::Read(Some(names)) => {
                self.entries.trim_scattered((block.key, after), (bound, limit), names, blocks, judge)?
            }
            _ => self.entries.trim_where((after, last), bound, limit, blocks, judge)?,
        };
        let cost = match charge {
            Charge::Read(_) => kept.max(1 + block.bytes / RETENTION_BYTES_PER_SKIP),
            Charge::Kept if removed == 0 => kept.max(1 + block.bytes / SCAN_BYTES_PER_WORK),
            Charge::Kept => kept,
        };
        let is_last = reached < Some(last);
        let examined = match bound {
            Bound::MinId(min_id) if is_last && limit != Some(removed) => min_id.prev().map(|id| id.min(last)),
            _ => reached,
        };
        Ok(Step { examined, cost, is_last })
    }

    /// The blocks that the next trim with ACKED probably examines. `None` if the stream does not track finished entries.
    pub(crate) fn blocks_of_finished(&self, bounds: impl Iterator<Item = Bound>) -> Option<Vec<BlockSpan>> {
        let finished = self.finished()?;
        let (read_by_all, counters) = (self.smallest_position()?, self.entries.counters());
        let end_of = |bound| match bound {
            Bound::MinId(min_id) => min_id.prev(),
            _ => (!bound.holds(counters.length, counters.bytes, counters.first_id)).then_some(EntryId::MAX),
        };
        let end = bounds.filter_map(end_of).max().min(self.referenced_after()).unwrap_or_default();
        let ranges = finished.iter().take_while(|(first, _)| *first <= end).take(READ_AHEAD_BLOCKS);
        let of_range = |(first, last): (EntryId, EntryId)| {
            self.entries.spans_from(first).take_while(move |block| block.first <= last.min(end))
        };
        let is_read = |block: &BlockSpan| read_by_all < block.last || self.has_pending(block.first, block.last);
        Some(ranges.flat_map(of_range).take(READ_AHEAD_BLOCKS).filter(is_read).collect())
    }
}
