//! The blocks of a stream by their first ids.

use std::ops::RangeBounds;

use super::index::IndexedBlock;
use crate::types::cow_map::CowMap;
use crate::types::entry_id::EntryId;

/// An ordered map that keeps its last element outside the tree: appends need no search, and a stream with one block does not
/// allocate a node of the tree.
#[derive(Debug, Clone, Default)]
pub(super) struct BlockMap {
    older: CowMap<EntryId, IndexedBlock>,
    /// `None` only if `older` is empty.
    last: Option<(EntryId, Box<IndexedBlock>)>,
}

impl BlockMap {
    pub(super) fn first(&self) -> Option<(EntryId, &IndexedBlock)> {
        self.older.first_key_value().map(|(first, block)| (*first, block)).or_else(|| self.last())
    }

    pub(super) fn last(&self) -> Option<(EntryId, &IndexedBlock)> {
        self.last.as_ref().map(|(first, block)| (*first, &**block))
    }

    pub(super) fn last_mut(&mut self) -> Option<(EntryId, &mut IndexedBlock)> {
        self.last.as_mut().map(|(first, block)| (*first, &mut **block))
    }

    pub(super) fn get(&self, first: EntryId) -> Option<&IndexedBlock> {
        match &self.last {
            Some((last, block)) if *last == first => Some(block),
            _ => self.older.get(&first),
        }
    }

    pub(super) fn get_mut(&mut self, first: EntryId) -> Option<&mut IndexedBlock> {
        match &mut self.last {
            Some((last, block)) if *last == first => Some(block),
            _ => self.older.get_mut(&first),
        }
    }

    /// The last block that starts at or before `id`.
    pub(super) fn containing(&self, id: EntryId) -> Option<(EntryId, &IndexedBlock)> {
        let older = || self.older.floor(&id).map(|(first, block)| (*first, block));
        self.last().filter(|(last, _)| *last <= id).or_else(older)
    }

    pub(super) fn range(
        &self,
        range: impl RangeBounds<EntryId>,
    ) -> impl DoubleEndedIterator<Item = (EntryId, &IndexedBlock)> {
        let last = self.last().filter(|(last, _)| range.contains(last));
        self.older.range(range).map(|(first, block)| (*first, block)).chain(last)
    }

    /// Adds a block, or replaces the one with the same first id.
    pub(super) fn insert(&mut self, first: EntryId, block: IndexedBlock) {
        if self.last().is_some_and(|(last, _)| first < last) {
            self.older.insert(first, block);
        } else if let Some((last, block)) = self.last.replace((first, Box::new(block)))
            && last != first
        {
            self.older.insert(last, *block);
        }
    }

    pub(super) fn remove(&mut self, first: EntryId) -> Option<IndexedBlock> {
        let Some((_, block)) = self.last.take_if(|(last, _)| *last == first) else { return self.older.remove(&first) };
        self.last = self.older.pop_last().map(|(last, block)| (last, Box::new(block)));
        Some(*block)
    }
}
