//! Compaction: returns unused space of the state store to the file system.
//!
//! An engine keeps the space of deleted rows in its files, and uses it again. But the log, snapshots and backups cannot use it,
//! and sled reads it at each start. So once most of the store is unused, its rows are [copied](Successor) to a new generation,
//! which replaces the old one as an installed snapshot does; then the old files are removed. Reads and checkpoints continue
//! meanwhile. After a crash one of the two generations is there.
//!
//! To [make deletions final](super::finalize), a store is copied however little that frees.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use millstream_node_config::Engine;
use millstream_node_storage::{NextGeneration, StateStore, StoreError};
use millstream_node_world::{File, is_disk_full, spawn};
use tokio::sync::watch;
use tokio::time::Instant;

use super::data_size::{copied_bytes, store_bytes_for, stored_bytes};
use super::space::SLED_DELAY_BYTES;
use crate::checkpoint::successor::{Progress, STEP_BYTES, Successor};
use crate::shared::Shared;
use crate::subsystems::Subsystems;

/// Time between two checks.
const INTERVAL: Duration = Duration::from_secs(5);
/// The same while the node is short of disk space.
const SHORT_INTERVAL: Duration = Duration::from_secs(1);
/// Time before another attempt after a copy was given up.
const RETRY_PAUSE: Duration = Duration::from_secs(30);
/// The pause doubles up to this time while deletions keep ending the copies, each of which has written much. A node that is short
/// of disk space does not wait that long.
const RETRY_PAUSE_MAX: Duration = Duration::from_secs(3600);
/// Pause between two steps, which leaves the disk to others.
const STEP_PAUSE: Duration = Duration::from_millis(20);
/// The store is compacted only if that frees this many bytes. Under load, sled soon takes some 150 MB again.
const GAIN_BYTES_MIN: u64 = 256 << 20;
/// Nor is it compacted for less space than the checkpoints write in this time. The store needs that space again soon, and the copy
/// would gain nothing: it gets all that is written meanwhile, and keeps it even if it is deleted again.
const REUSE_TIME: Duration = Duration::from_secs(60);
/// While the node is short of disk space, 1/16 of the reserve is enough.
const SHORT_GAIN_SHARE: u64 = 16;

/// An old file is shortened by this many bytes at a time. To free gigabytes at once delays the syncs of the log by half a second.
const SHORTEN_BYTES: u64 = 16 << 20;
/// How long to wait for the removal of the old generation. After that, its last reader frees the space at once.
const REMOVAL_WAIT: Duration = Duration::from_secs(60);

/// Compacts the store while the replica runs, whenever this frees much.
pub(crate) fn compact_when_unused(shared: &Arc<Subsystems>, mut ready: watch::Receiver<bool>) {
    let shared = shared.clone();
    spawn(async move {
        let mut compactor = Compactor { shared: shared.clone(), ready: ready.clone(), excess_bytes: 0 };
        let mut last = Instant::now();
        let mut written_before = 0;
        let (mut pause, mut retry_pause) = (Duration::ZERO, RETRY_PAUSE);
        loop {
            tokio::select! {
                biased;
                stopping = ready.wait_for(|ready| !ready) => { drop(stopping); return }
                () = tokio::time::sleep(SHORT_INTERVAL) => {}
            }
            let is_urgent = shared.free_space.is_short_of_disk() || shared.finalization.needs_compaction();
            if last.elapsed() < if is_urgent { pause.min(RETRY_PAUSE) } else { pause.max(INTERVAL) } {
                continue;
            }
            let written = || shared.checkpoints.written_bytes.load(Ordering::Relaxed);
            let outcome = compactor.compact_if_due(reused_bytes(written() - written_before, last.elapsed())).await;
            (last, written_before, pause) = (Instant::now(), written(), Duration::ZERO);
            match outcome {
                Ok(Outcome::NotDue) => {}
                Ok(Outcome::Compacted) => retry_pause = RETRY_PAUSE,
                Ok(Outcome::GivenUp) => {
                    let retry_in_s = retry_pause.as_secs();
                    tracing::warn!(retry_in_s, "the compaction of the state store was interrupted by many deletions");
                    if shared.finalization.needs_compaction() {
                        shared
                            .finalization
                            .wait_for("fewer deletions, which have interrupted the compaction of its store");
                    }
                    (pause, retry_pause) = (retry_pause, RETRY_PAUSE_MAX.min(retry_pause * 2));
                }
                // Nothing refers to the copy yet.
                Err(StoreError::Io(error)) if is_disk_full(&error) => {
                    tracing::warn!(%error, "the state store is not compacted: there is no disk space for a copy");
                    pause = RETRY_PAUSE;
                }
                // The next start rebuilds the state.
                Err(error @ StoreError::Corrupt { .. }) => return shared.failure.store_failed(&error),
                Err(error) => {
                    return shared.world.abort.abort(&format!("the state store could not be compacted: {error}"));
                }
            }
        }
    });
}

