//! Writes the queued frames, one batch and one sync at a time.
//!
//! Frames that arrive during a sync form the next batch. There is no other delay.

use std::collections::{BTreeMap, VecDeque};
use std::future::Future;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use millstream_node_types::{LogId, Vote};
use millstream_node_world::{FlushTask, World, is_disk_full};
use tokio::sync::watch;

use super::counters::Counters;
use super::frame::{self, BATCH_HEADER, Kind};
use super::index::Place;
use super::janitor::Housekeeping;
use super::queue::{Change, Chunk, Failure, Queue};
use super::scrub::Registry;
use super::segment::{Fill, SEGMENT_HEADER, Segment};
use super::walk::Part;

/// Time between two attempts to create a segment on a full disk.
const DISK_FULL_RETRY: Duration = Duration::from_millis(250);

/// From this average size of batches on, writing zeros to a new segment costs more than the metadata of each sync.
const LARGE_BATCH_BYTES: u64 = 64 << 10;

/// The durable state of a Raft group, which each new segment repeats.
#[derive(Debug, Clone, Default)]
pub(super) struct Durable {
    pub(super) vote: Option<Vote>,
    pub(super) purged: Option<LogId>,
    pub(super) committed: Option<LogId>,
    /// Index of the next entry.
    pub(super) next: u64,
}

/// Why a batch was not written.
#[derive(Debug)]
pub(super) enum Unwritten {
    /// There is no free space for a new segment, or for a batch on a file system that copies on write. The same batch may be
    /// written again.
    DiskFull(io::Error),
    /// Any other error. It is not known what is on the disk.
    Failed(io::Error),
}

impl Unwritten {
    /// Not for the error of a batch's sync, which must never be repeated.
    fn of_write(error: io::Error) -> Self {
        if is_disk_full(&error) { Self::DiskFull(error) } else { Self::Failed(error) }
    }
}

impl From<io::Error> for Unwritten {
    fn from(error: io::Error) -> Self {
        Self::Failed(error)
    }
}

impl From<Unwritten> for io::Error {
    fn from(unwritten: Unwritten) -> Self {
        match unwritten {
            Unwritten::DiskFull(error) | Unwritten::Failed(error) => error,
        }
    }
}

/// A segment, and the range of its entries.
#[derive(Debug)]
pub(super) struct Used {
    pub(super) segment: Arc<Segment>,
    /// The greatest index of each Raft group's entries in it.
    pub(super) last: BTreeMap<u32, u64>,
}

impl Used {
    pub(super) fn new(segment: Segment) -> Self {
        Self { segment: Arc::new(segment), last: BTreeMap::new() }
    }

    pub(super) fn recovered(part: &Part, last: Option<BTreeMap<u32, u64>>) -> Self {
        Self { segment: Arc::clone(&part.segment), last: last.unwrap_or_default() }
    }
}

/// The end of the log in the files.
pub(super) struct Files {
    /// Full segments that still hold entries, the oldest first.
    pub(super) sealed: VecDeque<Used>,
    pub(super) active: Used,
    /// Where the next batch starts.
    pub(super) end: u64,
    /// Number of the next batch.
    pub(super) next_batch: u64,
    /// The number of the first batch that this process has written to the active segment.
    first_batch: u64,
    pub(super) groups: BTreeMap<u32, Durable>,
    /// Set while the active segment lacks its first batch: how to fill the segment after it.
    unbegun: Option<Fill>,
    pub(super) housekeeping: Arc<Housekeeping>,
    pub(super) counters: Arc<Counters>,
    /// All of these segments, for the scrub.
    pub(super) registry: Arc<Registry>,
}

impl Files {
    pub(super) fn new(
        sealed: VecDeque<Used>,
        active: Used,
        end: u64,
        next_batch: u64,
        groups: BTreeMap<u32, Durable>,
        housekeeping: Arc<Housekeeping>,
    ) -> Self {
        let registry = Arc::new(Registry::default());
        for used in sealed.iter().chain([&active]) {
            registry.add(&used.segment);
        }
        Self {
            sealed,
            active,
            end,
            next_batch,
            first_batch: next_batch,
            groups,
            unbegun: None,
            housekeeping,
            counters: Arc::default(),
            registry,
        }
    }

