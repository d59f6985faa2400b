//! The rows of values.
//!
//! Each key has a *head*, which contains a small value. A large collection has further rows, its *parts*, whose keys begin with its
//! incarnation, so they stay when the collection is renamed. A part of a hashed collection has the items with one hash, nearly
//! always one, so a small change writes a small row. A part of any other collection is a page.
//!
//! A database gets an incarnation when it is flushed, and its heads are stored under that from then on. So one row marks all its
//! earlier heads as garbage.
//!
//! Version 0.3.0 has no incarnations, and stores the pages under the name of their key. Its collections keep that form until
//! they are converted (see [`Values`](super::Values)).

use std::collections::BTreeMap;
use std::sync::Arc;

use minicbor::{Decode, Encode};

use super::collection::{Collection, cursor_of};
use super::page_tree::Page;
use super::pages::{Pages, put_item};
use super::record::{Record, Value};
use crate::encoding::freeze::Rows;
use crate::encoding::row::{DeletedKey, DeletedRow, RowKey, RowKind, row_kind};
use crate::types::blob::Blob;
use crate::types::cluster_limits::ClusterLimit;
use crate::types::events::KeyspaceEvents;
use crate::types::value_type::ValueType;

const VALUE_FIELDS: [&str; 7] =
    ["bytes", "head", "head.type", "head.last_change_index", "head.expires_at_ms", "head.layout", "head.parts"];

row_kind! {
    /// A row in a database without an incarnation. `part` is [`HEAD`], or for a collection without an incarnation twice the
    /// number of a page, plus 1 for a page of the index.
    17 "Value" ValueKey { db: u8, name: Blob, part: u64 } => ValueRow, VALUE_FIELDS
}

row_kind! {
    /// It exists once the cluster follows the rules of 0.4.0 for values. Earlier versions refuse a store with this row.
    21 "Values" ValuesKey {} => ValuesRow, ["limits", "incarnations", "databases", "events"]
}

row_kind! {
    /// A head in a database with an incarnation.
    22 "Head" HeadKey { database: u64, name: Blob } => ValueRow, VALUE_FIELDS
}

row_kind! {
    /// Items of the collection with this incarnation. `part` is their hash, or the number of their page.
    23 "Part" PartKey { collection: u64, part: u64 } => Blob, []
}

pub(super) const HEAD: u64 = u64::MAX;

/// The incarnations of databases and collections follow this number, far from those of streams. The first of them stand for the
/// databases that have none yet, by their numbers.
pub(crate) const FIRST_INCARNATION: u64 = 1 << 63;

/// A collection with more parts is deleted by garbage collection.
const DELETED_PARTS_MAX: usize = 32;

#[derive(Debug, Encode, Decode)]
pub(crate) struct ValuesRow {
    #[n(0)]
    pub(super) limits: Vec<(ClusterLimit, u64)>,
    /// How many incarnations were given.
    #[n(1)]
    pub(super) incarnations: u64,
    /// The databases that have an incarnation, with it.
    #[n(2)]
    pub(super) databases: Vec<(u8, u64)>,
    /// `None`: the default.
    #[n(3)]
    pub(super) events: Option<KeyspaceEvents>,
}

#[derive(Debug, Encode, Decode)]
pub(crate) struct ValueRow {
    /// A string or a page. Empty in the head of a large collection.
    #[n(0)]
    pub(super) bytes: Blob,
    #[n(1)]
    pub(super) head: Option<Head>,
}

#[derive(Debug, Encode, Decode)]
pub(super) struct Head {
    #[n(0)]
    pub(super) kind: ValueType,
    #[n(1)]
    pub(super) last_change_index: u64,
    #[n(2)]
    pub(super) expires_at_ms: Option<u64>,
    /// Only for a large collection without an incarnation.
    #[n(3)]
    pub(super) layout: Option<Layout>,
    /// Only for a large collection with an incarnation.
    #[n(4)]
    pub(super) parts: Option<Parts>,
}

#[derive(Debug, Encode, Decode)]
pub(super) struct Layout {
    #[n(0)]
    pub(super) is_hashed: bool,
    /// For the items and for the index: the number of the next new page, and the numbers of the pages in their order.
    #[n(1)]
    pub(super) pages: [(u64, Vec<u64>); 2],
}

