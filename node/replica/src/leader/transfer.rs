//! Transfers of leadership.
//!
//! A leader that has asked another node to take over accepts no more proposals and sends no more heartbeats. openraft
//! leaves it in this state until another node is elected, even if the other node did not get the request or cannot win.
//! So this node watches each transfer that it has begun: if one fails, it steps down and starts an election at once.

use std::time::Duration;

use millstream_node_network::Transfer;
use millstream_node_types::Vote;
use millstream_node_world::spawn;
use openraft::ServerState;
use openraft::async_runtime::WatchReceiver;
use openraft::raft::VoteRequest;
use tokio::sync::watch;

use crate::handle::Replica;

/// Watches the transfers that this node begins while the replica runs.
pub(crate) fn watch_transfers(replica: &Replica) {
    let replica = replica.clone();
    let mut ready = replica.inner.ready.subscribe();
    let mut transfers = replica.inner.peers.transfers();
    spawn(async move {
        loop {
            tokio::select! {
                biased;
                // A node that stops should not lead again.
                stopping = ready.wait_for(|ready| !ready) => { drop(stopping); return }
                changed = transfers.changed() => if changed.is_err() { return },
            }
            let Some(transfer) = transfers.borrow_and_update().clone() else { continue };
            replica.inner.shared.contact.hand_over(transfer.term);
            if let Some(problem) = failure(&replica, &transfer, &mut transfers).await {
                step_down(&replica, &transfer, &problem).await;
            }
        }
    });
}

/// Waits for the end of a transfer. Returns why it failed, or `None` if it succeeded.
async fn failure(
    replica: &Replica,
    transfer: &Transfer,
    transfers: &mut watch::Receiver<Option<Transfer>>,
) -> Option<String> {
    let mut failure = transfer.failure.clone();
    let mut metrics = replica.inner.raft.metrics();
    // The other node has received the request by then, and its election takes two round trips and two fsyncs.
    let timeout = tokio::time::sleep(Duration::from_millis(replica.inner.shared.config.raft.election_ms_max));
    tokio::pin!(timeout);
    loop {
        {
            let now = metrics.borrow_and_update();
            if now.state != ServerState::Leader || now.current_term != transfer.term {
                return None;
            }
        }
        if failure.is_some() {
            return failure;
        }
        tokio::select! {
            changed = metrics.changed() => if changed.is_err() { return None },
            changed = transfers.changed() => {
                if changed.is_err() {
                    return None;
                }
                let newest = transfers.borrow_and_update().clone();
                failure = newest.filter(|newest| newest.term == transfer.term).and_then(|newest| newest.failure);
            }
            () = &mut timeout => return Some("it was not elected in time".into()),
        }
    }
}

/// Ends this node's leadership, and starts an election.
async fn step_down(replica: &Replica, transfer: &Transfer, problem: &str) {
    let shared = &replica.inner.shared;
    let raft = &replica.inner.raft;
    let Transfer { to, term, last_log_id, failure: _ } = transfer;
    tracing::warn!(to, problem, "the transfer of leadership failed: this node starts an election");
    // openraft steps down only for a later vote. This one is for the node that was asked to take over, as if that had
    // requested it. Should that node still request votes, it can get this one, after the usual check of its log.
    let mut request = VoteRequest::new(Vote::new(term + 1, *to), *last_log_id);
    request.leadership_transfer = true;
    if let Err(error) = raft.vote(request).await {
        tracing::debug!(%error, "Raft has stopped");
        return;
    }
    // A node with a full disk should not lead. It starts an election only after the usual timeout.
    if !shared.free_space.is_full() {
        // With a pre-vote, so this does not disturb another leader.
        let _ = raft.trigger().elect(true).await;
    }
}

/// Hands leadership to the most advanced follower that answers, so that the cluster need not wait for an election
/// timeout. Best effort.
pub(crate) async fn hand_over(replica: &Replica) {
    let raft = &replica.inner.raft;
    let me = replica.inner.shared.node_id();
    let target = {
        let receiver = raft.metrics();
        let metrics = receiver.borrow_watched();
        if metrics.state != ServerState::Leader {
            return;
        }
        let voters: Vec<u64> = metrics.membership_config.voter_ids().collect();
        // This node was removed from the cluster: the others elect a leader without it.
        if !voters.contains(&me) {
            return;
        }
        let contact = &replica.inner.shared.contact;
        let lease = replica.inner.shared.config.raft.lease();
        let can_lead = |id: u64| id != me && voters.contains(&id) && contact.answers(&metrics, id, lease) == Some(true);
        let followers = metrics.replication.iter().flatten().filter(|(id, _)| can_lead(**id));
        followers.max_by_key(|(_, matched)| matched.as_ref().map_or(0, |id| id.index)).map(|(id, _)| *id)
    };
    let Some(target) = target else { return };
    if raft.trigger().transfer_leader(target).await.is_err() {
        return;
    }
    let mut metrics = raft.metrics();
    let gone = async {
        while metrics.borrow_and_update().current_leader == Some(me) {
            if metrics.changed().await.is_err() {
                return;
            }
        }
    };
    let timeout = Duration::from_millis(2 * replica.inner.shared.config.raft.election_ms_max);
    if tokio::time::timeout(timeout, gone).await.is_err() {
        tracing::warn!(to = target, "the transfer of leadership did not finish in time");
    }
}