    /// Returns the place of the first frame, if there is any. After an error it may be called again with the same chunk.
    fn write_chunk(&mut self, chunk: &mut Chunk) -> Result<Option<Place>, Unwritten> {
        if chunk.begins_segment {
            self.begin_segment()?;
            self.roll(0)?;
            chunk.begins_segment = false;
            self.remove_purged();
        }
        if chunk.is_empty() { Ok(None) } else { self.write(&mut chunk.bytes).map(Some) }
    }

    /// Writes a batch whose frames start at byte [`BATCH_HEADER`] of `bytes`. All earlier batches must be on stable
    /// storage; this one is after [`Self::sync`]. Returns the place of its first frame.
    fn write(&mut self, bytes: &mut [u8]) -> Result<Place, Unwritten> {
        self.begin_segment()?;
        if self.active.segment.size < self.end + bytes.len() as u64 {
            self.roll(bytes.len() as u64)?;
        }
        self.write_here(bytes).map_err(Unwritten::of_write)
    }

    fn write_here(&mut self, bytes: &mut [u8]) -> io::Result<Place> {
        let segment = &self.active.segment;
        debug_assert!(self.end + bytes.len() as u64 <= segment.size, "a batch does not fit into its segment");
        frame::seal_batch(bytes, segment.sequence, segment.seed, self.next_batch)?;
        segment.file.write_all_at(bytes, self.end)?;
        let place = Place { segment: Arc::clone(segment), offset: self.end, frame: 0 };
        self.end = frame::align(self.end + bytes.len() as u64);
        self.next_batch += 1;
        self.counters.batches.fetch_add(1, Ordering::Relaxed);
        self.counters.bytes.fetch_add(bytes.len() as u64, Ordering::Relaxed);
        Ok(place)
    }

    fn sync(&self) -> io::Result<()> {
        let file = &self.active.segment.file;
        let retried = |error| if millstream_streams::mutant!(FsyncTriedAgain) { file.sync() } else { Err(error) };
        file.sync()
            .or_else(retried)
            .or_else(|error| if millstream_streams::mutant!(FsyncErrorIgnored) { Ok(()) } else { Err(error) })?;
        self.active.segment.set_synced(self.end);
        self.counters.syncs.fetch_add(1, Ordering::Relaxed);
        Ok(())
    }

    /// Starts a new segment that holds `length` bytes after the state that it repeats. The old one needs no sync: each
    /// of its batches had one.
    fn roll(&mut self, length: u64) -> Result<(), Unwritten> {
        let state = self.state_batch();
        let size = SEGMENT_HEADER + frame::align(state.len() as u64) + length;
        let made = self.housekeeping.segment(self.active.segment.sequence + 1, size);
        let next = Used::new(made.map_err(Unwritten::of_write)?);
        assert_eq!(next.segment.sequence, self.active.segment.sequence + 1, "segments are numbered without gaps");
        self.registry.add(&next.segment);
        let sealed = std::mem::replace(&mut self.active, next);
        self.sealed.push_back(sealed);
        let batches = self.next_batch - std::mem::replace(&mut self.first_batch, self.next_batch);
        let fill = if LARGE_BATCH_BYTES * batches <= self.end { Fill::Allocate } else { Fill::Write };
        self.end = SEGMENT_HEADER;
        self.unbegun = Some(fill);
        self.begin_segment()
    }

    /// Writes the state to the active segment if that is new.
    fn begin_segment(&mut self) -> Result<(), Unwritten> {
        let Some(fill) = self.unbegun else { return Ok(()) };
        self.write_here(&mut self.state_batch()).map_err(Unwritten::of_write)?;
        self.sync()?;
        self.unbegun = None;
        // Not earlier: an unused segment may only follow one that has a batch.
        self.housekeeping.prepare(self.active.segment.sequence + 1, fill);
        Ok(())
    }

    /// A batch with the state of every Raft group apart from its entries.
    fn state_batch(&self) -> Vec<u8> {
        let mut bytes = vec![0; BATCH_HEADER];
        for (group, durable) in &self.groups {
            let Durable { vote, purged, committed, next } = durable;
            if let Some(vote) = vote {
                frame::put_vote(&mut bytes, *group, vote);
            }
            if purged.is_some() {
                frame::put_log_id(&mut bytes, *group, Kind::Purge, purged.as_ref());
            }
            if committed.is_some() {
                frame::put_log_id(&mut bytes, *group, Kind::Committed, committed.as_ref());
            }
            if 0 < *next {
                frame::put_next(&mut bytes, *group, *next);
            }
        }
        bytes
    }

