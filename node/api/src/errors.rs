//! Errors of calls: each is a `google.rpc.Status` with an `ErrorInfo`, as `errors.proto` describes.
//!
//! `millstream_proto::reasons` has the table of reasons. This module maps causes to reasons and adds their metadata.

use std::collections::BTreeMap;
use std::time::Duration;

use millstream_node_access::{Denied, NoRoom};
use millstream_node_archive::ArchiveError;
use millstream_node_service::{BackupError, Error, HoldKind, LeaderHint, MembershipError, Unavailable};
use millstream_proto::reasons;
use millstream_proto::v1::{ErrorReason, OperationError};
use millstream_streams::limits::{PRODUCER_BYTES_MAX, REQUEST_KEYS_BYTES_MAX};
use millstream_streams::{BlockError, DeliveryLost, LastIdBound, NameError, Refusal};
use prost::Message;
use tonic::metadata::AsciiMetadataValue;
use tonic::{Code, Status};

/// Longer messages are cut: many clients accept at most 16 KiB of headers. The metadata have the names in full.
const MESSAGE_CHARS_MAX: usize = 400;
/// Has the reason as text, for clients without the messages of `google.rpc`.
const REASON_TRAILER: &str = "millstream-reason";
/// When a client should repeat a call that an overloaded node refused.
const OVERLOAD_DELAY: Duration = Duration::from_millis(100);
/// Each attempt needs a new connection, perhaps with a TLS handshake.
const NO_ROOM_DELAY: Duration = Duration::from_secs(1);
/// When a client should repeat a call that was refused for full disks. Free space is measured once a second.
const DISK_FULL_DELAY: Duration = Duration::from_secs(1);
/// When a client should repeat a call that a full stream refused. Each attempt costs a log entry.
const STREAM_FULL_DELAY: Duration = Duration::from_millis(200);

pub(crate) type Result<T> = std::result::Result<T, ApiError>;

/// The error of a call.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ApiError {
    /// Its number in `errors.proto`.
    reason: i32,
    message: String,
    /// Sorted, so that equal failures are equal bytes.
    metadata: BTreeMap<&'static str, String>,
    retry_delay: Option<Duration>,
    /// Replaces the status code of the reason.
    code: Option<Code>,
}

impl ApiError {
    fn new(reason: impl Into<i32>, message: impl Into<String>) -> Self {
        Self {
            reason: reason.into(),
            message: message.into(),
            metadata: BTreeMap::new(),
            retry_delay: None,
            code: None,
        }
    }

    fn with(mut self, key: &'static str, value: impl ToString) -> Self {
        self.metadata.insert(key, value.to_string());
        self
    }

    /// A field of the request is malformed.
    pub(crate) fn invalid(field: impl Into<String>, problem: impl Into<String>) -> Self {
        let field = field.into();
        let problem = problem.into();
        let message = format!("{field}: {problem}");
        Self::new(ErrorReason::InvalidArgument, message).with("field", field).with("problem", shortened(&problem))
    }

    /// A part of the request is larger than `limit`, in the part's own unit.
    pub(crate) fn too_large(field: impl Into<String>, limit: u64, unit: &str) -> Self {
        let field = field.into();
        let message = format!("{field} exceeds the limit of {limit} {unit}");
        Self::new(ErrorReason::LimitExceeded, message).with("field", field).with("limit", limit)
    }

    pub(crate) fn session_not_found(session: u64) -> Self {
        Self::new(ErrorReason::SessionNotFound, Refusal::SessionNotFound { session }.to_string())
            .with("session", session)
    }

    /// The node cannot continue.
    pub(crate) fn stopped(problem: impl Into<String>) -> Self {
        Self::new(ErrorReason::NodeStopped, problem)
    }

    /// The command was proposed, or may have been, and its outcome is unknown.
    fn commit_unknown(problem: impl Into<String>) -> Self {
        Self::new(ErrorReason::CommitUnknown, problem)
    }

    /// Nothing was proposed, as there is no leader.
    fn no_leader(problem: impl Into<String>) -> Self {
        Self::new(ErrorReason::NoLeader, problem)
    }

