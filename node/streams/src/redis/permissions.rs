//! The permissions that a typed command needs, expressed as Redis commands.

use super::spec::CommandSpec;
use super::table::{named, permission_of, permission_of_query};
use crate::commands::Command;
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
        Command::Query(query) => Some(permission_of_query(query)),
        Command::ChangeUsers(change) if change.set.is_empty() => Some(const { named("acl|deluser") }),
        Command::ChangeUsers(_) => Some(const { named("acl|setuser") }),
        command => permission_of(command),
    };
    permission.map_or(Ok(()), |permission| check_one(permission, &command.keys()))
}
