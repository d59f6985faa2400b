//! The gRPC service for other nodes: decodes a request, checks the sender, makes the call, and adds an envelope to the
//! answer.
//!
//! Status codes: `FAILED_PRECONDITION` is a refusal of the sender (see [`identity`](super::identity)),
//! `INVALID_ARGUMENT` an invalid message, `DATA_LOSS` a damaged snapshot, `ABORTED` a failure of this node.

use std::sync::Arc;

use bytes::Bytes;
use futures::StreamExt;
use futures::stream::BoxStream;
use hyper::server::conn::http2::Builder;
use hyper_util::rt::TokioExecutor;
use millstream_node_types::wire::{WireError, leader_id_from_pb, leader_id_to_pb, log_id_to_pb, snapshot_meta_from_pb};
use millstream_node_types::{NodeId, TypeConfig};
use millstream_node_world::{World, spawn};
use millstream_proto::admin::v1::UserUsage;
use millstream_proto::internal::v1 as pb;
use millstream_proto::internal::v1::execute_waiting_response::Step;
use millstream_proto::internal::v1::raft_service_server::{RaftService, RaftServiceServer};
use millstream_streams::Proposal;
use openraft::raft::AppendEntriesRequest;
use parking_lot::Mutex;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status, Streaming};

use super::calls::{RaftCalls, ReadIndexRefused};
use super::commands::{self, Execute, Executed, Stored};
use super::convert::{
    append_from_pb, present_vote, result_to_pb, transfer_from_pb, vote_request_from_pb, vote_response_to_pb,
};
use super::describe::NodeDescription;
use super::digest::StateDigest;
use super::fetch_snapshot;
use super::identity::PeerContext;
use super::join::{JoinOutcome, JoinRequest};
use super::link::FRAME_BYTES;
use super::membership::{self, ChangeOutcome, MemberChange, MembershipError};
use super::options::{LOGGED_BYTES_MAX, NetworkOptions};
use super::receive_snapshot::Receiver;
use super::snapshot::SnapshotOffer;
use super::throttle::Throttle;

/// Messages of a snapshot transfer that are prepared before the connection takes them.
const SNAPSHOT_ANSWERS: usize = 2;
/// A command that has taken longer may have a large result, which is therefore encoded on another thread.
const LARGE_RESULT_TIME: std::time::Duration = std::time::Duration::from_millis(100);

/// Executes on the leader what followers ask for. A call is dropped when the caller goes away.
#[tonic::async_trait]
pub trait CommandCalls: Send + Sync + 'static {
    /// Executes a command for the node `from`. Calls `on_blocked` when the call begins to wait, possibly several times.
    async fn execute(&self, from: NodeId, call: Execute<'_>, on_blocked: &(dyn Fn() + Sync)) -> Executed;

    /// Changes the membership, unless the users have changed after the log index `users_at`.
    async fn change_members(&self, change: MemberChange, users_at: u64) -> Result<ChangeOutcome, MembershipError>;

    /// Where a log entry is on stable storage; `None`: this node does not lead.
    fn stored(&self, log_index: u64) -> Option<Stored>;

    /// Describes this node. Any node answers, not only the leader.
    fn describe(&self) -> NodeDescription;

    /// The named Redis connections of this node, as lines of CLIENT LIST. Any node answers.
    fn named_clients(&self) -> String;

    /// What the clients of each user have done at this node. Any node answers.
    fn usage(&self) -> Vec<UserUsage>;
}

/// The service for the peer port.
pub fn raft_service(
    world: World,
    calls: Arc<dyn RaftCalls>,
    commands: Arc<dyn CommandCalls>,
    context: Arc<dyn PeerContext>,
    options: NetworkOptions,
) -> RaftServiceServer<RaftApi> {
    let message_bytes_max = options.message_bytes_max;
    let api =
        Arc::new(Api { world, calls, commands, context, warnings: Throttle::new(options.warning_interval), options });
    RaftServiceServer::new(RaftApi(api))
        .max_decoding_message_size(message_bytes_max)
        .max_encoding_message_size(message_bytes_max)
}

/// A server for the peer port, with the same windows and pings as the clients.
pub fn server_builder(options: &NetworkOptions) -> Builder<TokioExecutor> {
    let mut builder = Builder::new(TokioExecutor::new());
    builder
        .keep_alive_interval(options.keep_alive_interval)
        .keep_alive_timeout(options.keep_alive_timeout)
        .max_concurrent_streams(None)
        .initial_stream_window_size(options.stream_window_bytes)
        .initial_connection_window_size(options.connection_window_bytes)
        .max_frame_size(FRAME_BYTES);
    builder
}