#[derive(Debug, Encode, Decode)]
pub(super) struct Parts {
    #[n(0)]
    pub(super) incarnation: u64,
    /// The number of items, which reveals missing rows.
    #[n(1)]
    pub(super) len: u64,
    /// Unless the collection is hashed: the number of the next new page, and the numbers of the pages in their order. Each pair
    /// is the first and the last of ascending or descending numbers, so a queue needs one.
    #[n(2)]
    pub(super) pages: Option<(u64, Vec<(u64, u64)>)>,
}

impl Value {
    /// The collection, if it has rows besides its head.
    pub(super) fn paged(&self) -> Option<&Arc<Collection>> {
        if let Value::Large(collection) = self { Some(collection) } else { None }
    }
}

/// Where the rows of a key are stored.
#[derive(Clone, Copy)]
pub(super) struct Place<'a> {
    pub(super) db: u8,
    /// That of the database.
    pub(super) incarnation: Option<u64>,
    pub(super) name: &'a Blob,
}

impl Place<'_> {
    fn key(&self, part: u64) -> RowKey {
        match self.incarnation {
            None => ValueKey { db: self.db, name: self.name.clone(), part }.encode(),
            Some(database) => HeadKey { database, name: self.name.clone() }.encode(),
        }
    }

    /// Writes or deletes the head of a key, and the pages under its name. `stored` is the collection that the key had at the last
    /// freeze.
    pub(super) fn write_rows(&self, stored: Option<&Arc<Collection>>, record: Option<&Record>, rows: &mut Rows) {
        let without_incarnation = |collection: &&Arc<Collection>| collection.incarnation.is_none();
        let old = stored.filter(without_incarnation);
        let new = record.and_then(|record| record.value.paged()).filter(without_incarnation);
        if old.or(new).is_some() {
            compare_pages(
                old.map(numbered).unwrap_or_default(),
                new.map(numbered).unwrap_or_default(),
                |part, page| match page {
                    Some(page) => rows.put_at(self.key(part), &ValueRow { bytes: page.into(), head: None }),
                    None => rows.delete(self.key(part)),
                },
            );
        }
        match record {
            Some(record) => rows.put_at(self.key(HEAD), &head_of(record)),
            None => rows.delete(self.key(HEAD)),
        }
    }
}

fn head_of(Record { value, expires_at_ms, last_change_index }: &Record) -> ValueRow {
    let expires_at_ms = expires_at_ms.map(u64::from);
    let mut head =
        Head { kind: value.kind(), last_change_index: *last_change_index, expires_at_ms, layout: None, parts: None };
    let bytes = match value {
        Value::String(bytes) => bytes.clone(),
        Value::Small { page, .. } => Blob::from(&**page),
        Value::Large(it) => {
            if let Some(incarnation) = it.incarnation {
                let pages = (!it.is_hashed).then(|| (it.items.next_number(), runs(&it.items)));
                head.parts = Some(Parts { incarnation, len: it.len() as u64, pages });
            } else {
                let numbers = |pages: &Pages| (pages.next_number(), pages.pages().map(|page| page.number).collect());
                head.layout = Some(Layout { is_hashed: it.is_hashed, pages: [&it.items, &it.index].map(numbers) });
            }
            Blob::from("")
        }
    };
    ValueRow { bytes, head: Some(head) }
}

/// See [`Parts::pages`]. Numbers are distinct, so a run cannot change its direction.
fn runs(pages: &Pages) -> Vec<(u64, u64)> {
    let mut runs: Vec<(u64, u64)> = Vec::new();
    for page in pages.pages() {
        match runs.last_mut() {
            Some((_, last)) if last.abs_diff(page.number) == 1 => *last = page.number,
            _ => runs.push((page.number, page.number)),
        }
    }
    runs
}

/// The pages of a collection by the last numbers in the keys of their rows, in ascending order.
fn numbered(collection: &Arc<Collection>) -> Vec<(u64, &Page)> {
    let mut pages: Vec<_> = match collection.incarnation {
        Some(_) => collection.items.pages().map(|page| (page.number, page)).collect(),
        None => {
            let index = collection.index.pages().map(|page| (2 * page.number + 1, page));
            collection.items.pages().map(|page| (2 * page.number, page)).chain(index).collect()
        }
    };
    pages.sort_unstable_by_key(|(part, _)| *part);
    pages
}

