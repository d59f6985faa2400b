//! Builds values from their [rows](super::rows), which arrive in the order of their keys.

use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroU64;

use super::Values;
use super::collection::{Collection, cursor_of};
use super::page_tree::Page;
use super::pages::Pages;
use super::record::{Record, Value};
use super::rows::{FIRST_INCARNATION, HEAD, Head, HeadKey, Layout, PartKey, Parts, ValueKey, ValueRow, ValuesKey};
use crate::encoding::codec::DecodeError;
use crate::encoding::row::RowKind;
use crate::types::blob::Blob;
use crate::types::names::Key;
use crate::types::value_type::ValueType;

type Restored<T = ()> = Result<T, DecodeError>;

#[derive(Default)]
pub(crate) struct ValuesBuilder {
    values: Values,
    /// The incarnations whose rows are garbage.
    deleted: BTreeSet<u64>,
    /// The key whose pages are being collected, if they are stored under its name.
    named: Option<(u8, Blob)>,
    /// The incarnation whose parts are being collected.
    collection: Option<u64>,
    /// Those pages or parts, in ascending order of the numbers in their keys.
    pages: Vec<Page>,
    /// The heads of collections whose parts have not arrived, by their incarnations.
    heads: BTreeMap<u64, (Key, Head)>,
}

fn page(number: u64, bytes: &[u8]) -> Restored<Page> {
    Page::decode(number, bytes).ok_or_else(|| DecodeError::malformed("invalid items"))
}

/// The pages with these numbers, in this order. `part` gives the number under which a page was collected.
fn select(
    pages: &[Page],
    numbers: impl Iterator<Item = u64>,
    next_number: u64,
    part: impl Fn(u64) -> Option<u64>,
) -> Option<Pages> {
    let find = |number| {
        let at = pages.binary_search_by_key(&part(number)?, |page| page.number).ok()?;
        pages.get(at).filter(|_| number < next_number).map(|page| Page { number, ..page.clone() })
    };
    let selected: Vec<_> = numbers.take(pages.len() + 1).map(find).collect::<Option<_>>()?;
    Some(Pages::from_pages(selected, next_number))
}

impl ValuesBuilder {
    /// Notes that the rows of a database or collection are garbage.
    pub(crate) fn add_deleted(&mut self, incarnation: u64) {
        self.deleted.insert(incarnation);
    }

    pub(crate) fn add_settings(&mut self, row: &[u8]) -> Restored {
        self.finish_named()?;
        self.values.restore_settings(ValuesKey::decode_value(row)?).map_err(DecodeError::malformed)
    }

    pub(crate) fn add_value(&mut self, ValueKey { db, name, part }: ValueKey, row: &[u8]) -> Restored {
        if self.deleted.contains(&(FIRST_INCARNATION + u64::from(db))) {
            return Ok(());
        }
        let ValueRow { bytes, head } = ValueKey::decode_value(row)?;
        if self.named.as_ref().is_some_and(|named| (named.0, &named.1) != (db, &name)) {
            self.finish_named()?;
        }
        let Some(head) = head.filter(|_| part == HEAD) else {
            self.pages.push(page(part, &bytes)?);
            self.named = Some((db, name));
            return Ok(());
        };
        self.named = None;
        self.add_record(db, &name, bytes, head)
    }

    pub(crate) fn add_head(&mut self, HeadKey { database, name }: HeadKey, row: &[u8]) -> Restored {
        if self.deleted.contains(&database) {
            return Ok(());
        }
        match (self.values.database_with(database), HeadKey::decode_value(row)?) {
            (Some(db), ValueRow { bytes, head: Some(head) }) => self.add_record(db, &name, bytes, head),
            _ => Err(DecodeError::malformed("the head of a value is incomplete, or belongs to no database")),
        }
    }

    pub(crate) fn add_part(&mut self, PartKey { collection, part }: PartKey, row: &[u8]) -> Restored {
        if self.deleted.contains(&collection) {
            return Ok(());
        }
        if self.collection != Some(collection) {
            self.finish_collection()?;
            self.collection = Some(collection);
        }
        self.pages.push(page(part, &PartKey::decode_value(row)?)?);
        Ok(())
    }

