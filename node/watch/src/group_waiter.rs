//! Waiting for entries that a consumer group can deliver.

use std::collections::BTreeSet;
use std::sync::Arc;

use millstream_streams::{GroupName, Key, StreamName, ValueType};
use tokio::sync::Notify;

use super::demand::{Demand, Offer};
use super::queues::QueuedWaiter;
use super::registry::Watch;

/// Upper bound of [`GroupWaiter::claims_before`], which bounds its cost.
const PLACES_COUNTED: usize = 64;

/// Waits for entries that its group can deliver. Registered until dropped, and keeps its place in the queue until then.
#[derive(Debug)]
pub struct GroupWaiter {
    watch: Arc<Watch>,
    ticket: u64,
    group: GroupName,
    streams: Arc<BTreeSet<StreamName>>,
    notify: Arc<Notify>,
    turn: Arc<Notify>,
    claims: bool,
    /// It was woken and has not called [`GroupWaiter::end_check`] since. If it is dropped now, another one has to be woken.
    wake_unused: bool,
}

impl Watch {
    /// Registers a waiter for the elements of lists or of sorted sets. It ignores what [`GroupWaiter::begin_check`] returns.
    pub fn element_waiter(self: &Arc<Self>, kind: ValueType, keys: &[Key]) -> GroupWaiter {
        self.group_waiter(&GroupName::of_type(kind), keys, false, Demand { entries: 0, is_awaited: false })
    }

    /// Returns true if there is any waiter for elements or for the entries of a group.
    pub fn has_queues(&self) -> bool {
        !self.waiting().queues.waiters.is_empty()
    }

    /// Returns true if a client waits for the elements of a list or sorted set with this name.
    pub fn awaits_elements(&self, key: &Key) -> bool {
        self.waiting().queues.queues.get(key).is_some_and(|queues| queues.keys().any(GroupName::is_of_type))
    }

    /// Resolves when the waiters of these keys that were woken before the call have asked for a delivery or found nothing. `None`: the
    /// waiters for any element.
    pub async fn woken_served(&self, keys: Option<&[&Key]>) {
        let is_concerned = |waiter: &QueuedWaiter| match keys {
            Some(keys) => keys.iter().any(|key| waiter.streams.contains(*key)),
            None => waiter.group.is_of_type(),
        };
        let (wakes, decision) = {
            let queues = &self.waiting().queues;
            (queues.wakes, queues.decision.clone())
        };
        loop {
            let decided = decision.notified();
            {
                let queues = &self.waiting().queues;
                let mut woken = queues.undecided.range(..wakes).filter_map(|(_, ticket)| queues.waiters.get(ticket));
                if !woken.any(is_concerned) {
                    return;
                }
            }
            decided.await;
        }
    }

    /// Registers a waiter of this group on these streams, at the end of their queues. `claims`: it wants released pending
    /// entries as well as new ones.
    pub fn group_waiter<'a>(
        self: &Arc<Self>,
        group: &GroupName,
        streams: impl IntoIterator<Item = &'a StreamName>,
        claims: bool,
        demand: Demand,
    ) -> GroupWaiter {
        let streams: Arc<BTreeSet<StreamName>> = Arc::new(streams.into_iter().cloned().collect());
        let notify = Arc::new(Notify::new());
        let turn = Arc::new(Notify::new());
        let mut waiting = self.waiting();
        let ticket = waiting.places.take(streams.len());
        let waiter = QueuedWaiter {
            group: group.clone(),
            streams: streams.clone(),
            notify: notify.clone(),
            claims,
            demand,
            offer: None,
            is_reading: false,
            woken: false,
            undecided: None,
            turn: turn.clone(),
            deleted: None,
        };
        waiting.queues.insert(ticket, waiter);
        drop(waiting);
        let group = group.clone();
        GroupWaiter { watch: self.clone(), ticket, group, streams, notify, turn, claims, wake_unused: false }
    }
}

impl GroupWaiter {
    /// To be called before each check. Returns true if the waiter has an [offer](Self::take_offer).
    pub fn ask_for_offer(&self) -> bool {
        let queues = &mut self.watch.waiting().queues;
        if let Some(waiter) = queues.waiter(self.ticket) {
            waiter.is_reading = false;
        }
        for stream in &*self.streams {
            queues.make_offers(stream, &self.group, None);
        }
        queues.waiter(self.ticket).is_some_and(|waiter| waiter.offer.is_some())
    }

