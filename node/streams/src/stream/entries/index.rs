//! The index of a stream's blocks: their metadata, and where their entries are.

use std::sync::Arc;

use minicbor::{Decode, Encode};

use crate::encoding::block::{Block, BlockKey, EntryRef};
use crate::encoding::codec;
use crate::encoding::freeze::{Deleted, Rows};
use crate::encoding::row::{RowKey, RowKind, row_kind};
use crate::limits::{BLOCK_BYTES, BLOCK_ENTRIES};
use crate::types::cow_map::CowMap;
use crate::types::entry::Fields;
use crate::types::entry_id::EntryId;

/// Bytes that an entry needs in a block besides its fields: its id and length.
const ENTRY_OVERHEAD: u64 = 16;

/// The index of a block. There is one in memory per 100 entries of each stream, so it must be small.
///
/// The first entries of the body can be in the store only; those from the position `held_from` on are in memory.
#[derive(Debug, Clone)]
pub(super) struct IndexedBlock {
    pub(super) meta: BlockMeta,
    /// The rows of the body that were passed on for writing: bit n is set if a row starts with the n-th entry.
    pub(super) parts: u128,
    /// The entries from the position `held_from` on; `None`: none are in memory.
    pub(super) held: Option<Arc<Block>>,
    pub(super) held_from: u8,
    /// Number of entries of this version that were passed on for writing.
    pub(super) written: u8,
    /// An index row was passed on for writing.
    pub(super) indexed: bool,
    /// It stands for all blocks of an offloaded [segment](super::segments), and has neither a body nor an index row.
    pub(super) is_segment: bool,
}

/// The metadata of a block, which is part of its index row.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub(super) struct BlockMeta {
    /// Number of entries in the body, including deleted ones.
    #[n(0)]
    pub(super) entries: u32,
    /// Bytes of those entries.
    #[n(1)]
    pub(super) bytes: u32,
    /// Bytes of the entries that are not deleted.
    #[n(2)]
    pub(super) live_bytes: u32,
    /// The number of the body among all bodies of the stream.
    #[n(3)]
    pub(super) version: u64,
    /// The smallest id that is not deleted.
    #[n(4)]
    pub(super) first_live: EntryId,
    /// The greatest id that is not deleted.
    #[n(5)]
    pub(super) last_live: EntryId,
    /// Which entries are deleted: bit n is the n-th of the body.
    #[n(6)]
    #[cbor(with = "codec::wide")]
    pub(super) dead: u128,
}

row_kind! {
    /// The index of a block. `first` is the first id that was ever in it.
    4 "BlockIndex" BlockIndexKey { stream: u64, first: EntryId } => IndexRow,
    [
        "meta", "meta.entries", "meta.bytes", "meta.live_bytes", "meta.version", "meta.first_live", "meta.last_live", "meta.dead",
        "body", "open", "parts",
    ]
}

#[derive(Debug, Encode, Decode)]
pub(crate) struct IndexRow {
    #[n(0)]
    pub(super) meta: BlockMeta,
    /// The body, if the block is open and was written by the first release.
    #[n(1)]
    #[cbor(with = "minicbor::bytes")]
    pub(super) body: Option<Vec<u8>>,
    /// If the block is open: the greatest id in its body, including deleted entries.
    #[n(2)]
    pub(super) open: Option<EntryId>,
    /// The rows of the body, if there are several. Differs between replicas.
    #[n(3)]
    #[cbor(with = "codec::wide_option", has_nil)]
    pub(super) parts: Option<u128>,
}

/// Data that only an open block needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Open {
    /// The greatest id in its body, including deleted entries.
    pub(super) last: EntryId,
    /// The greatest id in its body that is not in memory; 0-0 if all are.
    pub(super) last_stored: EntryId,
}

/// An obsolete block or body.
#[derive(Debug, Clone, Copy)]
pub(super) struct GoneBlock {
    first: EntryId,
    version: u64,
    /// The rows of the body.
    parts: u128,
    /// Whether there is an index row to delete.
    index: bool,
}

impl GoneBlock {
    /// The number of rows to delete.
    pub(super) fn rows(&self) -> u32 {
        u32::from(self.index) + self.parts.count_ones()
    }

    /// For a deleted block; `None` if nothing of it was passed on for writing.
    pub(super) fn whole(first: EntryId, block: &IndexedBlock) -> Option<GoneBlock> {
        let gone = GoneBlock { first, version: block.meta.version, parts: block.parts, index: block.indexed };
        (gone.index || gone.parts != 0).then_some(gone)
    }

