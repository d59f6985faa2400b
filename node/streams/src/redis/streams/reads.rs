//! XRANGE, XREVRANGE, XREAD, XREADGROUP.

use std::time::Duration;

use bytes::Bytes;

use crate::commands::{
    Answer, Command, Delivered, DeliveredEntry, GroupRead, GroupReadFrom, Outcome, Query, ReadFrom, ReadGroup,
    ReadStreams, Reply, StreamRead,
};
use crate::limits::COUNT_MAX;
use crate::queries::RangeQuery;
use crate::redis::arguments::{Arguments, ErrorReply, Parsed, interval_end, interval_start, strict_id};
use crate::redis::call::{Call, Encoder, Operation, Wait, Wanted};
use crate::redis::encode::{self, Payloads, bulk, integer, lossy};
use crate::redis::resp::Resp;
use crate::types::entry_id::EntryId;
use crate::types::names::{ConsumerName, GroupName, StreamName};
use crate::types::refusal::Refusal;

pub(crate) fn xrange(arguments: &mut Arguments<'_>, _: Encoder) -> Parsed<Call> {
    range(arguments, false)
}

pub(crate) fn xrevrange(arguments: &mut Arguments<'_>, _: Encoder) -> Parsed<Call> {
    range(arguments, true)
}

fn range(arguments: &mut Arguments<'_>, reverse: bool) -> Parsed<Call> {
    let name = arguments.next()?;
    let first = arguments.next()?;
    let second = arguments.next()?;
    let (start, end) = if reverse { (second, first) } else { (first, second) };
    let start = interval_start(start)?;
    let end = interval_end(end)?;
    let mut count = None;
    while !arguments.is_empty() {
        if !arguments.take_option("COUNT", 1) {
            return Err(ErrorReply::syntax());
        }
        count = Some(arguments.integer()?);
    }
    let stream = arguments.key_named(name)?;
    if count.is_some_and(|count| count <= 0) {
        // As in Redis: an empty array for a missing stream, and null for no entries of an existing one.
        let missing = Resp::Array(Vec::new());
        let present = Resp::NullArray;
        return Ok(Call::presence(stream, None, missing, Ok(present)));
    }
    let count = count.and_then(|count| u64::try_from(count).ok());
    let at_once = count.and_then(|count| u32::try_from(count).ok()).map_or(COUNT_MAX, |count| count.min(COUNT_MAX));
    Ok(Call::Range { query: RangeQuery { stream, start, end, reverse, count: at_once, key: None }, count })
}

/// The reply within MULTI.
pub(crate) fn range_reply(_: &Command, outcome: &Outcome, payloads: &mut Payloads) -> Resp {
    match outcome {
        Ok(Reply::Answer(Answer::Entries { ids, .. })) => encode::entries(ids, payloads),
        Ok(_) => encode::mismatched(),
        Err(refusal) => encode::refused(refusal),
    }
}

/// The options of both XREAD and XREADGROUP.
#[derive(Default)]
struct Options {
    group: Option<(GroupName, ConsumerName)>,
    /// 0 or less: no limit.
    count: i64,
    total_max: Option<i64>,
    bytes_max: Option<i64>,
    wait: Option<Wait>,
    claim_min_idle_ms: Option<u64>,
    no_ack: bool,
}

pub(crate) fn xread(arguments: &mut Arguments<'_>, _: Encoder) -> Parsed<Call> {
    let (options, names, ids) = options(arguments, "xread")?;
    let mut streams = Vec::with_capacity(names.len());
    for (name, id) in names.iter().zip(ids) {
        let from = match &**id {
            b"$" => ReadFrom::New,
            b"+" => ReadFrom::Last,
            b">" => {
                let text = "The > ID can be specified only when calling XREADGROUP using the GROUP <group> <consumer> \
                            option.";
                return Err(ErrorReply::err(text));
            }
            id => ReadFrom::After(strict_id(id, 0)?),
        };
        streams.push(StreamRead { stream: arguments.key_named(name)?, from });
    }
    let (count, total_max, bytes_max) = options.bounds()?;
    let read = ReadStreams { streams, count, total_max, bytes_max };
    Ok(Call::Read { read, count: options.wanted(), wait: options.wait })
}

/// The operation that completes an XREAD after its wait.
pub fn xread_operation(read: ReadStreams, count: Option<u64>) -> Operation {
    Operation::for_entries(Query::Read(read), xread_reply, count)
}

/// The operation that completes an XREADGROUP after its wait.
pub fn xreadgroup_operation(read: ReadGroup, count: Option<u64>) -> Operation {
    Operation::for_entries(read, xreadgroup_reply, count)
}