    /// Writes a batch that changes nothing. It proves that the batch before it was synced, so that damage to that one
    /// is not taken for a torn write.
    pub(super) fn write_mark(&mut self) -> Result<(), Unwritten> {
        let mut state = self.state_batch();
        self.write(&mut state)?;
        Ok(self.sync()?)
    }

    /// Records a change that is on stable storage, here and in its Raft group.
    fn record(&mut self, change: Change, batch: &Place) {
        match change {
            Change::Append { group, epoch, first, next, frame } => {
                self.active.last.entry(group.id).and_modify(|last| *last = next.max(*last + 1) - 1).or_insert(next - 1);
                self.groups.entry(group.id).or_default().next = next;
                self.counters.entries.fetch_add(next - first, Ordering::Relaxed);
                group.appended(epoch, first, next, &Place { frame, ..batch.clone() });
            }
            Change::Truncate { group, epoch, from, next } => {
                self.groups.entry(group.id).or_default().next = next;
                group.truncated(epoch, from, next);
            }
            Change::Purge { group, epoch, log_id, next } => {
                let durable = self.groups.entry(group.id).or_default();
                durable.purged = Some(log_id);
                durable.next = next;
                group.purged(epoch, log_id.index, next);
            }
            Change::Vote { group, vote } => self.groups.entry(group).or_default().vote = Some(vote),
            Change::Committed { group, log_id } => self.groups.entry(group).or_default().committed = log_id,
        }
    }

    /// Removes the oldest segments while all their entries are purged.
    pub(super) fn remove_purged(&mut self) {
        let purged = |group: &u32| self.groups.get(group).and_then(|durable| durable.purged).map(|log_id| log_id.index);
        let kept = |used: &Used| !used.last.iter().all(|(group, last)| Some(*last) <= purged(group));
        let count = self.sealed.iter().position(kept).unwrap_or(self.sealed.len());
        let retired: Vec<_> = self.sealed.drain(..count).map(|used| self.housekeeping.retired(used.segment)).collect();
        if !retired.is_empty() {
            self.housekeeping.retire(retired);
        }
    }
}

pub(super) struct Flusher {
    pub(super) world: World,
    pub(super) queue: Arc<Queue>,
    pub(super) files: Files,
    /// See [`WalOptions::simulated_sync_latency`](super::options::WalOptions::simulated_sync_latency).
    pub(super) simulated_sync_latency: Option<Duration>,
    /// Set to true when the flusher has ended.
    pub(super) stopped: watch::Sender<bool>,
}

/// The result of an attempt to write a chunk.
enum Attempt {
    Written(Option<Place>),
    /// The disk is full: try again.
    Wait,
    /// The disk was full until the log was closed.
    GiveUp(io::Error),
}

impl Flusher {
    /// Writes a chunk, if it has frames. If the disk is full, no waiter was notified, so it can
    /// be tried again.
    fn write(&mut self, chunk: &mut Chunk) -> io::Result<Attempt> {
        if self.files.housekeeping.is_broken() {
            return Err(io::Error::other("the directory of the log could not be synced"));
        }
        let waited = self.files.counters.waits_for_space.load(Ordering::Relaxed);
        let written = self.files.write_chunk(chunk);
        let waits = &self.files.counters.waits_for_space;
        match written {
            Ok(place) => {
                waits.store(false, Ordering::Relaxed);
                Ok(Attempt::Written(place))
            }
            Err(Unwritten::DiskFull(error)) if self.queue.is_closed() => Ok(Attempt::GiveUp(error)),
            Err(Unwritten::DiskFull(error)) => {
                if !waited {
                    self.world.probe.mark("log_waits_for_room");
                    tracing::error!(%error, "the disk is full: the log waits for free space");
                }
                waits.store(true, Ordering::Relaxed);
                Ok(Attempt::Wait)
            }
            Err(Unwritten::Failed(error)) => Err(error),
        }
    }

