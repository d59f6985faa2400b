//! A call of any type, from its first attempt to its outcome: the table of RPCs, sessions and retries.

pub(crate) mod backoff;
mod full_stream;
mod holds;
pub(crate) mod known_cluster;
pub(crate) mod message;
pub(crate) mod retry;
pub(crate) mod rpc;
pub(crate) mod session;
pub(crate) mod streaming;
