//! Which groups are behind, and why an entry is not processed. These calls write nothing to the log.

use std::cmp::Reverse;

use millstream_proto::v1 as pb;

use crate::types::to_id;
use crate::{Client, EntryId, Error, Explanation, GroupReport, ReportPage};

/// The most groups in one response.
const PAGE_MAX: u32 = 10_000;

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

impl ReportCursor {
    pub(crate) fn from_message(cursor: pb::ReportCursor) -> Self {
        Self(cursor)
    }
}

impl Client {
    /// Explains why an entry is or is not processed by a group.
    ///
    /// Errors: STREAM_NOT_FOUND, GROUP_NOT_FOUND; PERMISSION_DENIED without the permission `xpending`.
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
        self.send(pb::ExplainRequest { stream, group, id: id.map(to_id), options: None }).await
    }

    /// Returns one page of groups.
    ///
    /// Errors: PERMISSION_DENIED without the permission `xinfo|groups`.
    pub async fn report(&self, report: Report) -> Result<ReportPage, Error> {
        self.send(report.0).await
    }

    /// Returns the groups of the streams whose names start with `prefix`, in the order of [`Report::worst_first`]: all
    /// of them, or the `count` worst. Beyond 10,000 groups it reads all pages by name, each at another time.
    ///
    /// Errors: those of [`Client::report`].
    pub async fn report_all(&self, prefix: &str, count: Option<usize>) -> Result<Vec<GroupReport>, Error> {
        let count = count.unwrap_or(usize::MAX);
        let first = Report::worst_first().prefix(prefix).count(count.clamp(1, PAGE_MAX as usize) as u32);
        let pb::ReportResponse { mut groups, totals, .. } = self.call(first.0).await?;
        if (groups.len() as u64) < totals.map_or(0, |totals| totals.groups).min(count as u64) {
            groups = self.all_by_name(prefix).await?;
            // The number of `health` also orders conditions that this version does not know.
            groups.sort_by_key(|group| {
                Reverse((group.health, group.waiting_ms, group.lag.saturating_add(group.pending)))
            });
        }
        Ok(groups.into_iter().take(count).map(GroupReport::from_message).collect())
    }

    async fn all_by_name(&self, prefix: &str) -> Result<Vec<pb::GroupReport>, Error> {
        let (mut groups, mut cursor) = (Vec::new(), None);
        loop {
            let page = self.call(Report::by_name(cursor).prefix(prefix).count(PAGE_MAX).0).await?;
            groups.extend(page.groups);
            cursor = page.next.map(ReportCursor);
            if cursor.is_none() {
                return Ok(groups);
            }
        }
    }
}
