//! Parts of replies that several commands share. The encoder of a command stands beside its parser.

use millstream_streams::{
    Command, Entry, EntryId, GroupName, LastIdBound, Outcome, Refusal, Removal, Reply as Done, StreamName,
};

use crate::access::Denied;
use crate::metrics;
use crate::replica::Unavailable;
use crate::resp::protocol::reply::{Reply, Written};
use crate::service::Error;

/// The entries that an outcome names, in its order; `None`: no longer in the stream.
pub(crate) type Payloads = std::vec::IntoIter<Option<Entry>>;

/// A fault of the program: the outcome is that of another command.
pub(crate) fn mismatched() -> Reply {
    Reply::Error("ERR the outcome is that of another command; this is a fault of the program, please report it".into())
}

pub(crate) fn too_large_for_transaction() -> Reply {
    Reply::Error("ERR the reply is too large for a transaction in Millstream; use COUNT".into())
}

/// OK, whatever the reply of the state machine.
pub(crate) fn ok(_: &Command, outcome: &Outcome, _: &mut Payloads) -> Reply {
    match outcome {
        Ok(_) => Reply::OK,
        Err(refusal) => refused(refusal),
    }
}

/// The number in a reply: entries removed or acknowledged, or 1 if something was created or deleted.
pub(crate) fn number(outcome: &Outcome) -> Reply {
    integer(match outcome {
        Ok(Done::Trimmed(trimmed)) => trimmed.trimmed,
        Ok(Done::EntriesDeleted(deleted)) => {
            deleted.results.iter().filter(|removal| **removal == Removal::Deleted).count() as u64
        }
        Ok(Done::Acked(acked)) => acked.acknowledged,
        Ok(Done::GroupDeleted(deleted)) => deleted.existed.into(),
        Ok(Done::ConsumerCreated(created)) => created.created.into(),
        Ok(Done::ConsumerDeleted(deleted)) => deleted.pending,
        Ok(Done::StreamDeleted(deleted)) => deleted.existed.into(),
        Ok(_) => return mismatched(),
        Err(refusal) => return refused(refusal),
    })
}

/// The same, and 0 if the stream or the group does not exist.
pub(crate) fn number_or_zero(_: &Command, outcome: &Outcome, _: &mut Payloads) -> Reply {
    match outcome {
        Err(Refusal::StreamNotFound { .. } | Refusal::GroupNotFound { .. }) => Reply::Integer(0),
        outcome => number(outcome),
    }
}

/// The entries that are still in the stream.
pub(crate) fn entries(ids: &[EntryId], payloads: &mut Payloads) -> Reply {
    Reply::Array(payloads.take(ids.len()).flatten().map(|found| entry(&found)).collect())
}

pub(crate) fn entry(found: &Entry) -> Reply {
    Reply::Array(vec![id(found.id), fields(found)])
}

/// Adds an entry to a long reply. The same as [`entry`], without building its parts first.
pub(crate) fn push_entry(written: &mut Written, found: &Entry) {
    written.push_entry((found.id.ms, found.id.seq), found.fields.len(), found.fields.iter());
}

pub(crate) fn fields(found: &Entry) -> Reply {
    Reply::Array(found.fields.iter_bytes().flat_map(|(name, value)| [Reply::Bulk(name), Reply::Bulk(value)]).collect())
}

