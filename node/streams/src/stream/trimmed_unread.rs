//! Counts the entries that a trim deletes before a group has read them, and takes them out of its lag.

use super::Stream;
use super::entries::Entries;
use super::group::Group;
use crate::encoding::block::{BlockError, Blocks};
use crate::limits::COUNTED_LOSS_BYTES_MAX;
use crate::types::entry_id::EntryId;

/// What reading an entry counts against [`COUNTED_LOSS_BYTES_MAX`] besides its fields.
const ENTRY_BYTES: u64 = 64;

/// Returns true if the fields of an entry decide whether the group would have received it.
fn depends_on_fields(group: &Group) -> bool {
    group.unread_after() < group.position().last_passed()
        || group.policy().is_some_and(|policy| policy.filter.is_some())
}

impl Stream {
    /// Calls `trim`, which deletes the oldest entries, and none after the id `last`.
    pub(super) fn count_trimmed_unread(
        &mut self,
        last: EntryId,
        unix_ms: u64,
        blocks: &dyn Blocks,
        trim: impl FnOnce(&mut Stream) -> Result<u64, BlockError>,
    ) -> Result<u64, BlockError> {
        let first = self.entries.counters().first_id;
        // A replayed entry becomes unread when DELREF ends its delivery.
        let may_lose =
            |group: &Group| group.unread_after() < last || group.queue().first_replayed().is_some_and(|id| id <= last);
        let behind = || self.groups.iter().filter(|(_, group)| may_lose(group));
        let names: Vec<_> = behind().map(|(name, _)| name.clone()).collect();
        // The blocks of the clone stay in the store until the next checkpoint.
        let needs_entries =
            !names.is_empty() && behind().any(|(_, it)| first <= it.position().last_id() || depends_on_fields(it));
        let before = needs_entries.then(|| self.entries.clone());
        let removed = trim(self)?;
        let counters = *self.entries.counters();
        let end = counters.first_id.prev().filter(|_| 0 < counters.length).unwrap_or(counters.last_id);
        let mut bytes_left = COUNTED_LOSS_BYTES_MAX;
        for name in names.iter().filter(|_| 0 < removed) {
            let is_behind = self.groups.get(name).is_some_and(|group| group.unread_after() < end);
            let Some((_, group)) = is_behind.then(|| self.with_group(name)).flatten() else { continue };
            let lost = match &before {
                Some(before) => count_lost(group, before, (end, counters.length), &mut bytes_left, blocks)?,
                None => removed,
            };
            group.position_mut().count_trimmed_unread(lost, unix_ms);
        }
        Ok(removed)
    }
}

/// The entries up to the id `end` were deleted from `before`, and `length` are left.
fn count_lost(
    group: &mut Group,
    before: &Entries,
    (end, length): (EntryId, u64),
    bytes_left: &mut u64,
    blocks: &dyn Blocks,
) -> Result<u64, BlockError> {
    let (mut lost, mut counted) = (0, group.unread_after());
    let mut is_complete = depends_on_fields(group);
    if is_complete {
        counted = counted.max(before.counters().first_id.prev().unwrap_or_default());
        let scanned = before.scan(counted, blocks, |entry| {
            let id = entry.id();
            is_complete = end < id || 0 < *bytes_left;
            if end < id || !is_complete {
                return false;
            }
            (counted, *bytes_left) = (id, bytes_left.saturating_sub(ENTRY_BYTES + entry.packed_len() as u64));
            let is_wanted = |group: &Group| group.policy().is_none_or(|policy| policy.admit(entry.packed()).is_some());
            let is_lost = group.queue_mut().forget_waiting(id)
                || group.uncount_deferred(entry)
                || !group.has_read_packed(id, entry.packed()) && is_wanted(group);
            lost += u64::from(is_lost);
            if is_lost && !group.stays_pending(id) {
                group.position_mut().uncount_rewound(id, 1);
            }
            true
        });
        match scanned {
            Err(BlockError::Offloaded(segment)) => is_complete = end < segment.first,
            scanned => scanned?,
        }
    }
    if !is_complete {
        lost += group.queue_mut().forget_waiting_in(counted, end);
        if !group.unread().deferred().is_empty() {
            lost += group.uncount_deferred_in(counted, end, before.estimate_up_to());
        }
        if group.position().last_id() < end {
            let after = counted.max(group.position().last_id());
            let new = before.count_after(after, blocks)?.saturating_sub(length);
            group.position_mut().uncount_rewound(after.next().unwrap_or(end), new);
            lost += new;
        }
    }
    Ok(lost)
}