/// Serves [`RaftCalls`] over gRPC.
pub struct RaftApi(Arc<Api>);

struct Api {
    world: World,
    calls: Arc<dyn RaftCalls>,
    commands: Arc<dyn CommandCalls>,
    context: Arc<dyn PeerContext>,
    options: NetworkOptions,
    warnings: Throttle,
}

impl Api {
    /// Returns the sender of a request, or a refusal. `from` is the expected sender, if there is one.
    fn admit(&self, envelope: Option<&pb::Envelope>, from: Option<NodeId>) -> Result<NodeId, Status> {
        let sender = envelope.map_or(0, |envelope| envelope.from);
        match self.context.check(envelope, from) {
            Ok(()) => Ok(sender),
            Err(error) => {
                if self.warnings.admits(sender) {
                    tracing::warn!(peer = sender, %error, "refused a message of a peer");
                }
                Err(error.to_status())
            }
        }
    }

    fn sign(&self, to: NodeId) -> Option<pb::Envelope> {
        Some(self.context.envelope(to))
    }

    /// Checks and decodes a message of a replication stream.
    fn admit_append(
        &self,
        message: pb::StreamAppendRequest,
        from: Option<NodeId>,
    ) -> Result<(NodeId, AppendEntriesRequest<TypeConfig>), Status> {
        let from = self.admit(message.envelope.as_ref(), from)?;
        Ok((from, append_from_pb(message.append).map_err(invalid)?))
    }
}

#[tonic::async_trait]
impl RaftService for RaftApi {
    type StreamAppendStream = BoxStream<'static, Result<pb::StreamAppendResponse, Status>>;

    async fn stream_append(
        &self,
        request: Request<Streaming<pb::StreamAppendRequest>>,
    ) -> Result<Response<Self::StreamAppendStream>, Status> {
        let api = self.0.clone();
        let mut incoming = request.into_inner();
        // A client opens a stream only when it has a request to send.
        let begin_timeout = api.options.answer_timeout + NetworkOptions::time_for(LOGGED_BYTES_MAX);
        let first = match tokio::time::timeout(begin_timeout, incoming.message()).await {
            Ok(first) => first?.ok_or_else(|| Status::invalid_argument("a replication stream without requests"))?,
            Err(_) => return Err(Status::aborted("the replication stream has no request in time")),
        };
        let (from, first) = api.admit_append(first, None)?;

        // Set if the requests ended with an error. The requests before it are still answered.
        let broken: Arc<Mutex<Option<Status>>> = Arc::default();
        let reader = api.clone();
        let result = broken.clone();
        let rest = futures::stream::unfold((incoming, reader, result), move |(mut incoming, api, broken)| async move {
            let append = match incoming.message().await {
                Ok(Some(message)) => api.admit_append(message, Some(from)),
                Ok(None) => return None,
                Err(status) => Err(status),
            };
            match append {
                Ok((_, append)) => Some((append, (incoming, api, broken))),
                Err(status) => {
                    *broken.lock() = Some(status);
                    None
                }
            }
        });
        let requests = futures::stream::iter([first]).chain(rest);

        let answers = api.calls.stream_append(Box::pin(requests)).map(move |answer| match answer {
            Ok(result) => Ok(pb::StreamAppendResponse { envelope: api.sign(from), result: Some(result_to_pb(result)) }),
            Err(error) => Err(Status::aborted(error)),
        });
        let end = futures::stream::poll_fn(move |_| {
            let status = broken.lock().take();
            std::task::Poll::Ready(status.map(Err))
        });
        Ok(Response::new(Box::pin(answers.chain(end))))
    }

    async fn append(&self, request: Request<pb::AppendRequest>) -> Result<Response<pb::AppendResponse>, Status> {
        let request = request.into_inner();
        let from = self.0.admit(request.envelope.as_ref(), None)?;
        let append = append_from_pb(request.append).map_err(invalid)?;
        let result = self.0.calls.append(append).await.map_err(Status::aborted)?;
        Ok(Response::new(pb::AppendResponse { envelope: self.0.sign(from), result: Some(result_to_pb(result)) }))
    }