/// The bytes that checkpoints write in [`REUSE_TIME`], if they have written `bytes` in `time`.
fn reused_bytes(bytes: u64, time: Duration) -> u64 {
    (u128::from(bytes) * REUSE_TIME.as_millis() / time.as_millis().max(1)).try_into().unwrap_or(u64::MAX)
}

struct Compactor {
    shared: Arc<Subsystems>,
    ready: watch::Receiver<bool>,
    /// Bytes by which the last copy was larger than expected. Without them, such a store would be copied again and again.
    excess_bytes: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Outcome {
    /// Also: the node stops, or receives a snapshot.
    NotDue,
    Compacted,
    /// Too much garbage has accumulated during the copy.
    GivenUp,
}

/// What a switch leaves of the store before it.
struct Replaced {
    directory: PathBuf,
    /// Its large files.
    files: Vec<Arc<dyn File>>,
    /// See [`Compactor::excess_bytes`].
    excess_bytes: u64,
}

/// Bytes on the disk.
#[derive(Debug, Clone, Copy)]
struct Sizes {
    store: u64,
    /// What a copy of the store is expected to take.
    copy: u64,
    free: u64,
}

impl Sizes {
    /// Blocks.
    fn read(shared: &Shared) -> Result<Self, StoreError> {
        let store = shared.blocks.store();
        let copy = store_bytes_for(shared.config.engine, copied_bytes(shared, &*store)?);
        Ok(Self { store: store.disk_bytes().unwrap_or(0), copy, free: free_bytes(shared) })
    }

    /// The bytes that a copy may take. It leaves half of the free space or twice the reserve.
    fn room(self, reserve_bytes: u64) -> u64 {
        self.free - (self.free / 2).min(reserve_bytes.saturating_mul(2).max(GAIN_BYTES_MIN))
    }

    /// Whether most of the store is unused, and the copy has room. A fifth is enough if a copy would soon not fit any more, because
    /// a snapshot would then not fit either. Otherwise the gain must also reach the [`reused_bytes`].
    fn is_due(self, engine: Engine, reserve_bytes: u64, is_short: bool, reused_bytes: u64) -> bool {
        // Reclaiming lets a new file of sled grow by this much, which must not cause the next compaction.
        let growth = if engine == Engine::Sled { self.copy.min(SLED_DELAY_BYTES) } else { 0 };
        let room = self.room(reserve_bytes);
        let barely_fits = room < self.copy + self.copy / 2;
        let gain_min = if is_short {
            growth.max(reserve_bytes / SHORT_GAIN_SHARE)
        } else if barely_fits {
            GAIN_BYTES_MIN
        } else {
            GAIN_BYTES_MIN.max(reused_bytes)
        };
        let copy_max = if barely_fits { self.store / 5 * 4 } else { self.store / 2 };
        self.copy <= copy_max && gain_min <= self.store - self.copy && self.copy <= room
    }
}

impl Compactor {
    async fn compact_if_due(&mut self, reused_bytes: u64) -> Result<Outcome, StoreError> {
        let shared = self.shared.clone();
        let (engine, reserve_bytes) = (shared.config.engine, shared.config.log.reserve_bytes);
        let is_needed = shared.finalization.needs_compaction();
        if engine == Engine::Memory && !is_needed || !self.may_continue() || shared.checkpoints.pins.bodies_held() {
            return Ok(Outcome::NotDue);
        }
        let before = self.blocking(|shared| Sizes::read(shared)).await?;
        let expected = Sizes { copy: before.copy + self.excess_bytes, ..before };
        let has_room = expected.copy <= expected.room(reserve_bytes);
        if is_needed {
            let space = || format!("free disk space for a copy of its store, which takes {} MiB", expected.copy >> 20);
            shared.finalization.wait_for(if has_room { "the compaction of its store".to_owned() } else { space() });
        }
        let is_short = shared.free_space.is_short_of_disk();
        if !(is_needed && has_room || expected.is_due(engine, reserve_bytes, is_short, reused_bytes))
            || self.blocking(|shared| Ok(Successor::has_too_much_garbage(&*shared.blocks.store()))).await?
        {
            return Ok(Outcome::NotDue);
        }
        shared.checkpoints.has_second_store.store(true, Ordering::Release);
        let outcome = self.compact(before).await;
        shared.free_space.copy_bytes.store(0, Ordering::Relaxed);
        shared.checkpoints.has_second_store.store(false, Ordering::Release);
        outcome
    }

