//! Changes the membership of the cluster: adds, promotes and removes nodes, and transfers leadership.
//!
//! Each call describes the desired result, so it can be repeated. Only one change is made at a time: a lock separates
//! the calls of this node, and openraft rejects a change while that of a former leader is not complete. Adding or
//! removing one voter takes one log entry, which openraft writes only after it has committed an entry of its own term. Any other
//! change of voters takes two; if its caller ends in between, [`complete_change`] writes the second.
//!
//! Ids are never reused. A registered node that is not a member was removed. A node that is removed before it has
//! registered is registered for it, so that its id is known.
//!
//! Whether a change is already made is read from the applied membership, not from the newest one of the log, which may
//! not be committed. Once a step of a call is committed, its errors never say that nothing happened.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

pub use millstream_node_network::MembershipError;
use millstream_node_network::{AddressError, ChangeOutcome, MemberChange, MembersChanged};
use millstream_node_types::{NodeId, PeerNode, StoredMembership, TypeConfig};
use millstream_streams::{Command, Refusal, RegisterNode};
use openraft::ChangeMembers;
use openraft::async_runtime::WatchReceiver;
use openraft::errors::{ChangeMembershipError, ClientWriteError, RaftError};
use tokio::time::Instant;

use crate::handle::{Inner, Members, Replica};
use crate::leader::contact::LOST_ENTRIES;
use crate::leader::leadership::not_leader;
use crate::outcome::{Freshness, Leadership, Unavailable};

/// A node that is at most this many entries behind may become a voter or the leader: it will catch up soon.
const LAG_MAX: u64 = 2_000;
/// Time between two checks of the progress of a learner.
const CHECK_INTERVAL: Duration = Duration::from_millis(50);

fn refused(node_id: u64, problem: impl Into<String>) -> MembershipError {
    MembershipError::Refused { node_id, problem: problem.into() }
}

/// The error of a call of which one step is committed already.
fn half_done(error: MembershipError) -> MembershipError {
    let problem = match error {
        MembershipError::Unavailable(Unavailable::CommitUnknown(_) | Unavailable::Stopped) => return error,
        MembershipError::Unavailable(unavailable) => format!("{unavailable:?}"),
        MembershipError::NotFound { node_id } => format!("node {node_id} is not a member any more"),
        MembershipError::Refused { problem, .. } | MembershipError::NotReady { problem, .. } => problem,
    };
    Unavailable::CommitUnknown(format!("a part of the change is committed, the rest is not known to be: {problem}"))
        .into()
}

fn not_ready(node_id: u64, problem: impl Into<String>) -> MembershipError {
    MembershipError::NotReady { node_id: Some(node_id), problem: problem.into() }
}

/// A membership of the log.
struct LoggedMembers {
    /// The newest set of voters.
    voters: BTreeSet<NodeId>,
    /// The change from one set of voters to another is not complete: majorities of both are required.
    joint: bool,
    nodes: Vec<(NodeId, PeerNode)>,
}

impl LoggedMembers {
    fn of(membership: &StoredMembership) -> Self {
        let configs = membership.membership().get_joint_config();
        Self {
            voters: configs.last().cloned().unwrap_or_default(),
            joint: 1 < configs.len(),
            nodes: membership.nodes().map(|(id, node)| (*id, node.clone())).collect(),
        }
    }

    fn node(&self, node_id: NodeId) -> Option<&PeerNode> {
        self.nodes.iter().find(|(id, _)| *id == node_id).map(|(_, node)| node)
    }
}

impl<'a> Members<'a> {
    /// Makes a change if this node leads, and the users have not changed after the log index `users_at`.
    pub async fn change_for_client(
        self,
        change: &MemberChange,
        users_at: u64,
    ) -> Result<ChangeOutcome, MembershipError> {
        let replica = self.replica;
        if replica.standby().hold_of_node().is_some() {
            return Err(MembershipError::Refused {
                node_id: replica.config().node_id,
                problem: Refusal::Held.to_string(),
            });
        }
        // A new leader may not have applied the last change of the users yet.
        replica.reads().barrier(Freshness::Linearizable).await?;
        let changed_at = replica.reads().users_changed_at();
        if users_at < changed_at {
            return Ok(ChangeOutcome::UsersChanged(changed_at));
        }
        let term = match change {
            MemberChange::AddLearner { node_id, peer_address } => {
                self.add_learner(*node_id, peer_address).await.map(|()| 0)
            }
            MemberChange::ChangeVoters { add, remove, wait } => {
                self.change_voters(add, remove, *wait).await.map(|()| 0)
            }
            MemberChange::TransferLeader { node_id } => self.transfer_leader(*node_id).await,
        }?;
        let members = replica.status().members.into_iter().map(Into::into).collect();
        Ok(ChangeOutcome::Changed(MembersChanged { members, term }))
    }

