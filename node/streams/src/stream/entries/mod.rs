//! The entries of one stream: an index of blocks, of which the newest can be open for more entries.
//!
//! An append decides where a block ends, so the blocks are equal on every replica, and so are their index rows, except
//! for the rows of their bodies. Which entries are in memory and which only in the store can differ, and no command
//! depends on it. An append reads nothing from the store.
//!
//! The id of a new entry is greater than all ids in the open block, including deleted ones. It can be smaller than the
//! ids of earlier entries, since the last id can be lowered down to the last entry. Deleted entries of sealed blocks
//! can then overlap with later blocks. This is harmless: an id is looked up in the last block that starts at or before
//! it, and a block starts at the smallest id it ever contained, which is greater than all ids that were live in earlier
//! blocks.

mod block_map;
mod cleaning;
mod cursor;
mod index;
pub(crate) mod key_index;
mod rows;
mod scattered;
pub(crate) mod segment_records;
pub(crate) mod segments;
mod spans;

use std::ops::Bound::{Excluded, Unbounded};
use std::sync::Arc;

use self::key_index::buffer::Buffer;
use self::key_index::cleaner::{Cleaned, Cleaner};
use self::key_index::obsolete::ObsoleteIds;
use self::key_index::record::{Indexing, PageRow, Record};
use self::segment_records::Segments;
use super::counters::Counters;
use super::trim::{Bound, Verdict};
use crate::encoding::block::{Block, BlockError, BlockKey, Blocks, EntryRef};
use crate::encoding::outline::OutlinedEntry;
use crate::encoding::tracked::TrackedMap;
use crate::limits::ENTRIES_ADDED_MAX;
use crate::types::blob::Blob;
use crate::types::cow_map::{CowMap, CowSet};
use crate::types::entry::Fields;
use crate::types::entry_id::EntryId;
use crate::types::segment::{SegmentId, SegmentRef};
use block_map::BlockMap;
pub(crate) use cursor::{Cursor, StoredEntry};
pub(crate) use index::{BlockIndexKey, IndexRow, is_dead, size};
use index::{GoneBlock, IndexedBlock, Open, View};
pub(crate) use spans::BlockSpan;

#[derive(Debug, Clone)]
pub(crate) struct Entries {
    /// The stream's incarnation.
    stream: u64,
    counters: Counters,
    /// By the first id that was ever in the block.
    blocks: BlockMap,
    /// The last block, if it accepts more entries.
    open: Option<Open>,
    /// The counters changed since the last freeze.
    dirty_head: bool,
    /// Blocks whose index rows changed since the last freeze, including deleted blocks.
    dirty_blocks: CowSet<EntryId>,
    /// Obsolete blocks and bodies that a freeze has passed on for writing, so that their rows must be deleted.
    gone: CowMap<usize, GoneBlock>,
    /// The number of those rows.
    gone_rows: u32,
    /// The size of the entries that the next freeze writes although no command since the last one contains them.
    copied_bytes: u64,
    /// The size of the deleted entries that are still in bodies.
    deleted_bytes: u64,
    /// The greatest id that a trim has deleted. It is not stored, so no command may depend on it. See [`Entries::assume_trimmed`].
    trimmed_id: EntryId,
    segments: Option<Box<Segments>>,
    pub(crate) key_index: Option<Box<KeyIndex>>,
}

/// See [`key_index`]. Its types are here, because they contain [`Entries`] in turn.
#[derive(Debug, Clone)]
pub(crate) struct KeyIndex {
    /// The name of the key field. If an entry has it several times, the first value is the key.
    pub(crate) field: Blob,
    /// Set until the entries that the stream had before are indexed.
    pub(crate) indexing: Option<Indexing>,
    buffer: Buffer,
    run: Run,
    /// Set if the stream is compacted.
    pub(crate) cleaner: Option<Box<Cleaner>>,
    cleaned: Cleaned,
    /// The entries that the present pass of the cleaner is going to delete.
    pub(crate) obsolete: ObsoleteIds,
}