    async fn compact(&mut self, before: Sizes) -> Result<Outcome, StoreError> {
        let shared = self.shared.clone();
        let (started, covered) = (Instant::now(), shared.checkpoint_index());
        let mut next = Some(self.blocking(|shared| shared.state_dir.create_next()).await?);
        let switched = self.copy_and_switch(&mut next, before).await;
        let successor = {
            let _writer = shared.checkpoints.lock_writer_unless_full().await;
            shared.checkpoints.successor.lock().take()
        };
        let is_overrun = successor.as_ref().is_some_and(Successor::is_overrun);
        // The last reader of the generation that is not current removes its files.
        shared.world.spawn.blocking(Box::new(move || drop((successor, next)))).await;
        let Some(replaced) = switched? else { return Ok(if is_overrun { Outcome::GivenUp } else { Outcome::NotDue }) };
        self.excess_bytes = replaced.excess_bytes;
        self.shorten(replaced).await?;
        shared.finalization.note_copy(covered);
        let bytes = self.blocking(|shared| shared.blocks.store().disk_bytes()).await.unwrap_or(0);
        let took_ms = started.elapsed().as_millis();
        tracing::info!(bytes_before = before.store, bytes, took_ms, "compacted the state store");
        Ok(Outcome::Compacted)
    }

    /// Returns the space of the old files in steps, or at once if that is urgent.
    async fn shorten(&self, Replaced { directory, mut files, .. }: Replaced) -> Result<(), StoreError> {
        let started = Instant::now();
        while !files.is_empty() && self.may_continue() && !self.shared.free_space.is_short_of_disk() {
            tokio::time::sleep(STEP_PAUSE).await;
            // A read may have begun before the switch. The directory is removed when the engine has closed its files.
            let directory = directory.clone();
            if self.blocking(move |shared| Ok(shared.world.fs.exists(&directory).unwrap_or(true))).await? {
                if REMOVAL_WAIT < started.elapsed() {
                    break;
                }
            } else if let Some(file) = files.pop() {
                // After an error, closing the file frees the rest.
                files.extend(self.blocking(move |_| Ok(shorten(&*file).unwrap_or(false).then_some(file))).await?);
            }
        }
        self.shared.world.spawn.blocking(Box::new(move || drop(files))).await;
        Ok(())
    }

    /// A snapshot that is being received will replace the store, and needs the free space.
    fn may_continue(&self) -> bool {
        *self.ready.borrow() && !self.shared.failure.is_corrupt() && !self.shared.incoming.is_active()
    }

    /// Fills `next`, and takes it to make it the current generation. `None`: it has given up. Fails with `StorageFull`
    /// if half of the free space that the copy was to leave is used.
    async fn copy_and_switch(
        &self,
        next: &mut Option<NextGeneration>,
        before: Sizes,
    ) -> Result<Option<Replaced>, StoreError> {
        let free_min = (before.free - before.copy) / 2;
        let Subsystems { checkpoints, .. } = &*self.shared;
        let Some(target) = next.as_ref().map(|next| next.store.clone()) else { return Ok(None) };
        {
            let _writer = checkpoints.lock_writer_unless_full().await?;
            let mut successor = self.blocking(|shared| Successor::new(shared.blocks.store(), target)).await?;
            if self.shared.finalization.needs_compaction() {
                successor.iter_mut().for_each(Successor::require);
            }
            *checkpoints.successor.lock() = successor;
        }
        loop {
            let writer = checkpoints.lock_writer_unless_full().await?;
            let mut progress = Progress::Behind;
            while progress == Progress::Behind && self.may_continue() {
                progress = self.blocking(move |shared| step(shared, free_min)).await?;
            }
            match progress {
                Progress::Behind | Progress::GivenUp => return Ok(None),
                Progress::Incomplete => {}
                Progress::Complete => {
                    // Waits for those who read the store as a whole.
                    let _turn = checkpoints.pins.write().await;
                    // The copy lacks the obsolete bodies that are held.
                    if let Some(next) = next.take_if(|_| !checkpoints.pins.bodies_held()) {
                        return self.blocking(move |shared| switch(shared, next, before.copy)).await.map(Some);
                    }
                }
            }
            drop(writer);
            tokio::time::sleep(STEP_PAUSE).await;
        }
    }

