//! The configuration of a plan's nodes.

use millstream_node::config::{Engine, Limits, LogOptions, RaftTimes};
use serde::{Deserialize, Serialize};

/// The bytes of entries in a segment of the object store.
pub const OFFLOAD_SEGMENT_BYTES: u64 = 16 << 10;

/// Configuration of the nodes. Sizes are so small that segments are rolled, logs are purged, snapshots are sent and
/// backpressure occurs within a minute.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct SetupPlan {
    /// Number of voters: 3 or 5.
    pub nodes: u8,
    /// Additional machines, for nodes that join.
    pub spares: u8,
    pub engine: EnginePlan,
    /// Size of a log segment, in bytes.
    pub segment_bytes: u64,
    /// Log entries kept in memory for followers, in bytes.
    pub tail_bytes_max: u64,
    /// Entries kept in the log behind the checkpoint. A follower that is further behind needs a snapshot.
    pub entries_kept: u64,
    /// Size limit of the log that is kept for followers that receive a snapshot or catch up, in bytes. If it is
    /// exceeded, they need another snapshot.
    #[serde(default = "transfer_bytes_of_old_plans")]
    pub transfer_bytes_kept: u64,
    /// Number of entries between checkpoints.
    pub checkpoint_entries: u64,
    /// Changed bytes that cause a checkpoint.
    pub dirty_bytes: u64,
    /// Changed bytes above which apply waits for a checkpoint. Not less than `dirty_bytes`.
    pub dirty_bytes_max: u64,
    /// Free disk space in bytes below which a node refuses commands that add data. 0: unlimited.
    pub reserve_bytes: u64,
    /// Interval at which the leader compares the replicas, in milliseconds. 0: never.
    pub compare_ms: u64,
    /// Read rate of the scrub, in bytes per second. 0: no scrub.
    pub scrub_bytes_per_second: u64,
    /// Duration of a sync, in milliseconds.
    pub sync_ms: u64,
    /// Maximum latency of a network segment, in milliseconds. The minimum is 1.
    pub latency_ms_max: u64,
    /// Delay before a node that has stopped is started again, in milliseconds.
    pub restart_ms: u64,
    /// Time limit for the commit of a proposal, in milliseconds. After that its outcome is unknown.
    pub call_time_max_ms: u64,
    /// Interval of the heartbeats, in milliseconds. Timeouts of elections do not depend on it.
    pub heartbeat_ms: u64,
    /// Larger commands on values and effects of scripts are written in parts of this many bytes.
    pub part_bytes: u64,
    /// The window of the archive, in milliseconds. 0: there is no archive.
    pub archive_window_ms: u64,
}

/// The server's default, for plans without this field.
fn transfer_bytes_of_old_plans() -> u64 {
    LogOptions::default().bytes_kept_for_transfer
}

/// The engine of the state store.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, clap::ValueEnum)]
#[serde(rename_all = "snake_case")]
pub enum EnginePlan {
    /// In memory, with one file for each checkpoint.
    Memory,
    /// redb on the simulated disk.
    Redb,
    /// sled in real temporary files, without power cuts and faults of disks.
    Sled,
}

impl From<EnginePlan> for Engine {
    fn from(engine: EnginePlan) -> Self {
        match engine {
            EnginePlan::Memory => Self::Memory,
            EnginePlan::Redb => Self::Redb,
            EnginePlan::Sled => Self::Sled,
        }
    }
}

impl Default for SetupPlan {
    fn default() -> Self {
        Self {
            nodes: 3,
            spares: 0,
            engine: EnginePlan::Memory,
            // Small enough for many segments, and for a snapshot after an outage of a few seconds.
            segment_bytes: 128 << 10,
            tail_bytes_max: 64 << 10,
            entries_kept: 300,
            transfer_bytes_kept: 512 << 10,
            checkpoint_entries: 250,
            dirty_bytes: 256 << 10,
            dirty_bytes_max: 128 << 20,
            reserve_bytes: 0,
            compare_ms: 2_000,
            scrub_bytes_per_second: 4 << 20,
            sync_ms: 3,
            latency_ms_max: 12,
            restart_ms: 1_000,
            call_time_max_ms: Limits::default().call_time_max.as_millis() as u64,
            heartbeat_ms: RaftTimes::default().heartbeat_ms,
            part_bytes: LogOptions::default().part_bytes as u64,
            archive_window_ms: 0,
        }
    }
}
