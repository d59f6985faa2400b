//! The error replies for failures of the node and the cluster. [`encode`] has those for refusals.

use millstream_node_access::Denied;
use millstream_node_archive::ArchiveError;
use millstream_node_metrics as metrics;
use millstream_node_service::{Error, Service, Unavailable};
use millstream_streams::Refusal;
use millstream_streams::redis::arguments::ErrorReply;
use millstream_streams::redis::{Resp, encode};

/// The error for a command that has waited for a leader in vain.
const LEADER_NOT_FOUND: &str = "CLUSTERDOWN no leader was found in time; nothing was done";
/// The same for a client that may have connected again during the outage: see `server::outage`.
pub(crate) const LEADER_STILL_NOT_FOUND: &str = "LOADING this node still waits for a leader; nothing was done";

/// The error for a refused request, in the words of Redis.
pub(crate) fn denied(denied: &Denied) -> String {
    match denied {
        Denied::NotAuthenticated => "NOAUTH Authentication required.".into(),
        Denied::WrongPassword => "WRONGPASS invalid username-password pair or user is disabled.".into(),
        // Clients take this for a temporary error.
        Denied::NoUsersYet => format!("LOADING {denied}"),
        Denied::Malformed | Denied::TooManyAttempts => format!("WRONGPASS {denied}"),
        Denied::Action { user, action } => {
            format!("NOPERM User {user} has no permissions to run the '{action}' command")
        }
        Denied::Stream { .. } => "NOPERM No permissions to access a key".into(),
        Denied::Channel { .. } => "NOPERM No permissions to access a channel".into(),
    }
}

/// The error for a request about the nodes of the cluster, if this node reaches no leader or is held.
pub(crate) fn no_primary(service: &Service) -> ErrorReply {
    let problem = service.node().hold_advice().unwrap_or("this node reaches no leader; ask another node");
    ErrorReply::new(format!("CLUSTERDOWN {problem}"))
}

/// The reply of [`failed`], for functions that return an [`ErrorReply`].
pub(crate) fn error_reply(failed: Resp) -> ErrorReply {
    match failed {
        Resp::Error(text) => ErrorReply::new(text),
        _ => ErrorReply::err("unknown"),
    }
}

/// Classifies a reply for the metrics, by its error code.
pub(crate) fn outcome_of(reply: &Resp) -> metrics::Outcome {
    let Resp::Error(text) = reply else { return metrics::Outcome::Ok };
    match text.split(' ').next() {
        Some("CLUSTERDOWN" | "LOADING" | "TRYAGAIN") => metrics::Outcome::Unavailable,
        Some("UNKNOWN") => metrics::Outcome::Unknown,
        _ => metrics::Outcome::Refused,
    }
}

/// Returns true for an error that the state of the node or the cluster has caused, and not the request.
pub(crate) fn is_unavailable(reply: &Resp) -> bool {
    matches!(outcome_of(reply), metrics::Outcome::Unavailable | metrics::Outcome::Unknown)
}

/// Returns true for the error of a cluster that is held.
pub(crate) fn is_read_only(reply: &Resp) -> bool {
    matches!(reply, Resp::Error(text) if text.starts_with("READONLY "))
}

/// The error for a command that failed. The code shows whether it may have been executed: only after UNKNOWN.
pub(crate) fn failed(error: &Error) -> Resp {
    Resp::Error(match error {
        Error::Refused(
            refusal @ (Refusal::WrongType { .. }
            | Refusal::OutOfMemory
            | Refusal::QuotaReached(_)
            | Refusal::Held
            | Refusal::ReplyNotKept
            | Refusal::GroupPaused { .. }
            | Refusal::Indexing { .. }
            | Refusal::KeyLastIdDiffers { .. }
            | Refusal::StreamFull { .. }),
        ) => {
            return encode::refused(refusal);
        }
        Error::Refused(refusal) => format!("ERR {}", encode::in_words_of_redis(refusal)),
        Error::Denied(denied) => self::denied(denied),
        Error::Unavailable(unavailable) => match unavailable {
            Unavailable::NoLeader | Unavailable::NotLeader(_) => LEADER_NOT_FOUND.into(),
            Unavailable::NotReady => "LOADING this node is starting or far behind; nothing was done".into(),
            Unavailable::CommitUnknown(problem) => {
                format!("UNKNOWN nobody knows whether this was done, or will be: {problem}")
            }
            Unavailable::Stopped => {
                "UNKNOWN nobody knows whether this was done, or will be: the node has stopped".into()
            }
            Unavailable::DiskFull { nodes } => {
                let nodes = nodes.iter().map(u64::to_string).collect::<Vec<_>>().join(",");
                format!(
                    "OOM nothing more can be stored, as the disk is nearly full on node {nodes}; nothing was done; what \
                     is kept free is set by --log-reserve-bytes, which must be less than the disk has"
                )
            }
            Unavailable::Overloaded { .. } => "TRYAGAIN too many calls are under way; nothing was done".into(),
        },
        Error::Storage(error) => format!("ERR the store cannot be read: {error}"),
        Error::Archive(error @ ArchiveError::Unavailable(_)) => format!("TRYAGAIN {error}; nothing was done"),
        Error::Archive(error) => format!("ERR {error}"),
        Error::Internal(problem) => format!("ERR {problem}; this is a fault of the program, please report it"),
    })
}