    /// For a body that was replaced.
    pub(super) fn body(first: EntryId, block: &IndexedBlock) -> Option<GoneBlock> {
        let gone = GoneBlock { first, version: block.meta.version, parts: block.parts, index: false };
        (gone.parts != 0).then_some(gone)
    }
}

/// The obsolete blocks and bodies of the stream with this incarnation.
pub(super) struct GoneBlocks(pub(super) u64, pub(super) CowMap<usize, GoneBlock>);

impl Deleted for GoneBlocks {
    fn delete_rows(self, rows: &mut Rows) {
        let GoneBlocks(stream, blocks) = self;
        for &GoneBlock { first, version, parts, index } in blocks.values() {
            if index {
                rows.delete(BlockIndexKey { stream, first }.encode());
            }
            positions(parts).for_each(|position| rows.delete(BlockKey { stream, first, version }.part(position)));
        }
    }
}

impl IndexedBlock {
    /// A new block whose body is in memory; `None` if the body is empty.
    pub(super) fn of(body: Block, version: u64) -> Option<IndexedBlock> {
        let meta = BlockMeta::of(&body, version)?;
        Some(IndexedBlock {
            meta,
            parts: 0,
            held: Some(Arc::new(body)),
            held_from: 0,
            written: 0,
            indexed: false,
            is_segment: false,
        })
    }

    /// Number of entries that are only in the store.
    pub(super) fn stored(&self) -> u32 {
        self.held_from.into()
    }

    pub(super) fn push(&mut self, id: EntryId, fields: &Fields) {
        let size = size(fields.packed_len());
        self.meta.entries += 1;
        self.meta.bytes = self.meta.bytes.saturating_add(size as u32);
        self.meta.live_bytes = self.meta.live_bytes.saturating_add(size as u32);
        self.meta.last_live = id;
        // Copies the entries if a reader uses them; otherwise adds the new one in place.
        Arc::make_mut(self.held.get_or_insert_default()).push(id, fields);
    }

    /// Called when the block gets no more entries.
    pub(super) fn seal(&mut self) {
        if let Some(held) = &mut self.held {
            Arc::make_mut(held).seal();
        }
    }

    /// Removes the first `entries` entries from memory. Returns what contained them.
    pub(super) fn drop_first(&mut self, entries: u32) -> Option<Arc<Block>> {
        let count = entries.checked_sub(self.stored()).filter(|count| *count > 0)? as usize;
        let held = self.held.take()?;
        self.held = (count < held.len()).then(|| Arc::new(Block::from_entries(held.iter().skip(count))));
        self.held_from = entries.min(self.meta.entries) as u8;
        Some(held)
    }
}

impl BlockMeta {
    /// Number of entries that are not deleted, at least 1.
    pub(super) fn live(&self) -> u64 {
        u64::from(self.entries.saturating_sub(self.dead.count_ones()))
    }

    /// Bytes of the deleted entries.
    pub(super) fn deleted_bytes(&self) -> u64 {
        self.bytes.saturating_sub(self.live_bytes).into()
    }

    /// Whether more than half of the entries are deleted if the marked ones are.
    pub(super) fn is_mostly_dead_with(&self, marks: u128) -> bool {
        (self.dead | marks).count_ones() * 2 > self.entries
    }

    /// Whether `id` is between the first and the last entry that are not deleted, inclusive.
    pub(super) fn spans(&self, id: EntryId) -> bool {
        (self.first_live..=self.last_live).contains(&id)
    }

    pub(super) fn fits(&self, size: u64) -> bool {
        (self.entries as usize) < BLOCK_ENTRIES && u64::from(self.bytes).saturating_add(size) <= BLOCK_BYTES as u64
    }

    /// Whether this metadata describes the body.
    pub(super) fn describes(&self, block: &Block) -> bool {
        let view = View::whole(Arc::new(block.clone()));
        let size_of = |(_, entry): (usize, EntryRef<'_>)| size(entry.packed_len());
        let ends = (view.live(self.dead).next(), view.live(self.dead).next_back());
        block.len() == self.entries as usize
            && view.live(0).map(size_of).sum::<u64>() == u64::from(self.bytes)
            && view.live(self.dead).map(size_of).sum::<u64>() == u64::from(self.live_bytes)
            && ends.0.is_some_and(|(_, oldest)| oldest.id() == self.first_live)
            && ends.1.is_some_and(|(_, newest)| newest.id() == self.last_live)
    }

    /// For a body without deleted entries; `None` if it is empty.
    fn of(block: &Block, version: u64) -> Option<BlockMeta> {
        let first = block.first_id()?;
        let last = block.last_id()?;
        let bytes: u64 = block.iter().map(|entry| size(entry.packed_len())).sum();
        let bytes = u32::try_from(bytes).unwrap_or(u32::MAX);
        Some(BlockMeta {
            entries: block.len() as u32,
            bytes,
            live_bytes: bytes,
            version,
            first_live: first,
            last_live: last,
            dead: 0,
        })
    }
}

impl IndexRow {
    /// Whether this row describes the body.
    pub(crate) fn describes(&self, body: &Arc<Block>) -> bool {
        body.cut(self.meta.entries).is_some_and(|body| self.meta.describes(&body))
    }

