//! Commands on keys, all of which are streams: DEL, UNLINK, EXISTS, TYPE, FLUSHALL, OBJECT ENCODING.

use bytes::Bytes;

use super::arguments::{Arguments, ErrorReply, Parsed, is_word};
use super::call::{Call, Encoder};
use super::resp::Resp;
use crate::commands::{Command, DeleteAll, DeleteStream};
use crate::limits::BATCH_OPERATIONS_MAX;
use crate::types::names::StreamName;

/// Returns the arguments that are valid stream names. The others cannot name an existing key.
pub fn names(arguments: &[Bytes]) -> Vec<StreamName> {
    let text = |name: &Bytes| std::str::from_utf8(name).ok().and_then(|name| StreamName::new(name).ok());
    arguments.iter().filter_map(text).collect()
}

fn check_count(names: &[Bytes], at_once: &str) -> Parsed<()> {
    match names.len() <= BATCH_OPERATIONS_MAX {
        true => Ok(()),
        false => Err(ErrorReply::err(format!("at most {BATCH_OPERATIONS_MAX} keys {at_once} in Millstream"))),
    }
}

/// DEL, UNLINK: one log entry for all streams.
pub(crate) fn del(arguments: &mut Arguments<'_>, encode: Encoder) -> Parsed<Call> {
    check_count(arguments.rest(), "can be deleted at once")?;
    let commands: Vec<Command> =
        names(arguments.rest()).into_iter().map(|stream| DeleteStream { stream }.into()).collect();
    Ok(if commands.is_empty() { Call::Reply(Resp::Integer(0)) } else { Call::commands(commands, encode) })
}

pub(crate) fn exists(arguments: &mut Arguments<'_>, _: Encoder) -> Parsed<Call> {
    check_count(arguments.rest(), "at once")?;
    Ok(Call::existing(names(arguments.rest())))
}

pub(crate) fn key_type(arguments: &mut Arguments<'_>, _: Encoder) -> Parsed<Call> {
    Ok(described(arguments, Resp::Simple("none"), Resp::Simple("stream")))
}

/// OBJECT ENCODING.
pub(crate) fn encoding(arguments: &mut Arguments<'_>, _: Encoder) -> Parsed<Call> {
    Ok(described(arguments, Resp::Null, Resp::text("stream")))
}

fn described(arguments: &Arguments<'_>, missing: Resp, present: Resp) -> Call {
    match names(arguments.rest()).pop() {
        Some(stream) => Call::presence(stream, None, missing, present),
        None => Call::Reply(missing),
    }
}

/// FLUSHALL, FLUSHDB. Both forms delete at once.
pub(crate) fn flush(arguments: &mut Arguments<'_>, encode: Encoder) -> Parsed<Call> {
    match arguments.rest() {
        [] => Ok(Call::command(DeleteAll {}, encode)),
        [word] if is_word(word, "ASYNC") || is_word(word, "SYNC") => Ok(Call::command(DeleteAll {}, encode)),
        _ => Err(ErrorReply::syntax()),
    }
}

/// FUNCTION FLUSH, SCRIPT FLUSH: there are neither functions nor scripts.
pub(crate) fn flush_nothing(_: &mut Arguments<'_>, _: Encoder) -> Parsed<Call> {
    Ok(Call::Reply(Resp::OK))
}

pub(crate) fn expire(_: &mut Arguments<'_>, _: Encoder) -> Parsed<Call> {
    Err(ErrorReply::err(
        "streams do not expire in Millstream: XADD and XTRIM take MAXLEN and MINID, and a stream can be given a retention",
    ))
}

pub(crate) fn rename(_: &mut Arguments<'_>, _: Encoder) -> Parsed<Call> {
    Err(ErrorReply::err("a stream keeps its name in Millstream"))
}
