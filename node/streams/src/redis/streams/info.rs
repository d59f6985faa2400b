//! XLEN, XINFO.

use crate::commands::{Answer, Command, Outcome, Query, Reply};
use crate::limits::{BLOCK_ENTRIES, COUNT_MAX};
use crate::queries::{GroupInfo, PendingDetails, StreamDetails, StreamInfo};
use crate::redis::arguments::{Arguments, Parsed};
use crate::redis::call::{Call, Encoder};
use crate::redis::encode::{self, Payloads, entry, id, integer, map};
use crate::redis::resp::Resp;
use crate::types::entry::Entry;
use crate::types::entry_id::EntryId;
use crate::types::refusal::Refusal;

/// Redis's default of XINFO STREAM FULL.
const DETAILS_COUNT: u32 = 10;

pub(crate) fn xlen(arguments: &mut Arguments<'_>, encode: Encoder) -> Parsed<Call> {
    Ok(Call::command(Query::Length(arguments.stream()?), encode))
}

pub(crate) fn xlen_reply(_: &Command, outcome: &Outcome, _: &mut Payloads) -> Resp {
    match outcome {
        Ok(Reply::Answer(Answer::Length(length))) => integer(*length),
        Ok(_) => encode::mismatched(),
        Err(Refusal::StreamNotFound { .. }) => Resp::Integer(0),
        Err(refusal) => encode::refused(refusal),
    }
}

/// `key [FULL [COUNT n]]`.
pub(crate) fn stream(arguments: &mut Arguments<'_>, encode: Encoder) -> Parsed<Call> {
    let stream = arguments.stream()?;
    Ok(match details(arguments) {
        Ok(None) => Call::command(Query::Stream(stream), encode),
        Ok(Some(count)) => Call::command(Query::Details { stream, count }, encode),
        // Redis looks up the key before it checks the rest.
        Err(error) => Call::presence(stream, None, Resp::Error("ERR no such key".into()), Err(error)),
    })
}

/// The number of entries, and of pending entries of each group and consumer; `None` without FULL.
fn details(arguments: &mut Arguments<'_>) -> Parsed<Option<u32>> {
    if arguments.is_empty() {
        return Ok(None);
    }
    if !arguments.take_word("FULL") || !matches!(arguments.len(), 0 | 2) {
        return Err(arguments.invalid_tail("XINFO"));
    }
    if arguments.is_empty() {
        return Ok(Some(DETAILS_COUNT));
    }
    if !arguments.take_option("COUNT", 1) {
        return Err(arguments.invalid_tail("XINFO"));
    }
    Ok(Some(match arguments.integer()? {
        0 => COUNT_MAX,
        // As in Redis.
        count if count < 0 => DETAILS_COUNT,
        count => u32::try_from(count).unwrap_or(u32::MAX).min(COUNT_MAX),
    }))
}

pub(crate) fn stream_reply(_: &Command, outcome: &Outcome, payloads: &mut Payloads) -> Resp {
    match outcome {
        Ok(Reply::Answer(Answer::Stream { info, ids })) => {
            // The answer of a transaction has a limit, which may leave out an end.
            if 0 < info.length && ids.len() < 2 {
                return encode::too_large_for_transaction();
            }
            let mut fields = head(info);
            fields.push(("groups", integer(info.groups)));
            // If there is one entry, it is both the first and the last.
            let found: Vec<_> = ids.iter().map(|_| payloads.next().flatten()).collect();
            let end = |at: Option<&Option<Entry>>| at.and_then(Option::as_ref).map_or(Resp::Null, entry);
            fields.push(("first-entry", end(found.first())));
            fields.push(("last-entry", end(found.last())));
            map(fields)
        }
        Ok(Reply::Answer(Answer::Details { details, ids })) => {
            let mut fields = head(&details.info);
            fields.push(("entries", encode::entries(ids, payloads)));
            fields.push(("groups", all_groups(details)));
            map(fields)
        }
        Ok(_) => encode::mismatched(),
        Err(refusal) => encode::refused(refusal),
    }
}

