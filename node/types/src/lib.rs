//! openraft's generic types with the parameters of this server.
//!
//! openraft's API changes between versions, so its types are used under these names only, and only in the crates
//! `types`, `storage`, `network` and `replica`.

pub mod wire;

use std::fmt;

use bytes::Bytes;
use millstream_streams::Applied;

openraft::declare_raft_types!(
    /// The types of this cluster's Raft.
    pub TypeConfig:
        D = Proposal,
        R = Option<Applied>,
        NodeId = u64,
        Node = PeerNode,
);

/// A proposal in the encoding of the core. The leader encodes it once; the same bytes go to the log file, to the
/// followers and to the state machine.
#[derive(Clone, PartialEq, Eq)]
pub struct Proposal(pub Bytes);

impl fmt::Debug for Proposal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Proposal({} bytes)", self.0.len())
    }
}

impl fmt::Display for Proposal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} bytes", self.0.len())
    }
}

/// The data of a node in a membership.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PeerNode {
    /// `host:port` for other nodes.
    pub peer_address: String,
}

/// Never reused.
pub type NodeId = u64;
/// The leader or candidate of a vote.
pub type LeaderId = openraft::alias::LeaderIdOf<TypeConfig>;
/// The leader that a log entry names.
pub type CommittedLeaderId = openraft::alias::CommittedLeaderIdOf<TypeConfig>;
pub type LogId = openraft::alias::LogIdOf<TypeConfig>;
pub type Vote = openraft::alias::VoteOf<TypeConfig>;
pub type LogEntry = openraft::alias::EntryOf<TypeConfig>;
pub type LogPayload = openraft::EntryPayload<Proposal, Membership>;
/// Voters and learners, with a joint set of voters during a change.
pub type Membership = openraft::Membership<NodeId, PeerNode>;
/// A membership and the id of its log entry.
pub type StoredMembership = openraft::alias::StoredMembershipOf<TypeConfig>;
/// The last log id and membership that a snapshot contains.
pub type SnapshotMeta = openraft::alias::SnapshotMetaOf<TypeConfig>;
