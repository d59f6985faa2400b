//! Commands on keys of any type. [`crate::redis::keys`] has those that earlier versions can execute too.

use super::replies::{reply, reply_with};
use super::request::{Request, reads, writes};
use crate::commands::values::Expiry::{self, AfterMs, AtMs};
use crate::commands::values::{ExpireIf, KeyRead, KeyWrite};
use crate::commands::{Answer, Command, Outcome, Reply};
use crate::redis::arguments::{Arguments, ErrorReply, Parsed, is_word};
use crate::redis::call::{Call, Encoder};
use crate::redis::encode::{self, Payloads};
use crate::redis::resp::Resp;
use crate::redis::spec::Execution::{Container, Help, Parse};
use crate::redis::spec::{ANY, CommandSpec, FIRST, FIRST_TWO, READ, READ_WRITE, SECOND, WRITE, spec};
use crate::types::datum::Datum;
use crate::types::names::Key;
use crate::types::refusal::{Refusal, ValueError};
use crate::types::value_type::ValueType;

#[rustfmt::skip]
pub(crate) const ROWS: &[CommandSpec] = &[
    spec("copy", -3, "write denyoom @keyspace", writes!(copy))
        .keys(FIRST_TWO, READ).other_keys(WRITE)
        .docs("generic", "6.2.0", "Copies a key.", "source:key destination:key [DB destination-db:integer] [REPLACE]"),
    spec("dbsize", 1, "readonly fast @keyspace", reads!(|it| Ok(KeyRead::Count(it.db()))))
        .docs("server", "1.0.0", "Returns the number of keys.", ""),
    spec("expire", -3, "write fast @keyspace", writes!(|it| expire(it, 1_000, AfterMs)))
        .keys(FIRST, WRITE)
        .docs("generic", "1.0.0", "Deletes a key after some seconds.", "key seconds:integer [condition(NX|XX|GT|LT)]"),
    spec("expireat", -3, "write fast @keyspace", writes!(|it| expire(it, 1_000, AtMs)))
        .keys(FIRST, WRITE)
        .docs("generic", "1.2.0", "Deletes a key at a time.",
            "key unix-time-seconds:unix-time [condition(NX|XX|GT|LT)]"),
    spec("expiretime", 2, "readonly fast @keyspace",
        reads!(|it| it.key()?.then(KeyRead::Expiry { is_relative: false }), in_seconds))
        .keys(FIRST, READ)
        .docs("generic", "7.0.0", "Returns when a key expires, in seconds.", "key"),
    spec("keys", 2, "readonly @dangerous @keyspace", Parse(keys, keys_reply))
        .docs("generic", "1.0.0", "Returns the keys that match a pattern.", "pattern:pattern"),
    spec("memory", -2, "", Container)
        .docs("server", "4.0.0", "A container for commands on memory.", ""),
    spec("memory|help", 2, "loading stale", Help)
        .docs("server", "4.0.0", "Prints this help.", ""),
    spec("memory|usage", -3, "readonly", reads!(memory_usage))
        .keys(SECOND, ANY)
        .docs("server", "4.0.0", "Estimates the size of a key in bytes.", "key [SAMPLES count:integer]"),
    spec("move", 3, "write fast @keyspace", writes!(move_key, move_reply))
        .keys(FIRST, READ_WRITE)
        .docs("generic", "1.0.0", "Moves a key to another database.", "key db:integer"),
    spec("object", -2, "", Container)
        .docs("generic", "2.2.3", "A container for commands that inspect a key.", ""),
    spec("object|encoding", 3, "readonly @keyspace", reads!(encoding))
        .keys(SECOND, ANY)
        .docs("generic", "2.2.3", "Returns the encoding that Redis would use for a key.", "key"),
    spec("object|freq", 3, "readonly @keyspace", reads!(encoding, |_, outcome, _| if_present(outcome, no_frequency())))
        .keys(SECOND, ANY)
        .docs("generic", "4.0.0", "Fails, because keys are never evicted.", "key"),
    spec("object|help", 2, "loading stale @keyspace", Help)
        .docs("generic", "6.2.0", "Prints this help.", ""),
    spec("object|idletime", 3, "readonly @keyspace",
        reads!(encoding, |_, outcome, _| if_present(outcome, Resp::Integer(0))))
        .keys(SECOND, ANY)
        .docs("generic", "2.2.3", "Returns 0, because keys have no access times.", "key"),
    spec("object|refcount", 3, "readonly @keyspace",
        reads!(encoding, |_, outcome, _| if_present(outcome, Resp::Integer(1))))
        .keys(SECOND, ANY)
        .docs("generic", "2.2.3", "Returns 1.", "key"),
    spec("persist", 2, "write fast @keyspace", writes!(|it| it.key()?.then(KeyWrite::Persist)))
        .keys(FIRST, WRITE)
        .docs("generic", "2.2.0", "Removes the expiry of a key.", "key"),
    spec("pexpire", -3, "write fast @keyspace", writes!(|it| expire(it, 1, AfterMs)))
        .keys(FIRST, WRITE)
        .docs("generic", "2.6.0", "Deletes a key after some milliseconds.",
            "key milliseconds:integer [condition(NX|XX|GT|LT)]"),
    spec("pexpireat", -3, "write fast @keyspace", writes!(|it| expire(it, 1, AtMs)))
        .keys(FIRST, WRITE)
        .docs("generic", "2.6.0", "Deletes a key at a time.",
            "key unix-time-milliseconds:unix-time [condition(NX|XX|GT|LT)]"),
    spec("pexpiretime", 2, "readonly fast @keyspace",
        reads!(|it| it.key()?.then(KeyRead::Expiry { is_relative: false })))
        .keys(FIRST, READ)
        .docs("generic", "7.0.0", "Returns when a key expires, in milliseconds.", "key"),
    spec("pttl", 2, "readonly fast @keyspace", reads!(|it| it.key()?.then(KeyRead::Expiry { is_relative: true })))
        .keys(FIRST, READ)
        .docs("generic", "2.6.0", "Returns the milliseconds until a key expires.", "key"),
    spec("randomkey", 1, "readonly @keyspace", reads!(|it| Ok(KeyRead::Random(it.random().db()))))
        .docs("generic", "1.0.0", "Returns a random key.", ""),
    spec("rename", 3, "write @keyspace", writes!(|it| it.keys(2)?.then(KeyWrite::Rename { replace: true }), encode::ok))
        .keys(FIRST_TWO, READ_WRITE).other_keys(WRITE)
        .docs("generic", "1.0.0", "Renames a key.", "key newkey:key"),
    spec("renamenx", 3, "write fast @keyspace", writes!(|it| it.keys(2)?.then(KeyWrite::Rename { replace: false })))
        .keys(FIRST_TWO, READ_WRITE).other_keys(WRITE)
        .docs("generic", "1.0.0", "Renames a key unless the new one exists.", "key newkey:key"),
    spec("scan", -2, "readonly @keyspace", reads!(scan))
        .rpcs(&["StreamService/ListStreams"])
        .docs("generic", "2.8.0", "Iterates over the keys.",
            "cursor:integer [MATCH pattern:pattern] [COUNT count:integer] [TYPE type]"),
    spec("ttl", 2, "readonly fast @keyspace",
        reads!(|it| it.key()?.then(KeyRead::Expiry { is_relative: true }), in_seconds))
        .keys(FIRST, READ)
        .docs("generic", "1.0.0", "Returns the seconds until a key expires.", "key"),
];

