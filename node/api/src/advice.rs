//! Adds to a failed call what only this node knows, and what helps its client to go elsewhere.

use http::{HeaderName, HeaderValue};
use millstream_node_service::Service;
use tonic::metadata::AsciiMetadataValue;
use tonic::{Code, Status};

use super::errors::{ApiError, is_refusal_by_hold};

/// On a response of a node that cannot serve: the client addresses of the members, separated by commas.
const MEMBERS: &str = "millstream-members";

/// Completes the error for a caller that is authenticated.
pub(super) fn complete(mut status: Status, service: &Service) -> Status {
    if status.code() != Code::Unavailable {
        return status;
    }
    if is_refusal_by_hold(&status)
        && let (Some(kind), Some(advice)) = (service.node().hold(), service.node().hold_advice())
    {
        return ApiError::held(kind, advice).into();
    }
    if let Some(members) = members(service).and_then(|members| AsciiMetadataValue::try_from(members).ok()) {
        status.metadata_mut().insert(MEMBERS, members);
    }
    status
}

/// The header for a streaming call, whose response begins before its outcome is known.
pub(super) fn members_header(service: &Service) -> Option<(HeaderName, HeaderValue)> {
    Some((HeaderName::from_static(MEMBERS), members(service)?.try_into().ok()?))
}

fn members(service: &Service) -> Option<String> {
    Some(service.node().alternative_nodes().join(",")).filter(|members| !members.is_empty())
}
