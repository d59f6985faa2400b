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
    pub(super) denied: Option<Box<Denied>>,
    /// The refusal that a form may be able to explain in its own words.
    pub(super) refusal: Option<Box<Refusal>>,
    /// The name of the input that is wrong, and its row among those with that name.
    pub(super) input: Option<(&'static str, usize)>,
}

impl Failure {
    pub(super) fn new(status: StatusCode, title: &'static str, message: impl Into<String>) -> Self {
        Self { status, title, message: message.into(), denied: None, refusal: None, input: None }
    }

    pub(super) fn invalid(message: impl Into<String>) -> Self {
        Self::new(StatusCode::BAD_REQUEST, "Invalid input", message)
    }

    pub(super) fn not_found(message: impl Into<String>) -> Self {
        Self::new(StatusCode::NOT_FOUND, "Not found", message)
    }

    /// The action no longer fits the state, which has changed since the user saw it.
    pub(super) fn outdated(message: impl Into<String>) -> Self {
        Self::new(StatusCode::CONFLICT, "Changed meanwhile", message)
    }

    pub(super) fn unavailable(message: impl Into<String>) -> Self {
        Self::new(StatusCode::SERVICE_UNAVAILABLE, "Unavailable", message)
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

/// A sentence about `subject`. Some problems continue it, as "must not be empty" does, and the others stand alone.
pub(super) fn about(subject: &str, problem: &str) -> String {
    const VERBS: [&str; 10] =
        ["begins", "belongs", "can", "cannot", "contains", "ends", "is", "must", "needs", "never"];
    if problem.split_once(' ').is_some_and(|(word, _)| VERBS.contains(&word)) {
        sentence(format!("{subject} {problem}"))
    } else {
        sentence(problem)
    }
}

impl From<Denied> for Failure {
    fn from(denied: Denied) -> Self {
        let failure = Self::new(StatusCode::FORBIDDEN, "No permission", sentence(&denied));
        Self { denied: Some(Box::new(denied)), ..failure }
    }
}

impl From<Refusal> for Failure {
    fn from(refusal: Refusal) -> Self {
        let failure = match &refusal {
            Refusal::StreamNotFound { .. } | Refusal::GroupNotFound { .. } => Self::not_found(sentence(&refusal)),
            Refusal::InvalidArgument { field, problem } => {
                Self::invalid(about(&format!("the {}", field.replace(['.', '_'], " ")), problem))
            }
            Refusal::NoKeyField { .. } => Self::invalid("The stream has no key field. Set one on its page first."),
            _ => Self::invalid(sentence(&refusal)),
        };
        Self { refusal: Some(Box::new(refusal)), ..failure }
    }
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
        Self::unavailable(message)
    }
}

/// Returns `None` if the user lacks the permission, for the parts of a page that it can do without.
pub(super) fn if_permitted<T>(result: service::Result<T>) -> Result<Option<T>> {
    match result {
        Err(service::Error::Denied(_)) => Ok(None),
        result => Ok(Some(result?)),
    }
}
