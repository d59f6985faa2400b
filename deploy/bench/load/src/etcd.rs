//! etcd: Put of a new key.

use tonic::Request;
use tonic::client::Grpc;
use tonic::codegen::http::uri::PathAndQuery;
use tonic::transport::{Channel, Endpoint};
use tonic_prost::ProstCodec;

use crate::{Peer, Result, VALUE};

/// `etcdserverpb.PutRequest`, without the fields that are not used.
#[derive(Clone, PartialEq, prost::Message)]
struct PutRequest {
    #[prost(bytes = "vec", tag = "1")]
    key: Vec<u8>,
    #[prost(bytes = "vec", tag = "2")]
    value: Vec<u8>,
}

/// `etcdserverpb.PutResponse`; nothing in it is used.
#[derive(Clone, PartialEq, prost::Message)]
struct PutResponse {}

pub(crate) struct Put {
    grpc: Grpc<Channel>,
    client: usize,
    sent: u64,
}

impl Put {
    pub(crate) async fn connect(address: &str, client: usize) -> Result<Self> {
        let channel = Endpoint::from_shared(format!("http://{address}"))?.tcp_nodelay(true).connect().await?;
        Ok(Self { grpc: Grpc::new(channel), client, sent: 0 })
    }
}

impl Peer for Put {
    async fn call(&mut self) -> Result<()> {
        self.sent += 1;
        let put = PutRequest { key: format!("{}/{}", self.client, self.sent).into(), value: VALUE.to_vec() };
        self.grpc.ready().await?;
        let path = PathAndQuery::from_static("/etcdserverpb.KV/Put");
        let codec = ProstCodec::<PutRequest, PutResponse>::default();
        self.grpc.unary(Request::new(put), path, codec).await?;
        Ok(())
    }
}
