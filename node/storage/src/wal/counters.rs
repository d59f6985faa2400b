//! Counters of the log since it was opened.

use std::sync::atomic::{AtomicBool, AtomicU64};

use millstream_node_metrics::Histogram;

#[derive(Debug, Default)]
pub(super) struct Counters {
    pub(super) syncs: AtomicU64,
    pub(super) sync_times: Histogram,
    pub(super) batches: AtomicU64,
    pub(super) entries: AtomicU64,
    pub(super) bytes: AtomicU64,
    /// Whether the flusher waits for free disk space.
    pub(super) waits_for_space: AtomicBool,
}

/// Counters since the log was opened. Use differences of two readings for syncs per entry or bytes per sync.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct LogCounts {
    /// Syncs of batches. Syncs that prepare a new segment are not counted.
    pub syncs: u64,
    pub batches: u64,
    /// Durable entries of all Raft groups.
    pub entries: u64,
    /// Bytes of all batches written.
    pub bytes: u64,
}
