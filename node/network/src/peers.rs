//! The channels to all peers, and the calls of the replica itself. openraft's calls are in `factory.rs`.

use std::collections::BTreeMap;
use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use millstream_node_types::wire::{leader_id_from_pb, leader_id_to_pb, log_id_from_pb};
use millstream_node_types::{LeaderId, LogId, NodeId, Vote};
use millstream_node_world::{OnAnswer, OnRequest, RpcKind, World, spawn};
use millstream_proto::internal::v1 as pb;
use millstream_proto::internal::v1::raft_service_client::RaftServiceClient;
use openraft::raft::VoteRequest;
use parking_lot::Mutex;
use tokio::sync::oneshot;
use tonic::{Code, Response, Status};

use super::calls::RegisterOutcome;
use super::convert::{Enveloped, vote_request_to_pb, vote_response_from_pb};
use super::digest::StateDigest;
use super::error::PeerError;
use super::identity::{PeerContext, refusal};
use super::link::{Channel, Lane, Link};
use super::options::NetworkOptions;
use super::outages::Outages;
use super::throttle::Throttle;

/// The node to call.
#[derive(Debug, Clone)]
pub(super) struct Target {
    pub(super) id: NodeId,
    pub(super) address: String,
}

pub struct Peers {
    pub(super) world: World,
    pub(super) context: Arc<dyn PeerContext>,
    pub(super) options: NetworkOptions,
    links: Mutex<BTreeMap<(NodeId, Lane), Arc<Link>>>,
    warnings: Throttle,
    outages: Outages,
}

impl Peers {
    /// A channel is created at its first call.
    pub fn new(world: World, context: Arc<dyn PeerContext>, options: NetworkOptions) -> Arc<Self> {
        let warnings = Throttle::new(options.warning_interval);
        let outages = Outages::new(options.outage_interval);
        let links = Mutex::default();
        Arc::new(Self { world, context, options, links, warnings, outages })
    }

    /// Asks the leader for a log entry that covers every command acknowledged before the call. Returns `Other` if `to`
    /// is not the leader.
    pub async fn read_index(&self, to: NodeId, address: &str) -> Result<LogId, PeerError> {
        let target = Target { id: to, address: address.to_owned() };
        let vote = self.context.vote().as_ref().map(leader_id_to_pb);
        let request = pb::ReadIndexRequest { envelope: Some(self.context.envelope(to)), vote };
        let answer = self
            .call(&target, RpcKind::ReadIndex, self.options.call_timeout, request, |mut client, request| async move {
                client.read_index(request).await
            })
            .await?;
        match answer.read_log_id {
            Some(log_id) => Ok(log_id_from_pb(log_id)?),
            None => Err(PeerError::Other(match answer.leader_id {
                0 => format!("node {to} is not the leader and knows none"),
                leader => format!("node {to} is not the leader; node {leader} is"),
            })),
        }
    }

    /// The last vote of a member, at some time during this call; `None` if it has never voted.
    pub async fn vote_of(&self, member: NodeId, address: &str) -> Result<Option<LeaderId>, PeerError> {
        let target = Target { id: member, address: address.to_owned() };
        let link = self.link(&target, Lane::Control)?;
        let request = pb::ConfirmRequest { envelope: Some(self.context.envelope(member)) };
        let call = |mut client: RaftServiceClient<Channel>, request| {
            let link = link.clone();
            let open = move |requests| async move { client.confirm(requests).await };
            async move { link.confirmations.call(request, open).await }
        };
        let answer = self.call(&target, RpcKind::ReadIndex, self.options.call_timeout, request, call).await?;
        Ok(answer.vote.map(leader_id_from_pb))
    }

    /// Returns true if the machine at `address` refuses a connection, which means that no node listens there.
    pub async fn is_refused(&self, address: &str) -> bool {
        let connected = tokio::time::timeout(self.options.connect_timeout, self.world.net.connect(address)).await;
        matches!(connected, Ok(Err(error)) if error.kind() == std::io::ErrorKind::ConnectionRefused)
    }

    /// Asks a node whether it belongs to a cluster, for a caller that belongs to none. This uses a pre-vote, which changes
    /// nothing.
    pub async fn has_cluster(&self, to: NodeId, address: &str) -> Result<bool, PeerError> {
        let target = Target { id: to, address: address.to_owned() };
        let envelope = self.context.envelope(to);
        let arguments = Some(vote_request_to_pb(&VoteRequest::new(Vote::new(1, envelope.from), None)));
        let request = pb::PreVoteRequest { envelope: Some(envelope), arguments };
        let answer = self
            .call(&target, RpcKind::PreVote, self.options.call_timeout, request, |mut client, request| async move {
                client.pre_vote(request).await
            })
            .await;
        match answer {
            Ok(answer) => {
                let has_id = answer.envelope.is_some_and(|envelope| !envelope.cluster_id.is_empty());
                Ok(has_id || vote_response_from_pb(answer.result)?.last_log_id.is_some())
            }
            // Its cluster knows this node's id with another data directory.
            Err(PeerError::Identity(_)) => Ok(true),
            Err(error) => Err(error),
        }
    }

