//! The calls that other nodes make to this one. Most are passed on to openraft.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::Poll;

use futures::StreamExt;
use futures::future::BoxFuture;
use futures::stream::BoxStream;
use millstream_node_network::{
    JoinOutcome, JoinRequest, RaftCalls, ReadIndexRefused, Reception, RegisterOutcome, SnapshotBytes, SnapshotOffer,
    SnapshotSink, StateDigest,
};
use millstream_node_types::{LeaderId, LogEntry, LogId, LogPayload, NodeId, SnapshotMeta, TypeConfig, Vote};
use millstream_proto::admin::v1::HealthFacts;
use millstream_streams::{Command, Growth, NodeRecord, Proposal as CoreProposal, RegisterNode};
use openraft::raft::{AppendEntriesRequest, AppendResult, TransferLeaderRequest, VoteRequest, VoteResponse};

use super::handle::{Inner, Replica};
use super::outcome::{Leadership, Unavailable};
use super::read::barrier;
use super::snapshot::incoming;
use super::subsystems::Subsystems;

/// The error for entries that this node rejects.
const FULL: &str = "the disk of this node is full";

pub(crate) struct Calls(pub(crate) Replica);

/// Whether a node is already registered with exactly these values.
fn is_recorded(node: &NodeRecord, command: &RegisterNode) -> bool {
    let RegisterNode { node_id: _, incarnation, peer_address, client_address } = command;
    node.incarnation == *incarnation && node.peer_address == *peer_address && node.client_address == *client_address
}

/// Notes a message of a leader.
fn hear(shared: &Subsystems, request: &AppendEntriesRequest<TypeConfig>) {
    shared.removal.hear();
    let applied = *shared.applied.borrow();
    shared.contact.hear(request.leader_commit, applied);
}

/// Whether this node rejects these entries because its disk is full. It still takes entries that add no data, since
/// deletions free space. It also takes all entries of a leader without free space: that one accepts no more data, and
/// deletions wait behind what it accepted before. For the same reason it takes the entries that cannot be committed without it,
/// and a limited amount while only its checkpoint does not fit: a deletion behind them may make the checkpoint small enough.
fn refuses(shared: &Subsystems, request: &AppendEntriesRequest<TypeConfig>) -> bool {
    if request.entries.is_empty() || !shared.free_space.is_full() {
        return false;
    }
    let grows = |entry: &LogEntry| match &entry.payload {
        LogPayload::Normal(proposal) => {
            !CoreProposal::decode(&proposal.0).is_ok_and(|proposal| proposal.command.growth() < Growth::Unbounded)
        }
        LogPayload::Blank | LogPayload::Membership(_) => false,
    };
    let free_space = &shared.free_space;
    let commit = request.leader_commit.map_or(0, |id| id.index);
    let is_needed =
        || request.entries.iter().any(|entry| commit < entry.log_id.index) && free_space.blocks_commits(commit);
    let may_grow = || {
        free_space.lacks_only_checkpoint_space() && shared.checkpoints.backpressure.has_room_while_waiting()
            || free_space.has_last_bytes() && (free_space.is_without(request.vote.leader_id.node_id) || is_needed())
    };
    shared.log.waits_for_disk_space() || request.entries.iter().any(grows) && !may_grow()
}

/// Lives as long as the requests of a replication stream. Their end may mean that the leader's process is gone.
struct Replication(Arc<Subsystems>);

impl Drop for Replication {
    fn drop(&mut self) {
        self.0.contact.note_replication_ended();
    }
}

fn text(error: impl std::fmt::Display) -> String {
    error.to_string()
}

#[async_trait::async_trait]
impl RaftCalls for Calls {
    async fn append(&self, request: AppendEntriesRequest<TypeConfig>) -> Result<AppendResult<TypeConfig>, String> {
        let Inner { shared, raft, .. } = &*self.0.inner;
        hear(shared, &request);
        if refuses(shared, &request) {
            shared.world.probe.mark("entries_refused_full");
            return Err(FULL.to_owned());
        }
        let result = raft.append_entries(request).await.map_err(text)?;
        // A heartbeat needs no write. But the leader must not count on a node whose log makes no progress at all.
        let is_stuck = shared.log.waits_for_disk_space() || shared.disk_hangs.load(Ordering::Relaxed);
        if is_stuck && result.is_ok() { Err("the disk of this node completes no write".to_owned()) } else { Ok(result) }
    }