pub(crate) fn map(fields: Vec<(&'static str, Reply)>) -> Reply {
    Reply::Map(fields.into_iter().map(|(name, value)| (text(name), value)).collect())
}

pub(crate) fn id(id: EntryId) -> Reply {
    let (mut ms, mut seq) = (itoa::Buffer::new(), itoa::Buffer::new());
    Reply::text([ms.format(id.ms), "-", seq.format(id.seq)].concat())
}

pub(crate) fn text(text: &str) -> Reply {
    Reply::text(text)
}

pub(crate) fn integer(number: u64) -> Reply {
    Reply::Integer(i64::try_from(number).unwrap_or(i64::MAX))
}

/// The error of most commands for a refusal, in the words of Redis.
pub(crate) fn refused(refusal: &Refusal) -> Reply {
    Reply::Error(match refusal {
        Refusal::StreamNotFound { .. } => "ERR no such key".into(),
        Refusal::GroupNotFound { stream, group } => return no_group(stream, group),
        Refusal::GroupExists { .. } => "BUSYGROUP Consumer Group name already exists".into(),
        Refusal::IdZero => "ERR The ID specified in XADD must be greater than 0-0".into(),
        Refusal::IdNotGreater { .. } => {
            "ERR The ID specified in XADD is equal or smaller than the target stream top item".into()
        }
        Refusal::IdExhausted => "ERR The stream has exhausted the last possible ID, unable to add more items".into(),
        Refusal::LastIdTooSmall { bound, .. } => format!(
            "ERR The ID specified in XSETID is smaller than {}",
            match bound {
                LastIdBound::GivenMaxDeletedId => "the provided max_deleted_entry_id",
                LastIdBound::MaxDeletedId => "current max_deleted_entry_id",
                LastIdBound::LastEntry => "the target stream top item",
            }
        ),
        Refusal::EntriesAddedTooSmall { .. } => {
            "ERR The entries_added specified in XSETID is smaller than the target stream length".into()
        }
        Refusal::EntryNotFound { .. } => "ERR No such message in stream".into(),
        Refusal::IdempotencyConflict { .. } => {
            "ERR IID already exists for this producer with a different stream ID".into()
        }
        other => format!("ERR {other}"),
    })
}

/// The stream does not exist, or has no such group.
pub(crate) fn no_group(stream: &StreamName, group: &GroupName) -> Reply {
    Reply::Error(format!("NOGROUP No such key '{stream}' or consumer group '{group}'"))
}

/// The stream exists, and has no such group.
pub(crate) fn no_group_for_key(stream: &StreamName, group: &GroupName) -> Reply {
    Reply::Error(format!("NOGROUP No such consumer group '{group}' for key name '{stream}'"))
}

/// The error for a refused request, in the words of Redis.
pub(crate) fn denied(denied: &Denied) -> String {
    match denied {
        Denied::NotAuthenticated => "NOAUTH Authentication required.".into(),
        Denied::WrongPassword => "WRONGPASS invalid username-password pair or user is disabled.".into(),
        // Clients take this for an error that passes.
        Denied::NoUsersYet => format!("LOADING {denied}"),
        Denied::Malformed | Denied::TooManyAttempts => format!("WRONGPASS {denied}"),
        Denied::Action { user, action } => {
            format!("NOPERM User {user} has no permissions to run the '{action}' command")
        }
        Denied::Stream { .. } => "NOPERM No permissions to access a key".into(),
    }
}

/// How a call ended, by the code of its reply.
pub(crate) fn end_of(reply: &Reply) -> metrics::Outcome {
    let Reply::Error(text) = reply else { return metrics::Outcome::Ok };
    match text.split(' ').next() {
        Some("CLUSTERDOWN" | "LOADING" | "TRYAGAIN") => metrics::Outcome::Unavailable,
        Some("UNKNOWN") => metrics::Outcome::Unknown,
        _ => metrics::Outcome::Refused,
    }
}

/// The error for a command that failed. The code shows whether it may have been executed: only after UNKNOWN.
pub(crate) fn failed(error: &Error) -> Reply {
    Reply::Error(match error {
        Error::Refused(refusal) => format!("ERR {refusal}"),
        Error::Denied(denied) => self::denied(denied),
        Error::Unavailable(unavailable) => match unavailable {
            Unavailable::NoLeader | Unavailable::NotLeader(_) => {
                "CLUSTERDOWN no leader was found in time; nothing was done".into()
            }
            Unavailable::NotReady => "LOADING this node is starting, stopping or far behind; nothing was done".into(),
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
        Error::Internal(problem) => format!("ERR {problem}; this is a fault of the program, please report it"),
    })
}
