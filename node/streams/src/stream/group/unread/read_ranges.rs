//! Entries after a group's position that it has already read.
//!
//! A merge puts lost entries before those that the group has read since the mistake. The position then moves back, and the group
//! remembers which ranges it must skip. So a restored backlog takes no memory, and plain group reads deliver it.

use crate::encoding::block::{BlockError, Blocks, EntryRef};
use crate::stream::entries::Entries;
use crate::stream::group::Group;
use crate::types::entry::Entry;
use crate::types::entry_id::EntryId;
use crate::types::id_ranges::IdRanges;

impl Group {
    /// Whether the group has passed an id, also before a [rewind](super::rewind), or will skip it.
    pub(crate) fn has_passed(&self, id: EntryId) -> bool {
        id <= self.last_id() || self.skips(id) || self.passed_before_rewinds().any(|passed| passed.contains(id))
    }

    pub(crate) fn skips(&self, id: EntryId) -> bool {
        self.head.read_ranges.as_ref().is_some_and(|ranges| ranges.contains(id))
    }

    /// The ranges after the position that the group will skip, the newest first. The start of each is exclusive.
    pub(crate) fn ranges_to_skip(&self) -> impl Iterator<Item = (EntryId, EntryId)> {
        let ranges = self.head.read_ranges.iter().flat_map(|ranges| ranges.iter().rev());
        let (position, _) = self.lag_position();
        ranges.take_while(move |(_, last)| position < *last).map(move |(after, last)| (after.max(position), last))
    }

    /// Whether the group will not take an entry for a new one.
    pub(crate) fn has_read(&self, entry: &Entry) -> bool {
        self.has_read_packed(entry.id, entry.fields.packed())
    }

    /// The same for packed fields.
    pub(crate) fn has_read_packed(&self, id: EntryId, packed: &[u8]) -> bool {
        let is_deferred = || {
            self.deferred().next()?;
            let partition = self.policy()?.admit(packed)?.partition()?;
            self.deferred_of(partition).filter(|deferred| deferred.after < id)
        };
        let is_skipped = self.skips(id) || self.has_read_before_rewind(id, packed);
        (is_skipped || id <= self.last_id() && is_deferred().is_none()) && !self.is_unread(id, packed)
    }

    /// The group refers to all entries after this id. It refers to an earlier one if that is pending or not read.
    pub(crate) fn refers_after(&self) -> EntryId {
        // The rules of 0.4.0 do not examine the entries after a deferred one.
        self.deferred().map(|(_, deferred)| deferred.after).fold(self.last_passed(), EntryId::min)
    }

    /// Like [`Entries::scan`], but without the ranges. Returns the end of the last one that it has skipped. `visit` must
    /// itself skip the entries that the group [has read before a rewind](Group::has_read_before_rewind), and count that work.
    #[inline]
    pub(crate) fn scan_unread(
        &mut self,
        entries: &Entries,
        mut after: EntryId,
        blocks: &dyn Blocks,
        mut visit: impl FnMut(&mut Group, EntryRef<'_>) -> bool,
    ) -> Result<Option<EntryId>, BlockError> {
        if self.is_rewound() {
            self.forget_finished_rewinds();
        }
        let (ranges, mut skipped) = (self.head.read_ranges.clone(), None);
        loop {
            let mut end = None;
            entries.scan(after, blocks, |entry| {
                if let Some(ranges) = &ranges {
                    end = ranges.end_of(entry.id());
                }
                end.is_none() && visit(self, entry)
            })?;
            let Some(end) = end else { return Ok(skipped) };
            (after, skipped) = (end, Some(end));
        }
    }

    /// Moves the position to the result of [`Group::scan_unread`]. The entries that led up to that range may have been deleted.
    pub(crate) fn move_past_skipped(&mut self, skipped: Option<EntryId>) {
        if let Some(end) = skipped.filter(|end| self.last_id() < *end) {
            self.set_position(end, None);
        }
    }

    /// Must follow each change of the position. The number of entries in the ranges is unknown.
    #[cold]
    pub(crate) fn skip_read_range(&mut self) {
        let Some(ranges) = self.head.read_ranges.take() else { return };
        self.head.last_id = ranges.skip(self.head.last_id);
        self.head.entries_read = None;
        // A scan stores the ranges that it defers only at its end, and other entries wait before them.
        let is_needed =
            ranges.iter().next_back().is_some_and(|(_, last)| self.unread_after() < last) || self.unread().is_some();
        self.head.read_ranges = is_needed.then_some(ranges);
    }

    /// Returns true if there were any. The caller then sets the position.
    pub(crate) fn forget_read_ranges(&mut self) -> bool {
        self.forget_rewound_lag();
        self.head.read_ranges.take().is_some() | self.head.rewinds.take().is_some()
    }

    /// The ids up to the position, and those that the group will skip.
    fn passed(&self) -> IdRanges {
        self.head.read_ranges.iter().flat_map(IdRanges::iter).chain([(EntryId::MIN, self.last_id())]).collect()
    }

    /// The greatest id that the group [has passed](Group::has_passed).
    pub(crate) fn last_passed(&self) -> EntryId {
        let ranges = self.head.read_ranges.iter().chain(self.passed_before_rewinds());
        ranges.filter_map(IdRanges::last).fold(self.last_id(), EntryId::max)
    }

    /// Returns false if a command has moved the group, or has made it forget ranges or deferred entries.
    pub(crate) fn has_position_of(&self, other: &Group) -> bool {
        let position = |group: &Group| (group.unread_after(), group.passed(), group.last_passed());
        position(self) == position(other)
    }

    /// Deferred entries end at the position, so that cannot move back while there are any. See [`Group::rewind`].
    pub(crate) fn can_deliver(&self, unread: &IdRanges) -> bool {
        !self.has_deferred() || unread.iter().all(|(after, _)| self.last_id() <= after)
    }

    /// Makes the group skip `read`, and deliver `unread`, which [`Group::can_deliver`] must accept.
    pub(crate) fn mark(&mut self, read: &IdRanges, unread: &IdRanges) {
        self.forget_rewound_lag();
        read.iter().for_each(|(after, last)| _ = self.forget_waiting_in(after, last));
        self.reopen_rewinds(unread);
        let has_deferred = self.has_deferred();
        let before = if has_deferred { self.head.read_ranges.clone().unwrap_or_default() } else { self.passed() };
        let after = before.iter().chain(read.iter()).collect::<IdRanges>().difference(unread);
        if after != before {
            self.set_read_ranges(after);
        }
    }

    /// Moves the group before the first id that `read` lacks, unless it has deferred entries.
    pub(crate) fn set_read_ranges(&mut self, read: IdRanges) {
        let position = if self.has_deferred() { self.last_id() } else { read.skip(EntryId::MIN) };
        self.head.read_ranges = if crate::mutant!(MergeForgetsReadEntries) { None } else { Some(read) };
        self.set_position(position, None);
    }

    /// The ids of the pending entries in these ranges.
    pub(crate) fn pending_in(&self, ranges: &IdRanges) -> Vec<EntryId> {
        let of_range = |(after, last)| {
            let ids = self.pending.iter_from(after).map(|pending| pending.id);
            ids.filter(move |id| after < *id).take_while(move |id| *id <= last)
        };
        ranges.iter().flat_map(of_range).collect()
    }
}
