//! The groups as `top` shows them, with the rates between two reports.

use std::collections::HashMap;

use millstream_client::{GroupReport, ReportPage, ReportTotals};
use serde_json::{Value, json};

use crate::table::Align::{Left, Right};
use crate::table::Table;
use crate::verbs::report;

/// Entries per second; `None` if unknown.
type Rate = Option<f64>;

#[derive(Debug, Clone, PartialEq)]
pub(super) struct Group {
    pub(super) report: GroupReport,
    /// Appended to the stream.
    rate_in: Rate,
    /// Completed by the group.
    rate_out: Rate,
}

#[derive(Debug, Clone, PartialEq)]
pub(super) struct Groups {
    /// The worst first.
    pub(super) rows: Vec<Group>,
    pub(super) totals: ReportTotals,
    /// When the node examined the groups.
    pub(super) time_ms: u64,
    /// Appended to all streams.
    rate_in: Rate,
}

impl Groups {
    /// The groups of `page`, with their rates since `earlier`.
    pub(super) fn after(earlier: Option<Self>, page: ReportPage) -> Self {
        let earlier = match earlier {
            // The node has repeated its answer.
            Some(earlier) if earlier.time_ms == page.time_ms => return earlier,
            // Another node may have another clock.
            earlier => earlier.filter(|earlier| earlier.time_ms < page.time_ms),
        };
        let seconds = earlier.as_ref().map_or(0.0, |earlier| (page.time_ms - earlier.time_ms) as f64 / 1_000.0);
        // A counter falls when a stream is deleted.
        let rate = |before: u64, now: u64| Some(now.checked_sub(before)? as f64 / seconds);
        let reports = earlier.iter().flat_map(|earlier| &earlier.rows).map(|group| &group.report);
        let before: HashMap<_, _> = reports.map(|report| ((&*report.stream, &*report.group), report)).collect();
        let group = |report: GroupReport| {
            let before = before.get(&(&*report.stream, &*report.group)).copied();
            let rate_in = before.and_then(|before| rate(before.entries_added, report.entries_added));
            // A redrive, or moving the group back, reduces what it has completed.
            let rate_out =
                rate_in.and(before).map(|before| rate(completed(before), completed(&report)).unwrap_or_default());
            Group { report, rate_in, rate_out }
        };
        let totals = page.totals.unwrap_or_default();
        let rate_in = earlier.as_ref().and_then(|earlier| rate(earlier.totals.entries_added, totals.entries_added));
        Self { rows: page.groups.into_iter().map(group).collect(), totals, time_ms: page.time_ms, rate_in }
    }

    /// The sum of the known rates of the rows, and whether these are the rates of all groups.
    fn rate_out(&self) -> (Rate, bool) {
        let known = || self.rows.iter().filter_map(|group| group.rate_out);
        (known().reduce(|sum, rate| sum + rate), self.totals.groups <= known().count() as u64)
    }

    /// The counts of streams and groups.
    pub(super) fn counts(&self) -> String {
        let ReportTotals { streams, groups, unhealthy_groups, .. } = self.totals;
        let shown = self.rows.len();
        let part = if (shown as u64) < groups { format!(" (the {shown} worst are shown)") } else { String::new() };
        format!("streams {streams}, groups {groups}{part}, not ok {unhealthy_groups}")
    }

    /// The rates and sums of all groups.
    pub(super) fn sums(&self) -> String {
        let ReportTotals { lag, pending, dead_letters, .. } = self.totals;
        let (rate_out, is_complete) = self.rate_out();
        let at_least = if rate_out.is_some() && !is_complete { "at least " } else { "" };
        let rate_in = rate_as_text(self.rate_in);
        let rate_out = rate_as_text(rate_out);
        format!("in/s {rate_in}, out/s {at_least}{rate_out}, lag {lag}, pending {pending}, dead letters {dead_letters}")
    }

    /// The first two columns are names, and the others are in the order of their importance.
    pub(super) fn table(&self) -> Table {
        let numbers = ["lag", "pending", "in/s", "out/s", "oldest", "dead", "consumers"].map(|title| (title, Right));
        let row = |Group { report, rate_in, rate_out }: &Group| {
            [
                report.stream.clone(),
                report.group.clone(),
                report::health(report),
                report.lag.to_string(),
                report.pending.to_string(),
                rate_as_text(*rate_in),
                rate_as_text(*rate_out),
                report::age(report.oldest_pending_ms),
                report.dead_letters.to_string(),
                report.consumers.to_string(),
            ]
        };
        let titles = [("stream", Left), ("group", Left), ("health", Left)].into_iter().chain(numbers);
        Table::new(titles, self.rows.iter().map(row))
    }

