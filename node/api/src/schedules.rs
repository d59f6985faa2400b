//! The calls of `millstream.v1.DeliveryService` for scheduled entries and named schedules.

use millstream_node_config::Limits;
use millstream_proto::v1 as pb;
use millstream_proto::v1::recurrence::Times;
use millstream_streams::limits::NAME_BYTES_MAX;
use millstream_streams::{
    Answer, CancelScheduled, Command, Cron, Debounce, DeleteSchedule, Due, EntryId, Fields, PauseSchedule, Query,
    Recurrence, Reply, RunScheduled, ScheduleEntry, ScheduleInfo, ScheduleName, SetRecurring, TriggerSchedule,
};

use super::call::{Call, query_call, write_call};
use super::delivery::check_length;
use super::errors::{ApiError, Result};
use super::parse::{PAGE_DEFAULT, count, fields, group, id, idempotency, range_start, required, stream, unset};
use super::response::{self, Payloads};

fn name(field: &str, text: &str) -> Result<ScheduleName> {
    ScheduleName::new(text).map_err(|_| ApiError::too_large(field, NAME_BYTES_MAX as u64, "bytes"))
}

impl Call for pb::ScheduleRequest {
    write_call!("schedule", pb::ScheduleResponse);

    fn command(self, limits: &Limits) -> Result<Command> {
        let due = match self.due {
            Some(pb::schedule_request::Due::DelayMs(ms)) => Due::AfterMs(ms),
            Some(pb::schedule_request::Due::UnixMs(ms)) => Due::AtMs(ms),
            None => return Err(unset("due")),
        };
        let stream = stream(&self.stream)?;
        let fields = fields(&self.fields, limits.entry_bytes_max)?;
        let idempotency = self.idempotency.map(as_for_append).map(idempotency).transpose()?;
        let debounce = match self.name.as_str() {
            "" if self.keep_due => return Err(ApiError::invalid("keep_due", "needs a name")),
            "" => None,
            text => Some(Debounce { name: name("name", text)?, keeps_due: self.keep_due }),
        };
        let command = ScheduleEntry { stream, due, fields, idempotency, debounce };
        command.check_request("unix_ms", "idempotency.from_fields")?;
        Ok(command.into())
    }

    fn response(_: &Command, reply: Reply, _: &mut Payloads) -> Result<pb::ScheduleResponse> {
        let Reply::EntryScheduled(scheduled) = reply else { return Err(ApiError::mismatched()) };
        let ticket = Some(response::id(scheduled.ticket));
        Ok(pb::ScheduleResponse { ticket, duplicate: scheduled.duplicate, ..Default::default() })
    }
}

impl Call for pb::ListScheduledRequest {
    query_call!("list_scheduled", pb::ListScheduledResponse);

    fn command(self, _: &Limits) -> Result<Command> {
        let start = range_start(self.start)?;
        let count = count("count", self.count, PAGE_DEFAULT)?;
        Ok(Query::Scheduled { stream: stream(&self.stream)?, start, count }.into())
    }

    fn response(_: &Command, reply: Reply, _: &mut Payloads) -> Result<pb::ListScheduledResponse> {
        let Reply::Answer(Answer::Scheduled(page)) = reply else { return Err(ApiError::mismatched()) };
        let entry = |(ticket, fields): &(EntryId, Fields)| pb::ScheduledEntry {
            ticket: Some(response::id(*ticket)),
            fields: response::fields(fields),
        };
        let entries = page.entries.iter().map(entry).collect();
        let next_start = page.next.map(response::id);
        Ok(pb::ListScheduledResponse { header: None, entries, next_start, total: page.total })
    }
}

impl Call for pb::CancelScheduledRequest {
    write_call!("cancel_scheduled", pb::CancelScheduledResponse);

    fn command(self, _: &Limits) -> Result<Command> {
        check_length("tickets", self.tickets.len())?;
        Ok(CancelScheduled { stream: stream(&self.stream)?, tickets: self.tickets.into_iter().map(id).collect() }
            .into())
    }

