//! Requests of any type. The code that sends them is therefore compiled once, and not for each RPC in each program.

use millstream_proto::v1 as pb;

/// An [`Rpc`](crate::Rpc) without its type.
pub trait Request: Send + Sync {
    /// The path of the HTTP/2 request.
    fn path(&self) -> &'static str;
    /// Whether the call changes data.
    fn mutates(&self) -> bool;
    fn identity(&mut self) -> Option<&mut Option<pb::RequestIdentity>>;
    fn options(&mut self) -> Option<&mut Option<pb::ReadOptions>>;
    fn wait(&mut self) -> Option<&mut Option<prost_types::Duration>>;
    /// The body of an HTTP/2 request.
    fn body(&self) -> Vec<u8>;
}
