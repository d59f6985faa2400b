//! Commands on strings.

use super::replies::reply_with;
use super::request::{Request, TIME_OPTIONS, TimeOption, reads, writes};
use crate::commands::values::Expiry::AfterMs;
use crate::commands::values::{Comparison, KeyRead, NewExpiry, SetIf, StringRead, StringWrite};
use crate::commands::{Command, Outcome};
use crate::redis::arguments::{ErrorReply, Parsed};
use crate::redis::encode::Payloads;
use crate::redis::resp::Resp;
use crate::redis::spec::{ALL, ANY, CommandSpec, FIRST, KeyPositions, READ, READ_WRITE, WRITE, spec};
use crate::types::blob::Blob;

#[rustfmt::skip]
pub(crate) const ROWS: &[CommandSpec] = &[
    spec("append", 3, "write denyoom fast @string", writes!(|it| it.key()?.blob().map(StringWrite::Append)))
        .keys(FIRST, WRITE)
        .docs("string", "2.0.0", "Appends to a string.", "key value"),
    spec("decr", 2, "write denyoom fast @string", writes!(|it| it.key()?.then(StringWrite::Increment(-1))))
        .keys(FIRST, READ_WRITE)
        .docs("string", "1.0.0", "Subtracts one from an integer.", "key"),
    spec("decrby", 3, "write denyoom fast @string", writes!(decrby))
        .keys(FIRST, READ_WRITE)
        .docs("string", "1.0.0", "Subtracts from an integer.", "key decrement:integer"),
    spec("delex", -2, "write fast @string", writes!(delex))
        .keys(FIRST, WRITE)
        .docs("string", "8.4.0", "Deletes a key, perhaps only if its string has a value or a digest.",
            "key [condition(IFEQ ifeq-value|IFNE ifne-value|IFDEQ ifdeq-digest|IFDNE ifdne-digest)]"),
    spec("digest", 2, "readonly fast @string", reads!(|it| it.key()?.then(StringRead::Digest)))
        .keys(FIRST, READ)
        .docs("string", "8.4.0", "Returns a hash of a string.", "key"),
    spec("get", 2, "readonly fast @string", reads!(|it| it.key()?.then(StringRead::Get)))
        .keys(FIRST, READ)
        .rpcs(&["ValueService/GetString"])
        .docs("string", "1.0.0", "Returns a string.", "key"),
    spec("getdel", 2, "write fast @string", writes!(|it| it.key()?.then(StringWrite::GetAndDelete)))
        .keys(FIRST, READ_WRITE)
        .docs("string", "6.2.0", "Returns a string and deletes it.", "key"),
    spec("getex", -2, "write fast @string", writes!(getex))
        .keys(FIRST, READ_WRITE)
        .docs("string", "6.2.0", "Returns a string and changes its expiry.",
            "key [expiration(EX seconds:integer|PX milliseconds:integer|EXAT unix-time-seconds:unix-time|PXAT \
             unix-time-milliseconds:unix-time|PERSIST)]"),
    spec("getrange", 4, "readonly @string", reads!(getrange))
        .keys(FIRST, READ)
        .docs("string", "2.4.0", "Returns a part of a string.", "key start:integer end:integer"),
    spec("getset", 3, "write denyoom fast @string",
        writes!(|it| Ok(plain_set(it.key()?.blob()?, None, NewExpiry::Remove, true))))
        .keys(FIRST, READ_WRITE)
        .docs("string", "1.0.0", "Sets a string and returns the previous one.", "key value"),
    spec("incr", 2, "write denyoom fast @string", writes!(|it| it.key()?.then(StringWrite::Increment(1))))
        .keys(FIRST, READ_WRITE)
        .docs("string", "1.0.0", "Adds one to an integer.", "key"),
    spec("incrby", 3, "write denyoom fast @string", writes!(|it| it.key()?.integer().map(StringWrite::Increment)))
        .keys(FIRST, READ_WRITE)
        .docs("string", "1.0.0", "Adds to an integer.", "key increment:integer"),
    spec("incrbyfloat", 3, "write denyoom fast @string",
        writes!(|it| it.key()?.blob().map(StringWrite::IncrementFloat)))
        .keys(FIRST, READ_WRITE)
        .docs("string", "2.6.0", "Adds to a decimal number.", "key increment:double"),
    spec("mget", -2, "readonly fast @string", reads!(|it| it.keys_except(0)?.then(StringRead::GetMany)))
        .keys(ALL, READ)
        .docs("string", "1.0.0", "Returns several strings.", "key ..."),
    spec("mset", -3, "write denyoom @string", writes!(|it| mset(it, false)))
        .keys(KeyPositions::Pairs, WRITE)
        .docs("string", "1.0.1", "Sets several strings.", "data(key value) ..."),
    spec("msetex", -4, "write denyoom @string", writes!(msetex))
        .keys(KeyPositions::CountedPairs, WRITE)
        .docs("string", "8.4.0", "Sets several strings with one expiry.",
            "numkeys:integer data(key value) ... [condition(NX|XX)] [expiration(EX seconds:integer|PX \
             milliseconds:integer|EXAT unix-time-seconds:unix-time|PXAT unix-time-milliseconds:unix-time|KEEPTTL)]"),
    spec("msetnx", -3, "write denyoom @string", writes!(|it| mset(it, true)))
        .keys(KeyPositions::Pairs, WRITE)
        .docs("string", "1.0.1", "Sets several strings if none of their keys exists.", "data(key value) ..."),
    spec("psetex", 4, "write denyoom @string", writes!(|it| setex(it, 1)))
        .keys(FIRST, WRITE)
        .docs("string", "2.6.0", "Sets a string that expires.", "key milliseconds:integer value"),
    spec("set", -3, "write denyoom @string", writes!(set))
        .keys(FIRST, WRITE)
        .rpcs(&["ValueService/SetString"])
        .docs("string", "1.0.0", "Sets a string.",
            "key value [condition(NX|XX|IFEQ ifeq-value|IFNE ifne-value|IFDEQ ifdeq-digest|IFDNE ifdne-digest)] [GET] \
             [expiration(EX seconds:integer|PX milliseconds:integer|EXAT unix-time-seconds:unix-time|PXAT \
             unix-time-milliseconds:unix-time|KEEPTTL)]"),
    spec("setex", 4, "write denyoom @string", writes!(|it| setex(it, 1_000)))
        .keys(FIRST, WRITE)
        .docs("string", "2.0.0", "Sets a string that expires.", "key seconds:integer value"),
    spec("setnx", 3, "write denyoom fast @string", writes!(setnx, setnx_reply))
        .keys(FIRST, WRITE)
        .docs("string", "1.0.0", "Sets a string if its key does not exist.", "key value"),
    spec("setrange", 4, "write denyoom @string", writes!(setrange))
        .keys(FIRST, WRITE)
        .docs("string", "2.2.0", "Overwrites a part of a string.", "key offset:integer value"),
    spec("strlen", 2, "readonly fast @string", reads!(|it| it.key()?.then(StringRead::Length)))
        .keys(FIRST, ANY)
        .docs("string", "2.2.0", "Returns the length of a string.", "key"),
    spec("substr", 4, "readonly @string", reads!(getrange))
        .keys(FIRST, READ)
        .docs("string", "1.0.0", "Returns a part of a string.", "key start:integer end:integer"),
];