    fn sync(&self, place: Option<Place>) -> io::Result<Option<Place>> {
        if place.is_some() {
            let began = self.world.clock.monotonic();
            self.files.sync()?;
            self.files.counters.sync_times.record(self.world.clock.monotonic().saturating_sub(began));
        }
        Ok(place)
    }

    /// Ends the log after it was closed while the disk was full. This is not a fault of the disk.
    fn give_up(&self, chunk: Chunk, error: &io::Error) {
        let failure =
            Failure::new(error.kind(), format!("the log was closed while it waited for free disk space: {error}"));
        for done in chunk.done {
            done.complete(Err(failure.error()));
        }
        self.queue.fail(failure);
    }

    /// Records the changes of a batch that is on stable storage, and notifies its waiters in order.
    fn complete(&mut self, chunk: Chunk, place: Option<Place>) {
        let Chunk { bytes, changes, done, .. } = chunk;
        debug_assert!(place.is_some() || changes.is_empty(), "changes are reported as durable, but were not written");
        let mut purges = false;
        if let Some(place) = place {
            for change in changes {
                purges |= matches!(change, Change::Purge { .. });
                if let Change::Append { first, next, .. } = change {
                    self.world.probe.synced(first, next);
                }
                self.files.record(change, &place);
            }
        }
        for done in done {
            done.complete(Ok(()));
        }
        self.queue.recycle(bytes);
        if purges {
            self.files.remove_purged();
        }
    }

    /// Stops the node: after a failed write or sync it is not known what is on stable storage. A second sync that
    /// succeeds proves nothing, because the kernel may have dropped the pages that the first one could not write.
    fn fail(&self, chunk: Chunk, error: &io::Error) {
        let reason = format!("the log could not be written: {error}");
        let failure = Failure::new(error.kind(), reason.as_str());
        // First of all, so that nothing is acknowledged after the failure.
        self.world.abort.abort(&reason);
        for done in chunk.done {
            done.complete(Err(failure.error()));
        }
        self.queue.fail(failure);
    }

    /// Writes the last batch of an orderly stop, see [`Files::write_mark`].
    fn finish(&mut self) {
        if let Err(error) = self.files.write_mark().map_err(io::Error::from) {
            tracing::warn!(%error, "the last batch of the log could not be written at the stop; no data is lost");
        }
    }
}

impl Drop for Flusher {
    fn drop(&mut self) {
        // Fails all waiters, however the flusher has ended.
        self.queue.fail(Failure::new(io::ErrorKind::BrokenPipe, "the log is closed"));
        self.files.housekeeping.close();
        self.stopped.send_replace(true);
    }
}

impl FlushTask for Flusher {
    fn run(mut self: Box<Self>) {
        while let Some(mut chunk) = self.queue.take_blocking() {
            let place = loop {
                match self.write(&mut chunk) {
                    Ok(Attempt::Written(place)) => break self.sync(place),
                    Ok(Attempt::Wait) => self.queue.wait_closed(DISK_FULL_RETRY),
                    Ok(Attempt::GiveUp(error)) => return self.give_up(chunk, &error),
                    Err(error) => break Err(error),
                }
            };
            match place {
                Ok(place) => self.complete(chunk, place),
                Err(error) => return self.fail(chunk, &error),
            }
        }
        self.finish();
    }

    fn run_async(mut self: Box<Self>) -> Pin<Box<dyn Future<Output = ()> + Send>> {
        Box::pin(async move {
            while let Some(mut chunk) = self.queue.take().await {
                let written = loop {
                    match self.write(&mut chunk) {
                        Ok(Attempt::Written(place)) => break Ok(place),
                        Ok(Attempt::Wait) => tokio::time::sleep(DISK_FULL_RETRY).await,
                        Ok(Attempt::GiveUp(error)) => return self.give_up(chunk, &error),
                        Err(error) => break Err(error),
                    }
                };
                // Other tasks run during a sync, so that the next batch gathers.
                match self.simulated_sync_latency {
                    Some(latency) => tokio::time::sleep(latency).await,
                    None => tokio::task::yield_now().await,
                }
                match written.and_then(|place| self.sync(place)) {
                    Ok(place) => self.complete(chunk, place),
                    Err(error) => return self.fail(chunk, &error),
                }
            }
            self.finish();
        })
    }
}
