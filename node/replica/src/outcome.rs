//! Types shared by callers and a replica: the result of a command, the freshness of a read, the leader.

pub use millstream_node_network::{Committed, LeaderHint, Unavailable};

/// How fresh the state must be that answers a read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Freshness {
    /// Reflects every command that was acknowledged before the read.
    Linearizable,
    /// Reflects the log at least up to this index; with 0, whatever this node has applied.
    Local { min_applied_index: u64 },
}

/// Who leads, as far as this node knows.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Leadership {
    /// This node leads.
    Leader { term: u64 },
    /// Another node leads.
    Follower { leader: LeaderHint },
    /// No leader that can serve calls is known.
    NoLeader,
}

impl Leadership {
    /// Whether there is a leader, and calls can get there.
    pub fn takes_calls(&self) -> bool {
        match self {
            Self::Leader { .. } => true,
            // One that has not registered yet cannot be forwarded to.
            Self::Follower { leader } => !leader.client_address.is_empty(),
            Self::NoLeader => false,
        }
    }
}
