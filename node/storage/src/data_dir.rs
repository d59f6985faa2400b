//! The data directory: which node owns it, and that only one process uses it.
//!
//! The directory holds what a node has promised to others, its votes and its entries. A node that starts on another node's
//! directory, or on an old copy of its own, would break those promises. So the directory names its owner, and each possible
//! mistake has an error message of its own.

use std::io;
use std::path::{Path, PathBuf};

use millstream_node_config::Engine;
use millstream_node_world::{Fs, World};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use super::store::{StateDir, StoreError};

const IDENTITY: &str = "identity";
const LOCK: &str = "lock";
const WAL: &str = "wal";
const STATE: &str = "state";
const SPOOL: &str = "spool";
/// A directory in the target of a restore that holds the new node until it is complete.
const RESTORING: &str = ".restoring";
/// Version of the layout of the directory. The number is on disk.
const FORMAT: u32 = 1;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Identity {
    pub node_id: u64,
    /// A random number drawn when the directory was created. It differs after a node has lost its data and starts again
    /// under the same id.
    pub incarnation: u64,
    /// `None` until the node has joined a cluster.
    pub cluster_id: Option<String>,
    /// Whether the node has created its log. If so, a missing log is an error.
    pub has_log: bool,
}

/// Why a data directory cannot be used. Each message says what to do.
#[derive(Debug, thiserror::Error)]
pub enum DataDirError {
    #[error(
        "the data directory {} is in use by another process: stop that one, or give this node a directory of its own",
        path.display()
    )]
    InUse { path: PathBuf },
    #[error(
        "the data directory {} belongs to node {found}, not to node {wanted}: start with node id {found}, or give node \
         {wanted} a directory of its own",
        path.display()
    )]
    OtherNode { path: PathBuf, found: u64, wanted: u64 },
    #[error(
        "the data directory {} belongs to cluster {found}, but the node was asked to join cluster {wanted}: check the \
         peer addresses, or start with an empty directory and a new node id",
        path.display()
    )]
    OtherCluster { path: PathBuf, found: String, wanted: String },
    /// The directory is not empty and has no identity file.
    #[error(
        "{} is not empty and holds no identity file, so it is not a data directory of Millstream: give the node an \
         empty directory with --data-dir",
        path.display()
    )]
    Foreign { path: PathBuf },
    /// The directory has no file that a node writes.
    #[error(
        "{} is not a data directory of Millstream: it holds neither an identity nor a log nor a state; name the \
         directory that the node was started with",
        path.display()
    )]
    NotOne { path: PathBuf },
    #[error(
        "the identity file {} is damaged or from a newer version ({reason}): restore that file, or start with an empty \
         directory and a new node id",
        path.display()
    )]
    Damaged { path: PathBuf, reason: String },
    #[error("the data directory cannot be used because of {}: {source}; check that it is there and writable", path.display())]
    Io { path: PathBuf, source: io::Error },
}

/// An open data directory. Holds the lock until it is dropped.
pub struct DataDir {
    world: World,
    path: PathBuf,
    is_new: bool,
    /// The lock is held to copy the value, and while the identity file is replaced, which happens twice in a
    /// directory's life.
    identity: Mutex<Identity>,
    _lock: Box<dyn Send + Sync>,
}

/// Whether a file of this name may be in a directory that counts as empty: a crash can leave it before the identity is
/// written.
fn is_ignorable(name: &str) -> bool {
    name == LOCK || name == RESTORING || name.strip_suffix(".new") == Some(IDENTITY) || name == "lost+found"
}

/// Whether no node has used a directory with these names. Fails if it holds the files of something else.
fn is_new(names: &[String], path: &Path) -> Result<bool, DataDirError> {
    let is_new = !names.iter().any(|name| name == IDENTITY);
    if is_new && !names.iter().all(|name| is_ignorable(name)) {
        return Err(DataDirError::Foreign { path: path.to_owned() });
    }
    Ok(is_new)
}

