//! How the log uses memory and disk.

use std::time::Duration;

#[derive(Debug, Clone)]
pub struct WalOptions {
    /// Size of a segment in bytes: 64 MiB. A larger append gets a segment of its own.
    pub segment_bytes: u64,
    /// Bytes of a batch: 4 MiB. Further frames go into the next batch.
    pub flush_bytes_max: usize,
    /// Bytes of the newest entries kept in memory, per Raft group: 64 MiB. Entries that are not durable yet are kept in any
    /// case.
    pub tail_bytes_max: usize,
    /// Files of purged segments that are kept for reuse, which saves writing zeros: 2.
    pub spares_max: usize,
    /// An append waits while this many bytes are queued and not on stable storage: 64 MiB.
    pub unsynced_bytes_max: usize,
    /// Whether this directory has had a log. If so, opening fails if there is none, and does not create one.
    pub must_exist: bool,
    /// How long a sync takes if the flusher runs as a task (simulation). `None`: until other tasks have run.
    pub simulated_sync_latency: Option<Duration>,
}

impl Default for WalOptions {
    fn default() -> Self {
        Self {
            segment_bytes: 64 << 20,
            flush_bytes_max: 4 << 20,
            tail_bytes_max: 64 << 20,
            spares_max: 2,
            unsynced_bytes_max: 64 << 20,
            must_exist: false,
            simulated_sync_latency: None,
        }
    }
}
