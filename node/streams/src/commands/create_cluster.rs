use minicbor::{Decode, Encode};

use super::common::apply::{Apply, Context, Stop};
use crate::limits::CLUSTER_ID_BYTES_MAX;
use crate::types::names::StreamName;
use crate::types::refusal::Refusal;

/// Sets the cluster's id. Only the first such command has an effect.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct CreateCluster {
    /// 1 to [`CLUSTER_ID_BYTES_MAX`] bytes.
    #[n(0)]
    pub cluster_id: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct ClusterCreated {
    /// The cluster's id, which can be that of an earlier command.
    #[n(0)]
    pub cluster_id: String,
}

impl Apply for CreateCluster {
    type Reply = ClusterCreated;

    fn keys(&self) -> Vec<&StreamName> {
        Vec::new()
    }

    fn byte_len(&self) -> usize {
        0
    }

    fn check(&self) -> Result<(), Refusal> {
        if self.cluster_id.is_empty() {
            return Err(Refusal::invalid("cluster_id", "must not be empty"));
        }
        Refusal::check_limit("cluster_id", self.cluster_id.len() as u64, CLUSTER_ID_BYTES_MAX as u64)
    }

    fn apply(&self, context: &mut Context<'_>) -> Result<ClusterCreated, Stop> {
        Ok(ClusterCreated { cluster_id: context.state.create_cluster(&self.cluster_id).to_owned() })
    }
}
