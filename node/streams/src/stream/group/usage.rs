//! What a group counts in the quota of its stream. Every number follows from its rows, so a restart gives the same.

use super::Group;
use super::policy::Policy;
use super::policy::filter::FieldCondition;
use super::queue::Queue;
use crate::limits::{
    DEFERRED_ID_BYTES, DELIVERY_MEMORY_BYTES, FILTER_VALUE_MEMORY_BYTES, GROUP_MEMORY_BYTES, PARTITION_MEMORY_BYTES,
    POLICY_MEMORY_BYTES,
};
use crate::types::names::GroupName;
use crate::types::quota::Usage;

impl Group {
    pub(crate) fn usage(&self, name: &GroupName) -> Usage {
        let own = GROUP_MEMORY_BYTES + name.as_bytes().len() as u64 + self.policy().map_or(0, memory_of_policy);
        let group_bytes = own + self.consumers.memory_bytes();
        let delivery_bytes = DELIVERY_MEMORY_BYTES * (self.pending.len() + self.unread().waiting_count());
        let parts = Usage { group_bytes, delivery_bytes, ..Usage::in_memory(group_bytes + delivery_bytes) };
        if self.queue.is_unused() { parts } else { parts + copies_and_notes(&self.queue) }
    }
}

fn memory_of_policy(policy: &Policy) -> u64 {
    let values: usize = policy.filter.iter().flatten().map(FieldCondition::value_count).sum();
    POLICY_MEMORY_BYTES + policy.byte_len() as u64 + FILTER_VALUE_MEMORY_BYTES * values as u64
}

/// The copies of entries, the reasons of failures, and what the group remembers about its partitions.
fn copies_and_notes(queue: &Queue) -> Usage {
    let (index, unread) = (queue.index(), queue.unread());
    let partitions = unread.deferred().len() as u64 + index.turns.bucket_count();
    let notes = Usage::in_memory(index.failure_bytes + PARTITION_MEMORY_BYTES * partitions)
        + Usage::stored(DEFERRED_ID_BYTES.saturating_mul(unread.deferred_entries()));
    Usage::in_memory(index.copied_bytes) + Usage { notes: notes.total, ..notes }
}
