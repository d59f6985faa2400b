//! The consumers of a group. Each has the ids of its own pending entries, so that its history and its count are available at once. Those
//! sets are not stored, but rebuilt from the pending entries after a restart.

use std::ops::Bound::{Excluded, Unbounded};
use std::sync::atomic::{AtomicU64, Ordering};

use minicbor::{Decode, Encode};

use super::pending::Pending;
use crate::encoding::codec::DecodeError;
use crate::encoding::freeze::Piece;
use crate::encoding::row::{RowKind, row_kind};
use crate::limits::CONSUMER_MEMORY_BYTES;
use crate::types::cow_map::{CowMap, CowSet};
use crate::types::entry_id::EntryId;
use crate::types::names::ConsumerName;

/// The approximate size of the row of a consumer besides its name.
const CONSUMER_BYTES: u64 = 40;

row_kind! {
    6 "Consumer" ConsumerKey { group: u64, consumer: u64 } => ConsumerRow, ["name", "seen_ms", "active_ms", "lost_before"]
}

#[derive(Debug)]
pub(crate) struct Consumer {
    row: ConsumerRow,
    /// The ids of its pending entries.
    pending: CowSet<EntryId>,
    /// When it last tried to read and found nothing, in milliseconds of the state's clock; 0: unknown. Only the leader
    /// records it, without a command: it is not stored, and nothing replicated may depend on it.
    attempted_ms: AtomicU64,
}

#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct ConsumerRow {
    #[n(0)]
    name: ConsumerName,
    /// When it last tried to read or claim, in milliseconds of the state's clock.
    #[n(1)]
    seen_ms: u64,
    /// When an entry was last delivered to it or claimed by it, in milliseconds of the state's clock; `None`: never.
    #[n(2)]
    active_ms: Option<u64>,
    /// The loss of a delivery with a smaller token has been counted for the circuit breaker.
    #[n(3)]
    lost_before: Option<u64>,
}

impl ConsumerRow {
    pub(super) fn name(&self) -> &ConsumerName {
        &self.name
    }
}

impl Clone for Consumer {
    fn clone(&self) -> Self {
        Consumer { row: self.row.clone(), pending: self.pending.clone(), attempted_ms: self.attempted_ms().into() }
    }
}

impl Consumer {
    fn new(row: ConsumerRow) -> Consumer {
        Consumer { row, pending: CowSet::default(), attempted_ms: AtomicU64::new(0) }
    }

    pub(crate) fn attempted_ms(&self) -> u64 {
        self.attempted_ms.load(Ordering::Relaxed)
    }

    /// Records an attempt to read that found nothing.
    pub(crate) fn note_attempt(&self, at_ms: u64) {
        self.attempted_ms.fetch_max(at_ms, Ordering::Relaxed);
    }

    pub(crate) fn name(&self) -> &ConsumerName {
        &self.row.name
    }

    pub(crate) fn seen_ms(&self) -> u64 {
        self.row.seen_ms
    }

    pub(crate) fn active_ms(&self) -> Option<u64> {
        self.row.active_ms
    }

    pub(crate) fn pending(&self) -> &CowSet<EntryId> {
        &self.pending
    }
}

#[derive(Debug, Clone, Default)]
pub(crate) struct Consumers {
    numbers: CowMap<ConsumerName, u64>,
    by_number: CowMap<u64, Consumer>,
    /// A number is never reused.
    next_number: u64,
    /// The length of all names.
    name_bytes: u64,
    dirty_head: bool,
    /// Consumers that changed since the last freeze, including deleted ones.
    dirty: CowSet<u64>,
    /// The length of their names.
    dirty_name_bytes: u64,
}

impl Consumers {
    pub(super) fn new(next_number: u64) -> Consumers {
        Consumers { next_number, ..Consumers::default() }
    }

    pub(super) fn next_number(&self) -> u64 {
        self.next_number
    }

    pub(crate) fn count(&self) -> u64 {
        self.numbers.len() as u64
    }

    /// What they count in the quota of the stream.
    pub(super) fn memory_bytes(&self) -> u64 {
        CONSUMER_MEMORY_BYTES * self.count() + self.name_bytes
    }

    /// The consumers with names after `after`, in byte order. `None`: all.
    pub(crate) fn iter_after(&self, after: Option<&ConsumerName>) -> impl Iterator<Item = &Consumer> {
        let from = after.map_or(Unbounded, Excluded);
        self.numbers.range((from, Unbounded)).filter_map(|(_, number)| self.get(*number))
    }

    pub(crate) fn named(&self, name: &ConsumerName) -> Option<&Consumer> {
        self.get(self.number(name)?)
    }

    pub(crate) fn get(&self, number: u64) -> Option<&Consumer> {
        self.by_number.get(&number)
    }

    /// The name of the consumer that the entry was delivered to; `None` if it was released.
    pub(crate) fn owner_name(&self, pending: &Pending) -> Option<&ConsumerName> {
        self.get(pending.consumer?).map(Consumer::name)
    }

    pub(crate) fn number(&self, name: &ConsumerName) -> Option<u64> {
        self.numbers.get(name).copied()
    }

    /// Must be called before a consumer is changed, created or deleted.
    fn mark(&mut self, number: u64) {
        if self.dirty.insert(number) {
            self.dirty_name_bytes += self.by_number.get(&number).map_or(0, |it| it.name().as_bytes().len() as u64);
        }
    }

