use minicbor::{Decode, Encode};

use super::apply::{Apply, Context, Stop};
use crate::encoding::digest::Summary;
use crate::types::change::Change;
use crate::types::names::StreamName;

/// Deletes all streams with their entries and groups (FLUSHALL, FLUSHDB). Sessions and nodes are kept.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct DeleteAll {}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct AllDeleted {
    /// Number of deleted streams.
    #[n(0)]
    pub streams: u64,
}

impl Apply for DeleteAll {
    type Reply = AllDeleted;

    fn keys(&self) -> Vec<&StreamName> {
        Vec::new()
    }

    fn byte_len(&self) -> usize {
        0
    }

    fn summarize(&self, reply: &AllDeleted, summary: &mut Summary) {
        summary.number(reply.streams);
    }

    fn apply(&self, context: &mut Context<'_>) -> Result<AllDeleted, Stop> {
        let streams = context.state.keyspace.delete_all();
        if streams > 0 {
            context.changes.push(Change::AllDeleted);
        }
        Ok(AllDeleted { streams })
    }
}
