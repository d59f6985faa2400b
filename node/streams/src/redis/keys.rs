//! The commands on keys that members of earlier versions can execute too: DEL, UNLINK, EXISTS, TOUCH, TYPE, FLUSHALL, FLUSHDB.
//!
//! EXISTS and TYPE ask for the length of a stream. The refusal of that query names the type of any other key.

use super::arguments::{Arguments, ErrorReply, Parsed, is_word};
use super::call::{Call, Encoder};
use super::encode::{self, Payloads};
use super::resp::Resp;
use crate::commands::{Command, DeleteAll, DeleteStream, Outcome, Query};
use crate::limits::BATCH_OPERATIONS_MAX;
use crate::types::names::Key;
use crate::types::refusal::Refusal;

/// Returns the remaining arguments that are valid keys. The others cannot name an existing key.
pub fn names(arguments: &Arguments<'_>) -> Vec<Key> {
    arguments.rest().iter().filter_map(|name| arguments.key_named(name).ok()).collect()
}

fn check_count(arguments: &Arguments<'_>, at_once: &str) -> Parsed<()> {
    match arguments.len() <= BATCH_OPERATIONS_MAX {
        true => Ok(()),
        false => Err(ErrorReply::limit(format!("at most {BATCH_OPERATIONS_MAX} keys {at_once} in Millstream"))),
    }
}

/// DEL, UNLINK: one log entry for all keys.
pub(crate) fn del(arguments: &mut Arguments<'_>, encode: Encoder) -> Parsed<Call> {
    check_count(arguments, "can be deleted at once")?;
    let commands: Vec<Command> = names(arguments).into_iter().map(|stream| DeleteStream { stream }.into()).collect();
    Ok(if commands.is_empty() { Call::Reply(Resp::Integer(0)) } else { Call::commands(commands, encode) })
}

pub(crate) fn exists(arguments: &mut Arguments<'_>, _: Encoder) -> Parsed<Call> {
    check_count(arguments, "at once")?;
    Ok(Call::existing(names(arguments)))
}

pub(crate) fn key_type(arguments: &mut Arguments<'_>, encode: Encoder) -> Parsed<Call> {
    Ok(names(arguments)
        .pop()
        .map_or(Call::Reply(Resp::Simple("none")), |key| Call::command(Query::Length(key), encode)))
}

pub(crate) fn type_reply(_: &Command, outcome: &Outcome, _: &mut Payloads) -> Resp {
    match outcome {
        Ok(_) => Resp::Simple("stream"),
        Err(Refusal::WrongType { found }) => Resp::Simple(found.name()),
        Err(Refusal::StreamNotFound { .. }) => Resp::Simple("none"),
        Err(refusal) => encode::refused(refusal),
    }
}

pub(crate) fn flush_all(arguments: &mut Arguments<'_>, encode: Encoder) -> Parsed<Call> {
    flush(arguments, None, encode)
}

pub(crate) fn flush_db(arguments: &mut Arguments<'_>, encode: Encoder) -> Parsed<Call> {
    flush(arguments, Some(arguments.db()), encode)
}

/// Both ASYNC and SYNC delete at once.
fn flush(arguments: &Arguments<'_>, db: Option<u8>, encode: Encoder) -> Parsed<Call> {
    match arguments.rest() {
        [] => Ok(Call::command(DeleteAll { db }, encode)),
        [word] if is_word(word, "ASYNC") || is_word(word, "SYNC") => Ok(Call::command(DeleteAll { db }, encode)),
        _ => Err(ErrorReply::syntax()),
    }
}
