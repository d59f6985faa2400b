use minicbor::{Decode, Encode};

use super::common::apply::{Apply, Context, Stop};
use crate::encoding::digest::Summary;
use crate::limits::DATABASES;
use crate::types::names::StreamName;
use crate::types::refusal::Refusal;

/// Deletes all keys (FLUSHALL, FLUSHDB). Sessions, nodes, users and scripts are kept.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct DeleteAll {
    /// The only database to empty. Earlier versions ignore it, which is right while they are members: all keys are in the default
    /// database then.
    #[n(0)]
    pub db: Option<u8>,
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct AllDeleted {
    /// Number of deleted keys.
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

    fn check(&self) -> Result<(), Refusal> {
        Refusal::check_limit("db", self.db.unwrap_or_default().into(), u64::from(DATABASES) - 1)
    }

    fn summarize(&self, reply: &AllDeleted, summary: &mut Summary) {
        summary.number(reply.streams);
    }

    fn apply(&self, context: &mut Context<'_>) -> Result<AllDeleted, Stop> {
        let state = &mut *context.state;
        let (used_before, _) = state.value_memory();
        let streams = state.keyspace.flush(self.db, context.changes);
        state.uncounted_bytes = state.uncounted_bytes.wrapping_add(used_before - state.value_memory().0);
        Ok(AllDeleted { streams })
    }
}
