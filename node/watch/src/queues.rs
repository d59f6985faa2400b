//! The queues of group readers: one for each group of each stream, ordered by ticket.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use millstream_streams::{GroupName, StreamName};
use tokio::sync::Notify;

use super::demand::{Demand, Offer, Unoffered};

#[derive(Debug, Default)]
pub(super) struct Queues {
    /// Boxed, because most streams have one queue, and a map reserves room for several.
    pub(super) queues: BTreeMap<StreamName, BTreeMap<GroupName, Box<Queue>>>,
    /// By ticket.
    pub(super) waiters: BTreeMap<u64, QueuedWaiter>,
    /// The tickets of the [undecided](QueuedWaiter::undecided) waiters, by the number of their wake.
    pub(super) undecided: BTreeMap<u64, u64>,
    /// The number of the next wake.
    pub(super) wakes: u64,
    /// Notified when a waiter is no longer undecided.
    pub(super) decision: Arc<Notify>,
    /// The number of the next command whose entries are offered.
    pub(super) offered_commands: u64,
    /// How often a waiter was looked up: the tests measure the cost of an operation by it.
    #[cfg(test)]
    pub(super) lookups: u64,
}

/// The tickets that wait for one group of one stream. Each subset holds the tickets that one kind of operation concerns, so
/// that no operation has to walk over the whole queue.
#[derive(Debug, Default)]
pub(super) struct Queue {
    pub(super) all: BTreeSet<u64>,
    /// Not woken since they last read the state.
    pub(super) asleep: BTreeSet<u64>,
    /// Those of `asleep` that claim.
    asleep_claiming: BTreeSet<u64>,
    /// See [`QueuedWaiter::undecided`].
    undecided: BTreeSet<u64>,
    /// Wait until no ticket before them is undecided.
    waiting_for_turn: BTreeSet<u64>,
    /// The group was moved back since the last append, so there may be entries for all waiters.
    has_backlog: bool,
    /// In the order of the log. They keep the queue, because a worker's next read usually follows at once.
    pub(super) unoffered: VecDeque<Unoffered>,
}

#[derive(Debug)]
pub(super) struct QueuedWaiter {
    pub(super) group: GroupName,
    pub(super) streams: Arc<BTreeSet<StreamName>>,
    pub(super) notify: Arc<Notify>,
    /// Wants released pending entries as well as new ones.
    pub(super) claims: bool,
    pub(super) demand: Demand,
    /// It has not seen this offer yet.
    pub(super) offer: Option<Offer>,
    /// It has proposed a read, and has not looked at the state since.
    pub(super) is_reading: bool,
    /// Woken, and has not read the state since.
    pub(super) woken: bool,
    /// Woken, and has neither asked for a delivery nor found that there is nothing to deliver. The waiters behind it wait
    /// until it has done one of the two. The value is the number of the wake.
    pub(super) undecided: Option<u64>,
    /// Notified when no waiter before this one may be undecided any more.
    pub(super) turn: Arc<Notify>,
    /// The first of its streams whose group was deleted.
    pub(super) deleted: Option<StreamName>,
}

impl Queue {
    fn set_asleep(&mut self, ticket: u64, claims: bool) {
        self.asleep.insert(ticket);
        if claims {
            self.asleep_claiming.insert(ticket);
        }
    }

    fn remove(&mut self, ticket: u64) {
        let Self { all, asleep, asleep_claiming, undecided, waiting_for_turn, has_backlog: _, unoffered: _ } = self;
        for tickets in [all, asleep, asleep_claiming, undecided, waiting_for_turn] {
            tickets.remove(&ticket);
        }
    }

    pub(super) fn is_used(&self) -> bool {
        !self.all.is_empty() || !self.unoffered.is_empty()
    }

    /// Whether a ticket has to wait for its turn. If so, [`Queue::decided`] will return it.
    pub(super) fn waits_for_turn(&mut self, ticket: u64) -> bool {
        let waits = self.undecided.first().is_some_and(|first| *first < ticket);
        if waits {
            self.waiting_for_turn.insert(ticket);
        } else {
            self.waiting_for_turn.remove(&ticket);
        }
        waits
    }

    /// The ticket is no longer undecided. Returns those that waited for it and for no other ticket of this queue.
    fn decided(&mut self, ticket: u64) -> Vec<u64> {
        let was_first = self.undecided.first() == Some(&ticket);
        self.undecided.remove(&ticket);
        if !was_first {
            return Vec::new();
        }
        let last = self.undecided.first().copied().unwrap_or(u64::MAX);
        let free: Vec<u64> = self.waiting_for_turn.range(ticket..=last).copied().collect();
        for ticket in &free {
            self.waiting_for_turn.remove(ticket);
        }
        free
    }
}

impl Queues {
    pub(super) fn insert(&mut self, ticket: u64, waiter: QueuedWaiter) {
        for stream in &*waiter.streams {
            let groups = self.queues.entry(stream.clone()).or_default();
            let queue = groups.entry(waiter.group.clone()).or_default();
            queue.all.insert(ticket);
            queue.set_asleep(ticket, waiter.claims);
        }
        self.waiters.insert(ticket, waiter);
    }

    /// Returns whether the waiter was woken and has not read the state since.
    pub(super) fn remove(&mut self, ticket: u64) -> bool {
        let Some(waiter) = self.waiters.remove(&ticket) else { return false };
        for stream in &*waiter.streams {
            let Some(groups) = self.queues.get_mut(stream) else { continue };
            if let Some(queue) = groups.get_mut(&waiter.group) {
                queue.remove(ticket);
                if !queue.is_used() {
                    groups.remove(&waiter.group);
                }
            }
            if groups.is_empty() {
                self.queues.remove(stream);
            }
        }
        waiter.woken
    }

