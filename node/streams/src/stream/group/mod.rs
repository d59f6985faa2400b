//! Consumer groups: the states of an entry, and the moves between them.
//!
//! ```text
//!              unread/                          pending/
//!
//!   new ─────────────────────────── read ──▶ in flight ──── acknowledgement ────▶ finished
//!    │                                        ▲     │                               ▲
//!    │ look-ahead                             │     │ failure, or end of the lease  │
//!    ├──────────▶ waiting ───────── read ─────┤     ├──────────▶ dead ── timer ─────┘
//!    │               ▲                        │     ▼
//!    │ no room       │ refill               ready ◀── timer ── in backoff
//!    └──────────▶ deferred
//! ```
//!
//! A group without a policy uses only the first line. A filter finishes an entry without a delivery. A waiting or ready entry is *held*
//! while another one has its ordering key. A rewind, or a move of the position, makes entries new again.
//!
//! | part | job |
//! |---|---|
//! | [`unread`] | waiting and deferred entries, and rewinds |
//! | [`pending`] | deliveries, leases, retries and suspects |
//! | [`flow`] | which waiting or ready entry is next, and when: turns, limits and the circuit breaker |
//! | [`policy`] | the options, and their changes |
//! | [`queue`] | one index of the waiting and the pending entries, by their stages and keys |
//!
//! `commands::read_group` makes the moves of a read.
//!
//! The group has one list of its pending entries; each consumer has the set of its own ids, so that its history and
//! count are available at once. Only the list is stored: everything derived from it is rebuilt after a restart.

mod consumer;
pub(crate) mod flow;
pub(crate) mod import;
pub(crate) mod pending;
pub(crate) mod policy;
pub(crate) mod queue;
mod rows;
#[cfg(test)]
mod tests;
pub(crate) mod unread;
mod usage;

use std::ops::Bound::{Excluded, Unbounded};

use minicbor::{Decode, Encode};

use self::pending::{Pending, PendingList};
use self::policy::Policy;
use self::queue::{Note, Queue, Stage};
use self::unread::deferred_ids::{DeferredIds, DeferredIdsHead};
use self::unread::rewind_state::{Rewinds, RewoundLag};
use crate::encoding::codec;
use crate::encoding::row::row_kind;
use crate::types::cow_map::{CowMap, CowSet};
use crate::types::entry_id::EntryId;
use crate::types::id_ranges::IdRanges;
use crate::types::names::{ConsumerName, GroupName};

pub(crate) use consumer::{Consumer, ConsumerKey, ConsumerRow};

row_kind! {
    5 "Group" GroupKey { stream: u64, name: GroupName } => GroupHead,
    [
        "incarnation", "last_id", "entries_read", "next_consumer", "next_put", "paused", "read_ranges", "deferred_by", "trimmed_unread",
        "rewinds", "deferred_ids", "deferred_ids.is_complete", "deferred_ids.counters", "deferred_ids.listed_up_to",
        "rewound_lag",
    ]
}

#[derive(Debug, Clone)]
pub(crate) struct Group {
    head: GroupHead,
    /// The consumers' numbers by name.
    numbers: CowMap<ConsumerName, u64>,
    /// By number.
    consumers: CowMap<u64, Consumer>,
    /// The length of all their names.
    consumer_name_bytes: u64,
    pending: PendingList,
    /// Exists once the group has had a policy.
    queue: Option<Box<Queue>>,
    /// Exists once the group has deferred an entry from the rules of 0.6.0 on.
    deferred_ids: Option<Box<DeferredIds>>,
    /// The ranges in which the current command has ended references. `None` unless the stream [tracks](super::finished) those.
    pub(super) newly_finished: Option<Vec<(EntryId, EntryId)>>,
    dirty_head: bool,
    /// Rows of the group were passed on for writing.
    stored: bool,
    /// Consumers that changed since the last freeze, including deleted ones.
    dirty_consumers: CowSet<u64>,
    /// The length of the names of those consumers.
    dirty_name_bytes: u64,
    /// What the group adds to the dirty bytes of its stream.
    pub(super) counted_bytes: u64,
}

