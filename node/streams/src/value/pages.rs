//! A sequence of items in immutable pages. All collections are made of it.
//!
//! An item is a name and a value, each with its length as a varint. The boundaries and the numbers of the pages depend only on the
//! commands, so they are equal on all replicas, unless the pages were rebuilt from rows of single items.

use std::ops::Range;
use std::sync::Arc;

use xxhash_rust::xxh3::xxh3_64;

use super::page_tree::{Page, PageTree};
use crate::limits::{CURSOR_BITS, PAGE_BYTES_MAX, PAGE_ITEMS_MAX};
use crate::types::varint;

/// A name and a value: a field of a hash with its value, a member with its score, or an element and nothing.
pub(crate) type Item<'a> = (&'a [u8], &'a [u8]);

/// The memory of a page besides its items, in bytes.
const PAGE_OVERHEAD_BYTES: u64 = 48;
/// The size of the row of a single item besides the item, in bytes.
const ITEM_ROW_BYTES: u64 = 24;

/// The position of a name in a scan. It determines the order of stored items, so it must never change.
pub(crate) fn cursor_of(name: &[u8]) -> u64 {
    xxh3_64(name) >> (64 - CURSOR_BITS)
}

#[derive(Debug, Clone, Default)]
pub(crate) struct Pages {
    pages: PageTree,
    bytes: u64,
    /// The number of the next new page.
    next_number: u64,
    /// Set by a change.
    dirty: Option<DirtyPages>,
}

/// What changes add to the pages that a checkpoint must write. It is negative if they remove pages that are not stored yet.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct DirtyPages {
    pub(super) count: i64,
    pub(super) bytes: i64,
    /// The size of the changed items as rows of their own. An item counts again at each change.
    pub(super) item_bytes: u64,
}

impl std::ops::Add for DirtyPages {
    type Output = DirtyPages;

    fn add(self, other: DirtyPages) -> DirtyPages {
        DirtyPages {
            count: self.count + other.count,
            bytes: self.bytes + other.bytes,
            item_bytes: self.item_bytes + other.item_bytes,
        }
    }
}

/// The place of an item, or the place after the last item of a page. A change of the pages makes it invalid.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Position {
    page: usize,
    index: usize,
    /// The bytes before the item in its page, if a search has passed them.
    offset: Option<usize>,
}

impl Position {
    fn new(page: usize, index: usize) -> Position {
        Position { page, index, offset: None }
    }

    /// The bytes of its page from this position on.
    fn rest(self, page: &[u8]) -> &[u8] {
        self.offset.and_then(|offset| page.get(offset..)).unwrap_or_else(|| skip(page, self.index))
    }
}

#[inline(always)]
fn take_item<'a>(rest: &mut &'a [u8]) -> Option<Item<'a>> {
    Some((varint::take_bytes(rest)?, varint::take_bytes(rest)?))
}

pub(super) fn put_item(out: &mut Vec<u8>, (name, value): Item<'_>) {
    varint::put_bytes(out, name);
    varint::put_bytes(out, value);
}

/// The bytes after the first `count` items.
fn skip(mut rest: &[u8], count: usize) -> &[u8] {
    for _ in 0..count {
        take_item(&mut rest);
    }
    rest
}

impl Page {
    /// Returns `None` unless the bytes are one or more items.
    pub(super) fn decode(number: u64, bytes: &[u8]) -> Option<Page> {
        let mut rest = bytes;
        let mut len = 0;
        while !rest.is_empty() || len == 0 {
            take_item(&mut rest)?;
            len += 1;
        }
        Some(Page { number, len, bytes: bytes.into() })
    }

    pub(super) fn items(&self) -> impl Iterator<Item = Item<'_>> {
        let mut rest = &*self.bytes;
        std::iter::from_fn(move || take_item(&mut rest))
    }
}

impl Pages {
    pub(super) fn from_pages(pages: impl IntoIterator<Item = Page>, next_number: u64) -> Pages {
        let mut bytes = 0;
        let pages = PageTree::from_pages(pages.into_iter().inspect(|page| bytes += page.bytes.len() as u64));
        Pages { pages, bytes, next_number, dirty: None }
    }

