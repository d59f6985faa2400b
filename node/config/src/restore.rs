//! The options with which empty nodes restore a cluster at their start.

use std::sync::Arc;

use millstream_objects::ObjectStore;

/// What the initial members restore if none of them has data.
#[derive(Debug, Clone)]
pub struct RestoreOptions {
    /// The location of the archive.
    pub store: Arc<dyn ObjectStore>,
    pub point: RestorePoint,
}

/// Where a restore ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RestorePoint {
    /// At the end of the archive.
    Latest,
    /// After the log entry with this index.
    Index(u64),
    /// Before the log entry with this index.
    BeforeIndex(u64),
    /// Before the first command at or after this time, in milliseconds since the Unix epoch.
    BeforeTime(u64),
}
