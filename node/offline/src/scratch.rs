//! A temporary copy of a state or a log, which is opened instead of the original.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use millstream_node_config::Engine;
use millstream_node_storage::{Scratch, StateDir, StateStore, StoreError};
use millstream_node_world::{OpenMode, World};

use super::error::ToolError;

/// Bytes of one copy step: 1 MiB.
const CHUNK_BYTES: usize = 1 << 20;

/// A state opened from its copy. The fields are dropped in order: the engine must close before its files are removed.
pub(super) struct OpenedState {
    pub(super) store: Arc<dyn StateStore>,
    pub(super) directory: StateDir,
    /// See [`StateDir::is_from_log`].
    pub(super) is_from_log: bool,
    _scratch: Scratch,
}

/// The files of the current generation of a state.
pub(super) struct StoredState {
    path: PathBuf,
    pub(super) generation: u64,
    pub(super) engine: Engine,
    files: Vec<(PathBuf, u64)>,
}

impl StoredState {
    /// `None` if there is no state in the directory `path` yet.
    pub(super) fn find(world: &World, path: &Path) -> Result<Option<Self>, StoreError> {
        let Some((generation, engine)) = StateDir::current(world, path)? else {
            let names = world.fs.list(path).or_else(|error| match error.kind() {
                io::ErrorKind::NotFound => Ok(Vec::new()),
                _ => Err(error),
            })?;
            return match names.iter().any(|name| name.parse::<u64>().is_ok()) {
                true => Err(StoreError::Corrupt { what: "the file CURRENT of the state is missing".to_owned() }),
                false => Ok(None),
            };
        };
        let mut files = Vec::new();
        let directory = PathBuf::from(generation.to_string());
        match list(world, path, &directory, &mut files) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                let what = format!("the directory {} is missing", path.join(&directory).display());
                return Err(StoreError::Corrupt { what });
            }
            listed => listed?,
        }
        for name in world.fs.list(path)? {
            // The pointer to the generation, and the mark of an incomplete state.
            if matches!(name.as_str(), "CURRENT" | "REBUILD") {
                let bytes = world.fs.open(&path.join(&name), OpenMode::Read)?.len()?;
                files.push((name.into(), bytes));
            }
        }
        Ok(Some(Self { path: path.to_owned(), generation, engine, files }))
    }

    pub(super) fn bytes(&self) -> u64 {
        self.files.iter().map(|(_, bytes)| bytes).sum()
    }

    pub(super) fn files(&self) -> u64 {
        self.files.len() as u64
    }

    /// Copies the state to a new directory in `parent`. Calls `progress` with the bytes copied so far.
    pub(super) fn copy(
        &self,
        world: &World,
        parent: Option<&Path>,
        progress: impl FnMut(u64),
    ) -> Result<Scratch, ToolError> {
        copy_files(world, &self.path, &self.files, parent, progress)
    }

    pub(super) fn open(&self, world: &World, scratch: Scratch) -> Result<OpenedState, StoreError> {
        let (directory, store) = StateDir::open(world, scratch.path(), self.engine)?;
        Ok(OpenedState { store, is_from_log: directory.is_from_log()?, directory, _scratch: scratch })
    }
}

/// Creates a directory in `parent`, or in the system's temporary directory.
pub(super) fn create(world: &World, parent: Option<&Path>) -> Result<Scratch, ToolError> {
    let parent = parent.map_or_else(std::env::temp_dir, Path::to_owned);
    Scratch::create(world, &parent)
        .map_err(|source| ToolError::NoScratch { path: parent.display().to_string(), source })
}

/// Copies the directory `path` to a new directory in `parent`. Calls `progress` with the bytes copied so far.
pub(super) fn copy_directory(
    world: &World,
    path: &Path,
    parent: Option<&Path>,
    progress: impl FnMut(u64),
) -> Result<Scratch, ToolError> {
    let mut files = Vec::new();
    list(world, path, Path::new(""), &mut files)
        .map_err(ToolError::io(format!("{} cannot be read", path.display())))?;
    copy_files(world, path, &files, parent, progress)
}

/// Copies files below `root`, given with their lengths, to a new directory in `parent`.
fn copy_files(
    world: &World,
    root: &Path,
    files: &[(PathBuf, u64)],
    parent: Option<&Path>,
    mut progress: impl FnMut(u64),
) -> Result<Scratch, ToolError> {
    let scratch = create(world, parent)?;
    let shown = scratch.path().parent().unwrap_or(scratch.path()).display().to_string();
    let free = world
        .fs
        .free_bytes(scratch.path())
        .map_err(ToolError::io(format!("the free space in {shown} cannot be determined")))?;
    let needed = files.iter().map(|(_, bytes)| bytes).sum();
    if free < needed {
        return Err(ToolError::DiskFull { path: shown, needed, free });
    }
    let mut copied = 0;
    for (name, _) in files {
        let (from, to) = (root.join(name), scratch.path().join(name));
        let what = || format!("{} cannot be copied to {}", from.display(), to.display());
        copy(world, &from, &to, |bytes| {
            copied += bytes;
            progress(copied);
        })
        .map_err(|source| ToolError::Io { what: what(), source })?;
    }
    Ok(scratch)
}

/// Adds the files below `name` in `root`, with their lengths.
fn list(world: &World, root: &Path, name: &Path, files: &mut Vec<(PathBuf, u64)>) -> io::Result<()> {
    match world.fs.list(&root.join(name)) {
        Ok(names) => names.iter().try_for_each(|inner| list(world, root, &name.join(inner), files)),
        Err(error) if error.kind() == io::ErrorKind::NotADirectory => {
            files.push((name.to_owned(), world.fs.open(&root.join(name), OpenMode::Read)?.len()?));
            Ok(())
        }
        Err(error) => Err(error),
    }
}

fn copy(world: &World, from: &Path, to: &Path, mut progress: impl FnMut(u64)) -> io::Result<()> {
    if let Some(directory) = to.parent() {
        world.fs.create_dir_all(directory)?;
    }
    let source = world.fs.open(from, OpenMode::Read)?;
    let target = world.fs.open(to, OpenMode::CreateNew)?;
    let (length, mut at) = (source.len()?, 0);
    let mut chunk = vec![0; CHUNK_BYTES];
    while at < length {
        let bytes = (length - at).min(CHUNK_BYTES as u64);
        let chunk = &mut chunk[..bytes as usize];
        source.read_exact_at(chunk, at)?;
        target.write_all_at(chunk, at)?;
        at += bytes;
        progress(bytes);
    }
    Ok(())
}
