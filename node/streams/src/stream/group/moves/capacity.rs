//! How many entries a group may deliver, and how many it has.

use crate::limits::{HELD_ENTRIES_MAX, WAITING_DEAD_LETTERS_MAX, WAITING_ENTRIES_MAX, WORK_MAX};
use crate::stream::entries::Entries;
use crate::stream::group::Group;
use crate::stream::group::pending::Pending;
use crate::stream::group::policy::Policy;

impl Group {
    /// The entries that the consumer with this number has, the smallest ids first. Only the first [`WORK_MAX`] are examined.
    pub(crate) fn pending_of(&self, consumer: u64) -> impl Iterator<Item = &Pending> {
        let ids = self.consumers.get(consumer).into_iter().flat_map(|consumer| consumer.pending().iter());
        ids.take(WORK_MAX as usize).filter_map(move |id| self.pending.get(*id))
    }

    /// How many more entries the group may deliver.
    fn capacity(&self) -> u64 {
        let limit = self.policy().and_then(|policy| policy.max_in_flight).unwrap_or(u64::MAX);
        limit.saturating_sub(self.pending.in_flight()).min(self.claim_capacity())
    }

    /// How many entries in flight a read may claim. That adds none, so the limit of the group does not apply.
    pub(crate) fn claim_capacity(&self) -> u64 {
        if self.limits.is_paused() && !crate::mutant!(PauseIgnored) || self.has_too_many_dead_letters() {
            return 0;
        }
        self.limits.capacity()
    }

    /// Returns true if reads must wait for the dead-letter stream, because they could turn a whole backlog into pending entries.
    pub(crate) fn has_too_many_dead_letters(&self) -> bool {
        self.policy().is_some_and(Policy::has_expiry)
            && WAITING_DEAD_LETTERS_MAX <= self.queue.index().dead.len() as u64
    }

    /// How many more entries the consumer with this number may have, whatever the limit of the group.
    pub(crate) fn capacity_of(&self, consumer: u64) -> u64 {
        let Some(limit) = self.policy().and_then(|policy| policy.max_in_flight_per_consumer) else { return u64::MAX };
        if crate::mutant!(ConsumerLimitIgnored) {
            return u64::MAX;
        }
        limit.saturating_sub(self.consumers.get(consumer).map_or(0, |consumer| consumer.pending().len() as u64))
    }

    /// How many more entries the group may deliver to the consumer with this number.
    pub(crate) fn capacity_for(&self, consumer: u64) -> u64 {
        self.capacity().min(self.capacity_of(consumer))
    }

    /// Returns true if the group holds back as many entries as it can, so that it reads no new ones.
    pub(crate) fn is_stalled(&self) -> bool {
        let (index, unread) = (self.queue.index(), self.unread());
        let count = index.held + index.turns.len() + unread.deferred().len() as u64;
        let has_tenants = || !unread.is_empty() && self.policy().is_some_and(|policy| policy.turn_field().is_some());
        unread.has_earlier_partitions() || WAITING_ENTRIES_MAX <= count || HELD_ENTRIES_MAX <= count && !has_tenants()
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
        let has_new = entries.last_live().is_some_and(|last| self.position.last_id() < last);
        if self.queue.is_unused() {
            return has_new.into();
        }
        let ready = self.queue.index().ready.len() as u64 + self.queue.index().turns.available();
        let has_deferred = || self.refill_after().or(self.limits.reclassify_after()).is_some();
        ready + u64::from(has_new && !self.is_stalled() || ready == 0 && has_deferred())
    }
}