    /// The client must send the call to the leader itself, because this node does not forward it.
    pub(crate) fn not_leader(LeaderHint { node_id, client_address }: LeaderHint) -> Self {
        let message = format!("node {node_id} leads, at {client_address:?}");
        Self::new(ErrorReason::NotLeader, message).with("leader_id", node_id).with("leader_address", client_address)
    }

    /// The node accepts no writes. Another site may, or this one later.
    pub(crate) fn held(kind: HoldKind, advice: &str) -> Self {
        Self::new(ErrorReason::NotReady, advice).with("hold", kind.name())
    }

    /// The client may use this cluster, and must say so first.
    pub(crate) fn repeat_with_cluster(value: String) -> Self {
        let message = format!("repeat the call with the metadata millstream-cluster: {value}");
        Self::new(ErrorReason::NotReady, message).with("cluster", value)
    }

    /// The request needs a finished upgrade, and its sender should repeat it.
    pub(crate) fn until_upgrade(what: &str) -> Self {
        Self::new(ErrorReason::NotReady, format!("{what} needs a finished upgrade; see `millstream cluster health`"))
    }

    /// The cluster is new, and has not looked into its archive yet.
    pub(crate) fn start_not_checked() -> Self {
        let message = "this new cluster serves no clients until it has looked for an earlier one in its archive; if that \
                       lasts, run `millstream cluster health`";
        Self::new(ErrorReason::NotReady, message)
    }

    /// The client has used a cluster with other data. Another of its endpoints may belong to that one.
    pub(crate) fn unrelated_cluster() -> Self {
        let message = "this node belongs to another cluster than the one that this client has used, and was not restored or \
                       promoted from it: correct the endpoints, or restart the program if the cluster was replaced on purpose";
        Self::new(ErrorReason::NotReady, message).with("other_cluster", "unrelated")
    }

    /// The client has used a cluster that was restored or promoted later than this one.
    pub(crate) fn earlier_cluster() -> Self {
        let message = "this client has used a cluster that was restored or promoted later than that of this node, which lacks \
                       the writes since then: correct the endpoints, or restart the program to go back on purpose";
        Self::new(ErrorReason::NotReady, message).with("other_cluster", "earlier")
    }

    /// The deadline that the client gave the call has passed.
    pub(crate) fn deadline_exceeded() -> Self {
        Self::new(ErrorReason::DeadlineExceeded, "the call's deadline has passed; it may still be carried out")
    }

    /// Too many calls are in progress.
    fn overloaded(limit: u64) -> Self {
        let mut error = Self::new(ErrorReason::Overloaded, "too many calls are under way").with("limit", limit);
        error.retry_delay = Some(OVERLOAD_DELAY);
        error
    }

    /// The user gets no further connection.
    pub(crate) fn no_room(why: NoRoom) -> Self {
        let error = Self { retry_delay: Some(NO_ROOM_DELAY), ..Self::new(ErrorReason::Overloaded, why.to_string()) };
        if let NoRoom::UserLimit { max, .. } = why { error.with("limit", max) } else { error }
    }

    /// A user with `max-connections` has `max` calls that may wait for entries.
    pub(crate) fn too_many_waiting_calls(user: &str, max: u64) -> Self {
        let message = format!(
            "the user {user} has {max} reads and workers in progress; end unused ones, or raise max-connections"
        );
        Self { message, ..Self::overloaded(max) }
    }

    /// The results of request keys have reached `bytes_max`, or the user's share of it. The next ones expire after `wait`.
    pub(crate) fn too_many_request_keys(bytes_max: u64, wait: Duration) -> Self {
        let message = Refusal::TooManyRequestKeys.to_string();
        Self { message, retry_delay: Some(wait.max(OVERLOAD_DELAY)), ..Self::overloaded(bytes_max) }
    }

    /// Too many voters have no free disk space.
    fn disk_full(nodes: &[u64]) -> Self {
        let nodes = nodes.iter().map(u64::to_string).collect::<Vec<_>>().join(",");
        let message = format!(
            "nothing more can be stored, as the disk is nearly full on node {nodes}: delete or trim entries, or add disk space; \
             --log-reserve-bytes sets the reserved space, which must be less than the size of the disk"
        );
        let mut error = Self::new(ErrorReason::DiskFull, message).with("nodes", nodes);
        error.retry_delay = Some(DISK_FULL_DELAY);
        error
    }

