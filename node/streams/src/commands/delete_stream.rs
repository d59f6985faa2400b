use minicbor::{Decode, Encode};

use super::apply::{Apply, Context, Stop};
use crate::types::change::Change;
use crate::types::key::DEFAULT_DB;
use crate::types::names::StreamName;

/// Deletes a stream with its entries and groups (DEL).
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct DeleteStream {
    #[n(0)]
    pub stream: StreamName,
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct StreamDeleted {
    #[n(0)]
    pub existed: bool,
}

impl Apply for DeleteStream {
    type Reply = StreamDeleted;

    fn keys(&self) -> Vec<&StreamName> {
        vec![&self.stream]
    }

    fn byte_len(&self) -> usize {
        0
    }

    fn apply(&self, context: &mut Context<'_>) -> Result<StreamDeleted, Stop> {
        let existed = context.state.keyspace.delete(DEFAULT_DB, self.stream.as_bytes());
        if existed {
            context.changes.push(Change::StreamDeleted { stream: self.stream.clone() });
        }
        Ok(StreamDeleted { existed })
    }
}
