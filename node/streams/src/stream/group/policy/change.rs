//! Replaces or removes the policy of a group that has entries.

use super::{Class, Policy};
use crate::encoding::block::EntryRef;
use crate::encoding::outline::OutlinedEntry;
use crate::limits::WORK_MAX;
use crate::stream::group::Group;
use crate::stream::group::queue::{PolicyRow, Queue, Replay, Stage};
use crate::stream::group::unread::{Partition, Waiting};
use crate::types::entry_id::EntryId;
use crate::types::refusal::Refusal;

impl Group {
    /// Refuses a change that would lose the order of entries, or the entries themselves. `now_ms` is the state's clock.
    pub(crate) fn set_policy(&mut self, policy: Option<&Policy>, now_ms: u64) -> Result<(), Refusal> {
        let old = self.policy().cloned().unwrap_or_default();
        self.change_policy(policy, now_ms)?;
        self.postpone_shorter_leases(old.lease_ms, now_ms);
        if policy.is_some_and(|new| new.filter != old.filter) && 0 < self.waiting_count() {
            self.set_reclassify_after(Some(EntryId::MIN));
        }
        Ok(())
    }

    /// Consumers need time to learn of a shorter lease, so it counts from the change.
    pub(crate) fn postpone_shorter_leases(&mut self, old_lease_ms: Option<u64>, now_ms: u64) {
        if let Some(lease_ms) = self.policy().and_then(|policy| policy.lease_ms)
            && Some(lease_ms) < old_lease_ms
            && let Some(flow) = self.queue_mut().and_then(Queue::flow_mut)
        {
            flow.leases_last_until_ms = Some(now_ms.saturating_add(lease_ms));
        }
    }

    /// Stores a policy, and keeps what the group has used of its rate limit.
    pub(crate) fn change_policy(&mut self, policy: Option<&Policy>, now_ms: u64) -> Result<(), Refusal> {
        let old_limit = self.policy().and_then(|old| old.rate_limit.clone());
        self.store_policy(policy)?;
        let (Some(policy), Some(queue)) = (policy, self.queue_mut()) else { return Ok(()) };
        match (&old_limit, &policy.rate_limit) {
            (old, new) if old == new => {}
            (Some(old), Some(new)) if old.field == new.field => queue.convert_buckets(old, new, now_ms),
            _ => queue.clear_buckets(),
        }
        Ok(())
    }

    pub(crate) fn store_policy(&mut self, policy: Option<&Policy>) -> Result<(), Refusal> {
        let has_new_filter =
            self.policy().and_then(|it| it.filter.as_ref()) != policy.and_then(|it| it.filter.as_ref());
        match policy {
            Some(policy) => self.replace_policy(policy)?,
            None => self.remove_policy()?,
        }
        // The filter decides which entries of a range are deferred.
        if has_new_filter && self.has_deferred() {
            self.forget_deferred_ids();
            self.note_finished(self.unread_after(), self.last_id());
        }
        Ok(())
    }

    fn replace_policy(&mut self, policy: &Policy) -> Result<(), Refusal> {
        let old = self.policy().cloned().unwrap_or_default();
        let has_entries = 0 < self.pending.len() || self.has_deferred() || self.unread().is_some();
        if old.ordering_key != policy.ordering_key && has_entries {
            let problem = match self.unread() {
                Some(_) => "can only be changed while no entries are pending, wait or are deferred",
                None => "can only be changed while no entries are pending",
            };
            return Err(Refusal::invalid("policy.ordering_key", problem));
        }
        if self.deferred().next().is_some() && old.partition_fields() != policy.partition_fields() {
            let problem = "cannot get another field for priorities, fairness or the rate limit until the deferred entries are read";
            return Err(Refusal::invalid("policy", problem));
        }
        let is_first = self.policy().is_none();
        Refusal::check_limit("released entries", if is_first { self.pending.released() } else { 0 }, WORK_MAX)?;
        self.keep_partitions(policy);
        let queue = self.queue.get_or_insert_default();
        let (counters, flow) = queue.row_mut().take().map(|row| (row.counters, row.flow)).unwrap_or_default();
        *queue.row_mut() = Some(PolicyRow { policy: policy.clone(), counters, flow });
        queue.update_tenant_limit();
        if old.circuit_breaker != policy.circuit_breaker {
            queue.close_circuit();
        }
        if is_first {
            let released = self.pending.in_order().take_while(|pending| pending.consumer.is_none());
            released.for_each(|pending| queue.set_stage(pending.id, Stage::Ready));
        }
        if old.partition_fields() != policy.partition_fields() && 0 < self.waiting_count() {
            self.set_reclassify_after(Some(EntryId::MIN));
        }
        if self.reads_whole_backlog() {
            // That changes when they are refilled.
            self.change_ranges(|_| {});
        }
        Ok(())
    }

