//! The deliveries that a consumer has, and the settlements that no node has confirmed yet. This outlives the calls.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use millstream_proto::v1 as pb;
use tokio::time::Instant;

use super::events::ConsumerEvent;
use super::handler::{Delivery, LeaseLoss};
use crate::types::{entry, id};
use crate::{EntryId, SettleAction};

/// A lease is extended after a third of its time. The rest is for a slow commit or a change of the node.
const EXTENSIONS_PER_LEASE: u32 = 3;
/// With the longest reasons, a message stays well below the 4 MiB that a node accepts.
const MESSAGE_SETTLEMENTS_MAX: usize = 1_000;
/// Messages without a confirmation. While a node is slow, further settlements are collected in larger messages.
const MESSAGES_MAX: usize = 32;

/// Identifies a delivery within one run of a consumer.
pub(super) type Key = u64;

#[derive(Default)]
pub(super) struct Leases {
    /// The lease of the group, as last reported by a node.
    duration: Duration,
    last_key: Key,
    /// The deliveries up to this one came from earlier calls.
    last_earlier_key: Key,
    /// The deliveries without a result: those that wait, and those whose handler runs.
    held: BTreeMap<Key, Lease>,
    waiting: VecDeque<(Key, Delivery)>,
    /// The deliveries that were released while they waited, until a node confirms that.
    returning: BTreeSet<Key>,
    next_check: Option<Instant>,
    unsent: VecDeque<Settlement>,
    /// The messages of the current call. A node confirms their settlements in order.
    sent: VecDeque<VecDeque<Settlement>>,
}

#[derive(Clone)]
struct Lease {
    id: EntryId,
    token: u64,
    received: Instant,
    /// When the entry arrived, or its last accepted extension was requested.
    renewed: Instant,
    /// When the extension that has no confirmation yet was requested.
    extending: Option<Instant>,
    loss: Arc<LeaseLoss>,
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
            let (entry, loss) = (entry(received.unwrap_or_default()), Arc::<LeaseLoss>::default());
            self.last_key += 1;
            let lease = Lease { id: entry.id, token, received: now, renewed: now, extending: None, loss: loss.clone() };
            self.held.insert(self.last_key, lease);
            self.waiting
                .push_back((self.last_key, Delivery { entry, delivery_count, token, loss, start: start.clone() }));
        }
        self.next_check.get_or_insert(now + self.check_interval());
    }

    /// The next delivery for a handler. Releases those whose lease may have ended, as another consumer may have them.
    pub(super) fn next_waiting(&mut self, now: Instant) -> Option<(Key, Delivery)> {
        while let Some((key, delivery)) = self.waiting.pop_front() {
            let is_valid = |lease: &Lease| !lease.loss.is_set() && now.duration_since(lease.renewed) <= self.duration;
            if self.held.get(&key).is_some_and(is_valid) {
                return Some((key, delivery));
            }
            self.finish(key, SettleAction::Release);
        }
        None
    }

    /// When the delivery that waits longest has arrived.
    pub(super) fn waits_since(&self) -> Option<Instant> {
        Some(self.held.get(&self.waiting.front()?.0)?.received)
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
        for (key, _) in self.waiting.split_off(kept.min(self.waiting.len())) {
            self.returning.insert(key);
            self.finish(key, SettleAction::Release);
        }
    }

    /// Records the result of a delivery. It is sent even if the lease is lost, because it frees the window of the call.
    pub(super) fn finish(&mut self, key: Key, action: SettleAction) {
        if let Some(lease) = self.held.remove(&key) {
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
            if is_due && lease.extending.is_none() && !lease.loss.is_set() {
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
        let may_be_acknowledged = lease.loss.may_be_acknowledged.load(Ordering::SeqCst);
        Ok(match (action, result.accepted) {
            // The loss was reported before.
            _ if lease.loss.is_set() => None,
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
            (_, false) if lease.loss.is_acknowledged.load(Ordering::SeqCst) => Some(ConsumerEvent::Settled {
                id,
                action: SettleAction::Ack,
                elapsed: now.duration_since(lease.received),
            }),
            (_, false) if may_be_acknowledged => Some(ConsumerEvent::OutcomeUnknown { id, action: SettleAction::Ack }),
            (SettleAction::Release, _) if lease.loss.is_gone.load(Ordering::SeqCst) => {
                lease.loss.set();
                Some(ConsumerEvent::LeaseLost { id })
            }
            (action, true) => Some(ConsumerEvent::Settled { id, action, elapsed: now.duration_since(lease.received) }),
            (action, false) if is_repeated && action != SettleAction::Extend => {
                Some(ConsumerEvent::OutcomeUnknown { id, action })
            }
            (_, false) => {
                lease.loss.set();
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
            |lease: &&Lease| ids.contains(&lease.id) && !lease.loss.may_be_acknowledged.load(Ordering::SeqCst);
        for lease in self.held.values().filter(is_cancelled) {
            if !lease.loss.is_set() {
                events.push(ConsumerEvent::LeaseLost { id: lease.id });
            }
            lease.loss.is_cancelled.store(true, Ordering::SeqCst);
            lease.loss.set();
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
        self.last_earlier_key = self.last_key;
    }

    /// No call will extend the leases any more.
    pub(super) fn abandon(&mut self) {
        self.held.values().for_each(|lease| lease.loss.set());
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
