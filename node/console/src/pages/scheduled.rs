//! The named schedules of a stream, and its scheduled entries in the order in which they are due.

use askama::Template;
use axum::response::Response;
use millstream_streams::redis::table;
use millstream_streams::{Answer, EntryId, Query, Recurrence, Recurring, ScheduleInfo, ScheduleName};

use super::ROWS;
use super::heads::{StreamHead, may};
use crate::failure::{Failure, Result, if_permitted};
use crate::frame::Frame;
use crate::text::Preview;
use crate::visit::{Visit, render};
use crate::{links, position, text};

#[derive(Template)]
#[template(path = "scheduled.html")]
struct Scheduled<'a> {
    frame: &'a Frame,
    head: StreamHead,
    /// With their tickets.
    entries: Vec<(EntryId, Preview)>,
    may_run: bool,
    may_cancel: bool,
    first: Option<String>,
    next: Option<String>,
    named: Vec<Named>,
    /// The page with the following names.
    more_names: Option<String>,
    may_repeat: bool,
}

/// A row of the named schedules.
struct Named {
    name: ScheduleName,
    times: String,
    next_ms: Vec<u64>,
    recurring: Option<Recurring>,
    preview: Preview,
    /// The labels and the links of the permitted actions.
    actions: Vec<(&'static str, String)>,
}

impl Named {
    fn of(info: ScheduleInfo, visit: &Visit, head: &StreamHead) -> Named {
        let is_paused = info.recurring.as_ref().map(|recurring| recurring.is_paused);
        let may_pause = may(visit, const { table::named("xschedule|pause") }, &head.name);
        let may_resume = may(visit, const { table::named("xschedule|resume") }, &head.name);
        let actions = [
            ("Pause", "pause-schedule", may_pause && is_paused == Some(false)),
            ("Resume", "resume-schedule", may_resume && is_paused == Some(true)),
            ("Run now", "trigger-schedule", may(visit, const { table::named("xschedule|trigger") }, &head.name)),
            ("Delete", "delete-schedule", may(visit, const { table::named("xschedule|del") }, &head.name)),
        ];
        let actions = actions.into_iter().filter(|(.., is_offered)| *is_offered);
        Named {
            times: match info.recurring.as_ref().map(|recurring| &recurring.recurrence) {
                None => "once".to_owned(),
                Some(Recurrence::EveryMs(interval_ms)) => format!("every {}", position::exact_duration(*interval_ms)),
                Some(Recurrence::Cron(cron)) => format!("{} in {}", cron.expression(), cron.time_zone()),
            },
            next_ms: info.next_times_ms(),
            preview: Preview::of(info.fields.iter()),
            actions: actions
                .map(|(label, action, _)| (label, links::schedule_action(action, &head.name, &info.name)))
                .collect(),
            name: info.name,
            recurring: info.recurring,
        }
    }
}

/// A page of the named schedules, and the name with which to continue. It is empty if the user may not list them.
async fn named(visit: &Visit, head: &StreamHead) -> Result<(Vec<Named>, Option<ScheduleName>)> {
    let start = visit.parameters.schedule("schedule")?;
    let query = Query::Schedules { stream: head.name.clone(), start, count: ROWS as u32 };
    match if_permitted(visit.admin.answer_for(&visit.caller, &query).await)?.map(|answered| answered.answer) {
        None => Ok((Vec::new(), None)),
        Some(Answer::Schedules(page)) => {
            Ok((page.schedules.into_iter().map(|info| Named::of(info, visit, head)).collect(), page.next))
        }
        Some(_) => Err(Failure::mismatched()),
    }
}

pub(crate) async fn show(visit: &Visit) -> Result<Response> {
    let (head, start) = (StreamHead::read(visit)?, visit.parameters.optional_id("from")?);
    let query =
        Query::Scheduled { stream: head.name.clone(), start: start.unwrap_or(EntryId::MIN), count: ROWS as u32 };
    let Answer::Scheduled(page) = visit.admin.answer_for(&visit.caller, &query).await?.answer else {
        return Err(Failure::mismatched());
    };
    let entries = page.entries.iter().map(|(ticket, fields)| (*ticket, Preview::of(fields.iter()))).collect();
    let link = head.link("/stream/scheduled");
    let next = page.next.map(|next| links::to(&link, &[("from", &next.to_string())]));
    let may_run = may(visit, const { table::named("xschedule|run") }, &head.name);
    let may_cancel = may(visit, const { table::named("xschedule|cancel") }, &head.name);
    let may_repeat = may(visit, const { table::named("xschedule|repeat") }, &head.name);
    let (named, next_name) = named(visit, &head).await?;
    let more_names = next_name.map(|name| links::to(&link, &[("schedule", name.as_str())]));
    let (frame, first) = (&visit.frame, start.map(|_| link));
    Ok(render(&Scheduled { frame, head, entries, may_run, may_cancel, first, next, named, more_names, may_repeat }))
}
