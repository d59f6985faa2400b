//! The traits of each [`ErrorReason`], for server and client. A test compares them with the annotations in
//! `errors.proto`.

use crate::v1::ErrorReason;

/// The `domain` of every `google.rpc.ErrorInfo` that Millstream sends.
pub const DOMAIN: &str = "millstream";

/// How a caller can treat an error.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Traits {
    /// `Unspecified` for a reason that is newer than the Rust enum, which programs may match exhaustively.
    pub reason: ErrorReason,
    /// Its number in `errors.proto`.
    pub number: i32,
    /// Its name in `ErrorInfo.reason`.
    pub name: &'static str,
    /// The number of the gRPC status code.
    pub code: i32,
    /// The same call can succeed later or at another node.
    pub retryable: bool,
    /// The call has changed nothing. False: it may or may not have been applied.
    pub no_side_effects: bool,
}

const fn row(reason: ErrorReason, name: &'static str, code: i32, retryable: bool, no_side_effects: bool) -> Traits {
    Traits { reason, number: reason as i32, name, code, retryable, no_side_effects }
}

/// The stream has reached its capacity.
pub const STREAM_FULL: Traits = Traits { number: 30, ..row(ErrorReason::Unspecified, "STREAM_FULL", 8, true, true) };

/// All reasons, in the order of the enum.
pub const TABLE: [Traits; 30] = [
    row(ErrorReason::InvalidArgument, "INVALID_ARGUMENT", 3, false, true),
    row(ErrorReason::LimitExceeded, "LIMIT_EXCEEDED", 3, false, true),
    row(ErrorReason::IdZero, "ID_ZERO", 3, false, true),
    row(ErrorReason::IdNotGreater, "ID_NOT_GREATER", 9, false, true),
    row(ErrorReason::IdExhausted, "ID_EXHAUSTED", 9, false, true),
    row(ErrorReason::StreamNotFound, "STREAM_NOT_FOUND", 5, false, true),
    row(ErrorReason::GroupNotFound, "GROUP_NOT_FOUND", 5, false, true),
    row(ErrorReason::GroupExists, "GROUP_EXISTS", 6, false, true),
    row(ErrorReason::SessionNotFound, "SESSION_NOT_FOUND", 9, false, true),
    row(ErrorReason::SequenceOutOfWindow, "SEQUENCE_OUT_OF_WINDOW", 9, false, true),
    row(ErrorReason::SequenceReused, "SEQUENCE_REUSED", 9, false, true),
    row(ErrorReason::NotLeader, "NOT_LEADER", 9, true, true),
    row(ErrorReason::NoLeader, "NO_LEADER", 14, true, true),
    row(ErrorReason::CommitUnknown, "COMMIT_UNKNOWN", 2, true, false),
    row(ErrorReason::Overloaded, "OVERLOADED", 8, true, true),
    row(ErrorReason::NotReady, "NOT_READY", 14, true, true),
    row(ErrorReason::NodeStopped, "NODE_STOPPED", 2, true, false),
    row(ErrorReason::LastIdTooSmall, "LAST_ID_TOO_SMALL", 9, false, true),
    row(ErrorReason::EntriesAddedTooSmall, "ENTRIES_ADDED_TOO_SMALL", 9, false, true),
    row(ErrorReason::EntryNotFound, "ENTRY_NOT_FOUND", 5, false, true),
    row(ErrorReason::IdempotencyConflict, "IDEMPOTENCY_CONFLICT", 6, false, true),
    row(ErrorReason::GuardFailed, "GUARD_FAILED", 10, false, true),
    row(ErrorReason::DiskFull, "DISK_FULL", 8, true, true),
    row(ErrorReason::MemberNotFound, "MEMBER_NOT_FOUND", 5, false, true),
    row(ErrorReason::MembershipRefused, "MEMBERSHIP_REFUSED", 9, false, true),
    row(ErrorReason::MembershipNotReady, "MEMBERSHIP_NOT_READY", 14, true, true),
    row(ErrorReason::DeadlineExceeded, "DEADLINE_EXCEEDED", 4, true, false),
    row(ErrorReason::Unauthenticated, "UNAUTHENTICATED", 16, false, true),
    row(ErrorReason::PermissionDenied, "PERMISSION_DENIED", 7, false, true),
    STREAM_FULL,
];

/// `None` for UNSPECIFIED, which is not used.
pub fn traits(reason: ErrorReason) -> Option<&'static Traits> {
    by_number(reason.into())
}

/// Finds a reason by its number in `errors.proto`. `None` if this version does not know it.
pub fn by_number(number: i32) -> Option<&'static Traits> {
    TABLE.iter().find(|row| row.number == number)
}

/// Finds a reason by `ErrorInfo.reason`. `None` if this version does not know it.
pub fn by_name(name: &str) -> Option<&'static Traits> {
    TABLE.iter().find(|row| row.name == name)
}