    /// Registers this node's incarnation (from the envelope) and addresses in the replicated state.
    pub async fn register(
        &self,
        to: NodeId,
        address: &str,
        peer_address: String,
        client_address: String,
    ) -> Result<RegisterOutcome, PeerError> {
        let target = Target { id: to, address: address.to_owned() };
        let request = pb::RegisterRequest { envelope: Some(self.context.envelope(to)), peer_address, client_address };
        let answer = self
            .call(&target, RpcKind::Register, self.options.call_timeout, request, |mut client, request| async move {
                client.register(request).await
            })
            .await?;
        Ok(RegisterOutcome { recorded: answer.recorded, leader_id: answer.leader_id, removed: answer.removed })
    }

    /// Asks a replica for its digests, and sends it those that a majority agrees on.
    pub async fn compare_digest(
        &self,
        to: NodeId,
        address: &str,
        agreed: &[StateDigest],
    ) -> Result<Vec<StateDigest>, PeerError> {
        let target = Target { id: to, address: address.to_owned() };
        let agreed = agreed.iter().copied().map(StateDigest::to_pb).collect();
        let request = pb::CompareDigestRequest { envelope: Some(self.context.envelope(to)), agreed };
        let deadline = self.options.call_timeout;
        let answer = self
            .call(&target, RpcKind::CompareDigest, deadline, request, |mut client, request| async move {
                client.compare_digest(request).await
            })
            .await?;
        let digests: Option<Vec<_>> = answer.digests.iter().map(StateDigest::from_pb).collect();
        digests.ok_or_else(|| PeerError::Other(format!("node {to} sent an invalid digest")))
    }

