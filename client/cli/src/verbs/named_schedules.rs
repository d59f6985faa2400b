//! The verbs of `schedule` for schedules with a name.

use std::time::Duration;

use clap::builder::NonEmptyStringValueParser;
use clap::{ArgGroup, Args, Subcommand};
use millstream_client::proto::recurrence::Times;
use millstream_client::{Client, Entry, EntryId, proto as pb};
use millstream_text::duration;
use millstream_text::escape::bytes_as_text;
use serde_json::{Value, json};

use crate::error::CliError;
use crate::output::{Output, entry_as_json, fields_as_text};
use crate::{clock, parse};

#[derive(Subcommand)]
pub(crate) enum Named {
    /// Creates or changes a schedule that appends an entry at intervals, or by a cron expression (XSCHEDULE REPEAT)
    ///
    /// Each entry also has the fields schedule-name, schedule-planned and schedule-missed. Repeating the command without a change has no
    /// effect, so it can be a part of each deployment.
    Repeat(Repeat),
    /// Prints the named schedules of a stream, with their next times, their last tick and the skipped ones (XSCHEDULE NAMES)
    Names {
        /// The stream; one that does not exist has no schedules
        stream: String,
    },
    /// Stops the ticks of a recurring schedule; they are not made up later (XSCHEDULE PAUSE)
    Pause(Target),
    /// Continues a paused schedule with its next tick (XSCHEDULE RESUME)
    Resume(Target),
    /// Appends the entry of a named schedule now, and prints its id; a recurring one keeps its next tick (XSCHEDULE TRIGGER)
    Trigger(Target),
    /// Deletes a recurring schedule, or the entry that waits with a name (XSCHEDULE DEL)
    Delete(Target),
}

#[derive(Args)]
pub(crate) struct Target {
    /// The stream
    stream: String,
    /// The name of the schedule
    name: String,
}

#[derive(Args)]
#[command(group = ArgGroup::new("times").args(["every", "cron"]).required(true))]
pub(crate) struct Repeat {
    /// The stream; created if it does not exist
    stream: String,
    /// The name of the schedule
    name: String,
    /// Fields of each entry, in this order
    #[arg(value_name = "FIELD=VALUE", value_parser = parse::field, required = true)]
    fields: Vec<(String, String)>,
    /// Append at the multiples of this time, such as 15m; at least 1s
    #[arg(long, value_name = "TIME", value_parser = parse::milliseconds)]
    every: Option<Duration>,
    /// Append at the times of this expression, such as '30 2 * * MON-FRI'
    #[arg(long, value_name = "EXPRESSION")]
    cron: Option<String>,
    /// With --cron: the time zone, such as Europe/Berlin [default: UTC]
    #[arg(long, value_name = "ZONE", conflicts_with = "every", value_parser = NonEmptyStringValueParser::new())]
    time_zone: Option<String>,
    /// Skip a tick while this group has not finished the schedule's last entry
    #[arg(long, value_name = "GROUP")]
    no_overlap: Option<String>,
}

impl Named {
    pub(crate) async fn run(self, client: &Client, out: &mut Output) -> Result<(), CliError> {
        let (text, json) = match self {
            Self::Repeat(repeat) => {
                let done = client.call(repeat.request()).await?;
                let next = done.next_unix_ms.map_or("paused".to_owned(), |ms| format!("next at {}", clock::date(ms)));
                let text = format!("{}; {next}", if done.changed { "saved" } else { "unchanged" });
                (text, json!({ "changed": done.changed, "next_ms": done.next_unix_ms }))
            }
            Self::Names { stream } => return list(client, stream, out).await,
            Self::Pause(Target { stream, name }) => {
                let changed = client.call(pb::PauseScheduleRequest { stream, name, request: None }).await?.changed;
                (if changed { "paused" } else { "already paused" }.to_owned(), json!({ "changed": changed }))
            }
            Self::Resume(Target { stream, name }) => {
                let changed = client.call(pb::ResumeScheduleRequest { stream, name, request: None }).await?.changed;
                (if changed { "resumed" } else { "not paused" }.to_owned(), json!({ "changed": changed }))
            }
            Self::Trigger(Target { stream, name }) => {
                let done = client.call(pb::TriggerScheduleRequest { stream, name, request: None }).await?;
                let id = done.id.map(id_text).unwrap_or_default();
                (id.clone(), json!({ "id": id }))
            }
            Self::Delete(Target { stream, name }) => {
                let deleted = client.call(pb::DeleteScheduleRequest { stream, name, request: None }).await?.deleted;
                (if deleted { "deleted" } else { "no such schedule" }.to_owned(), json!({ "deleted": deleted }))
            }
        };
        Ok(out.result(text, json)?)
    }
}

