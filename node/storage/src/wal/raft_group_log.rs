//! One group's view of the log, in terms of entries.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use millstream_node_metrics::Recorded;
use millstream_node_types::{LogEntry, LogId, TypeConfig, Vote};
use millstream_node_world::World;
use openraft::EntryPayload;
use openraft::storage::IOFlushed;
use parking_lot::Mutex;
use tokio::sync::{oneshot, watch};

use super::counters::{Counters, LogCounts};
use super::janitor::Housekeeping;
use super::options::WalOptions;
use super::queue::{Done, Queue};
use super::raft_group::RaftGroup;
use super::reader::{self, Cursor};
use super::scrub::{Registry, ScrubCursor, Scrubbed};

/// Shared by the log of the node and those of its Raft groups. When the last of them is dropped, the flusher ends.
pub(super) struct Shared {
    pub(super) world: World,
    pub(super) options: WalOptions,
    pub(super) queue: Arc<Queue>,
    pub(super) groups: Mutex<BTreeMap<u32, Arc<RaftGroup>>>,
    pub(super) counters: Arc<Counters>,
    pub(super) housekeeping: Arc<Housekeeping>,
    pub(super) registry: Arc<Registry>,
    pub(super) stopped: watch::Receiver<bool>,
}

impl Drop for Shared {
    fn drop(&mut self) {
        self.queue.close();
    }
}

#[derive(Clone)]
pub(super) struct RaftGroupLog {
    pub(super) shared: Arc<Shared>,
    pub(super) group: Arc<RaftGroup>,
    /// Where the last read from files ended.
    pub(super) cursor: Option<Cursor>,
}

pub(super) struct Bounds {
    pub(super) purged: Option<LogId>,
    /// The last entry, or the last purged one if there is none.
    pub(super) last: Option<LogId>,
    /// The log holds the entries `first..next`.
    pub(super) first: u64,
    pub(super) next: u64,
    /// Entries below this are on stable storage.
    pub(super) durable_next: u64,
    /// Approximate bytes of the entries.
    pub(super) bytes: u64,
}

impl RaftGroupLog {
    pub(super) fn bounds(&self) -> Bounds {
        let log = self.group.lock();
        Bounds {
            purged: log.purged,
            last: log.last_log_id(),
            first: log.first,
            next: log.next,
            durable_next: log.durable_next(),
            bytes: log.bytes(),
        }
    }

    pub(super) fn counts(&self) -> LogCounts {
        let Counters { syncs, batches, entries, bytes, .. } = &*self.shared.counters;
        let read = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        LogCounts { syncs: read(syncs), batches: read(batches), entries: read(entries), bytes: read(bytes) }
    }

    pub(super) fn sync_times(&self) -> Recorded {
        self.shared.counters.sync_times.read()
    }

    pub(super) fn remove_spares(&self) {
        self.shared.housekeeping.remove_spares();
    }

    /// See [`LogStore::begin_new_file`](super::LogStore::begin_new_file).
    pub(super) async fn begin_new_file(&self) -> io::Result<u64> {
        let housekeeping = &self.shared.housekeeping;
        housekeeping.set_reuse(false);
        // The next segment may be prepared already, in a reused file.
        self.begin_segment().await?;
        self.begin_segment().await?;
        Ok(housekeeping.active())
    }

    async fn begin_segment(&self) -> io::Result<()> {
        let (done, flushed) = oneshot::channel();
        {
            let mut push = self.shared.queue.push()?;
            push.chunk().begins_segment = true;
            push.end_with(Done::Waiter(done));
        }
        flushed.await.map_err(|_| closed())?
    }

    /// See [`LogStore::remove_old_files`](super::LogStore::remove_old_files).
    pub(super) fn remove_old_files(&self, first_new: u64) -> io::Result<bool> {
        let is_done = self.shared.housekeeping.begins_at(first_new)?;
        self.shared.housekeeping.set_reuse(is_done);
        Ok(is_done)
    }

    /// Whether the log waits for free disk space.
    pub(super) fn waits_for_disk_space(&self) -> bool {
        self.shared.counters.waits_for_space.load(Ordering::Relaxed)
    }

