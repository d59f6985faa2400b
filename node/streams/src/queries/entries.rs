//! XRANGE, XREVRANGE and XREAD: entries by id.

use minicbor::{Decode, Encode};

use crate::encoding::block::{Block, BlockError, BlockKey, Blocks, EntryRef};
use crate::limits::PLAN_BLOCKS_MAX;
use crate::state::State;
use crate::stream::Stream;
use crate::stream::entries::{PlanPart, get, is_dead};
use crate::types::entry::Entry;
use crate::types::entry_id::EntryId;
use crate::types::names::StreamName;

/// The entries between two ids (XRANGE, XREVRANGE).
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct RangeQuery {
    /// A missing stream is treated as empty.
    #[n(0)]
    pub stream: StreamName,
    /// Inclusive.
    #[n(1)]
    pub start: EntryId,
    /// Inclusive.
    #[n(2)]
    pub end: EntryId,
    /// In descending order.
    #[n(3)]
    pub reverse: bool,
    /// Maximum number of entries. 0: none.
    #[n(4)]
    pub count: u32,
}

/// The entries after an id (XREAD).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReadQuery {
    /// A missing stream is treated as empty.
    pub stream: StreamName,
    /// Exclusive.
    pub after: EntryId,
    /// Maximum number of entries. 0: none.
    pub count: u32,
}

/// The result of an [`EntryPlan`].
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct EntryPage {
    /// The entries, in the requested order.
    pub entries: Vec<Entry>,
    /// There are more entries in the range: continue after the last one.
    pub more: bool,
    /// The next entry exceeds the limit in bytes.
    pub is_full: bool,
}

/// The blocks that contain a range of entries: those in memory, and the keys of the stored ones. Run it after the lock
/// on the state is released.
#[derive(Debug, Clone)]
pub struct EntryPlan {
    pub(crate) parts: Vec<PlanPart>,
    pub(crate) start: EntryId,
    pub(crate) end: EntryId,
    pub(crate) reverse: bool,
    pub(crate) count: u32,
    /// The range contains blocks that are not part of the plan.
    pub(crate) truncated: bool,
}

impl State {
    /// Plans a range, with at most [`PLAN_BLOCKS_MAX`](crate::limits::PLAN_BLOCKS_MAX) blocks.
    pub fn range(&self, query: &RangeQuery) -> EntryPlan {
        let &RangeQuery { ref stream, start, end, reverse, count } = query;
        EntryPlan::of(self.keyspace.stream(stream), start, end, reverse, count)
    }

    /// Plans a read.
    pub fn read(&self, query: &ReadQuery) -> EntryPlan {
        let &ReadQuery { ref stream, after, count } = query;
        // There is nothing after the greatest id: a range whose start is after its end is empty.
        let (start, end) = after.next().map_or((EntryId::MAX, EntryId::MIN), |start| (start, EntryId::MAX));
        self.range(&RangeQuery { stream: stream.clone(), start, end, reverse: false, count })
    }
}

impl EntryPlan {
    /// See [`RangeQuery`].
    pub(crate) fn of(stream: Option<&Stream>, start: EntryId, end: EntryId, reverse: bool, count: u32) -> EntryPlan {
        let mut plan = EntryPlan { parts: Vec::new(), start, end, reverse, count, truncated: false };
        let Some(stream) = stream else { return plan };
        // A lower bound of the entries in the plan. The first block can be partly outside the range, so it is not
        // counted; the last one does not matter.
        let mut certain = 0;
        for part in stream.entries.plan(start, end, reverse) {
            // One entry more than requested, to know whether there are more.
            if certain > u64::from(count) || plan.parts.len() == PLAN_BLOCKS_MAX {
                plan.truncated = true;
                break;
            }
            if !plan.parts.is_empty() {
                certain += part.live;
            }
            plan.parts.push(part);
        }
        plan
    }

    /// Reads the entries: at most `count` of the query and `bytes_max` packed bytes, but at least one if there is any.
    /// [`BlockError::Missing`]: the plan is stale, plan again.
    pub fn run(&self, blocks: &dyn Blocks, bytes_max: usize) -> Result<EntryPage, BlockError> {
        let mut page = EntryPage::default();
        let mut bytes = 0usize;
        page.more = self.visit(blocks, |entry| {
            bytes = bytes.saturating_add(entry.packed_len());
            page.is_full = bytes_max < bytes && !page.entries.is_empty();
            if !page.is_full {
                page.entries.push(entry.to_entry());
            }
            !page.is_full
        })?;
        Ok(page)
    }

    /// The stored blocks of the plan, in the order in which they are read: the arguments for [`Blocks::get`].
    pub fn stored_blocks(&self) -> impl Iterator<Item = (BlockKey, u32)> {
        self.parts.iter().filter_map(|part| part.stored)
    }

    /// Whether no block overlaps with the range.
    pub(crate) fn is_empty(&self) -> bool {
        self.parts.is_empty()
    }

    /// Passes at most `count` entries of the query to `take`, until it returns false. Reads no further block after
    /// that. Returns whether there are more entries in the range.
    pub(crate) fn visit(
        &self,
        blocks: &dyn Blocks,
        mut take: impl FnMut(EntryRef<'_>) -> bool,
    ) -> Result<bool, BlockError> {
        let mut taken = 0;
        for part in &self.parts {
            let mut visit = |block: &Block, from: usize| {
                for n in 0..block.len() {
                    let position = if self.reverse { block.len() - 1 - n } else { n };
                    let Some(entry) = block.get(position) else { continue };
                    let in_range = self.start <= entry.id() && entry.id() <= self.end;
                    if !in_range || is_dead(part.dead, from + position) {
                        continue;
                    }
                    if taken == self.count || !take(entry) {
                        return false;
                    }
                    taken += 1;
                }
                true
            };
            if let Some(&(segment, next)) = part.segment.as_deref() {
                let all = blocks.segment(segment, next.filter(|_| 1 < self.count))?;
                let from = all.partition_point(|block| block.last_id() < Some(self.start));
                let to = all.partition_point(|block| block.first_id() <= Some(self.end));
                let mut within = all.get(from..to).unwrap_or_default().iter();
                while let Some(block) = if self.reverse { within.next_back() } else { within.next() } {
                    if !visit(block, 0) {
                        return Ok(true);
                    }
                }
            }
            // In descending order, the entries in memory come first, and may be sufficient.
            if self.reverse && part.held.as_ref().is_some_and(|held| !visit(held, part.held_from)) {
                return Ok(true);
            }
            if let Some((key, entries)) = part.stored
                && !visit(&*get(blocks, key, entries)?, 0)
            {
                return Ok(true);
            }
            if !self.reverse && part.held.as_ref().is_some_and(|held| !visit(held, part.held_from)) {
                return Ok(true);
            }
        }
        Ok(self.truncated)
    }
}
