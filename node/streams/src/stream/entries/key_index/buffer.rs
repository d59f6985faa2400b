//! The updates that the sweep has not merged into the run yet.
//!
//! Lookups need them sorted. But with a row for each, every checkpoint would write and delete as many rows as it has entries. So the
//! store has them in the order of their arrival, in the pages of a *journal*, from which a start sorts them again.

use std::ops::RangeBounds;

use minicbor::{Decode, Encode};

use super::gaps::Gaps;
use super::record::{Position, Record, Update};
use crate::encoding::codec::DecodeError;
use crate::encoding::freeze::Piece;
use crate::encoding::row::row_kind;
use crate::encoding::tracked::{RowValue, TrackedMap};
use crate::types::blob::Blob;
use crate::types::cow_map::CowSet;
use crate::types::entry_id::EntryId;
use crate::types::key_hash::KeyHash;
use crate::types::varint;

/// The bytes from which a page of the journal is full.
const PAGE_BYTES: usize = 1_000;
/// About this many updates fill it.
const PAGE_UPDATES: u64 = 40;

row_kind! {
    36 "KeyJournal" JournalKey { index: u64, number: u64 } => JournalPage, ["position", "position.pass", "position.next", "updates"]
}

#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct JournalPage {
    /// Where the sweep was during these updates.
    #[n(0)]
    position: Position,
    /// For each update: 1 if it adds a record or else 0, the hash, and the id as the first one of a block.
    #[n(1)]
    updates: Blob,
}

impl RowValue for JournalPage {
    fn stored_bytes(&self) -> u64 {
        (size_of::<Self>() + self.updates.len()) as u64
    }
}

/// The part of a [`Buffer`] that is stored in the head of the stream.
#[derive(Debug, Encode, Decode)]
pub(super) struct BufferHead {
    #[n(0)]
    next_page: u64,
    #[n(1)]
    open_page: JournalPage,
}

#[derive(Debug, Clone, Default)]
pub(crate) struct Buffer {
    /// They are apart, so that a lookup of the added records does not pass over the removed ones.
    added: CowSet<Record>,
    removed: CowSet<Record>,
    pub(super) gaps: Gaps,
    position: Position,
    /// The full pages by their numbers.
    journal: TrackedMap<u64, JournalPage>,
    next_page: u64,
    /// The updates after those pages.
    open_page: Vec<u8>,
}

impl Buffer {
    /// The record with which the sweep continues.
    pub(super) fn next_to_merge(&self) -> Record {
        self.position.next
    }

    /// Returns true if it has more than `limit` updates. The journal is usually twice as long, but it also has the updates that
    /// cancel each other.
    pub(super) fn exceeds(&self, limit: u64) -> bool {
        let updates = self.added.len() + self.removed.len();
        limit < updates as u64 || 4 * limit < PAGE_UPDATES * self.journal.items().len() as u64
    }

    /// The first `count` updates in a range, in the order of their records.
    pub(super) fn first_updates(&self, range: impl RangeBounds<Record> + Copy, count: usize) -> Vec<(Record, Update)> {
        let added = self.added.range(range).take(count).map(|record| (*record, Update::Added));
        let removed = self.removed.range(range).take(count).map(|record| (*record, Update::Removed));
        let mut updates: Vec<_> = added.chain(removed).collect();
        updates.sort_by_key(|(record, _)| *record);
        updates.truncate(count);
        updates
    }

    /// The ids of the added records from `first` to `last`.
    pub(super) fn added(&self, first: Record, last: Record) -> impl DoubleEndedIterator<Item = EntryId> {
        self.added.range(first..=last).map(|record| record.id)
    }

    /// The added and the removed records up to `last`.
    pub(super) fn updates_up_to(
        &self,
        last: Record,
    ) -> (impl DoubleEndedIterator<Item = Record>, impl DoubleEndedIterator<Item = Record>) {
        (self.added.range(..=last).copied(), self.removed.range(..=last).copied())
    }

    pub(super) fn is_removed(&self, record: Record) -> bool {
        self.removed.ceiling(&record) == Some(&record)
    }

