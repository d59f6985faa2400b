//! XKEYFIELD, XCOMPACT, XHISTORY, XERASE and XINFO KEYFIELD, which are Millstream's own.

use super::capacity::take_limit;
use super::policy::optional;
use crate::commands::{Answer, Command, EraseKey, Outcome, Query, Reply, SetCompaction, SetKeyField};
use crate::limits::{COUNT_MAX, TOMBSTONE_MS_DEFAULT};
use crate::queries::{CompactionInfo, RangeQuery};
use crate::redis::arguments::{Arguments, ErrorReply, Parsed, interval_end, interval_start};
use crate::redis::call::{Call, Encoder};
use crate::redis::encode::{self, Payloads, integer};
use crate::redis::resp::Resp;
use crate::types::blob::Blob;
use crate::types::compaction::{Compaction, Tombstone};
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

/// The options replace all earlier ones.
pub(crate) fn compact(arguments: &mut Arguments<'_>, encode: Encoder) -> Parsed<Call> {
    let stream = arguments.stream()?;
    let compaction = if arguments.take_word("OFF") { None } else { Some(compaction(arguments)?) };
    if !arguments.is_empty() {
        return Err(compaction_syntax());
    }
    Ok(Call::command(SetCompaction { stream, compaction }, encode))
}

fn compaction(arguments: &mut Arguments<'_>) -> Parsed<Compaction> {
    let (mut keep, mut lifetime_ms, mut marker) = (None, None, None::<(Blob, Blob)>);
    loop {
        if marker.is_none() && arguments.take_option("TOMBSTONE", 2) {
            marker = Some((arguments.next()?.into(), arguments.next()?.into()));
        } else if !take_limit(arguments, &mut [("KEEP", &mut keep), ("LIFETIME", &mut lifetime_ms)])? {
            break;
        }
    }
    if marker.is_none() && lifetime_ms.is_some() {
        return Err(ErrorReply::err("LIFETIME needs TOMBSTONE with a field and its value"));
    }
    let lifetime_ms = lifetime_ms.unwrap_or(TOMBSTONE_MS_DEFAULT);
    let tombstone = marker.map(|(field, value)| Tombstone { field, value, lifetime_ms });
    Ok(Compaction { keep: keep.ok_or_else(compaction_syntax)?, tombstone })
}

fn compaction_syntax() -> ErrorReply {
    ErrorReply::err("syntax error, expected KEEP count [TOMBSTONE field value] [LIFETIME milliseconds], or OFF")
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
        Ok(Reply::Answer(Answer::KeyField(info))) => {
            let mut fields = vec![
                ("field", info.field.as_deref().map_or(Resp::Null, encode::bulk)),
                ("ready", integer((info.field.is_some() && info.indexed.is_none()).into())),
                ("indexed", optional(info.indexed)),
                ("length", integer(info.length)),
                ("index-bytes", integer(info.index_bytes)),
            ];
            if let Some(compaction) = &info.compaction {
                fields.push(("compaction", describe_compaction(compaction)));
            }
            encode::map(fields)
        }
        Ok(_) => encode::mismatched(),
        Err(refusal) => encode::refused(refusal),
    }
}

fn describe_compaction(info: &CompactionInfo) -> Resp {
    let tombstone = info.settings.tombstone.as_ref();
    encode::map(vec![
        ("keep", integer(info.settings.keep)),
        ("tombstone-field", tombstone.map_or(Resp::Null, |it| encode::bulk(&it.field))),
        ("tombstone-value", tombstone.map_or(Resp::Null, |it| encode::bulk(&it.value))),
        ("tombstone-lifetime", optional(tombstone.map(|it| it.lifetime_ms))),
        ("cleaned-id", encode::id(info.cleaned_id)),
        ("deleted", integer(info.deleted)),
        ("waits-for-group", info.waits_for.as_ref().map_or(Resp::Null, |group| encode::bulk(group.as_bytes()))),
    ])
}
