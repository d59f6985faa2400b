//! Millstream's own commands for groups with a policy: XGROUP PAUSE and RESUME, XINFO POLICY, XEXTEND, XFAIL, XREDRIVE.

use crate::commands::{
    Answer, Command, Outcome, PauseGroup, Query, Redrive, Reply, Settle, SettleAction, Settlement, shortened_reason,
};
use crate::limits::{COUNT_MAX, IDS_MAX};
use crate::redis::arguments::{Arguments, ErrorReply, Parsed, interval_end, interval_start, number};
use crate::redis::call::{Call, Encoder};
use crate::redis::encode::{self, Payloads, integer};
use crate::redis::resp::Resp;
use crate::stream::group::policy::Policy;
use crate::stream::group::policy::filter::{FieldCondition, FieldTest};
use crate::types::entry_id::EntryId;
use crate::types::names::{ConsumerName, GroupName, StreamName};
use crate::types::refusal::Refusal;

pub(super) fn positive(arguments: &mut Arguments<'_>, option: &str) -> Parsed<u64> {
    let number = arguments.integer().ok().and_then(|number| u64::try_from(number).ok()).filter(|number| 0 < *number);
    number.ok_or_else(|| ErrorReply::err(format!("{option} must be a positive integer")))
}

pub(crate) fn pause(arguments: &mut Arguments<'_>, encode: Encoder) -> Parsed<Call> {
    Ok(Call::command(PauseGroup { stream: arguments.stream()?, group: arguments.group()?, paused: true }, encode))
}

pub(crate) fn resume(arguments: &mut Arguments<'_>, encode: Encoder) -> Parsed<Call> {
    Ok(Call::command(PauseGroup { stream: arguments.stream()?, group: arguments.group()?, paused: false }, encode))
}

/// XINFO POLICY.
pub(crate) fn info(arguments: &mut Arguments<'_>, encode: Encoder) -> Parsed<Call> {
    Ok(Call::command(Query::Policy { stream: arguments.stream()?, group: arguments.group()? }, encode))
}

pub(crate) fn info_reply(_: &Command, outcome: &Outcome, _: &mut Payloads) -> Resp {
    let info = match outcome {
        Ok(Reply::Answer(Answer::Policy(info))) => info,
        Ok(_) => return encode::mismatched(),
        Err(Refusal::GroupNotFound { stream, group }) => return encode::no_group_for_key(stream, group),
        Err(refusal) => return encode::refused(refusal),
    };
    let mut earlier = options(info.policy.clone().unwrap_or_default());
    let (expiry, newest, later) = (earlier.split_off(20), earlier.split_off(19), earlier.split_off(8));
    // Each release has added its fields at the end.
    let mut fields =
        vec![("has-policy", integer(info.policy.is_some().into())), ("paused", integer(info.paused.into()))];
    fields.extend(earlier);
    fields.extend([
        ("in-flight", integer(info.in_flight)),
        ("ready", integer(info.ready)),
        ("in-backoff", integer(info.in_backoff)),
        ("held", integer(info.held)),
        ("dead", integer(info.dead)),
        ("failed", integer(info.counters.failed)),
        ("leases-expired", integer(info.counters.leases_expired)),
        ("dead-lettered", integer(info.counters.dead_lettered)),
        ("redriven", integer(info.counters.redriven)),
    ]);
    fields.extend(later);
    fields.extend([
        ("filtered", integer(info.counters.filtered.unwrap_or(0))),
        ("deferred", integer(info.deferred.unwrap_or(0))),
        ("circuit-open", integer(info.is_circuit_open.into())),
        ("rate-limited", integer(info.is_rate_limited.into())),
    ]);
    fields.extend(newest);
    fields.push(("waiting", integer(info.waiting.unwrap_or(0))));
    fields.extend(info.last_passed_id.map(|id| ("last-passed-id", encode::id(id))));
    fields.extend(expiry);
    fields.push(("expired", integer(info.counters.expired.unwrap_or(0))));
    encode::map(fields)
}

pub(super) fn optional(number: Option<u64>) -> Resp {
    number.map_or(Resp::Null, integer)
}

