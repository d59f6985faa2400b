//! Requests and responses of any type. The code that sends them is therefore compiled once, and not for each RPC in each
//! program.

use std::sync::Arc;

use bytes::{Buf, Bytes};
use millstream_proto::v1 as pb;
use tonic::Status;
use tonic::codec::{BufferSettings, Codec, DecodeBuf, Decoder, EncodeBuf, Encoder};

use crate::Rpc;

/// A request that attempts share, so that none of them copies it.
pub trait Request: Send + Sync {
    /// [`Rpc::PATH`].
    fn path(&self) -> &'static str;
    /// [`Rpc::MUTATES`].
    fn mutates(&self) -> bool;
    /// This and the next two methods copy the request if an attempt still uses it.
    fn identity(&mut self) -> Option<&mut Option<pb::RequestIdentity>>;
    fn options(&mut self) -> Option<&mut Option<pb::ReadOptions>>;
    fn wait(&mut self) -> Option<&mut Option<prost_types::Duration>>;
    /// The request as it is now.
    fn shared(&self) -> Arc<dyn Encode>;
}

/// A message that can be encoded.
pub trait Encode: Send + Sync {
    fn encode(&self, buffer: &mut EncodeBuf<'_>) -> Result<(), Status>;
}

impl<R: Rpc> Request for Arc<R> {
    fn path(&self) -> &'static str {
        R::PATH
    }

    fn mutates(&self) -> bool {
        R::MUTATES
    }

    fn identity(&mut self) -> Option<&mut Option<pb::RequestIdentity>> {
        Arc::make_mut(self).identity()
    }

    fn options(&mut self) -> Option<&mut Option<pb::ReadOptions>> {
        Arc::make_mut(self).options()
    }

    fn wait(&mut self) -> Option<&mut Option<prost_types::Duration>> {
        Arc::make_mut(self).wait()
    }

    fn shared(&self) -> Arc<dyn Encode> {
        self.clone()
    }
}

impl<R: Rpc> Encode for R {
    fn encode(&self, buffer: &mut EncodeBuf<'_>) -> Result<(), Status> {
        prost::Message::encode(self, buffer).map_err(|error| Status::internal(error.to_string()))
    }
}

/// Encodes requests, and leaves responses encoded.
#[derive(Debug, Clone, Copy)]
pub(crate) struct AnyCodec;

impl Codec for AnyCodec {
    type Encode = Arc<dyn Encode>;
    type Decode = Bytes;
    type Encoder = Self;
    type Decoder = Self;

    fn encoder(&mut self) -> Self {
        *self
    }

    fn decoder(&mut self) -> Self {
        *self
    }
}

impl Encoder for AnyCodec {
    type Item = Arc<dyn Encode>;
    type Error = Status;

    fn encode(&mut self, item: Self::Item, buffer: &mut EncodeBuf<'_>) -> Result<(), Status> {
        item.encode(buffer)
    }

    fn buffer_settings(&self) -> BufferSettings {
        small_buffers()
    }
}

impl Decoder for AnyCodec {
    type Item = Bytes;
    type Error = Status;

    fn decode(&mut self, buffer: &mut DecodeBuf<'_>) -> Result<Option<Bytes>, Status> {
        Ok(Some(buffer.copy_to_bytes(buffer.remaining())))
    }

    fn buffer_settings(&self) -> BufferSettings {
        small_buffers()
    }
}

/// tonic allocates two buffers for each call, by default of 8 KiB. These fit a small message, and grow as needed.
fn small_buffers() -> BufferSettings {
    BufferSettings::new(256, 32 << 10)
}