    /// The reply does not fit its command, which is a bug in this program: the state machine refuses a request id that was
    /// used for another command.
    pub(crate) fn mismatched() -> Self {
        Self::stopped("the reply does not fit the command")
    }

    /// The error of an operation in a batch: the metadata name the operation, and the path of the field includes it.
    pub(crate) fn of_operation(mut self, operation: usize, name: &str) -> Self {
        let path = format!("operations[{operation}].{name}");
        match self.metadata.get_mut("field") {
            Some(field) => {
                *field = format!("{path}.{field}");
                self.message = format!("{path}.{}", self.message);
            }
            None => self.message = format!("{path}: {}", self.message),
        }
        self.with("operation", operation)
    }

    /// Whether the same call can succeed later.
    pub(crate) fn is_retryable(&self) -> bool {
        reasons::by_number(self.reason).is_some_and(|traits| traits.retryable)
    }

    pub(crate) fn is_invalid_argument(&self) -> bool {
        self.reason == i32::from(ErrorReason::InvalidArgument)
    }

    /// The reason, and the field it is about.
    #[cfg(test)]
    pub(crate) fn details(&self) -> (ErrorReason, Option<&str>) {
        (ErrorReason::try_from(self.reason).unwrap_or_default(), self.metadata.get("field").map(String::as_str))
    }
}

impl From<Refusal> for ApiError {
    fn from(refusal: Refusal) -> Self {
        let message = refusal.to_string();
        match refusal {
            Refusal::InvalidArgument { field, problem } => Self::invalid(field, problem),
            Refusal::LimitExceeded { field, limit } => {
                Self::new(ErrorReason::LimitExceeded, message).with("field", field).with("limit", limit)
            }
            Refusal::LimitReached { limit, value } => {
                Self::new(ErrorReason::LimitExceeded, message).with("field", limit.name()).with("limit", value)
            }
            Refusal::StreamFull { stream, limit, value } => {
                let error =
                    Self { retry_delay: Some(STREAM_FULL_DELAY), ..Self::new(reasons::STREAM_FULL.number, message) };
                error.with("stream", stream).with("field", limit.name()).with("limit", value)
            }
            Refusal::QuotaReached(reached) => {
                let error =
                    Self { retry_delay: Some(STREAM_FULL_DELAY), ..Self::new(reasons::STREAM_FULL.number, message) };
                let stream = reached.stream.as_ref().map(ToString::to_string).unwrap_or_default();
                let error = error.with("stream", stream).with("quota", String::from_utf8_lossy(&reached.prefix));
                error.with("field", reached.limit.name()).with("limit", reached.value)
            }
            Refusal::IdZero => Self::new(ErrorReason::IdZero, message),
            Refusal::IdNotGreater { last_id } => Self::new(ErrorReason::IdNotGreater, message).with("last_id", last_id),
            Refusal::IdExhausted => Self::new(ErrorReason::IdExhausted, message),
            Refusal::StreamNotFound { stream } => {
                Self::new(ErrorReason::StreamNotFound, message).with("stream", stream)
            }
            Refusal::GroupNotFound { stream, group } => {
                Self::new(ErrorReason::GroupNotFound, message).with("stream", stream).with("group", group)
            }
            Refusal::GroupExists { stream, group } => {
                Self::new(ErrorReason::GroupExists, message).with("stream", stream).with("group", group)
            }
            Refusal::SessionNotFound { session } => Self::session_not_found(session),
            Refusal::SequenceReused { sequence: 0 } => {
                let message = "request.key: this key was used for another request; each request needs its own key";
                Self::new(ErrorReason::IdempotencyConflict, message).with("field", "request.key")
            }
            Refusal::TooManyRequestKeys => Self::too_many_request_keys(REQUEST_KEYS_BYTES_MAX, Duration::ZERO),
            Refusal::SequenceOutOfWindow { sequence, floor } => {
                Self::new(ErrorReason::SequenceOutOfWindow, message).with("sequence", sequence).with("floor", floor)
            }
            Refusal::SequenceReused { sequence } => {
                Self::new(ErrorReason::SequenceReused, message).with("sequence", sequence)
            }
            Refusal::LastIdTooSmall { bound, id } => {
                let bound = match bound {
                    LastIdBound::GivenMaxDeletedId => "given_max_deleted_id",
                    LastIdBound::MaxDeletedId => "max_deleted_id",
                    LastIdBound::LastEntry => "last_entry",
                };
                Self::new(ErrorReason::LastIdTooSmall, message).with("bound", bound).with("id", id)
            }
            Refusal::EntriesAddedTooSmall { length } => {
                Self::new(ErrorReason::EntriesAddedTooSmall, message).with("length", length)
            }
            Refusal::EntryNotFound { stream, id } => {
                Self::new(ErrorReason::EntryNotFound, message).with("stream", stream).with("id", id)
            }
            Refusal::IdempotencyConflict { id } => Self::new(ErrorReason::IdempotencyConflict, message).with("id", id),
            Refusal::StoredBefore { first_id } => {
                Self::new(ErrorReason::IdempotencyConflict, message).with("first_id", first_id)
            }
            Refusal::GuardFailed { guard, last_change_index } => {
                let error = Self::new(ErrorReason::GuardFailed, message).with("guard", guard);
                match last_change_index {
                    Some(index) => error.with("last_change_index", index),
                    None => error,
                }
            }
            Refusal::LastIdDiffers { guard, last_id } => {
                Self::new(ErrorReason::GuardFailed, message).with("guard", guard).with("last_id", last_id)
            }
            Refusal::LeaseLost { id } => Self::new(ErrorReason::GuardFailed, message).with("id", id),
            // The handler of batches adds the name of the operation. This is for logs.
            Refusal::OperationRefused { operation, refusal } => Self::from(*refusal).with("operation", operation),
            // No public call registers nodes.
            Refusal::NodeIncarnationMismatch { .. } => Self::invalid("node_id", message),
            Refusal::Offloaded(_) | Refusal::Held => Self::new(ErrorReason::NotReady, message),
            Refusal::GroupPaused { .. } => Self::invalid("group", message).with("paused", true),
            Refusal::KeyLastIdDiffers { last_id } => {
                Self::new(ErrorReason::GuardFailed, message).with("key_last_id", last_id)
            }
            Refusal::Indexing { indexed, length, .. } => {
                Self::invalid("stream", message).with("indexed", indexed).with("length", length)
            }
            Refusal::WrongType { .. } | Refusal::NoKeyField { .. } => Self::invalid("stream", message),
            // A worker must wait with its result, instead of failing its entry.
            Refusal::OutOfMemory => {
                let message = "the values have reached maxmemory; retry when some are deleted".to_owned();
                Self { retry_delay: Some(STREAM_FULL_DELAY), ..Self::new(reasons::STREAM_FULL.number, message) }
            }
            Refusal::Value(_) | Refusal::Outdated | Refusal::ReplyNotKept => Self::invalid("message", message),
            // The service checks the permission again.
            Refusal::UsersChanged { .. } => Self::new(ErrorReason::PermissionDenied, message),
        }
    }
}

