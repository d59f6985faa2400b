//! Fetches the state of another member, for a node whose own state store is corrupt. This happens before Raft starts,
//! so the node answers no votes and no reads until it is done.

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use millstream_node_config::Config;
use millstream_node_network::{
    IdentityError, JoinRequest, NetworkOptions, PeerContext, PeerError, Peers, SnapshotSink, ask_to_join,
};
use millstream_node_storage::{DataDir, Identity, StateDir, StateStore};
use millstream_node_types::{NodeId, SnapshotMeta};
use millstream_node_world::World;
use millstream_proto::internal::v1 as pb;
use millstream_streams::levels::FEATURE_LEVEL;
use tokio::time::Instant;

use super::install::fill;
use super::receive::{Incoming, Place, Sink};
use crate::membership::identity::GROUP;

/// Pause between two attempts.
const PAUSE: Duration = Duration::from_millis(500);
/// Timeout of the question for the id of a member.
const ID_TIMEOUT: Duration = Duration::from_secs(1);
/// Gives up when no member has sent a byte for this long: 60 s, and each was asked. An attempt in which a member
/// prepares a snapshot lasts as long as that makes progress.
const IDLE_MAX: Duration = Duration::from_secs(60);

/// Fetches the newest state of another member into a new generation of the store, makes it the current one, and returns
/// the store. The state has applied at least `least_index`. Continues an interrupted transfer. An error is a message
/// for the operator.
pub(crate) async fn fetch(
    world: &World,
    config: &Config,
    data_dir: &DataDir,
    state_dir: &StateDir,
    least_index: u64,
) -> Result<Arc<dyn StateStore>, String> {
    let is_other = |(id, address): &(&NodeId, &String)| **id != config.node_id && **address != config.peer_advertise;
    let others: Vec<_> = config.initial_members.iter().filter(is_other).collect();
    if others.is_empty() {
        return Err(
            "no other member is known: name them in --initial-members, without --join, with their peer addresses"
                .into(),
        );
    }
    let context = Arc::new(Stateless { node_id: config.node_id, identity: data_dir.identity() });
    let peers = Peers::new(world.clone(), context.clone(), NetworkOptions::default());
    let place = Place { world, data_dir, engine: config.engine, reserve_bytes: config.log.reserve_bytes };
    let incoming = Incoming::default();
    let mut deadline = Instant::now() + IDLE_MAX;
    // Members that reject this node. Others may not: perhaps only the address of these is wrong.
    let mut refused = BTreeSet::new();
    let mut turn = 0;
    // Attempts since the last byte was received.
    let mut failures = 0;
    loop {
        let (initial, address) = others[turn % others.len()];
        let id = id_at(world, &context.identity, config, address).await.unwrap_or(*initial);
        let before = incoming.received();
        let sink = |snapshot, length| incoming.sink(&place, snapshot, length);
        let problem;
        match peers.fetch_snapshot(id, address, before, sink).await {
            Ok((meta, sink)) => {
                let index = meta.last_log_id.map_or(0, |id| id.index);
                if least_index <= index {
                    return build(world, state_dir, meta, sink)
                        .await
                        .map_err(|error| format!("the state of node {id} cannot be used: {error}"));
                }
                problem = format!("node {id} has applied entry {index}, and entry {least_index} is needed");
                incoming.clear();
            }
            Err(PeerError::Identity(message)) => {
                refused.insert(*initial);
                if refused.len() == others.len() {
                    return Err(message);
                }
                problem = message;
            }
            Err(error) => {
                refused.remove(initial);
                problem = error.to_string();
            }
        }
        tracing::warn!(problem, "the state is not fetched yet");
        if is_further(before, incoming.received()) {
            // Asks the same member again: only that one can continue the transfer.
            deadline = Instant::now() + IDLE_MAX;
            failures = 0;
        } else {
            turn += 1;
            failures += 1;
        }
        if deadline <= Instant::now() && others.len() <= failures {
            return Err(problem);
        }
        tokio::time::sleep(PAUSE).await;
    }
}

/// The id of the node at an address: it may have replaced the initial member.
async fn id_at(world: &World, identity: &Identity, config: &Config, address: &str) -> Option<NodeId> {
    let node_id = config.node_id;
    let incarnation = identity.incarnation;
    let request = JoinRequest { node_id, incarnation, peer_address: config.peer_advertise.clone(), only_ask: true };
    let answer = ask_to_join(world, address, request, ID_TIMEOUT).await.ok()?;
    Some(answer.node_id).filter(|id| *id != 0)
}

/// Whether an attempt has received any bytes.
fn is_further(before: Option<(u64, u64)>, after: Option<(u64, u64)>) -> bool {
    let had = |id| before.map_or(0, |(before, len)| if before == id { len } else { 0 });
    after.is_some_and(|(id, len)| had(id) < len)
}

async fn build(
    world: &World,
    state_dir: &StateDir,
    meta: SnapshotMeta,
    sink: Box<dyn SnapshotSink>,
) -> io::Result<Arc<dyn StateStore>> {
    let sink = sink.into_any().downcast::<Sink>();
    let sink = sink.map_err(|_| io::Error::other("not a snapshot that was received here"))?;
    let next = state_dir.create_next().map_err(io::Error::other)?;
    let store = next.store.clone();
    world.blocking(move || fill(&*store, &meta, sink.into_rows()?)).await?;
    state_dir.switch_to(next).map_err(io::Error::other)
}

/// The identity of a node without a state: it knows itself and perhaps its cluster, but no other node's incarnation.
struct Stateless {
    node_id: NodeId,
    identity: Identity,
}

impl PeerContext for Stateless {
    fn envelope(&self, to: NodeId) -> pb::Envelope {
        pb::Envelope {
            cluster_id: self.identity.cluster_id.clone().unwrap_or_default(),
            group_id: GROUP,
            from: self.node_id,
            to,
            from_incarnation: self.identity.incarnation,
            no_room: false,
            lost_quorum: false,
            silent_members: Vec::new(),
            clocks: None,
            busy: false,
            archived_index: 0,
            no_readers: false,
            cluster_feature_level: 0,
            feature_level: FEATURE_LEVEL,
            // No upgrade should finish while a node rebuilds its state.
            manual_upgrade: true,
        }
    }

    fn check(&self, envelope: Option<&pb::Envelope>, from: Option<NodeId>) -> Result<(), IdentityError> {
        let Some(envelope) = envelope else {
            return Err(IdentityError::new("the message does not say who sends it"));
        };
        if envelope.to != self.node_id || envelope.group_id != GROUP {
            return Err(IdentityError::misdirected("the message is for another node: check the peer addresses"));
        }
        if from.is_some_and(|from| from != envelope.from) {
            return Err(IdentityError::new(format!(
                "node {} answers instead: check the peer addresses",
                envelope.from
            )));
        }
        match &self.identity.cluster_id {
            Some(ours) if *ours != envelope.cluster_id => Err(IdentityError::new(format!(
                "node {} belongs to cluster {}, but this node to cluster {ours}: give it the right peers",
                envelope.from, envelope.cluster_id
            ))),
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn progress_is_counted_in_bytes() {
        assert!(is_further(None, Some((7, 1))));
        assert!(is_further(Some((7, 5)), Some((7, 6))));
        assert!(is_further(Some((9, 5)), Some((7, 1))), "another snapshot, whatever its id");
        assert!(!is_further(Some((7, 5)), Some((7, 5))));
        assert!(!is_further(Some((7, 5)), Some((9, 0))), "an id is no progress");
        assert!(!is_further(Some((7, 5)), None));
    }
}
