use minicbor::{Decode, Encode};

use super::common::apply::{Apply, Context, Stop};
use crate::types::names::Key;

/// Moves the cluster's Unix time, but not the state's clock: see [`TimeOffset`](crate::TimeOffset). The leader proposes it when
/// the wall clocks of a majority have been set.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct SetTimeOffset {
    /// The new offset, not its change, so that a repeated command has no further effect.
    #[n(0)]
    pub offset_ms: i64,
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct TimeOffsetSet {
    /// By how many milliseconds the time has moved. Positive: forward.
    #[n(0)]
    pub step_ms: i64,
}

impl Apply for SetTimeOffset {
    type Reply = TimeOffsetSet;

    fn keys(&self) -> Vec<&Key> {
        Vec::new()
    }

    fn byte_len(&self) -> usize {
        0
    }

    fn apply(&self, context: &mut Context<'_>) -> Result<TimeOffsetSet, Stop> {
        let state = &mut *context.state;
        let step_ms = self.offset_ms.saturating_sub(state.time_offset().0);
        state.meta.set_back_ms = Some(state.set_back_ms().saturating_sub_signed(step_ms));
        state.meta.time_offset_ms = Some(self.offset_ms);
        state.keyspace.reschedule_all();
        Ok(TimeOffsetSet { step_ms })
    }
}
