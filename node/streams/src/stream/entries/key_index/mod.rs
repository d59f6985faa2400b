//! The index of a stream's key field: the ids of the entries by the [hash](KeyHash) of their key.
//!
//! Most records are in one sorted [run](run) in the store, so a lookup reads one page. Appends and deletions only add an update to a
//! [buffer](buffer) in memory. When that has more than a share of all records, a timer *sweeps*: it merges the next pages of the run
//! with their updates, and after the last page it begins again.
//!
//! The index is exact, so a condition reads no entry. A trim of the oldest entries needs no updates: lookups and sweeps ignore the ids
//! before the stream's first one. That requires that no id is used twice, so XSETID cannot lower the last id of such a stream.

pub(super) mod buffer;
pub(crate) mod cleaner;
mod gaps;
pub(crate) mod obsolete;
pub(super) mod record;
mod rows;
mod run;
mod search;

use std::ops::Bound::{Excluded, Included, Unbounded};
use std::ops::ControlFlow;

use self::buffer::Buffer;
pub(crate) use self::buffer::JournalKey;
use self::cleaner::{Cleaned, Cleaner};
use self::obsolete::ObsoleteIds;
pub(crate) use self::obsolete::ObsoleteKey;
use self::record::{Indexing, Record, Update};
pub(crate) use self::rows::KeyIndexHead;
pub(crate) use self::run::PageKey;
use super::index::View;
use super::{Entries, KeyIndex, Run};
use crate::encoding::block::{BlockError, BlockKey, Blocks};
use crate::limits::{
    INDEXED_BYTES_MAX, INDEXED_ENTRIES_MAX, INDEXING_WORK, KEY_BUFFER_MIN, KEY_BUFFER_SHARE, OVERDUE_BUFFER_MIN,
    OVERDUE_BUFFER_SHARE, SWEPT_PAGE_WORK, SWEPT_PAGES_MAX, SWEPT_UPDATES_MAX,
};
use crate::types::blob::Blob;
use crate::types::compaction::Compaction;
use crate::types::entry::Fields;
use crate::types::entry_id::EntryId;
use crate::types::key_hash::KeyHash;
use crate::types::names::StreamName;
use crate::types::refusal::Refusal;

impl KeyIndex {
    /// The number that the keys of its rows begin with.
    pub(crate) fn incarnation(&self) -> u64 {
        self.run.stored.stream
    }

    /// The size of its pages in the store.
    pub(crate) fn stored_bytes(&self) -> u64 {
        self.run.stored.counters().bytes
    }

    /// Notes that an entry with these packed fields was appended or deleted.
    fn update(&mut self, id: EntryId, packed: &[u8], update: Update) {
        if self.indexing.is_none_or(|indexing| id <= indexing.last_id)
            && let Some(key) = Fields::find_packed(packed, &self.field)
        {
            let key = KeyHash::of(key);
            self.buffer.push(Record { key, id }, update);
            if update == Update::Removed
                && let Some(pass) = self.cleaner.as_mut().and_then(|cleaner| cleaner.pass.as_mut())
            {
                pass.note_deletion(key);
            }
        }
    }

    /// Returns true if the buffer is too large, or if most records of the run belong to trimmed entries.
    fn needs_sweep(&self, length: u64) -> bool {
        self.buffer.exceeds((length / KEY_BUFFER_SHARE).max(KEY_BUFFER_MIN))
            || length.saturating_mul(2).saturating_add(KEY_BUFFER_MIN) < self.run.records
    }

