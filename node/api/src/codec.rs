//! Messages as bytes. tonic's code for a call is therefore compiled once, and not for each RPC.

use bytes::{Buf, BufMut, Bytes};
use prost::Message;
use tonic::Status;
use tonic::codec::{BufferSettings, Codec, CompressionEncoding, DecodeBuf, Decoder, EncodeBuf, Encoder};
use tonic::server::Grpc;

use super::errors::{ApiError, Result};

/// Decodes a request. Its fields of bytes share the memory of `encoded`.
pub(super) fn decode<M: Message + Default>(encoded: Bytes) -> Result<M> {
    M::decode(encoded).map_err(|error| ApiError::invalid("message", error.to_string()))
}

/// Serves one call. It accepts requests with gzip, and does not compress responses.
pub(super) fn server() -> Grpc<BytesCodec> {
    Grpc::new(BytesCodec).accept_compressed(CompressionEncoding::Gzip)
}

/// Leaves requests encoded, and takes encoded responses.
#[derive(Clone, Copy)]
pub(super) struct BytesCodec;

impl Codec for BytesCodec {
    type Encode = Vec<u8>;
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

impl Encoder for BytesCodec {
    type Item = Vec<u8>;
    type Error = Status;

    fn encode(&mut self, item: Vec<u8>, buffer: &mut EncodeBuf<'_>) -> std::result::Result<(), Status> {
        buffer.put_slice(&item);
        Ok(())
    }

    fn buffer_settings(&self) -> BufferSettings {
        millstream_proto::small_buffers()
    }
}

impl Decoder for BytesCodec {
    type Item = Bytes;
    type Error = Status;

    fn decode(&mut self, buffer: &mut DecodeBuf<'_>) -> std::result::Result<Option<Bytes>, Status> {
        Ok(Some(buffer.copy_to_bytes(buffer.remaining())))
    }

    fn buffer_settings(&self) -> BufferSettings {
        millstream_proto::small_buffers()
    }
}