#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct GroupHead {
    /// A number that is never reused, and part of the keys of its rows.
    #[n(0)]
    incarnation: u64,
    /// The id of the last entry delivered as new.
    #[n(1)]
    last_id: EntryId,
    /// Number of entries read; `None` if unknown.
    #[n(2)]
    entries_read: Option<u64>,
    /// The number of the next consumer.
    #[n(3)]
    next_consumer: u64,
    /// The number of the next change of a pending entry.
    #[n(4)]
    next_put: u64,
    /// The group gives no consumer another entry.
    #[n(5)]
    #[cbor(with = "codec::flag", has_nil)]
    paused: bool,
    /// See `unread::read_ranges`.
    #[n(6)]
    read_ranges: Option<IdRanges>,
    /// See [`Group::has_earlier_partitions`].
    #[n(7)]
    deferred_by: Option<Box<Policy>>,
    /// See [`Group::trimmed_unread`].
    #[n(8)]
    trimmed_unread: Option<(u64, u64)>,
    /// See `unread::rewind`.
    #[n(9)]
    rewinds: Option<Rewinds>,
    /// Only set in the row.
    #[n(10)]
    deferred_ids: Option<Box<DeferredIdsHead>>,
    #[n(11)]
    rewound_lag: Option<Box<RewoundLag>>,
}

impl GroupHead {
    /// The head of a group that issues no delivery token below `first`.
    pub(crate) fn with_tokens_from(self, first: u64) -> GroupHead {
        GroupHead { next_put: self.next_put.max(first), ..self }
    }
}

impl Group {
    pub(crate) fn new(incarnation: u64, last_id: EntryId, entries_read: Option<u64>) -> Group {
        Group {
            head: GroupHead {
                incarnation,
                last_id,
                entries_read,
                next_consumer: 0,
                next_put: 0,
                paused: false,
                read_ranges: None,
                deferred_by: None,
                trimmed_unread: None,
                rewinds: None,
                deferred_ids: None,
                rewound_lag: None,
            },
            numbers: CowMap::default(),
            consumers: CowMap::default(),
            consumer_name_bytes: 0,
            pending: PendingList::default(),
            queue: None,
            deferred_ids: None,
            newly_finished: None,
            dirty_head: true,
            stored: false,
            dirty_consumers: CowSet::default(),
            dirty_name_bytes: 0,
            counted_bytes: 0,
        }
    }

    /// Makes a new group count its delivery tokens from `first`.
    pub(crate) fn with_tokens_from(self, first: u64) -> Group {
        Group { head: self.head.with_tokens_from(first), ..self }
    }

    /// A new group with the same position, consumers and pending entries, but without a policy. Its position is before the
    /// entries that the rules of 0.4.0 have deferred, so that it loses none. The entries that this group [replays](Group::replays) are unread
    /// in the copy.
    pub(crate) fn copy(&self, incarnation: u64, first_token: u64) -> Group {
        let position = if self.unread().is_some() { self.last_id() } else { self.unread_after() };
        let entries_read = if position == self.last_id() { self.entries_read() } else { None };
        let mut copy = Group::new(incarnation, position, entries_read).with_tokens_from(first_token);
        copy.head.read_ranges = self.head.read_ranges.clone();
        copy.head.rewinds = self.head.rewinds.clone();
        copy.head.rewound_lag = self.head.rewound_lag.clone();
        copy.copy_unread_of(self);
        for consumer in self.consumers.values() {
            let (number, _) = copy.create_consumer(consumer.name(), consumer.seen_ms());
            if let Some(active_ms) = consumer.active_ms() {
                copy.active(number, active_ms);
            }
        }
        for pending in self.pending.in_order().filter(|pending| !self.replays(pending.id)) {
            match self.owner_name(pending).and_then(|name| copy.number(name)) {
                Some(owner) => copy.give(pending.id, owner, pending.delivered_ms, pending.delivery_count),
                None => copy.release(pending.id, pending.delivery_count),
            }
        }
        copy
    }

    /// A number that is never reused, and part of the keys of its rows.
    pub(crate) fn incarnation(&self) -> u64 {
        self.head.incarnation
    }

    /// The id of the last entry delivered as new.
    pub(crate) fn last_id(&self) -> EntryId {
        self.head.last_id
    }

    /// Number of entries read; `None` if unknown.
    pub(crate) fn entries_read(&self) -> Option<u64> {
        self.head.entries_read
    }

