//! XKEYFIELD, XHISTORY, XERASE and XINFO KEYFIELD, which are Millstream's own.

use super::policy::optional;
use crate::commands::{Answer, Command, EraseKey, Outcome, Query, Reply, SetKeyField};
use crate::limits::COUNT_MAX;
use crate::queries::RangeQuery;
use crate::redis::arguments::{Arguments, ErrorReply, Parsed, interval_end, interval_start};
use crate::redis::call::{Call, Encoder};
use crate::redis::encode::{self, Payloads, integer};
use crate::redis::resp::Resp;
use crate::types::entry_id::EntryId;
use crate::types::key_hash::KeyHash;

/// An empty name removes the key field.
pub(crate) fn set(arguments: &mut Arguments<'_>, encode: Encoder) -> Parsed<Call> {
    let (stream, field) = (arguments.stream()?, arguments.next()?.into());
    let create_stream = arguments.take_word("MKSTREAM");
    if !arguments.is_empty() {
        return Err(ErrorReply::syntax());
    }
    Ok(Call::command(SetKeyField { stream, field, create_stream }, encode))
}

/// START is the lower bound and END the upper one, also with REV.
pub(crate) fn history(arguments: &mut Arguments<'_>, _: Encoder) -> Parsed<Call> {
    let (stream, key) = (arguments.stream()?, Some(KeyHash::of(arguments.next()?)));
    let mut query =
        RangeQuery { stream, start: EntryId::MIN, end: EntryId::MAX, reverse: false, count: COUNT_MAX, key };
    let mut count = None;
    while !arguments.is_empty() {
        if arguments.take_option("START", 1) {
            query.start = interval_start(arguments.next()?)?;
        } else if arguments.take_option("END", 1) {
            query.end = interval_end(arguments.next()?)?;
        } else if arguments.take_option("COUNT", 1) {
            let wanted = u64::try_from(arguments.integer()?).ok().filter(|count| 0 < *count);
            let wanted = wanted.ok_or_else(|| ErrorReply::err("COUNT must be at least 1"))?;
            (count, query.count) = (Some(wanted), wanted.min(COUNT_MAX.into()) as u32);
        } else if arguments.take_word("REV") {
            query.reverse = true;
        } else {
            return Err(ErrorReply::syntax());
        }
    }
    Ok(Call::Range { query, count })
}

pub(crate) fn erase(arguments: &mut Arguments<'_>, encode: Encoder) -> Parsed<Call> {
    let (stream, key) = (arguments.stream()?, KeyHash::of(arguments.next()?));
    Ok(Call::command(EraseKey { stream, key, last_id: EntryId::MAX }, encode))
}

/// The number of deleted entries.
pub(crate) fn erase_reply(_: &Command, outcome: &Outcome, _: &mut Payloads) -> Resp {
    match outcome {
        Ok(Reply::KeyErased(done)) if done.more => {
            Resp::Error(format!("ERR only {} entries of the key were erased; repeat the command", done.erased))
        }
        Ok(Reply::KeyErased(done)) => integer(done.erased),
        Ok(_) => encode::mismatched(),
        Err(refusal) => encode::refused(refusal),
    }
}

pub(crate) fn info(arguments: &mut Arguments<'_>, encode: Encoder) -> Parsed<Call> {
    Ok(Call::command(Query::KeyField(arguments.stream()?), encode))
}

pub(crate) fn info_reply(_: &Command, outcome: &Outcome, _: &mut Payloads) -> Resp {
    match outcome {
        Ok(Reply::Answer(Answer::KeyField(info))) => encode::map(vec![
            ("field", info.field.as_deref().map_or(Resp::Null, encode::bulk)),
            ("ready", integer((info.field.is_some() && info.indexed.is_none()).into())),
            ("indexed", optional(info.indexed)),
            ("length", integer(info.length)),
            ("index-bytes", integer(info.index_bytes)),
        ]),
        Ok(_) => encode::mismatched(),
        Err(refusal) => encode::refused(refusal),
    }
}
