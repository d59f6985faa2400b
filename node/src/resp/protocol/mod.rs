//! The Redis protocol: [`request`] parses requests, [`reply`] encodes replies, and [`wire`] buffers both for a socket.

pub(super) mod reply;
pub(super) mod request;
pub(super) mod wire;
