//! Each member regularly asks all others for their facts about health.
//!
//! So every node knows the problems of the whole cluster. The probes also test the connections that Raft does not use while it
//! has a leader: those to the leader, which forwarded commands need, and those between followers, which the next election needs.

use std::time::Duration;

use futures::future::join_all;
use millstream_node_network::Probed;
use millstream_node_types::NodeId;
use millstream_node_world::spawn;
use tokio::time::{Instant, sleep_until};

use super::handle::{Inner, Replica};
use super::outcome::Leadership;
use super::stopping::until_stopping;

/// The longest time between two probes of a member that answers.
const INTERVAL_MAX: Duration = Duration::from_secs(1);
/// A probe may take a lease, and at least this time.
const TIMEOUT_MIN: Duration = Duration::from_secs(1);

/// Probes the other members until this node stops or is removed.
pub(super) fn probe_members(replica: &Replica) {
    let replica = replica.clone();
    spawn(async move {
        tokio::select! {
            biased;
            () = until_stopping(replica.inner.ready.subscribe(), replica.members().removed()) => {}
            () = follow_membership(&replica) => {}
        }
        replica.inner.shared.contact.reach.retain(|_| false);
    });
}

/// Runs a loop for each member, so that a silent one delays no other. Returns when Raft has stopped.
async fn follow_membership(replica: &Replica) {
    let Inner { shared, server, .. } = &*replica.inner;
    let mut server = server.clone();
    loop {
        let membership = server.borrow_and_update().membership_config.clone();
        shared.contact.reach.retain(|id| membership.get_node(&id).is_some());
        let others = membership.nodes().filter(|(id, _)| **id != shared.node_id());
        let loops: Vec<_> = others.map(|(id, node)| probe_member(replica, *id, &node.peer_address)).collect();
        let has_others = !loops.is_empty();
        let mut probing = std::pin::pin!(join_all(loops));
        while server.borrow_and_update().membership_config == membership {
            tokio::select! {
                biased;
                changed = server.changed() => if changed.is_err() { return },
                _ = &mut probing, if has_others => {}
            }
        }
    }
}

/// Never returns.
async fn probe_member(replica: &Replica, id: NodeId, address: &str) {
    let Inner { shared, peers, .. } = &*replica.inner;
    let reach = &shared.contact.reach;
    let lease = shared.config.raft.lease();
    let timeout = lease.max(TIMEOUT_MIN);
    loop {
        // Twice in a lease, because a node that hears no majority for a lease counts as cut off.
        let next = Instant::now() + (lease / 2).min(INTERVAL_MAX);
        let was_running = runs(replica, id);
        let was_unreachable = reach.is_unreachable(id);
        let leads = shared.log.vote().is_some_and(|vote| vote.committed && vote.leader_id.node_id == id);
        let probed = match peers.probe(id, address, timeout).await {
            // Reads take another connection to the leader, and a firewall may stop only new ones.
            Probed::Answered(_) if leads && !replica.remote().answers(id, timeout).await => Probed::Failed,
            probed => probed,
        };
        let is_busy = replica.writes().is_busy() || replica.writes().is_leader_busy();
        reach.record(id, probed, was_running && runs(replica, id), is_busy);
        if reach.is_unreachable(id) && !was_unreachable {
            tracing::warn!(peer = id, address, "this node cannot connect to a member that runs");
        }
        sleep_until(next).await;
    }
}

/// Whether a member sends messages to this node, or answers its leader.
fn runs(replica: &Replica, id: NodeId) -> bool {
    let shared = &replica.inner.shared;
    shared.contact.hears(id, shared.config.raft.lease())
        || matches!(replica.leader().current(), Leadership::Follower { leader }
            if !shared.contact.silent_members_of(leader.node_id).contains(&id))
}
