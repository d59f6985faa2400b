//! The outcome that the model expects, and its comparison with the observed one.

use millstream_streams::Refusal;

/// Why the model stops a command.
#[derive(Debug)]
pub(crate) enum Stop {
    /// The command must be refused for one of these reasons.
    Refused(Vec<Refusal>),
    /// The observed outcome violates a rule.
    Broken(String),
}

impl From<Refusal> for Stop {
    fn from(refusal: Refusal) -> Stop {
        Stop::Refused(vec![refusal])
    }
}

impl From<String> for Stop {
    fn from(broken: String) -> Stop {
        Stop::Broken(broken)
    }
}

pub(crate) type Step<T> = Result<T, Stop>;

/// Whether the observed refusal is the expected one. The text for an invalid argument can differ.
pub(crate) fn is_same_refusal(expected: &Refusal, observed: &Refusal) -> bool {
    match (expected, observed) {
        (Refusal::InvalidArgument { .. }, Refusal::InvalidArgument { .. }) => true,
        (Refusal::LimitExceeded { limit: a, .. }, Refusal::LimitExceeded { limit: b, .. }) => a == b,
        (
            Refusal::OperationRefused { operation: a, refusal: expected },
            Refusal::OperationRefused { operation: b, refusal: observed },
        ) => a == b && is_same_refusal(expected, observed),
        _ => expected == observed,
    }
}

pub(crate) fn invalid() -> Refusal {
    Refusal::InvalidArgument { field: String::new(), problem: String::new() }
}

pub(crate) fn too_large(limit: u64) -> Refusal {
    Refusal::LimitExceeded { field: String::new(), limit }
}
