//! Finds the entries that may crash their consumers.
//!
//! A delivery is *lost* if it ends without a report from its consumer: its lease expires, its consumer is deleted, or a claim takes the
//! entry. One crash loses all entries of a consumer. A *suspect* is therefore delivered alone, so that its next crash affects no others.

use super::Pending;
use super::retries::{CLAIMED, CONSUMER_DELETED, LEASE_EXPIRED};
use crate::stream::group::Group;
use crate::stream::group::queue::{Failure, Note};
use crate::types::entry_id::EntryId;

impl Group {
    /// The last failure of an entry, if that was a lost delivery.
    pub(crate) fn silent_failure(&self, id: EntryId) -> Option<&Failure> {
        let failure = self.queue()?.note(id)?.failure.as_deref();
        failure.filter(|it| it.is_claim || [LEASE_EXPIRED, CONSUMER_DELETED].contains(&it.reason.as_str()))
    }

    /// Returns true after two lost deliveries in a row. Single deliveries are slow, and most crashes have other causes. So one loss
    /// suffices only if another one would make the entry a dead letter.
    pub(crate) fn is_suspect(&self, id: EntryId) -> bool {
        self.silent_failure(id).is_some_and(|failure| failure.is_repeated_loss || self.is_last_delivery_next(id))
    }

    /// Returns true if an entry is a suspect, or is in flight and would become one by [`Group::note_claim`].
    pub(crate) fn is_suspect_if_claimed(&self, id: EntryId) -> bool {
        if self.policy().is_some() && self.pending.get(id).is_some_and(|pending| pending.consumer.is_some()) {
            return self.silent_failure(id).is_some() || self.is_last_delivery_next(id);
        }
        self.is_suspect(id)
    }

    /// Returns true if an entry must be alone when its own consumer takes it once more, and that counts as a delivery. The consumer may
    /// have crashed or may only renew the entry, so that is no loss. But nothing else may share the last delivery.
    pub(crate) fn is_suspect_if_repeated(&self, id: EntryId) -> bool {
        self.is_suspect(id) || self.is_last_delivery_next(id)
    }

    fn is_last_delivery_next(&self, id: EntryId) -> bool {
        let (Some(policy), Some(pending)) = (self.policy(), self.pending.get(id)) else { return false };
        policy.is_exhausted(pending.delivery_count.saturating_add(1))
    }

    /// The delivery that has been idle longest, if a read with CLAIM may take it and must return it alone.
    pub(crate) fn idle_suspect(&self, min_idle_ms: u64, now_ms: u64) -> Option<EntryId> {
        let oldest = self.pending.in_order_from(Some(0)).next()?;
        if oldest.is_claimable(min_idle_ms, now_ms) && self.is_suspect_if_claimed(oldest.id) {
            Some(oldest.id)
        } else {
            None
        }
    }

    /// Records the loss of the present delivery, if there is one. Must precede the delivery of a claimed entry to `consumer`.
    pub(crate) fn note_claim(&mut self, pending: &Pending, consumer: u64) {
        if self.policy().is_none() || pending.consumer.is_none() {
            return;
        }
        let earlier = self.silent_failure(pending.id);
        let failure = Failure {
            consumer: match earlier {
                // A late release of that consumer must still be recognised.
                Some(earlier) if pending.consumer == Some(consumer) => earlier.consumer.clone(),
                _ => self.owner_name(pending).cloned(),
            },
            reason: CLAIMED.to_owned(),
            deliveries: pending.delivery_count,
            is_repeated_loss: earlier.is_some(),
            is_claim: true,
        };
        if let Some(queue) = self.queue_mut() {
            let note = queue.note(pending.id).cloned().unwrap_or_default();
            queue.set_note(pending.id, Some(Note { failure: Some(Box::new(failure)), ..note }));
        }
    }
}