    /// Returns true if the waiting entries have a limit only for the whole group. A group that waits for a segment before it rewinds
    /// passes no new entries, and the backlog of one tenant or ordering key would otherwise stop all others.
    pub(crate) fn reads_whole_backlog(&self) -> bool {
        self.has_earlier_partitions()
            && self.policy().is_some_and(|policy| policy.reorders() && policy.lookahead.is_none())
    }

    /// The id after which the waiting entries were classified by an earlier policy.
    pub(crate) fn reclassify_after(&self) -> Option<EntryId> {
        self.queue()?.flow()?.reclassify_after
    }

    /// The ids of those entries.
    pub(crate) fn to_reclassify(&self) -> impl Iterator<Item = EntryId> {
        let start = self.reclassify_after().and_then(EntryId::next).zip(self.unread());
        start.into_iter().flat_map(|(first, unread)| unread.waiting().range(first..).map(|(id, _)| *id))
    }

    pub(crate) fn set_reclassify_after(&mut self, after: Option<EntryId>) {
        if let Some(flow) = self.queue_mut().and_then(Queue::flow_mut) {
            flow.reclassify_after = after;
        }
    }

    /// Applies the present policy to a waiting entry.
    pub(crate) fn reclassify(&mut self, entry: EntryRef<'_>) {
        if !self.filter_waiting(entry) {
            self.update_place(entry);
        }
    }

    /// Skips a waiting entry if it does not pass the filter, and returns true then.
    pub(crate) fn filter_waiting<'e>(&mut self, entry: impl Into<OutlinedEntry<'e>>) -> bool {
        let entry = entry.into();
        let is_filtered = self.policy().is_some_and(|policy| policy.admit(entry.packed()).is_none());
        if is_filtered {
            self.forget_waiting(entry.id());
            self.count_filtered(entry.id());
        }
        is_filtered
    }

    /// Gives a waiting entry the tenant and the priority that it has by the present policy.
    pub(crate) fn update_place(&mut self, entry: EntryRef<'_>) {
        let place = self.policy().and_then(|policy| policy.classify(entry.packed()).place);
        if let Some((waiting, queue)) = self.waiting(entry.id()).zip(self.queue_mut()) {
            queue.set_waiting(entry.id(), Some(Waiting { place, ..waiting }));
        }
    }

    /// Remembers the policy by which entries were deferred, unless the `next` one finds them too.
    pub(crate) fn keep_partitions(&mut self, next: &Policy) {
        if self.unread().is_some() && self.has_deferred() && !crate::mutant!(ChangedPolicyLosesDeferred) {
            let earlier = self.head.deferred_by.take().or_else(|| self.policy().cloned().map(Box::new));
            self.head.deferred_by = earlier.filter(|earlier| earlier.partition_fields() != next.partition_fields());
            self.mark_head();
        }
    }

    /// Gives a new group the unread entries of another, as if its policy had been removed.
    pub(crate) fn copy_unread_of(&mut self, source: &Group) {
        for id in source.replayed_ids() {
            if source.queue().and_then(|queue| queue.note(id)?.replay) == Some(Replay::Reached) {
                self.add_waiting(id, Class::default(), Partition::of(Class::default()));
            }
        }
        let Some(unread) = source.unread() else { return };
        for (&id, &waiting) in unread.waiting() {
            self.make_waiting(id, Waiting { key: None, place: None, is_held: false, ..waiting });
        }
        unread.ranges().for_each(|(partition, range)| self.set_deferred_range(partition, range));
        if self.has_deferred() {
            self.head.deferred_by = source.head.deferred_by.clone().or_else(|| source.policy().cloned().map(Box::new));
        }
    }

    /// Entries that wait for a retry become unread, because a worker that has relied on the policy claims none.
    fn remove_policy(&mut self) -> Result<(), Refusal> {
        let Some(queue) = self.queue() else { return Ok(()) };
        let is_needed = self.first_dead_letter().is_some() || self.first_deleted_consumer().is_some();
        if is_needed || self.deferred().next().is_some() {
            return Err(Refusal::invalid("policy", "cannot be removed while pending entries depend on it"));
        }
        if 0 < queue.index.copied_bytes {
            let problem =
                "cannot be removed until the redriven or trimmed entries are acknowledged, whose fields it keeps";
            return Err(Refusal::invalid("policy", problem));
        }
        let retries = queue.notes().filter(|(_, note)| !matches!(note.stage, Stage::Delivered | Stage::Dead));
        // The group will reach an entry after its position in any case.
        let retries: Vec<_> = retries.map(|(id, _)| *id).filter(|id| self.has_passed(*id)).collect();
        // Only the notes record that these are to be delivered again.
        for id in self.replayed_ids() {
            self.make_unread(id);
        }
        for id in retries {
            let partition = Partition::of(Class::default());
            self.make_waiting(id, Waiting { partition, key: None, place: None, is_held: false });
        }
        self.keep_partitions(&Policy::default());
        self.queue.iter_mut().for_each(|queue| queue.remove_policy());
        Ok(())
    }
}
