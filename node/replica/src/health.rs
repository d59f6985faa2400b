//! Whether clients should use this node, for health checks.

use millstream_node_types::NodeId;
use openraft::async_runtime::WatchReceiver;

use super::handle::Health;
use super::hold::HoldKind;
use super::outcome::Leadership;

/// A follower counts as behind if it lacks entries that the leader had committed this many leases ago. A linearizable
/// read waits two leases for such entries.
const BEHIND_AFTER_LEASES: u32 = 3;

/// Why clients should not use a node. The text is meant for operators.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Unhealthy {
    #[error("the node stops")]
    Stopping,
    #[error("the node was removed from its cluster")]
    Removed,
    /// These members belong to another cluster.
    #[error(
        "TWO CLUSTERS: the members {0:?} belong to another cluster than this node; delete no data directory, and see \
         \"Two clusters\" in docs/operations/troubleshooting.md"
    )]
    OtherClusters(Vec<NodeId>),
    #[error("no leader is known")]
    NoLeader,
    /// The node gets the messages of this leader, but cannot forward commands to it.
    #[error("the node cannot connect to the peer address of its leader, node {0}")]
    LeaderUnreachable(NodeId),
    /// The node follows a leader, but has not applied what that leader committed some seconds ago.
    #[error("the node is catching up with the leader")]
    Behind,
    #[error("the restored cluster waits for its members")]
    Forming,
    #[error("the cluster began empty beside the archive of an earlier one; see `millstream cluster health`")]
    EmptyStart,
    #[error("the leader is checking in the archive whether another cluster has the data")]
    Checking,
}

impl Health<'_> {
    /// Succeeds if this node can serve reads and writes now.
    pub fn check(self) -> Result<(), Unhealthy> {
        let shared = &self.replica.inner.shared;
        if !self.replica.is_ready() {
            return Err(Unhealthy::Stopping);
        }
        if shared.removal.is_known() {
            return Err(Unhealthy::Removed);
        }
        let foreign = shared.other_clusters.members();
        if !foreign.is_empty() {
            return Err(Unhealthy::OtherClusters(foreign.into_iter().collect()));
        }
        let leader = self.replica.inner.raft.metrics().borrow_watched().current_leader;
        if let Some(leader) = leader.filter(|leader| shared.contact.reach.is_unreachable(*leader)) {
            return Err(Unhealthy::LeaderUnreachable(leader));
        }
        let applied = *shared.applied.borrow();
        let lag_max = BEHIND_AFTER_LEASES * shared.config.raft.lease();
        match self.replica.leader().current() {
            _ if shared.hold.is_standby() && applied == 0 => Err(Unhealthy::Behind),
            leadership if !leadership.takes_calls() => Err(Unhealthy::NoLeader),
            Leadership::Follower { .. } if !shared.contact.is_current(applied, lag_max) => Err(Unhealthy::Behind),
            _ if self.replica.hold() == Some(HoldKind::Forming) => Err(Unhealthy::Forming),
            _ if self.replica.hold() == Some(HoldKind::Empty) => Err(Unhealthy::EmptyStart),
            Leadership::Leader { .. } if self.replica.standby().may_become_held() => Err(Unhealthy::Checking),
            _ => Ok(()),
        }
    }
}
