//! Changes of the membership on any node: a follower sends them to the leader.
//!
//! As for commands, the node that has the client checks the permission, and the leader refuses the change if the users have
//! changed since. The change is sent once: the client can safely repeat it.

mod redis_address;

use millstream_node_access::{Caller, Denied};
use millstream_node_network::{
    ChangeOutcome, MemberChange, MembersChanged, MembershipError, PeerError, VOTERS_WAIT_MAX,
};
use millstream_node_replica::{Freshness, LeaderHint, Leadership, Unavailable};
use millstream_streams::Refusal;
use millstream_streams::redis::CommandSpec;

use crate::audit::log::{Action, Effect};
use crate::{Service, remote_calls_max};

/// Steps of a change that may each take the time of a call on the leader: waiting for the previous change, completing it, and
/// the change itself.
const STEPS_MAX: u32 = 3;

impl Service {
    /// Makes a change for a caller that may do this as far as this node knows. `action` is the permission that it needs.
    pub async fn change_members<E: From<MembershipError> + From<Denied>>(
        &self,
        caller: &Caller,
        action: &CommandSpec,
        change: &MemberChange,
    ) -> Result<MembersChanged, E> {
        let mut users_at = caller.users_at;
        loop {
            let changing = async {
                match self.replica.leader().current() {
                    _ if !self.replica.is_ready() => Err(Unavailable::NotReady.into()),
                    Leadership::Leader { .. } => self.change_members_here(change, users_at).await,
                    Leadership::Follower { leader } => self.change_members_at(leader, change, users_at).await,
                    Leadership::NoLeader => Err(Unavailable::NoLeader.into()),
                }
            };
            let outcome = tokio::select! {
                biased;
                outcome = changing => outcome,
                unavailable = self.leader_lost() => Err(unavailable.into()),
            };
            self.audit_change(caller, change, &outcome);
            let min_applied_index = match outcome? {
                ChangeOutcome::Changed(changed) => return Ok(changed),
                ChangeOutcome::UsersChanged(changed_at) => changed_at,
            };
            self.replica
                .reads()
                .barrier(Freshness::Local { min_applied_index })
                .await
                .map_err(MembershipError::from)?;
            let caller = caller.current(&self.replica.reads().users())?;
            caller.check(action, [].into_iter())?;
            users_at = caller.users_at;
        }
    }

    fn audit_change(&self, caller: &Caller, change: &MemberChange, outcome: &Result<ChangeOutcome, MembershipError>) {
        let effect = match outcome {
            Ok(ChangeOutcome::Changed(_)) => Effect::Done(None),
            Err(MembershipError::Unavailable(Unavailable::CommitUnknown(_))) => Effect::Unknown,
            _ => return,
        };
        let detail = match change {
            MemberChange::AddLearner { node_id, peer_address } => format!("add {node_id} at {peer_address}"),
            MemberChange::ChangeVoters { add, remove, .. } => format!("promote {add:?}, remove {remove:?}"),
            MemberChange::TransferLeader { node_id } => format!("transfer to {node_id}"),
        };
        self.audit(caller, Action::administrative("cluster|members", detail), effect);
    }

    /// Makes a change if this node leads, and the users have not changed after the log index `users_at`.
    pub(crate) async fn change_members_here(
        &self,
        change: &MemberChange,
        users_at: u64,
    ) -> Result<ChangeOutcome, MembershipError> {
        let replica = &self.replica;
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
                replica.members().add_learner(*node_id, peer_address).await.map(|()| 0)
            }
            MemberChange::ChangeVoters { add, remove, wait } => {
                replica.members().change_voters(add, remove, *wait).await.map(|()| 0)
            }
            MemberChange::TransferLeader { node_id } => replica.members().transfer_leader(*node_id).await,
        }?;
        let members = replica.status().members.into_iter().map(Into::into).collect();
        Ok(ChangeOutcome::Changed(MembersChanged { members, term }))
    }

    async fn change_members_at(
        &self,
        leader: LeaderHint,
        change: &MemberChange,
        users_at: u64,
    ) -> Result<ChangeOutcome, MembershipError> {
        let limit = remote_calls_max(&self.limits) as u64;
        let _permit = self.remote_calls.try_acquire().map_err(|_| Unavailable::Overloaded { limit })?;
        let time = VOTERS_WAIT_MAX.saturating_add(self.limits.call_time_max.saturating_mul(STEPS_MAX));
        match self.replica.remote().change_members_at(leader.node_id, change, users_at, time).await {
            Ok(outcome) => outcome,
            Err(PeerError::Unreachable(_)) => Err(Unavailable::CommitUnknown(Unavailable::LEADER_LOST.into()).into()),
            Err(PeerError::NotSent(_)) => Err(Unavailable::NoLeader.into()),
            // A leader of an older version takes changes only from clients.
            Err(PeerError::Other(_) | PeerError::Identity(_)) => Err(Unavailable::NotLeader(leader).into()),
        }
    }
}
