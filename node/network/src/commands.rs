//! Commands that a follower sends to the leader for its clients.

use std::time::Duration;

use bytes::Bytes;
use millstream_node_types::NodeId;
use millstream_node_world::{OnAnswer, OnRequest, RpcKind};
use millstream_proto::internal::v1 as pb;
use millstream_proto::internal::v1::execute_result::Result as Kind;
use millstream_proto::internal::v1::execute_waiting_response::Step;
use millstream_streams::{
    Command, Entry, Outcome, Proposal, Refusal, RequestId, decode_applied, encode_applied, encode_proposal,
};
use pb::not_executed::Reason;
use tonic::Status;

use super::link::Lane;
use super::peers::{Target, later};
use super::{PeerError, Peers};

/// A command or a result with more bytes is decoded on another thread, because heartbeats need this one.
pub(super) const LARGE_BYTES: usize = 4 << 20;

/// A command for the leader.
#[derive(Debug, Clone, Copy)]
pub struct Execute<'c> {
    /// With a request id, the command takes effect once, however often it is sent.
    pub request: Option<RequestId>,
    pub command: &'c Command,
    /// The last change of the users that was considered for the permission: see [`Proposal::users_at`].
    pub users_at: u64,
    /// How long a group read may wait for entries.
    pub wait: Duration,
    /// How long the command may wait in the leader's queue before it is proposed. `None`: as long as the leader allows. Not
    /// sent with a group read that waits.
    pub queue_timeout: Option<Duration>,
    /// No earlier attempt of this request can have an effect.
    pub is_first_attempt: bool,
}

/// The result of [`Execute`]; `None`: a group read found nothing in time, and nothing was proposed.
pub type Executed = Result<Option<Committed>, Unavailable>;

/// A command that is committed and applied.
#[derive(Debug, Clone)]
pub struct Committed {
    /// Index of its log entry. 0 if the command was refused before it was proposed, or is a query.
    pub log_index: u64,
    /// Term of its log entry. 0 if there is none.
    pub term: u64,
    /// The reply of the state machine, or its refusal.
    pub outcome: Outcome,
    /// The entries that the reply names, in its order; `None`: no longer in the stream.
    pub entries: Vec<Option<Entry>>,
    /// The outcome is the recorded one of an earlier attempt.
    pub repeated: bool,
    /// How long the leader took to apply its log entry, or to run its scripts.
    pub work_time: Duration,
}

impl Committed {
    /// A command that was refused before it was proposed.
    pub fn refused(refusal: Refusal) -> Self {
        Self::without_entry(Err(refusal), Vec::new())
    }

    /// An outcome that needed no log entry.
    pub fn without_entry(outcome: Outcome, entries: Vec<Option<Entry>>) -> Self {
        Self { log_index: 0, term: 0, outcome, entries, repeated: false, work_time: Duration::ZERO }
    }
}

/// The leader, as another node knows it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LeaderHint {
    pub node_id: NodeId,
    /// Where clients reach it; empty if that is not known yet.
    pub client_address: String,
}

/// Why a command was not executed, or its outcome is unknown.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Unavailable {
    /// Another node leads. Nothing was proposed.
    NotLeader(LeaderHint),
    /// No leader is known. Nothing was proposed.
    NoLeader,
    /// The command was proposed, or may have been, and its outcome is unknown.
    CommitUnknown(String),
    /// The node is starting or stopping. Nothing was proposed.
    NotReady,
    /// The node has stopped because of a fault; the outcome is unknown.
    Stopped,
    /// Too few voters have free disk space. Nothing was proposed.
    DiskFull {
        /// The voters without free space.
        nodes: Vec<NodeId>,
    },
    /// Too many calls are in progress. Nothing was proposed.
    Overloaded {
        /// The limit: calls, or bytes of commands.
        limit: u64,
    },
}

impl Unavailable {
    /// The text of [`CommitUnknown`](Self::CommitUnknown) for a call that was sent to a leader that then disappeared.
    pub const LEADER_LOST: &str = "the connection to the leader was lost before it answered";
    /// The same for a call that was in progress when its node was cut off.
    pub const CUT_OFF: &str = "this node has lost its connection to the leader or to the majority";
}

/// Where a log entry is on stable storage.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Stored {
    /// On the leader.
    pub here: bool,
    /// The number of other members that have it.
    pub elsewhere: u32,
}

impl<'c> Execute<'c> {
    /// A command that does not wait.
    pub fn new(request: Option<RequestId>, command: &'c Command, users_at: u64) -> Self {
        Self { request, command, users_at, wait: Duration::ZERO, queue_timeout: None, is_first_attempt: false }
    }

    fn proposal(&self) -> Bytes {
        encode_proposal(0, self.request, self.command, 0, self.users_at)
    }