    /// Creates the consumer if it does not exist. Returns its number, and whether it was created.
    pub(crate) fn create(&mut self, name: &ConsumerName, now_ms: u64) -> (u64, bool) {
        if let Some(number) = self.number(name) {
            return (number, false);
        }
        let number = self.next_number;
        self.next_number = number.saturating_add(1);
        self.dirty_head = true;
        self.dirty_name_bytes += name.as_bytes().len() as u64;
        self.mark(number);
        self.numbers.insert(name.clone(), number);
        self.name_bytes += name.as_bytes().len() as u64;
        let row = ConsumerRow { name: name.clone(), seen_ms: now_ms, active_ms: None, lost_before: None };
        self.by_number.insert(number, Consumer::new(row));
        debug_assert_eq!(self.numbers.len(), self.by_number.len(), "each consumer has exactly one name");
        (number, true)
    }

    /// Records that the consumer tries to read or claim; creates it if it does not exist. Returns its number.
    pub(crate) fn seen(&mut self, name: &ConsumerName, now_ms: u64) -> u64 {
        let (number, _) = self.create(name, now_ms);
        self.mark(number);
        if let Some(consumer) = self.by_number.get_mut(&number) {
            consumer.row.seen_ms = now_ms;
        }
        number
    }

    /// Records that an entry was delivered to the consumer or claimed by it.
    pub(crate) fn active(&mut self, number: u64, now_ms: u64) {
        self.mark(number);
        if let Some(consumer) = self.by_number.get_mut(&number) {
            consumer.row.active_ms = Some(now_ms);
        }
    }

    /// Adds a consumer of another group, unless its name exists.
    pub(super) fn import(&mut self, row: &ConsumerRow) {
        let (number, _) = self.create(&row.name, row.seen_ms);
        if let Some(active_ms) = row.active_ms {
            self.active(number, active_ms);
        }
    }

    /// The caller removes its pending entries.
    pub(super) fn remove(&mut self, number: u64) -> Option<Consumer> {
        self.mark(number);
        let consumer = self.by_number.remove(&number)?;
        self.numbers.remove(consumer.name());
        self.name_bytes -= consumer.name().as_bytes().len() as u64;
        Some(consumer)
    }

    /// Returns true if the loss of this delivery counts for the circuit breaker. The other deliveries that its consumer has at that
    /// moment do not count, because one crash loses them all.
    pub(super) fn note_loss(&mut self, pending: &Pending, next_token: u64) -> bool {
        let is_new = |it: &Consumer| it.row.lost_before.is_none_or(|token| token <= pending.put_number);
        let Some(number) = pending.consumer.filter(|number| self.get(*number).is_some_and(is_new)) else {
            return false;
        };
        self.mark(number);
        if let Some(consumer) = self.by_number.get_mut(&number) {
            consumer.row.lost_before = Some(next_token);
        }
        true
    }

    fn owner(&mut self, pending: &Pending) -> Option<&mut Consumer> {
        self.by_number.get_mut(&pending.consumer?)
    }

    pub(super) fn own(&mut self, pending: &Pending) {
        if let Some(owner) = self.owner(pending) {
            let is_new = owner.pending.insert(pending.id);
            debug_assert!(is_new || crate::mutant!(ClaimKeepsOwner), "a consumer lists {} already", pending.id);
        }
    }

    pub(super) fn disown(&mut self, pending: &Pending) {
        if let Some(owner) = self.owner(pending) {
            let was_listed = owner.pending.remove(&pending.id);
            debug_assert!(was_listed, "a consumer does not list its pending entry {}", pending.id);
        }
    }

    /// Returns true if the head row of the group must be written again.
    pub(super) fn take_dirty_head(&mut self) -> bool {
        std::mem::take(&mut self.dirty_head)
    }

    /// The approximate size of the rows that the next freeze takes.
    pub(super) fn dirty_bytes(&self) -> u64 {
        CONSUMER_BYTES * self.dirty.len() as u64 + self.dirty_name_bytes
    }

    /// Takes the changes since the last freeze. `group` is the group's incarnation.
    pub(super) fn freeze(&mut self, group: u64, frozen: &mut Piece) {
        self.dirty_name_bytes = 0;
        for &consumer in std::mem::take(&mut self.dirty).iter() {
            frozen.set(ConsumerKey { group, consumer }, self.get(consumer).map(|it| it.row.clone()));
        }
    }

    /// In the order of their numbers.
    pub(super) fn rows(&self) -> impl Iterator<Item = (u64, &ConsumerRow)> {
        self.by_number.iter().map(|(number, consumer)| (*number, &consumer.row))
    }

    pub(crate) fn restore(&mut self, number: u64, row: &[u8]) -> Result<(), DecodeError> {
        let row = ConsumerKey::decode_value(row)?;
        let is_new = self.numbers.insert(row.name.clone(), number).is_none();
        if !is_new || number >= self.next_number {
            return Err(DecodeError::Malformed {
                problem: "the consumer's name or number is a duplicate, or its number was never given".to_owned(),
            });
        }
        self.name_bytes += row.name.as_bytes().len() as u64;
        self.by_number.insert(number, Consumer::new(row));
        Ok(())
    }
}
