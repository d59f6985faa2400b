//! Asks another node for the facts that only it knows, for the console, for CLIENT LIST and for the health of the cluster.

use std::time::Duration;

use millstream_node_types::NodeId;
use millstream_node_world::RpcKind;
use millstream_proto::admin::v1::{HealthFacts, UserUsage};
use millstream_proto::internal::v1 as pb;
use tokio::time::Instant;

use super::link::Lane;
use super::peers::Target;
use super::{PeerError, Peers};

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
        pb::DescribeResponse {
            envelope,
            version,
            applied_index,
            disk_free_bytes,
            memory_bytes,
            certificate_expiry_s,
            ..Default::default()
        }
    }
}

/// The result of [`Peers::probe`].
#[derive(Debug)]
pub enum Probed {
    /// The facts of the node, and then any that it passes on.
    Answered(Vec<HealthFacts>),
    /// There was no answer in time, but the connection works: the node has answered other calls on it meanwhile.
    Late,
    /// No connection was established.
    NotConnected,
    Failed,
}

/// What a node is asked about.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Subject {
    Node,
    Health,
    NamedClients,
    Usage,
}

impl Peers {
    /// Asks node `to` about itself.
    pub async fn describe(&self, to: NodeId, address: &str, deadline: Duration) -> Result<NodeDescription, PeerError> {
        let target = Target { id: to, address: address.to_owned() };
        let pb::DescribeResponse {
            version, applied_index, disk_free_bytes, memory_bytes, certificate_expiry_s, ..
        } = self.call_describe(&target, Subject::Node, deadline).await?;
        Ok(NodeDescription { version, applied_index, disk_free_bytes, memory_bytes, certificate_expiry_s })
    }

    /// Asks node `to` for its named Redis connections, as lines of CLIENT LIST.
    pub async fn named_clients(&self, to: NodeId, address: &str, deadline: Duration) -> Result<String, PeerError> {
        let target = Target { id: to, address: address.to_owned() };
        Ok(self.call_describe(&target, Subject::NamedClients, deadline).await?.named_clients)
    }

    /// Asks node `to` what its clients have done.
    pub async fn usage(&self, to: NodeId, address: &str, deadline: Duration) -> Result<Vec<UserUsage>, PeerError> {
        let target = Target { id: to, address: address.to_owned() };
        Ok(self.call_describe(&target, Subject::Usage, deadline).await?.usage)
    }

    /// Asks node `to` for its facts about health, on the connection that forwarded commands take.
    pub async fn probe(&self, to: NodeId, address: &str, deadline: Duration) -> Probed {
        let target = Target { id: to, address: address.to_owned() };
        let Ok(link) = self.link(&target, Lane::Commands) else { return Probed::NotConnected };
        let began = Instant::now();
        match self.call_describe(&target, Subject::Health, deadline).await {
            Ok(answer) => Probed::Answered(answer.health_facts),
            // Its version lacks the call.
            Err(PeerError::Other(_)) => Probed::Answered(Vec::new()),
            // An earlier error is a lost connection, or the answer of a wrong node.
            Err(_) if deadline <= began.elapsed() && link.has_answered_since(began) => Probed::Late,
            Err(PeerError::NotSent(_)) => Probed::NotConnected,
            Err(_) => Probed::Failed,
        }
    }

    async fn call_describe(
        &self,
        target: &Target,
        subject: Subject,
        deadline: Duration,
    ) -> Result<pb::DescribeResponse, PeerError> {
        let request = pb::DescribeRequest {
            envelope: Some(self.context.envelope(target.id)),
            health: subject == Subject::Health,
            named_clients: subject == Subject::NamedClients,
            usage: subject == Subject::Usage,
        };
        let call = self.call(target, RpcKind::Stored, deadline, request, |mut client, request| async move {
            client.describe(request).await
        });
        call.await
    }
}
