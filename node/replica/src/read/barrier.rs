//! Linearizable reads with ReadIndex.
//!
//! A read may be answered from a state that reflects every command acknowledged before it arrived. The leader
//! determines the index of that state, and confirms that it still leads; a follower asks the leader. Reads that arrive
//! meanwhile share the next confirmation.
//!
//! The leader first asks just enough voters for a majority: see [`confirmation`]. If they do not
//! answer soon, openraft sends heartbeats to all.

use std::sync::Arc;
use std::time::Duration;

use millstream_node_network::{PeerError, Peers};
use millstream_node_types::{LeaderId, LogId, NodeId};
use millstream_node_world::spawn;
use openraft::ReadPolicy;
use openraft::async_runtime::WatchReceiver;
use openraft::errors::{LinearizableReadError, RaftError};
use tokio::sync::{mpsc, oneshot};

use super::confirmation;
use crate::leader::leadership::{is_alone, leadership_of, not_leader, peer_address};
use crate::outcome::{Leadership, Unavailable};
use crate::shared::Shared;
use crate::state_machine::Raft;
use crate::subsystems::Subsystems;

/// Reads that may wait for an index at the same time. Further ones fail as overloaded.
const WAITING_MAX: usize = 16_384;

/// How long the leader waits for the voters that it has asked, before it sends heartbeats to all. A voter that has failed
/// delays one read by this time.
const HEARTBEATS_AFTER: Duration = Duration::from_millis(5);

/// Gets the index that the state must have applied before it answers a read.
type Waiting = oneshot::Sender<Result<u64, Unavailable>>;

pub(crate) struct ReadIndex(mpsc::Sender<Waiting>);

impl ReadIndex {
    /// Starts the task that determines indexes. It ends when this is dropped.
    pub(crate) fn start(shared: Arc<Subsystems>, raft: Raft, peers: Arc<Peers>) -> Self {
        let (ask, mut asked) = mpsc::channel::<Waiting>(WAITING_MAX);
        spawn(async move {
            let mut waiting = Vec::new();
            while asked.recv_many(&mut waiting, WAITING_MAX).await > 0 {
                let index = current(&shared, &raft, &peers).await;
                for read in waiting.drain(..) {
                    // Fails if the read was cancelled.
                    let _ = read.send(index.clone());
                }
            }
        });
        Self(ask)
    }

    /// An index that covers every command acknowledged before this call.
    pub(crate) async fn get(&self) -> Result<u64, Unavailable> {
        let (waiting, index) = oneshot::channel();
        self.0.try_send(waiting).map_err(|error| match error {
            mpsc::error::TrySendError::Full(_) => Unavailable::Overloaded { limit: WAITING_MAX as u64 },
            mpsc::error::TrySendError::Closed(_) => Unavailable::NotReady,
        })?;
        index.await.unwrap_or(Err(Unavailable::NotReady))
    }
}

async fn current(shared: &Subsystems, raft: &Raft, peers: &Peers) -> Result<u64, Unavailable> {
    match leadership_of(shared, raft) {
        Leadership::Leader { .. } => as_leader(shared, raft, peers, None).await.map(|id| id.index),
        Leadership::NoLeader => Err(Unavailable::NoLeader),
        Leadership::Follower { .. } if millstream_streams::mutant!(FollowerReadsAlone) => Ok(*shared.applied.borrow()),
        Leadership::Follower { leader } => {
            let address = peer_address(raft, leader.node_id);
            let Some(address) = address else { return Err(Unavailable::NoLeader) };
            // All later reads wait for this call, which a silent leader does not answer.
            let mut server = raft.server_metrics();
            let replaced = async {
                while server.borrow_and_update().current_leader == Some(leader.node_id) {
                    if server.changed().await.is_err() {
                        return;
                    }
                }
            };
            let answered = tokio::select! {
                biased;
                answered = peers.read_index(leader.node_id, &address) => answered,
                () = replaced => return Err(Unavailable::NoLeader),
            };
            match answered {
                Ok(log_id) => Ok(log_id.index),
                Err(PeerError::Identity(message)) => {
                    shared.failure.stop_node(message);
                    Err(Unavailable::NotReady)
                }
                Err(_) => Err(Unavailable::NoLeader),
            }
        }
    }
}

/// The read index, if this node leads. `known` is the vote of the member that asks, as of a time after its reads began.
pub(crate) async fn as_leader(
    shared: &Subsystems,
    raft: &Raft,
    peers: &Peers,
    known: Option<(NodeId, LeaderId)>,
) -> Result<LogId, Unavailable> {
    let heartbeats = || async {
        let index = by_heartbeats(shared, raft).await;
        confirmation::ask_others_next(shared);
        index
    };
    let mut asking = std::pin::pin!(confirmation::read_index(shared, raft, peers, known));
    match tokio::time::timeout(HEARTBEATS_AFTER, &mut asking).await {
        Ok(Some(index)) => Ok(index),
        Ok(None) => Box::pin(heartbeats()).await,
        Err(_) => tokio::select! {
            biased;
            Some(index) = asking => Ok(index),
            index = Box::pin(heartbeats()) => index,
        },
    }
}

async fn by_heartbeats(shared: &Subsystems, raft: &Raft) -> Result<LogId, Unavailable> {
    let time = Duration::from_millis(2 * shared.config.raft.election_ms_max);
    let confirmed = tokio::select! {
        biased;
        confirmed = tokio::time::timeout(time, confirmed_index(shared, raft)) => confirmed,
        () = shared.contact.cut_off() => return Err(Unavailable::NoLeader),
    };
    match confirmed {
        Ok(index) => index,
        // No other node has to answer, so this one is busy.
        Err(_) if is_alone(raft) => Err(Unavailable::Overloaded { limit: WAITING_MAX as u64 }),
        Err(_) => Err(Unavailable::NoLeader),
    }
}

/// Returns the read index when a majority has confirmed that this node still led when the call began.
async fn confirmed_index(shared: &Subsystems, raft: &Raft) -> Result<LogId, Unavailable> {
    match raft.get_read_log_id(ReadPolicy::ReadIndex).await {
        Ok((read, _applied)) => Ok(*read.log_id()),
        Err(RaftError::APIError(LinearizableReadError::ForwardToLeader(forward))) => Err(not_leader(shared, &forward)),
        Err(RaftError::APIError(LinearizableReadError::QuorumNotEnough(_))) => Err(Unavailable::NoLeader),
        Err(RaftError::Fatal(_)) => Err(Unavailable::Stopped),
    }
}

/// Waits until this node has applied `index`.
pub(crate) async fn applied_at_least(shared: &Shared, index: u64, timeout: Duration) -> Result<(), Unavailable> {
    if millstream_streams::mutant!(ReadsBeforeApplied) {
        return Ok(());
    }
    let mut applied = shared.applied.subscribe();
    let reached = applied.wait_for(|applied| index <= *applied);
    match tokio::time::timeout(timeout, reached).await {
        Ok(Ok(_)) => Ok(()),
        // This node is behind. The caller may ask another one.
        Ok(Err(_)) | Err(_) => Err(Unavailable::NotReady),
    }
}
