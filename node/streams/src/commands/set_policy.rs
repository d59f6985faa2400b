//! Changes the policy of a group, and pauses or resumes a group.

use minicbor::{Decode, Encode};

use super::common::apply::{Apply, Context, Stop};
use crate::levels;
use crate::stream::group::policy::Policy;
use crate::types::change::Change;
use crate::types::names::{GroupName, StreamName};
use crate::types::refusal::Refusal;

/// Replaces or removes the policy of a group (XGROUP POLICY).
///
/// The new lease applies to the entries in flight, from the time of their delivery. A backoff that has begun keeps its end. The
/// ordering key can only change while no entries are pending, and the policy can only be removed while no pending entry waits,
/// has an ordering key, or was redriven.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct SetPolicy {
    #[n(0)]
    pub stream: StreamName,
    #[n(1)]
    pub group: GroupName,
    /// `None` removes the policy.
    #[n(2)]
    pub policy: Option<Policy>,
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct PolicySet {}

impl Apply for SetPolicy {
    type Reply = PolicySet;

    fn keys(&self) -> Vec<&StreamName> {
        [&self.stream].into_iter().chain(self.policy.iter().flat_map(|policy| &policy.dead_letter_stream)).collect()
    }

    fn byte_len(&self) -> usize {
        0
    }

    fn check(&self) -> Result<(), Refusal> {
        self.policy.as_ref().map_or(Ok(()), |policy| policy.check(&self.stream))
    }

    fn apply(&self, context: &mut Context<'_>) -> Result<PolicySet, Stop> {
        let mut stream = context.state.keyspace.find_stream_mut(&self.stream)?;
        let (_, group) =
            stream.with_group(&self.group).ok_or_else(|| Refusal::group_not_found(&self.stream, &self.group))?;
        if group.policy() != self.policy.as_ref() {
            group.set_policy(self.policy.as_ref())?;
            stream.note_policy(&self.group);
            stream.touch(context.index);
            context.changes.push(wake_all(&self.stream, &self.group));
        }
        context.state.require_level(levels::WITH_POLICIES);
        Ok(PolicySet {})
    }
}

/// Pauses or resumes a group, with or without a policy (XGROUP PAUSE, XGROUP RESUME). A paused group delivers nothing.
/// Acknowledgements and leases continue.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct PauseGroup {
    #[n(0)]
    pub stream: StreamName,
    #[n(1)]
    pub group: GroupName,
    /// False resumes the group.
    #[n(2)]
    pub paused: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct GroupPaused {
    /// False if the group was in this state already.
    #[n(0)]
    pub changed: bool,
}

impl Apply for PauseGroup {
    type Reply = GroupPaused;

    fn keys(&self) -> Vec<&StreamName> {
        vec![&self.stream]
    }

    fn byte_len(&self) -> usize {
        0
    }

    fn apply(&self, context: &mut Context<'_>) -> Result<GroupPaused, Stop> {
        let mut stream = context.state.keyspace.find_stream_mut(&self.stream)?;
        let (_, group) =
            stream.with_group(&self.group).ok_or_else(|| Refusal::group_not_found(&self.stream, &self.group))?;
        let changed = group.is_paused() != self.paused;
        if changed {
            group.set_paused(self.paused);
            stream.touch(context.index);
            if !self.paused {
                context.changes.push(wake_all(&self.stream, &self.group));
            }
        }
        context.state.require_level(levels::WITH_POLICIES);
        Ok(GroupPaused { changed })
    }
}

fn wake_all(stream: &StreamName, group: &GroupName) -> Change {
    Change::Available { stream: stream.clone(), group: group.clone(), entries: u64::MAX }
}
