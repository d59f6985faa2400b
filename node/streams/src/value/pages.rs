//! A sequence of items in immutable pages. All collections are made of it.
//!
//! An item is a name and a value, each with its length as a varint. The boundaries and the numbers of the pages depend only on the
//! commands, so they are equal on all replicas.

use std::ops::Range;
use std::sync::Arc;

use crate::limits::{PAGE_BYTES_MAX, PAGE_ITEMS_MAX};
use crate::types::varint;

/// A name and a value: a field of a hash with its value, a member with its score, or an element and nothing.
pub(crate) type Item<'a> = (&'a [u8], &'a [u8]);

/// The memory of a page besides its items, in bytes.
const PAGE_OVERHEAD_BYTES: u64 = 48;

#[derive(Debug, Clone)]
pub(crate) struct Page {
    /// Identifies the page's row.
    pub(super) number: u64,
    /// The number of items, at least 1.
    pub(super) len: usize,
    pub(super) bytes: Arc<[u8]>,
}

#[derive(Debug, Clone, Default)]
pub(crate) struct Pages {
    pages: Vec<Page>,
    len: usize,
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
}

impl std::ops::Add for DirtyPages {
    type Output = DirtyPages;

    fn add(self, other: DirtyPages) -> DirtyPages {
        DirtyPages { count: self.count + other.count, bytes: self.bytes + other.bytes }
    }
}

/// The place of an item, or the place after the last item of a page. A change of the pages makes it invalid.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Position {
    page: usize,
    index: usize,
}

#[inline(always)]
fn take_item<'a>(rest: &mut &'a [u8]) -> Option<Item<'a>> {
    Some((varint::take_bytes(rest)?, varint::take_bytes(rest)?))
}

fn put_item(out: &mut Vec<u8>, (name, value): Item<'_>) {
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

    fn items(&self) -> impl Iterator<Item = Item<'_>> {
        let mut rest = &*self.bytes;
        std::iter::from_fn(move || take_item(&mut rest))
    }
}

impl Pages {
    pub(super) fn from_pages(pages: Vec<Page>, next_number: u64) -> Pages {
        let len = pages.iter().map(|it| it.len).sum();
        let bytes = pages.iter().map(|it| it.bytes.len() as u64).sum();
        Pages { pages, len, bytes, next_number, dirty: None }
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
        Pages { dirty: Some(DirtyPages { count: next_number as i64, bytes: pages.bytes as i64 }), ..pages }
    }

    pub(super) fn pages(&self) -> &[Page] {
        &self.pages
    }

    pub(super) fn next_number(&self) -> u64 {
        self.next_number
    }

    pub(crate) fn len(&self) -> usize {
        self.len
    }

    /// The approximate memory in bytes.
    pub(super) fn memory_bytes(&self) -> u64 {
        self.bytes + PAGE_OVERHEAD_BYTES * self.pages.len() as u64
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
        if rank < self.len / 2 {
            let mut index = rank;
            for (page, found) in self.pages.iter().enumerate() {
                match index.checked_sub(found.len) {
                    Some(rest) => index = rest,
                    None => return Position { page, index },
                }
            }
        }
        let mut first = self.len;
        let rank = rank.min(self.len);
        for (page, found) in self.pages.iter().enumerate().rev() {
            first -= found.len;
            if first <= rank {
                return Position { page, index: rank - first };
            }
        }
        Position::default()
    }

    /// The number of items before a position.
    pub(crate) fn rank(&self, at: Position) -> usize {
        self.pages.iter().take(at.page).map(|page| page.len).sum::<usize>() + at.index
    }

