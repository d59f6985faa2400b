//! Keeps the fields of pending entries that a trim deletes, so that a group with a policy can still retry them, or write them
//! to its dead-letter stream. Each group has its own copy, so a trim ends before the first entry for whose copies a quota has no room.

use std::collections::BTreeMap;

use super::Stream;
use super::entries::Entries;
use super::group::Group;
use super::trim::Bound;
use crate::encoding::block::{BlockError, Blocks};
use crate::limits::KEPT_ENTRY_BYTES;
use crate::types::entry_id::EntryId;
use crate::types::names::GroupName;

impl Stream {
    /// The groups with a policy that have a pending entry of the stream up to the id `last`.
    pub(super) fn groups_that_keep(&self, last: EntryId) -> impl Iterator<Item = &GroupName> {
        let first = self.entries.counters().first_id;
        let keeps = move |group: &Group| {
            group.policy().is_some() && group.pending().iter_from(first).next().is_some_and(|it| it.id <= last)
        };
        self.groups.iter().filter(move |(_, group)| keeps(group)).map(|(name, _)| name)
    }

    /// Calls `trim`, which deletes at most `limit` of the oldest entries until the bound that it gets holds. The copies reduce `room`.
    pub(super) fn trim_and_keep(
        &mut self,
        (mut bound, limit): (Bound, Option<u64>),
        room: &mut Option<u64>,
        blocks: &dyn Blocks,
        trim: impl Fn(&mut Entries, Bound) -> Result<u64, BlockError>,
    ) -> Result<u64, BlockError> {
        let mut names: Vec<GroupName> = Vec::new();
        if self.has_timers()
            && let Some(last) = self.entries.last_trimmable(bound, limit)
        {
            names.extend(self.groups_that_keep(last).cloned());
            if let Some(room) = *room
                && let Some(end) = self.first_without_room(&names, last, room, blocks)?
            {
                // `last` is the end of a block, so the trim may not get that far.
                let mut rest = self.entries.clone();
                match trim(&mut rest, Bound::MinId(end)) {
                    Ok(_) | Err(BlockError::Offloaded(_)) => {}
                    Err(error) => return Err(error),
                }
                let left = rest.counters();
                if !bound.holds(left.length, left.bytes, left.first_id) {
                    bound = Bound::MinId(end);
                }
            }
        }
        if names.is_empty() {
            return trim(&mut self.entries, bound);
        }
        // The blocks of the clone stay in the store until the next checkpoint.
        let before = self.entries.clone();
        // A trim that has stopped at a segment may have deleted the entries before it.
        let trimmed = trim(&mut self.entries, bound);
        let counters = *self.entries.counters();
        let is_trimmed = |id: &EntryId| counters.length == 0 || *id < counters.first_id;
        let mut cursor = before.cursor(blocks);
        for name in names.iter().filter(|_| counters.length < before.counters().length) {
            let Some((_, group)) = self.with_group(name) else { continue };
            // These cannot be read again, so a failure must lead to a retry.
            while let Some(id) = group.queue().first_replayed().filter(is_trimmed) {
                group.queue_mut().set_replay(id, None);
            }
            let mut from = Some(before.counters().first_id);
            while let Some(id) =
                from.and_then(|from| Some(group.pending().iter_from(from).next()?.id)).filter(is_trimmed)
            {
                if group.queue().copy_of(id).is_none()
                    && let Some(entry) = cursor.get(id)?
                {
                    if !group.queue_mut().keep_fields(id, entry) {
                        break;
                    }
                    *room = room.map(|room| room.saturating_sub(KEPT_ENTRY_BYTES + entry.packed_len() as u64));
                }
                from = id.next();
            }
        }
        trimmed
    }

    /// The first entry up to the id `last` with which the copies of these groups would exceed `room`.
    fn first_without_room(
        &self,
        names: &[GroupName],
        last: EntryId,
        room: u64,
        blocks: &dyn Blocks,
    ) -> Result<Option<EntryId>, BlockError> {
        let mut cursor = self.entries.cursor(blocks);
        let mut needed: BTreeMap<EntryId, u64> = BTreeMap::new();
        for group in names.iter().filter_map(|name| self.groups.get(name)) {
            let ids = group.pending().iter_from(self.entries.counters().first_id).map(|pending| pending.id);
            let mut of_group = 0;
            for id in ids.take_while(|id| *id <= last).filter(|id| group.queue().copy_of(*id).is_none()) {
                let bytes = match cursor.get(id) {
                    Ok(Some(entry)) => KEPT_ENTRY_BYTES + entry.packed_len() as u64,
                    Ok(None) => continue,
                    // The copying ends there too.
                    Err(BlockError::Offloaded(_)) => break,
                    Err(error) => return Err(error),
                };
                of_group += bytes;
                if group.queue().room_for_copies() < of_group {
                    break;
                }
                *needed.entry(id).or_default() += bytes;
                if room < of_group {
                    break;
                }
            }
        }
        let mut total = 0;
        for (id, bytes) in needed {
            total += bytes;
            if room < total {
                return Ok(Some(id));
            }
        }
        Ok(None)
    }
}
