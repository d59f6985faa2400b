use minicbor::{Decode, Encode};

use super::common::apply::{Apply, Context, Stop};
use crate::cluster::hold::ClusterHold;
use crate::limits::CLUSTER_ID_BYTES_MAX;
use crate::types::names::Key;
use crate::types::refusal::Refusal;

/// The longest name of a standby.
const STANDBY_BYTES_MAX: u64 = 4_096;

/// Begins, changes or ends the hold of the cluster.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct SetHold {
    /// The command has no effect unless this is the present hold. So of an abort and the completion of a switch, only one succeeds.
    #[n(0)]
    pub expected: Option<ClusterHold>,
    #[n(1)]
    pub hold: Option<ClusterHold>,
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct HoldSet {
    /// False if the cluster had another hold than the expected one.
    #[n(0)]
    pub is_set: bool,
}

impl Apply for SetHold {
    type Reply = HoldSet;

    fn keys(&self) -> Vec<&Key> {
        Vec::new()
    }

    fn byte_len(&self) -> usize {
        0
    }

    fn check(&self) -> Result<(), Refusal> {
        let Some(ClusterHold::Switch(switch)) = &self.hold else { return Ok(()) };
        Refusal::check_limit("successor_id", switch.successor_id.len() as u64, CLUSTER_ID_BYTES_MAX as u64)?;
        Refusal::check_limit("standby", switch.standby.len() as u64, STANDBY_BYTES_MAX)
    }

    fn apply(&self, context: &mut Context<'_>) -> Result<HoldSet, Stop> {
        let state = &mut *context.state;
        if state.hold() != self.expected.as_ref() {
            return Ok(HoldSet { is_set: false });
        }
        let mut hold = self.hold.clone();
        if let (None, Some(ClusterHold::Switch(switch))) = (&self.expected, &mut hold) {
            switch.stopped_at = context.index;
        }
        state.meta.hold = hold.map(Box::new);
        Ok(HoldSet { is_set: true })
    }
}
