//! Whether a group has finished the last entry of a recurring schedule.

use super::Stream;
use super::group::Group;
use crate::encoding::block::{BlockError, Blocks};
use crate::types::entry_id::EntryId;

impl Stream {
    /// Whether a group has an entry pending or will still deliver it. `None` if only the entry itself can tell.
    pub(crate) fn is_known_unfinished(&self, group: &Group, id: EntryId) -> Option<bool> {
        let counters = self.entries.counters();
        if group.pending().get(id).is_some() || group.unread().waiting(id).is_some() {
            Some(true)
        } else if id < counters.first_id || self.entries.last_live() < Some(id) {
            Some(false)
        } else if group.position().has_passed(id) {
            if group.has_deferred() || group.position().is_rewound() { None } else { Some(false) }
        } else if self.entries.last_live() == Some(id) {
            Some(true)
        } else {
            // The greatest deleted id does not show that the entry exists, because XSETID can lower it.
            None
        }
    }

    /// The same for an entry that is not pending, by reading its block. For an offloaded entry, the position of the group decides.
    pub(crate) fn is_unread(&self, group: &Group, id: EntryId, blocks: &dyn Blocks) -> Result<bool, BlockError> {
        if self.entries.offloaded_at(id).is_some() {
            return Ok(group.unread_after() < id);
        }
        Ok(self.entries.cursor(blocks).get(id)?.is_some_and(|entry| !group.has_read_packed(id, entry.packed())))
    }
}