    /// The call for a decoded proposal. A `queue_timeout_ms` of 0 means none.
    pub(super) fn from_proposal(proposal: &'c Proposal, wait_ms: u64, queue_timeout_ms: u64) -> Self {
        let queue_timeout = Some(queue_timeout_ms).filter(|ms| *ms != 0).map(Duration::from_millis);
        let Proposal { request, command, users_at, .. } = proposal;
        Self { wait: Duration::from_millis(wait_ms), queue_timeout, ..Self::new(*request, command, *users_at) }
    }
}

pub(super) fn executed_to_pb(executed: Executed) -> pb::ExecuteResult {
    pb::ExecuteResult { result: Some(result_to_pb(executed)) }
}

fn result_to_pb(executed: Executed) -> Kind {
    match executed {
        Ok(Some(Committed { log_index, term, outcome, entries, repeated, work_time })) => {
            let applied = encode_applied(&outcome, &entries);
            Kind::Executed(pb::Executed { log_index, term, applied, repeated, work_us: work_time.as_micros() as u64 })
        }
        Ok(None) => Kind::Nothing(pb::Nothing {}),
        Err(unavailable) => Kind::NotExecuted(unavailable_to_pb(unavailable)),
    }
}

pub(super) fn unavailable_to_pb(unavailable: Unavailable) -> pb::NotExecuted {
    let failed = |reason: Reason| pb::NotExecuted { reason: reason.into(), ..Default::default() };
    let unknown = |problem| pb::NotExecuted { problem, ..failed(Reason::Unknown) };
    match unavailable {
        Unavailable::NotLeader(leader) => pb::NotExecuted { leader_id: leader.node_id, ..failed(Reason::NotLeader) },
        Unavailable::NoLeader => failed(Reason::NotLeader),
        Unavailable::NotReady => failed(Reason::NotReady),
        Unavailable::Overloaded { limit } => pb::NotExecuted { limit, ..failed(Reason::Overloaded) },
        Unavailable::DiskFull { nodes } => pb::NotExecuted { nodes, ..failed(Reason::DiskFull) },
        Unavailable::CommitUnknown(problem) => unknown(problem),
        Unavailable::Stopped => unknown("the node has stopped".into()),
    }
}

/// After an answer that cannot be read, the outcome is unknown.
fn unreadable() -> Unavailable {
    Unavailable::CommitUnknown("the leader's answer cannot be read".into())
}

fn executed_from_pb(result: Option<pb::ExecuteResult>) -> Executed {
    match result.and_then(|result| result.result) {
        Some(Kind::Executed(pb::Executed { log_index, term, applied, repeated, work_us })) => {
            let (outcome, entries) = decode_applied(&applied).map_err(|_| unreadable())?;
            Ok(Some(Committed {
                log_index,
                term,
                outcome,
                entries,
                repeated,
                work_time: Duration::from_micros(work_us),
            }))
        }
        Some(Kind::Nothing(pb::Nothing {})) => Ok(None),
        Some(Kind::NotExecuted(failed)) => Err(unavailable_from_pb(failed)),
        None => Err(unreadable()),
    }
}

pub(super) fn unavailable_from_pb(failed: pb::NotExecuted) -> Unavailable {
    match failed.reason() {
        Reason::NotLeader if failed.leader_id == 0 => Unavailable::NoLeader,
        Reason::NotLeader => {
            Unavailable::NotLeader(LeaderHint { node_id: failed.leader_id, client_address: String::new() })
        }
        Reason::NotReady => Unavailable::NotReady,
        Reason::Overloaded => Unavailable::Overloaded { limit: failed.limit },
        Reason::DiskFull => Unavailable::DiskFull { nodes: failed.nodes },
        Reason::Unknown => Unavailable::CommitUnknown(failed.problem),
        Reason::Unspecified => unreadable(),
    }
}

impl Peers {
    /// Sends a command to the leader. After a [`PeerError`] other than `NotSent`, the outcome is unknown.
    pub async fn execute(
        &self,
        to: NodeId,
        address: &str,
        call: &Execute<'_>,
        deadline: Duration,
    ) -> Result<Executed, PeerError> {
        let target = Target { id: to, address: address.to_owned() };
        let request = pb::ExecuteRequest {
            envelope: Some(self.context.envelope(to)),
            proposal: call.proposal(),
            queue_timeout_ms: call
                .queue_timeout
                .map_or(0, |time| u64::try_from(time.as_millis()).unwrap_or(u64::MAX).max(1)),
            is_first_attempt: call.is_first_attempt,
        };
        let answer = self
            .call(&target, RpcKind::Execute, deadline, request, |mut client, request| async move {
                client.execute(request).await
            })
            .await?;
        match &answer.result {
            Some(pb::ExecuteResult { result: Some(Kind::Executed(it)) }) if LARGE_BYTES < it.applied.len() => {
                let decoding = self.world.blocking(move || Ok(executed_from_pb(answer.result)));
                Ok(Box::pin(decoding).await.unwrap_or_else(|_| Err(unreadable())))
            }
            _ => Ok(executed_from_pb(answer.result)),
        }
    }

