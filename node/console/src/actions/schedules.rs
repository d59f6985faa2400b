//! The form for a recurring schedule.

use millstream_streams::{
    Answer, Cron, Fields, GroupName, Query, Recurrence, ScheduleName, SetRecurring, StreamName, TICK_FIELDS,
};

use super::form::{self, Control, PAIR_NAME, PAIRS_MIN, empty_input};
use crate::failure::{Failure, Result, if_permitted};
use crate::input::{Input, Kind};
use crate::parameters::Parameters;
use crate::visit::Visit;

const NAME: Input = Input::new("schedule-name", "Name", Kind::Text).sets("name");
const INTERVAL: Input = Input::new("every", "Interval", Kind::Duration).sets("every_ms");
const CRON: Input = Input::new("cron", "Cron expression", Kind::Text).sets("cron");
const TIME_ZONE: Input = Input::new("time-zone", "Time zone", Kind::Text).sets("time_zone");
const GROUP: Input = Input::new("no-overlap", "Group", Kind::Group);

pub(super) fn controls() -> Vec<Control> {
    vec![
        empty_input(NAME, "A schedule with this name is replaced"),
        empty_input(INTERVAL, "Such as 15m, or else a cron expression"),
        empty_input(CRON, "Such as 30 2 * * MON-FRI"),
        empty_input(TIME_ZONE, "For the expression, such as Europe/Berlin; by default UTC"),
        empty_input(GROUP, "Skips a tick while this group has not finished the last entry"),
        Control::Pairs(vec![Default::default(); PAIRS_MIN]),
    ]
}

/// `fields` is called last, so that the first wrong input of the form is the one that is marked.
pub(super) fn parse(
    stream: StreamName,
    form: &Parameters,
    fields: impl FnOnce() -> Result<Fields>,
) -> Result<SetRecurring> {
    let name = NAME.text_form(form, ScheduleName::new)?.ok_or_else(|| NAME.invalid("must not be empty"))?;
    let recurrence = match (INTERVAL.number(form)?, CRON.trimmed(form), TIME_ZONE.trimmed(form)) {
        (Some(interval_ms), None, None) => Recurrence::EveryMs(interval_ms),
        (None, Some(expression), time_zone) => Recurrence::Cron(Cron::new(expression, time_zone)?),
        (Some(_), None, Some(_)) => return Err(TIME_ZONE.invalid("is only for a cron expression")),
        _ => return Err(INTERVAL.invalid("enter either an interval or a cron expression")),
    };
    let no_overlap = GROUP.text_form(form, GroupName::new)?;
    if let Some(row) = form::pairs(form).position(|(name, _)| TICK_FIELDS.contains(&name)) {
        return Err(PAIR_NAME.in_row(row).invalid("each tick adds a field with this name; choose another one"));
    }
    Ok(SetRecurring { stream, name, recurrence, fields: fields()?, no_overlap, declarer: None })
}

/// The different declaration that `new` would replace. `None` if there is none, or if the user may not list the schedules.
pub(super) async fn replaced_by(visit: &Visit, new: &SetRecurring) -> Result<Option<SetRecurring>> {
    let query = Query::Schedules { stream: new.stream.clone(), start: new.name.clone(), count: 1 };
    let Some(answered) = if_permitted(visit.admin.answer_for(&visit.caller, &query).await)? else { return Ok(None) };
    let Answer::Schedules(page) = answered.answer else { return Err(Failure::mismatched()) };
    let Some(info) = page.schedules.into_iter().find(|info| info.name == new.name) else { return Ok(None) };
    let old = info.recurring.map(|recurring| SetRecurring {
        recurrence: recurring.recurrence,
        no_overlap: recurring.no_overlap,
        fields: info.fields,
        ..new.clone()
    });
    Ok(old.filter(|old| old != new))
}
