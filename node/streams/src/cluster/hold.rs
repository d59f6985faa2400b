//! The hold of a cluster, during which it serves reads and refuses writes.

use minicbor::{Decode, Encode};

/// Why a cluster accepts no writes.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum ClusterHold {
    /// It waits for an operator, because it was restored, or began empty beside the archive of an earlier cluster.
    #[n(0)]
    Restored,
    /// It was restored, and waits until all its members have the data.
    #[n(1)]
    Forming,
    /// A standby takes its place.
    #[n(2)]
    Switch(#[n(0)] Switch),
}

/// A planned switch to a standby.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Switch {
    /// The id of the cluster that the standby becomes. It also tells two attempts apart.
    #[n(0)]
    pub successor_id: String,
    /// The name of the standby, so that a repeated switch cannot release a second one. Empty if it has taken over without a switch.
    #[n(1)]
    pub standby: String,
    /// The log index of the command that has stopped the writes. The state machine sets it.
    #[n(2)]
    pub stopped_at: u64,
    /// The standby may accept writes, so the switch can no longer be aborted.
    #[n(3)]
    pub is_final: bool,
    /// The node that has found a base of the successor. Nodes may be its standby from then on, so not even force aborts the switch.
    #[n(4)]
    pub found_by: Option<u64>,
}
