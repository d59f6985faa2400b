//! The calls that describe a stream.

use millstream_proto::v1 as pb;

use super::messages;
use crate::types::{Response, entries, entry, id};
use crate::{Client, Entry, EntryId, Error, StreamConfig};

/// The description of a stream (XINFO STREAM).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StreamInfo {
    /// The name of the stream.
    pub stream: String,
    /// Number of entries.
    pub length: u64,
    /// The last id generated or set. Deleting entries does not change it.
    pub last_id: EntryId,
    /// The greatest id deleted individually, not by trimming; 0-0 if there is none.
    pub max_deleted_id: EntryId,
    /// Number of entries ever appended.
    pub entries_added: u64,
    /// Number of consumer groups.
    pub groups: u64,
    /// The first entry; `None` if the stream is empty, and in [`StreamDetails`].
    pub first_entry: Option<Entry>,
    /// The last entry; `None` if the stream is empty, and in [`StreamDetails`].
    pub last_entry: Option<Entry>,
    /// Size of the entries in bytes: their packed fields and 16 bytes for each id.
    pub bytes: u64,
    /// The log index of the last command that changed the stream or one of its groups, for
    /// [`Batch::unchanged`](crate::Batch::unchanged).
    pub last_change_index: u64,
    /// The stream's settings.
    pub config: StreamConfig,
    /// Statistics of idempotent producers.
    pub producers: ProducerInfo,
}

/// Statistics of the idempotent producers of a stream.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct ProducerInfo {
    /// Producers with at least one remembered key.
    pub producers: u64,
    /// Remembered keys. Expired ones are removed within about a second.
    pub keys: u64,
    /// Number of appends ever made with a key.
    pub keys_added: u64,
    /// Number of appends ever recognized as duplicates.
    pub duplicates: u64,
}

impl Response for pb::GetStreamResponse {
    type Value = StreamInfo;

    fn value(self) -> StreamInfo {
        let pb::ProducerInfo { producers, keys, keys_added, duplicates } = self.producers.unwrap_or_default();
        StreamInfo {
            stream: self.stream,
            length: self.length,
            last_id: id(self.last_id),
            max_deleted_id: id(self.max_deleted_id),
            entries_added: self.entries_added,
            groups: self.groups,
            first_entry: self.first_entry.map(entry),
            last_entry: self.last_entry.map(entry),
            bytes: self.bytes,
            last_change_index: self.last_change_index,
            config: self.config.unwrap_or_default().into(),
            producers: ProducerInfo { producers, keys, keys_added, duplicates },
        }
    }
}

/// A request for the full description of a stream (XINFO STREAM FULL).
#[derive(Debug, Clone, PartialEq)]
pub struct InspectStream(pub(crate) pb::InspectStreamRequest);

impl InspectStream {
    /// Describes `stream` with its groups, consumers and pending entries.
    pub fn of(stream: impl Into<String>) -> Self {
        Self(pb::InspectStreamRequest { stream: stream.into(), ..Default::default() })
    }

    /// At most this many entries, and this many pending entries of each group and consumer: 1 to 10,000. Default: 10.
    pub fn count(mut self, entries: u32) -> Self {
        self.0.count = entries;
        self
    }
}

/// The full description of a stream.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StreamDetails {
    /// The description without the first and last entry.
    pub info: StreamInfo,
    /// The first entries.
    pub entries: Vec<Entry>,
    /// The groups, by name.
    pub groups: Vec<GroupDetails>,
    /// The size limit was reached: some groups, consumers or pending entries are missing.
    pub truncated: bool,
}

/// The description of a group with its consumers and pending entries.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GroupDetails {
    /// The name of the group.
    pub group: String,
    /// The last delivered id.
    pub last_delivered_id: EntryId,
    /// Number of entries that the group has read; `None` if unknown.
    pub entries_read: Option<u64>,
    /// Number of entries not delivered yet; `None` if unknown.
    pub lag: Option<u64>,
    /// Number of pending entries.
    pub pending_count: u64,
    /// Number of pending entries that were released and have no owner.
    pub released_count: u64,
    /// The first pending entries, by id.
    pub pending: Vec<PendingDetails>,
    /// The consumers, by name.
    pub consumers: Vec<ConsumerDetails>,
}

/// The description of a consumer with its pending entries.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConsumerDetails {
    /// The name of the consumer.
    pub consumer: String,
    /// Time of the last attempt to read or claim, in milliseconds since the Unix epoch.
    pub seen_ms: u64,
    /// Time when the consumer last received an entry, in milliseconds since the Unix epoch; `None` if never.
    pub active_ms: Option<u64>,
    /// Number of pending entries.
    pub pending_count: u64,
    /// The first pending entries, by id.
    pub pending: Vec<PendingDetails>,
}

/// A pending entry, with its stored times.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PendingDetails {
    /// The id of the entry, which may no longer be in the stream.
    pub id: EntryId,
    /// The owner; `None` if the entry was released.
    pub consumer: Option<String>,
    /// Time of the last delivery, in milliseconds since the Unix epoch; 0 if the entry was released.
    pub delivered_ms: u64,
    /// Number of deliveries.
    pub delivery_count: u64,
}

impl Response for pb::InspectStreamResponse {
    type Value = StreamDetails;

    fn value(self) -> StreamDetails {
        StreamDetails {
            info: self.stream.unwrap_or_default().value(),
            entries: entries(self.entries),
            groups: self.groups.into_iter().map(group).collect(),
            truncated: self.truncated,
        }
    }
}

fn group(details: pb::GroupDetails) -> GroupDetails {
    GroupDetails {
        group: details.group,
        last_delivered_id: id(details.last_delivered_id),
        entries_read: details.entries_read,
        lag: details.lag,
        pending_count: details.pending_count,
        released_count: details.released_count,
        pending: details.pending.into_iter().map(pending).collect(),
        consumers: details.consumers.into_iter().map(consumer).collect(),
    }
}

fn consumer(details: pb::ConsumerDetails) -> ConsumerDetails {
    let pb::ConsumerDetails { consumer, seen_ms, active_ms, pending_count, pending: first } = details;
    ConsumerDetails { consumer, seen_ms, active_ms, pending_count, pending: first.into_iter().map(pending).collect() }
}

fn pending(details: pb::PendingDetails) -> PendingDetails {
    let pb::PendingDetails { id: entry_id, consumer, delivered_ms, delivery_count } = details;
    PendingDetails { id: id(entry_id), consumer, delivered_ms, delivery_count }
}

impl Client {
    /// Describes a stream.
    pub async fn get_stream(&self, stream: impl Into<String>) -> Result<StreamInfo, Error> {
        self.send(messages::get_stream(stream)).await
    }

    /// Describes a stream with its groups, consumers and pending entries.
    pub async fn inspect_stream(&self, inspect: InspectStream) -> Result<StreamDetails, Error> {
        self.send(inspect.0).await
    }
}
