//! The values of one database, and their changes since the last freeze.

use std::sync::Arc;

use super::collection::{Collection, cursor_of};
use super::record::{Record, Value};
use super::rows::{ChangedCollections, FIRST_INCARNATION, Place};
use super::sizes::{DirtySize, deletion_bytes, dirty_size};
use crate::encoding::freeze::Rows;
use crate::encoding::row::{DeletedKey, DeletedRow};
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
    /// What the key adds to [`Database::dirty_size`].
    size: DirtySize,
}

type Dirty = CowMap<Name, DirtyKey>;

#[derive(Debug, Clone, Default)]
pub(super) struct Database {
    pub(super) number: u8,
    /// Identifies its [rows](super::rows). `None`: its number does.
    pub(super) incarnation: Option<u64>,
    /// No freeze has taken place since it got its incarnation, so it has no rows.
    pub(super) is_new: bool,
    pub(super) records: CowMap<Name, Record>,
    /// The keys that expire, by that time.
    pub(super) expiries: CowSet<(u64, Name)>,
    /// The sum of those times.
    pub(super) expiry_sum_ms: u128,
    /// The sum of [`Record::memory_bytes`].
    pub(super) memory_bytes: u64,
    /// What the changed keys add to the next checkpoint.
    pub(super) dirty_size: DirtySize,
    /// The approximate size of a checkpoint that deletes all current records, once they are stored.
    pub(super) deletion_bytes: u64,
    /// The approximate size of the next checkpoint if the database is flushed now, and its rows are deleted one by one.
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
        self.dirty.insert(
            name.clone(),
            DirtyKey { stored: value.and_then(Value::paged).cloned(), size: DirtySize::default() },
        );
        if value.is_none() {
            self.flush_bytes += deletion_bytes(&name.bytes, None);
        }
    }

    /// Sets or removes a record, and returns the previous one. `freezes` is the number of freezes that have begun.
    pub(super) fn replace(&mut self, name: &Name, record: Option<Record>, freezes: u64) -> Option<Record> {
        let expiry = |record: &Option<Record>| record.as_ref()?.expires_at_ms;
        let size = |record: &Option<Record>| record.as_ref().map_or(0, |record| record.memory_bytes(&name.bytes));
        let new_expiry = expiry(&record);
        let new_size = size(&record);
        let deleted =
            |record: &Option<Record>| record.as_ref().map_or(0, |it| deletion_bytes(&name.bytes, it.value.paged()));
        let new_deletion_bytes = deleted(&record);
        if let Some(DirtyKey { stored, size }) = self.dirty.get_mut(name) {
            let new = match &record {
                Some(record) => dirty_size(&name.bytes, stored.as_ref(), &record.value, freezes),
                None => DirtySize { rows: deletion_bytes(&name.bytes, stored.as_ref()), replaced: 0 },
            };
            let old = std::mem::replace(size, new);
            self.dirty_size.rows = self.dirty_size.rows + new.rows - old.rows;
            self.dirty_size.replaced = self.dirty_size.replaced + new.replaced - old.replaced;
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

    /// Forgets the changes, after a freeze has taken a clone.
    pub(super) fn mark_frozen(&mut self) {
        self.dirty = Dirty::default();
        self.dirty_size = DirtySize::default();
        self.flush_bytes = self.deletion_bytes;
        self.is_new = false;
    }

    /// Marks every key as if none were stored.
    pub(super) fn mark_all_dirty(&mut self) {
        self.dirty = Dirty::default();
        for name in self.records.keys() {
            self.dirty.insert(name.clone(), DirtyKey { stored: None, size: DirtySize::default() });
        }
    }

    fn place<'a>(&self, name: &'a Name) -> Place<'a> {
        Place { db: self.number, incarnation: self.incarnation, name: &name.bytes }
    }

    /// Writes the heads of the changed keys, and passes their collections to `collections`.
    pub(super) fn write_rows<'a>(&'a self, collections: &mut ChangedCollections<'a>, rows: &mut Rows) {
        for (name, DirtyKey { stored, .. }) in &self.dirty {
            let record = self.records.get(name);
            self.place(name).write_rows(stored.as_ref(), record, rows);
            collections.add(stored.as_ref(), record);
        }
    }

    /// Deletes the heads of a flushed database, and passes its collections to `collections`. With `as_garbage`, one row marks the
    /// heads for garbage collection instead.
    pub(super) fn delete_rows<'a>(
        &'a self,
        as_garbage: bool,
        collections: &mut ChangedCollections<'a>,
        rows: &mut Rows,
    ) {
        if as_garbage && !self.is_new {
            let incarnation = self.incarnation.unwrap_or(FIRST_INCARNATION + u64::from(self.number));
            rows.put(&DeletedKey { incarnation }, &DeletedRow {});
        }
        let candidates = self.records.iter().filter(|(_, record)| !as_garbage || record.value.has_incarnation());
        let unchanged = candidates.filter(|(name, _)| !self.dirty.contains_key(name));
        let unchanged = unchanged.map(|(name, record)| (name, record.value.paged()));
        let changed = self.dirty.iter().map(|(name, dirty)| (name, dirty.stored.as_ref()));
        for (name, stored) in unchanged.chain(changed) {
            if !as_garbage {
                self.place(name).write_rows(stored, None, rows);
            }
            collections.add(stored, None);
        }
    }
}
