//! The segments of a stream.
//!
//! In the index, an offloaded segment takes the place of its blocks as one large block without a body. So lengths, ranges and the
//! trims of whole blocks need no further case, and every read of its entries ends with [`BlockError::Offloaded`].
//!
//! A command that needs those entries has the segment *loaded*: its blocks return to the index, and its record stays. If they are
//! not changed, they are later *evicted* without another upload. Any change of them removes the record.

use std::ops::Bound::{Excluded, Unbounded};

use minicbor::{Decode, Encode};

use super::Entries;
use super::index::{BlockMeta, IndexedBlock};
use super::segment_records::{Segment, Segments};
use crate::encoding::block::{Block, BlockError};
use crate::encoding::codec::DecodeError;
use crate::types::entry_id::EntryId;
use crate::types::segment::{LocalLimits, SegmentId, SegmentRef};

/// Consecutive blocks as they were when a segment was made of them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct BlockRange {
    /// The ids of the first and the last entry.
    #[n(0)]
    pub(crate) first: EntryId,
    #[n(1)]
    pub(crate) last: EntryId,
    /// Shows whether entries were deleted since.
    #[n(2)]
    pub(crate) entries: u64,
    /// The greatest number of a body at that time. Shows whether ids were used again.
    #[n(3)]
    pub(crate) version: u64,
}

/// A sealed block or an offloaded segment.
pub(crate) struct Extent {
    pub(crate) range: BlockRange,
    /// 0 for an offloaded segment.
    pub(crate) local_bytes: u64,
    /// It belongs to a segment, which may be loaded.
    pub(crate) has_record: bool,
}

impl Entries {
    pub(crate) fn segments(&self) -> Option<&Segments> {
        self.segments.as_deref()
    }

    /// The bytes of the entries that are not only in the object store.
    pub(crate) fn local_bytes(&self) -> u64 {
        self.counters.bytes - self.segments().map_or(0, |segments| segments.bytes)
    }

    pub(crate) fn set_local_limits(&mut self, limits: LocalLimits) {
        self.segments.get_or_insert_default().limits = limits;
    }

    /// The record of a segment, unless the stream no longer has it.
    pub(crate) fn record_of(&self, segment: SegmentRef) -> Option<Segment> {
        self.segments()?.records.items().get(&segment.first).copied().filter(|record| record.id == segment.id)
    }

    /// The segment for which a block of the index stands; `None` for an ordinary block.
    #[inline]
    pub(super) fn segment_of(&self, first: EntryId, block: &IndexedBlock) -> Option<SegmentRef> {
        let id = self.segments().filter(|_| block.is_segment)?.records.items().get(&first)?.id;
        Some(SegmentRef { stream: self.stream, first, id })
    }

    /// The offloaded segment whose range has an id.
    #[inline]
    pub(crate) fn offloaded_at(&self, id: EntryId) -> Option<SegmentRef> {
        let (first, record) = self.segments()?.containing(id).filter(|(_, record)| record.loaded_ms.is_none())?;
        Some(SegmentRef { stream: self.stream, first, id: record.id })
    }

    #[inline]
    pub(super) fn require_local(&self, first: EntryId, block: &IndexedBlock) -> Result<(), BlockError> {
        self.segment_of(first, block).map_or(Ok(()), |segment| Err(BlockError::Offloaded(segment)))
    }

    /// The segment after the one that begins at `first`, or with `reverse` before it, unless that is loaded.
    pub(crate) fn next_segment(&self, first: EntryId, reverse: bool) -> Option<SegmentId> {
        let records = self.segments()?.records.items();
        let next = if reverse {
            records.range(..first).next_back()
        } else {
            records.range((Excluded(first), Unbounded)).next()
        };
        next.filter(|(_, segment)| segment.loaded_ms.is_none()).map(|(_, segment)| segment.id)
    }

    /// The sealed blocks, the oldest first. Of several offloaded segments in a row, it visits at least the first one, and usually no other.
    pub(crate) fn extents(&self) -> impl Iterator<Item = Extent> {
        let later_starts = self.segments().into_iter().flat_map(|it| it.before_local.iter().copied().map(Excluded));
        let runs = std::iter::once(Unbounded).chain(later_starts).flat_map(|start| {
            let mut has_ended = false;
            self.blocks
                .range((start, Unbounded))
                .take_while(move |(_, block)| !std::mem::replace(&mut has_ended, block.is_segment))
        });
        runs.filter(|(first, _)| self.open_at(*first).is_none()).map(|(_, block)| {
            let BlockMeta { first_live: first, last_live: last, live_bytes, .. } = block.meta;
            let has_record = block.is_segment || self.segments().is_some_and(|it| it.containing(first).is_some());
            let range = BlockRange { first, last, entries: block.meta.live(), version: self.counters.bodies };
            Extent { range, local_bytes: if block.is_segment { 0 } else { live_bytes.into() }, has_record }
        })
    }

    /// The id of the last entry in the blocks before that of the entry `id`; 0-0 if there is none.
    pub(crate) fn last_before_block(&self, id: EntryId) -> EntryId {
        self.blocks.range(..=id).nth_back(1).map_or(EntryId::MIN, |(_, block)| block.meta.last_live)
    }

