//! Recent samples of the groups that were explained. The state has no history, so this shows whether a lag shrinks.

use std::collections::VecDeque;
use std::num::NonZeroUsize;
use std::time::Duration;

use lru::LruCache;
use millstream_streams::{GroupName, GroupReport, StreamName};
use parking_lot::Mutex;
use tokio::time::Instant;

/// The shortest time from which a trend is computed, and between two samples.
pub(super) const INTERVAL: Duration = Duration::from_secs(1);
/// Older samples are dropped.
const WINDOW: Duration = Duration::from_secs(20);
const GROUPS_MAX: NonZeroUsize = NonZeroUsize::new(1_000).expect("not zero");

/// What happened in a group recently.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) struct Trend {
    /// At least [`INTERVAL`].
    pub(super) time: Duration,
    pub(super) appended: u64,
    /// Entries that left the lag, except by a trim.
    pub(super) read: u64,
}

struct Sample {
    at: Instant,
    entries_added: u64,
    /// The lag and the entries that were trimmed unread.
    undelivered: u64,
}

pub(crate) struct Trends(Mutex<LruCache<(StreamName, GroupName), VecDeque<Sample>>>);

impl Trends {
    pub(crate) fn new() -> Self {
        let mut samples = LruCache::unbounded();
        // `LruCache::new` would allocate for all groups at once.
        samples.resize(GROUPS_MAX);
        Self(Mutex::new(samples))
    }

    /// Adds a sample. Returns `None` if there is no earlier one to compare it with.
    pub(super) fn sample(&self, report: &GroupReport) -> Option<Trend> {
        let now = Instant::now();
        let entries_added = report.entries_added;
        let undelivered = report.lag.saturating_add(report.trimmed_unread);
        let mut groups = self.0.lock();
        let samples = groups.get_or_insert_mut((report.stream.clone(), report.group.clone()), VecDeque::new);
        // The counter falls if the stream was deleted and created again.
        samples.retain(|sample| now - sample.at <= WINDOW && sample.entries_added <= entries_added);
        if samples.back().is_none_or(|last| INTERVAL <= now - last.at) {
            samples.push_back(Sample { at: now, entries_added, undelivered });
        }
        let first = samples.front().filter(|first| INTERVAL <= now - first.at)?;
        let appended = entries_added - first.entries_added;
        Some(Trend {
            time: now - first.at,
            appended,
            read: appended.saturating_add(first.undelivered).saturating_sub(undelivered),
        })
    }
}