    fn stream_append(
        &self,
        requests: BoxStream<'static, AppendEntriesRequest<TypeConfig>>,
    ) -> BoxStream<'static, Result<AppendResult<TypeConfig>, String>> {
        // Entries are rejected before anything is written. The leader sends them again after a while.
        let replication = Replication(self.0.inner.shared.clone());
        let refused = Arc::new(AtomicBool::new(false));
        let refusing = refused.clone();
        let taken = requests.take_while(move |request| {
            let shared = &replication.0;
            hear(shared, request);
            let refuse = refuses(shared, request);
            if refuse {
                shared.world.probe.mark("entries_refused_full");
            }
            refusing.store(refuse, Ordering::Relaxed);
            std::future::ready(!refuse)
        });
        let refusal = futures::stream::poll_fn(move |_| {
            Poll::Ready(refused.swap(false, Ordering::Relaxed).then(|| Err(FULL.to_owned())))
        });
        let answers = self.0.inner.raft.stream_append(taken.boxed()).map(|answer| answer.map_err(text));
        Box::pin(answers.chain(refusal))
    }

    async fn vote(&self, request: VoteRequest<TypeConfig>) -> Result<VoteResponse<TypeConfig>, String> {
        self.0.inner.raft.vote(request).await.map_err(text)
    }

    async fn pre_vote(&self, request: VoteRequest<TypeConfig>) -> Result<VoteResponse<TypeConfig>, String> {
        let Inner { shared, raft, .. } = &*self.0.inner;
        let mut response = raft.pre_vote(request).await.map_err(text)?;
        if shared.contact.was_wrongly_presumed_lost(response.vote.leader_id, shared.config.raft.lease())
            && !millstream_streams::mutant!(SuspicionStays)
        {
            response.vote_granted = false;
        }
        Ok(response)
    }

    async fn transfer_leader(&self, request: TransferLeaderRequest<TypeConfig>) -> Result<bool, String> {
        self.0.inner.shared.contact.note_transfer();
        let handled = self.0.inner.raft.handle_transfer_leader(request).await.map_err(text)?;
        Ok(handled.is_ok())
    }

    fn receive_snapshot(&self, offer: &SnapshotOffer) -> Result<Reception, String> {
        incoming::receive(&self.0.inner.shared, offer)
    }

    fn install_snapshot(
        &self,
        offer: SnapshotOffer,
        sink: Box<dyn SnapshotSink>,
    ) -> BoxFuture<'static, Result<Vote, String>> {
        incoming::install(&self.0, offer, sink)
    }

    async fn newest_snapshot(&self, wanted: u64) -> Result<(SnapshotMeta, Box<dyn SnapshotBytes>), String> {
        let shared = &self.0.inner.shared;
        if let Some(copy) = shared.outgoing.named(wanted)
            && !shared.is_corrupt()
        {
            return Ok((copy.meta.clone(), copy.bytes()));
        }
        // The caller may need a later state than that of the last copy.
        let copy = shared.outgoing.copy_applied(shared).await.map_err(text)?;
        Ok((copy.meta.clone(), copy.bytes()))
    }

    fn snapshot_progress(&self) -> u64 {
        self.0.inner.shared.outgoing.progress()
    }

    async fn read_index(
        &self,
        node_id: NodeId,
        incarnation: u64,
        vote: Option<LeaderId>,
    ) -> Result<LogId, ReadIndexRefused> {
        if self.0.inner.shared.has_removed(node_id, incarnation) {
            return Err(ReadIndexRefused::Unavailable(format!("node {node_id} was removed from the cluster")));
        }
        let Inner { shared, raft, peers, .. } = &*self.0.inner;
        match barrier::as_leader(shared, raft, peers, vote.map(|vote| (node_id, vote))).await {
            Ok(log_id) => Ok(log_id),
            Err(Unavailable::NotLeader(leader)) => Err(ReadIndexRefused::NotLeader { leader_id: Some(leader.node_id) }),
            Err(Unavailable::NoLeader) => Err(ReadIndexRefused::NotLeader { leader_id: None }),
            Err(other) => Err(ReadIndexRefused::Unavailable(format!("{other:?}"))),
        }
    }

    fn stopping(&self) -> BoxFuture<'static, ()> {
        let mut ready = self.0.inner.ready.subscribe();
        // An error means that the replica was dropped.
        Box::pin(async move { drop(ready.wait_for(|ready| !ready).await) })
    }

    fn health_facts(&self) -> Vec<HealthFacts> {
        self.0.health().answer_probe()
    }

    async fn register(
        &self,
        node_id: NodeId,
        incarnation: u64,
        peer_address: String,
        client_address: String,
    ) -> Result<RegisterOutcome, String> {
        let unrecorded = RegisterOutcome { recorded: false, leader_id: 0, removed: false };
        let leader_id = match self.0.leader().current() {
            Leadership::Leader { .. } => self.0.inner.shared.node_id(),
            Leadership::Follower { leader } => return Ok(RegisterOutcome { leader_id: leader.node_id, ..unrecorded }),
            Leadership::NoLeader => return Ok(unrecorded),
        };
        if self.0.inner.shared.has_removed(node_id, incarnation) {
            return Ok(RegisterOutcome { leader_id, removed: true, ..unrecorded });
        }
        let command = RegisterNode { node_id, incarnation, peer_address, client_address };
        if self.0.with_state(|state| state.node(node_id).is_some_and(|node| is_recorded(node, &command))) {
            return Ok(RegisterOutcome { recorded: true, leader_id, removed: false });
        }
        // A former leader may have added the node without committing that. Registering the node would make its id
        // unusable.
        if !self.0.members().is_member(node_id) {
            return Ok(RegisterOutcome { leader_id, ..unrecorded });
        }
        let committed = self.0.writes().propose(None, Command::RegisterNode(command)).await;
        match committed.map_err(|unavailable| format!("{unavailable:?}"))?.outcome {
            Ok(_) => Ok(RegisterOutcome { recorded: true, leader_id, removed: false }),
            Err(refusal) => Err(refusal.to_string()),
        }
    }

    async fn join(&self, request: JoinRequest) -> JoinOutcome {
        self.0.members().admit(request).await
    }

    async fn agree_on_release(&self, message: String) -> Result<String, String> {
        let archiver = self.0.inner.archiver.as_ref().ok_or("it is no standby")?;
        archiver.agree_on_release(&self.0, &message).await
    }

    async fn compare_digest(&self, agreed: Vec<StateDigest>) -> Vec<StateDigest> {
        let shared = &self.0.inner.shared;
        shared.check_digests(&agreed);
        shared.digests.all()
    }
}
