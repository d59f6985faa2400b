//! Recognises *replays*, and decides how far to read ahead for them.
//!
//! A replay reads a long range of a stream from the store, page by page. A page belongs to the reader whose last page ended where
//! it begins, whichever connection or protocol it uses.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::num::NonZeroUsize;

use lru::LruCache;
use millstream_streams::limits::BLOCK_BYTES;
use millstream_streams::{EntryId, RangeQuery};
use parking_lot::Mutex;
use tokio::sync::watch;

use crate::checkpoint::cache::RECENT_BYTES;

/// A reader is a replay once it has needed this many bytes from the store.
const REPLAY_BYTES_MIN: usize = 8 << 20;
/// Bytes that are read ahead, or one page if that is larger. They are filled up when half of them are left.
const AHEAD_BYTES: usize = 1 << 20;
/// The most that is read ahead at a time, beside one block.
pub(super) const AHEAD_BYTES_MAX: usize = RECENT_BYTES / 4;
/// Nothing is read ahead for a replay if queries have cached more bytes than this since the replay was last due. The blocks would
/// be evicted before their use. With that many replays, one is read while another is sent anyway.
const TURNOVER_BYTES_MAX: u64 = RECENT_BYTES as u64 / 3;
/// The readers that are remembered. They take some 100 bytes each.
const READERS_MAX: NonZeroUsize = NonZeroUsize::new(4_096).expect("not zero");

/// Where a query has found the blocks of a page.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PageSource {
    Memory,
    Store,
}

/// The readers whose last page was not the end of their range.
pub(crate) struct Readers(Mutex<LruCache<Position, Reader>>);

/// A hash of the stream and the direction, and the last id that was read. A collision only wastes a read.
type Position = (u64, EntryId);

#[derive(Clone, Default)]
pub(super) struct Reader {
    /// The bytes of its pages that were not in memory.
    missed_bytes: usize,
    /// The entries after its position that need not be read ahead again.
    entries_ahead: usize,
    /// The bytes that queries had cached when this reader began, or was last due for reading ahead.
    passed_bytes: u64,
    /// Closed when the last job that reads ahead has ended.
    pub(super) job: Option<watch::Receiver<()>>,
}

impl Reader {
    /// `passed_bytes` are those of the cache.
    pub(super) fn new(passed_bytes: u64) -> Self {
        Self { passed_bytes, ..Self::default() }
    }

    pub(super) fn is_replay(&self) -> bool {
        REPLAY_BYTES_MIN <= self.missed_bytes
    }

    /// Advances by a page, which is not empty. `passed_bytes` are those of the cache. Returns the number of entries to read
    /// ahead now.
    pub(super) fn advance(
        &mut self,
        entries: usize,
        bytes: usize,
        source: PageSource,
        passed_bytes: u64,
    ) -> Option<usize> {
        if source == PageSource::Store {
            self.missed_bytes = self.missed_bytes.saturating_add(bytes.max(BLOCK_BYTES));
        }
        self.entries_ahead = self.entries_ahead.saturating_sub(entries);
        let wanted = entries * (AHEAD_BYTES / bytes).max(1);
        let has_enough = entries.max(wanted / 2) <= self.entries_ahead;
        let is_reading = self.job.as_ref().is_some_and(|job| job.has_changed().is_ok());
        if !self.is_replay() || has_enough || is_reading || AHEAD_BYTES_MAX < bytes {
            return None;
        }
        let turnover = passed_bytes.saturating_sub(self.passed_bytes);
        (self.entries_ahead, self.passed_bytes) = (wanted, passed_bytes);
        if turnover <= TURNOVER_BYTES_MAX { Some(wanted) } else { None }
    }
}

impl Readers {
    pub(crate) fn new() -> Self {
        Self(Mutex::new(LruCache::sparse(READERS_MAX)))
    }

    /// Remembers a reader that has read a range up to the id `last`.
    pub(super) fn put(&self, range: &RangeQuery, last: EntryId, reader: Reader) {
        self.0.lock().put(position(range, last), reader);
    }

    /// The reader that continues with this range.
    pub(super) fn find(&self, range: &RangeQuery) -> Option<Reader> {
        let readers = self.0.lock();
        positions_before(range).find_map(|position| readers.peek(&position)).cloned()
    }

    /// The same, and forgets it.
    pub(super) fn take(&self, range: &RangeQuery) -> Option<Reader> {
        let mut readers = self.0.lock();
        positions_before(range).find_map(|position| readers.pop(&position))
    }
}

fn position(range: &RangeQuery, last: EntryId) -> Position {
    let mut hasher = DefaultHasher::new();
    (range.stream.as_bytes(), range.reverse).hash(&mut hasher);
    (hasher.finish(), last)
}

/// The positions that a range continues. Some clients begin each page with the last entry of the one before.
fn positions_before(range: &RangeQuery) -> impl Iterator<Item = Position> {
    let ids = if range.reverse { [range.end.next(), Some(range.end)] } else { [range.start.prev(), Some(range.start)] };
    ids.into_iter().flatten().map(|id| position(range, id))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::stream;

    fn replay() -> Reader {
        Reader { missed_bytes: REPLAY_BYTES_MIN, ..Reader::default() }
    }

    fn all(name: &str, reverse: bool, count: u32) -> RangeQuery {
        RangeQuery { stream: stream(name), start: EntryId::MIN, end: EntryId::MAX, reverse, count, key: None }
    }

    #[test]
    fn small_pages_are_read_ahead_together() {
        let mut reader = replay();
        let ahead: Vec<_> = (0..11).map(|_| reader.advance(100, AHEAD_BYTES / 8, PageSource::Memory, 0)).collect();
        assert_eq!(ahead, [Some(800), None, None, None, None, Some(800), None, None, None, None, Some(800)]);
    }

    #[test]
    fn nothing_is_read_ahead_that_would_be_evicted_before_its_use() {
        let mut reader = replay();
        let mut advance = |bytes, inserted_mib: u64| reader.advance(10, bytes, PageSource::Store, inserted_mib << 20);
        assert_eq!(advance(AHEAD_BYTES, 5), Some(10));
        assert_eq!(advance(AHEAD_BYTES, 11), None);
        assert_eq!(advance(AHEAD_BYTES, 12), Some(10));
        assert_eq!(advance(AHEAD_BYTES_MAX + 1, 12), None);
    }

    #[test]
    fn a_range_continues_only_the_same_stream_in_the_same_direction() {
        let (readers, last) = (Readers::new(), EntryId::new(5, 1));
        readers.put(&all("orders", false, 1), last, replay());
        let is_found =
            |name, reverse, id| readers.find(&RangeQuery { start: id, end: id, ..all(name, reverse, 1) }).is_some();
        assert!(is_found("orders", false, EntryId::new(5, 2)) && is_found("orders", false, last));
        assert!(!is_found("orders", false, EntryId::new(5, 3)));
        assert!(!is_found("returns", false, last) && !is_found("orders", true, last));
    }
}
