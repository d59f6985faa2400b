//! The reports and lists that a node keeps for a while.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use millstream_proto::v1::ReportTotals;
use millstream_streams::{GroupReport, StreamName};
use tokio::time::Instant;

use super::cache::Cache;
use super::extremes::Extremes;
use super::group_list::{GroupFilter, GroupList};
use super::stream_list::{StreamList, StreamPage};

pub(super) type Warnings = Arc<Vec<(StreamName, String)>>;

/// The warnings about the groups of all streams, and until when they are kept.
pub(crate) type KeptWarnings = parking_lot::Mutex<Option<(Instant, Warnings)>>;

/// One page of groups, and the sums over all.
#[derive(Debug, Default)]
pub struct Report {
    pub groups: Vec<GroupReport>,
    pub totals: ReportTotals,
    /// The number of groups that each filter would list.
    pub(super) counts: BTreeMap<GroupFilter, u64>,
    /// The first few streams by name that have a group and are full.
    pub full_streams: BTreeSet<StreamName>,
    /// The longest few streams whose entries wait for a group, with their lengths.
    pub waiting_for_group: Vec<(StreamName, u64)>,
    /// Only in the report for the metrics.
    pub extremes: Extremes,
    /// When the report began, in milliseconds since the Unix epoch.
    pub time_ms: u64,
}

impl Report {
    /// The number of groups that the report would list with this filter, on all pages.
    pub fn count_of(&self, filter: GroupFilter) -> u64 {
        self.counts.get(&filter).copied().unwrap_or(0)
    }
}

#[derive(Default)]
pub(crate) struct ReportCache {
    pub(super) groups: Cache<GroupList, Report>,
    /// A cache of its own, so that lists neither delay nor displace the report for the metrics.
    pub(super) metrics: Cache<(), Report>,
    pub(super) streams: Cache<StreamList, StreamPage>,
    /// The next report for the metrics is compared with this one.
    pub(super) last_for_metrics: parking_lot::Mutex<Option<Arc<Report>>>,
}