/// The options of a policy with their names in replies.
pub(super) fn options(policy: Policy) -> Vec<(&'static str, Resp)> {
    let name = |name: Option<Vec<u8>>| name.map_or(Resp::Null, |name| Resp::Bulk(name.into()));
    let rate = policy.rate_limit.as_ref();
    vec![
        ("lease", optional(policy.lease_ms)),
        ("backoff-min", optional(policy.backoff.map(|backoff| backoff.min_ms))),
        ("backoff-max", optional(policy.backoff.map(|backoff| backoff.max_ms))),
        ("max-deliveries", optional(policy.max_deliveries)),
        ("dead-letter", policy.dead_letter_stream.map_or(Resp::Null, |name| encode::bulk(name.as_bytes()))),
        ("order-by", name(policy.ordering_key)),
        ("max-in-flight", optional(policy.max_in_flight)),
        ("consumer-in-flight", optional(policy.max_in_flight_per_consumer)),
        ("jitter", optional(policy.jitter_percent)),
        ("breaker-failures", optional(policy.circuit_breaker.map(|breaker| breaker.failures))),
        ("breaker-pause", optional(policy.circuit_breaker.map(|breaker| breaker.pause_ms))),
        ("filter", Resp::Array(policy.filter.iter().flatten().map(condition).collect())),
        ("rate", optional(rate.map(|rate| rate.entries))),
        ("rate-period", optional(rate.map(|rate| rate.period_ms))),
        ("rate-by", name(rate.and_then(|rate| rate.field.clone()))),
        ("burst", optional(rate.and_then(|rate| rate.burst))),
        ("priority", name(policy.priority_field)),
        ("fair-by", name(policy.fairness_field)),
        ("lookahead", optional(policy.lookahead)),
        ("tenant-in-flight", optional(policy.max_in_flight_per_tenant)),
        ("max-wait", optional(policy.max_wait_ms)),
        ("deadline", name(policy.deadline_field)),
    ]
}

/// XINFO WAITING.
pub(crate) fn waiting(arguments: &mut Arguments<'_>, encode: Encoder) -> Parsed<Call> {
    let (stream, group, start) = (arguments.stream()?, arguments.group()?, interval_start(arguments.next()?)?);
    let count = u32::try_from(positive(arguments, "the count")?).unwrap_or(u32::MAX);
    Ok(Call::command(Query::Waiting { stream, group, start, count }, encode))
}

pub(crate) fn waiting_reply(_: &Command, outcome: &Outcome, _: &mut Payloads) -> Resp {
    match outcome {
        Ok(Reply::Answer(Answer::Waiting(ids))) => Resp::Array(ids.iter().copied().map(encode::id).collect()),
        Ok(_) => encode::mismatched(),
        Err(refusal) => encode::refused(refusal),
    }
}

/// The field, the test, and its values.
fn condition(condition: &FieldCondition) -> Resp {
    let (test, values): (&str, Vec<&[u8]>) = match &condition.test {
        FieldTest::OneOf(values) => ("IN", values.iter().map(|value| &**value).collect()),
        FieldTest::Prefix(prefix) => ("PREFIX", vec![prefix]),
        FieldTest::Exists => ("EXISTS", Vec::new()),
    };
    Resp::Array([&condition.field, test.as_bytes()].into_iter().chain(values).map(encode::bulk).collect())
}

pub(crate) fn xextend(arguments: &mut Arguments<'_>, encode: Encoder) -> Parsed<Call> {
    let names = (arguments.stream()?, arguments.group()?, arguments.consumer()?);
    settle(names, &SettleAction::Extend, None, arguments, encode)
}

pub(crate) fn xfail(arguments: &mut Arguments<'_>, encode: Encoder) -> Parsed<Call> {
    let names = (arguments.stream()?, arguments.group()?, arguments.consumer()?);
    let reason = str::from_utf8(arguments.next()?).map_err(|_| ErrorReply::err("the reason must be UTF-8"))?;
    // Any text is a valid reason, but the ids that a node returns are never plain numbers.
    let looks_like_option = 2 <= arguments.len() && arguments.peek().is_some_and(|next| number(next).is_some());
    if looks_like_option && let Some(option) = ["WAIT", "DELAY"].iter().find(|it| it.eq_ignore_ascii_case(reason)) {
        return Err(ErrorReply::err(format!("a reason must precede {option}; it may be empty")));
    }
    let is_fatal = arguments.take_option("FATAL", 1);
    // Taken for a reason, the option would make a job run again that must not. In lower case, it is a likely text of an error.
    if reason == "FATAL" && !is_fatal {
        return Err(ErrorReply::err("a reason must precede FATAL; it may be empty"));
    }
    let reason = shortened_reason(reason);
    let delay_ms = milliseconds(arguments, "DELAY")?;
    let wait_ms = milliseconds(arguments, "WAIT")?;
    let holds_tenant = arguments.take_option("HOLDTENANT", 1);
    let action = match wait_ms {
        Some(_) if is_fatal || delay_ms.is_some() => {
            return Err(ErrorReply::err("WAIT cannot be combined with FATAL or DELAY"));
        }
        Some(_) => SettleAction::Wait { reason, holds_tenant },
        None if holds_tenant => return Err(ErrorReply::err("HOLDTENANT must follow WAIT and its milliseconds")),
        None if is_fatal => SettleAction::Reject(reason),
        None => SettleAction::Fail(reason),
    };
    settle(names, &action, delay_ms.or(wait_ms), arguments, encode)
}