fn check_owner(identity: &Identity, path: &Path, node_id: u64) -> Result<(), DataDirError> {
    if identity.node_id != node_id {
        return Err(DataDirError::OtherNode { path: path.to_owned(), found: identity.node_id, wanted: node_id });
    }
    Ok(())
}

/// Creates a directory and those above it, and makes their names durable. It does so also for a directory that exists: the
/// process that created it may have crashed before the name was durable.
fn create_durably(fs: &dyn Fs, path: &Path) -> Result<(), DataDirError> {
    // A relative path with one component has an empty parent.
    let parent = path.parent().filter(|parent| !parent.as_os_str().is_empty());
    let existed = fs.exists(path).map_err(io_error(path))?;
    if !existed {
        if let Some(parent) = parent
            && !fs.exists(parent).map_err(io_error(parent))?
        {
            create_durably(fs, parent)?;
        }
        fs.create_dir_all(path).map_err(io_error(path))?;
    }
    let Some(parent) = parent else { return Ok(()) };
    match fs.sync_dir(parent) {
        // Created by a process with more rights (a service manager), which is responsible for the durability of its name.
        Err(error) if existed && error.kind() == io::ErrorKind::PermissionDenied => Ok(()),
        synced => synced.map_err(io_error(parent)),
    }
}

/// The engine of the state in a data directory. `None` if there is no state.
pub fn engine_of(world: &World, data_dir: &Path) -> Option<Engine> {
    StateDir::engine(world, &data_dir.join(STATE))
}

/// Fails if another engine has written the state in a data directory.
pub fn check_engine(world: &World, data_dir: &Path, engine: Engine) -> Result<(), StoreError> {
    StateDir::check_engine(world, &data_dir.join(STATE), engine)
}

impl DataDir {
    /// Fails if [`open`](Self::open) would refuse the content of the directory to node `node_id`; 0 stands for any node.
    /// Returns the node that has used the directory, if one has. Changes nothing and takes no lock. Blocks on files.
    pub fn check(world: &World, path: &Path, node_id: u64) -> Result<Option<Identity>, DataDirError> {
        let fs = &*world.fs;
        if !fs.exists(path).map_err(io_error(path))? || is_new(&fs.list(path).map_err(io_error(path))?, path)? {
            return Ok(None);
        }
        let file = path.join(IDENTITY);
        let content = fs.read(&file).map_err(io_error(&file))?;
        let identity = parse(&content).map_err(|reason| DataDirError::Damaged { path: file, reason })?;
        if node_id != 0 {
            check_owner(&identity, path, node_id)?;
        }
        Ok(Some(identity))
    }

    /// The node that has used the directory. `None` if none has. Blocks on files.
    pub fn owner(world: &World, path: &Path) -> Result<Option<Identity>, DataDirError> {
        let identity = path.join(IDENTITY);
        if !world.fs.exists(&identity).map_err(io_error(path))? {
            return Ok(None);
        }
        let content = world.fs.read_durably(&identity).map_err(io_error(&identity))?;
        parse(&content).map(Some).map_err(|reason| DataDirError::Damaged { path: identity, reason })
    }

    /// Deletes what a node has stored that never belonged to a cluster. Blocks on files.
    pub fn abandon(world: &World, path: &Path) -> Result<(), DataDirError> {
        let _lock = lock(&*world.fs, path)?;
        for name in [WAL, STATE, SPOOL] {
            let part = path.join(name);
            if world.fs.exists(&part).map_err(io_error(&part))? {
                world.fs.remove_dir_all(&part).map_err(io_error(&part))?;
            }
        }
        // Before the identity disappears: until then, the next start comes here again.
        world.fs.sync_dir(path).map_err(io_error(path))?;
        world.fs.remove_file(&path.join(IDENTITY)).and_then(|()| world.fs.sync_dir(path)).map_err(io_error(path))
    }

