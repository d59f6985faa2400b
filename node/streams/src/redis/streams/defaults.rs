//! XDEFAULTS, which is Millstream's own.

use super::capacity::{self, take_limit};
use super::policy::{self, optional};
use super::{append, policy_options};
use crate::commands::{Answer, ApplyDefaults, Command, Outcome, Query, Reply, SetDefaults, Setting, SettingChange};
use crate::keyspace::defaults::Defaults;
use crate::redis::arguments::{Arguments, ErrorReply, Parsed};
use crate::redis::call::{Call, Encoder};
use crate::redis::encode::{self, Payloads, integer};
use crate::redis::resp::Resp;
use crate::stream::config::Retention;
use crate::stream::references::References;
use crate::types::blob::Blob;
use crate::types::segment::LocalLimits;

/// The settings replace all earlier ones of the pattern.
pub(crate) fn set(arguments: &mut Arguments<'_>, encode: Encoder) -> Parsed<Call> {
    let (pattern, mut defaults) = (arguments.pattern()?, Box::<Defaults>::default());
    while take_setting(arguments, "RETENTION", &mut defaults.retention, retention)?
        || take_setting(arguments, "CAPACITY", &mut defaults.capacity, capacity::limits)?
        || take_setting(arguments, "OFFLOAD", &mut defaults.offload, offload)?
        || take_setting(arguments, "POLICY", &mut defaults.policy, |it| Ok(policy_options::options(it, false)?.0))?
        || take_key_field(arguments, &mut defaults.key_field)?
    {}
    if !arguments.is_empty() {
        return Err(ErrorReply::err(
            "syntax error, expected RETENTION, CAPACITY, OFFLOAD, POLICY or KEYFIELD, each with its options",
        ));
    }
    Ok(Call::command(SetDefaults { pattern, defaults: Some(defaults) }, encode))
}