    pub(super) fn push(&mut self, record: Record, update: Update) {
        if update == Update::Removed {
            self.gaps.stop_sharing();
        }
        self.insert(record, update);
        self.open_page.push(u8::from(update == Update::Added));
        record.key.put(&mut self.open_page);
        varint::put_id(&mut self.open_page, EntryId::MIN, record.id);
        if PAGE_BYTES <= self.open_page.len() {
            self.close_page();
        }
    }

    /// A stream never adds an id twice, so a second update of a record is its removal.
    fn insert(&mut self, record: Record, update: Update) {
        if update == Update::Added {
            self.added.insert(record);
        } else if !self.added.remove(&record) {
            self.removed.insert(record);
        }
    }

    fn close_page(&mut self) {
        if !self.open_page.is_empty() {
            self.journal.set(self.next_page, Some(self.copy_of_open_page()));
            self.next_page += 1;
            self.open_page.clear();
        }
    }

    fn copy_of_open_page(&self) -> JournalPage {
        JournalPage { position: self.position, updates: self.open_page[..].into() }
    }

    /// Removes the updates that the sweep has merged, which are all before `next`. `None` ends the pass.
    pub(super) fn advance(&mut self, merged: &[(Record, Update)], next: Option<Record>) {
        self.close_page();
        for (record, update) in merged {
            match update {
                Update::Added => self.added.remove(record),
                Update::Removed => self.removed.remove(record),
            };
        }
        if next.is_none() {
            self.gaps = Gaps::default();
        }
        self.position =
            Position { pass: self.position.pass + u64::from(next.is_none()), next: next.unwrap_or_default() };
        while let Some((&number, page)) = self.journal.items().first_key_value()
            && page.position.after_a_pass() <= self.position
        {
            self.journal.set(number, None);
        }
    }

    pub(super) fn head(&self) -> BufferHead {
        BufferHead { next_page: self.next_page, open_page: self.copy_of_open_page() }
    }

    /// The approximate size of the rows that the next freeze takes, with the head.
    pub(super) fn dirty_bytes(&self) -> u64 {
        self.journal.dirty_bytes() + self.open_page.len() as u64
    }

    /// `index` is the incarnation of the index.
    pub(super) fn freeze(&mut self, index: u64, frozen: &mut Piece) {
        self.journal.freeze(|number, page| frozen.set(JournalKey { index, number }, page));
    }

    pub(super) fn all_rows(&self, index: u64, frozen: &mut Piece) {
        for (&number, page) in self.journal.items() {
            frozen.put(JournalKey { index, number }, page.clone());
        }
    }

    /// Starts to restore with the head. The pages are added later, in their order.
    pub(super) fn restore(BufferHead { next_page, open_page }: BufferHead) -> Buffer {
        Buffer { position: open_page.position, next_page, open_page: open_page.updates.to_vec(), ..Buffer::default() }
    }

    pub(super) fn restore_page(&mut self, number: u64, page: JournalPage) -> Result<(), DecodeError> {
        self.replay(&page)?;
        self.journal.restore(number, page);
        Ok(())
    }

    pub(super) fn finish_restore(&mut self) -> Result<(), DecodeError> {
        let pages = self.journal.items();
        let first = pages.keys().next().copied().unwrap_or(self.next_page);
        if first.checked_add(pages.len() as u64) != Some(self.next_page) {
            return Err(DecodeError::malformed("the journal of the key index has a gap"));
        }
        self.replay(&self.copy_of_open_page())
    }

    /// Inserts the updates of a page that the sweep has not merged.
    fn replay(&mut self, page: &JournalPage) -> Result<(), DecodeError> {
        let mut rest = &page.updates[..];
        while let Some(&kind) = rest.split_off_first() {
            let parts = KeyHash::take(&mut rest).zip(varint::take_id(&mut rest, EntryId::MIN));
            let (key, id) = parts.ok_or_else(|| DecodeError::malformed("the journal of the key index is malformed"))?;
            let record = Record { key, id };
            if self.position <= page.position.of_merge(record) {
                self.insert(record, if kind == 1 { Update::Added } else { Update::Removed });
            }
        }
        Ok(())
    }
}
