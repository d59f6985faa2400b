//! Changes of the membership on any node: a follower sends them to the leader.
//!
//! As for commands, the node that has the client checks the permission, and the leader refuses the change if the users have
//! changed since. The change is sent once: the client can safely repeat it.

use millstream_node_access::{Caller, Denied};
use millstream_node_network::{
    ChangeOutcome, MemberChange, MembersChanged, MembershipError, PeerError, VOTERS_WAIT_MAX,
};
use millstream_node_replica::{Freshness, LeaderHint, Leadership, Unavailable};
use millstream_node_service::audit::{Action, Effect};
use millstream_streams::redis::CommandSpec;

use crate::Admin;

/// Steps of a change that may each take the time of a call on the leader: waiting for the previous change, completing it, and
/// the change itself.
const STEPS_MAX: u32 = 3;

impl Admin {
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
                    Leadership::Leader { .. } => self.replica.members().change_for_client(change, users_at).await,
                    Leadership::Follower { leader } => self.change_members_at(leader, change, users_at).await,
                    Leadership::NoLeader => Err(Unavailable::NoLeader.into()),
                }
            };
            let outcome = tokio::select! {
                biased;
                outcome = changing => outcome,
                unavailable = self.service.node().leader_lost() => Err(unavailable.into()),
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
        self.service.records().audit(caller, Action::administrative("cluster|members", detail), effect);
    }

    async fn change_members_at(
        &self,
        leader: LeaderHint,
        change: &MemberChange,
        users_at: u64,
    ) -> Result<ChangeOutcome, MembershipError> {
        let _permit = self.service.node().permit_remote_call()?;
        let time = VOTERS_WAIT_MAX.saturating_add(self.service.limits.call_time_max.saturating_mul(STEPS_MAX));
        match self.replica.remote().change_members_at(leader.node_id, change, users_at, time).await {
            Ok(outcome) => outcome,
            Err(PeerError::Unreachable(_)) => Err(Unavailable::CommitUnknown(Unavailable::LEADER_LOST.into()).into()),
            Err(PeerError::NotSent(_)) => Err(Unavailable::NoLeader.into()),
            Err(PeerError::Other(_) | PeerError::Identity(_)) => Err(Unavailable::NotLeader(leader).into()),
        }
    }
}
