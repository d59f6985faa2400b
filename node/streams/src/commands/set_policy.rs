//! Changes the policy of a group, and pauses or resumes a group.

use minicbor::{Decode, Encode};

use super::common::apply::{Apply, Context, Stop};
use crate::encoding::codec;
use crate::keyspace::Keyspace;
use crate::stream::group::policy::{Policy, PolicyOption};
use crate::types::change::Change;
use crate::types::names::{GroupName, StreamName};
use crate::types::refusal::Refusal;

/// More than there are options.
const UPDATED_OPTIONS_MAX: u64 = 100;

/// Replaces, changes or removes the policy of a group (XGROUP POLICY).
///
/// The new lease applies to the entries in flight: a longer one from their delivery, and a shorter one from the change. A backoff that
/// has begun keeps its end. The ordering key can only change while the group has no pending or unread entries. After a removal, the group first delivers its
/// unread entries and its retries.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct SetPolicy {
    #[n(0)]
    pub stream: StreamName,
    #[n(1)]
    pub group: GroupName,
    /// `None` removes the policy. It is boxed, since it would double the size of every command.
    #[n(2)]
    pub policy: Option<Box<Policy>>,
    /// Only these options are taken from `policy`, and the others keep their values. `None`: all are taken.
    #[n(3)]
    pub update: Option<Vec<PolicyOption>>,
}

impl SetPolicy {
    /// Returns true if it changes only the options for expiry. After a restore, they would make dead letters of the whole backlog as
    /// soon as the hold ends. Only 0.7.0 knows them, so all replicas let such a command pass.
    pub(super) fn changes_only_expiry(&self) -> bool {
        let is_expiry = |option: &PolicyOption| matches!(option, PolicyOption::MaxWait | PolicyOption::DeadlineField);
        self.update.as_ref().is_some_and(|options| !options.is_empty() && options.iter().all(is_expiry))
    }

    /// Returns true if a node of the previous version would refuse its options.
    pub(super) fn needs_newest_level(&self) -> bool {
        // An update may add a jitter to the present backoff.
        let is_whole = |policy: &Policy| self.update.is_none() || policy.backoff.is_some();
        self.policy.as_deref().is_some_and(|policy| is_whole(policy) && policy.needs_newest_level())
    }

    /// The options that a group with the policy `current` gets.
    pub(crate) fn resolve(&self, current: Option<&Policy>) -> Option<Policy> {
        let (Some(given), Some(options)) = (&self.policy, &self.update) else {
            return self.policy.as_deref().cloned();
        };
        let mut policy = current.cloned().unwrap_or_default();
        options.iter().for_each(|option| policy.take_option(*option, given));
        Some(policy)
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct PolicySet {
    /// The new policy limits the deliveries without a backoff. Only the rules of 0.6.0 and 0.7.0 set it, and sessions have stored it.
    #[n(0)]
    #[cbor(with = "codec::flag", has_nil)]
    pub lacks_backoff: bool,
}

/// In a compacted stream, dead letters would replace each other, and the entries of their keys. A user who compacts the present
/// dead-letter stream has asked for that.
pub(super) fn check_dead_letter_stream(
    keyspace: &Keyspace,
    old: Option<&Policy>,
    new: Option<&Policy>,
) -> Result<(), Refusal> {
    let Some(name) = new.and_then(|policy| policy.dead_letter_stream.as_ref()) else { return Ok(()) };
    let is_new = old.is_none_or(|policy| policy.dead_letter_stream.as_ref() != Some(name));
    if is_new && keyspace.stream(name).is_some_and(|stream| stream.entries.compaction().is_some()) {
        let problem = "must not be a compacted stream, in which dead letters would replace other entries";
        return Err(Refusal::invalid("policy.dead_letter_stream", problem));
    }
    Ok(())
}

impl Apply for SetPolicy {
    type Reply = PolicySet;

    fn keys(&self) -> Vec<&StreamName> {
        [&self.stream].into_iter().chain(self.policy.iter().flat_map(|policy| &policy.dead_letter_stream)).collect()
    }

    fn byte_len(&self) -> usize {
        0
    }

    fn check(&self) -> Result<(), Refusal> {
        match (&self.policy, &self.update) {
            (None, None) => Ok(()),
            (None, Some(_)) => Err(Refusal::invalid("update", "needs a policy")),
            (Some(policy), None) => policy.check_options(&self.stream).and_then(|()| policy.check_combination()),
            (Some(policy), Some(options)) => {
                Refusal::check_limit("update", options.len() as u64, UPDATED_OPTIONS_MAX)?;
                policy.check_options(&self.stream)
            }
        }
    }

    fn apply(&self, context: &mut Context<'_>) -> Result<PolicySet, Stop> {
        let rules = context.state.rule_set();
        if let Ok((_, group)) = context.state.keyspace.find_group(&self.stream, &self.group) {
            check_dead_letter_stream(&context.state.keyspace, group.policy(), self.resolve(group.policy()).as_ref())?;
        }
        let mut stream = context.state.keyspace.find_stream_mut(&self.stream)?;
        let (_, group) =
            stream.with_group(&self.group).ok_or_else(|| Refusal::group_not_found(&self.stream, &self.group))?;
        let policy = self.resolve(group.policy()).map(rules.complete_policy);
        if let Some(policy) = policy.as_ref().filter(|_| self.update.is_some()) {
            policy.check_combination()?;
        }
        if group.policy() != policy.as_ref() {
            (rules.set_policy)(group, policy.as_ref(), context.now_ms)?;
            stream.note_policy(&self.group);
            stream.touch(context.index);
            context.changes.push(wake_all(&self.stream, &self.group));
        }
        Ok(PolicySet { lacks_backoff: false })
    }
}

/// Pauses or resumes a group, with or without a policy (XGROUP PAUSE, XGROUP RESUME). A paused group gives no consumer
/// another entry.
/// Acknowledgements and leases continue. Resuming also closes an open circuit breaker, and ends the holds of tenants with their waits.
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
        let has_closed_circuit = !self.paused && group.limits_mut().close_circuit();
        let has_ended_holds = !self.paused && group.resume_tenants();
        let changed = has_closed_circuit || has_ended_holds || group.limits().is_paused() != self.paused;
        if changed {
            group.limits_mut().set_paused(self.paused);
            stream.touch(context.index);
            if !self.paused {
                context.changes.push(wake_all(&self.stream, &self.group));
            }
        }
        Ok(GroupPaused { changed })
    }
}

fn wake_all(stream: &StreamName, group: &GroupName) -> Change {
    Change::Available { stream: stream.clone(), group: group.clone(), entries: u64::MAX }
}
