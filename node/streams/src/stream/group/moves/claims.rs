//! Claims, leases, and the entries that may crash their consumers.
//!
//! An extension resets the time in the pending entry, which orders the leases, and which XPENDING shows as the idle time. A group with a
//! policy keeps the first time in the entry's note, so that a handler that hangs can be noticed.
//!
//! A delivery is *lost* if it ends without a report from its consumer: its lease expires, its consumer is deleted, or a claim takes the
//! entry. One crash loses all entries of a consumer. A *suspect* is therefore delivered alone, so that its next crash affects no others.

use crate::limits::SAME_CLAIM_MS;
use crate::stream::group::Group;
use crate::stream::group::note::{CLAIMED, Failure, Note};
use crate::stream::group::pending::Pending;
use crate::types::entry_id::EntryId;

impl Group {
    /// Returns true if a claim with JUSTID is a delivery. Otherwise workers that claim in this way could crash on an entry forever.
    pub(crate) fn is_delivery_without_fields(&self, id: EntryId, consumer: u64) -> bool {
        self.policy().is_some() && self.pending.get(id).is_none_or(|pending| pending.consumer != Some(consumer))
    }

    /// Returns true if the consumer of an entry has taken it from another one a moment ago. Workers claim with JUSTID, and then claim or
    /// read it again to get the fields. That is one delivery.
    pub(crate) fn has_just_claimed(&self, pending: &Pending, now_ms: u64) -> bool {
        let loss = self.queue.silent_failure(pending.id);
        loss.is_some_and(|loss| loss.is_claim && loss.deliveries.saturating_add(1) == pending.delivery_count)
            && pending.idle_ms(now_ms) < SAME_CLAIM_MS
    }

    /// Decides whether a consumer may claim an entry. `counts`: the claim is a delivery.
    pub(crate) fn admit_claim(&mut self, id: EntryId, consumer: u64, counts: bool, now_ms: u64) -> bool {
        if self.policy().is_none() && !self.limits.is_paused() {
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
        let must_wait = self.limits.is_paused() || self.queue.is_waiting(id) || has_no_place;
        if must_wait || counts && self.give_up_if_exhausted(id, now_ms) {
            return false;
        }
        match owner {
            Some(owner) => owner == consumer || 0 < self.capacity_of(consumer),
            // Only reads count against a rate limit, and deliver probes.
            None if self.limits.is_circuit_open() || self.policy().is_some_and(|it| it.rate_limit.is_some()) => false,
            None => 0 < self.capacity_for(consumer),
        }
    }

    /// [Gives](Group::give) a claimed entry to a consumer. `counts`: the claim is a delivery. Otherwise a claim of the consumer's own
    /// entry is an extension.
    pub(crate) fn give_claimed(
        &mut self,
        id: EntryId,
        consumer: u64,
        delivered_ms: u64,
        delivery_count: u64,
        counts: bool,
    ) {
        let own = if self.policy().is_some() && !counts { self.pending.get(id) } else { None };
        let began_ms = own.filter(|own| own.consumer == Some(consumer)).map(|own| self.queue.began_ms(own));
        self.give(id, consumer, delivered_ms, delivery_count);
        if let Some(began_ms) = began_ms.filter(|began_ms| *began_ms < delivered_ms) {
            self.queue.keep_beginning(id, began_ms);
        }
    }

    /// Records the loss of the present delivery, if there is one. Must precede the delivery of a claimed entry to `consumer`.
    pub(crate) fn note_claim(&mut self, pending: &Pending, consumer: u64) {
        if self.policy().is_none() || pending.consumer.is_none() {
            return;
        }
        let earlier = self.queue.silent_failure(pending.id);
        let failure = Failure {
            consumer: match earlier {
                // A late release of that consumer must still be recognised.
                Some(earlier) if pending.consumer == Some(consumer) => earlier.consumer.clone(),
                _ => self.consumers.owner_name(pending).cloned(),
            },
            reason: CLAIMED.to_owned(),
            deliveries: pending.delivery_count,
            is_repeated_loss: earlier.is_some(),
            is_claim: true,
            is_wait: false,
        };
        self.queue.change_note(pending.id, |note| Note { failure: Some(Box::new(failure)), ..note });
    }

    /// Restarts the lease of a delivered entry, and remembers when the delivery began.
    pub(crate) fn extend_lease(&mut self, pending: Pending, now_ms: u64) {
        if crate::mutant!(ExtensionIgnored) {
            return;
        }
        if self.policy().is_some() {
            self.queue.keep_beginning(pending.id, self.queue.began_ms(&pending));
        }
        self.restart_lease(pending, now_ms);
    }

    /// The token of the delivery stays valid.
    pub(crate) fn restart_lease(&mut self, pending: Pending, now_ms: u64) {
        self.pending.put(Pending { delivered_ms: now_ms, ..pending });
    }

    /// The delivery whose lease ends first, and that time.
    pub(super) fn first_lease(&self) -> Option<(u64, Pending)> {
        self.policy()?.lease_ms?;
        let first = self.pending.first_in_flight()?;
        Some((self.limits.lease_end_ms(first)?, *first))
    }

    /// The delivery that began first.
    pub(crate) fn longest_delivery(&self) -> Option<&Pending> {
        let extended = self.queue.index().extended.first().and_then(|(_, id)| self.pending.get(*id));
        self.pending.first_in_flight().into_iter().chain(extended).min_by_key(|pending| self.queue.began_ms(pending))
    }

    /// Returns true after two lost deliveries in a row. Single deliveries are slow, and most crashes have other causes. So one loss
    /// suffices only if another one would make the entry a dead letter.
    pub(crate) fn is_suspect(&self, id: EntryId) -> bool {
        self.queue.silent_failure(id).is_some_and(|failure| failure.is_repeated_loss || self.is_last_delivery_next(id))
    }

    /// Returns true if an entry is a suspect, or is in flight and would become one by [`Group::note_claim`].
    pub(crate) fn is_suspect_if_claimed(&self, id: EntryId) -> bool {
        if self.policy().is_some() && self.pending.get(id).is_some_and(|pending| pending.consumer.is_some()) {
            return self.queue.silent_failure(id).is_some() || self.is_last_delivery_next(id);
        }
        self.is_suspect(id)
    }

    /// Returns true if an entry must be alone when its own consumer takes it once more, and that counts as a delivery. The consumer may
    /// have crashed or may only renew the entry, so that is no loss. But nothing else may share the last delivery.
    pub(crate) fn is_suspect_if_repeated(&self, id: EntryId) -> bool {
        self.is_suspect(id) || self.is_last_delivery_next(id)
    }

    pub(crate) fn is_last_delivery_next(&self, id: EntryId) -> bool {
        let (Some(policy), Some(pending)) = (self.policy(), self.pending.get(id)) else { return false };
        policy.is_exhausted(pending.delivery_count.saturating_add(1))
    }

    /// The delivery that has been idle longest, if a read with CLAIM may take it and must return it alone.
    pub(crate) fn idle_suspect(&self, min_idle_ms: u64, now_ms: u64) -> Option<EntryId> {
        let oldest = self.pending.first_in_flight()?;
        if oldest.is_claimable(min_idle_ms, now_ms) && self.is_suspect_if_claimed(oldest.id) {
            Some(oldest.id)
        } else {
            None
        }
    }
}
