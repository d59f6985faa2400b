//! Adapts the log of one Raft group to openraft's storage traits.

use std::fmt::Debug;
use std::io;
use std::ops::{Bound, Range, RangeBounds, RangeInclusive};

use bytes::Bytes;
use futures::{Stream, TryStreamExt};
use millstream_node_metrics::Recorded;
use millstream_node_types::{LogEntry, LogId, LogPayload, Proposal, TypeConfig, Vote};
use openraft::storage::{IOFlushed, LogState, RaftLogReader, RaftLogStorage};

use super::counters::LogCounts;
use super::raft_group_log::RaftGroupLog;
use super::scrub::{ScrubCursor, Scrubbed};

/// Entries are read in portions of at most this many bytes, or one entry if it is larger: 2 MiB.
const READ_BYTES_MAX: usize = 2 << 20;

/// The log of one Raft group. Cheap to clone; all clones share one log.
#[derive(Clone)]
pub struct LogStore {
    log: RaftGroupLog,
}

impl LogStore {
    pub(super) fn new(log: RaftGroupLog) -> Self {
        Self { log }
    }

    /// Returns when everything that was written before is on stable storage.
    pub async fn barrier(&self) -> io::Result<()> {
        self.log.barrier().await
    }

    /// Verifies about `bytes_max` bytes of synced batches of all Raft groups, and returns where to continue. An error of
    /// kind `InvalidData` is damage; its message says what to do. The bytes may come from the page cache, so a batch
    /// that verifies may still be damaged on disk.
    pub async fn scrub(&self, from: ScrubCursor, bytes_max: u64) -> io::Result<Scrubbed> {
        self.log.scrub(from, bytes_max).await
    }

    /// Frees the disk space of the files that are kept for later segments. Blocks.
    pub fn remove_spares(&self) {
        self.log.remove_spares();
    }

    /// Continues the log in a file that has no earlier content, and returns its sequence. Until
    /// [`LogStore::remove_old_files`] returns true, no file is reused.
    pub async fn begin_new_file(&self) -> io::Result<u64> {
        self.log.begin_new_file().await
    }

    /// Returns true if no file before the one with this sequence is left. That needs the purge of their entries. Blocks.
    pub fn remove_old_files(&self, first_new: u64) -> io::Result<bool> {
        self.log.remove_old_files(first_new)
    }

    /// Whether the log waits for free disk space. Until there is some, nothing becomes durable.
    pub fn waits_for_disk_space(&self) -> bool {
        self.log.waits_for_disk_space()
    }

    /// Counters of the node's log, all Raft groups together.
    pub fn counts(&self) -> LogCounts {
        self.log.counts()
    }

    /// How long the syncs of batches took.
    pub fn sync_times(&self) -> Recorded {
        self.log.sync_times()
    }

    /// Index of the last entry that is on stable storage together with all entries before it. 0 if there is none.
    pub fn durable_index(&self) -> u64 {
        self.log.bounds().durable_next.saturating_sub(1)
    }

    /// Index of the first entry, or of the next one if there is none.
    pub fn first_index(&self) -> u64 {
        self.log.bounds().first
    }

    /// Index of the last entry, or of the last purged one. 0 if there is none.
    pub fn last_index(&self) -> u64 {
        self.log.bounds().last.map_or(0, |log_id| log_id.index)
    }

    /// The last entry that openraft has reported as committed.
    pub fn committed(&self) -> Option<LogId> {
        self.log.committed()
    }

    pub fn purged(&self) -> Option<LogId> {
        self.log.bounds().purged
    }

    /// The last vote, which may not be on stable storage yet.
    pub fn vote(&self) -> Option<Vote> {
        self.log.vote()
    }

    /// Whether the log holds a different entry at this index.
    pub fn contradicts(&self, log_id: &LogId) -> bool {
        self.log.contradicts(log_id)
    }

    /// Bytes of the entries that are not purged, accurate to 64 KiB.
    pub fn bytes(&self) -> u64 {
        self.log.bounds().bytes
    }

    /// Approximate bytes of the entries from `index` on.
    pub fn bytes_from(&self, index: u64) -> u64 {
        self.log.bytes_from(index)
    }

    /// The first entries of `range`, without a gap: as many as fit into about `bytes_max` bytes, but at least one. Fails with
    /// `NotFound` if the first entry is not in the log.
    pub async fn portion(&mut self, range: Range<u64>, bytes_max: usize) -> io::Result<Vec<LogEntry>> {
        let entries = self.log.read(range.start, range.end, Some(bytes_max)).await?;
        match entries.first() {
            Some(first) if first.log_id.index == range.start => Ok(entries),
            None if range.is_empty() => Ok(entries),
            _ => Err(missing(range.start)),
        }
    }

