//! Queries on keys, whatever their types.

use crate::limits::{CURSOR_BITS, DATABASES};
use crate::state::State;
use crate::types::key_info::Properties;
use crate::types::names::{DEADLINES_DB, Key};
use crate::types::value_type::ValueType;
use crate::value::record::KEY_OVERHEAD_BYTES;

/// A scan returns the streams by their incarnations, and then, from this cursor on, the other keys by their hashes.
pub const FIRST_VALUE_CURSOR: u64 = 1 << CURSOR_BITS;

impl State {
    /// Returns false if no key has ever existed.
    pub fn has_had_keys(&self) -> bool {
        0 < self.keyspace.incarnations() || !self.keyspace.values.is_unused()
    }

    /// Returns true if the key is a stream. It is faster than [`Self::value_type`], because it does not search the values.
    pub fn is_stream(&self, key: &Key) -> bool {
        self.keyspace.stream(key).is_some()
    }

    /// The log index of the last command that changed the key, or a group of its stream; `None` if the key does not exist.
    pub fn last_change_index(&self, key: &Key) -> Option<u64> {
        self.keyspace.properties(key).map(|found| found.last_change_index)
    }

    /// The type of a key's value; `None` if the key does not exist.
    pub fn value_type(&self, key: &Key) -> Option<ValueType> {
        self.keyspace.properties(key).map(|found| found.kind)
    }

    /// Returns true if the key is still in the state although it has expired at `now_ms`. Only a log entry can delete it.
    pub fn has_expired(&self, key: &Key, now_ms: u64) -> bool {
        self.keyspace.properties(key).is_some_and(|found| found.has_expired(now_ms))
    }

    /// Returns true if the key or a field of its hash has expired at `now_ms`, and is not deleted yet. A read of that key must go
    /// through the log.
    pub fn has_expired_data(&self, key: &Key, now_ms: u64) -> bool {
        self.has_expired(key, now_ms) || 0 < self.keyspace.values.count_expired_fields(key, now_ms)
    }

    /// Returns false if no key and no field has expired at `now_ms`. It takes constant time.
    pub fn may_have_expired(&self, now_ms: u64) -> bool {
        self.keyspace.may_have_expired(now_ms)
    }

    /// The number of keys in a database.
    pub fn key_count(&self, db: u8) -> usize {
        self.keyspace.stream_count(db) + self.keyspace.values.count(db)
    }

    /// For each database, the number of keys that expire, and their mean expiry in milliseconds of the state's clock. It examines
    /// all streams if one of them has had an expiry.
    pub fn expiries(&self) -> Vec<(usize, u64)> {
        let mut sums: Vec<_> = (0..DATABASES).map(|db| self.keyspace.values.expiries(db)).collect();
        for (db, at_ms) in self.keyspace.stream_expiries() {
            if let Some((count, sum_ms)) = sums.get_mut(usize::from(db)) {
                *count += 1;
                *sum_ms += u128::from(at_ms);
            }
        }
        sums.into_iter().map(|(count, sum_ms)| (count, (sum_ms / count.max(1) as u128) as u64)).collect()
    }

    /// The numbers of keys and of fields of hashes that have expired since this state was loaded. They differ between replicas.
    pub fn expired_counts(&self) -> (u64, u64) {
        (self.keyspace.expired_keys, self.keyspace.expired_fields)
    }

    /// The number of hashes in a database that have fields with an expiry.
    pub fn hashes_with_expiries(&self, db: u8) -> usize {
        self.keyspace.values.count(DEADLINES_DB.saturating_add(db))
    }

    /// The number of streams in all databases.
    pub fn stream_count(&self) -> usize {
        (0..DATABASES).map(|db| self.keyspace.stream_count(db)).sum()
    }

    /// The approximate memory of the values that are not streams, and its limit, in bytes. A limit of 0 means none.
    pub fn value_memory(&self) -> (u64, u64) {
        (self.keyspace.values.memory_bytes(), self.keyspace.values.memory_bytes_max())
    }

    /// The greatest [memory of the values](State::value_memory) between two log entries, since this node has loaded the state.
    pub fn peak_value_memory(&self) -> u64 {
        self.peak_value_bytes.max(self.keyspace.values.memory_bytes())
    }

    /// Returns true if commands that add values are refused.
    pub fn is_out_of_memory(&self) -> bool {
        let (used, limit) = self.value_memory();
        // A limit below the size of one key leaves no room even if there is none.
        0 < limit && limit < used.max(KEY_OVERHEAD_BYTES)
    }

    /// The keys of a database from a cursor on, each with its own cursor. Streams of other databases are `None`, so that the
    /// caller can limit its work.
    pub(crate) fn keys_from(&self, db: u8, cursor: u64) -> impl Iterator<Item = (u64, Option<(&[u8], Properties)>)> {
        let has_streams = 0 < self.keyspace.stream_count(db);
        let streams = self.keyspace.objects_from(if has_streams { cursor } else { u64::MAX }).map(move |object| {
            let key = &object.info.key;
            (object.info.incarnation, (key.db() == db).then(|| (key.as_bytes(), object.properties())))
        });
        let values = self.keyspace.values.scan(db, cursor.saturating_sub(FIRST_VALUE_CURSOR));
        streams.chain(
            values.map(|(cursor, name, record)| (FIRST_VALUE_CURSOR + cursor, Some((&**name, record.properties())))),
        )
    }

    /// A cursor at about a random key of a database.
    pub(crate) fn random_cursor(&self, db: u8, random: u64) -> u64 {
        let is_stream = (random % self.key_count(db).max(1) as u64) < self.keyspace.stream_count(db) as u64;
        let place = random >> (64 - CURSOR_BITS);
        if is_stream { place % (self.keyspace.incarnations() + 1) } else { FIRST_VALUE_CURSOR + place }
    }
}
