//! The rows of a value: a head, and for a large collection one row for each page before it.

use std::collections::BTreeMap;
use std::num::NonZeroU64;
use std::sync::Arc;

use minicbor::{Decode, Encode};

use super::collection::Collection;
use super::pages::{Page, Pages};
use super::record::{Record, Value};
use crate::encoding::codec::DecodeError;
use crate::encoding::freeze::Rows;
use crate::encoding::row::{RowKind, row_kind};
use crate::types::blob::Blob;
use crate::types::value_type::ValueType;

row_kind! {
    /// `part` is [`HEAD`], or twice the number of a page, plus 1 for a page of the index.
    17 "Value" ValueKey { db: u8, name: Blob, part: u64 } => ValueRow,
    ["bytes", "head", "head.type", "head.last_change_index", "head.expires_at_ms", "head.layout"]
}

const HEAD: u64 = u64::MAX;

#[derive(Debug, Encode, Decode)]
pub(crate) struct ValueRow {
    /// A string or a page. Empty in the head of a large collection.
    #[n(0)]
    bytes: Blob,
    #[n(1)]
    head: Option<Head>,
}

#[derive(Debug, Encode, Decode)]
struct Head {
    #[n(0)]
    kind: ValueType,
    #[n(1)]
    last_change_index: u64,
    #[n(2)]
    expires_at_ms: Option<u64>,
    /// Only for a large collection.
    #[n(3)]
    layout: Option<Layout>,
}

#[derive(Debug, Encode, Decode)]
struct Layout {
    #[n(0)]
    is_hashed: bool,
    /// For the items and for the index: the number of the next new page, and the numbers of the pages in their order.
    #[n(1)]
    pages: [(u64, Vec<u64>); 2],
}

/// A key that has changed since the last freeze.
#[derive(Debug)]
pub(super) struct Changed<'a> {
    pub(super) db: u8,
    pub(super) name: &'a Blob,
    /// The large collection whose pages are stored under the key.
    pub(super) stored: Option<&'a Arc<Collection>>,
    /// `None`: the key was deleted.
    pub(super) record: Option<&'a Record>,
}

impl Value {
    /// The collection, if its pages have rows of their own.
    pub(super) fn paged(&self) -> Option<&Arc<Collection>> {
        if let Value::Large(collection) = self { Some(collection) } else { None }
    }
}

fn parts(collection: &Collection) -> impl Iterator<Item = (u64, &Arc<[u8]>)> {
    let both = [&collection.items, &collection.index].into_iter().zip(0..);
    both.flat_map(|(pages, offset)| pages.pages().iter().map(move |page| (2 * page.number + offset, &page.bytes)))
}

impl Changed<'_> {
    pub(super) fn write_rows(self, rows: &mut Rows) {
        let key = |part| ValueKey { db: self.db, name: self.name.clone(), part };
        let mut stored: BTreeMap<_, _> = self.stored.iter().flat_map(|collection| parts(collection)).collect();
        for (part, page) in self.record.iter().filter_map(|record| record.value.paged()).flat_map(|it| parts(it)) {
            if stored.remove(&part).is_none_or(|old| !Arc::ptr_eq(old, page) && !crate::mutant!(ChangedPageNotStored)) {
                rows.put(&key(part), &ValueRow { bytes: Blob::from(&**page), head: None });
            }
        }
        stored.into_keys().for_each(|part| rows.delete(key(part).encode()));
        let Some(Record { value, expires_at_ms, last_change_index }) = self.record else {
            return rows.delete(key(HEAD).encode());
        };
        let numbers = |pages: &Pages| (pages.next_number(), pages.pages().iter().map(|page| page.number).collect());
        let (bytes, layout) = match value {
            Value::String(bytes) => (bytes.clone(), None),
            Value::Small { page, .. } => (Blob::from(&**page), None),
            Value::Large(it) => {
                (Blob::from(""), Some(Layout { is_hashed: it.is_hashed, pages: [&it.items, &it.index].map(numbers) }))
            }
        };
        let kind = value.kind();
        let expires_at_ms = expires_at_ms.map(u64::from);
        let head = Some(Head { kind, last_change_index: *last_change_index, expires_at_ms, layout });
        rows.put(&key(HEAD), &ValueRow { bytes, head });
    }
}

/// Collects the pages of a key until its head arrives.
#[derive(Default)]
pub(crate) struct ValueBuilder {
    /// The key of the pages.
    key: Option<(u8, Blob)>,
    pages: BTreeMap<u64, Page>,
}

impl ValueBuilder {
    /// Returns the record if the row is a head.
    pub(crate) fn add(&mut self, key: &ValueKey, row: &[u8]) -> Result<Option<Record>, DecodeError> {
        let ValueRow { bytes, head } = ValueKey::decode_value(row)?;
        if self.key.as_ref().is_some_and(|(db, name)| (*db, name) != (key.db, &key.name)) {
            self.finish()?;
        }
        let page = |number| Page::decode(number, &bytes).ok_or_else(|| DecodeError::malformed("invalid items"));
        let Some(Head { kind, last_change_index, expires_at_ms, layout }) = head.filter(|_| key.part == HEAD) else {
            self.key = Some((key.db, key.name.clone()));
            self.pages.insert(key.part, page(key.part / 2)?);
            return Ok(None);
        };
        let value = match (kind, layout) {
            (ValueType::Stream, _) | (ValueType::String, Some(_)) => None,
            (ValueType::String, None) => Some(Value::String(bytes)),
            (_, None) => Value::from_collection(Collection {
                items: Pages::from_pages(vec![page(0)?], 1),
                ..Collection::new(kind)
            }),
            (_, Some(Layout { is_hashed, pages: [items, index] })) => self
                .take_pages(items, 0)
                .zip(self.take_pages(index, 1))
                .filter(|(items, index)| {
                    index.len() == if is_hashed && kind == ValueType::SortedSet { items.len() } else { 0 }
                })
                .and_then(|(items, index)| {
                    Value::from_collection(Collection { kind, items, index, is_hashed, edits: None })
                }),
        };
        let value = value.filter(|_| self.pages.is_empty());
        let value = value.ok_or_else(|| DecodeError::malformed("the head of a value contradicts its pages"))?;
        self.key = None;
        Ok(Some(Record { value, expires_at_ms: expires_at_ms.and_then(NonZeroU64::new), last_change_index }))
    }

    fn take_pages(&mut self, (next_number, numbers): (u64, Vec<u64>), offset: u64) -> Option<Pages> {
        let take = |number: u64| self.pages.remove(&(number.checked_mul(2)? + offset)).filter(|_| number < next_number);
        Some(Pages::from_pages(numbers.into_iter().map(take).collect::<Option<_>>()?, next_number))
    }

    /// Fails if there are pages without a head.
    pub(crate) fn finish(&self) -> Result<(), DecodeError> {
        self.key
            .as_ref()
            .map_or(Ok(()), |(_, name)| Err(DecodeError::malformed(format!("the value {name:?} has no head"))))
    }
}
