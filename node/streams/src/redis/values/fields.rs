//! Commands on the expiries of the fields of a hash.

use super::replies::reply_with;
use super::request::{KeyCheck, Request, TIME_OPTIONS, reads, writes};
use crate::commands::values::Expiry::{self, AfterMs, AtMs};
use crate::commands::values::{ExpireIf, FieldWrite, HashRead, KeyRead, NewExpiry, SetIf};
use crate::commands::{Command, Outcome};
use crate::limits::FIELD_EXPIRY_MS_MAX;
use crate::redis::arguments::{ErrorReply, Parsed};
use crate::redis::encode::{self, Payloads};
use crate::redis::resp::Resp;
use crate::redis::spec::{CommandSpec, FIRST, READ, READ_WRITE, WRITE, spec};
use crate::types::blob::Blob;
use crate::types::datum::Datum;

const FIELDS: &str = "key FIELDS fields(numfields:integer field ...)";

#[rustfmt::skip]
pub(crate) const ROWS: &[CommandSpec] = &[
    spec("hexpire", -6, "write fast @hash", writes!(|it| hexpire(it, 1_000, AfterMs)))
        .keys(FIRST, WRITE)
        .docs("hash", "7.4.0", "Deletes fields after some seconds.",
            "key seconds:integer [condition(NX|XX|GT|LT)] FIELDS fields(numfields:integer field ...)"),
    spec("hexpireat", -6, "write fast @hash", writes!(|it| hexpire(it, 1_000, AtMs)))
        .keys(FIRST, WRITE)
        .docs("hash", "7.4.0", "Deletes fields at a time.",
            "key unix-time-seconds:unix-time [condition(NX|XX|GT|LT)] FIELDS fields(numfields:integer field ...)"),
    spec("hexpiretime", -5, "readonly fast @hash", reads!(|it| httl(it, false), in_seconds))
        .keys(FIRST, READ)
        .docs("hash", "7.4.0", "Returns when fields expire, in seconds.", FIELDS),
    spec("hgetdel", -5, "write fast @hash", writes!(|it| only_fields(it).map(FieldWrite::GetAndDelete)))
        .keys(FIRST, READ_WRITE)
        .docs("hash", "8.0.0", "Returns the values of fields and deletes them.", FIELDS),
    spec("hgetex", -5, "write fast @hash", writes!(hgetex))
        .keys(FIRST, READ_WRITE)
        .docs("hash", "8.0.0", "Returns the values of fields and changes their expiry.",
            "key [expiration(EX seconds:integer|PX milliseconds:integer|EXAT unix-time-seconds:unix-time|PXAT \
             unix-time-milliseconds:unix-time|PERSIST)] FIELDS fields(numfields:integer field ...)"),
    spec("hpersist", -5, "write fast @hash", writes!(|it| only_fields(it).map(FieldWrite::Persist)))
        .keys(FIRST, WRITE)
        .docs("hash", "7.4.0", "Removes the expiry of fields.", FIELDS),
    spec("hpexpire", -6, "write fast @hash", writes!(|it| hexpire(it, 1, AfterMs)))
        .keys(FIRST, WRITE)
        .docs("hash", "7.4.0", "Deletes fields after some milliseconds.",
            "key milliseconds:integer [condition(NX|XX|GT|LT)] FIELDS fields(numfields:integer field ...)"),
    spec("hpexpireat", -6, "write fast @hash", writes!(|it| hexpire(it, 1, AtMs)))
        .keys(FIRST, WRITE)
        .docs("hash", "7.4.0", "Deletes fields at a time.",
            "key unix-time-milliseconds:unix-time [condition(NX|XX|GT|LT)] FIELDS fields(numfields:integer field ...)"),
    spec("hpexpiretime", -5, "readonly fast @hash", reads!(|it| httl(it, false)))
        .keys(FIRST, READ)
        .docs("hash", "7.4.0", "Returns when fields expire, in milliseconds.", FIELDS),
    spec("hpttl", -5, "readonly fast @hash", reads!(|it| httl(it, true)))
        .keys(FIRST, READ)
        .docs("hash", "7.4.0", "Returns the milliseconds until fields expire.", FIELDS),
    spec("hsetex", -6, "write denyoom fast @hash", writes!(hsetex))
        .keys(FIRST, WRITE)
        .docs("hash", "8.0.0", "Sets fields with their expiry.",
            "key [condition(FNX|FXX)] [expiration(EX seconds:integer|PX milliseconds:integer|EXAT \
             unix-time-seconds:unix-time|PXAT unix-time-milliseconds:unix-time|KEEPTTL)] FIELDS \
             fields(numfields:integer data(field value) ...)"),
    spec("httl", -5, "readonly fast @hash", reads!(|it| httl(it, true), in_seconds))
        .keys(FIRST, READ)
        .docs("hash", "7.4.0", "Returns the seconds until fields expire.", FIELDS),
];

