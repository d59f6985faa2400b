//! Nodes that choose their id and join a cluster by themselves (`--node-id auto`).
//!
//! The configuration is the same for all nodes of the cluster: it lists the initial members with their addresses. A new
//! node at one of these addresses is that member, unless there is a cluster already that has used its id, so that the
//! node has lost its disk, or that has no such member. It and any node at another address choose a random id, and ask
//! the members to add them. The leader adds such a node as a learner and gives it a vote when it has caught up. In the
//! same step it removes the member that was at the same address before.
//!
//! With `--rejoin`, a node that starts with the directory of a removed member empties it, and is then such a new node. A node
//! that is removed while it serves stays out, because it is about to be stopped.

use std::collections::BTreeSet;
use std::time::Duration;

use futures::future::join_all;
use millstream_node_config::{Config, SHARED_CA};
use millstream_node_network::{JoinOutcome, JoinRequest, ask_to_join};
use millstream_node_storage::{DataDir, DataDirError, Identity};
use millstream_node_types::NodeId;
use millstream_node_world::{World, spawn};

use super::change::MembershipError;
use super::formation::objection;
use crate::handle::{Members, Replica};
use crate::leader::leadership::peer_address;
use crate::outcome::{Freshness, Leadership};

/// Random ids have six digits: readable, and hardly ever equal.
const RANDOM_IDS: std::ops::Range<u64> = 100_000..1_000_000;
/// How long a new node looks for a cluster before it assumes that there is none.
const SEARCH_MAX: Duration = Duration::from_secs(3);
/// Timeout of the question whether there is a cluster, and pause between two of them.
const SEARCH_PAUSE: Duration = Duration::from_millis(500);
/// Timeout of the question whether this node was removed.
const REMOVAL_TIMEOUT: Duration = Duration::from_secs(2);
/// How long the leader waits in one call for a node that catches up.
const CATCH_UP_MAX: Duration = Duration::from_secs(20);
/// Timeout of such a call. It includes two changes of the membership.
const JOIN_TIMEOUT: Duration = Duration::from_secs(60);
/// Time between two attempts to join.
const JOIN_INTERVAL: Duration = Duration::from_secs(1);

/// Sets the id of a node that chooses it by itself. `world` reaches the other nodes.
pub async fn choose_id(world: &World, config: Config) -> Result<Config, DataDirError> {
    let found = DataDir::owner(world, &config.data_dir)?;
    let initial = config.initial_members.iter().find(|(_, address)| **address == config.peer_advertise);
    let node_id = match (&found, initial) {
        (Some(identity @ Identity { cluster_id: Some(_), .. }), _) => {
            if !config.rejoins || !is_removed(world, &config, identity).await {
                identity.node_id
            } else {
                tracing::warn!(
                    node_id = identity.node_id,
                    "the cluster has removed this node and has its data, so the node empties its directory and joins again"
                );
                DataDir::abandon(world, &config.data_dir)?;
                random_id(world)
            }
        }
        (Some(Identity { node_id, incarnation, .. }), _) if !is_taken(world, &config, *node_id, *incarnation).await => {
            *node_id
        }
        (None, Some((node_id, _))) if !is_taken(world, &config, *node_id, 0).await => *node_id,
        _ => {
            if found.is_some() {
                // At its first start the node reached no other one. It took an id that its cluster had used.
                DataDir::abandon(world, &config.data_dir)?;
            }
            random_id(world)
        }
    };
    Ok(Config { node_id, chose_id: true, ..config })
}

fn random_id(world: &World) -> NodeId {
    RANDOM_IDS.start + world.random.next_u64() % (RANDOM_IDS.end - RANDOM_IDS.start)
}

