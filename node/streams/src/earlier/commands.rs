//! The commands that an earlier release has applied in another way.

use super::{claims, levels, read_group};
use crate::commands::common::apply::{Apply, Context, Stop};
use crate::commands::{
    Command, DeleteGroup, Delivered, GroupDeleted, GroupPosition, GroupPositionSet, Offload, PolicySet, ReadGroup,
    Reply, SetDefaults, SetGroupPosition, SetPolicy,
};
use crate::limits::MESSAGE_BYTES_MAX;
use crate::stream::group::policy::Policy;
use crate::stream::references::References;
use crate::types::change::Change;
use crate::types::refusal::Refusal;
use crate::types::rules::Rules;

pub(super) fn apply_of_0_7(command: &Command, context: &mut Context<'_>) -> Result<Reply, Stop> {
    match command {
        Command::ReadGroup(read) => read_group_of_0_7(read, context).map(Reply::from),
        // Dead letters, scheduled entries and the copies of groups stayed.
        Command::DeleteEntries(delete) => Ok(delete.delete_from_stream(context)?.into()),
        Command::EraseKey(erase) => erase.erase_entries(context).map(Reply::from),
        Command::SetPolicy(SetPolicy { policy: Some(policy), .. }) if command.needs_newest_level() => {
            Err(refusal_of_backoff(policy).into())
        }
        Command::SetDefaults(SetDefaults { defaults: Some(defaults), .. }) => match &defaults.policy {
            Some(policy) if policy.needs_newest_level() => Err(refusal_of_backoff(policy).into()),
            _ => command.apply(context),
        },
        Command::SetPolicy(set) => set_policy(set, context).map(Reply::from),
        Command::DeleteGroup(delete) => delete_group_of_0_7(delete, context).map(Reply::from),
        _ => command.apply(context),
    }
}

/// A read of one stream prepared a retention with ACKED even if the stream lacked the group.
fn read_group_of_0_7(read: &ReadGroup, context: &mut Context<'_>) -> Result<Delivered, Stop> {
    let result = read.apply(context);
    if let Err(Stop::Refused(Refusal::GroupNotFound { .. })) = &result
        && let [only] = &read.streams[..]
        && let Some(mut stream) = context.state.keyspace.stream_mut(&only.stream)
        && stream.config().retention.references == References::Acked
    {
        stream.track_finished();
    }
    result
}

/// A backoff without a pause was invalid, and so was jitter without a backoff.
fn refusal_of_backoff(policy: &Policy) -> Refusal {
    match policy.backoff {
        Some(_) => Refusal::invalid("policy.backoff.min_ms", "must be at least 1"),
        None => Refusal::invalid("policy.jitter_percent", "needs a backoff"),
    }
}

/// The reply said whether an entry could use up all its deliveries at once.
fn set_policy(command: &SetPolicy, context: &mut Context<'_>) -> Result<PolicySet, Stop> {
    let group = context.state.keyspace.find_group(&command.stream, &command.group);
    let policy = group.ok().and_then(|(_, group)| command.resolve(group.policy()));
    let without_backoff = policy.filter(|policy| policy.backoff.is_none());
    if let Some(policy) = without_backoff.as_ref().filter(|policy| policy.jitter_percent.is_some()) {
        return Err(refusal_of_backoff(policy).into());
    }
    command.apply(context)?;
    Ok(PolicySet { lacks_backoff: without_backoff.is_some_and(|policy| Some(1) < policy.max_deliveries) })
}

/// The stream remembered that its last group was deleted. See [`keeps_backlog_of_deleted_group`](super::groups).
fn delete_group_of_0_7(command: &DeleteGroup, context: &mut Context<'_>) -> Result<GroupDeleted, Stop> {
    let deleted = command.apply(context)?;
    let mut stream = context.state.keyspace.find_stream_mut(&command.stream)?;
    if deleted.existed && stream.waits_for_group() {
        stream.change_extensions(|it| it.has_lost_group = true);
    }
    Ok(deleted)
}

pub(super) fn apply(command: &Command, context: &mut Context<'_>) -> Result<Reply, Stop> {
    let rules = context.state.rules();
    let reply = match command {
        Command::ReadGroup(read) => read_group::apply(read, context)?.into(),
        Command::Claim(claim) => claims::claim(claim, context)?.into(),
        Command::AutoClaim(claim) => claims::auto_claim(claim, context)?.into(),
        Command::SetGroupPosition(set) => set_group_position(set, context)?.into(),
        Command::DeleteGroup(delete) if rules < Rules::V0_6 => delete_group(delete, context)?.into(),
        Command::ConfigureStream(configure) if rules < Rules::V0_6 => configure.configure(None, context)?.into(),
        Command::ConfigureStream(configure) => {
            let is_own = configure.is_like_default(context);
            configure.configure(is_own, context)?.into()
        }
        Command::Offload(Offload::LookAhead(..)) if rules < Rules::V0_6 => return Err(Refusal::Outdated.into()),
        Command::SetPolicy(_) if rules < Rules::V0_6 => {
            apply_of_0_7(command, context)?;
            PolicySet { lacks_backoff: false }.into()
        }
        Command::Publish(publish) if rules < Rules::V0_4 => {
            Refusal::check_limit("message", publish.payload.len() as u64, MESSAGE_BYTES_MAX as u64)?;
            publish.publish(context).into()
        }
        _ => apply_of_0_7(command, context)?,
    };
    if let Some(level) = levels::recorded_level(command, &reply) {
        context.state.require_level(level);
    }
    Ok(reply)
}

/// A retention with ACKED did not wait for the next group.
fn delete_group(command: &DeleteGroup, context: &mut Context<'_>) -> Result<GroupDeleted, Stop> {
    let mut stream = context.state.keyspace.find_stream_mut(&command.stream)?;
    let existed = stream.delete_group(&command.group);
    if existed {
        stream.touch(context.index);
        context.changes.push(Change::GroupDeleted { stream: command.stream.clone(), group: command.group.clone() });
    }
    Ok(GroupDeleted { existed })
}

/// Pending entries stayed as they were, and `0-0` could count as the present position.
fn set_group_position(command: &SetGroupPosition, context: &mut Context<'_>) -> Result<GroupPositionSet, Stop> {
    let (rules, reported_id) = (context.state.rules(), context.state.rule_set().reported_id);
    let mut stream = context.state.keyspace.find_stream_mut(&command.stream)?;
    let (entries, group) =
        stream.with_group(&command.group).ok_or_else(|| Refusal::group_not_found(&command.stream, &command.group))?;
    let counters = entries.counters();
    let position = (command.position.resolve(counters), counters.cap_entries_read(command.entries_read));
    // The id from XINFO GROUPS must neither skip the entries that wait, nor repeat those that have overtaken them.
    let is_unchanged = !group.unread().is_empty() && command.position == GroupPosition::After(reported_id(group));
    if is_unchanged && Rules::V0_6 <= rules {
        group.set_position(group.position().last_id(), position.1);
        stream.touch(context.index);
        return Ok(GroupPositionSet {});
    }
    if position.0 < group.position().last_id() {
        context.changes.push(Change::GroupMovedBack { stream: command.stream.clone(), group: command.group.clone() });
    }
    if group.position_mut().forget_read_ranges()
        || !group.unread().is_empty()
        || position != (group.position().last_id(), group.position().entries_read())
    {
        group.note_finished(group.unread_after(), position.0);
        if !is_unchanged {
            group.forget_unread();
        }
        group.set_position(position.0, position.1);
        stream.touch(context.index);
    }
    Ok(GroupPositionSet {})
}
