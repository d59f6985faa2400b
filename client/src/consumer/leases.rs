//! The deliveries that a consumer has, and the settlements that no node has confirmed yet. This outlives the calls.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use millstream_proto::v1 as pb;
use tokio::time::Instant;

use super::delivery::{Delivery, Key, State};
use super::events::ConsumerEvent;
use crate::types::{entry, id};
use crate::{Entry, EntryId, SettleAction};

/// A lease is extended after a third of its time. The rest is for a slow commit or a change of the node.
const EXTENSIONS_PER_LEASE: u32 = 3;
/// With the longest reasons, a message stays well below the 4 MiB that a node accepts.
const MESSAGE_SETTLEMENTS_MAX: usize = 1_000;
/// Messages without a confirmation. While a node is slow, further settlements are collected in larger messages.
const MESSAGES_MAX: usize = 32;
/// A node counts the lengths of a field's name and value with their bytes. They take no more than this.
const FIELD_OVERHEAD_BYTES: usize = 8;

#[derive(Default)]
pub(super) struct Leases {
    /// The lease of the group, as last reported by a node.
    duration: Duration,
    last_key: Key,
    /// The deliveries up to this one came from earlier calls.
    last_earlier_key: Key,
    /// The deliveries without a result: those that wait, and those whose handler runs.
    held: BTreeMap<Key, Lease>,
    /// The size of the fields of those deliveries, if they are from the current call.
    held_bytes: u64,
    /// The halves of failed calls of the handler come first.
    waiting: VecDeque<Waiting>,
    /// The deliveries that were released while they waited, until a node confirms that.
    returning: BTreeSet<Key>,
    next_check: Option<Instant>,
    unsent: VecDeque<Settlement>,
    /// The messages of the current call. A node confirms their settlements in order.
    sent: VecDeque<VecDeque<Settlement>>,
}

struct Waiting {
    delivery: Delivery,
    /// If it is in a half of a failed call: the first delivery of that half.
    half: Option<Key>,
}

#[derive(Clone)]
struct Lease {
    id: EntryId,
    token: u64,
    bytes: u64,
    received: Instant,
    /// When the entry arrived, or its last accepted extension was requested.
    renewed: Instant,
    /// When the extension that has no confirmation yet was requested.
    extending: Option<Instant>,
    state: Arc<State>,
}

struct Settlement {
    key: Key,
    lease: Lease,
    action: SettleAction,
    /// It was sent on an earlier call, which may have applied it.
    is_repeated: bool,
}

/// A node has confirmed a settlement that is not the next one.
pub(super) struct UnexpectedConfirmation;

impl Leases {
    pub(super) fn set_duration(&mut self, lease_ms: u64) {
        let duration = Duration::from_millis(lease_ms);
        if duration < self.duration {
            self.next_check = self.next_check.map(|_| Instant::now());
        }
        self.duration = duration;
    }

    pub(super) fn receive(&mut self, leased: pb::LeasedEntries, start: &Arc<pb::ConsumeStart>, now: Instant) {
        self.set_duration(leased.lease_ms);
        for pb::LeasedEntry { entry: received, token, delivery_count } in leased.entries {
            let (entry, state) = (entry(received.unwrap_or_default()), Arc::<State>::default());
            self.last_key += 1;
            let (key, id, bytes) = (self.last_key, entry.id, bytes(&entry));
            let lease = Lease { id, token, bytes, received: now, renewed: now, extending: None, state: state.clone() };
            self.held.insert(key, lease);
            self.held_bytes += bytes;
            let delivery =
                Delivery { entry, delivery_count, token, key, earlier_calls: 0, state, start: start.clone() };
            self.waiting.push_back(Waiting { delivery, half: None });
        }
        self.next_check.get_or_insert(now + self.check_interval());
    }

    /// The deliveries for the next call of the handler: a half, or up to `most` new ones. Releases those whose lease may have ended, as
    /// another consumer may have them, so the result can be empty.
    pub(super) fn next_call(&mut self, most: usize, now: Instant) -> Vec<Delivery> {
        let half = self.waiting.front().and_then(|first| first.half);
        let mut deliveries = Vec::with_capacity(most.min(self.waiting.len()));
        while deliveries.len() < most
            && let Some(Waiting { delivery, .. }) = self.waiting.pop_front_if(|next| next.half == half)
        {
            let is_valid = |lease: &Lease| !lease.state.is_lost() && now.duration_since(lease.renewed) <= self.duration;
            if self.held.get(&delivery.key).is_some_and(is_valid) {
                deliveries.push(delivery);
            } else {
                self.finish(delivery.key, SettleAction::Release);
            }
        }
        deliveries
    }

