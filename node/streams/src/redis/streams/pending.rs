//! XPENDING, XCLAIM, XAUTOCLAIM, XNACK.

use crate::commands::{Answer, AutoClaim, Claim, Command, DeliveryTime, Nack, NackMode, Outcome, Query, Reply};
use crate::limits::COUNT_MAX;
use crate::queries::PendingQuery;
use crate::redis::arguments::{self, Arguments, ErrorReply, Parsed, interval_end, interval_start, strict_id};
use crate::redis::call::{Call, Encoder};
use crate::redis::encode::{self, Payloads, integer};
use crate::redis::resp::Resp;
use crate::types::entry_id::EntryId;
use crate::types::names::{GroupName, StreamName};
use crate::types::refusal::Refusal;

/// Redis's default of XAUTOCLAIM.
const AUTO_CLAIM_COUNT: u32 = 100;

pub(crate) fn xpending(arguments: &mut Arguments<'_>, encode: Encoder) -> Parsed<Call> {
    let name = arguments.next()?;
    let group_name = arguments.next()?;
    if arguments.is_empty() {
        let (stream, group) = named(arguments, name, group_name)?;
        return Ok(Call::command(Query::PendingSummary { stream, group }, encode));
    }
    if arguments.len() < 3 || 6 < arguments.len() {
        return Err(ErrorReply::syntax());
    }
    let mut min_idle_ms = 0;
    if arguments.take_word("IDLE") {
        min_idle_ms = at_least_zero(arguments.integer()?);
        if arguments.len() < 3 {
            return Err(ErrorReply::syntax());
        }
    }
    let start = arguments.next()?;
    let end = arguments.next()?;
    let count = arguments.integer()?;
    let start = interval_start(start)?;
    let end = interval_end(end)?;
    let consumer = if !arguments.is_empty() { Some(arguments.consumer()?) } else { None };
    let (stream, group) = named(arguments, name, group_name)?;
    if count <= 0 {
        let missing = encode::no_group(&stream, &group);
        return Ok(Call::presence(stream, Some(group), missing, Ok(Resp::Array(Vec::new()))));
    }
    let count = u32::try_from(count).unwrap_or(u32::MAX);
    let query = PendingQuery { stream, group, start, end, count, consumer, min_idle_ms };
    Ok(Call::command(Query::Pending(query), encode))
}

/// A summary, or a row for each entry.
pub(crate) fn xpending_reply(_: &Command, outcome: &Outcome, _: &mut Payloads) -> Resp {
    match outcome {
        Ok(Reply::Answer(Answer::PendingSummary(summary))) => {
            let consumers = summary.consumers.iter().map(|row| {
                // The count is a string, as in Redis.
                Resp::Array(vec![encode::bulk(row.consumer.as_bytes()), Resp::text(row.count.to_string())])
            });
            let consumers: Vec<_> = consumers.collect();
            Resp::Array(vec![
                integer(summary.count),
                summary.min_id.map_or(Resp::Null, encode::id),
                summary.max_id.map_or(Resp::Null, encode::id),
                if summary.count == 0 { Resp::NullArray } else { Resp::Array(consumers) },
            ])
        }
        Ok(Reply::Answer(Answer::Pending(page))) => {
            let rows = page.entries.iter().map(|row| {
                let consumer = row.consumer.as_ref().map_or(&[][..], |consumer| consumer.as_bytes());
                let idle = row.idle_ms.map_or(Resp::Integer(-1), integer);
                Resp::Array(vec![encode::id(row.id), encode::bulk(consumer), idle, integer(row.delivery_count)])
            });
            Resp::Array(rows.collect())
        }
        Ok(_) => encode::mismatched(),
        Err(refusal) => encode::refused(refusal),
    }
}

pub(crate) fn xclaim(arguments: &mut Arguments<'_>, encode: Encoder) -> Parsed<Call> {
    let name = arguments.next()?;
    let group_name = arguments.next()?;
    let (stream, group) = named(arguments, name, group_name)?;
    Ok(match claim(arguments, &stream, &group) {
        Ok(claim) => Call::command(claim, encode),
        Err(error) => if_group_exists(stream, group, error),
    })
}

