//! Parts of replies that several commands share. The encoder of a command stands beside its parser.

use std::borrow::Cow;

use bytes::Bytes;

use super::option_words::word_for;
use super::resp::{BULK_BYTES, Resp, Written};
use crate::commands::{Command, Outcome, Reply};
use crate::limits::REPLY_ENTRY_BYTES;
use crate::stream::references::Removal;
use crate::types::entry::Entry;
use crate::types::entry_id::EntryId;
use crate::types::names::{GroupName, StreamName};
use crate::types::refusal::{LastIdBound, Refusal};

/// The error for [`Refusal::OutOfMemory`].
pub const OUT_OF_MEMORY: &str = "OOM command not allowed when used memory > 'maxmemory'.";

/// The entries that an outcome names, in its order; `None`: no longer in the stream.
pub type Payloads = std::vec::IntoIter<Option<Entry>>;

/// A fault of the program: the outcome is that of another command.
pub fn mismatched() -> Resp {
    Resp::Error("ERR the outcome is that of another command; this is a fault of the program, please report it".into())
}

pub fn too_large_for_transaction() -> Resp {
    Resp::Error("ERR the reply is too large for a transaction in Millstream; use COUNT".into())
}

/// OK, whatever the reply of the state machine.
pub fn ok(_: &Command, outcome: &Outcome, _: &mut Payloads) -> Resp {
    match outcome {
        Ok(_) => Resp::OK,
        Err(refusal) => refused(refusal),
    }
}

/// The number in a reply: entries removed or acknowledged, or 1 if something was created or deleted.
pub fn number(outcome: &Outcome) -> Resp {
    integer(match outcome {
        Ok(Reply::Trimmed(trimmed)) => trimmed.trimmed,
        Ok(Reply::EntriesDeleted(deleted)) => {
            deleted.results.iter().filter(|removal| **removal == Removal::Deleted).count() as u64
        }
        Ok(Reply::ScheduledCancelled(cancelled)) => cancelled.cancelled,
        Ok(Reply::RecurringSet(set)) => set.changed.into(),
        Ok(Reply::ScheduleDeleted(deleted)) => deleted.existed.into(),
        Ok(Reply::Acked(acked)) => acked.acknowledged,
        Ok(Reply::GroupDeleted(deleted)) => deleted.existed.into(),
        Ok(Reply::ConsumerCreated(created)) => created.created.into(),
        Ok(Reply::ConsumerDeleted(deleted)) => deleted.pending,
        Ok(Reply::DefaultsSet(set)) => set.existed.into(),
        Ok(Reply::QuotaSet(set)) => set.existed.into(),
        Ok(Reply::StreamDeleted(deleted)) => deleted.existed.into(),
        Ok(_) => return mismatched(),
        Err(refusal) => return refused(refusal),
    })
}

/// The [`number`] in a reply. A missing stream or group is an error.
pub fn number_or_error(_: &Command, outcome: &Outcome, _: &mut Payloads) -> Resp {
    number(outcome)
}

/// The [`number`] in a reply, or 0 if the stream or the group does not exist.
pub fn number_or_zero(_: &Command, outcome: &Outcome, _: &mut Payloads) -> Resp {
    match outcome {
        Err(Refusal::StreamNotFound { .. } | Refusal::GroupNotFound { .. }) => Resp::Integer(0),
        outcome => number(outcome),
    }
}

/// The entries that are still in the stream.
pub fn entries(ids: &[EntryId], payloads: &mut Payloads) -> Resp {
    Resp::Array(payloads.take(ids.len()).flatten().map(|found| entry(&found)).collect())
}

pub fn entry(found: &Entry) -> Resp {
    Resp::Array(vec![id(found.id), fields(found)])
}

/// Adds an entry to a long reply. It has the same bytes as [`entry`], but its parts are not built first.
pub fn push_entry(written: &mut Written, found: &Entry) {
    written.push_entry((found.id.ms, found.id.seq), found.fields.len(), found.fields.iter());
}

pub fn fields(found: &Entry) -> Resp {
    Resp::Fields(found.fields.clone())
}

/// What entries count in the limit of a reply, in bytes.
pub fn entry_bytes(entries: &[Option<Entry>]) -> u64 {
    let fields = entries.iter().flatten().map(|it| it.fields.packed_len() + 2 * it.fields.len() * BULK_BYTES);
    entries.len() as u64 * REPLY_ENTRY_BYTES + fields.sum::<usize>() as u64
}

pub fn map(fields: Vec<(&'static str, Resp)>) -> Resp {
    Resp::Map(fields.into_iter().map(|(name, value)| (text(name), value)).collect())
}

pub fn id(id: EntryId) -> Resp {
    let mut ms = itoa::Buffer::new();
    let mut seq = itoa::Buffer::new();
    Resp::text([ms.format(id.ms), "-", seq.format(id.seq)].concat())
}

pub fn text(text: &str) -> Resp {
    Resp::text(text)
}

pub fn bulk(bytes: &[u8]) -> Resp {
    Resp::Bulk(Bytes::copy_from_slice(bytes))
}

/// A name in the text of an error.
pub fn lossy(name: &[u8]) -> Cow<'_, str> {
    String::from_utf8_lossy(name)
}

pub fn integer(number: u64) -> Resp {
    Resp::Integer(i64::try_from(number).unwrap_or(i64::MAX))
}

/// The error of most commands for a refusal, in the words of Redis.
pub fn refused(refusal: &Refusal) -> Resp {
    Resp::Error(match refusal {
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
        Refusal::WrongType { .. } => "WRONGTYPE Operation against a key holding the wrong kind of value".into(),
        Refusal::OutOfMemory => OUT_OF_MEMORY.into(),
        Refusal::Offloaded(_) => format!("TRYAGAIN {refusal}"),
        Refusal::QuotaReached(reached) => reached.redis_error(),
        Refusal::StreamFull { .. } => format!("FULL {refusal}"),
        Refusal::GroupPaused { .. } => format!("PAUSED {refusal}"),
        Refusal::KeyLastIdDiffers { .. } => format!("CONFLICT {refusal}"),
        Refusal::Indexing { .. } => format!("INDEXING {refusal}"),
        Refusal::Held => format!("READONLY {refusal}"),
        Refusal::ReplyNotKept => format!("UNKNOWN {refusal}"),
        other => format!("ERR {}", in_words_of_redis(other)),
    })
}

/// The text of a refusal, with an option's word in place of the name that it has in gRPC.
pub fn in_words_of_redis(refusal: &Refusal) -> String {
    let text = refusal.to_string();
    let (Refusal::InvalidArgument { field, .. } | Refusal::LimitExceeded { field, .. }) = refusal else { return text };
    match word_for(field) {
        Some(word) => text.replacen(field, word, 1),
        None => text,
    }
}

/// The stream does not exist, or has no such group.
pub fn no_group(stream: &StreamName, group: &GroupName) -> Resp {
    let stream = lossy(stream.as_bytes());
    let group = lossy(group.as_bytes());
    Resp::Error(format!("NOGROUP No such key '{stream}' or consumer group '{group}'"))
}

/// The stream exists, and has no such group.
pub fn no_group_for_key(stream: &StreamName, group: &GroupName) -> Resp {
    let stream = lossy(stream.as_bytes());
    let group = lossy(group.as_bytes());
    Resp::Error(format!("NOGROUP No such consumer group '{group}' for key name '{stream}'"))
}
