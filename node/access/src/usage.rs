//! Counts what the clients of each user do at this node.

use std::sync::atomic::AtomicU64;

use super::throttle::Throttle;

/// The calls of a connection or a user. The bytes are without those of TLS.
#[derive(Debug, Default)]
pub struct Traffic {
    pub calls: AtomicU64,
    pub received_bytes: AtomicU64,
    pub sent_bytes: AtomicU64,
}

/// What a user has done since the start of the node. It outlasts changes of the user, but not its deletion.
#[derive(Debug, Default)]
pub struct Usage {
    /// Those that are open now.
    pub connections: AtomicU64,
    /// The gRPC calls in progress that may wait for entries. They are only counted for a user with `max-connections`.
    pub waiting_calls: AtomicU64,
    pub traffic: Traffic,
    /// The calls that have returned an error.
    pub errors: AtomicU64,
    /// The time of its scripts while this node has led, in microseconds.
    pub script_us: AtomicU64,
    pub throttle: Throttle,
}
