//! Backups: copies the newest checkpoint to a file, and creates the first node of a new cluster from such a file.
//!
//! A backup is a snapshot with the [offloaded entries](super::segment_rows). A restore replaces the cluster id and the membership, and drops the records
//! of the old cluster's nodes and its sessions. The log continues at [a greater index](super::restored_index) than the old
//! cluster has reached, so the new cluster repeats no number that clients of the old one may hold.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use millstream_node_archive::{Archive, ArchiveError, LocatedSegments};
use millstream_node_config::{ArchiveOptions, Engine};
use millstream_node_network::SnapshotBytes;
use millstream_node_storage::{
    Batch, DataDir, DataDirError, Restoring, SnapshotFile, StateDir, StateStore, StoreError, Wal, WalError, WalOptions,
};
use millstream_node_types::{LogId, Membership, NodeId, PeerNode, SnapshotMeta, StoredMembership, Vote};
use millstream_node_world::World;
use millstream_streams::limits::DATABASES;
use millstream_streams::rows::NewCluster;
use millstream_streams::{ClusterHold, Overdue, SegmentId};
use millstream_text::size;
use openraft::storage::RaftLogStorage;
use tokio::sync::OwnedMutexGuard;

use super::install::{fill, restore_state, why_not_restored};
use super::restored_index::restored_index;
use super::segment_rows::{Contents, SegmentRows, store_segments, upload_segments};
use super::send;
use crate::checkpoint::rows;
use crate::handle::Storage;
use crate::locations::Locations;
use crate::outcome::{Freshness, Unavailable};

/// The bytes of the state that are read at once: 512 KiB.
const READ_BYTES: u64 = 512 << 10;

/// A backup, which can be read while this lives.
pub struct Backup {
    pub cluster_id: Arc<str>,
    /// The backup contains the effects of exactly the commands up to this log index.
    pub log_index: u64,
    /// In bytes.
    pub length: u64,
    /// It names segments whose entries it does not contain.
    pub needs_segments: bool,
    world: World,
    /// The copy of the state. It keeps the log from being purged, so it is dropped before the segments are read.
    snapshot: Option<Arc<dyn SnapshotBytes>>,
    /// The position of the next read in that copy.
    offset: u64,
    segments: Option<SegmentRows>,
    /// Excludes other backups.
    _alone: OwnedMutexGuard<()>,
}

impl Backup {
    /// The next bytes; `None` at the end.
    pub async fn next(&mut self) -> Result<Option<Bytes>, BackupError> {
        let end = self.segments.as_ref().map_or(self.length, |segments| segments.offset);
        self.snapshot.take_if(|_| end <= self.offset);
        match (self.snapshot.clone(), &mut self.segments) {
            (Some(snapshot), _) => {
                let (offset, length) = (self.offset, READ_BYTES.min(end - self.offset));
                self.offset += length;
                let read = move || {
                    let mut data = vec![0; length as usize];
                    snapshot.read_at(offset, &mut data)?;
                    Ok(Some(data.into()))
                };
                self.world.blocking(read).await.map_err(BackupError::Io)
            }
            (None, Some(segments)) => segments.next().await.map_err(BackupError::Offloaded),
            (None, None) => Ok(None),
        }
    }
}

/// Why there is no backup.
#[derive(Debug)]
pub enum BackupError {
    /// This node cannot determine which commands were acknowledged, or another backup is being made.
    Unavailable(Unavailable),
    /// The copy cannot be made on this node.
    Io(io::Error),
    /// The offloaded entries cannot be read.
    Offloaded(ArchiveError),
}

