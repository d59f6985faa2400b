//! Sending snapshots: copies the newest checkpoint to a file.
//!
//! All rows but block bodies are copied under a short pin, which delays only checkpoints. The bodies, which are most of
//! the data and never change, are copied afterwards while checkpoints continue; they are only held. All senders share the
//! file, and it is kept for a while so that an interrupted transfer can continue.

use std::any::Any;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use millstream_node_config::Engine;
use millstream_node_network::{SnapshotBytes, SnapshotSource};
use millstream_node_storage::{DataDir, SnapshotWriter, StateStore, StoreError};
use millstream_node_types::SnapshotMeta;
use millstream_node_world::{File, OpenMode, World};
use millstream_streams::rows::{NamedBody, body_of};
use openraft::storage::Snapshot;
use parking_lot::Mutex;
use tokio::sync::OwnedMutexGuard;
use tokio::time::Instant;

use super::install::{CheckpointSnapshot, SnapshotData};
use crate::checkpoint::garbage::{GarbageRanges, malformed};
use crate::checkpoint::write::Checkpoints;
use crate::checkpoint::{blocks, rows};
use crate::disk::data_size::data_bytes;
use crate::shared::Shared;

/// How long a file is kept that is not being sent: 60 s. This is well above the longest pause between two attempts to
/// send it.
const KEPT: Duration = Duration::from_secs(60);

/// A snapshot may use 1/N of the free space although that space belongs to the reserve. Otherwise a node with
/// little free space could not send or receive even a state from which nearly everything was deleted.
const SMALL_SHARE: u64 = 16;

/// The free space that is missing for `bytes` beside the reserve. None is if they are few.
pub(super) fn missing_bytes(free_bytes: u64, bytes: u64, reserve_bytes: u64) -> u64 {
    if bytes <= free_bytes / SMALL_SHARE { 0 } else { bytes.saturating_add(reserve_bytes).saturating_sub(free_bytes) }
}

/// Fails if `bytes` do not fit beside the reserve into the file system of `path`, unless they are few. Where the system
/// does not report the free space, the writes will fail.
pub(crate) fn check_free_space(world: &World, path: &Path, bytes: u64, reserve_bytes: u64) -> io::Result<()> {
    let Ok(free_bytes) = world.fs.free_bytes(path) else { return Ok(()) };
    if 0 < missing_bytes(free_bytes, bytes, reserve_bytes) {
        let problem = format!(
            "not enough free space in {}: {free_bytes} bytes are free, and a snapshot takes {bytes} beside the \
             reserve of {reserve_bytes}; free some space or enlarge the disk",
            path.display()
        );
        return Err(io::Error::new(io::ErrorKind::StorageFull, problem));
    }
    Ok(())
}

/// Creates the directory for snapshots that are sent or received, and removes files of the last run.
pub(crate) fn prepare_spool(world: &World, path: &Path) -> io::Result<()> {
    if world.fs.exists(path)? {
        world.fs.remove_dir_all(path)?;
    }
    world.fs.create_dir_all(path)
}

/// A file that is removed when this is dropped.
pub(crate) struct Spool {
    world: World,
    pub(crate) path: PathBuf,
}

impl Spool {
    pub(crate) fn new(world: &World, data_dir: &DataDir, kind: &str) -> Self {
        let number = world.random.next_u64();
        Self { world: world.clone(), path: data_dir.spool_path().join(format!("{kind}-{number:016x}")) }
    }

    /// Another file, whose name is this one with a number.
    pub(super) fn numbered(&self, number: usize) -> Self {
        Self { world: self.world.clone(), path: self.path.with_extension(number.to_string()) }
    }
}

impl Drop for Spool {
    fn drop(&mut self) {
        // If this fails, the next start removes the file.
        let _ = self.world.fs.remove_file(&self.path);
    }
}

/// A copy of a checkpoint.
pub(crate) struct CheckpointCopy {
    pub(crate) meta: SnapshotMeta,
    /// Identifies these bytes: an interrupted transfer continues only with the same bytes.
    id: u64,
    pub(super) spool: Spool,
    pub(super) file: Arc<dyn File>,
    len: u64,
    senders: AtomicUsize,
    /// When the last sender ended. Never held across an await.
    used: Mutex<Instant>,
}

