//! When the deliveries of a group began, and when their leases end.
//!
//! An extension resets the time in the pending entry, which orders the leases, and which XPENDING shows as the idle time. A group with a
//! policy keeps the first time in the entry's note, so that a handler that hangs can be noticed.

use super::Pending;
use crate::stream::group::Group;
use crate::stream::group::queue::Note;
use crate::types::entry_id::EntryId;

impl Group {
    /// When a delivery began, in milliseconds of the state's clock.
    pub(crate) fn began_ms(&self, pending: &Pending) -> u64 {
        self.queue().and_then(|queue| queue.note(pending.id)?.began_ms).unwrap_or(pending.delivered_ms)
    }

    /// The delivery that began first.
    pub(crate) fn longest_delivery(&self) -> Option<&Pending> {
        let extended = self.queue().and_then(|queue| self.pending.get(queue.index.extended.first()?.1));
        self.pending.in_order_from(Some(0)).take(1).chain(extended).min_by_key(|pending| self.began_ms(pending))
    }

    /// Restarts the lease of a delivered entry, and remembers when the delivery began.
    pub(crate) fn extend_lease(&mut self, pending: Pending, now_ms: u64) {
        if !crate::mutant!(ExtensionIgnored) {
            self.keep_beginning(pending.id, self.began_ms(&pending));
            self.restart_lease(pending, now_ms);
        }
    }

    /// The token of the delivery stays valid.
    pub(crate) fn restart_lease(&mut self, pending: Pending, now_ms: u64) {
        self.pending.put(Pending { delivered_ms: now_ms, ..pending });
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
        let own = if self.queue().is_some() && !counts { self.pending.get(id) } else { None };
        let began_ms = own.filter(|own| own.consumer == Some(consumer)).map(|own| self.began_ms(own));
        self.give(id, consumer, delivered_ms, delivery_count);
        if let Some(began_ms) = began_ms.filter(|began_ms| *began_ms < delivered_ms) {
            self.keep_beginning(id, began_ms);
        }
    }

    fn keep_beginning(&mut self, id: EntryId, began_ms: u64) {
        if let Some(queue) = self.queue_mut()
            && queue.note(id).is_none_or(|note| note.began_ms.is_none())
        {
            let note = queue.note(id).cloned().unwrap_or_default();
            queue.set_note(id, Some(Note { began_ms: Some(began_ms), ..note }));
        }
    }

    /// When the lease of a delivery ends, in milliseconds of the state's clock; `None` if the group has no lease.
    pub(crate) fn lease_end_ms(&self, pending: &Pending) -> Option<u64> {
        let end_ms = pending.delivered_ms.saturating_add(self.policy()?.lease_ms?);
        Some(end_ms.max(self.queue()?.flow().and_then(|flow| flow.leases_last_until_ms).unwrap_or(0)))
    }

    /// The delivery whose lease ends first, and that time.
    pub(crate) fn first_lease(&self) -> Option<(u64, Pending)> {
        self.policy()?.lease_ms?;
        let first = self.pending.in_order_from(Some(0)).next()?;
        Some((self.lease_end_ms(first)?, *first))
    }
}