    async fn vote(&self, request: Request<pb::VoteRequest>) -> Result<Response<pb::VoteResponse>, Status> {
        let request = request.into_inner();
        let from = self.0.admit(request.envelope.as_ref(), None)?;
        let arguments = vote_request_from_pb(request.arguments, self.0.context.vote()).map_err(invalid)?;
        let result = self.0.calls.vote(arguments).await.map_err(Status::aborted)?;
        let result = Some(vote_response_to_pb(&result));
        Ok(Response::new(pb::VoteResponse { envelope: self.0.sign(from), result }))
    }

    async fn pre_vote(&self, request: Request<pb::PreVoteRequest>) -> Result<Response<pb::PreVoteResponse>, Status> {
        let request = request.into_inner();
        let from = self.0.admit(request.envelope.as_ref(), None)?;
        let arguments = vote_request_from_pb(request.arguments, None).map_err(invalid)?;
        let result = self.0.calls.pre_vote(arguments).await.map_err(Status::aborted)?;
        let result = Some(vote_response_to_pb(&result));
        Ok(Response::new(pb::PreVoteResponse { envelope: self.0.sign(from), result }))
    }

    async fn transfer_leader(
        &self,
        request: Request<pb::TransferLeaderRequest>,
    ) -> Result<Response<pb::TransferLeaderResponse>, Status> {
        let request = request.into_inner();
        let from = self.0.admit(request.envelope.as_ref(), None)?;
        let transfer = transfer_from_pb(request).map_err(invalid)?;
        let accepted = self.0.calls.transfer_leader(transfer).await.map_err(Status::aborted)?;
        Ok(Response::new(pb::TransferLeaderResponse { envelope: self.0.sign(from), accepted }))
    }

    type InstallSnapshotStream = BoxStream<'static, Result<pb::InstallSnapshotResponse, Status>>;

    async fn install_snapshot(
        &self,
        request: Request<Streaming<pb::InstallSnapshotRequest>>,
    ) -> Result<Response<Self::InstallSnapshotStream>, Status> {
        let api = self.0.clone();
        let mut receiver = Receiver::new(request.into_inner(), api.options.snapshot_idle_timeout);
        let header = receiver.header().await?;
        let from = api.admit(header.envelope.as_ref(), None)?;
        let vote = present_vote(header.vote).map_err(invalid)?;
        let meta = snapshot_meta_from_pb(header.last_log_id, header.membership).map_err(invalid)?;
        let offer = SnapshotOffer { id: header.snapshot_id, length: header.length, meta, vote };

        let (answers, progress) = mpsc::channel(SNAPSHOT_ANSWERS);
        let task = api.clone();
        spawn(async move {
            if let Err(status) = receiver.run(&task.world, &task.calls, offer, &answers).await {
                // The sender may have disconnected.
                let _ = answers.send(Err(status)).await;
            }
        });
        let signed = ReceiverStream::new(progress).map(move |progress| {
            progress.map(|progress| pb::InstallSnapshotResponse { envelope: api.sign(from), progress: Some(progress) })
        });
        Ok(Response::new(Box::pin(signed)))
    }

    type FetchSnapshotStream = BoxStream<'static, Result<pb::FetchSnapshotResponse, Status>>;

    async fn fetch_snapshot(
        &self,
        request: Request<pb::FetchSnapshotRequest>,
    ) -> Result<Response<Self::FetchSnapshotStream>, Status> {
        let request = request.into_inner();
        let api = self.0.clone();
        let from = api.admit(request.envelope.as_ref(), None)?;
        let (parts, sent) = mpsc::channel(SNAPSHOT_ANSWERS);
        let task = api.clone();
        spawn(async move {
            let envelope = task.context.envelope(from);
            fetch_snapshot::serve(&task.world, &task.calls, envelope, request, &task.options, parts).await;
        });
        let signed = ReceiverStream::new(sent)
            .map(move |part| part.map(|part| pb::FetchSnapshotResponse { envelope: api.sign(from), part: Some(part) }));
        Ok(Response::new(Box::pin(signed)))
    }

