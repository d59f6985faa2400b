//! Reports on the groups of all streams that a user may read.

use std::cmp::Reverse;
use std::sync::Arc;

use millstream_node_access::Caller;
use millstream_streams::redis::table;
use millstream_streams::{GroupHealth, GroupReport, ReportCursor, ReportPage, ReportQuery, StreamName};

use super::count_letters;
use super::group_list::{GroupFilter, GroupList, StreamFilter};
use super::report_cache::Report;
use super::rows::{FirstRows, name_contains};
use crate::{Admin, Result};

/// The work under the lock of the state at a time. It takes about a millisecond.
const STEP_WORK: u64 = 4_000;
/// The work for one page by name.
const PAGE_WORK: u64 = 10 * STEP_WORK;
const FULL_STREAMS_MAX: usize = 10;
const WAITING_STREAMS_MAX: usize = 10;

impl Admin {
    /// Returns the `count` worst groups, the worst first. A report on very many streams may be some seconds old.
    pub async fn report(&self, caller: &Caller, prefix: Option<&StreamName>, count: usize) -> Result<Arc<Report>> {
        self.list_groups(caller, &GroupList::worst(prefix, count)).await
    }

    /// Filters and sorts all groups that the caller may read, and returns one page. It may be as old as a [report](Self::report).
    pub async fn list_groups(&self, caller: &Caller, list: &GroupList) -> Result<Arc<Report>> {
        let named = match &list.streams {
            StreamFilter::One(stream) => Some(stream.as_bytes()),
            StreamFilter::Prefix(_) | StreamFilter::Containing(_) => None,
        };
        caller.check(const { table::named("xinfo|groups") }, named.into_iter())?;
        Ok(self.reports.groups.get(Some(caller), list.clone(), self.compute_report(Some(caller), list)).await)
    }

    /// Returns the totals and the extremes of all groups, without their dead letters. It may be as old as a [report](Self::report).
    pub async fn report_for_metrics(&self) -> Arc<Report> {
        // To a node that is still catching up after its start, old dead letters would seem new.
        let is_current = self.replica.health().check().is_ok();
        let list = GroupList::worst(None, 0);
        let report = self.reports.metrics.get(None, (), self.compute_report(None, &list)).await;
        if is_current {
            *self.reports.last_for_metrics.lock() = Some(report.clone());
        }
        report
    }

    /// Without a caller, it is for the metrics. Also returns the work that it has taken.
    async fn compute_report(&self, caller: Option<&Caller>, list: &GroupList) -> (Report, u64) {
        let mut report = Report { time_ms: self.now_ms(), ..Report::default() };
        let previous = self.reports.last_for_metrics.lock().clone();
        let mut first = FirstRows::new(list.rows);
        let mut work = 0;
        let mut after = None;
        let deadline = count_letters::deadline();
        loop {
            let mut page = self.report_step(caller, &list.streams, after.as_ref(), usize::MAX);
            page.groups.retain(|found| name_contains(found.group.as_bytes(), found.group.as_str(), &list.name));
            if caller.is_some() {
                self.count_dead_letters(&mut page.groups, deadline).await;
            }
            let totals = &mut report.totals;
            totals.streams += page.streams;
            totals.entries_added = totals.entries_added.saturating_add(page.entries_added);
            totals.groups += page.groups.len() as u64;
            for group in &page.groups {
                totals.unhealthy_groups += u64::from(group.health != GroupHealth::Ok);
                totals.lag = totals.lag.saturating_add(group.lag);
                totals.pending += group.pending;
                totals.dead_letters += group.dead_letters;
            }
            for filter in GroupFilter::VALUES {
                let count = page.groups.iter().filter(|group| filter.matches(group)).count();
                *report.counts.entry(filter).or_default() += count as u64;
            }
            let full = self.full_streams(page.with_capacity.iter());
            if caller.is_none() {
                report.extremes.add(&page, previous.as_ref().map(|it| &it.extremes), report.time_ms);
                full.iter().for_each(|stream| report.extremes.add_full_stream(stream));
            }
            let room = FULL_STREAMS_MAX - report.full_streams.len();
            report.full_streams.extend(full.into_iter().take(room).cloned());
            report.waiting_for_group.extend(page.waiting_for_group);
            report.waiting_for_group.sort_by_key(|(_, length)| Reverse(*length));
            report.waiting_for_group.truncate(WAITING_STREAMS_MAX);
            work += page.work;
            page.groups.retain(|group| list.filter.matches(group));
            first.add(page.groups);
            after = page.next;
            if after.is_none() {
                return (Report { groups: first.into_page(), ..report }, work);
            }
            tokio::task::yield_now().await;
        }
    }

    /// Returns at most `count` groups in the order of their names, and the cursor with which to continue.
    pub async fn report_by_name(
        &self,
        caller: &Caller,
        prefix: Option<&StreamName>,
        mut after: Option<ReportCursor>,
        count: usize,
    ) -> Result<(Vec<GroupReport>, Option<ReportCursor>)> {
        caller.check(const { table::named("xinfo|groups") }, [].into_iter())?;
        let streams = StreamFilter::with_prefix(prefix);
        let mut groups = Vec::new();
        let mut work = 0;
        let deadline = count_letters::deadline();
        loop {
            let mut page = self.report_step(Some(caller), &streams, after.as_ref(), count - groups.len());
            self.count_dead_letters(&mut page.groups, deadline).await;
            groups.extend(page.groups);
            work += page.work;
            after = page.next;
            // A cursor must not reveal the name of a stream that the user may not read.
            let may_end = |(stream, _): &ReportCursor| PAGE_WORK <= work && caller.may_read(stream.as_bytes());
            if count <= groups.len() || after.as_ref().is_none_or(may_end) {
                return Ok((groups, after));
            }
            tokio::task::yield_now().await;
        }
    }

    fn report_step(
        &self,
        caller: Option<&Caller>,
        streams: &StreamFilter,
        after: Option<&ReportCursor>,
        groups_max: usize,
    ) -> ReportPage {
        let is_wanted = &|stream: &StreamName| {
            streams.matches(stream) && caller.is_none_or(|caller| caller.may_read(stream.as_bytes()))
        };
        let query = ReportQuery { prefix: streams.prefix(), is_wanted, after, groups_max, work_max: STEP_WORK };
        let now_ms = self.now_ms();
        self.replica.with_state(|state| state.report(query, now_ms))
    }
}
