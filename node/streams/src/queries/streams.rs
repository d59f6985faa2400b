//! XINFO STREAM, and the list of streams.

use std::ops::Bound;

use minicbor::{Decode, Encode};

use crate::state::State;
use crate::stream::config::StreamConfig;
use crate::types::entry_id::EntryId;
use crate::types::names::{Key, StreamName};
use crate::types::refusal::Refusal;

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct StreamInfo {
    /// Number of entries.
    #[n(0)]
    pub length: u64,
    /// The last generated or given id. Deletion does not lower it.
    #[n(1)]
    pub last_id: EntryId,
    /// The greatest id that was deleted by id; 0-0 if none. Trimming does not count.
    #[n(2)]
    pub max_deleted_id: EntryId,
    /// Number of entries ever appended.
    #[n(3)]
    pub entries_added: u64,
    #[n(4)]
    pub groups: u64,
    /// The id of the oldest entry; `None` if the stream is empty.
    #[n(5)]
    pub first: Option<EntryId>,
    /// The id of the newest entry; `None` if the stream is empty.
    #[n(6)]
    pub last: Option<EntryId>,
    /// Size of all entries in bytes: their packed fields, and 16 for each id.
    #[n(7)]
    pub bytes: u64,
    /// The log index of the last command that changed the stream or one of its groups.
    #[n(8)]
    pub last_change_index: u64,
    #[n(9)]
    pub config: StreamConfig,
    /// Number of producers with at least one idempotency key.
    #[n(10)]
    pub producers: u64,
    /// Number of idempotency keys. Expired keys are removed within about a second, and before any command that they
    /// would affect.
    #[n(11)]
    pub idempotency_keys: u64,
    /// Number of appends ever made with an idempotency key.
    #[n(12)]
    pub idempotency_keys_added: u64,
    /// Number of appends ever rejected as duplicates.
    #[n(13)]
    pub idempotency_duplicates: u64,
}

/// A stream in a list.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StreamSummary {
    pub stream: StreamName,
    /// Number of entries.
    pub length: u64,
    /// The last generated or given id.
    pub last_id: EntryId,
    pub groups: u64,
}

impl State {
    /// The last generated or given id (`$`); 0-0 if the stream does not exist.
    pub fn last_id(&self, stream: &StreamName) -> EntryId {
        self.keyspace.stream(stream).map_or(EntryId::MIN, |stream| stream.entries.counters().last_id)
    }

    /// The id of the last entry that was not deleted (`+`); `None` if the stream is empty or does not exist.
    pub fn last_entry_id(&self, stream: &StreamName) -> Option<EntryId> {
        self.keyspace.stream(stream)?.entries.last_live()
    }

    /// Returns true if the stream has an entry with a greater id.
    pub fn has_entries_after(&self, stream: &StreamName, after: EntryId) -> bool {
        self.last_entry_id(stream).is_some_and(|last| after < last)
    }

    /// Refuses with `StreamNotFound`.
    pub fn stream_info(&self, stream: &StreamName) -> Result<StreamInfo, Refusal> {
        let last_change_index = self.last_change_index(stream).unwrap_or_default();
        let stream = self.keyspace.find_stream(stream)?;
        let counters = stream.entries.counters();
        Ok(StreamInfo {
            length: counters.length,
            last_id: counters.last_id,
            max_deleted_id: counters.max_deleted_id,
            entries_added: counters.entries_added,
            groups: stream.groups.len() as u64,
            first: (counters.length > 0).then_some(counters.first_id),
            last: stream.entries.last_live(),
            bytes: counters.bytes,
            last_change_index,
            config: *stream.config(),
            producers: stream.producers().len() as u64,
            idempotency_keys: stream.producers().keys() as u64,
            idempotency_keys_added: stream.producers().counters().added,
            idempotency_duplicates: stream.producers().counters().duplicates,
        })
    }

    /// At most `count` streams after `after`, in the order of their keys: all, or those in the database of `prefix` whose names
    /// start with its name.
    pub fn list_streams(&self, prefix: Option<&Key>, after: Option<&StreamName>, count: usize) -> Vec<StreamSummary> {
        self.keyspace
            .streams_from(after.max(prefix).map_or(Bound::Unbounded, Bound::Included))
            .take_while(|(name, _)| prefix.is_none_or(|prefix| name.starts_with(prefix)))
            .filter(|(name, _)| after != Some(name))
            .take(count)
            .map(|(name, stream)| StreamSummary {
                stream: name.clone(),
                length: stream.entries.counters().length,
                last_id: stream.entries.counters().last_id,
                groups: stream.groups.len() as u64,
            })
            .collect()
    }
}
