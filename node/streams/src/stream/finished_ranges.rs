//! The set of ranges in which a stream may have [finished](super::finished) entries.

use std::ops::Bound::{Excluded, Unbounded};

use minicbor::{Decode, Encode};

use super::entries::Entries;
use crate::encoding::freeze::Piece;
use crate::encoding::row::row_kind;
use crate::encoding::tracked::{RowValue, TrackedMap};
use crate::types::entry_id::EntryId;

row_kind! {
    32 "Finished" FinishedKey { stream: u64, first: EntryId } => FinishedRange, ["last"]
}

#[derive(Debug, Clone, Copy, Encode, Decode)]
pub(crate) struct FinishedRange {
    #[n(0)]
    last: EntryId,
}

impl RowValue for FinishedRange {
    fn stored_bytes(&self) -> u64 {
        size_of::<Self>() as u64
    }
}

/// Ranges by their first ids. Both ends are inclusive.
#[derive(Debug, Clone, Default)]
pub(crate) struct Finished(TrackedMap<EntryId, FinishedRange>);

impl Finished {
    pub(super) fn len(&self) -> usize {
        self.0.items().len()
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (EntryId, EntryId)> {
        self.0.items().iter().map(|(first, range)| (*first, range.last))
    }

    pub(super) fn first(&self) -> Option<(EntryId, EntryId)> {
        self.0.items().first_key_value().map(|(first, range)| (*first, range.last))
    }

    pub(super) fn add(&mut self, entries: &Entries, mut first: EntryId, mut last: EntryId) {
        if let Some((&start, range)) = self.0.items().floor(&first)
            && entries.are_close(range.last, first)
        {
            (first, last) = (start, last.max(range.last));
        }
        while let Some((&start, &range)) = self.0.items().range((Excluded(first), Unbounded)).next()
            && entries.are_close(last, start)
        {
            last = last.max(range.last);
            self.0.set(start, None);
        }
        self.0.set(first, Some(FinishedRange { last }));
        // Other trims leave ranges behind. Removing two for each new one keeps up with them.
        for _ in 0..2 {
            let Some((first, _)) = self.first().filter(|(_, last)| *last < entries.counters().first_id) else { break };
            self.0.set(first, None);
        }
    }

    /// Removes the ids up to this one.
    pub(super) fn remove_up_to(&mut self, id: EntryId) {
        while let Some((first, last)) = self.first().filter(|(first, _)| *first <= id) {
            self.0.set(first, None);
            if let Some(next) = id.next().filter(|next| *next <= last) {
                self.0.set(next, Some(FinishedRange { last }));
            }
        }
    }

    pub(super) fn restore(&mut self, first: EntryId, range: FinishedRange) {
        self.0.restore(first, range);
    }

    /// The approximate size of the rows that the next freeze takes.
    pub(super) fn dirty_bytes(&self) -> u64 {
        self.0.dirty_bytes()
    }

    /// Takes the changes since the last freeze. `stream` is the stream's incarnation.
    pub(super) fn freeze(&mut self, stream: u64, frozen: &mut Piece) {
        self.0.freeze(|first, range| frozen.set(FinishedKey { stream, first }, range));
    }

    pub(super) fn all_rows(&self, stream: u64, frozen: &mut Piece) {
        self.0.items().iter().for_each(|(&first, &range)| frozen.put(FinishedKey { stream, first }, range));
    }
}