    /// Merges the next pages with their updates. Returns the work units.
    fn sweep(&mut self, first_id: Option<EntryId>, blocks: &dyn Blocks) -> Result<u64, BlockError> {
        let start = self.buffer.next_to_merge();
        let mut end = self.run.after_pages(start, SWEPT_PAGES_MAX);
        let range = (Included(start), end.map_or(Unbounded, Excluded));
        let mut updates = self.buffer.first_updates(range, SWEPT_UPDATES_MAX + 1);
        if SWEPT_UPDATES_MAX < updates.len() {
            end = updates.pop().map(|(record, _)| record);
        }
        let pages = self.run.merge((start, end), &updates, first_id, blocks)?;
        self.buffer.advance(&updates, end);
        Ok(SWEPT_PAGE_WORK * pages as u64 + updates.len() as u64)
    }

    /// Like [`Run::visit`], but without the records of deleted entries.
    fn visit_run(
        &self,
        (mut first, mut last): (Record, Record),
        reverse: bool,
        blocks: &dyn Blocks,
        mut visit: impl FnMut(EntryId) -> ControlFlow<()>,
    ) -> Result<ControlFlow<()>, BlockError> {
        let key = first.key;
        let mut passage = self.buffer.gaps.passage(key);
        while first <= last {
            let mut gap = None;
            let flow = self.run.visit((first, last), reverse, blocks, |id| {
                if !self.buffer.is_removed(Record { key, id }) {
                    passage.end();
                    return visit(id);
                }
                gap = passage.add(id);
                if gap.is_some() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
            })?;
            match gap {
                None if flow.is_break() => return Ok(flow),
                Some((start, _)) if reverse && let Some(id) = start.prev() => last.id = id,
                Some((_, end)) if !reverse && let Some(id) = end.next() => first.id = id,
                _ => break,
            }
        }
        passage.end();
        Ok(ControlFlow::Continue(()))
    }
}

impl Entries {
    #[inline]
    pub(crate) fn key_index(&self) -> Option<&KeyIndex> {
        self.key_index.as_deref()
    }

    pub(crate) fn key_index_mut(&mut self) -> Option<&mut KeyIndex> {
        self.dirty_head |= self.key_index.is_some();
        self.key_index.as_deref_mut()
    }

    /// `None` unless the stream is compacted.
    pub(crate) fn cleaner(&self) -> Option<&Cleaner> {
        self.key_index()?.cleaner.as_deref()
    }

    pub(crate) fn compaction(&self) -> Option<&Compaction> {
        self.cleaner().map(|cleaner| &cleaner.settings)
    }

    pub(crate) fn cleaned(&self) -> Cleaned {
        self.key_index().map(|index| index.cleaned).unwrap_or_default()
    }

    /// Counts what compaction has deleted from this stream, or from the one that it continues.
    pub(crate) fn count_cleaned(&mut self, Cleaned { entries, tombstones }: Cleaned) {
        if 0 < entries
            && let Some(KeyIndex { cleaned, .. }) = self.key_index_mut()
        {
            cleaned.entries += entries;
            cleaned.tombstones += tombstones;
        }
    }

    /// Turns compaction on or off, or changes it. Returns false if nothing changes, as in a stream without a key field.
    pub(crate) fn set_compaction(&mut self, compaction: Option<&Compaction>) -> bool {
        if self.compaction() == compaction {
            return false;
        }
        let Some(index) = self.key_index_mut() else { return false };
        index.cleaner = compaction.map(|settings| Box::new(Cleaner::new(settings.clone())));
        true
    }

    /// The name of the key field, if the stream has one.
    pub(crate) fn key_field(&self) -> Option<&Blob> {
        self.key_index().map(|index| &index.field)
    }

    /// Returns true while the index lacks entries. They cannot be offloaded then, because a timer must read them.
    pub(crate) fn is_indexing(&self) -> bool {
        self.key_index().is_some_and(|index| index.indexing.is_some())
    }

    /// Refuses unless the index can answer lookups. `stream` is the name of this stream.
    pub(crate) fn require_key_index(&self, stream: &StreamName) -> Result<&KeyIndex, Refusal> {
        let index = self.key_index().ok_or_else(|| Refusal::NoKeyField { stream: stream.clone() })?;
        let Some(Indexing { entries, .. }) = index.indexing else { return Ok(index) };
        let length = self.counters.length;
        Err(Refusal::Indexing { stream: stream.clone(), indexed: entries.min(length), length })
    }

