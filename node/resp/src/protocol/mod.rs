//! The Redis protocol on a socket: [`request`] parses requests, and [`wire`] buffers requests and replies.

pub(super) mod request;
pub(super) mod wire;
