//! A map whose items are stored as one row each.

use crate::types::cow_map::CowMap;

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

/// A map that tracks its changes for checkpoints.
#[derive(Debug, Clone)]
pub(crate) struct TrackedMap<K, V> {
    items: CowMap<K, V>,
    /// The keys that changed since the last freeze, and whether each existed then. A key that was added and removed between
    /// two freezes needs no row.
    dirty: CowMap<K, bool>,
    /// The approximate size of the rows of those keys.
    dirty_bytes: u64,
}

impl<K, V> Default for TrackedMap<K, V> {
    fn default() -> Self {
        Self::new()
    }
}

impl<K, V> TrackedMap<K, V> {
    pub(crate) const fn new() -> Self {
        Self { items: CowMap::new(), dirty: CowMap::new(), dirty_bytes: 0 }
    }
}

impl<K: Ord + Clone, V: RowValue> TrackedMap<K, V> {
    /// The approximate size of the rows that the next freeze takes.
    pub(crate) fn dirty_bytes(&self) -> u64 {
        self.dirty_bytes
    }

    pub(crate) fn items(&self) -> &CowMap<K, V> {
        &self.items
    }

    /// Sets or removes a value, and returns the previous one.
    pub(crate) fn set(&mut self, key: K, value: Option<V>) -> Option<V> {
        let exists = value.is_some();
        let bytes = row_bytes(value.as_ref());
        let old = match value {
            Some(value) => self.items.insert(key.clone(), value),
            None => Some(self.items.remove(&key)?),
        };
        // Most items of a queue come and go between two freezes. That takes one search each.
        let existed = match (old.is_some(), exists) {
            (false, _) => self.dirty.insert(key.clone(), false),
            (true, false) => self.dirty.remove(&key),
            (true, true) => self.dirty.get(&key).copied(),
        };
        let is_unchanged = old.is_some() && exists && existed.is_some();
        if existed.unwrap_or(old.is_some()) && !is_unchanged {
            self.dirty.insert(key, true);
        }
        match existed {
            None => self.dirty_bytes += bytes,
            Some(false) if !exists => self.dirty_bytes -= row_bytes(old.as_ref()),
            Some(_) => self.dirty_bytes = self.dirty_bytes + bytes - row_bytes(old.as_ref()),
        }
        old
    }

    /// Passes the items that changed since the last call to `take`. `None`: the item was removed.
    pub(crate) fn freeze(&mut self, mut take: impl FnMut(K, Option<V>)) {
        self.dirty_bytes = 0;
        for key in std::mem::take(&mut self.dirty).keys() {
            take(key.clone(), self.items.get(key).cloned());
        }
    }

    /// Adds an item from its row.
    pub(crate) fn restore(&mut self, key: K, value: V) {
        self.items.insert(key, value);
    }
}