/// The reply within MULTI: the streams that have entries.
pub(crate) fn xread_reply(command: &Command, outcome: &Outcome, payloads: &mut Payloads) -> Resp {
    let (read, found) = match (command, outcome) {
        (Command::Query(Query::Read(read)), Ok(Reply::Answer(Answer::Read(found)))) => (read, found),
        (_, Ok(_)) => return encode::mismatched(),
        (_, Err(refusal)) => return encode::refused(refusal),
    };
    let mut streams = Vec::new();
    for (read, found) in read.streams.iter().zip(found) {
        let entries = encode::entries(&found.ids, payloads);
        if !found.ids.is_empty() {
            streams.push((bulk(read.stream.as_bytes()), entries));
        }
    }
    if streams.is_empty() { Resp::NullArray } else { Resp::Pairs(streams) }
}

pub(crate) fn xreadgroup(arguments: &mut Arguments<'_>, _: Encoder) -> Parsed<Call> {
    let (options, names, ids) = options(arguments, "xreadgroup")?;
    let missing = || ErrorReply::err("Missing GROUP option for XREADGROUP");
    let (group, consumer) = options.group.clone().ok_or_else(missing)?;
    let mut streams = Vec::with_capacity(names.len());
    let mut wanted = Vec::new();
    for (name, id) in names.iter().zip(ids) {
        let stream = arguments.key_named(name)?;
        // For each of them, Redis looks up the group before it checks the id.
        let missing = no_group(&stream, &group);
        wanted.push(Wanted { stream: stream.clone(), group: Some(group.clone()), missing });
        match group_read_from(id) {
            Ok(from) => streams.push(GroupRead { stream, from }),
            Err(error) => return Ok(Call::all_present(wanted, Err(error))),
        }
    }
    let (count, total_max, bytes_max) = options.bounds()?;
    let wanted = options.wanted();
    let Options { no_ack, claim_min_idle_ms, wait, .. } = options;
    let read = ReadGroup {
        group,
        consumer,
        streams,
        count,
        no_ack,
        bytes_max,
        total_max,
        claim_min_idle_ms,
        is_continuation: false,
    };
    Ok(Call::ReadGroup { read, count: wanted, wait })
}

pub(crate) fn xreadgroup_reply(command: &Command, outcome: &Outcome, payloads: &mut Payloads) -> Resp {
    match (command, outcome) {
        (Command::ReadGroup(read), Ok(Reply::Delivered(delivered))) => deliveries(read, delivered, payloads),
        (Command::ReadGroup(read), Err(Refusal::GroupNotFound { stream, .. } | Refusal::StreamNotFound { stream })) => {
            no_group(stream, &read.group)
        }
        (_, Ok(_)) => encode::mismatched(),
        (_, Err(refusal)) => encode::refused(refusal),
    }
}

/// The streams that have entries, and all those whose history was read.
fn deliveries(read: &ReadGroup, delivered: &Delivered, payloads: &mut Payloads) -> Resp {
    let checked = read.check_payloads(delivered, payloads.as_slice());
    let mut streams = Vec::new();
    for (GroupRead { stream, from }, delivery) in read.streams.iter().zip(&delivered.streams) {
        let is_new = *from == GroupReadFrom::New;
        let mut entries = Vec::with_capacity(delivery.ids.len());
        for DeliveredEntry { id, entry, before, .. } in delivery.entries(*from, &mut *payloads) {
            let (id, fields) = (encode::id(id), entry.as_ref().map_or(Resp::NullArray, encode::fields));
            entries.push(if is_new && read.claim_min_idle_ms.is_some() {
                Resp::Array(vec![id, fields, integer(before.idle_ms), integer(before.delivery_count)])
            } else {
                Resp::Array(vec![id, fields])
            });
        }
        if !is_new || !entries.is_empty() {
            streams.push((bulk(stream.as_bytes()), Resp::Array(entries)));
        }
    }
    match checked {
        Err(lost) => Resp::Error(format!("UNKNOWN {lost}")),
        Ok(()) if streams.is_empty() => Resp::NullArray,
        Ok(()) => Resp::Pairs(streams),
    }
}

fn no_group(stream: &StreamName, group: &GroupName) -> Resp {
    let stream = lossy(stream.as_bytes());
    let group = lossy(group.as_bytes());
    Resp::Error(format!("NOGROUP No such key '{stream}' or consumer group '{group}' in XREADGROUP with GROUP option"))
}

