//! The commands that an earlier release has applied in another way.

use crate::commands::common::apply::{Context, Stop};
use crate::commands::{Command, DeleteGroup, GroupDeleted, Offload, PolicySet, Reply};
use crate::limits::MESSAGE_BYTES_MAX;
use crate::types::change::Change;
use crate::types::refusal::Refusal;
use crate::types::rules::Rules;

pub(super) fn apply(command: &Command, context: &mut Context<'_>) -> Result<Reply, Stop> {
    let rules = context.state.rules();
    Ok(match command {
        Command::DeleteGroup(delete) if rules < Rules::V0_6 => delete_group(delete, context)?.into(),
        Command::ConfigureStream(configure) if rules < Rules::V0_6 => configure.configure(None, context)?.into(),
        Command::Offload(Offload::LookAhead(..)) if rules < Rules::V0_6 => return Err(Refusal::Outdated.into()),
        Command::SetPolicy(_) if rules < Rules::V0_6 => {
            command.apply(context)?;
            PolicySet { lacks_backoff: None }.into()
        }
        Command::Publish(publish) if rules < Rules::V0_4 => {
            Refusal::check_limit("message", publish.payload.len() as u64, MESSAGE_BYTES_MAX as u64)?;
            publish.publish(context).into()
        }
        _ => command.apply(context)?,
    })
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