    /// Replaces the index by a new one with this field and incarnation, or by none. Returns the incarnation of the old one.
    pub(crate) fn replace_key_index(&mut self, new: Option<(Blob, u64)>) -> Option<u64> {
        let indexing = (0 < self.counters.length).then(Indexing::default);
        let new = new.map(|(field, incarnation)| {
            let (buffer, run, obsolete) = (Buffer::default(), Run::new(incarnation), ObsoleteIds::default());
            Box::new(KeyIndex { field, indexing, buffer, run, cleaner: None, cleaned: Cleaned::default(), obsolete })
        });
        self.dirty_head = true;
        std::mem::replace(&mut self.key_index, new).map(|old| old.incarnation())
    }

    #[inline]
    pub(super) fn index_appended(&mut self, id: EntryId, fields: &Fields) {
        if let Some(index) = &mut self.key_index {
            index.update(id, fields.packed(), Update::Added);
        }
    }

    /// Must follow the deletion of the marked entries of a block.
    #[inline]
    pub(super) fn index_deleted(&mut self, body: &View, marks: u128) {
        let Some(first_id) = self.first_live() else { return };
        if let Some(index) = &mut self.key_index
            && !crate::mutant!(DeletedEntryStaysIndexed)
        {
            let later = body.marked(marks).filter(|entry| first_id < entry.id());
            later.for_each(|entry| index.update(entry.id(), entry.packed(), Update::Removed));
        }
    }

    /// Removes deleted entries of a key from the run ahead of the sweep, so that lookups need not pass over them. The ids ascend. Their
    /// updates stay in the buffer, and then have no effect.
    pub(crate) fn merge_deleted(
        &mut self,
        key: KeyHash,
        ids: &[EntryId],
        blocks: &dyn Blocks,
    ) -> Result<(), BlockError> {
        let first_id = self.first_live();
        let (Some(index), Some(first), Some(last)) = (&mut self.key_index, ids.first(), ids.last()) else {
            return Ok(());
        };
        let updates: Vec<_> = ids.iter().map(|id| (Record { key, id: *id }, Update::Removed)).collect();
        let end = Record { key, id: last.next().unwrap_or(*last) };
        self.dirty_head = true;
        index.run.merge((Record { key, id: *first }, Some(end)), &updates, first_id, blocks).map(drop)
    }

    /// Returns false if the index must learn the keys in this block before it is deleted.
    pub(crate) fn may_delete_unread(&self, block: EntryId) -> bool {
        self.key_index.is_none() || self.blocks.first().is_some_and(|(first, _)| first == block)
    }

    fn first_live(&self) -> Option<EntryId> {
        (0 < self.counters.length).then_some(self.counters.first_id)
    }

    /// Passes the ids of a key from `start` to `end` to `visit`, until it stops. It reads no entry.
    pub(crate) fn visit_key(
        &self,
        key: KeyHash,
        (start, end): (EntryId, EntryId),
        reverse: bool,
        blocks: &dyn Blocks,
        mut visit: impl FnMut(EntryId) -> ControlFlow<()>,
    ) -> Result<(), BlockError> {
        let (Some(index), Some(first_id)) = (self.key_index(), self.first_live()) else { return Ok(()) };
        let (first, last) = (Record { key, id: start.max(first_id) }, Record { key, id: end });
        if last < first {
            return Ok(());
        }
        // The sweep merges the records of a key in their order, so those in the buffer follow those in the run.
        let newest = || index.buffer.added(first, last);
        if reverse && newest().rev().try_for_each(&mut visit).is_break() {
            return Ok(());
        }
        let in_run = index.visit_run((first, last), reverse, blocks, &mut visit)?;
        if !reverse && in_run.is_continue() {
            let _ = newest().try_for_each(visit);
        }
        Ok(())
    }

