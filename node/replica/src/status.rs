//! The status of a replica.

use std::collections::BTreeSet;
use std::sync::Arc;

use millstream_node_config::Engine;
use millstream_node_storage::LogCounts;
use millstream_node_types::NodeId;
use millstream_proto::admin::v1 as admin;
use openraft::ServerState;
use openraft::async_runtime::WatchReceiver;

use super::archive::ArchiveStatus;
use super::disk::pressure;
use super::handle::Replica;
use super::hold::HoldKind;
use super::integrity::digests::Comparison;
use super::integrity::scrub::ScrubStatus;
use super::outcome::Leadership;

/// The position of this node in the log, for response headers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Position {
    /// Empty until known.
    pub cluster_id: Arc<str>,
    pub node_id: u64,
    pub term: u64,
    pub applied_index: u64,
}

/// The role of a node in its Raft group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    Leader,
    Follower,
    Candidate,
    /// A member without a vote.
    Learner,
    /// The node was elected and has lost contact with the majority. It can serve no calls until it reaches a majority
    /// again.
    LeaderWithoutQuorum,
}

/// A member as this node sees it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MemberStatus {
    pub node_id: u64,
    pub peer_address: String,
    /// Empty if the member has not registered yet.
    pub client_address: String,
    /// `None` if the member serves no Redis clients, or has not registered its address yet.
    pub redis_address: Option<String>,
    /// The same for its port that is only a Sentinel.
    pub sentinel_address: Option<String>,
    pub voter: bool,
    /// The last index that is known to be in the member's log. Only the leader knows it.
    pub matched_index: Option<u64>,
    /// Whether the member has answered within the lease. Only the leader knows it.
    pub answers: Option<bool>,
    /// The leader's last report of that. False if there is no leader.
    pub is_connected: bool,
}

impl From<MemberStatus> for admin::Member {
    fn from(member: MemberStatus) -> Self {
        let MemberStatus { node_id, peer_address, client_address, voter, matched_index, answers, .. } = member;
        Self { node_id, peer_address, client_address, voter, matched_index, answers }
    }
}

/// The state of the replica.
#[derive(Debug, Clone)]
pub struct Status {
    /// Empty until known.
    pub cluster_id: Arc<str>,
    pub node_id: u64,
    pub role: Role,
    /// The leader, if one is known that can serve calls.
    pub leader_id: Option<u64>,
    pub term: u64,
    pub last_log_index: u64,
    /// The last index that is known to be committed.
    pub committed_index: u64,
    pub applied_index: u64,
    /// The index that the newest synced checkpoint covers.
    pub checkpoint_index: u64,
    /// The last index on stable storage.
    pub durable_index: u64,
    /// The first index that is still in the log.
    pub first_log_index: u64,
    /// Counted since the node started.
    pub log_counts: LogCounts,
    /// The voters whose disks are nearly full, as far as this node knows.
    pub nodes_without_room: Vec<u64>,
    /// The digest of the state at `applied_index`.
    pub state_digest: u128,
    pub members: Vec<MemberStatus>,
    /// The sets of voters of which a commit needs a majority. There are two while several voters change at once.
    pub voter_sets: Vec<BTreeSet<NodeId>>,
    /// The last comparison with the states of other replicas. Only a leader compares.
    pub comparison: Comparison,
    pub scrub: ScrubStatus,
    /// Whether this node has detected that it was removed from the cluster.
    pub removed: bool,
    /// The members that belong to another cluster than this node.
    pub members_of_other_clusters: Vec<u64>,
    /// The feature level of the cluster. Only the leader knows it.
    pub feature_level: Option<u32>,
    /// The format of this node's state store: 2, or 1 if the disk was too full to migrate it at the start.
    pub store_format: u32,
    /// The free disk space that this node lacks to catch up from a snapshot, in bytes.
    pub snapshot_missing_bytes: u64,
    /// The address at which Redis clients reach this node.
    pub redis_address: Option<String>,
    /// The storage engine of this node.
    pub engine: Engine,
    /// This node's wall clock minus the cluster's time, in milliseconds. Positive: this node is ahead.
    pub clock_offset_ms: i64,
    /// The cluster's replicated time minus the time on which the clocks of a majority of the voters agree, in milliseconds.
    /// Positive: the cluster's time is ahead. It is 0 unless this node leads.
    pub cluster_time_offset_ms: i64,
    /// `None` if this node does not have, follow or need an archive.
    pub archive: Option<ArchiveStatus>,
    /// Why this node accepts no writes.
    pub hold: Option<HoldKind>,
}

impl Status {
    /// How many more voters can fail while a majority still answers the leader. `None` without a leader, because only
    /// the leader finds out which members answer.
    pub fn failures_tolerated(&self) -> Option<usize> {
        self.leader_id?;
        let connected = self.members.iter().filter(|member| member.is_connected).map(|member| member.node_id);
        Some(spare_voters(&self.voter_sets, &connected.collect()))
    }
}

/// How many of the running nodes can fail while each set keeps its majority.
fn spare_voters(voter_sets: &[BTreeSet<NodeId>], running: &BTreeSet<NodeId>) -> usize {
    let spare = |voters: &BTreeSet<NodeId>| voters.intersection(running).count().saturating_sub(voters.len() / 2 + 1);
    voter_sets.iter().map(spare).min().unwrap_or(0)
}

