//! Tasks that make this node part of its cluster and end its part: registers the node, maintains the
//! membership, and ends the node if Raft has ended.

use std::collections::BTreeSet;
use std::time::Duration;

use millstream_node_access as access;
use millstream_node_network::PeerError;
use millstream_node_world::spawn;
use millstream_streams::{ChangeUsers, Command, DEFAULT_USER, RegisterNode, User};
use openraft::async_runtime::WatchReceiver;

use super::change;
use crate::handle::Replica;
use crate::leader::leadership::{initial_members, peer_address};
use crate::outcome::Leadership;

/// Time between two attempts to register.
const REGISTER_INTERVAL: Duration = Duration::from_millis(250);
/// Time between two checks of the membership.
const MEMBERS_INTERVAL: Duration = Duration::from_secs(1);
/// Checks of the addresses that are skipped after a node did not answer at its own.
const READDRESS_PAUSE: u32 = 4;

/// Aborts the node when openraft's core has ended unexpectedly: the node would continue to answer from a state that no
/// longer changes.
pub(crate) fn abort_with_raft(replica: &Replica) {
    let abort = replica.inner.shared.world.abort.clone();
    let ready = replica.inner.ready.subscribe();
    let failure = replica.inner.shared.failure.reason();
    let mut server = replica.inner.server.clone();
    let metrics = replica.inner.raft.metrics();
    spawn(async move {
        while server.changed().await.is_ok() {}
        // If there is a reason to stop, the node stops cleanly and reports it.
        if *ready.borrow() && failure.borrow().is_none() {
            // A core that panics leaves no error.
            let state = metrics.borrow_watched().running_state.clone();
            let cause = state.map_or_else(|fatal| fatal.to_string(), |()| "its core is gone".to_owned());
            abort.abort(&format!("Raft has stopped: {cause}"));
        }
    });
}

/// Registers the incarnation and the addresses of this node in the cluster.
pub(crate) fn register(replica: &Replica) {
    let replica = replica.clone();
    spawn(async move {
        let mut asked = 0;
        while replica.is_ready() && !is_registered(&replica) && !replica.inner.shared.removal.is_known() {
            match replica.leader().current() {
                Leadership::Leader { .. } => register_as_leader(&replica).await,
                Leadership::Follower { leader } => register_with(&replica, leader.node_id).await,
                Leadership::NoLeader => {
                    // Any member can tell whether this node belongs to the cluster. And if the address of this node has
                    // changed, the leader learns the new one only in this way.
                    let mut others: BTreeSet<_> = initial_members(&replica.inner.shared.config).into_keys().collect();
                    others.extend(
                        replica.inner.raft.metrics().borrow_watched().membership_config.nodes().map(|(id, _)| *id),
                    );
                    others.remove(&replica.inner.shared.node_id());
                    if let Some(id) = others.iter().nth(asked % others.len().max(1)) {
                        register_with(&replica, *id).await;
                    }
                    asked += 1;
                }
            }
            tokio::time::sleep(REGISTER_INTERVAL).await;
        }
    });
}

/// Whether the replicated state has the current incarnation and addresses of this node.
fn is_registered(replica: &Replica) -> bool {
    let shared = &replica.inner.shared;
    replica.with_state(|state| {
        state.cluster_id().is_some()
            && state.node(shared.node_id()).is_some_and(|node| {
                node.incarnation == shared.data_dir.identity().incarnation
                    && node.peer_address == shared.config.peer_advertise
                    && node.client_address == shared.config.advertise
            })
    })
}

async fn register_as_leader(replica: &Replica) {
    let shared = &replica.inner.shared;
    let register = RegisterNode {
        node_id: shared.node_id(),
        incarnation: shared.data_dir.identity().incarnation,
        peer_address: shared.config.peer_advertise.clone(),
        client_address: shared.config.advertise.clone(),
    };
    match replica.writes().propose(None, Command::RegisterNode(register)).await {
        Ok(committed) => {
            if let Err(refusal) = committed.outcome {
                shared.failure.stop_node(format!("this node cannot take part in its cluster: {refusal}"));
            }
        }
        Err(unavailable) => tracing::debug!(?unavailable, "not registered yet"),
    }
}

