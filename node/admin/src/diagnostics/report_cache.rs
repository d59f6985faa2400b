//! Keeps reports that took long to compute, so that clients who poll cost a node a small, fixed share of its time.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use millstream_proto::v1::ReportTotals;
use millstream_streams::{GroupReport, StreamName};
use tokio::sync::Mutex;
use tokio::time::Instant;

use super::extremes::Extremes;

/// A report that examined fewer streams and groups is not kept.
const WORK_MIN: u64 = 1_000;
/// How long a report is kept for each stream and group that it examined. It is about 200 times the time of that work.
const KEPT_PER_WORK_UNIT: Duration = Duration::from_micros(50);
const KEPT_MAX: Duration = Duration::from_secs(60);
const REPORTS_MAX: usize = 16;

pub(super) type Warnings = Arc<Vec<(StreamName, String)>>;

/// The warnings about the groups of all streams, and until when they are kept.
pub(crate) type KeptWarnings = parking_lot::Mutex<Option<(Instant, Warnings)>>;

/// The worst groups, and the sums over all.
#[derive(Debug, Default)]
pub struct Report {
    pub groups: Vec<GroupReport>,
    pub totals: ReportTotals,
    /// The first few streams by name that have a group and are full.
    pub full_streams: BTreeSet<StreamName>,
    /// The longest few streams whose entries wait for a group, with their lengths.
    pub waiting_for_group: Vec<(StreamName, u64)>,
    /// Only in the report for the metrics.
    pub extremes: Extremes,
    /// When the report began, in milliseconds since the Unix epoch.
    pub time_ms: u64,
    /// The number of streams, groups, consumers and blocks that it examined.
    pub(super) work: u64,
}

/// Everything on which a report depends, except the state.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Request {
    Metrics,
    Groups {
        /// The name of the user and the last change of the users; `None` for a user without restrictions.
        user: Option<(String, u64)>,
        prefix: Option<StreamName>,
        count: usize,
    },
}

#[derive(Default)]
pub(crate) struct ReportCache {
    kept: Mutex<Vec<(Request, Instant, Arc<Report>)>>,
    /// The next report for the metrics is compared with this one.
    pub(super) last_for_metrics: parking_lot::Mutex<Option<Arc<Report>>>,
}

impl ReportCache {
    /// Returns a kept report, or else computes one. Only one is computed at a time.
    pub(super) async fn get(&self, request: Request, compute: impl Future<Output = Report>) -> Arc<Report> {
        let mut kept = self.kept.lock().await;
        let now = Instant::now();
        kept.retain(|(_, until, _)| now < *until);
        if let Some((_, _, report)) = kept.iter().find(|(earlier, ..)| *earlier == request) {
            return report.clone();
        }
        let report = Arc::new(compute.await);
        if WORK_MIN <= report.work && kept.len() < REPORTS_MAX {
            // Different requests share the time of the node.
            let time = kept_for(report.work * (kept.len() as u64 + 1));
            kept.push((request, Instant::now() + time, report.clone()));
        }
        report
    }
}

/// How long a result is kept that has examined this many streams and groups.
pub(super) fn kept_for(work: u64) -> Duration {
    KEPT_MAX.min(KEPT_PER_WORK_UNIT * u32::try_from(work).unwrap_or(u32::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_large_reports_are_kept_and_only_for_their_user() {
        let cache = ReportCache::default();
        let get = async |user: &str, work, time_ms| {
            let request = Request::Groups { user: Some((user.to_owned(), 1)), prefix: None, count: 10 };
            cache.get(request, async { Report { work, time_ms, ..Report::default() } }).await.time_ms
        };
        assert_eq!((get("a", 999, 1).await, get("a", 999, 2).await), (1, 2));
        assert_eq!((get("a", 200_000, 3).await, get("a", 200_000, 4).await, get("b", 200_000, 5).await), (3, 3, 5));
        tokio::time::advance(Duration::from_secs(10)).await;
        assert_eq!((get("a", 200_000, 6).await, get("b", 200_000, 7).await), (6, 5));
    }
}