    async fn read_index(
        &self,
        request: Request<pb::ReadIndexRequest>,
    ) -> Result<Response<pb::ReadIndexResponse>, Status> {
        let pb::ReadIndexRequest { envelope, vote } = request.into_inner();
        let from = self.0.admit(envelope.as_ref(), None)?;
        let incarnation = envelope.map_or(0, |envelope| envelope.from_incarnation);
        let (read_log_id, leader_id) =
            match self.0.calls.read_index(from, incarnation, vote.map(leader_id_from_pb)).await {
                Ok(log_id) => (Some(log_id_to_pb(&log_id)), 0),
                Err(ReadIndexRefused::NotLeader { leader_id }) => (None, leader_id.unwrap_or(0)),
                Err(ReadIndexRefused::Unavailable(reason)) => return Err(Status::aborted(reason)),
            };
        Ok(Response::new(pb::ReadIndexResponse { envelope: self.0.sign(from), read_log_id, leader_id }))
    }

    type ConfirmStream = BoxStream<'static, Result<pb::ConfirmResponse, Status>>;

    async fn confirm(
        &self,
        request: Request<Streaming<pb::ConfirmRequest>>,
    ) -> Result<Response<Self::ConfirmStream>, Status> {
        let api = self.0.clone();
        let answers = request.into_inner().take_until(api.calls.stopping()).map(move |request| {
            let from = api.admit(request?.envelope.as_ref(), None)?;
            Ok(pb::ConfirmResponse { envelope: api.sign(from), vote: api.context.vote().as_ref().map(leader_id_to_pb) })
        });
        Ok(Response::new(Box::pin(answers)))
    }

    async fn register(&self, request: Request<pb::RegisterRequest>) -> Result<Response<pb::RegisterResponse>, Status> {
        let request = request.into_inner();
        let from = self.0.admit(request.envelope.as_ref(), None)?;
        let incarnation = request.envelope.as_ref().map_or(0, |envelope| envelope.from_incarnation);
        let outcome = self.0.calls.register(from, incarnation, request.peer_address, request.client_address);
        let outcome = outcome.await.map_err(Status::aborted)?;
        Ok(Response::new(pb::RegisterResponse {
            envelope: self.0.sign(from),
            recorded: outcome.recorded,
            leader_id: outcome.leader_id,
            removed: outcome.removed,
        }))
    }

    async fn join(&self, request: Request<pb::JoinRequest>) -> Result<Response<pb::JoinResponse>, Status> {
        let pb::JoinRequest { node_id, peer_address, only_ask, incarnation } = request.into_inner();
        if node_id == 0 {
            return Err(Status::invalid_argument("a node's id is at least 1"));
        }
        let outcome = self.0.calls.join(JoinRequest { node_id, incarnation, peer_address, only_ask }).await;
        let JoinOutcome { node_id, cluster_id, is_used, is_member, is_voter, leader_address, problem } = outcome;
        let answer = pb::JoinResponse { cluster_id, is_used, is_voter, leader_address, problem, is_member, node_id };
        Ok(Response::new(answer))
    }

    async fn agree_on_release(
        &self,
        request: Request<pb::AgreeOnReleaseRequest>,
    ) -> Result<Response<pb::AgreeOnReleaseResponse>, Status> {
        let answer = self.0.calls.agree_on_release(request.into_inner().message).await.map_err(Status::unavailable)?;
        Ok(Response::new(pb::AgreeOnReleaseResponse { answer }))
    }

    async fn compare_digest(
        &self,
        request: Request<pb::CompareDigestRequest>,
    ) -> Result<Response<pb::CompareDigestResponse>, Status> {
        let request = request.into_inner();
        let from = self.0.admit(request.envelope.as_ref(), None)?;
        let agreed: Option<Vec<_>> = request.agreed.iter().map(StateDigest::from_pb).collect();
        let agreed = agreed.ok_or_else(|| Status::invalid_argument("an invalid digest"))?;
        let digests = self.0.calls.compare_digest(agreed).await.into_iter().map(StateDigest::to_pb).collect();
        Ok(Response::new(pb::CompareDigestResponse { envelope: self.0.sign(from), digests }))
    }