impl CheckpointCopy {
    pub(crate) fn index(&self) -> u64 {
        self.meta.last_log_id.map_or(0, |id| id.index)
    }

    /// The bytes, for one sender.
    pub(crate) fn bytes(self: &Arc<Self>) -> Box<dyn SnapshotBytes> {
        self.senders.fetch_add(1, Ordering::AcqRel);
        Box::new(Sending(self.clone()))
    }

    fn is_kept(&self) -> bool {
        0 < self.senders.load(Ordering::Acquire) || self.used.lock().elapsed() < KEPT
    }
}

struct Sending(Arc<CheckpointCopy>);

impl SnapshotBytes for Sending {
    fn id(&self) -> u64 {
        self.0.id
    }
    fn len(&self) -> u64 {
        self.0.len
    }
    fn read_at(&self, offset: u64, buf: &mut [u8]) -> io::Result<()> {
        self.0.file.read_exact_at(buf, offset)
    }
}

impl Drop for Sending {
    fn drop(&mut self) {
        *self.0.used.lock() = Instant::now();
        self.0.senders.fetch_sub(1, Ordering::AcqRel);
    }
}

/// The copies of checkpoints, and the one that is being made.
pub(crate) struct Outgoing {
    checkpoints: Arc<Checkpoints>,
    /// Held while a copy is made: one at a time.
    copying: tokio::sync::Mutex<()>,
    /// See [`progress`](Self::progress).
    progress: Arc<AtomicU64>,
    /// Held by the current backup: one at a time.
    backup: Arc<tokio::sync::Mutex<()>>,
    /// Never held across an await.
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    newest: Option<Arc<CheckpointCopy>>,
    /// Older copies that may still be in transfer.
    older: Vec<Arc<CheckpointCopy>>,
    /// The index of the checkpoint that is being copied.
    copying: Option<u64>,
}

/// Resets [`State::copying`] when dropped.
struct Copying<'a>(&'a Outgoing);

impl Drop for Copying<'_> {
    fn drop(&mut self) {
        self.0.state().copying = None;
    }
}

impl Outgoing {
    pub(crate) fn new(checkpoints: Arc<Checkpoints>) -> Self {
        let copying = tokio::sync::Mutex::default();
        let backup = Arc::default();
        Self { checkpoints, copying, progress: Arc::default(), backup, state: Mutex::default() }
    }

