//! Deletes the entries that the cleaner of a compacted stream has chosen, and joins the sparse blocks that remain.
//!
//! A block takes memory and two rows, however few entries it has. After a join, any two neighbours have more entries than fit into one
//! block. Only the cleaner joins blocks, so the logs of other streams replay as they always have.

use std::ops::Bound::{Excluded, Unbounded};

use super::index::{IndexedBlock, View};
use super::{BlockSpan, Entries};
use crate::encoding::block::{Block, BlockError, Blocks, EntryRef};
use crate::limits::{BLOCK_BYTES, BLOCK_ENTRIES};
use crate::stream::trim::Verdict;
use crate::types::entry_id::EntryId;

/// Entries of one block that are going to be deleted.
pub(crate) struct Chosen {
    /// The key of the block.
    first: EntryId,
    body: View,
    /// Bit n is the n-th entry of the body.
    marks: u128,
    last_id: EntryId,
}

impl Entries {
    /// Lets `judge` choose among the entries of a block. Returns `None` if it chooses none.
    pub(crate) fn choose(
        &self,
        span: BlockSpan,
        blocks: &dyn Blocks,
        mut judge: impl FnMut(EntryRef<'_>) -> Result<Verdict, BlockError>,
    ) -> Result<Option<Chosen>, BlockError> {
        let Some(block) = self.blocks.get(span.key) else { return Ok(None) };
        let body = self.view(span.key, block, blocks)?;
        let (mut marks, mut last_id) = (0u128, None);
        for (position, entry) in body.live(block.meta.dead) {
            match judge(entry)? {
                Verdict::Remove => {
                    marks |= 1 << position;
                    last_id = Some(entry.id());
                }
                Verdict::PassOver => {}
                Verdict::Stop => break,
            }
        }
        Ok(last_id.map(|last_id| Chosen { first: span.key, body, marks, last_id }))
    }

    /// The stream must not have changed since they were chosen.
    pub(crate) fn delete_chosen(&mut self, chosen: Chosen, blocks: &dyn Blocks) -> Result<(), BlockError> {
        let Chosen { first, body, marks, last_id } = chosen;
        self.mark_without_rewrite(first, &body, marks);
        self.counters.max_deleted_id = self.counters.max_deleted_id.max(last_id);
        // If the block is gone, the one before it has a new neighbour.
        let previous = self.blocks.range(..first).next_back().map(|(previous, _)| previous);
        if let Some(previous) = previous {
            self.join_with_next(previous, blocks)?;
        }
        if let Some((holder, _)) = self.blocks.containing(first) {
            self.join_with_next(holder, blocks)?;
        }
        // Up to a quarter may stay, so that a few updates of a large table do not rewrite all of it.
        if self.blocks.get(first).is_some_and(|block| u64::from(block.meta.bytes) <= 4 * block.meta.deleted_bytes()) {
            self.rewrite(first, &body);
        }
        Ok(())
    }

    /// Moves the entries of the next block into the one with this key, if they fit and that block is not open.
    fn join_with_next(&mut self, first: EntryId, blocks: &dyn Blocks) -> Result<(), BlockError> {
        let following = self.blocks.range((Excluded(first), Unbounded)).next();
        let (Some(block), Some((next_first, next))) = (self.blocks.get(first), following) else { return Ok(()) };
        if self.open_at(next_first).is_some() || !fit_into_one(block, next) {
            return Ok(());
        }
        let (body, next_body) = (self.view(first, block, blocks)?, self.view(next_first, next, blocks)?);
        let entries = body.live(block.meta.dead).chain(next_body.live(next.meta.dead));
        let joined = Block::from_entries(entries.map(|(_, entry)| entry));
        let (counters, moved_bytes) = (self.counters, u64::from(next.meta.live_bytes));
        self.drop_block(next_first);
        self.counters = counters;
        self.copied_bytes += moved_bytes;
        self.replace_body(first, joined);
        self.dirty_blocks.insert(first);
        self.check_invariants();
        Ok(())
    }
}

fn fit_into_one(block: &IndexedBlock, next: &IndexedBlock) -> bool {
    let bytes = u64::from(block.meta.live_bytes) + u64::from(next.meta.live_bytes);
    block.meta.live() + next.meta.live() <= BLOCK_ENTRIES as u64 && bytes <= BLOCK_BYTES as u64
}
