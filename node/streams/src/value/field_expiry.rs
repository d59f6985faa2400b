//! The expiries of the fields of hashes.
//!
//! A hash with such fields has a sorted set of their *deadlines*: its members are the fields, and its scores their expiries in
//! milliseconds of the state's clock. That set has the name of the hash, in a database that clients cannot reach. So it needs no rows
//! of its own kind, and a hash without expiries pays nothing. The set's own expiry is its first deadline, which makes the timer
//! of the values due.

use super::Values;
use super::collection::Collection;
use super::database::Name;
use super::record::Record;
use crate::limits::DATABASES;
use crate::types::blob::Blob;
use crate::types::names::{DEADLINES_DB, Key};
use crate::types::number::Score;
use crate::types::value_type::ValueType;

/// The number of the deadlines that have passed at `now_ms`.
fn count_due(deadlines: &Collection, now_ms: u64) -> usize {
    deadlines.items.rank(deadlines.items.partition_point(|(_, score)| Score::of(score).0 as u64 <= now_ms))
}

impl Values {
    /// The deadlines of a hash; `None` if none of its fields expires.
    #[inline]
    pub(crate) fn deadlines(&self, key: &Key) -> Option<&Record> {
        let database = self.database(DEADLINES_DB + key.db()).filter(|it| !it.records.is_empty())?;
        database.records.get(&Name::new(key.as_bytes()))
    }

    /// The expiry of a field in milliseconds of the state's clock.
    pub(crate) fn field_expiry(&self, key: &Key, field: &[u8]) -> Option<u64> {
        Some(self.deadlines(key)?.value.collection()?.score(field)?.0 as u64)
    }

    /// The number of the fields of a hash that have expired at `now_ms`, and are not deleted yet.
    #[inline]
    pub(crate) fn count_expired_fields(&self, key: &Key, now_ms: u64) -> usize {
        let due = self.deadlines(key).filter(|record| record.properties().has_expired(now_ms));
        due.and_then(|record| record.value.collection()).map_or(0, |deadlines| count_due(&deadlines, now_ms))
    }

    /// Replaces or removes all deadlines of a hash.
    pub(crate) fn set_deadlines(&mut self, key: &Key, deadlines: Option<Record>) {
        if key.db() < DATABASES && (deadlines.is_some() || self.deadlines(key).is_some()) {
            self.set_named(DEADLINES_DB + key.db(), &Name::new(key.as_bytes()), deadlines);
        }
    }

    /// Sets or removes the expiry of fields, for the command at log index `index`. A field that gets one must exist.
    #[inline]
    pub(crate) fn set_field_expiry<'a>(
        &mut self,
        key: &Key,
        fields: impl Iterator<Item = &'a Blob>,
        at_ms: Option<u64>,
        index: u64,
    ) {
        if at_ms.is_none() && self.deadlines(key).is_none() {
            return;
        }
        self.edit_deadlines(key, index, |deadlines| {
            for field in fields {
                match at_ms {
                    Some(at_ms) => deadlines.set_score(field, deadlines.find_member(field), Score(at_ms as f64)),
                    None => _ = deadlines.remove_member(field),
                }
            }
        });
    }

    /// Deletes at most `limit` fields of a hash that have expired at `now_ms`, and returns them. An empty hash is deleted.
    pub(crate) fn delete_expired_fields(&mut self, key: &Key, now_ms: u64, limit: usize, index: u64) -> Vec<Blob> {
        let ranks = 0..self.count_expired_fields(key, now_ms).min(limit);
        if ranks.is_empty() {
            return Vec::new();
        }
        let fields = self.edit_deadlines(key, index, |deadlines| {
            let fields: Vec<Blob> =
                deadlines.items.range(ranks.clone(), false).map(|(field, _)| field.into()).collect();
            deadlines.remove_ranks(ranks);
            fields
        });
        let is_hash = self.get(key).is_some_and(|record| record.value.kind() == ValueType::Hash);
        debug_assert!(is_hash, "{key:?} has deadlines, but no hash");
        if is_hash {
            self.edit(key, ValueType::Hash, index, |hash| fields.iter().for_each(|field| _ = hash.remove(field)));
        }
        fields
    }

    fn edit_deadlines<R>(&mut self, key: &Key, index: u64, edit: impl FnOnce(&mut Collection) -> R) -> R {
        let db = DEADLINES_DB + key.db();
        let name = Name::new(key.as_bytes());
        let (result, first_ms) = self.edit_named(db, &name, ValueType::SortedSet, index, |deadlines| {
            (edit(deadlines), deadlines.items.get(0).map(|(_, score)| Score::of(score).0 as u64))
        });
        if self.deadlines(key).is_some_and(|record| record.expires_at_ms.map(u64::from) != first_ms) {
            self.set_expiry_named(db, &name, first_ms, index);
        }
        result
    }
}
