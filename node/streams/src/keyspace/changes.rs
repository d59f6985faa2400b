//! Tracks the changes of objects for checkpoints and timers.

use std::num::NonZeroU64;

use super::object::Object;
use crate::encoding::freeze::{Frozen, Piece};
use crate::quotas::Quotas;
use crate::stream::tick_rates::TickRates;
use crate::types::cow_map::CowSet;

/// What a changed object adds to the dirty bytes, besides its name and the rows of its parts: its head, and the memory that
/// a freeze needs for it.
const OBJECT_DIRTY_BYTES: u64 = 280;

/// What the deletion of a stream frees besides its entries, in memory and in the store.
const OBJECT_FREED_BYTES: u64 = 1 << 10;

#[derive(Debug, Clone, Default)]
pub(super) struct Changes {
    /// The number of freezes that have begun.
    pub(super) freeze: u64,
    /// Incarnations of objects that may have changed since the last freeze, including deleted ones.
    pub(super) dirty: CowSet<u64>,
    /// Objects whose changes the current freeze has not taken yet.
    pub(super) awaiting: CowSet<u64>,
    /// The changes that the current freeze has taken.
    pub(super) taken: Taken,
    /// Dirty bytes since the last freeze, besides the size of the commands.
    pub(super) dirty_bytes: u64,
    /// The dirty bytes that the objects had which were deleted since the last freeze. They take memory until the next one.
    pub(super) deleted_bytes: u64,
    /// The size at the last freeze of the streams that were changed or deleted since.
    pub(super) earlier_bytes: u64,
    /// Grows with each change or deletion of a stream.
    pub(super) count: u64,
    /// The size of the scheduled entries of all streams.
    pub(super) scheduled_bytes: u64,
    /// See [`Keyspace::may_have_capacities`](super::Keyspace::may_have_capacities).
    pub(super) may_have_capacities: bool,
    /// Objects whose timers must be updated at the end of the current log entry.
    pub(super) unscheduled: Vec<u64>,
    /// Objects with a quota that the current log entry may have changed.
    pub(super) opened_with_quota: Vec<u64>,
    /// What the recurring schedules of all streams append.
    pub(super) tick_rates: TickRates,
}

/// The pieces that a freeze has taken. Only the original state writes checkpoints, so a clone has only the number of the earlier ones.
#[derive(Debug, Default)]
pub(super) struct Taken {
    earlier: usize,
    pieces: Vec<Piece>,
}

impl Clone for Taken {
    fn clone(&self) -> Self {
        Taken { earlier: self.earlier + self.pieces.len(), pieces: Vec::new() }
    }
}

impl Taken {
    pub(super) fn push(&mut self, piece: Piece) {
        self.pieces.push(piece);
    }

    /// Puts the pieces that the original had when it was cloned before those that this clone has taken.
    pub(super) fn inherit(&mut self, mut original: Taken) {
        original.pieces.truncate(self.earlier - original.earlier);
        original.pieces.append(&mut self.pieces);
        *self = original;
    }

    pub(super) fn finish(&mut self) -> Frozen {
        Frozen { pieces: std::mem::take(self).pieces }
    }
}

impl Object {
    /// The size of the entries on this node's disk, scheduled ones too.
    pub(super) fn freeable_bytes(&self) -> u64 {
        self.stream.entries.local_bytes() + u64::from(self.scheduled_bytes)
    }
}

impl Changes {
    /// Must be called before an object changes.
    pub(super) fn open(&mut self, object: &mut Object) {
        // The current freeze must get the object before this change.
        self.take(object);
        if object.dirty_for.is_none() {
            object.dirty_for = Some(self.next_freeze());
            self.dirty.insert(object.info.incarnation);
            self.earlier_bytes += object.freeable_bytes();
        }
        if object.counted_usage.is_some() && self.opened_with_quota.last() != Some(&object.info.incarnation) {
            self.opened_with_quota.push(object.info.incarnation);
        }
    }

    /// Must be called after the command at log index `index` has changed an object.
    pub(super) fn touch(&mut self, object: &mut Object, index: u64, quotas: &mut Quotas) {
        self.count += 1;
        object.info.last_change_index = index;
        // The head contains the index.
        object.stream.mark_head();
        self.count_dirty(object);
        if !quotas.is_empty() {
            object.count_for_quota(quotas);
        }
        self.count_scheduled(object);
        self.may_have_capacities |= object.stream.has_capacity();
        let incarnation = object.info.incarnation;
        if (object.timer_ms.is_some() || object.may_have_deadline()) && self.unscheduled.last() != Some(&incarnation) {
            self.unscheduled.push(incarnation);
        }
    }

    /// Updates what an object adds to the dirty bytes.
    fn count_dirty(&mut self, object: &mut Object) {
        if object.dirty_for == Some(self.next_freeze()) {
            let bytes = OBJECT_DIRTY_BYTES + object.info.key.as_bytes().len() as u64 + object.stream.dirty_bytes();
            self.dirty_bytes = self.dirty_bytes + bytes - std::mem::replace(&mut object.counted_bytes, bytes);
        }
    }

    pub(super) fn count_scheduled(&mut self, object: &mut Object) {
        if let Some(schedule) = &mut object.stream.schedule {
            schedule.count_rates(&mut self.tick_rates);
            let before = std::mem::replace(&mut object.scheduled_bytes, schedule.bytes() as u32);
            self.scheduled_bytes = self.scheduled_bytes + u64::from(object.scheduled_bytes) - u64::from(before);
        }
    }

    pub(super) fn count_deletion(&mut self, object: &Object) {
        let counted = if object.dirty_for == Some(self.next_freeze()) { object.counted_bytes } else { 0 };
        let deletion = object.info.key.as_bytes().len() as u64 + object.stream.deletion_bytes();
        self.dirty_bytes = self.dirty_bytes + deletion - counted;
        self.count += 1;
        self.deleted_bytes += counted;
        self.earlier_bytes += OBJECT_FREED_BYTES;
        if object.dirty_for != Some(self.next_freeze()) {
            self.earlier_bytes += object.freeable_bytes();
        }
        self.scheduled_bytes -= u64::from(object.scheduled_bytes);
        if let Some(schedule) = &object.stream.schedule {
            schedule.uncount_rates(&mut self.tick_rates);
        }
    }

    /// The number of the next freeze. It is not 0, which saves a word in each object.
    fn next_freeze(&self) -> NonZeroU64 {
        NonZeroU64::MIN.saturating_add(self.freeze)
    }

    /// Returns true if the current freeze has not taken the changes of an object yet.
    pub(super) fn awaits(&self, object: &Object) -> bool {
        object.dirty_for.is_some_and(|freeze| freeze < self.next_freeze())
    }

    /// Passes the changes of an object to the current freeze, if that awaits them.
    pub(super) fn take(&mut self, object: &mut Object) {
        if self.awaits(object) {
            let mut piece = Piece::default();
            object.freeze(&mut piece);
            self.taken.push(piece);
        }
    }
}