    /// All lookups go through here, so that the tests can count them.
    pub(super) fn waiter(&mut self, ticket: u64) -> Option<&mut QueuedWaiter> {
        #[cfg(test)]
        {
            self.lookups += 1;
        }
        self.waiters.get_mut(&ticket)
    }

    pub(super) fn queue(&mut self, stream: &StreamName, group: &GroupName) -> Option<&mut Queue> {
        self.queues.get_mut(stream)?.get_mut(group).map(Box::as_mut)
    }

    /// Wakes as many waiters of each group as there are new entries, or all if the group was moved back.
    pub(super) fn appended(&mut self, stream: &StreamName, entries: u64) {
        let mut next = Vec::new();
        for queue in self.queues.get_mut(stream).into_iter().flat_map(BTreeMap::values_mut) {
            let count = if std::mem::take(&mut queue.has_backlog) { u64::MAX } else { entries };
            next.extend(first(&queue.asleep, count));
        }
        next.into_iter().for_each(|ticket| self.wake(ticket));
    }

    /// As in Redis, the waiters get the earlier entries only with the next append.
    pub(super) fn moved_back(&mut self, stream: &StreamName, group: &GroupName) {
        if let Some(queue) = self.queue(stream, group) {
            queue.has_backlog = true;
        }
    }

    /// Wakes waiters that claim: no others can get released entries.
    pub(super) fn released(&mut self, stream: &StreamName, group: &GroupName, entries: u64) {
        let next: Vec<u64> =
            self.queue(stream, group).map(|queue| first(&queue.asleep_claiming, entries).collect()).unwrap_or_default();
        next.into_iter().for_each(|ticket| self.wake(ticket));
    }

    /// Wakes waiters of any kind: with a policy, every reader of new entries also gets retries.
    pub(super) fn available(&mut self, stream: &StreamName, group: &GroupName, entries: u64) {
        let next: Vec<u64> =
            self.queue(stream, group).map(|queue| first(&queue.asleep, entries).collect()).unwrap_or_default();
        next.into_iter().for_each(|ticket| self.wake(ticket));
    }

    pub(super) fn wake(&mut self, ticket: u64) {
        let next = self.wakes;
        let Some(waiter) = self.waiter(ticket) else { return };
        waiter.woken = true;
        let number = *waiter.undecided.get_or_insert(next);
        waiter.notify.notify_one();
        let group = waiter.group.clone();
        let streams = waiter.streams.clone();
        self.wakes += 1;
        self.undecided.insert(number, ticket);
        for stream in &*streams {
            let Some(queue) = self.queue(stream, &group) else { continue };
            queue.asleep.remove(&ticket);
            queue.asleep_claiming.remove(&ticket);
            queue.undecided.insert(ticket);
        }
    }

    pub(super) fn wake_all(&mut self) {
        for ticket in self.waiters.keys().copied().collect::<Vec<_>>() {
            self.wake(ticket);
        }
    }

    /// The waiter is about to read the state: later changes have to wake it again. Returns whether it had been woken.
    pub(super) fn begin_check(&mut self, ticket: u64) -> bool {
        let Some(waiter) = self.waiter(ticket).filter(|waiter| waiter.woken) else { return false };
        waiter.woken = false;
        let group = waiter.group.clone();
        let streams = waiter.streams.clone();
        let claims = waiter.claims;
        for stream in &*streams {
            let Some(queue) = self.queue(stream, &group) else { continue };
            queue.set_asleep(ticket, claims);
        }
        true
    }

    /// The waiter is no longer undecided. Notifies those behind it whose turn may have come.
    pub(super) fn decided(&mut self, ticket: u64) {
        let Some(waiter) = self.waiter(ticket) else { return };
        let Some(number) = waiter.undecided.take() else { return };
        let group = waiter.group.clone();
        let streams = waiter.streams.clone();
        self.undecided.remove(&number);
        self.decision.notify_waiters();
        for stream in &*streams {
            let free = self.queue(stream, &group).map(|queue| queue.decided(ticket)).unwrap_or_default();
            for ticket in free {
                if let Some(waiter) = self.waiter(ticket) {
                    waiter.turn.notify_one();
                }
            }
        }
    }

    /// Wakes the waiters of a deleted group, or of all groups of a deleted stream. Readers of a deleted stream continue
    /// waiting: it may be created again. A group that is created again is another group.
    pub(super) fn deleted(&mut self, stream: &StreamName, group: Option<&GroupName>) {
        let queues = self.queues.get(stream).into_iter().flatten();
        let concerned = queues.filter(|(name, _)| group.is_none_or(|group| group == *name));
        let tickets: Vec<u64> = concerned.flat_map(|(_, queue)| queue.all.iter().copied()).collect();
        for ticket in tickets {
            if let Some(waiter) = self.waiter(ticket) {
                waiter.deleted.get_or_insert_with(|| stream.clone());
            }
            self.wake(ticket);
        }
    }

    pub(super) fn all_deleted(&mut self) {
        for stream in self.queues.keys().cloned().collect::<Vec<_>>() {
            self.deleted(&stream, None);
        }
    }
}

fn first(tickets: &BTreeSet<u64>, count: u64) -> impl Iterator<Item = u64> {
    tickets.iter().copied().take(usize::try_from(count).unwrap_or(usize::MAX))
}