    /// Verifies about `bytes_max` bytes of synced batches, of all Raft groups.
    pub(super) async fn scrub(&self, from: ScrubCursor, bytes_max: u64) -> io::Result<Scrubbed> {
        let registry = Arc::clone(&self.shared.registry);
        let (answer, scrubbed) = oneshot::channel();
        // The caller may have been dropped.
        let job = move || drop(answer.send(registry.scrub(from, bytes_max)));
        self.shared.world.spawn.blocking(Box::new(job)).await;
        scrubbed.await.map_err(|_| closed())?
    }

    pub(super) fn bytes_from(&self, index: u64) -> u64 {
        self.group.lock().bytes_from(index)
    }

    pub(super) fn contradicts(&self, log_id: &LogId) -> bool {
        self.group.lock().log_id(log_id.index).is_some_and(|found| found != *log_id)
    }

    pub(super) fn vote(&self) -> Option<Vote> {
        self.group.lock().vote
    }

    pub(super) fn committed(&self) -> Option<LogId> {
        self.group.lock().committed
    }

    pub(super) fn last_of_each_leader(&self, first: u64, last: u64) -> Vec<LogId> {
        self.group.lock().last_of_each_leader(first, last)
    }

    /// Waits while too many bytes are queued.
    pub(super) async fn append(
        &self,
        entries: impl Iterator<Item = LogEntry>,
        callback: IOFlushed<TypeConfig>,
    ) -> io::Result<()> {
        self.shared.queue.wait_for_capacity().await;
        let probe = &self.shared.world.probe;
        let entries = entries.inspect(|entry| {
            probe.appended(entry.log_id.index);
            if let EntryPayload::Membership(_) = entry.payload {
                probe.members_appended(entry.log_id.index);
            }
        });
        self.group.append(&self.shared.queue, entries, Done::Raft(callback))
    }

    pub(super) fn save_committed(&self, committed: Option<LogId>) -> io::Result<()> {
        if let Some(committed) = &committed {
            self.shared.world.probe.committed(committed.index, committed.leader_id.term);
        }
        self.group.save_committed(&self.shared.queue, committed)
    }

    pub(super) fn truncate_after(&self, last: Option<LogId>) -> io::Result<()> {
        self.shared.world.probe.mark("log_truncated");
        self.group.truncate_after(&self.shared.queue, last)
    }

    pub(super) fn purge(&self, log_id: LogId) -> io::Result<()> {
        self.group.purge(&self.shared.queue, log_id)
    }

    /// Returns when the vote is on stable storage.
    pub(super) async fn save_vote(&self, vote: &Vote) -> io::Result<()> {
        let (done, flushed) = oneshot::channel();
        self.group.save_vote(&self.shared.queue, vote, Done::Waiter(done))?;
        if millstream_streams::mutant!(VoteNotSynced) {
            return Ok(());
        }
        flushed.await.map_err(|_| closed())?
    }

    /// Returns when everything that was queued before is on stable storage.
    pub(super) async fn barrier(&self) -> io::Result<()> {
        let (done, flushed) = oneshot::channel();
        self.shared.queue.push()?.end_with(Done::Waiter(done));
        flushed.await.map_err(|_| closed())?
    }

    /// The existing entries of `start..end`: all of them, or about `bytes_max` bytes, but at least one.
    pub(super) async fn read(&mut self, start: u64, end: u64, bytes_max: Option<usize>) -> io::Result<Vec<LogEntry>> {
        let (plan, epoch) = {
            let log = self.group.lock();
            (log.plan(start, end, bytes_max), log.epoch())
        };
        if plan.spans.is_empty() {
            // A reader that has caught up usually reads from memory from now on, so it need not keep a part of a file.
            self.cursor = None;
            return Ok(plan.tail);
        }
        let group = self.group.id;
        let cursor = self.cursor.take();
        let (answer, read) = oneshot::channel();
        let job = move || {
            // The caller may have been dropped.
            let _ = answer.send(reader::read(group, epoch, &plan.spans, bytes_max, cursor));
        };
        let tail = plan.tail;
        self.shared.world.spawn.blocking(Box::new(job)).await;
        let (mut entries, cursor) = read.await.map_err(|_| closed())??;
        self.cursor = cursor;
        entries.extend(tail);
        Ok(entries)
    }
}

fn closed() -> io::Error {
    io::Error::new(io::ErrorKind::BrokenPipe, "the log is closed")
}
