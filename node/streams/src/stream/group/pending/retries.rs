//! What happens to an entry whose delivery fails, and when it may be claimed.

use super::Pending;
use crate::encoding::block::{BlockError, EntryRef};
use crate::limits::{KEPT_ENTRY_BYTES, REDRIVEN_BYTES_MAX};
use crate::stream::entries::{Cursor, Entries};
use crate::stream::group::Group;
use crate::stream::group::policy::{Class, Policy};
use crate::stream::group::queue::{Failure, Note, Queue, Stage};
use crate::types::entry::Fields;
use crate::types::entry_id::EntryId;
use crate::types::names::ConsumerName;

/// The reasons for failures that the server detects. They are stored in dead letters.
pub(crate) const LEASE_EXPIRED: &str = "lease expired";
pub(crate) const RELEASED: &str = "released";
pub(crate) const CONSUMER_DELETED: &str = "consumer deleted";
pub(crate) const CLAIMED: &str = "claimed while in flight";
pub(crate) const NO_DELIVERIES_LEFT: &str = "maximum deliveries reached";
pub(crate) const ENTRY_DELETED: &str = "entry deleted";
pub(crate) const EXPIRED: &str = "expired";
pub(crate) const INVALID_DEADLINE: &str = "invalid deadline";

/// When an entry is delivered again after a failure.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Retry {
    /// At once. The consumer has given it back without trying.
    Now,
    AfterBackoff,
    /// After this many milliseconds.
    After(u64),
    /// Only for the rules of 0.5.0: after the backoff. All deliveries with this number count as one failure for the circuit breaker.
    WithBatch(u64),
    /// After the backoff. The consumer has not reported the failure; see [`Group::is_new_loss`].
    Lost,
    Never,
}

/// Gives the retry of a delivery that a consumer has lost without a report. The number is equal for those that it has lost together.
pub(crate) type RetryOfLost = fn(&ConsumerName, u64) -> Retry;

impl Group {
    pub(crate) fn policy(&self) -> Option<&Policy> {
        self.queue().and_then(Queue::row).map(|row| &row.policy)
    }

    /// Returns `None` if the group has no policy.
    pub(crate) fn queue(&self) -> Option<&Queue> {
        self.queue.as_deref().filter(|queue| queue.row().is_some())
    }

    pub(crate) fn queue_mut(&mut self) -> Option<&mut Queue> {
        self.queue.as_deref_mut().filter(|queue| queue.row().is_some())
    }

    pub(crate) fn stage(&self, id: EntryId) -> Option<Stage> {
        Some(self.queue()?.note(id)?.stage)
    }

    /// Returns true if a pending entry must not be claimed, because it waits for something other than a reader.
    pub(crate) fn is_waiting(&self, id: EntryId) -> bool {
        self.queue().and_then(|queue| queue.note(id)).is_some_and(|note| match note.stage {
            Stage::Delivered => false,
            Stage::Ready => note.place.is_some(),
            Stage::Backoff(_) | Stage::Held | Stage::Dead => true,
        })
    }

    /// Returns true if the loss of this delivery counts for the circuit breaker. The other deliveries that its consumer has at that
    /// moment do not count, because one crash loses them all.
    fn is_new_loss(&mut self, pending: &Pending) -> bool {
        let has_breaker = self.policy().is_some_and(|policy| policy.circuit_breaker.is_some());
        let is_new = |number: &u64| {
            self.consumer(*number).is_some_and(|it| it.row.lost_before.is_none_or(|token| token <= pending.put_number))
        };
        let Some(number) = pending.consumer.filter(|number| has_breaker && is_new(number)) else { return false };
        self.change_consumer(number);
        if let Some(consumer) = self.consumers.get_mut(&number) {
            consumer.row.lost_before = Some(self.head.next_put);
        }
        true
    }

    /// Returns true if a release may be meant for a delivery that has ended. `sender` is the consumer that has sent it, if known.
    pub(crate) fn may_be_late(&self, pending: &Pending, sender: Option<&ConsumerName>) -> bool {
        match self.owner_name(pending) {
            None => self.policy().is_some(),
            Some(_) if sender.is_none() => false,
            owner => sender != owner && self.silent_failure(pending.id).is_some_and(|it| it.consumer.as_ref() != owner),
        }
    }

