//! The number of dead letters of each group in its dead-letter stream. The counters of a group cannot tell it:
//! groups may share the stream, clients may delete from it, and the counters start again with a new policy.
//!
//! A count continues where it has ended, as long as no entry of the stream was removed. Otherwise it starts again.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::num::NonZeroUsize;
use std::time::Duration;

use lru::LruCache;
use millstream_streams::{DEAD_LETTER_FIELDS, Entry, EntryId, GroupReport, StreamInfo, StreamName};
use tokio::sync::Mutex;
use tokio::time::Instant;

/// A stream with more entries is not counted again at once after each removal.
const SMALL_STREAM_MAX: u64 = 10_000;
/// The pause before such a stream is counted again, for each entry. It is about 20 times the time of that work.
const PAUSE_PER_ENTRY: Duration = Duration::from_micros(20);
const STREAMS_MAX: NonZeroUsize = NonZeroUsize::new(10_000).expect("not zero");
/// The groups that are counted in one stream.
const GROUPS_MAX: usize = 10_000;

/// The counts by dead-letter stream. Only one request counts at a time.
pub(crate) struct LetterCounts(pub(super) Mutex<LruCache<StreamName, Counts>>);

impl LetterCounts {
    pub(crate) fn new() -> Self {
        let mut counts = LruCache::unbounded();
        // `LruCache::new` would allocate for all streams at once.
        counts.resize(STREAMS_MAX);
        Self(Mutex::new(counts))
    }
}

#[derive(Default)]
pub(super) struct Counts {
    pub(super) current: Tally,
    /// The count before the current one. It gives the better estimate until that is complete.
    pub(super) previous: Option<Tally>,
}

/// The dead letters in the first entries of a stream.
#[derive(Default)]
pub(super) struct Tally {
    /// By [`group_hash`].
    by_group: BTreeMap<u64, u64>,
    examined: u64,
    /// The id of the last entry that was examined.
    pub(super) last: EntryId,
    /// The [`removals`] when the count began.
    removals: (u64, Option<EntryId>),
    /// When the count first reached the end of the stream.
    pub(super) completed_at: Option<Instant>,
}

/// Changes if an entry is removed, or if the stream is replaced.
fn removals(info: &StreamInfo) -> (u64, Option<EntryId>) {
    (info.entries_added.saturating_sub(info.length), info.first)
}

/// The names can be long, so only their hash is kept.
fn group_hash(stream: &[u8], group: &[u8]) -> u64 {
    let mut hasher = DefaultHasher::new();
    (stream, group).hash(&mut hasher);
    hasher.finish()
}

impl Tally {
    pub(super) fn add(&mut self, entry: &Entry) {
        self.examined += 1;
        self.last = entry.id;
        let fields: Vec<_> = entry.fields.iter().collect();
        let Some(origin) = fields.last_chunk::<6>() else { return };
        if origin.map(|(name, _)| name) != DEAD_LETTER_FIELDS.map(str::as_bytes) {
            return;
        }
        let [(_, stream), _, (_, group), ..] = origin;
        let hash = group_hash(stream, group);
        if self.by_group.len() < GROUPS_MAX || self.by_group.contains_key(&hash) {
            *self.by_group.entry(hash).or_default() += 1;
        }
    }

    /// The group's share of the examined entries, applied to a stream of this length. This is exact if the count is current,
    /// or if the group has the stream to itself. `None`: the count says nothing about the group.
    fn share(&self, hash: u64, length: u64) -> Option<u64> {
        match self.by_group.get(&hash) {
            Some(count) => {
                let share = (u128::from(*count) * u128::from(length)).div_ceil(self.examined.max(1).into());
                u64::try_from(share).ok()
            }
            None if self.completed_at.is_some() && self.by_group.len() < GROUPS_MAX => Some(0),
            None => None,
        }
    }
}

impl Counts {
    /// Starts again if entries were removed. A count that is in progress is completed first, or else a stream with a
    /// retention would never be counted to its end.
    pub(super) fn restart_if_outdated(&mut self, info: &StreamInfo, now: Instant) {
        let is_outdated = self.current.removals != removals(info) || info.last_id < self.current.last;
        let pause = PAUSE_PER_ENTRY * u32::try_from(info.length).unwrap_or(u32::MAX);
        let is_due = self.current.completed_at.is_some_and(|at| pause <= now - at);
        if is_outdated && (info.length <= SMALL_STREAM_MAX || self.current.examined == 0 || is_due) {
            let old = std::mem::replace(&mut self.current, Tally { removals: removals(info), ..Tally::default() });
            if old.completed_at.is_some() {
                self.previous = Some(old);
            }
        }
    }

    pub(super) fn of_group(&self, report: &GroupReport, length: u64) -> Option<u64> {
        let hash = group_hash(report.stream.as_str().as_bytes(), report.group.as_str().as_bytes());
        self.previous.as_ref().unwrap_or(&self.current).share(hash, length)
    }
}

#[cfg(test)]
mod tests {
    use millstream_streams::Fields;

    use super::*;

    fn tally(groups: &[&str]) -> Tally {
        let mut tally = Tally::default();
        for (group, ms) in groups.iter().zip(1..) {
            let pairs = DEAD_LETTER_FIELDS.into_iter().zip(["s", "1-0", group, "ada", "1", "why"]);
            tally.add(&Entry { id: EntryId::new(ms, 0), fields: Fields::from_pairs(pairs).expect("valid") });
        }
        tally
    }

    #[test]
    fn a_part_of_a_stream_gives_the_share_of_each_group() {
        let shared = tally(&["a", "b", "a", "a"]);
        assert_eq!(shared.share(group_hash(b"s", b"a"), 4), Some(3));
        assert_eq!(shared.share(group_hash(b"s", b"b"), 1_000_000), Some(250_000));
        assert_eq!(tally(&["a", "a"]).share(group_hash(b"s", b"a"), 999_999), Some(999_999));
    }

    #[test]
    fn only_a_complete_count_shows_that_a_group_has_none() {
        let mut counted = tally(&["a"]);
        assert_eq!(counted.share(group_hash(b"s", b"b"), 2), None);
        counted.completed_at = Some(Instant::now());
        assert_eq!(counted.share(group_hash(b"s", b"b"), 2), Some(0));
    }
}