/// The sorted records of a key index.
#[derive(Debug, Clone)]
struct Run {
    stored: Entries,
    directory: TrackedMap<Record, PageRow>,
    /// The numbers in the directory. The sweep replaces the oldest pages, so the blocks before the smallest number are unused.
    numbers: CowSet<u64>,
    /// The number of records, with those of trimmed entries.
    records: u64,
}

/// The entries that are deleted from one block.
struct Deletion {
    /// Bit n is the n-th entry of the body.
    marks: u128,
    bytes: u64,
    /// The ids of the first and the last entry that remain.
    ends: Option<(EntryId, EntryId)>,
}

/// What a query plan needs of one block.
#[derive(Debug, Clone)]
pub(crate) struct PlanPart {
    /// The body to read and its number of entries, if any of the requested entries are not in memory.
    pub(crate) stored: Option<(BlockKey, u32)>,
    pub(crate) held: Option<Arc<Block>>,
    /// The position in the body of the first entry in `held`.
    pub(crate) held_from: usize,
    /// Which entries are deleted: bit n is the n-th of the body.
    pub(crate) dead: u128,
    /// Number of entries that are not deleted.
    pub(crate) live: u64,
    /// For an offloaded segment: the segment, and the next one in the direction of the query.
    pub(crate) segment: Option<Box<(SegmentRef, Option<SegmentId>)>>,
}

impl Entries {
    pub(crate) fn new(stream: u64) -> Entries {
        Entries {
            stream,
            counters: Counters::default(),
            blocks: BlockMap::default(),
            open: None,
            dirty_head: true,
            dirty_blocks: CowSet::default(),
            gone: CowMap::default(),
            gone_rows: 0,
            copied_bytes: 0,
            deleted_bytes: 0,
            trimmed_id: EntryId::MIN,
            segments: None,
            key_index: None,
        }
    }

    pub(crate) fn counters(&self) -> &Counters {
        &self.counters
    }

    /// Checks in constant time that the counters agree with the blocks, if debug assertions are enabled.
    #[inline]
    fn check_invariants(&self) {
        if !cfg!(debug_assertions) || crate::mutant!(IdsNotClamped) {
            return;
        }
        let Counters { length, first_id, last_id, .. } = self.counters;
        let (Some((_, first)), Some((_, last))) = (self.blocks.first(), self.blocks.last()) else {
            debug_assert_eq!(length, 0, "a stream without blocks has entries");
            debug_assert!(self.open.is_none(), "a stream without blocks has an open block");
            return;
        };
        debug_assert!((1..=length).contains(&first.meta.live()), "the first block does not fit the length {length}");
        debug_assert!((1..=length).contains(&last.meta.live()), "the last block does not fit the length {length}");
        debug_assert_eq!(first_id, first.meta.first_live, "the first id is not that of the first entry");
        debug_assert!(last.meta.last_live <= last_id, "the stream has an entry after its last id {last_id}");
    }

    /// The greatest id that is not deleted; `None` if the stream is empty.
    pub(crate) fn last_live(&self) -> Option<EntryId> {
        self.blocks.last().map(|(_, block)| block.meta.last_live)
    }

    /// Appends an entry. Its id must be greater than the last id.
    pub(crate) fn append(&mut self, id: EntryId, fields: &Fields) {
        debug_assert!(
            self.counters.last_id < id || crate::mutant!(IdsNotClamped),
            "{id} is not greater than the last id {}",
            self.counters.last_id
        );
        let size = size(fields.packed_len());
        match (self.blocks.last_mut(), &mut self.open) {
            (Some((first, block)), Some(open)) if block.meta.fits(size) => {
                if self.dirty_blocks.last() != Some(&first) {
                    self.dirty_blocks.insert(first);
                }
                block.push(id, fields);
                open.last = id;
            }
            (sealed, open) => {
                // The previously open block is sealed, and its index row must say so.
                if let Some((first, block)) = sealed
                    && open.is_some()
                {
                    self.dirty_blocks.insert(first);
                    block.seal();
                }
                let mut body = Block::default();
                body.push(id, fields);
                self.counters.bodies += 1;
                if let Some(block) = IndexedBlock::of(body, self.counters.bodies) {
                    self.blocks.insert(id, block);
                }
                self.dirty_blocks.insert(id);
                *open = Some(Open { last: id, last_stored: EntryId::MIN });
            }
        }
        let counters = &mut self.counters;
        counters.last_id = id;
        counters.entries_added = counters.entries_added.saturating_add(1).min(ENTRIES_ADDED_MAX);
        counters.length += 1;
        counters.bytes += size;
        if counters.length == 1 {
            counters.first_id = id;
        }
        self.dirty_head = true;
        self.index_appended(id, fields);
        self.check_invariants();
    }

