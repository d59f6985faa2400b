//! Consumer groups: the states of an entry, and the moves between them.
//!
//! ```text
//!              unread                           pending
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
//! | part | state |
//! |---|---|
//! | [`Position`] | which entries are new: the last id, the ranges after it that were read, and rewinds |
//! | [`Unread`] | the waiting and the deferred entries |
//! | [`PendingList`] | the deliveries, by id and by time |
//! | [`Consumers`] | the consumers, each with the ids of its pending entries |
//! | [`Limits`] | the pause, the [`Policy`], the circuit breaker, the rate limit, and whose turn it is |
//! | [`Queue`] | the [`note`] of each pending entry. It owns the unread entries too, because both share one [`index`] and their keys |
//!
//! No part knows the group, and its fields are private. Callers ask a part directly, as in `group.pending().get(id)`, and can make only
//! those changes that concern no other part. [`Group`] has what involves several parts: here for every group, and in [`moves`] for
//! policies and merges. `commands::read_group` chooses the moves of a read.

mod consumers;
mod head;
pub(crate) mod import;
mod index;
pub(crate) mod limits;
pub(crate) mod moves;
pub(crate) mod note;
pub(crate) mod pending;
pub(crate) mod policy;
pub(crate) mod position;
mod queue;
mod rows;
#[cfg(test)]
mod tests;
pub(crate) mod turns;
pub(crate) mod unread;
mod usage;

use self::consumers::Consumers;
use self::head::GroupHead;
use self::limits::Limits;
use self::note::{Note, Stage};
use self::pending::{Pending, PendingList};
use self::policy::Policy;
use self::position::Position;
use self::queue::Queue;
use self::unread::Unread;
use self::unread::deferred_ids::DeferredIds;
use crate::types::entry_id::EntryId;
use crate::types::names::ConsumerName;

pub(crate) use consumers::{Consumer, ConsumerKey};
pub(crate) use head::GroupKey;

#[derive(Debug, Clone)]
pub(crate) struct Group {
    incarnation: u64,
    position: Position,
    pending: PendingList,
    consumers: Consumers,
    limits: Limits,
    queue: Queue,
    /// The ranges in which the current command has ended references. `None` unless the stream [tracks](super::finished) those.
    pub(super) newly_finished: Option<Vec<(EntryId, EntryId)>>,
    dirty_head: bool,
    /// Rows of the group were passed on for writing.
    stored: bool,
    /// What the group adds to the dirty bytes of its stream.
    pub(super) counted_bytes: u64,
}

impl Group {
    /// The group issues no delivery token below `first_token`.
    pub(crate) fn new(incarnation: u64, last_id: EntryId, entries_read: Option<u64>, first_token: u64) -> Group {
        let head = GroupHead { incarnation, last_id, entries_read, ..GroupHead::default() };
        Group::from_head(head.with_tokens_from(first_token))
    }

    fn from_head(mut head: GroupHead) -> Group {
        let mut queue = Queue::default();
        if head.deferred_by.is_some() || head.deferred_ids.is_some() {
            queue.unread_mut().restore_head(head.incarnation, head.deferred_by.take(), head.deferred_ids.take());
        }
        Group {
            incarnation: head.incarnation,
            pending: PendingList::new(head.next_put),
            consumers: Consumers::new(head.next_consumer),
            limits: Limits::new(head.paused),
            position: Position::from_head(head),
            queue,
            newly_finished: None,
            dirty_head: true,
            stored: false,
            counted_bytes: 0,
        }
    }

    /// A number that is never reused, and part of the keys of its rows.
    pub(crate) fn incarnation(&self) -> u64 {
        self.incarnation
    }

    pub(crate) fn position(&self) -> &Position {
        &self.position
    }

    pub(crate) fn position_mut(&mut self) -> &mut Position {
        &mut self.position
    }

    pub(crate) fn pending(&self) -> &PendingList {
        &self.pending
    }

    pub(crate) fn consumers(&self) -> &Consumers {
        &self.consumers
    }

    pub(crate) fn consumers_mut(&mut self) -> &mut Consumers {
        &mut self.consumers
    }

    pub(crate) fn limits(&self) -> &Limits {
        &self.limits
    }

    pub(crate) fn limits_mut(&mut self) -> &mut Limits {
        &mut self.limits
    }

    pub(crate) fn queue(&self) -> &Queue {
        &self.queue
    }

    pub(crate) fn queue_mut(&mut self) -> &mut Queue {
        &mut self.queue
    }

