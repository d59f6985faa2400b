//! The client library of Millstream.
//!
//! A [`Client`] is a handle to a cluster that is cheap to clone. It starts with any endpoint, learns the leader's address
//! from the responses, and retries a call until it succeeds or its deadline has passed, as far as that is safe:
//!
//! - Calls that only read are always retried.
//! - By default, calls that change data carry a number in a *session*. The store applies each number at most once and
//!   answers a repeated call with the first outcome, so these calls are retried even if a response was lost.
//! - Without sessions ([`ClientOptions::sessions`]), a call that changes data fails with [`Error::OutcomeUnknown`] if its
//!   response was lost.
//!
//! A session costs one command to open, one to close ([`Client::close`]), and a few bytes of replicated state for each
//! call in flight.
//!
//! A [`Consumer`] runs a handler for each entry of a [`Queue`], or for many at once, and a [`Producer`] appends entries in
//! batches. Both continue when a node fails.
//!
//! [`ClientOptions::with_user`] and `TlsConnector` (feature `tls`) are for clusters with users and encryption. The feature `json`
//! converts entries from and to the types of serde, and `opentelemetry` adds traces.
//!
//! The library has no global state, starts no threads and uses the clock of tokio. Connections and random numbers come
//! from [`ClientOptions`], so that a simulation can replace them.
//!
//! The source has four folders: `transport` (connections, the choice of a node, and one attempt), `call` (sessions and the
//! retry loop), `requests` (the typed requests and results) and `consumer`. [`Client::call`] takes the messages of
//! [`proto`] directly. The plain settings and results are in `generated.rs`, which is written from the `.proto` files.

#![warn(missing_docs)]

/// Whether the simulation has planted this bug. Always false without the feature `mutants`.
#[cfg(not(feature = "mutants"))]
macro_rules! mutant {
    ($name:ident) => {
        false
    };
}
#[cfg(feature = "mutants")]
#[macro_use]
extern crate millstream_streams;

mod call;
mod client;
mod consumer;
mod entry_id;
mod error;
mod generated;
#[cfg(feature = "json")]
mod json;
mod lock;
mod login;
mod producer;
mod requests;
mod trace;
mod transport;
mod types;

pub use call::rpc::Rpc;
pub use client::*;
pub use consumer::delivery::*;
pub use consumer::events::*;
pub use consumer::failure::*;
pub use consumer::options::*;
pub use entry_id::*;
pub use error::*;
pub use generated::*;
#[cfg(feature = "json")]
pub use json::*;
pub use millstream_proto::admin::v1::{GetStatusResponse as NodeStatus, Member, NodeRole, User};
pub use millstream_proto::v1::{ConsumerInfo, ConsumerPending, ErrorReason};
pub use producer::*;
pub use requests::archive::*;
pub use requests::backup::*;
pub use requests::batch::*;
pub use requests::cluster::*;
pub use requests::dead_letters::*;
pub use requests::defaults::*;
pub use requests::deliveries::*;
pub use requests::describe::*;
pub use requests::diagnostics::*;
pub use requests::groups::*;
pub use requests::pending::*;
pub use requests::policies::*;
pub use requests::policy_options::*;
pub use requests::queues::*;
pub use requests::reads::*;
pub use requests::scheduled::*;
pub use requests::schedules::*;
pub use requests::settings::*;
pub use requests::settlements::*;
pub use requests::streams::*;
pub use requests::switch::*;
pub use requests::tail::*;
pub use transport::connect::*;
#[cfg(feature = "tls")]
pub use transport::tls::*;
pub use types::*;

/// The protobuf messages, for [`Client::call`].
pub mod proto {
    pub use millstream_proto::admin::v1 as admin;
    pub use millstream_proto::v1::*;
}
