//! Errors as the Connect protocol has them, with the reason and its metadata as text.
//!
//! The status tells a client what has happened: 500 and 504 leave the outcome unknown, and every other error has changed nothing.

use std::collections::BTreeMap;

use base64::Engine;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use bytes::Bytes;
use http::header::{ALLOW, CONTENT_TYPE, RETRY_AFTER, WWW_AUTHENTICATE};
use http::{HeaderValue, Response, StatusCode};
use http_body_util::Full;
use millstream_proto::reasons;
use prost::Message;
use serde_json::{Value, json};
use tonic::body::Body;
use tonic::{Code, Status};
use tonic_types::StatusExt;

use crate::errors::ApiError;

/// The field in an error for a body that is too large or has not arrived.
pub(super) const BODY: &str = "the request body";

#[derive(Debug)]
pub(super) struct Failure {
    status: Status,
    /// Replaces the status that the protocol has for the code.
    http_status: Option<StatusCode>,
    /// The methods that the path has.
    allowed: Option<&'static str>,
}

impl From<Status> for Failure {
    fn from(status: Status) -> Self {
        Self { status, http_status: None, allowed: None }
    }
}

impl From<ApiError> for Failure {
    fn from(error: ApiError) -> Self {
        Status::from(error).into()
    }
}

impl Failure {
    /// A refusal for which HTTP has a status of its own.
    pub(super) fn of_http(http_status: StatusCode, code: Code, problem: impl Into<String>) -> Self {
        Self { http_status: Some(http_status), ..Status::new(code, problem).into() }
    }

    pub(super) fn wrong_method(allowed: &'static str) -> Self {
        let problem = format!("this path has only these methods: {allowed}");
        Self { allowed: Some(allowed), ..Self::of_http(StatusCode::METHOD_NOT_ALLOWED, Code::Unimplemented, problem) }
    }

    fn traits(&self) -> Option<&'static reasons::Traits> {
        reasons::by_name(&self.status.get_details_error_info()?.reason)
    }

    /// The same call can succeed later, or at another node.
    pub(super) fn is_temporary(&self) -> bool {
        let is_indexing =
            self.status.get_details_error_info().is_some_and(|info| info.metadata.contains_key("indexed"));
        is_indexing || self.traits().is_some_and(|traits| traits.retryable)
    }

    fn http_status(&self) -> StatusCode {
        let of_body =
            self.status.get_details_error_info().filter(|info| info.metadata.get("field").is_some_and(|it| it == BODY));
        match of_body {
            Some(info) if info.reason == "LIMIT_EXCEEDED" => StatusCode::PAYLOAD_TOO_LARGE,
            // Senders of webhooks repeat a delivery after this status.
            Some(_) => StatusCode::REQUEST_TIMEOUT,
            None => self.http_status.unwrap_or(name_and_status(self.code()).1),
        }
    }

    /// After a lost leader, gRPC has the code `Unavailable` for its own retries. Here, that would promise a refusal.
    fn code(&self) -> Code {
        match self.traits() {
            Some(traits) if !traits.no_side_effects => traits.code.into(),
            _ => self.status.code(),
        }
    }

    pub(super) fn json(&self) -> Value {
        let mut json = json!({ "code": name_and_status(self.code()).0, "message": self.status.message() });
        if let Some(info) = self.status.get_details_error_info() {
            json["reason"] = info.reason.into();
            json["metadata"] = json!(BTreeMap::from_iter(info.metadata));
        }
        json
    }

    pub(super) fn response(self) -> Response<Body> {
        let mut json = self.json();
        let details = tonic_types::pb::Status::decode(self.status.details()).unwrap_or_default().details;
        let detail = |any: &prost_types::Any| json!({ "type": any.type_url.rsplit('/').next(), "value": STANDARD_NO_PAD.encode(&any.value) });
        json["details"] = details.iter().map(detail).collect();
        let mut response = Response::new(Body::new(Full::new(Bytes::from(format!("{json}\n")))));
        *response.status_mut() = self.http_status();
        let headers = response.headers_mut();
        headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
        if self.traits().is_some_and(|traits| traits.retryable && traits.no_side_effects) {
            let delay = self.status.get_details_retry_info().and_then(|info| info.retry_delay).unwrap_or_default();
            headers.insert(RETRY_AFTER, (delay.as_secs_f64().ceil() as u64).max(1).into());
        }
        if self.code() == Code::Unauthenticated {
            headers.insert(WWW_AUTHENTICATE, HeaderValue::from_static(r#"Basic realm="Millstream", charset="UTF-8""#));
        }
        headers.extend(self.allowed.map(|methods| (ALLOW, HeaderValue::from_static(methods))));
        response
    }
}

fn name_and_status(code: Code) -> (&'static str, StatusCode) {
    match code {
        Code::InvalidArgument => ("invalid_argument", StatusCode::BAD_REQUEST),
        Code::FailedPrecondition => ("failed_precondition", StatusCode::BAD_REQUEST),
        Code::OutOfRange => ("out_of_range", StatusCode::BAD_REQUEST),
        Code::Unauthenticated => ("unauthenticated", StatusCode::UNAUTHORIZED),
        Code::PermissionDenied => ("permission_denied", StatusCode::FORBIDDEN),
        Code::NotFound => ("not_found", StatusCode::NOT_FOUND),
        Code::AlreadyExists => ("already_exists", StatusCode::CONFLICT),
        Code::Aborted => ("aborted", StatusCode::CONFLICT),
        Code::ResourceExhausted => ("resource_exhausted", StatusCode::TOO_MANY_REQUESTS),
        Code::Unimplemented => ("unimplemented", StatusCode::NOT_IMPLEMENTED),
        Code::Unavailable => ("unavailable", StatusCode::SERVICE_UNAVAILABLE),
        Code::DeadlineExceeded => ("deadline_exceeded", StatusCode::GATEWAY_TIMEOUT),
        Code::Internal => ("internal", StatusCode::INTERNAL_SERVER_ERROR),
        Code::DataLoss => ("data_loss", StatusCode::INTERNAL_SERVER_ERROR),
        Code::Ok | Code::Cancelled | Code::Unknown => ("unknown", StatusCode::INTERNAL_SERVER_ERROR),
    }
}

#[cfg(test)]
mod tests {
    use millstream_node_service::Unavailable;

    use super::*;

    fn status_and_delay(error: Unavailable) -> (u16, bool) {
        let response = Failure::from(ApiError::from(error)).response();
        (response.status().as_u16(), response.headers().contains_key(RETRY_AFTER))
    }

    #[test]
    fn the_status_tells_an_unknown_outcome_from_a_refusal() {
        assert_eq!(status_and_delay(Unavailable::NoLeader), (503, true));
        assert_eq!(status_and_delay(Unavailable::CommitUnknown(Unavailable::LEADER_LOST.into())), (500, false));
        for traits in reasons::TABLE {
            let is_unknown = matches!(name_and_status(traits.code.into()).1.as_u16(), 500 | 504);
            assert_eq!(is_unknown, !traits.no_side_effects, "{}", traits.name);
        }
    }
}