    pub(crate) fn policy(&self) -> Option<&Policy> {
        self.limits.policy()
    }

    pub(crate) fn unread(&self) -> &Unread {
        self.queue.unread()
    }

    /// `None` if the group has never listed a deferred entry.
    pub(crate) fn deferred_ids_mut(&mut self) -> Option<&mut DeferredIds> {
        self.queue.existing_unread_mut()?.ids_mut()
    }

    /// Creates the lists if they do not exist.
    pub(crate) fn deferred_ids_to_fill(&mut self) -> &mut DeferredIds {
        self.queue.unread_mut().ids_to_fill(self.incarnation)
    }

    /// Marks the head row for the next freeze.
    pub(super) fn mark_head(&mut self) {
        self.dirty_head = true;
    }

    pub(crate) fn set_position(&mut self, last_id: EntryId, entries_read: Option<u64>) {
        self.position.set(last_id, entries_read);
        if self.position.read_ranges().is_some() {
            self.forget_finished_ranges();
        }
    }

    #[cold]
    fn forget_finished_ranges(&mut self) {
        // A scan stores the ranges that it defers only at its end, and other entries wait before them.
        if self.unread().is_empty() {
            self.position.forget_finished_ranges(self.unread_after());
        }
    }

    /// Notes that the group may no longer refer to the entries from `first` to `last`. The command must touch the stream afterwards.
    #[inline]
    pub(crate) fn note_finished(&mut self, first: EntryId, last: EntryId) {
        if let Some(ranges) = &mut self.newly_finished {
            ranges.push((first, last));
        }
    }

    /// Deletes the consumer and its pending entries, and returns their number. `None` if it does not exist.
    pub(crate) fn delete_consumer(&mut self, name: &ConsumerName) -> Option<u64> {
        let number = self.consumers.number(name)?;
        let consumer = self.consumers.remove(number)?;
        for id in consumer.pending().iter() {
            self.note_finished(*id, *id);
            let removed = self.pending.remove(*id);
            debug_assert!(
                removed.is_some_and(|pending| pending.consumer == Some(number)) || crate::mutant!(ClaimKeepsOwner),
                "a consumer lists {id}, which is not pending for it"
            );
        }
        Some(consumer.pending().len() as u64)
    }

    /// Makes an entry pending for a consumer, or changes a pending entry. Among the entries with the same delivery time
    /// it is the last.
    pub(crate) fn give(&mut self, id: EntryId, consumer: u64, delivered_ms: u64, delivery_count: u64) {
        self.put(id, Some(consumer), delivered_ms, delivery_count);
        if let Some(note) = self.queue.note(id).filter(|note| note.stage != Stage::Delivered || note.began_ms.is_some())
        {
            self.queue.set_note(id, Some(Note { stage: Stage::Delivered, began_ms: None, ..note.clone() }));
        }
    }

    /// Makes an entry pending without a consumer. Among the released entries it is the last.
    fn release(&mut self, id: EntryId, delivery_count: u64) {
        self.put(id, None, 0, delivery_count);
    }

    fn put(&mut self, id: EntryId, consumer: Option<u64>, delivered_ms: u64, delivery_count: u64) {
        debug_assert!(
            consumer.is_none_or(|number| self.consumers.get(number).is_some()),
            "{id} is pending for a consumer that does not exist"
        );
        let pending = Pending { id, consumer, delivered_ms, delivery_count, put_number: self.pending.next_token() };
        self.dirty_head = true;
        if let Some(old) = self.pending.put(pending) {
            if old.consumer == consumer {
                return;
            }
            if !crate::mutant!(ClaimKeepsOwner) {
                self.consumers.disown(&old);
            }
        }
        self.consumers.own(&pending);
    }

    /// Finishes a pending entry; false if it does not exist. Unless it is a dead letter, that is a success for the circuit breaker.
    pub(crate) fn remove_pending(&mut self, id: EntryId) -> bool {
        let existed = self.unlist_pending(id);
        if existed
            && self.policy().is_some()
            && self.queue.replace_note(id, None).is_none_or(|note| note.stage != Stage::Dead)
        {
            self.limits.forget_failures();
        }
        existed
    }

    /// The same without its note.
    #[inline]
    fn unlist_pending(&mut self, id: EntryId) -> bool {
        let Some(old) = self.pending.remove(id) else { return false };
        self.consumers.disown(&old);
        self.note_finished(id, id);
        true
    }
}
