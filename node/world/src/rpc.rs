//! RPC fault injection for simulations. Below gRPC only whole connections can fail; this affects single calls.

use std::time::Duration;

use serde::{Deserialize, Serialize};

/// The kind of a call to a peer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RpcKind {
    /// AppendEntries as a unary call.
    Heartbeat,
    /// A request of the replication stream. A stream keeps its order: if a request is lost, all later ones are lost
    /// too, until the sender closes the stream.
    Append,
    Vote,
    PreVote,
    /// The leader asks another node to take over the leadership.
    Transfer,
    /// A chunk of a snapshot for a follower. A loss has the same effect as for [`RpcKind::Append`].
    SnapshotPart,
    /// A follower asks for a read index, or the leader asks a follower to confirm one.
    ReadIndex,
    /// A node registers its incarnation and addresses.
    Register,
    /// The leader compares digests.
    CompareDigest,
    /// A follower sends a client's command to the leader. A loss is that of the connection, which the follower notices a
    /// second later. A duplicate is a request that was considered lost and arrives all the same, perhaps after another
    /// attempt.
    #[serde(alias = "forward")]
    Execute,
    /// A follower asks the leader where a log entry is stored, or a node asks another to describe itself. A loss has the same
    /// effect as for [`RpcKind::Execute`].
    Stored,
}

/// The fault that is injected into a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OnRequest {
    /// None: it is sent.
    Pass,
    /// It is lost.
    Drop,
    /// It is sent after this delay, even if the caller has timed out by then.
    Delay(Duration),
    /// It is sent now and again after this delay, when other requests of its kind may have overtaken the second one.
    /// The answer to the second one is ignored. The duplicate of a request of a stream is a separate call.
    Duplicate(Duration),
}

/// The fault that is injected into an answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OnAnswer {
    /// None: it arrives.
    Pass,
    /// It is lost: the call was executed, but the caller does not know.
    Drop,
    /// It arrives after this delay, unless the caller has timed out by then.
    Delay(Duration),
}

/// Chooses the faults. A node calls this before and after each of its calls to a peer.
pub trait RpcTap: Send + Sync + 'static {
    /// A request of this kind is about to be sent to node `to`.
    fn request(&self, kind: RpcKind, to: u64) -> OnRequest;
    /// Node `to` has answered a request of this kind.
    fn answer(&self, kind: RpcKind, to: u64) -> OnAnswer;
}

/// Injects no faults.
pub struct NoTap;

impl RpcTap for NoTap {
    fn request(&self, _: RpcKind, _: u64) -> OnRequest {
        OnRequest::Pass
    }

    fn answer(&self, _: RpcKind, _: u64) -> OnAnswer {
        OnAnswer::Pass
    }
}
