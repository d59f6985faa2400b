//! Entries that the server appends later.

use std::ops::Bound;
use std::time::Duration;

use bytes::Bytes;
use futures_util::Stream;
use millstream_proto::v1 as pb;
use millstream_proto::v1::schedule_idempotency::KeyChoice;
use millstream_proto::v1::schedule_request::Due;

use super::{messages, pages};
use crate::types::{Response, bound, id, ms, to_ids};
use crate::{Client, EntryId, Error, Scheduled, ScheduledAppended, ScheduledCancelled, ScheduledPage};

/// An entry to append later, at most ten years from now (XSCHEDULE ADD). It gets its id when it is due.
#[derive(Debug, Clone, PartialEq)]
pub struct Schedule(pub(crate) pb::ScheduleRequest);

impl Schedule {
    /// An entry for `stream` that is due after `delay`, in whole milliseconds. At least one field must be added.
    pub fn after(stream: impl Into<String>, delay: Duration) -> Self {
        Self::new(stream.into(), Due::DelayMs(ms(delay)))
    }

    /// An entry for `stream` that is due at a time, in milliseconds since the Unix epoch. A time in the past is due at
    /// once. At least one field must be added.
    pub fn at(stream: impl Into<String>, unix_ms: u64) -> Self {
        Self::new(stream.into(), Due::UnixMs(unix_ms))
    }

    /// Adds a field. Name and value are arbitrary bytes; order and duplicates are preserved.
    pub fn field(mut self, name: impl Into<Bytes>, value: impl Into<Bytes>) -> Self {
        self.0.fields.push(pb::Field { name: name.into(), value: value.into() });
        self
    }

    /// Schedules the entry only if `producer` has not scheduled one with this key; see [`Scheduled::duplicate`]. The key
    /// is remembered until the stream's idempotency duration after the entry is due.
    pub fn idempotency(self, producer: impl Into<Bytes>, key: impl Into<Bytes>) -> Self {
        self.idempotent(producer.into(), KeyChoice::Key(key.into()))
    }

    /// Like [`idempotency`](Self::idempotency), with a key derived from the fields, whatever their order.
    pub fn idempotent_by_content(self, producer: impl Into<Bytes>) -> Self {
        self.idempotent(producer.into(), KeyChoice::FromFields(true))
    }

    /// Replaces the entry that waits with this name.
    pub fn name(mut self, name: impl Into<String>) -> Self {
        self.0.name = name.into();
        self
    }

    /// With a [name](Self::name): the entry is due when the replaced one was, so that constant updates cannot postpone it forever.
    pub fn keep_due(mut self) -> Self {
        self.0.keep_due = true;
        self
    }

    fn idempotent(mut self, producer_id: Bytes, key: KeyChoice) -> Self {
        self.0.idempotency = Some(pb::ScheduleIdempotency { producer_id, key_choice: Some(key) });
        self
    }

    fn new(stream: String, due: Due) -> Self {
        Self(pb::ScheduleRequest { stream, due: Some(due), ..Default::default() })
    }
}

/// Scheduled entries to list (XSCHEDULE LIST).
#[derive(Debug, Clone, PartialEq)]
pub struct ListScheduled(pb::ListScheduledRequest);

impl ListScheduled {
    /// The scheduled entries of `stream`, in the order in which they are due.
    pub fn of(stream: impl Into<String>) -> Self {
        Self(pb::ListScheduledRequest { stream: stream.into(), ..Default::default() })
    }

    /// The first ticket. Default: the entry that is due first.
    pub fn start(mut self, start: Bound<EntryId>) -> Self {
        self.0.start = bound(start);
        self
    }

    /// At most this many entries in a page, 1 to 10,000. Default: 1,000.
    pub fn page_size(mut self, entries: u32) -> Self {
        self.0.count = entries;
        self
    }
}

/// An entry that is not appended yet.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct ScheduledEntry {
    /// See [`Scheduled::ticket`].
    pub ticket: EntryId,
    /// Names and values in their order, with duplicates.
    pub fields: Vec<(Bytes, Bytes)>,
}

impl ScheduledEntry {
    pub(crate) fn from_message(entry: pb::ScheduledEntry) -> Self {
        let fields = entry.fields.into_iter().map(|field| (field.name, field.value)).collect();
        Self { ticket: id(entry.ticket), fields }
    }
}

impl Client {
    /// Stores an entry that the server appends when it is due. A missing stream is created. The call is refused with
    /// LIMIT_EXCEEDED if the scheduled entries of the stream would exceed 128 MiB.
    pub async fn schedule(&self, schedule: Schedule) -> Result<Scheduled, Error> {
        Ok(self.call_traced(schedule.0).await?.value())
    }

    /// Returns the first page of scheduled entries. A stream that does not exist has none.
    pub async fn list_scheduled(&self, list: ListScheduled) -> Result<ScheduledPage, Error> {
        self.send(list.0).await
    }

    /// Returns all scheduled entries. Pages are fetched as they are consumed, and the stream ends after the first error.
    pub fn list_scheduled_all(
        &self,
        list: ListScheduled,
    ) -> impl Stream<Item = Result<ScheduledEntry, Error>> + Send + use<> {
        let client = self.clone();
        pages::items(list, move |list| {
            let client = client.clone();
            async move {
                let page = client.list_scheduled(list.clone()).await?;
                Ok((page.entries, page.next_start.map(|next| list.start(Bound::Included(next)))))
            }
        })
    }

    /// Deletes 1 to 10,000 scheduled entries. Unknown tickets, such as those of appended entries, are ignored.
    pub async fn cancel_scheduled(
        &self,
        stream: impl Into<String>,
        tickets: impl IntoIterator<Item = EntryId>,
    ) -> Result<ScheduledCancelled, Error> {
        self.send(messages::cancel_scheduled(stream, tickets)).await
    }

    /// Appends 1 to 10,000 scheduled entries now, with at most 16 MiB together. Unknown tickets are ignored.
    pub async fn run_scheduled(
        &self,
        stream: impl Into<String>,
        tickets: impl IntoIterator<Item = EntryId>,
    ) -> Result<ScheduledAppended, Error> {
        self.send(pb::RunScheduledRequest { stream: stream.into(), tickets: to_ids(tickets), request: None }).await
    }
}
