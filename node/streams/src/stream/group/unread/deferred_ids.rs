//! The ids of a group's deferred entries, so that a partition finds its next entries without reading those of the others.
//!
//! Each partition has a list of pages with a few hundred ids. Only its first and its last page are in memory. The others are the
//! entries of a second [`Entries`], which has the incarnation of the group, so the node stores, verifies and deletes them like any blocks.
//! The [ranges](super::DeferredRange) decide what is deferred: a list may still have ids that were deleted, or lie before its range.

use minicbor::{Decode, Encode};

use super::Partition;
use crate::encoding::block::{BlockError, BlockKey, Blocks};
use crate::encoding::codec::DecodeError;
use crate::encoding::freeze::Piece;
use crate::encoding::row::row_kind;
use crate::encoding::tracked::{RowValue, TrackedMap};
use crate::limits::DEFERRED_PAGE_BYTES;
use crate::stream::counters::Counters;
use crate::stream::entries::Entries;
use crate::types::blob::Blob;
use crate::types::cow_map::CowSet;
use crate::types::entry::Fields;
use crate::types::entry_id::EntryId;
use crate::types::varint;

row_kind! {
    33 "DeferredIds" DeferredIdsKey { group: u64, tenant: u64, part: u64, first: EntryId } => IdPage, ["last", "ids", "number"]
}

#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct IdPage {
    #[n(0)]
    last: EntryId,
    /// The ids after the first one, encoded as in a block. Empty if the page has a number.
    #[n(1)]
    ids: Blob,
    /// The ids are the only value of the stored entry `0-number`.
    #[n(2)]
    number: Option<u64>,
}

impl RowValue for IdPage {
    fn stored_bytes(&self) -> u64 {
        (size_of::<Self>() + self.ids.len()) as u64
    }
}

/// The part of [`DeferredIds`] that is stored in the head of the group.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct DeferredIdsHead {
    #[n(0)]
    is_complete: bool,
    #[n(1)]
    counters: Counters,
    /// Set while the lists are rebuilt.
    #[n(2)]
    listed_up_to: Option<EntryId>,
}

#[derive(Debug, Clone)]
pub(crate) struct DeferredIds {
    /// The lists have all deferred entries up to this id, and no later ones.
    listed_up_to: EntryId,
    dirty_head: bool,
    /// By their first ids.
    pages: TrackedMap<(Partition, EntryId), IdPage>,
    pub(crate) stored: Entries,
    /// The numbers that pages have. A block is deleted with the last of its pages, so it is never rewritten.
    numbers: CowSet<u64>,
    group: u64,
}

fn decode_ids(first: EntryId, mut rest: &[u8]) -> impl Iterator<Item = EntryId> {
    std::iter::successors(Some(first), move |previous| varint::take_id(&mut rest, *previous))
}

impl DeferredIds {
    /// `group` is the group's incarnation.
    pub(crate) fn new(group: u64) -> DeferredIds {
        let (pages, numbers) = Default::default();
        DeferredIds {
            listed_up_to: EntryId::MIN,
            dirty_head: false,
            pages,
            stored: Entries::new(group),
            numbers,
            group,
        }
    }

    pub(super) fn listed_up_to(&self) -> EntryId {
        self.listed_up_to
    }

    pub(crate) fn set_listed_up_to(&mut self, id: EntryId) {
        self.dirty_head |= std::mem::replace(&mut self.listed_up_to, id) != id;
    }

    fn pages_of(&self, partition: Partition) -> impl DoubleEndedIterator<Item = (EntryId, &IdPage)> {
        let pages = self.pages.items().range((partition, EntryId::MIN)..=(partition, EntryId::MAX));
        pages.map(|((_, first), page)| (*first, page))
    }

    /// Adds ascending ids to the end of a list. With them, the lists are complete up to `listed_up_to`.
    pub(crate) fn extend(&mut self, partition: Partition, ids: &[EntryId], listed_up_to: EntryId) {
        self.set_listed_up_to(listed_up_to);
        let tail = self.pages_of(partition).next_back();
        let mut last = tail.map_or(EntryId::MIN, |(_, page)| page.last);
        let mut open = tail.filter(|(_, page)| page.number.is_none()).map(|(first, page)| (first, page.ids.to_vec()));
        for &id in ids {
            // After XSETID, a stream can repeat ids. Its groups have lost their lists then, so this never happens.
            if id <= last {
                continue;
            }
            match &mut open {
                Some((_, bytes)) if bytes.len() < DEFERRED_PAGE_BYTES => varint::put_id(bytes, last, id),
                _ => {
                    if let Some((first, bytes)) = open.replace((id, Vec::new())) {
                        self.close(partition, (first, last), &bytes);
                    }
                }
            }
            last = id;
        }
        if let Some((first, bytes)) = open {
            self.pages.set((partition, first), Some(IdPage { last, ids: bytes[..].into(), number: None }));
        }
    }