    /// Creates the directory durably, unless a node has used it. Blocks on files.
    pub fn create(world: &World, path: &Path) -> Result<(), DataDirError> {
        let is_used = world.fs.exists(&path.join(IDENTITY)).map_err(io_error(path))?;
        if is_used { Ok(()) } else { create_durably(&*world.fs, path) }
    }

    /// Opens the data directory of node `node_id`. Creates it if it is absent or empty. Blocks on files.
    pub fn open(world: &World, path: &Path, node_id: u64) -> Result<Self, DataDirError> {
        let fs = &*world.fs;
        let io = io_error(path);
        let identity_path = path.join(IDENTITY);
        Self::create(world, path)?;
        let names = fs.list(path).map_err(&io)?;
        let is_new = is_new(&names, path)?;
        let lock = lock(fs, path)?;
        // Also after a complete restore, because the next one takes this directory as proof that no node has used the files.
        if names.iter().any(|name| name == RESTORING) {
            let left = path.join(RESTORING);
            fs.remove_dir_all(&left).and_then(|()| fs.sync_dir(path)).map_err(io_error(&left))?;
        }

        let identity = if is_new {
            let incarnation = world.random.next_u64();
            let identity = Identity { node_id, incarnation, cluster_id: None, has_log: false };
            write(world, &identity_path, &identity)?;
            identity
        } else {
            let content = fs.read_durably(&identity_path).map_err(io_error(&identity_path))?;
            parse(&content).map_err(|reason| DataDirError::Damaged { path: identity_path, reason })?
        };
        check_owner(&identity, path, node_id)?;
        let world = world.clone();
        let path = path.to_owned();
        Ok(Self { world, path, is_new, identity: Mutex::new(identity), _lock: lock })
    }

    pub fn identity(&self) -> Identity {
        self.identity.lock().clone()
    }

    /// Whether the directory was created by this open.
    pub fn is_new(&self) -> bool {
        self.is_new
    }

    /// Records durably which cluster the node belongs to. Fails if the node belongs to another one.
    pub fn set_cluster_id(&self, cluster_id: &str) -> Result<(), DataDirError> {
        let mut identity = self.identity.lock();
        match &identity.cluster_id {
            Some(found) if found == cluster_id => Ok(()),
            Some(found) => Err(DataDirError::OtherCluster {
                path: self.path.clone(),
                found: found.clone(),
                wanted: cluster_id.to_owned(),
            }),
            None => {
                let joined = Identity { cluster_id: Some(cluster_id.to_owned()), ..identity.clone() };
                write(&self.world, &self.path.join(IDENTITY), &joined)?;
                *identity = joined;
                Ok(())
            }
        }
    }

    /// Records durably that the node is the first of a new cluster, whichever cluster its data came from. Blocks on files.
    pub fn replace_cluster_id(&self, cluster_id: &str) -> Result<(), DataDirError> {
        self.identity.lock().cluster_id = None;
        self.set_cluster_id(cluster_id)
    }

    /// Records durably that the node has a log; from now on a missing log is an error. To be called after the log was
    /// opened and before the node promises anything.
    pub fn set_has_log(&self) -> Result<(), DataDirError> {
        let mut identity = self.identity.lock();
        if !identity.has_log {
            let begun = Identity { has_log: true, ..identity.clone() };
            write(&self.world, &self.path.join(IDENTITY), &begun)?;
            *identity = begun;
        }
        Ok(())
    }

    pub fn wal_path(&self) -> PathBuf {
        self.path.join(WAL)
    }

    pub fn state_path(&self) -> PathBuf {
        self.path.join(STATE)
    }

    pub fn spool_path(&self) -> PathBuf {
        self.path.join(SPOOL)
    }
}

/// A data directory that a restore fills. If the target does not exist, one rename of the complete directory creates
/// it. An empty target may be a mount point, which cannot be replaced: its files are moved in one by one, the identity
/// last. After a crash the target belongs to no node, and a restore can use it again.
pub struct Restoring {
    world: World,
    target: PathBuf,
    draft: PathBuf,
    /// `None` if the target did not exist.
    lock: Option<Box<dyn Send + Sync>>,
}