impl Repeat {
    fn request(self) -> pb::SetRecurringScheduleRequest {
        let every_ms = self.every.map(|every| u64::try_from(every.as_millis()).unwrap_or(u64::MAX));
        let recurrence = pb::Recurrence {
            times: self.cron.map(Times::Cron).or(every_ms.map(Times::EveryMs)),
            time_zone: self.time_zone.unwrap_or_default(),
            no_overlap_group: self.no_overlap,
        };
        let fields = self.fields.into_iter().map(|(name, value)| pb::Field { name: name.into(), value: value.into() });
        let (stream, name, fields) = (self.stream, self.name, fields.collect());
        pb::SetRecurringScheduleRequest { stream, name, recurrence: Some(recurrence), fields, request: None }
    }
}

fn id_text(id: pb::EntryId) -> String {
    EntryId::new(id.ms, id.seq).to_string()
}

async fn list(client: &Client, stream: String, out: &mut Output) -> Result<(), CliError> {
    let mut request = pb::ListSchedulesRequest { stream, ..Default::default() };
    loop {
        let page = client.call(request.clone()).await?;
        for schedule in &page.schedules {
            let fields = schedule.fields.iter().map(|field| (field.name.clone(), field.value.clone())).collect();
            let entry = Entry { id: EntryId::MIN, fields };
            out.result(as_text(schedule, &entry), as_json(schedule, &entry))?;
        }
        if page.next_start.is_empty() {
            return Ok(());
        }
        request.start = page.next_start;
    }
}

fn as_text(schedule: &pb::NamedSchedule, entry: &Entry) -> String {
    let mut lines = vec![format!("{}{}", bytes_as_text(schedule.name.as_bytes()), fields_as_text(entry))];
    let mut add = |label: &str, value: String| lines.push(format!("  {label:<12}{value}"));
    let next: Vec<_> = schedule.next_unix_ms.iter().map(|ms| clock::date(*ms)).collect();
    add("next", if schedule.paused { "paused".to_owned() } else { next.join(", ") });
    if let Some(ticket) = schedule.ticket {
        add("ticket", id_text(ticket));
    }
    if let Some(pb::Recurrence { times, time_zone, no_overlap_group }) = &schedule.recurrence {
        match times {
            Some(Times::Cron(expression)) => add("cron", format!("{expression} in {time_zone}")),
            Some(Times::EveryMs(interval_ms)) => add("every", duration::exact(*interval_ms)),
            None => {}
        }
        if let Some(group) = no_overlap_group {
            add("no overlap", format!("in the group {}", bytes_as_text(group.as_bytes())));
        }
        if let Some((planned_ms, id)) = schedule.last_planned_unix_ms.zip(schedule.last_id) {
            add("last", format!("{}, as {}", clock::date(planned_ms), id_text(id)));
        }
        let pb::NamedSchedule { appended, missed, skipped_full, skipped_overlap, .. } = schedule;
        let skipped = format!("{skipped_full} skipped for a full stream, {skipped_overlap} for an overlap");
        add("ticks", format!("{appended} appended, {missed} missed, {skipped}"));
    }
    lines.join("\n")
}

fn as_json(schedule: &pb::NamedSchedule, entry: &Entry) -> Value {
    let recurrence = schedule.recurrence.clone().unwrap_or_default();
    let (every_ms, cron, time_zone) = match recurrence.times {
        Some(Times::EveryMs(interval_ms)) => (Some(interval_ms), None, None),
        Some(Times::Cron(expression)) => (None, Some(expression), Some(recurrence.time_zone)),
        None => (None, None, None),
    };
    json!({
        "name": schedule.name,
        "fields": entry_as_json(entry)["fields"].take(),
        "next_ms": schedule.next_unix_ms,
        "ticket": schedule.ticket.map(id_text),
        "every_ms": every_ms,
        "cron": cron,
        "time_zone": time_zone,
        "no_overlap": recurrence.no_overlap_group,
        "paused": schedule.paused,
        "last_id": schedule.last_id.map(id_text),
        "last_planned_ms": schedule.last_planned_unix_ms,
        "appended": schedule.appended,
        "missed": schedule.missed,
        "skipped_full": schedule.skipped_full,
        "skipped_overlap": schedule.skipped_overlap,
    })
}
