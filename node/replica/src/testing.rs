//! Shared by the unit tests: a state with checkpoints in a real store, without a node; and a single node whose free
//! disk space the test sets.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use millstream_node_config::{CheckpointOptions, Config, Engine};
use millstream_node_storage::{Batch, DataDir, StateDir, StateStore, Wal, WalOptions};
use millstream_node_types::{CommittedLeaderId, LogId, SnapshotMeta};
use millstream_node_watch::Watch;
use millstream_node_world::{Abort, File, Fs, OpenMode, RealFs, World};
use millstream_streams::redis::dispatch;
use millstream_streams::{
    Append, Blocks, Command, Fields, FrozenBody, FrozenRows, NewId, Proposal, RowKey, State, StreamName,
};
use openraft::vote::RaftLeaderId;
use parking_lot::Mutex;
use tempfile::TempDir;

use super::checkpoint::blocks::StoredBlocks;
use super::checkpoint::rows;
use super::checkpoint::write::batch;
use super::handle::Replica;
use super::parts::ReplicaParts;
use super::snapshot::install::restore_state;
use super::subsystems::Subsystems;

/// A state and its store.
pub(super) struct StoredState {
    pub(super) state: State,
    pub(super) blocks: StoredBlocks,
    index: u64,
    _state_dir: StateDir,
    _directory: TempDir,
}

impl StoredState {
    pub(super) fn new() -> Self {
        let directory = tempfile::tempdir().unwrap();
        let (state_dir, store) = StateDir::open(&World::real(), directory.path(), Engine::Memory).unwrap();
        let blocks = StoredBlocks::new(store);
        Self { state: State::new(), blocks, index: 0, _state_dir: state_dir, _directory: directory }
    }

    pub(super) fn store(&self) -> Arc<dyn StateStore> {
        self.blocks.store()
    }

    pub(super) fn run(&mut self, command: impl Into<Command>) {
        self.index += 1;
        let proposal =
            Proposal { at_ms: self.index, request: None, command: command.into(), bytes_max: 0, users_at: 0 };
        let applied = self.state.apply(self.index, &proposal.encode(), &self.blocks, true).unwrap();
        applied.outcome.unwrap();
    }

    /// Runs Redis requests that are separated by semicolons.
    pub(super) fn redis(&mut self, requests: &str) {
        requests.split("; ").for_each(|request| self.run(redis_command(request)));
    }

    pub(super) fn append(&mut self, name: &str, entries: usize) {
        let fields = Fields::from_pairs([("n", "1")]).unwrap();
        for _ in 0..entries {
            let (stream, fields) = (stream(name), fields.clone());
            self.run(Append {
                stream,
                id: NewId::Auto,
                fields,
                no_create: false,
                trim: None,
                idempotency: None,
                defaults: None,
                if_key_last_id: None,
            });
        }
    }

    /// Writes a checkpoint, with `held` as if the bodies were held.
    pub(super) fn write(&mut self, held: bool) -> Vec<FrozenBody> {
        self.write_batch(held).1
    }

    /// The same, and also returns what it has committed.
    pub(super) fn write_batch(&mut self, held: bool) -> (Batch, Vec<FrozenBody>) {
        let FrozenRows { rows, bodies } = self.state.freeze().into_rows();
        let last_log_id = Some(LogId::new(CommittedLeaderId::new(1, 1), self.index));
        let covers = SnapshotMeta { last_log_id, ..SnapshotMeta::default() };
        let batch = batch(rows, &covers, CheckpointOptions::default().deletions_max, held);
        self.store().commit(batch.clone()).unwrap();
        drop(self.state.thaw(&bodies));
        (batch, bodies)
    }

    /// The core's rows in the store.
    pub(super) fn stored(&self) -> Vec<(RowKey, Bytes)> {
        let rows = self.store().scan(&[], &[0xff]).map(Result::unwrap).collect::<Vec<_>>();
        rows.into_iter().filter_map(|(key, row)| Some((rows::from_core_key(&key)?, row))).collect()
    }

    /// The rows of the state after a restart.
    pub(super) fn restored(&self) -> Vec<(RowKey, Bytes)> {
        let blocks: &dyn Blocks = &StoredBlocks::new(self.store());
        restore_state(&*self.store()).unwrap().all_rows(blocks).unwrap()
    }
}

/// The real file system, with the free space that the test sets.
pub(super) struct Disk {
    pub(super) free: AtomicU64,
    /// Writing a file of the state store fails for lack of space.
    pub(super) refuses_files: AtomicBool,
}

