//! Deletes the keys and the fields of hashes that have expired, when a command names them or their timer fires.

use super::apply::Context;
use crate::limits::DATABASES;
use crate::types::events::EventFlag;
use crate::types::names::Key;
use crate::value::Expired;

impl Context<'_> {
    /// Deletes a key if it has expired, and returns true then.
    pub(crate) fn expire_key(&mut self, key: &Key) -> bool {
        let has_expired = self.state.has_expired(key, self.now_ms) && self.state.keyspace.delete(key, self.changes);
        if has_expired {
            self.state.keyspace.expired_keys += u64::from(key.db() < DATABASES);
            self.notify(EventFlag::Expired, "expired", key);
        }
        has_expired
    }

    /// Deletes at most `limit` fields of a hash that have expired, and returns their number.
    pub(crate) fn expire_fields(&mut self, key: &Key, limit: usize) -> usize {
        let fields = self.state.keyspace.values.delete_expired_fields(key, self.now_ms, limit, self.index);
        if !fields.is_empty() {
            self.state.keyspace.expired_fields += fields.len() as u64;
            self.notify_edit(EventFlag::Hash, "hexpired", key, &fields);
        }
        fields.len()
    }

    /// Deletes at most `limit` values and fields that have expired, and returns their number.
    pub(crate) fn expire_values(&mut self, limit: u64) -> u64 {
        let mut total = 0;
        while total < limit {
            let deleted = match self.state.keyspace.values.first_expired(self.now_ms) {
                Some(Expired::Key(key)) => u64::from(self.expire_key(&key)),
                Some(Expired::Fields(key)) => self.expire_fields(&key, (limit - total) as usize) as u64,
                None => 0,
            };
            if deleted == 0 {
                break;
            }
            total += deleted;
        }
        total
    }
}
