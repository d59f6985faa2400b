//! The faults of a plan, with their times and targets.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::disk::DiskFault;
use crate::json::no_fields;
use crate::rpc::RpcFault;

/// The names of all actions; see [`Action::name`].
pub const ACTIONS: &[&str] = &[
    "isolate",
    "split",
    "ring",
    "bridge",
    "one_way",
    "flap",
    "swizzle",
    "slow",
    "hold",
    "client_cut",
    "rpc",
    "kill",
    "power_cut",
    "crash_at_step",
    "pause",
    "clock",
    "disk",
    "replace",
    "transfer",
    "backup",
];

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Step {
    /// Start in milliseconds since the clients work.
    pub at_ms: u64,
    /// Duration in milliseconds. The final repair ends a fault early.
    pub for_ms: u64,
    pub action: Action,
}

/// The nodes that an action affects. Resolved when the action starts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Target {
    /// This node, from 1. Numbers wrap around.
    Node(u8),
    /// The leader, or the first node if there is none.
    Leader,
    /// The n-th node after the leader, from 0. Numbers wrap around.
    Follower(u8),
    /// A bare majority: this node, from 1, and the following ones, wrapping around.
    Majority(u8),
    All,
    /// The clients; no node.
    Clients,
}

/// Directions in which a link is broken, seen from the target.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Direction {
    #[default]
    Both,
    /// Only incoming data is lost.
    In,
    /// Only outgoing data is lost.
    Out,
}

/// Which nodes the clients reach during a partition.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ClientSide {
    #[default]
    All,
    /// Only the targets.
    Inside,
    /// Only the other nodes.
    Outside,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(tag = "do", rename_all = "snake_case", deny_unknown_fields)]
pub enum Action {
    /// Disconnects each target from all other nodes and from the clients.
    Isolate {
        target: Target,
        #[serde(default)]
        direction: Direction,
    },
    /// Partitions the nodes into the targets and the others.
    Split {
        target: Target,
        #[serde(default)]
        clients: ClientSide,
    },
    /// Each node reaches only its neighbours in a ring, so that each has a different majority. With three nodes, each
    /// node can send only to the next one.
    #[serde(deserialize_with = "no_fields")]
    Ring,
    /// Partitions the other nodes into two halves that both reach the target.
    Bridge { target: Target },
    /// Loses everything sent from one group to the other.
    OneWay { from: Target, to: Target },
    /// Disconnects and reconnects the targets repeatedly.
    Flap {
        target: Target,
        /// Duration of each state, in milliseconds.
        period_ms: u64,
    },
    /// Holds back the data of random nodes, one after the other in the first half, and releases them in another order
    /// in the second half.
    Swizzle {
        /// Seed of the nodes and their order.
        #[serde(default)]
        draw: u64,
    },
    /// Increases the latency of the targets.
    Slow {
        target: Target,
        /// Maximum latency, in milliseconds.
        latency_ms: u64,
    },
    /// Holds back all data from and to the targets, and delivers it at the end.
    Hold { target: Target },
    /// Disconnects the clients from the targets.
    ClientCut {
        target: Target,
        #[serde(default)]
        direction: Direction,
    },
    /// Injects a fault into single calls between nodes.
    Rpc { fault: RpcFault },
    /// Kills the processes of the targets, and starts them again at the end.
    Kill { target: Target },
    /// Cuts the power of all targets at the same time, and restores it at the end.
    PowerCut {
        target: Target,
        /// Whether to wait up to two seconds until the targets write to their disks.
        #[serde(default)]
        while_writing: bool,
    },
    /// Kills the process of the target just before a step of its disk, and starts it again at the end.
    CrashAtStep {
        target: Target,
        /// Number of the step, from 1.
        step: u64,
        /// Counts the steps from the n-th sync of a directory instead of from now. 0: from now.
        #[serde(default)]
        names: u64,
        /// Whether the power is cut as well.
        #[serde(default)]
        power: bool,
    },
    /// Stops the targets' time. Data sent to them arrives at the end.
    Pause { target: Target },
    /// Changes the clocks of the targets.
    Clock { target: Target, fault: ClockFault },
    /// Starts a node on a spare machine and replaces the target by it. Retries until this succeeds, also after the end
    /// of the step. Does nothing if another replacement is in progress or no machine is left.
    Replace {
        /// The node to remove.
        target: Target,
        /// Whether to add the new voter first and remove the old one in a second change; otherwise one change does
        /// both.
        #[serde(default)]
        in_two: bool,
    },
    /// Transfers leadership to the target.
    Transfer { target: Target },
    /// Makes a backup.
    #[serde(deserialize_with = "no_fields")]
    Backup,
    /// Injects a fault into the disks of the targets.
    Disk { target: Target, fault: DiskFault },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum ClockFault {
    /// The wall clock is wrong by this time, forwards or backwards.
    Jump { ms: i64 },
    /// Both clocks are too fast or too slow, by at most half a million parts per million.
    Drift { ppm: i64 },
    /// The wall clock stops.
    Frozen,
    /// Timers and the monotonic clock jump forward, so that all timers due within that time fire at once.
    Ahead { ms: u64 },
}

impl Step {
    /// Start, as time since the clients work.
    pub fn at(&self) -> Duration {
        Duration::from_millis(self.at_ms)
    }

    /// End, as time since the clients work.
    pub fn end(&self) -> Duration {
        Duration::from_millis(self.at_ms.saturating_add(self.for_ms))
    }
}

impl Action {
    /// Whether the action needs all files to be on the simulated disk.
    pub fn needs_simulated_disk(&self) -> bool {
        matches!(self, Self::PowerCut { .. } | Self::CrashAtStep { power: true, .. } | Self::Disk { .. })
    }

    /// Its name in JSON.
    pub fn name(&self) -> &'static str {
        match self {
            Self::Isolate { .. } => "isolate",
            Self::Split { .. } => "split",
            Self::Ring => "ring",
            Self::Bridge { .. } => "bridge",
            Self::OneWay { .. } => "one_way",
            Self::Flap { .. } => "flap",
            Self::Swizzle { .. } => "swizzle",
            Self::Slow { .. } => "slow",
            Self::Hold { .. } => "hold",
            Self::ClientCut { .. } => "client_cut",
            Self::Rpc { .. } => "rpc",
            Self::Kill { .. } => "kill",
            Self::PowerCut { .. } => "power_cut",
            Self::CrashAtStep { .. } => "crash_at_step",
            Self::Pause { .. } => "pause",
            Self::Clock { .. } => "clock",
            Self::Replace { .. } => "replace",
            Self::Transfer { .. } => "transfer",
            Self::Backup => "backup",
            Self::Disk { .. } => "disk",
        }
    }
}