impl Fs for Disk {
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn File>> {
        let writes_state = !matches!(mode, OpenMode::Read) && path.iter().any(|name| name == "state");
        if writes_state && self.refuses_files.load(Ordering::SeqCst) {
            return Err(io::ErrorKind::StorageFull.into());
        }
        RealFs.open(path, mode)
    }
    fn create_dir_all(&self, path: &Path) -> io::Result<()> {
        RealFs.create_dir_all(path)
    }
    fn list(&self, path: &Path) -> io::Result<Vec<String>> {
        RealFs.list(path)
    }
    fn exists(&self, path: &Path) -> io::Result<bool> {
        RealFs.exists(path)
    }
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        RealFs.rename(from, to)
    }
    fn remove_file(&self, path: &Path) -> io::Result<()> {
        RealFs.remove_file(path)
    }
    fn remove_dir_all(&self, path: &Path) -> io::Result<()> {
        RealFs.remove_dir_all(path)
    }
    fn sync_dir(&self, path: &Path) -> io::Result<()> {
        RealFs.sync_dir(path)
    }
    fn free_bytes(&self, _path: &Path) -> io::Result<u64> {
        Ok(self.free.load(Ordering::SeqCst))
    }
    fn lock(&self, path: &Path) -> io::Result<Box<dyn Send + Sync>> {
        RealFs.lock(path)
    }
}

/// Records the reasons for which the node would have been aborted.
#[derive(Default)]
pub(super) struct Aborts(Mutex<Vec<String>>);

impl Abort for Aborts {
    fn abort(&self, reason: &str) {
        self.0.lock().push(reason.to_owned());
    }
}

impl Aborts {
    pub(super) fn reasons(&self) -> Vec<String> {
        self.0.lock().clone()
    }
}

/// A node that is a cluster of its own. It has no listeners, and writes no checkpoint by itself.
pub(super) struct SingleNode {
    pub(super) replica: Replica,
    pub(super) aborts: Arc<Aborts>,
    pub(super) disk: Arc<Disk>,
    wal: Wal,
    _directory: TempDir,
}

impl SingleNode {
    /// Starts the node, and waits until it leads and has registered.
    pub(super) async fn start() -> Self {
        Self::start_with(|_| {}).await
    }

    pub(super) async fn start_with(adjust: impl FnOnce(&mut Config)) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let (aborts, disk) = (
            Arc::<Aborts>::default(),
            Arc::new(Disk { refuses_files: AtomicBool::new(false), free: AtomicU64::new(1 << 40) }),
        );
        let world = World { fs: disk.clone(), abort: aborts.clone(), ..World::real() };
        let mut config = Config::single_node();
        config.data_dir = directory.path().join("data");
        config.engine = Engine::Memory;
        (config.raft.heartbeat_ms, config.raft.election_ms_min, config.raft.election_ms_max) = (20, 60, 100);
        adjust(&mut config);
        let data_dir = DataDir::open(&world, &config.data_dir, config.node_id).unwrap();
        let wal = Wal::open(&world, &data_dir.wal_path(), WalOptions::default()).unwrap();
        let parts = ReplicaParts { world, config, data_dir, log: wal.group(0), watch: Watch::new(10), probe: None };
        let replica = Replica::start(parts, None).await.unwrap();
        let node = Self { replica, aborts, disk, wal, _directory: directory };
        node.until(|node| node.shared().identities().nodes.contains_key(&1)).await;
        node
    }

    pub(super) fn shared(&self) -> &Arc<Subsystems> {
        &self.replica.inner.shared
    }

    /// Waits until a condition holds.
    pub(super) async fn until(&self, mut condition: impl FnMut(&Self) -> bool) {
        let holds = async {
            while !condition(self) {
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
        };
        tokio::time::timeout(Duration::from_secs(30), holds).await.unwrap();
    }

    pub(super) async fn append(&self, name: &str, entries: usize) {
        self.append_fields(name, entries, Fields::from_pairs([("n", "1")]).unwrap()).await;
    }

    /// Appends this many MiB that cannot be compressed.
    pub(super) async fn append_large(&self, name: &str, mib: usize) {
        let value: Vec<u8> = (0..1 << 15).flat_map(|_| self.shared().world.random.next_u64().to_le_bytes()).collect();
        self.append_fields(name, 4 * mib, Fields::from_pairs([("n", value)]).unwrap()).await;
    }

    pub(super) async fn append_fields(&self, name: &str, entries: usize, fields: Fields) {
        for _ in 0..entries {
            let (stream, fields) = (stream(name), fields.clone());
            let append = Append {
                stream,
                id: NewId::Auto,
                fields,
                no_create: false,
                trim: None,
                idempotency: None,
                defaults: None,
                if_key_last_id: None,
            };
            self.replica.writes().propose(None, append.into()).await.unwrap().outcome.unwrap();
        }
    }

    /// Stops the node cleanly.
    pub(super) async fn stop(self) {
        self.replica.shutdown().await.unwrap();
        self.wal.close().await;
    }
}

/// The command of a Redis request whose words are separated by spaces.
pub(super) fn redis_command(request: &str) -> Command {
    let words: Vec<_> = request.split(' ').map(|word| Bytes::copy_from_slice(word.as_bytes())).collect();
    let spec = dispatch::find(&words).unwrap();
    dispatch::without_waiting(spec, dispatch::parse(spec, &words, 0).unwrap()).to_command().unwrap()
}

pub(super) fn stream(name: &str) -> StreamName {
    StreamName::new(name).unwrap()
}
