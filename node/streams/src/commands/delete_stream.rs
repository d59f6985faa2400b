use minicbor::{Decode, Encode};

use super::common::apply::{Apply, Context, Stop};
use crate::types::names::StreamName;

/// Deletes a key of any type (DEL): a stream with its entries and groups.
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
        Ok(StreamDeleted { existed: context.state.keyspace.delete(&self.stream, context.changes) })
    }
}