    /// Returns the offer that the waiter has. No other waiter is offered its entries.
    pub fn take_offer(&self) -> Option<Offer> {
        self.watch.waiting().queues.waiter(self.ticket)?.offer.take()
    }

    /// The waiter has proposed a read: the waiters behind it may continue.
    pub fn proposed(&self) {
        let queues = &mut self.watch.waiting().queues;
        if let Some(waiter) = queues.waiter(self.ticket) {
            waiter.is_reading = true;
            // One that another thread has just made would keep its append waiting.
            waiter.offer = None;
        }
        queues.decided(self.ticket);
    }

    /// To be called before each read of the state: changes from now on wake the waiter again. Returns the stream whose
    /// group was deleted since the registration, if there is one. A group of that name may exist again, but it is
    /// another group.
    pub fn begin_check(&mut self) -> Option<StreamName> {
        let mut waiting = self.watch.waiting();
        self.wake_unused |= waiting.queues.begin_check(self.ticket);
        waiting.queues.waiter(self.ticket)?.deleted.clone()
    }

    /// To be called after the state was read: there was nothing to deliver, or it has been delivered.
    pub fn end_check(&mut self) {
        self.wake_unused = false;
        self.passed();
    }

    /// Resolves when each woken waiter before this one has asked for a delivery or found nothing to deliver. So deliveries
    /// are proposed in the order of the queue, though many waiters are woken at once.
    pub async fn turn(&self) {
        while self.waits_for_turn() {
            self.turn.notified().await;
        }
    }

    fn waits_for_turn(&self) -> bool {
        let mut waiting = self.watch.waiting();
        let mut waits = false;
        for stream in &*self.streams {
            let Some(queue) = waiting.queues.queue(stream, &self.group) else { continue };
            waits |= queue.waits_for_turn(self.ticket);
        }
        waits
    }

    /// The waiter has asked for a delivery, or will not: the waiters behind it may continue.
    pub fn passed(&self) {
        self.watch.waiting().queues.decided(self.ticket);
    }

    /// Wakes the next waiter of a stream, because the policy allows this one's consumer no more entries. Wakes only go towards
    /// the end of the queue, so they stop if no consumer may have more.
    pub fn wake_next(&self, stream: &StreamName) {
        let queues = &mut self.watch.waiting().queues;
        let next = queues.queue(stream, &self.group).and_then(|it| it.asleep.range(self.ticket + 1..).next().copied());
        if let Some(ticket) = next {
            queues.wake(ticket);
        }
    }

    /// The number of claiming waiters before this one, in that of its queues where it is greatest. Only the first
    /// [`PLACES_COUNTED`] places are counted.
    pub fn claims_before(&self) -> usize {
        let waiting = self.watch.waiting();
        let claims = |ticket: &&u64| waiting.queues.waiters.get(ticket).is_some_and(|waiter| waiter.claims);
        let queues = self.streams.iter().filter_map(|stream| waiting.queues.queues.get(stream)?.get(&self.group));
        let before = queues.map(|queue| queue.all.range(..self.ticket).take(PLACES_COUNTED).filter(claims).count());
        before.max().unwrap_or(0)
    }

    /// Resolves when the waiter was woken since the last [`GroupWaiter::begin_check`]. It may also resolve without a
    /// reason, so the caller has to read the state again.
    pub async fn woken(&self) {
        self.notify.notified().await;
    }
}

impl Drop for GroupWaiter {
    fn drop(&mut self) {
        let mut waiting = self.watch.waiting();
        waiting.places.taken -= self.streams.len();
        let queues = &mut waiting.queues;
        queues.decided(self.ticket);
        let woken = queues.remove(self.ticket);
        for stream in &*self.streams {
            queues.make_offers(stream, &self.group, None);
        }
        if !woken && !self.wake_unused {
            return;
        }
        for stream in &*self.streams {
            let next = queues.queue(stream, &self.group).and_then(|queue| queue.asleep.first().copied());
            if let Some(ticket) = next {
                queues.wake(ticket);
            }
            // The wake may have been for released entries, which only a claiming waiter can take.
            if self.claims {
                queues.released(stream, &self.group, 1);
            }
        }
    }
}
