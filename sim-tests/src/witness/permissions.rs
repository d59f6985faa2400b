//! Each applied command was permitted at its place in the log.
//!
//! Clients of the simulation do not authenticate, so they are the default user. Only its permission to append changes.

use millstream_streams::{Command, DEFAULT_USER};
use millstream_streams_model::{Cluster, Done};

use super::replay::Replayed;

/// `cluster` is the model after the command, which does not change users itself if it appends.
pub(super) fn check(index: u64, cluster: &Cluster, replayed: &Replayed) -> Result<(), String> {
    let appends = replayed.command.operations().any(|operation| matches!(operation, Command::Append(_)));
    let default = cluster.users.get(DEFAULT_USER);
    let may_append = default.is_none_or(|user| user.commands.split(' ').all(|rule| rule != "-xadd"));
    if appends && !may_append && replayed.done == Done::Now && replayed.outcome.is_ok() {
        return Err(format!("entry {index}: an append was applied while nobody had the permission for it"));
    }
    Ok(())
}
