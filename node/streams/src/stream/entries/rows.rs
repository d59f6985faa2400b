//! The rows of a stream's entries: one index row per block, and the rows of its body.

use std::sync::Arc;

use super::index::{BlockIndexKey, GoneBlocks, IndexedBlock, Open};
use super::{Entries, IndexRow};
use crate::encoding::block::{Block, BlockError, BlockKey, Blocks};
use crate::encoding::codec::DecodeError;
use crate::encoding::freeze::{FrozenBody, Piece};
use crate::limits::BLOCK_ENTRIES;
use crate::stream::counters::Counters;
use crate::types::entry_id::EntryId;

/// The approximate size of an index row with the key of a body.
const INDEX_ROW_BYTES: u64 = 96;
/// The key of an index row or of a body, which is all that its deletion writes.
const KEY_BYTES: u64 = 36;

impl Entries {
    /// The approximate size of the rows that the next freeze takes, besides the entries in the commands since the last one.
    pub(crate) fn dirty_bytes(&self) -> u64 {
        INDEX_ROW_BYTES * self.dirty_blocks.len() as u64
            + KEY_BYTES * u64::from(self.gone_rows)
            + self.copied_bytes
            + self.segments().map_or(0, |segments| segments.dirty_bytes())
            + self.key_index().map_or(0, |index| index.dirty_bytes())
    }

    /// Returns true if the head row must be written, and resets the mark.
    pub(crate) fn take_dirty_head(&mut self) -> bool {
        std::mem::take(&mut self.dirty_head)
    }

    /// Takes the changes since the last freeze.
    pub(crate) fn freeze(&mut self, frozen: &mut Piece) {
        self.gone_rows = 0;
        self.copied_bytes = 0;
        if let Some(segments) = &mut self.segments {
            segments.freeze(self.stream, frozen);
        }
        if let Some(index) = &mut self.key_index {
            index.freeze(self.stream, frozen);
        }
        if !self.gone.is_empty() {
            frozen.delete(GoneBlocks(self.stream, std::mem::take(&mut self.gone)));
        }
        for &first in std::mem::take(&mut self.dirty_blocks).iter() {
            let open = self.open_at(first).map(|open| open.last);
            let Some(block) = self.blocks.get_mut(first).filter(|block| !block.is_segment) else { continue };
            if let Some(held) = &block.held
                && u32::from(block.written) < block.meta.entries
            {
                let key = BlockKey { stream: self.stream, first, version: block.meta.version };
                let written_from = block.written.into();
                let held_from = block.held_from.into();
                frozen.bodies.push(FrozenBody {
                    key,
                    written_from,
                    held_from,
                    entries: held.clone(),
                    outlined_fields: None,
                    owner: None,
                });
                block.parts |= 1u128 << block.written;
                block.written = block.meta.entries as u8;
            }
            block.indexed = true;
            let parts = (block.parts != 1).then_some(block.parts);
            let row = IndexRow { meta: block.meta, body: None, open, parts };
            frozen.put(BlockIndexKey { stream: self.stream, first }, row);
        }
    }

    /// Removes stored entries of a block from memory, if the body is still the current one. The caller frees what
    /// contained them.
    pub(crate) fn thaw(&mut self, body: &FrozenBody) -> Option<Arc<Block>> {
        let is_last = self.is_last(body.key.first);
        let block = self.blocks.get_mut(body.key.first)?;
        if block.meta.version != body.key.version || u32::from(block.written) < body.written() {
            return None;
        }
        let held = block.drop_first(body.written())?;
        if let (Some(open), Some(last)) = (self.open.as_mut().filter(|_| is_last), body.entries.last_id()) {
            open.last_stored = last;
        }
        Some(held)
    }

    /// All rows, with each body in a single one. Does not depend on which entries are in memory or on how bodies are
    /// stored.
    pub(crate) fn all_rows(&self, blocks: &dyn Blocks, frozen: &mut Piece) -> Result<(), BlockError> {
        if let Some(segments) = self.segments() {
            segments.all_rows(self.stream, frozen);
        }
        if let Some(index) = self.key_index() {
            index.all_rows(blocks, frozen)?;
        }
        for (first, block) in self.blocks.range(..).filter(|(_, block)| !block.is_segment) {
            let open = self.open_at(first).map(|open| open.last);
            let row = IndexRow { meta: block.meta, body: None, open, parts: None };
            frozen.put(BlockIndexKey { stream: self.stream, first }, row);
            let body = Block::from_entries(self.view(first, block, blocks)?.iter().map(|(_, entry)| entry));
            let key = self.key(first, block);
            let entries = Arc::new(if frozen.has_blanks { body.with_blanks(block.meta.dead) } else { body });
            frozen.bodies.push(FrozenBody {
                key,
                written_from: 0,
                held_from: 0,
                entries,
                outlined_fields: None,
                owner: None,
            });
        }
        Ok(())
    }