    /// Adds a node that was started with `--join` as a learner. Leader only.
    pub(crate) async fn add_learner(self, node_id: u64, peer_address: &str) -> Result<(), MembershipError> {
        let _one_at_a_time = self.begin_change().await?;
        if let Some(node) = self.applied_members().node(node_id) {
            return match node.peer_address == peer_address {
                true => Ok(()),
                false => Err(refused(
                    node_id,
                    format!(
                        "the node is a member already, at {}: remove it and add another under a new id, or give the \
                         old address",
                        node.peer_address
                    ),
                )),
            };
        }
        if self.replica.with_state(|state| state.node(node_id).is_some()) {
            return Err(refused(
                node_id,
                "a node of this id was in the cluster before, and ids are never reused: start the new node with an \
                 empty data directory and a new node id",
            ));
        }
        if self.replica.inner.shared.node_id() == node_id {
            return Err(refused(node_id, "this is the leader's own id"));
        }
        // A member with a wrong address could only be removed, which uses up its id.
        self.replica.inner.peers.check_address(node_id, peer_address).await.map_err(|error| match error {
            AddressError::Absent(problem) => not_ready(node_id, format!("start the node with --join first: {problem}")),
            AddressError::Unwelcome(problem) => {
                refused(node_id, format!("{problem}; a new node needs --join at its first start"))
            }
            AddressError::WrongPort(problem) => refused(node_id, problem),
        })?;
        let node = PeerNode { peer_address: peer_address.to_owned() };
        self.change(ChangeMembers::AddNodes([(node_id, node)].into()), true, node_id).await
    }

    /// Makes voters of learners, and removes voters or learners permanently. Waits up to `wait` for new voters that are
    /// far behind. Leader only.
    pub async fn change_voters(
        self,
        add: &BTreeSet<u64>,
        remove: &BTreeSet<u64>,
        wait: Duration,
    ) -> Result<(), MembershipError> {
        if let Some(node_id) = add.intersection(remove).next() {
            return Err(refused(*node_id, "it is to be added and removed at once"));
        }
        let deadline = Instant::now() + wait;
        self.lead_or_refuse()?;
        for node_id in add {
            self.wait_for_learner(*node_id, deadline).await?;
        }

        let _one_at_a_time = self.begin_change().await?;
        // The present voters may be newer than the last record.
        self.replica.health().record_observations().await;
        let members = self.applied_members();
        let is_known = |node_id: u64| self.replica.with_state(|state| state.node(node_id).is_some());
        for node_id in add {
            if members.node(*node_id).is_none() {
                return Err(MembershipError::NotFound { node_id: *node_id });
            }
        }
        for node_id in remove {
            if members.node(*node_id).is_none() && !is_known(*node_id) {
                return Err(MembershipError::NotFound { node_id: *node_id });
            }
        }
        let removed: BTreeSet<_> = remove.iter().copied().filter(|id| members.node(*id).is_some()).collect();
        let voters: BTreeSet<_> = members.voters.union(add).filter(|id| !removed.contains(id)).copied().collect();
        if voters.is_empty() {
            let node_id = removed.first().copied().unwrap_or(0);
            return Err(refused(node_id, "no voter would remain: promote another node first"));
        }
        self.check_lost_entries(&voters)?;
        let unknown: BTreeSet<_> = removed.iter().copied().filter(|id| !is_known(*id)).collect();
        let me = self.replica.inner.shared.node_id();
        if removed.contains(&me)
            && let Some(node_id) = unknown.first()
        {
            // Once it is removed, this node cannot register the other.
            return Err(match *node_id == me {
                true => not_ready(me, "the node has not registered yet"),
                false => refused(*node_id, "it has never registered: remove it first, and the leader in a second call"),
            });
        }
        if voters != members.voters {
            self.check_majority_answers(&voters)?;
        }
        let about = add.iter().chain(remove).next().copied().unwrap_or(0);
        // Learners first: their removal takes a single entry.
        let learners: BTreeSet<_> = removed.iter().copied().filter(|id| !members.voters.contains(id)).collect();
        let mut begun = false;
        if !learners.is_empty() {
            self.change(ChangeMembers::RemoveNodes(learners), true, about).await?;
            begun = true;
        }
        if voters != members.voters {
            let changed = self.change(ChangeMembers::ReplaceAllVoters(voters), false, about).await;
            changed.map_err(|error| if begun { half_done(error) } else { error })?;
        }
        for node_id in unknown {
            self.record_removed(node_id).await.map_err(half_done)?;
        }
        Ok(())
    }

