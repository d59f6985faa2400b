//! Moves the parts of a stream to another one, for a merge.

use std::sync::Arc;

use super::Stream;
use super::group::Group;
use super::schedule::Named;
use crate::types::entry_id::EntryId;
use crate::types::names::GroupName;

impl Stream {
    /// Removes a group without its rows, of which only the head depends on the stream. The same command must delete this stream.
    pub(crate) fn take_group(&mut self, name: &GroupName) -> Option<Group> {
        self.open_for_quota(name);
        let mut group = Arc::unwrap_or_clone(self.groups.remove(name)?);
        self.group_changes.get_or_insert_default().bytes -= std::mem::take(&mut group.counted_bytes);
        group.mark_head();
        group.newly_finished = None;
        Some(group)
    }

    /// Adds the idempotency keys and the schedule of another stream. If both have a name, that of the other one stays.
    pub(crate) fn add_keys_and_schedule(&mut self, other: &Stream) {
        for (producer, key, id) in other.producers().export() {
            if self.producers().find(&producer, &key).is_none() {
                let keys_max = self.config.idempotency_keys_max;
                self.producers_mut().record(&producer, &key, id, keys_max);
            }
        }
        let Some(schedule) = &other.schedule else { return };
        let own = self.schedule_mut();
        own.reserve_tickets(schedule.added());
        for name in schedule.named().keys() {
            own.remove_named(name);
        }
        for (ticket, fields) in schedule.iter_from(EntryId::MIN) {
            // Both streams may have given a ticket. The new one is for the entry that was here.
            let name = own.name_of(ticket).cloned();
            if let Some(replaced) = own.set(ticket, Some(fields.clone())) {
                own.reserve_tickets(own.added().saturating_add(1));
                let moved = EntryId::new(ticket.ms, own.added());
                own.set(moved, Some(replaced));
                if let Some(name) = name {
                    own.set_named(&name, Some(Named::Once(moved)));
                }
            }
        }
        for (name, named) in schedule.named() {
            own.set_named(name, Some(named.clone()));
        }
    }
}
