//! The values of one database, and their changes since the last freeze.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::chunked_map::ChunkedMap;
use super::collection::{Collection, cursor_of};
use super::record::{Record, Value};
use super::rows::Changed;
use crate::encoding::freeze::{Deferred, Deleted, Rows};
use crate::types::blob::Blob;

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

/// Changed keys, each with the large collection whose pages are stored under it.
type Dirty = BTreeMap<Name, Option<Arc<Collection>>>;

#[derive(Debug, Default)]
pub(super) struct Database {
    pub(super) number: u8,
    pub(super) records: ChunkedMap<Name, Record>,
    /// The keys that expire, by that time.
    pub(super) expiries: BTreeSet<(u64, Name)>,
    /// The sum of those times.
    pub(super) expiry_sum_ms: u128,
    /// The sum of [`Record::memory_bytes`].
    pub(super) memory_bytes: u64,
    dirty: Dirty,
    /// The keys that the current freeze has not taken yet.
    awaiting: Dirty,
}

impl Database {
    pub(super) fn new(number: u8) -> Database {
        Database { number, ..Database::default() }
    }

    /// Must be called before a key changes. For its first change since the last freeze, it returns the bytes that are written again
    /// however little of the value changes: those of a string or a small collection.
    pub(super) fn open(&mut self, name: &Name, taken: &mut Vec<Changed>) -> Option<u64> {
        if let Some((name, stored)) = self.awaiting.remove_entry(name) {
            taken.push(self.changed(name, stored));
        }
        let Entry::Vacant(vacant) = self.dirty.entry(name.clone()) else { return None };
        let value = self.records.get(name).map(|record| &record.value);
        let is_paged = vacant.insert(value.and_then(Value::paged).cloned()).is_some();
        Some(value.filter(|_| !is_paged).map_or(0, Value::memory_bytes))
    }

    /// Sets or removes a record, and returns the previous one.
    pub(super) fn replace(&mut self, name: &Name, record: Option<Record>) -> Option<Record> {
        let expiry = |record: &Option<Record>| record.as_ref()?.expires_at_ms;
        let size = |record: &Option<Record>| record.as_ref().map_or(0, |record| record.memory_bytes(&name.bytes));
        let (new_expiry, new_size) = (expiry(&record), size(&record));
        let old = match record {
            Some(record) => self.records.insert(name.clone(), record),
            None => self.records.remove(name),
        };
        self.memory_bytes = self.memory_bytes + new_size - size(&old);
        if expiry(&old) != new_expiry {
            if let Some(at_ms) = expiry(&old) {
                self.expiries.remove(&(at_ms.get(), name.clone()));
                self.expiry_sum_ms -= u128::from(at_ms.get());
            }
            self.expiry_sum_ms += new_expiry.map_or(0, |at_ms| u128::from(at_ms.get()));
            self.expiries.extend(new_expiry.map(|at_ms| (at_ms.get(), name.clone())));
        }
        old
    }

    fn changed(&self, name: Name, stored: Option<Arc<Collection>>) -> Changed {
        Changed { db: self.number, record: self.records.get(&name).cloned(), name: name.bytes, stored }
    }

    /// The previous freeze must be complete.
    pub(super) fn begin_freeze(&mut self) {
        self.awaiting = std::mem::take(&mut self.dirty);
    }

    /// Takes at most `keys_max` keys for the current freeze. Returns true if none are left.
    pub(super) fn continue_freeze(&mut self, keys_max: &mut usize, taken: &mut Vec<Changed>) -> bool {
        while 0 < *keys_max
            && let Some((name, stored)) = self.awaiting.pop_first()
        {
            taken.push(self.changed(name, stored));
            *keys_max -= 1;
        }
        self.awaiting.is_empty()
    }
}

impl Deleted for Database {
    fn delete_rows(mut self, rows: &mut Rows) {
        self.dirty.keys().for_each(|name| drop(self.records.remove(name)));
        let unchanged = self.records.into_entries().map(|(name, record)| (name, record.value.paged().cloned()));
        for (name, stored) in unchanged.chain(self.dirty) {
            Changed { db: self.number, name: name.bytes, stored, record: None }.write_rows(rows);
        }
    }
}