impl Restoring {
    /// Whether a node can be restored to a directory: it is absent, empty, or left by an interrupted restore. Changes
    /// nothing. Blocks on files.
    pub fn is_possible(world: &World, target: &Path) -> Result<bool, DataDirError> {
        if !world.fs.exists(target).map_err(io_error(target))? {
            return Ok(true);
        }
        let names = world.fs.list(target).map_err(io_error(target))?;
        let has = |name: &str| names.iter().any(|found| found == name);
        let is_left = |name: &String| has(RESTORING) && [WAL, STATE, SPOOL].contains(&name.as_str());
        Ok(!has(IDENTITY) && names.iter().all(|name| is_ignorable(name) || is_left(name)))
    }

    /// Begins a restore. `None` if it [is not possible](Self::is_possible). Blocks on files.
    pub fn begin(world: &World, target: &Path) -> Result<Option<Self>, DataDirError> {
        let fs = &*world.fs;
        let mut name = target.file_name().unwrap_or_default().to_owned();
        name.push(RESTORING);
        let beside = target.with_file_name(name);
        let within = target.join(RESTORING);
        if fs.exists(&beside.join(LOCK)).map_err(io_error(&beside))? {
            // Fails if another restore still fills that directory.
            drop(lock(fs, &beside)?);
        }
        let is_there = fs.exists(target).map_err(io_error(target))?;
        let lock = if is_there { Some(lock(fs, target)?) } else { None };
        // Checked under the lock, so that nothing of a running node is removed below.
        if !Self::is_possible(world, target)? {
            return Ok(None);
        }
        // `within` is last: as long as it exists, the others are known to be leftovers.
        let left = [target.join(WAL), target.join(STATE), target.join(SPOOL), beside.clone(), within.clone()];
        // Without the lock, a target that has appeared meanwhile must stay as it is.
        for left in left.into_iter().filter(|left| is_there || *left == beside) {
            if fs.exists(&left).map_err(io_error(&left))? {
                fs.remove_dir_all(&left).map_err(io_error(&left))?;
            }
        }
        let draft = if is_there { within } else { beside };
        Ok(Some(Self { world: world.clone(), target: target.to_owned(), draft, lock }))
    }

    /// The directory to fill. All files in it must be closed before [`finish`](Self::finish).
    pub fn path(&self) -> &Path {
        &self.draft
    }

    /// Moves the filled directory to the target, durably. Blocks on files.
    pub fn finish(self) -> Result<(), DataDirError> {
        let Self { world, target, draft, lock } = &self;
        let fs = &*world.fs;
        let sync = |path: &Path| fs.sync_dir(path).map_err(io_error(path));
        if lock.is_none() {
            fs.rename(draft, target).map_err(io_error(target))?;
            return sync(target.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new(".")));
        }
        for name in fs.list(draft).map_err(io_error(draft))? {
            if name != IDENTITY && name != LOCK {
                let moved = target.join(&name);
                fs.rename(&draft.join(&name), &moved).map_err(io_error(&moved))?;
            }
        }
        sync(target)?;
        // A start removes the draft with all its content, so the moved files must not return there after a power failure.
        sync(draft)?;
        let identity = target.join(IDENTITY);
        fs.rename(&draft.join(IDENTITY), &identity).map_err(io_error(&identity))?;
        sync(target)?;
        fs.remove_dir_all(draft).map_err(io_error(draft))?;
        sync(target)
    }
}

/// A data directory opened for inspection: nothing in it is created, changed or removed. Holds the lock, so no node can
/// start on it meanwhile.
pub struct Inspected {
    path: PathBuf,
    /// The owner, or why it cannot be read.
    pub identity: Result<Identity, DataDirError>,
    /// `None` if there is no lock file: then no node runs, since it would have created one.
    _lock: Option<Box<dyn Send + Sync>>,
}

