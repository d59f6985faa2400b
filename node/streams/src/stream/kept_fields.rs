//! Keeps the fields of pending entries that a trim deletes, so that a group with a policy can still retry them, or write them
//! to its dead-letter stream.

use super::Stream;
use super::entries::Entries;
use super::group::Group;
use super::trim::Bound;
use crate::encoding::block::{BlockError, Blocks};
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

    /// Calls `trim`, which deletes at most `limit` of the oldest entries until `bound` holds.
    pub(super) fn trim_and_keep(
        &mut self,
        (bound, limit): (Bound, Option<u64>),
        blocks: &dyn Blocks,
        trim: impl FnOnce(&mut Entries) -> Result<u64, BlockError>,
    ) -> Result<u64, BlockError> {
        let mut names: Vec<GroupName> = Vec::new();
        if self.has_timers()
            && let Some(last) = self.entries.last_trimmable(bound, limit)
        {
            names.extend(self.groups_that_keep(last).cloned());
        }
        if names.is_empty() {
            return trim(&mut self.entries);
        }
        // The blocks of the clone stay in the store until the next checkpoint.
        let before = self.entries.clone();
        // A trim that has stopped at a segment may have deleted the entries before it.
        let trimmed = trim(&mut self.entries);
        let counters = *self.entries.counters();
        let is_trimmed = |id: &EntryId| counters.length == 0 || *id < counters.first_id;
        let mut cursor = before.cursor(blocks);
        for name in names.iter().filter(|_| counters.length < before.counters().length) {
            let Some((_, group)) = self.with_group(name) else { continue };
            // These cannot be read again, so a failure must lead to a retry.
            while let Some(id) = group.first_replayed().filter(is_trimmed) {
                group.set_replay(id, None);
            }
            let mut from = Some(before.counters().first_id);
            while let Some(id) =
                from.and_then(|from| Some(group.pending().iter_from(from).next()?.id)).filter(is_trimmed)
            {
                if group.copy_of(id).is_none()
                    && let Some(entry) = cursor.get(id)?
                    && !group.keep_fields(id, entry)
                {
                    break;
                }
                from = id.next();
            }
        }
        trimmed
    }
}