    async fn blocking<R: Send + 'static>(
        &self,
        job: impl FnOnce(&Subsystems) -> Result<R, StoreError> + Send + 'static,
    ) -> Result<R, StoreError> {
        let shared = self.shared.clone();
        self.shared.world.blocking(move || Ok(job(&shared))).await?
    }
}

fn free_bytes(shared: &Shared) -> u64 {
    shared.world.fs.free_bytes(&shared.data_dir.state_path()).unwrap_or(0)
}

/// Copies the next rows, unless a snapshot has replaced the store. Blocks.
fn step(shared: &Subsystems, free_min: u64) -> Result<Progress, StoreError> {
    let store = shared.blocks.store();
    match shared.checkpoints.successor.lock().as_mut().filter(|successor| successor.is_of(&store)) {
        None => Ok(Progress::GivenUp),
        Some(_) if free_bytes(shared) < free_min => Err(io::Error::from(io::ErrorKind::StorageFull).into()),
        Some(successor) => {
            let progress = successor.step(STEP_BYTES);
            shared.free_space.copy_bytes.store(successor.disk_bytes(), Ordering::Relaxed);
            progress
        }
    }
}

/// Makes the complete copy the current generation. The successor keeps the old one open. Blocks.
fn switch(shared: &Shared, next: NextGeneration, expected_bytes: u64) -> Result<Replaced, StoreError> {
    let (directory, files) = shared.state_dir.open_large_files(2 * SHORTEN_BYTES);
    let excess_bytes = excess_bytes(shared.config.engine, &*next.store, expected_bytes)?;
    let replaced = Replaced { directory, files, excess_bytes };
    shared.state_dir.mark_as_copy(&next)?;
    shared.state_dir.prepare(&next)?;
    // Either generation may be current after an error, so not even a full disk allows the node to continue.
    let store = shared.state_dir.switch_to(next).map_err(|error| io::Error::other(error.to_string()))?;
    shared.blocks.replace_by_copy(store);
    Ok(replaced)
}

/// The bytes by which a new copy is larger than its rows explain. What was deleted during the copy does not count, because
/// another compaction can free that. Blocks.
fn excess_bytes(engine: Engine, copy: &dyn StateStore, expected_bytes: u64) -> Result<u64, StoreError> {
    let explained = store_bytes_for(engine, stored_bytes(copy.pack_sizes()?)).max(expected_bytes);
    Ok(copy.disk_bytes().unwrap_or(0).saturating_sub(explained))
}

/// Frees the end of a file. Returns whether something is left. Blocks.
fn shorten(file: &dyn File) -> io::Result<bool> {
    let len = file.len()?.saturating_sub(SHORTEN_BYTES);
    file.set_len(len)?;
    file.sync()?;
    Ok(0 < len)
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "in a test a panic is a failure")]
mod tests {
    use millstream_streams::{DeleteStream, Fields};

    use super::super::data_size::data_bytes;
    use super::*;
    use crate::checkpoint::blocks::StoredBlocks;
    use crate::snapshot::install::restore_state;
    use crate::testing::{SingleNode, stream};

    const MIB: u64 = 1 << 20;

    #[test]
    fn a_store_is_compacted_when_most_is_unused_and_the_copy_fits() {
        // In MiB, with a reserve of 256.
        for (store, copy, free, is_due) in [
            (3_600, 10, 50_000, true),
            (3_600, 1_800, 50_000, true),
            (3_600, 1_801, 50_000, false),
            (200, 10, 50_000, false),
            (200, 10, 400, true),
            (20, 10, 400, false),
            (112, 79, 232, false),
            (3_600, 201, 400, false),
            (3_600, 1_500, 2_012, true),
            (3_600, 1_500, 2_011, false),
            (3_600, 2_800, 4_000, true),
            (3_600, 2_900, 4_000, false),
            (3_600, 2_800, 5_000, false),
        ] {
            let sizes = Sizes { store: store * MIB, copy: copy * MIB, free: free * MIB };
            assert_eq!(sizes.is_due(Engine::Sled, 256 * MIB, free < 512, 0), is_due, "{sizes:?}");
        }
    }

    #[test]
    fn a_busy_store_keeps_the_space_that_it_needs_again_unless_the_disk_fills_up() {
        // In MiB, with a reserve of 256. `written` is what the checkpoints have stored in 5 s.
        for (store, copy, free, written, is_due) in [
            (770, 350, 50_000, 300, false),
            (770, 350, 50_000, 36, false),
            (770, 350, 50_000, 35, true),
            (3_950, 350, 50_000, 300, true),
            (770, 350, 1_000, 300, true),
            (200, 10, 400, 300, true),
        ] {
            let sizes = Sizes { store: store * MIB, copy: copy * MIB, free: free * MIB };
            let reused = reused_bytes(written * MIB, Duration::from_secs(5));
            assert_eq!(sizes.is_due(Engine::Sled, 256 * MIB, free < 512, reused), is_due, "{sizes:?}, {written}");
        }
    }

