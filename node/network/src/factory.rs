//! The clients that openraft uses to call its peers.

use std::future::Future;
use std::sync::Arc;

use futures::Stream;
use millstream_node_types::wire::{log_id_to_pb, vote_to_pb};
use millstream_node_types::{NodeId, PeerNode, TypeConfig, Vote};
use millstream_node_world::RpcKind;
use millstream_proto::internal::v1 as pb;
use openraft::alias::SnapshotOf;
use openraft::base::{BoxFuture, BoxStream};
use openraft::errors::{RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{RPCOption, stream_append_sequential};
use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, SnapshotResponse, TransferLeaderRequest, TransferLeaderResponse,
    VoteRequest, VoteResponse,
};
use openraft::{OptionalSend, RaftNetworkFactory, RaftNetworkV2};

use super::convert::{append_to_pb, result_from_pb, unreachable, vote_request_to_pb, vote_response_from_pb};
use super::peers::{Peers, Target};
use super::replication::replicate;
use super::send_snapshot::send_snapshot;
use super::snapshot::SnapshotSource;

type Rpc<T> = Result<T, RPCError<TypeConfig>>;
type Answers<'s> = BoxStream<'s, Rpc<AppendResult<TypeConfig>>>;

/// Makes clients that share the channels of [`Peers`].
#[derive(Clone)]
pub struct NetworkFactory(pub Arc<Peers>);

impl NetworkFactory {
    fn client(&self, id: NodeId, node: &PeerNode, heartbeat: bool) -> PeerNetwork {
        let target = Target { id, address: node.peer_address.clone() };
        PeerNetwork { peers: self.0.clone(), target, heartbeat }
    }
}

impl RaftNetworkFactory<TypeConfig> for NetworkFactory {
    type Network = PeerNetwork;

    // This is also the client for votes, transfers and snapshots: each call selects its channel.
    async fn new_client(&mut self, target: NodeId, node: &PeerNode) -> PeerNetwork {
        self.client(target, node, false)
    }

    async fn new_heartbeat_client(&mut self, target: NodeId, node: &PeerNode) -> PeerNetwork {
        self.client(target, node, true)
    }
}

/// A client for one peer. Every failure is `Unreachable`, because openraft backs off on this error only.
pub struct PeerNetwork {
    peers: Arc<Peers>,
    target: Target,
    /// Appends by unary calls on the control channel. A heartbeat of openraft is a stream with one request. A gRPC
    /// stream for each one would cost more, and on the replication channel it would wait behind entries.
    heartbeat: bool,
}

impl PeerNetwork {
    fn envelope(&self) -> Option<pb::Envelope> {
        Some(self.peers.context.envelope(self.target.id))
    }
}

impl RaftNetworkV2<TypeConfig> for PeerNetwork {
    type SnapshotData = Box<dyn SnapshotSource>;

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<TypeConfig>,
        option: RPCOption,
    ) -> Rpc<AppendResult<TypeConfig>> {
        let request = pb::AppendRequest { envelope: self.envelope(), append: Some(append_to_pb(request)) };
        let answer = self
            .peers
            .call(&self.target, RpcKind::Heartbeat, option.soft_ttl(), request, |mut client, request| async move {
                client.append(request).await
            })
            .await
            .map_err(unreachable)?;
        let result = result_from_pb(answer.result).map_err(unreachable)?;
        if self.heartbeat {
            // A heartbeat names the last entry that the follower has confirmed.
            self.peers.context.heartbeat_answered(self.target.id, matches!(result, Err(AppendError::Conflict { .. })));
        }
        Ok(result)
    }

    fn stream_append<'s, S>(&'s mut self, input: S, option: RPCOption) -> BoxFuture<'s, Rpc<Answers<'s>>>
    where
        S: Stream<Item = AppendEntriesRequest<TypeConfig>> + OptionalSend + Unpin + 'static,
    {
        if self.heartbeat {
            return stream_append_sequential(self, input, option);
        }
        // The timeout in `option` is that of a heartbeat: three quarters of the interval. An answer here includes the fsync of the
        // peer, so `answer_timeout` applies instead.
        let answers = replicate(self.peers.clone(), self.target.clone(), input);
        Box::pin(async move { Ok(answers) })
    }

    async fn vote(&mut self, request: VoteRequest<TypeConfig>, option: RPCOption) -> Rpc<VoteResponse<TypeConfig>> {
        let request = pb::VoteRequest { envelope: self.envelope(), arguments: Some(vote_request_to_pb(&request)) };
        let answer = self
            .peers
            .call(&self.target, RpcKind::Vote, option.soft_ttl(), request, |mut client, request| async move {
                client.vote(request).await
            })
            .await
            .map_err(unreachable)?;
        vote_response_from_pb(answer.result).map_err(unreachable)
    }

    async fn pre_vote(&mut self, request: VoteRequest<TypeConfig>, option: RPCOption) -> Rpc<VoteResponse<TypeConfig>> {
        let request = pb::PreVoteRequest { envelope: self.envelope(), arguments: Some(vote_request_to_pb(&request)) };
        let answer = self
            .peers
            .call(&self.target, RpcKind::PreVote, option.soft_ttl(), request, |mut client, request| async move {
                client.pre_vote(request).await
            })
            .await
            .map_err(unreachable)?;
        vote_response_from_pb(answer.result).map_err(unreachable)
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: SnapshotOf<TypeConfig, Self::SnapshotData>,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        // The timeout in `option` is for one chunk of openraft's older protocol. `snapshot_idle_timeout` applies instead.
        tokio::select! {
            biased;
            closed = cancel => Err(StreamingError::Closed(closed)),
            sent = send_snapshot(&self.peers, &self.target, vote, snapshot.meta, snapshot.snapshot) => match sent {
                Ok(vote) => Ok(SnapshotResponse::new(vote)),
                Err(error) => Err(StreamingError::Unreachable(Unreachable::from_string(error))),
            },
        }
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<TypeConfig>,
        option: RPCOption,
    ) -> Rpc<TransferLeaderResponse<TypeConfig>> {
        self.peers.context.handing_over(request.from_leader().leader_id.term);
        let target_id = *request.to_node_id();
        let request = pb::TransferLeaderRequest {
            envelope: self.envelope(),
            from_leader: Some(vote_to_pb(request.from_leader())),
            last_log_id: request.last_log_id().map(log_id_to_pb),
            target_id,
        };
        let answer = self
            .peers
            .call(&self.target, RpcKind::Transfer, option.soft_ttl(), request, |mut client, request| async move {
                client.transfer_leader(request).await
            })
            .await;
        let problem = match answer {
            Ok(answer) if answer.accepted => return Ok(Ok(())),
            // The answer has no reason.
            Ok(_) => format!("node {} refuses to take over the leadership", self.target.id),
            Err(error) => error.to_string(),
        };
        // openraft sends this request to all voters. It starts an election if the new leader is not elected in time.
        if target_id == self.target.id {
            tracing::warn!(to = self.target.id, problem, "the transfer of leadership failed");
        }
        Err(unreachable(problem))
    }
}
