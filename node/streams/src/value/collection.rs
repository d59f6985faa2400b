//! Lists, hashes, sets and sorted sets as [`Pages`].
//!
//! | type | `items` | `index` |
//! |---|---|---|
//! | long string | its chunks | |
//! | list | the elements in their order | |
//! | hash, set | the fields or members: in the order of their insertion, or by their hashes | |
//! | sorted set | the members by their scores | nothing, or the members by their hashes |
//!
//! A collection is searched item by item until it has more than [`LINEAR_ITEMS_MAX`] items. From then on it is *hashed*.

use std::sync::Weak;

pub(crate) use super::pages::cursor_of;
use super::pages::{DirtyPages, Item, Pages, Position};
use crate::limits::LINEAR_ITEMS_MAX;
use crate::types::value_type::ValueType;

#[derive(Debug, Clone)]
pub(crate) struct Collection {
    pub(crate) kind: ValueType,
    /// Only a list may be changed through this field.
    pub(crate) items: Pages,
    pub(super) index: Pages,
    pub(super) is_hashed: bool,
    /// Identifies its [rows](super::rows). `None`: they are identified by its key, or it has none.
    pub(super) incarnation: Option<u64>,
    /// `None` until it is edited. It belongs to this version, so a rollback restores it and a new key keeps it.
    pub(super) edits: Option<Edits>,
}

/// How a collection differs from the version that it had at a freeze.
#[derive(Debug, Clone)]
pub(super) struct Edits {
    /// The number of that freeze.
    pub(super) freeze: u64,
    /// Only identifies that version.
    pub(super) base: Weak<Collection>,
    pub(super) dirty: DirtyPages,
}

pub(super) fn hashed<'a>(items: impl Iterator<Item = Item<'a>>) -> Pages {
    let mut items: Vec<_> = items.map(|item| (cursor_of(item.0), item)).collect();
    items.sort_unstable();
    Pages::from_items(items.into_iter().map(|(_, item)| item))
}

impl Collection {
    pub(crate) fn new(kind: ValueType) -> Collection {
        Collection {
            kind,
            items: Pages::default(),
            index: Pages::default(),
            is_hashed: false,
            incarnation: None,
            edits: None,
        }
    }

    /// A set of distinct members.
    pub(crate) fn from_members(members: &[&[u8]]) -> Collection {
        let items = members.iter().map(|member| (*member, &[][..]));
        let is_hashed = LINEAR_ITEMS_MAX < members.len();
        let items = if is_hashed { hashed(items) } else { Pages::from_items(items) };
        Collection { items, is_hashed, ..Collection::new(ValueType::Set) }
    }

    pub(crate) fn len(&self) -> usize {
        self.items.len()
    }

    /// The pages in which names are looked up.
    pub(super) fn by_name(&self) -> &Pages {
        if self.is_hashed && self.kind == ValueType::SortedSet { &self.index } else { &self.items }
    }

    /// The position of a name in [`Collection::by_name`], or where it would be added, and its value.
    pub(super) fn locate(&self, name: &[u8]) -> (Position, Option<&[u8]>) {
        if self.is_hashed {
            return self.by_name().search(name);
        }
        let found = self.items.find(|(other, _)| other == name);
        found.map_or_else(|| (self.items.position(self.len()), None), |(at, (_, value))| (at, Some(value)))
    }

    /// The value of a field or of a member.
    pub(crate) fn get(&self, name: &[u8]) -> Option<&[u8]> {
        self.locate(name).1
    }

    /// Sets a field of a hash, or adds a member to a set. Returns true if the name is new.
    pub(crate) fn set(&mut self, name: &[u8], value: &[u8]) -> bool {
        let (at, old) = self.locate(name);
        let is_new = old.is_none();
        if is_new {
            self.items.insert(at, (name, value));
        } else if self.kind == ValueType::Hash {
            self.items.replace(at, (name, value));
        }
        if !self.is_hashed && LINEAR_ITEMS_MAX < self.len() {
            self.items = hashed(self.items.iter());
            self.is_hashed = true;
        }
        is_new
    }

    /// Removes a field of a hash or a member of a set. Returns false if it does not exist.
    pub(crate) fn remove(&mut self, name: &[u8]) -> bool {
        let (at, Some(_)) = self.locate(name) else { return false };
        self.items.remove(at);
        true
    }

    /// About `count` items from a cursor on, and the next cursor, which is 0 at the end. As in Redis, a collection with few items
    /// returns all of them, unless one is longer than `short_bytes_max`.
    pub(crate) fn scan(&self, cursor: u64, count: usize, short_bytes_max: usize) -> (Vec<Item<'_>>, u64) {
        let pages = self.by_name();
        let items: Box<dyn Iterator<Item = Item<'_>>> = if self.is_hashed {
            Box::new(pages.iter_from(pages.partition_point(|(name, _)| cursor_of(name) < cursor)))
        } else if pages.iter().all(|(name, value)| name.len().max(value.len()) <= short_bytes_max) {
            return (pages.iter().collect(), 0);
        } else {
            let mut items: Vec<_> = pages.iter().filter(|(name, _)| cursor <= cursor_of(name)).collect();
            items.sort_by_cached_key(|(name, _)| cursor_of(name));
            Box::new(items.into_iter())
        };
        let mut found = Vec::new();
        let mut last = None;
        for item in items {
            let next = cursor_of(item.0);
            // A cursor cannot point between two names with the same hash.
            if count <= found.len() && last != Some(next) {
                return (found, next);
            }
            last = Some(next);
            found.push(item);
        }
        (found, 0)
    }

    /// The approximate memory of its pages in bytes. It is equal on all replicas.
    pub(super) fn memory_bytes(&self) -> u64 {
        match self.is_hashed && self.incarnation.is_some() {
            // A restart divides these items into other pages.
            true => self.items.usual_memory_bytes() + self.index.usual_memory_bytes(),
            false => self.items.memory_bytes() + self.index.memory_bytes(),
        }
    }

    pub(super) fn page_count(&self) -> u64 {
        (self.items.page_count() + self.index.page_count()) as u64
    }

    /// The approximate number of its [parts](super::rows), if it has an incarnation.
    pub(super) fn part_count(&self) -> usize {
        if self.is_hashed { self.len() } else { self.items.page_count() }
    }

    /// See [`Pages::take_dirty`].
    pub(super) fn take_dirty(&mut self) -> Option<DirtyPages> {
        match (self.items.take_dirty(), self.index.take_dirty()) {
            // Only the items of the index have rows.
            (Some(items), Some(index)) => Some(DirtyPages { item_bytes: 0, ..items } + index),
            (items, index) => items.or(index),
        }
    }
}
