//! Millstream's own commands for groups with a policy: XGROUP POLICY, PAUSE and RESUME, XINFO POLICY, XEXTEND, XFAIL, XREDRIVE.

use crate::commands::{
    Answer, Command, Outcome, PauseGroup, Query, Redrive, Reply, SetPolicy, Settle, SettleAction, Settlement,
};
use crate::limits::{COUNT_MAX, IDS_MAX, REASON_BYTES_MAX};
use crate::redis::arguments::{Arguments, ErrorReply, Parsed, interval_end, interval_start};
use crate::redis::call::{Call, Encoder};
use crate::redis::encode::{self, Payloads, integer};
use crate::redis::resp::Resp;
use crate::stream::group::policy::{Backoff, Policy};
use crate::types::entry_id::EntryId;
use crate::types::names::{ConsumerName, GroupName, StreamName};
use crate::types::refusal::Refusal;

/// XGROUP POLICY. The options replace the whole policy.
pub(crate) fn set_policy(arguments: &mut Arguments<'_>, encode: Encoder) -> Parsed<Call> {
    let stream = arguments.stream()?;
    let group = arguments.group()?;
    if arguments.len() == 1 && arguments.take_word("NONE") {
        return Ok(Call::command(SetPolicy { stream, group, policy: None }, encode));
    }
    let mut policy = Policy::default();
    while let Some(word) = arguments.peek() {
        let is_repeated = if arguments.take_option("LEASE", 1) {
            policy.lease_ms.replace(positive(arguments, "LEASE")?).is_some()
        } else if arguments.take_option("BACKOFF", 2) {
            let min_ms = positive(arguments, "BACKOFF")?;
            let max_ms = positive(arguments, "BACKOFF")?;
            policy.backoff.replace(Backoff { min_ms, max_ms }).is_some()
        } else if arguments.take_option("MAXDELIVERIES", 1) {
            policy.max_deliveries.replace(positive(arguments, "MAXDELIVERIES")?).is_some()
        } else if arguments.take_option("DEADLETTER", 1) {
            policy.dead_letter_stream.replace(arguments.stream()?).is_some()
        } else if arguments.take_option("ORDERBY", 1) {
            policy.ordering_key.replace(arguments.next()?.to_vec()).is_some()
        } else if arguments.take_option("MAXINFLIGHT", 1) {
            policy.max_in_flight.replace(positive(arguments, "MAXINFLIGHT")?).is_some()
        } else if arguments.take_option("CONSUMERINFLIGHT", 1) {
            policy.max_in_flight_per_consumer.replace(positive(arguments, "CONSUMERINFLIGHT")?).is_some()
        } else {
            return Err(arguments.invalid_tail("XGROUP"));
        };
        if is_repeated {
            return Err(ErrorReply::err(format!(
                "{} specified multiple times",
                String::from_utf8_lossy(word).to_uppercase()
            )));
        }
    }
    Ok(Call::command(SetPolicy { stream, group, policy: Some(policy) }, encode))
}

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
    let policy = info.policy.clone().unwrap_or_default();
    let optional = |number: Option<u64>| number.map_or(Resp::Null, integer);
    encode::map(vec![
        ("has-policy", integer(info.policy.is_some().into())),
        ("paused", integer(info.paused.into())),
        ("lease", optional(policy.lease_ms)),
        ("backoff-min", optional(policy.backoff.map(|backoff| backoff.min_ms))),
        ("backoff-max", optional(policy.backoff.map(|backoff| backoff.max_ms))),
        ("max-deliveries", optional(policy.max_deliveries)),
        ("dead-letter", policy.dead_letter_stream.map_or(Resp::Null, |name| encode::bulk(name.as_bytes()))),
        ("order-by", policy.ordering_key.map_or(Resp::Null, |name| Resp::Bulk(name.into()))),
        ("max-in-flight", optional(policy.max_in_flight)),
        ("consumer-in-flight", optional(policy.max_in_flight_per_consumer)),
        ("in-flight", integer(info.in_flight)),
        ("ready", integer(info.ready)),
        ("in-backoff", integer(info.in_backoff)),
        ("held", integer(info.held)),
        ("dead", integer(info.dead)),
        ("failed", integer(info.counters.failed)),
        ("leases-expired", integer(info.counters.leases_expired)),
        ("dead-lettered", integer(info.counters.dead_lettered)),
        ("redriven", integer(info.counters.redriven)),
    ])
}

pub(crate) fn xextend(arguments: &mut Arguments<'_>, encode: Encoder) -> Parsed<Call> {
    let names = (arguments.stream()?, arguments.group()?, arguments.consumer()?);
    settle(names, &SettleAction::Extend, arguments, encode)
}

pub(crate) fn xfail(arguments: &mut Arguments<'_>, encode: Encoder) -> Parsed<Call> {
    let names = (arguments.stream()?, arguments.group()?, arguments.consumer()?);
    let reason =
        String::from_utf8(arguments.next()?.to_vec()).map_err(|_| ErrorReply::err("the reason must be UTF-8"))?;
    Refusal::check_limit("reason", reason.len() as u64, REASON_BYTES_MAX as u64)
        .map_err(|it| ErrorReply::err(it.to_string()))?;
    let action =
        if arguments.take_option("FATAL", 1) { SettleAction::Reject(reason) } else { SettleAction::Fail(reason) };
    settle(names, &action, arguments, encode)
}

fn settle(
    (stream, group, consumer): (StreamName, GroupName, ConsumerName),
    action: &SettleAction,
    ids: &mut Arguments<'_>,
    encode: Encoder,
) -> Parsed<Call> {
    // Before the reason is copied for each id.
    Refusal::check_limit("ids", ids.len() as u64, IDS_MAX as u64).map_err(|it| ErrorReply::err(it.to_string()))?;
    let settlements =
        ids.strict_ids()?.into_iter().map(|id| Settlement { id, token: None, action: action.clone() }).collect();
    Ok(Call::command(Settle { stream, group, consumer, settlements }, encode))
}

/// The number of entries that the consumer still had.
pub(crate) fn settled_reply(_: &Command, outcome: &Outcome, _: &mut Payloads) -> Resp {
    match outcome {
        Ok(Reply::Settled(settled)) => integer(settled.accepted.iter().filter(|accepted| **accepted).count() as u64),
        Ok(_) => encode::mismatched(),
        Err(refusal) => encode::refused(refusal),
    }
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
