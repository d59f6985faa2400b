//! Pending entries by id, in pages, of which each is stored as a row.
//!
//! A page contains the pending ids from its own key to the key of the next page; the first page has the key 0-0. Ids
//! are mostly added and removed in order, so a full last page is followed by a new one instead of being split.

use std::sync::Arc;

use minicbor::{Encode, Encoder, encode};

use super::Pending;
use crate::encoding::codec::{self, DecodeError};
use crate::encoding::freeze::Piece;
use crate::encoding::row::row_kind;
use crate::limits::PAGE_ENTRIES;
use crate::types::cow_map::{CowMap, CowSet};
use crate::types::entry_id::EntryId;

/// What a changed page, and each entry in it, adds to the dirty bytes that a checkpoint must write. Less than their
/// size in the store: they remain in memory, so only the duration of the checkpoint matters.
const PAGE_DIRTY_BYTES: u64 = 48;
const ENTRY_DIRTY_BYTES: u64 = 12;

row_kind! {
    /// The pending entries from the id `from` to the next page.
    7 "Pending" PendingKey { group: u64, from: EntryId } => SharedPage,
    [".id", ".consumer", ".delivered_ms", ".delivery_count", ".put_number"]
}

/// A page that a checkpoint shares with the group.
pub(crate) struct SharedPage(Arc<Vec<Pending>>);

impl Encode<()> for SharedPage {
    fn encode<W: encode::Write>(&self, e: &mut Encoder<W>, (): &mut ()) -> Result<(), encode::Error<W::Error>> {
        e.encode(&*self.0)?.ok()
    }
}

#[derive(Debug, Clone, Default)]
pub(super) struct Pages {
    /// Shared with the code that writes them to the store: a page that changes in the meantime is copied.
    pages: CowMap<EntryId, Arc<Vec<Pending>>>,
    marks: Marks,
}

/// Tracks the changes of pages.
#[derive(Debug, Clone, Default)]
struct Marks {
    /// Pages that changed since the last freeze, including deleted ones.
    dirty: CowSet<EntryId>,
    /// The number of entries in the dirty pages.
    dirty_entries: u64,
}

impl Marks {
    /// Must be called before a page changes; `before` is the page, or `None` if it does not exist.
    fn change(&mut self, key: EntryId, before: Option<&Arc<Vec<Pending>>>) {
        if self.dirty.insert(key) {
            self.dirty_entries += before.map_or(0, |page| page.len() as u64);
        }
    }
}

impl Pages {
    pub(super) fn get(&self, id: EntryId) -> Option<&Pending> {
        let (_, page) = self.pages.floor(&id)?;
        page.get(position(page, id).ok()?)
    }

    /// Returns the previous pending entry with this id.
    pub(super) fn put(&mut self, pending: Pending) -> Option<Pending> {
        let id = pending.id;
        let Some((&key, page)) = self.pages.floor_mut(&id) else {
            self.marks.change(EntryId::MIN, None);
            self.marks.dirty_entries += 1;
            self.pages.insert(EntryId::MIN, Arc::new(vec![pending]));
            return None;
        };
        match position(page, id) {
            Ok(at) => {
                self.marks.change(key, Some(page));
                return Arc::make_mut(page).get_mut(at).map(|old| std::mem::replace(old, pending));
            }
            Err(at) if page.len() < PAGE_ENTRIES => {
                self.marks.change(key, Some(page));
                Arc::make_mut(page).insert(at, pending);
            }
            Err(at) if at == page.len() => {
                self.marks.change(id, None);
                self.pages.insert(id, Arc::new(vec![pending]));
            }
            Err(at) => {
                self.marks.change(key, Some(page));
                let page = Arc::make_mut(page);
                let mut right = page.split_off(PAGE_ENTRIES / 2);
                match at.checked_sub(page.len()) {
                    Some(at) if at > 0 => right.insert(at, pending),
                    _ => page.insert(at, pending),
                }
                if let Some(first) = right.first().map(|pending| pending.id) {
                    self.marks.change(first, None);
                    self.pages.insert(first, Arc::new(right));
                }
            }
        }
        self.marks.dirty_entries += 1;
        None
    }

    pub(super) fn remove(&mut self, id: EntryId) -> Option<Pending> {
        let (&key, page) = self.pages.floor_mut(&id)?;
        let at = position(page, id).ok()?;
        self.marks.change(key, Some(page));
        let page = Arc::make_mut(page);
        let pending = page.remove(at);
        self.marks.dirty_entries -= 1;
        if page.is_empty() {
            self.pages.remove(&key);
        }
        Some(pending)
    }