    fn response(_: &Command, reply: Reply, _: &mut Payloads) -> Result<pb::CancelScheduledResponse> {
        let Reply::ScheduledCancelled(done) = reply else { return Err(ApiError::mismatched()) };
        Ok(pb::CancelScheduledResponse { cancelled: done.cancelled, ..Default::default() })
    }
}

impl Call for pb::RunScheduledRequest {
    write_call!("run_scheduled", pb::RunScheduledResponse);

    fn command(self, _: &Limits) -> Result<Command> {
        check_length("tickets", self.tickets.len())?;
        Ok(RunScheduled { stream: stream(&self.stream)?, tickets: self.tickets.into_iter().map(id).collect() }.into())
    }

    fn response(_: &Command, reply: Reply, _: &mut Payloads) -> Result<pb::RunScheduledResponse> {
        let Reply::ScheduledRun(run) = reply else { return Err(ApiError::mismatched()) };
        Ok(pb::RunScheduledResponse { ids: run.ids.into_iter().map(response::id).collect(), ..Default::default() })
    }
}

fn as_for_append(pb::ScheduleIdempotency { producer_id, key_choice }: pb::ScheduleIdempotency) -> pb::Idempotency {
    let key_choice = key_choice.map(|choice| match choice {
        pb::schedule_idempotency::KeyChoice::Key(key) => pb::idempotency::KeyChoice::Key(key),
        pb::schedule_idempotency::KeyChoice::FromFields(is_set) => pb::idempotency::KeyChoice::FromFields(is_set),
    });
    pb::Idempotency { producer_id, key_choice }
}

impl Call for pb::SetRecurringScheduleRequest {
    write_call!("set_recurring_schedule", pb::SetRecurringScheduleResponse);

    fn command(self, limits: &Limits) -> Result<Command> {
        let (stream, name) = (stream(&self.stream)?, name("name", &self.name)?);
        let pb::Recurrence { times, time_zone, no_overlap_group } = required("recurrence", self.recurrence)?;
        let time_zone = Some(time_zone.as_str()).filter(|zone| !zone.is_empty());
        let recurrence = match times.ok_or_else(|| unset("recurrence.times"))? {
            Times::Cron(expression) => Recurrence::Cron(Cron::new(&expression, time_zone)?),
            Times::EveryMs(_) if time_zone.is_some() => {
                return Err(ApiError::invalid("time_zone", "needs a cron expression"));
            }
            Times::EveryMs(interval_ms) => Recurrence::EveryMs(interval_ms),
        };
        let no_overlap = no_overlap_group.as_deref().map(group).transpose()?;
        let fields = fields(&self.fields, limits.entry_bytes_max)?;
        Ok(SetRecurring { stream, name, recurrence, fields, no_overlap, declarer: None }.into())
    }

    fn response(command: &Command, reply: Reply, _: &mut Payloads) -> Result<pb::SetRecurringScheduleResponse> {
        let (Command::SetRecurring(set), Reply::RecurringSet(done)) = (command, reply) else {
            return Err(ApiError::mismatched());
        };
        let next_unix_ms = done.due_ms.and_then(|due_ms| set.recurrence.times_from(due_ms, 1).pop());
        Ok(pb::SetRecurringScheduleResponse { changed: done.changed, next_unix_ms, ..Default::default() })
    }
}

impl Call for pb::ListSchedulesRequest {
    query_call!("list_schedules", pb::ListSchedulesResponse);

    fn command(self, _: &Limits) -> Result<Command> {
        let (start, count) = (name("start", &self.start)?, count("count", self.count, PAGE_DEFAULT)?);
        Ok(Query::Schedules { stream: stream(&self.stream)?, start, count }.into())
    }

    fn response(_: &Command, reply: Reply, _: &mut Payloads) -> Result<pb::ListSchedulesResponse> {
        let Reply::Answer(Answer::Schedules(page)) = reply else { return Err(ApiError::mismatched()) };
        let schedules = page.schedules.iter().map(named_schedule).collect();
        let next_start = page.next.map(|name| name.to_string()).unwrap_or_default();
        Ok(pb::ListSchedulesResponse { header: None, schedules, next_start, total: page.total })
    }
}