    fn state(&self) -> parking_lot::MutexGuard<'_, State> {
        self.state.lock()
    }

    /// Bytes copied since the node started. A checkpoint that was written for a copy counts as one byte.
    pub(crate) fn progress(&self) -> u64 {
        self.progress.load(Ordering::Relaxed)
    }

    /// The right to make a backup; `None` while another one is made.
    pub(crate) fn begin_backup(&self) -> Option<OwnedMutexGuard<()>> {
        self.backup.clone().try_lock_owned().ok()
    }

    /// The newest copy, if the log continues from it: then it is as good as a newer one, and may be half transferred.
    pub(crate) fn usable(&self, first_log_index: u64) -> Option<Arc<CheckpointCopy>> {
        self.state().newest.clone().filter(|copy| first_log_index <= copy.index() + 1)
    }

    /// The copy with this id, if it still exists.
    pub(crate) fn named(&self, id: u64) -> Option<Arc<CheckpointCopy>> {
        let state = self.state();
        state.newest.iter().chain(&state.older).find(|copy| copy.id == id).cloned()
    }

    /// The receivers of copies need the log after this index.
    pub(crate) fn needs_log_from(&self) -> Option<u64> {
        let state = self.state();
        let copies = state.newest.iter().chain(&state.older);
        let kept = copies.filter(|copy| copy.is_kept()).map(|copy| copy.index());
        kept.into_iter().chain(state.copying).min()
    }

    /// Removes copies that were not sent for a while.
    pub(crate) fn expire(&self) {
        let mut state = self.state();
        state.older.retain(|copy| copy.is_kept());
        if state.newest.as_ref().is_some_and(|copy| !copy.is_kept()) {
            state.newest = None;
        }
    }

    /// A copy of a checkpoint that covers everything that is applied now. Writes and copies a checkpoint if there is
    /// none.
    pub(crate) async fn copy_applied(&self, shared: &Shared) -> io::Result<Arc<CheckpointCopy>> {
        let least = shared.machine().complete_index();
        self.checkpoints.write().await?;
        self.progress.fetch_add(1, Ordering::Relaxed);
        let copy = self.copy_newest(shared).await?;
        if copy.index() < least {
            return Err(io::Error::other(format!(
                "the newest checkpoint covers the log up to entry {}, and {least} is needed",
                copy.index()
            )));
        }
        Ok(copy)
    }

    /// A copy of the newest checkpoint, which is made if it does not exist yet. Fails if there is no checkpoint, or if
    /// the store is corrupt.
    pub(crate) async fn copy_newest(&self, shared: &Shared) -> io::Result<Arc<CheckpointCopy>> {
        let _one_at_a_time = self.copying.lock().await;
        check_sound(shared)?;
        let pin = self.checkpoints.pins.pin().await;
        let world = shared.world.clone();
        let store = shared.blocks.store();
        let source = store.clone();
        // Read from the store itself: `Shared::checkpoint` is set only after a checkpoint was written.
        let meta = world.blocking(move || coverage(&*source)).await?;
        if let Some(copy) = self.state().newest.clone()
            && copy.meta == meta
        {
            return Ok(copy);
        }
        let (data, source) = (self.checkpoints.shared.clone(), store.clone());
        let check = move || {
            let bytes = data_bytes(&data, &*source).map_err(|error| not_copied(&data, error))?;
            check_free_space(&data.world, &data.data_dir.spool_path(), bytes, data.config.log.reserve_bytes)
        };
        world.blocking(check).await?;
        self.state().copying = Some(meta.last_log_id.map_or(0, |id| id.index));
        let _copying = Copying(self);
        let held = self.checkpoints.pins.hold_bodies();
        let spool = Spool::new(&world, &shared.data_dir, "outgoing");
        let started = Instant::now();

        let index = world.clone();
        let path = spool.path.clone();
        let source = store.clone();
        let copied = self.progress.clone();
        let engine = shared.config.engine;
        let job = move || Ok(copy_index(&index, &*source, engine, &path, &copied));
        let (writer, bodies) = world.blocking(job).await?.map_err(|error| not_copied(shared, error))?;
        let pinned = started.elapsed();
        drop(pin);

        let source = store.clone();
        let copied = self.progress.clone();
        let job = move || Ok(copy_bodies(writer, &*source, bodies, &copied));
        let len = world.blocking(job).await?.map_err(|error| not_copied(shared, error))?;
        drop(held);
        tracing::info!(
            index = meta.last_log_id.map_or(0, |id| id.index),
            len,
            pinned_ms = pinned.as_millis(),
            copied_ms = started.elapsed().as_millis(),
            "copied a checkpoint to be sent"
        );

        // Copying may have found damage.
        check_sound(shared)?;
        let file = world.fs.open(&spool.path, OpenMode::Read)?;
        let id = world.random.next_u64();
        let senders = AtomicUsize::new(0);
        let used = Mutex::new(Instant::now());
        let copy = Arc::new(CheckpointCopy { meta, id, spool, file, len, senders, used });
        let mut state = self.state();
        let before = state.newest.replace(copy.clone());
        state.older.extend(before.filter(|before| before.is_kept()));
        drop(state);
        Ok(copy)
    }
}

/// The snapshot that openraft should send now: the newest copy if the log continues from it, else the newest
/// checkpoint. Does not wait: the checkpoint is copied when it is sent.
pub(crate) fn newest(shared: &Arc<Shared>, outgoing: &Arc<Outgoing>) -> Option<CheckpointSnapshot> {
    let copy = outgoing.usable(shared.log.first_index());
    let meta = match &copy {
        Some(copy) => copy.meta.clone(),
        None => shared.checkpoint()?,
    };
    Some(announce(shared, outgoing, meta, copy))
}

