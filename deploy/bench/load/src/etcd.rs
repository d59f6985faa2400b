//! etcd: a Put of a new key over gRPC.
//!
//! The request is encoded by hand, because a gRPC library would take more CPU time from the servers than the other loads do.

use bytes::Bytes;
use h2::client::SendRequest;
use http::{Request, Uri};
use tokio::net::TcpStream;

use crate::{Peer, Result, VALUE};

pub(crate) struct Put {
    sender: SendRequest<Bytes>,
    uri: Uri,
    /// The beginning of this client's keys. It differs between runs, so that no key is overwritten.
    prefix: String,
    sent: u64,
}

impl Put {
    pub(crate) async fn connect(address: &str, client: usize) -> Result<Self> {
        let stream = TcpStream::connect(address).await?;
        stream.set_nodelay(true)?;
        let (sender, connection) = h2::client::handshake(stream).await?;
        // If the connection fails, the next call returns its error.
        tokio::task::spawn_local(connection);
        let uri = format!("http://{address}/etcdserverpb.KV/Put").parse()?;
        Ok(Self { sender, uri, prefix: format!("{}/{client}", std::process::id()), sent: 0 })
    }
}

impl Peer for Put {
    async fn call(&mut self) -> Result<()> {
        self.sent += 1;
        let request =
            Request::post(&self.uri).header("content-type", "application/grpc").header("te", "trailers").body(())?;
        std::future::poll_fn(|context| self.sender.poll_ready(context)).await?;
        let (response, mut upload) = self.sender.send_request(request, false)?;
        upload.send_data(message(&format!("{}/{:08}", self.prefix, self.sent)), true)?;

        let (head, mut body) = response.await?.into_parts();
        while let Some(data) = body.data().await {
            body.flow_control().release_capacity(data?.len())?;
        }
        // A response without a message has its status in the headers.
        let trailers = body.trailers().await?.unwrap_or(head.headers);
        match trailers.get("grpc-status") {
            Some(status) if status == "0" => Ok(()),
            _ => Err(format!("the Put has failed: {trailers:?}").into()),
        }
    }
}

/// An uncompressed gRPC message with an `etcdserverpb.PutRequest`. The key and the value have fewer than 128 bytes, so each
/// length takes one byte.
fn message(key: &str) -> Bytes {
    const KEY_TAG: u8 = 0x0a;
    const VALUE_TAG: u8 = 0x12;
    let put = [&[KEY_TAG, key.len() as u8], key.as_bytes(), &[VALUE_TAG, VALUE.len() as u8], &VALUE].concat();
    [&[0][..], &(put.len() as u32).to_be_bytes(), &put].concat().into()
}