impl Storage<'_> {
    /// Makes a backup that covers everything acknowledged before the call. Fails as overloaded while another backup
    /// lives.
    pub async fn backup(self, with_offloaded: bool) -> Result<Backup, BackupError> {
        let alone = self.replica.inner.shared.outgoing.begin_backup();
        let alone = alone.ok_or(BackupError::Unavailable(Unavailable::Overloaded { limit: 1 }))?;
        self.replica.reads().barrier(Freshness::Linearizable).await.map_err(BackupError::Unavailable)?;
        let shared = &self.replica.inner.shared;
        let copy = shared.outgoing.copy_applied(shared).await.map_err(BackupError::Io)?;
        let cluster_id = shared.identities().cluster_id.clone();
        let snapshot: Arc<dyn SnapshotBytes> = Arc::from(copy.bytes());
        let (world, file, path) = (shared.world.clone(), copy.file.clone(), copy.spool.path.clone());
        let contents = world.blocking(move || Contents::of_snapshot(file, &path)).await.map_err(BackupError::Io)?;
        let has_offloaded = !contents.lacking.is_empty();
        let mut segments = None;
        if has_offloaded && with_offloaded {
            let found =
                SegmentRows::new(&world, copy.file.clone(), contents, &shared.config.archive, Some(&cluster_id));
            segments = Some(found.await.map_err(BackupError::Offloaded)?);
        }
        Ok(Backup {
            cluster_id,
            log_index: copy.index(),
            length: segments.as_ref().map_or(snapshot.len(), |segments| segments.end),
            needs_segments: has_offloaded && !with_offloaded,
            world,
            snapshot: Some(snapshot),
            offset: 0,
            segments,
            _alone: alone,
        })
    }
}

/// How to create a node from a backup or an archive.
#[derive(Debug, Clone)]
pub struct Restore {
    /// The data directory of the node: absent or empty. An empty one is not replaced, since it may be a mount point.
    pub data_dir: PathBuf,
    /// The node's id in the new cluster.
    pub node_id: u64,
    /// Where other nodes will reach it: host:port.
    pub peer_advertise: String,
    pub engine: Engine,
    /// Size of the first segment of the node's log, in bytes.
    pub segment_bytes: u64,
    /// Whether the new cluster gets the users of the old one.
    pub with_users: bool,
    /// Holds the cluster even if its data does not require that.
    pub is_held: bool,
}

impl Restore {
    /// The storage engine of the node that made the backup `file`. `None` for a backup of a version before 0.4.0. Blocks on
    /// files.
    pub fn engine_of(world: &World, file: &Path) -> Result<Option<Engine>, RestoreError> {
        let backup = |problem: String| RestoreError::Backup { path: file.to_owned(), problem };
        // The coverage row has the smallest key.
        let first = SnapshotFile::open(world, file).and_then(|mut rows| rows.next().transpose());
        match first.map_err(|error| backup(error.to_string()))? {
            Some((key, coverage)) if key == rows::COVERAGE => rows::engine_in_coverage(&coverage).map_err(backup),
            _ => Ok(None),
        }
    }
}

/// The result of a restore.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Restored {
    /// The new cluster's id.
    pub cluster_id: String,
    /// The log index of the backup.
    pub log_index: u64,
    /// The log of the new cluster begins after this index.
    pub restored_at: u64,
    /// The time of the last command, in milliseconds since the Unix epoch.
    pub unix_ms: u64,
    /// The number of streams and other keys.
    pub keys: u64,
    /// The number of segments with old entries that the node expects in an archive.
    pub segments: u64,
    /// Those of them that the backup does not contain.
    pub segments_not_contained: BTreeSet<SegmentId>,
    /// The node accepts no writes, and its clock stands still, until it is released.
    pub is_held: bool,
    /// What the node deletes or appends as soon as its clock runs.
    pub overdue: Overdue,
    /// For an archive: how often the digest was found equal to that of the old cluster.
    pub digests_compared: u64,
    /// For an archive: why newer bases were not used.
    pub damaged_bases: Vec<String>,
}

