//! Calls the gRPC handler within this process, on behalf of an HTTP request.

use std::time::Duration;

use bytes::{BufMut, Bytes, BytesMut};
use futures::future::{BoxFuture, ready};
use futures::{FutureExt, TryFutureExt};
use http::header::{AUTHORIZATION, CONTENT_TYPE};
use http::{Extensions, HeaderMap, HeaderName, HeaderValue, Request, Response, Uri};
use http_body::Frame;
use http_body_util::{BodyExt, Full, StreamBody};
use millstream_node_transport::grpc::{Connection, Handler};
use prost::Message;
use tonic::body::Body;
use tonic::{Code, Status};

use super::failure::Failure;
use crate::credentials::Webhook;

pub(super) const IDEMPOTENCY_KEY: HeaderName = HeaderName::from_static("idempotency-key");
pub(super) const JSON: HeaderValue = HeaderValue::from_static("application/json");

/// The headers of a request that its calls get.
static PASSED: [HeaderName; 2] = [AUTHORIZATION, HeaderName::from_static("millstream-cluster")];
/// A message of gRPC begins with a flag for compression and with its length.
const PREFIX_BYTES: usize = 5;
/// The most that the eight digits of `grpc-timeout` can say in milliseconds.
const TIMEOUT_MAX: Duration = Duration::from_millis(99_999_999);

/// The response of a route.
pub(super) type Answer = BoxFuture<'static, Result<Response<Body>, Failure>>;

pub(super) struct Calls {
    grpc: Handler,
    headers: HeaderMap,
    extensions: Extensions,
}

/// The response of a call.
pub(super) struct Reply {
    pub(super) encoded: Bytes,
    headers: HeaderMap,
}

impl Calls {
    pub(super) fn new(grpc: Handler, of_request: &HeaderMap) -> Self {
        let headers = PASSED.iter().filter_map(|name| Some((name.clone(), of_request.get(name)?.clone()))).collect();
        Self { grpc, headers, extensions: Extensions::new() }
    }

    /// Lets the calls use the permission for webhooks.
    pub(super) fn for_webhook(mut self) -> Self {
        self.extensions.insert(Webhook);
        self
    }

    /// Makes one call. The handler polls `request` only after the login, so a stranger cannot make the node read and parse a body.
    pub(super) fn call<F>(
        &self,
        connection: &Connection,
        path: Uri,
        timeout: Option<Duration>,
        request: F,
    ) -> impl Future<Output = Result<Reply, Failure>> + Send + use<F>
    where
        F: Future<Output = Result<Bytes, Status>> + Send + 'static,
    {
        let frame = request.map_ok(|message| Frame::data(framed(&message)));
        let mut request = Request::new(Body::new(StreamBody::new(frame.into_stream())));
        (*request.uri_mut(), *request.headers_mut()) = (path, self.headers.clone());
        *request.extensions_mut() = self.extensions.clone();
        let timeout = timeout.map(|time| format!("{}m", time.min(TIMEOUT_MAX).as_millis()));
        if let Some(timeout) = timeout.and_then(|text| text.try_into().ok()) {
            request.headers_mut().insert("grpc-timeout", timeout);
        }
        let response = (self.grpc)(request, connection);
        async move {
            let Ok(response) = response.await;
            let (head, body) = response.into_parts();
            check_status(&head.headers)?;
            let body = body.collect().await?;
            body.trailers().map_or(Ok(()), check_status)?;
            let mut framed = body.to_bytes();
            Ok(Reply { encoded: framed.split_off(PREFIX_BYTES.min(framed.len())), headers: head.headers })
        }
    }

    /// The same with messages.
    pub(super) async fn ask<R: Message + Default>(
        &self,
        connection: &Connection,
        path: &'static str,
        request: impl Message,
    ) -> Result<R, Failure> {
        let reply = self.call(connection, Uri::from_static(path), None, ready(Ok(request.encode_to_vec().into())));
        R::decode(reply.await?.encoded).map_err(|error| Status::internal(error.to_string()).into())
    }
}

impl Reply {
    /// A response with this content, and with the node's own headers, such as the address of the leader.
    pub(super) fn response(&self, content_type: HeaderValue, content: Bytes) -> Response<Body> {
        let mut response = response(content_type, content);
        for (name, value) in self.headers.iter().filter(|(name, _)| name.as_str().starts_with("millstream-")) {
            response.headers_mut().append(name, value.clone());
        }
        response
    }
}

pub(super) fn response(content_type: HeaderValue, content: Bytes) -> Response<Body> {
    let mut response = Response::new(Body::new(Full::new(content)));
    response.headers_mut().insert(CONTENT_TYPE, content_type);
    response
}

fn framed(message: &[u8]) -> Bytes {
    let mut framed = BytesMut::with_capacity(PREFIX_BYTES + message.len());
    framed.put_u8(0);
    // The handler refuses such a length.
    framed.put_u32(message.len().try_into().unwrap_or(u32::MAX));
    framed.put_slice(message);
    framed.freeze()
}

fn check_status(headers: &HeaderMap) -> Result<(), Failure> {
    if headers.get(Status::GRPC_STATUS).is_none_or(|code| Code::from_bytes(code.as_bytes()) == Code::Ok) {
        return Ok(());
    }
    Err(Status::from_header_map(headers).unwrap_or_else(|| Status::internal("a malformed status")).into())
}
