//! Moves idle groups past a new entry that their filters reject. Otherwise each of their waiting readers would write a log entry only
//! to skip it.

use super::Stream;
use super::group::Group;
use crate::types::entry::Fields;
use crate::types::entry_id::EntryId;

impl Stream {
    /// Appends an entry for a producer. `is_copy`: see [`Entries::append_copy`](super::entries::Entries::append_copy).
    pub(crate) fn append(&mut self, id: EntryId, fields: &Fields, is_copy: bool) {
        let has_filters = self.tracking.as_ref().is_some_and(|tracking| !tracking.filtering.is_empty());
        if !(has_filters && self.has_timers()) {
            return self.store_entry(id, fields, is_copy);
        }
        let previous = self.entries.last_live().unwrap_or_default();
        self.store_entry(id, fields, is_copy);
        self.skip_filtered(previous, id, fields);
    }

    /// The same without an effect on the groups.
    #[inline]
    pub(crate) fn store_entry(&mut self, id: EntryId, fields: &Fields, is_copy: bool) {
        if is_copy { self.entries.append_copy(id, fields) } else { self.entries.append(id, fields) }
    }

    /// A group without consumers, or a paused one, skips nothing, so that a wrong filter can still be corrected.
    fn skip_filtered(&mut self, previous: EntryId, id: EntryId, fields: &Fields) {
        let skips = |group: &Group| {
            (previous..id).contains(&group.last_id())
                && group.policy().is_some_and(|policy| policy.filter.is_some() && !policy.accepts(fields))
                && 0 < group.consumer_count()
                && !group.is_paused()
        };
        let names = self.tracking.iter().flat_map(|tracking| tracking.filtering.iter());
        let names: Vec<_> = names.filter(|name| self.groups.get(name).is_some_and(|it| skips(it))).cloned().collect();
        for name in &names {
            let Some((entries, group)) = self.with_group(name) else { continue };
            group.set_position(id, entries.counters().entries_read_after(group.entries_read(), group.last_id(), id));
            group.count_filtered(id);
        }
    }
}
