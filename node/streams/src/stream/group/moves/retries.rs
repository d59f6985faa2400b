//! What happens to an entry whose delivery fails.

use crate::encoding::block::BlockError;
use crate::stream::entries::{Cursor, Entries};
use crate::stream::group::Group;
use crate::stream::group::note::{
    CONSUMER_DELETED, ENTRY_DELETED, Failure, LEASE_EXPIRED, NO_DELIVERIES_LEFT, Note, Stage,
};
use crate::stream::group::pending::Pending;
use crate::stream::group::policy::Class;
use crate::types::entry::Fields;
use crate::types::entry_id::EntryId;
use crate::types::names::ConsumerName;

/// When an entry is delivered again after a failure.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Retry {
    /// At once. The consumer has given it back without trying.
    Now,
    AfterBackoff,
    /// After this many milliseconds.
    After(u64),
    /// After this many milliseconds. The consumer has asked for the wait, so it is no failure.
    Wait(u64),
    /// Only for the rules of 0.5.0: after the backoff. All deliveries with this number count as one failure for the circuit breaker.
    WithBatch(u64),
    /// After the backoff. The consumer has not reported the failure, so all its deliveries count once for the circuit breaker.
    Lost,
    Never,
}

/// Gives the retry of a delivery that a consumer has lost without a report. The number is equal for those that it has lost together.
pub(crate) type RetryOfLost = fn(&ConsumerName, u64) -> Retry;

impl Group {
    /// Returns true if a release may be meant for a delivery that has ended. `sender` is the consumer that has sent it, if known.
    pub(crate) fn may_be_late(&self, pending: &Pending, sender: Option<&ConsumerName>) -> bool {
        match self.consumers.owner_name(pending) {
            None => self.policy().is_some(),
            Some(_) if sender.is_none() => false,
            owner => {
                sender != owner && self.queue.silent_failure(pending.id).is_some_and(|it| it.consumer.as_ref() != owner)
            }
        }
    }

    /// The size of the fields that the group delivers for an id; `None` if the entry was deleted.
    pub(crate) fn packed_len(&self, id: EntryId, cursor: &mut Cursor<'_>) -> Result<Option<u64>, BlockError> {
        Ok(match self.queue.copy_of(id) {
            Some(fields) => Some(fields.packed_len() as u64),
            None => cursor.get_outlined(id, || self.outlined_fields())?.map(|entry| entry.packed_len() as u64),
        })
    }

    /// Makes a pending entry a dead letter if it has no deliveries left, and returns true then.
    pub(crate) fn give_up_if_exhausted(&mut self, id: EntryId, now_ms: u64) -> bool {
        let Some(policy) = self.policy() else { return false };
        let is_exhausted = self.pending.get(id).is_some_and(|pending| policy.is_exhausted(pending.delivery_count));
        if is_exhausted {
            self.give_up(id, NO_DELIVERIES_LEFT, now_ms);
        }
        is_exhausted
    }

    /// Removes a pending entry that was deleted from the stream. A group with a dead-letter stream records it there first.
    pub(crate) fn discard_deleted(&mut self, id: EntryId, now_ms: u64) {
        match self.policy().and_then(|policy| policy.dead_letter_stream.as_ref()) {
            Some(_) if self.queue.note(id).is_some_and(|note| matches!(note.stage, Stage::Held | Stage::Dead)) => {}
            Some(_) => self.give_up(id, ENTRY_DELETED, now_ms),
            None => {
                self.remove_pending(id);
            }
        }
    }

    fn give_up(&mut self, id: EntryId, reason: &str, now_ms: u64) {
        if let Some(pending) = self.pending.get(id) {
            self.fail(id, pending.delivery_count, reason, Retry::Never, now_ms);
        }
    }