    pub(crate) fn set_position(&mut self, last_id: EntryId, entries_read: Option<u64>) {
        self.head.last_id = last_id;
        self.head.entries_read = entries_read;
        self.dirty_head = true;
        if self.head.read_ranges.is_some() {
            self.skip_read_range();
        }
        if let Some(lag) = self.head.rewound_lag.take_if(|lag| lag.position <= self.head.last_id) {
            self.head.entries_read = if lag.position == self.head.last_id { lag.entries_read } else { None };
        }
    }

    /// Notes that the group may no longer refer to the entries from `first` to `last`. The command must touch the stream afterwards.
    #[inline]
    pub(crate) fn note_finished(&mut self, first: EntryId, last: EntryId) {
        if let Some(ranges) = &mut self.newly_finished {
            ranges.push((first, last));
        }
    }

    /// How many entries were trimmed before a consumer received them, and the Unix time of the last one in milliseconds.
    pub(crate) fn trimmed_unread(&self) -> Option<(u64, u64)> {
        self.head.trimmed_unread
    }

    pub(super) fn count_trimmed_unread(&mut self, entries: u64, unix_ms: u64) {
        if 0 < entries && !crate::mutant!(TrimmedUnreadNotCounted) {
            let before = self.head.trimmed_unread.map_or(0, |(count, _)| count);
            self.head.trimmed_unread = Some((before.saturating_add(entries), unix_ms));
            self.dirty_head = true;
        }
    }

    /// Marks the head row for the next freeze.
    pub(super) fn mark_head(&mut self) {
        self.dirty_head = true;
    }

    pub(crate) fn pending(&self) -> &PendingList {
        &self.pending
    }

    /// Names and numbers, in byte order of the names.
    pub(crate) fn consumers(&self) -> impl Iterator<Item = (&ConsumerName, u64)> {
        self.numbers.iter().map(|(name, number)| (name, *number))
    }

    pub(crate) fn consumer_count(&self) -> usize {
        self.numbers.len()
    }

    /// The consumers with names after `after`, in byte order.
    pub(crate) fn consumers_after(&self, after: Option<&ConsumerName>) -> impl Iterator<Item = (&ConsumerName, u64)> {
        let from = after.map_or(Unbounded, Excluded);
        self.numbers.range((from, Unbounded)).map(|(name, number)| (name, *number))
    }

    pub(crate) fn consumer(&self, number: u64) -> Option<&Consumer> {
        self.consumers.get(&number)
    }

    /// The name of the consumer that the entry was delivered to; `None` if it was released.
    pub(crate) fn owner_name(&self, pending: &Pending) -> Option<&ConsumerName> {
        self.consumer(pending.consumer?).map(Consumer::name)
    }

    pub(crate) fn number(&self, name: &ConsumerName) -> Option<u64> {
        self.numbers.get(name).copied()
    }

    /// Must be called before a consumer is changed, created or deleted.
    fn change_consumer(&mut self, number: u64) {
        if self.dirty_consumers.insert(number) {
            self.dirty_name_bytes += self.consumers.get(&number).map_or(0, |it| it.name().as_bytes().len() as u64);
        }
    }

    /// Creates the consumer if it does not exist. Returns its number, and whether it was created.
    pub(crate) fn create_consumer(&mut self, name: &ConsumerName, now_ms: u64) -> (u64, bool) {
        if let Some(number) = self.number(name) {
            return (number, false);
        }
        let number = self.head.next_consumer;
        self.head.next_consumer = number.saturating_add(1);
        self.dirty_head = true;
        self.dirty_name_bytes += name.as_bytes().len() as u64;
        self.change_consumer(number);
        self.numbers.insert(name.clone(), number);
        self.consumer_name_bytes += name.as_bytes().len() as u64;
        let row = ConsumerRow { name: name.clone(), seen_ms: now_ms, active_ms: None, lost_before: None };
        self.consumers.insert(number, Consumer::new(row));
        debug_assert_eq!(self.numbers.len(), self.consumers.len(), "each consumer has exactly one name");
        (number, true)
    }

    /// Records that the consumer tries to read or claim; creates it if it does not exist. Returns its number.
    pub(crate) fn seen(&mut self, name: &ConsumerName, now_ms: u64) -> u64 {
        let (number, _) = self.create_consumer(name, now_ms);
        self.change_consumer(number);
        if let Some(consumer) = self.consumers.get_mut(&number) {
            consumer.row.seen_ms = now_ms;
        }
        number
    }