    pub(super) fn totals_as_json(&self) -> Value {
        let ReportTotals { streams, groups, unhealthy_groups, lag, pending, dead_letters, .. } = self.totals;
        let (rate_out, is_complete) = self.rate_out();
        json!({
            "streams": streams,
            "groups": groups,
            "unhealthy_groups": unhealthy_groups,
            "lag": lag,
            "pending": pending,
            "dead_letters": dead_letters,
            "in_per_s": self.rate_in,
            "out_per_s": rate_out.filter(|_| is_complete),
        })
    }

    pub(super) fn rows_as_json(&self) -> Value {
        let row = |group: &Group| {
            let mut json = report::as_json(&group.report);
            (json["in_per_s"], json["out_per_s"]) = (group.rate_in.into(), group.rate_out.into());
            json
        };
        self.rows.iter().map(row).collect()
    }
}

fn completed(report: &GroupReport) -> u64 {
    report.entries_added.saturating_sub(report.lag).saturating_sub(report.pending).saturating_sub(report.trimmed_unread)
}

fn rate_as_text(rate: Rate) -> String {
    match rate {
        None => "-".to_owned(),
        Some(rate) if 0.0 < rate && rate < 9.95 => format!("{rate:.1}"),
        Some(rate) => format!("{rate:.0}"),
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    /// A group `g` on each stream, which has its name, `entries_added` and `lag`.
    pub(in crate::verbs::top) fn page(time_ms: u64, streams: &[(&str, u64, u64)]) -> ReportPage {
        let mut page = ReportPage::default();
        let mut totals = ReportTotals::default();
        for (stream, entries_added, lag) in streams {
            let mut group = GroupReport::default();
            (group.stream, group.group) = ((*stream).to_owned(), "g".to_owned());
            (group.entries_added, group.lag) = (*entries_added, *lag);
            group.health = millstream_client::GroupHealth::Ok;
            page.groups.push(group);
            totals.entries_added += entries_added;
            totals.lag += lag;
        }
        (totals.streams, totals.groups) = (streams.len() as u64, streams.len() as u64);
        (page.totals, page.time_ms) = (Some(totals), time_ms);
        page
    }

    /// The rates in and out of the first group after these pages.
    fn rates(pages: &[(u64, u64, u64)]) -> (Rate, Rate) {
        let pages = pages.iter().map(|(time_ms, added, lag)| page(*time_ms, &[("s", *added, *lag)]));
        let groups = pages.fold(None, |earlier, page| Some(Groups::after(earlier, page))).expect("a page");
        assert_eq!((groups.rate_in, groups.rate_out().0), (groups.rows[0].rate_in, groups.rows[0].rate_out));
        (groups.rows[0].rate_in, groups.rows[0].rate_out)
    }

    #[test]
    fn rates_follow_the_time_of_the_node() {
        let first = (1_000, 100, 0);
        let second = (3_000, 300, 50);
        assert_eq!(rates(&[first]), (None, None));
        assert_eq!(rates(&[first, second]), (Some(100.0), Some(75.0)));
        assert_eq!(rates(&[first, second, second]), (Some(100.0), Some(75.0)), "a repeated answer");
        assert_eq!(rates(&[first, first, second]), (Some(100.0), Some(75.0)));
        assert_eq!(rates(&[second, (2_000, 400, 0)]), (None, None), "a node whose clock is behind");
    }

    #[test]
    fn counters_that_fall_give_no_negative_rates() {
        assert_eq!(rates(&[(1_000, 100, 0), (2_000, 5, 0)]), (None, None), "the stream was created again");
        assert_eq!(rates(&[(1_000, 100, 0), (2_000, 110, 200)]), (Some(10.0), Some(0.0)), "the group was moved back");
    }

    #[test]
    fn the_total_of_a_part_of_the_groups_is_a_lower_bound() {
        let first = Groups::after(None, page(1_000, &[("a", 0, 0)]));
        let second = Groups::after(Some(first), page(3_000, &[("b", 50, 0), ("a", 5, 0)]));
        assert_eq!(second.sums(), "in/s 28, out/s at least 2.5, lag 0, pending 0, dead letters 0");
        assert_eq!(second.totals_as_json()["out_per_s"], Value::Null);
    }
}