impl Replica {
    /// The cluster's id, which is empty until known, and the log index of its restore or promotion, or 0.
    pub fn cluster(&self) -> (Arc<str>, u64) {
        let identities = self.inner.shared.identities();
        (identities.cluster_id.clone(), identities.restored_at)
    }

    pub fn position(&self) -> Position {
        let shared = &self.inner.shared;
        Position {
            cluster_id: shared.identities().cluster_id.clone(),
            node_id: shared.node_id(),
            term: self.inner.raft.metrics().borrow_watched().current_term,
            applied_index: *shared.applied.borrow(),
        }
    }

    pub fn status(&self) -> Status {
        let shared = &self.inner.shared;
        let metrics = self.inner.raft.metrics().borrow_watched().clone();
        let (applied_index, state_digest, has_segments) = {
            let machine = shared.machine();
            (machine.applied_index(), machine.state.digest(), machine.state.segments().next().is_some())
        };
        let identities = shared.identities().clone();
        let lease = shared.config.raft.lease();
        let voters: Vec<NodeId> = metrics.membership_config.voter_ids().collect();
        let leadership = self.leader().current();
        let silent = match &leadership {
            Leadership::Leader { .. } => Some(shared.contact.silent_members()),
            Leadership::Follower { leader } => Some(shared.contact.silent_members_of(leader.node_id)),
            Leadership::NoLeader => None,
        };
        let members = metrics.membership_config.nodes().map(|(id, node)| MemberStatus {
            node_id: *id,
            peer_address: node.peer_address.clone(),
            client_address: identities.nodes.get(id).map(|node| node.client_address.clone()).unwrap_or_default(),
            redis_address: identities.nodes.get(id).and_then(|node| node.redis_address.clone()),
            sentinel_address: identities.nodes.get(id).and_then(|node| node.sentinel_address.clone()),
            voter: voters.contains(id),
            matched_index: metrics
                .replication
                .as_ref()
                .and_then(|progress| progress.get(id))
                .map(|matched| matched.as_ref().map_or(0, |log_id| log_id.index)),
            answers: shared.contact.answers(&metrics, *id, lease),
            is_connected: silent.as_ref().is_some_and(|silent| !silent.contains(id)),
        });
        Status {
            cluster_id: identities.cluster_id.clone(),
            node_id: shared.node_id(),
            role: match metrics.state {
                ServerState::Leader if shared.contact.leads(&metrics, lease) => Role::Leader,
                // It has asked another node to take over, and waits for the next leader.
                ServerState::Leader if shared.contact.is_handing_over(&metrics) => Role::Follower,
                ServerState::Leader => Role::LeaderWithoutQuorum,
                ServerState::Candidate => Role::Candidate,
                ServerState::Learner => Role::Learner,
                ServerState::Follower | ServerState::Shutdown => Role::Follower,
            },
            leader_id: match &leadership {
                Leadership::Leader { .. } => Some(shared.node_id()),
                Leadership::Follower { leader } => Some(leader.node_id),
                Leadership::NoLeader => None,
            },
            term: metrics.current_term,
            last_log_index: metrics.last_log_index.unwrap_or(0),
            committed_index: metrics.cluster_committed.map_or(0, |log_id| log_id.index),
            applied_index,
            checkpoint_index: shared.checkpoint_index(),
            durable_index: shared.log.durable_index(),
            first_log_index: shared.log.first_index(),
            log_counts: shared.log.counts(),
            nodes_without_room: pressure::voters_without(shared, &self.inner.raft).into_iter().collect(),
            state_digest,
            members: members.collect(),
            voter_sets: metrics.membership_config.membership().get_joint_config().to_vec(),
            comparison: shared.digests.comparison(),
            scrub: shared.scrub.status(),
            removed: shared.removal.is_known(),
            members_of_other_clusters: match shared.hold.kind() {
                // One after the other, the members become the standby of the successor.
                Some(HoldKind::Switched) => Vec::new(),
                _ => shared.other_clusters.members().into_iter().collect(),
            },
            feature_level: matches!(leadership, Leadership::Leader { .. }).then(|| self.members().feature_level()),
            store_format: if shared.blocks.store().needs_migration() { 1 } else { 2 },
            snapshot_missing_bytes: shared.free_space.missing_for_snapshot(),
            redis_address: shared.config.resp.advertise.clone(),
            engine: shared.config.engine,
            clock_offset_ms: self.time().clock_offset_ms(),
            cluster_time_offset_ms: self.time().cluster_time_offset_ms(),
            archive: self.inner.archiver.as_ref().and_then(|archiver| archiver.status(self, has_segments)),
            hold: shared.hold.kind(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_sets_of_a_change_need_a_majority() {
        let sets = [BTreeSet::from([1, 2, 3]), BTreeSet::from([1, 4, 5])];
        assert_eq!(spare_voters(&sets, &BTreeSet::from([1, 2, 3, 4, 5])), 1);
        assert_eq!(spare_voters(&sets, &BTreeSet::from([1, 2, 3, 4])), 0);
        assert_eq!(spare_voters(&sets[..1], &BTreeSet::from([1, 2, 3, 4])), 1);
    }
}
