//! Deletion of entries that groups refer to (KEEPREF, DELREF, ACKED).

use super::Stream;
use super::finished_trim::Charge;
use super::group::Group;
use super::group::note::Stage;
use super::node_size::{NodeSize, Nodes};
use super::references::{References, Removal};
use super::trim::{Bound, TrimPolicy, TrimThreshold, Verdict};
use crate::encoding::block::{BlockError, BlockKey, Blocks};
use crate::types::entry_id::EntryId;
use crate::types::names::GroupName;
use crate::types::segment::SegmentRef;

/// The environment of a trim.
#[derive(Clone, Copy)]
pub(crate) struct Trimming<'a> {
    pub(crate) unix_ms: u64,
    /// A retention [trims by outlines](super::entries::Entries::trim_scattered) where groups reorder entries.
    pub(crate) trims_scattered: bool,
    /// The bytes that the quota allows for [copies](super::kept_fields) of pending entries. `None`: no quota limits them.
    pub(crate) room_for_copies: Option<u64>,
    pub(crate) blocks: &'a dyn Blocks,
}

impl Stream {
    /// Deletes the entry.
    ///
    /// With [`References::Delete`], the entry is no longer pending even if it was deleted from the stream before. With
    /// [`References::Acked`], an id after the position of a group counts as referenced even if there is no such entry,
    /// as in Redis.
    pub(crate) fn remove_entry(
        &mut self,
        id: EntryId,
        references: References,
        blocks: &dyn Blocks,
    ) -> Result<Removal, BlockError> {
        match references {
            References::Keep => {}
            References::Delete => self.forget(id),
            References::Acked | References::Spare => {
                let is_undelivered =
                    self.groups.values().any(|group| group.refers_after() < id || !group.position().has_passed(id));
                if is_undelivered || self.is_pending(id) {
                    return Ok(Removal::Referenced);
                }
            }
        }
        let has_unread = |group: &Group| !group.unread().is_empty() || group.position().is_rewound();
        let behind = self.groups.iter().filter(|(_, group)| has_unread(group) && group.unread_after() < id);
        for name in behind.map(|(name, _)| name.clone()).collect::<Vec<_>>() {
            let Some((entries, group)) = self.with_group(&name) else { continue };
            let mut cursor = entries.cursor(blocks);
            let Some(entry) = cursor.get(id)?.filter(|entry| !group.has_read_packed(id, entry.packed())) else {
                continue;
            };
            if references == References::Acked {
                return Ok(Removal::Referenced);
            }
            let _ = group.queue_mut().forget_waiting(id) || group.uncount_deferred(entry);
            group.position_mut().uncount_rewound(id, 1);
        }
        if !self.entries.delete(id, blocks)? {
            return Ok(Removal::NotFound);
        }
        // The entry cannot be read again, so the end of its delivery must not make it unread.
        let replaying = self.groups.iter().filter(|(_, group)| group.queue().replays(id));
        for name in replaying.map(|(name, _)| name.clone()).collect::<Vec<_>>() {
            self.with_group(&name).into_iter().for_each(|(_, group)| group.queue_mut().set_replay(id, None));
        }
        Ok(Removal::Deleted)
    }

    /// Returns true if a group has its own copy of a trimmed or redriven entry.
    pub(crate) fn is_kept(&self, id: EntryId) -> bool {
        self.groups.values().any(|group| group.queue().copy_of(id).is_some())
    }

    /// Must follow the deletion of an entry. No retry can deliver it, so the next read of each group discards it, which frees its
    /// ordering key.
    pub(crate) fn end_backoffs(&mut self, id: EntryId) {
        if !self.has_timers() {
            return;
        }
        let is_in_backoff =
            |group: &Group| group.queue().note(id).is_some_and(|note| matches!(note.stage, Stage::Backoff(_)));
        let groups =
            self.groups.iter().filter(|(_, group)| is_in_backoff(group) && group.queue().copy_of(id).is_none());
        for name in groups.map(|(name, _)| name.clone()).collect::<Vec<_>>() {
            if let Some((_, group)) = self.with_group(&name) {
                group.queue_mut().set_stage(id, Stage::Ready);
            }
        }
    }