/// Any refusal would tell the client that its call has had no effect.
impl From<DeliveryLost> for ApiError {
    fn from(lost: DeliveryLost) -> Self {
        Self::new(ErrorReason::CommitUnknown, lost.to_string()).with("stream", lost.stream).with("id", lost.id)
    }
}

impl From<Error> for ApiError {
    fn from(error: Error) -> Self {
        match error {
            Error::Refused(refusal) => refusal.into(),
            Error::Denied(denied) => denied.into(),
            Error::Unavailable(unavailable) => unavailable.into(),
            Error::Storage(error) => error.into(),
            Error::Archive(error @ ArchiveError::Unavailable(_)) => Self::new(ErrorReason::NotReady, error.to_string()),
            Error::Archive(error) => Self::invalid("archive", error.to_string()),
            Error::Internal(problem) => Self::stopped(problem),
        }
    }
}

impl From<Denied> for ApiError {
    fn from(denied: Denied) -> Self {
        let message = denied.to_string();
        match denied {
            Denied::Action { user, action } => {
                Self::new(ErrorReason::PermissionDenied, message).with("user", user).with("action", action)
            }
            Denied::Stream { user, stream } => {
                Self::new(ErrorReason::PermissionDenied, message).with("user", user).with("stream", stream)
            }
            Denied::Channel { user, .. } => Self::new(ErrorReason::PermissionDenied, message).with("user", user),
            Denied::NoUsersYet => Self::new(ErrorReason::NotReady, message),
            Denied::NotAuthenticated | Denied::WrongPassword | Denied::Malformed | Denied::TooManyAttempts => {
                Self::new(ErrorReason::Unauthenticated, message)
            }
        }
    }
}