    /// The id of the last entry with this key; 0-0 if there is none.
    pub(crate) fn last_id_of(&self, key: KeyHash, blocks: &dyn Blocks) -> Result<EntryId, BlockError> {
        let mut last_id = EntryId::MIN;
        self.visit_key(key, (EntryId::MIN, EntryId::MAX), true, blocks, |id| {
            last_id = id;
            ControlFlow::Break(())
        })?;
        Ok(last_id)
    }

    /// The stored block that [`Entries::last_id_of`] probably reads.
    pub(crate) fn block_for_last_id(&self, key: KeyHash) -> Option<(BlockKey, u32)> {
        let (index, last) = (self.key_index()?, Record { key, id: EntryId::MAX });
        match index.buffer.added(Record { key, id: EntryId::MIN }, last).next_back() {
            Some(_) => None,
            None => index.run.blocks_from(last, 1).next(),
        }
    }

    /// Returns true if the timer of the index is due.
    #[inline]
    pub(crate) fn needs_index_step(&self) -> bool {
        self.key_index().is_some_and(|index| index.indexing.is_some() || index.needs_sweep(self.counters.length))
    }

    /// Returns true if the buffer has grown far beyond the size at which a sweep is due.
    pub(crate) fn is_sweep_overdue(&self) -> bool {
        let limit = (self.counters.length / OVERDUE_BUFFER_SHARE).max(OVERDUE_BUFFER_MIN);
        self.key_index().is_some_and(|index| index.buffer.exceeds(limit))
    }

    /// The stored blocks that the next [step](Entries::index_step) probably reads.
    pub(crate) fn blocks_for_index_step(&self) -> Vec<(BlockKey, u32)> {
        match self.key_index() {
            Some(index) if index.needs_sweep(self.counters.length) => {
                index.run.blocks_from(index.buffer.next_to_merge(), SWEPT_PAGES_MAX).collect()
            }
            Some(KeyIndex { indexing: Some(indexing), .. }) => {
                let mut entries = 0;
                let blocks = self.spans_from(indexing.last_id).take_while(|block| {
                    entries += block.entries;
                    entries < INDEXED_ENTRIES_MAX + 2 * block.entries
                });
                blocks.filter_map(|block| block.stored).collect()
            }
            _ => Vec::new(),
        }
    }

    /// Sweeps if that is due, or else indexes the next entries of an existing stream. Returns the work units.
    pub(crate) fn index_step(&mut self, blocks: &dyn Blocks) -> Result<u64, BlockError> {
        let Some(mut index) = self.key_index.take() else { return Ok(0) };
        let work = match index.indexing {
            _ if index.needs_sweep(self.counters.length) => index.sweep(self.first_live(), blocks),
            Some(indexing) => self.index_next_entries(&mut index, indexing, blocks),
            None => Ok(0),
        };
        self.key_index = Some(index);
        self.dirty_head = true;
        work
    }

    fn index_next_entries(
        &self,
        index: &mut KeyIndex,
        start: Indexing,
        blocks: &dyn Blocks,
    ) -> Result<u64, BlockError> {
        let (mut entries, mut bytes, mut last_id) = (0, 0, start.last_id);
        self.scan(start.last_id, blocks, |entry| {
            (entries, bytes, last_id) = (entries + 1, bytes + entry.packed_len() as u64, entry.id());
            index.indexing = Some(Indexing { last_id, entries: start.entries + entries });
            index.update(last_id, entry.packed(), Update::Added);
            entries < INDEXED_ENTRIES_MAX && bytes < INDEXED_BYTES_MAX
        })?;
        if self.last_live().is_none_or(|last_live| last_live <= last_id) {
            index.indexing = None;
        }
        Ok(INDEXING_WORK * entries.max(bytes * INDEXED_ENTRIES_MAX / INDEXED_BYTES_MAX))
    }
}