    /// Refuses voters whose majority needs a node that has lost entries. That node runs, but neither the change nor a later write
    /// could be committed.
    fn check_lost_entries(self, voters: &BTreeSet<NodeId>) -> Result<(), MembershipError> {
        let contact = &self.replica.inner.shared.contact;
        let Some(node_id) = voters.iter().find(|id| contact.has_lost_entries(**id)) else { return Ok(()) };
        let silent = contact.silent_members();
        let working = voters.iter().filter(|id| !contact.has_lost_entries(**id) && !silent.contains(id)).count();
        if millstream_health::spare(working, voters.len()) < 0 {
            return Err(refused(*node_id, format!("it {LOST_ENTRIES} first")));
        }
        Ok(())
    }

    /// Refuses voters of which no majority answers. A change takes effect before its commit, so it would stop the cluster. The caller
    /// may repeat the call, because a new leader has not heard from all nodes yet.
    fn check_majority_answers(self, voters: &BTreeSet<NodeId>) -> Result<(), MembershipError> {
        let shared = &self.replica.inner.shared;
        let metrics = self.replica.inner.raft.metrics().borrow_watched().clone();
        let is_silent = |id: &NodeId| shared.contact.answers(&metrics, *id, shared.config.raft.lease()) == Some(false);
        let silent: BTreeSet<NodeId> = voters.iter().copied().filter(is_silent).collect();
        if millstream_health::spare(voters.len() - silent.len(), voters.len()) < 0 {
            let problem = format!(
                "after this change, too few voters would run for a majority: start or remove {} first",
                millstream_health::nodes(&silent)
            );
            return Err(MembershipError::NotReady { node_id: None, problem });
        }
        Ok(())
    }

    /// Hands leadership to a voter, waits until it leads, and returns its term. Leader only.
    pub async fn transfer_leader(self, node_id: u64) -> Result<u64, MembershipError> {
        let _one_at_a_time = self.begin_change().await?;
        let members = self.newest_members();
        if members.node(node_id).is_none() {
            return Err(MembershipError::NotFound { node_id });
        }
        if !members.voters.contains(&node_id) {
            return Err(refused(node_id, "a learner cannot lead: promote it first"));
        }
        let raft = &self.replica.inner.raft;
        if node_id == self.replica.inner.shared.node_id() {
            return Ok(raft.metrics().borrow_watched().current_term);
        }
        if let Some(problem) = self.describe_lag(node_id) {
            return Err(not_ready(node_id, problem));
        }
        // There is no leader until a failed transfer is noticed, so this checks that it can succeed.
        let lease = self.replica.inner.shared.config.raft.lease();
        if self.replica.inner.shared.contact.answers(&raft.metrics().borrow_watched(), node_id, lease) != Some(true) {
            return Err(not_ready(node_id, "the node does not answer"));
        }
        let mut metrics = raft.metrics();
        let term = metrics.borrow_watched().current_term;
        raft.trigger().transfer_leader(node_id).await.map_err(|_| Unavailable::Stopped)?;
        let next_leader = async {
            loop {
                {
                    let now = metrics.borrow_and_update();
                    if term < now.current_term
                        && let Some(leader) = now.current_leader
                    {
                        return Some((leader, now.current_term));
                    }
                }
                if metrics.changed().await.is_err() {
                    return None;
                }
            }
        };
        // Enough for the transfer, and for an election if it fails.
        let timeout = Duration::from_millis(4 * self.replica.inner.shared.config.raft.election_ms_max);
        match tokio::time::timeout(timeout, next_leader).await {
            Ok(Some((leader, term))) if leader == node_id => Ok(term),
            Ok(Some((leader, _))) => {
                Err(not_ready(node_id, format!("the node did not take over: node {leader} leads")))
            }
            Ok(None) => Err(Unavailable::Stopped.into()),
            Err(_) => Err(Unavailable::CommitUnknown("there is no leader yet".into()).into()),
        }
    }

