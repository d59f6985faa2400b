//! The permissions that a typed command needs, expressed as Redis commands.

use super::spec::CommandSpec;
use super::table::{find, named, permission_of, permission_of_query};
use crate::commands::{Command, Query, ReadValues, RunScript, SettleAction, WriteValues};
use crate::types::names::StreamName;

/// Calls `check_one` with each Redis command that a user must be allowed for `command`, and with its keys. Returns the first error.
pub fn check<E>(
    command: &Command,
    check_one: &mut impl FnMut(&'static CommandSpec, &[&StreamName]) -> Result<(), E>,
) -> Result<(), E> {
    let permission = match command {
        Command::Pipeline(pipeline) => return pipeline.requests.iter().try_for_each(|it| check(it, check_one)),
        Command::Batch(batch) => {
            batch.operations.iter().try_for_each(|operation| check(operation, check_one))?;
            (!batch.guards.is_empty()).then_some(const { named("watch") })
        }
        Command::Settle(settle) => {
            let mut needed = settle.settlements.iter().map(|settlement| match settlement.action {
                SettleAction::Ack => const { named("xack") },
                SettleAction::Extend => const { named("xextend") },
                SettleAction::Release | SettleAction::Fail(_) | SettleAction::Reject(_) | SettleAction::Wait { .. } => {
                    const { named("xfail") }
                }
            });
            // A command has many settlements, but only three permissions.
            let mut checked = Vec::new();
            return needed.try_for_each(|permission| match checked.contains(&permission.index) {
                true => Ok(()),
                false => check_one(permission, &[&settle.stream]).map(|()| checked.push(permission.index)),
            });
        }
        // A user such as `+@stream -xgroup|policy` must not get the parts of a declaration in this way.
        Command::DeclareQueue(declare) => {
            check_one(const { named("xgroup|create") }, &[&declare.stream])?;
            check_one(const { named("xgroup|policy") }, &command.keys())?;
            if declare.delete_finished {
                check_one(const { named("xcfgset") }, &[&declare.stream])?;
            }
            permission_of(command)
        }
        // A user such as `+@stream -xkeyfield` must not be able to delete entries by their keys.
        Command::SetCompaction(set) => {
            check_one(const { named("xkeyfield") }, &[&set.stream])?;
            permission_of(command)
        }
        Command::PauseGroup(pause) if !pause.paused => Some(const { named("xgroup|resume") }),
        Command::PauseSchedule(pause) if !pause.paused => Some(const { named("xschedule|resume") }),
        Command::SetDefaults(set) if set.defaults.is_none() => Some(const { named("xdefaults|del") }),
        Command::SetQuota(set) if set.quota.is_none() => Some(const { named("xquota|del") }),
        Command::ApplyDefaults(apply) if apply.is_preview => Some(const { named("xdefaults|preview") }),
        Command::WriteValues(WriteValues { name, .. }) | Command::Query(Query::Values(ReadValues { name, .. })) => {
            let mut words = name.splitn(2, |byte| *byte == b'|');
            words.next().and_then(|command| find(command, words.next()))
        }
        Command::RunScript(RunScript { request, .. }) => {
            let command = request.first().and_then(|command| find(command, None));
            let subcommand = if command.is_some_and(CommandSpec::has_subcommands) { request.get(1) } else { None };
            request.first().and_then(|command| find(command, subcommand.map(|word| &**word)))
        }
        Command::Publish(publish) if publish.is_sharded => Some(const { named("spublish") }),
        Command::Publish(_) => Some(const { named("publish") }),
        Command::Query(query) => Some(permission_of_query(query)),
        Command::ChangeUsers(change) if change.set.is_empty() => Some(const { named("acl|deluser") }),
        Command::ChangeUsers(_) => Some(const { named("acl|setuser") }),
        command => permission_of(command),
    };
    permission.map_or(Ok(()), |permission| check_one(permission, &command.keys()))
}
