//! Segments: objects in the object store with consecutive old blocks of a stream.

use std::fmt;

use minicbor::{Decode, Encode};

use super::entry_id::EntryId;

/// The name of a segment.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
pub struct SegmentId {
    /// No stream can get a record of the segment after this time, in milliseconds of the state's clock. So a segment that has no
    /// record then is garbage, whatever is still on its way to the log.
    #[n(0)]
    pub deadline_ms: u64,
    #[n(1)]
    pub random: u64,
}

impl fmt::Display for SegmentId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:020}-{}", self.deadline_ms, self.random)
    }
}

/// A segment and its place.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct SegmentRef {
    /// The incarnation of the stream.
    #[n(0)]
    pub stream: u64,
    /// The id of its first entry.
    #[n(1)]
    pub first: EntryId,
    #[n(2)]
    pub id: SegmentId,
}

/// How much of a stream stays on the nodes. An entry moves to the object store when it is beyond one of the limits. Without any
/// limit, all entries stay or return.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Encode, Decode)]
pub struct LocalLimits {
    /// By the time in an entry's id.
    #[n(0)]
    pub max_age_ms: Option<u64>,
    #[n(1)]
    pub max_bytes: Option<u64>,
}