    /// Appends an entry that comes from the state, and not from a command. See [`Entries::append`].
    pub(crate) fn append_copy(&mut self, id: EntryId, fields: &Fields) {
        self.append(id, fields);
        self.copied_bytes += size(fields.packed_len());
    }

    /// Deletes the entry; false if it does not exist.
    pub(crate) fn delete(&mut self, id: EntryId, blocks: &dyn Blocks) -> Result<bool, BlockError> {
        let Some((first, block)) = self.blocks.containing(id) else { return Ok(false) };
        if !block.meta.spans(id) {
            return Ok(false);
        }
        let body = self.view(first, block, blocks)?;
        let Some(position) = body.position(id) else { return Ok(false) };
        if is_dead(block.meta.dead, position) {
            return Ok(false);
        }
        self.mark_deleted(first, &body, 1u128 << position);
        self.counters.max_deleted_id = self.counters.max_deleted_id.max(id);
        Ok(true)
    }

    /// Deletes whole blocks, the oldest first, while the bound does not hold and would not hold with a part of the
    /// block, and at most `limit` entries; returns the number of deleted entries. Does not raise `max_deleted_id`.
    pub(crate) fn trim_blocks(&mut self, bound: Bound, limit: Option<u64>) -> u64 {
        let mut removed = 0;
        while let Some((first, block)) = self.blocks.first() {
            let live = block.meta.live();
            if !self.is_excess(bound, block) || limit.is_some_and(|limit| limit < removed + live) {
                break;
            }
            self.trimmed_id = self.trimmed_id.max(block.meta.last_live);
            self.drop_block(first);
            removed += live;
        }
        if removed > 0 {
            self.refresh_first_id();
        }
        removed
    }

    /// Returns true if a trim that reaches a block deletes all of it.
    fn is_excess(&self, bound: Bound, block: &IndexedBlock) -> bool {
        match bound {
            Bound::Length(keep) => keep.saturating_add(block.meta.live()) <= self.counters.length,
            Bound::MinId(min_id) => block.meta.last_live < min_id,
            Bound::Bytes(keep) => keep.saturating_add(block.meta.live_bytes.into()) <= self.counters.bytes,
        }
    }

    /// Fails if [`Entries::trim_blocks`] has stopped at an offloaded segment, some of whose blocks it might delete.
    pub(crate) fn check_trimmed(&self, bound: Bound) -> Result<(), BlockError> {
        let Counters { length, bytes, first_id, .. } = self.counters;
        if self.segments().is_some()
            && !bound.holds(length, bytes, first_id)
            && let Some((first, block)) = self.blocks.first()
        {
            return self.require_local(first, block);
        }
        Ok(())
    }

    /// Deletes the block or the offloaded segment that a trim has reached, if it deletes all of it and at most `limit` entries.
    pub(crate) fn trim_segment(&mut self, first: EntryId, bound: Bound, limit: Option<u64>) -> bool {
        let is_excess =
            |block: &IndexedBlock| self.is_excess(bound, block) && block.meta.live() <= limit.unwrap_or(u64::MAX);
        let deleted = self.blocks.get(first).filter(|block| self.may_delete_unread(first) && is_excess(block));
        let Some(block) = deleted else { return false };
        self.trimmed_id = self.trimmed_id.max(block.meta.last_live);
        self.delete_block(first);
        true
    }