    /// Starts to restore the entries from the counters of the head row. The blocks are added later.
    pub(crate) fn restore(stream: u64, counters: Counters) -> Entries {
        Entries { counters, ..Entries::new(stream) }
    }

    /// Adds the next block from its index row.
    pub(crate) fn restore_block(&mut self, first: EntryId, row: IndexRow) -> Result<(), DecodeError> {
        let meta = row.meta;
        let Counters { bodies, last_id, .. } = self.counters;
        let in_mask = meta.entries as usize <= BLOCK_ENTRIES && meta.dead.checked_shr(meta.entries).unwrap_or(0) == 0;
        let in_order = first <= meta.first_live
            && meta.first_live <= meta.last_live
            && self.last_live().is_none_or(|last| last < first);
        let is_measured = meta.live_bytes <= meta.bytes && (meta.dead != 0 || meta.live_bytes == meta.bytes);
        let is_numbered = (1..=bodies).contains(&meta.version);
        if !in_mask || !in_order || !is_measured || !is_numbered || meta.live() == 0 {
            return Err(malformed(format!("the index row of block {first} is inconsistent")));
        }
        if let (Some(_), Some((previous, _))) = (self.open, self.blocks.last()) {
            return Err(malformed(format!("block {previous} is open but not the last")));
        }
        let (block, open) = row.into_block().map_err(|problem| malformed(format!("block {first}: {problem}")))?;
        // Entries will be appended to an open block, so its order matters even if the last entries are deleted.
        if open.is_some_and(|open| open.last < meta.last_live || last_id < open.last) {
            return Err(malformed(format!("open block {first} does not end before the last id {last_id}")));
        }
        self.open = open;
        self.deleted_bytes += meta.deleted_bytes();
        self.blocks.insert(first, block);
        Ok(())
    }

    /// Compares the blocks with the counters of the head row, which reveal missing rows.
    pub(crate) fn finish_restore(&mut self) -> Result<(), DecodeError> {
        let head = self.counters;
        let metas = || self.blocks.range(..).map(|(_, block)| block.meta);
        let length: u64 = metas().map(|meta| meta.live()).sum();
        let bytes: u64 = metas().map(|meta| u64::from(meta.live_bytes)).sum();
        if (length, bytes) != (head.length, head.bytes) {
            let in_head = format!("{} of {} bytes in the head", head.length, head.bytes);
            return Err(malformed(format!("{length} entries of {bytes} bytes in blocks, {in_head}")));
        }
        // The next entry gets an id after the last id: a smaller last id would violate the order.
        if self.last_live().is_some_and(|last| head.last_id < last) {
            return Err(malformed(format!("last id {} is smaller than that of an entry", head.last_id)));
        }
        self.refresh_first_id();
        self.assume_trimmed();
        self.dirty_head = false;
        self.key_index.as_mut().map_or(Ok(()), |index| index.finish_restore())
    }
}

fn malformed(problem: String) -> DecodeError {
    DecodeError::Malformed { problem }
}

impl IndexRow {
    fn into_block(self) -> Result<(IndexedBlock, Option<Open>), String> {
        let IndexRow { meta, body, open, parts } = self;
        let Some(body) = body else {
            let parts = parts.unwrap_or(1);
            if parts & 1 == 0 || parts.checked_shr(meta.entries).unwrap_or(0) != 0 {
                return Err("the rows of its body do not match its length".to_owned());
            }
            let written = meta.entries as u8;
            let block =
                IndexedBlock { meta, parts, held: None, held_from: written, written, indexed: true, is_segment: false };
            return Ok((block, open.map(|last| Open { last, last_stored: last })));
        };
        // An open block as written by the first release.
        let body = Block::decode(body.into()).map_err(|error| error.to_string())?;
        let Some(last) = body.last_id().filter(|_| meta.describes(&body)) else {
            return Err("its body does not match its index row".to_owned());
        };
        let held = Some(Arc::new(body));
        let block = IndexedBlock { meta, parts: 0, held, held_from: 0, written: 0, indexed: true, is_segment: false };
        Ok((block, Some(Open { last, last_stored: EntryId::MIN })))
    }
}
