//! Operations on keys of any type.

use super::{Keyspace, object_mut};
use crate::limits::DATABASES;
use crate::types::change::Change;
use crate::types::key_info::Properties;
use crate::types::names::Key;
use crate::types::refusal::Refusal;
use crate::value::record::Record;

impl Keyspace {
    /// Returns `None` if the key does not exist.
    pub(crate) fn properties(&self, key: &Key) -> Option<Properties> {
        self.get(key).map(|object| object.properties()).or_else(|| self.values.get(key).map(Record::properties))
    }

    /// Refuses a key that holds another type than a stream.
    pub(crate) fn check_stream(&self, key: &Key) -> Result<(), Refusal> {
        self.values.get(key).map_or(Ok(()), |record| Err(Refusal::WrongType { found: record.value.kind() }))
    }

    /// Returns false if no key has expired at `now_ms`.
    #[inline]
    pub(crate) fn may_have_expired(&self, now_ms: u64) -> bool {
        self.streams_may_expire || self.values.may_have_expired(now_ms)
    }

    /// Deletes a key of any type. Returns false if it does not exist.
    pub(crate) fn delete(&mut self, key: &Key, changes: &mut Vec<Change>) -> bool {
        if self.delete_stream(key) {
            changes.push(Change::StreamDeleted { stream: key.clone() });
            return true;
        }
        self.values.get(key).is_some() && self.values.set(key, None).is_some()
    }

    /// Deletes the keys of one database, or of all that clients can reach. Returns their number.
    pub(crate) fn flush(&mut self, db: Option<u8>, changes: &mut Vec<Change>) -> u64 {
        let databases = db.map_or(0..DATABASES, |db| db..db.saturating_add(1));
        let values: usize = databases.map(|db| self.values.flush(db)).sum();
        let Some(db) = db.filter(|db| self.stream_count(*db) < self.objects.len()) else {
            let streams = self.delete_all_streams();
            if 0 < streams {
                changes.push(Change::AllDeleted);
            }
            return streams + values as u64;
        };
        let streams: Vec<_> = self.names.keys().filter(|key| key.db() == db).cloned().collect();
        (streams.iter().filter(|key| self.delete(key, changes)).count() + values) as u64
    }

    /// The database and the expiry of each stream that has one.
    pub(crate) fn stream_expiries(&self) -> impl Iterator<Item = (u8, u64)> {
        let objects = self.streams_may_expire.then(|| self.objects.values()).into_iter().flatten();
        objects.filter_map(|object| Some((object.info.key.db(), object.info.expires_at_ms?)))
    }

    /// Sets or removes the expiry of an existing key, for the command at log index `index`.
    pub(crate) fn set_expiry(&mut self, key: &Key, at_ms: Option<u64>, index: u64) {
        let Some(object) = self.names.get(key).and_then(|incarnation| object_mut(&mut self.objects, *incarnation))
        else {
            return self.values.set_expiry(key, at_ms, index);
        };
        self.changes.open(object);
        object.info.expires_at_ms = at_ms;
        self.changes.touch(object, index, &mut self.values.quotas);
        self.streams_may_expire |= at_ms.is_some();
    }

    /// Gives an existing stream another key, which must not exist.
    pub(crate) fn rename_stream(&mut self, from: &Key, to: &Key, index: u64) {
        debug_assert!(self.properties(to).is_none(), "a stream is renamed to the existing key {to:?}");
        let Some(&incarnation) = self.names.get(from) else { return };
        let Some(object) = object_mut(&mut self.objects, incarnation) else { return };
        self.changes.open(object);
        object.renamed.get_or_insert_default().note(from);
        object.leave_quota(&mut self.values.quotas);
        object.counted_usage = None;
        object.info.key = to.clone();
        self.changes.touch(object, index, &mut self.values.quotas);
        self.unlink(from);
        self.link(to, incarnation);
    }
}