    /// Deletes the block with this [key](BlockSpan::key) without reading it.
    pub(crate) fn delete_block(&mut self, key: EntryId) {
        self.drop_block(key);
        self.refresh_first_id();
    }

    /// An id after which a trim deletes no entry; `None` if it deletes none. Reads no block.
    pub(crate) fn last_trimmable(&self, bound: Bound, limit: Option<u64>) -> Option<EntryId> {
        let Counters { mut length, mut bytes, .. } = self.counters;
        let mut last = None;
        for (_, block) in self.blocks.range(..) {
            let removed = self.counters.length - length;
            if bound.holds(length, bytes, block.meta.first_live) || limit.is_some_and(|limit| limit <= removed) {
                break;
            }
            length = length.saturating_sub(block.meta.live());
            bytes = bytes.saturating_sub(block.meta.live_bytes.into());
            last = Some(block.meta.last_live);
        }
        last
    }

    /// The stored blocks that have entries at these positions, counted from the oldest entry.
    pub(crate) fn stored_at(&self, positions: std::ops::Range<u64>) -> Vec<(BlockKey, u32)> {
        let mut stored = Vec::new();
        let mut position = 0;
        for (first, block) in self.blocks.range(..) {
            if positions.end <= position {
                break;
            }
            position += block.meta.live();
            if positions.start < position {
                stored.extend(self.stored_from(EntryId::MIN, first, block));
            }
        }
        stored
    }

    /// The number of entries in the blocks that begin before `id`, but at most `max`. Reads no block.
    pub(crate) fn estimate_before(&self, id: EntryId, max: u64) -> u64 {
        let mut count = 0;
        for (_, block) in self.blocks.range(..) {
            if max <= count || id <= block.meta.first_live {
                break;
            }
            count += block.meta.live();
        }
        count.min(max)
    }

    /// The number of entries with an id below `id`, but at most `max`. Reads one block at most.
    pub(crate) fn count_before(&self, id: EntryId, max: u64, blocks: &dyn Blocks) -> Result<u64, BlockError> {
        let mut count = 0;
        for (first, block) in self.blocks.range(..) {
            if max <= count || id <= block.meta.first_live {
                break;
            }
            count += match block.meta.last_live < id {
                true => block.meta.live(),
                false => {
                    let body = self.view(first, block, blocks)?;
                    body.live(block.meta.dead).take_while(|(_, entry)| entry.id() < id).count() as u64
                }
            };
        }
        Ok(count.min(max))
    }

    /// The number of entries in the blocks that end after an id. It visits the index on the side that has fewer blocks.
    pub(crate) fn estimate_after(&self, id: EntryId) -> u64 {
        let mut earlier = self.blocks.range(..).take_while(|(_, block)| block.meta.last_live <= id);
        let mut later = self.blocks.range(..).rev().take_while(|(_, block)| id < block.meta.last_live);
        let (mut before, mut after) = (0, 0);
        loop {
            match (earlier.next(), later.next()) {
                (_, None) => return after,
                (None, _) => return self.counters.length - before,
                (Some((_, a)), Some((_, b))) => (before, after) = (before + a.meta.live(), after + b.meta.live()),
            }
        }
    }

    /// Returns a function that estimates the number of entries up to an id. This call visits the whole index, and reads no block.
    pub(crate) fn estimate_up_to(&self) -> impl Fn(EntryId) -> u64 + use<> {
        let mut total = 0;
        let with_start = |(_, block): (_, &IndexedBlock)| {
            total += block.meta.live();
            (total - block.meta.live(), block.meta.live(), block.meta.first_live, block.meta.last_live)
        };
        let blocks: Vec<_> = self.blocks.range(..).map(with_start).collect();
        move |id| {
            let Some(&(start, live, first, last)) = blocks.get(blocks.partition_point(|(.., last)| *last <= id)) else {
                return total;
            };
            let part_ms = if id < first { 0 } else { u128::from(id.ms - first.ms) + 1 };
            let part = u128::from(live) * part_ms / (u128::from(last.ms - first.ms) + 1);
            start + (part as u64).min(live.saturating_sub(1))
        }
    }

