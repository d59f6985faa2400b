//! What a group remembers for the options in [`crate::flow`].

use std::collections::BTreeMap;

use millstream_streams::{EntryId, Policy};

#[derive(Debug, Clone, Default)]
pub struct Flow {
    /// Failed deliveries since the last success, until the circuit breaker opens.
    pub failures: u64,
    /// When the next probe may be delivered.
    pub probe_ms: Option<u64>,
    /// By value. `None`: the whole group.
    pub buckets: BTreeMap<Option<u64>, Bucket>,
    /// The value that had the last turn.
    pub last_value: u64,
    /// The waiting entries have their places from an earlier policy.
    pub must_reclassify: bool,
    /// No lease ends before this time, because the lease was shortened.
    pub leases_last_until_ms: u64,
}

#[derive(Debug, Clone, Copy, Default)]
pub struct Bucket {
    pub(crate) next_ns: u128,
    /// A timer ends the wait.
    pub(crate) is_blocked: bool,
    /// A consumer has asked for that wait.
    pub(crate) is_held: bool,
}

/// When a ready entry has its turn.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Place {
    /// The values take turns in the order of this hash.
    pub(crate) value: u64,
    pub(crate) priority: f64,
}

/// A partition: numbers for the tenant, and for the ordering key or the priority.
pub(crate) type TenantPart = (u64, u64);

/// The deferred entries of such a partition.
#[derive(Debug, Clone, Copy)]
pub struct Range {
    pub(crate) after: EntryId,
    pub(crate) last: EntryId,
    pub(crate) entries: u64,
    /// The number of waiting entries at which the range is read.
    pub(crate) refill_at: usize,
}

/// What a group had read when it started its look-ahead again.
#[derive(Debug, Clone)]
pub struct Rewind {
    pub(crate) after: EntryId,
    pub(crate) last: EntryId,
    /// The entries that were waiting then, or at a later rewind.
    pub(crate) unread: Vec<EntryId>,
    /// The policy by which the ranges were made.
    pub(crate) policy: Policy,
    pub(crate) ranges: BTreeMap<TenantPart, Range>,
}
