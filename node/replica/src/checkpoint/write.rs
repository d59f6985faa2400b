//! Checkpoints: the changed rows of the state, written to the store in one atomic, synced commit.
//!
//! A checkpoint must never be ahead of the durable log: after a crash the log would lack entries that the state has
//! applied. So the changes are frozen at some log id, then the log is flushed up to there, then the batch is written.
//! Only freezing holds up apply, for a moment at a time; the rows are encoded on a thread that may block.
//!
//! The size of the encoded rows decides whether the disk has space for a checkpoint, and no estimate does. Rows that do not fit
//! stay [`Unwritten`].

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use millstream_node_config::Engine;
use millstream_node_storage::{Batch, StoreError};
use millstream_node_types::{LogId, NodeId, SnapshotMeta};
use millstream_node_world::spawn;
use millstream_streams::rows::Garbage;
use millstream_streams::{FrozenBody, FrozenRows, RowKey, State};
use tokio::sync::{Notify, OwnedMutexGuard};

use super::backpressure::Backpressure;
use super::blocks::Uncached;
use super::pins::Pins;
use super::rows;
use super::successor::Successor;
use super::unwritten::Unwritten;
use crate::disk::space::{self, FreeSpace};
use crate::shared::{Machine, Shared};

/// One row of the list of garbage names at most this many obsolete bodies. A body holds the stored entries of a block.
const BODIES_PER_ROW: usize = 4_096;
/// The rows of garbage that one checkpoint can number.
const GARBAGE_ROWS_MAX: usize = 1 << 16;
/// The room that a commit needs for each body that it deletes: twice the neighbours that the engine may write again.
const BYTES_PER_DELETION: u64 = 128 << 10;
/// The bodies that a commit may delete however little room there is.
const DELETIONS_MIN: u64 = 128;
/// A checkpoint leaves free space for the log: one segment or 1/8 of the reserve, whichever is smaller.
const LOG_SHARE: u64 = 8;
/// Streams that are frozen under one hold of the state's lock.
const FREEZE_CHUNK: usize = 128;
/// Bodies that leave memory under one hold of the state's lock.
const THAW_CHUNK: usize = 128;

/// The limit of changed state, and of the bodies that a commit deletes, for a sled store that a full disk has kept
/// from being migrated. sled keeps all pages of such a commit in memory.
const UNPACKED_SLED_LIMITS: (u64, usize) = (24 << 20, 250);
/// Time between two checks whether the holder of the lock waits for disk space.
const FULL_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Writes checkpoints, and coordinates the tasks that write to the state store.
pub(crate) struct Checkpoints {
    pub(crate) shared: Arc<Shared>,
    pub(super) free_space: Arc<FreeSpace>,
    pub(crate) backpressure: Backpressure,
    /// Wakes the schedule when a checkpoint is due by the bytes of changed state.
    pub(super) due: Notify,
    deletions_max: usize,
    /// The log index of the last command that was written in parts.
    large_index: AtomicU64,
    pub(crate) pins: Arc<Pins>,
    /// Held by the task that changes the store (a checkpoint, an installed snapshot, garbage collection), from reading the
    /// state until the state knows that its rows are stored. Taken before a [`WriteTurn`](super::pins::WriteTurn),
    /// never after.
    pub(crate) writer: Arc<tokio::sync::Mutex<()>>,
    /// The rows for which the disk had no space. Used only while `writer` is held.
    unwritten: parking_lot::Mutex<Option<Unwritten>>,
    /// The copy that a compaction is making. Set only while `writer` is held.
    pub(crate) successor: Arc<parking_lot::Mutex<Option<Successor>>>,
    /// Set from the creation of that copy until the space of one of the two stores is free again.
    pub(crate) has_second_store: AtomicBool,
    /// The last round of garbage collection has deleted rows or reclaimed space.
    pub(super) is_collecting: AtomicBool,
    /// The time that applying has taken since the last checkpoint began, in microseconds.
    applying_us: AtomicU64,
    /// The bytes of changes that checkpoints have stored since the start of the node, before compression.
    pub(crate) written_bytes: AtomicU64,
}