    /// Records that an entry was delivered to the consumer or claimed by it.
    pub(crate) fn active(&mut self, number: u64, now_ms: u64) {
        self.change_consumer(number);
        if let Some(consumer) = self.consumers.get_mut(&number) {
            consumer.row.active_ms = Some(now_ms);
        }
    }

    /// Deletes the consumer and its pending entries, and returns their number. `None` if it does not exist.
    pub(crate) fn delete_consumer(&mut self, name: &ConsumerName) -> Option<u64> {
        let number = self.number(name)?;
        self.change_consumer(number);
        self.numbers.remove(name);
        self.consumer_name_bytes -= name.as_bytes().len() as u64;
        let consumer = self.consumers.remove(&number)?;
        for id in consumer.pending.iter() {
            self.note_finished(*id, *id);
            let removed = self.pending.remove(*id);
            debug_assert!(
                removed.is_some_and(|pending| pending.consumer == Some(number)) || crate::mutant!(ClaimKeepsOwner),
                "a consumer lists {id}, which is not pending for it"
            );
        }
        Some(consumer.pending.len() as u64)
    }

    /// Makes an entry pending for a consumer, or changes a pending entry. Among the entries with the same delivery time
    /// it is the last.
    pub(crate) fn give(&mut self, id: EntryId, consumer: u64, delivered_ms: u64, delivery_count: u64) {
        self.put(Pending {
            id,
            consumer: Some(consumer),
            delivered_ms,
            delivery_count,
            put_number: self.head.next_put,
        });
        if let Some(queue) = self.queue_mut()
            && let Some(note) = queue.note(id).filter(|note| note.stage != Stage::Delivered || note.began_ms.is_some())
        {
            queue.set_note(id, Some(Note { stage: Stage::Delivered, began_ms: None, ..note.clone() }));
        }
    }

    /// The token of the next delivery. It is the number of the change that makes the entry pending.
    pub(crate) fn next_token(&self) -> u64 {
        self.head.next_put
    }

    /// Makes an entry pending without a consumer. Among the released entries it is the last.
    fn release(&mut self, id: EntryId, delivery_count: u64) {
        self.put(Pending { id, consumer: None, delivered_ms: 0, delivery_count, put_number: self.head.next_put });
    }

    fn put(&mut self, pending: Pending) {
        debug_assert!(
            pending.consumer.is_none_or(|number| self.consumers.contains_key(&number)),
            "{} is pending for a consumer that does not exist",
            pending.id
        );
        self.head.next_put = pending.put_number.saturating_add(1);
        self.dirty_head = true;
        let old = self.pending.put(pending);
        if let Some(old) = old {
            if old.consumer == pending.consumer {
                return;
            }
            if !crate::mutant!(ClaimKeepsOwner) {
                self.disown(&old);
            }
        }
        self.own(&pending);
    }

    /// Finishes a pending entry; false if it does not exist.
    pub(crate) fn remove_pending(&mut self, id: EntryId) -> bool {
        let existed = self.unlist_pending(id);
        if existed && let Some(queue) = &mut self.queue {
            queue.remove(id);
        }
        existed
    }

    /// The same without its note.
    #[inline]
    fn unlist_pending(&mut self, id: EntryId) -> bool {
        let Some(old) = self.pending.remove(id) else { return false };
        self.disown(&old);
        self.note_finished(id, id);
        true
    }

    fn owner(&mut self, pending: &Pending) -> Option<&mut Consumer> {
        self.consumers.get_mut(&pending.consumer?)
    }

    fn own(&mut self, pending: &Pending) {
        if let Some(owner) = self.owner(pending) {
            let is_new = owner.pending.insert(pending.id);
            debug_assert!(is_new || crate::mutant!(ClaimKeepsOwner), "a consumer lists {} already", pending.id);
        }
    }

    fn disown(&mut self, pending: &Pending) {
        if let Some(owner) = self.owner(pending) {
            let was_listed = owner.pending.remove(&pending.id);
            debug_assert!(was_listed, "a consumer does not list its pending entry {}", pending.id);
        }
    }
}
