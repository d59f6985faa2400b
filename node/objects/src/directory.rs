//! A directory as an object store.

use std::fs::{self, DirBuilder};
use std::io;
use std::ops::Range;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Component, Path, PathBuf};
use std::time::Duration;

use bytes::Bytes;
use object_store::local::LocalFileSystem;
use tokio::sync::Semaphore;

use crate::adapter::Adapter;
use crate::{Error, Listed, ObjectStore};

/// A temporary file of this age was left by a process that has died.
const ABANDONED: Duration = Duration::from_secs(24 * 3_600);
/// Writes and deletions that run at the same time. Each needs a thread, and under load tokio keeps its threads, each of which then
/// keeps memory.
const CHANGES_MAX: usize = 2;

#[derive(Debug)]
pub(crate) struct Directory {
    root: PathBuf,
    files: Adapter,
    changes: Semaphore,
}

impl Directory {
    pub(crate) fn new(path: &Path) -> Result<Self, String> {
        // The paths of objects cannot contain `..`, and the directory need not exist yet.
        let mut root = PathBuf::new();
        for component in std::path::absolute(path).map_err(|error| error.to_string())?.components() {
            root.push(component);
            if component == Component::ParentDir {
                root = root.canonicalize().map_err(|error| format!("{}: {error}", root.display()))?;
            }
        }
        let prefix = object_store::path::Path::from_absolute_path(&root).map_err(|error| error.to_string())?;
        let store = Box::new(LocalFileSystem::new().with_fsync(true));
        Ok(Self {
            files: Adapter { location: root.display().to_string(), store, prefix },
            root,
            changes: Semaphore::new(CHANGES_MAX),
        })
    }
}

async fn blocking<T: Send + 'static>(
    path: PathBuf,
    job: impl FnOnce(&Path) -> io::Result<T> + Send + 'static,
) -> Result<T, Error> {
    let done = tokio::task::spawn_blocking(move || job(&path).map_err(|error| format!("{}: {error}", path.display())));
    done.await.map_err(|error| error.to_string()).flatten().map_err(Error::Failed)
}

/// Creates a directory that only its owner can enter: an archive has all data, and the hashes of the passwords.
fn create_private(path: &Path) -> io::Result<()> {
    let Some(parent) = path.parent().filter(|_| !path.is_dir()) else { return Ok(()) };
    create_private(parent)?;
    DirBuilder::new().recursive(true).mode(0o700).create(path)?;
    fs::File::open(parent)?.sync_all()
}

/// The listing of `object_store` has no order, and reads the metadata of every file.
fn list(folder: &Path, after: &str, limit: usize) -> io::Result<Vec<Listed>> {
    let entries = match fs::read_dir(folder) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries?,
    };
    let mut names = Vec::new();
    for entry in entries {
        let entry = entry?;
        match entry.file_name().into_string() {
            // `object_store` writes `NAME#1` and renames it.
            Ok(name) if name.contains('#') => remove_if_abandoned(&entry),
            Ok(name) if after < name.as_str() => names.push(name),
            _ => {}
        }
    }
    names.sort_unstable();
    let listed = names.into_iter().filter_map(|name| match fs::metadata(folder.join(&name)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => None,
        metadata => Some(metadata.map(|metadata| Listed { name, bytes: metadata.len() })),
    });
    listed.take(limit).collect()
}

fn remove_if_abandoned(entry: &fs::DirEntry) {
    let modified = entry.metadata().and_then(|metadata| metadata.modified());
    if modified.is_ok_and(|time| time.elapsed().is_ok_and(|age| ABANDONED < age)) {
        // A reader may lack the permission.
        let _ = fs::remove_file(entry.path());
    }
}

#[async_trait::async_trait]
impl ObjectStore for Directory {
    fn location(&self) -> &str {
        self.files.location()
    }

    async fn put(&self, path: &str, content: Bytes) -> Result<(), Error> {
        let _permit = self.changes.acquire().await;
        let folder = path.rsplit_once('/').map_or("", |(folder, _)| folder);
        blocking(self.root.join(folder), create_private).await?;
        self.files.put(path, content).await
    }

    async fn get(&self, path: &str, range: Option<Range<u64>>) -> Result<Bytes, Error> {
        self.files.get(path, range).await
    }

    async fn list(&self, folder: &str, after: &str, limit: usize) -> Result<Vec<Listed>, Error> {
        let after = after.to_owned();
        blocking(self.root.join(folder), move |folder| list(folder, &after, limit)).await
    }

    fn reads_whole_folder(&self) -> bool {
        true
    }

    async fn delete(&self, path: &str) -> Result<(), Error> {
        let _permit = self.changes.acquire().await;
        self.files.delete(path).await
    }
}
