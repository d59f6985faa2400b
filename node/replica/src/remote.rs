//! Calls that this node makes to other nodes for its clients, mostly to the leader.

use std::time::Duration;

use millstream_node_network::{
    ChangeOutcome, Execute, Executed, MemberChange, MembershipError, NodeDescription, PeerError, Stored,
};
use millstream_node_types::NodeId;
use millstream_proto::admin::v1::UserUsage;
use openraft::ServerState;
use openraft::async_runtime::WatchReceiver;

use super::handle::Remote;
use super::leader::leadership::{leader_hint, peer_address};
use super::outcome::{Leadership, Unavailable};

impl Remote<'_> {
    /// Sends a command to the leader; calls `on_blocked` when it waits there. After a [`PeerError`] other than `NotSent`,
    /// the outcome is unknown.
    pub async fn execute_at(
        self,
        leader: NodeId,
        call: &Execute<'_>,
        deadline: Duration,
        on_blocked: &(dyn Fn() + Sync),
    ) -> Result<Executed, PeerError> {
        let peers = &self.replica.inner.peers;
        let executed = match peer_address(&self.replica.inner.raft, leader) {
            Some(address) if call.wait.is_zero() => peers.execute(leader, &address, call, deadline).await,
            Some(address) => peers.execute_waiting(leader, &address, call, deadline, on_blocked).await,
            None => Ok(Err(Unavailable::NoLeader)),
        };
        match executed {
            // The answer has only the id of the new leader.
            Ok(Err(Unavailable::NotLeader(leader))) => {
                Ok(Err(Unavailable::NotLeader(leader_hint(&self.replica.inner.shared, leader.node_id))))
            }
            executed => executed,
        }
    }

    /// Sends a change of the membership to the leader. After [`PeerError::Unreachable`], the outcome is unknown.
    pub async fn change_members_at(
        self,
        leader: NodeId,
        change: &MemberChange,
        users_at: u64,
        deadline: Duration,
    ) -> Result<Result<ChangeOutcome, MembershipError>, PeerError> {
        let Some(address) = peer_address(&self.replica.inner.raft, leader) else {
            return Ok(Err(Unavailable::NoLeader.into()));
        };
        match self.replica.inner.peers.change_members(leader, &address, change, users_at, deadline).await {
            // The answer has only the id of the new leader.
            Ok(Err(MembershipError::Unavailable(Unavailable::NotLeader(leader)))) => {
                Ok(Err(Unavailable::NotLeader(leader_hint(&self.replica.inner.shared, leader.node_id)).into()))
            }
            outcome => outcome,
        }
    }

    /// Returns true if another member answers a request within `timeout`.
    pub async fn answers(self, node_id: NodeId, timeout: Duration) -> bool {
        let Some(address) = peer_address(&self.replica.inner.raft, node_id) else { return false };
        matches!(tokio::time::timeout(timeout, self.replica.inner.peers.vote_of(node_id, &address)).await, Ok(Ok(_)))
    }

    /// Asks another member about itself; `None` if it does not answer within `deadline`.
    pub async fn describe_peer(self, node_id: NodeId, deadline: Duration) -> Option<NodeDescription> {
        self.replica
            .inner
            .peers
            .describe(node_id, &peer_address(&self.replica.inner.raft, node_id)?, deadline)
            .await
            .ok()
    }

    /// The named Redis connections of another member, as lines of CLIENT LIST; `None` if it does not answer within `deadline`.
    pub async fn named_clients(self, node_id: NodeId, deadline: Duration) -> Option<String> {
        let address = peer_address(&self.replica.inner.raft, node_id)?;
        self.replica.inner.peers.named_clients(node_id, &address, deadline).await.ok()
    }

    /// What the clients of another member have done; `None` if it does not answer within `deadline`.
    pub async fn usage(self, node_id: NodeId, deadline: Duration) -> Option<Vec<UserUsage>> {
        let address = peer_address(&self.replica.inner.raft, node_id)?;
        self.replica.inner.peers.usage(node_id, &address, deadline).await.ok()
    }

    /// On which nodes a log entry is on stable storage, according to the leader; `None` if no leader answers.
    pub async fn stored(self, log_index: u64) -> Option<Stored> {
        match self.replica.leader().current() {
            Leadership::Leader { .. } => self.stored_here(log_index),
            Leadership::Follower { leader } => {
                let address = peer_address(&self.replica.inner.raft, leader.node_id)?;
                self.replica.inner.peers.stored(leader.node_id, &address, log_index).await.ok().flatten()
            }
            Leadership::NoLeader => None,
        }
    }

    /// On which nodes a log entry is on stable storage; `None` if this node does not lead.
    pub fn stored_here(self, log_index: u64) -> Option<Stored> {
        let shared = &self.replica.inner.shared;
        let receiver = self.replica.inner.raft.metrics();
        let metrics = receiver.borrow_watched();
        let progress = metrics.replication.as_ref().filter(|_| metrics.state == ServerState::Leader)?;
        // A follower confirms an entry once that is on its stable storage.
        let others = progress.iter().filter(|(id, _)| **id != shared.node_id());
        let has_it = |matched: Option<u64>| matched.is_some_and(|matched| log_index <= matched);
        let elsewhere = others.filter(|(_, matched)| has_it(matched.as_ref().map(|log_id| log_id.index))).count();
        let elsewhere = u32::try_from(elsewhere).unwrap_or(u32::MAX);
        Some(Stored { here: log_index <= shared.log.durable_index(), elsewhere })
    }
}
