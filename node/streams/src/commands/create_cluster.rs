use minicbor::{Decode, Encode};

use super::common::apply::{Apply, Context, Stop};
use crate::levels::Version;
use crate::limits::CLUSTER_ID_BYTES_MAX;
use crate::types::names::StreamName;
use crate::types::refusal::Refusal;

/// The first command of a log: sets the cluster's id, and its formats and rules. It has no effect if the cluster has an id.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct CreateCluster {
    /// 1 to [`CLUSTER_ID_BYTES_MAX`] bytes.
    #[n(0)]
    pub cluster_id: String,
    #[n(1)]
    pub version: Version,
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct ClusterCreated {
    /// The cluster's id, which can be that of an earlier command.
    #[n(0)]
    pub cluster_id: String,
}

/// Takes the place of [`CreateCluster`] in the logs of 0.7.0 and earlier releases. It sets only the id.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct SetClusterId {
    #[n(0)]
    pub cluster_id: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct ClusterIdSet {
    #[n(0)]
    pub cluster_id: String,
}

fn check_id(cluster_id: &str) -> Result<(), Refusal> {
    if cluster_id.is_empty() {
        return Err(Refusal::invalid("cluster_id", "must not be empty"));
    }
    Refusal::check_limit("cluster_id", cluster_id.len() as u64, CLUSTER_ID_BYTES_MAX as u64)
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
        check_id(&self.cluster_id)
    }

    fn apply(&self, context: &mut Context<'_>) -> Result<ClusterCreated, Stop> {
        if context.state.cluster_id().is_none() {
            context.state.finish_upgrade(self.version);
        }
        Ok(ClusterCreated { cluster_id: context.state.create_cluster(&self.cluster_id).to_owned() })
    }
}

impl Apply for SetClusterId {
    type Reply = ClusterIdSet;

    fn keys(&self) -> Vec<&StreamName> {
        Vec::new()
    }

    fn byte_len(&self) -> usize {
        0
    }

    fn check(&self) -> Result<(), Refusal> {
        check_id(&self.cluster_id)
    }

    fn apply(&self, context: &mut Context<'_>) -> Result<ClusterIdSet, Stop> {
        Ok(ClusterIdSet { cluster_id: context.state.create_cluster(&self.cluster_id).to_owned() })
    }
}