impl Checkpoints {
    pub(crate) fn new(shared: Arc<Shared>, free_space: Arc<FreeSpace>) -> Arc<Self> {
        let options = &shared.config.checkpoint;
        let mut bytes_max = options.dirty_bytes_max.max(options.dirty_bytes).max(1);
        let mut deletions_max = options.deletions_max;
        if shared.config.engine == Engine::Sled && shared.blocks.store().needs_migration() {
            bytes_max = bytes_max.min(UNPACKED_SLED_LIMITS.0);
            deletions_max = deletions_max.min(UNPACKED_SLED_LIMITS.1);
        }
        Arc::new(Self {
            shared,
            free_space,
            backpressure: Backpressure::new(bytes_max),
            due: Notify::new(),
            deletions_max,
            large_index: AtomicU64::new(0),
            pins: Arc::default(),
            writer: Arc::default(),
            unwritten: parking_lot::Mutex::default(),
            successor: Arc::default(),
            has_second_store: AtomicBool::new(false),
            is_collecting: AtomicBool::new(false),
            applying_us: AtomicU64::new(0),
            written_bytes: AtomicU64::new(0),
        })
    }

    /// Takes `writer` for a task that has a second generation of the store. Fails with `StorageFull` while a write waits for disk
    /// space, which only the removal of that generation may free.
    pub(crate) async fn lock_writer_unless_full(&self) -> io::Result<OwnedMutexGuard<()>> {
        let mut lock = std::pin::pin!(self.writer.clone().lock_owned());
        while !self.shared.blocks.store().waits_for_space() {
            if let Ok(writer) = tokio::time::timeout(FULL_CHECK_INTERVAL, &mut lock).await {
                return Ok(writer);
            }
        }
        Err(io::ErrorKind::StorageFull.into())
    }

    /// Whether garbage collection or a compaction is at work.
    pub(crate) fn is_freeing_space(&self) -> bool {
        self.is_collecting.load(Ordering::Relaxed) || self.has_second_store.load(Ordering::Acquire)
    }

    /// Whether a compaction is copying the store. Never waits.
    pub(crate) fn is_compacting(&self) -> bool {
        self.successor.try_lock().is_none_or(|successor| successor.is_some())
    }

    /// Notes time that was spent on applying entries, and that a replay would spend again.
    pub(crate) fn note_applying(&self, time: Duration) {
        self.applying_us.fetch_add(time.as_micros() as u64, Ordering::Relaxed);
    }

    /// The sum of those times since the last checkpoint began.
    pub(super) fn applying_time(&self) -> Duration {
        Duration::from_micros(self.applying_us.load(Ordering::Relaxed))
    }

    /// The number of bodies that one commit may delete.
    pub(super) fn deletions_max(&self) -> usize {
        let fitting = (self.room_bytes() / BYTES_PER_DELETION).max(DELETIONS_MIN);
        self.deletions_max.min(fitting.try_into().unwrap_or(usize::MAX))
    }

    /// The bytes that the store can certainly write.
    pub(super) fn room_bytes(&self) -> u64 {
        let free = self.free_bytes();
        if self.shared.config.engine != Engine::Sled || !self.free_space.is_short_of_disk() {
            return free;
        }
        free.saturating_add(self.shared.blocks.store().reusable().unwrap_or_default().now)
    }

    /// A checkpoint is due from this many bytes of changed state on. That is before backpressure begins: it would never end
    /// otherwise.
    pub(super) fn dirty_bytes_due(&self) -> u64 {
        dirty_bytes_due(self.shared.config.checkpoint.dirty_bytes, self.backpressure.bytes_max(), self.shared.node_id())
    }

    /// Notes a command that may exceed the limit of changed state by itself.
    pub(crate) fn note_large_command(&self, index: u64) {
        self.large_index.store(index, Ordering::Relaxed);
    }

