//! Why a page cannot be shown, or an action was not executed.

use http::StatusCode;
use millstream_node_service::{self as service, Denied, Unavailable};
use millstream_streams::Refusal;

pub(super) type Result<T> = std::result::Result<T, Failure>;

#[derive(Debug, Clone)]
pub(super) struct Failure {
    pub(super) status: StatusCode,
    pub(super) title: &'static str,
    pub(super) message: String,
    /// The refusal to report, if the user lacks a permission.
    pub(super) denied: Option<Denied>,
}

impl Failure {
    pub(super) fn new(status: StatusCode, title: &'static str, message: impl Into<String>) -> Self {
        Self { status, title, message: message.into(), denied: None }
    }

    pub(super) fn invalid(message: impl Into<String>) -> Self {
        Self::new(StatusCode::BAD_REQUEST, "Invalid input", message)
    }

    pub(super) fn not_found(message: impl Into<String>) -> Self {
        Self::new(StatusCode::NOT_FOUND, "Not found", message)
    }

    pub(super) fn internal(problem: &str) -> Self {
        let message = format!("{} This is a fault of the program; please report it.", sentence(problem));
        Self::new(StatusCode::INTERNAL_SERVER_ERROR, "Internal error", message)
    }

    /// The answer of the service has another type than its query or command.
    pub(super) fn mismatched() -> Self {
        Self::internal("the answer does not fit the request")
    }
}

/// Turns the text of an error into a sentence.
pub(super) fn sentence(problem: impl ToString) -> String {
    let mut text = problem.to_string();
    if let Some(first) = text.get_mut(..1) {
        first.make_ascii_uppercase();
    }
    text + "."
}

impl From<Denied> for Failure {
    fn from(denied: Denied) -> Self {
        let failure = Self::new(StatusCode::FORBIDDEN, "No permission", sentence(&denied));
        Self { denied: Some(denied), ..failure }
    }
}

impl From<Refusal> for Failure {
    fn from(refusal: Refusal) -> Self {
        match refusal {
            Refusal::StreamNotFound { .. } | Refusal::GroupNotFound { .. } => Self::not_found(sentence(refusal)),
            Refusal::InvalidArgument { ref field, .. } | Refusal::LimitExceeded { ref field, .. } => {
                let label = label_for(field).unwrap_or(field);
                Self::invalid(sentence(refusal.to_string().replacen(field, label, 1)))
            }
            refusal => Self::invalid(sentence(refusal)),
        }
    }
}

/// The label that a field of a refusal has in the forms.
fn label_for(field: &str) -> Option<&'static str> {
    Some(match field {
        "policy.lease_ms" => "the lease",
        "policy.backoff.min_ms" => "the first backoff",
        "policy.backoff.max_ms" => "the longest backoff",
        "policy.jitter_percent" => "the jitter",
        "policy.max_deliveries" => "the maximum of deliveries",
        "policy.dead_letter_stream" => "the dead-letter stream",
        "policy.max_wait_ms" => "the longest wait",
        "policy.deadline_field" => "the deadline field",
        "policy.circuit_breaker.failures" => "the number of failures in a row",
        "policy.circuit_breaker.pause_ms" => "the pause",
        "policy.max_in_flight" => "the maximum in flight",
        "policy.max_in_flight_per_consumer" => "the maximum for each consumer",
        "policy.max_in_flight_per_tenant" => "the maximum for each tenant",
        "policy.rate_limit.entries" => "the rate limit",
        "policy.rate_limit.period_ms" => "the period",
        "policy.rate_limit.field" => "the rate field",
        "policy.rate_limit.burst" => "the burst",
        "policy.ordering_key" => "the ordering key",
        "policy.priority_field" => "the priority field",
        "policy.fairness_field" => "the fairness field",
        "policy.lookahead" => "the lookahead",
        "retention.max_age_ms" => "the maximum age",
        _ => return None,
    })
}

impl From<service::Error> for Failure {
    fn from(error: service::Error) -> Self {
        let message = match error {
            service::Error::Refused(refusal) => return refusal.into(),
            service::Error::Denied(denied) => return denied.into(),
            service::Error::Internal(problem) => return Self::internal(problem),
            service::Error::Archive(error) => sentence(error.to_string()),
            service::Error::Storage(error) => format!("The store cannot be read: {error}."),
            service::Error::Unavailable(Unavailable::NoLeader | Unavailable::NotLeader(_)) => {
                "The cluster has no leader. Nothing was changed; try again in a moment.".to_owned()
            }
            service::Error::Unavailable(Unavailable::NotReady | Unavailable::Overloaded { .. }) => {
                "This node is busy, starting or stopping. Nothing was changed; try again in a moment.".to_owned()
            }
            service::Error::Unavailable(Unavailable::DiskFull { .. }) => {
                "The disks of the cluster are nearly full. Nothing was changed.".to_owned()
            }
            service::Error::Unavailable(Unavailable::CommitUnknown(_) | Unavailable::Stopped) => {
                "The leader did not answer, so the action may or may not take effect. Check before you repeat it."
                    .to_owned()
            }
        };
        Self::new(StatusCode::SERVICE_UNAVAILABLE, "Unavailable", message)
    }
}

/// Returns `None` if the user lacks the permission, for the parts of a page that it can do without.
pub(super) fn if_permitted<T>(result: service::Result<T>) -> Result<Option<T>> {
    match result {
        Err(service::Error::Denied(_)) => Ok(None),
        result => Ok(Some(result?)),
    }
}
