//! The events for which blocked readers and subscribers wait.

use std::sync::Arc;

use super::channel::Message;
use super::names::{GroupName, Key, StreamName};
use super::value_type::ValueType;

/// A change that waiting readers may wait for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Change {
    /// Entries were appended.
    Appended {
        stream: StreamName,
        entries: u64,
    },
    /// A stream was deleted with its groups.
    StreamDeleted {
        stream: StreamName,
    },
    /// All streams were deleted.
    AllDeleted,
    /// Pending entries of a group were released.
    Released {
        stream: StreamName,
        group: GroupName,
        entries: u64,
    },
    /// A group that has a policy, or was paused, can deliver at least one entry. `entries` is an estimate of their number.
    Available {
        stream: StreamName,
        group: GroupName,
        entries: u64,
    },
    /// A list or a sorted set has got this many elements more.
    Filled {
        key: Key,
        kind: ValueType,
        elements: u64,
    },
    /// A message for the subscribers of all nodes.
    Published(Arc<Message>),
    GroupDeleted {
        stream: StreamName,
        group: GroupName,
    },
    /// The position of a group was lowered, so it may have entries to deliver that are not new.
    GroupMovedBack {
        stream: StreamName,
        group: GroupName,
    },
}
