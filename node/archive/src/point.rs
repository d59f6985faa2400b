//! Points in the history of a cluster.

use std::fmt;

use millstream_text::time::{self, Zone};
use serde::Serialize;

/// The state after a log entry.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
pub struct Point {
    pub log_index: u64,
    /// The time of the last command up to that entry, in milliseconds since the Unix epoch.
    pub unix_ms: u64,
}

/// A range of points that can all be restored.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub struct Window {
    pub first: Point,
    pub last: Point,
}

/// Where a replay of the log ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Until {
    /// After the last entry of the archive.
    End,
    /// After the entry with this index.
    Index(u64),
    /// Before the entry with this index, which the archive must have.
    BeforeIndex(u64),
    /// Before the first command at or after this time, in milliseconds since the Unix epoch, or else at the end. A replay
    /// refuses a time that a step of the clock has made ambiguous.
    BeforeTime(u64),
}

impl Until {
    /// Returns true if the replay includes the entry of this point.
    pub fn includes(self, point: Point) -> bool {
        match self {
            Until::End => true,
            Until::Index(index) => point.log_index <= index,
            Until::BeforeIndex(index) => point.log_index < index,
            Until::BeforeTime(unix_ms) => point.unix_ms < unix_ms,
        }
    }
}

impl fmt::Display for Point {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "log index {} ({})", self.log_index, time::format(self.unix_ms, Zone::Utc))
    }
}

impl fmt::Display for Window {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "from {} to {}", self.first, self.last)
    }
}
