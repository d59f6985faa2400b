//! Queries on keys, whatever their types.

use std::ops::Bound;

use crate::state::State;
use crate::types::key::{DEFAULT_DB, KeyInfo, KeyName};
use crate::types::names::StreamName;

impl State {
    /// Returns `None` if the key does not exist.
    pub fn key_info(&self, db: u8, name: &[u8]) -> Option<&KeyInfo> {
        self.keyspace.get(db, name).map(|object| &object.info)
    }

    /// The log index of the last command that changed the stream or one of its groups; `None` if the stream does not
    /// exist.
    pub fn last_change_index(&self, stream: &StreamName) -> Option<u64> {
        self.key_info(DEFAULT_DB, stream.as_bytes()).map(|info| info.last_change_index)
    }

    /// The number of keys in a database.
    pub fn key_count(&self, db: u8) -> usize {
        self.keyspace.len(db)
    }

    /// At most `count` names of a database that come after `after`, in byte order.
    pub fn key_names(&self, db: u8, after: Option<&KeyName>, count: usize) -> Vec<KeyName> {
        let from = after.map_or(Bound::Unbounded, |after| Bound::Excluded(after.as_bytes()));
        self.keyspace.range(db, from).take(count).map(|object| object.info.key.name.clone()).collect()
    }
}
