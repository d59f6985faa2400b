//! Schedules with names.

use std::time::Duration;

use bytes::Bytes;
use futures_util::Stream;
use millstream_proto::v1 as pb;
use millstream_proto::v1::recurrence::Times;

use super::pages;
use crate::types::{id, ms};
use crate::{Client, EntryId, Error};

/// A schedule that appends an entry at each of its ticks (XSCHEDULE REPEAT). At least one field must be added.
#[derive(Debug, Clone, PartialEq)]
pub struct RecurringSchedule(pub(crate) pb::SetRecurringScheduleRequest);

impl RecurringSchedule {
    /// It ticks at the multiples of `interval` since the Unix epoch: one second to ten years.
    pub fn every(stream: impl Into<String>, name: impl Into<String>, interval: Duration) -> Self {
        Self::new(stream.into(), name.into(), Times::EveryMs(ms(interval)))
    }

    /// It ticks as a cron expression says: five fields, or six that begin with the second.
    pub fn cron(stream: impl Into<String>, name: impl Into<String>, expression: impl Into<String>) -> Self {
        Self::new(stream.into(), name.into(), Times::Cron(expression.into()))
    }

    /// The time zone of the cron expression, such as `Europe/Berlin`. Default: UTC.
    pub fn time_zone(mut self, zone: impl Into<String>) -> Self {
        self.0.recurrence.get_or_insert_default().time_zone = zone.into();
        self
    }

    /// Skips a tick while this group has not finished the schedule's last entry. The group must exist.
    pub fn no_overlap_group(mut self, group: impl Into<String>) -> Self {
        self.0.recurrence.get_or_insert_default().no_overlap_group = Some(group.into());
        self
    }

    /// Adds a field to each entry.
    pub fn field(mut self, name: impl Into<Bytes>, value: impl Into<Bytes>) -> Self {
        self.0.fields.push(pb::Field { name: name.into(), value: value.into() });
        self
    }

    fn new(stream: String, name: String, times: Times) -> Self {
        let recurrence = Some(pb::Recurrence { times: Some(times), ..Default::default() });
        Self(pb::SetRecurringScheduleRequest { stream, name, recurrence, ..Default::default() })
    }
}

/// A recurring schedule, or a scheduled entry with a [name](crate::Schedule::name).
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct NamedSchedule {
    /// It is unique within the stream.
    pub name: String,
    /// The fields of its entries.
    pub fields: Vec<(Bytes, Bytes)>,
    /// When up to three next entries are due, in milliseconds since the Unix epoch. Empty during a pause.
    pub next_unix_ms: Vec<u64>,
    /// The interval of a schedule that has one.
    pub every: Option<Duration>,
    /// The expression of a schedule that has one.
    pub cron: Option<String>,
    /// Empty for UTC.
    pub time_zone: String,
    /// See [`RecurringSchedule::no_overlap_group`].
    pub no_overlap_group: Option<String>,
    /// It has no ticks until it is resumed.
    pub paused: bool,
    /// The last entry that it has appended.
    pub last_id: Option<EntryId>,
    /// Entries that it has appended, including triggered ones.
    pub appended: u64,
    /// Ticks without an entry of their own, because a later tick had passed too.
    pub missed: u64,
    /// Ticks that were skipped because the stream was full.
    pub skipped_full: u64,
    /// Ticks that were skipped because of `no_overlap_group`.
    pub skipped_overlap: u64,
}

impl NamedSchedule {
    fn from_message(message: pb::NamedSchedule) -> Self {
        let pb::Recurrence { times, time_zone, no_overlap_group } = message.recurrence.unwrap_or_default();
        let (every, cron) = match times {
            Some(Times::EveryMs(ms)) => (Some(Duration::from_millis(ms)), None),
            Some(Times::Cron(expression)) => (None, Some(expression)),
            None => (None, None),
        };
        Self {
            name: message.name,
            fields: message.fields.into_iter().map(|field| (field.name, field.value)).collect(),
            next_unix_ms: message.next_unix_ms,
            every,
            cron,
            time_zone,
            no_overlap_group,
            paused: message.paused,
            last_id: message.last_id.map(EntryId::from_message),
            appended: message.appended,
            missed: message.missed,
            skipped_full: message.skipped_full,
            skipped_overlap: message.skipped_overlap,
        }
    }
}

impl Client {
    /// Creates or changes a schedule, and a missing stream. Returns false if it was like this already, so each instance of a program
    /// can call this at its start.
    pub async fn set_recurring_schedule(&self, schedule: RecurringSchedule) -> Result<bool, Error> {
        Ok(self.call(schedule.0).await?.changed)
    }

    /// Returns the named schedules of a stream in byte order of their names, page by page like [`Client::range_all`].
    pub fn list_schedules<S: Into<String>>(
        &self,
        stream: S,
    ) -> impl Stream<Item = Result<NamedSchedule, Error>> + Send + use<S> {
        let client = self.clone();
        pages::items(pb::ListSchedulesRequest { stream: stream.into(), ..Default::default() }, move |request| {
            let client = client.clone();
            async move {
                let page = client.call(request.clone()).await?;
                let next = Some(pb::ListSchedulesRequest { start: page.next_start, ..request });
                let schedules = page.schedules.into_iter().map(NamedSchedule::from_message).collect();
                Ok((schedules, next.filter(|next| !next.start.is_empty())))
            }
        })
    }

    /// Stops the ticks of a recurring schedule. They are not made up later. Returns false if it was paused already.
    pub async fn pause_schedule(&self, stream: impl Into<String>, name: impl Into<String>) -> Result<bool, Error> {
        Ok(self
            .call(pb::PauseScheduleRequest { stream: stream.into(), name: name.into(), request: None })
            .await?
            .changed)
    }

    /// Continues a schedule with its next tick. Returns false if it was not paused.
    pub async fn resume_schedule(&self, stream: impl Into<String>, name: impl Into<String>) -> Result<bool, Error> {
        Ok(self
            .call(pb::ResumeScheduleRequest { stream: stream.into(), name: name.into(), request: None })
            .await?
            .changed)
    }

    /// Appends the entry of a named schedule now, and returns its id. A recurring one keeps its next tick.
    pub async fn trigger_schedule(&self, stream: impl Into<String>, name: impl Into<String>) -> Result<EntryId, Error> {
        Ok(id(self
            .call(pb::TriggerScheduleRequest { stream: stream.into(), name: name.into(), request: None })
            .await?
            .id))
    }

    /// Deletes a recurring schedule, or the entry that waits with this name. Returns false if there was none.
    pub async fn delete_schedule(&self, stream: impl Into<String>, name: impl Into<String>) -> Result<bool, Error> {
        Ok(self
            .call(pb::DeleteScheduleRequest { stream: stream.into(), name: name.into(), request: None })
            .await?
            .deleted)
    }
}