/// The value of an option, if that is next.
fn milliseconds(arguments: &mut Arguments<'_>, option: &'static str) -> Parsed<Option<u64>> {
    if !arguments.take_option(option, 2) {
        return Ok(None);
    }
    let negative = |_| ErrorReply::err(format!("{option} must not be negative"));
    Ok(Some(u64::try_from(arguments.integer()?).map_err(negative)?))
}

fn settle(
    (stream, group, consumer): (StreamName, GroupName, ConsumerName),
    action: &SettleAction,
    delay_ms: Option<u64>,
    ids: &mut Arguments<'_>,
    encode: Encoder,
) -> Parsed<Call> {
    // Before the reason is copied for each id.
    Refusal::check_limit("ids", ids.len() as u64, IDS_MAX as u64).map_err(|it| ErrorReply::limit(it.to_string()))?;
    let settlements = ids
        .strict_ids()?
        .into_iter()
        .map(|id| Settlement { id, token: None, action: action.clone(), delay_ms })
        .collect();
    Ok(Call::command(Settle { stream, group, consumer, settlements }, encode))
}

/// The number of entries that the consumer still had.
pub(crate) fn settled_reply(command: &Command, outcome: &Outcome, _: &mut Payloads) -> Resp {
    match outcome {
        Ok(Reply::Settled(settled)) => integer(settled.accepted.iter().filter(|accepted| **accepted).count() as u64),
        Ok(_) => encode::mismatched(),
        Err(refusal) => match encode::refused(refusal) {
            // The refusal names the field, which both options set.
            Resp::Error(text) if is_wait(command) && names_delay(refusal) => {
                Resp::Error(text.replacen("DELAY", "WAIT", 1))
            }
            error => error,
        },
    }
}

fn is_wait(command: &Command) -> bool {
    matches!(command, Command::Settle(settle) if settle.has_wait())
}

fn names_delay(refusal: &Refusal) -> bool {
    let (Refusal::InvalidArgument { field, .. } | Refusal::LimitExceeded { field, .. }) = refusal else { return false };
    *field == "settlements.delay_ms"
}

pub(crate) fn xredrive(arguments: &mut Arguments<'_>, encode: Encoder) -> Parsed<Call> {
    let dead_letter_stream = arguments.stream()?;
    let stream = arguments.stream()?;
    let group = arguments.group()?;
    let mut start = EntryId::MIN;
    let mut end = EntryId::MAX;
    let mut count = COUNT_MAX;
    while !arguments.is_empty() {
        if arguments.take_option("START", 1) {
            start = interval_start(arguments.next()?)?;
        } else if arguments.take_option("END", 1) {
            end = interval_end(arguments.next()?)?;
        } else if arguments.take_option("COUNT", 1) {
            count = positive(arguments, "COUNT")?.min(COUNT_MAX.into()) as u32;
        } else {
            return Err(ErrorReply::syntax());
        }
    }
    Ok(Call::command(Redrive { stream, group, dead_letter_stream, start, end, count }, encode))
}

/// A cursor, which is 0-0 at the end as in XAUTOCLAIM, and the numbers of returned and of skipped dead letters.
pub(crate) fn xredrive_reply(_: &Command, outcome: &Outcome, _: &mut Payloads) -> Resp {
    match outcome {
        Ok(Reply::Redriven(it)) => {
            Resp::Array(vec![encode::id(it.next.unwrap_or(EntryId::MIN)), integer(it.redriven), integer(it.skipped)])
        }
        Ok(_) => encode::mismatched(),
        Err(refusal) => encode::refused(refusal),
    }
}
