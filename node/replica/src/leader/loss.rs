//! Replaces a leader that has failed, without the wait for its lease.
//!
//! A follower presumes its leader lost in two cases: the leader's machine refuses connections, so its process is gone; or the leader has
//! been silent for [`leader_timeout_ms`](millstream_node_config::RaftTimes::leader_timeout_ms). The follower then ends the lease that it has
//! granted, and asks for pre-votes. Other nodes refuse them until they presume the same, so an election needs a majority.
//!
//! A wrong presumption can cost an election, but no data: commits and reads depend on votes, and not on leases.

use std::time::Duration;

use millstream_node_types::Vote;
use openraft::raft::TransferLeaderRequest;
use tokio::time::{Instant, sleep, sleep_until};

use super::leadership::peer_address;
use crate::handle::{Inner, Replica};

/// The time between two requests for pre-votes. The first ones fail if another follower notices the failure later.
const ROUND: Duration = Duration::from_millis(20);

/// Watches the leader while the replica runs.
pub(crate) fn watch_leader(replica: &Replica) {
    replica.spawn_until_stopping(|replica| async move {
        let inner = &*replica.inner;
        // Separate, because a connection to a silent leader takes long to fail.
        tokio::join!(watch_start(inner), watch_connection(inner), watch_silence(inner));
    });
}

/// After a start, openraft lets the node of the last vote go first, although that node may be gone.
async fn watch_start(inner: &Inner) {
    let Inner { shared, raft, .. } = inner;
    let me = shared.node_id();
    // The vote of a restored node names a leader of the old cluster.
    let is_alone = raft.with_raft_state(move |state| {
        state.vote_ref().leader_id.node_id != me && state.membership_state.effective().voter_ids().eq([me])
    });
    if is_alone.await == Ok(true) {
        let _ = raft.trigger().elect(false).await;
    }
    // Without its whole lease, a start of all nodes needs only an election timeout.
    sleep(Duration::from_millis(shared.config.raft.election_ms_min)).await;
    if let Some(vote) = followed(inner).filter(|_| shared.contact.last_heard().is_none()) {
        shared.contact.presume_lost(vote.leader_id);
        end_lease(inner, vote).await;
    }
}

/// openraft has no call that only ends a lease. A transfer to another node does that, if the vote is still the same.
async fn end_lease(inner: &Inner, vote: Vote) {
    let _ = inner.raft.handle_transfer_leader(TransferLeaderRequest::new(vote, vote.leader_id.node_id, None)).await;
}

/// Connects to the leader whenever its replication stream has ended, until the leader sends a message again.
async fn watch_connection(inner: &Inner) {
    let Inner { shared, raft, peers, .. } = inner;
    loop {
        shared.contact.replication_ended().await;
        let Some(vote) = followed(inner) else { continue };
        let Some(address) = peer_address(raft, vote.leader_id.node_id) else { continue };
        let ended = Instant::now();
        // The other connections of a killed process can deliver their last messages a moment later.
        let is_alive = || shared.contact.last_heard().is_some_and(|at| ended + ROUND < at);
        while followed(inner) == Some(vote) && !is_alive() && ended.elapsed() < shared.config.raft.lease() {
            let is_gone = peers.is_refused(&address).await && !millstream_streams::mutant!(RefusalIgnored);
            if is_gone && !is_alive() {
                presume_lost(inner, vote, "leader_refused_connection").await;
            }
            sleep(ROUND).await;
        }
    }
}

async fn watch_silence(inner: &Inner) {
    let shared = &inner.shared;
    let times = &shared.config.raft;
    let Some(timeout) = times.leader_timeout_ms.map(Duration::from_millis) else { return };
    // Later, openraft starts elections by itself.
    let silence_max = timeout.max(2 * times.lease());
    let mut due = Instant::now() + timeout;
    loop {
        sleep_until(due).await;
        let now = Instant::now();
        let silence = shared.contact.last_heard().map_or(Duration::MAX, |at| now.saturating_duration_since(at));
        due = if silence < timeout {
            now + (timeout - silence)
        } else if Duration::from_millis(times.heartbeat_ms) < now - due {
            // This node has stalled, and has not read its sockets yet.
            now + ROUND
        } else if let Some(vote) = followed(inner).filter(|_| silence < silence_max) {
            // A large command can delay the heartbeats of its leader.
            if !shared.busy.is_leader_busy() {
                presume_lost(inner, vote, "leader_silent").await;
            }
            Instant::now() + ROUND
        } else {
            now + timeout
        };
    }
}

/// The vote of this node, if it is for another node that has won its election.
fn followed(inner: &Inner) -> Option<Vote> {
    inner.shared.log.vote().filter(|vote| vote.committed && vote.leader_id.node_id != inner.shared.node_id())
}

/// Ends the lease of the leader that `vote` names, and asks for pre-votes once.
async fn presume_lost(inner: &Inner, vote: Vote, cause: &'static str) {
    let Inner { shared, raft, .. } = inner;
    // A node with a full disk cannot save a vote, and openraft may be waiting for that.
    if shared.removal.is_known() || shared.log.waits_for_disk_space() {
        return;
    }
    let leader = vote.leader_id.node_id;
    if shared.contact.presume_lost(vote.leader_id) {
        shared.world.probe.mark(cause);
        tracing::warn!(leader, cause, "the leader seems to have failed: this node asks the others for an election");
    }
    end_lease(inner, vote).await;
    // If this node has voted meanwhile, a pre-vote would disturb that election.
    let is_unchanged = raft.with_raft_state(move |state| *state.vote_ref() == vote).await.unwrap_or(false);
    if is_unchanged && !shared.free_space.is_full() {
        let _ = raft.trigger().elect(!millstream_streams::mutant!(ElectionWithoutPreVote)).await;
    }
}
