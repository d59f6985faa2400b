//! XRANGE, XREVRANGE, XHISTORY and XREAD: entries by id.

use std::ops::ControlFlow;

use minicbor::{Decode, Encode};

use crate::encoding::block::{Block, BlockError, BlockKey, Blocks, EntryRef};
use crate::limits::{HISTORY_SEGMENTS_MAX, PLAN_BLOCKS_MAX};
use crate::state::State;
use crate::stream::entries::{Entries, PlanPart, get, is_dead};
use crate::types::entry::Entry;
use crate::types::entry_id::EntryId;
use crate::types::key_hash::KeyHash;
use crate::types::names::StreamName;
use crate::types::refusal::Refusal;

/// The entries between two ids (XRANGE, XREVRANGE, XHISTORY).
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
    /// Only the entries with this value in the stream's key field. `None`: all entries.
    #[n(5)]
    pub key: Option<KeyHash>,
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
    /// For the history of a key: the key, and a clone of the stream's entries instead of `parts`. Only the index tells the blocks.
    pub(crate) history: Option<Box<(KeyHash, Entries)>>,
}

impl State {
    /// Plans a range, with at most [`PLAN_BLOCKS_MAX`](crate::limits::PLAN_BLOCKS_MAX) blocks. A query with a key must have passed
    /// [`State::check_history`].
    pub fn range(&self, query: &RangeQuery) -> EntryPlan {
        let &RangeQuery { ref stream, start, end, reverse, count, key } = query;
        let entries = self.keyspace.stream(stream).map(|stream| &stream.entries);
        let Some((key, entries)) = key.zip(entries) else { return EntryPlan::of(entries, start, end, reverse, count) };
        EntryPlan { history: Some(Box::new((key, entries.clone()))), ..EntryPlan::of(None, start, end, reverse, count) }
    }

    /// Refuses a query with a key if the stream has no complete index.
    pub fn check_history(&self, query: &RangeQuery) -> Result<(), Refusal> {
        match query.key.and_then(|_| self.keyspace.stream(&query.stream)) {
            Some(stream) => stream.entries.require_key_index(&query.stream).map(drop),
            None => Ok(()),
        }
    }

    /// Plans a read.
    pub fn read(&self, query: &ReadQuery) -> EntryPlan {
        let &ReadQuery { ref stream, after, count } = query;
        // There is nothing after the greatest id: a range whose start is after its end is empty.
        let (start, end) = after.next().map_or((EntryId::MAX, EntryId::MIN), |start| (start, EntryId::MAX));
        self.range(&RangeQuery { stream: stream.clone(), start, end, reverse: false, count, key: None })
    }
}

impl EntryPlan {
    /// See [`RangeQuery`].
    pub(crate) fn of(entries: Option<&Entries>, start: EntryId, end: EntryId, reverse: bool, count: u32) -> EntryPlan {
        let mut plan = EntryPlan { parts: Vec::new(), start, end, reverse, count, truncated: false, history: None };
        let Some(entries) = entries else { return plan };
        // A lower bound of the entries in the plan. The first block can be partly outside the range, so it is not
        // counted; the last one does not matter.
        let mut certain = 0;
        for part in entries.plan(start, end, reverse) {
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
        self.parts.is_empty() && self.history.is_none()
    }

    /// Passes at most `count` entries of the query to `take`, until it returns false. Reads no further block after
    /// that. Returns whether there are more entries in the range.
    pub(crate) fn visit(
        &self,
        blocks: &dyn Blocks,
        take: impl FnMut(EntryRef<'_>) -> bool,
    ) -> Result<bool, BlockError> {
        match self.history.as_deref() {
            Some((key, entries)) => self.visit_history(*key, entries, blocks, take),
            None => self.visit_parts(blocks, take),
        }
    }

    fn visit_parts(&self, blocks: &dyn Blocks, mut take: impl FnMut(EntryRef<'_>) -> bool) -> Result<bool, BlockError> {
        let mut taken = 0;
        for part in &self.parts {
            // Returns false to stop. `key` is that of a stored body.
            let mut visit = |block: &Block, from: usize, key: Option<BlockKey>| {
                let first = block.position(self.start).unwrap_or_else(|next| next);
                let mut positions = first..block.position(self.end).map_or_else(|next| next, |last| last + 1);
                while let Some(position) = if self.reverse { positions.next_back() } else { positions.next() } {
                    let Some(entry) = block.get(position) else { continue };
                    if is_dead(part.dead, from + position) {
                        continue;
                    }
                    key.map_or(Ok(()), |key| entry.check_not_blank(key))?;
                    if taken == self.count || !take(entry) {
                        return Ok(false);
                    }
                    taken += 1;
                }
                Ok::<_, BlockError>(true)
            };
            if let Some(&(segment, next)) = part.segment.as_deref() {
                let all = blocks.segment(segment, next.filter(|_| 1 < self.count))?;
                let from = all.partition_point(|block| block.last_id() < Some(self.start));
                let to = all.partition_point(|block| block.first_id() <= Some(self.end));
                let mut within = all.get(from..to).unwrap_or_default().iter();
                while let Some(block) = if self.reverse { within.next_back() } else { within.next() } {
                    if !visit(block, 0, None)? {
                        return Ok(true);
                    }
                }
            }
            // In descending order, the entries in memory come first, and may be sufficient.
            if self.reverse
                && let Some(held) = &part.held
                && !visit(held, part.held_from, None)?
            {
                return Ok(true);
            }
            if let Some((key, entries)) = part.stored
                && !visit(&*get(blocks, key, entries)?, 0, Some(key))?
            {
                return Ok(true);
            }
            if !self.reverse
                && let Some(held) = &part.held
                && !visit(held, part.held_from, None)?
            {
                return Ok(true);
            }
        }
        Ok(self.truncated)
    }

    /// As [`EntryPlan::visit`], with at most [`PLAN_BLOCKS_MAX`] entries from at most [`HISTORY_SEGMENTS_MAX`] segments.
    fn visit_history(
        &self,
        key: KeyHash,
        entries: &Entries,
        blocks: &dyn Blocks,
        mut take: impl FnMut(EntryRef<'_>) -> bool,
    ) -> Result<bool, BlockError> {
        let count = PLAN_BLOCKS_MAX.min(self.count as usize);
        let (mut ids, mut segments, mut more) = (Vec::new(), Vec::new(), false);
        entries.visit_key(key, (self.start, self.end), self.reverse, blocks, |id| {
            segments.extend(entries.offloaded_at(id).filter(|segment| segments.last() != Some(segment)));
            more = ids.len() == count || HISTORY_SEGMENTS_MAX < segments.len();
            if more {
                return ControlFlow::Break(());
            }
            ids.push(id);
            ControlFlow::Continue(())
        })?;
        for id in ids {
            if EntryPlan::of(Some(entries), id, id, false, 1).visit_parts(blocks, &mut take)? {
                return Ok(true);
            }
        }
        Ok(more)
    }
}
