//! Forms a new cluster at the first start.
//!
//! The initial member with the lowest id does this, and the others wait for it. A node cannot tell its first start from
//! a start after the loss of its disk, so it first asks the other initial members. It forms the cluster only if all of them
//! answer, and none belongs to one: a silent member may be the one that has the data.
//!
//! An orchestrator gives nodes that choose their ids empty disks, and starts them without an operator. Members that have joined later
//! are not among the initial ones, but they probe the address of such a node, so it also listens for [`LISTEN_TIME`].
//!
//! A member that expects its data from an archive objects, because clients would take an empty cluster for the restored one.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future::{join, join_all};
use millstream_node_network::{JoinRequest, ask_to_join};
use millstream_node_types::{NodeId, PeerNode};
use millstream_node_world::spawn;
use tokio::time::Instant;

use crate::handle::Replica;
use crate::leader::leadership::initial_members;
use crate::start_error::StartError;

/// How long a node that has chosen its id waits for a call from an existing cluster: several probes.
const LISTEN_TIME: Duration = Duration::from_secs(3);
/// Time between two rounds of questions.
const INTERVAL: Duration = Duration::from_millis(100);
/// The time limit of the question whether a member objects.
const ASK_TIME: Duration = Duration::from_secs(2);
/// The objection of an empty node that a survivor has reached. The survivor may still have an old address for the node that asks.
const WAS_CALLED: &str = "a member of an existing cluster has called an initial member";

/// Forms the cluster if this node is responsible for that: at once if it need not ask or listen, otherwise in a task.
pub(crate) async fn form_cluster(replica: &Replica) -> Result<(), StartError> {
    let shared = &replica.inner.shared;
    let members = initial_members(&shared.config);
    if replica.inner.raft.is_initialized().await.map_err(|fatal| StartError::Raft(fatal.to_string()))? {
        return Ok(());
    }
    if members.is_empty() || shared.config.joins() {
        tracing::info!(peer_address = shared.config.peer_advertise, "waiting to be added to a cluster");
        return Ok(());
    }
    if members.keys().next() != Some(&shared.node_id()) {
        return Ok(());
    }
    if shared.config.archive.restore.is_some() || shared.config.archive.source.is_some() {
        tracing::warn!(
            "this node waits for a leader, because with --restore or --standby-of it forms no empty cluster; if a restore is \
             wanted, move the data directories of all initial members aside, also this one, and keep them: they may be newer than \
             the archive"
        );
        return Ok(());
    }
    if (members.len() == 1 && !shared.config.chose_id) || millstream_streams::mutant!(FormsWithoutAsking) {
        return initialize(replica, members).await;
    }
    let replica = replica.clone();
    spawn(async move {
        if may_form(&replica, &members).await
            && let Err(error) = initialize(&replica, members).await
        {
            // Another node has sent its log or asked for a vote since the last check, or this node stops.
            tracing::warn!(%error, "no cluster was formed");
        }
    });
    Ok(())
}

async fn initialize(replica: &Replica, members: BTreeMap<NodeId, PeerNode>) -> Result<(), StartError> {
    tracing::info!(members = members.len(), "forming a new cluster");
    replica.inner.raft.initialize(members).await.map_err(|error| StartError::Raft(error.to_string()))?;
    replica.mark("cluster_formed");
    Ok(())
}

/// Why this node, which has no cluster, must not become a member of an empty one.
pub(super) fn objection(replica: &Replica) -> Option<String> {
    let shared = &replica.inner.shared;
    if shared.config.chose_id && shared.other_clusters.has_called() {
        return Some(WAS_CALLED.to_owned());
    }
    let flag = match shared.hold.is_standby() {
        true => "--standby-of",
        false => shared.config.archive.restore.as_ref().map(|_| "--restore")?,
    };
    Some(format!("node {} was started with {flag}", shared.node_id()))
}

/// Asks the other initial members until it is decided whether this node forms a cluster.
async fn may_form(replica: &Replica, members: &BTreeMap<NodeId, PeerNode>) -> bool {
    let raft = &replica.inner.raft;
    let peers = &replica.inner.peers;
    let shared = &replica.inner.shared;
    let node_id = shared.node_id();
    let others: Vec<_> = members.iter().filter(|(id, _)| **id != node_id).collect();
    let request = JoinRequest { node_id, incarnation: 0, peer_address: String::new(), only_ask: true };
    tracing::info!("asking the other initial members whether they belong to a cluster");
    let started = Instant::now();
    let mut logged = Vec::new();
    while replica.is_ready() && raft.is_initialized().await.is_ok_and(|initialized| !initialized) {
        let ask = async |(id, node): &(&NodeId, &PeerNode)| (**id, peers.has_cluster(**id, &node.peer_address).await);
        let ask_for_objection = |address| ask_to_join(&shared.world, address, request.clone(), ASK_TIME);
        let asking: Vec<_> = others.iter().map(|(_, node)| ask_for_objection(&node.peer_address)).collect();
        let (answers, objections) = join(join_all(others.iter().map(ask)), join_all(asking)).await;
        if shared.config.chose_id
            && (shared.other_clusters.has_called() || objections.iter().flatten().any(|it| it.problem == WAS_CALLED))
        {
            tracing::error!(
                "{WAS_CALLED}, so this node forms none; keep the data directory of that member, and see \"Recovery from a \
                 lost majority\" in docs/operations/backup.md"
            );
            replica.mark("existing_cluster_found");
            return false;
        }
        if objections.iter().flatten().all(|it| it.cluster_id.is_empty())
            && let Some(objection) = objections.iter().flatten().find(|it| !it.problem.is_empty())
        {
            shared.failure.stop_node(format!(
                "this node forms no empty cluster, because {}: start this node again with the same flag; or, for an empty \
                 cluster, start all initial members without it and with empty data directories",
                objection.problem
            ));
            return false;
        }
        if let Some((member, _)) = answers.iter().find(|(_, answer)| *answer == Ok(true)) {
            tracing::error!(
                member,
                "an initial member already belongs to a cluster, so this node forms none; keep the data directory of \
                 that member, and see \"Recovery from a lost majority\" in docs/operations/backup.md"
            );
            replica.mark("existing_cluster_found");
            return false;
        }
        let both = answers.iter().zip(&objections);
        let silent: Vec<_> = both
            .filter_map(|((id, answer), objection)| (answer.is_err() || objection.is_err()).then_some(*id))
            .collect();
        let wrong_id = others.iter().zip(&objections).find_map(|((id, node), answer)| {
            let found = answer.as_ref().ok()?.node_id;
            (found != **id).then_some((&node.peer_address, **id, found))
        });
        let has_listened = LISTEN_TIME <= started.elapsed();
        if let Some((address, expected, found)) = wrong_id
            && !shared.config.chose_id
        {
            // If two nodes had the lowest id, each would form a cluster with the same third one.
            if logged != [expected, found] {
                tracing::error!(
                    address,
                    expected,
                    found,
                    "no cluster is formed while an initial member has a wrong id: correct its --node-id and give it an empty \
                     data directory, or correct --initial-members"
                );
                logged = vec![expected, found];
            }
        } else if silent.is_empty() {
            if has_listened || !shared.config.chose_id {
                return true;
            }
        } else if has_listened && silent != logged {
            tracing::warn!(
                ?silent,
                "no cluster is formed until all initial members answer; if this is not the first start, this node lacks its data \
                 directory, and a silent member may have the only copy"
            );
            logged = silent;
        }
        tokio::time::sleep(INTERVAL).await;
    }
    false
}