    /// Packs items in their order.
    pub(crate) fn from_items<'a>(items: impl IntoIterator<Item = Item<'a>>) -> Pages {
        let mut pages = Vec::new();
        let mut bytes = Vec::new();
        let mut len = 0;
        let mut items = items.into_iter().peekable();
        while let Some(item) = items.next() {
            put_item(&mut bytes, item);
            len += 1;
            if items.peek().is_none_or(|next| !fits(len + 1, bytes.len() + next.0.len() + next.1.len())) {
                pages.push(Page { number: pages.len() as u64, len: std::mem::take(&mut len), bytes: bytes[..].into() });
                bytes.clear();
            }
        }
        let next_number = pages.len() as u64;
        let pages = Pages::from_pages(pages, next_number);
        Pages { dirty: Some(pages.all_dirty()), ..pages }
    }

    /// What these pages add to a checkpoint if none of them is stored.
    pub(super) fn all_dirty(&self) -> DirtyPages {
        let item_bytes = self.bytes + ITEM_ROW_BYTES * self.len() as u64;
        DirtyPages { count: self.pages.len() as i64, bytes: self.bytes as i64, item_bytes }
    }

    pub(super) fn pages(&self) -> impl Iterator<Item = &Page> {
        self.pages.iter_from(0)
    }

    pub(super) fn page_count(&self) -> usize {
        self.pages.len()
    }

    pub(super) fn next_number(&self) -> u64 {
        self.next_number
    }

    pub(crate) fn len(&self) -> usize {
        self.pages.items()
    }

    /// The approximate memory in bytes.
    pub(super) fn memory_bytes(&self) -> u64 {
        self.bytes + PAGE_OVERHEAD_BYTES * self.pages.len() as u64
    }

    /// The approximate memory in bytes, whatever the boundaries of the pages are. Pages are about two thirds full.
    pub(super) fn usual_memory_bytes(&self) -> u64 {
        let pages = (self.len() / PAGE_ITEMS_MAX).max(self.bytes as usize / PAGE_BYTES_MAX) * 3 / 2;
        self.bytes + PAGE_OVERHEAD_BYTES * (1 + pages).min(self.len()) as u64
    }

    /// The size of all items in bytes.
    pub(super) fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Returns `None` if nothing has changed since the last call.
    pub(super) fn take_dirty(&mut self) -> Option<DirtyPages> {
        self.dirty.take()
    }

    /// The position of the item that has `rank` items before it, or the end.
    pub(crate) fn position(&self, rank: usize) -> Position {
        let (page, index) = self.pages.locate(rank);
        Position::new(page, index)
    }

    /// The number of items before a position.
    pub(crate) fn rank(&self, at: Position) -> usize {
        self.pages.items_before(at.page) + at.index
    }

    /// The items from a position on.
    pub(crate) fn iter_from(&self, at: Position) -> impl Iterator<Item = Item<'_>> {
        self.pages.iter_from(at.page).flat_map(Page::items).skip(at.index)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = Item<'_>> {
        self.iter_from(Position::default())
    }

    /// The items with these ranks, from the last to the first if `reverse` is set.
    pub(crate) fn range(&self, ranks: Range<usize>, reverse: bool) -> Box<dyn Iterator<Item = Item<'_>> + '_> {
        let count = ranks.end.min(self.len()).saturating_sub(ranks.start);
        if !reverse {
            return Box::new(self.iter_from(self.position(ranks.start)).take(count));
        }
        let end = self.position(ranks.end);
        let pages = (0..=end.page).rev().filter_map(|page| Some((page, self.pages.get(page)?)));
        let backwards = pages.flat_map(move |(page, found)| {
            let items = found.items().take(if page == end.page { end.index } else { found.len });
            items.collect::<Vec<_>>().into_iter().rev()
        });
        Box::new(backwards.take(count))
    }

    pub(crate) fn get(&self, rank: usize) -> Option<Item<'_>> {
        self.iter_from(self.position(rank)).next()
    }

    /// The first item that `is_wanted` accepts.
    pub(crate) fn find(&self, is_wanted: impl Fn(Item<'_>) -> bool) -> Option<(Position, Item<'_>)> {
        self.pages().enumerate().find_map(|(page, found)| {
            let (index, item) = found.items().enumerate().find(|(_, item)| is_wanted(*item))?;
            Some((Position::new(page, index), item))
        })
    }

    /// The position of the first item that `is_before` rejects. It must accept all items up to some point, and no later one.
    pub(crate) fn partition_point(&self, is_before: impl Fn(Item<'_>) -> bool) -> Position {
        self.locate(&is_before, &is_before).0
    }

    /// The position of a name, or where it would be added, and its value. The items must be ordered by [`cursor_of`].
    pub(crate) fn search(&self, name: &[u8]) -> (Position, Option<&[u8]>) {
        let wanted = (cursor_of(name), name);
        let (at, item) = self
            .locate(|(first, _)| (cursor_of(first), first) <= wanted, |(other, _)| (cursor_of(other), other) < wanted);
        (at, item.filter(|(other, _)| *other == name).map(|(_, value)| value))
    }

    /// Finds the last page whose first item `may_begin` accepts, and in that page the first item that `is_before` rejects. The end of
    /// a page is the start of the next one, if there is one.
    fn locate(
        &self,
        may_begin: impl Fn(Item<'_>) -> bool,
        is_before: impl Fn(Item<'_>) -> bool,
    ) -> (Position, Option<Item<'_>>) {
        let Some((page, found)) = self.pages.last_before(&|page: &Page| page.items().next().is_some_and(&may_begin))
        else {
            return (Position::default(), None);
        };
        let (mut index, mut rest) = (0, &*found.bytes);
        // Skipping an item is much cheaper than comparing it.
        for skipped in [7, 0] {
            loop {
                let mut after = skip(rest, skipped);
                if !take_item(&mut after).is_some_and(&is_before) {
                    break;
                }
                (index, rest) = (index + skipped + 1, after);
            }
        }
        if rest.is_empty() && page + 1 < self.pages.len() {
            return (Position::new(page + 1, 0), None);
        }
        (Position { page, index, offset: Some(found.bytes.len() - rest.len()) }, take_item(&mut rest))
    }

    /// Calls `differs` with the name of each item that only one of two versions has in this form. Both must be ordered by
    /// [`cursor_of`], and so are the names. Pages that the versions share are not read.
    pub(super) fn for_each_difference(&self, other: &Pages, mut differs: impl FnMut(&[u8])) {
        let mut pages = [self, other].map(|version| version.pages().peekable());
        let mut rest: [&[u8]; 2] = [&[], &[]];
        loop {
            let [ours, theirs] = &mut pages;
            while rest.iter().all(|rest| rest.is_empty())
                && ours.peek().zip(theirs.peek()).is_some_and(|(a, b)| Arc::ptr_eq(&a.bytes, &b.bytes))
            {
                ours.next();
                theirs.next();
            }
            for (rest, pages) in rest.iter_mut().zip(&mut pages).filter(|(rest, _)| rest.is_empty()) {
                *rest = pages.next().map_or(&[], |page| &page.bytes);
            }
            let mut after = rest;
            let side = match after.each_mut().map(take_item) {
                [None, None] => return,
                [Some(a), Some(b)] if a.0 == b.0 => {
                    if a.1 != b.1 && !crate::mutant!(ChangedPageNotStored) {
                        differs(a.0);
                    }
                    rest = after;
                    continue;
                }
                [Some(a), Some(b)] => usize::from((cursor_of(b.0), b.0) < (cursor_of(a.0), a.0)),
                [a, _] => usize::from(a.is_none()),
            };
            if let Some((name, _)) = take_item(&mut rest[side]) {
                differs(name);
            }
        }
    }

    pub(crate) fn insert(&mut self, at: Position, item: Item<'_>) {
        self.splice(at, 0, Some(item));
    }

    /// Replaces the item at a position.
    pub(crate) fn replace(&mut self, at: Position, item: Item<'_>) {
        if self.overwrite(at, item).is_none() {
            self.splice(at, 1, Some(item));
        }
    }

    /// Changes a value without copying its page. Returns `None` if another version shares the page, or if more would change.
    fn overwrite(&mut self, at: Position, (name, value): Item<'_>) -> Option<()> {
        (at.page < self.pages.len()).then_some(())?;
        self.pages.update(at.page, |page| {
            let bytes = Arc::get_mut(&mut page.bytes)?;
            let mut rest = at.rest(bytes);
            take_item(&mut rest).filter(|old| old.0 == name && old.1.len() == value.len())?;
            let end = bytes.len() - rest.len();
            bytes.get_mut(end - value.len()..end).map(|old| old.copy_from_slice(value))
        })?;
        // The page has been counted; see `set_pages`.
        self.dirty.get_or_insert_default().item_bytes += ITEM_ROW_BYTES + (name.len() + value.len()) as u64;
        Some(())
    }

    /// Removes the item at a position.
    pub(crate) fn remove(&mut self, at: Position) {
        self.splice(at, 1, None);
        self.merge_near(at.page);
    }

    /// Removes the items with these ranks. It does not examine the pages between the first and the last one.
    pub(crate) fn remove_range(&mut self, ranks: Range<usize>) {
        if ranks.end.min(self.len()) <= ranks.start {
            return;
        }
        let first = self.position(ranks.start);
        let end = self.position(ranks.end);
        if first.page == end.page {
            self.splice(first, end.index - first.index, None);
        } else {
            self.splice(Position::new(end.page, 0), end.index, None);
            self.set_pages(first.page + 1..end.page, Vec::new());
            self.splice(first, usize::MAX, None);
        }
        self.merge_near(first.page);
    }

    /// Replaces at most `removed` items of one page by `added`.
    fn splice(&mut self, at: Position, removed: usize, added: Option<Item<'_>>) {
        let old = self.pages.get(at.page).cloned();
        let (old_len, old_bytes) = old.as_ref().map_or((0, &[][..]), |page| (page.len, &page.bytes));
        let removed = removed.min(old_len.saturating_sub(at.index));
        if removed == 0 && added.is_none() {
            return;
        }
        let added_bytes = added.map_or(0, |(name, value)| name.len() + value.len() + 8);
        self.dirty.get_or_insert_default().item_bytes += ITEM_ROW_BYTES + added_bytes as u64;
        // At the edge of a full page, a new page begins. So the pages of a queue are full, and a large item is not copied.
        let is_new_page = old.is_none()
            || removed == 0
                && (at.index == 0 || at.index == old_len)
                && !fits(old_len + 1, old_bytes.len() + added_bytes);
        let mut pages = Vec::with_capacity(1);
        if is_new_page {
            let mut bytes = Vec::with_capacity(added_bytes);
            added.into_iter().for_each(|item| put_item(&mut bytes, item));
            self.split(None, &bytes, 1, &mut pages);
            let page = at.page + usize::from(0 < at.index);
            drop(old);
            return self.set_pages(page..page, pages);
        }
        let from = at.rest(old_bytes);
        let mut bytes = Vec::with_capacity(old_bytes.len() + added_bytes);
        bytes.extend_from_slice(old_bytes.split_at(old_bytes.len() - from.len()).0);
        added.into_iter().for_each(|item| put_item(&mut bytes, item));
        bytes.extend_from_slice(skip(from, removed));
        let number = old.map(|page| page.number);
        self.split(number, &bytes, old_len - removed + usize::from(added.is_some()), &mut pages);
        self.set_pages(at.page..at.page + 1, pages);
    }

    /// Adds `len` packed items to `pages`, halved until they fit. The first page gets `number`, or a new one.
    fn split(&mut self, number: Option<u64>, bytes: &[u8], len: usize, pages: &mut Vec<Page>) {
        if 1 < len && !fits(len, bytes.len()) {
            let (first, second) = bytes.split_at(bytes.len() - skip(bytes, len / 2).len());
            self.split(number, first, len / 2, pages);
            self.split(None, second, len - len / 2, pages);
        } else if 0 < len {
            let number = number.unwrap_or_else(|| {
                self.next_number += 1;
                self.next_number - 1
            });
            pages.push(Page { number, len, bytes: bytes.into() });
        }
    }

    /// Joins a page with its neighbour if both together fill at most half a page.
    fn merge_near(&mut self, page: usize) {
        let first = page.saturating_sub(1);
        if let Some(a) = self.pages.get(first)
            && fits(2 * a.len, 2 * a.bytes.len())
            && let Some(b) = self.pages.get(first + 1)
            && fits(2 * (a.len + b.len), 2 * (a.bytes.len() + b.bytes.len()))
        {
            let joined = Page { number: a.number, len: a.len + b.len, bytes: [&*a.bytes, &*b.bytes].concat().into() };
            self.set_pages(first..first + 2, vec![joined]);
        }
    }

    /// Replaces the pages with these indexes.
    fn set_pages(&mut self, mut range: Range<usize>, pages: Vec<Page>) {
        let dirty = self.dirty.get_or_insert_default();
        let mut count = |page: &Page, sign: i64| {
            let bytes = sign * page.bytes.len() as i64;
            self.bytes = self.bytes.saturating_add_signed(bytes);
            // A page that no other version shares was written since the last checkpoint, and has been counted.
            if 0 < sign || Arc::strong_count(&page.bytes) == 1 {
                dirty.count += sign;
                dirty.bytes += bytes;
            }
        };
        for page in pages {
            count(&page, 1);
            if range.is_empty() {
                self.pages.insert(range.start, page);
                range.end += 1;
            } else {
                count(&self.pages.update(range.start, |old| std::mem::replace(old, page)), -1);
            }
            range.start += 1;
        }
        for at in range.rev() {
            count(&self.pages.remove(at), -1);
        }
    }
}

fn fits(items: usize, bytes: usize) -> bool {
    items <= PAGE_ITEMS_MAX && bytes <= PAGE_BYTES_MAX
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(64))]

        #[test]
        fn pages_behave_like_a_vector(steps in prop::collection::vec((0..12u8, any::<usize>(), 0..3_000usize), 0..600)) {
            let (mut pages, mut expected) = (Pages::default(), Vec::<Vec<u8>>::new());
            for (kind, place, size) in steps {
                let name = vec![place as u8; if size % 16 == 0 { size } else { size % 40 }];
                let rank = match kind { 0..3 => 0, 3..6 => expected.len(), _ => place % (expected.len() + 1) };
                let end = (rank + size % 90).min(expected.len());
                match kind {
                    9 if rank < end => {
                        pages.replace(pages.position(rank), (&name, b""));
                        expected[rank] = name;
                    }
                    10 if rank < end => {
                        pages.remove(pages.position(rank));
                        expected.remove(rank);
                    }
                    11 if size % 5 == 0 => {
                        pages.remove_range(rank..end);
                        expected.drain(rank..end);
                    }
                    _ => {
                        pages.insert(pages.position(rank), (&name, b""));
                        expected.insert(rank, name);
                    }
                }
                let end = end.min(expected.len()).max(rank);
                prop_assert_eq!((pages.len(), pages.rank(pages.position(rank))), (expected.len(), rank));
                prop_assert!(pages.iter().map(|item| item.0).eq(expected.iter().map(|name| &name[..])));
                prop_assert!(pages.range(rank..end, true).map(|it| it.0).eq(expected[rank..end].iter().rev().map(|it| &it[..])));
            }
            let mut numbers: Vec<_> = pages.pages().map(|page| page.number).collect();
            numbers.sort_unstable();
            prop_assert!(numbers.is_sorted_by(|a, b| a < b));
            prop_assert_eq!(pages.bytes, pages.pages().map(|page| page.bytes.len() as u64).sum::<u64>());
        }
    }
}
