//! The log of one Raft group in memory.
//!
//! It has two parts. [`Log`] is the log as openraft sees it, and changes with each call of openraft. The [`Index`] says
//! where entries are in the files, and changes when a batch has become durable. The newest entries are kept in memory,
//! including at least all those that the index does not contain yet.

use std::collections::VecDeque;
use std::io;

use millstream_node_types::{CommittedLeaderId, LogEntry, LogId, Vote};
use parking_lot::{Mutex, MutexGuard};

use super::frame;
use super::index::{Index, Place, Span};
use super::sizes::Sizes;

/// Bytes that an entry in memory takes besides its payload.
const ENTRY_OVERHEAD: usize = 96;

pub(super) struct RaftGroup {
    pub(super) id: u32,
    pub(super) tail_bytes_max: usize,
    /// Never held during IO. It is taken before the lock of the queue, so that the frames of a Raft group are
    /// queued in the order of its changes.
    log: Mutex<Log>,
}

pub(super) struct Log {
    pub(super) vote: Option<Vote>,
    pub(super) committed: Option<LogId>,
    pub(super) purged: Option<LogId>,
    /// The log holds the entries `first..next`.
    pub(super) first: u64,
    pub(super) next: u64,
    /// The first index of each run of entries from one leader.
    leaders: VecDeque<(u64, CommittedLeaderId)>,
    sizes: Sizes,
    /// The newest entries.
    tail: VecDeque<LogEntry>,
    tail_bytes: usize,
    /// Incremented when the end of the log is moved by anything other than an append.
    epoch: u64,
    /// Entries below this are on stable storage as they are in the log now.
    durable_next: u64,
    index: Index,
}

/// How to read a range of entries.
pub(super) struct Plan {
    /// To be read from files.
    pub(super) spans: Vec<Span>,
    /// The entries after those, from memory.
    pub(super) tail: Vec<LogEntry>,
}

