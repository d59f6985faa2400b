//! One gRPC call on an HTTP/2 connection: one or several requests and responses. Messages are not compressed.

use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::{STANDARD, STANDARD_NO_PAD};
use bytes::{Buf, BufMut, Bytes, BytesMut};
use h2::client::ResponseFuture;
use h2::{Reason, RecvStream, SendStream};
use http::header::{AUTHORIZATION, CONTENT_TYPE, TE, USER_AGENT};
use http::{HeaderMap, HeaderName, HeaderValue, Method, StatusCode};
use tonic::{Code, Status};

use super::connection::Connection;
use super::keep_alive::InProgress;

/// Bytes before each message: whether it is compressed, and its length as a big-endian `u32`.
const PREFIX_BYTES: usize = 5;
/// Limits the memory for a response. Servers send much less.
const RESPONSE_BYTES_MAX: usize = 64 << 20;
/// A timeout has at most eight digits.
const TIMEOUT_SECONDS_MAX: u64 = 99_999_999;
const TIMEOUT: HeaderName = HeaderName::from_static("grpc-timeout");
const CLUSTER: HeaderName = HeaderName::from_static("millstream-cluster");
const ENDPOINTS: HeaderName = HeaderName::from_static("millstream-endpoints");
const STATUS: HeaderName = HeaderName::from_static("grpc-status");
const AGENT: HeaderValue = HeaderValue::from_static(concat!("millstream-client/", env!("CARGO_PKG_VERSION")));

/// Why a call failed.
#[derive(Debug)]
pub(crate) enum CallError {
    /// The request was not sent, or the node has certainly ignored it.
    NotSent(String),
    /// The connection failed, and the request may have been sent.
    Lost(String),
    /// The other end returned an error, or an invalid response.
    Status(Status),
}

impl From<Status> for CallError {
    fn from(status: Status) -> Self {
        Self::Status(status)
    }
}

/// The body of a request with this message.
pub(crate) fn body(message: &impl prost::Message) -> Vec<u8> {
    let length = message.encoded_len();
    let mut body = Vec::with_capacity(PREFIX_BYTES + length);
    body.put_u8(0);
    // A node refuses a much shorter message by its length.
    body.put_u32(u32::try_from(length).unwrap_or(u32::MAX));
    // A vector grows as needed, so this cannot fail.
    let _ = message.encode(&mut body);
    body
}

/// A request that was passed to the connection. Dropping it cancels the call.
pub(crate) struct Sent {
    response: ResponseFuture,
    call: InProgress,
}

/// Sends a request with a [`body`]. The node cancels the call after the whole seconds of `timeout`.
pub(crate) fn send(
    connection: &Connection,
    path: &'static str,
    authorization: Option<&HeaderValue>,
    cluster: Option<&HeaderValue>,
    timeout: Option<Duration>,
    body: Vec<u8>,
) -> Result<Sent, CallError> {
    if connection.keep_alive.must_identify_before(body.len()) {
        tokio::spawn(check_health(connection)?.unary());
    }
    let (mut sent, mut requests) = open(connection, path, authorization, cluster, None, timeout)?;
    sent.call.sent(body.len());
    requests.write(body, true);
    Ok(sent)
}

/// Sends a health check, which needs no user, and whose response names the node.
pub(super) fn check_health(connection: &Connection) -> Result<Sent, CallError> {
    let (sent, mut requests) = open(connection, "/grpc.health.v1.Health/Check", None, None, None, None)?;
    requests.write(body(&()), true);
    Ok(sent)
}

/// Starts a call without sending a request yet. A follower refuses a call of Consume if the leader is among the `endpoints`.
pub(crate) fn open(
    connection: &Connection,
    path: &'static str,
    authorization: Option<&HeaderValue>,
    cluster: Option<&HeaderValue>,
    endpoints: Option<&HeaderValue>,
    timeout: Option<Duration>,
) -> Result<(Sent, Requests), CallError> {
    let mut request = http::Request::new(());
    *request.method_mut() = Method::POST;
    *request.uri_mut() = connection.uri(path).map_err(|error| CallError::NotSent(error.to_string()))?;
    let headers = request.headers_mut();
    headers.insert(TE, const { HeaderValue::from_static("trailers") });
    headers.insert(CONTENT_TYPE, const { HeaderValue::from_static("application/grpc") });
    headers.insert(USER_AGENT, AGENT);
    if let Some(authorization) = authorization {
        headers.insert(AUTHORIZATION, authorization.clone());
    }
    if let Some(cluster) = cluster {
        headers.insert(CLUSTER, cluster.clone());
    }
    if let Some(endpoints) = endpoints {
        headers.insert(ENDPOINTS, endpoints.clone());
    }
    if let Some(timeout) = timeout
        && let Ok(timeout) = format!("{}S", timeout.as_secs().min(TIMEOUT_SECONDS_MAX)).try_into()
    {
        headers.insert(TIMEOUT, timeout);
    }
    let call = connection.keep_alive.begin();
    // Each clone may have one request that waits for the server's limit of streams.
    let opened = connection.send.clone().send_request(request, false);
    let (response, stream) = opened.map_err(|error| CallError::NotSent(call.explain(&error)))?;
    Ok((Sent { response, call }, Requests(stream)))
}

/// The client's side of a call.
pub(crate) struct Requests(SendStream<Bytes>);

