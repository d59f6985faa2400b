//! Which groups are behind, and why an entry is not processed. These calls write nothing to the log.

use std::cmp::Reverse;

use millstream_proto::v1 as pb;

use crate::call::retry;
use crate::types::{Response, id, to_id};
use crate::{Client, EntryId, Error, ErrorReason};

/// The most groups in one response.
const PAGE_MAX: u32 = 10_000;

/// Defines an enum with the variants of the protobuf enum of the same name, and their names.
macro_rules! named_enum {
    ($(#[$doc:meta])* $enum:ident { $($(#[$variant_doc:meta])* $variant:ident = $name:literal,)+ }) => {
        $(#[$doc])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
        #[non_exhaustive]
        pub enum $enum {
            /// A value of a newer server that this version does not know.
            #[default]
            Unknown,
            $($(#[$variant_doc])* $variant,)+
        }

        impl $enum {
            /// The name of the variant in snake case. It does not change between versions.
            pub fn name(self) -> &'static str {
                match self {
                    Self::Unknown => "unknown",
                    $(Self::$variant => $name,)+
                }
            }
        }

        impl From<pb::$enum> for $enum {
            fn from(value: pb::$enum) -> Self {
                match value {
                    pb::$enum::Unspecified => Self::Unknown,
                    $(pb::$enum::$variant => Self::$variant,)+
                }
            }
        }
    };
}

named_enum! {
    /// The main finding of an [`Explanation`].
    Finding {
        /// The stream has no such entry, and the id is greater than its last one.
        NotAppended = "not_appended",
        /// The group has not reached the entry.
        NotDelivered = "not_delivered",
        /// A consumer has the entry.
        InFlight = "in_flight",
        /// The entry has no consumer, and waits for a reader or a claim.
        Ready = "ready",
        /// The entry waits for the end of its backoff.
        InBackoff = "in_backoff",
        /// The entry waits for another one with the same ordering key.
        Held = "held",
        /// The entry has failed for good, but is not in a dead-letter stream yet.
        Dead = "dead",
        /// The entry is in the dead-letter stream.
        DeadLettered = "dead_lettered",
        /// The group has passed the entry, and it is not pending.
        Acknowledged = "acknowledged",
        /// The entry was trimmed or deleted before the group reached it, or never existed.
        RemovedBeforeDelivery = "removed_before_delivery",
        /// The group has passed this id, and the stream has no such entry.
        Removed = "removed",
        /// The group is paused. For an entry: it would be delivered otherwise.
        Paused = "paused",
        /// The group has no lag, and no entry is stuck.
        UpToDate = "up_to_date",
        /// The lag of the group shrinks.
        CatchingUp = "catching_up",
        /// The group reads, but its lag stays the same or grows.
        Behind = "behind",
        /// The group has a lag and does not read, or a consumer has kept an entry for long.
        Stuck = "stuck",
        /// The group has passed the entry, because it does not match the filter.
        Filtered = "filtered",
        /// The group has passed the entry and will read it later, because enough entries with its key or value wait.
        Deferred = "deferred",
        /// The entry or the group waits for the rate limit.
        RateLimited = "rate_limited",
        /// The entry or the group waits because the circuit breaker is open.
        CircuitOpen = "circuit_open",
        /// The position of the group is after the end of the stream, so it skips new entries.
        Skipping = "skipping",
        /// In the last hour, entries were trimmed before the group read them.
        TrimmedUnread = "trimmed_unread",
        /// The entry or the group waits because tenants have as many entries in flight as the policy allows.
        TenantAtLimit = "tenant_at_limit",
        /// The stream is at its capacity, and refuses appends.
        StreamFull = "stream_full",
        /// The filter of the group matches none of the newest entries.
        FilterMatchesNothing = "filter_matches_nothing",
    }
}

named_enum! {
    /// The condition of a group: the last of these that applies.
    GroupHealth {
        /// None of the others applies.
        Ok = "ok",
        /// The group has dead letters.
        DeadLetters = "dead_letters",
        /// An entry that is not processed is older than 30 s, or unread entries were trimmed in the last hour.
        Behind = "behind",
        /// The group is paused.
        Paused = "paused",
        /// A consumer has kept an entry for 30 s, or entries have waited that long while no consumer received any.
        Stuck = "stuck",
    }
}

/// The state of an entry or a group, in words. The wording can change, so programs should use `finding`.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
#[non_exhaustive]
pub struct Explanation {
    /// The main finding.
    pub finding: Finding,
    /// English sentences, the most important one first.
    pub sentences: Vec<String>,
    /// What to do, in one or two sentences.
    pub next_step: String,
    /// The consumer that has the entry or had it last, or the one that holds the group back.
    pub consumer: Option<String>,
    /// The entry to look at next: the one that this entry waits for, the one that holds the group back, or the id of
    /// the dead letter in the dead-letter stream.
    pub related_id: Option<EntryId>,
    /// The number of deliveries of the entry, if it is pending or a dead letter.
    pub delivery_count: Option<u64>,
}

impl Response for pb::ExplainResponse {
    type Value = Explanation;

    fn value(self) -> Explanation {
        Explanation {
            finding: self.finding().into(),
            sentences: self.sentences,
            next_step: self.next_step,
            consumer: self.consumer,
            related_id: self.related_id.map(|related| id(Some(related))),
            delivery_count: self.delivery_count,
        }
    }
}

/// Groups to list, of all streams that the user may read.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub struct Report(pb::ReportRequest);

impl Report {
    /// The worst groups, with totals. They are ordered by `health`, then `waiting_ms`, then the sum of `lag` and
    /// `pending`. The node repeats an answer for a while if it took long to compute; see [`ReportPage::time_ms`].
    pub fn worst_first() -> Self {
        Self(pb::ReportRequest::default())
    }

    /// A page of the groups in the order of their names. `cursor` is [`ReportPage::next`], or `None` for the first page.
    pub fn by_name(cursor: Option<ReportCursor>) -> Self {
        let by_name = Some(cursor.map(|cursor| cursor.0).unwrap_or_default());
        Self(pb::ReportRequest { by_name, ..Default::default() })
    }

    /// Only streams whose names start with this. Default: all streams.
    pub fn prefix(mut self, prefix: impl Into<String>) -> Self {
        self.0.prefix = prefix.into();
        self
    }

    /// At most this many groups, 1 to 10,000. Default: 1,000.
    pub fn count(mut self, groups: u32) -> Self {
        self.0.count = groups;
        self
    }
}

/// A position in the groups of all streams, for [`Report::by_name`].
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct ReportCursor(pb::ReportCursor);

/// A group in a report. An age is the time since the `ms` of an entry's id.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
#[non_exhaustive]
pub struct GroupReport {
    /// The name of the stream.
    pub stream: String,
    /// The name of the group.
    pub group: String,
    /// Its condition.
    pub health: GroupHealth,
    /// Entries that were not delivered yet. After deletions in the middle of the stream it can be up to 99 too high.
    pub lag: u64,
    /// Entries that were delivered and not acknowledged, including those that wait for a retry.
    pub pending: u64,
    /// The smallest pending id; `None` if no entry is pending.
    pub oldest_pending_id: Option<EntryId>,
    /// Its age in milliseconds, or the time since its delivery if its id is not a time.
    pub oldest_pending_ms: Option<u64>,
    /// The age of the oldest entry that is pending or not delivered is at least this many milliseconds.
    pub waiting_ms: u64,
    /// Dead letters that were not redriven, but at most the length of the dead-letter stream.
    pub dead_letters: u64,
    /// Number of consumers.
    pub consumers: u64,
    /// Entries that were ever appended to the stream.
    pub entries_added: u64,
    /// Entries that were ever trimmed before a consumer of the group received them.
    pub trimmed_unread: u64,
    /// Milliseconds since the last of those was trimmed; `None` if there is none.
    pub trimmed_unread_ago_ms: Option<u64>,
    /// The stream is at its capacity, and refuses appends.
    pub stream_full: bool,
}

fn group_report(group: pb::GroupReport) -> GroupReport {
    GroupReport {
        health: group.health().into(),
        stream: group.stream,
        group: group.group,
        lag: group.lag,
        pending: group.pending,
        oldest_pending_id: group.oldest_pending_id.map(|oldest| id(Some(oldest))),
        oldest_pending_ms: group.oldest_pending_ms,
        waiting_ms: group.waiting_ms,
        dead_letters: group.dead_letters,
        consumers: group.consumers,
        entries_added: group.entries_added,
        trimmed_unread: group.trimmed_unread,
        trimmed_unread_ago_ms: group.trimmed_unread_ago_ms,
        stream_full: group.stream_full,
    }
}

/// Sums over all streams and groups that match a request, including the groups that were not returned.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
#[non_exhaustive]
pub struct ReportTotals {
    /// Number of streams.
    pub streams: u64,
    /// Number of groups.
    pub groups: u64,
    /// Number of groups whose condition is not [`GroupHealth::Ok`].
    pub unhealthy_groups: u64,
    /// Entries that were ever appended to these streams. It falls when a stream is deleted.
    pub entries_added: u64,
    /// The sum of [`GroupReport::lag`].
    pub lag: u64,
    /// The sum of [`GroupReport::pending`].
    pub pending: u64,
    /// The sum of [`GroupReport::dead_letters`].
    pub dead_letters: u64,
}

/// The groups of one response. The node examines the streams one after another, so it is not one moment's state.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
#[non_exhaustive]
pub struct ReportPage {
    /// In the requested order. A page by name can be empty although more follow.
    pub groups: Vec<GroupReport>,
    /// `None` for a request by name.
    pub totals: Option<ReportTotals>,
    /// For a request by name: the cursor with which to continue; `None` after the last page.
    pub next: Option<ReportCursor>,
    /// When the node examined the groups, in milliseconds since the Unix epoch. Compute rates with it.
    pub time_ms: u64,
}

impl Response for pb::ReportResponse {
    type Value = ReportPage;

    fn value(self) -> ReportPage {
        let totals = self.totals.map(|totals| {
            let pb::ReportTotals { streams, groups, unhealthy_groups, entries_added, lag, pending, dead_letters } =
                totals;
            ReportTotals { streams, groups, unhealthy_groups, entries_added, lag, pending, dead_letters }
        });
        let groups = self.groups.into_iter().map(group_report).collect();
        ReportPage { groups, totals, next: self.next.map(ReportCursor), time_ms: self.time_ms }
    }
}

impl Client {
    /// Explains why an entry is or is not processed by a group.
    ///
    /// Errors: STREAM_NOT_FOUND, GROUP_NOT_FOUND; PERMISSION_DENIED without the permission `xpending`; a refusal with
    /// the reason UNSPECIFIED if the node is too old for this call.
    pub async fn explain_entry(
        &self,
        stream: impl Into<String>,
        group: impl Into<String>,
        id: EntryId,
    ) -> Result<Explanation, Error> {
        self.explain(stream.into(), group.into(), Some(id)).await
    }

    /// Explains whether a group is catching up, and which consumer holds it back. If the group has a lag, the node
    /// compares two samples, so the call can take a second.
    ///
    /// Errors: those of [`Client::explain_entry`].
    pub async fn explain_group(
        &self,
        stream: impl Into<String>,
        group: impl Into<String>,
    ) -> Result<Explanation, Error> {
        self.explain(stream.into(), group.into(), None).await
    }

    async fn explain(&self, stream: String, group: String, id: Option<EntryId>) -> Result<Explanation, Error> {
        self.send(pb::ExplainRequest { stream, group, id: id.map(to_id), options: None }).await.map_err(name_old_node)
    }

    /// Returns one page of groups.
    ///
    /// Errors: PERMISSION_DENIED without the permission `xinfo|groups`; a refusal with the reason UNSPECIFIED if the
    /// node is too old for this call.
    pub async fn report(&self, report: Report) -> Result<ReportPage, Error> {
        Ok(self.report_response(report).await?.value())
    }

    /// Returns the groups of the streams whose names start with `prefix`, in the order of [`Report::worst_first`]: all
    /// of them, or the `count` worst. Beyond 10,000 groups it reads all pages by name, each at another time.
    ///
    /// Errors: those of [`Client::report`].
    pub async fn report_all(&self, prefix: &str, count: Option<usize>) -> Result<Vec<GroupReport>, Error> {
        let count = count.unwrap_or(usize::MAX);
        let first = Report::worst_first().prefix(prefix).count(count.clamp(1, PAGE_MAX as usize) as u32);
        let pb::ReportResponse { mut groups, totals, .. } = self.report_response(first).await?;
        if (groups.len() as u64) < totals.map_or(0, |totals| totals.groups).min(count as u64) {
            groups = self.all_by_name(prefix).await?;
            // The number of `health` also orders conditions that this version does not know.
            groups.sort_by_key(|group| {
                Reverse((group.health, group.waiting_ms, group.lag.saturating_add(group.pending)))
            });
        }
        Ok(groups.into_iter().take(count).map(group_report).collect())
    }

    async fn all_by_name(&self, prefix: &str) -> Result<Vec<pb::GroupReport>, Error> {
        let (mut groups, mut cursor) = (Vec::new(), None);
        loop {
            let page = self.report_response(Report::by_name(cursor).prefix(prefix).count(PAGE_MAX)).await?;
            groups.extend(page.groups);
            cursor = page.next.map(ReportCursor);
            if cursor.is_none() {
                return Ok(groups);
            }
        }
    }

    async fn report_response(&self, report: Report) -> Result<pb::ReportResponse, Error> {
        self.call(report.0).await.map_err(name_old_node)
    }
}

/// Replaces the message of UNIMPLEMENTED, which names no cause.
fn name_old_node(error: Error) -> Error {
    if !retry::is_unimplemented(&error) {
        return error;
    }
    let message = "the node is too old for explanations and reports: upgrade the cluster".to_owned();
    Error::Refused { reason: ErrorReason::Unspecified, message, metadata: Default::default() }
}
