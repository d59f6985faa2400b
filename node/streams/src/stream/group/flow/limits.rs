//! How many entries a group may deliver, and how many it has.

use crate::limits::{HELD_ENTRIES_MAX, WAITING_ENTRIES_MAX, WORK_MAX};
use crate::stream::entries::Entries;
use crate::stream::group::Group;
use crate::stream::group::pending::Pending;

impl Group {
    pub(crate) fn is_paused(&self) -> bool {
        self.head.paused
    }

    pub(crate) fn set_paused(&mut self, is_paused: bool) {
        self.head.paused = is_paused;
        self.dirty_head = true;
    }

    /// The number of entries that consumers have.
    pub(crate) fn in_flight(&self) -> u64 {
        self.pending.len() - self.pending.released()
    }

    /// The entries that the consumer with this number has, the smallest ids first. Only the first [`WORK_MAX`] are examined.
    pub(crate) fn pending_of(&self, consumer: u64) -> impl Iterator<Item = &Pending> {
        let ids = self.consumer(consumer).into_iter().flat_map(|consumer| consumer.pending().iter());
        ids.take(WORK_MAX as usize).filter_map(move |id| self.pending.get(*id))
    }

    /// How many more entries the group may deliver.
    fn capacity(&self) -> u64 {
        let limit = self.policy().and_then(|policy| policy.max_in_flight).unwrap_or(u64::MAX);
        limit.saturating_sub(self.in_flight()).min(self.claim_capacity())
    }

    /// How many entries in flight a read may claim. That adds none, so the limit of the group does not apply.
    pub(crate) fn claim_capacity(&self) -> u64 {
        if self.is_paused() && !crate::mutant!(PauseIgnored) || self.has_too_many_dead_letters() {
            return 0;
        }
        self.flow_capacity()
    }

    /// How many more entries the consumer with this number may have, whatever the limit of the group.
    pub(crate) fn capacity_of(&self, consumer: u64) -> u64 {
        let Some(limit) = self.policy().and_then(|policy| policy.max_in_flight_per_consumer) else { return u64::MAX };
        if crate::mutant!(ConsumerLimitIgnored) {
            return u64::MAX;
        }
        limit.saturating_sub(self.consumer(consumer).map_or(0, |consumer| consumer.pending().len() as u64))
    }

    /// How many more entries the group may deliver to the consumer with this number.
    pub(crate) fn capacity_for(&self, consumer: u64) -> u64 {
        self.capacity().min(self.capacity_of(consumer))
    }

    /// Returns true if the group holds back as many entries as it can, so that it reads no new ones.
    pub(crate) fn is_stalled(&self) -> bool {
        let Some(queue) = &self.queue else { return false };
        let count = queue.index.held + queue.index.turns.len() + queue.unread.deferred().len() as u64;
        let has_tenants =
            || self.unread().is_some() && self.policy().is_some_and(|policy| policy.turn_field().is_some());
        self.has_earlier_partitions() || WAITING_ENTRIES_MAX <= count || HELD_ENTRIES_MAX <= count && !has_tenants()
    }

    /// Estimates how many entries a read of new entries would deliver. It is 0 only if the read would deliver none.
    pub(crate) fn available(&self, entries: &Entries) -> u64 {
        match self.capacity() {
            0 => 0,
            capacity => self.backlog(entries).min(capacity),
        }
    }

    /// The same without the limits of the whole group.
    pub(crate) fn backlog(&self, entries: &Entries) -> u64 {
        let has_new = entries.last_live().is_some_and(|last| self.last_id() < last) && !self.is_stalled();
        let ready =
            self.queue.as_ref().map_or(0, |queue| queue.index.ready.len() as u64 + queue.index.turns.available());
        ready + u64::from(has_new || ready == 0 && self.refill_after().or(self.reclassify_after()).is_some())
    }

    /// The number of entries in the stage [`Stage::Ready`].
    pub(crate) fn ready_count(&self) -> u64 {
        self.queue().map_or(0, |queue| queue.index.ready.len() as u64 + queue.index.turns.len())
    }
}
