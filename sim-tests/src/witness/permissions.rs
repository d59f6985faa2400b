//! Each applied command was permitted at its place in the log.
//!
//! Clients of the simulation do not authenticate, so they are the default user. Only its permission to append changes.

use millstream_streams::{Command, DEFAULT_USER};
use millstream_streams_model::Cluster;

/// Checks a command that took effect. `cluster` is the model after the command; a command that appends does not change
/// the users.
pub(super) fn check(index: u64, cluster: &Cluster, command: &Command) -> Result<(), String> {
    let appends = command.operations().any(|operation| matches!(operation, Command::Append(_)));
    let default = cluster.users.get(DEFAULT_USER);
    let may_append = default.is_none_or(|user| user.commands.split(' ').all(|rule| rule != "-xadd"));
    if appends && !may_append {
        return Err(format!("entry {index}: an append was applied although no user had the permission for it"));
    }
    Ok(())
}
