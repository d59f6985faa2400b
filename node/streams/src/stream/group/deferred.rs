//! Entries that a group has passed, but reads later.
//!
//! A *partition* consists of the entries with one ordering key, or else with one value and priority. If enough of them wait as
//! pending entries, the group only remembers where the further ones begin, and continues with other partitions. So the backlog of
//! one partition takes no memory, and does not stop the others. The group reads that part of the stream again when there is room.

use std::collections::BTreeMap;

use super::Group;
use super::flow_state::Deferred;
use super::queue::Queue;
use crate::limits::DEFERRED_PARTITIONS_MAX;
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

    /// The number of deferred entries. They are a part of the lag.
    pub(crate) fn deferred_entries(&self) -> u64 {
        self.deferred().map(|(_, deferred)| deferred.entries).sum()
    }

    /// The group has read all entries up to this id. It is the position, unless entries are deferred.
    pub(crate) fn unread_after(&self) -> EntryId {
        self.deferred().map(|(_, deferred)| deferred.after).fold(self.last_id(), EntryId::min)
    }

    /// The number of a partition's pending entries that are held or wait for their turn.
    pub(crate) fn waiting_in(&self, partition: u64) -> u64 {
        self.queue().map_or(0, |queue| queue.index.waiting_in(partition))
    }

    /// Returns true if another entry of a partition may wait.
    pub(crate) fn has_room_in(&self, partition: u64) -> bool {
        self.policy().is_none_or(|policy| self.waiting_in(partition) < policy.lookahead())
    }

    /// Returns true if the next new entry of a partition must be deferred.
    pub(crate) fn must_defer(&self, partition: u64) -> bool {
        self.deferred_of(partition).is_some() && !crate::mutant!(DeferredEntriesOvertaken)
            || !self.has_room_in(partition) && self.deferred().count() < DEFERRED_PARTITIONS_MAX
    }

    /// Defers the entry after the position. The caller then moves the position.
    pub(crate) fn defer(&mut self, partition: u64) {
        let after = self.last_id();
        if let Some(deferred) = self.deferred_mut() {
            deferred.entry(partition).or_insert(Deferred { after, entries: 0 }).entries += 1;
        }
    }

    /// The partitions whose waiting entries are half used up, each with the id after which its deferred entries begin.
    pub(crate) fn to_refill(&self) -> impl Iterator<Item = (u64, EntryId)> {
        let low = self.policy().map_or(0, |policy| policy.lookahead() / 2);
        let in_need = self.deferred().filter(move |(partition, _)| self.waiting_in(*partition) <= low);
        in_need.map(|(partition, deferred)| (partition, deferred.after))
    }

    /// The smallest of those ids.
    pub(crate) fn refill_after(&self) -> Option<EntryId> {
        self.to_refill().map(|(_, after)| after).min()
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