    async fn execute(&self, request: Request<pb::ExecuteRequest>) -> Result<Response<pb::ExecuteResponse>, Status> {
        let request = request.into_inner();
        let from = self.0.admit(request.envelope.as_ref(), None)?;
        let world = &self.0.world;
        let bytes = request.proposal;
        let proposal = match commands::LARGE_BYTES < bytes.len() {
            true => Box::pin(world.blocking(move || Ok(decode_proposal(&bytes)))).await??,
            false => decode_proposal(&bytes)?,
        };
        let call = Execute {
            is_first_attempt: request.is_first_attempt,
            ..Execute::from_proposal(&proposal, 0, request.queue_timeout_ms)
        };
        let began = tokio::time::Instant::now();
        let executed = self.0.commands.execute(from, call, &|| {}).await;
        let result = match LARGE_RESULT_TIME < began.elapsed() {
            true => Box::pin(world.blocking(move || Ok(commands::executed_to_pb(executed)))).await?,
            false => commands::executed_to_pb(executed),
        };
        Ok(Response::new(pb::ExecuteResponse { envelope: self.0.sign(from), result: Some(result) }))
    }

    type ExecuteWaitingStream = BoxStream<'static, Result<pb::ExecuteWaitingResponse, Status>>;

    async fn execute_waiting(
        &self,
        request: Request<pb::ExecuteWaitingRequest>,
    ) -> Result<Response<Self::ExecuteWaitingStream>, Status> {
        let request = request.into_inner();
        let from = self.0.admit(request.envelope.as_ref(), None)?;
        let proposal = decode_proposal(&request.proposal)?;
        let wait_ms = request.wait_ms;
        let api = self.0.clone();
        let signer = self.0.clone();
        let (waiting, waits) = mpsc::channel(1);
        // If the caller disconnects, this is dropped, and with it the place in the queue.
        let executing = async move {
            // The channel holds one message, and one is enough.
            let say = || drop(waiting.try_send(Step::Waiting(pb::Waiting {})));
            let call = Execute::from_proposal(&proposal, wait_ms, 0);
            Step::Result(commands::executed_to_pb(api.commands.execute(from, call, &say).await))
        };
        let answers = futures::stream::select(ReceiverStream::new(waits), futures::stream::once(executing));
        let signed =
            answers.map(move |step| Ok(pb::ExecuteWaitingResponse { envelope: signer.sign(from), step: Some(step) }));
        Ok(Response::new(Box::pin(signed)))
    }

    async fn change_members(
        &self,
        request: Request<pb::ChangeMembersRequest>,
    ) -> Result<Response<pb::ChangeMembersResponse>, Status> {
        let pb::ChangeMembersRequest { envelope, users_at, change } = request.into_inner();
        let from = self.0.admit(envelope.as_ref(), None)?;
        let change = change.ok_or_else(|| Status::invalid_argument("an unknown change of the membership"))?;
        let outcome = self.0.commands.change_members(membership::change_from_pb(change), users_at).await;
        let result = Some(membership::outcome_to_pb(outcome));
        Ok(Response::new(pb::ChangeMembersResponse { envelope: self.0.sign(from), result }))
    }

    async fn stored(&self, request: Request<pb::StoredRequest>) -> Result<Response<pb::StoredResponse>, Status> {
        let request = request.into_inner();
        let from = self.0.admit(request.envelope.as_ref(), None)?;
        let (leads, stored) = match self.0.commands.stored(request.log_index) {
            Some(stored) => (true, stored),
            None => (false, Default::default()),
        };
        let here = stored.here;
        let elsewhere = stored.elsewhere;
        Ok(Response::new(pb::StoredResponse { envelope: self.0.sign(from), leads, here, elsewhere }))
    }

    async fn describe(&self, request: Request<pb::DescribeRequest>) -> Result<Response<pb::DescribeResponse>, Status> {
        let from = self.0.admit(request.get_ref().envelope.as_ref(), None)?;
        let envelope = self.0.sign(from);
        if request.get_ref().named_clients {
            let named_clients = self.0.commands.named_clients();
            return Ok(Response::new(pb::DescribeResponse { envelope, named_clients, ..Default::default() }));
        }
        if request.get_ref().usage {
            let usage = self.0.commands.usage();
            return Ok(Response::new(pb::DescribeResponse { envelope, usage, ..Default::default() }));
        }
        Ok(Response::new(match request.get_ref().health {
            true => pb::DescribeResponse { envelope, health_facts: self.0.calls.health_facts(), ..Default::default() },
            false => self.0.commands.describe().into_pb(envelope),
        }))
    }
}

fn decode_proposal(bytes: &Bytes) -> Result<Proposal, Status> {
    Proposal::decode(bytes).map_err(|error| Status::invalid_argument(error.to_string()))
}

fn invalid(error: WireError) -> Status {
    Status::invalid_argument(error.to_string())
}