fn named_schedule(info: &ScheduleInfo) -> pb::NamedSchedule {
    let message = pb::NamedSchedule {
        name: info.name.to_string(),
        fields: response::fields(&info.fields),
        next_unix_ms: info.next_times_ms(),
        ticket: info.ticket.map(response::id),
        ..Default::default()
    };
    let Some(recurring) = &info.recurring else { return message };
    let (times, time_zone) = match &recurring.recurrence {
        Recurrence::EveryMs(interval_ms) => (Times::EveryMs(*interval_ms), ""),
        Recurrence::Cron(cron) => (Times::Cron(cron.expression().to_owned()), cron.time_zone()),
    };
    let no_overlap_group = recurring.no_overlap.as_ref().map(ToString::to_string);
    pb::NamedSchedule {
        recurrence: Some(pb::Recurrence { times: Some(times), time_zone: time_zone.to_owned(), no_overlap_group }),
        paused: recurring.is_paused,
        last_id: recurring.last.map(|last| response::id(last.id)),
        last_planned_unix_ms: recurring.last.map(|last| last.planned_ms),
        appended: recurring.counters.appended,
        missed: recurring.counters.missed,
        skipped_full: recurring.counters.skipped_full,
        skipped_overlap: recurring.counters.skipped_overlap,
        ..message
    }
}

impl Call for pb::PauseScheduleRequest {
    write_call!("pause_schedule", pb::PauseScheduleResponse);

    fn command(self, _: &Limits) -> Result<Command> {
        Ok(PauseSchedule { stream: stream(&self.stream)?, name: name("name", &self.name)?, paused: true }.into())
    }

    fn response(_: &Command, reply: Reply, _: &mut Payloads) -> Result<pb::PauseScheduleResponse> {
        let Reply::SchedulePaused(done) = reply else { return Err(ApiError::mismatched()) };
        Ok(pb::PauseScheduleResponse { changed: done.changed, ..Default::default() })
    }
}

impl Call for pb::ResumeScheduleRequest {
    write_call!("resume_schedule", pb::ResumeScheduleResponse);

    fn command(self, _: &Limits) -> Result<Command> {
        Ok(PauseSchedule { stream: stream(&self.stream)?, name: name("name", &self.name)?, paused: false }.into())
    }

    fn response(_: &Command, reply: Reply, _: &mut Payloads) -> Result<pb::ResumeScheduleResponse> {
        let Reply::SchedulePaused(done) = reply else { return Err(ApiError::mismatched()) };
        Ok(pb::ResumeScheduleResponse { changed: done.changed, ..Default::default() })
    }
}

impl Call for pb::TriggerScheduleRequest {
    write_call!("trigger_schedule", pb::TriggerScheduleResponse);

    fn command(self, _: &Limits) -> Result<Command> {
        Ok(TriggerSchedule { stream: stream(&self.stream)?, name: name("name", &self.name)? }.into())
    }

    fn response(_: &Command, reply: Reply, _: &mut Payloads) -> Result<pb::TriggerScheduleResponse> {
        let Reply::ScheduleTriggered(done) = reply else { return Err(ApiError::mismatched()) };
        Ok(pb::TriggerScheduleResponse { id: Some(response::id(done.id)), ..Default::default() })
    }
}

impl Call for pb::DeleteScheduleRequest {
    write_call!("delete_schedule", pb::DeleteScheduleResponse);

    fn command(self, _: &Limits) -> Result<Command> {
        Ok(DeleteSchedule { stream: stream(&self.stream)?, name: name("name", &self.name)? }.into())
    }

    fn response(_: &Command, reply: Reply, _: &mut Payloads) -> Result<pb::DeleteScheduleResponse> {
        let Reply::ScheduleDeleted(done) = reply else { return Err(ApiError::mismatched()) };
        Ok(pb::DeleteScheduleResponse { deleted: done.existed, ..Default::default() })
    }
}