    fn lead_or_refuse(self) -> Result<(), Unavailable> {
        if !self.replica.is_ready() {
            return Err(Unavailable::NotReady);
        }
        match self.replica.leader().current() {
            Leadership::Leader { .. } => Ok(()),
            Leadership::Follower { leader } => Err(Unavailable::NotLeader(leader)),
            Leadership::NoLeader => Err(Unavailable::NoLeader),
        }
    }

    /// Waits for the previous change, and completes it if necessary. Ensures that this node leads and has applied
    /// everything that is committed.
    async fn begin_change(self) -> Result<tokio::sync::MutexGuard<'a, ()>, MembershipError> {
        self.lead_or_refuse()?;
        let timeout = self.replica.inner.shared.config.limits.call_time_max;
        let turn = tokio::time::timeout(timeout, self.replica.inner.membership.lock()).await;
        let turn = turn.map_err(|_| MembershipError::NotReady {
            node_id: None,
            problem: "another change of the membership is in progress".into(),
        })?;
        self.replica.reads().barrier(Freshness::Linearizable).await?;
        self.lead_or_refuse()?;
        let members = self.applied_members();
        if members.joint && !millstream_streams::mutant!(ChangeAbandoned) {
            self.complete(members).await?;
            if self.applied_members().node(self.replica.inner.shared.node_id()).is_none() {
                return Err(Unavailable::NoLeader.into());
            }
        }
        Ok(turn)
    }

    /// Writes the second entry of a change of voters whose caller ended after the first. Until then, majorities of two
    /// sets of voters are required, and removed voters are still members. No other change may take its place: if one
    /// leader returned to the old voters while another completed the change, each could commit its own entries.
    async fn complete(self, members: LoggedMembers) -> Result<(), MembershipError> {
        tracing::info!(voters = ?members.voters, "completing an interrupted change of the voters");
        self.change(ChangeMembers::ReplaceAllVoters(members.voters), false, 0).await?;
        // The caller would have done this as well.
        let now = self.newest_members();
        for (node_id, _) in members.nodes.into_iter().filter(|(id, _)| now.node(*id).is_none()) {
            if let Err(error) = self.record_removed(node_id).await {
                tracing::warn!(node_id, ?error, "a node that was removed could not be registered");
            }
        }
        Ok(())
    }

    /// The newest membership of the log, committed or not.
    fn newest_members(self) -> LoggedMembers {
        LoggedMembers::of(&self.replica.inner.raft.metrics().borrow_watched().membership_config)
    }

    /// Resolves when this node learns that it was removed from its cluster.
    pub async fn removed(self) {
        self.replica.inner.shared.removal.learn().await;
    }

    /// The voters and learners of the newest membership of the log, committed or not.
    pub fn ids(self) -> BTreeSet<NodeId> {
        self.newest_members().nodes.into_iter().map(|(id, _)| id).collect()
    }

    /// Whether a node is in the newest membership of the log, committed or not.
    pub(crate) fn is_member(self, node_id: NodeId) -> bool {
        self.newest_members().node(node_id).is_some()
    }

    /// The voters of the newest membership of the log, committed or not.
    pub fn voters(self) -> BTreeSet<NodeId> {
        self.newest_members().voters
    }

    /// The members that have registered this address for other nodes.
    pub(crate) fn members_at(self, peer_address: &str) -> BTreeSet<NodeId> {
        let members = self.applied_members().nodes.into_iter().filter(|(_, node)| node.peer_address == peer_address);
        let is_registered = |node_id: &NodeId| {
            self.replica.with_state(|state| state.node(*node_id).is_some_and(|node| node.peer_address == peer_address))
        };
        members.map(|(node_id, _)| node_id).filter(is_registered).collect()
    }

    /// The applied membership. After [`begin_change`](Self::begin_change) it is no older than the call.
    fn applied_members(self) -> LoggedMembers {
        LoggedMembers::of(&self.replica.inner.shared.machine().membership)
    }

    /// Describes the lag of a member that lacks more than [`LAG_MAX`] entries, as far as the leader knows.
    fn describe_lag(self, node_id: NodeId) -> Option<String> {
        let receiver = self.replica.inner.raft.metrics();
        let metrics = receiver.borrow_watched();
        let matched = metrics.replication.as_ref().and_then(|progress| progress.get(&node_id));
        let matched = matched.and_then(|matched| matched.as_ref()).map(|id| id.index);
        let lag = metrics.last_log_index.unwrap_or(0).saturating_sub(matched.unwrap_or(0));
        (LAG_MAX < lag).then(|| match matched {
            Some(_) => format!("the node is {lag} entries behind"),
            // The last index is not a number of entries, because the log of a restored cluster does not begin at 0.
            None => format!("the node has confirmed no entry yet, and may be more than {LAG_MAX} entries behind"),
        })
    }

    /// Waits until a learner has registered and is near the end of the log.
    async fn wait_for_learner(self, node_id: NodeId, deadline: Instant) -> Result<(), MembershipError> {
        loop {
            self.lead_or_refuse()?;
            let members = self.newest_members();
            if members.node(node_id).is_none() {
                return Err(MembershipError::NotFound { node_id });
            }
            if members.voters.contains(&node_id) {
                return Ok(());
            }
            let problem = if let Some(lag) = self.describe_lag(node_id) {
                format!("{lag}: it may vote when it has caught up")
            } else if self.replica.with_state(|state| state.node(node_id).is_none()) {
                // Unless its incarnation is registered, a node that loses its disk could vote twice.
                "the node has not registered yet".to_owned()
            } else {
                return Ok(());
            };
            if deadline <= Instant::now() {
                return Err(not_ready(node_id, problem));
            }
            tokio::time::sleep(CHECK_INTERVAL).await;
        }
    }

    /// Registers a removed node that has not registered itself, so that its id cannot be used again. Only after the
    /// removal: a member could not register any more.
    async fn record_removed(self, node_id: NodeId) -> Result<(), MembershipError> {
        if self.replica.with_state(|state| state.node(node_id).is_some()) {
            return Ok(());
        }
        // An incarnation that no node has. If the node registers at the same time, this command is refused, and the id
        // is known as well.
        let incarnation = self.replica.inner.shared.world.random.next_u64();
        let peer_address = String::new();
        let client_address = String::new();
        let command = RegisterNode { node_id, incarnation, peer_address, client_address };
        self.replica.writes().propose(None, Command::RegisterNode(command)).await?;
        Ok(())
    }

    async fn change(
        self,
        change: ChangeMembers<NodeId, PeerNode>,
        retain: bool,
        about: NodeId,
    ) -> Result<(), MembershipError> {
        tracing::info!(%change, "changing the membership");
        let timeout = self.replica.inner.shared.config.limits.call_time_max;
        match tokio::time::timeout(timeout, self.replica.inner.raft.change_membership(change, retain)).await {
            Ok(Ok(_)) => Ok(()),
            Ok(Err(error)) => Err(self.not_changed(error, about)),
            Err(_) => Err(Unavailable::CommitUnknown("the change was not committed in time".into()).into()),
        }
    }

    fn not_changed(self, error: RaftError<TypeConfig, ClientWriteError<TypeConfig>>, about: NodeId) -> MembershipError {
        let change = match error {
            RaftError::APIError(ClientWriteError::ForwardToLeader(forward)) => {
                // The first of two entries may be committed.
                let unavailable = not_leader(&self.replica.inner.shared, &forward);
                tracing::info!(?unavailable, "leadership was lost during a change of the membership");
                return Unavailable::CommitUnknown("leadership was lost during the change".into()).into();
            }
            RaftError::APIError(ClientWriteError::ChangeMembershipError(change)) => change,
            RaftError::APIError(ClientWriteError::LogEntryDiscarded(_) | ClientWriteError::PreconditionFailed(_)) => {
                return Unavailable::CommitUnknown("another leader took over".into()).into();
            }
            RaftError::Fatal(_) => return Unavailable::Stopped.into(),
        };
        match change {
            ChangeMembershipError::InProgress(_) | ChangeMembershipError::UncommittedLeaderLog(_) => {
                MembershipError::NotReady {
                    node_id: None,
                    problem: "another change of the membership is in progress".into(),
                }
            }
            ChangeMembershipError::LearnerNotFound(missing) => MembershipError::NotFound { node_id: missing.node_id },
            ChangeMembershipError::EmptyMembership(_)
            | ChangeMembershipError::UnsupportedMembershipTransition(_)
            | ChangeMembershipError::UnprovenReadWriteIntersection(_)
            | ChangeMembershipError::WriteVoterWithoutReceiveLogs(_)
            | ChangeMembershipError::UserDefined(_)
            | ChangeMembershipError::NodeMetadataChanged(_) => refused(about, change.to_string()),
        }
    }
}