/// Whether the cluster of this directory confirms that it has removed the node. That proves that the cluster has the data of
/// the directory: see [`Members::confirms_removal`]. Silence and other clusters prove nothing.
async fn is_removed(world: &World, config: &Config, identity: &Identity) -> bool {
    let Identity { node_id, incarnation, .. } = *identity;
    let request = JoinRequest { node_id, incarnation, peer_address: config.peer_advertise.clone(), only_ask: true };
    let others = config.initial_members.values().filter(|address| **address != config.peer_advertise);
    let answers = join_all(others.map(|address| ask_to_join(world, address, request.clone(), REMOVAL_TIMEOUT))).await;
    let is_ours = |answer: &&JoinOutcome| identity.cluster_id.as_ref() == Some(&answer.cluster_id);
    answers.iter().flatten().filter(is_ours).any(|answer| answer.is_used && !answer.is_member)
}

/// Whether a cluster exists in which the data directory of this incarnation cannot have this id: the cluster has used it
/// for another one, or it is that of an initial member, but the cluster was created without that member.
async fn is_taken(world: &World, config: &Config, node_id: NodeId, incarnation: u64) -> bool {
    let others: Vec<_> = config.initial_members.iter().filter(|(id, _)| **id != node_id).collect();
    let request = JoinRequest { node_id, incarnation, peer_address: config.peer_advertise.clone(), only_ask: true };
    let deadline = tokio::time::Instant::now() + SEARCH_MAX;
    while !others.is_empty() {
        let asking = others.iter().map(|(_, address)| ask_to_join(world, address, request.clone(), SEARCH_PAUSE));
        let answers = join_all(asking).await;
        // Other new nodes know nothing.
        let members: Vec<_> = answers.into_iter().flatten().filter(|answer| !answer.cluster_id.is_empty()).collect();
        if !members.is_empty() {
            // A member that is behind may not know a learner that was just added, so only initial ids must be members.
            let is_foreign =
                config.initial_members.contains_key(&node_id) && !members.iter().any(|answer| answer.is_member);
            return is_foreign || members.iter().any(|answer| answer.is_used);
        }
        // The other nodes of a new cluster may not run yet, and those of an old one may be out of reach for a moment.
        if deadline <= tokio::time::Instant::now() {
            return false;
        }
        tokio::time::sleep(SEARCH_PAUSE).await;
    }
    false
}

/// Makes a node that has chosen its id a member. Does nothing for others, which an operator adds.
pub(crate) fn join_cluster(replica: &Replica) {
    let config = &replica.inner.shared.config;
    if config.joins() {
        ask_members(replica.clone());
    } else if config.chose_id {
        spawn(check_id(replica.clone()));
    }
    if config.rejoins && replica.inner.shared.data_dir.identity().cluster_id.is_some() {
        spawn(check_removal(replica.clone()));
    }
}

/// Stops this node if it was removed before its start: the cluster may have been unable to confirm that then.
async fn check_removal(replica: Replica) {
    let shared = &replica.inner.shared;
    let identity = shared.data_dir.identity();
    // Only a member passes a read barrier.
    while replica.is_ready() && replica.reads().barrier(Freshness::Linearizable).await.is_err() {
        if is_removed(&shared.world, &shared.config, &identity).await {
            let problem = "this node was removed from its cluster, and joins again at its next start";
            return shared.failure.stop_node(format!("{problem}: start the node again"));
        }
        tokio::time::sleep(JOIN_INTERVAL).await;
    }
}

/// Stops this node if its id was used before: the other members may have been unreachable when it chose the id.
async fn check_id(replica: Replica) {
    let shared = &replica.inner.shared;
    let Identity { node_id, incarnation, .. } = shared.data_dir.identity();
    while replica.is_ready() && shared.data_dir.identity().cluster_id.is_none() {
        if is_taken(&shared.world, &shared.config, node_id, incarnation).await {
            let problem = "cannot be used in this cluster; the next start chooses another one";
            return shared.failure.stop_node(format!("the id {node_id} {problem}: start the node again"));
        }
        tokio::time::sleep(JOIN_INTERVAL).await;
    }
}