    /// Returns true if the store does not have such a command yet. Backpressure is then no sign of an overload.
    pub(crate) fn lacks_large_command(&self) -> bool {
        self.shared.checkpoint_index() < self.large_index.load(Ordering::Relaxed)
    }

    /// Records the bytes of changes in the state. Call it while the state is locked.
    pub(crate) fn set_dirty(&self, state: &State) {
        let bytes = state.dirty_bytes();
        self.backpressure.set_dirty(bytes);
        self.free_space.set_dirty(state.checkpoint_bytes());
        if self.dirty_bytes_due() <= bytes + state.flushed_bytes() {
            self.due.notify_one();
        }
    }

    /// Writes a checkpoint of everything that is applied now. Returns false if none was written: because nothing is
    /// new, the store is corrupt, or the disk has no space for it. After an error the node ends.
    pub(crate) async fn write(self: &Arc<Self>) -> io::Result<bool> {
        let checkpoints = self.clone();
        // In a task of its own, since the caller may be cancelled: what is taken from the state is nowhere else until
        // it is stored.
        match spawn(async move { checkpoints.write_whole().await }).await {
            Ok(written) => written,
            Err(error) if error.is_panic() => Err(io::Error::other("a checkpoint panicked")),
            // The runtime of this node shuts down.
            Err(_) => std::future::pending().await,
        }
    }

    async fn write_whole(&self) -> io::Result<bool> {
        let shared = &self.shared;
        let _writer = self.writer.lock().await;
        if shared.failure.is_corrupt() {
            shared.world.probe.mark("checkpoint_refused");
            return Ok(false);
        }
        match self.store_if_it_fits().await {
            Ok(is_written) => Ok(is_written),
            Err(error @ StoreError::Corrupt { .. }) => {
                // No further checkpoint is written, and the next start rebuilds the state.
                shared.failure.store_failed(&error);
                Ok(false)
            }
            Err(error) => {
                // The next checkpoint would lack what this one took from the state.
                shared.world.abort.abort(&format!("a checkpoint could not be written: {error}"));
                Err(io::Error::other(error))
            }
        }
    }

    /// Takes the changes from the state, and stores them together with those that had no space before.
    async fn store_if_it_fits(&self) -> Result<bool, StoreError> {
        assert!(self.writer.try_lock().is_err(), "a checkpoint needs the lock of the writer");
        let Some(unwritten) = self.take_changes().await? else {
            self.note_stored();
            return Ok(false);
        };
        self.free_space.set_frozen(unwritten.bytes);
        if !self.is_ready_to_store(unwritten.bytes).await? {
            self.shared.world.probe.mark("checkpoint_refused");
            if self.shared.config.log.reserve_bytes != 0 {
                self.wait_for_space(unwritten.bytes);
            }
            self.backpressure.set_frozen(unwritten.bytes);
            *self.unwritten.lock() = Some(unwritten);
            return Ok(false);
        }
        self.store(&unwritten.meta, unwritten.frozen).await?;
        self.written_bytes.fetch_add(unwritten.bytes, Ordering::Relaxed);
        Ok(true)
    }

    /// Waits until the log is durable, unless the disk has no space for rows of this size. Returns whether it has.
    async fn is_ready_to_store(&self, bytes: u64) -> io::Result<bool> {
        if !self.has_space(bytes) {
            return Ok(false);
        }
        if !millstream_streams::mutant!(CheckpointAheadOfLog) {
            self.shared.log.barrier().await?;
        }
        // The log may have taken the space meanwhile.
        Ok(self.has_space(bytes))
    }

    /// Makes this node refuse new data, and lets deletions pass the backpressure: only they can end the wait.
    fn wait_for_space(&self, bytes: u64) {
        if self.free_space.set_store_waits(true) {
            tracing::warn!(
                free = self.free_bytes(),
                bytes,
                "writes to the state store wait for free disk space: delete the newest data, or enlarge the disk"
            );
        }
        self.backpressure.set_waits_for_disk(!millstream_streams::mutant!(DeletionsWaitForCheckpoint));
    }

