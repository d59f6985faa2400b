//! The members of the cluster, each as it describes itself.

use std::time::Duration;

use futures::future::join_all;
use millstream_streams::redis::table;

use crate::access::Caller;
use crate::network::NodeDescription;
use crate::replica::Leadership;
use crate::service::{Result, Service};

/// How long a member may take to describe itself.
const ANSWER_TIME_MAX: Duration = Duration::from_millis(200);

/// The cluster as one node sees it.
#[derive(Debug)]
pub(crate) struct ClusterView {
    /// Empty until known.
    pub(crate) cluster_id: String,
    pub(crate) committed_index: u64,
    /// By how many milliseconds the archive is behind; `None` without one.
    pub(crate) archive_lag_ms: Option<u64>,
    /// Why clients should not use this node.
    pub(crate) problem: Option<String>,
    pub(crate) nodes: Vec<NodeView>,
}

#[derive(Debug)]
pub(crate) struct NodeView {
    pub(crate) id: u64,
    pub(crate) is_voter: bool,
    /// The member answers the leader.
    pub(crate) is_connected: bool,
    pub(crate) is_disk_full: bool,
    /// Empty if the member has not registered yet.
    pub(crate) client_address: String,
    pub(crate) redis_address: Option<String>,
    /// `None` if the member did not answer in time, or runs a version that cannot describe itself.
    pub(crate) description: Option<NodeDescription>,
}

impl Service {
    pub(crate) fn node_id(&self) -> u64 {
        self.replica.config().node_id
    }

    /// The leader, if this node knows one that can serve calls, and the current term.
    pub(crate) fn leader_and_term(&self) -> (Option<u64>, u64) {
        let leader = match self.replica.leadership() {
            Leadership::Leader { .. } => Some(self.node_id()),
            Leadership::Follower { leader } => Some(leader.node_id),
            Leadership::NoLeader => None,
        };
        (leader, self.replica.position().term)
    }

    /// Asks all members about themselves.
    pub(crate) async fn cluster_for(&self, caller: &Caller) -> Result<ClusterView> {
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
                true => Some(self.describe()),
                false => self.replica.describe_peer(member.node_id, ANSWER_TIME_MAX).await,
            },
        });
        Ok(ClusterView {
            nodes: join_all(nodes.collect::<Vec<_>>()).await,
            cluster_id: status.cluster_id.to_string(),
            committed_index: status.committed_index,
            archive_lag_ms: status.archive.as_ref().map(|archive| archive.lag.as_millis() as u64),
            problem: self.replica.health().err().map(|problem| problem.to_string()),
        })
    }

    pub(in crate::service) fn describe(&self) -> NodeDescription {
        NodeDescription {
            version: env!("CARGO_PKG_VERSION").to_owned(),
            applied_index: self.replica.position().applied_index,
            disk_free_bytes: self.replica.free_bytes(),
            memory_bytes: crate::metrics::resident_bytes(),
            certificate_expiry_s: self.certificates.iter().filter_map(|tls| tls.first_expiry()).min(),
        }
    }
}
