//! Detects that this node was removed from its cluster.
//!
//! The leader stops sending messages to a node with the change that removes it. The node may have that change in its
//! own log. Otherwise it gets no messages of a leader any more, and asks the other members. It then closes its client
//! ports, and runs until its operator stops it: an orchestrator would restart a process that ends.

use std::collections::BTreeSet;
use std::time::Duration;

use millstream_node_world::spawn;
use openraft::async_runtime::WatchReceiver;

use crate::handle::Replica;
use crate::leader::leadership::{initial_members, peer_address};
use crate::outcome::Leadership;

/// Time between two checks, in longest election timeouts.
const INTERVAL_ELECTIONS: u64 = 3;

/// Checks at an interval whether this node still belongs to its cluster.
pub(crate) fn detect_removal(replica: &Replica) {
    let replica = replica.clone();
    let mut ready = replica.inner.ready.subscribe();
    spawn(async move {
        let shared = &replica.inner.shared;
        let interval = Duration::from_millis(INTERVAL_ELECTIONS * shared.config.raft.election_ms_max);
        let mut asked = 0;
        // Checks in a row without a message of a leader.
        let mut alone = 0;
        loop {
            tokio::select! {
                biased;
                stopping = ready.wait_for(|ready| !ready) => { drop(stopping); return }
                () = tokio::time::sleep(interval) => {}
            }
            let leads = matches!(replica.leader().current(), Leadership::Leader { .. });
            let heard = shared.removal.take_heard();
            alone = if leads || heard { 0 } else { alone + 1 };
            let removed = shared.has_removed(shared.node_id(), shared.data_dir.identity().incarnation)
                || (2 <= alone && ask(&replica, &mut asked).await);
            if removed {
                shared.removal.set_known();
                replica.mark("removal_noticed");
                // No member votes for this node. If its own log does not show the removal, it would request votes for
                // ever.
                replica.inner.raft.runtime_config().elect(false);
                tracing::warn!(
                    node_id = shared.node_id(),
                    "this node was removed from its cluster, and closes its client ports: stop it; to use the machine for \
                     the cluster again, start the node with an empty data directory and a new node id"
                );
                return;
            }
        }
    });
}

/// Asks the next of the other members, and the leader that it names, whether this node was removed.
async fn ask(replica: &Replica, asked: &mut usize) -> bool {
    let Replica { inner } = replica;
    let shared = &inner.shared;
    let raft = &inner.raft;
    let me = shared.node_id();
    if !shared.identities().nodes.contains_key(&me) {
        // This node is not registered yet, so it cannot have been removed.
        return false;
    }
    let mut others: BTreeSet<_> = initial_members(&shared.config).into_keys().collect();
    others.extend(raft.metrics().borrow_watched().membership_config.nodes().map(|(id, _)| *id));
    others.remove(&me);
    let Some(first) = others.iter().nth(*asked % others.len().max(1)) else { return false };
    *asked += 1;
    let mut next = *first;
    for _ in 0..2 {
        let initial = || shared.config.initial_members.get(&next).cloned();
        let Some(address) = peer_address(raft, next).or_else(initial) else { return false };
        let mine = shared.config.peer_advertise.clone();
        let clients = shared.config.advertise.clone();
        match inner.peers.register(next, &address, mine, clients).await {
            Ok(outcome) if outcome.removed => return true,
            Ok(outcome) if outcome.leader_id != 0 && outcome.leader_id != next => next = outcome.leader_id,
            // The node is unreachable, or rejects this one for a reason that other calls report.
            _ => return false,
        }
    }
    false
}