/// The claimed entries, or their ids with JUSTID.
pub(crate) fn xclaim_reply(command: &Command, outcome: &Outcome, payloads: &mut Payloads) -> Resp {
    match (command, outcome) {
        (Command::Claim(claim), Ok(Reply::Claimed(claimed))) => claimed_entries(&claimed.ids, claim.ids_only, payloads),
        (_, Ok(_)) => encode::mismatched(),
        (_, Err(refusal)) => encode::refused(refusal),
    }
}

fn claimed_entries(ids: &[EntryId], ids_only: bool, payloads: &mut Payloads) -> Resp {
    match ids_only {
        true => Resp::Array(ids.iter().copied().map(encode::id).collect()),
        false => encode::entries(ids, payloads),
    }
}

fn claim(arguments: &mut Arguments<'_>, stream: &StreamName, group: &GroupName) -> Parsed<Claim> {
    let consumer = arguments.consumer()?;
    let min_idle = arguments.integer_or("Invalid min-idle-time argument for XCLAIM")?;
    let mut ids = Vec::new();
    // All arguments up to the first that is no id.
    while let Some(id) = arguments.peek().and_then(|id| strict_id(id, 0).ok()) {
        ids.push(id);
        arguments.next()?;
    }
    let mut claim = Claim {
        stream: stream.clone(),
        group: group.clone(),
        consumer,
        min_idle_ms: at_least_zero(min_idle),
        ids,
        delivery_time: DeliveryTime::Now,
        delivery_count: None,
        force: false,
        ids_only: false,
        last_id: None,
        is_continuation: false,
    };
    while let Some(word) = arguments.peek() {
        if arguments.take_word("FORCE") {
            claim.force = true;
        } else if arguments.take_word("JUSTID") {
            claim.ids_only = true;
        } else if arguments.take_option("IDLE", 1) {
            let idle = arguments.integer_or("Invalid IDLE option argument for XCLAIM")?;
            claim.delivery_time = u64::try_from(idle).map_or(DeliveryTime::Now, DeliveryTime::IdleMs);
        } else if arguments.take_option("TIME", 1) {
            let time = arguments.integer_or("Invalid TIME option argument for XCLAIM")?;
            claim.delivery_time = u64::try_from(time).map_or(DeliveryTime::Now, DeliveryTime::UnixMs);
        } else if arguments.take_option("RETRYCOUNT", 1) {
            let count = arguments.integer_or("Invalid RETRYCOUNT option argument for XCLAIM")?;
            // Redis ignores a negative count.
            claim.delivery_count = u64::try_from(count).ok();
        } else if arguments.take_option("LASTID", 1) {
            claim.last_id = Some(arguments.strict_id()?);
        } else {
            let word = String::from_utf8_lossy(word);
            return Err(ErrorReply::err(format!("Unrecognized XCLAIM option '{word}'")));
        }
    }
    Ok(claim)
}

pub(crate) fn xautoclaim(arguments: &mut Arguments<'_>, encode: Encoder) -> Parsed<Call> {
    let name = arguments.next()?;
    let group_name = arguments.next()?;
    let consumer = arguments.consumer()?;
    let min_idle = arguments.integer_or("Invalid min-idle-time argument for XAUTOCLAIM")?;
    let start = interval_start(arguments.next()?)?;
    let mut count = AUTO_CLAIM_COUNT;
    let mut ids_only = false;
    while !arguments.is_empty() {
        if arguments.take_option("COUNT", 1) {
            const POSITIVE: &str = "COUNT must be > 0";
            let wanted = arguments.integer_or(POSITIVE)?;
            if !(1..=i64::MAX / 16).contains(&wanted) {
                return Err(ErrorReply::err(POSITIVE));
            }
            count = u32::try_from(wanted).unwrap_or(u32::MAX).min(COUNT_MAX);
        } else if arguments.take_word("JUSTID") {
            ids_only = true;
        } else {
            return Err(ErrorReply::syntax());
        }
    }
    let (stream, group) = named(arguments, name, group_name)?;
    let min_idle_ms = at_least_zero(min_idle);
    let command = AutoClaim { stream, group, consumer, min_idle_ms, start, count, ids_only };
    Ok(Call::command(command, encode))
}