impl RaftGroup {
    pub(super) fn new(id: u32, tail_bytes_max: usize) -> Self {
        Self { id, tail_bytes_max, log: Mutex::new(Log::new()) }
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, Log> {
        self.log.lock()
    }

    /// To be called when the entries `first..next` are on stable storage, from `place` on.
    pub(super) fn appended(&self, epoch: u64, first: u64, next: u64, place: &Place) {
        let mut log = self.lock();
        log.index.append(first, next, place);
        log.flushed(epoch, next);
        log.evict(self.tail_bytes_max);
    }

    /// To be called when the removal of the entries from `from` on is on stable storage.
    pub(super) fn truncated(&self, epoch: u64, from: u64, next: u64) {
        let mut log = self.lock();
        log.index.truncate(from);
        log.flushed(epoch, next);
    }

    /// To be called when the removal of the entries up to `last` is on stable storage.
    pub(super) fn purged(&self, epoch: u64, last: u64, next: u64) {
        debug_assert!(last < next, "the log ends at {next}, before the purged entry {last}");
        let mut log = self.lock();
        log.index.purge(last);
        log.flushed(epoch, next);
    }
}

impl Log {
    fn new() -> Self {
        Self {
            vote: None,
            committed: None,
            purged: None,
            first: 0,
            next: 0,
            leaders: VecDeque::new(),
            sizes: Sizes::default(),
            tail: VecDeque::new(),
            tail_bytes: 0,
            epoch: 0,
            durable_next: 0,
            index: Index::default(),
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.first == self.next
    }

    /// Checks the invariants in constant time, if debug assertions are enabled.
    fn check_invariants(&self) {
        if !cfg!(debug_assertions) {
            return;
        }
        let Self { first, next, durable_next, .. } = *self;
        debug_assert!(first <= next, "the log begins at {first}, after its end {next}");
        debug_assert!(self.purged.is_none_or(|purged| purged.index < first), "entry {first} is purged and in the log");
        debug_assert!(durable_next <= next, "entries up to {durable_next} are durable, but the log ends at {next}");
        debug_assert!(
            self.is_empty() || self.leaders.front().is_some_and(|(from, _)| *from <= first),
            "entry {first} has no leader"
        );

        debug_assert!(self.tail.len() as u64 <= next - first, "memory has more entries than the log");
        let tail_first = next - self.tail.len() as u64;
        debug_assert!(tail_first <= durable_next.max(first), "an entry has left memory before it was durable");
        debug_assert_eq!(self.tail.is_empty(), self.tail_bytes == 0, "the size of the entries in memory is wrong");
        if let (Some(oldest), Some(newest)) = (self.tail.front(), self.tail.back()) {
            let indexes = oldest.log_id.index..newest.log_id.index + 1;
            debug_assert_eq!(indexes, tail_first..next, "the entries in memory are not the end of the log");
        }
    }

    /// The last entry, or the last purged one if there is none.
    pub(super) fn last_log_id(&self) -> Option<LogId> {
        if self.is_empty() { self.purged } else { self.log_id(self.next - 1) }
    }

    /// `None` if the log does not hold an entry at `index`.
    pub(super) fn log_id(&self, index: u64) -> Option<LogId> {
        if index < self.first || self.next <= index {
            return None;
        }
        let after = self.leaders.partition_point(|(from, _)| *from <= index);
        let (_, leader_id) = self.leaders.get(after.checked_sub(1)?)?;
        Some(LogId { leader_id: *leader_id, index })
    }

    /// The last entry of each leader among `first..=last`.
    pub(super) fn last_of_each_leader(&self, first: u64, last: u64) -> Vec<LogId> {
        let ends = self.leaders.iter().skip(1).map(|(from, _)| from - 1).filter(|end| first <= *end && *end < last);
        ends.chain([last]).filter_map(|index| self.log_id(index)).collect()
    }

    pub(super) fn epoch(&self) -> u64 {
        self.epoch
    }

    pub(super) fn durable_next(&self) -> u64 {
        self.durable_next
    }

    /// Approximate bytes of all entries.
    pub(super) fn bytes(&self) -> u64 {
        self.sizes.bytes(self.first, self.next)
    }

    /// Approximate bytes of the entries from `index` on.
    pub(super) fn bytes_from(&self, index: u64) -> u64 {
        self.sizes.bytes(index.max(self.first).min(self.next), self.next)
    }

    /// Fails if an entry at `index` would leave a gap. An empty log takes any index that is not purged.
    pub(super) fn check_next(&self, index: u64) -> io::Result<()> {
        let fits = index == self.next || (self.is_empty() && self.first <= index);
        if fits {
            return Ok(());
        }
        Err(io::Error::new(
            io::ErrorKind::InvalidInput,
            format!("entry {index} does not follow the log, which holds the entries {}..{}", self.first, self.next),
        ))
    }

    /// Adds an entry, whose frame takes `bytes` bytes.
    pub(super) fn push(&mut self, entry: LogEntry, bytes: u64) {
        self.extend(&entry.log_id, bytes);
        self.tail_bytes += tail_cost(&entry);
        self.tail.push_back(entry);
        self.check_invariants();
    }

    /// Updates the bounds, leaders and sizes for a new entry.
    fn extend(&mut self, log_id: &LogId, bytes: u64) {
        debug_assert!(self.check_next(log_id.index).is_ok(), "entry {} does not follow the log", log_id.index);
        if self.is_empty() {
            self.first = log_id.index;
        }
        self.next = log_id.index + 1;
        if self.leaders.back().is_none_or(|(_, leader_id)| *leader_id != log_id.leader_id) {
            self.leaders.push_back((log_id.index, log_id.leader_id));
        }
        self.sizes.append(log_id.index, bytes);
    }

    /// Removes entries from `from` on.
    pub(super) fn truncate(&mut self, from: u64) {
        let next = from.max(self.purged.map_or(0, |purged| purged.index + 1)).min(self.next);
        let dropped = (self.next - next).min(self.tail.len() as u64) as usize;
        for entry in self.tail.drain(self.tail.len() - dropped..) {
            self.tail_bytes -= tail_cost(&entry);
        }
        self.sizes.truncate(next, self.next);
        self.next = next;
        // During recovery `first` can be greater: the entries before it may have been in a segment that was removed
        // because they were purged later.
        self.first = self.first.min(next);
        while self.leaders.back().is_some_and(|(from, _)| next <= *from) {
            self.leaders.pop_back();
        }
        self.epoch += 1;
        self.durable_next = self.durable_next.min(next);
        self.check_invariants();
    }

    /// `log_id` may be after the last entry.
    pub(super) fn purge(&mut self, log_id: LogId) {
        let first = log_id.index + 1;
        self.purged = Some(log_id);
        if self.next <= first {
            // This moves the end of the log, too, unless `log_id` is its last entry.
            self.epoch += u64::from(self.next < first);
            self.tail.clear();
            self.tail_bytes = 0;
            self.leaders.clear();
            self.sizes = Sizes::default();
            self.first = first;
            self.next = first;
            self.check_invariants();
            return;
        }
        self.first = self.first.max(first);
        while self.next - (self.tail.len() as u64) < self.first {
            self.pop_tail();
        }
        while self.leaders.get(1).is_some_and(|(from, _)| *from <= self.first) {
            self.leaders.pop_front();
        }
        self.sizes.purge(self.first);
        self.check_invariants();
    }

    fn flushed(&mut self, epoch: u64, next: u64) {
        // If the end was moved since, a later frame says so and will set it.
        if epoch == self.epoch {
            debug_assert!(self.durable_next <= next, "a flush moves the durable end back to {next}");
            self.durable_next = next;
        }
    }

    /// Drops the oldest entries from memory while there are too many and the files have them.
    pub(super) fn evict(&mut self, tail_bytes_max: usize) {
        while tail_bytes_max < self.tail_bytes && self.next - (self.tail.len() as u64) < self.durable_next {
            self.pop_tail();
        }
        self.check_invariants();
    }

    fn pop_tail(&mut self) {
        if let Some(entry) = self.tail.pop_front() {
            self.tail_bytes -= tail_cost(&entry);
        }
    }

    /// Where the existing entries of `start..end` are. `bytes_max` bounds the entries from memory, but at least one is
    /// returned. If a part has to be read from files and there is a bound, entries from memory are left out.
    pub(super) fn plan(&self, start: u64, end: u64, bytes_max: Option<usize>) -> Plan {
        let start = start.max(self.first);
        let end = end.min(self.next);
        let tail_first = self.next - self.tail.len() as u64;
        let spans = if start < end.min(tail_first) { self.index.spans(start, end.min(tail_first)) } else { Vec::new() };
        let mut tail = Vec::new();
        if bytes_max.is_none() || spans.is_empty() {
            let from = start.max(tail_first);
            let mut bytes = 0;
            let wanted = self.tail.iter().skip((from - tail_first) as usize).take(end.saturating_sub(from) as usize);
            for entry in wanted {
                bytes += tail_cost(entry);
                if bytes_max.is_some_and(|max| max < bytes) && !tail.is_empty() {
                    break;
                }
                tail.push(entry.clone());
            }
        }
        Plan { spans, tail }
    }

    /// Recovery has read an entry from a file.
    pub(super) fn recover_entry(&mut self, log_id: &LogId, bytes: u64, place: &Place) -> io::Result<()> {
        self.check_next(log_id.index)?;
        self.extend(log_id, bytes);
        self.index.append(log_id.index, log_id.index + 1, place);
        self.durable_next = self.next;
        self.check_invariants();
        Ok(())
    }

    /// Recovery has read a truncation from a file.
    pub(super) fn recover_truncation(&mut self, last: Option<LogId>) {
        let from = last.map_or(0, |last| last.index + 1);
        if from < self.next {
            self.truncate(from);
            self.index.truncate(from);
            self.durable_next = self.next;
        }
    }

    /// Recovery has read a purge from a file.
    pub(super) fn recover_purge(&mut self, log_id: LogId) {
        if self.purged < Some(log_id) {
            self.purge(log_id);
            self.index.purge(log_id.index);
            self.durable_next = self.next;
        }
    }

    /// After recovery has read all files: where the newest entries are that are to be kept in memory.
    pub(super) fn missing_tail(&self, tail_bytes_max: usize) -> Option<(u64, Vec<Span>)> {
        let cost = |start: u64| self.sizes.bytes(start, self.next) + (self.next - start) * ENTRY_OVERHEAD as u64;
        let mut start = self.first;
        let mut end = self.next - self.tail.len() as u64;
        if start == end || tail_bytes_max == 0 {
            return None;
        }
        let last = end;
        // Binary search for the first entry from which on all entries fit.
        while start < end {
            let middle = start + (end - start) / 2;
            if cost(middle) <= tail_bytes_max as u64 { end = middle } else { start = middle + 1 }
        }
        Some((self.epoch, self.index.spans(start, last)))
    }

    /// Adds the entries before those in memory.
    pub(super) fn fill_tail(&mut self, entries: Vec<LogEntry>, tail_bytes_max: usize) {
        for mut entry in entries.into_iter().rev() {
            if let millstream_node_types::LogPayload::Normal(proposal) = &mut entry.payload {
                // A copy, because the payload is a view of everything that was read with it.
                proposal.0 = bytes::Bytes::copy_from_slice(&proposal.0);
            }
            self.tail_bytes += tail_cost(&entry);
            self.tail.push_front(entry);
        }
        self.evict(tail_bytes_max);
    }

    /// Whether the log holds or has purged this entry.
    pub(super) fn holds(&self, log_id: &LogId) -> bool {
        self.purged.is_some_and(|purged| log_id.index <= purged.index) || self.log_id(log_id.index) == Some(*log_id)
    }
}

fn tail_cost(entry: &LogEntry) -> usize {
    let payload = match &entry.payload {
        millstream_node_types::LogPayload::Normal(proposal) => proposal.0.len(),
        _ => 0,
    };
    ENTRY_OVERHEAD + frame::FRAME_HEADER + payload
}