    /// Returns true if it counts as a delivery when a consumer reads its own pending entry again. With a lease or during a pause it
    /// does not, and otherwise only after the backoff, so that a loop of such reads cannot use up the deliveries at once.
    pub(crate) fn counts_repetition(&self, pending: &Pending, now_ms: u64) -> bool {
        !self.is_paused()
            && self.policy().is_none_or(|policy| {
                policy.lease_ms.is_none()
                    && !self.is_circuit_open()
                    && policy.backoff_ms(pending.delivery_count).unwrap_or(0) <= pending.idle_ms(now_ms)
            })
    }

    /// The bytes that further copies of entries may have.
    pub(crate) fn room_for_copies(&self) -> u64 {
        self.queue().map_or(0, |queue| REDRIVEN_BYTES_MAX.saturating_sub(queue.index.copied_bytes))
    }

    /// Copies the fields of a pending entry that is being trimmed. Returns false if the copies have reached their limit.
    pub(crate) fn keep_fields(&mut self, id: EntryId, entry: EntryRef<'_>) -> bool {
        let fits = KEPT_ENTRY_BYTES + entry.packed_len() as u64 <= self.room_for_copies();
        let Some(queue) = self.queue_mut() else { return false };
        let note = queue.note(id).cloned().unwrap_or_default();
        if note.copy.is_some() {
            return true;
        }
        if fits {
            queue.set_note(id, Some(Note { copy: Some(entry.to_entry().fields), is_kept: true, ..note }));
        }
        fits
    }

    /// The fields of a redriven or trimmed entry. They replace those in the stream.
    pub(crate) fn copy_of(&self, id: EntryId) -> Option<&Fields> {
        self.queue().filter(|queue| 0 < queue.index.copied_bytes)?.note(id)?.copy.as_ref()
    }

    /// The size of the fields that the group delivers for an id; `None` if the entry was deleted.
    pub(crate) fn packed_len(&self, id: EntryId, cursor: &mut Cursor<'_>) -> Result<Option<u64>, BlockError> {
        Ok(match self.copy_of(id) {
            Some(fields) => Some(fields.packed_len() as u64),
            None => cursor.get_outlined(id, || self.outlined_fields())?.map(|entry| entry.packed_len() as u64),
        })
    }