/// The newest checkpoint, which openraft takes for a snapshot that was built now.
pub(crate) fn built(shared: &Arc<Shared>, outgoing: &Arc<Outgoing>) -> Option<CheckpointSnapshot> {
    Some(announce(shared, outgoing, shared.checkpoint()?, None))
}

fn announce(
    shared: &Arc<Shared>,
    outgoing: &Arc<Outgoing>,
    meta: SnapshotMeta,
    copy: Option<Arc<CheckpointCopy>>,
) -> CheckpointSnapshot {
    let shared = shared.clone();
    let outgoing = outgoing.clone();
    let snapshot: SnapshotData = Box::new(Announced { shared, outgoing, meta: meta.clone(), copy });
    Snapshot { meta, snapshot }
}

/// A snapshot that openraft knows of, and that is copied once it is sent.
struct Announced {
    shared: Arc<Shared>,
    outgoing: Arc<Outgoing>,
    meta: SnapshotMeta,
    copy: Option<Arc<CheckpointCopy>>,
}

#[async_trait::async_trait]
impl SnapshotSource for Announced {
    async fn spool(&self) -> io::Result<Box<dyn SnapshotBytes>> {
        // An earlier copy of a corrupt store may be corrupt, too.
        check_sound(&self.shared)?;
        if let Some(copy) = &self.copy {
            return Ok(copy.bytes());
        }
        let copy = self.outgoing.copy_newest(&self.shared).await?;
        if copy.meta != self.meta {
            // openraft would assume that the other node has the announced snapshot. The next attempt announces this
            // copy.
            return Err(io::Error::other("a checkpoint was written in the meantime, and copied instead"));
        }
        Ok(copy.bytes())
    }

    fn as_any(self: Box<Self>) -> Box<dyn Any + Send> {
        self
    }
}

/// Stops this node if copying has found damage, but not if the copy could not be written.
pub(crate) fn not_copied(shared: &Shared, error: StoreError) -> io::Error {
    if matches!(error, StoreError::Corrupt { .. }) {
        shared.failure.store_failed(&error);
    }
    io::Error::other(error)
}

/// Fails if the state store is corrupt: no other node may get a copy.
pub(crate) fn check_sound(shared: &Shared) -> io::Result<()> {
    if shared.failure.is_corrupt() {
        return Err(io::Error::other("the state store of this node is corrupt: ask another node"));
    }
    Ok(())
}

/// The coverage of the checkpoint in the store.
pub(crate) fn coverage(store: &dyn StateStore) -> io::Result<SnapshotMeta> {
    let row = store.get(rows::COVERAGE).map_err(io::Error::other)?;
    let row = row.ok_or_else(|| io::Error::other("no checkpoint has been written yet"))?;
    let (last_log_id, last_membership) = rows::decode_coverage(&row).map_err(io::Error::other)?;
    Ok(SnapshotMeta { last_log_id, last_membership })
}

/// Copies a store that does not change meanwhile to a snapshot file, and returns its length in bytes. Blocks.
pub(super) fn copy_all(world: &World, store: &dyn StateStore, engine: Engine, path: &Path) -> Result<u64, StoreError> {
    let copied = AtomicU64::new(0);
    let (writer, bodies) = copy_index(world, store, engine, path, &copied)?;
    copy_bodies(writer, store, bodies, &copied)
}

/// Copies all rows but bodies and garbage. Returns the bodies that these rows name.
pub(crate) fn copy_index(
    world: &World,
    store: &dyn StateStore,
    engine: Engine,
    path: &Path,
    copied: &AtomicU64,
) -> Result<(SnapshotWriter, Vec<NamedBody>), StoreError> {
    let mut writer = SnapshotWriter::create(world, path)?;
    let mut bodies = Vec::new();
    let garbage = GarbageRanges::read(store)?;
    let (_, end) = rows::index_range();
    for row in store.scan(&[], &end) {
        let (key, value) = row?;
        copied.fetch_add((key.len() + value.len()) as u64, Ordering::Relaxed);
        if garbage.end_of(&key).is_some() {
            continue;
        }
        if key == rows::COVERAGE {
            writer.row(&key, &rows::coverage_with_engine(&value, engine))?;
            continue;
        }
        if let Some(key) = rows::from_core_key(&key) {
            bodies.extend(body_of(&key, &value).map_err(malformed)?);
        }
        writer.row(&key, &value)?;
    }
    Ok((writer, bodies))
}

