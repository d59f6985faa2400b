//! Lets deferred entries wait, by the [lists of their ids](crate::stream::group::unread::deferred_ids).

use super::ranges::Ranges;
use super::scan::Scan;
use crate::encoding::block::BlockError;
use crate::limits::{BLOCK_BYTES, SCAN_BYTES_PER_WORK};
use crate::stream::entries::Cursor;
use crate::stream::group::Group;
use crate::stream::group::policy::Class;
use crate::stream::group::unread::{DeferredRange, Partition};
use crate::types::entry_id::EntryId;

impl Scan<'_> {
    /// Fills the partitions that are half empty.
    pub(super) fn refill(&mut self, group: &mut Group) -> Result<(), BlockError> {
        let mut from = EntryId::MIN;
        while !self.is_spent()
            && let Some((start, partition)) = group.unread().first_to_refill(from)
            && start < group.unread().listed_up_to()
        {
            self.work += 1;
            let refilled = self.refill_from_list(group, partition);
            if let Err(BlockError::Offloaded(segment)) = refilled {
                from = self.entries.record_of(segment).map_or(EntryId::MAX, |record| record.last);
            }
            self.up_to_segment(refilled)?;
        }
        Ok(())
    }

    /// Takes entries out of the range of a partition until that is full. The range then begins directly before its next entry.
    pub(crate) fn refill_from_list(&mut self, group: &mut Group, owner: Partition) -> Result<(), BlockError> {
        let Some(mut range) = group.unread().deferred_range(owner) else { return Ok(()) };
        let mut ranges = Ranges::new(group.unread().listed_up_to());
        let taken = self.take_listed(group, owner, &mut range, &mut ranges);
        ranges.set(owner, range);
        ranges.store(group);
        taken
    }

    fn take_listed(
        &mut self,
        group: &mut Group,
        owner: Partition,
        range: &mut DeferredRange,
        ranges: &mut Ranges,
    ) -> Result<(), BlockError> {
        let counters = self.entries.counters();
        let trimmed = if counters.length == 0 { Some(range.last) } else { counters.first_id.prev() };
        range.after = range.after.max(trimmed.unwrap_or_default());
        let implied = group.class_of(owner);
        let (mut cursor, mut block_end) = (self.entries.cursor(self.blocks), EntryId::MIN);
        while let Some(lists) = group.deferred_ids_mut()
            && let ids @ [_, ..] = &lists.next_ids(owner, range.after, self.blocks)?[..]
        {
            for &id in ids {
                range.after = id.prev().unwrap_or_default();
                if self.is_spent() || !group.has_room(owner) {
                    return Ok(());
                }
                self.work += 1;
                // Usually the entry need not be read before its delivery.
                let classified = match implied {
                    Some(class) if counters.max_deleted_id < id => Some((class, owner)),
                    _ => self.read_class(group, id, &mut cursor, &mut block_end)?,
                };
                range.after = id;
                let Some((class, partition)) = classified else { continue };
                if group.position().skips(id) {
                    continue;
                }
                // A redrive or a forced claim has been faster, or the group was moved back.
                if group.stays_pending(id) || group.unread().waiting(id).is_some() {
                    if owner.is_whole_tenant() {
                        ranges.include(group, id, partition);
                    }
                    continue;
                }
                range.uncount(1);
                if !(owner.is_whole_tenant() && ranges.defer(group, id, partition)) {
                    self.add_waiting(group, id, class, partition);
                }
            }
        }
        range.after = range.after.max(group.unread().listed_up_to()).min(range.last);
        Ok(())
    }

    /// Returns `None` if the entry was deleted. `block_end` is the last id in the block that was read last.
    fn read_class(
        &mut self,
        group: &Group,
        id: EntryId,
        cursor: &mut Cursor<'_>,
        block_end: &mut EntryId,
    ) -> Result<Option<(Class, Partition)>, BlockError> {
        if *block_end < id {
            *block_end = self.entries.round_up(id, true);
            self.work += BLOCK_BYTES as u64 / SCAN_BYTES_PER_WORK;
        }
        let Some(entry) = cursor.get_outlined(id, || group.outlined_fields())? else { return Ok(None) };
        self.examine(entry);
        Ok(group.classify(entry.packed()))
    }
}
