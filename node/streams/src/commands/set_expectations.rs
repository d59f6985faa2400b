use std::sync::Arc;

use minicbor::{Decode, Encode};

use super::common::apply::{Apply, Context, Stop};
use crate::cluster::expectations::Expectations;
use crate::limits::CLUSTER_ID_BYTES_MAX;
use crate::types::names::Key;
use crate::types::refusal::Refusal;

/// Replaces what the health of the cluster expects.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct SetExpectations {
    /// The command has no effect unless these are the present ones. So an operator accepts nothing that the leader has found meanwhile.
    #[n(0)]
    pub from: Box<Expectations>,
    #[n(1)]
    pub to: Box<Expectations>,
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct ExpectationsSet {
    /// False if the cluster had other expectations than `from`.
    #[n(0)]
    pub is_set: bool,
}

impl Apply for SetExpectations {
    type Reply = ExpectationsSet;

    fn keys(&self) -> Vec<&Key> {
        Vec::new()
    }

    fn byte_len(&self) -> usize {
        let clusters = self.from.other_clusters.iter().chain(&self.to.other_clusters);
        clusters.map(|other| other.cluster_id.len() + other.location.len()).sum()
    }

    fn check(&self) -> Result<(), Refusal> {
        self.to.other_clusters.iter().try_for_each(|other| {
            Refusal::check_limit("cluster_id", other.cluster_id.len() as u64, CLUSTER_ID_BYTES_MAX as u64)
        })
    }

    fn apply(&self, context: &mut Context<'_>) -> Result<ExpectationsSet, Stop> {
        let state = &mut *context.state;
        if *state.expectations() != *self.from {
            return Ok(ExpectationsSet { is_set: false });
        }
        state.expectations = Some(Arc::from(self.to.clone()));
        Ok(ExpectationsSet { is_set: true })
    }
}
