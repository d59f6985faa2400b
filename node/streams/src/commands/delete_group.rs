use minicbor::{Decode, Encode};

use super::common::apply::{Apply, Context, Stop};
use crate::stream::references::References;
use crate::types::change::Change;
use crate::types::names::{GroupName, StreamName};

/// Deletes a group with its consumers and pending entries (XGROUP DESTROY).
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct DeleteGroup {
    #[n(0)]
    pub stream: StreamName,
    #[n(1)]
    pub group: GroupName,
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct GroupDeleted {
    #[n(0)]
    pub existed: bool,
}

impl Apply for DeleteGroup {
    type Reply = GroupDeleted;

    fn keys(&self) -> Vec<&StreamName> {
        vec![&self.stream]
    }

    fn byte_len(&self) -> usize {
        0
    }

    fn apply(&self, context: &mut Context<'_>) -> Result<GroupDeleted, Stop> {
        let mut stream = context.state.keyspace.find_stream_mut(&self.stream)?;
        let existed = stream.delete_group(&self.group);
        if existed {
            // Operators delete a group to create it again, and the retention would take its backlog meanwhile.
            if stream.groups.is_empty() && stream.config().retention.references == References::Acked {
                stream.change_extensions(|it| it.waits_for_group = true);
            }
            stream.touch(context.index);
            let stream = self.stream.clone();
            let group = self.group.clone();
            context.changes.push(Change::GroupDeleted { stream, group });
        }
        Ok(GroupDeleted { existed })
    }
}