    /// The first id from this one on that divides no offloaded segment. With `any_block`, it divides no other block either.
    pub(crate) fn round_up(&self, id: EntryId, any_block: bool) -> EntryId {
        let block = self.blocks.containing(id).map(|(_, block)| block);
        let divided = block.filter(|block| (any_block || block.is_segment) && block.meta.first_live <= id);
        divided.map_or(id, |block| block.meta.last_live.max(id))
    }

    /// The number of entries after an id. An offloaded segment with that id counts as a whole. Reads one block at most.
    pub(crate) fn count_after(&self, id: EntryId, blocks: &dyn Blocks) -> Result<u64, BlockError> {
        let is_divided =
            |block: &IndexedBlock| (block.meta.first_live..block.meta.last_live).contains(&id) && !block.is_segment;
        let earlier = match self.blocks.containing(id).filter(|(_, block)| is_divided(block)) {
            Some((first, block)) => {
                self.view(first, block, blocks)?.live(block.meta.dead).filter(|(_, it)| it.id() <= id).count()
            }
            None => 0,
        };
        Ok(self.estimate_after(id) - earlier as u64)
    }

    /// Deletes entries, the oldest first, until the bound holds or `limit` are deleted; returns their number. Does not
    /// raise `max_deleted_id`.
    pub(crate) fn trim(&mut self, bound: Bound, limit: Option<u64>, blocks: &dyn Blocks) -> Result<u64, BlockError> {
        let whole = self.trim_blocks(bound, limit);
        let limit = limit.map(|limit| limit - whole);
        Ok(whole + self.trim_where((EntryId::MIN, EntryId::MAX), bound, limit, blocks, |_| Verdict::Remove)?)
    }