    /// Lets the two halves of a failed call wait in front of all other deliveries.
    pub(super) fn split(&mut self, mut deliveries: Vec<Delivery>) {
        let second = deliveries.split_off(deliveries.len().div_ceil(2));
        for deliveries in [second, deliveries] {
            let half = deliveries.first().map(|first| first.key);
            deliveries.into_iter().rev().for_each(|delivery| self.waiting.push_front(Waiting { delivery, half }));
        }
    }

    /// Whether a half of a failed call waits.
    pub(super) fn has_half(&self) -> bool {
        self.waiting.front().is_some_and(|first| first.half.is_some())
    }

    /// When the delivery that waits longest has arrived.
    pub(super) fn waits_since(&self) -> Option<Instant> {
        Some(self.held.get(&self.waiting.front()?.delivery.key)?.received)
    }

    /// Releases the deliveries whose handlers were cancelled, and those that wait.
    pub(super) fn release_all(&mut self) {
        self.waiting.clear();
        while let Some(key) = self.held.keys().next().copied() {
            self.finish(key, SettleAction::Release);
        }
    }

    /// Number of deliveries that wait for a handler.
    pub(super) fn waiting(&self) -> usize {
        self.waiting.len()
    }

    /// Number of deliveries that wait or run, and count against the window of the current call.
    pub(super) fn in_window(&self) -> usize {
        self.held.len() - self.held.range(..=self.last_earlier_key).count()
    }

    /// The size of the fields of those deliveries.
    pub(super) fn bytes_in_window(&self) -> u64 {
        self.held_bytes
    }

    /// Whether a node may not know yet that deliveries which waited were released.
    pub(super) fn is_returning(&self) -> bool {
        !self.returning.is_empty()
    }

    /// Releases the newest deliveries that wait, until the rest fits into a window of `size`.
    pub(super) fn release_beyond(&mut self, size: u32) {
        let excess = self.in_window().saturating_sub(size as usize);
        self.release_waiting(self.waiting.len().saturating_sub(excess));
    }

    /// Releases the deliveries that wait, except for the `kept` oldest ones.
    pub(super) fn release_waiting(&mut self, kept: usize) {
        for Waiting { delivery, .. } in self.waiting.split_off(kept.min(self.waiting.len())) {
            self.release(delivery.key);
        }
    }

    /// Releases a delivery that later ones should not overtake. See [`Leases::is_returning`].
    pub(super) fn release(&mut self, key: Key) {
        self.returning.insert(key);
        self.finish(key, SettleAction::Release);
    }

    /// Records the result of a delivery. It is sent even if the lease is lost, because it frees the window of the call.
    pub(super) fn finish(&mut self, key: Key, action: SettleAction) {
        if let Some(lease) = self.held.remove(&key) {
            if self.last_earlier_key < key {
                self.held_bytes -= lease.bytes;
            }
            self.unsent.push_back(Settlement { key, lease, action, is_repeated: false });
        }
    }

    /// When [`Leases::extend_due`] has work.
    pub(super) fn next_check(&self) -> Option<Instant> {
        self.next_check
    }

    pub(super) fn extend_due(&mut self, now: Instant) {
        if self.next_check.is_none_or(|check| now < check) {
            return;
        }
        for (&key, lease) in &mut self.held {
            let is_due = self.duration / EXTENSIONS_PER_LEASE <= now.duration_since(lease.renewed);
            if is_due && lease.extending.is_none() && !lease.state.is_lost() {
                lease.extending = Some(now);
                let (lease, action) = (lease.clone(), SettleAction::Extend);
                self.unsent.push_back(Settlement { key, lease, action, is_repeated: false });
            }
        }
        self.next_check = (!self.held.is_empty()).then(|| now + self.check_interval());
    }

    /// Each check examines all deliveries, and their extensions share a message.
    fn check_interval(&self) -> Duration {
        (self.duration / (3 * EXTENSIONS_PER_LEASE)).max(Duration::from_millis(1))
    }

    /// The next message for the current call, if there are settlements and the node keeps up.
    pub(super) fn next_message(&mut self) -> Option<pb::Settlements> {
        if self.unsent.is_empty() || MESSAGES_MAX <= self.sent.len() {
            return None;
        }
        let message: VecDeque<_> = self.unsent.drain(..self.unsent.len().min(MESSAGE_SETTLEMENTS_MAX)).collect();
        let encode = |Settlement { lease, action, .. }: &Settlement| action.clone().settlement(lease.id, lease.token);
        let settlements = message.iter().map(encode).collect();
        self.sent.push_back(message);
        Some(pb::Settlements { settlements })
    }

