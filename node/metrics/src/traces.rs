//! The times at which sampled log entries passed each stage on this node. All nodes choose the same entries, so their records
//! together follow a command through the cluster.

use std::collections::BTreeMap;
use std::mem;
use std::sync::Arc;
use std::time::Duration;

use millstream_node_world::Clock;
use parking_lot::{Mutex, MutexGuard};

/// Maximum number of recorded entries. Further entries are not recorded until these have been exported.
const ENTRIES_MAX: usize = 1_000;

/// Times of the node's monotonic clock.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct TracedEntry {
    /// The entry was passed to the log.
    pub appended: Duration,
    /// It is on stable storage here.
    pub synced: Option<Duration>,
    /// This node knows that it is committed.
    pub committed: Option<Duration>,
    pub applied: Option<Duration>,
    /// On the leader: the name of the command, when it arrived, and when it was answered.
    pub call: Option<(&'static str, Duration, Duration)>,
}

pub struct Traces {
    clock: Arc<dyn Clock>,
    /// Entries with a multiple of this index are recorded.
    every: u64,
    entries: Mutex<BTreeMap<u64, TracedEntry>>,
}

impl Traces {
    /// Records one entry of `every`, which is at least 1.
    pub fn new(clock: Arc<dyn Clock>, every: u64) -> Self {
        Self { clock, every, entries: Mutex::default() }
    }

    pub(super) fn appended(&self, index: u64) {
        if !index.is_multiple_of(self.every) {
            return;
        }
        let mut entries = self.entries();
        if entries.len() < ENTRIES_MAX {
            entries.insert(index, TracedEntry { appended: self.clock.monotonic(), ..TracedEntry::default() });
        }
    }

    pub(super) fn synced(&self, first: u64, next: u64) {
        // Mostly there are none.
        for n in first.div_ceil(self.every)..next.div_ceil(self.every) {
            self.note(n * self.every, |entry, now| entry.synced = Some(now));
        }
    }

    /// All entries up to `last` are committed.
    pub(super) fn committed(&self, last: u64) {
        let now = self.clock.monotonic();
        self.entries().range_mut(..=last).for_each(|(_, entry)| _ = entry.committed.get_or_insert(now));
    }

    pub(super) fn applied(&self, index: u64) {
        if index.is_multiple_of(self.every) {
            // Entries are applied in order: a snapshot has replaced these.
            self.entries().retain(|earlier, entry| index <= *earlier || entry.applied.is_some());
        }
        self.note(index, |entry, now| entry.applied = Some(now));
    }

    pub(super) fn answered(&self, index: u64, name: &'static str, arrived: Duration) {
        self.note(index, |entry, now| entry.call = Some((name, arrived, now)));
    }

    /// Takes the entries that were applied before the last call of this method, so that nothing follows.
    pub fn take(&self, last_call: Duration) -> BTreeMap<u64, TracedEntry> {
        let mut entries = self.entries();
        let is_complete = |entry: &TracedEntry| entry.applied.is_some_and(|applied| applied < last_call);
        let (complete, others) = mem::take(&mut *entries).into_iter().partition(|(_, entry)| is_complete(entry));
        *entries = others;
        complete
    }

    fn note(&self, index: u64, set: impl FnOnce(&mut TracedEntry, Duration)) {
        if index.is_multiple_of(self.every)
            && let Some(entry) = self.entries().get_mut(&index)
        {
            set(entry, self.clock.monotonic());
        }
    }

    fn entries(&self) -> MutexGuard<'_, BTreeMap<u64, TracedEntry>> {
        self.entries.lock()
    }
}

#[cfg(test)]
mod tests {
    use millstream_node_world::SystemClock;

    use super::*;

    #[test]
    fn only_sampled_entries_are_recorded() {
        let traces = Traces::new(Arc::new(SystemClock::new()), 10);
        (1..=30).for_each(|index| traces.appended(index));
        traces.synced(1, 31);
        traces.committed(20);
        (1..=20).for_each(|index| traces.applied(index));
        traces.answered(20, "append", Duration::ZERO);
        let taken = traces.take(Duration::MAX);
        assert_eq!(taken.keys().copied().collect::<Vec<_>>(), [10, 20]);
        assert!(taken.values().all(|entry| entry.synced <= entry.committed && entry.committed <= entry.applied));
        assert_eq!(taken[&20].call.map(|(name, ..)| name), Some("append"));
        traces.committed(30);
        assert!(traces.take(Duration::MAX).is_empty(), "30 is not applied yet");
        traces.applied(30);
        assert!(traces.take(Duration::ZERO).is_empty(), "its answer may follow");
        assert_eq!(traces.take(Duration::MAX).len(), 1);
    }
}
