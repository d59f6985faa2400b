//! The rules of a group with a policy: what may be delivered, and what happens to an entry whose delivery fails.

use super::Group;
use super::pending::Pending;
use super::policy::Policy;
use super::queue::{Failure, Note, NoteKey, PolicyKey, PolicyRow, Queue, Stage};
use crate::encoding::block::BlockError;
use crate::encoding::codec::DecodeError;
use crate::encoding::row::RowKind;
use crate::limits::{HELD_ENTRIES_MAX, WORK_MAX};
use crate::stream::entries::{Cursor, Entries};
use crate::types::entry::Fields;
use crate::types::entry_id::EntryId;
use crate::types::refusal::Refusal;

/// The reasons for failures that the server detects. They are stored in dead letters.
pub(crate) const LEASE_EXPIRED: &str = "lease expired";
pub(crate) const RELEASED: &str = "released";
pub(crate) const CONSUMER_DELETED: &str = "consumer deleted";
pub(crate) const NO_DELIVERIES_LEFT: &str = "maximum deliveries reached";
pub(crate) const ENTRY_DELETED: &str = "entry deleted";

/// When an entry is delivered again after a failure.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Retry {
    /// At once. The consumer has given it back without trying.
    Now,
    /// After the backoff that starts at this time, in milliseconds of the state's clock.
    AfterBackoff(u64),
    Never,
}

impl Group {
    pub(crate) fn policy(&self) -> Option<&Policy> {
        self.queue().and_then(Queue::row).map(|row| &row.policy)
    }

    /// Returns `None` if the group has no policy.
    pub(crate) fn queue(&self) -> Option<&Queue> {
        self.queue.as_deref().filter(|queue| queue.row().is_some())
    }

    pub(super) fn queue_mut(&mut self) -> Option<&mut Queue> {
        self.queue.as_deref_mut().filter(|queue| queue.row().is_some())
    }

    pub(crate) fn is_paused(&self) -> bool {
        self.head.paused == Some(true)
    }

    pub(crate) fn set_paused(&mut self, is_paused: bool) {
        self.head.paused = is_paused.then_some(true);
        self.dirty_head = true;
    }

    /// Replaces or removes the policy. Refuses a change that would lose the order of pending entries, or the entries themselves.
    pub(crate) fn set_policy(&mut self, policy: Option<&Policy>) -> Result<(), Refusal> {
        let Some(policy) = policy else {
            if self.queue_mut().is_some_and(|queue| !queue.remove_policy()) {
                return Err(Refusal::invalid("policy", "cannot be removed while pending entries depend on it"));
            }
            return Ok(());
        };
        if self.policy().and_then(|old| old.ordering_key.as_ref()) != policy.ordering_key.as_ref()
            && 0 < self.pending.len()
        {
            return Err(Refusal::invalid("policy.ordering_key", "can only be changed while no entries are pending"));
        }
        let is_first = self.policy().is_none();
        Refusal::check_limit("released entries", if is_first { self.pending.released() } else { 0 }, WORK_MAX)?;
        let queue = self.queue.get_or_insert_default();
        let counters = queue.row().map(|row| row.counters).unwrap_or_default();
        *queue.row_mut() = Some(PolicyRow { policy: policy.clone(), counters });
        if is_first {
            let released = self.pending.in_order().take_while(|pending| pending.consumer.is_none());
            released.for_each(|pending| queue.set_stage(pending.id, Stage::Ready));
        }
        Ok(())
    }

    fn stage(&self, id: EntryId) -> Option<Stage> {
        Some(self.queue()?.note(id)?.stage)
    }

    /// Returns true if a pending entry must not be claimed, because it waits for something other than a reader.
    pub(crate) fn is_waiting(&self, id: EntryId) -> bool {
        matches!(self.stage(id), Some(Stage::Backoff(_) | Stage::Held | Stage::Dead))
    }

    /// The fields of a redriven entry. They replace those in the stream.
    pub(crate) fn copy_of(&self, id: EntryId) -> Option<&Fields> {
        self.queue().filter(|queue| 0 < queue.index.copied_bytes)?.note(id)?.copy.as_ref()
    }

    /// The size of the fields that the group delivers for an id; `None` if the entry was deleted.
    pub(crate) fn packed_len(&self, id: EntryId, cursor: &mut Cursor<'_>) -> Result<Option<u64>, BlockError> {
        Ok(match self.copy_of(id) {
            Some(fields) => Some(fields.packed_len() as u64),
            None => cursor.get(id)?.map(|entry| entry.packed_len() as u64),
        })
    }

