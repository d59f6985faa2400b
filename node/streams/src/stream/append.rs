//! Appends an entry to a stream. [`Entries`](super::entries::Entries) keeps it in the last block, until a checkpoint stores that block.

use super::Stream;
use super::group::Group;
use crate::types::entry::Fields;
use crate::types::entry_id::EntryId;

/// Where the fields of a new entry come from. The size of the next checkpoint is estimated from the bytes of the commands, so fields
/// from the state must be counted apart.
#[derive(Debug, Clone, Copy)]
pub(crate) enum FieldsFrom {
    Command,
    /// For example, those of a scheduled entry or of a dead letter.
    State,
}

impl Stream {
    /// Appends an entry. Its id must be greater than the last id.
    pub(crate) fn append(&mut self, id: EntryId, fields: &Fields, from: FieldsFrom) {
        let has_filters = self.tracking.as_ref().is_some_and(|tracking| !tracking.filtering.is_empty());
        if has_filters && self.has_timers() {
            let previous = self.entries.last_live().unwrap_or_default();
            self.store_entry(id, fields, from);
            self.skip_filtered(previous, id, fields);
        } else {
            self.store_entry(id, fields, from);
        }
    }

    /// Appends an entry without an effect on the groups.
    #[inline]
    pub(crate) fn store_entry(&mut self, id: EntryId, fields: &Fields, from: FieldsFrom) {
        match from {
            FieldsFrom::Command => self.entries.append(id, fields),
            FieldsFrom::State => self.entries.append_copy(id, fields),
        }
    }

    /// Moves the groups that have read up to `previous` past the new entry `id`, if their filters reject it. Otherwise each of their
    /// waiting readers would write a log entry only to skip it.
    ///
    /// A group without consumers, or a paused one, skips nothing, so that a wrong filter can still be corrected.
    fn skip_filtered(&mut self, previous: EntryId, id: EntryId, fields: &Fields) {
        let skips = |group: &Group| {
            (previous..id).contains(&group.position().last_id())
                && group.policy().is_some_and(|policy| policy.filter.is_some() && !policy.accepts(fields))
                && 0 < group.consumers().count()
                && !group.limits().is_paused()
        };
        let names = self.tracking.iter().flat_map(|tracking| tracking.filtering.iter());
        let names: Vec<_> = names.filter(|name| self.groups.get(name).is_some_and(|it| skips(it))).cloned().collect();
        for name in &names {
            let Some((entries, group)) = self.with_group(name) else { continue };
            group.set_position(id, group.position().entries_read_at(id, entries.counters()));
            group.count_filtered(id);
        }
    }
}