    /// Moves a full page out of memory, unless it is the first one.
    fn close(&mut self, partition: Partition, (first, last): (EntryId, EntryId), ids: &[u8]) {
        let is_later = self.pages_of(partition).next().is_some_and(|(other, _)| other < first);
        let page = match Fields::from_pairs([("", ids)]) {
            Ok(fields) if is_later => {
                let number = self.stored.counters().last_id.seq + 1;
                self.stored.append_copy(EntryId::new(0, number), &fields);
                self.numbers.insert(number);
                IdPage { last, ids: "".into(), number: Some(number) }
            }
            _ => IdPage { last, ids: ids.into(), number: None },
        };
        self.pages.set((partition, first), Some(page));
    }

    fn release(&mut self, number: u64) {
        self.numbers.remove(&number);
        let block = self.stored.spans_from(EntryId::new(0, number)).next();
        if let Some(block) = block.filter(|it| self.numbers.range(it.first.seq..=it.last.seq).next().is_none()) {
            self.stored.delete_block(block.key);
        }
    }

    /// Removes the pages of a partition that have no id after this one.
    pub(crate) fn remove_up_to(&mut self, partition: Partition, id: EntryId) {
        loop {
            let page = self.pages_of(partition).next().filter(|(_, page)| page.last <= id);
            let Some((first, number)) = page.map(|(first, page)| (first, page.number)) else { return };
            self.pages.set((partition, first), None);
            number.into_iter().for_each(|number| self.release(number));
        }
    }

    /// The ids of a partition after an id, up to the end of their page. It removes the earlier pages.
    pub(crate) fn next_ids(
        &mut self,
        partition: Partition,
        after: EntryId,
        blocks: &dyn Blocks,
    ) -> Result<Vec<EntryId>, BlockError> {
        self.remove_up_to(partition, after);
        let Some((first, mut page)) = self.pages_of(partition).next().map(|(first, page)| (first, page.clone())) else {
            return Ok(Vec::new());
        };
        if let Some(number) = page.number.take() {
            page.ids = self.load(number, blocks)?;
            self.pages.set((partition, first), Some(page.clone()));
            self.release(number);
        }
        Ok(decode_ids(first, &page.ids).filter(|id| after < *id).collect())
    }

    fn load(&self, number: u64, blocks: &dyn Blocks) -> Result<Blob, BlockError> {
        let id = EntryId::new(0, number);
        let mut cursor = self.stored.cursor(blocks);
        let ids = cursor.get(id)?.and_then(|entry| Fields::find_packed(entry.packed(), b""));
        ids.map(Blob::from).ok_or_else(|| BlockError::Corrupt {
            key: BlockKey { stream: self.group, first: id, version: 0 },
            problem: "it lacks a page of deferred ids".to_owned(),
        })
    }

    /// Empties all lists. Must be called if the ranges may have got other entries than those in the lists.
    pub(crate) fn clear(&mut self) {
        self.listed_up_to = EntryId::MIN;
        self.dirty_head = true;
        while let Some((&(partition, _), _)) = self.pages.items().first_key_value() {
            self.remove_up_to(partition, EntryId::MAX);
        }
    }

    pub(super) fn take_dirty_head(&mut self) -> bool {
        std::mem::take(&mut self.dirty_head) | self.stored.take_dirty_head()
    }

    pub(crate) fn head(&self) -> DeferredIdsHead {
        let listed_up_to = Some(self.listed_up_to).filter(|id| ![EntryId::MIN, EntryId::MAX].contains(id));
        DeferredIdsHead {
            listed_up_to,
            is_complete: self.listed_up_to == EntryId::MAX,
            counters: *self.stored.counters(),
        }
    }

    /// The approximate size of the rows that the next freeze takes.
    pub(crate) fn dirty_bytes(&self) -> u64 {
        self.pages.dirty_bytes() + self.stored.dirty_bytes()
    }

    /// Takes the changes since the last freeze, except those of the head.
    pub(crate) fn freeze(&mut self, frozen: &mut Piece) {
        let group = self.group;
        self.stored.freeze(frozen);
        self.pages.freeze(|(Partition { tenant, part }, first), page| {
            frozen.set(DeferredIdsKey { group, tenant, part, first }, page);
        });
    }

    pub(crate) fn all_rows(&self, blocks: &dyn Blocks, frozen: &mut Piece) -> Result<(), BlockError> {
        for (&(Partition { tenant, part }, first), page) in self.pages.items() {
            frozen.put(DeferredIdsKey { group: self.group, tenant, part, first }, page.clone());
        }
        self.stored.all_rows(blocks, frozen)
    }

    /// Starts to restore with the head. Blocks and then pages are added later.
    pub(crate) fn restore(group: u64, head: DeferredIdsHead) -> DeferredIds {
        let listed_up_to = if head.is_complete { EntryId::MAX } else { head.listed_up_to.unwrap_or(EntryId::MIN) };
        DeferredIds { listed_up_to, stored: Entries::restore(group, head.counters), ..DeferredIds::new(group) }
    }

    pub(crate) fn restore_page(&mut self, key: DeferredIdsKey, page: IdPage) -> Result<(), DecodeError> {
        if let Some(number) = page.number {
            if self.stored.spans_from(EntryId::new(0, number)).next().is_none_or(|block| number < block.first.seq) {
                return Err(DecodeError::malformed(format!("the page {number} of deferred ids is in no block")));
            }
            self.numbers.insert(number);
        }
        self.pages.restore((Partition { tenant: key.tenant, part: key.part }, key.first), page);
        Ok(())
    }
}