    fn blocks_between(&self, first: EntryId, last: EntryId) -> impl Iterator<Item = (EntryId, &IndexedBlock)> {
        self.blocks_from(first).take_while(move |(_, block)| block.meta.first_live <= last)
    }

    /// Replaces blocks by the segment that was made of them. Returns `None`, and changes nothing, if they have changed since.
    pub(crate) fn offload(&mut self, range: BlockRange, id: SegmentId) -> Option<()> {
        if self.is_indexing() {
            return None;
        }
        let segments = self.segments()?;
        let (mut entries, mut bytes) = (0u32, 0u32);
        for (first, IndexedBlock { meta, .. }) in self.blocks_between(range.first, range.last) {
            let is_within = range.first <= meta.first_live && meta.last_live <= range.last;
            let is_free = self.open_at(first).is_none() && segments.containing(meta.first_live).is_none();
            (is_within && is_free && meta.version <= range.version).then_some(())?;
            entries = entries.checked_add(meta.live() as u32)?;
            bytes = bytes.checked_add(meta.live_bytes)?;
        }
        (0 < entries && (u64::from(entries) == range.entries || crate::mutant!(ChangedBlocksOffloaded)))
            .then_some(())?;
        self.evict(range.first, Segment { id, last: range.last, entries, bytes, loaded_ms: None });
        Some(())
    }

    /// Removes the blocks that a segment has from the index.
    pub(crate) fn evict(&mut self, first: EntryId, segment: Segment) {
        let counters = self.counters;
        for first in self.blocks_between(first, segment.last).map(|(first, _)| first).collect::<Vec<_>>() {
            self.drop_block(first);
        }
        self.counters = counters;
        self.segments.get_or_insert_default().records.set(first, Some(Segment { loaded_ms: None, ..segment }));
        self.insert_segment(first, segment);
        self.check_invariants();
    }

    fn insert_segment(&mut self, first: EntryId, Segment { last, entries, bytes, .. }: Segment) {
        let meta =
            BlockMeta { entries, bytes, live_bytes: bytes, version: 0, first_live: first, last_live: last, dead: 0 };
        let block =
            IndexedBlock { meta, parts: 0, held: None, held_from: 0, written: 0, indexed: false, is_segment: true };
        self.blocks.insert(first, block);
        let segments = self.segments.get_or_insert_default();
        segments.entries += u64::from(entries);
        segments.bytes += u64::from(bytes);
        if let Some((previous, _)) = self.blocks.range(..first).next_back() {
            segments.before_local.remove(&previous);
        }
        if self.blocks.range((Excluded(first), Unbounded)).next().is_none_or(|(_, next)| !next.is_segment) {
            segments.before_local.insert(first);
        }
    }

    /// Puts the blocks of an offloaded segment back into the index. Returns `None`, and changes nothing, if they are not those.
    pub(crate) fn load(&mut self, first: EntryId, segment: Segment, bodies: Vec<Block>, now_ms: u64) -> Option<()> {
        let versions = self.counters.bodies + 1..;
        let blocks: Vec<_> =
            bodies.into_iter().zip(versions).map(|(it, n)| IndexedBlock::of(it, n)).collect::<Option<_>>()?;
        let sum =
            |count: fn(&BlockMeta) -> u32| blocks.iter().try_fold(0u32, |sum, it| sum.checked_add(count(&it.meta)));
        let fits = (blocks.first()?.meta.first_live, blocks.last()?.meta.last_live) == (first, segment.last)
            && (sum(|meta| meta.entries)?, sum(|meta| meta.bytes)?) == (segment.entries, segment.bytes)
            && blocks.is_sorted_by(|a, b| a.meta.last_live < b.meta.first_live);
        let segments = self.segments.as_mut().filter(|_| fits)?;
        segments.forget(first);
        segments.records.set(first, Some(Segment { loaded_ms: Some(now_ms), ..segment }));
        segments.loaded.insert(first);
        self.counters.bodies += blocks.len() as u64;
        self.dirty_head = true;
        for block in blocks {
            self.dirty_blocks.insert(block.meta.first_live);
            self.blocks.insert(block.meta.first_live, block);
        }
        self.check_invariants();
        Some(())
    }

    /// Removes the record of a loaded segment, so that its blocks are ordinary ones again.
    pub(crate) fn forget_segment(&mut self, first: EntryId) {
        self.segments.iter_mut().for_each(|segments| segments.forget(first));
    }

    /// Adds a record from its row, after all blocks.
    pub(crate) fn restore_segment(&mut self, first: EntryId, segment: Segment) -> Result<(), DecodeError> {
        let has_blocks = self.blocks_between(first, segment.last).any(|(_, block)| first <= block.meta.last_live);
        let fits = first <= segment.last && 0 < segment.entries && has_blocks == segment.loaded_ms.is_some();
        let segments = self.segments.as_mut().filter(|_| fits);
        let segments =
            segments.ok_or_else(|| DecodeError::malformed(format!("the segment at {first} contradicts the blocks")))?;
        segments.records.restore(first, segment);
        if has_blocks {
            segments.loaded.insert(first);
        } else {
            self.insert_segment(first, segment);
        }
        Ok(())
    }
}
