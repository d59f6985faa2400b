//! Recent samples of the groups that were explained. The state has no history, so this shows whether a lag shrinks.

use std::collections::VecDeque;
use std::num::NonZeroUsize;
use std::time::Duration;

use lru::LruCache;
use millstream_streams::{ConsumerInfo, EntryId, GroupName, GroupReport, StreamName};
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

impl Trend {
    /// A lag also shrinks if entries are deleted or the group is moved. So nothing counts as read unless a consumer has tried to
    /// read in the time of the trend. `consumers` must be all of the group.
    pub(super) fn confirmed_by(self, consumers: &[ConsumerInfo]) -> Self {
        // The margin is for the clock of the leader, which has recorded the reads.
        let has_reader =
            consumers.iter().any(|consumer| Duration::from_millis(consumer.idle_ms) <= self.time + INTERVAL);
        if has_reader { self } else { Self { read: 0, ..self } }
    }
}

struct Sample {
    at: Instant,
    entries_added: u64,
    position: EntryId,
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
        // The counter falls if the stream was deleted and created again, and the position if the group was moved back.
        samples.retain(|sample| {
            now - sample.at <= WINDOW && sample.entries_added <= entries_added && sample.position <= report.position
        });
        if samples.back().is_none_or(|last| INTERVAL <= now - last.at) {
            samples.push_back(Sample { at: now, entries_added, position: report.position, undelivered });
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