impl From<Unavailable> for ApiError {
    fn from(unavailable: Unavailable) -> Self {
        match unavailable {
            // The same call can succeed at this node, and gRPC's own retries would take the code of NOT_LEADER for final.
            Unavailable::NotLeader(_) => Self::no_leader("the leader has changed during the call"),
            Unavailable::NoLeader => Self::no_leader("no leader is known"),
            // A client that is connected to the leader itself gets this code from its library.
            Unavailable::CommitUnknown(problem)
                if matches!(&*problem, Unavailable::LEADER_LOST | Unavailable::CUT_OFF) =>
            {
                Self {
                    code: Some(Code::Unavailable),
                    ..Self::commit_unknown(format!("{problem}; the call may or may not have been applied"))
                }
            }
            Unavailable::CommitUnknown(problem) => Self::commit_unknown(problem),
            Unavailable::NotReady => Self::new(ErrorReason::NotReady, "the node is starting, stopping or far behind"),
            Unavailable::Stopped => Self::stopped("the node has stopped"),
            Unavailable::Overloaded { limit } => Self::overloaded(limit),
            Unavailable::DiskFull { nodes } => Self::disk_full(&nodes),
        }
    }
}

impl From<MembershipError> for ApiError {
    fn from(error: MembershipError) -> Self {
        match error {
            MembershipError::Unavailable(Unavailable::NotLeader(leader)) => Self::not_leader(leader),
            MembershipError::Unavailable(unavailable) => unavailable.into(),
            MembershipError::NotFound { node_id } => {
                let message = format!("node {node_id} is not a member of the cluster");
                Self::new(ErrorReason::MemberNotFound, message).with("node_id", node_id)
            }
            MembershipError::Refused { node_id, problem } => {
                let message = format!("node {node_id}: {problem}");
                Self::new(ErrorReason::MembershipRefused, message)
                    .with("node_id", node_id)
                    .with("problem", shortened(&problem))
            }
            MembershipError::NotReady { node_id: Some(node_id), problem } => {
                let message = format!("node {node_id}: {problem}");
                Self::new(ErrorReason::MembershipNotReady, message)
                    .with("node_id", node_id)
                    .with("problem", shortened(&problem))
            }
            MembershipError::NotReady { node_id: None, problem } => {
                Self::new(ErrorReason::MembershipNotReady, problem.clone()).with("problem", shortened(&problem))
            }
        }
    }
}

impl From<BackupError> for ApiError {
    fn from(error: BackupError) -> Self {
        match error {
            BackupError::Unavailable(unavailable) => unavailable.into(),
            BackupError::Io(error) => {
                tracing::warn!(%error, "a backup cannot be made");
                Self::new(ErrorReason::NotReady, format!("this node cannot make a backup: {error}"))
            }
            BackupError::Offloaded(error) => {
                // The advice comes first, because a long message is cut.
                let message = format!(
                    "the offloaded entries cannot be read; --without-offloaded makes a backup that lacks them: {error}"
                );
                match error {
                    ArchiveError::Unavailable(_) | ArchiveError::Local(_) => Self::new(ErrorReason::NotReady, message),
                    ArchiveError::Damaged(_) | ArchiveError::Invalid(_) => Self::invalid("archive", message),
                }
            }
        }
    }
}

impl From<BlockError> for ApiError {
    fn from(error: BlockError) -> Self {
        tracing::error!(%error, "a stored block cannot be read");
        Self::stopped(error.to_string())
    }
}

impl ApiError {
    /// `field` has no name in it, or not a good one.
    pub(crate) fn name(field: impl Into<String>, error: NameError) -> Self {
        match error {
            NameError::Empty => Self::invalid(field, error.to_string()),
            NameError::TooLong { .. } => {
                Self::too_large(field, millstream_streams::limits::NAME_BYTES_MAX as u64, "bytes")
            }
        }
    }

    /// `field` does not hold a producer or a key.
    pub(crate) fn producer(field: impl Into<String>, error: NameError) -> Self {
        match error {
            NameError::Empty => Self::invalid(field, "must not be empty"),
            NameError::TooLong { .. } => Self::too_large(field, PRODUCER_BYTES_MAX as u64, "bytes"),
        }
    }
}

