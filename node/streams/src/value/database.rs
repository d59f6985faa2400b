//! The values of one database, and their changes since the last freeze.

use std::cmp::Ordering;
use std::num::NonZeroU64;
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
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Name {
    pub(super) cursor: u64,
    pub(super) bytes: Blob,
}

impl Name {
    pub(super) fn new(bytes: &[u8]) -> Name {
        Name { cursor: cursor_of(bytes), bytes: bytes.into() }
    }
}

impl Ord for Name {
    #[inline]
    fn cmp(&self, other: &Name) -> Ordering {
        if self.cursor == other.cursor { self.bytes.cmp(&other.bytes) } else { self.cursor.cmp(&other.cursor) }
    }
}

impl PartialOrd for Name {
    fn partial_cmp(&self, other: &Name) -> Option<Ordering> {
        Some(self.cmp(other))
    }

    // Each step of a search calls this, and the default needs twice the instructions.
    #[inline]
    fn le(&self, other: &Name) -> bool {
        if self.cursor == other.cursor { self.bytes <= other.bytes } else { self.cursor < other.cursor }
    }
}

/// What a record adds to the sums and the index of its database.
#[derive(Clone, Copy, Default)]
pub(super) struct Share {
    pub(super) memory_bytes: u64,
    deletion_bytes: u64,
    pub(super) expires_at_ms: Option<NonZeroU64>,
}

impl Share {
    fn of(name: &Name, record: Option<&Record>) -> Share {
        record.map_or(Share::default(), |record| Share {
            memory_bytes: record.memory_bytes(&name.bytes),
            deletion_bytes: deletion_bytes(&name.bytes, record.value.paged()),
            expires_at_ms: record.expires_at_ms,
        })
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

    /// Replaces the record of a key by what `change` makes of it, and marks the key for the next checkpoint. `freezes` is the number of
    /// freezes that have begun; `None` if no checkpoint will be written. Returns the share before and after.
    pub(super) fn update(
        &mut self,
        name: &Name,
        freezes: Option<u64>,
        change: impl FnOnce(Option<Record>) -> Option<Record>,
    ) -> [Share; 2] {
        let mut place = self.records.get_mut(name);
        let before = Share::of(name, place.as_deref());
        let mut newly_dirty = None;
        let dirty = freezes.map(|_| {
            self.dirty.get_mut(name).unwrap_or_else(|| {
                if place.is_none() {
                    self.flush_bytes += deletion_bytes(&name.bytes, None);
                }
                let stored = place.as_ref().and_then(|record| record.value.paged()).cloned();
                newly_dirty.insert(DirtyKey { stored, size: DirtySize::default() })
            })
        });
        // The value is moved, because an edit would copy the pages that it shares.
        let take = |old: &mut Record| Record {
            value: std::mem::replace(&mut old.value, Value::String(Blob::from(""))),
            ..*old
        };
        let record = change(place.as_deref_mut().map(take));

        if let Some((dirty, freezes)) = dirty.zip(freezes) {
            let size = match &record {
                Some(record) => dirty_size(&name.bytes, dirty.stored.as_ref(), &record.value, freezes),
                None => DirtySize { rows: deletion_bytes(&name.bytes, dirty.stored.as_ref()), replaced: 0 },
            };
            let old_size = std::mem::replace(&mut dirty.size, size);
            self.dirty_size.rows = self.dirty_size.rows + size.rows - old_size.rows;
            self.dirty_size.replaced = self.dirty_size.replaced + size.replaced - old_size.replaced;
        }
        if let Some(dirty) = newly_dirty {
            self.dirty.insert(name.clone(), dirty);
        }
        let after = Share::of(name, record.as_ref());
        match (place, record) {
            (Some(place), Some(record)) => *place = record,
            (None, Some(record)) => drop(self.records.insert(name.clone(), record)),
            (Some(_), None) => drop(self.records.remove(name)),
            (None, None) => {}
        }
        self.count(name, before, after);
        [before, after]
    }

    /// Adds a record from its rows. Returns the expiry before and after.
    pub(super) fn restore(&mut self, name: &Name, record: Record) -> [Option<NonZeroU64>; 2] {
        let after = Share::of(name, Some(&record));
        let before = Share::of(name, self.records.insert(name.clone(), record).as_ref());
        self.count(name, before, after);
        self.flush_bytes = self.deletion_bytes;
        [before.expires_at_ms, after.expires_at_ms]
    }

    fn count(&mut self, name: &Name, before: Share, after: Share) {
        self.memory_bytes = self.memory_bytes + after.memory_bytes - before.memory_bytes;
        self.deletion_bytes = self.deletion_bytes + after.deletion_bytes - before.deletion_bytes;
        if before.expires_at_ms != after.expires_at_ms {
            if let Some(at_ms) = before.expires_at_ms {
                let was_listed = self.expiries.remove(&(at_ms.get(), name.clone()));
                debug_assert!(was_listed, "a key is missing in the index of expiries");
                self.expiry_sum_ms -= u128::from(at_ms.get());
            }
            if let Some(at_ms) = after.expires_at_ms {
                self.expiries.insert((at_ms.get(), name.clone()));
                self.expiry_sum_ms += u128::from(at_ms.get());
            }
        }
        debug_assert!(self.expiries.len() <= self.records.len(), "more keys expire than exist");
        debug_assert_eq!(self.memory_bytes == 0, self.records.is_empty(), "the memory of a database is wrong");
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