fn expire(request: &mut Request<'_>, unit_ms: i64, kind: fn(i64) -> Expiry) -> Parsed<KeyWrite> {
    // As in Redis, the options are checked before the time.
    let mut condition = ExpireIf::default();
    for option in request.key()?.rest().iter().skip(1) {
        *match () {
            () if is_word(option, "NX") => &mut condition.has_none,
            () if is_word(option, "XX") => &mut condition.has_one,
            () if is_word(option, "GT") => &mut condition.is_later,
            () if is_word(option, "LT") => &mut condition.is_earlier,
            () => return Err(ErrorReply::err(format!("Unsupported option {}", String::from_utf8_lossy(option)))),
        } = true;
    }
    let ExpireIf { has_none, has_one, is_later, is_earlier } = condition;
    if has_none && (has_one || is_later || is_earlier) {
        return Err(ErrorReply::err("NX and XX, GT or LT options at the same time are not compatible"));
    }
    if is_later && is_earlier {
        return Err(ErrorReply::err("GT and LT options at the same time are not compatible"));
    }
    let expiry = request.expiry(unit_ms, kind, i64::MIN)?;
    request.blobs()?;
    Ok(KeyWrite::Expire(expiry, condition))
}

fn in_seconds(command: &Command, outcome: &Outcome, _: &mut Payloads) -> Resp {
    reply_with(command, outcome, |result| match *result {
        Datum::Integer(ms @ 0..) => Resp::Integer(ms / 1_000 + i64::from(500 <= ms % 1_000)),
        Datum::Integer(negative) => Resp::Integer(negative),
        _ => encode::mismatched(),
    })
}