    /// Trims the stream and returns the number of deleted entries. `passes`: see [`Stream::trim_to`]. `is_local`: see
    /// [`Stream::trim_locally`].
    pub(crate) fn trim(
        &mut self,
        policy: &TrimPolicy,
        is_local: bool,
        passes: &mut u64,
        trimming: Trimming<'_>,
    ) -> Result<u64, BlockError> {
        let bound = policy.threshold.into();
        let mut room = trimming.room_for_copies;
        self.trim_for_groups(
            (&[bound], policy.limit()),
            policy.references,
            passes,
            trimming,
            |stream, limit, passes| {
                let policy = TrimPolicy { limit: limit.or(policy.limit), ..*policy };
                let mut trim = |stream: &mut Stream| stream.trim_by(&policy, passes, &mut room, trimming.blocks);
                if is_local { stream.trim_locally(bound, policy.references, trim) } else { trim(stream) }
            },
        )
    }

    /// Calls `trim` with the limit and `passes`, and counts what the groups lose by it.
    #[inline]
    pub(crate) fn trim_for_groups(
        &mut self,
        (bounds, limit): (&[Bound], Option<u64>),
        references: References,
        passes: &mut u64,
        Trimming { unix_ms, blocks, .. }: Trimming<'_>,
        mut trim: impl FnMut(&mut Stream, Option<u64>, &mut u64) -> Result<u64, BlockError>,
    ) -> Result<u64, BlockError> {
        if self.groups.is_empty() {
            return trim(self, limit, passes);
        }
        // A segment is deleted as a whole, also beyond the limit. With ACKED it only matters whether the bounds hold.
        let examined =
            if references == References::Acked { Some(1) } else { limit.map(|limit| limit.saturating_add(1)) };
        match bounds.iter().filter_map(|bound| self.entries.last_trimmable(*bound, examined)).max() {
            None => Ok(0),
            Some(_) if references == References::Acked => trim(self, limit, passes),
            Some(last) => self.count_trimmed_unread(last, unix_ms, blocks, |stream| trim(stream, limit, passes)),
        }
    }

    pub(crate) fn trim_by(
        &mut self,
        policy: &TrimPolicy,
        passes: &mut u64,
        room: &mut Option<u64>,
        blocks: &dyn Blocks,
    ) -> Result<u64, BlockError> {
        let bound = policy.threshold.into();
        let limit = policy.limit();
        if policy.approximate
            && let Some(size) = policy.node_size
        {
            let limit = self.limit_in_nodes(policy, size, blocks)?;
            return self.trim_to(bound, Some(limit), policy.references, passes, room, blocks);
        }
        match policy.references {
            References::Keep if policy.approximate => {
                self.trim_and_keep((bound, limit), room, blocks, |entries, bound| {
                    let trimmed = entries.trim_blocks(bound, limit);
                    entries.check_trimmed(bound).map(|()| trimmed)
                })
            }
            references => self.trim_to(bound, limit, references, passes, room, blocks),
        }
    }

    /// The stored blocks that trims will probably read while `appended` entries are added.
    pub(crate) fn blocks_for_trim(&self, policy: &TrimPolicy, appended: u64) -> Vec<(BlockKey, u32)> {
        if policy.references == References::Acked
            && let Some(blocks) = self.blocks_of_finished([policy.threshold.into()].into_iter())
        {
            return blocks.iter().filter_map(|block| block.stored).collect();
        }
        let counters = self.entries.counters();
        let limit = policy.limit().unwrap_or(u64::MAX);
        let excess = match policy.threshold {
            TrimThreshold::MaxLength(keep) => (counters.length + appended).saturating_sub(keep).min(limit),
            TrimThreshold::MinId(min_id) => self.entries.estimate_before(min_id, limit),
        };
        let removed = match policy.node_size {
            _ if !policy.approximate || policy.references != References::Keep => excess,
            Some(size) => Nodes::new(size, counters.length, counters.bytes, counters.entries_added).round_down(excess),
            // Only whole blocks are deleted.
            None => 0,
        };
        // Blocks that are deleted as a whole are read only to find the references to their entries, or to keep their fields.
        let is_kept = self.has_timers() && {
            let last = self.entries.last_trimmable(policy.threshold.into(), Some(removed));
            last.is_some_and(|last| self.groups_that_keep(last).next().is_some())
        };
        let unread =
            if policy.references == References::Keep && !is_kept { removed.saturating_sub(appended + 1) } else { 0 };
        self.entries.stored_at(unread..removed)
    }

    /// The most entries that an approximate trim may delete if the stream consists of nodes of this size.
    pub(crate) fn limit_in_nodes(
        &self,
        policy: &TrimPolicy,
        size: NodeSize,
        blocks: &dyn Blocks,
    ) -> Result<u64, BlockError> {
        let counters = self.entries.counters();
        let limit = policy.limit().unwrap_or(u64::MAX);
        let max = match (policy.references, policy.threshold) {
            (References::Keep, TrimThreshold::MaxLength(keep)) => counters.length.saturating_sub(keep).min(limit),
            (References::Keep, TrimThreshold::MinId(min_id)) => self.entries.count_before(min_id, limit, blocks)?,
            // These also delete a part of a node, up to the threshold.
            (References::Delete | References::Acked | References::Spare, _) => limit,
        };
        Ok(Nodes::new(size, counters.length, counters.bytes, counters.entries_added).round_down(max))
    }