    /// Forwards a group read that may wait. Calls `on_blocked` when the leader reports that it waits.
    pub async fn execute_waiting(
        &self,
        to: NodeId,
        address: &str,
        call: &Execute<'_>,
        deadline: Duration,
        on_blocked: &(dyn Fn() + Sync),
    ) -> Result<Executed, PeerError> {
        let target = Target { id: to, address: address.to_owned() };
        let lane = Lane::Commands;
        let link = self.link(&target, Lane::Commands)?;
        let request = pb::ExecuteWaitingRequest {
            envelope: Some(self.context.envelope(to)),
            proposal: call.proposal(),
            wait_ms: u64::try_from(call.wait.as_millis()).unwrap_or(u64::MAX),
        };
        let calling = async {
            match self.world.rpc.request(RpcKind::Execute, to) {
                OnRequest::Pass => {}
                OnRequest::Duplicate(delay) => {
                    let mut client = link.client();
                    let request = request;
                    drop(later(delay, async move {
                        // The call is dropped as soon as the leader has accepted it.
                        client.execute_waiting(request).await?.into_inner().message().await
                    }));
                    return Err(self.lost().await);
                }
                OnRequest::Drop => return Err(self.lost().await),
                OnRequest::Delay(delay) => tokio::time::sleep(delay).await,
            }
            let mut answers = link.client().execute_waiting(request).await?.into_inner();
            loop {
                let answer = answers.message().await?;
                let answer = answer.ok_or_else(|| Status::unavailable("the call ended without an answer"))?;
                let result = match answer.step {
                    Some(Step::Waiting(pb::Waiting {})) => {
                        on_blocked();
                        continue;
                    }
                    Some(Step::Result(result)) => Some(result),
                    None => None,
                };
                match self.world.rpc.answer(RpcKind::Execute, to) {
                    OnAnswer::Pass => {}
                    OnAnswer::Drop => return Err(self.lost().await),
                    OnAnswer::Delay(delay) => tokio::time::sleep(delay).await,
                }
                return Ok::<_, Status>((answer.envelope, result));
            }
        };
        match tokio::time::timeout(deadline, calling).await {
            Ok(Ok((envelope, result))) => {
                self.check_answer(&target, lane, &link, envelope.as_ref())?;
                Ok(executed_from_pb(result))
            }
            Ok(Err(status)) => Err(self.failed(&target, lane, &link, &status)),
            Err(_) => Err(self.silent(&target, deadline)),
        }
    }

    /// Asks node `to` where a log entry is on stable storage; `None`: it does not lead.
    pub async fn stored(&self, to: NodeId, address: &str, log_index: u64) -> Result<Option<Stored>, PeerError> {
        let target = Target { id: to, address: address.to_owned() };
        let request = pb::StoredRequest { envelope: Some(self.context.envelope(to)), log_index };
        let answer = self
            .call(&target, RpcKind::Stored, self.options.call_timeout, request, |mut client, request| async move {
                client.stored(request).await
            })
            .await?;
        let stored = Stored { here: answer.here, elsewhere: answer.elsewhere };
        Ok(if answer.leads { Some(stored) } else { None })
    }
}

#[cfg(test)]
mod tests {
    use millstream_streams::{EntryId, Fields, Reply, SessionOpened};

    use super::*;

    #[test]
    fn results_survive_the_wire() {
        let entry = Entry { id: EntryId::new(1, 2), fields: Fields::from_pairs([("a", "b")]).expect("fields") };
        let outcome = Ok(Reply::SessionOpened(SessionOpened { session: 7 }));
        let leader = |node_id| LeaderHint { node_id, client_address: String::new() };
        for result in [
            Ok(Some(Committed {
                log_index: 5,
                term: 2,
                outcome,
                entries: vec![Some(entry), None],
                repeated: true,
                work_time: Duration::from_micros(7),
            })),
            Ok(Some(Committed::refused(Refusal::SessionNotFound { session: 3 }))),
            Ok(None),
            Err(Unavailable::NoLeader),
            Err(Unavailable::NotLeader(leader(3))),
            Err(Unavailable::NotReady),
            Err(Unavailable::Overloaded { limit: 9 }),
            Err(Unavailable::DiskFull { nodes: vec![1, 2] }),
            Err(Unavailable::CommitUnknown("lost".into())),
        ] {
            let shown = format!("{result:?}");
            assert_eq!(format!("{:?}", executed_from_pb(Some(executed_to_pb(result)))), shown);
        }
        assert!(matches!(executed_from_pb(None), Err(Unavailable::CommitUnknown(_))));
        let damaged =
            pb::Executed { log_index: 1, term: 1, applied: Bytes::from_static(b"\xff"), ..Default::default() };
        assert!(matches!(
            executed_from_pb(Some(pb::ExecuteResult { result: Some(Kind::Executed(damaged)) })),
            Err(Unavailable::CommitUnknown(_))
        ));
    }
}
