//! The entries of a stream that are appended later.
//!
//! Ids only increase, so such an entry cannot get its id before it is due. Until then a *ticket* identifies it. A ticket has the
//! form of an id: the time at which the entry is due, and its number among the scheduled entries of the stream.

use crate::encoding::freeze::Piece;
use crate::encoding::row::row_kind;
use crate::encoding::tracked::{RowValue, TrackedMap};
use crate::limits::{KEPT_ENTRY_BYTES, SCHEDULED_BYTES_MAX};
use crate::types::entry::Fields;
use crate::types::entry_id::EntryId;
use crate::types::refusal::Refusal;

row_kind! {
    16 "Scheduled" ScheduledKey { stream: u64, ticket: EntryId } => Fields, []
}

#[derive(Debug, Clone, Default)]
pub(crate) struct Schedule {
    entries: TrackedMap<EntryId, Fields>,
    /// The size of the entries, as [`SCHEDULED_BYTES_MAX`] counts it.
    bytes: u64,
    /// The number of the last ticket. The stream's head row stores it.
    added: u64,
}

impl RowValue for Fields {
    fn stored_bytes(&self) -> u64 {
        self.packed_len() as u64
    }
}

/// What an entry adds to the size of a schedule.
pub(crate) fn size(fields: &Fields) -> u64 {
    KEPT_ENTRY_BYTES + fields.packed_len() as u64
}

impl Schedule {
    pub(crate) fn new(added: u64) -> Schedule {
        Schedule { added, ..Schedule::default() }
    }

    pub(crate) fn added(&self) -> u64 {
        self.added
    }

    /// Makes the numbers of later tickets greater than `last`.
    pub(super) fn reserve_tickets(&mut self, last: u64) {
        self.added = self.added.max(last);
    }

    /// The sum of the [`size`] of the entries.
    pub(crate) fn bytes(&self) -> u64 {
        self.bytes
    }

    pub(crate) fn len(&self) -> u64 {
        self.entries.items().len() as u64
    }

    /// The entries from the ticket `start` on, in the order in which they are due.
    pub(crate) fn iter_from(&self, start: EntryId) -> impl Iterator<Item = (EntryId, &Fields)> {
        self.entries.items().range(start..).map(|(ticket, fields)| (*ticket, fields))
    }

    pub(crate) fn get(&self, ticket: EntryId) -> Option<&Fields> {
        self.entries.items().get(&ticket)
    }

    pub(crate) fn first(&self) -> Option<(EntryId, &Fields)> {
        self.entries.items().first_key_value().map(|(ticket, fields)| (*ticket, fields))
    }

    /// Adds an entry and returns its ticket, whose number is greater than `after`. Refuses it if the schedule is full.
    pub(crate) fn add(&mut self, due_ms: u64, fields: &Fields, after: u64) -> Result<EntryId, Refusal> {
        Refusal::check_limit("scheduled bytes", self.bytes + size(fields), SCHEDULED_BYTES_MAX)?;
        self.added = self.added.max(after) + 1;
        let ticket = EntryId::new(due_ms, self.added);
        self.set(ticket, Some(fields.clone()));
        Ok(ticket)
    }

    /// Sets or removes an entry, and returns the previous one.
    pub(crate) fn set(&mut self, ticket: EntryId, fields: Option<Fields>) -> Option<Fields> {
        self.bytes += fields.as_ref().map_or(0, size);
        let old = self.entries.set(ticket, fields);
        self.bytes -= old.as_ref().map_or(0, size);
        debug_assert_eq!(self.bytes == 0, self.entries.items().is_empty(), "the size of the schedule is wrong");
        old
    }

    /// The approximate size of the rows that the next freeze takes.
    pub(super) fn dirty_bytes(&self) -> u64 {
        self.entries.dirty_bytes()
    }

    /// Takes the changes since the last freeze. `stream` is the stream's incarnation.
    pub(super) fn freeze(&mut self, stream: u64, frozen: &mut Piece) {
        self.entries.freeze(|ticket, fields| frozen.set(ScheduledKey { stream, ticket }, fields));
    }

    pub(super) fn all_rows(&self, stream: u64, frozen: &mut Piece) {
        self.iter_from(EntryId::MIN)
            .for_each(|(ticket, fields)| frozen.put(ScheduledKey { stream, ticket }, fields.clone()));
    }

    /// Adds an entry from its row.
    pub(crate) fn restore(&mut self, ticket: EntryId, fields: Fields) {
        self.bytes += size(&fields);
        self.entries.restore(ticket, fields);
    }
}