/// Redis checks the type of the key before the arguments of these commands, except for HSETEX.
const HASH: KeyCheck = || (HashRead::Length.into(), None);

/// Unlike TTL, these commands round up.
fn in_seconds(command: &Command, outcome: &Outcome, _: &mut Payloads) -> Resp {
    let seconds = |item: &Datum| match *item {
        Datum::Integer(ms @ 0..) => Resp::Integer(ms.saturating_add(999) / 1_000),
        Datum::Integer(negative) => Resp::Integer(negative),
        _ => encode::mismatched(),
    };
    reply_with(command, outcome, |result| match result {
        Datum::Array(items) => Resp::Array(items.iter().map(seconds).collect()),
        _ => encode::mismatched(),
    })
}

/// Takes the arguments of a command that has no options.
fn only_fields(request: &mut Request<'_>) -> Parsed<Vec<Blob>> {
    if !request.key()?.after_check(HASH).take_word("FIELDS") {
        return Err(ErrorReply::err("Mandatory argument FIELDS is missing or not at the right position"));
    }
    if request.at_least(1, "Number of fields must be a positive integer")? != request.len() as u64 {
        return Err(ErrorReply::err("The `numfields` parameter must match the number of arguments"));
    }
    request.blobs()
}

fn httl(request: &mut Request<'_>, is_relative: bool) -> Parsed<KeyRead> {
    only_fields(request).map(|fields| KeyRead::FieldExpiries { fields, is_relative })
}

/// Takes a time in units of `unit_ms` milliseconds.
fn expiry(request: &mut Request<'_>, unit_ms: i64, kind: fn(i64) -> Expiry) -> Parsed<Expiry> {
    let time = request.integer()?;
    if time < 0 {
        return Err(ErrorReply::err("invalid expire time, must be >= 0"));
    }
    let ms = time.checked_mul(unit_ms).filter(|ms| ms.cast_unsigned() <= FIELD_EXPIRY_MS_MAX);
    ms.map(kind).ok_or_else(|| ErrorReply::err(format!("invalid expire time in '{}' command", request.name())))
}

