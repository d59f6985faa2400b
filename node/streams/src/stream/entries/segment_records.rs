//! The records of the [segments](super::segments) of a stream.

use minicbor::{Decode, Encode};

use crate::encoding::freeze::Piece;
use crate::encoding::row::row_kind;
use crate::encoding::tracked::{RowValue, TrackedMap};
use crate::types::cow_map::CowSet;
use crate::types::entry_id::EntryId;
use crate::types::segment::{LocalLimits, SegmentId};

row_kind! {
    /// `first` is the id of its first entry.
    25 "Segment" SegmentKey { stream: u64, first: EntryId } => Segment,
    ["id", "id.deadline_ms", "id.random", "last", "entries", "bytes", "loaded_ms"]
}

/// The record of a segment.
#[derive(Debug, Clone, Copy, Encode, Decode)]
pub(crate) struct Segment {
    #[n(0)]
    pub(crate) id: SegmentId,
    /// The id of its last entry.
    #[n(1)]
    pub(crate) last: EntryId,
    #[n(2)]
    pub(crate) entries: u32,
    #[n(3)]
    pub(crate) bytes: u32,
    /// When its blocks were loaded, by the state's clock. `None`: they are only in the object store.
    #[n(4)]
    pub(crate) loaded_ms: Option<u64>,
}

impl RowValue for Segment {
    fn stored_bytes(&self) -> u64 {
        size_of::<Self>() as u64
    }
}

/// What a stream needs once it has had [`LocalLimits`].
#[derive(Debug, Clone, Default)]
pub(crate) struct Segments {
    pub(crate) limits: LocalLimits,
    pub(super) records: TrackedMap<EntryId, Segment>,
    /// The records whose blocks are loaded.
    pub(super) loaded: CowSet<EntryId>,
    /// The offloaded segments that local blocks may follow. With these two sets, a plan need not visit all records.
    pub(super) before_local: CowSet<EntryId>,
    /// The entries and their bytes that are only in the object store.
    pub(crate) entries: u64,
    pub(crate) bytes: u64,
}

impl Segments {
    /// The records by the ids of their first entries.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (EntryId, &Segment)> {
        self.records.items().iter().map(|(first, segment)| (*first, segment))
    }

    /// The records of the loaded segments.
    pub(crate) fn loaded(&self) -> impl Iterator<Item = (EntryId, &Segment)> {
        self.loaded.iter().filter_map(|first| Some((*first, self.records.items().get(first)?)))
    }

    pub(crate) fn len(&self) -> u64 {
        self.records.items().len() as u64
    }

    /// The segment whose range has an id, with the id of its first entry.
    pub(crate) fn containing(&self, id: EntryId) -> Option<(EntryId, Segment)> {
        self.records.items().floor(&id).filter(|(_, segment)| id <= segment.last).map(|(first, it)| (*first, *it))
    }

    pub(super) fn dirty_bytes(&self) -> u64 {
        self.records.dirty_bytes()
    }

    pub(super) fn freeze(&mut self, stream: u64, frozen: &mut Piece) {
        self.records.freeze(|first, segment| frozen.set(SegmentKey { stream, first }, segment));
    }

    pub(super) fn all_rows(&self, stream: u64, frozen: &mut Piece) {
        self.iter().for_each(|(first, segment)| frozen.put(SegmentKey { stream, first }, *segment));
    }

    /// Removes the record of the segment with this entry, because the entry's block changes.
    pub(super) fn forget(&mut self, id: EntryId) {
        let Some((first, segment)) = self.containing(id) else { return };
        self.records.set(first, None);
        if segment.loaded_ms.is_some() {
            self.loaded.remove(&first);
            return;
        }
        self.entries -= u64::from(segment.entries);
        self.bytes -= u64::from(segment.bytes);
        self.before_local.remove(&first);
        if let Some((previous, Segment { loaded_ms: None, .. })) = self.records.items().floor(&first) {
            self.before_local.insert(*previous);
        }
    }
}
