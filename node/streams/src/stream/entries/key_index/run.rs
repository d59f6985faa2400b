//! The sorted records of a key index, in pages of the store.
//!
//! ```text
//! page:  group * n
//! group: hash: 16 bytes | length | ids, encoded as in a block
//! ```
//!
//! The ids of one key can fill many pages. Page n is the only value of the entry `0-n` in a second [`Entries`], so the node caches,
//! stores, verifies and deletes the pages like any blocks. Only a directory with the first record of each page is in memory.

use std::ops::Bound::{Excluded, Included, Unbounded};
use std::ops::ControlFlow;

use minicbor::{Decode, Encode};

use super::record::{PageRow, Record, Update};
use crate::encoding::block::{BlockError, BlockKey, Blocks};
use crate::encoding::codec::DecodeError;
use crate::encoding::freeze::Piece;
use crate::encoding::row::row_kind;
use crate::encoding::tracked::TrackedMap;
use crate::limits::KEY_PAGE_BYTES;
use crate::stream::counters::Counters;
use crate::stream::entries::{Entries, Run};
use crate::stream::trim::Bound;
use crate::types::cow_map::CowSet;
use crate::types::entry::Fields;
use crate::types::entry_id::EntryId;
use crate::types::key_hash::KeyHash;
use crate::types::varint;

row_kind! {
    35 "KeyPage" PageKey { index: u64, first: Record } => PageRow, ["number"]
}

/// The part of a [`Run`] that is stored in the head of the stream.
#[derive(Debug, Encode, Decode)]
pub(super) struct RunHead {
    #[n(0)]
    counters: Counters,
    #[n(1)]
    records: u64,
}

/// The keys in a page, each with its encoded ids.
fn groups(mut page: &[u8]) -> impl Iterator<Item = (KeyHash, &[u8])> {
    std::iter::from_fn(move || KeyHash::take(&mut page).zip(varint::take_bytes(&mut page)))
}

fn decode_ids(mut rest: &[u8]) -> impl Iterator<Item = EntryId> {
    let mut previous = EntryId::MIN;
    std::iter::from_fn(move || {
        previous = varint::take_id(&mut rest, previous)?;
        Some(previous)
    })
}

/// The bytes of a page.
fn content(entry: &Fields) -> &[u8] {
    entry.iter().next().map_or(&[], |(_, page)| page)
}

impl Run {
    pub(super) fn new(incarnation: u64) -> Run {
        Run {
            stored: Entries::new(incarnation),
            directory: TrackedMap::default(),
            numbers: CowSet::default(),
            records: 0,
        }
    }

    /// The first record of the page in which a record would be, or that record if it is before all pages.
    fn start_of_page(&self, record: Record) -> Record {
        self.directory.items().floor(&record).map_or(record, |(first, _)| *first)
    }

    fn read(&self, page: PageRow, blocks: &dyn Blocks) -> Result<Fields, BlockError> {
        let fields = self.stored.cursor(blocks).get(page.id())?.map(|entry| entry.to_entry().fields);
        fields.ok_or_else(|| BlockError::Corrupt {
            key: BlockKey { stream: self.stored.stream, first: page.id(), version: 0 },
            problem: "it lacks a page of a key index".to_owned(),
        })
    }

    /// Passes the ids from `first` to `last`, which are records of one key, to `visit`. It reads no page after `visit` has stopped.
    pub(super) fn visit(
        &self,
        (first, last): (Record, Record),
        reverse: bool,
        blocks: &dyn Blocks,
        mut visit: impl FnMut(EntryId) -> ControlFlow<()>,
    ) -> Result<ControlFlow<()>, BlockError> {
        let mut pages = self.directory.items().range(self.start_of_page(first)..=last);
        while let Some((_, page)) = if reverse { pages.next_back() } else { pages.next() } {
            let entry = self.read(*page, blocks)?;
            let Some((_, ids)) = groups(content(&entry)).find(|(key, _)| *key == first.key) else { continue };
            let mut ids: Vec<_> = decode_ids(ids).filter(|id| (first.id..=last.id).contains(id)).collect();
            if reverse {
                ids.reverse();
            }
            if ids.into_iter().try_for_each(&mut visit).is_break() {
                return Ok(ControlFlow::Break(()));
            }
        }
        Ok(ControlFlow::Continue(()))
    }

    /// Passes the records of all keys from `last` down to `visit`. It reads no page after `visit` has stopped.
    pub(super) fn visit_backwards(
        &self,
        last: Record,
        blocks: &dyn Blocks,
        mut visit: impl FnMut(Record) -> ControlFlow<()>,
    ) -> Result<ControlFlow<()>, BlockError> {
        let mut records = Vec::new();
        for (_, page) in self.directory.items().range(..=last).rev() {
            let entry = self.read(*page, blocks)?;
            for (key, ids) in groups(content(&entry)) {
                records.extend(decode_ids(ids).map(|id| Record { key, id }).filter(|record| *record <= last));
            }
            if records.drain(..).rev().try_for_each(&mut visit).is_break() {
                return Ok(ControlFlow::Break(()));
            }
        }
        Ok(ControlFlow::Continue(()))
    }

    /// The stored blocks of the last `count` pages that begin at or before a record, the last one first.
    pub(super) fn blocks_up_to(&self, record: Record, count: usize) -> impl Iterator<Item = (BlockKey, u32)> {
        let pages = self.directory.items().range(..=record).rev().take(count);
        pages.filter_map(|(_, page)| self.block_of(*page))
    }

    fn block_of(&self, page: PageRow) -> Option<(BlockKey, u32)> {
        self.stored.spans_from(page.id()).next()?.stored
    }

