//! The form for a recurring schedule.

use millstream_streams::{Cron, Fields, GroupName, Recurrence, SetRecurring, StreamName};

use super::form::{Control, PAIRS_MIN, input};
use crate::failure::{Failure, Result, sentence};
use crate::parameters::Parameters;
use crate::position;

pub(super) fn controls() -> Vec<Control> {
    vec![
        input("schedule-name", "Name", "A schedule with this name is replaced", None),
        input("every", "Interval", "Such as 15m, or else a cron expression", None),
        input("cron", "Cron expression", "Such as 30 2 * * MON-FRI", None),
        input("time-zone", "Time zone", "For the expression, such as Europe/Berlin; by default UTC", None),
        input("no-overlap", "Group", "Skips a tick while this group has not finished the last entry", None),
        Control::Pairs(vec![Default::default(); PAIRS_MIN]),
    ]
}

pub(super) fn parse(stream: StreamName, form: &Parameters, fields: Fields) -> Result<SetRecurring> {
    let recurrence = match (form.get("every"), form.get("cron"), form.get("time-zone")) {
        (Some(interval), None, None) => Recurrence::EveryMs(position::duration_ms(interval, "The interval")?),
        (None, Some(expression), time_zone) => Recurrence::Cron(Cron::new(expression, time_zone)?),
        _ => return Err(Failure::invalid("Enter either an interval, or a cron expression with its time zone.")),
    };
    let no_overlap = form.get("no-overlap").map(GroupName::new).transpose();
    let no_overlap = no_overlap.map_err(|error| Failure::invalid(sentence(error)))?;
    Ok(SetRecurring { stream, name: form.schedule("schedule-name")?, recurrence, fields, no_overlap, declarer: None })
}