/// Completes a change of voters whose caller ended in between. Does nothing unless this node leads.
pub(crate) async fn complete_change(replica: &Replica) {
    if !replica.members().newest_members().joint || !matches!(replica.leader().current(), Leadership::Leader { .. }) {
        return;
    }
    // While the lock is held, the caller of the change still completes it.
    let Ok(_one_at_a_time) = replica.inner.membership.try_lock() else { return };
    let members = replica.members().newest_members();
    if members.joint
        && let Err(error) = replica.members().complete(members).await
    {
        tracing::debug!(?error, "not completed yet");
    }
}

/// Updates the membership with the addresses that nodes have registered after a restart with another peer address. A
/// node must answer at its new address. The leader cannot check its own from outside, so that changes only while there
/// is no other member. Returns the number of addresses at which the node did not answer. Does nothing unless this node
/// leads.
pub(crate) async fn update_addresses(replica: &Replica) -> usize {
    let Inner { shared, peers, membership, .. } = &*replica.inner;
    if !matches!(replica.leader().current(), Leadership::Leader { .. }) {
        return 0;
    }
    let Ok(_one_at_a_time) = membership.try_lock() else { return 0 };
    let members = replica.members().applied_members();
    if members.joint {
        return 0;
    }
    let mut not_there = 0;
    for (node_id, node) in &members.nodes {
        let registered = replica.with_state(|state| state.node(*node_id).map(|record| record.peer_address.clone()));
        let Some(address) = registered.filter(|address| !address.is_empty() && *address != node.peer_address) else {
            continue;
        };
        let is_there = match *node_id == shared.node_id() {
            true => members.nodes.len() == 1 && may_replace(&node.peer_address, &address),
            false => peers.check_address(*node_id, &address).await.is_ok(),
        };
        if !is_there {
            not_there += 1;
            continue;
        }
        tracing::info!(node_id, from = node.peer_address, to = address, "the address of a member has changed");
        shared.world.probe.mark("readdressed");
        let node = PeerNode { peer_address: address };
        if let Err(error) =
            replica.members().change(ChangeMembers::SetNodes([(*node_id, node)].into()), true, *node_id).await
        {
            tracing::debug!(?error, node_id, "the address could not be changed yet");
        }
    }
    not_there
}