impl Requests {
    /// Passes a message to the connection, which buffers it. The caller must limit the messages that have no answer.
    pub(crate) fn send(&mut self, message: &impl prost::Message) {
        self.write(body(message), false);
    }

    /// Tells the node that no more messages follow.
    pub(crate) fn close(&mut self) {
        self.write(Vec::new(), true);
    }

    fn write(&mut self, data: Vec<u8>, is_last: bool) {
        // If this fails, the response says why. It may be a refusal that needed only the headers.
        let _ = self.0.send_data(data.into(), is_last);
    }
}

impl Sent {
    /// Waits for the metadata of the response.
    pub(crate) async fn response(self) -> Result<(HeaderMap, Messages), CallError> {
        let Self { response, call } = self;
        // A node that sends its clients away completes all calls that it has begun. Only the others get this error.
        let failed = |error: h2::Error| match error.is_go_away()
            && error.is_remote()
            && error.reason() == Some(Reason::NO_ERROR)
        {
            true => CallError::NotSent(call.explain(&error)),
            false => CallError::Lost(call.explain(&error)),
        };
        let (head, body) = response.await.map_err(failed)?.into_parts();
        call.answered(&head.headers);
        // A call that fails at once has no trailers.
        status(&head.headers).transpose()?;
        if head.status == StatusCode::PAYLOAD_TOO_LARGE {
            return Err(
                Status::invalid_argument("HTTP status 413: the request exceeds the body limit of a proxy").into()
            );
        }
        if head.status != StatusCode::OK {
            return Err(Status::new(code_of(head.status), format!("HTTP status {}", head.status)).into());
        }
        Ok((head.headers, Messages { body, buffer: BytesMut::new(), call }))
    }

    /// Waits for the metadata and the message of a call that has one response.
    pub(crate) async fn unary(self) -> Result<(HeaderMap, Bytes), CallError> {
        let (metadata, mut messages) = self.response().await?;
        let message = messages.next().await?.ok_or_else(|| Status::internal("the response has no message"))?;
        match messages.next().await? {
            None => Ok((metadata, message)),
            Some(_) => Err(Status::internal("the response has several messages").into()),
        }
    }
}

/// The messages of a response. Dropping it cancels the call.
#[derive(Debug)]
pub(crate) struct Messages {
    body: RecvStream,
    /// What has arrived of the next messages.
    buffer: BytesMut,
    call: InProgress,
}

impl Messages {
    /// How much of the next message has arrived.
    pub(crate) fn partial_bytes(&self) -> usize {
        self.buffer.len()
    }

    /// The next message, still encoded; `None`: the call has succeeded. Cancelling this loses nothing.
    pub(crate) async fn next(&mut self) -> Result<Option<Bytes>, CallError> {
        let lost = |error| CallError::Lost(self.call.explain(&error));
        loop {
            if let Some(message) = split_message(&mut self.buffer)? {
                return Ok(Some(message));
            }
            let Some(data) = self.body.data().await.transpose().map_err(lost)? else { break };
            self.call.received();
            self.buffer.extend_from_slice(&data);
            self.body.flow_control().release_capacity(data.len()).map_err(lost)?;
        }
        let trailers = self.body.trailers().await.map_err(lost)?;
        match trailers.as_ref().and_then(status).transpose()? {
            Some(()) if self.buffer.is_empty() => Ok(None),
            Some(()) => Err(Status::internal("the response ends within a message").into()),
            None => Err(Status::unknown("the response ends without a status").into()),
        }
    }
}

/// Removes the first message from the buffer, if it is complete.
fn split_message(buffer: &mut BytesMut) -> Result<Option<Bytes>, Status> {
    let Some(&[is_compressed, ref length @ ..]) = buffer.first_chunk::<PREFIX_BYTES>() else { return Ok(None) };
    let length = u32::from_be_bytes(*length) as usize;
    if is_compressed != 0 {
        return Err(Status::internal("the response is compressed"));
    }
    if RESPONSE_BYTES_MAX < length {
        return Err(Status::out_of_range(format!("the response has {length} bytes, more than {RESPONSE_BYTES_MAX}")));
    }
    if buffer.len() < PREFIX_BYTES + length {
        buffer.reserve(PREFIX_BYTES + length - buffer.len());
        return Ok(None);
    }
    buffer.advance(PREFIX_BYTES);
    Ok(Some(buffer.split_to(length).freeze()))
}

/// The status in headers or trailers, if they have one.
fn status(headers: &HeaderMap) -> Option<Result<(), Status>> {
    if headers.get(STATUS)? == "0" {
        return Some(Ok(()));
    }
    let is_base64 = |text| [STANDARD_NO_PAD, STANDARD].iter().any(|engine| engine.decode(text).is_ok());
    if !headers.get("grpc-status-details-bin").is_none_or(is_base64) {
        // tonic would panic.
        return Some(Err(Status::unknown("the details of an error are not Base64")));
    }
    Status::from_header_map(headers).map(Err)
}

/// The code that gRPC specifies for a response without one, such as that of a proxy.
fn code_of(status: StatusCode) -> Code {
    match status.as_u16() {
        400 => Code::Internal,
        401 => Code::Unauthenticated,
        403 => Code::PermissionDenied,
        404 => Code::Unimplemented,
        429 | 502..=504 => Code::Unavailable,
        _ => Code::Unknown,
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "in a test a panic is a failure")]
mod tests;
