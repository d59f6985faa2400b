//! Asks members of a cluster, known only by their addresses, to add this node.

use std::time::Duration;

use millstream_node_types::NodeId;
use millstream_node_world::World;
use millstream_proto::internal::v1 as pb;

use super::link::Link;
use super::options::NetworkOptions;

/// The question of a node that may not belong to a cluster yet.
#[derive(Debug, Clone)]
pub struct JoinRequest {
    /// The id of the asking node.
    pub node_id: NodeId,
    /// That of its data directory; 0 if there is none yet.
    pub incarnation: u64,
    /// Its address for other nodes, as `host:port`.
    pub peer_address: String,
    /// Changes nothing.
    pub only_ask: bool,
}

/// What a member answers.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct JoinOutcome {
    /// The node that answers.
    pub node_id: NodeId,
    /// The cluster of that node; empty if it belongs to none yet, or does not know the members.
    pub cluster_id: String,
    /// Whether a node of the asking node's id and another incarnation has registered in this cluster; or whether the asking
    /// node was removed, and the cluster has a majority without it.
    pub is_used: bool,
    /// Whether the asking node's id is that of a member.
    pub is_member: bool,
    /// Whether the asking node has a vote now.
    pub is_voter: bool,
    /// The leader's address for other nodes if the member does not lead; empty if it knows none.
    pub leader_address: String,
    /// Why the asking node has no vote yet. If it has only asked: why it must not form an empty cluster.
    pub problem: String,
}

/// Asks the node at an address.
pub async fn ask_to_join(
    world: &World,
    address: &str,
    request: JoinRequest,
    timeout: Duration,
) -> Result<JoinOutcome, String> {
    let JoinRequest { node_id, incarnation, peer_address, only_ask } = request;
    let link = Link::new(world, address, &NetworkOptions::default()).map_err(|error| error.to_string())?;
    let mut client = link.client();
    let asking = client.join(pb::JoinRequest { node_id, peer_address, only_ask, incarnation });
    let answer = tokio::time::timeout(timeout, asking).await.map_err(|_| format!("{address} does not answer"))?;
    let answer = answer.map_err(|status| format!("{address}: {}", status.message()))?.into_inner();
    let pb::JoinResponse { cluster_id, is_used, is_voter, leader_address, problem, is_member, node_id } = answer;
    Ok(JoinOutcome { node_id, cluster_id, is_used, is_member, is_voter, leader_address, problem })
}