    /// Releases an entry with a new delivery count, and makes it pending if it is not. With a policy, the entry then waits for
    /// its next delivery or for the dead-letter stream.
    pub(crate) fn fail(&mut self, id: EntryId, delivery_count: u64, reason: &str, retry: Retry, now_ms: u64) {
        let Some(policy) = self.policy() else { return self.release(id, delivery_count) };
        if self.queue.replays(id) {
            return self.make_unread(id);
        }
        let before = self.pending.get(id).copied();
        let owner = before.and_then(|pending| self.consumers.owner_name(&pending)).cloned();
        let has_failed = owner.is_some() && !matches!(retry, Retry::Now | Retry::Wait(_));
        // While everything fails, a failure says nothing about the entry.
        let is_excused = has_failed && self.limits.is_circuit_open() && retry != Retry::Never;
        let delivery_count = delivery_count.saturating_sub(is_excused.into());
        let after = |pause_ms: u64| Stage::Backoff(now_ms.saturating_add(pause_ms));
        let stage = match retry {
            Retry::Never => Stage::Dead,
            _ if policy.is_exhausted(delivery_count) => Stage::Dead,
            Retry::Now | Retry::After(0) => Stage::Ready,
            Retry::Wait(delay_ms) => after(delay_ms),
            Retry::After(delay_ms) if !crate::mutant!(RetryDelayIgnored) => after(delay_ms),
            Retry::After(_) | Retry::AfterBackoff | Retry::WithBatch(_) | Retry::Lost => {
                policy.backoff_of_entry_ms(id, delivery_count).map_or(Stage::Ready, after)
            }
        };
        let is_for_breaker = retry != Retry::Lost
            || policy.circuit_breaker.is_some()
                && before.is_some_and(|it| self.consumers.note_loss(&it, self.pending.next_token()));
        let is_repeated_loss = retry == Retry::Lost && self.queue.silent_failure(id).is_some();
        self.release(id, delivery_count);
        let mut note = self.queue.note(id).cloned().unwrap_or_default();
        if matches!(note.stage, Stage::Held | Stage::Dead) {
            return;
        }
        if has_failed {
            self.limits.count(|counters| &mut counters.failed);
            if is_for_breaker {
                self.limits.note_failure(if let Retry::WithBatch(batch) = retry { Some(batch) } else { None }, now_ms);
            }
        }
        let consumer = owner.or_else(|| note.failure.take()?.consumer);
        let deliveries = before.map_or(0, |pending| pending.delivery_count);
        let is_wait = matches!(retry, Retry::Wait(_));
        let failure =
            Failure { consumer, reason: reason.to_owned(), deliveries, is_repeated_loss, is_claim: false, is_wait };
        self.queue.set_note(id, Some(Note { stage, failure: Some(Box::new(failure)), began_ms: None, ..note }));
    }

    /// As [`Group::fail`] for a consumer's report. An entry that the consumer has not tried stays what it was: a suspect that waits behind
    /// a slow handler is still delivered alone, and an entry that has waited can still expire.
    pub(crate) fn fail_by_report(&mut self, id: EntryId, delivery_count: u64, reason: &str, retry: Retry, now_ms: u64) {
        let earlier = || self.queue.silent_failure(id).or_else(|| self.queue.last_wait(id)).cloned();
        let earlier = if retry == Retry::Now { earlier() } else { None };
        self.fail(id, delivery_count, reason, retry, now_ms);
        if let Some(earlier) = earlier
            && let Some(note) = self.queue.note(id).filter(|note| note.stage == Stage::Ready).cloned()
        {
            self.queue.set_note(id, Some(Note { failure: Some(Box::new(earlier)), ..note }));
        }
    }

    /// Makes a dead letter of an entry that no consumer has. The ordering key of one that is not pending is free at once. That is no
    /// failed delivery, so neither the circuit breaker nor a rate limit counts it.
    pub(crate) fn expire(&mut self, id: EntryId, reason: &str) {
        self.queue.forget_waiting(id);
        // Only a backoff depends on the time.
        self.fail(id, 0, reason, Retry::Never, 0);
        self.limits.count(|counters| counters.expired.get_or_insert(0));
    }

    /// Fails at most `limit` of a consumer's deliveries before `token`, and returns their number. If more are left, a timer continues.
    /// The consumer is deleted with its last entry, so it stays if it has read again meanwhile. Failing a delivery costs much more
    /// than discarding it, which is why a consumer with very many entries leaves in several steps.
    pub(crate) fn fail_deliveries_of(
        &mut self,
        number: u64,
        token: u64,
        limit: u64,
        retry_of_lost: RetryOfLost,
        now_ms: u64,
    ) -> u64 {
        let ids = self.consumers.get(number).into_iter().flat_map(|consumer| consumer.pending().iter());
        let mut earlier = ids.filter_map(|id| self.pending.get(*id).copied()).filter(|it| it.put_number < token);
        let failed: Vec<_> = earlier.by_ref().take(usize::try_from(limit).unwrap_or(usize::MAX)).collect();
        let has_more = earlier.take(1).count() == 1;
        let retry = self.consumers.get(number).map_or(Retry::AfterBackoff, |it| retry_of_lost(it.name(), !token));
        failed.iter().for_each(|it| self.fail(it.id, it.delivery_count, CONSUMER_DELETED, retry, now_ms));
        self.limits.set_deleted_consumer(number, if has_more { Some(token) } else { None });
        if let Some(name) = self.consumers.get(number).filter(|it| it.pending().is_empty()).map(|it| it.name().clone())
        {
            self.delete_consumer(&name);
        }
        failed.len() as u64
    }