/// Calls `changed` with each page that is new or has changed, and with `None` for each one that was removed.
fn compare_pages(old: Vec<(u64, &Page)>, new: Vec<(u64, &Page)>, mut changed: impl FnMut(u64, Option<&[u8]>)) {
    let mut old = old.into_iter().peekable();
    for (part, page) in new {
        while let Some((removed, _)) = old.next_if(|(other, _)| *other < part) {
            changed(removed, None);
        }
        let is_same =
            |(_, old): (u64, &Page)| Arc::ptr_eq(&old.bytes, &page.bytes) || crate::mutant!(ChangedPageNotStored);
        if !old.next_if(|(other, _)| *other == part).is_some_and(is_same) {
            changed(part, Some(&page.bytes));
        }
    }
    old.for_each(|(removed, _)| changed(removed, None));
}

/// Calls `changed` with each hash whose items differ between two versions of a hashed collection, and with the new items. Pages that
/// both versions share are not read.
fn compare_items(old: &Pages, new: &Pages, mut changed: impl FnMut(u64, Option<&[u8]>)) {
    let mut hashes: Vec<u64> = Vec::new();
    old.for_each_difference(new, |name| hashes.push(cursor_of(name)));
    hashes.dedup();
    let mut bytes = Vec::new();
    for hash in hashes {
        bytes.clear();
        let from = new.partition_point(|(name, _)| cursor_of(name) < hash);
        new.iter_from(from).take_while(|(name, _)| cursor_of(name) == hash).for_each(|item| put_item(&mut bytes, item));
        changed(hash, Some(&bytes[..]).filter(|bytes| !bytes.is_empty()));
    }
}

/// Calls `part` with each part of a collection that has an incarnation.
fn for_each_part(collection: &Collection, mut part: impl FnMut(u64, &[u8])) {
    if !collection.is_hashed {
        return collection.items.pages().for_each(|page| part(page.number, &page.bytes));
    }
    let mut items = collection.by_name().iter().map(|item| (cursor_of(item.0), item)).peekable();
    let mut bytes = Vec::new();
    while let Some((hash, item)) = items.next() {
        put_item(&mut bytes, item);
        if items.peek().is_none_or(|(next, _)| *next != hash) {
            part(hash, &bytes);
            bytes.clear();
        }
    }
}

/// The collections with incarnations whose keys have changed since the last freeze, by their incarnations.
#[derive(Default)]
pub(super) struct ChangedCollections<'a> {
    /// As they were then.
    stored: BTreeMap<u64, &'a Arc<Collection>>,
    current: Vec<(u64, &'a Arc<Collection>)>,
}

impl<'a> ChangedCollections<'a> {
    /// Adds what a key had at the last freeze, and what it has now.
    pub(super) fn add(&mut self, stored: Option<&'a Arc<Collection>>, record: Option<&'a Record>) {
        let with_incarnation = |collection: &'a Arc<Collection>| Some((collection.incarnation?, collection));
        self.stored.extend(stored.and_then(with_incarnation));
        self.current.extend(record.and_then(|record| record.value.paged()).and_then(with_incarnation));
    }

    pub(super) fn write_rows(mut self, rows: &mut Rows) {
        for (collection, new) in self.current {
            let mut write = |part, bytes: Option<&[u8]>| match bytes {
                Some(bytes) => rows.put(&PartKey { collection, part }, &bytes.into()),
                None => rows.delete(PartKey { collection, part }.encode()),
            };
            match self.stored.remove(&collection) {
                Some(old) if Arc::ptr_eq(old, new) => {}
                Some(old) if old.is_hashed && new.is_hashed => compare_items(old.by_name(), new.by_name(), write),
                Some(old) if !old.is_hashed && !new.is_hashed => compare_pages(numbered(old), numbered(new), write),
                old => {
                    if let Some(old) = old {
                        for_each_part(old, |part, _| write(part, None));
                    }
                    for_each_part(new, |part, bytes| write(part, Some(bytes)));
                }
            }
        }
        for (collection, old) in self.stored {
            if old.part_count() <= DELETED_PARTS_MAX {
                for_each_part(old, |part, _| rows.delete(PartKey { collection, part }.encode()));
            } else {
                rows.put(&DeletedKey { incarnation: collection }, &DeletedRow {});
            }
        }
    }
}