    /// Whether a restart would find the state that the node has.
    async fn assert_stored(node: &SingleNode) {
        let shared = node.shared();
        shared.checkpoints.write().await.unwrap();
        let store = shared.blocks.store();
        let stored = restore_state(&*store).unwrap().all_rows(&StoredBlocks::new(store)).unwrap();
        assert_eq!(stored, shared.machine().state.all_rows(&*shared.blocks).unwrap());
    }

    #[tokio::test]
    async fn a_copy_is_compressed_and_a_snapshot_is_not() {
        let node = SingleNode::start().await;
        let shared = node.shared();
        node.until(|_| node.replica.members().is_upgrade_finished()).await;
        node.append_fields("orders", 64, Fields::from_pairs([("n", [0; 16 << 10])]).unwrap()).await;
        assert_stored(&node).await;
        let store = shared.blocks.store();
        assert!(MIB < data_bytes(shared, &*store).unwrap());
        assert!(copied_bytes(shared, &*store).unwrap() < MIB / 16);

        let next = shared.state_dir.create_next().unwrap();
        let mut successor = Successor::new(store, next.store.clone()).unwrap().unwrap();
        while successor.step(MIB / 4).unwrap() != Progress::Complete {}
        assert!(next.store.pack_sizes().unwrap().stored < MIB / 16);
        drop((successor, next));
        node.stop().await;
    }

    #[tokio::test]
    async fn a_copy_is_given_up_while_a_checkpoint_waits_for_space() {
        let node = SingleNode::start_with(|config| config.engine = Engine::Memory).await;
        let shared = node.shared().clone();
        node.append("orders", 10).await;
        let mut next = Some(shared.state_dir.create_next().unwrap());
        node.disk.refuses_files.store(true, Ordering::SeqCst);
        let checkpoints = shared.checkpoints.clone();
        let checkpoint = spawn(async move { checkpoints.write().await });
        node.until(|_| shared.blocks.store().waits_for_space()).await;

        let compactor = Compactor { shared, ready: node.replica.inner.ready.subscribe(), excess_bytes: 0 };
        let result = compactor.copy_and_switch(&mut next, Sizes { store: MIB, copy: 0, free: MIB }).await;
        node.disk.refuses_files.store(false, Ordering::SeqCst);
        assert!(matches!(result, Err(StoreError::Io(error)) if is_disk_full(&error)));
        assert!(checkpoint.await.unwrap().unwrap());
        assert_stored(&node).await;
        node.stop().await;
    }

    #[tokio::test]
    async fn the_space_of_a_backlog_returns_and_held_bodies_delay_that() {
        let node = SingleNode::start_with(|config| {
            (config.engine, config.log.reserve_bytes) = (Engine::Redb, 16 * MIB);
        })
        .await;
        let shared = node.shared();
        node.append("orders", 10).await;
        node.append_large("backlog", 6).await;
        assert_stored(&node).await;
        let store_bytes = || shared.blocks.store().disk_bytes().unwrap();
        let before = store_bytes();
        assert!(6 * MIB <= shared.checkpoints.written_bytes.load(Ordering::Relaxed));

        let held = shared.checkpoints.pins.hold_bodies();
        let delete = DeleteStream { stream: stream("backlog") };
        node.replica.writes().propose(None, delete.into()).await.unwrap().outcome.unwrap();
        assert_stored(&node).await;
        // Had the backlog been deleted during a copy, it would not keep the next compaction from freeing it.
        assert!(excess_bytes(Engine::Redb, &*shared.blocks.store(), 0).unwrap() < before - 6 * MIB);
        node.disk.free.store(31 * MIB, Ordering::SeqCst);
        node.until(|_| shared.free_space.is_short_of_disk()).await;
        let mut compactor =
            Compactor { shared: shared.clone(), ready: node.replica.inner.ready.subscribe(), excess_bytes: 0 };
        assert_eq!(compactor.compact_if_due(0).await.unwrap(), Outcome::NotDue);
        drop(held);
        node.until(|_| store_bytes() < before / 3).await;
        assert!(shared.state_dir.is_from_log().unwrap(), "a start must still notice a log that has lost its end");
        node.append("orders", 10).await;
        assert_stored(&node).await;
        assert_eq!(node.aborts.reasons(), [""; 0]);
        node.stop().await;
    }
}
