use minicbor::{Decode, Encode};

use super::common::apply::{Apply, Context, Stop};
use crate::state::meta::Finalization;
use crate::types::names::Key;

/// Makes each node remove all data that was deleted so far from its files. The state only records that.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct FinalizeDeletions {}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct DeletionsFinalized {}

impl Apply for FinalizeDeletions {
    type Reply = DeletionsFinalized;

    fn keys(&self) -> Vec<&Key> {
        Vec::new()
    }

    fn byte_len(&self) -> usize {
        0
    }

    fn apply(&self, context: &mut Context<'_>) -> Result<DeletionsFinalized, Stop> {
        context.state.meta.finalization = Some(Finalization { log_index: context.index, unix_ms: context.unix_ms() });
        Ok(DeletionsFinalized {})
    }
}
