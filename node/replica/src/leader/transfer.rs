//! Hands the leadership over when this node stops, or when its disk hangs.

use std::time::Duration;

use openraft::ServerState;
use openraft::async_runtime::WatchReceiver;

use crate::handle::Replica;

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