/// The common part of XINFO STREAM and its FULL form. Millstream has no radix trees; clients look for Redis's names, so these
/// stand for as many nodes as Redis would have after the same appends and trims.
fn head(info: &StreamInfo) -> Vec<(&'static str, Resp)> {
    let size = BLOCK_ENTRIES as u64;
    let removed = info.entries_added.saturating_sub(info.length);
    let nodes = if info.length == 0 { 0 } else { (removed + info.length).div_ceil(size) - removed / size };
    vec![
        ("length", integer(info.length)),
        ("radix-tree-keys", integer(nodes)),
        ("radix-tree-nodes", integer(nodes + 1)),
        ("last-generated-id", id(info.last_id)),
        ("max-deleted-entry-id", id(info.max_deleted_id)),
        ("entries-added", integer(info.entries_added)),
        ("recorded-first-entry-id", id(info.first.unwrap_or(EntryId::MIN))),
        ("idmp-duration", integer(info.config.idempotency_duration_s.into())),
        ("idmp-maxsize", integer(info.config.idempotency_keys_max.into())),
        ("pids-tracked", integer(info.producers)),
        ("iids-tracked", integer(info.idempotency_keys)),
        ("iids-added", integer(info.idempotency_keys_added)),
        ("iids-duplicates", integer(info.idempotency_duplicates)),
    ]
}

fn all_groups(details: &StreamDetails) -> Resp {
    let groups = details.groups.iter().map(|group| {
        let pending = |row: &PendingDetails| {
            let consumer = row.consumer.as_ref().map_or(&[][..], |consumer| consumer.as_bytes());
            Resp::Array(vec![
                id(row.id),
                encode::bulk(consumer),
                integer(row.delivered_ms),
                integer(row.delivery_count),
            ])
        };
        let consumers = group.consumers.iter().map(|consumer| {
            let pending = |row: &PendingDetails| {
                Resp::Array(vec![id(row.id), integer(row.delivered_ms), integer(row.delivery_count)])
            };
            map(vec![
                ("name", encode::bulk(consumer.consumer.as_bytes())),
                ("seen-time", integer(consumer.seen_ms)),
                ("active-time", consumer.active_ms.map_or(Resp::Integer(-1), integer)),
                ("pel-count", integer(consumer.pending_count)),
                ("pending", Resp::Array(consumer.pending.iter().map(pending).collect())),
            ])
        });
        map(vec![
            ("name", encode::bulk(group.info.group.as_bytes())),
            ("last-delivered-id", id(group.info.last_delivered_id)),
            ("entries-read", group.info.entries_read.map_or(Resp::Null, integer)),
            ("lag", group.info.lag.map_or(Resp::Null, integer)),
            ("pel-count", integer(group.info.pending)),
            ("nacked-count", integer(group.info.released)),
            ("pending", Resp::Array(group.pending.iter().map(pending).collect())),
            ("consumers", Resp::Array(consumers.collect())),
        ])
    });
    Resp::Array(groups.collect())
}

pub(crate) fn groups(arguments: &mut Arguments<'_>, encode: Encoder) -> Parsed<Call> {
    Ok(Call::command(Query::Groups { stream: arguments.stream()?, after: None, count: u32::MAX }, encode))
}

pub(crate) fn groups_reply(_: &Command, outcome: &Outcome, _: &mut Payloads) -> Resp {
    let group = |group: &GroupInfo| {
        map(vec![
            ("name", encode::bulk(group.group.as_bytes())),
            ("consumers", integer(group.consumers)),
            ("pending", integer(group.pending)),
            ("last-delivered-id", id(group.last_delivered_id)),
            ("entries-read", group.entries_read.map_or(Resp::Null, integer)),
            ("lag", group.lag.map_or(Resp::Null, integer)),
        ])
    };
    match outcome {
        Ok(Reply::Answer(Answer::Groups { groups, .. })) => Resp::Array(groups.iter().map(group).collect()),
        Ok(_) => encode::mismatched(),
        Err(refusal) => encode::refused(refusal),
    }
}

pub(crate) fn consumers(arguments: &mut Arguments<'_>, encode: Encoder) -> Parsed<Call> {
    let stream = arguments.stream()?;
    let group = arguments.group()?;
    Ok(Call::command(Query::Consumers { stream, group, after: None, count: u32::MAX }, encode))
}

pub(crate) fn consumers_reply(_: &Command, outcome: &Outcome, _: &mut Payloads) -> Resp {
    match outcome {
        Ok(Reply::Answer(Answer::Consumers { consumers, .. })) => {
            let rows = consumers.iter().map(|consumer| {
                map(vec![
                    ("name", encode::bulk(consumer.consumer.as_bytes())),
                    ("pending", integer(consumer.pending)),
                    ("idle", integer(consumer.idle_ms)),
                    ("inactive", consumer.inactive_ms.map_or(Resp::Integer(-1), integer)),
                ])
            });
            Resp::Array(rows.collect())
        }
        Ok(_) => encode::mismatched(),
        Err(Refusal::GroupNotFound { stream, group }) => encode::no_group_for_key(stream, group),
        Err(refusal) => encode::refused(refusal),
    }
}