    /// The stored blocks of at most `count` pages, from that in which a record would be.
    pub(super) fn blocks_from(&self, record: Record, count: usize) -> impl Iterator<Item = (BlockKey, u32)> {
        let pages = self.directory.items().range(self.start_of_page(record)..).take(count);
        pages.filter_map(|(_, page)| self.block_of(*page))
    }

    /// The first record after `count` pages, from that in which a record would be. `None` if no page follows them.
    pub(super) fn after_pages(&self, record: Record, count: usize) -> Option<Record> {
        self.directory.items().range(self.start_of_page(record)..).nth(count).map(|(first, _)| *first)
    }

    /// Replaces the pages with the records from `start` to before `end` by new ones. These have the `updates`, which are sorted and in
    /// that range, and no id below `first_id`. Returns the number of replaced pages.
    pub(super) fn merge(
        &mut self,
        (start, end): (Record, Option<Record>),
        updates: &[(Record, Update)],
        first_id: Option<EntryId>,
        blocks: &dyn Blocks,
    ) -> Result<usize, BlockError> {
        let old = self.directory.items().range((Included(self.start_of_page(start)), end.map_or(Unbounded, Excluded)));
        let old = old.map(|(first, page)| Ok((*first, self.read(*page, blocks)?)));
        let old: Vec<_> = old.collect::<Result<_, BlockError>>()?;
        for (first, _) in &old {
            if let Some(page) = self.directory.set(*first, None) {
                self.numbers.remove(&page.number);
            }
        }
        let mut writer =
            Writer { run: self, first_id, first: None, last: Record::default(), page: Vec::new(), ids: Vec::new() };
        let mut updates = updates.iter().peekable();
        for (key, ids) in old.iter().flat_map(|(_, entry)| groups(content(entry))) {
            for id in decode_ids(ids) {
                let record = Record { key, id };
                while let Some((earlier, update)) = updates.next_if(|(updated, _)| *updated < record) {
                    writer.push(*earlier, *update);
                }
                writer.run.records = writer.run.records.saturating_sub(1);
                writer
                    .push(record, updates.next_if(|(updated, _)| *updated == record).map_or(Update::Added, |it| it.1));
            }
        }
        updates.for_each(|(record, update)| writer.push(*record, *update));
        writer.end_group();
        writer.end_page();
        let first_used = self.numbers.first().map_or(EntryId::MAX, |number| EntryId::new(0, *number));
        self.stored.trim_blocks(Bound::MinId(first_used), None);
        Ok(old.len())
    }

    pub(super) fn head(&self) -> RunHead {
        RunHead { counters: *self.stored.counters(), records: self.records }
    }

    /// The approximate size of the rows that the next freeze takes.
    pub(super) fn dirty_bytes(&self) -> u64 {
        self.directory.dirty_bytes() + self.stored.dirty_bytes()
    }

    pub(super) fn freeze(&mut self, frozen: &mut Piece) {
        let index = self.stored.stream;
        self.stored.freeze(frozen);
        self.directory.freeze(|first, page| frozen.set(PageKey { index, first }, page));
    }

    pub(super) fn all_rows(&self, blocks: &dyn Blocks, frozen: &mut Piece) -> Result<(), BlockError> {
        for (&first, page) in self.directory.items() {
            frozen.put(PageKey { index: self.stored.stream, first }, *page);
        }
        self.stored.all_rows(blocks, frozen)
    }

    /// Starts to restore with the head. Blocks and then pages are added later.
    pub(super) fn restore(incarnation: u64, RunHead { counters, records }: RunHead) -> Run {
        Run { stored: Entries::restore(incarnation, counters), records, ..Run::new(incarnation) }
    }

    pub(super) fn restore_page(&mut self, first: Record, page: PageRow) -> Result<(), DecodeError> {
        if self.stored.spans_from(page.id()).next().is_none_or(|block| page.id() < block.first) {
            return Err(DecodeError::malformed(format!("the page {} of the key index is in no block", page.number)));
        }
        self.numbers.insert(page.number);
        self.directory.restore(first, page);
        Ok(())
    }
}

/// Adds pages with ascending records to a run.
struct Writer<'a> {
    run: &'a mut Run,
    /// The first entry of the stream; `None` if it is empty.
    first_id: Option<EntryId>,
    /// The first and the last record of the new page.
    first: Option<Record>,
    last: Record,
    /// The complete groups of that page, and the ids of its last key.
    page: Vec<u8>,
    ids: Vec<u8>,
}

impl Writer<'_> {
    #[inline]
    fn push(&mut self, record: Record, update: Update) {
        if update == Update::Removed || self.first_id.is_none_or(|first_id| record.id < first_id) {
            return;
        }
        if KEY_PAGE_BYTES <= self.page.len() + self.ids.len() {
            self.end_group();
            self.end_page();
        } else if record.key != self.last.key {
            self.end_group();
        }
        varint::put_id(&mut self.ids, self.last.id, record.id);
        self.first.get_or_insert(record);
        self.last = record;
        self.run.records += 1;
    }

    fn end_group(&mut self) {
        if !self.ids.is_empty() {
            self.last.key.put(&mut self.page);
            varint::put_bytes(&mut self.page, &self.ids);
            self.ids.clear();
            self.last.id = EntryId::MIN;
        }
    }

    fn end_page(&mut self) {
        // A page is far below the limits of an entry.
        let (Some(first), Ok(fields)) = (self.first.take(), Fields::from_pairs([("", &self.page)])) else { return };
        let page = PageRow { number: self.run.stored.counters().last_id.seq + 1 };
        self.run.stored.append_copy(page.id(), &fields);
        self.run.numbers.insert(page.number);
        self.run.directory.set(first, Some(page));
        self.page.clear();
    }
}
