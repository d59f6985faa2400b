//! The identities of sender and receiver of a message.
//!
//! A refusal is sent as `FAILED_PRECONDITION` with the metadata `millstream-identity`, so that the caller can tell it
//! from all other errors. It has two kinds. `unwelcome`: the message has reached the right node, but this node refuses
//! the sender; a retry does not help. `misdirected`: the message has reached a wrong node; this says nothing about the
//! sender, which treats the node that it wanted to call as unreachable.

use millstream_node_types::{LeaderId, NodeId};
use millstream_proto::internal::v1 as pb;
use tonic::metadata::MetadataValue;
use tonic::{Code, Status};

use super::error::PeerError;

/// The metadata key of a refusal.
const MARKER: &str = "millstream-identity";
const UNWELCOME: &str = "unwelcome";
const MISDIRECTED: &str = "misdirected";

/// Makes and checks envelopes, and learns how peers answer. The replica implements this.
pub trait PeerContext: Send + Sync + 'static {
    /// The envelope of a message to `to`.
    fn envelope(&self, to: NodeId) -> pb::Envelope;

    /// Checks that a message is for this node, comes from the node that it names, and belongs to this cluster. `from`
    /// is the expected sender: the called node, for an answer; the node that opened the stream, for its later messages;
    /// `None` for a new request.
    fn check(&self, envelope: Option<&pb::Envelope>, from: Option<NodeId>) -> Result<(), IdentityError>;

    /// Whether this node knows that its log is committed up to this index. Affects only when requests are sent.
    fn is_committed(&self, _index: u64) -> bool {
        false
    }

    /// The last vote that this node has begun to save. No other node has learned of a later one.
    fn vote(&self) -> Option<LeaderId> {
        None
    }

    /// Called when this node, the leader of `term`, asks another to take over.
    fn handing_over(&self, _term: u64) {}

    /// Called when a follower has answered a heartbeat. `has_lost_entries`: it lacks a log entry that it has confirmed to this leader.
    fn heartbeat_answered(&self, _from: NodeId, _has_lost_entries: bool) {}

    /// Called when a peer has refused this node with [`PeerError::Identity`].
    fn refused(&self) {}
}

/// An envelope is refused. The message says what to do.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct IdentityError {
    message: String,
    misdirected: bool,
}

impl IdentityError {
    /// This node refuses the sender: it belongs to another cluster, or its incarnation is not the known one.
    pub fn new(message: impl Into<String>) -> Self {
        Self { message: message.into(), misdirected: false }
    }

    /// The message is for another node or group, or this node cannot work with its sender for now.
    pub fn misdirected(message: impl Into<String>) -> Self {
        Self { message: message.into(), misdirected: true }
    }

    pub(super) fn to_status(&self) -> Status {
        let mut status = Status::new(Code::FailedPrecondition, self.message.clone());
        let kind = if self.misdirected { MISDIRECTED } else { UNWELCOME };
        status.metadata_mut().insert(MARKER, MetadataValue::from_static(kind));
        status
    }
}

/// The error for a status that is a refusal. `None` for any other status.
pub(super) fn refusal(status: &Status) -> Option<PeerError> {
    let kind = status.metadata().get(MARKER)?;
    let message = status.message().to_owned();
    Some(match kind == MISDIRECTED {
        true => PeerError::Unreachable(message),
        false => PeerError::Identity(message),
    })
}
