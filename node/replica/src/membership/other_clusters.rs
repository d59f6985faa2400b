//! Detects members that belong to another cluster.
//!
//! Then two clusters use addresses that clients take for one, and the other member may have the only copy of the data.
//! A refused message is only a hint, since any node can claim the id of a member. So this node asks the members at their
//! own addresses.

use std::collections::BTreeSet;
use std::time::Duration;

use futures::future::join_all;
use millstream_node_network::{JoinRequest, ask_to_join};
use millstream_node_types::NodeId;
use millstream_node_world::spawn;
use openraft::async_runtime::WatchReceiver;

use crate::handle::Replica;

/// Timeout of a question, and pause between two rounds of them.
const INTERVAL: Duration = Duration::from_secs(1);

/// Asks the members after each refused message, and at an interval while one of them belongs to another cluster.
pub(crate) fn detect_other_clusters(replica: &Replica) {
    let replica = replica.clone();
    let mut ready = replica.inner.ready.subscribe();
    spawn(async move {
        let other_clusters = &replica.inner.shared.other_clusters;
        loop {
            let known = other_clusters.members();
            tokio::select! {
                biased;
                stopping = ready.wait_for(|ready| !ready) => { drop(stopping); return }
                () = other_clusters.message_refused() => {}
                () = std::future::ready(()), if !known.is_empty() => {}
            }
            other_clusters.set_members(ask_members(&replica, &known).await);
            tokio::time::sleep(INTERVAL).await;
        }
    });
}

/// Returns the members of other clusters. A `known` one that does not answer stays among them.
async fn ask_members(replica: &Replica, known: &BTreeSet<NodeId>) -> BTreeSet<NodeId> {
    let shared = &replica.inner.shared;
    let node_id = shared.node_id();
    let ours = shared.identities().cluster_id.clone();
    if ours.is_empty() {
        return BTreeSet::new();
    }
    let membership = replica.inner.raft.metrics().borrow_watched().membership_config.clone();
    let request = JoinRequest { node_id, incarnation: 0, peer_address: String::new(), only_ask: true };
    let others: Vec<_> = membership.nodes().filter(|(id, _)| **id != node_id).collect();
    let ask = |address| ask_to_join(&shared.world, address, request.clone(), INTERVAL);
    let answers = join_all(others.iter().map(|(_, node)| ask(&node.peer_address))).await;
    let mut found = BTreeSet::new();
    for ((&member, _), answer) in others.into_iter().zip(answers) {
        match answer {
            Ok(answer) if answer.node_id == member && !answer.cluster_id.is_empty() && answer.cluster_id != *ours => {
                found.insert(member);
                if !known.contains(&member) {
                    replica.mark("other_cluster_found");
                    tracing::error!(
                        member,
                        its_cluster = answer.cluster_id,
                        this_cluster = &*ours,
                        "a member belongs to another cluster; delete no data directory, and see \"Two clusters\" in \
                         docs/operations/troubleshooting.md"
                    );
                }
            }
            Ok(_) => {}
            Err(_) => found.extend(known.get(&member)),
        }
    }
    found
}