    /// Deletes entries, the oldest first, until the bound holds or `limit` are deleted; returns their number. With
    /// [`References::Acked`], entries that a group refers to are skipped, so the bound may not hold afterwards.
    /// `passes` is the number of entries that can be skipped, and is reduced by those that were. `room` is what is left of
    /// [`Trimming::room_for_copies`].
    pub(crate) fn trim_to(
        &mut self,
        bound: Bound,
        limit: Option<u64>,
        references: References,
        passes: &mut u64,
        room: &mut Option<u64>,
        blocks: &dyn Blocks,
    ) -> Result<u64, BlockError> {
        let length = self.entries.counters().length;
        let removed = |stream: &Stream| length - stream.entries.counters().length;
        let left = |stream: &Stream| limit.map(|limit| limit.saturating_sub(removed(stream)));
        loop {
            let limit = left(self);
            let trimmed = match references {
                References::Keep => self
                    .trim_and_keep((bound, limit), room, blocks, |entries, bound| entries.trim(bound, limit, blocks)),
                References::Delete => self.trim_and_forget(bound, limit, blocks),
                References::Acked | References::Spare => {
                    self.trim_finished((bound, limit), passes, Charge::Kept, blocks)
                }
            };
            match trimmed {
                Err(BlockError::Offloaded(segment)) if self.trim_segment(segment, bound, left(self), references) => {}
                trimmed => return trimmed.map(|_| removed(self)),
            }
        }
    }

    /// Runs a trim that must not depend on the object store: that of an append or of the retention. If it reaches an offloaded
    /// segment, it deletes all of it, whatever its own limit, or nothing of it.
    #[inline]
    pub(crate) fn trim_locally(
        &mut self,
        bound: Bound,
        references: References,
        trim: impl FnOnce(&mut Stream) -> Result<u64, BlockError>,
    ) -> Result<u64, BlockError> {
        let length = self.entries.counters().length;
        match trim(self) {
            Err(BlockError::Offloaded(segment)) => {
                self.trim_segment(segment, bound, None, references);
                Ok(length - self.entries.counters().length)
            }
            trimmed => trimmed,
        }
    }

    /// Deletes the segment that a trim has reached, if it is known without its entries that the trim deletes all of them.
    pub(crate) fn trim_segment(
        &mut self,
        segment: SegmentRef,
        bound: Bound,
        limit: Option<u64>,
        references: References,
    ) -> bool {
        let Some(last) = self.entries.record_of(segment).map(|record| record.last) else { return false };
        let is_unread = references == References::Acked && self.may_be_unread(segment.first, last);
        let is_referenced = is_unread || references != References::Keep && self.has_pending(segment.first, last);
        !is_referenced && self.entries.trim_segment(segment.first, bound, limit)
    }

    /// Returns false if all groups have read all entries from `first` to `last`.
    pub(crate) fn may_be_unread(&self, first: EntryId, last: EntryId) -> bool {
        self.groups.values().any(|group| {
            if group.unread().is_empty() {
                group.unread_after() < last
            } else {
                group.position().last_id() < last || group.unread().overlaps(first, last)
            }
        })
    }

    /// Returns true if a group has a pending entry with an id from `first` to `last`.
    pub(crate) fn has_pending(&self, first: EntryId, last: EntryId) -> bool {
        self.groups.values().any(|group| group.pending().iter_from(first).next().is_some_and(|it| it.id <= last))
    }

    fn trim_and_forget(&mut self, bound: Bound, limit: Option<u64>, blocks: &dyn Blocks) -> Result<u64, BlockError> {
        if self.groups.values().all(|group| group.pending().len() == 0) {
            return self.entries.trim(bound, limit, blocks);
        }
        let mut deleted = Vec::new();
        let removed = self.entries.trim_where((EntryId::MIN, EntryId::MAX), bound, limit, blocks, |entry| {
            deleted.push(entry.id());
            Verdict::Remove
        });
        // Also if the trim has stopped at a segment.
        for id in deleted {
            self.forget(id);
        }
        removed
    }

    /// The groups refer to all entries after this id; `None` if there is no group.
    pub(crate) fn referenced_after(&self) -> Option<EntryId> {
        self.groups.values().map(|group| group.refers_after()).min()
    }