    /// The entries of `range` that the log has now. Ends with `NotFound` if one of them is removed before it is read.
    pub fn entries<R: RangeBounds<u64>>(&self, range: R) -> impl Stream<Item = io::Result<LogEntry>> + Send + use<R> {
        let (start, end) = limits(&range);
        let bounds = self.log.bounds();
        let (start, end) = (start.max(bounds.first), end.min(bounds.next));
        let portions = Portions { log: self.log.clone(), next: start, end, read: Vec::new().into_iter() };
        futures::stream::unfold(portions, |mut portions| async move {
            let entry = portions.next().await?;
            Some((entry, portions))
        })
    }
}

fn missing(index: u64) -> io::Error {
    io::Error::new(io::ErrorKind::NotFound, format!("entry {index} is not in the log"))
}

/// Converts a range to `start..end`.
fn limits(range: &impl RangeBounds<u64>) -> (u64, u64) {
    let start = match range.start_bound() {
        Bound::Included(start) => *start,
        Bound::Excluded(before) => before.saturating_add(1),
        Bound::Unbounded => 0,
    };
    let end = match range.end_bound() {
        Bound::Included(last) => last.saturating_add(1),
        Bound::Excluded(end) => *end,
        Bound::Unbounded => u64::MAX,
    };
    (start, end)
}

impl RaftLogReader<TypeConfig> for LogStore {
    async fn try_get_log_entries<RB: RangeBounds<u64> + Clone + Debug + Send>(
        &mut self,
        range: RB,
    ) -> io::Result<Vec<LogEntry>> {
        let (start, end) = limits(&range);
        self.log.read(start, end, None).await
    }

    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> io::Result<Vec<LogEntry>> {
        self.portion(start..end, READ_BYTES_MAX).await
    }

    /// Returns the entries with empty proposals. [`LogStore::entries`] returns them whole.
    ///
    /// openraft calls this for the state machine, and keeps 2,048 results or more in memory, whatever their size. On a follower that
    /// catches up, that could be gigabytes. So the state machine reads each [portion](LogStore::portion) when it needs it.
    async fn entries_stream<RB>(&mut self, range: RB) -> impl Stream<Item = io::Result<LogEntry>> + Send
    where
        RB: RangeBounds<u64> + Clone + Debug + Send,
    {
        self.entries(range).map_ok(|entry| match entry.payload {
            // No command is empty, so applying this one would fail.
            LogPayload::Normal(_) => LogEntry { payload: LogPayload::Normal(Proposal(Bytes::new())), ..entry },
            // openraft returns an applied membership to the caller that has changed it.
            LogPayload::Blank | LogPayload::Membership(_) => entry,
        })
    }

    async fn read_vote(&mut self) -> io::Result<Option<Vote>> {
        Ok(self.log.vote())
    }

    async fn get_key_log_ids(&mut self, range: RangeInclusive<LogId>) -> io::Result<Vec<LogId>> {
        Ok(self.log.last_of_each_leader(range.start().index, range.end().index))
    }
}

/// Reads entries in portions, so that a long backlog is never in memory as a whole.
struct Portions {
    log: RaftGroupLog,
    next: u64,
    end: u64,
    read: std::vec::IntoIter<LogEntry>,
}

impl Portions {
    async fn next(&mut self) -> Option<io::Result<LogEntry>> {
        if self.end <= self.next {
            return None;
        }
        if self.read.len() == 0 {
            match self.log.read(self.next, self.end, Some(READ_BYTES_MAX)).await {
                Ok(entries) => self.read = entries.into_iter(),
                Err(error) => return self.fail(error),
            }
        }
        match self.read.next() {
            Some(entry) if entry.log_id.index == self.next => {
                self.next += 1;
                Some(Ok(entry))
            }
            _ => self.fail(missing(self.next)),
        }
    }

    fn fail(&mut self, error: io::Error) -> Option<io::Result<LogEntry>> {
        self.next = self.end;
        Some(Err(error))
    }
}

impl RaftLogStorage<TypeConfig> for LogStore {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> io::Result<LogState<TypeConfig>> {
        let bounds = self.log.bounds();
        Ok(LogState { last_purged_log_id: bounds.purged, last_log_id: bounds.last })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> io::Result<()> {
        self.log.save_vote(vote).await
    }

    async fn save_committed(&mut self, committed: Option<LogId>) -> io::Result<()> {
        self.log.save_committed(committed)
    }

    async fn read_committed(&mut self) -> io::Result<Option<LogId>> {
        Ok(self.log.committed())
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<TypeConfig>) -> io::Result<()>
    where
        I: IntoIterator<Item = LogEntry> + Send,
        I::IntoIter: Send,
    {
        self.log.append(entries.into_iter(), callback).await
    }

    async fn truncate_after(&mut self, last: Option<LogId>) -> io::Result<()> {
        self.log.truncate_after(last)
    }

    async fn purge(&mut self, log_id: LogId) -> io::Result<()> {
        self.log.purge(log_id)
    }
}
