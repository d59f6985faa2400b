//! Errors of calls to a peer.

use millstream_node_types::wire::WireError;

/// Why a call to a peer has failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum PeerError {
    /// The peer cannot be reached, did not answer in time, or another node answered in its place. It is not known
    /// whether the call had an effect.
    #[error("{0}")]
    Unreachable(String),
    /// A client's command was not sent, as there was no connection. It has no effect.
    #[error("{0}")]
    NotSent(String),
    /// The peer refuses this node: it belongs to another cluster, or its incarnation is not the known one. A retry does
    /// not help.
    #[error("{0}")]
    Identity(String),
    /// The peer has answered with an error or an invalid message.
    #[error("{0}")]
    Other(String),
}

impl From<WireError> for PeerError {
    fn from(error: WireError) -> Self {
        Self::Other(format!("an invalid answer: {error}"))
    }
}