    /// Decides whether a consumer may claim an entry. `counts`: the claim is a delivery.
    pub(crate) fn admit_claim(&mut self, id: EntryId, consumer: u64, counts: bool, now_ms: u64) -> bool {
        if self.policy().is_none() && !self.is_paused() {
            return true;
        }
        let pending = self.pending.get(id).copied();
        let owner = pending.and_then(|pending| pending.consumer);
        if owner == Some(consumer) && !counts {
            // This only extends the lease.
            return true;
        }
        // The place of an entry that is not pending among those with its key is unknown.
        let has_no_place = pending.is_none() && self.policy().is_some_and(|policy| policy.ordering_key.is_some());
        if self.is_paused() || self.is_waiting(id) || has_no_place || counts && self.give_up_if_exhausted(id, now_ms) {
            return false;
        }
        match owner {
            Some(owner) => owner == consumer || 0 < self.capacity_of(consumer),
            // Only reads count against a rate limit, and deliver probes.
            None if self.is_circuit_open() || self.policy().is_some_and(|it| it.rate_limit.is_some()) => false,
            None => 0 < self.capacity_for(consumer),
        }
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
            Some(_) if matches!(self.stage(id), Some(Stage::Held | Stage::Dead)) => {}
            Some(_) => self.give_up(id, ENTRY_DELETED, now_ms),
            None => {
                self.remove_pending(id);
            }
        }
    }

    /// Lets the next entry with the ordering key of a deleted one proceed, without waiting for the dead-letter stream.
    pub(crate) fn free_key(&mut self, id: EntryId) {
        if let Some(queue) = self.queue_mut()
            && let Some(note) = queue.note(id).filter(|note| note.key.is_some()).cloned()
        {
            queue.replace_note(id, Some(Note { key: None, ..note }));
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
        if self.replays(id) {
            return self.make_unread(id);
        }
        let before = self.pending.get(id).copied();
        let owner = before.and_then(|pending| self.owner_name(&pending)).cloned();
        // While everything fails, a failure says nothing about the entry.
        let is_excused = owner.is_some() && self.is_circuit_open() && !matches!(retry, Retry::Now | Retry::Never);
        let delivery_count = delivery_count.saturating_sub(is_excused.into());
        let after = |pause_ms: u64| Stage::Backoff(now_ms.saturating_add(pause_ms));
        let stage = match retry {
            Retry::Never => Stage::Dead,
            _ if policy.is_exhausted(delivery_count) => Stage::Dead,
            Retry::Now | Retry::After(0) => Stage::Ready,
            Retry::After(delay_ms) if !crate::mutant!(RetryDelayIgnored) => after(delay_ms),
            Retry::After(_) | Retry::AfterBackoff | Retry::WithBatch(_) | Retry::Lost => {
                policy.backoff_of_entry_ms(id, delivery_count).map_or(Stage::Ready, after)
            }
        };
        let is_for_breaker = retry != Retry::Lost || before.is_some_and(|pending| self.is_new_loss(&pending));
        let is_repeated_loss = retry == Retry::Lost && self.silent_failure(id).is_some();
        self.release(id, delivery_count);
        let Some(queue) = self.queue_mut() else { return };
        let mut note = queue.note(id).cloned().unwrap_or_default();
        if matches!(note.stage, Stage::Held | Stage::Dead) {
            return;
        }
        if owner.is_some() && retry != Retry::Now {
            queue.count(|counters| &mut counters.failed);
            if is_for_breaker {
                queue.note_failure(if let Retry::WithBatch(batch) = retry { Some(batch) } else { None }, now_ms);
            }
        }
        let consumer = owner.or_else(|| note.failure.take()?.consumer);
        let deliveries = before.map_or(0, |pending| pending.delivery_count);
        let failure = Some(Box::new(Failure {
            consumer,
            reason: reason.to_owned(),
            deliveries,
            is_repeated_loss,
            is_claim: false,
        }));
        queue.set_note(id, Some(Note { stage, failure, began_ms: None, ..note }));
    }

    /// As [`Group::fail`] for a consumer's report. An entry that the consumer has not tried stays what it was: a suspect that waits behind
    /// a slow handler is still delivered alone.
    pub(crate) fn fail_by_report(&mut self, id: EntryId, delivery_count: u64, reason: &str, retry: Retry, now_ms: u64) {
        let loss = if retry == Retry::Now { self.silent_failure(id).cloned() } else { None };
        self.fail(id, delivery_count, reason, retry, now_ms);
        if let Some((loss, queue)) = loss.zip(self.queue_mut())
            && let Some(note) = queue.note(id).filter(|note| note.stage == Stage::Ready).cloned()
        {
            queue.set_note(id, Some(Note { failure: Some(Box::new(loss)), ..note }));
        }
    }

    /// Returns true if a pending entry has this ordering key.
    pub(crate) fn has_key(&self, key: u64) -> bool {
        let first = self.queue().and_then(|queue| queue.index.first_with_key(key));
        first.is_some_and(|id| !(crate::mutant!(KeyFreedByFailure) && self.is_waiting(id)))
    }

    /// Notes the ordering key of a new entry. The caller delivers the entry in the same command.
    pub(crate) fn take_key(&mut self, id: EntryId, key: u64) {
        if let Some(queue) = self.queue_mut() {
            queue.set_note(id, Some(Note { key: Some(key), ..Note::default() }));
        }
    }

    /// Makes an entry pending that was never delivered. It is held if another entry has its key, and ready otherwise.
    pub(crate) fn enqueue(&mut self, id: EntryId, Class { key, place }: Class, copy: Option<Fields>) {
        let stage = if key.is_some_and(|key| self.has_key(key)) { Stage::Held } else { Stage::Ready };
        self.release(id, 0);
        if let Some(queue) = self.queue_mut() {
            queue.set_note(id, Some(Note { stage, key, copy, place, ..Note::default() }));
        }
    }

    /// Returns false if the group was moved back, and its reads will pass the id of a dead letter again.
    pub(crate) fn may_redrive(&self, id: EntryId, entries: &Entries) -> bool {
        let counters = entries.counters();
        let is_outside = id < counters.first_id || entries.last_live() < Some(id);
        is_outside && id <= counters.last_id || self.has_passed(id)
    }

    /// Returns a dead letter to the group. It precedes the later entries of its ordering key that no consumer has received.
    pub(crate) fn redrive(&mut self, id: EntryId, class: Class, fields: Fields) {
        let next = class.key.and_then(|key| self.queue()?.index.first_with_key(key));
        self.enqueue_dead_letter(id, class, fields);
        if let Some(next) = next
            && id < next
            && let Some(queue) = self.queue_mut()
            && queue.hold_if_undelivered(next)
        {
            queue.set_stage(id, Stage::Ready);
        }
    }

    /// Makes a dead letter pending again, and counts it.
    pub(crate) fn enqueue_dead_letter(&mut self, id: EntryId, class: Class, fields: Fields) {
        self.enqueue(id, class, Some(fields));
        if let Some(queue) = self.queue_mut() {
            queue.count(|counters| &mut counters.redriven);
        }
    }

    /// Makes an entry in backoff ready.
    pub(crate) fn end_backoff(&mut self, id: EntryId) {
        if let Some(queue) = self.queue_mut() {
            queue.set_stage(id, Stage::Ready);
        }
    }

    /// Counts an entry that the filter has skipped.
    pub(crate) fn count_filtered(&mut self, id: EntryId) {
        self.note_finished(id, id);
        if let Some(queue) = self.queue_mut() {
            queue.count(|counters| counters.filtered.get_or_insert(0));
        }
    }

    /// Acknowledges an entry that was appended to the dead-letter stream.
    pub(crate) fn acknowledge_dead_letter(&mut self, id: EntryId) {
        self.remove_pending(id);
        if let Some(queue) = self.queue_mut() {
            queue.count(|counters| &mut counters.dead_lettered);
        }
    }

    /// When the first lease, backoff or other wait ends, in milliseconds of the state's clock.
    pub(crate) fn retry_deadline_ms(&self) -> Option<u64> {
        let queue = self.queue()?;
        let backoff_ms = queue.index.backoff.first().map(|(until_ms, _)| *until_ms);
        if self.first_deleted_consumer().is_some() {
            return Some(0);
        }
        [backoff_ms, self.first_lease().map(|(end_ms, _)| end_ms), queue.flow_deadline_ms()].into_iter().flatten().min()
    }

    /// The first entry for the dead-letter stream, with its note; `None` if there is none, or no such stream.
    pub(crate) fn first_dead_letter(&self) -> Option<(EntryId, &Note)> {
        let queue = self.queue()?;
        let id = *queue.index.dead.first()?;
        self.policy()?.dead_letter_stream.as_ref().and(Some((id, queue.note(id)?)))
    }

    /// Ends at most `limit` backoffs and leases that are over at `now_ms`. Returns the numbers of both. A wait for the circuit
    /// breaker or a rate limit counts as a backoff, and a delivery of a deleted consumer as a lease.
    pub(crate) fn fire_retries(&mut self, now_ms: u64, limit: u64, retry_of_lost: RetryOfLost) -> (u64, u64) {
        let mut backoffs = 0;
        let mut leases = 0;
        while backoffs < limit && self.queue_mut().is_some_and(|queue| queue.end_flow_wait(now_ms)) {
            backoffs += 1;
        }
        while backoffs < limit
            && let Some(queue) = self.queue_mut()
            && let Some(&(_, id)) = queue.index.backoff.first().filter(|(until_ms, _)| *until_ms <= now_ms)
        {
            queue.set_stage(id, Stage::Ready);
            backoffs += 1;
        }
        while backoffs + leases < limit
            && let Some((_, pending)) = self.first_lease().filter(|(end_ms, _)| *end_ms <= now_ms)
        {
            let retry =
                self.owner_name(&pending).map_or(Retry::AfterBackoff, |name| retry_of_lost(name, pending.delivered_ms));
            self.fail(pending.id, pending.delivery_count, LEASE_EXPIRED, retry, now_ms);
            if let Some(queue) = self.queue_mut() {
                queue.count(|counters| &mut counters.leases_expired);
            }
            leases += 1;
        }
        while backoffs + leases < limit
            && let Some((number, token)) = self.first_deleted_consumer()
        {
            leases += self.fail_deliveries_of(number, token, limit - backoffs - leases, retry_of_lost, now_ms).max(1);
        }
        (backoffs, leases)
    }
}
