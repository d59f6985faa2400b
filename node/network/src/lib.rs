//! The network between nodes: openraft's RPCs over gRPC, on a port of its own.
//!
//! [`Peers`] keeps separate channels to each peer, so that no call waits behind another's bytes: one for replication;
//! one for votes, heartbeats and other small calls; one for snapshots; and one for the commands of clients that a
//! follower passes on to the leader ([`CommandCalls`]). A dead channel is dropped, and the next call connects again;
//! openraft's backoff decides when. [`NetworkFactory`] makes openraft's clients from these channels. [`raft_service`]
//! is the server: it decodes a request, checks its sender and calls [`RaftCalls`].
//!
//! Replication uses one long-lived bidirectional stream per session, with answers in the order of the requests. A
//! heartbeat is a unary call. The bytes of a proposal are not decoded, and are copied once, into the buffer of the
//! socket.
//!
//! Every request and every answer carries an envelope that names sender and receiver; [`PeerContext`] checks it. This
//! finds mistakes in the configuration; strangers are kept out by the crate `millstream-node-transport`.
//!
//! This crate neither retries nor queues calls: a call is answered or fails within its deadline, and openraft decides
//! what to do next.

mod address;
mod calls;
mod commands;
mod confirm;
mod convert;
mod describe;
mod digest;
mod error;
mod factory;
mod fetch_snapshot;
mod identity;
mod join;
mod link;
mod membership;
mod options;
mod outages;
mod pacing;
mod peers;
mod receive_snapshot;
mod release;
mod replication;
mod send_snapshot;
mod service;
mod snapshot;
mod throttle;

pub use address::AddressError;
pub use calls::{RaftCalls, ReadIndexRefused, RegisterOutcome};
pub use commands::{Committed, Execute, Executed, LeaderHint, Stored, Unavailable};
pub use describe::{NodeDescription, Probed};
pub use digest::{Sample, StateDigest};
pub use error::PeerError;
pub use factory::{NetworkFactory, PeerNetwork};
pub use identity::{IdentityError, PeerContext};
pub use join::{JoinOutcome, JoinRequest, ask_to_join};
pub use membership::{ChangeOutcome, MemberChange, MembersChanged, MembershipError, VOTERS_WAIT_MAX};
pub use options::NetworkOptions;
pub use peers::Peers;
pub use release::agree_on_release;
pub use service::{CommandCalls, RaftApi, raft_service, server_builder};
pub use snapshot::{Reception, SnapshotBytes, SnapshotOffer, SnapshotSink, SnapshotSource};