    /// See [`crate::state::rows::body_of`].
    pub(crate) fn body_of(&self, stream: u64, first: EntryId) -> Option<(BlockKey, u32)> {
        let key = BlockKey { stream, first, version: self.meta.version };
        self.body.is_none().then_some((key, self.meta.entries))
    }

    /// Which entries are deleted: bit n is the n-th of the body.
    pub(crate) fn deleted(&self) -> u128 {
        self.meta.dead
    }

    /// See [`crate::state::rows::body_rows`].
    pub(crate) fn body_rows(&self, stream: u64, first: EntryId) -> impl Iterator<Item = RowKey> {
        let key = self.body_of(stream, first).map(|(key, _)| key);
        let positions = positions(self.parts.unwrap_or(1));
        key.into_iter().flat_map(move |key| positions.clone().map(move |position| key.part(position)))
    }
}

/// The requested entries of a body.
#[derive(Debug)]
pub(super) struct View {
    /// The first entries, if they were requested and are not in memory.
    stored: Option<Arc<Block>>,
    held: Option<Arc<Block>>,
    held_from: usize,
}

impl View {
    /// Combines a block with what was read of it from the store.
    pub(super) fn new(block: &IndexedBlock, stored: Option<Arc<Block>>) -> View {
        View { stored, held: block.held.clone(), held_from: block.held_from.into() }
    }

    /// For a body that is completely in memory.
    pub(super) fn whole(body: Arc<Block>) -> View {
        View { stored: None, held: Some(body), held_from: 0 }
    }

    /// Whether all entries of the body are available.
    pub(super) fn is_whole(&self) -> bool {
        self.stored.is_some() || self.held_from == 0
    }

    /// The stored entries and those in memory.
    fn parts(&self) -> (&Block, &Block) {
        static EMPTY: Block = Block::new();
        (self.stored.as_deref().unwrap_or(&EMPTY), self.held.as_deref().unwrap_or(&EMPTY))
    }

    /// The entries with their positions in the body.
    pub(super) fn iter(&self) -> impl DoubleEndedIterator<Item = (usize, EntryRef<'_>)> {
        let (stored, held) = self.parts();
        let held_from = self.held_from;
        stored.iter().enumerate().chain(held.iter().enumerate().map(move |(n, entry)| (held_from + n, entry)))
    }

    /// The entries that are not marked in `dead`.
    pub(super) fn live(&self, dead: u128) -> impl DoubleEndedIterator<Item = (usize, EntryRef<'_>)> {
        self.iter().filter(move |(position, _)| !is_dead(dead, *position))
    }

    pub(super) fn get(&self, position: usize) -> Option<EntryRef<'_>> {
        let (stored, held) = self.parts();
        match position.checked_sub(self.held_from) {
            Some(n) => held.get(n),
            None => stored.get(position),
        }
    }

    /// The entries that are marked in `mask`. Does not visit the others, since there is mostly one.
    pub(super) fn marked(&self, mask: u128) -> impl Iterator<Item = EntryRef<'_>> {
        positions(mask).filter_map(|position| self.get(position as usize))
    }

    /// The entry's position in the body.
    pub(super) fn position(&self, id: EntryId) -> Option<usize> {
        match &self.held {
            Some(held) if held.first_id().is_some_and(|first| first <= id) => {
                held.position(id).ok().map(|n| self.held_from + n)
            }
            _ => self.stored.as_ref()?.position(id).ok(),
        }
    }
}

/// Whether the entry at `position` of a body is marked in `dead`.
pub(crate) fn is_dead(dead: u128, position: usize) -> bool {
    dead & (1u128 << position) != 0
}

/// The marked positions in ascending order.
fn positions(mut mask: u128) -> impl Iterator<Item = u32> + Clone {
    std::iter::from_fn(move || {
        let position = (mask != 0).then(|| mask.trailing_zeros())?;
        mask &= mask - 1;
        Some(position)
    })
}

/// The size of an entry in bytes, as counted everywhere.
pub(crate) fn size(packed_len: usize) -> u64 {
    packed_len as u64 + ENTRY_OVERHEAD
}
