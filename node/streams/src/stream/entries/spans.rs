//! What the index says about the blocks of a stream, without a read of their bodies.

use std::ops::Bound::{Excluded, Included};

use super::Entries;
use crate::encoding::block::BlockKey;
use crate::types::entry_id::EntryId;
use crate::types::segment::SegmentRef;

/// A block, or an offloaded segment.
#[derive(Debug, Clone, Copy)]
pub(crate) struct BlockSpan {
    /// The first id that was ever in it.
    pub(crate) key: EntryId,
    /// The ids of its first and its last entry.
    pub(crate) first: EntryId,
    pub(crate) last: EntryId,
    pub(crate) entries: u64,
    /// The size of its body, with the deleted entries.
    pub(crate) bytes: u64,
    /// Its body is among the [newest](crate::limits::RECENT_BODIES) of the stream.
    pub(crate) is_recent: bool,
    /// More than half of its entries are deleted, so the next deletion may rewrite it.
    pub(crate) is_mostly_dead: bool,
    /// The body and the number of its entries that are not in memory.
    pub(crate) stored: Option<(BlockKey, u32)>,
    pub(crate) segment: Option<SegmentRef>,
}

impl Entries {
    /// The blocks that end at this id or later, the oldest first.
    pub(crate) fn spans_from(&self, id: EntryId) -> impl Iterator<Item = BlockSpan> {
        self.blocks_from(id).filter(move |(_, block)| id <= block.meta.last_live).map(|(key, block)| BlockSpan {
            key,
            first: block.meta.first_live,
            last: block.meta.last_live,
            entries: block.meta.live(),
            bytes: block.meta.bytes.into(),
            is_recent: self.is_recent(block),
            is_mostly_dead: block.meta.is_mostly_dead_with(0),
            stored: self.stored_from(EntryId::MIN, key, block),
            segment: self.segment_of(key, block),
        })
    }

    /// Returns true if `later` is in the block of `earlier` or in the next one, or is not later at all.
    pub(crate) fn are_close(&self, earlier: EntryId, later: EntryId) -> bool {
        later <= earlier || self.blocks.range((Excluded(earlier), Included(later))).nth(1).is_none()
    }
}
