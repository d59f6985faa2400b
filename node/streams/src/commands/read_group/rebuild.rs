//! Repairs the unread entries of a group after a change, in bounded steps. Usually there is nothing to do.

use std::collections::BTreeMap;

use super::scan::Scan;
use crate::encoding::block::{BlockError, EntryRef};
use crate::limits::HOLD_WORK;
use crate::stream::group::Group;
use crate::types::entry_id::EntryId;

impl Scan<'_> {
    /// Applies a new filter, or a new field for tenants or priorities.
    pub(super) fn follow_policy(&mut self, group: &mut Group) -> Result<(), BlockError> {
        if group.must_rewind() {
            // After a rewind, the group could not deliver even its local entries without this segment.
            match self.entries.early_id_after(group.unread_after()).and_then(|id| self.entries.offloaded_at(id)) {
                Some(segment) => self.missing = Some(segment),
                None => group.rewind_for_policy(self.entries),
            }
        }
        self.reclassify_waiting(group, Group::reclassify)
    }

    /// Applies a changed policy to the waiting entries. Offloaded ones stay as they are, so that no read waits for the object store.
    pub(crate) fn reclassify_waiting(
        &mut self,
        group: &mut Group,
        reclassify: fn(&mut Group, EntryRef<'_>),
    ) -> Result<(), BlockError> {
        let mut cursor = self.entries.cursor(self.blocks);
        while !self.is_spent() && group.limits().reclassify_after().is_some() {
            let next = group.to_reclassify().next();
            if let Some(id) = next.filter(|id| self.entries.offloaded_at(*id).is_none())
                && let Some(entry) = cursor.get(id)?
            {
                self.examine(entry);
                reclassify(group, entry);
            }
            // Each entry may be in another block.
            self.work += HOLD_WORK;
            group.limits_mut().set_reclassify_after(next);
        }
        Ok(())
    }

    /// Finds the ids of the deferred entries again, and counts them, if the group lacks some. It reads each entry
    /// once, and leaves half of the work for the other steps, which deliver the entries that wait or are listed.
    pub(super) fn rebuild_pages(&mut self, group: &mut Group) -> Result<(), BlockError> {
        let Some(start) = group.unread().rebuild_after() else { return Ok(()) };
        if group.unread().listed_up_to() == EntryId::MIN {
            group.begin_rebuild(self.entries.counters().last_id);
        }
        let mut found = BTreeMap::new();
        let (mut reached, mut is_complete) = (start, true);
        let scanned = group.scan_unread(self.entries, start, self.blocks, |group, entry| {
            if group.position().last_id() < entry.id() {
                return false;
            }
            is_complete = self.work < self.work_max / 2 && self.examine(entry);
            if !is_complete {
                return false;
            }
            reached = entry.id();
            self.work += group.position().rewind_work();
            if let Some((partition, range)) = group.range_with(reached, entry.packed()) {
                let (range, ids) = found.entry(partition).or_insert((range, Vec::new()));
                ids.push(reached);
                if !group.stays_pending(reached) {
                    range.recount();
                }
            }
            true
        });
        match scanned {
            Err(BlockError::Offloaded(segment)) => {
                is_complete = group.position().last_id() < segment.first;
                if group.refill_after().is_some() {
                    self.missing.get_or_insert(segment);
                }
            }
            scanned => scanned.map(drop)?,
        }
        for (partition, (range, ids)) in found {
            group.deferred_ids_to_fill().extend(partition, &ids, reached);
            group.set_deferred_range(partition, range);
        }
        if is_complete {
            group.change_ranges(|range| range.entries = range.recounted.take().unwrap_or(0));
        }
        group.deferred_ids_to_fill().set_listed_up_to(if is_complete { EntryId::MAX } else { reached });
        self.is_rebuilding = !is_complete && start < reached;
        Ok(())
    }
}
