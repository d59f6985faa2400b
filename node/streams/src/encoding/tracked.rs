//! A map whose items are stored as one row each.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

/// A map that tracks its changes for checkpoints and for rollback.
#[derive(Debug)]
pub(crate) struct TrackedMap<K, V> {
    items: BTreeMap<K, V>,
    /// The keys that changed since the last freeze, and whether each existed then. A key that was added and removed between
    /// two freezes needs no row.
    dirty: BTreeMap<K, bool>,
    /// The previous values since [`TrackedMap::begin`], in the order of the changes.
    journal: Option<Vec<(K, Option<V>)>>,
}

impl<K, V> Default for TrackedMap<K, V> {
    fn default() -> Self {
        Self { items: BTreeMap::new(), dirty: BTreeMap::new(), journal: None }
    }
}

impl<K: Ord + Copy, V: Clone> TrackedMap<K, V> {
    pub(crate) fn items(&self) -> &BTreeMap<K, V> {
        &self.items
    }

    /// Sets or removes a value, and returns the previous one.
    pub(crate) fn set(&mut self, key: K, value: Option<V>) -> Option<V> {
        let exists = value.is_some();
        let old = match value {
            Some(value) => self.items.insert(key, value),
            None => Some(self.items.remove(&key)?),
        };
        match self.dirty.entry(key) {
            Entry::Vacant(vacant) => drop(vacant.insert(old.is_some())),
            Entry::Occupied(existed) if !exists && !existed.get() => drop(existed.remove()),
            Entry::Occupied(_) => {}
        }
        if let Some(journal) = &mut self.journal {
            journal.push((key, old.clone()));
        }
        old
    }

    /// Starts to record how to undo changes.
    pub(crate) fn begin(&mut self) {
        self.journal = Some(Vec::new());
    }

    /// Stops recording. To undo the changes, pass the returned items to [`TrackedMap::set`] in this order.
    pub(crate) fn end(&mut self) -> impl Iterator<Item = (K, Option<V>)> + use<K, V> {
        self.journal.take().unwrap_or_default().into_iter().rev()
    }

    /// Takes the items that changed since the last call. `None`: the item was removed.
    pub(crate) fn freeze(&mut self) -> impl Iterator<Item = (K, Option<V>)> {
        std::mem::take(&mut self.dirty).into_keys().map(|key| (key, self.items.get(&key).cloned()))
    }

    /// Adds an item from its row.
    pub(crate) fn restore(&mut self, key: K, value: V) {
        self.items.insert(key, value);
    }
}
