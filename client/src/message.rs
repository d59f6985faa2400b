//! Requests of any type. The code that sends them is therefore compiled once, and not for each RPC in each program.

use millstream_proto::v1 as pb;

use crate::Rpc;
use crate::grpc;

/// An [`Rpc`] without its type.
pub trait Request: Send + Sync {
    /// [`Rpc::PATH`].
    fn path(&self) -> &'static str;
    /// [`Rpc::MUTATES`].
    fn mutates(&self) -> bool;
    fn identity(&mut self) -> Option<&mut Option<pb::RequestIdentity>>;
    fn options(&mut self) -> Option<&mut Option<pb::ReadOptions>>;
    fn wait(&mut self) -> Option<&mut Option<prost_types::Duration>>;
    /// The body of an HTTP/2 request.
    fn body(&self) -> Vec<u8>;
}

impl<R: Rpc> Request for R {
    fn path(&self) -> &'static str {
        R::PATH
    }

    fn mutates(&self) -> bool {
        R::MUTATES
    }

    fn identity(&mut self) -> Option<&mut Option<pb::RequestIdentity>> {
        Rpc::identity(self)
    }

    fn options(&mut self) -> Option<&mut Option<pb::ReadOptions>> {
        Rpc::options(self)
    }

    fn wait(&mut self) -> Option<&mut Option<prost_types::Duration>> {
        Rpc::wait(self)
    }

    fn body(&self) -> Vec<u8> {
        grpc::body(self)
    }
}
