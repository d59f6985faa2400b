//! The calls that list and claim pending entries.

use std::ops::Bound;
use std::time::Duration;

use futures_util::Stream;
use millstream_proto::v1 as pb;

use super::{messages, pages};
use crate::types::{Response, bound, id, ms, to_id, to_ids};
use crate::{AutoClaimed, Claimed, Client, ConsumerPending, EntryId, Error, PendingEntry, PendingPage};

/// Pending entries to claim for a consumer (XCLAIM).
#[derive(Debug, Clone, PartialEq)]
pub struct Claim(pub(crate) pb::ClaimRequest);

impl Claim {
    /// Claims entries of `group` for `consumer`, which is created if it does not exist.
    pub fn new(stream: impl Into<String>, group: impl Into<String>, consumer: impl Into<String>) -> Self {
        let (stream, group, consumer) = (stream.into(), group.into(), consumer.into());
        Self(pb::ClaimRequest { stream, group, consumer, ..Default::default() })
    }

    /// Adds entries, at most 10,000 in total.
    pub fn ids(mut self, ids: impl IntoIterator<Item = EntryId>) -> Self {
        self.0.ids.extend(to_ids(ids));
        self
    }

    /// Only entries that were not delivered for at least this long, in milliseconds. Default: all.
    pub fn min_idle(mut self, idle: Duration) -> Self {
        self.0.min_idle_ms = ms(idle);
        self
    }

    /// Sets the last delivery to this long ago (IDLE). Default: now.
    pub fn idle(mut self, idle: Duration) -> Self {
        self.0.delivery_time = Some(pb::claim_request::DeliveryTime::IdleMs(ms(idle)));
        self
    }

    /// Sets the last delivery to this time, in milliseconds since the Unix epoch (TIME).
    pub fn delivered_at_unix_ms(mut self, unix_ms: u64) -> Self {
        self.0.delivery_time = Some(pb::claim_request::DeliveryTime::UnixMs(unix_ms));
        self
    }

    /// Sets the delivery count, at most 2^63-1 (RETRYCOUNT). Default: increased by one, or unchanged with
    /// [`ids_only`](Self::ids_only).
    pub fn delivery_count(mut self, deliveries: u64) -> Self {
        self.0.delivery_count = Some(deliveries);
        self
    }

    /// Also makes entries of the stream pending that are not (FORCE).
    pub fn force(mut self) -> Self {
        self.0.force = true;
        self
    }

    /// Returns entries without fields and does not change the delivery count (JUSTID).
    pub fn ids_only(mut self) -> Self {
        self.0.ids_only = true;
        self
    }

    /// Advances the group's position to at least this id (LASTID).
    pub fn last_id(mut self, id: EntryId) -> Self {
        self.0.last_id = Some(to_id(id));
        self
    }
}

/// Idle pending entries to claim for a consumer (XAUTOCLAIM).
#[derive(Debug, Clone, PartialEq)]
pub struct AutoClaim(pub(crate) pb::AutoClaimRequest);

impl AutoClaim {
    /// Claims entries of `group` that were not delivered for at least `min_idle` (in milliseconds) for `consumer`,
    /// which is created if it does not exist.
    pub fn new(
        stream: impl Into<String>,
        group: impl Into<String>,
        consumer: impl Into<String>,
        min_idle: Duration,
    ) -> Self {
        let (stream, group, consumer) = (stream.into(), group.into(), consumer.into());
        Self(pb::AutoClaimRequest { stream, group, consumer, min_idle_ms: ms(min_idle), ..Default::default() })
    }

    /// Scans pending entries from here: the cursor of the previous result. Default: the first.
    pub fn start(mut self, start: Bound<EntryId>) -> Self {
        self.0.start = bound(start);
        self
    }

    /// Claims at most this many, 1 to 10,000. Default: 100.
    pub fn count(mut self, entries: u32) -> Self {
        self.0.count = entries;
        self
    }

    /// Returns entries without fields and does not change the delivery count (JUSTID).
    pub fn ids_only(mut self) -> Self {
        self.0.ids_only = true;
        self
    }
}

