//! The members of the cluster, each as it describes itself.

use std::time::Duration;

use futures::future::join_all;
use millstream_node_access::Caller;
use millstream_node_network::NodeDescription;
use millstream_node_replica::Leadership;
use millstream_streams::redis::table;

use crate::{Admin, Result};

/// How long a member may take to describe itself.
const ANSWER_TIME_MAX: Duration = Duration::from_millis(200);

/// The cluster as one node sees it.
#[derive(Debug)]
pub struct ClusterView {
    /// Empty until known.
    pub cluster_id: String,
    pub committed_index: u64,
    /// By how many milliseconds the archive is behind; `None` without one.
    pub archive_lag_ms: Option<u64>,
    /// Why clients should not use this node.
    pub problem: Option<String>,
    pub nodes: Vec<NodeView>,
}

#[derive(Debug)]
pub struct NodeView {
    pub id: u64,
    pub is_voter: bool,
    /// The member answers the leader.
    pub is_connected: bool,
    pub is_disk_full: bool,
    /// Empty if the member has not registered yet.
    pub client_address: String,
    pub redis_address: Option<String>,
    /// `None` if the member did not answer in time, or runs a version that cannot describe itself.
    pub description: Option<NodeDescription>,
}

impl Admin {
    pub fn node_id(&self) -> u64 {
        self.replica.config().node_id
    }

    /// The leader, if this node knows one that can serve calls, and the current term.
    pub fn leader_and_term(&self) -> (Option<u64>, u64) {
        let leader = match self.replica.leader().current() {
            Leadership::Leader { .. } => Some(self.node_id()),
            Leadership::Follower { leader } => Some(leader.node_id),
            Leadership::NoLeader => None,
        };
        (leader, self.replica.position().term)
    }

    /// Asks all members about themselves.
    pub async fn cluster_for(&self, caller: &Caller) -> Result<ClusterView> {
        caller.check(const { table::named("cluster|status") }, [].into_iter())?;
        let status = self.replica.status();
        let nodes = status.members.iter().map(async |member| NodeView {
            id: member.node_id,
            is_voter: member.voter,
            is_connected: member.is_connected,
            is_disk_full: status.nodes_without_room.contains(&member.node_id),
            client_address: member.client_address.clone(),
            redis_address: member.redis_address.clone(),
            description: match member.node_id == status.node_id {
                true => Some(self.service.node().describe()),
                false => self.replica.remote().describe_peer(member.node_id, ANSWER_TIME_MAX).await,
            },
        });
        Ok(ClusterView {
            nodes: join_all(nodes.collect::<Vec<_>>()).await,
            cluster_id: status.cluster_id.to_string(),
            committed_index: status.committed_index,
            archive_lag_ms: status.archive.as_ref().map(|archive| archive.lag.as_millis() as u64),
            problem: self.replica.health().check().err().map(|problem| problem.to_string()),
        })
    }
}