    /// Notes that the store has all that checkpoints have taken from the state.
    fn note_stored(&self) {
        self.free_space.stored(&self.shared);
        self.backpressure.stored();
    }

    /// Whether there are rows for which the disk had no space.
    pub(super) fn has_unwritten_rows(&self) -> bool {
        self.unwritten.lock().is_some()
    }

    /// Whether the disk has space for a commit with rows of this size, and for what the log writes meanwhile. Also called when
    /// the disk is full: only a checkpoint allows the log to be purged and deleted data to leave the store.
    pub(super) fn has_space(&self, bytes: u64) -> bool {
        let shared = &self.shared;
        let log = &shared.config.log;
        if log.reserve_bytes == 0 {
            return !self.free_space.is_full();
        }
        let for_rows = space::needed_for(bytes);
        let needed = for_rows + space::rewritten_bytes(shared) + log.segment_bytes.min(log.reserve_bytes / LOG_SHARE);
        let free = self.free_bytes();
        // The rows are written to unused parts of the store's files first.
        needed <= free || (needed - for_rows <= free && needed <= self.room_bytes())
    }

    /// If the free space is unknown, the write itself shows it.
    fn free_bytes(&self) -> u64 {
        self.shared.world.fs.free_bytes(&self.shared.data_dir.state_path()).unwrap_or(u64::MAX)
    }

    /// Begins to take the changes after `taken` from the state. `None`: there are none.
    fn begin(&self, machine: &mut Machine, taken: Option<LogId>) -> Option<SnapshotMeta> {
        let shared = &self.shared;
        if machine.last_complete == taken {
            return None;
        }
        self.backpressure.frozen(machine.state.dirty_bytes());
        self.free_space.frozen(machine.state.checkpoint_bytes());
        if let Some(probe) = &shared.probe {
            probe.checkpoint(machine.complete_index(), &machine.state, &Uncached(&shared.blocks));
        }
        self.applying_us.store(0, Ordering::Relaxed);
        machine.state.begin_freeze();
        Some(SnapshotMeta { last_log_id: machine.last_complete, last_membership: machine.membership.clone() })
    }

    /// All rows that the store does not have yet. `None`: it covers everything that is applied.
    async fn take_changes(&self) -> io::Result<Option<Unwritten>> {
        let shared = &self.shared;
        let covered = shared.checkpoint().and_then(|meta| meta.last_log_id);
        // An installed snapshot has replaced the state from which older rows came.
        let earlier = self.unwritten.lock().take().filter(|earlier| earlier.after == covered);
        let taken = earlier.as_ref().map_or(covered, |earlier| earlier.meta.last_log_id);
        let Some(meta) = shared.change_state(|machine| self.begin(machine, taken)).await else { return Ok(earlier) };
        let frozen = loop {
            // Commands are applied in between.
            tokio::task::yield_now().await;
            let taken = shared.change_state(|machine| machine.state.continue_freeze(FREEZE_CHUNK)).await;
            if let Some(frozen) = taken {
                break frozen;
            }
        };
        let encode = move || match earlier {
            Some(earlier) if !millstream_streams::mutant!(UnwrittenRowsLost) => {
                Ok(earlier.followed_by(meta, frozen.into_rows()))
            }
            _ => Ok(Unwritten::new(covered, meta, frozen.into_rows())),
        };
        shared.world.blocking(encode).await.map(Some)
    }