/// Copies the bodies, without entries that were added since. Fails if one is missing or incomplete, so that damage here
/// does not spread to other nodes.
fn copy_bodies(
    mut writer: SnapshotWriter,
    store: &dyn StateStore,
    bodies: Vec<NamedBody>,
    copied: &AtomicU64,
) -> Result<u64, StoreError> {
    for body in bodies {
        blocks::copy_body(store, body, |key, value| {
            copied.fetch_add((key.len() + value.len()) as u64, Ordering::Relaxed);
            writer.row(key, value)
        })?;
    }
    Ok(writer.finish()?)
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "in a test a panic is a failure")]
mod tests {
    use super::super::receive::Place;
    use super::*;
    use crate::testing::{SingleNode, StoredState};

    /// Copies the store of a story as a snapshot.
    fn copy(fixture: &StoredState) -> Result<Vec<Vec<u8>>, StoreError> {
        let (world, directory, copied) = (World::real(), tempfile::tempdir().unwrap(), AtomicU64::new(0));
        let path = directory.path().join("copy");
        let (writer, bodies) = copy_index(&world, &*fixture.store(), Engine::Memory, &path, &copied)?;
        let before = copied.load(Ordering::Relaxed);
        copy_bodies(writer, &*fixture.store(), bodies, &copied)?;
        assert!(0 < before && before < copied.load(Ordering::Relaxed), "both phases count progress");
        Ok(millstream_node_storage::SnapshotFile::open(&world, &path).unwrap().map(|row| row.unwrap().0).collect())
    }

    /// Two blocks, the second in three parts, and the keys of their rows.
    fn in_parts() -> (StoredState, Vec<Vec<u8>>) {
        let mut fixture = StoredState::new();
        for entries in [100, 30, 30, 30] {
            fixture.append("orders", entries);
            fixture.write(false);
        }
        let stored = fixture.stored().into_iter().filter(|(key, _)| key.is_body());
        let bodies = stored.map(|(key, _)| rows::core_key(&key)).collect();
        (fixture, bodies)
    }

    #[test]
    fn an_incomplete_body_is_not_copied() {
        let (fixture, bodies) = in_parts();
        assert_eq!(bodies.len(), 4);
        let whole = copy(&fixture).unwrap();
        assert!(bodies.iter().all(|body| whole.contains(body)));
        for body in &bodies {
            let (fixture, _) = in_parts();
            fixture.store().commit(vec![(body.clone(), None)]).unwrap();
            let copied = copy(&fixture);
            assert!(matches!(copied, Err(StoreError::Corrupt { .. })), "without {body:?}: {copied:?}");
        }
        // Neither is a body with the entries of another.
        let other = fixture.store().get(&bodies[1]).unwrap();
        fixture.store().commit(vec![(bodies[3].clone(), other)]).unwrap();
        assert!(matches!(copy(&fixture), Err(StoreError::Corrupt { .. })));
    }