/// Why a backup was not restored. Each message says what to do.
#[derive(Debug, thiserror::Error)]
pub enum RestoreError {
    /// The backup cannot be read, or is damaged.
    #[error(
        "{path} cannot be restored: {problem}; copy it once more from where it was made, or take another backup",
        path = path.display()
    )]
    Backup { path: PathBuf, problem: String },
    #[error(transparent)]
    Archive(#[from] ArchiveError),
    /// The offloaded entries are neither in the backup nor in an archive that was named.
    #[error(
        "the backup does not contain the offloaded entries of {segments} segments, and {problem}; name the archive that has them with \
         --archive or --segments-from, or pass --without-offloaded to restore all other data"
    )]
    LacksSegments { segments: usize, problem: String },
    /// The offloaded entries in the backup do not fit on the disk.
    #[error(
        "the offloaded entries of the backup need about {} on this disk, which has {} free; pass --archive with the location of the \
         new cluster's archive, and they go there",
        size::format(*needed),
        size::format(*free)
    )]
    NoRoomForSegments { needed: u64, free: u64 },
    /// The data directory is not empty.
    #[error(
        "{} is not empty, and may have newer data than the backup, so nothing was changed: keep that data, and to \
         restore, give the node an empty directory",
        path.display()
    )]
    NotEmpty { path: PathBuf },
    /// The data directory cannot be created.
    #[error(transparent)]
    DataDir(#[from] DataDirError),
    /// The log cannot be created.
    #[error("the log of the new node cannot be created: {0}")]
    Wal(#[from] WalError),
    /// The state cannot be written.
    #[error(
        "the state of the new node cannot be written: {0}; check that the disk works, is writable and has free space, \
         and restore again"
    )]
    Store(#[from] StoreError),
    #[error(
        "{what}: {source}; check that the disk works, is writable and has free space, and restore again",
        what = path.display()
    )]
    Io { path: PathBuf, source: io::Error },
}

/// What a restore does with the offloaded entries of a backup.
#[derive(Clone, Copy)]
pub enum Offloaded<'a> {
    /// They go to the archive in these options, or without one to the disk. The locations must have those that the backup lacks.
    Restored(&'a ArchiveOptions),
    /// The node can read them only if it is started with an archive that has them.
    LeftOut,
}

/// Creates the data directory of the first node of a new cluster from a backup. It is built elsewhere and renamed at
/// the end, so a crash never leaves an incomplete node.
pub async fn restore(
    world: &World,
    file: &Path,
    restore: &Restore,
    offloaded: Offloaded<'_>,
) -> Result<Restored, RestoreError> {
    let backup = |problem: io::Error| RestoreError::Backup { path: file.to_owned(), problem: problem.to_string() };
    let target = &restore.data_dir;
    let not_empty = || RestoreError::NotEmpty { path: target.clone() };
    if !Restoring::is_possible(world, target)? {
        return Err(not_empty());
    }
    // Reads the whole file first, so that nothing is created from a damaged backup.
    let contents = Contents::read(world, file).map_err(backup)?;
    let (Some(backup_log_id), last_membership) =
        rows::decode_coverage(&contents.coverage).map_err(io::Error::other).map_err(backup)?
    else {
        return Err(backup(io::Error::other("its cluster has no log entry")));
    };

    let options = match offloaded {
        Offloaded::Restored(options) if contents.has_records => Some(options),
        _ => None,
    };
    if let Some(options) = options {
        check_segments(world, target, &contents, options).await?;
    }

    let restoring = Restoring::begin(world, target)?.ok_or_else(not_empty)?;
    let restored = {
        let data_dir = DataDir::open(world, restoring.path(), restore.node_id)?;
        let (state_dir, store) = StateDir::open(world, &data_dir.state_path(), restore.engine)?;
        let meta = SnapshotMeta { last_log_id: Some(backup_log_id), last_membership };
        SnapshotFile::open(world, file).and_then(|rows| fill(&*store, &meta, rows)).map_err(StoreError::Io)?;
        if options.is_some_and(|options| options.store.is_none()) {
            store_segments(world, file, &*store, &meta)?;
        }
        // A backup has no deleted data.
        state_dir.set_final_index(backup_log_id.index)?;
        begin_cluster(world, &data_dir, &*store, restore, None, backup_log_id.index).await?
    };
    if let Some(store) = options.and_then(|options| options.store.clone()) {
        upload_segments(world, file, &Archive::new(store, &restored.cluster_id)).await?;
    }
    restoring.finish()?;
    Ok(Restored { segments_not_contained: contents.lacking, ..restored })
}