/// The options that compare the current string, each with `is_digest` and `if_equal`.
const COMPARISONS: [(&str, (bool, bool)); 4] =
    [("IFEQ", (false, true)), ("IFNE", (false, false)), ("IFDEQ", (true, true)), ("IFDNE", (true, false))];

fn plain_set(value: Blob, condition: Option<SetIf>, expiry: NewExpiry, get: bool) -> StringWrite {
    StringWrite::Set { value, condition, expiry, get }
}

/// Takes the options of SET or GETEX, and returns the expiry if they have one. `word` is the option for the expiry `of_word`,
/// and `take_other` takes any other option. As in Redis, the time is checked after all options.
fn options(
    request: &mut Request<'_>,
    (word, of_word): (&str, NewExpiry),
    mut take_other: impl FnMut(&mut Request<'_>) -> bool,
) -> Parsed<Option<NewExpiry>> {
    let mut time = None;
    let mut has_word = false;
    while !request.is_empty() {
        let is_allowed =
            |option: &TimeOption| !has_word && time.is_none_or(|(before, _): (TimeOption, _)| before.0 == option.0);
        if let Some(option) =
            TIME_OPTIONS.into_iter().find(|option| is_allowed(option) && request.take_option(option.0, 1))
        {
            time = Some((option, **request));
            request.next()?;
        } else if time.is_none() && request.take_word(word) {
            has_word = true;
        } else if !take_other(request) {
            return Err(ErrorReply::syntax());
        }
    }
    let Some(((_, unit_ms, kind), at_time)) = time else { return Ok(has_word.then_some(of_word)) };
    let at_end = std::mem::replace(&mut **request, at_time);
    let expiry = request.expiry(unit_ms, kind, 1)?;
    **request = at_end;
    Ok(Some(NewExpiry::Set(expiry)))
}

/// Takes NX or XX, unless `condition` is the other one.
fn take_condition(request: &mut Request<'_>, condition: &mut Option<SetIf>) -> bool {
    let is_next = |(word, given): &(&str, SetIf)| condition.is_none_or(|it| it == *given) && request.take_word(word);
    let given = [("NX", SetIf::Absent), ("XX", SetIf::Present)].into_iter().find(is_next);
    given.inspect(|(_, given)| *condition = Some(*given)).is_some()
}

fn take_comparison(request: &mut Request<'_>) -> Option<Comparison> {
    let (is_digest, if_equal) = request.take_one_of(&COMPARISONS)?;
    Some(Comparison { operand: request.blob().ok()?, is_digest, if_equal })
}

fn set(request: &mut Request<'_>) -> Parsed<StringWrite> {
    let value = request.key()?.blob()?;
    let mut condition = None;
    let mut comparison: Option<Comparison> = None;
    let mut get = false;
    let expiry = options(request, ("KEEPTTL", NewExpiry::Keep), |request| {
        if request.take_word("GET") {
            get = true;
            return true;
        }
        if take_condition(request, &mut condition) {
            return true;
        }
        // As in Redis, NX and XX may follow a comparison but not precede it, and only the same comparison may be repeated.
        let Some(given) = take_comparison(request) else { return false };
        let kind = |comparison: &Comparison| (comparison.is_digest, comparison.if_equal);
        let is_allowed = condition.is_none() && comparison.as_ref().is_none_or(|before| kind(before) == kind(&given));
        comparison = Some(given);
        is_allowed
    })?;
    let expiry = expiry.unwrap_or(NewExpiry::Remove);
    Ok(match comparison {
        Some(comparison) => StringWrite::CompareAndSet { value, condition, expiry, get, comparison },
        None => plain_set(value, condition, expiry, get),
    })
}

fn delex(request: &mut Request<'_>) -> Parsed<StringWrite> {
    match request.key()?.len() {
        0 => Ok(StringWrite::DeleteIf(None)),
        2 => {
            let comparison =
                take_comparison(request.after_check(|| (KeyRead::Encoding.into(), Some(Resp::Integer(0)))));
            let invalid = || ErrorReply::err("Invalid condition. Use IFEQ, IFNE, IFDEQ, or IFDNE");
            Ok(StringWrite::DeleteIf(Some(comparison.ok_or_else(invalid)?)))
        }
        _ => Err(ErrorReply::arity(request.name())),
    }
}

fn msetex(request: &mut Request<'_>) -> Parsed<StringWrite> {
    let count = request.count("invalid numkeys value")?;
    if request.len() < 2 * count {
        return Err(ErrorReply::err("wrong number of key-value pairs"));
    }
    let values = (0..count).map(|_| request.key()?.blob()).collect::<Parsed<_>>()?;
    let mut condition = None;
    let expiry = options(request, ("KEEPTTL", NewExpiry::Keep), |request| take_condition(request, &mut condition))?;
    Ok(StringWrite::SetManyAndExpire { values, condition, expiry: expiry.unwrap_or(NewExpiry::Remove) })
}

fn getex(request: &mut Request<'_>) -> Parsed<StringWrite> {
    let expiry = options(request.key()?, ("PERSIST", NewExpiry::Remove), |_| false);
    // Redis checks the words of the options before the key, and the time after it.
    if expiry.as_ref().is_err_and(|error| *error != ErrorReply::syntax()) {
        request.after_check(|| (StringRead::Get.into(), Some(Resp::Null)));
    }
    Ok(StringWrite::GetAndExpire(expiry?.unwrap_or(NewExpiry::Keep)))
}

fn setex(request: &mut Request<'_>, unit_ms: i64) -> Parsed<StringWrite> {
    let expiry = NewExpiry::Set(request.key()?.expiry(unit_ms, AfterMs, 1)?);
    Ok(plain_set(request.blob()?, None, expiry, false))
}

fn setnx(request: &mut Request<'_>) -> Parsed<StringWrite> {
    Ok(plain_set(request.key()?.blob()?, Some(SetIf::Absent), NewExpiry::Remove, false))
}

fn setnx_reply(command: &Command, outcome: &Outcome, _: &mut Payloads) -> Resp {
    reply_with(command, outcome, |result| Resp::Integer((!result.is_null()).into()))
}

fn mset(request: &mut Request<'_>, if_all_absent: bool) -> Parsed<StringWrite> {
    if !request.len().is_multiple_of(2) {
        return Err(ErrorReply::arity(request.name()));
    }
    let values = (0..request.len() / 2).map(|_| request.key()?.blob()).collect::<Parsed<_>>()?;
    Ok(StringWrite::SetMany { values, if_all_absent })
}

fn decrby(request: &mut Request<'_>) -> Parsed<StringWrite> {
    let increment = request.key()?.integer()?.checked_neg();
    increment.map(StringWrite::Increment).ok_or_else(|| ErrorReply::err("decrement would overflow"))
}

fn setrange(request: &mut Request<'_>) -> Parsed<StringWrite> {
    let offset = u64::try_from(request.key()?.integer()?).map_err(|_| ErrorReply::err("offset is out of range"))?;
    Ok(StringWrite::SetRange { offset, bytes: request.blob()? })
}

fn getrange(request: &mut Request<'_>) -> Parsed<StringRead> {
    Ok(StringRead::Range(request.key()?.integer()?, request.integer()?))
}