/// A summary of a group's pending entries (XPENDING).
#[derive(Debug, Clone, PartialEq)]
pub struct PendingSummary {
    /// Number of pending entries, including released ones.
    pub count: u64,
    /// The smallest pending id; `None` if there is none.
    pub min_id: Option<EntryId>,
    /// The greatest pending id; `None` if there is none.
    pub max_id: Option<EntryId>,
    /// Consumers with at least one pending entry, by name.
    pub consumers: Vec<ConsumerPending>,
    /// The size limit was reached: some consumers with pending entries are missing. [`Client::list_consumers_all`]
    /// returns all.
    pub more_consumers: bool,
}

impl Response for pb::GetPendingResponse {
    type Value = PendingSummary;

    fn value(self) -> PendingSummary {
        PendingSummary {
            count: self.count,
            min_id: self.min_id.map(|min| id(Some(min))),
            max_id: self.max_id.map(|max| id(Some(max))),
            consumers: self.consumers,
            more_consumers: self.more_consumers,
        }
    }
}

/// A request for a list of pending entries (XPENDING with a range).
#[derive(Debug, Clone, PartialEq)]
pub struct ListPending(pub(crate) pb::ListPendingRequest);

impl ListPending {
    /// All pending entries of `group`.
    pub fn of(stream: impl Into<String>, group: impl Into<String>) -> Self {
        Self(pb::ListPendingRequest { stream: stream.into(), group: group.into(), ..Default::default() })
    }

    /// The start of the range. Default: the first.
    pub fn start(mut self, start: Bound<EntryId>) -> Self {
        self.0.start = bound(start);
        self
    }

    /// The end of the range. Default: the last.
    pub fn end(mut self, end: Bound<EntryId>) -> Self {
        self.0.end = bound(end);
        self
    }

    /// At most this many in a page, 1 to 10,000. Default: 1,000.
    pub fn count(mut self, entries: u32) -> Self {
        self.0.count = entries;
        self
    }

    /// Only entries of this consumer. Default: all.
    pub fn consumer(mut self, consumer: impl Into<String>) -> Self {
        self.0.consumer = Some(consumer.into());
        self
    }

    /// Only entries that were released or not delivered for at least this long, in milliseconds. Default: all.
    pub fn min_idle(mut self, idle: Duration) -> Self {
        self.0.min_idle_ms = ms(idle);
        self
    }
}

impl PendingPage {
    /// The [`ListPending::start`] of the next page; `None` after the last.
    pub fn next(&self) -> Option<Bound<EntryId>> {
        let start = self.next_start.map(Bound::Included);
        let start = start.or_else(|| self.entries.last().map(|last| Bound::Excluded(last.id)));
        start.filter(|_| self.more)
    }
}

impl Client {
    /// Moves pending entries to a consumer.
    pub async fn claim(&self, claim: Claim) -> Result<Claimed, Error> {
        self.send(claim.0).await
    }

    /// Moves pending entries that were idle for some time to a consumer.
    pub async fn auto_claim(&self, claim: AutoClaim) -> Result<AutoClaimed, Error> {
        self.send(claim.0).await
    }

    /// Summarises a group's pending entries.
    pub async fn get_pending(
        &self,
        stream: impl Into<String>,
        group: impl Into<String>,
    ) -> Result<PendingSummary, Error> {
        self.send(messages::get_pending(stream, group)).await
    }

    /// Lists pending entries by id: the first page.
    pub async fn list_pending(&self, list: ListPending) -> Result<PendingPage, Error> {
        self.send(list.0).await
    }

    /// Lists all pending entries by id. Pages are fetched as they are consumed, and the stream ends after the first
    /// error. The pages are read at different times, so entries that change in the meantime may be missing or included.
    pub fn list_pending_all(
        &self,
        list: ListPending,
    ) -> impl Stream<Item = Result<PendingEntry, Error>> + Send + use<> {
        let client = self.clone();
        pages::items(list, move |list| {
            let client = client.clone();
            async move {
                let page = client.list_pending(list.clone()).await?;
                let next = page.next().map(|start| list.start(start));
                Ok((page.entries, next))
            }
        })
    }
}