    /// As [`Entries::trim`], but `judge` decides about each entry that would be deleted. It begins after the id `after`, and
    /// reads no block that begins after `last`.
    pub(crate) fn trim_where(
        &mut self,
        (after, last): (EntryId, EntryId),
        bound: Bound,
        limit: Option<u64>,
        blocks: &dyn Blocks,
        mut judge: impl FnMut(OutlinedEntry<'_>) -> Verdict,
    ) -> Result<u64, BlockError> {
        let mut removed = 0;
        let later = || self.blocks_from(after).find(|(_, block)| after < block.meta.last_live);
        let mut next = if after.is_zero() { self.blocks.first() } else { later() }.map(|(first, _)| first);
        while let Some(first) = next {
            let Some(block) = self.blocks.get(first).filter(|block| block.meta.first_live <= last) else { break };
            let Counters { length, bytes, .. } = self.counters;
            let left = limit.map(|limit| limit.saturating_sub(removed));
            if bound.holds(length, bytes, block.meta.first_live) || left == Some(0) {
                break;
            }
            let body = self.view(first, block, blocks)?;
            let later = body.live(block.meta.dead).filter(|(_, entry)| after < entry.id());
            let (marks, last_marked, stopped) = self.select(later, bound, left, &mut judge);
            self.trimmed_id = self.trimmed_id.max(last_marked);
            removed += u64::from(marks.count_ones());
            next = self.blocks.range((Excluded(first), Unbounded)).next().map(|(first, _)| first);
            if marks != 0 {
                self.mark_deleted(first, &body, marks);
            }
            if stopped {
                break;
            }
        }
        Ok(removed)
    }

    /// Returns the positions of the entries of one block that a trim deletes, as bits, the id of the last one, and whether the trim
    /// ends in this block.
    fn select<'a>(
        &self,
        entries: impl Iterator<Item = (usize, impl Into<OutlinedEntry<'a>>)>,
        bound: Bound,
        limit: Option<u64>,
        judge: &mut impl FnMut(OutlinedEntry<'_>) -> Verdict,
    ) -> (u128, EntryId, bool) {
        let Counters { mut length, mut bytes, .. } = self.counters;
        let (mut marks, mut last, mut removed) = (0u128, EntryId::MIN, 0);
        for (position, entry) in entries {
            let entry = entry.into();
            if bound.holds(length, bytes, entry.id()) || limit.is_some_and(|limit| limit <= removed) {
                return (marks, last, true);
            }
            match judge(entry) {
                Verdict::Remove => {
                    marks |= 1u128 << position;
                    last = entry.id();
                    length = length.saturating_sub(1);
                    bytes = bytes.saturating_sub(size(entry.packed_len()));
                    removed += 1;
                }
                Verdict::PassOver => {}
                Verdict::Stop => return (marks, last, true),
            }
        }
        (marks, last, false)
    }

    /// No trim has deleted an entry after this id.
    pub(crate) fn trimmed_id(&self) -> EntryId {
        self.trimmed_id
    }

    /// For counters that come from elsewhere: if entries are missing, any id before the first entry may have been trimmed.
    fn assume_trimmed(&mut self) {
        let Counters { length, entries_added, first_id, last_id, .. } = self.counters;
        if length.saturating_add(self.cleaned().entries) < entries_added {
            let last = if length == 0 { last_id } else { first_id.prev().unwrap_or_default() };
            self.trimmed_id = self.trimmed_id.max(last);
        }
    }

    /// Counts an entry as deleted that only a group had.
    pub(crate) fn note_deleted(&mut self, id: EntryId) {
        self.counters.max_deleted_id = self.counters.max_deleted_id.max(id.min(self.counters.last_id));
        self.dirty_head = true;
    }

    /// Sets the last id, which must not be smaller than that of the last entry, and the counters that clients can set;
    /// false if nothing changes.
    pub(crate) fn set_last_id(&mut self, last_id: EntryId, entries_added: u64, max_deleted_id: EntryId) -> bool {
        debug_assert!(
            self.last_live().is_none_or(|last_live| last_live <= last_id),
            "the stream has an entry after the new last id {last_id}"
        );
        let counters = Counters { last_id, entries_added, max_deleted_id, ..self.counters };
        if counters == self.counters {
            return false;
        }
        self.counters = counters;
        self.dirty_head = true;
        self.assume_trimmed();
        self.trimmed_id = self.trimmed_id.min(last_id);
        // The open block can contain deleted entries with ids greater than the new last id. These ids can be used
        // again, but not in this block, so it is sealed.
        if self.open.is_some_and(|open| last_id < open.last) {
            if let Some((first, _)) = self.blocks.last() {
                self.dirty_blocks.insert(first);
            }
            self.open = None;
        }
        true
    }

    /// Marks entries of a block as deleted. Removes the block if none are left, and rewrites it if most are deleted.
    fn mark_deleted(&mut self, first: EntryId, body: &View, marks: u128) {
        let is_mostly_dead = self.blocks.get(first).is_some_and(|block| block.meta.is_mostly_dead_with(marks));
        self.mark_without_rewrite(first, body, marks);
        if is_mostly_dead {
            self.rewrite(first, body);
        }
    }

    fn mark_without_rewrite(&mut self, first: EntryId, body: &View, marks: u128) {
        let Some(meta) = self.blocks.get(first).map(|block| block.meta) else { return };
        let left = || body.live(meta.dead | marks).map(|(_, entry)| entry.id());
        let ends = left().next().zip(left().next_back());
        let bytes = body.marked(marks).map(|entry| size(entry.packed_len())).sum();
        self.apply_deletion(first, Deletion { marks, bytes, ends });
        self.index_deleted(body, marks);
    }

    /// Marks entries of a block as deleted, and removes the block if none are left.
    fn apply_deletion(&mut self, first: EntryId, Deletion { marks, bytes, ends }: Deletion) {
        let Some(block) = self.blocks.get_mut(first) else { return };
        if let Some(segments) = &mut self.segments
            && !crate::mutant!(ChangedSegmentEvicted)
        {
            segments.forget(block.meta.first_live);
        }
        let Some((oldest, newest)) = ends else { return self.delete_block(first) };
        block.meta.dead |= marks;
        block.meta.live_bytes = block.meta.live_bytes.saturating_sub(bytes as u32);
        block.meta.first_live = oldest;
        block.meta.last_live = newest;
        self.counters.length = self.counters.length.saturating_sub(marks.count_ones().into());
        self.counters.bytes = self.counters.bytes.saturating_sub(bytes);
        self.deleted_bytes += bytes;
        self.dirty_blocks.insert(first);
        self.refresh_first_id();
    }

    /// Replaces the body of a changed block by one without the deleted entries, unless the block is gone.
    fn rewrite(&mut self, first: EntryId, body: &View) {
        let Some(block) = self.blocks.get(first) else { return };
        self.replace_body(first, Block::from_entries(body.live(block.meta.dead).map(|(_, entry)| entry)));
    }

    fn replace_body(&mut self, first: EntryId, mut rewritten: Block) {
        let is_last = self.is_last(first);
        let Some(block) = self.blocks.get_mut(first) else { return };
        rewritten.seal();
        if let Some(gone) = GoneBlock::body(first, block) {
            self.gone_rows = self.gone_rows.saturating_add(gone.rows());
            self.copied_bytes += u64::from(block.meta.live_bytes);
            self.gone.push(gone);
        }
        self.deleted_bytes = self.deleted_bytes.saturating_sub(block.meta.deleted_bytes());
        self.counters.bodies += 1;
        if let Some(rewritten) = IndexedBlock::of(rewritten, self.counters.bodies) {
            *block = IndexedBlock { indexed: block.indexed, ..rewritten };
        }
        if is_last && let Some(open) = &mut self.open {
            *open = Open { last: block.meta.last_live, last_stored: EntryId::MIN };
        }
    }

    fn drop_block(&mut self, first: EntryId) {
        // Only the last block can be open. If this is not the last, the open block is unchanged.
        if self.is_last(first) {
            self.open = None;
        }
        let Some(block) = self.blocks.remove(first) else { return };
        self.forget_segment(block.meta.first_live);
        self.counters.length = self.counters.length.saturating_sub(block.meta.live());
        self.counters.bytes = self.counters.bytes.saturating_sub(block.meta.live_bytes.into());
        self.deleted_bytes = self.deleted_bytes.saturating_sub(block.meta.deleted_bytes());
        if let Some(gone) = GoneBlock::whole(first, &block) {
            self.gone_rows = self.gone_rows.saturating_add(gone.rows());
            self.gone.push(gone);
        }
        if block.written == 0 {
            self.copied_bytes = self.copied_bytes.saturating_sub(block.meta.bytes.into());
        }
    }

    fn is_last(&self, first: EntryId) -> bool {
        self.blocks.last().is_some_and(|(last, _)| last == first)
    }

    /// The data of the open block, if it is this one.
    fn open_at(&self, first: EntryId) -> Option<Open> {
        if self.open.is_some() && self.is_last(first) { self.open } else { None }
    }

    fn refresh_first_id(&mut self) {
        self.counters.first_id = self.blocks.first().map_or(EntryId::MIN, |(_, b)| b.meta.first_live);
        self.dirty_head = true;
        self.check_invariants();
    }

    fn key(&self, first: EntryId, block: &IndexedBlock) -> BlockKey {
        BlockKey { stream: self.stream, first, version: block.meta.version }
    }

    /// Reads all entries of a block.
    fn view(&self, first: EntryId, block: &IndexedBlock, blocks: &dyn Blocks) -> Result<View, BlockError> {
        self.view_from(EntryId::MIN, first, block, blocks)
    }

    /// Reads at least the entries of a block from the id `start` on; those in memory are not read from the store.
    fn view_from(
        &self,
        start: EntryId,
        first: EntryId,
        block: &IndexedBlock,
        blocks: &dyn Blocks,
    ) -> Result<View, BlockError> {
        self.require_local(first, block)?;
        let stored = match self.stored_from(start, first, block) {
            Some((key, entries)) => {
                let stored = get(blocks, key, entries)?;
                let next = block.held.as_ref().and_then(|held| held.first_id());
                if let (Some(last), Some(next)) = (stored.last_id(), next)
                    && next <= last
                {
                    let problem = format!("its entry {last} is not before {next}");
                    return Err(BlockError::Corrupt { key, problem });
                }
                Some(stored)
            }
            None => None,
        };
        Ok(View::new(block, stored))
    }

    /// The body and the number of its entries that are not in memory. `None` if all of these are before `start`.
    fn stored_from(&self, start: EntryId, first: EntryId, block: &IndexedBlock) -> Option<(BlockKey, u32)> {
        let is_wanted = match (self.open_at(first), block.held.as_ref().and_then(|held| held.first_id())) {
            (Some(open), _) => start <= open.last_stored,
            (None, Some(held)) => start < held,
            (None, None) => true,
        };
        (is_wanted && block.stored() > 0).then(|| (self.key(first, block), block.stored()))
    }

    /// The blocks that can contain ids from `start` on, oldest first.
    fn blocks_from(&self, start: EntryId) -> impl Iterator<Item = (EntryId, &IndexedBlock)> {
        let from = self.blocks.containing(start).map_or(start, |(first, _)| first);
        self.blocks.range(from..)
    }

    /// Passes the entries after `after` to `visit`, oldest first, until it returns false.
    pub(crate) fn scan(
        &self,
        after: EntryId,
        blocks: &dyn Blocks,
        mut visit: impl FnMut(EntryRef<'_>) -> bool,
    ) -> Result<(), BlockError> {
        for (first, block) in self.blocks_from(after) {
            if block.meta.last_live <= after {
                continue;
            }
            let body = match after.next() {
                Some(start) => self.view_from(start, first, block, blocks)?,
                None => return Ok(()),
            };
            for (position, entry) in body.iter() {
                if entry.id() > after && !is_dead(block.meta.dead, position) && !visit(entry) {
                    return Ok(());
                }
            }
        }
        Ok(())
    }

    /// The first entry after `after` that is known without a read from the store. It is in the same block as the very first.
    pub(crate) fn early_id_after(&self, after: EntryId) -> Option<EntryId> {
        let start = after.next().filter(|start| *start <= self.counters.last_id)?;
        let from = self.blocks.containing(start).map_or(start, |(first, _)| first);
        let (_, block) = self.blocks.range(from..).find(|(_, block)| start <= block.meta.last_live)?;
        if start <= block.meta.first_live {
            return Some(block.meta.first_live);
        }
        let mut held = block.held.iter().flat_map(|held| (usize::from(block.held_from)..).zip(held.iter()));
        let first = held.find(|(position, entry)| start <= entry.id() && !is_dead(block.meta.dead, *position));
        Some(first.map_or(block.meta.last_live, |(_, entry)| entry.id()))
    }

    /// Returns what a query needs of the blocks that overlap with a range. Newest first if `reverse`.
    pub(crate) fn plan(&self, start: EntryId, end: EntryId, reverse: bool) -> impl Iterator<Item = PlanPart> {
        let from = self.blocks.containing(start).map_or(start, |(first, _)| first);
        let mut range = (start <= end).then(|| self.blocks.range(from..=end));
        std::iter::from_fn(move || {
            let range = range.as_mut()?;
            if reverse { range.next_back() } else { range.next() }
        })
        .filter(move |(_, block)| block.meta.last_live >= start && block.meta.first_live <= end)
        .map(move |(first, block)| PlanPart {
            stored: self.stored_from(start, first, block),
            held: block.held.clone(),
            held_from: block.held_from.into(),
            dead: block.meta.dead,
            live: block.meta.live(),
            segment: self
                .segment_of(first, block)
                .map(|segment| Box::new((segment, self.next_segment(first, reverse)))),
        })
    }
}

/// Reads exactly the first `entries` entries of a body.
pub(crate) fn get(blocks: &dyn Blocks, key: BlockKey, entries: u32) -> Result<Arc<Block>, BlockError> {
    let body = blocks.get(key, entries)?;
    // Deleted entries are marked by position: with a different body, the marks would apply to other entries.
    if body.len() != entries as usize {
        let problem = format!("{} entries instead of {entries}", body.len());
        return Err(BlockError::Corrupt { key, problem });
    }
    Ok(body)
}

#[cfg(test)]
mod tests;