    /// Whether the entry is pending in any group.
    pub(crate) fn is_pending(&self, id: EntryId) -> bool {
        self.groups.values().any(|group| group.pending().get(id).is_some())
    }

    /// The last id of the group that is furthest behind; `None` if there is no group. All groups have read up to this
    /// id, so an entry up to there is referenced only if it is pending.
    pub(crate) fn smallest_position(&self) -> Option<EntryId> {
        self.groups.values().map(|group| group.unread_after()).min()
    }

    /// Removes the entry from the pending entries of all groups.
    fn forget(&mut self, id: EntryId) {
        let holders = self.groups.iter().filter(|(_, group)| group.pending().get(id).is_some());
        let holders: Vec<GroupName> = holders.map(|(name, _)| name.clone()).collect();
        for name in holders {
            if let Some((_, group)) = self.with_group(&name) {
                group.remove_pending(id);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::stream::group::Group;
    use crate::*;

    /// A stream `s` with the entries 1-0, 2-0 and so on, and groups that have read up to an id and acknowledged some.
    struct Story {
        state: State,
        stream: StreamName,
    }

    impl Story {
        fn new(entries: u64, groups: &[(&str, u32, &[u64])]) -> Story {
            let mut story = Story { state: State::new(), stream: StreamName::new("s").unwrap() };
            let stream = story.stream.clone();
            for ms in 1..=entries {
                story.apply(Append {
                    stream: stream.clone(),
                    id: NewId::Explicit(EntryId::new(ms, 0)),
                    fields: Fields::from_pairs([("f", "v")]).unwrap(),
                    no_create: false,
                    trim: None,
                    idempotency: None,
                    defaults: None,
                    if_key_last_id: None,
                });
            }
            for (name, read, acked) in groups {
                let group = GroupName::new(name).unwrap();
                story.apply(CreateGroup {
                    stream: stream.clone(),
                    group: group.clone(),
                    position: GroupPosition::After(EntryId::MIN),
                    create_stream: false,
                    entries_read: None,
                    defaults: None,
                });
                if *read > 0 {
                    story.apply(ReadGroup {
                        group: group.clone(),
                        consumer: ConsumerName::new("c").unwrap(),
                        streams: vec![GroupRead { stream: stream.clone(), from: GroupReadFrom::New }],
                        count: *read,
                        no_ack: false,
                        bytes_max: 0,
                        total_max: 0,
                        claim_min_idle_ms: None,
                        is_continuation: false,
                    });
                }
                if !acked.is_empty() {
                    story.apply(Ack { stream: stream.clone(), group, ids: ids(acked) });
                }
            }
            story
        }

        fn apply(&mut self, command: impl Into<Command>) -> Reply {
            let index = self.state.applied_index() + 1;
            let proposal =
                Proposal { at_ms: 0, request: None, command: command.into(), bytes_max: 0, users_at: 0 }.encode();
            self.state.apply(index, &proposal, &NoBlocks, false).unwrap().outcome.unwrap()
        }

        fn remove(&mut self, id: u64, references: References) -> Removal {
            let stream = self.stream.clone();
            match self.apply(DeleteEntries { stream, ids: ids(&[id]), references }) {
                Reply::EntriesDeleted(reply) => reply.results[0],
                other => panic!("{other:?}"),
            }
        }

        /// The remaining entries of the stream, and the pending ones of each group.
        fn left(&self) -> (Vec<u64>, Vec<Vec<u64>>) {
            let stream = self.state.keyspace.stream(&self.stream).unwrap();
            let mut entries = Vec::new();
            stream
                .entries
                .scan(EntryId::MIN, &NoBlocks, |entry| {
                    entries.push(entry.id().ms);
                    true
                })
                .unwrap();
            let pending_of = |group: &Group| group.pending().iter_from(EntryId::MIN).map(|p| p.id.ms).collect();
            (entries, stream.groups.values().map(|group| pending_of(group)).collect())
        }

        fn last_change_index(&self) -> u64 {
            self.state.last_change_index(&self.stream).unwrap()
        }
    }

    fn ids(ms: &[u64]) -> Vec<EntryId> {
        ms.iter().map(|ms| EntryId::new(*ms, 0)).collect()
    }

    #[test]
    fn entries_go_with_regard_to_groups() {
        use References::{Acked, Delete, Keep};
        use Removal::{Deleted, NotFound, Referenced};
        // Of the entries 1 to 4, one group has read three and acknowledged the first, the other has read two and
        // acknowledged both.
        let groups: &[(&str, u32, &[u64])] = &[("a", 3, &[1]), ("b", 2, &[1, 2])];
        let cases = [
            (1, Keep, Deleted, vec![2, 3, 4], vec![2, 3]),
            (2, Keep, Deleted, vec![1, 3, 4], vec![2, 3]),
            (2, Delete, Deleted, vec![1, 3, 4], vec![3]),
            (9, Delete, NotFound, vec![1, 2, 3, 4], vec![2, 3]),
            (1, Acked, Deleted, vec![2, 3, 4], vec![2, 3]),
            (2, Acked, Referenced, vec![1, 2, 3, 4], vec![2, 3]),
            // Not pending, but one group has not read it; nor has it read the id that never existed.
            (4, Acked, Referenced, vec![1, 2, 3, 4], vec![2, 3]),
            (9, Acked, Referenced, vec![1, 2, 3, 4], vec![2, 3]),
        ];
        for (id, references, removal, entries, pending) in cases {
            let mut story = Story::new(4, groups);
            let before = story.last_change_index();
            assert_eq!(story.remove(id, references), removal, "{id} {references:?}");
            assert_eq!(story.left(), (entries, vec![pending, vec![]]), "{id} {references:?}");
            assert_eq!(before < story.last_change_index(), removal == Deleted, "{id} {references:?}");
        }
        assert_eq!(Story::new(1, &[]).remove(1, Acked), Deleted);
        assert_eq!(Story::new(1, &[]).remove(2, Acked), NotFound);
    }

    #[test]
    fn references_go_even_if_the_entry_is_gone() {
        let mut story = Story::new(2, &[("a", 2, &[])]);
        assert_eq!(story.remove(1, References::Keep), Removal::Deleted);
        assert_eq!(story.left(), (vec![2], vec![vec![1, 2]]));
        let before = story.last_change_index();
        assert_eq!(story.remove(1, References::Delete), Removal::NotFound);
        assert_eq!(story.left(), (vec![2], vec![vec![2]]));
        // Deleting a reference changes the stream; deleting nothing does not.
        let after = story.last_change_index();
        assert!(before < after);
        assert_eq!(story.remove(1, References::Delete), Removal::NotFound);
        assert_eq!(story.last_change_index(), after);
    }

    #[test]
    fn trims_go_with_regard_to_groups() {
        use References::{Acked, Delete, Keep};
        use TrimThreshold::{MaxLength, MinId};
        // Of 250 entries, the group has read 240 and acknowledged the first 5, and 100 to 200.
        let acked: Vec<u64> = (1..=5).chain(100..=200).collect();
        let min_id = |ms| MinId(EntryId::new(ms, 0));
        // Threshold, whether approximate, limit; then the number of deleted entries, the oldest remaining one, and the
        // number of pending ones.
        let cases = [
            (MaxLength(200), false, None, Keep, 50, 51, 134),
            (MaxLength(200), true, None, Keep, 0, 1, 134),
            (MaxLength(140), true, None, Keep, 100, 101, 134),
            (MaxLength(200), false, None, Delete, 50, 51, 89),
            (MaxLength(200), true, None, Delete, 50, 51, 89),
            (MaxLength(200), true, Some(20), Delete, 20, 21, 119),
            (MaxLength(200), true, Some(0), Delete, 50, 51, 89),
            (min_id(4), true, None, Acked, 3, 4, 134),
            (min_id(50), true, None, Acked, 5, 6, 134),
            (MaxLength(200), true, None, Acked, 50, 6, 134),
            (MaxLength(200), true, Some(7), Acked, 7, 6, 134),
            // Entries that the group has not read are kept.
            (MaxLength(0), false, None, Acked, 106, 6, 134),
            (MaxLength(0), false, None, Delete, 250, 0, 0),
        ];
        for (threshold, approximate, limit, references, trimmed, oldest, pending) in cases {
            let mut story = Story::new(250, &[("a", 240, &acked)]);
            let before = story.last_change_index();
            let policy = TrimPolicy { threshold, approximate, limit, references, node_size: None };
            let stream = story.stream.clone();
            assert_eq!(story.apply(Trim { stream, policy }), Trimmed { trimmed }.into(), "{policy:?}");
            let (entries, groups) = story.left();
            assert_eq!(entries.len() as u64, 250 - trimmed, "{policy:?}");
            assert_eq!(entries.first().copied().unwrap_or(0), oldest, "{policy:?}");
            assert_eq!(groups[0].len(), pending, "{policy:?}");
            assert_eq!(before < story.last_change_index(), trimmed > 0, "{policy:?}");
            let counters = *story.state.keyspace.stream(&story.stream).unwrap().entries.counters();
            assert_eq!(counters.max_deleted_id, EntryId::MIN, "{policy:?}");
        }
    }
}
