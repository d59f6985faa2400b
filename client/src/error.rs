//! Errors, classified by what the caller can do.

use std::collections::BTreeMap;
use std::fmt;

use millstream_proto::reasons;
use millstream_proto::v1::ErrorReason;

use crate::entry_id::EntryId;

/// Why a call failed. The library has already retried what is safe to retry. [`Error::is_retryable`] and
/// [`Error::has_no_side_effects`] help to decide whether to repeat the call.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum Error {
    /// The store refused the call, and would refuse it again unless the data change.
    Refused {
        /// The reason. UNSPECIFIED if the refusal is not from Millstream, for instance from a proxy, or from a newer
        /// server.
        reason: ErrorReason,
        /// A description for people.
        message: String,
        /// Details with the names documented for each [`ErrorReason`].
        metadata: BTreeMap<String, String>,
    },
    /// No node could execute the call within its deadline. It changed nothing.
    Unavailable {
        /// The last reason returned by a node; `None` if the last attempt reached no node. A failed connection does not replace
        /// NO_LEADER.
        reason: Option<ErrorReason>,
        /// A description of the last failure.
        message: String,
    },
    /// The call may or may not be applied, possibly a moment later. It is not retried.
    OutcomeUnknown {
        /// A description of the last failure.
        message: String,
    },
    /// The deadline passed before a response arrived. The call changed nothing.
    Deadline,
    /// An endpoint in the options is invalid.
    InvalidEndpoint {
        /// The endpoint as given.
        endpoint: String,
        /// Why it is invalid.
        problem: &'static str,
    },
    /// The stream has reached its [`Capacity`](crate::Capacity) (STREAM_FULL). The call changed nothing, and can succeed later.
    #[non_exhaustive]
    StreamFull {
        /// The name of the stream.
        stream: String,
        /// A description for people.
        message: String,
        /// `field` names the limit that was reached, and `limit` is its value.
        metadata: BTreeMap<String, String>,
    },
    /// A [tail](crate::Tail) has missed entries, because they were trimmed.
    #[non_exhaustive]
    Trimmed {
        /// No later entry is missing, so another tail can continue after this id.
        trimmed_id: EntryId,
    },
}

impl Error {
    pub(crate) fn stream_full(message: String, metadata: BTreeMap<String, String>) -> Self {
        Error::StreamFull { stream: metadata.get("stream").cloned().unwrap_or_default(), message, metadata }
    }

    /// Whether the same call may succeed later or on another node. It does not mean that repeating it is safe.
    pub fn is_retryable(&self) -> bool {
        match self {
            Error::Refused { reason, .. } => reasons::traits(*reason).is_some_and(|traits| traits.retryable),
            Error::Unavailable { .. } | Error::OutcomeUnknown { .. } | Error::Deadline | Error::StreamFull { .. } => {
                true
            }
            Error::InvalidEndpoint { .. } | Error::Trimmed { .. } => false,
        }
    }

    /// Whether the call has certainly changed nothing, and will not.
    pub fn has_no_side_effects(&self) -> bool {
        !matches!(self, Error::OutcomeUnknown { .. })
    }

    /// A detail of a refusal by its documented name, for instance `field`, `last_id`, or `operation` for a batch.
    pub fn metadata(&self, name: &str) -> Option<&str> {
        match self {
            Error::Refused { metadata, .. } | Error::StreamFull { metadata, .. } => {
                metadata.get(name).map(String::as_str)
            }
            _ => None,
        }
    }

    /// The reason returned by a node, if any. [`Error::StreamFull`] has none.
    pub fn reason(&self) -> Option<ErrorReason> {
        match self {
            Error::Refused { reason, .. } => Some(*reason),
            Error::Unavailable { reason, .. } => *reason,
            Error::OutcomeUnknown { .. }
            | Error::Deadline
            | Error::InvalidEndpoint { .. }
            | Error::StreamFull { .. }
            | Error::Trimmed { .. } => None,
        }
    }
}

impl std::error::Error for Error {}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Error::Refused { reason, message, .. } => write!(f, "refused: {message} ({})", name(*reason)),
            Error::Unavailable { message, .. } => write!(f, "unavailable: {message}"),
            Error::OutcomeUnknown { message } => write!(f, "outcome unknown: {message}"),
            Error::StreamFull { message, .. } => write!(f, "refused: {message} ({})", reasons::STREAM_FULL.name),
            Error::Trimmed { trimmed_id } => write!(f, "entries up to {trimmed_id} were trimmed before they were read"),
            Error::Deadline => f.write_str("deadline exceeded"),
            Error::InvalidEndpoint { endpoint, problem } => write!(f, "invalid endpoint {endpoint:?}: {problem}"),
        }
    }
}

fn name(reason: ErrorReason) -> &'static str {
    reasons::traits(reason).map_or("UNSPECIFIED", |traits| traits.name)
}

/// A node's message about a field of a request, with the name that the field has in this library: `lease` for `policy.lease_ms`.
pub(crate) fn with_option_name(message: &str, metadata: &BTreeMap<String, String>) -> String {
    let Some((field, problem)) = metadata.get("field").and_then(|field| Some((field, message.strip_prefix(field)?)))
    else {
        return message.to_owned();
    };
    let (name, unit) = match field.rsplit_once('_') {
        // A point in time is a number in this library too.
        Some((name, unit @ ("ms" | "s"))) if !name.ends_with("unix") => (name, Some(unit)),
        _ => (field.as_str(), None),
    };
    let name = name.strip_prefix("policy.").unwrap_or(name);
    match unit.filter(|_| problem.ends_with(|last: char| last.is_ascii_digit())) {
        Some(unit) => format!("{name}{problem} {unit}"),
        None => format!("{name}{problem}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_names_the_option_of_the_library_with_its_unit() {
        for (field, problem, expected) in [
            ("policy.lease_ms", " exceeds the limit of 30 days", "lease exceeds the limit of 30 days"),
            ("policy.backoff.min_ms", ": must be at least 1", "backoff.min: must be at least 1 ms"),
            ("idempotency_duration_s", ": must be at least 1", "idempotency_duration: must be at least 1 s"),
            ("policy.max_deliveries", ": must be at least 1", "max_deliveries: must be at least 1"),
            ("unix_ms", ": is before 1973", "unix_ms: is before 1973"),
        ] {
            let metadata = BTreeMap::from([("field".to_owned(), field.to_owned())]);
            assert_eq!(with_option_name(&format!("{field}{problem}"), &metadata), expected);
            assert_eq!(with_option_name("the stream is full", &metadata), "the stream is full");
        }
    }
}