async fn register_with(replica: &Replica, node_id: u64) {
    let shared = &replica.inner.shared;
    let address =
        peer_address(&replica.inner.raft, node_id).or_else(|| shared.config.initial_members.get(&node_id).cloned());
    let Some(address) = address else { return };
    let config = &shared.config;
    let peer_address = config.peer_advertise.clone();
    let client_address = config.advertise.clone();
    match replica.inner.peers.register(node_id, &address, peer_address, client_address).await {
        Ok(_) | Err(PeerError::Unreachable(_) | PeerError::NotSent(_)) => {}
        Err(PeerError::Identity(message)) => shared.failure.stop_node(message),
        Err(PeerError::Other(problem)) => tracing::debug!(node_id, problem, "not registered yet"),
    }
}

/// Creates the administrator of the configuration if the cluster has no users yet. From then on, clients must authenticate.
pub(crate) fn create_administrator(replica: &Replica) {
    let Some(administrator) = replica.inner.shared.config.security.administrator.clone() else { return };
    let replica = replica.clone();
    spawn(async move {
        let passwords = vec![access::hash(administrator.password.as_bytes())];
        let administrator = User { enabled: true, passwords, ..access::unrestricted(&administrator.name) };
        let mut set = vec![administrator];
        if set.iter().all(|user| user.name != DEFAULT_USER) {
            set.push(access::unrestricted(DEFAULT_USER));
        }
        let mut last_problem = String::new();
        while replica.is_ready() && replica.reads().users_changed_at() == 0 {
            if let Leadership::Leader { .. } = replica.leader().current()
                && let Ok(committed) = replica
                    .writes()
                    .propose(None, Command::from(ChangeUsers { set: set.clone(), delete: Vec::new() }))
                    .await
                && let Err(refusal) = committed.outcome
            {
                let problem = refusal.to_string();
                if problem != last_problem {
                    tracing::warn!(problem, "the administrator cannot be created yet");
                }
                last_problem = problem;
            }
            tokio::time::sleep(REGISTER_INTERVAL).await;
        }
    });
}

/// Completes interrupted changes of the membership, and updates the addresses of members.
pub(crate) fn maintain_membership(replica: &Replica) {
    let replica = replica.clone();
    let mut ready = replica.inner.ready.subscribe();
    spawn(async move {
        let mut pause = 0_u32;
        loop {
            tokio::select! {
                biased;
                stopping = ready.wait_for(|ready| !ready) => { drop(stopping); return }
                () = tokio::time::sleep(MEMBERS_INTERVAL) => {}
            }
            change::complete_change(&replica).await;
            pause = match pause.checked_sub(1) {
                Some(pause) => pause,
                // A node that does not answer at its registered address will probably not do so soon.
                None if 0 < change::update_addresses(&replica).await => READDRESS_PAUSE,
                None => 0,
            };
        }
    });
}

/// Takes no more calls once this node must stop, even if it then takes long until the process ends.
pub(crate) fn stop_serving_on_failure(replica: &Replica) {
    let replica = replica.clone();
    let mut failure = replica.inner.shared.failure.reason();
    let mut ready = replica.inner.ready.subscribe();
    spawn(async move {
        tokio::select! {
            failed = failure.wait_for(Option::is_some) => drop(failed),
            stopping = ready.wait_for(|ready| !ready) => drop(stopping),
        }
        replica.inner.ready.send_replace(false);
    });
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "in a test a panic is a failure")]
mod tests {
    use crate::testing::SingleNode;

    #[tokio::test]
    async fn a_node_whose_raft_has_ended_is_aborted() {
        let node = SingleNode::start().await;
        assert!(node.aborts.reasons().is_empty());
        // As when its core panics: the node was not asked to stop.
        node.replica.inner.raft.shutdown().await.unwrap();
        node.until(|node| !node.aborts.reasons().is_empty()).await;
        let reasons = node.aborts.reasons();
        assert!(reasons[0].contains("Raft has stopped"), "{reasons:?}");
    }

    #[tokio::test]
    async fn a_node_that_stops_in_good_order_is_not_aborted() {
        let orderly = SingleNode::start().await;
        let aborts = orderly.aborts.clone();
        orderly.stop().await;
        let failed = SingleNode::start().await;
        failed.shared().failure.stop_node("the disk has to be repaired".into());
        failed.replica.inner.raft.shutdown().await.unwrap();
        // Enough time for the task that would abort the node.
        tokio::time::sleep(std::time::Duration::from_millis(200)).await;
        assert_eq!((aborts.reasons(), failed.aborts.reasons()), (vec![], vec![]));
    }
}
