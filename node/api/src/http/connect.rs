//! Unary calls in the Connect protocol: a POST whose body is the request.

use std::time::Duration;

use http::header::CONTENT_TYPE;
use http::{HeaderMap, HeaderValue, Request, StatusCode};
use millstream_node_json::{Format, Method};
use millstream_node_service::Service;
use millstream_node_transport::grpc::Connection;
use tonic::Code;

use super::body::{self, Content};
use super::calls::{Answer, Calls, IDEMPOTENCY_KEY, JSON};
use super::failure::Failure;
use crate::errors::ApiError;

const PROTOBUF: &str = "application/proto";

pub(super) fn call(
    service: &Service,
    calls: &Calls,
    connection: &Connection,
    method: Method,
    request: Request<Content>,
) -> Result<Answer, Failure> {
    if !method.is_unary {
        let problem = "a streaming call needs gRPC; over HTTP, use ReadGroup with `wait`, and Settle";
        return Err(Failure::of_http(StatusCode::NOT_IMPLEMENTED, Code::Unimplemented, problem));
    }
    let (head, content) = request.into_parts();
    let (format, timeout, key) = (format(&head.headers)?, timeout(&head.headers)?, request_key(&head.headers)?);
    body::refuse_compression(&head.headers)?;
    let (bytes_max, reader) = (crate::router::request_bytes_max(service), method.clone());
    let reply = calls.call(connection, head.uri, timeout, async move {
        let content = body::read(content, bytes_max).await?;
        let encoded = reader.request(format, content, key.as_deref());
        encoded.map_err(|invalid| ApiError::invalid(invalid.field(), &*invalid.problem).into())
    });
    let service = service.clone();
    Ok(Box::pin(async move {
        let reply = reply.await?;
        let encoded = reply.encoded.clone();
        let content = body::convert(&service, encoded.len(), move || method.response(format, encoded)).await?;
        Ok(reply.response(if format == Format::Protobuf { HeaderValue::from_static(PROTOBUF) } else { JSON }, content))
    }))
}

/// Generated clients name the version of the protocol, and people do not.
fn format(headers: &HeaderMap) -> Result<Format, Failure> {
    let content_type = headers.get(CONTENT_TYPE).and_then(|value| value.to_str().ok()).unwrap_or_default();
    let media_type = content_type.split(';').next().unwrap_or_default().trim();
    if media_type.eq_ignore_ascii_case("application/json") {
        return Ok(if headers.contains_key("connect-protocol-version") { Format::Standard } else { Format::Text });
    }
    if media_type.eq_ignore_ascii_case(PROTOBUF) {
        return Ok(Format::Protobuf);
    }
    let problem = "a call needs the header Content-Type: application/json, which curl sends with --json";
    Err(Failure::of_http(StatusCode::UNSUPPORTED_MEDIA_TYPE, Code::InvalidArgument, problem))
}

fn timeout(headers: &HeaderMap) -> Result<Option<Duration>, ApiError> {
    let Some(value) = headers.get("connect-timeout-ms") else { return Ok(None) };
    let ms = value.to_str().ok().and_then(|text| text.parse().ok());
    let ms = ms.ok_or_else(|| ApiError::invalid("Connect-Timeout-Ms", "must be a number of milliseconds"))?;
    Ok(Some(Duration::from_millis(ms)))
}

fn request_key(headers: &HeaderMap) -> Result<Option<String>, ApiError> {
    let Some(value) = headers.get(IDEMPOTENCY_KEY) else { return Ok(None) };
    let key = str::from_utf8(value.as_bytes()).ok().filter(|key| !key.is_empty());
    key.map(|key| Some(key.to_owned()))
        .ok_or_else(|| ApiError::invalid("Idempotency-Key", "must be a text that is not empty"))
}
