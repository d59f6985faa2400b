//! XSCHEDULE, Millstream's own command for scheduled entries.

use super::append::idempotent;
use super::policy::positive;
use crate::commands::{
    Answer, CancelScheduled, Command, Debounce, Due, Outcome, Query, Reply, RunScheduled, ScheduleEntry,
};
use crate::limits::COUNT_MAX;
use crate::redis::arguments::{Arguments, ErrorReply, Parsed, interval_start, is_word};
use crate::redis::call::{Call, Encoder};
use crate::redis::encode::{self, Payloads};
use crate::redis::resp::Resp;
use crate::types::entry::{Entry, Fields};
use crate::types::entry_id::EntryId;
use crate::types::names::ScheduleName;

/// The default of COUNT.
pub(super) const LIST_COUNT: u32 = 100;

pub(crate) fn add(arguments: &mut Arguments<'_>, encode: Encoder) -> Parsed<Call> {
    let stream = arguments.stream()?;
    let (mut idempotency, mut debounce) = (None, None);
    loop {
        if idempotency.is_none()
            && let Some(with_key) = arguments.take_one_of(&[("IDMP", true), ("IDMPAUTO", false)])
        {
            idempotency = Some(idempotent(arguments, false, with_key)?);
        } else if debounce.is_none() && arguments.take_word("NAME") {
            debounce = Some(Debounce { name: name(arguments)?, keeps_due: arguments.take_word("KEEPDUE") });
        } else {
            break;
        }
    }
    let due = match () {
        () if arguments.take_word("DELAY") => Due::AfterMs,
        () if arguments.take_word("AT") => Due::AtMs,
        () => return Err(ErrorReply::err("syntax error, expected DELAY or AT")),
    };
    let due = due(u64::try_from(arguments.integer()?).map_err(|_| ErrorReply::err("the time must not be negative"))?);
    // Many entries have a field `name`, so only capitals reveal the option.
    if debounce.is_none() && arguments.rest().iter().step_by(2).any(|word| *word == "NAME") {
        return Err(ErrorReply::err("syntax error, NAME must precede DELAY or AT"));
    }
    if let Some(option) = ["IDMP", "IDMPAUTO", "KEEPDUE"].into_iter().find(|option| has_field(arguments, option)) {
        return Err(ErrorReply::err(format!("syntax error, {option} must precede DELAY or AT")));
    }
    let command = ScheduleEntry { stream, due, fields: fields(arguments, "xschedule|add")?, idempotency, debounce };
    command.check_request("AT", "IDMPAUTO").map_err(|refusal| ErrorReply::err(refusal.to_string()))?;
    Ok(Call::command(command, encode))
}

/// Returns true if an option is among the remaining arguments, where it would silently become a field.
pub(super) fn has_field(arguments: &Arguments<'_>, option: &str) -> bool {
    arguments.rest().iter().step_by(2).any(|name| is_word(name, option))
}

pub(super) fn name(arguments: &mut Arguments<'_>) -> Parsed<ScheduleName> {
    Ok(ScheduleName::from_bytes(arguments.next()?)?)
}

/// The remaining arguments, which are names and values.
pub(super) fn fields(arguments: &Arguments<'_>, command: &str) -> Parsed<Fields> {
    let (pairs, []) = arguments.rest().as_chunks::<2>() else { return Err(ErrorReply::arity(command)) };
    Ok(Fields::from_pairs(pairs.iter().map(|[name, value]| (name, value)))?)
}

/// The ticket.
pub(crate) fn add_reply(_: &Command, outcome: &Outcome, _: &mut Payloads) -> Resp {
    match outcome {
        Ok(Reply::EntryScheduled(scheduled)) => encode::id(scheduled.ticket),
        Ok(_) => encode::mismatched(),
        Err(refusal) => encode::refused(refusal),
    }
}

pub(crate) fn cancel(arguments: &mut Arguments<'_>, encode: Encoder) -> Parsed<Call> {
    Ok(Call::command(CancelScheduled { stream: arguments.stream()?, tickets: arguments.strict_ids()? }, encode))
}

pub(crate) fn run(arguments: &mut Arguments<'_>, encode: Encoder) -> Parsed<Call> {
    Ok(Call::command(RunScheduled { stream: arguments.stream()?, tickets: arguments.strict_ids()? }, encode))
}

/// The ids of the appended entries.
pub(crate) fn run_reply(_: &Command, outcome: &Outcome, _: &mut Payloads) -> Resp {
    match outcome {
        Ok(Reply::ScheduledRun(run)) => Resp::Array(run.ids.iter().copied().map(encode::id).collect()),
        Ok(_) => encode::mismatched(),
        Err(refusal) => encode::refused(refusal),
    }
}

pub(crate) fn list(arguments: &mut Arguments<'_>, encode: Encoder) -> Parsed<Call> {
    let stream = arguments.stream()?;
    let mut start = EntryId::MIN;
    let mut count = LIST_COUNT;
    while !arguments.is_empty() {
        if arguments.take_option("START", 1) {
            start = interval_start(arguments.next()?)?;
        } else if arguments.take_option("COUNT", 1) {
            count = positive(arguments, "COUNT")?.min(COUNT_MAX.into()) as u32;
        } else {
            return Err(ErrorReply::syntax());
        }
    }
    Ok(Call::command(Query::Scheduled { stream, start, count }, encode))
}

/// A cursor, which is 0-0 at the end; the entries with their tickets, as in XRANGE; and the number of all scheduled entries.
pub(crate) fn list_reply(_: &Command, outcome: &Outcome, _: &mut Payloads) -> Resp {
    match outcome {
        Ok(Reply::Answer(Answer::Scheduled(page))) => {
            let entries =
                page.entries.iter().map(|(id, fields)| encode::entry(&Entry { id: *id, fields: fields.clone() }));
            let next = encode::id(page.next.unwrap_or(EntryId::MIN));
            Resp::Array(vec![next, Resp::Array(entries.collect()), encode::integer(page.total)])
        }
        Ok(_) => encode::mismatched(),
        Err(refusal) => encode::refused(refusal),
    }
}