impl Inspected {
    /// Opens the data directory of a node that does not run. Blocks on files.
    pub fn open(world: &World, path: &Path) -> Result<Self, DataDirError> {
        let fs = &*world.fs;
        let names = fs.list(path).map_err(io_error(path))?;
        let has = |name: &str| names.iter().any(|found| found == name);
        if ![IDENTITY, WAL, STATE].into_iter().any(has) {
            return Err(DataDirError::NotOne { path: path.to_owned() });
        }
        let lock = if has(LOCK) { Some(lock(fs, path)?) } else { None };
        let file = path.join(IDENTITY);
        let damaged = |reason: String| DataDirError::Damaged { path: file.clone(), reason };
        let identity = match fs.read(&file) {
            Ok(content) => parse(&content).map_err(damaged),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Err(damaged("it is missing".to_owned())),
            Err(error) => return Err(io_error(&file)(error)),
        };
        Ok(Self { path: path.to_owned(), identity, _lock: lock })
    }

    pub fn wal_path(&self) -> PathBuf {
        self.path.join(WAL)
    }

    pub fn state_path(&self) -> PathBuf {
        self.path.join(STATE)
    }

    pub fn spool_path(&self) -> PathBuf {
        self.path.join(SPOOL)
    }
}

fn lock(fs: &dyn Fs, path: &Path) -> Result<Box<dyn Send + Sync>, DataDirError> {
    let file = path.join(LOCK);
    fs.lock(&file).map_err(|error| match error.kind() {
        io::ErrorKind::WouldBlock => DataDirError::InUse { path: path.to_owned() },
        _ => io_error(&file)(error),
    })
}

fn io_error(path: &Path) -> impl Fn(io::Error) -> DataDirError {
    let path = path.to_owned();
    move |source| DataDirError::Io { path: path.clone(), source }
}

/// The identity file: JSON, so that a person can read it.
#[derive(Serialize, Deserialize)]
struct IdentityFile {
    format: u32,
    node_id: u64,
    incarnation: u64,
    cluster_id: Option<String>,
    /// Absent in files that were written before the node had a log, or by versions that did not record it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    has_log: bool,
    /// Always written, because versions up to 0.7.0 serve unprotected ports without it. Not part of the check, which the first
    /// release would not understand.
    #[serde(default)]
    refuses_unprotected: bool,
    /// crc32c of the other fields, so that a changed digit is noticed.
    check: u32,
}

impl IdentityFile {
    fn expected_check(&self) -> u32 {
        let Self { format, node_id, incarnation, cluster_id, has_log, refuses_unprotected: _, check: _ } = self;
        let log = if *has_log { "/log" } else { "" };
        crc32c::crc32c(format!("{format}/{node_id}/{incarnation}/{cluster_id:?}{log}").as_bytes())
    }
}

fn write(world: &World, path: &Path, identity: &Identity) -> Result<(), DataDirError> {
    let Identity { node_id, incarnation, cluster_id, has_log } = identity.clone();
    let mut file =
        IdentityFile { format: FORMAT, node_id, incarnation, cluster_id, has_log, refuses_unprotected: true, check: 0 };
    file.check = file.expected_check();
    let mut content = serde_json::to_vec_pretty(&file).map_err(|error| io_error(path)(error.into()))?;
    content.push(b'\n');
    world.fs.write_atomically(path, &content).map_err(io_error(path))
}

fn parse(content: &[u8]) -> Result<Identity, String> {
    let file: IdentityFile = serde_json::from_slice(content).map_err(|error| error.to_string())?;
    if file.format != FORMAT {
        return Err(format!("format {} is not known", file.format));
    }
    if file.check != file.expected_check() {
        return Err("its checksum does not match".to_owned());
    }
    let IdentityFile { node_id, incarnation, cluster_id, has_log, .. } = file;
    Ok(Identity { node_id, incarnation, cluster_id, has_log })
}