    /// The items from a position on.
    pub(crate) fn iter_from(&self, at: Position) -> impl Iterator<Item = Item<'_>> {
        self.pages.iter().skip(at.page).flat_map(Page::items).skip(at.index)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = Item<'_>> {
        self.iter_from(Position::default())
    }

    /// The items with these ranks, from the last to the first if `reverse` is set.
    pub(crate) fn range(&self, ranks: Range<usize>, reverse: bool) -> Box<dyn Iterator<Item = Item<'_>> + '_> {
        let count = ranks.end.min(self.len).saturating_sub(ranks.start);
        if !reverse {
            return Box::new(self.iter_from(self.position(ranks.start)).take(count));
        }
        let end = self.position(ranks.end);
        let pages = self.pages.iter().take(end.page + 1).enumerate().rev();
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
        self.pages.iter().enumerate().find_map(|(page, found)| {
            let (index, item) = found.items().enumerate().find(|(_, item)| is_wanted(*item))?;
            Some((Position { page, index }, item))
        })
    }

    /// The position of the first item that `is_before` rejects. It must accept all items up to some point, and no later one.
    pub(crate) fn partition_point(&self, is_before: impl Fn(Item<'_>) -> bool) -> Position {
        let after = self.pages.partition_point(|page| page.items().next().is_some_and(&is_before));
        let Some((page, found)) = after.checked_sub(1).and_then(|page| Some((page, self.pages.get(page)?))) else {
            return Position::default();
        };
        self.normalized(page, found.items().take_while(|item| is_before(*item)).count())
    }

    /// The position of a name, or where it would be added, and its value. `is_after` must accept exactly the names that follow it.
    /// It is called for few of them if the name is there.
    pub(crate) fn search(&self, name: &[u8], is_after: impl Fn(&[u8]) -> bool) -> (Position, Option<&[u8]>) {
        let after = self.pages.partition_point(|page| page.items().next().is_some_and(|(first, _)| !is_after(first)));
        let Some((page, found)) = after.checked_sub(1).and_then(|page| Some((page, self.pages.get(page)?))) else {
            return (Position::default(), None);
        };
        // Names often differ only at their end.
        let is_wanted = |other: &[u8]| other.last() == name.last() && other == name;
        match found.items().enumerate().find(|(_, (other, _))| is_wanted(other)) {
            Some((index, (_, value))) => (Position { page, index }, Some(value)),
            None => (self.normalized(page, found.items().take_while(|(other, _)| !is_after(other)).count()), None),
        }
    }

    /// The end of a page is the start of the next one, if there is one.
    fn normalized(&self, page: usize, index: usize) -> Position {
        match self.pages.get(page..page + 2) {
            Some([found, _]) if found.len == index => Position { page: page + 1, index: 0 },
            _ => Position { page, index },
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
        let bytes = Arc::get_mut(&mut self.pages.get_mut(at.page)?.bytes)?;
        let mut rest = skip(bytes, at.index);
        take_item(&mut rest).filter(|old| old.0 == name && old.1.len() == value.len())?;
        let end = bytes.len() - rest.len();
        bytes.get_mut(end - value.len()..end)?.copy_from_slice(value);
        // The page has been counted; see `set_pages`.
        self.dirty.get_or_insert_default();
        Some(())
    }

    /// Removes the item at a position.
    pub(crate) fn remove(&mut self, at: Position) {
        self.splice(at, 1, None);
        self.merge_near(at.page);
    }

    /// Removes the items with these ranks. It does not examine the pages between the first and the last one.
    pub(crate) fn remove_range(&mut self, ranks: Range<usize>) {
        if ranks.end.min(self.len) <= ranks.start {
            return;
        }
        let first = self.position(ranks.start);
        let end = self.position(ranks.end);
        if first.page == end.page {
            self.splice(first, end.index - first.index, None);
        } else {
            self.splice(Position { page: end.page, index: 0 }, end.index, None);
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
        // At the edge of a full page, a new page begins. So the pages of a queue are full, and a large item is not copied.
        let is_new_page = old.is_none()
            || removed == 0
                && (at.index == 0 || at.index == old_len)
                && !fits(old_len + 1, old_bytes.len() + added_bytes);
        let mut pages = Vec::new();
        if is_new_page {
            let mut bytes = Vec::with_capacity(added_bytes);
            added.into_iter().for_each(|item| put_item(&mut bytes, item));
            self.split(None, &bytes, 1, &mut pages);
            let page = at.page + usize::from(0 < at.index);
            drop(old);
            return self.set_pages(page..page, pages);
        }
        let from = skip(old_bytes, at.index);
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
        if let Some([a, b]) = self.pages.get(first..first + 2)
            && fits(2 * (a.len + b.len), 2 * (a.bytes.len() + b.bytes.len()))
        {
            let joined = Page { number: a.number, len: a.len + b.len, bytes: [&*a.bytes, &*b.bytes].concat().into() };
            self.set_pages(first..first + 2, vec![joined]);
        }
    }

    fn set_pages(&mut self, range: Range<usize>, pages: Vec<Page>) {
        let added_bytes: u64 = pages.iter().map(|page| page.bytes.len() as u64).sum();
        self.len += pages.iter().map(|page| page.len).sum::<usize>();
        let dirty = self.dirty.get_or_insert_default();
        *dirty = *dirty + DirtyPages { count: pages.len() as i64, bytes: added_bytes as i64 };
        for old in self.pages.splice(range, pages) {
            self.len -= old.len;
            self.bytes -= old.bytes.len() as u64;
            // A page that no other version shares was written since the last checkpoint, and has been counted.
            if Arc::strong_count(&old.bytes) == 1 {
                *dirty = *dirty + DirtyPages { count: -1, bytes: -(old.bytes.len() as i64) };
            }
        }
        self.bytes += added_bytes;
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
            let mut numbers: Vec<_> = pages.pages.iter().map(|page| page.number).collect();
            numbers.sort_unstable();
            prop_assert!(numbers.is_sorted_by(|a, b| a < b));
            prop_assert_eq!(pages.bytes, pages.pages.iter().map(|page| page.bytes.len() as u64).sum::<u64>());
        }
    }
}
