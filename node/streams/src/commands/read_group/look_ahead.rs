//! Moves the position of a group with a policy. Each entry on the way is skipped, delivered, waits or is deferred.

use super::ranges::Ranges;
use super::scan::Scan;
use crate::encoding::block::BlockError;
use crate::limits::HOLD_WORK;
use crate::stream::group::Group;
use crate::stream::group::policy::expiry::DeadlineClock;
use crate::stream::group::policy::{Class, Policy};
use crate::types::budget::Budget;
use crate::types::entry_id::EntryId;

impl Scan<'_> {
    /// Passes entries up to the end of the stream, and selects none.
    pub(crate) fn look_ahead(&mut self, group: &mut Group, budget: &mut Budget) -> Result<(), BlockError> {
        self.pass_entries(group, Ranges::new(group.unread().listed_up_to()), 0, budget)?;
        // After a rewind, the entry at the earlier position may be gone.
        let (position, entries_read) = group.position().lag_position();
        if group.position().last_id() < position && self.entries.last_live() <= Some(group.position().last_id()) {
            group.set_position(position, entries_read);
        }
        Ok(())
    }

    /// Passes entries until it has selected `count` that need not wait, and have not expired by `clock`. The caller delivers them.
    pub(super) fn take_new(
        &mut self,
        group: &mut Group,
        count: usize,
        clock: DeadlineClock,
        budget: &mut Budget,
    ) -> Result<Vec<EntryId>, BlockError> {
        if count == 0 {
            return Ok(Vec::new());
        }
        self.clock = clock;
        self.pass_entries(group, Ranges::new(group.unread().listed_up_to()), count, budget)
    }

    pub(crate) fn pass_entries(
        &mut self,
        group: &mut Group,
        mut ranges: Ranges,
        count: usize,
        budget: &mut Budget,
    ) -> Result<Vec<EntryId>, BlockError> {
        let mut ids = Vec::new();
        let last_pending = group.pending().last().map(|pending| pending.id);
        let has_tenants = group.policy().and_then(Policy::turn_field).is_some();
        let rewind_work = group.position().rewind_work();
        let scanned = group.scan_unread(self.entries, group.position().last_id(), self.blocks, |group, entry| {
            if group.is_stalled() {
                return false;
            }
            let id = entry.id();
            // Both are false unless the group passes these entries for the second time.
            let was_read = group.position_mut().skips_after_rewind(id, entry.packed());
            let is_pending = Some(id) <= last_pending && group.stays_pending(id);
            self.work += rewind_work;
            let classified = group.classify(entry.packed());

            if 0 < count
                && !(was_read || is_pending)
                && let Some((Class { key, place: None }, partition)) = classified
                && key.is_none_or(|key| !group.queue().has_key(key))
                && ranges.get(group, partition).is_none()
            {
                if let Some(reason) = group.limits().expiry_reason(id, entry.packed(), self.clock) {
                    if !self.examine(entry) {
                        return false;
                    }
                    self.work += HOLD_WORK;
                    group.expire(id, reason);
                } else if budget.admit(entry.packed_len() as u64) {
                    if let Some(key) = key {
                        group.queue_mut().take_key(id, key);
                    }
                    ids.push(id);
                } else {
                    return false;
                }
                group.position_mut().uncount_rewound(id, 1);
                self.move_past(group, id);
                return ids.len() < count;
            }

            if !self.examine(entry) {
                return false;
            }
            if !(was_read || is_pending) {
                group.position_mut().uncount_rewound(id, 1);
            }
            match classified {
                _ if was_read => {}
                None if is_pending => {}
                None => group.count_filtered(id),
                Some((_, partition)) if is_pending => {
                    if !ranges.include(group, id, partition.whole_tenant()) {
                        ranges.include(group, id, partition);
                    }
                }
                Some((class, partition)) => {
                    let is_tenant_deferred = has_tenants && ranges.defer(group, id, partition.whole_tenant());
                    if !is_tenant_deferred && !ranges.defer(group, id, partition) {
                        group.note_arrival(partition);
                        self.add_waiting(group, id, class, partition);
                    }
                }
            }
            self.move_past(group, id);
            true
        });
        ranges.store(group);
        group.move_past_skipped(self.up_to_segment(scanned)?.flatten());
        Ok(ids)
    }
}