    /// Takes the confirmation of the oldest sent settlement. Returns the event if a delivery has ended with it.
    pub(super) fn confirm(
        &mut self,
        result: &pb::SettlementResult,
        now: Instant,
    ) -> Result<Option<ConsumerEvent>, UnexpectedConfirmation> {
        let message = self.sent.front_mut().ok_or(UnexpectedConfirmation)?;
        let oldest = message.pop_front_if(|sent| (sent.lease.id, sent.lease.token) == (id(result.id), result.token));
        let Settlement { key, lease, action, is_repeated } = oldest.ok_or(UnexpectedConfirmation)?;
        self.sent.pop_front_if(|message| message.is_empty());
        if action == SettleAction::Release {
            self.returning.remove(&key);
        }
        let id = lease.id;
        let may_be_acknowledged = lease.state.may_be_acknowledged.load(Ordering::SeqCst);
        Ok(match (action, result.accepted) {
            // The loss was reported before.
            _ if lease.state.is_lost() => None,
            (SettleAction::Extend, true) => {
                if let Some(held) = self.held.get_mut(&key) {
                    held.renewed = held.extending.take().unwrap_or(held.renewed);
                }
                None
            }
            // The result follows, and tells how the delivery has ended.
            (SettleAction::Extend, false) if may_be_acknowledged || !self.held.contains_key(&key) => {
                self.held.entry(key).and_modify(|held| held.extending = None);
                None
            }
            (_, false) if lease.state.is_acknowledged.load(Ordering::SeqCst) => Some(ConsumerEvent::Settled {
                id,
                action: SettleAction::Ack,
                elapsed: now.duration_since(lease.received),
            }),
            (_, false) if may_be_acknowledged => Some(ConsumerEvent::OutcomeUnknown { id, action: SettleAction::Ack }),
            (SettleAction::Release, _) if lease.state.is_gone.load(Ordering::SeqCst) => {
                lease.state.lose();
                Some(ConsumerEvent::LeaseLost { id })
            }
            (action, true) => Some(ConsumerEvent::Settled { id, action, elapsed: now.duration_since(lease.received) }),
            (action, false) if is_repeated && action != SettleAction::Extend => {
                Some(ConsumerEvent::OutcomeUnknown { id, action })
            }
            (_, false) => {
                lease.state.lose();
                Some(ConsumerEvent::LeaseLost { id })
            }
        })
    }

    /// Tells the handlers of entries that were cancelled. Returns the events of the deliveries that have ended with that.
    pub(super) fn cancel(&mut self, cancelled: pb::CancelledEntries) -> Vec<ConsumerEvent> {
        let ids: BTreeSet<_> = cancelled.ids.into_iter().map(|it| id(Some(it))).collect();
        let mut events = Vec::new();
        // The batch with the result may have removed the entry, and its reply tells.
        let is_cancelled =
            |lease: &&Lease| ids.contains(&lease.id) && !lease.state.may_be_acknowledged.load(Ordering::SeqCst);
        for lease in self.held.values().filter(is_cancelled) {
            if !lease.state.is_lost() {
                events.push(ConsumerEvent::LeaseLost { id: lease.id });
            }
            lease.state.is_cancelled.store(true, Ordering::SeqCst);
            lease.state.lose();
        }
        events
    }

    /// The call has failed, so the next one sends its settlements again.
    pub(super) fn call_failed(&mut self) {
        for settlement in self.sent.drain(..).flatten().rev() {
            self.unsent.push_front(Settlement { is_repeated: true, ..settlement });
        }
        // The window of the next call does not count these entries, so they would accumulate with each failure.
        self.release_waiting(0);
        (self.last_earlier_key, self.held_bytes) = (self.last_key, 0);
    }

    /// No call will extend the leases any more.
    pub(super) fn abandon(&mut self) {
        self.held.values().for_each(|lease| lease.state.lose());
    }

    pub(super) fn awaits_confirmation(&self) -> bool {
        !self.sent.is_empty()
    }

    /// Number of results that are not confirmed.
    pub(super) fn unconfirmed_results(&self) -> usize {
        let settlements = self.sent.iter().flatten().chain(&self.unsent);
        settlements.filter(|settlement| settlement.action != SettleAction::Extend).count()
    }

    /// Whether all deliveries have a confirmed result.
    pub(super) fn is_empty(&self) -> bool {
        self.held.is_empty() && self.unsent.is_empty() && self.sent.is_empty()
    }
}

/// At least what an entry takes of the limit for the bytes of a call.
fn bytes(entry: &Entry) -> u64 {
    entry.fields.iter().map(|(name, value)| (name.len() + value.len() + FIELD_OVERHEAD_BYTES) as u64).sum()
}