    /// The number of entries that consumers have.
    pub(crate) fn in_flight(&self) -> u64 {
        self.pending.len() - self.pending.released()
    }

    /// How many more entries the group may deliver.
    fn capacity(&self) -> u64 {
        let limit = self.policy().and_then(|policy| policy.max_in_flight).unwrap_or(u64::MAX);
        if self.is_paused() && !crate::mutant!(PauseIgnored) { 0 } else { limit.saturating_sub(self.in_flight()) }
    }

    /// How many more entries the consumer with this number may have, whatever the limit of the group.
    pub(crate) fn capacity_of(&self, consumer: u64) -> u64 {
        let Some(limit) = self
            .policy()
            .and_then(|policy| policy.max_in_flight_per_consumer)
            .filter(|_| !crate::mutant!(ConsumerLimitIgnored))
        else {
            return u64::MAX;
        };
        limit.saturating_sub(self.consumer(consumer).map_or(0, |consumer| consumer.pending().len() as u64))
    }

    /// How many more entries the group may deliver to the consumer with this number.
    pub(crate) fn capacity_for(&self, consumer: u64) -> u64 {
        self.capacity().min(self.capacity_of(consumer))
    }

    /// Returns true if the group holds back as many entries as it can, so that it reads no new ones.
    pub(crate) fn is_stalled(&self) -> bool {
        self.queue().is_some_and(|queue| HELD_ENTRIES_MAX <= queue.index.held)
    }

    /// Estimates how many entries a read of new entries would deliver. It is 0 only if the read would change nothing.
    pub(crate) fn available(&self, entries: &Entries) -> u64 {
        let has_new = entries.last_live().is_some_and(|last| self.last_id() < last) && !self.is_stalled();
        let ready = self.queue().map_or(0, |queue| queue.index.ready.len() as u64);
        (ready + u64::from(has_new)).min(self.capacity())
    }

    /// Decides whether a consumer may claim an entry. `counts`: the claim is a delivery.
    pub(crate) fn admit_claim(&mut self, id: EntryId, consumer: u64, counts: bool) -> bool {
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
        if self.is_paused() || self.is_waiting(id) || has_no_place || counts && self.give_up_if_exhausted(id) {
            return false;
        }
        match owner {
            Some(owner) => owner == consumer || 0 < self.capacity_of(consumer),
            None => 0 < self.capacity_for(consumer),
        }
    }

    /// Makes a pending entry a dead letter if it has no deliveries left, and returns true then.
    pub(crate) fn give_up_if_exhausted(&mut self, id: EntryId) -> bool {
        let Some(policy) = self.policy() else { return false };
        let is_exhausted = self.pending.get(id).is_some_and(|pending| policy.is_exhausted(pending.delivery_count));
        if is_exhausted {
            self.give_up(id, NO_DELIVERIES_LEFT);
        }
        is_exhausted
    }

    /// Removes a pending entry that was deleted from the stream. A group with a dead-letter stream records it there first.
    pub(crate) fn discard_deleted(&mut self, id: EntryId) {
        match self.policy().and_then(|policy| policy.dead_letter_stream.as_ref()) {
            Some(_) if matches!(self.stage(id), Some(Stage::Held | Stage::Dead)) => {}
            Some(_) => self.give_up(id, ENTRY_DELETED),
            None => {
                self.remove_pending(id);
            }
        }
    }

    fn give_up(&mut self, id: EntryId, reason: &str) {
        if let Some(pending) = self.pending.get(id) {
            self.fail(id, pending.delivery_count, reason, Retry::Never);
        }
    }

    /// Releases an entry with a new delivery count, and makes it pending if it is not. With a policy, the entry then waits for
    /// its next delivery or for the dead-letter stream.
    pub(crate) fn fail(&mut self, id: EntryId, delivery_count: u64, reason: &str, retry: Retry) {
        let Some(policy) = self.policy() else { return self.release(id, delivery_count) };
        let stage = match retry {
            Retry::Never => Stage::Dead,
            _ if policy.is_exhausted(delivery_count) => Stage::Dead,
            Retry::Now => Stage::Ready,
            Retry::AfterBackoff(now_ms) => {
                policy.backoff_ms(delivery_count).map_or(Stage::Ready, |ms| Stage::Backoff(now_ms.saturating_add(ms)))
            }
        };
        let before = self.pending.get(id).copied();
        let owner = before.and_then(|pending| self.owner_name(&pending)).cloned();
        self.release(id, delivery_count);
        let Some(queue) = self.queue_mut() else { return };
        let mut note = queue.note(id).cloned().unwrap_or_default();
        if matches!(note.stage, Stage::Held | Stage::Dead) {
            return;
        }
        if owner.is_some() && retry != Retry::Now {
            queue.count(|counters| &mut counters.failed);
        }
        let consumer = owner.or_else(|| note.failure.take()?.consumer);
        let deliveries = before.map_or(0, |pending| pending.delivery_count);
        let failure = Some(Box::new(Failure { consumer, reason: reason.to_owned(), deliveries }));
        queue.set_note(id, Some(Note { stage, failure, ..note }));
    }