/// Adds the key to which the first one is moved or copied.
fn add_target(request: &mut Request<'_>, db: u8, name: &[u8]) -> Parsed<()> {
    let target = Key::from_bytes(db, name)?;
    if request.keys.contains(&target) {
        return Err(ErrorReply::err("source and destination objects are the same"));
    }
    request.keys.push(target);
    Ok(())
}

fn copy(request: &mut Request<'_>) -> Parsed<KeyWrite> {
    let target = request.key()?.next()?;
    let mut db = request.db();
    let mut replace = false;
    while !request.is_empty() {
        match () {
            () if request.take_word("REPLACE") => replace = true,
            () if request.take_option("DB", 1) => db = request.database()?,
            () => return Err(ErrorReply::syntax()),
        }
    }
    add_target(request, db, target).map(|()| KeyWrite::Copy { replace })
}

fn move_key(request: &mut Request<'_>) -> Parsed<KeyWrite> {
    let name = request.peek().ok_or_else(ErrorReply::syntax)?;
    let db = request.key()?.database()?;
    add_target(request, db, name).map(|()| KeyWrite::Rename { replace: false })
}

fn move_reply(command: &Command, outcome: &Outcome, payloads: &mut Payloads) -> Resp {
    match outcome {
        Err(Refusal::Value(ValueError::NoSuchKey)) => Resp::Integer(0),
        outcome => reply(command, outcome, payloads),
    }
}

fn memory_usage(request: &mut Request<'_>) -> Parsed<KeyRead> {
    request.key()?;
    while request.take_option("SAMPLES", 1) {
        u64::try_from(request.integer()?).map_err(|_| ErrorReply::syntax())?;
    }
    Ok(KeyRead::MemoryUsage)
}

fn encoding(request: &mut Request<'_>) -> Parsed<KeyRead> {
    request.key()?.then(KeyRead::Encoding)
}

/// Returns `present` if a query has found its key.
fn if_present(outcome: &Outcome, present: Resp) -> Resp {
    match outcome {
        Ok(Reply::Answer(Answer::Values(Datum::Null))) => Resp::Null,
        Ok(_) => present,
        Err(refusal) => encode::refused(refusal),
    }
}

fn no_frequency() -> Resp {
    let text = "ERR An LFU maxmemory policy is not selected, access frequency not tracked. Please note that when switching between \
                policies at runtime LRU and LFU data will take some time to adjust.";
    Resp::Error(text.into())
}

fn scan(request: &mut Request<'_>) -> Parsed<KeyRead> {
    use ValueType::{Hash, List, Set, SortedSet, Stream, String};
    let mut kinds = None;
    let scan = request.scan(None, |request| {
        let is_type = request.take_option("TYPE", 1);
        if is_type {
            let wanted = request.next()?;
            kinds = Some(
                [Stream, String, List, Set, SortedSet, Hash]
                    .into_iter()
                    .filter(|it| is_word(wanted, it.name()))
                    .collect(),
            );
        }
        Ok(is_type)
    })?;
    Ok(KeyRead::Scan { db: request.db(), scan, kinds })
}

fn keys(arguments: &mut Arguments<'_>, _: Encoder) -> Parsed<Call> {
    Ok(Call::Keys { db: arguments.db(), pattern: arguments.pattern()? })
}

/// One step of a scan covers all keys.
fn keys_reply(command: &Command, outcome: &Outcome, payloads: &mut Payloads) -> Resp {
    match reply(command, outcome, payloads) {
        Resp::Array(mut step) => step.pop().unwrap_or_else(encode::mismatched),
        error => error,
    }
}
