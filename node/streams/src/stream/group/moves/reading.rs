//! Which entries a group has read, and the moves of its position: scans, merges and [rewinds](crate::stream::group::position).

use crate::encoding::block::{BlockError, Blocks, EntryRef};
use crate::stream::entries::Entries;
use crate::stream::group::Group;
use crate::stream::group::note::Replay;
use crate::stream::group::policy::Policy;
use crate::stream::group::position::rewind_state::{Rewind, RewoundLag};
use crate::types::entry::Entry;
use crate::types::entry_id::EntryId;
use crate::types::id_ranges::IdRanges;

impl Group {
    /// The group has read all entries up to this id. It is the position, unless entries wait or are deferred.
    pub(crate) fn unread_after(&self) -> EntryId {
        if !self.unread().is_empty() {
            return self.unread().after().min(self.position.last_id());
        }
        self.limits.deferred_0_4().map(|(_, deferred)| deferred.after).fold(self.position.last_id(), EntryId::min)
    }

    /// The id that clients get as the last delivered one. No entry up to it is unread, so they may trim up to it.
    pub(crate) fn last_delivered_id(&self) -> EntryId {
        match self.unread_after() {
            id if id == self.position.last_id() => self.position.last_id(),
            // The id before `5-0`, which many client libraries could not parse.
            EntryId { ms, seq: u64::MAX } => EntryId::new(ms, 0),
            id => id,
        }
    }

    /// Whether the group will not take an entry for a new one.
    pub(crate) fn has_read(&self, entry: &Entry) -> bool {
        self.has_read_packed(entry.id, entry.fields.packed())
    }

    /// The same for packed fields.
    pub(crate) fn has_read_packed(&self, id: EntryId, packed: &[u8]) -> bool {
        let is_deferred = || {
            self.limits.deferred_0_4().next()?;
            let partition = self.policy()?.admit(packed)?.partition()?;
            self.limits.deferred_0_4_of(partition).filter(|deferred| deferred.after < id)
        };
        let is_skipped = self.position.skips(id) || self.position.has_read_before_rewind(id, packed);
        (is_skipped || id <= self.position.last_id() && is_deferred().is_none()) && !self.is_unread(id, packed)
    }

    /// The group refers to all entries after this id. It refers to an earlier one if that is pending or not read.
    pub(crate) fn refers_after(&self) -> EntryId {
        // The rules of 0.4.0 do not examine the entries after a deferred one.
        self.limits.deferred_0_4().map(|(_, deferred)| deferred.after).fold(self.position.last_passed(), EntryId::min)
    }