/// Takes options and the list after FIELDS, in any order, and returns that list. `take_list` takes what follows FIELDS, and
/// `take_option` takes any option.
fn list_and_options(
    request: &mut Request<'_>,
    take_list: impl Fn(&mut Request<'_>) -> Parsed<Vec<Blob>>,
    mut take_option: impl FnMut(&mut Request<'_>) -> Parsed<bool>,
) -> Parsed<Vec<Blob>> {
    let mut list = None;
    while let Some(word) = request.peek() {
        if request.take_word("FIELDS") {
            if list.is_some() {
                return Err(ErrorReply::err("FIELDS keyword specified multiple times"));
            }
            list = Some(take_list(request)?);
        } else if !take_option(request)? {
            return Err(ErrorReply::err(format!("unknown argument: {}", String::from_utf8_lossy(word))));
        }
    }
    list.ok_or_else(|| ErrorReply::err("missing FIELDS argument"))
}

/// Takes the number of fields, and `width` arguments for each. `invalid` is the error for a wrong number.
fn counted(request: &mut Request<'_>, width: usize, invalid: &str) -> Parsed<Vec<Blob>> {
    let wrong_number = || ErrorReply::err("wrong number of arguments");
    if request.is_empty() {
        return Err(wrong_number());
    }
    let count = request.count(invalid)?;
    if request.len() < count * width {
        return Err(wrong_number());
    }
    (0..count * width).map(|_| request.blob()).collect()
}

fn hexpire(request: &mut Request<'_>, unit_ms: i64, kind: fn(i64) -> Expiry) -> Parsed<FieldWrite> {
    let expiry = expiry(request.key()?.after_check(HASH), unit_ms, kind)?;
    let take_list = |request: &mut Request<'_>| match request.len() {
        ..2 => Err(ErrorReply::err("FIELDS requires at least numfields and one field argument")),
        _ => counted(request, 1, "Parameter `numFields` should be greater than 0"),
    };
    let mut condition = ExpireIf::default();
    let fields = list_and_options(request, take_list, |request| {
        *match () {
            () if request.take_word("NX") => &mut condition.has_none,
            () if request.take_word("XX") => &mut condition.has_one,
            () if request.take_word("GT") => &mut condition.is_later,
            () if request.take_word("LT") => &mut condition.is_earlier,
            () => return Ok(false),
        } = true;
        Ok(true)
    })?;
    let ExpireIf { has_none, has_one, is_later, is_earlier } = condition;
    if 1 < [has_none, has_one, is_later, is_earlier].into_iter().filter(|is_set| *is_set).count() {
        return Err(ErrorReply::err("Multiple condition flags specified"));
    }
    Ok(FieldWrite::Expire(fields, expiry, condition))
}

/// Takes an option of HGETEX or HSETEX for the expiry, if one is next. `word` is the option for the expiry `of_word`.
fn take_expiry(
    request: &mut Request<'_>,
    found: &mut Option<NewExpiry>,
    word: &str,
    of_word: NewExpiry,
) -> Parsed<bool> {
    let time_option = TIME_OPTIONS.into_iter().find(|(name, ..)| request.take_word(name));
    if time_option.is_none() && !request.take_word(word) {
        return Ok(false);
    }
    if found.is_some() {
        return Err(ErrorReply::err(format!("Only one of EX, PX, EXAT, PXAT or {word} arguments can be specified")));
    }
    *found = Some(match time_option {
        Some(_) if request.is_empty() => return Err(ErrorReply::err("missing expire time")),
        Some((_, unit_ms, kind)) => NewExpiry::Set(expiry(request, unit_ms, kind)?),
        None => of_word,
    });
    Ok(true)
}

fn hgetex(request: &mut Request<'_>) -> Parsed<FieldWrite> {
    let mut expiry = None;
    let fields = list_and_options(
        request.key()?.after_check(HASH),
        |request| counted(request, 1, "invalid number of fields"),
        |request| take_expiry(request, &mut expiry, "PERSIST", NewExpiry::Remove),
    )?;
    Ok(FieldWrite::GetAndExpire(fields, expiry.unwrap_or(NewExpiry::Keep)))
}

fn hsetex(request: &mut Request<'_>) -> Parsed<FieldWrite> {
    let mut expiry = None;
    let mut condition = None;
    let take_option = |request: &mut Request<'_>| {
        let Some(given) = request.take_one_of(&[("FNX", SetIf::Absent), ("FXX", SetIf::Present)]) else {
            return take_expiry(request, &mut expiry, "KEEPTTL", NewExpiry::Keep);
        };
        match condition.replace(given) {
            Some(_) => Err(ErrorReply::err("Only one of FXX or FNX arguments can be specified")),
            None => Ok(true),
        }
    };
    let list = list_and_options(request.key()?, |it| counted(it, 2, "invalid number of fields"), take_option)?;
    let mut list = list.into_iter();
    let pairs = std::iter::from_fn(|| list.next().zip(list.next())).collect();
    Ok(FieldWrite::Set(pairs, condition, expiry.unwrap_or(NewExpiry::Remove)))
}
