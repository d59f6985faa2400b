//! A gRPC channel to a peer.

use std::task::{Context, Poll};
use std::time::Duration;

use futures::TryFutureExt;
use futures::future::MapOk;
use http::{HeaderName, Request, Response};
use http_body_util::BodyExt;
use hyper_util::rt::TokioIo;
use millstream_node_world::World;
use millstream_proto::internal::v1::raft_service_client::RaftServiceClient;
use parking_lot::Mutex;
use tokio::time::Instant;
use tonic::body::Body;
use tonic::transport::{self, Endpoint, Uri};

use super::confirm::IdleStream;
use super::error::PeerError;
use super::options::NetworkOptions;

/// HTTP/2 frame size: 256 KiB. With the default of 16 KiB a large batch of entries would be split into a hundred frames.
pub(super) const FRAME_BYTES: u32 = 256 << 10;

/// The purpose of a channel. Each has its own connection, so that heartbeats do not wait for entries, nor entries for
/// snapshots.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Lane {
    Append,
    Control,
    Snapshot,
    /// Commands of clients that a follower passes on to the leader.
    Commands,
}

/// Removes the details of a status from responses. Nodes send none, and tonic panics if they are not Base64.
#[derive(Clone)]
pub(super) struct Channel(transport::Channel);

impl tower::Service<Request<Body>> for Channel {
    type Response = Response<Body>;
    type Error = transport::Error;
    type Future = MapOk<transport::channel::ResponseFuture, fn(Response<Body>) -> Response<Body>>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Self::Error>> {
        self.0.poll_ready(cx)
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        self.0.call(request).map_ok(without_details)
    }
}

fn without_details(mut response: Response<Body>) -> Response<Body> {
    const DETAILS: HeaderName = HeaderName::from_static("grpc-status-details-bin");
    response.headers_mut().remove(DETAILS);
    response.map(|body| {
        Body::new(body.map_frame(|mut frame| {
            if let Some(trailers) = frame.trailers_mut() {
                trailers.remove(DETAILS);
            }
            frame
        }))
    })
}

/// A channel, and the time of its last answer.
pub(super) struct Link {
    pub(super) address: String,
    client: RaftServiceClient<Channel>,
    heard: Mutex<Instant>,
    pub(super) confirmations: IdleStream,
}

impl Link {
    /// Connects at the first call. Must be called within a tokio runtime.
    pub(super) fn new(world: &World, address: &str, options: &NetworkOptions) -> Result<Self, PeerError> {
        let bad_address = |error| PeerError::Unreachable(format!("{address:?} is not an address: {error}"));
        let endpoint = Endpoint::from_shared(format!("http://{address}"))
            .map_err(bad_address)?
            .connect_timeout(options.connect_timeout)
            .http2_keep_alive_interval(options.keep_alive_interval)
            .keep_alive_timeout(options.keep_alive_timeout)
            .keep_alive_while_idle(true)
            .initial_stream_window_size(options.stream_window_bytes)
            .initial_connection_window_size(options.connection_window_bytes)
            .max_frame_size(FRAME_BYTES);
        let net = world.net.clone();
        let target = address.to_owned();
        let channel = endpoint.connect_with_connector_lazy(tower::service_fn(move |_: Uri| {
            let connect = net.connect(&target);
            async move { connect.await.map(TokioIo::new) }
        }));
        let client = RaftServiceClient::new(Channel(channel))
            .max_decoding_message_size(options.message_bytes_max)
            .max_encoding_message_size(options.message_bytes_max);
        Ok(Self {
            address: address.to_owned(),
            client,
            heard: Mutex::new(Instant::now()),
            confirmations: IdleStream::default(),
        })
    }

    pub(super) fn client(&self) -> RaftServiceClient<Channel> {
        self.client.clone()
    }

    /// To be called for each answer.
    pub(super) fn touch(&self) {
        *self.heard.lock() = Instant::now();
    }

    pub(super) fn has_answered_since(&self, time: Instant) -> bool {
        time < *self.heard.lock()
    }

    /// Time since the last answer, or since the creation of the channel if there was none.
    pub(super) fn silence(&self) -> Duration {
        self.heard.lock().elapsed()
    }
}