    /// Like [`Entries::scan`], but without the ranges. Returns the end of the last one that it has skipped. `visit` must
    /// itself skip the entries that the group has read before a rewind, and count that work.
    #[inline]
    pub(crate) fn scan_unread(
        &mut self,
        entries: &Entries,
        mut after: EntryId,
        blocks: &dyn Blocks,
        mut visit: impl FnMut(&mut Group, EntryRef<'_>) -> bool,
    ) -> Result<Option<EntryId>, BlockError> {
        if self.position.is_rewound() {
            self.position.forget_finished_rewinds(self.unread_after());
        }
        let (ranges, mut skipped) = (self.position.read_ranges().cloned(), None);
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
        if let Some(end) = skipped.filter(|end| self.position.last_id() < *end) {
            self.set_position(end, None);
        }
    }

    /// Counts an entry that the filter has skipped.
    pub(crate) fn count_filtered(&mut self, id: EntryId) {
        self.note_finished(id, id);
        self.limits.count(|counters| counters.filtered.get_or_insert(0));
    }

    /// Returns false if a command has moved the group, or has made it forget ranges or deferred entries.
    pub(crate) fn has_position_of(&self, other: &Group) -> bool {
        let position = |group: &Group| (group.unread_after(), group.position.passed(), group.position.last_passed());
        position(self) == position(other)
    }

    /// Deferred entries end at the position, so that cannot move back while there are any. See [`Group::rewind`].
    pub(crate) fn can_deliver(&self, unread: &IdRanges) -> bool {
        !self.has_deferred() || unread.iter().all(|(after, _)| self.position.last_id() <= after)
    }

    /// Makes the group skip `read`, and deliver `unread`, which [`Group::can_deliver`] must accept.
    pub(crate) fn mark(&mut self, read: &IdRanges, unread: &IdRanges) {
        self.position.forget_rewound_lag();
        read.iter().for_each(|(after, last)| _ = self.queue.forget_waiting_in(after, last));
        self.position.reopen_rewinds(unread);
        let skipped = self.position.read_ranges().cloned().unwrap_or_default();
        let before = if self.has_deferred() { skipped } else { self.position.passed() };
        let after = before.iter().chain(read.iter()).collect::<IdRanges>().difference(unread);
        if after != before {
            self.set_read_ranges(after);
        }
    }

    /// Moves the group before the first id that `read` lacks, unless it has deferred entries.
    fn set_read_ranges(&mut self, read: IdRanges) {
        let position = if self.has_deferred() { self.position.last_id() } else { read.skip(EntryId::MIN) };
        self.position.set_read_ranges(read);
        self.set_position(position, None);
    }

    /// Returns true if the deferred entries must be divided by new fields. A group that no longer reorders them just delivers them.
    pub(crate) fn must_rewind(&self) -> bool {
        self.unread().has_earlier_partitions() && self.policy().is_some_and(Policy::reorders)
    }

    /// Starts the next look-ahead, and keeps the lag known meanwhile.
    pub(crate) fn rewind_for_policy(&mut self, entries: &Entries) {
        self.position.forget_unneeded_rewinds(entries.last_live());
        let ((position, entries_read), unread) = (self.position.lag_position(), self.unread_count());
        self.restart_look_ahead(entries);
        self.position.set_rewound_lag(RewoundLag { position, entries_read, unread });
    }

    /// Rewinds the group, which then looks ahead as a new group does.
    pub(crate) fn restart_look_ahead(&mut self, entries: &Entries) {
        // The group returns to this position when it has looked ahead.
        let last = entries.last_live().unwrap_or_default().clamp(self.unread_after(), self.position.last_id());
        self.set_position(last, None);
        self.limits.set_reclassify_after(None);
        self.rewind_from(last);
    }

    /// Makes the waiting and the deferred entries new again. That takes time in proportion to the waiting entries and the ranges.
    pub(crate) fn rewind(&mut self) {
        let unread = self.unread();
        let ends = unread.deferred().values().map(|range| range.last);
        let last = ends.chain(unread.all_waiting().last_key_value().map(|(id, _)| *id)).max();
        self.rewind_from(last.unwrap_or_default());
    }

    /// The group reads the stream again from its first unread entry up to the id `last`.
    fn rewind_from(&mut self, last: EntryId) {
        let unread = self.unread();
        if unread.is_empty() {
            return;
        }
        self.start_again(Rewind {
            passed: IdRanges::from_iter([(unread.after(), last.min(self.position.last_id()))]),
            deferred_by: unread.deferred_by().or(self.policy()).cloned().unwrap_or_default(),
            deferred: unread.deferred().iter().map(|(key, range)| (*key, range.after, range.last)).collect(),
            is_needed: None,
            has_hashes: false,
        });
    }

    /// Moves the group before its waiting entries, and before the deferred ones that `rewind` describes.
    pub(crate) fn start_again(&mut self, rewind: Rewind) {
        self.queue.set_replays(Some(Replay::Ahead));
        let replayed = self.queue.replayed_ids();
        let waiting = self.unread().all_waiting().keys().copied().chain(replayed);
        let waiting: IdRanges = waiting.map(|id| (id.prev().unwrap_or_default(), id)).collect();
        self.forget_unread();
        let read = self.position.add_rewind(rewind);
        self.position.reopen_rewinds(&waiting);
        self.set_read_ranges(read.difference(&waiting));
    }
}
