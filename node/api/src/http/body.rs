//! Reads the body of a request, within limits of size and time.

use std::time::Duration;

use bytes::Bytes;
use http::header::CONTENT_ENCODING;
use http::{HeaderMap, StatusCode};
use http_body::Body as _;
use http_body_util::{BodyExt, LengthLimitError, Limited};
use millstream_node_service::Service;
use millstream_node_world::{leave_runtime, spawn};
use tonic::Code;
use tonic::body::Body;

use super::failure::{BODY, Failure};
use crate::errors::{ApiError, Result};

/// The largest request takes about half of this on a link of 1 Mbit/s.
const BODY_TIME_MAX: Duration = Duration::from_secs(60);
const DISCARD_TIME_MAX: Duration = Duration::from_secs(5);
/// A larger message is converted off the runtime.
const LARGE_BYTES: usize = 32 << 10;

/// The node would store a compressed body, or take it for wrong JSON.
pub(super) fn refuse_compression(headers: &HeaderMap) -> std::result::Result<(), Failure> {
    if headers.get(CONTENT_ENCODING).is_some_and(|encoding| encoding != "identity") {
        let problem = "this node accepts no Content-Encoding; send the body without compression";
        return Err(Failure::of_http(StatusCode::UNSUPPORTED_MEDIA_TYPE, Code::Unimplemented, problem));
    }
    Ok(())
}

/// The body of a request. What remains of it after a refusal is discarded, because many clients look at a response only when they have
/// sent everything, and would see a broken connection instead.
pub(super) struct Content(pub(super) Body);

impl Drop for Content {
    fn drop(&mut self) {
        if !self.0.is_end_stream() {
            let mut body = std::mem::take(&mut self.0);
            let discard = async move { while let Some(Ok(_)) = body.frame().await {} };
            spawn(async move { tokio::time::timeout(DISCARD_TIME_MAX, discard).await });
        }
    }
}

/// Refuses a body that announces more than `bytes_max` without waiting for it.
pub(super) async fn read(mut content: Content, bytes_max: usize) -> Result<Bytes> {
    let body = &mut content.0;
    let too_large = || ApiError::too_large(BODY, bytes_max as u64, "bytes");
    if (bytes_max as u64) < body.size_hint().lower() {
        return Err(too_large());
    }
    let bytes = match tokio::time::timeout(BODY_TIME_MAX, Limited::new(&mut *body, bytes_max).collect()).await {
        Ok(Ok(collected)) => collected.to_bytes(),
        Ok(Err(error)) if error.is::<LengthLimitError>() => return Err(too_large()),
        Ok(Err(_)) => return Err(ApiError::invalid(BODY, "is incomplete")),
        Err(_) => return Err(ApiError::invalid(BODY, format!("has not arrived within {BODY_TIME_MAX:?}"))),
    };
    *body = Body::empty();
    drop(content);
    if LARGE_BYTES < bytes.len() {
        leave_runtime().await;
    }
    Ok(bytes)
}

/// Converts a response with this many bytes. A large one would keep the runtime from sending its heartbeats.
pub(super) async fn convert<T: Send + 'static>(
    service: &Service,
    bytes: usize,
    conversion: impl FnOnce() -> std::result::Result<T, millstream_node_json::Invalid> + Send + 'static,
) -> std::result::Result<T, Failure> {
    let converted = if LARGE_BYTES < bytes {
        let task = Box::pin(async move {
            leave_runtime().await;
            conversion()
        });
        service.compute_pool.clone().run(task).await.map_err(|error| tonic::Status::internal(error.to_string()))?
    } else {
        conversion()
    };
    converted.map_err(|invalid| {
        tonic::Status::internal(format!("the response has no JSON form: {}", invalid.problem)).into()
    })
}