    /// Makes a unary call, with fault injection, and checks the sender of the answer.
    pub(super) async fn call<R: Clone, A: Enveloped + Send + 'static, F>(
        &self,
        target: &Target,
        kind: RpcKind,
        deadline: Duration,
        request: R,
        call: impl Fn(RaftServiceClient<Channel>, R) -> F,
    ) -> Result<A, PeerError>
    where
        F: Future<Output = Result<Response<A>, Status>> + Send + 'static,
    {
        let deadline =
            if millstream_streams::mutant!(CallsWithoutDeadline) { Duration::from_secs(86_400) } else { deadline };
        let for_clients = matches!(kind, RpcKind::Execute | RpcKind::Stored);
        let lane = if for_clients { Lane::Commands } else { Lane::Control };
        let link = self.link(target, lane)?;
        // Boxed, so that the code of the call is not compiled for each of the faults.
        let call = |client, request| call(client, request).boxed();
        let answering = async {
            let answer = match self.world.rpc.request(kind, target.id) {
                OnRequest::Pass => call(link.client(), request).await,
                OnRequest::Drop if for_clients => Err(self.lost().await),
                OnRequest::Drop => std::future::pending().await,
                // A separate task, so that the request is sent even if the deadline has passed by then.
                OnRequest::Delay(delay) => match later(delay, call(link.client(), request)).await {
                    Ok(answer) => answer,
                    Err(_) => Err(Status::cancelled("this node is stopping")),
                },
                OnRequest::Duplicate(delay) if for_clients => {
                    drop(later(delay, call(link.client(), request)));
                    Err(self.lost().await)
                }
                OnRequest::Duplicate(delay) => {
                    drop(later(delay, call(link.client(), request.clone())));
                    call(link.client(), request).await
                }
            };
            match self.world.rpc.answer(kind, target.id) {
                OnAnswer::Pass => answer,
                OnAnswer::Drop if for_clients => Err(self.lost().await),
                OnAnswer::Drop => std::future::pending().await,
                OnAnswer::Delay(delay) => {
                    tokio::time::sleep(delay).await;
                    answer
                }
            }
        };
        match tokio::time::timeout(deadline, answering).await {
            Ok(Ok(response)) => {
                let answer = response.into_inner();
                self.check_answer(target, lane, &link, answer.envelope())?;
                Ok(answer)
            }
            Ok(Err(status)) => Err(self.failed(target, lane, &link, &status)),
            Err(_) => {
                // A slow answer does not prove that the connection is dead, and connecting may take longer than the
                // deadline of a heartbeat.
                if self.options.silence_max <= link.silence() {
                    self.discard(target, lane, &link);
                }
                Err(self.silent(target, deadline))
            }
        }
    }

    /// The channel to a peer. Creates one if there is none or the address has changed.
    pub(super) fn link(&self, target: &Target, lane: Lane) -> Result<Arc<Link>, PeerError> {
        let mut links = self.lock();
        if let Some(link) = links.get(&(target.id, lane))
            && link.address == target.address
        {
            return Ok(link.clone());
        }
        let link = Arc::new(Link::new(&self.world, &target.address, &self.options)?);
        links.insert((target.id, lane), link.clone());
        Ok(link)
    }

    /// Removes a channel, so that the next call connects again. Calls in progress on it continue.
    pub(super) fn discard(&self, target: &Target, lane: Lane, link: &Arc<Link>) {
        let mut links = self.lock();
        // Another call may have replaced the channel already.
        if links.get(&(target.id, lane)).is_some_and(|current| Arc::ptr_eq(current, link)) {
            links.remove(&(target.id, lane));
        }
    }

    /// Checks that an answer comes from the called node.
    pub(super) fn check_answer(
        &self,
        target: &Target,
        lane: Lane,
        link: &Arc<Link>,
        envelope: Option<&pb::Envelope>,
    ) -> Result<(), PeerError> {
        let Err(error) = self.context.check(envelope, Some(target.id)) else {
            link.touch();
            if self.outages.answer(target.id) {
                tracing::info!(peer = target.id, address = target.address, "a peer answers again");
            }
            return Ok(());
        };
        // The host name may belong to another machine by now.
        self.discard(target, lane, link);
        self.warn(target, &error.to_string());
        Err(PeerError::Unreachable(format!(
            "the answer for node {} from {} is refused: {error}",
            target.id, target.address
        )))
    }

    /// Handles the status of a failed call: returns the error for the caller, and drops the channel if that is the cause.
    pub(super) fn failed(&self, target: &Target, lane: Lane, link: &Arc<Link>, status: &Status) -> PeerError {
        if let Some(refusal) = refusal(status) {
            link.touch();
            match refusal {
                PeerError::Identity(_) => self.context.refused(),
                _ => self.discard(target, lane, link),
            }
            self.warn(target, status.message());
            return refusal;
        }
        if is_answer(status.code()) {
            link.touch();
            self.report(target, status.message(), false);
            return PeerError::Other(format!("node {}: {}", target.id, status.message()));
        }
        self.discard(target, lane, link);
        let cause = describe(status);
        self.report(target, &cause, true);
        let problem = format!("node {} at {}: {cause}", target.id, target.address);
        match lane == Lane::Commands && is_connect_error(status) {
            true => PeerError::NotSent(problem),
            false => PeerError::Unreachable(problem),
        }
    }

    /// Logs an error if a message is too large: replication will fail, and the connection ends without a reason.
    pub(super) fn check_size(&self, peer: NodeId, bytes: usize) {
        let limit = self.options.message_bytes_max;
        if limit < bytes && self.warnings.admits(peer) {
            tracing::error!(peer, bytes, limit, "a log entry exceeds the maximum size of a message between nodes");
        }
    }

    /// For fault injection: the status of a call whose connection was lost, after the time in which that would be detected.
    pub(super) async fn lost(&self) -> Status {
        tokio::time::sleep(self.options.keep_alive_timeout).await;
        Status::unavailable("the connection was lost")
    }

    /// The error for a call without an answer within `waited`.
    pub(super) fn silent(&self, target: &Target, waited: Duration) -> PeerError {
        let Target { id, address } = target;
        self.report(target, "no answer in time", true);
        PeerError::Unreachable(format!("node {id} at {address} gave no answer within {} ms", waited.as_millis()))
    }

    /// Logs that calls to a peer fail: the first failure for each cause, and then one per interval. openraft logs each
    /// one, but its messages are off by default.
    fn report(&self, target: &Target, cause: &str, is_away: bool) {
        if let Some(failures) = self.outages.fail(target.id, cause, is_away) {
            tracing::warn!(peer = target.id, address = target.address, cause, failures, "calls to a peer fail");
        }
    }

    fn warn(&self, target: &Target, reason: &str) {
        if self.warnings.admits(target.id) {
            let Target { id, address } = target;
            tracing::warn!(peer = id, %address, reason, "a peer refused this node, or another node answered in its place");
        }
    }

    fn lock(&self) -> parking_lot::MutexGuard<'_, BTreeMap<(NodeId, Lane), Arc<Link>>> {
        // Held for a few map operations, never across an await.
        self.links.lock()
    }
}

/// Starts a call after a delay, in a separate task.
pub(super) fn later<F>(delay: Duration, call: F) -> oneshot::Receiver<F::Output>
where
    F: Future<Output: Send> + Send + 'static,
{
    let (answer, answered) = oneshot::channel();
    spawn(async move {
        tokio::time::sleep(delay).await;
        // The caller may not wait for it.
        let _ = answer.send(call.await);
    });
    answered
}

/// Whether [`service`](super::service) returns this code. All other codes come from the layers below: connecting, TLS,
/// HTTP/2, a proxy.
fn is_answer(code: Code) -> bool {
    matches!(code, Code::Aborted | Code::InvalidArgument | Code::DataLoss | Code::OutOfRange | Code::Unimplemented)
}

/// Whether a call failed because its connection could not be made.
pub(super) fn is_connect_error(status: &Status) -> bool {
    let mut causes = std::iter::successors(std::error::Error::source(status), |cause| (*cause).source());
    causes.any(|cause| cause.is::<tonic::ConnectError>())
}

/// The text of a status with its causes: "transport error" alone does not help.
fn describe(status: &Status) -> String {
    let mut text = status.message().to_owned();
    let mut cause = status.source();
    while let Some(error) = cause {
        text.push_str(": ");
        text.push_str(&error.to_string());
        cause = error.source();
    }
    text
}