/// Takes a word with its options or with NONE, if that word comes next. Returns true then.
fn take_setting<T: Default + PartialEq>(
    arguments: &mut Arguments<'_>,
    word: &str,
    setting: &mut Option<T>,
    parse: fn(&mut Arguments<'_>) -> Parsed<T>,
) -> Parsed<bool> {
    if !arguments.take_word(word) {
        return Ok(false);
    }
    let value = if arguments.take_word("NONE") {
        Some(T::default())
    } else {
        Some(parse(arguments)?).filter(|it| *it != T::default())
    };
    let value =
        value.ok_or_else(|| ErrorReply::err(format!("syntax error, expected the options of {word}, or NONE")))?;
    setting.replace(value).map_or(Ok(true), |_| Err(ErrorReply::err(format!("{word} specified multiple times"))))
}

/// `KEYFIELD field`. NONE could be the name of a field, so an empty name takes its place.
fn take_key_field(arguments: &mut Arguments<'_>, setting: &mut Option<Blob>) -> Parsed<bool> {
    if !arguments.take_option("KEYFIELD", 1) {
        return Ok(false);
    }
    let earlier = setting.replace(arguments.next()?.into());
    earlier.map_or(Ok(true), |_| Err(ErrorReply::err("KEYFIELD specified multiple times")))
}

/// `[MAXLEN entries] [MAXAGE ms] [MAXBYTES bytes] [KEEPREF|DELREF|ACKED]`.
fn retention(arguments: &mut Arguments<'_>) -> Parsed<Retention> {
    let mut retention = Retention::default();
    let Retention { max_length, max_age_ms, max_bytes, .. } = &mut retention;
    let mut limits = [("MAXLEN", max_length), ("MAXAGE", max_age_ms), ("MAXBYTES", max_bytes)];
    let before = append::references(arguments);
    while take_limit(arguments, &mut limits)? {}
    let retention = retention.naming(before.or_else(|| append::references(arguments)));
    retention
        .has_limit()
        .then_some(retention)
        .ok_or_else(|| ErrorReply::err("RETENTION needs MAXLEN, MAXAGE, MAXBYTES or NONE"))
}

/// `[KEEPAGE ms] [KEEPBYTES bytes]`.
fn offload(arguments: &mut Arguments<'_>) -> Parsed<LocalLimits> {
    let mut limits = LocalLimits::default();
    while take_limit(arguments, &mut [("KEEPAGE", &mut limits.max_age_ms), ("KEEPBYTES", &mut limits.max_bytes)])? {}
    Ok(limits)
}

pub(crate) fn delete(arguments: &mut Arguments<'_>, encode: Encoder) -> Parsed<Call> {
    Ok(Call::command(SetDefaults { pattern: arguments.pattern()?, defaults: None }, encode))
}

pub(crate) fn list(_: &mut Arguments<'_>, encode: Encoder) -> Parsed<Call> {
    Ok(Call::command(Query::Defaults { start: "".into() }, encode))
}

pub(crate) fn list_reply(_: &Command, outcome: &Outcome, _: &mut Payloads) -> Resp {
    match outcome {
        Ok(Reply::Answer(Answer::Defaults(page))) if page.next.is_some() => {
            Resp::Error("ERR the reply is too large; use `millstream defaults list`".into())
        }
        Ok(Reply::Answer(Answer::Defaults(page))) => Resp::Array(page.defaults.iter().map(describe).collect()),
        Ok(_) => encode::mismatched(),
        Err(refusal) => encode::refused(refusal),
    }
}

fn describe((pattern, defaults): &(Blob, Defaults)) -> Resp {
    let retention = defaults.retention.map(|Retention { max_length, min_id, max_age_ms, max_bytes, references }| {
        let references = match references {
            References::Keep => encode::text("KEEPREF"),
            References::Delete => encode::text("DELREF"),
            References::Acked => encode::text("ACKED"),
            References::Spare => Resp::Null,
        };
        vec![
            ("max-length", optional(max_length)),
            ("min-id", min_id.map_or(Resp::Null, encode::id)),
            ("max-age", optional(max_age_ms)),
            ("max-bytes", optional(max_bytes)),
            ("references", references),
        ]
    });
    let offload =
        defaults.offload.map(|it| vec![("keep-age", optional(it.max_age_ms)), ("keep-bytes", optional(it.max_bytes))]);
    encode::map(vec![
        ("pattern", encode::bulk(pattern)),
        ("retention", retention.map_or(Resp::Null, encode::map)),
        ("capacity", defaults.capacity.map(capacity::fields).map_or(Resp::Null, encode::map)),
        ("offload", offload.map_or(Resp::Null, encode::map)),
        ("policy", defaults.policy.clone().map(policy::options).map_or(Resp::Null, encode::map)),
        ("key-field", defaults.key_field.as_deref().map_or(Resp::Null, encode::bulk)),
    ])
}

pub(crate) fn apply(arguments: &mut Arguments<'_>, encode: Encoder) -> Parsed<Call> {
    Ok(Call::command(step(arguments, false)?, encode))
}

pub(crate) fn preview(arguments: &mut Arguments<'_>, encode: Encoder) -> Parsed<Call> {
    Ok(Call::command(step(arguments, true)?, encode))
}

fn step(arguments: &mut Arguments<'_>, is_preview: bool) -> Parsed<ApplyDefaults> {
    let pattern = arguments.pattern()?;
    let cursor = arguments.integer().ok().and_then(|cursor| u64::try_from(cursor).ok());
    Ok(ApplyDefaults { pattern, cursor: cursor.ok_or_else(|| ErrorReply::err("invalid cursor"))?, is_preview })
}

/// A cursor, which is 0 at the end as in SCAN, and the changes.
pub(crate) fn apply_reply(_: &Command, outcome: &Outcome, _: &mut Payloads) -> Resp {
    let describe = |SettingChange { stream, setting, replaces, problem }: &SettingChange| {
        encode::map(vec![
            ("key", encode::bulk(stream.as_bytes())),
            ("db", integer(stream.db().into())),
            ("setting", encode::text(setting.name())),
            ("group", if let Setting::Policy(group) = setting { encode::bulk(group.as_bytes()) } else { Resp::Null }),
            ("entries-beyond", if let Setting::Retention(entries) = setting { integer(*entries) } else { Resp::Null }),
            ("replaces", integer((*replaces).into())),
            ("problem", problem.as_deref().map_or(Resp::Null, encode::text)),
        ])
    };
    match outcome {
        Ok(Reply::DefaultsApplied(it)) => {
            Resp::Array(vec![integer(it.cursor), Resp::Array(it.changes.iter().map(describe).collect())])
        }
        Ok(_) => encode::mismatched(),
        Err(refusal) => encode::refused(refusal),
    }
}
