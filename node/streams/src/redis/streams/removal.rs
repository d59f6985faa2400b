//! XDEL, XDELEX, XACK, XACKDEL. Redis checks their ids only if the stream, or the group, exists.

use bytes::Bytes;

use super::append::references;
use crate::commands::{Ack, AckAndDelete, Command, DeleteEntries, Outcome, Reply};
use crate::redis::arguments::{Arguments, ErrorReply, Parsed, strict_id};
use crate::redis::call::{Call, Encoder};
use crate::redis::encode::{self, Payloads};
use crate::redis::resp::Resp;
use crate::stream::references::{References, Removal};
use crate::types::entry_id::EntryId;
use crate::types::names::{GroupName, StreamName};
use crate::types::refusal::Refusal;

pub(crate) fn xdel(arguments: &mut Arguments<'_>, encode: Encoder) -> Parsed<Call> {
    let stream = arguments.stream()?;
    Ok(match arguments.strict_ids() {
        Ok(ids) => Call::command(DeleteEntries { stream, ids, references: References::Keep }, encode),
        Err(error) => if_exists(stream, None, Resp::Integer(0), error),
    })
}

pub(crate) fn xack(arguments: &mut Arguments<'_>, encode: Encoder) -> Parsed<Call> {
    let stream = arguments.stream()?;
    let group = arguments.group()?;
    Ok(match arguments.strict_ids() {
        Ok(ids) => Call::command(Ack { stream, group, ids }, encode),
        Err(error) => if_exists(stream, Some(group), Resp::Integer(0), error),
    })
}

pub(crate) fn xdelex(arguments: &mut Arguments<'_>, encode: Encoder) -> Parsed<Call> {
    let stream = arguments.stream()?;
    let (references, ids) = block(arguments)?;
    Ok(match parse(ids) {
        Ok(ids) => Call::command(DeleteEntries { stream, ids, references }, encode),
        Err(error) => if_exists(stream, None, none_of(ids.len()), error),
    })
}

pub(crate) fn xackdel(arguments: &mut Arguments<'_>, encode: Encoder) -> Parsed<Call> {
    let stream = arguments.stream()?;
    let group = arguments.group()?;
    let (references, ids) = block(arguments)?;
    Ok(match parse(ids) {
        Ok(ids) => Call::command(AckAndDelete { stream, group, ids, references }, encode),
        Err(error) => if_exists(stream, Some(group), none_of(ids.len()), error),
    })
}

/// `[KEEPREF | DELREF | ACKED] IDS numids id ...`, in either order.
fn block<'r>(arguments: &mut Arguments<'r>) -> Parsed<(References, &'r [Bytes])> {
    let mut kept = None;
    let mut ids = None;
    while !arguments.is_empty() {
        if kept.is_none()
            && let Some(references) = references(arguments)
        {
            kept = Some(references);
        } else if arguments.take_option("IDS", 1) {
            // As in Redis, the last list counts.
            ids = Some(counted_ids(arguments)?);
        } else {
            return Err(ErrorReply::syntax());
        }
    }
    let ids = ids.ok_or_else(|| ErrorReply::err("IDS option is required"))?;
    Ok((kept.unwrap_or_default(), ids))
}

fn counted_ids<'r>(arguments: &mut Arguments<'r>) -> Parsed<&'r [Bytes]> {
    const POSITIVE: &str = "Number of IDs must be a positive integer";
    let count = arguments.integer_or(POSITIVE)?;
    let count = usize::try_from(count).ok().filter(|count| 0 < *count).ok_or_else(|| ErrorReply::err(POSITIVE))?;
    let ids = arguments.rest().get(..count);
    let ids = ids.ok_or_else(|| ErrorReply::err("The `numids` parameter must match the number of arguments"))?;
    for _ in ids {
        arguments.next()?;
    }
    Ok(ids)
}

fn parse(ids: &[Bytes]) -> Parsed<Vec<EntryId>> {
    ids.iter().map(|id| strict_id(id, 0)).collect()
}

fn none_of(ids: usize) -> Resp {
    Resp::Array(vec![Resp::Integer(-1); ids])
}

fn if_exists(stream: StreamName, group: Option<GroupName>, missing: Resp, error: ErrorReply) -> Call {
    Call::presence(stream, group, missing, Err(error))
}

/// The reply to XDELEX and XACKDEL: a number for each id.
pub(crate) fn removals_reply(command: &Command, outcome: &Outcome, _: &mut Payloads) -> Resp {
    let results = match outcome {
        Ok(Reply::EntriesDeleted(deleted)) => &deleted.results,
        Ok(Reply::AckedAndDeleted(done)) => &done.results,
        Ok(_) => return encode::mismatched(),
        Err(Refusal::StreamNotFound { .. } | Refusal::GroupNotFound { .. }) => {
            return none_of(match command {
                Command::DeleteEntries(command) => command.ids.len(),
                Command::AckAndDelete(command) => command.ids.len(),
                _ => 0,
            });
        }
        Err(refusal) => return encode::refused(refusal),
    };
    let result = |removal: &Removal| match removal {
        Removal::Deleted => Resp::Integer(1),
        Removal::NotFound => Resp::Integer(-1),
        Removal::Referenced => Resp::Integer(2),
    };
    Resp::Array(results.iter().map(result).collect())
}