fn group_read_from(id: &[u8]) -> Parsed<GroupReadFrom> {
    match id {
        b">" => Ok(GroupReadFrom::New),
        b"$" | b"+" => {
            let sign = String::from_utf8_lossy(id);
            Err(ErrorReply::err(format!(
                "The {sign} ID is meaningless in the context of XREADGROUP: you want to read the history of this consumer \
                 by specifying a proper ID, or use the > ID to get new messages. The {sign} ID would just return an empty \
                 result set."
            )))
        }
        id => match strict_id(id, 0)? {
            // Redis, too, uses it for new entries.
            EntryId::MAX => Ok(GroupReadFrom::New),
            after => Ok(GroupReadFrom::PendingAfter(after)),
        },
    }
}

/// The options, the names behind STREAMS, and as many ids.
fn options<'r>(arguments: &mut Arguments<'r>, command: &str) -> Parsed<(Options, &'r [Bytes], &'r [Bytes])> {
    let is_group = command == "xreadgroup";
    let mut options = Options::default();
    loop {
        if arguments.take_option("STREAMS", 1) {
            break;
        }
        if arguments.take_option("COUNT", 1) {
            options.count = arguments.integer()?.max(0);
        } else if arguments.take_option("MAXCOUNT", 1) {
            options.total_max = Some(positive(arguments, "MAXCOUNT")?);
        } else if arguments.take_option("MAXSIZE", 1) {
            options.bytes_max = Some(positive(arguments, "MAXSIZE")?);
        } else if arguments.take_option("BLOCK", 1) {
            options.wait = Some(wait(arguments)?);
        } else if arguments.take_option("GROUP", 2) {
            only_for_groups(is_group, "GROUP")?;
            options.group = Some((arguments.group()?, arguments.consumer()?));
        } else if arguments.take_word("NOACK") {
            only_for_groups(is_group, "NOACK")?;
            options.no_ack = true;
        } else if arguments.take_option("CLAIM", 1) {
            only_for_groups(is_group, "CLAIM")?;
            let min_idle = arguments.integer_or("min-idle-time is not an integer or out of range")?;
            let text = "min-idle-time must be a positive integer";
            options.claim_min_idle_ms = Some(u64::try_from(min_idle).map_err(|_| ErrorReply::err(text))?);
        } else {
            return Err(ErrorReply::syntax());
        }
    }
    let rest = arguments.rest();
    if !rest.len().is_multiple_of(2) {
        let ids = if is_group { "an ID or '>'" } else { "an ID, '+', or '$'" };
        return Err(ErrorReply::err(format!(
            "Unbalanced '{command}' list of streams: for each stream key {ids} must be specified."
        )));
    }
    let (names, ids) = rest.split_at(rest.len() / 2);
    Ok((options, names, ids))
}

impl Options {
    /// Entries of each stream, entries of all, and bytes of all, at most.
    fn bounds(&self) -> Parsed<(u32, u32, u64)> {
        let count = match self.count {
            0 => COUNT_MAX,
            count => u32::try_from(count).unwrap_or(u32::MAX).min(COUNT_MAX),
        };
        let Some(total) = self.total_max else { return Ok((count, 0, self.bytes())) };
        if 0 < self.count && total < self.count {
            return Err(ErrorReply::err("MAXCOUNT must not be smaller than COUNT"));
        }
        let total = u32::try_from(total).unwrap_or(u32::MAX);
        Ok((count.min(total), total, self.bytes()))
    }

    /// Entries of each stream at most, if there is a limit.
    fn wanted(&self) -> Option<u64> {
        Some(self.count).filter(|count| 0 < *count).or(self.total_max).map(i64::cast_unsigned)
    }

    fn bytes(&self) -> u64 {
        self.bytes_max.and_then(|bytes| u64::try_from(bytes).ok()).unwrap_or(0)
    }
}

fn positive(arguments: &mut Arguments<'_>, word: &str) -> Parsed<i64> {
    match arguments.integer()? {
        number if 0 < number => Ok(number),
        _ => Err(ErrorReply::err(format!("{word} must be a positive integer"))),
    }
}

fn only_for_groups(is_group: bool, word: &str) -> Parsed<()> {
    match is_group {
        true => Ok(()),
        false => Err(ErrorReply::err(format!(
            "The {word} option is only supported by XREADGROUP. You called XREAD instead."
        ))),
    }
}

fn wait(arguments: &mut Arguments<'_>) -> Parsed<Wait> {
    let ms = arguments.integer_or("timeout is not an integer or out of range")?;
    match u64::try_from(ms) {
        Err(_) => Err(ErrorReply::err("timeout is negative")),
        Ok(0) => Ok(Wait::Forever),
        // Redis adds the time of day, which must not overflow.
        Ok(ms) if i64::MAX as u64 / 2 < ms => Err(ErrorReply::err("timeout is out of range")),
        Ok(ms) => Ok(Wait::For(Duration::from_millis(ms))),
    }
}
