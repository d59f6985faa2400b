//! The conditions of a batch.

use minicbor::{Decode, Encode};
use xxhash_rust::xxh3::xxh3_64;

use crate::encoding::codec;
use crate::state::State;
use crate::types::entry_id::EntryId;
use crate::types::names::StreamName;
use crate::types::refusal::Refusal;

/// A condition for a batch (WATCH).
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum Guard {
    /// The key exists, and neither it nor one of its groups has changed since this log index. See
    /// [`StreamInfo::last_change_index`](crate::StreamInfo::last_change_index).
    #[n(0)]
    Unchanged {
        #[n(0)]
        stream: StreamName,
        #[n(1)]
        last_change_index: u64,
    },
    /// The key does not exist.
    #[n(1)]
    Absent {
        #[n(0)]
        stream: StreamName,
    },
    /// The stream has this last id. That of a missing stream is 0-0.
    #[n(2)]
    LastId {
        #[n(0)]
        stream: StreamName,
        #[n(1)]
        last_id: EntryId,
    },
    /// The stream is the same as when [`State::watch`] returned this guard, apart from its groups.
    #[n(3)]
    SameContent {
        #[n(0)]
        stream: StreamName,
        #[n(1)]
        hash: u64,
    },
}

impl Guard {
    pub fn key(&self) -> &StreamName {
        let (Guard::Unchanged { stream, .. }
        | Guard::Absent { stream }
        | Guard::LastId { stream, .. }
        | Guard::SameContent { stream, .. }) = self;
        stream
    }
}

impl State {
    /// The guard with which WATCH notices changes of a key after `now_ms`. It ignores the work of groups, as Redis does.
    pub fn watch(&self, stream: StreamName, now_ms: u64) -> Guard {
        let last_change_index = match self.last_change_index(&stream) {
            Some(index) if !self.has_expired(&stream, now_ms) => index,
            _ => return Guard::Absent { stream },
        };
        match self.content_hash(&stream) {
            Some(hash) => Guard::SameContent { stream, hash },
            None => Guard::Unchanged { stream, last_change_index },
        }
    }

    /// Refuses with the first guard that does not hold. A key that has expired at `now_ms` counts as missing.
    pub fn check_guards(&self, guards: &[Guard], now_ms: u64) -> Result<(), Refusal> {
        for (guard, n) in guards.iter().zip(0..) {
            let key = Some(guard.key()).filter(|key| !self.has_expired(key, now_ms));
            let last_change_index = key.and_then(|key| self.last_change_index(key));
            let holds = match *guard {
                Guard::Unchanged { last_change_index: expected, .. } => last_change_index == Some(expected),
                Guard::Absent { .. } => last_change_index.is_none(),
                Guard::SameContent { hash, .. } => key.and_then(|key| self.content_hash(key)) == Some(hash),
                Guard::LastId { last_id: expected, .. } => {
                    let stream = key.and_then(|key| self.keyspace.stream(key));
                    let last_id = stream.map_or(EntryId::MIN, |stream| stream.entries.counters().last_id);
                    if last_id != expected {
                        return Err(Refusal::LastIdDiffers { guard: n, last_id });
                    }
                    true
                }
            };
            if !holds {
                return Err(Refusal::GuardFailed { guard: n, last_change_index });
            }
        }
        Ok(())
    }

    /// A hash of the counters that change with the entries of a stream, and of its settings. It needs no stored field, so replicas
    /// agree on it whichever version has applied the earlier commands. The log contains it, so its inputs must not change.
    fn content_hash(&self, key: &StreamName) -> Option<u64> {
        let object = self.keyspace.get(key)?;
        let counters = object.stream.entries.counters();
        let entries = (counters.entries_added, counters.length, counters.last_id, counters.max_deleted_id);
        let scheduled = object.stream.schedule.as_ref().map_or((0, 0), |schedule| (schedule.added(), schedule.len()));
        let parts = (object.info.incarnation, object.info.expires_at_ms, entries, scheduled, object.stream.config());
        // This is 0 in the logs of releases without recurring schedules.
        let recurring = object.stream.schedule.as_ref().map_or(0, |schedule| schedule.declarations_hash());
        Some(xxh3_64(&codec::encode(&parts)) ^ recurring)
    }
}