/// Asks the members to add this node until it has a vote.
fn ask_members(replica: Replica) {
    spawn(async move {
        let shared = &replica.inner.shared;
        let config = &shared.config;
        let node_id = shared.node_id();
        let incarnation = shared.data_dir.identity().incarnation;
        let peer_address = config.peer_advertise.clone();
        let request = JoinRequest { node_id, incarnation, peer_address, only_ask: false };
        let mut addresses = config.initial_members.values().cloned().cycle();
        let mut next = None;
        let mut last_problem = String::new();
        while replica.is_ready() && !replica.members().is_voter() && !shared.removal.is_known() {
            let Some(address) = next.take().or_else(|| addresses.next()) else { return };
            let problem = match ask_to_join(&shared.world, &address, request.clone(), JOIN_TIMEOUT).await {
                Ok(answer) if answer.is_voter => return,
                Ok(JoinOutcome { leader_address, .. }) if !leader_address.is_empty() => {
                    next = Some(leader_address);
                    continue;
                }
                Ok(JoinOutcome { problem, .. }) | Err(problem) => problem,
            };
            if problem != last_problem {
                tracing::info!(node_id, problem, "this node is not a voter of the cluster yet");
            }
            last_problem = problem;
            tokio::time::sleep(JOIN_INTERVAL).await;
        }
    });
}

impl Members<'_> {
    /// Whether this node has a vote, as far as its log says.
    fn is_voter(self) -> bool {
        self.voters().contains(&self.replica.inner.shared.node_id())
    }

    /// Whether the removal of a node is committed, and a majority of the present voters still answers. That majority has
    /// every entry that the removed node has helped to commit.
    async fn confirms_removal(self, node_id: NodeId, incarnation: u64) -> bool {
        self.replica.inner.shared.has_removed(node_id, incarnation)
            && self.replica.reads().barrier(Freshness::Linearizable).await.is_ok()
    }

    /// Answers a node that wants to join. Only the leader adds it.
    pub(crate) async fn admit(self, request: JoinRequest) -> JoinOutcome {
        let JoinRequest { node_id, incarnation, peer_address: address, only_ask } = request;
        let is_used =
            self.replica.with_state(|state| state.node(node_id).is_some_and(|known| known.incarnation != incarnation))
                || self.confirms_removal(node_id, incarnation).await;
        let me = self.replica.inner.shared.node_id();
        let is_member = self.is_member(node_id);
        // A node that has just joined does not know the members yet.
        let cluster_id = match self.voters().is_empty() {
            true => String::new(),
            false => self.replica.inner.shared.identities().cluster_id.to_string(),
        };
        let answer = JoinOutcome { node_id: me, cluster_id, is_used, is_member, ..JoinOutcome::default() };
        if only_ask {
            let problem = objection(self.replica).filter(|_| answer.cluster_id.is_empty()).unwrap_or_default();
            return JoinOutcome { problem, ..answer };
        }
        // Such a node listens only on loopback, where other services may run too. No administrator has asked for this member.
        let security = &self.replica.inner.shared.config.security;
        if security.trusts_other_services() && !security.insecure {
            return JoinOutcome { problem: format!("the members admit no node by itself: {SHARED_CA}"), ..answer };
        }
        match self.replica.leader().current() {
            Leadership::Leader { .. } => match self.take_in(node_id, &address).await {
                Ok(()) => JoinOutcome { is_voter: true, ..answer },
                Err(MembershipError::Refused { problem, .. } | MembershipError::NotReady { problem, .. }) => {
                    JoinOutcome { problem, ..answer }
                }
                Err(error) => JoinOutcome { problem: format!("{error:?}"), ..answer },
            },
            Leadership::Follower { leader } => {
                let leader_address = peer_address(&self.replica.inner.raft, leader.node_id).unwrap_or_default();
                JoinOutcome { leader_address, ..answer }
            }
            Leadership::NoLeader => JoinOutcome { problem: "no leader is known".to_owned(), ..answer },
        }
    }

    /// Adds a node with a vote, and removes the members that it replaces.
    async fn take_in(self, node_id: NodeId, peer_address: &str) -> Result<(), MembershipError> {
        self.add_learner(node_id, peer_address).await?;
        // The new node answers at this address, so no other one does.
        let mut replaced = self.members_at(peer_address);
        replaced.remove(&node_id);
        self.change_voters(&BTreeSet::from([node_id]), &replaced, CATCH_UP_MAX).await
    }
}