    async fn store(&self, meta: &SnapshotMeta, FrozenRows { mut rows, bodies }: FrozenRows) -> Result<(), StoreError> {
        let shared = &self.shared;
        let index = meta.last_log_id.map_or(0, |id| id.index);
        debug_assert!(index <= shared.machine().applied_index(), "checkpoint {index} is ahead of the state");
        debug_assert!(index <= shared.log.last_index(), "checkpoint {index} is ahead of the log");
        if millstream_streams::mutant!(CheckpointLosesRow) && !rows.is_empty() {
            rows.remove(index as usize % rows.len());
        }
        if meta.last_log_id.is_some_and(|id| id.index % 2 == 1) && millstream_streams::mutant!(CheckpointNotStored) {
            shared.set_checkpoint(meta.clone());
            self.note_stored();
            return Ok(());
        }
        {
            let _turn = self.pins.write().await;
            let store = shared.blocks.store();
            let held = self.pins.bodies_held();
            if held {
                shared.world.probe.mark("bodies_held");
            }
            let covers = meta.clone();
            let deletions_max = self.deletions_max();
            let successor = self.successor.clone();
            let blocks = shared.blocks.clone();
            let commit = move || {
                blocks.forget_deleted(&rows);
                let batch = batch(rows, &covers, deletions_max, held);
                let is_copied = successor.lock().as_ref().is_some_and(|successor| successor.is_of(&store));
                if !is_copied {
                    return store.commit(batch);
                }
                store.commit(batch.clone())?;
                // The copy is gone if the commit had to wait for its space.
                if let Some(successor) = successor.lock().as_mut() {
                    successor.follow(batch);
                }
                Ok(())
            };
            shared.world.blocking(move || Ok(commit())).await??;
        }

        shared.set_checkpoint(meta.clone());
        let blocks = shared.blocks.clone();
        let kept = bodies.clone();
        shared
            .world
            .blocking(move || {
                blocks.keep(&kept);
                Ok(())
            })
            .await?;
        thaw(shared, bodies).await?;
        self.note_stored();
        shared.world.probe.mark("checkpoint_written");
        tracing::debug!(index, "checkpoint written");
        Ok(())
    }
}

/// See [`Checkpoints::dirty_bytes_due`].
fn dirty_bytes_due(dirty_bytes: u64, bytes_max: u64, node_id: NodeId) -> u64 {
    staggered(dirty_bytes, node_id).min(bytes_max / 2)
}

/// A limit scaled by the node's factor, 0.75 to 1.25. The factors of neighbouring ids are far apart: they follow
/// multiples of the golden ratio.
pub(super) fn staggered(bound: u64, node_id: NodeId) -> u64 {
    let permille = 750 + (node_id.wrapping_mul(618) % 1_000) / 2;
    (u128::from(bound) * u128::from(permille) / 1_000).min(u128::from(u64::MAX)) as u64
}

/// The batch of a checkpoint. Obsolete bodies are deleted in it unless they are held or more than `deletions_max`: then
/// they are listed in rows of garbage, for garbage collection.
pub(crate) fn batch(
    rows: Vec<(RowKey, Option<Bytes>)>,
    covers: &SnapshotMeta,
    deletions_max: usize,
    held: bool,
) -> Batch {
    let is_obsolete_body = |key: &RowKey, row: &Option<Bytes>| row.is_none() && key.is_body();
    let defers = held || deletions_max < rows.iter().filter(|(key, row)| is_obsolete_body(key, row)).count();
    let mut batch = Batch::with_capacity(rows.len() + 1);
    // First, so that the batch is sorted.
    let coverage = rows::encode_coverage(covers.last_log_id.as_ref(), &covers.last_membership);
    batch.push((rows::COVERAGE.to_vec(), Some(coverage)));
    let mut obsolete = Vec::new();
    for (key, row) in rows {
        if defers && is_obsolete_body(&key, &row) {
            obsolete.push(key);
        } else {
            batch.push((rows::core_key(&key), row));
        }
    }
    // No other checkpoint uses these numbers.
    let first = covers.last_log_id.map_or(0, |id| id.index) << 16;
    let per_row = deletions_max.clamp(1, BODIES_PER_ROW).max(obsolete.len().div_ceil(GARBAGE_ROWS_MAX));
    for (keys, n) in obsolete.chunks(per_row).zip(0..) {
        let (key, row) = Garbage::bodies(first | n, keys);
        batch.push((rows::core_key(&key), Some(row)));
    }
    batch
}

