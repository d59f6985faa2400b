//! What a group counts in the quota of its stream. Every number follows from its rows, so a restart gives the same.

use super::Group;
use super::policy::Policy;
use super::policy::filter::FieldCondition;
use super::queue::Queue;
use crate::limits::{
    CONSUMER_MEMORY_BYTES, DEFERRED_ID_BYTES, DELIVERY_MEMORY_BYTES, FILTER_VALUE_MEMORY_BYTES, GROUP_MEMORY_BYTES,
    PARTITION_MEMORY_BYTES, POLICY_MEMORY_BYTES,
};
use crate::types::names::GroupName;
use crate::types::quota::Usage;

impl Group {
    pub(crate) fn usage(&self, name: &GroupName) -> Usage {
        let own = GROUP_MEMORY_BYTES + name.as_bytes().len() as u64 + self.policy().map_or(0, memory_of_policy);
        let group_bytes = own + CONSUMER_MEMORY_BYTES * self.consumer_count() as u64 + self.consumer_name_bytes;
        let waiting = self.queue.as_ref().map_or(0, |queue| queue.unread.waiting().len() as u64);
        let delivery_bytes = DELIVERY_MEMORY_BYTES * (self.pending.len() + waiting);
        let parts = Usage { group_bytes, delivery_bytes, ..Usage::in_memory(group_bytes + delivery_bytes) };
        parts + self.queue.as_deref().map(copies_and_notes).unwrap_or_default()
    }

    /// Returns true if a read can deliver a retry or a waiting entry, which needs no further room.
    pub(crate) fn has_ready_entries(&self) -> bool {
        self.queue.as_ref().is_some_and(|queue| !queue.index.ready.is_empty() || 0 < queue.index.turns.available())
    }
}

fn memory_of_policy(policy: &Policy) -> u64 {
    let values: usize = policy.filter.iter().flatten().map(FieldCondition::value_count).sum();
    POLICY_MEMORY_BYTES + policy.byte_len() as u64 + FILTER_VALUE_MEMORY_BYTES * values as u64
}

/// The copies of entries, the reasons of failures, and what the group remembers about its partitions.
fn copies_and_notes(Queue { index, unread, .. }: &Queue) -> Usage {
    let partitions = unread.deferred().len() as u64 + index.turns.bucket_count();
    let notes = Usage::in_memory(index.failure_bytes + PARTITION_MEMORY_BYTES * partitions)
        + Usage::stored(DEFERRED_ID_BYTES.saturating_mul(unread.deferred_entries()));
    Usage::in_memory(index.copied_bytes) + Usage { notes: notes.total, ..notes }
}