/// Fails unless the new cluster will have all offloaded entries.
async fn check_segments(
    world: &World,
    target: &Path,
    contents: &Contents,
    options: &ArchiveOptions,
) -> Result<(), RestoreError> {
    let lacks = |problem| RestoreError::LacksSegments { segments: contents.lacking.len(), problem };
    let locations = options.locations();
    if locations.is_empty() && !contents.lacking.is_empty() {
        return Err(lacks("no archive is named".to_owned()));
    }
    LocatedSegments::find(&locations, None, contents.lacking.clone())
        .await
        .map_err(|error| lacks(error.to_string()))?;
    // The store needs room for its index, and for rewriting its files. The directory may not exist yet.
    let needed = contents.segment_bytes.saturating_add(contents.segment_bytes / 2);
    match target.ancestors().chain([Path::new(".")]).find_map(|path| world.fs.free_bytes(path).ok()) {
        Some(free) if options.store.is_none() && free < needed => Err(RestoreError::NoRoomForSegments { needed, free }),
        _ => Ok(()),
    }
}

/// A cluster that begins with the state of another one.
pub struct Founding {
    pub cluster_id: String,
    /// Its log begins after this index.
    pub restored_at: u64,
    /// The voters with their peer addresses. `None`: this node has another state than the one with which the cluster begins. It keeps
    /// that, at its old log index and unable to lead, until a snapshot replaces it.
    pub members: Option<BTreeMap<NodeId, String>>,
    pub with_users: bool,
    pub hold: Option<ClusterHold>,
}

impl Founding {
    /// For the state of the old cluster at `log_index`.
    pub fn new(world: &World, log_index: u64, members: BTreeMap<NodeId, String>) -> Self {
        let cluster_id = format!("{:016x}{:016x}", world.random.next_u64(), world.random.next_u64());
        let restored_at = restored_index(log_index, world.clock.wall_ms(), world.random.next_u64());
        Self { cluster_id, restored_at, members: Some(members), with_users: true, hold: None }
    }

    /// Converts the state in `store`, which has the log up to `covered`, and replaces the log. It can be repeated after a crash.
    pub async fn convert(
        &self,
        world: &World,
        data_dir: &DataDir,
        store: &dyn StateStore,
        segment_bytes: u64,
        covered: LogId,
    ) -> Result<(), RestoreError> {
        let (last_log_id, membership) = match self.members.clone() {
            Some(members) => {
                let last_log_id = LogId { index: self.restored_at, ..covered };
                let nodes: BTreeMap<_, _> =
                    members.into_iter().map(|(id, peer_address)| (id, PeerNode { peer_address })).collect();
                (last_log_id, StoredMembership::new(Some(last_log_id), Membership::from(nodes)))
            }
            None => (covered, StoredMembership::default()),
        };
        data_dir.replace_cluster_id(&self.cluster_id)?;
        seed_log(world, data_dir, segment_bytes, last_log_id).await?;
        let new_cluster =
            NewCluster::new(&self.cluster_id, self.restored_at, self.with_users).with_hold(self.hold.clone());
        Ok(convert_rows(store, new_cluster, rows::encode_coverage(Some(&last_log_id), &membership))?)
    }
}

