//! The values of one database, and their changes since the last freeze.

use std::sync::Arc;

use super::collection::{Collection, cursor_of};
use super::record::{Record, Value};
use super::rows::{Changed, ValueKey};
use super::sizes::{deletion_bytes, written_bytes};
use crate::encoding::freeze::{Deferred, Deleted, Piece, Rows};
use crate::encoding::row::RowKind;
use crate::types::blob::Blob;
use crate::types::cow_map::{CowMap, CowSet};

/// A name with its position in a scan. Keys are ordered by that, so a cursor needs no state and is valid on every node.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Name {
    pub(super) cursor: u64,
    pub(super) bytes: Blob,
}

impl Name {
    pub(super) fn new(bytes: &[u8]) -> Name {
        Name { cursor: cursor_of(bytes), bytes: bytes.into() }
    }
}

/// A key that has changed since the last freeze.
#[derive(Debug, Clone)]
struct DirtyKey {
    /// The large collection whose pages are stored under the key.
    stored: Option<Arc<Collection>>,
    /// What the key adds to [`Database::dirty_bytes`].
    bytes: u64,
}

type Dirty = CowMap<Name, DirtyKey>;

#[derive(Debug, Clone, Default)]
pub(super) struct Database {
    pub(super) number: u8,
    pub(super) records: CowMap<Name, Record>,
    /// The keys that expire, by that time.
    pub(super) expiries: CowSet<(u64, Name)>,
    /// The sum of those times.
    pub(super) expiry_sum_ms: u128,
    /// The sum of [`Record::memory_bytes`].
    pub(super) memory_bytes: u64,
    /// The approximate size of the rows that the next freeze takes.
    pub(super) dirty_bytes: u64,
    /// The approximate size of a checkpoint that deletes all current records, once they are stored.
    pub(super) deletion_bytes: u64,
    /// The approximate size of the next checkpoint if the database is flushed now.
    pub(super) flush_bytes: u64,
    dirty: Dirty,
}

impl Database {
    pub(super) fn new(number: u8) -> Database {
        Database { number, ..Database::default() }
    }

    /// Marks a key for the next checkpoint, and must be called before the key changes.
    pub(super) fn mark_dirty(&mut self, name: &Name) {
        if self.dirty.contains_key(name) {
            return;
        }
        let value = self.records.get(name).map(|record| &record.value);
        self.dirty.insert(name.clone(), DirtyKey { stored: value.and_then(Value::paged).cloned(), bytes: 0 });
        if value.is_none() {
            self.flush_bytes += deletion_bytes(&name.bytes, None);
        }
    }

    /// Sets or removes a record, and returns the previous one.
    pub(super) fn replace(&mut self, name: &Name, record: Option<Record>) -> Option<Record> {
        let expiry = |record: &Option<Record>| record.as_ref()?.expires_at_ms;
        let size = |record: &Option<Record>| record.as_ref().map_or(0, |record| record.memory_bytes(&name.bytes));
        let new_expiry = expiry(&record);
        let new_size = size(&record);
        let deleted =
            |record: &Option<Record>| record.as_ref().map_or(0, |it| deletion_bytes(&name.bytes, it.value.paged()));
        let new_deletion_bytes = deleted(&record);
        if let Some(DirtyKey { stored, bytes }) = self.dirty.get_mut(name) {
            let new_bytes = match &record {
                Some(record) => written_bytes(&name.bytes, stored.as_ref(), &record.value),
                None => deletion_bytes(&name.bytes, stored.as_ref()),
            };
            self.dirty_bytes = self.dirty_bytes + new_bytes - std::mem::replace(bytes, new_bytes);
        }
        let old = match record {
            Some(record) => self.records.insert(name.clone(), record),
            None => self.records.remove(name),
        };
        self.memory_bytes = self.memory_bytes + new_size - size(&old);
        self.deletion_bytes = self.deletion_bytes + new_deletion_bytes - deleted(&old);
        if expiry(&old) != new_expiry {
            if let Some(at_ms) = expiry(&old) {
                let was_listed = self.expiries.remove(&(at_ms.get(), name.clone()));
                debug_assert!(was_listed, "a key is missing in the index of expiries");
                self.expiry_sum_ms -= u128::from(at_ms.get());
            }
            if let Some(at_ms) = new_expiry {
                self.expiries.insert((at_ms.get(), name.clone()));
                self.expiry_sum_ms += u128::from(at_ms.get());
            }
        }
        debug_assert!(self.expiries.len() <= self.records.len(), "more keys expire than exist");
        debug_assert_eq!(self.memory_bytes == 0, self.records.is_empty(), "the memory of a database is wrong");
        old
    }

    /// Takes the value of a key for an edit. The record keeps its place until [`Database::replace`] is called.
    pub(super) fn take_value(&mut self, name: &Name) -> Option<Record> {
        let record = self.records.get_mut(name)?;
        let value = std::mem::replace(&mut record.value, Value::String(Blob::from("")));
        self.memory_bytes -= value.memory_bytes();
        self.deletion_bytes -= deletion_bytes(&name.bytes, value.paged()) - deletion_bytes(&name.bytes, None);
        Some(Record { value, expires_at_ms: record.expires_at_ms, last_change_index: record.last_change_index })
    }

    /// Takes the changes since the last freeze, in constant time.
    pub(super) fn freeze(&mut self, frozen: &mut Piece) {
        if !self.dirty.is_empty() {
            frozen.defer(self.clone());
        }
        self.dirty = Dirty::default();
        self.dirty_bytes = 0;
        self.flush_bytes = self.deletion_bytes;
    }

    pub(super) fn all_rows(&self, frozen: &mut Piece) {
        let mut all = self.clone();
        all.dirty = Dirty::default();
        self.records.keys().for_each(|name| drop(all.dirty.insert(name.clone(), DirtyKey { stored: None, bytes: 0 })));
        all.freeze(frozen);
    }
}

impl Deferred for Database {
    const KIND: u8 = ValueKey::NUMBER;

    fn write_rows(self, rows: &mut Rows) {
        for (name, DirtyKey { stored, .. }) in &self.dirty {
            let record = self.records.get(name);
            Changed { db: self.number, name: &name.bytes, stored: stored.as_ref(), record }.write_rows(rows);
        }
    }
}

impl Deleted for Database {
    fn delete_rows(self, rows: &mut Rows) {
        let unchanged = self.records.iter().filter(|(name, _)| !self.dirty.contains_key(name));
        let unchanged = unchanged.map(|(name, record)| (name, record.value.paged()));
        let changed = self.dirty.iter().map(|(name, dirty)| (name, dirty.stored.as_ref()));
        for (name, stored) in unchanged.chain(changed) {
            Changed { db: self.number, name: &name.bytes, stored, record: None }.write_rows(rows);
        }
    }
}