    /// In ascending order of ids, starting at `start`.
    pub(super) fn iter_from(&self, start: EntryId) -> impl Iterator<Item = &Pending> {
        let from = self.pages.floor(&start).map_or(start, |(key, _)| *key);
        self.pages.range(from..).flat_map(|(_, page)| page.iter()).skip_while(move |pending| pending.id < start)
    }

    /// The pending entry with the greatest id.
    pub(super) fn last(&self) -> Option<&Pending> {
        self.pages.last_key_value()?.1.last()
    }
}

/// Rows: one per page.
impl Pages {
    /// Takes the pages that changed since the last freeze. `group` is the group's incarnation.
    pub(super) fn freeze(&mut self, group: u64, frozen: &mut Piece) {
        for &from in std::mem::take(&mut self.marks.dirty).iter() {
            frozen.set(PendingKey { group, from }, self.pages.get(&from).cloned().map(SharedPage));
        }
        self.marks.dirty_entries = 0;
    }

    pub(super) fn all_rows(&self, group: u64, frozen: &mut Piece) {
        self.pages.iter().for_each(|(&from, page)| frozen.put(PendingKey { group, from }, SharedPage(page.clone())));
    }

    /// The approximate size of the rows that the next freeze takes.
    pub(super) fn dirty_bytes(&self) -> u64 {
        PAGE_DIRTY_BYTES * self.marks.dirty.len() as u64 + ENTRY_DIRTY_BYTES * self.marks.dirty_entries
    }

    /// Adds a page from its row and returns its entries. Pages must be added in order.
    pub(super) fn restore_page(&mut self, from: EntryId, row: &[u8]) -> Result<&[Pending], DecodeError> {
        let mut page: Vec<Pending> = codec::decode(row)?;
        if crate::mutant!(DeliveryCountsForgotten) {
            page.iter_mut().for_each(|pending| pending.delivery_count = 1);
        }
        let before = self.last().map(|pending| pending.id);
        let ascending = page.is_sorted_by(|a, b| a.id < b.id);
        let in_place = page.first().is_some_and(|first| from <= first.id && before.is_none_or(|before| before < from));
        if !ascending || !in_place || page.len() > PAGE_ENTRIES {
            return Err(DecodeError::Malformed { problem: "invalid page of pending entries".to_owned() });
        }
        self.pages.insert(from, Arc::new(page));
        Ok(self.pages.get(&from).map_or(&[], |page| page))
    }
}

fn position(page: &[Pending], id: EntryId) -> Result<usize, usize> {
    page.binary_search_by_key(&id, |pending| pending.id)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    fn pending(n: u64) -> Pending {
        Pending { id: EntryId::new(n, 0), consumer: Some(1), delivered_ms: 0, delivery_count: 1, put_number: n }
    }

    fn steps() -> impl Strategy<Value = Vec<(bool, u64)>> {
        prop::collection::vec((any::<bool>(), 0u64..600), 0..2000)
    }

    /// Ascending ids fill the pages completely, so that the next id in the middle splits one.
    fn filled() -> Pages {
        let mut pages = Pages::default();
        (0..600).step_by(2).for_each(|n| _ = pages.put(pending(n)));
        pages
    }

    proptest! {
        /// The pages behave as an ordered set of ids, and are restored as the same pages.
        #[test]
        fn is_an_ordered_map(steps in steps()) {
            let mut pages = filled();
            let mut model: BTreeSet<u64> = (0..600).step_by(2).collect();
            for (put, n) in steps {
                if put {
                    prop_assert_eq!(pages.put(pending(n)).is_none(), model.insert(n));
                } else {
                    prop_assert_eq!(pages.remove(EntryId::new(n, 0)).is_some(), model.remove(&n));
                }
            }
            prop_assert!(pages.iter_from(EntryId::MIN).map(|p| p.id.ms).eq(model.iter().copied()));
            prop_assert!(pages.iter_from(EntryId::new(300, 0)).map(|p| p.id.ms).eq(model.range(300..).copied()));
            prop_assert!(pages.pages.values().all(|page| (1..=PAGE_ENTRIES).contains(&page.len())));

            let mut restored = Pages::default();
            for (key, page) in &pages.pages {
                prop_assert_eq!(restored.restore_page(*key, &codec::encode(&**page)), Ok(&page[..]));
            }
            prop_assert!(restored.pages.iter().eq(&pages.pages));
        }

    }
}
