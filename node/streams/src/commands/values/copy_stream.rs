//! COPY of a stream.

use crate::commands::common::apply::{Context, Stop};
use crate::limits::{COPIED_ENTRIES_MAX, COPIED_STREAM_BYTES_MAX};
use crate::stream::config::{Extensions, StreamConfig};
use crate::stream::counters::Counters;
use crate::stream::entries::key_index::cleaner::Cleaned;
use crate::stream::group::Group;
use crate::types::blob::Blob;
use crate::types::compaction::Compaction;
use crate::types::entry::Entry;
use crate::types::entry_id::EntryId;
use crate::types::names::{GroupName, StreamName};
use crate::types::refusal::Refusal;

/// The approximate memory of a copied entry, pending entry, consumer or group besides its fields, in bytes.
const ITEM_BYTES: u64 = 128;

/// The entries, settings and groups of a stream, without policies, scheduled entries and idempotency keys.
pub(super) struct StreamCopy {
    entries: Vec<Entry>,
    counters: Counters,
    config: StreamConfig,
    extensions: Extensions,
    key_field: Option<Blob>,
    compaction: Option<Compaction>,
    cleaned: Cleaned,
    groups: Vec<(GroupName, Group)>,
    memory_bytes: u64,
}

impl StreamCopy {
    /// Refuses a stream that is too large to copy in one log entry.
    pub(super) fn read(name: &StreamName, context: &mut Context<'_>) -> Result<StreamCopy, Stop> {
        let first_token = context.state.first_token();
        let keyspace = &mut context.state.keyspace;
        let stream = keyspace.find_stream(name)?;
        let counters = *stream.entries.counters();
        let (config, extensions) = (*stream.config(), stream.extended_settings().unwrap_or_default());
        let (key_field, compaction) = (stream.entries.key_field().cloned(), stream.entries.compaction().cloned());
        let cleaned = stream.entries.cleaned();
        let in_groups: u64 = stream.groups.values().map(|it| 1 + it.pending().len() + it.consumers().count()).sum();
        Refusal::check_limit("copied entries", counters.length + in_groups, COPIED_ENTRIES_MAX)?;
        Refusal::check_limit("copied bytes", counters.bytes, COPIED_STREAM_BYTES_MAX)?;
        let mut entries = Vec::new();
        stream.entries.scan(EntryId::MIN, context.blocks, |entry| {
            entries.push(entry.to_entry());
            true
        })?;
        let incarnations = keyspace.incarnations() + 1..;
        let groups: Vec<_> = stream
            .groups
            .iter()
            .zip(incarnations)
            .map(|((name, it), n)| (name.clone(), it.copy(n, first_token)))
            .collect();
        groups.iter().for_each(|_| _ = keyspace.next_incarnation());
        let memory_bytes = counters.bytes + ITEM_BYTES * (counters.length + in_groups);
        Ok(StreamCopy { entries, counters, config, extensions, key_field, compaction, cleaned, groups, memory_bytes })
    }

    /// Creates the stream, whose key must not exist.
    pub(super) fn write(self, name: &StreamName, expires_at_ms: Option<u64>, context: &mut Context<'_>) {
        let Counters { last_id, entries_added, max_deleted_id, .. } = self.counters;
        let keyspace = &mut context.state.keyspace;
        keyspace.stream_or_create(name, None);
        keyspace.set_key_field(name, self.key_field.as_ref());
        let mut stream = keyspace.stream_or_create(name, None);
        stream.entries.set_compaction(self.compaction.as_ref());
        stream.entries.count_cleaned(self.cleaned);
        stream.set_config(self.config);
        stream.change_extensions(|extensions| *extensions = self.extensions);
        self.entries.iter().for_each(|entry| stream.entries.append_copy(entry.id, &entry.fields));
        stream.entries.set_last_id(last_id, entries_added, max_deleted_id);
        self.groups.into_iter().for_each(|(name, group)| stream.add_group(name, group));
        stream.touch(context.index);
        context.state.keyspace.set_expiry(name, expires_at_ms, context.index);
        context.state.uncounted_bytes = context.state.uncounted_bytes.wrapping_add(self.memory_bytes);
    }
}
