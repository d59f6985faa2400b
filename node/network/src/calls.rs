//! The calls of other nodes to this one. The replica implements them.

use futures::future::BoxFuture;
use futures::stream::BoxStream;
use millstream_node_types::{LeaderId, LogId, NodeId, SnapshotMeta, TypeConfig, Vote};
use millstream_proto::admin::v1::HealthFacts;
use openraft::raft::{AppendEntriesRequest, AppendResult, TransferLeaderRequest, VoteRequest, VoteResponse};

use super::digest::StateDigest;
use super::join::{JoinOutcome, JoinRequest};
use super::snapshot::{Reception, SnapshotBytes, SnapshotOffer, SnapshotSink};

/// Handles the requests that [`raft_service`](super::raft_service) has decoded. An `Err` is a failure of this node (its
/// Raft has stopped, its disk is full): the caller treats the node as unreachable and tries again later.
///
/// The future of a call is dropped when the caller disconnects.
#[tonic::async_trait]
pub trait RaftCalls: Send + Sync + 'static {
    /// A single AppendEntries: a heartbeat.
    async fn append(&self, request: AppendEntriesRequest<TypeConfig>) -> Result<AppendResult<TypeConfig>, String>;

    /// A stream of AppendEntries. Answers come in the order of the requests; an error ends them. `requests` ends when
    /// the caller has no more requests or has disconnected.
    fn stream_append(
        &self,
        requests: BoxStream<'static, AppendEntriesRequest<TypeConfig>>,
    ) -> BoxStream<'static, Result<AppendResult<TypeConfig>, String>>;

    /// RequestVote.
    async fn vote(&self, request: VoteRequest<TypeConfig>) -> Result<VoteResponse<TypeConfig>, String>;

    /// Pre-Vote: does not change the state of this node.
    async fn pre_vote(&self, request: VoteRequest<TypeConfig>) -> Result<VoteResponse<TypeConfig>, String>;

    /// The leader asks this node to take over. Returns whether it starts an election.
    async fn transfer_leader(&self, request: TransferLeaderRequest<TypeConfig>) -> Result<bool, String>;

    /// Another node offers a snapshot: receive it, perhaps from where an earlier attempt broke off, or wait until the
    /// one that is already here is installed.
    fn receive_snapshot(&self, offer: &SnapshotOffer) -> Result<Reception, String>;

    /// Installs the snapshot in `sink`, which is complete, and returns this node's vote afterwards. The installation
    /// continues if the future is dropped.
    fn install_snapshot(
        &self,
        offer: SnapshotOffer,
        sink: Box<dyn SnapshotSink>,
    ) -> BoxFuture<'static, Result<Vote, String>>;

    /// For a node that has lost its state: a new snapshot with everything that is applied here, or the existing one
    /// with the id `wanted`, of which the caller has a part. 0 stands for no id. The work continues if the caller
    /// disconnects.
    async fn newest_snapshot(&self, wanted: u64) -> Result<(SnapshotMeta, Box<dyn SnapshotBytes>), String>;

    /// Bytes that this node has copied for snapshots since its start. If the number does not grow, no snapshot makes progress.
    fn snapshot_progress(&self) -> u64;

    /// A log entry that covers every command acknowledged before the call. Only the leader can answer. It refuses a
    /// node that was removed from the cluster, because that node will never apply the entry. `vote` is the last vote of
    /// the caller.
    async fn read_index(
        &self,
        node_id: NodeId,
        incarnation: u64,
        vote: Option<LeaderId>,
    ) -> Result<LogId, ReadIndexRefused>;

    /// Resolves when this node begins to stop. Streams that would otherwise stay open end then.
    fn stopping(&self) -> BoxFuture<'static, ()> {
        Box::pin(std::future::pending())
    }

    /// The facts about health with which this node answers a probe, its own first.
    fn health_facts(&self) -> Vec<HealthFacts> {
        Vec::new()
    }

    /// Records the incarnation and the addresses of a member.
    async fn register(
        &self,
        node_id: NodeId,
        incarnation: u64,
        peer_address: String,
        client_address: String,
    ) -> Result<RegisterOutcome, String>;

    /// Adds a node that asks for it to the cluster. Waits for some time until the node has caught up.
    async fn join(&self, request: JoinRequest) -> JoinOutcome;

    /// Answers a message of [`agree_on_release`](crate::agree_on_release).
    async fn agree_on_release(&self, _message: String) -> Result<String, String> {
        Err("it is no standby".to_owned())
    }

    /// Returns the recent digests of this replica. `agreed` are the digests that a majority of voters agrees on, as
    /// found by the leader; a replica with a different one stops.
    async fn compare_digest(&self, agreed: Vec<StateDigest>) -> Vec<StateDigest>;
}

/// Why a node does not return a read index.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ReadIndexRefused {
    /// The node is not the leader.
    NotLeader {
        /// The leader, if the node knows it.
        leader_id: Option<NodeId>,
    },
    /// The node has not heard from a majority, or is stopping.
    Unavailable(String),
}

/// The result of a registration.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RegisterOutcome {
    /// Whether it is recorded in replicated state. If not, the receiver is not the leader, or the sender is not a member.
    pub recorded: bool,
    /// The leader that the receiver knows; 0 if none.
    pub leader_id: NodeId,
    /// The leader says that the sender was removed from the cluster.
    pub removed: bool,
}
