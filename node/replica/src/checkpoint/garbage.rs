//! The rows that a copy of the store leaves out: those that garbage collection would delete, and those that name them.

use std::collections::BTreeMap;

use millstream_node_storage::{Rows, StateStore, StoreError};
use millstream_streams::DecodeError;
use millstream_streams::rows::{Garbage, garbage_range};

use super::rows;

/// Ranges of stored keys: the end of each by its start. Obsolete bodies are not among them, because no index row names them.
pub(crate) struct GarbageRanges(BTreeMap<Vec<u8>, Vec<u8>>);

impl GarbageRanges {
    pub(crate) fn read(store: &dyn StateStore) -> Result<Self, StoreError> {
        let mut garbage = Self(BTreeMap::from([stored_range()]));
        for row in garbage_rows(store) {
            let (key, value) = row?;
            garbage.add(&key, &value)?;
        }
        Ok(garbage)
    }

    /// Adds the ranges that a row names, if it names any.
    pub(crate) fn add(&mut self, key: &[u8], value: &[u8]) -> Result<(), StoreError> {
        let Some(key) = rows::from_core_key(key) else { return Ok(()) };
        if let Some(Garbage::Ranges(ranges)) = Garbage::read(&key, value).map_err(malformed)? {
            self.0.extend(ranges.iter().map(|(start, end)| (rows::core_key(start), rows::core_key(end))));
        }
        Ok(())
    }

    /// The end of the range that has this key. `None`: the row is no garbage.
    pub(crate) fn end_of(&self, key: &[u8]) -> Option<&[u8]> {
        let (_, end) = self.0.range(..=key.to_vec()).next_back()?;
        (key < &end[..]).then_some(end)
    }
}

/// The stored keys of the rows that name garbage, end exclusive.
pub(crate) fn stored_range() -> (Vec<u8>, Vec<u8>) {
    let (start, end) = garbage_range();
    (rows::core_key(&start), rows::core_key(&end))
}

/// The rows that name garbage.
pub(crate) fn garbage_rows(store: &dyn StateStore) -> Rows<'_> {
    let (start, end) = stored_range();
    store.scan(&start, &end)
}

pub(crate) fn malformed(error: DecodeError) -> StoreError {
    StoreError::Corrupt { what: error.to_string() }
}