    /// Fails if rows are missing.
    pub(crate) fn finish(mut self) -> Restored<Values> {
        self.finish_named()?;
        self.finish_collection()?;
        match self.heads.values().next() {
            Some((key, _)) => Err(DecodeError::malformed(format!("the value {key:?} has no parts"))),
            None => Ok(self.values),
        }
    }

    fn add_record(&mut self, db: u8, name: &Blob, bytes: Blob, mut head: Head) -> Restored {
        let key = Key::from_bytes(db, name).map_err(|error| DecodeError::malformed(error.to_string()))?;
        let pages = std::mem::take(&mut self.pages);
        let kind = head.kind;
        let value = match (kind, head.layout.take(), &head.parts) {
            (ValueType::Stream, ..) | (ValueType::String, Some(_), _) => None,
            (_, Some(layout), None) => from_layout(kind, layout, &pages),
            _ if !pages.is_empty() => None,
            (_, None, Some(parts)) if !self.heads.contains_key(&parts.incarnation) => {
                self.heads.insert(parts.incarnation, (key, head));
                return Ok(());
            }
            (_, _, Some(_)) => None,
            (ValueType::String, None, None) => Some(Value::String(bytes)),
            (_, None, None) => Value::from_collection(Collection {
                items: Pages::from_pages([page(0, &bytes)?], 1),
                ..Collection::new(kind)
            }),
        };
        self.restore(&key, &head, value)
    }

    fn restore(&mut self, key: &Key, head: &Head, value: Option<Value>) -> Restored {
        let value = value.ok_or_else(|| DecodeError::malformed("the head of a value contradicts its pages"))?;
        let expires_at_ms = head.expires_at_ms.and_then(NonZeroU64::new);
        self.values.restore(key, Record { value, expires_at_ms, last_change_index: head.last_change_index });
        Ok(())
    }

    /// Fails if there are pages without a head.
    fn finish_named(&self) -> Restored {
        match &self.named {
            Some((_, name)) => Err(DecodeError::malformed(format!("the value {name:?} has no head"))),
            None => Ok(()),
        }
    }

    fn finish_collection(&mut self) -> Restored {
        let Some(incarnation) = self.collection.take() else { return Ok(()) };
        let found = self.heads.remove(&incarnation).filter(|_| self.values.has_given(incarnation));
        let (key, head) =
            found.ok_or_else(|| DecodeError::malformed(format!("the collection {incarnation} has no head")))?;
        let pages = std::mem::take(&mut self.pages);
        let value = head.parts.as_ref().and_then(|parts| from_parts(head.kind, parts, pages));
        self.restore(&key, &head, value)
    }
}

fn from_layout(kind: ValueType, Layout { is_hashed, pages: layout }: Layout, pages: &[Page]) -> Option<Value> {
    let [items, index] = [0, 1].map(|offset| {
        let (next_number, numbers) = &layout[offset];
        select(pages, numbers.iter().copied(), *next_number, |number| Some(number.checked_mul(2)? + offset as u64))
    });
    let collection = Collection { items: items?, index: index?, is_hashed, ..Collection::new(kind) };
    let indexed = if is_hashed && kind == ValueType::SortedSet { collection.len() } else { 0 };
    let is_whole = collection.index.len() == indexed && collection.page_count() == pages.len() as u64;
    Value::from_collection(collection).filter(|_| is_whole)
}

fn from_parts(kind: ValueType, parts: &Parts, pages: Vec<Page>) -> Option<Value> {
    let collection = match &parts.pages {
        Some((next_number, runs)) => {
            let run = |&(first, last): &(u64, u64)| {
                (0..=first.abs_diff(last)).map(move |step| if first < last { first + step } else { first - step })
            };
            let items = select(&pages, runs.iter().flat_map(run), *next_number, Some)?;
            Some(Collection { items, ..Collection::new(kind) }).filter(|it| it.page_count() == pages.len() as u64)?
        }
        None => {
            let is_in_place = |page: &Page| page.items().all(|(name, _)| cursor_of(name) == page.number);
            let by_name =
                pages.iter().all(is_in_place).then(|| Pages::from_items(pages.iter().flat_map(Page::items)))?;
            drop(pages);
            Collection::from_hashed(kind, by_name)?
        }
    };
    let is_whole = collection.len() as u64 == parts.len;
    Value::from_collection(Collection { incarnation: Some(parts.incarnation), ..collection }).filter(|_| is_whole)
}
