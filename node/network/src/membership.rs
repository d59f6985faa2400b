//! Changes of the membership that a follower sends to the leader for its clients.

use std::collections::BTreeSet;
use std::time::Duration;

use millstream_node_types::NodeId;
use millstream_node_world::RpcKind;
use millstream_proto::admin::v1 as admin;
use millstream_proto::internal::v1 as pb;
use pb::change_members_request::Change;
use pb::change_members_response::Result as Kind;

use super::commands::{Unavailable, unavailable_from_pb, unavailable_to_pb};
use super::convert::Enveloped;
use super::error::PeerError;
use super::peers::{Peers, Target};

/// Longest wait for new voters.
pub const VOTERS_WAIT_MAX: Duration = Duration::from_secs(30);

/// A change of the membership or of the leader. Each names the desired result, so it can be repeated.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum MemberChange {
    /// Adds the node at `peer_address` (`host:port`) without a vote.
    AddLearner { node_id: NodeId, peer_address: String },
    /// Gives votes to learners and removes members. Waits up to `wait` for new voters that are far behind.
    ChangeVoters { add: BTreeSet<NodeId>, remove: BTreeSet<NodeId>, wait: Duration },
    /// Makes a voter the leader.
    TransferLeader { node_id: NodeId },
}

/// The cluster after a [`MemberChange`], as the node that made the change sees it.
#[derive(Debug, Clone, PartialEq)]
pub struct MembersChanged {
    pub members: Vec<admin::Member>,
    /// After a transfer, the term of the new leader; otherwise 0.
    pub term: u64,
}

/// The leader's answer to a [`MemberChange`].
#[derive(Debug, Clone, PartialEq)]
pub enum ChangeOutcome {
    Changed(MembersChanged),
    /// Nothing was done, because the users changed at this log index, after the caller's permission was checked.
    UsersChanged(u64),
}

/// Why the membership was not changed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum MembershipError {
    /// As for any command, for example because no leader is known.
    Unavailable(Unavailable),
    /// The node is not a member.
    NotFound { node_id: u64 },
    /// The change is not allowed, and will not be later.
    Refused {
        node_id: u64,
        /// The reason, and what to do.
        problem: String,
    },
    /// The change may be possible later.
    NotReady {
        /// `None` if the problem concerns no single node.
        node_id: Option<u64>,
        problem: String,
    },
}

impl From<Unavailable> for MembershipError {
    fn from(unavailable: Unavailable) -> Self {
        Self::Unavailable(unavailable)
    }
}

impl Enveloped for pb::ChangeMembersResponse {
    fn envelope(&self) -> Option<&pb::Envelope> {
        self.envelope.as_ref()
    }
}

impl Peers {
    /// Sends a change to the leader. `users_at` is the last change of the users that was considered for the permission.
    ///
    /// Errors: after `Unreachable` the outcome is unknown, after all others nothing was done.
    pub async fn change_members(
        &self,
        to: NodeId,
        address: &str,
        change: &MemberChange,
        users_at: u64,
        deadline: Duration,
    ) -> Result<Result<ChangeOutcome, MembershipError>, PeerError> {
        let target = Target { id: to, address: address.to_owned() };
        let envelope = Some(self.context.envelope(to));
        let request = pb::ChangeMembersRequest { envelope, users_at, change: Some(change_to_pb(change.clone())) };
        let answer = self
            .call(&target, RpcKind::Execute, deadline, request, |mut client, request| async move {
                client.change_members(request).await
            })
            .await?;
        Ok(outcome_from_pb(answer.result))
    }
}

fn change_to_pb(change: MemberChange) -> Change {
    match change {
        MemberChange::AddLearner { node_id, peer_address } => {
            Change::AddLearner(admin::AddLearnerRequest { node_id, peer_address })
        }
        MemberChange::ChangeVoters { add, remove, wait } => Change::ChangeVoters(admin::ChangeVotersRequest {
            add_node_ids: add.into_iter().collect(),
            remove_node_ids: remove.into_iter().collect(),
            wait: wait.try_into().ok(),
        }),
        MemberChange::TransferLeader { node_id } => Change::TransferLeader(admin::TransferLeaderRequest { node_id }),
    }
}

