//! Which streams a list has, and in which order.

use std::cmp::Ordering;

use millstream_streams::{StreamInfo, StreamName};

use super::rows::{Compare, Rows};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StreamList {
    /// A text that the name of a stream must contain, in any database.
    pub name: String,
    pub rows: Rows<StreamColumn>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StreamColumn {
    Name,
    Length,
    Bytes,
    Groups,
    LastEntry,
}

#[derive(Debug)]
pub struct StreamPage {
    pub streams: Vec<(StreamName, StreamInfo)>,
    /// The number of streams that match, on all pages.
    pub total: u64,
    /// When the list was begun, in milliseconds since the Unix epoch.
    pub time_ms: u64,
}

impl Compare<(StreamName, StreamInfo)> for StreamColumn {
    fn compare(
        self,
        (left_name, left): &(StreamName, StreamInfo),
        (right_name, right): &(StreamName, StreamInfo),
    ) -> Ordering {
        match self {
            Self::Name => left_name.cmp(right_name),
            Self::Length => left.length.cmp(&right.length),
            Self::Bytes => left.bytes.cmp(&right.bytes),
            Self::Groups => left.groups.cmp(&right.groups),
            Self::LastEntry => left.last.cmp(&right.last),
        }
    }
}
