//! A map whose items are stored as one row each.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

/// The key of a row, which is all that its deletion writes.
const KEY_BYTES: u64 = 32;

/// A value that is stored as a row.
pub(crate) trait RowValue: Clone {
    /// Its approximate size in the row.
    fn stored_bytes(&self) -> u64;
}

fn row_bytes<V: RowValue>(value: Option<&V>) -> u64 {
    KEY_BYTES + value.map_or(0, V::stored_bytes)
}

/// A map that tracks its changes for checkpoints and for rollback.
#[derive(Debug)]
pub(crate) struct TrackedMap<K, V> {
    items: BTreeMap<K, V>,
    /// The keys that changed since the last freeze, and whether each existed then. A key that was added and removed between
    /// two freezes needs no row.
    dirty: BTreeMap<K, bool>,
    /// The approximate size of the rows of those keys.
    dirty_bytes: u64,
    /// The previous values since [`TrackedMap::begin`], in the order of the changes.
    journal: Option<Vec<(K, Option<V>)>>,
}

impl<K, V> Default for TrackedMap<K, V> {
    fn default() -> Self {
        Self { items: BTreeMap::new(), dirty: BTreeMap::new(), dirty_bytes: 0, journal: None }
    }
}

impl<K: Ord + Copy, V: RowValue> TrackedMap<K, V> {
    /// The approximate size of the rows that the next freeze takes.
    pub(crate) fn dirty_bytes(&self) -> u64 {
        self.dirty_bytes
    }

    pub(crate) fn items(&self) -> &BTreeMap<K, V> {
        &self.items
    }

    /// Sets or removes a value, and returns the previous one.
    pub(crate) fn set(&mut self, key: K, value: Option<V>) -> Option<V> {
        let exists = value.is_some();
        let bytes = row_bytes(value.as_ref());
        let old = match value {
            Some(value) => self.items.insert(key, value),
            None => Some(self.items.remove(&key)?),
        };
        match self.dirty.entry(key) {
            Entry::Vacant(vacant) => {
                vacant.insert(old.is_some());
                self.dirty_bytes += bytes;
            }
            Entry::Occupied(existed) if !exists && !existed.get() => {
                existed.remove();
                self.dirty_bytes -= row_bytes(old.as_ref());
            }
            Entry::Occupied(_) => self.dirty_bytes = self.dirty_bytes + bytes - row_bytes(old.as_ref()),
        }
        if let Some(journal) = &mut self.journal {
            journal.push((key, old.clone()));
        }
        old
    }

    /// Starts to record how to undo changes.
    pub(crate) fn begin(&mut self) {
        debug_assert!(self.journal.is_none(), "transactions cannot be nested");
        self.journal = Some(Vec::new());
    }

    /// Stops recording. To undo the changes, pass the returned items to [`TrackedMap::set`] in this order.
    pub(crate) fn end(&mut self) -> impl Iterator<Item = (K, Option<V>)> + use<K, V> {
        self.journal.take().unwrap_or_default().into_iter().rev()
    }

    /// Takes the items that changed since the last call. `None`: the item was removed.
    pub(crate) fn freeze(&mut self) -> impl Iterator<Item = (K, Option<V>)> {
        self.dirty_bytes = 0;
        std::mem::take(&mut self.dirty).into_keys().map(|key| (key, self.items.get(&key).cloned()))
    }

    /// Adds an item from its row.
    pub(crate) fn restore(&mut self, key: K, value: V) {
        self.items.insert(key, value);
    }
}
