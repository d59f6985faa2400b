//! Connections to nodes, the choice of a node, and single gRPC calls.

pub(crate) mod clear_text;
pub(crate) mod connect;
mod connection;
pub(crate) mod endpoints;
pub(crate) mod grpc;
pub(crate) mod keep_alive;
pub(crate) mod pool;
mod port;
#[cfg(feature = "tls")]
pub(crate) mod tls;
