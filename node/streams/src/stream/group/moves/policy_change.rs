//! Replaces or removes the policy of a group that has entries.

use crate::encoding::block::EntryRef;
use crate::encoding::outline::OutlinedEntry;
use crate::limits::WORK_MAX;
use crate::stream::group::Group;
use crate::stream::group::note::Stage;
use crate::stream::group::policy::{Class, Policy};
use crate::stream::group::unread::{Partition, Waiting};
use crate::types::entry_id::EntryId;
use crate::types::refusal::Refusal;

impl Group {
    /// Refuses a change that would lose the order of entries, or the entries themselves. `now_ms` is the state's clock.
    pub(crate) fn set_policy(&mut self, policy: Option<&Policy>, now_ms: u64) -> Result<(), Refusal> {
        let old = self.policy().cloned().unwrap_or_default();
        self.change_policy(policy, now_ms)?;
        if policy.is_some_and(|new| new.turn_field() != old.turn_field()) {
            self.end_holds();
        }
        self.limits.postpone_shorter_leases(old.lease_ms, now_ms);
        if policy.is_some_and(|new| new.filter != old.filter) && 0 < self.unread().waiting_count() {
            self.limits.set_reclassify_after(Some(EntryId::MIN));
        }
        Ok(())
    }

    /// Stores a policy, and keeps what the group has used of its rate limit.
    pub(crate) fn change_policy(&mut self, policy: Option<&Policy>, now_ms: u64) -> Result<(), Refusal> {
        let old_limit = self.policy().and_then(|old| old.rate_limit.clone());
        self.store_policy(policy)?;
        let Some(policy) = policy else { return Ok(()) };
        match (&old_limit, &policy.rate_limit) {
            (old, new) if old == new => {}
            (Some(old), Some(new)) if old.field == new.field => {
                self.limits.convert_buckets(self.queue.turns_mut(), old, new, now_ms)
            }
            _ => self.clear_buckets(),
        }
        Ok(())
    }

    /// Forgets what the group and its values have used of the rate limit.
    pub(crate) fn clear_buckets(&mut self) {
        self.limits.clear_buckets(self.queue.turns_mut());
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
            if let Some(ids) = self.deferred_ids_mut() {
                ids.clear();
            }
            self.note_finished(self.unread_after(), self.position.last_id());
        }
        Ok(())
    }

    fn replace_policy(&mut self, policy: &Policy) -> Result<(), Refusal> {
        let old = self.policy().cloned().unwrap_or_default();
        let has_entries = 0 < self.pending.len() || self.has_deferred() || !self.unread().is_empty();
        if old.ordering_key != policy.ordering_key && has_entries {
            let problem = if self.unread().is_empty() {
                "can only be changed while no entries are pending"
            } else {
                "can only be changed while no entries are pending, wait or are deferred"
            };
            return Err(Refusal::invalid("policy.ordering_key", problem));
        }
        if self.limits.has_deferred_0_4() && old.partition_fields() != policy.partition_fields() {
            let problem = "cannot get another field for priorities, fairness or the rate limit until the deferred entries are read";
            return Err(Refusal::invalid("policy", problem));
        }
        let is_first = self.policy().is_none();
        Refusal::check_limit("released entries", if is_first { self.pending.released() } else { 0 }, WORK_MAX)?;
        self.keep_partitions(policy);
        self.limits.set_policy(Some(policy));
        self.queue.set_tenant_limit(policy.max_in_flight_per_tenant);
        if is_first {
            let released = self.pending.in_order().take_while(|pending| pending.consumer.is_none());
            released.for_each(|pending| self.queue.set_stage(pending.id, Stage::Ready));
        }
        if old.partition_fields() != policy.partition_fields() && 0 < self.unread().waiting_count() {
            self.limits.set_reclassify_after(Some(EntryId::MIN));
        }
        if self.reads_whole_backlog() {
            // That changes when they are refilled.
            self.change_ranges(|_| {});
        }
        Ok(())
    }

    /// The waiting entries that an earlier policy has classified.
    pub(crate) fn to_reclassify(&self) -> impl Iterator<Item = EntryId> {
        let first = self.limits.reclassify_after().and_then(EntryId::next);
        first.into_iter().flat_map(|first| self.unread().all_waiting().range(first..).map(|(id, _)| *id))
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
            self.queue.forget_waiting(entry.id());
            self.count_filtered(entry.id());
        }
        is_filtered
    }

    /// Gives a waiting entry the tenant and the priority that it has by the present policy.
    pub(crate) fn update_place(&mut self, entry: EntryRef<'_>) {
        let place = self.policy().and_then(|policy| policy.classify(entry.packed()).place);
        if let Some(waiting) = self.unread().waiting(entry.id()) {
            self.queue.set_waiting(entry.id(), Some(Waiting { place, ..waiting }));
        }
    }

    /// Remembers the policy by which entries were deferred, unless the `next` one finds them too.
    pub(in crate::stream::group) fn keep_partitions(&mut self, next: &Policy) {
        if !self.unread().is_empty() && self.has_deferred() && !crate::mutant!(ChangedPolicyLosesDeferred) {
            let earlier = self.unread().deferred_by().or(self.policy());
            let earlier = earlier.filter(|it| it.partition_fields() != next.partition_fields()).cloned();
            self.queue.unread_mut().set_deferred_by(earlier);
        }
    }

    /// Entries that wait for a retry become unread, because a worker that has relied on the policy claims none.
    fn remove_policy(&mut self) -> Result<(), Refusal> {
        if self.policy().is_none() {
            return Ok(());
        }
        let is_needed = self.first_dead_letter().is_some() || self.limits.first_deleted_consumer().is_some();
        if is_needed || self.limits.has_deferred_0_4() {
            return Err(Refusal::invalid("policy", "cannot be removed while pending entries depend on it"));
        }
        if 0 < self.queue.index().copied_bytes {
            let problem =
                "cannot be removed until the redriven or trimmed entries are acknowledged, whose fields it keeps";
            return Err(Refusal::invalid("policy", problem));
        }
        let retries = self.queue.notes().filter(|(_, note)| !matches!(note.stage, Stage::Delivered | Stage::Dead));
        // The group will reach an entry after its position in any case.
        let retries: Vec<_> = retries.map(|(id, _)| *id).filter(|id| self.position.has_passed(*id)).collect();
        // Only the notes record that these are to be delivered again.
        for id in self.queue.replayed_ids() {
            self.make_unread(id);
        }
        for id in retries {
            let partition = Partition::of(Class::default());
            self.make_waiting(id, Waiting { partition, key: None, place: None, is_held: false });
        }
        self.keep_partitions(&Policy::default());
        self.queue.forget_policy();
        self.limits.set_policy(None);
        Ok(())
    }
}