/// Turns the state in `store`, which is that of another cluster at `log_index`, into that of a new cluster. It has only this
/// node, or these `members`, for which it then waits.
///
/// The cluster is held if time alone changes its data. It does not matter whether anything is due yet: the node may start days later,
/// and a job that is due in a minute may have been cancelled after the restored point.
pub async fn begin_cluster(
    world: &World,
    data_dir: &DataDir,
    store: &dyn StateStore,
    restore: &Restore,
    members: Option<&BTreeMap<NodeId, String>>,
    log_index: u64,
) -> Result<Restored, RestoreError> {
    let corrupt = |what| StoreError::Corrupt { what };
    let covered = send::coverage(store).map_err(StoreError::Io)?.last_log_id;
    let covered = covered.ok_or_else(|| corrupt("it covers no log entry".to_owned()))?;
    let (members, hold) = match members {
        Some(members) => (members.clone(), Some(ClusterHold::Forming)),
        None => ([(restore.node_id, restore.peer_advertise.clone())].into(), None),
    };
    let state = restore_state(store).map_err(|error| corrupt(why_not_restored(error)))?;
    let is_held = restore.is_held || state.changes_with_time();
    let hold = if is_held { Some(ClusterHold::Restored) } else { hold };
    let founding = Founding {
        cluster_id: crate::inspect::successor_id(store, world.random.next_u64())?,
        with_users: restore.with_users,
        hold,
        ..Founding::new(world, log_index.max(covered.index), members)
    };
    founding.convert(world, data_dir, store, restore.segment_bytes, covered).await?;
    let Founding { cluster_id, restored_at, .. } = founding;
    Locations::default().store(world, data_dir).map_err(StoreError::Io)?;
    Ok(Restored {
        cluster_id,
        log_index,
        unix_ms: state.unix_ms(),
        restored_at,
        keys: (0..DATABASES).map(|db| state.key_count(db) as u64).sum(),
        segments: state.segments().count() as u64,
        segments_not_contained: BTreeSet::new(),
        is_held,
        overdue: state.overdue(world.clock.wall_ms()),
        digests_compared: 0,
        damaged_bases: Vec::new(),
    })
}

/// Creates a log that is purged up to `last_log_id`. It has a vote of that term, so that the next leader's term is
/// greater than those of the entries before.
pub(crate) async fn seed_log(
    world: &World,
    data_dir: &DataDir,
    segment_bytes: u64,
    last_log_id: LogId,
) -> Result<(), RestoreError> {
    let wal_path = data_dir.wal_path();
    let io = |source| RestoreError::Io { path: wal_path.clone(), source };
    if world.fs.exists(&wal_path).map_err(io)? {
        world.fs.remove_dir_all(&wal_path).map_err(io)?;
    }
    let wal = Wal::open(world, &wal_path, WalOptions { segment_bytes, ..WalOptions::default() })?;
    let mut log = wal.group(0);
    let leader_id = last_log_id.committed_leader_id();
    log.save_vote(&Vote::new(leader_id.term, leader_id.node_id)).await.map_err(io)?;
    log.purge(last_log_id).await.map_err(io)?;
    log.barrier().await.map_err(io)?;
    wal.close().await;
    Ok(())
}

/// Changes the rows that belong to the old cluster, in one commit.
fn convert_rows(store: &dyn StateStore, mut new_cluster: NewCluster, coverage: Bytes) -> Result<(), StoreError> {
    let mut batch: Batch = vec![(rows::COVERAGE.to_vec(), Some(coverage))];
    let (start, end) = rows::index_range();
    for row in store.scan(&start, &end) {
        let (key, value) = row?;
        let Some(core_key) = rows::from_core_key(&key) else { continue };
        let converted = new_cluster.convert(&core_key, value.clone());
        let converted = converted.map_err(|error| StoreError::Corrupt { what: error.to_string() })?;
        if converted != Some(value) {
            batch.push((key, converted));
        }
    }
    batch.extend(new_cluster.finish().map(|(key, value)| (rows::core_key(&key), Some(value))));
    store.commit(batch)
}