    #[tokio::test]
    async fn damage_found_by_copying_stops_the_node_and_no_snapshot_is_sent() {
        let node = SingleNode::start().await;
        let (shared, calls) = (node.shared(), node.replica.remote().calls());
        node.append("orders", 10).await;
        let good = shared.outgoing.copy_applied(shared).await.unwrap();
        node.append("orders", 10).await;
        assert!(shared.checkpoints.write().await.unwrap());
        let store = shared.blocks.store();
        let is_part = |key: &Vec<u8>| rows::from_core_key(key).and_then(|key| key.body_part()).is_some();
        let bodies: Vec<_> = store.scan(&[], &[0xff]).map(|row| row.unwrap().0).filter(is_part).collect();
        store.commit(vec![(bodies.last().unwrap().clone(), None)]).unwrap();

        assert!(shared.outgoing.copy_newest(shared).await.is_err());
        assert!(shared.failure.is_corrupt());
        let message = node.replica.failed().await;
        assert!(message.contains("is corrupt") && message.contains("start the node again"), "{message}");
        // Not even an earlier copy, which may be good.
        for wanted in [0, good.id] {
            let problem = calls.newest_snapshot(wanted).await.map(drop).unwrap_err();
            assert!(problem.contains("ask another node"), "{problem}");
        }
        let announced = newest(&shared.data, &shared.outgoing).unwrap();
        let spooled = announced.snapshot.spool().await.map(drop);
        assert!(spooled.unwrap_err().to_string().contains("ask another node"));
        assert!(node.replica.storage().backup(true).await.is_err());
        assert!(!shared.checkpoints.write().await.unwrap(), "no checkpoint is written either");
    }

    #[tokio::test]
    async fn a_copy_needs_the_space_of_the_data_and_not_of_the_store() {
        let node = SingleNode::start_with(|config| config.log.reserve_bytes = 1 << 20).await;
        let shared = node.shared();
        node.append("orders", 10).await;
        node.append_large("backlog", 3).await;
        assert!(shared.checkpoints.write().await.unwrap());
        // The backlog stays in the store as garbage.
        let _held = shared.checkpoints.pins.hold_bodies();
        let delete = millstream_streams::DeleteStream { stream: crate::testing::stream("backlog") };
        node.replica.writes().propose(None, delete.into()).await.unwrap().outcome.unwrap();
        assert!(shared.checkpoints.write().await.unwrap());
        assert!(3 << 20 < shared.blocks.store().disk_bytes().unwrap());
        node.disk.free.store(2 << 20, Ordering::SeqCst);
        shared.outgoing.copy_newest(shared).await.unwrap();
        node.disk.free.store(1 << 40, Ordering::SeqCst);
        node.stop().await;
    }

    #[tokio::test]
    async fn no_copy_is_begun_without_free_space_for_it() {
        let node = SingleNode::start().await;
        let shared = node.shared();
        node.append("orders", 10).await;
        assert!(shared.checkpoints.write().await.unwrap());
        let reserve = shared.config.log.reserve_bytes;
        node.disk.free.store(1_000, Ordering::SeqCst);
        let problem = shared.outgoing.copy_newest(shared).await.map(drop).unwrap_err().to_string();
        assert!(problem.contains("not enough free space in") && problem.contains("free some space"), "{problem}");
        assert!(problem.contains("1000 bytes are free"), "{problem}");
        let spool = shared.data_dir.spool_path();
        assert!(shared.world.fs.list(&spool).unwrap().is_empty());
        assert!(shared.outgoing.needs_log_from().is_none() && !shared.checkpoints.pins.bodies_held());

        // A received snapshot needs the space of the new store, and of one of its 32 files.
        let (place, length) = (Place { engine: Engine::Sled, ..Place::of(shared) }, 64_000_000);
        let needed = reserve + 76_800_000 + 2_000_000;
        for free in [reserve + length, needed - 1] {
            node.disk.free.store(free, Ordering::SeqCst);
            let problem = shared.incoming.sink(&place, 7, length).map(drop).unwrap_err().to_string();
            assert!(problem.contains("not enough free space in") && problem.contains("free some space"), "{problem}");
            assert!(shared.world.fs.list(&spool).unwrap().is_empty());
        }
        node.disk.free.store(needed, Ordering::SeqCst);
        shared.incoming.sink(&place, 7, length).unwrap().write(&[0; 1_000]).unwrap();
        // The received part needs no further space.
        node.disk.free.store(needed - 1_000, Ordering::SeqCst);
        assert_eq!(shared.incoming.sink(&place, 7, length).unwrap().received(), 1_000);
        // A small snapshot may use the reserve.
        node.disk.free.store(reserve / 2, Ordering::SeqCst);
        shared.incoming.clear();
        assert!(shared.incoming.sink(&place, 8, reserve / 64).is_ok());
        shared.outgoing.copy_newest(shared).await.unwrap();
        node.stop().await;
    }
}