    /// Restarts the lease of a delivered entry. Its token stays valid.
    pub(crate) fn extend_lease(&mut self, pending: Pending, now_ms: u64) {
        if !crate::mutant!(ExtensionIgnored) {
            self.pending.put(Pending { delivered_ms: now_ms, ..pending });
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
    pub(crate) fn enqueue(&mut self, id: EntryId, key: Option<u64>, copy: Option<Fields>) {
        let stage = if key.is_some_and(|key| self.has_key(key)) { Stage::Held } else { Stage::Ready };
        self.release(id, 0);
        if let Some(queue) = self.queue_mut() {
            queue.set_note(id, Some(Note { stage, key, failure: None, copy }));
        }
    }

    /// Returns a dead letter to the group.
    pub(crate) fn redrive(&mut self, id: EntryId, fields: Fields) {
        self.enqueue(id, self.policy().and_then(|policy| policy.key_of(fields.packed())), Some(fields));
        if let Some(queue) = self.queue_mut() {
            queue.count(|counters| &mut counters.redriven);
        }
    }

    /// Acknowledges an entry that was appended to the dead-letter stream.
    pub(crate) fn acknowledge_dead_letter(&mut self, id: EntryId) {
        self.remove_pending(id);
        if let Some(queue) = self.queue_mut() {
            queue.count(|counters| &mut counters.dead_lettered);
        }
    }

    /// The delivery whose lease ends first, and that time.
    fn first_lease(&self) -> Option<(u64, Pending)> {
        let lease_ms = self.policy()?.lease_ms?;
        let first = self.pending.in_order_from(Some(0)).next()?;
        Some((first.delivered_ms.saturating_add(lease_ms), *first))
    }

    /// When the first lease or backoff ends, in milliseconds of the state's clock.
    pub(crate) fn retry_deadline_ms(&self) -> Option<u64> {
        let backoff_ms = self.queue()?.index.backoff.first().map(|(until_ms, _)| *until_ms);
        backoff_ms.into_iter().chain(self.first_lease().map(|(end_ms, _)| end_ms)).min()
    }

    /// The first entry for the dead-letter stream, with its note; `None` if there is none, or no such stream.
    pub(crate) fn first_dead_letter(&self) -> Option<(EntryId, &Note)> {
        let queue = self.queue()?;
        let id = *queue.index.dead.first()?;
        self.policy()?.dead_letter_stream.as_ref().and(Some((id, queue.note(id)?)))
    }

    /// Ends at most `limit` backoffs and leases that are over at `now_ms`. Returns the numbers of both.
    pub(crate) fn fire_retries(&mut self, now_ms: u64, limit: u64) -> (u64, u64) {
        let mut backoffs = 0;
        let mut leases = 0;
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
            self.fail(pending.id, pending.delivery_count, LEASE_EXPIRED, Retry::AfterBackoff(now_ms));
            if let Some(queue) = self.queue_mut() {
                queue.count(|counters| &mut counters.leases_expired);
            }
            leases += 1;
        }
        (backoffs, leases)
    }

    pub(crate) fn restore_policy(&mut self, row: &[u8]) -> Result<(), DecodeError> {
        self.queue = Some(Box::new(Queue::restore(PolicyKey::decode_value(row)?)));
        Ok(())
    }

    /// Adds a note from its row, after the pending entries and the policy.
    pub(crate) fn restore_note(&mut self, id: EntryId, row: &[u8]) -> Result<(), DecodeError> {
        let note = NoteKey::decode_value(row)?;
        let fits = self.pending.get(id).is_some_and(|it| it.consumer.is_some() == (note.stage == Stage::Delivered));
        let queue = self.queue_mut().filter(|_| fits);
        queue
            .ok_or_else(|| DecodeError::malformed(format!("the note of {id} contradicts the pending entries")))?
            .restore_note(id, note);
        Ok(())
    }
}