    /// Makes an entry pending that was never delivered. It is held if another entry has its key, and ready otherwise.
    pub(crate) fn enqueue(&mut self, id: EntryId, Class { key, place }: Class, copy: Option<Fields>) {
        let stage = if key.is_some_and(|key| self.queue.has_key(key)) { Stage::Held } else { Stage::Ready };
        self.release(id, 0);
        if self.policy().is_some() {
            self.queue.set_note(id, Some(Note { stage, key, copy, place, ..Note::default() }));
        }
    }

    /// Returns false if the group was moved back, and its reads will pass the id of a dead letter again.
    pub(crate) fn may_redrive(&self, id: EntryId, entries: &Entries) -> bool {
        let counters = entries.counters();
        let is_outside = id < counters.first_id || entries.last_live() < Some(id);
        is_outside && id <= counters.last_id || self.position.has_passed(id)
    }

    /// Returns a dead letter to the group. It precedes the later entries of its ordering key that no consumer has received.
    pub(crate) fn redrive(&mut self, id: EntryId, class: Class, fields: Fields) {
        let next = class.key.and_then(|key| self.queue.index().with_key(key).next());
        self.enqueue_dead_letter(id, class, fields);
        if let Some(next) = next
            && id < next
            && self.queue.hold_if_undelivered(next)
        {
            self.queue.set_stage(id, Stage::Ready);
        }
    }

    /// Makes a dead letter pending again, and counts it.
    pub(crate) fn enqueue_dead_letter(&mut self, id: EntryId, class: Class, fields: Fields) {
        self.enqueue(id, class, Some(fields));
        self.limits.count(|counters| &mut counters.redriven);
    }

    /// Acknowledges an entry that was appended to the dead-letter stream.
    pub(crate) fn acknowledge_dead_letter(&mut self, id: EntryId) {
        self.remove_pending(id);
        self.limits.count(|counters| &mut counters.dead_lettered);
    }

    /// When the first lease, backoff or other wait ends, in milliseconds of the state's clock.
    pub(crate) fn retry_deadline_ms(&self) -> Option<u64> {
        self.policy()?;
        if self.limits.first_deleted_consumer().is_some() {
            return Some(0);
        }
        let backoff_ms = self.queue.index().backoff.first().map(|(until_ms, _)| *until_ms);
        let lease_ms = self.first_lease().map(|(end_ms, _)| end_ms);
        [backoff_ms, lease_ms, self.limits.deadline_ms(&self.queue.index().turns)].into_iter().flatten().min()
    }

    /// The first entry for the dead-letter stream, with its note; `None` if there is none, or no such stream.
    pub(crate) fn first_dead_letter(&self) -> Option<(EntryId, &Note)> {
        self.policy()?.dead_letter_stream.as_ref()?;
        let id = *self.queue.index().dead.first()?;
        Some((id, self.queue.note(id)?))
    }

    /// Ends at most `limit` backoffs and leases that are over at `now_ms`. Returns the numbers of both. A wait for the circuit
    /// breaker or a rate limit counts as a backoff, and a delivery of a deleted consumer as a lease.
    pub(crate) fn fire_retries(&mut self, now_ms: u64, limit: u64, retry_of_lost: RetryOfLost) -> (u64, u64) {
        let mut backoffs = 0;
        let mut leases = 0;
        while backoffs < limit && self.policy().is_some() && self.limits.end_wait(self.queue.turns_mut(), now_ms) {
            backoffs += 1;
        }
        while backoffs < limit
            && let Some(&(_, id)) = self.queue.index().backoff.first().filter(|(until_ms, _)| *until_ms <= now_ms)
        {
            self.queue.set_stage(id, Stage::Ready);
            backoffs += 1;
        }
        while backoffs + leases < limit
            && let Some((_, pending)) = self.first_lease().filter(|(end_ms, _)| *end_ms <= now_ms)
        {
            let owner = self.consumers.owner_name(&pending);
            let retry = owner.map_or(Retry::AfterBackoff, |name| retry_of_lost(name, pending.delivered_ms));
            self.fail(pending.id, pending.delivery_count, LEASE_EXPIRED, retry, now_ms);
            self.limits.count(|counters| &mut counters.leases_expired);
            leases += 1;
        }
        while backoffs + leases < limit
            && let Some((number, token)) = self.limits.first_deleted_consumer()
        {
            leases += self.fail_deliveries_of(number, token, limit - backoffs - leases, retry_of_lost, now_ms).max(1);
        }
        (backoffs, leases)
    }
}
