//! The deferred entries in rows of 0.4.0. Trims and queries must respect them until the next read converts them.

use std::collections::BTreeMap;

use crate::stream::group::Group;
use crate::stream::group::flow::state::Deferred;
use crate::stream::group::queue::Queue;
use crate::types::entry_id::EntryId;

impl Group {
    /// By partition.
    pub(crate) fn deferred(&self) -> impl Iterator<Item = (u64, Deferred)> {
        let flow = self.queue().and_then(Queue::flow);
        flow.into_iter().flat_map(|flow| flow.deferred.iter().map(|(partition, deferred)| (*partition, *deferred)))
    }

    pub(crate) fn deferred_of(&self, partition: u64) -> Option<Deferred> {
        self.queue()?.flow()?.deferred.get(&partition).copied()
    }

    /// The deferred entries to change; `None` without a policy.
    pub(crate) fn deferred_mut(&mut self) -> Option<&mut BTreeMap<u64, Deferred>> {
        Some(&mut self.queue_mut()?.flow_mut()?.deferred)
    }

    /// The number of a partition's pending entries that are held or wait for their turn.
    pub(crate) fn waiting_in(&self, partition: u64) -> u64 {
        self.queue().map_or(0, |queue| queue.index.waiting_in(partition))
    }

    /// The partitions whose waiting entries are half used up, each with the id after which its deferred entries begin.
    pub(crate) fn to_refill(&self) -> impl Iterator<Item = (u64, EntryId)> {
        let low = self.policy().map_or(0, |policy| policy.lookahead() / 2);
        let in_need = self.deferred().filter(move |(partition, _)| self.waiting_in(*partition) <= low);
        in_need.map(|(partition, deferred)| (partition, deferred.after))
    }

    /// Makes the deferred entries count as read.
    pub(crate) fn forget_deferred(&mut self) {
        if self.deferred().next().is_some()
            && let Some(deferred) = self.deferred_mut()
        {
            deferred.clear();
        }
    }
}
