//! The quotas and their usage.

use crate::quotas::Position;
use crate::state::State;
use crate::types::blob::Blob;
use crate::types::names::{ConsumerName, GroupName, StreamName};
use crate::types::quota::{Quota, QuotaInfo, QuotaLimit, QuotaPart, QuotaReached, Usage};

impl State {
    /// In byte order of their prefixes.
    pub fn quotas(&self) -> impl Iterator<Item = QuotaInfo> {
        self.keyspace.quotas().list()
    }

    /// Returns true if a quota applies to this name. The stream need not exist.
    pub fn has_quota(&self, stream: &StreamName) -> bool {
        self.keyspace.quotas().find(stream.as_bytes()).is_some()
    }

    /// The quota of the keys whose names begin with these bytes, with its prefix.
    pub fn quota_of_name(&self, name: &[u8]) -> Option<(&Blob, Quota)> {
        self.keyspace.quotas().find(name).map(|(prefix, state)| (prefix, state.row.quota))
    }

    /// Returns true if a reserve that a group read of this consumer needs is used up.
    pub fn lacks_room_for_read(&self, stream: &StreamName, group: &GroupName, consumer: &ConsumerName) -> bool {
        let Some(group) = self.keyspace.stream(stream).and_then(|stream| stream.groups.get(group)) else {
            return false;
        };
        group.consumers().number(consumer).is_none() && self.keyspace.lacks_room_for(QuotaPart::Groups, stream)
            || !group.queue().has_ready_entries() && self.keyspace.lacks_room_for(QuotaPart::Deliveries, stream)
    }

    /// The quota of a stream, if it refuses new values and scheduled entries for lack of memory.
    pub fn full_memory_quota(&self, stream: &StreamName) -> Option<QuotaReached> {
        let (prefix, state) = self.keyspace.quotas().find(stream.as_bytes())?;
        let value = state.row.quota.max_memory_bytes.filter(|max| *max <= state.usage.total.memory_bytes)?;
        Some(QuotaReached::new(prefix, QuotaLimit::Memory, value))
    }

    /// The quota that refuses appends to an existing stream.
    #[inline]
    pub fn full_quota(&self, stream: &StreamName) -> Option<QuotaReached> {
        if self.keyspace.quotas().is_empty() {
            return None;
        }
        let (prefix, state) = self.keyspace.quotas().find(stream.as_bytes())?;
        let value = state.row.quota.max_bytes.filter(|max| *max <= state.usage.total.bytes)?;
        Some(QuotaReached { stream: Some(stream.clone()), ..QuotaReached::new(prefix, QuotaLimit::Bytes, value) })
    }

    /// Compares the usage that each quota reports with a recount, and describes the first difference. It visits all keys, so it is
    /// only for tests.
    pub fn verify_quotas(&self) -> Result<(), String> {
        for QuotaInfo { prefix, .. } in self.quotas().filter(|info| !info.is_counting) {
            let usage = self.keyspace.quotas().get(&prefix).map(|state| state.usage).unwrap_or_default();
            let counted = self.recount(&prefix);
            if counted != usage {
                return Err(format!("the quota for {prefix:?} reports {usage:?}, but its keys have {counted:?}"));
            }
        }
        Ok(())
    }

    fn recount(&self, prefix: &[u8]) -> Usage {
        let matching = self.keyspace.usages_from(Position::FIRST, prefix).filter_map(|(_, usage)| usage);
        matching.fold(Usage::default(), |sum, usage| sum + usage)
    }
}