/// Lets stored bodies leave memory, a few at a time, and frees them on a thread that may block.
async fn thaw(shared: &Arc<Shared>, bodies: Vec<FrozenBody>) -> io::Result<()> {
    let mut freed = Vec::new();
    for chunk in bodies.chunks(THAW_CHUNK) {
        freed.append(&mut shared.change_state(|machine| machine.state.thaw(chunk)).await);
        tokio::task::yield_now().await;
    }
    shared
        .world
        .blocking(move || {
            drop((freed, bodies));
            Ok(())
        })
        .await
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "in a test a panic is a failure")]
mod tests {
    use millstream_streams::{BlockKey, EntryId, RangeQuery};

    use super::super::blocks::StoredBlocks;
    use super::*;
    use crate::snapshot::install::restore_state;
    use crate::testing::{SingleNode, stream};

    fn body(n: u64) -> (RowKey, Option<Bytes>) {
        (BlockKey { stream: 1, first: EntryId::new(n, 0), version: n }.row_key(), None)
    }

    /// Counts the bodies that the batch deletes, and those that it lists as garbage.
    fn deletions(batch: &Batch) -> (usize, usize) {
        let keys: Vec<_> = batch.iter().filter_map(|(key, row)| Some((rows::from_core_key(key)?, row))).collect();
        let listed = |(key, row): &(RowKey, &Option<Bytes>)| match Garbage::read(key, row.as_ref()?).unwrap()? {
            Garbage::Rows(rows) => Some(rows.len()),
            Garbage::Ranges(_) => None,
        };
        let deleted = keys.iter().filter(|(key, row)| key.is_body() && row.is_none()).count();
        (deleted, keys.iter().filter_map(listed).sum())
    }

    #[tokio::test]
    async fn a_checkpoint_continues_when_its_caller_is_cancelled() {
        let node = SingleNode::start().await;
        let shared = node.shared();
        for polls in 1..=4 {
            node.append("orders", 10).await;
            let applied = shared.machine().applied_index();
            let mut writing = Box::pin(shared.checkpoints.write());
            for _ in 0..polls {
                assert!(futures::poll!(writing.as_mut()).is_pending());
                tokio::task::yield_now().await;
            }
            drop(writing);
            let covered = || shared.checkpoint().and_then(|meta| meta.last_log_id).map(|id| id.index);
            node.until(|_| Some(applied) <= covered()).await;
        }
        // Later checkpoints lack nothing, and what was taken from the state is stored.
        node.append("orders", 10).await;
        assert!(shared.checkpoints.write().await.unwrap());
        let restored = restore_state(&*shared.blocks.store()).unwrap();
        assert_eq!(restored.digest(), shared.machine().state.digest());
        let cold = StoredBlocks::new(shared.blocks.store());
        let (start, end) = (EntryId::MIN, EntryId::MAX);
        let query = RangeQuery { stream: stream("orders"), start, end, reverse: false, count: 1_000, key: None };
        assert_eq!(restored.range(&query).run(&cold, usize::MAX).unwrap().entries.len(), 50);
        assert_eq!(node.aborts.reasons(), [""; 0]);
        node.stop().await;
    }

    #[test]
    fn a_checkpoint_is_due_before_backpressure_begins() {
        for bytes_max in [1_000, 1_100, 4_000] {
            for node_id in 1..=10 {
                let due = dirty_bytes_due(1_000, bytes_max, node_id);
                assert!(0 < due && due <= bytes_max / 2, "node {node_id}: {due} of {bytes_max}");
            }
        }
    }

    #[test]
    fn pinned_bodies_are_listed_and_not_deleted() {
        let covers = SnapshotMeta::default();
        let few: Vec<_> = (1..=10).map(body).collect();
        assert_eq!(deletions(&batch(few.clone(), &covers, 10, false)), (10, 0));
        assert_eq!(deletions(&batch(few, &covers, 10, true)), (0, 10));
        let many: Vec<_> = (0..20_001).map(body).collect();
        assert_eq!(deletions(&batch(many, &covers, 20_000, false)), (0, 20_001));
    }
}