/// A cursor, the claimed entries, and the ids of those that have been deleted.
pub(crate) fn xautoclaim_reply(command: &Command, outcome: &Outcome, payloads: &mut Payloads) -> Resp {
    match (command, outcome) {
        (Command::AutoClaim(claim), Ok(Reply::AutoClaimed(claimed))) => Resp::Array(vec![
            encode::id(claimed.cursor),
            claimed_entries(&claimed.ids, claim.ids_only, payloads),
            Resp::Array(claimed.deleted.iter().copied().map(encode::id).collect()),
        ]),
        (_, Ok(_)) => encode::mismatched(),
        (_, Err(refusal)) => encode::refused(refusal),
    }
}

pub(crate) fn xnack(arguments: &mut Arguments<'_>, encode: Encoder) -> Parsed<Call> {
    let name = arguments.next()?;
    let group_name = arguments.next()?;
    let (stream, group) = named(arguments, name, group_name)?;
    Ok(match nack(arguments, &stream, &group) {
        Ok(nack) => Call::command(nack, encode),
        Err(error) => if_group_exists(stream, group, error),
    })
}

/// The number of released entries.
pub(crate) fn xnack_reply(command: &Command, outcome: &Outcome, _: &mut Payloads) -> Resp {
    match (command, outcome) {
        (_, Ok(Reply::Nacked(nacked))) => integer(nacked.released),
        (_, Ok(_)) => encode::mismatched(),
        (Command::Nack(nack), Err(Refusal::StreamNotFound { stream })) => encode::no_group(stream, &nack.group),
        (_, Err(refusal)) => encode::refused(refusal),
    }
}

fn nack(arguments: &mut Arguments<'_>, stream: &StreamName, group: &GroupName) -> Parsed<Nack> {
    let modes = [("SILENT", NackMode::Silent), ("FAIL", NackMode::Fail), ("FATAL", NackMode::Fatal)];
    let mode = modes.into_iter().find(|(word, _)| arguments.take_word(word)).map(|(_, mode)| mode);
    let mode = mode.ok_or_else(|| ErrorReply::err("mode must be SILENT, FAIL, or FATAL"))?;
    let mut ids = None;
    let mut delivery_count = None;
    let mut force = false;
    while let Some(word) = arguments.peek() {
        if arguments.take_option("IDS", 1) {
            const POSITIVE: &str = "numids must be a positive integer";
            let count = arguments.integer_or(POSITIVE)?;
            let count = usize::try_from(count).ok().filter(|count| (1..=i32::MAX as usize).contains(count));
            let count = count.ok_or_else(|| ErrorReply::err(POSITIVE))?;
            let given = arguments.rest().get(..count);
            let given = given.ok_or_else(|| ErrorReply::err("number of IDs doesn't match numids"))?;
            ids = Some(given);
            for _ in given {
                arguments.next()?;
            }
        } else if arguments.take_option("RETRYCOUNT", 1) {
            let negative = |_| ErrorReply::err("Invalid RETRYCOUNT value, must be >= 0");
            delivery_count = Some(u64::try_from(arguments.integer()?).map_err(negative)?);
        } else if arguments.take_word("FORCE") {
            force = true;
        } else {
            let word = String::from_utf8_lossy(word);
            return Err(ErrorReply::err(format!("Unrecognized XNACK option '{word}'")));
        }
    }
    let ids = ids.ok_or_else(|| ErrorReply::err("syntax error, expected IDS keyword"))?;
    // Redis checks the ids after the options.
    let ids = ids.iter().map(|id| strict_id(id, 0)).collect::<Parsed<_>>()?;
    Ok(Nack {
        stream: stream.clone(),
        group: group.clone(),
        ids,
        mode,
        delivery_count,
        force,
        skip_released: false,
        consumer: None,
    })
}

fn named(arguments: &Arguments<'_>, stream: &[u8], group: &[u8]) -> Parsed<(StreamName, GroupName)> {
    Ok((arguments.key_named(stream)?, arguments::group(group)?))
}

/// An error in the arguments, which Redis checks only after it has found the group.
fn if_group_exists(stream: StreamName, group: GroupName, error: ErrorReply) -> Call {
    let missing = encode::no_group(&stream, &group);
    Call::presence(stream, Some(group), missing, Err(error))
}

/// Redis takes times below 0 for 0.
fn at_least_zero(number: i64) -> u64 {
    u64::try_from(number).unwrap_or(0)
}