impl From<ApiError> for OperationError {
    fn from(error: ApiError) -> Self {
        let ApiError { reason, message, metadata, retry_delay: _, code: _ } = error;
        let metadata = metadata.into_iter().map(|(key, value)| (key.to_owned(), value)).collect();
        Self { reason, message: shortened(&message), metadata }
    }
}

impl From<ApiError> for Status {
    fn from(error: ApiError) -> Self {
        let ApiError { reason, message, metadata, retry_delay, code } = error;
        let message = shortened(&message);
        // Every reason but UNSPECIFIED has a row, and nothing above makes that one.
        let (name, usual_code) =
            reasons::by_number(reason).map_or(("", Code::Unknown as i32), |row| (row.name, row.code));
        let code = code.map_or(usual_code, i32::from);
        let metadata = metadata.into_iter().map(|(key, value)| (key.to_owned(), value)).collect();
        let info = ErrorInfo { reason: name.to_owned(), domain: reasons::DOMAIN.to_owned(), metadata };
        let retry_delay = retry_delay.and_then(|delay| prost_types::Duration::try_from(delay).ok());
        let retry = retry_delay.map(|delay| tonic_types::pb::RetryInfo { retry_delay: Some(delay) });

        let mut details = vec![any("google.rpc.ErrorInfo", &info)];
        if let Some(retry) = retry {
            details.push(any("google.rpc.RetryInfo", &retry));
        }
        let encoded = tonic_types::pb::Status { code, message: message.clone(), details }.encode_to_vec();
        let mut status = Status::with_details(Code::from(code), message, encoded.into());
        status.metadata_mut().insert(REASON_TRAILER, AsciiMetadataValue::from_static(name));
        status
    }
}

/// `google.rpc.ErrorInfo`, with its map in order: the generated one is a hash map, whose bytes differ from run to run.
#[derive(Clone, PartialEq, prost::Message)]
struct ErrorInfo {
    #[prost(string, tag = "1")]
    reason: String,
    #[prost(string, tag = "2")]
    domain: String,
    #[prost(btree_map = "string, string", tag = "3")]
    metadata: BTreeMap<String, String>,
}

fn any(name: &str, message: &impl Message) -> prost_types::Any {
    prost_types::Any { type_url: format!("type.googleapis.com/{name}"), value: message.encode_to_vec() }
}

fn shortened(text: &str) -> String {
    match text.char_indices().nth(MESSAGE_CHARS_MAX) {
        Some((end, _)) => format!("{}…", text.get(..end).unwrap_or_default()),
        None => text.to_owned(),
    }
}

/// Whether this is the status of [`Refusal::Held`].
pub(crate) fn is_refusal_by_hold(status: &Status) -> bool {
    status.code() == Code::Unavailable && status.message() == Refusal::Held.to_string()
}

/// The error for a message that tonic cannot read.
pub(crate) fn explain_unreadable_message(status: &Status, message_bytes_max: usize) -> ApiError {
    match status.code() {
        // The second code is that of a message that is too large after its decompression.
        Code::OutOfRange | Code::ResourceExhausted => ApiError::too_large("message", message_bytes_max as u64, "bytes"),
        _ => ApiError::invalid("message", status.message()),
    }
}

/// Adds a reason to the error with which tonic answers a request that it cannot decode. No handler sees such a request.
pub(crate) fn explain_unreadable(response: &mut http::Response<tonic::body::Body>, message_bytes_max: usize) {
    let headers = response.headers();
    let Some(code) = headers
        .get(const { http::HeaderName::from_static("grpc-status") })
        .map(|code| Code::from_bytes(code.as_bytes()))
    else {
        return;
    };
    if headers.contains_key("grpc-status-details-bin") {
        return;
    }
    // For an unknown method or compression, gRPC's own code is enough.
    let Some(status) = matches!(code, Code::OutOfRange | Code::ResourceExhausted | Code::Internal)
        .then(|| Status::from_header_map(headers))
        .flatten()
    else {
        return;
    };
    let error = explain_unreadable_message(&status, message_bytes_max);
    if let Err(problem) = Status::from(error).add_header(response.headers_mut()) {
        tracing::warn!(%problem, "a status cannot be sent");
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "in a test a panic is a failure")]
mod tests {
    use millstream_streams::{EntryId, GroupName, StreamName};
    use tonic_types::StatusExt;

