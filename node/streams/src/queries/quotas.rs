//! The quotas and their usage.

use crate::quotas::{Position, matched_part};
use crate::state::State;
use crate::types::blob::Blob;
use crate::types::names::StreamName;
use crate::types::quota::{Quota, QuotaInfo, QuotaLimit, QuotaReached, QuotaUsage};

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

    /// The quota of a stream, if it refuses new values and scheduled entries for lack of memory.
    pub fn full_memory_quota(&self, stream: &StreamName) -> Option<QuotaReached> {
        let (prefix, state) = self.keyspace.quotas().find(stream.as_bytes())?;
        let value = state.row.quota.max_memory_bytes.filter(|max| *max <= state.usage.memory_bytes)?;
        Some(QuotaReached { prefix: prefix.clone(), limit: QuotaLimit::Memory, value, stream: None })
    }

    /// The quota that refuses appends to an existing stream.
    #[inline]
    pub fn full_quota(&self, stream: &StreamName) -> Option<QuotaReached> {
        if self.keyspace.quotas().is_empty() {
            return None;
        }
        let (prefix, state) = self.keyspace.quotas().find(stream.as_bytes())?;
        let value = state.row.quota.max_bytes.filter(|max| *max <= state.usage.bytes)?;
        Some(QuotaReached { prefix: prefix.clone(), limit: QuotaLimit::Bytes, value, stream: Some(stream.clone()) })
    }

    /// Compares the usage that each quota reports with a recount, and describes the first difference. It visits all keys, so it is
    /// only for tests.
    pub fn verify_quotas(&self) -> Result<(), String> {
        for QuotaInfo { prefix, usage, .. } in self.quotas().filter(|info| !info.is_counting) {
            let counted = self.recount(&prefix);
            if counted != usage {
                return Err(format!("the quota for {prefix:?} reports {usage:?}, but its keys have {counted:?}"));
            }
        }
        Ok(())
    }

    fn recount(&self, prefix: &[u8]) -> QuotaUsage {
        let all = self.keyspace.usages_from(Position::FIRST);
        let matching = all.filter(|(_, name, _)| matched_part(name).starts_with(prefix));
        matching.fold(QuotaUsage::default(), |sum, (_, _, usage)| sum + usage)
    }
}
