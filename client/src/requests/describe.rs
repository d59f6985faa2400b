//! The calls that describe a stream.

use millstream_proto::v1 as pb;

use super::messages;
use crate::types::{Response, entries};
use crate::{Client, Entry, Error, GroupDetails, StreamInfo};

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

impl Response for pb::InspectStreamResponse {
    type Value = StreamDetails;

    fn value(self) -> StreamDetails {
        StreamDetails {
            info: self.stream.unwrap_or_default().value(),
            entries: entries(self.entries),
            groups: self.groups.into_iter().map(GroupDetails::from_message).collect(),
            truncated: self.truncated,
        }
    }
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
