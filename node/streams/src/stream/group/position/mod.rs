//! How far a group has read, and which entries after that id it has already read.
//!
//! A merge puts lost entries before those that the group has read since the mistake. The position then moves back, and the group
//! remembers which ranges it must skip. So a restored backlog takes no memory, and plain group reads deliver it.

pub(crate) mod rewind_state;
mod rewinds;

use self::rewind_state::{Rewinds, RewoundLag};
use super::head::GroupHead;
use crate::stream::counters::Counters;
use crate::types::entry_id::EntryId;
use crate::types::id_ranges::IdRanges;

#[derive(Debug, Clone)]
pub(crate) struct Position {
    last_id: EntryId,
    entries_read: Option<u64>,
    /// The ids that scans skip.
    read_ranges: Option<IdRanges>,
    rewinds: Option<Rewinds>,
    rewound_lag: Option<Box<RewoundLag>>,
    trimmed_unread: Option<(u64, u64)>,
    dirty_head: bool,
}

impl Position {
    pub(super) fn from_head(head: GroupHead) -> Position {
        let GroupHead { last_id, entries_read, read_ranges, rewinds, rewound_lag, trimmed_unread, .. } = head;
        Position { last_id, entries_read, read_ranges, rewinds, rewound_lag, trimmed_unread, dirty_head: false }
    }

    /// A head row without the fields of the other parts.
    pub(super) fn to_head(&self) -> GroupHead {
        let Position { last_id, entries_read, read_ranges, rewinds, rewound_lag, trimmed_unread, .. } = self.clone();
        GroupHead { last_id, entries_read, read_ranges, rewinds, rewound_lag, trimmed_unread, ..GroupHead::default() }
    }

    /// Returns true if the head row of the group must be written again.
    pub(super) fn take_dirty_head(&mut self) -> bool {
        std::mem::take(&mut self.dirty_head)
    }

    /// The id of the last entry delivered as new.
    pub(crate) fn last_id(&self) -> EntryId {
        self.last_id
    }

    /// Number of entries read; `None` if unknown.
    pub(crate) fn entries_read(&self) -> Option<u64> {
        self.entries_read
    }

    /// The number of entries read when the group reads `id` next; `None` if unknown.
    #[inline]
    pub(crate) fn entries_read_at(&self, id: EntryId, counters: &Counters) -> Option<u64> {
        counters.entries_read_after(self.entries_read, self.last_id, id)
    }

    /// Moves to an id, and from there to the end of a range that was read. The number of entries in the ranges is unknown.
    #[inline]
    pub(super) fn set(&mut self, last_id: EntryId, entries_read: Option<u64>) {
        (self.last_id, self.entries_read) = match &self.read_ranges {
            Some(ranges) => (ranges.skip(last_id), None),
            None => (last_id, entries_read),
        };
        self.dirty_head = true;
        if let Some(lag) = self.rewound_lag.take_if(|lag| lag.position <= self.last_id) {
            self.entries_read = if lag.position == self.last_id { lag.entries_read } else { None };
        }
    }

    /// How many entries were trimmed before a consumer received them, and the Unix time of the last one in milliseconds.
    pub(crate) fn trimmed_unread(&self) -> Option<(u64, u64)> {
        self.trimmed_unread
    }

    pub(crate) fn count_trimmed_unread(&mut self, entries: u64, unix_ms: u64) {
        if 0 < entries && !crate::mutant!(TrimmedUnreadNotCounted) {
            let before = self.trimmed_unread.map_or(0, |(count, _)| count);
            self.trimmed_unread = Some((before.saturating_add(entries), unix_ms));
            self.dirty_head = true;
        }
    }

    /// Whether the group has passed an id, also before a [rewind](rewinds), or will skip it.
    pub(crate) fn has_passed(&self, id: EntryId) -> bool {
        id <= self.last_id || self.skips(id) || self.passed_before_rewinds().any(|passed| passed.contains(id))
    }

    pub(crate) fn skips(&self, id: EntryId) -> bool {
        self.read_ranges.as_ref().is_some_and(|ranges| ranges.contains(id))
    }

    /// The ranges after the position that the group will skip, the newest first. The start of each is exclusive.
    pub(crate) fn ranges_to_skip(&self) -> impl Iterator<Item = (EntryId, EntryId)> {
        let ranges = self.read_ranges.iter().flat_map(|ranges| ranges.iter().rev());
        let (position, _) = self.lag_position();
        ranges.take_while(move |(_, last)| position < *last).map(move |(after, last)| (after.max(position), last))
    }

    /// The ids up to the position, and those that the group will skip.
    pub(super) fn passed(&self) -> IdRanges {
        self.read_ranges.iter().flat_map(IdRanges::iter).chain([(EntryId::MIN, self.last_id)]).collect()
    }

    /// The greatest id that the group [has passed](Self::has_passed).
    pub(crate) fn last_passed(&self) -> EntryId {
        let ranges = self.read_ranges.iter().chain(self.passed_before_rewinds());
        ranges.filter_map(IdRanges::last).fold(self.last_id, EntryId::max)
    }

    pub(super) fn read_ranges(&self) -> Option<&IdRanges> {
        self.read_ranges.as_ref()
    }

    /// The caller then sets the position.
    pub(super) fn set_read_ranges(&mut self, read: IdRanges) {
        self.read_ranges = if crate::mutant!(MergeForgetsReadEntries) { None } else { Some(read) };
    }

    /// Drops the ranges if none has an id after this one.
    pub(super) fn forget_finished_ranges(&mut self, unread_after: EntryId) {
        self.dirty_head |= self.read_ranges.take_if(|ranges| ranges.last() <= Some(unread_after)).is_some();
    }

    /// Returns true if there were any. The caller then sets the position.
    pub(crate) fn forget_read_ranges(&mut self) -> bool {
        self.forget_rewound_lag();
        self.read_ranges.take().is_some() | self.rewinds.take().is_some()
    }
}
