//! Tracks the changes of objects for checkpoints, rollback and timers.

use super::object::Object;
use crate::encoding::freeze::{Frozen, Piece};
use crate::types::names::Key;

/// What a changed object adds to the dirty bytes, besides its name and the rows of its parts: its head, and the memory that
/// a freeze needs for it.
const OBJECT_DIRTY_BYTES: u64 = 280;

/// Objects per [`Piece`] of a freeze.
const PIECE_OBJECTS: usize = 128;

#[derive(Debug, Default)]
pub(super) struct Changes {
    /// The number of the next freeze.
    pub(super) freeze: u64,
    /// Incarnations of objects that may have changed since the last freeze, including deleted ones.
    pub(super) dirty: Vec<u64>,
    /// Objects whose changes the current freeze has not taken yet.
    pub(super) awaiting: Vec<u64>,
    /// The changes that the current freeze has taken.
    pub(super) taken: Frozen,
    /// The number of objects that freezes have taken.
    taken_count: usize,
    /// Dirty bytes since the last freeze, besides the size of the commands.
    pub(super) dirty_bytes: u64,
    /// The dirty bytes that the objects had which were deleted since the last freeze. They take memory until the next one.
    pub(super) deleted_bytes: u64,
    /// Undoes the changes of an atomic batch.
    pub(super) journal: Option<Journal>,
    /// Objects whose timers must be updated at the end of the current log entry.
    pub(super) unscheduled: Vec<u64>,
}

#[derive(Debug)]
pub(super) struct Journal {
    pub(super) incarnations: u64,
    /// In the order of the changes.
    pub(super) undo: Vec<Undo>,
}

#[derive(Debug)]
pub(super) enum Undo {
    /// The object with this incarnation was created.
    Created(u64),
    /// The last deletion took place.
    Deleted,
    /// The object had this key before.
    Renamed { incarnation: u64, from: Key },
    /// The object may have changed. It had these properties before.
    Opened { incarnation: u64, last_change_index: u64, expires_at_ms: Option<u64> },
}

impl Changes {
    /// Must be called before an object changes.
    pub(super) fn open(&mut self, object: &mut Object) {
        // The current freeze must get the object before this change, and before a journal records it.
        self.take(object);
        let incarnation = object.info.incarnation;
        if self.journal.is_some() && object.stream.begin() {
            let last_change_index = object.info.last_change_index;
            let expires_at_ms = object.info.expires_at_ms;
            self.record(Undo::Opened { incarnation, last_change_index, expires_at_ms });
        }
        if object.dirty_for.is_none() {
            object.dirty_for = Some(self.freeze);
            self.dirty.push(incarnation);
        }
    }

    /// Must be called after the command at log index `index` has changed an object.
    pub(super) fn touch(&mut self, object: &mut Object, index: u64) {
        object.info.last_change_index = index;
        // The head contains the index.
        object.stream.mark_head();
        self.count(object);
        let incarnation = object.info.incarnation;
        if (object.timer_ms.is_some() || object.may_have_deadline()) && self.unscheduled.last() != Some(&incarnation) {
            self.unscheduled.push(incarnation);
        }
    }

    /// Updates what an object adds to the dirty bytes.
    pub(super) fn count(&mut self, object: &mut Object) {
        if object.dirty_for == Some(self.freeze) {
            let bytes = OBJECT_DIRTY_BYTES + object.info.key.as_bytes().len() as u64 + object.stream.dirty_bytes();
            self.dirty_bytes = self.dirty_bytes + bytes - std::mem::replace(&mut object.counted_bytes, bytes);
        }
    }

    /// What an object adds to the dirty bytes while it exists, and when it is deleted.
    fn sizes(&self, object: &Object) -> (u64, u64) {
        let counted = if object.dirty_for == Some(self.freeze) { object.counted_bytes } else { 0 };
        (counted, object.info.key.as_bytes().len() as u64 + object.stream.deletion_bytes())
    }

    pub(super) fn count_deletion(&mut self, object: &Object) {
        let (counted, deletion) = self.sizes(object);
        self.dirty_bytes = self.dirty_bytes + deletion - counted;
        self.deleted_bytes += counted;
    }

    /// Undoes [`Changes::count_deletion`].
    pub(super) fn count_return(&mut self, object: &Object) {
        let (counted, deletion) = self.sizes(object);
        self.dirty_bytes = self.dirty_bytes + counted - deletion;
        self.deleted_bytes -= counted;
    }

    pub(super) fn record(&mut self, undo: Undo) {
        if let Some(journal) = &mut self.journal {
            journal.undo.push(undo);
        }
    }

    /// Passes the changes of an object to the current freeze, if that has not taken them yet.
    pub(super) fn take(&mut self, object: &mut Object) {
        if object.dirty_for.is_some_and(|freeze| freeze < self.freeze) {
            if self.taken.pieces.is_empty() || self.taken_count.is_multiple_of(PIECE_OBJECTS) {
                self.taken.pieces.push(Piece::default());
            }
            self.taken_count = self.taken_count.wrapping_add(1);
            if let Some(piece) = self.taken.pieces.last_mut() {
                object.freeze(piece);
            }
        }
    }
}
