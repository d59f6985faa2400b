//! The subcommands of XSCHEDULE for schedules with a name.

use super::policy::{optional, positive};
use super::schedule::{LIST_COUNT, fields, has_field, name};
use crate::commands::{
    Answer, Command, DeleteSchedule, Outcome, PauseSchedule, Query, Reply, SetRecurring, TriggerSchedule,
};
use crate::limits::COUNT_MAX;
use crate::queries::ScheduleInfo;
use crate::redis::arguments::{Arguments, ErrorReply, Parsed};
use crate::redis::call::{Call, Encoder};
use crate::redis::encode::{self, Payloads, integer};
use crate::redis::resp::Resp;
use crate::types::entry::Entry;
use crate::types::entry_id::EntryId;
use crate::types::names::ScheduleName;
use crate::types::recurrence::{Cron, Recurrence};

pub(crate) fn repeat(arguments: &mut Arguments<'_>, encode: Encoder) -> Parsed<Call> {
    let (stream, name) = (arguments.stream()?, name(arguments)?);
    let (mut no_overlap, mut time_zone) = (None, None);
    loop {
        if no_overlap.is_none() && arguments.take_word("NOOVERLAP") {
            no_overlap = Some(arguments.group()?);
        } else if time_zone.is_none() && arguments.take_word("TZ") {
            time_zone = Some(encode::lossy(arguments.next()?));
        } else {
            break;
        }
    }
    let recurrence = if arguments.take_word("CRON") {
        let cron = Cron::new(&encode::lossy(arguments.next()?), time_zone.as_deref());
        Recurrence::Cron(cron.map_err(|refusal| ErrorReply::err(refusal.to_string()))?)
    } else if !arguments.take_word("EVERY") {
        return Err(ErrorReply::err("syntax error, expected EVERY or CRON"));
    } else if time_zone.is_some() {
        return Err(ErrorReply::err("TZ needs CRON"));
    } else {
        Recurrence::EveryMs(positive(arguments, "EVERY")?)
    };
    if matches!(recurrence, Recurrence::Cron(_)) && time_zone.is_none() && has_field(arguments, "TZ") {
        return Err(ErrorReply::err(
            "syntax error, TZ must precede CRON; a field with that name also needs the option",
        ));
    }
    if matches!(recurrence, Recurrence::EveryMs(_)) && arguments.take_word("TZ") {
        return Err(ErrorReply::err("TZ needs CRON; a field with that name must not be the first"));
    }
    if has_field(arguments, "NOOVERLAP") {
        return Err(ErrorReply::err("syntax error, NOOVERLAP must precede EVERY or CRON"));
    }
    let fields = fields(arguments, "xschedule|repeat")?;
    Ok(Call::command(SetRecurring { stream, name, recurrence, fields, no_overlap, declarer: None }, encode))
}

pub(crate) fn pause(arguments: &mut Arguments<'_>, encode: Encoder) -> Parsed<Call> {
    Ok(Call::command(PauseSchedule { stream: arguments.stream()?, name: name(arguments)?, paused: true }, encode))
}

pub(crate) fn resume(arguments: &mut Arguments<'_>, encode: Encoder) -> Parsed<Call> {
    Ok(Call::command(PauseSchedule { stream: arguments.stream()?, name: name(arguments)?, paused: false }, encode))
}

pub(crate) fn delete(arguments: &mut Arguments<'_>, encode: Encoder) -> Parsed<Call> {
    Ok(Call::command(DeleteSchedule { stream: arguments.stream()?, name: name(arguments)? }, encode))
}

pub(crate) fn trigger(arguments: &mut Arguments<'_>, encode: Encoder) -> Parsed<Call> {
    Ok(Call::command(TriggerSchedule { stream: arguments.stream()?, name: name(arguments)? }, encode))
}

/// The id of the appended entry.
pub(crate) fn trigger_reply(_: &Command, outcome: &Outcome, _: &mut Payloads) -> Resp {
    match outcome {
        Ok(Reply::ScheduleTriggered(triggered)) => encode::id(triggered.id),
        Ok(_) => encode::mismatched(),
        Err(refusal) => encode::refused(refusal),
    }
}

pub(crate) fn list(arguments: &mut Arguments<'_>, encode: Encoder) -> Parsed<Call> {
    let stream = arguments.stream()?;
    let (mut start, mut count) = (ScheduleName::EMPTY, LIST_COUNT);
    while !arguments.is_empty() {
        if arguments.take_option("START", 1) {
            start = name(arguments)?;
        } else if arguments.take_option("COUNT", 1) {
            count = positive(arguments, "COUNT")?.min(COUNT_MAX.into()) as u32;
        } else {
            return Err(ErrorReply::syntax());
        }
    }
    Ok(Call::command(Query::Schedules { stream, start, count }, encode))
}

/// The name with which to continue, or null at the end; a map for each schedule; and the number of all names.
pub(crate) fn list_reply(_: &Command, outcome: &Outcome, _: &mut Payloads) -> Resp {
    match outcome {
        Ok(Reply::Answer(Answer::Schedules(page))) => {
            let next = page.next.as_ref().map_or(Resp::Null, |name| encode::bulk(name.as_bytes()));
            Resp::Array(vec![next, Resp::Array(page.schedules.iter().map(schedule).collect()), integer(page.total)])
        }
        Ok(_) => encode::mismatched(),
        Err(refusal) => encode::refused(refusal),
    }
}

fn schedule(info: &ScheduleInfo) -> Resp {
    let mut items = vec![
        ("name", encode::bulk(info.name.as_bytes())),
        ("fields", encode::fields(&Entry { id: EntryId::MIN, fields: info.fields.clone() })),
        ("next", Resp::Array(info.next_times_ms().into_iter().map(integer).collect())),
    ];
    items.extend(info.ticket.map(|ticket| ("ticket", encode::id(ticket))));
    let Some(recurring) = &info.recurring else { return encode::map(items) };
    match &recurring.recurrence {
        Recurrence::EveryMs(interval_ms) => items.push(("every", integer(*interval_ms))),
        Recurrence::Cron(cron) => items.extend([
            ("cron", encode::bulk(cron.expression().as_bytes())),
            ("time-zone", encode::bulk(cron.time_zone().as_bytes())),
        ]),
    }
    items.extend([
        ("no-overlap", recurring.no_overlap.as_ref().map_or(Resp::Null, |group| encode::bulk(group.as_bytes()))),
        ("paused", integer(recurring.is_paused.into())),
        ("last-planned", optional(recurring.last.map(|last| last.planned_ms))),
        ("last-id", recurring.last.map_or(Resp::Null, |last| encode::id(last.id))),
        ("appended", integer(recurring.counters.appended)),
        ("missed", integer(recurring.counters.missed)),
        ("skipped-full", integer(recurring.counters.skipped_full)),
        ("skipped-overlap", integer(recurring.counters.skipped_overlap)),
    ]);
    encode::map(items)
}