pub(super) fn change_from_pb(change: Change) -> MemberChange {
    match change {
        Change::AddLearner(admin::AddLearnerRequest { node_id, peer_address }) => {
            MemberChange::AddLearner { node_id, peer_address }
        }
        Change::ChangeVoters(admin::ChangeVotersRequest { add_node_ids, remove_node_ids, wait }) => {
            let wait = wait.and_then(|wait| Duration::try_from(wait).ok()).unwrap_or_default().min(VOTERS_WAIT_MAX);
            let add = add_node_ids.into_iter().collect();
            let remove = remove_node_ids.into_iter().collect();
            MemberChange::ChangeVoters { add, remove, wait }
        }
        Change::TransferLeader(admin::TransferLeaderRequest { node_id }) => MemberChange::TransferLeader { node_id },
    }
}

pub(super) fn outcome_to_pb(outcome: Result<ChangeOutcome, MembershipError>) -> Kind {
    match outcome {
        Ok(ChangeOutcome::Changed(MembersChanged { members, term })) => {
            Kind::Changed(pb::MembersChanged { members, term })
        }
        Ok(ChangeOutcome::UsersChanged(changed_at)) => Kind::UsersChangedAt(changed_at),
        Err(MembershipError::Unavailable(unavailable)) => Kind::NotExecuted(unavailable_to_pb(unavailable)),
        Err(MembershipError::NotFound { node_id }) => Kind::NotFound(node_id),
        Err(MembershipError::Refused { node_id, problem }) => Kind::Refused(pb::MemberProblem { node_id, problem }),
        Err(MembershipError::NotReady { node_id, problem }) => {
            Kind::NotReady(pb::MemberProblem { node_id: node_id.unwrap_or(0), problem })
        }
    }
}

fn outcome_from_pb(result: Option<Kind>) -> Result<ChangeOutcome, MembershipError> {
    // Without a reason, the outcome is unknown.
    match result.unwrap_or_else(|| Kind::NotExecuted(pb::NotExecuted::default())) {
        Kind::Changed(pb::MembersChanged { members, term }) => {
            Ok(ChangeOutcome::Changed(MembersChanged { members, term }))
        }
        Kind::UsersChangedAt(changed_at) => Ok(ChangeOutcome::UsersChanged(changed_at)),
        Kind::NotExecuted(failed) => Err(unavailable_from_pb(failed).into()),
        Kind::NotFound(node_id) => Err(MembershipError::NotFound { node_id }),
        Kind::Refused(pb::MemberProblem { node_id, problem }) => Err(MembershipError::Refused { node_id, problem }),
        Kind::NotReady(pb::MemberProblem { node_id, problem }) => {
            Err(MembershipError::NotReady { node_id: Some(node_id).filter(|id| *id != 0), problem })
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn changes_and_their_outcomes_survive_the_wire() {
        let voters = |wait| MemberChange::ChangeVoters { add: [4].into(), remove: [1, 2].into(), wait };
        for change in [
            MemberChange::AddLearner { node_id: 4, peer_address: "n4:7421".into() },
            voters(Duration::from_millis(1_500)),
            MemberChange::TransferLeader { node_id: 2 },
        ] {
            assert_eq!(change_from_pb(change_to_pb(change.clone())), change);
        }
        assert_eq!(change_from_pb(change_to_pb(voters(Duration::from_secs(1 << 62)))), voters(VOTERS_WAIT_MAX));

        let members = vec![admin::Member { node_id: 4, answers: Some(true), ..Default::default() }];
        for outcome in [
            Ok(ChangeOutcome::Changed(MembersChanged { members, term: 3 })),
            Ok(ChangeOutcome::UsersChanged(17)),
            Err(Unavailable::NoLeader.into()),
            Err(MembershipError::NotFound { node_id: 9 }),
            Err(MembershipError::Refused { node_id: 4, problem: "used before".into() }),
            Err(MembershipError::NotReady { node_id: Some(4), problem: "behind".into() }),
            Err(MembershipError::NotReady { node_id: None, problem: "in progress".into() }),
        ] {
            assert_eq!(outcome_from_pb(Some(outcome_to_pb(outcome.clone()))), outcome);
        }
        assert!(matches!(outcome_from_pb(None), Err(MembershipError::Unavailable(Unavailable::CommitUnknown(_)))));
    }
}
