//! Checks that an address is the peer address of a node, before it becomes a part of the membership.

use std::error::Error;
use std::io;

use millstream_node_types::NodeId;
use millstream_proto::internal::v1 as pb;
use tonic::{Code, Status};

use super::error::PeerError;
use super::identity::refusal;
use super::link::Link;
use super::peers::{Peers, is_connect_error};

const ADVICE: &str = "give the node's peer address (--peer-listen), not its port for gRPC, Redis or HTTP clients";

/// Why an address is not that of a node. The texts are for the operator.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AddressError {
    /// Nothing answers there, or another node does. The node may start later.
    Absent(String),
    /// The node refuses this one, for example because it belongs to another cluster.
    Unwelcome(String),
    /// The port does not serve other nodes, or is protected in another way than that of this node.
    WrongPort(String),
}

impl Peers {
    /// Checks that exactly this node answers at `address`, even if it is usually called at another one.
    pub async fn check_address(&self, node_id: NodeId, address: &str) -> Result<(), AddressError> {
        match self.call_address(node_id, address).await {
            // A node that is just stopping also closes a connection without an answer, but accepts no second one.
            Err(AddressError::WrongPort(_)) => self.call_address(node_id, address).await,
            checked => checked,
        }
    }

    async fn call_address(&self, node_id: NodeId, address: &str) -> Result<(), AddressError> {
        let absent = |cause: String| AddressError::Absent(format!("node {node_id} is not at {address}: {cause}"));
        // A separate channel: the existing ones must stay in use.
        let link = Link::new(&self.world, address, &self.options).map_err(|error| absent(error.to_string()))?;
        let request = pb::ReadIndexRequest { envelope: Some(self.context.envelope(node_id)), vote: None };
        let status = match tokio::time::timeout(self.options.call_timeout, link.client().read_index(request)).await {
            Ok(Ok(answer)) => {
                let checked = self.context.check(answer.get_ref().envelope.as_ref(), Some(node_id));
                return checked.map_err(|error| absent(error.to_string()));
            }
            Ok(Err(status)) => status,
            Err(_) => return Err(absent("no answer in time".to_owned())),
        };
        match refusal(&status) {
            Some(PeerError::Identity(problem)) => return Err(AddressError::Unwelcome(problem)),
            Some(misdirected) => return Err(absent(misdirected.to_string())),
            None => {}
        }
        let problem = match status.code() {
            // The node has checked the envelope before it returned this error, so it is the right one.
            Code::Aborted => return Ok(()),
            Code::Unimplemented => format!("{address} serves gRPC clients, not other nodes: {ADVICE}"),
            _ if is_connect_error(&status) => match handshake_error(&status) {
                Some(error) => format!("the handshake with {address} failed: {ADVICE}; if it is that address: {error}"),
                None => {
                    return Err(absent(
                        causes(&status).last().map_or_else(|| status.message().into(), ToString::to_string),
                    ));
                }
            },
            _ => format!(
                "{address} accepts connections, but does not answer like a node: {ADVICE}; if it is that address, use the \
                 same TLS and cluster secret on all nodes"
            ),
        };
        Err(AddressError::WrongPort(problem))
    }
}

/// The error of TLS or of the cluster secret, if the connection was accepted and failed because of these.
fn handshake_error(status: &Status) -> Option<&io::Error> {
    use io::ErrorKind::{InvalidData, PermissionDenied, UnexpectedEof};
    let mut errors = causes(status).filter_map(|cause| cause.downcast_ref::<io::Error>());
    errors.find(|error| {
        error.raw_os_error().is_none() && matches!(error.kind(), InvalidData | PermissionDenied | UnexpectedEof)
    })
}

/// The errors that led to a status, the first cause last.
fn causes(status: &Status) -> impl Iterator<Item = &(dyn Error + 'static)> {
    std::iter::successors(status.source(), |cause| (*cause).source())
}
