//! What the groups and indexes of a stream count in its quota.

use super::{GroupsUsage, Stream};
use crate::limits::{INDEXED_ENTRY_BYTES, SEGMENT_RECORD_BYTES};
use crate::types::names::GroupName;
use crate::types::quota::Usage;

impl Stream {
    /// The usage of the idempotency keys, the index of the key field, and the records of offloaded segments.
    pub(crate) fn usage_of_indexes(&self) -> Usage {
        let of_key_index = |field: &[u8]| field.len() as u64 + INDEXED_ENTRY_BYTES * self.entries.counters().length;
        let key_index = self.entries.key_field().map_or(0, |field| of_key_index(field));
        let key_index = key_index + self.entries.compaction().map_or(0, |settings| settings.byte_len() as u64);
        let segments = SEGMENT_RECORD_BYTES * self.entries.segments().map_or(0, |segments| segments.len());
        Usage::in_memory(self.producers().memory_bytes()) + Usage::stored(key_index + segments)
    }

    /// The usage of all groups. Only the first call visits them.
    pub(crate) fn usage_of_groups(&mut self) -> Usage {
        if self.groups.is_empty() {
            return Usage::default();
        }
        if let Some(GroupsUsage { open, others }) = self.groups_usage() {
            return *others + self.usage_of_group(open.as_ref());
        }
        let others = self.recount_groups();
        self.tracking.get_or_insert_default().usage = Some(GroupsUsage { open: None, others });
        others
    }

    /// The same from a visit of each group.
    pub(crate) fn recount_groups(&self) -> Usage {
        self.groups.iter().fold(Usage::default(), |sum, (name, group)| sum + group.usage(name))
    }

    /// Must be called before a group is added, changed or removed.
    #[inline]
    pub(super) fn open_for_quota(&mut self, name: &GroupName) {
        if let Some(GroupsUsage { open, others }) = self.groups_usage()
            && open.as_ref() != Some(name)
        {
            let others = *others + self.usage_of_group(open.as_ref()) - self.usage_of_group(Some(name));
            self.tracking.get_or_insert_default().usage = Some(GroupsUsage { open: Some(name.clone()), others });
        }
    }

    #[inline]
    fn groups_usage(&self) -> Option<&GroupsUsage> {
        self.tracking.as_ref()?.usage.as_ref()
    }

    #[inline(never)]
    fn usage_of_group(&self, name: Option<&GroupName>) -> Usage {
        name.and_then(|name| Some(self.groups.get(name)?.usage(name))).unwrap_or_default()
    }
}
