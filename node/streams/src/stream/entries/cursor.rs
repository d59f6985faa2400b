//! Looks up single entries by id.

use super::Entries;
use super::index::{IndexedBlock, View, is_dead};
use crate::encoding::block::{BlockError, BlockKey, Blocks, EntryRef};
use crate::encoding::outline::{FieldNames, Outline, OutlinedEntry};
use crate::types::entry::Entry;
use crate::types::entry_id::EntryId;

/// Looks up entries of one stream by id.
pub(crate) struct Cursor<'a> {
    entries: &'a Entries,
    blocks: &'a dyn Blocks,
    at: Option<(EntryId, &'a IndexedBlock, View)>,
    /// The outline that was used last.
    outline: Option<(BlockKey, Outline)>,
}

/// Where the store has an entry. The body never changes, so later commands do not affect what is read from it.
#[derive(Debug, Clone, Copy)]
pub(crate) struct StoredEntry {
    id: EntryId,
    key: BlockKey,
    /// The number of entries in the stored body.
    entries: u32,
    /// Which of them were deleted at the time of the lookup.
    dead: u128,
}

impl Entries {
    /// Looks up entries by id. The last block is cached, since ids are mostly in order.
    pub(crate) fn cursor<'a>(&'a self, blocks: &'a dyn Blocks) -> Cursor<'a> {
        Cursor { entries: self, blocks, at: None, outline: None }
    }
}

impl<'a> Cursor<'a> {
    /// Returns the entry; `None` if it is not in the stream.
    pub(crate) fn get(&mut self, id: EntryId) -> Result<Option<EntryRef<'_>>, BlockError> {
        match self.block_of(id) {
            Some((first, block)) => self.get_from(id, first, block),
            None => Ok(None),
        }
    }

    pub(crate) fn contains(&mut self, id: EntryId) -> Result<bool, BlockError> {
        Ok(self.get(id)?.is_some())
    }

    /// As [`Cursor::get`], but prefers the outline to a stored body. `names` returns the fields that the caller needs, or `None` for all.
    /// It must return the same in each call.
    pub(crate) fn get_outlined(
        &mut self,
        id: EntryId,
        names: impl FnOnce() -> Option<FieldNames>,
    ) -> Result<Option<OutlinedEntry<'_>>, BlockError> {
        let Some((first, block)) = self.block_of(id) else { return Ok(None) };
        let Some((key, entries)) = self.entries.stored_from(id, first, block) else {
            return Ok(self.get_from(id, first, block)?.map(OutlinedEntry::from));
        };
        if self.outline.as_ref().is_none_or(|(last, _)| *last != key) {
            let outline = names().map_or(Ok(None), |names| self.blocks.outline(key, entries, &names))?;
            self.outline = outline.map(|outline| (key, outline));
        }
        if self.outline.is_none() {
            return Ok(self.get_from(id, first, block)?.map(OutlinedEntry::from));
        }
        let stored = self.outline.iter().flat_map(|(_, outline)| outline.iter()).take(entries as usize);
        Ok(match stored.enumerate().find(|(_, entry)| id <= entry.id()) {
            Some((position, entry)) if entry.id() == id && !is_dead(block.meta.dead, position) => Some(entry),
            _ => None,
        })
    }

    /// Returns `None` unless [`Cursor::get`] would need a stored body.
    pub(crate) fn find_stored(&self, id: EntryId) -> Option<StoredEntry> {
        let (first, block) = self.block_of(id)?;
        let (key, entries) = self.entries.stored_from(id, first, block)?;
        Some(StoredEntry { id, key, entries, dead: block.meta.dead })
    }

    /// The block between whose first and last entry the id is.
    #[inline]
    fn block_of(&self, id: EntryId) -> Option<(EntryId, &'a IndexedBlock)> {
        match self.at {
            // The ranges of live ids do not overlap.
            Some((first, block, _)) if block.meta.spans(id) => Some((first, block)),
            _ => self.entries.blocks.containing(id).filter(|(_, block)| block.meta.spans(id)),
        }
    }

    #[inline]
    fn get_from(
        &mut self,
        id: EntryId,
        first: EntryId,
        block: &'a IndexedBlock,
    ) -> Result<Option<EntryRef<'_>>, BlockError> {
        let is_there = |at: &View| at.is_whole() || self.entries.stored_from(id, first, block).is_none();
        if !self.at.as_ref().is_some_and(|(at, _, body)| *at == first && is_there(body)) {
            self.at = Some((first, block, self.entries.view_from(id, first, block, self.blocks)?));
        }
        let Some((_, block, body)) = &self.at else { return Ok(None) };
        let live = body.position(id).filter(|position| !is_dead(block.meta.dead, *position));
        Ok(live.and_then(|position| body.get(position)))
    }
}

impl StoredEntry {
    /// Returns `None` if the entry was not in the stream at the time of the lookup.
    pub(crate) fn read(&self, blocks: &dyn Blocks) -> Result<Option<Entry>, BlockError> {
        let body = super::get(blocks, self.key, self.entries)?;
        let live = body.position(self.id).ok().filter(|position| !is_dead(self.dead, *position));
        Ok(live.and_then(|position| body.get(position)).map(EntryRef::to_entry))
    }
}
