//! Asks another node for the facts that only it knows, for the console.

use std::time::Duration;

use millstream_proto::internal::v1 as pb;

use super::peers::Target;
use super::{PeerError, Peers};
use crate::types::NodeId;
use crate::world::RpcKind;

/// What a node reports about itself.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct NodeDescription {
    /// The version of the program.
    pub version: String,
    pub applied_index: u64,
    pub disk_free_bytes: u64,
    /// The resident memory of the process.
    pub memory_bytes: u64,
    /// When the first of its certificates expires, in seconds since the Unix epoch; `None` without TLS.
    pub certificate_expiry_s: Option<u64>,
}

impl NodeDescription {
    pub(super) fn into_pb(self, envelope: Option<pb::Envelope>) -> pb::DescribeResponse {
        let Self { version, applied_index, disk_free_bytes, memory_bytes, certificate_expiry_s } = self;
        pb::DescribeResponse { envelope, version, applied_index, disk_free_bytes, memory_bytes, certificate_expiry_s }
    }
}

impl Peers {
    /// Asks node `to` about itself.
    pub async fn describe(&self, to: NodeId, address: &str, deadline: Duration) -> Result<NodeDescription, PeerError> {
        let target = Target { id: to, address: address.to_owned() };
        let request = pb::DescribeRequest { envelope: Some(self.context.envelope(to)) };
        let call = self.call(&target, RpcKind::Stored, deadline, request, |mut client, request| async move {
            client.describe(request).await
        });
        let pb::DescribeResponse {
            version, applied_index, disk_free_bytes, memory_bytes, certificate_expiry_s, ..
        } = call.await?;
        Ok(NodeDescription { version, applied_index, disk_free_bytes, memory_bytes, certificate_expiry_s })
    }
}