/// Whether a node's own address may be replaced without a check. An address that others may reach is not replaced by
/// one that they cannot.
fn may_replace(old: &str, new: &str) -> bool {
    let ip = |address: &str| address.parse::<SocketAddr>().ok().map(|address| address.ip());
    let is_local = |address: &str| {
        address.starts_with("localhost:")
            || ip(address).is_some_and(|ip: IpAddr| ip.is_loopback() || ip.is_unspecified())
    };
    !ip(new).is_some_and(|ip| ip.is_unspecified()) && (!is_local(new) || is_local(old))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reachable_address_is_not_replaced_by_a_local_one() {
        for (old, new, may) in [
            ("127.0.0.1:7421", "n1:7421", true),
            ("127.0.0.1:7421", "10.0.0.1:7421", true),
            ("127.0.0.1:7421", "127.0.0.1:7431", true),
            ("127.0.0.1:7421", "0.0.0.0:7421", false),
            ("n1:7421", "127.0.0.1:7421", false),
            ("n1:7421", "[::1]:7421", false),
            ("n1:7421", "localhost:7421", false),
            ("n1:7421", "n2:7421", true),
        ] {
            assert_eq!(may_replace(old, new), may, "{old} {new}");
        }
    }

    #[test]
    fn an_error_after_the_first_step_does_not_say_that_nothing_happened() {
        let unknown = |error| matches!(half_done(error), MembershipError::Unavailable(Unavailable::CommitUnknown(_)));
        assert!(unknown(MembershipError::NotReady { node_id: None, problem: "in progress".into() }));
        assert!(unknown(Unavailable::NoLeader.into()));
        assert!(unknown(Unavailable::Overloaded { limit: 1 }.into()));
        assert!(unknown(Unavailable::CommitUnknown("late".into()).into()));
        assert_eq!(half_done(Unavailable::Stopped.into()), Unavailable::Stopped.into());
    }
}