    use super::*;

    type Case = (ApiError, &'static str, Code, &'static [(&'static str, &'static str)]);

    #[test]
    fn every_error_has_its_reason_code_and_metadata() {
        let stream = StreamName::new("orders").unwrap();
        let group = GroupName::new("").unwrap();
        let hint = LeaderHint { node_id: 2, client_address: "two:7420".into() };
        let cases: Vec<Case> = vec![
            (
                ApiError::invalid("ids", "at least one id is needed"),
                "INVALID_ARGUMENT",
                Code::InvalidArgument,
                &[("field", "ids"), ("problem", "at least one id is needed")],
            ),
            (
                Refusal::LimitExceeded { field: "ids".into(), limit: 10_000 }.into(),
                "LIMIT_EXCEEDED",
                Code::InvalidArgument,
                &[("field", "ids"), ("limit", "10000")],
            ),
            (Refusal::IdZero.into(), "ID_ZERO", Code::InvalidArgument, &[]),
            (
                Refusal::IdNotGreater { last_id: EntryId::new(5, 1) }.into(),
                "ID_NOT_GREATER",
                Code::FailedPrecondition,
                &[("last_id", "5-1")],
            ),
            (Refusal::IdExhausted.into(), "ID_EXHAUSTED", Code::FailedPrecondition, &[]),
            (
                Refusal::StreamNotFound { stream: stream.clone() }.into(),
                "STREAM_NOT_FOUND",
                Code::NotFound,
                &[("stream", "orders")],
            ),
            (
                Refusal::GroupNotFound { stream: stream.clone(), group: group.clone() }.into(),
                "GROUP_NOT_FOUND",
                Code::NotFound,
                &[("group", ""), ("stream", "orders")],
            ),
            (
                Refusal::GroupExists { stream, group }.into(),
                "GROUP_EXISTS",
                Code::AlreadyExists,
                &[("group", ""), ("stream", "orders")],
            ),
            (
                Refusal::SessionNotFound { session: 7 }.into(),
                "SESSION_NOT_FOUND",
                Code::FailedPrecondition,
                &[("session", "7")],
            ),
            (
                Refusal::SequenceOutOfWindow { sequence: 1, floor: 9 }.into(),
                "SEQUENCE_OUT_OF_WINDOW",
                Code::FailedPrecondition,
                &[("floor", "9"), ("sequence", "1")],
            ),
            (
                Refusal::SequenceReused { sequence: 3 }.into(),
                "SEQUENCE_REUSED",
                Code::FailedPrecondition,
                &[("sequence", "3")],
            ),
            (
                Refusal::LastIdTooSmall { bound: LastIdBound::LastEntry, id: EntryId::new(5, 1) }.into(),
                "LAST_ID_TOO_SMALL",
                Code::FailedPrecondition,
                &[("bound", "last_entry"), ("id", "5-1")],
            ),
            (
                Refusal::EntriesAddedTooSmall { length: 7 }.into(),
                "ENTRIES_ADDED_TOO_SMALL",
                Code::FailedPrecondition,
                &[("length", "7")],
            ),
            (
                Refusal::EntryNotFound { stream: StreamName::new("orders").unwrap(), id: EntryId::new(5, 1) }.into(),
                "ENTRY_NOT_FOUND",
                Code::NotFound,
                &[("id", "5-1"), ("stream", "orders")],
            ),
            (
                Refusal::IdempotencyConflict { id: EntryId::new(5, 1) }.into(),
                "IDEMPOTENCY_CONFLICT",
                Code::AlreadyExists,
                &[("id", "5-1")],
            ),
            (
                Refusal::GuardFailed { guard: 1, last_change_index: Some(9) }.into(),
                "GUARD_FAILED",
                Code::Aborted,
                &[("guard", "1"), ("last_change_index", "9")],
            ),
            (
                Refusal::GuardFailed { guard: 0, last_change_index: None }.into(),
                "GUARD_FAILED",
                Code::Aborted,
                &[("guard", "0")],
            ),
            (
                ApiError::from(Refusal::LimitExceeded { field: "ids".into(), limit: 10_000 }).of_operation(3, "ack"),
                "LIMIT_EXCEEDED",
                Code::InvalidArgument,
                &[("field", "operations[3].ack.ids"), ("limit", "10000"), ("operation", "3")],
            ),
            (
                ApiError::from(Refusal::IdZero).of_operation(0, "append"),
                "ID_ZERO",
                Code::InvalidArgument,
                &[("operation", "0")],
            ),
            (Unavailable::NotLeader(hint.clone()).into(), "NO_LEADER", Code::Unavailable, &[]),
            (Refusal::Held.into(), "NOT_READY", Code::Unavailable, &[]),
            (ApiError::held(HoldKind::Standby, "advice"), "NOT_READY", Code::Unavailable, &[("hold", "standby")]),
            (
                ApiError::not_leader(hint),
                "NOT_LEADER",
                Code::FailedPrecondition,
                &[("leader_address", "two:7420"), ("leader_id", "2")],
            ),
            (Unavailable::NoLeader.into(), "NO_LEADER", Code::Unavailable, &[]),
            (Unavailable::CommitUnknown("timed out".into()).into(), "COMMIT_UNKNOWN", Code::Unknown, &[]),
            (
                Unavailable::CommitUnknown(Unavailable::LEADER_LOST.into()).into(),
                "COMMIT_UNKNOWN",
                Code::Unavailable,
                &[],
            ),
            (Unavailable::NotReady.into(), "NOT_READY", Code::Unavailable, &[]),
            (Unavailable::Stopped.into(), "NODE_STOPPED", Code::Unknown, &[]),
            (
                Unavailable::DiskFull { nodes: vec![1, 3] }.into(),
                "DISK_FULL",
                Code::ResourceExhausted,
                &[("nodes", "1,3")],
            ),
            (Unavailable::Overloaded { limit: 4 }.into(), "OVERLOADED", Code::ResourceExhausted, &[("limit", "4")]),
            (Denied::NoUsersYet.into(), "NOT_READY", Code::Unavailable, &[]),
            (Denied::WrongPassword.into(), "UNAUTHENTICATED", Code::Unauthenticated, &[]),
            (
                Denied::Action { user: "ada".into(), action: "xadd" }.into(),
                "PERMISSION_DENIED",
                Code::PermissionDenied,
                &[("action", "xadd"), ("user", "ada")],
            ),
            (
                Denied::Stream { user: "ada".into(), stream: "orders".into() }.into(),
                "PERMISSION_DENIED",
                Code::PermissionDenied,
                &[("stream", "orders"), ("user", "ada")],
            ),
        ];
        for (failure, reason, code, details) in cases {
            let status = Status::from(failure);
            let info = status.get_details_error_info().expect("always there");
            assert_eq!((info.reason.as_str(), info.domain.as_str()), (reason, "millstream"));
            assert_eq!(status.code(), code, "{reason}");
            assert_eq!(status.metadata().get("millstream-reason").unwrap(), reason);
            let metadata: BTreeMap<_, _> = info.metadata.iter().map(|(k, v)| (k.as_str(), v.as_str())).collect();
            assert_eq!(metadata, details.iter().copied().collect(), "{reason}");
            let delay = status.get_details_retry_info().and_then(|info| info.retry_delay);
            let expected = match reason {
                "OVERLOADED" => Some(OVERLOAD_DELAY),
                "DISK_FULL" => Some(DISK_FULL_DELAY),
                _ => None,
            };
            assert_eq!(delay, expected, "{reason}");
        }
    }

    #[test]
    fn a_status_with_the_longest_names_fits_into_headers() {
        for character in ["x", "\u{1}", "{", "\u{10FFFF}"] {
            let name = character.repeat(1024 / character.len());
            let (stream, group) = (StreamName::new(&name).unwrap(), GroupName::new(&name).unwrap());
            let status = Status::from(ApiError::from(Refusal::GroupNotFound { stream, group }));
            let mut headers = http::HeaderMap::new();
            status.add_header(&mut headers).unwrap();
            let bytes: usize = headers.iter().map(|(key, value)| key.as_str().len() + value.len() + 32).sum();
            assert!(bytes < 14_000, "{character:?}: {bytes} bytes");
        }
    }
}
