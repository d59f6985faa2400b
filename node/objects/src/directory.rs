//! A directory as an object store.
//!
//! The file store of `object_store` does not fit: it blocks in tokio's pool, and its listings read the metadata of every file.

use std::collections::BinaryHeap;
use std::fs::{self, DirBuilder, File};
use std::io::{self, ErrorKind, Read, Seek, SeekFrom, Write};
use std::ops::Range;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Component, Path, PathBuf};
use std::time::Duration;

use bytes::Bytes;

use crate::progress::CHUNK_BYTES;
use crate::threads::{Step, Threads};
use crate::{Error, Listed, ObjectStore};

/// A temporary file of this age was left by a process that has died.
const ABANDONED: Duration = Duration::from_secs(24 * 3_600);
/// Threads for writes and deletions. One that hangs keeps its object in memory.
const CHANGES_MAX: usize = 2;
/// Smaller objects have a thread of their own, so that a heartbeat does not wait behind large ones on a slow file system.
const SMALL_BYTES: usize = 8 << 10;
/// Threads for reads and listings.
const READS_MAX: usize = 16;

#[derive(Debug)]
pub(crate) struct Directory {
    root: PathBuf,
    location: String,
    changes: Threads,
    small_writes: Threads,
    reads: Threads,
}

impl Directory {
    /// Does not touch the directory, so that a node starts while it hangs.
    pub(crate) fn new(path: &Path) -> Result<Self, String> {
        let root: PathBuf = std::path::absolute(path).map_err(|error| error.to_string())?.components().collect();
        let location = root.display().to_string();
        Ok(Self {
            root,
            location,
            changes: Threads::new(CHANGES_MAX),
            small_writes: Threads::new(1),
            reads: Threads::new(READS_MAX),
        })
    }

    async fn run<T: Send + 'static>(
        &self,
        threads: &Threads,
        path: &str,
        job: impl FnOnce(&Path, Step<'_>) -> io::Result<T> + Send + 'static,
    ) -> Result<T, Error> {
        if !Path::new(path).components().all(|part| matches!(part, Component::Normal(_))) {
            return Err(Error::Refused(format!("{path} is outside of the archive")));
        }
        let file = self.root.join(path);
        threads.run(move |step| job(&file, step)).await.map_err(|error| failure(&self.root.join(path), &error))
    }
}

/// Like [`Path::is_dir`], but with a time limit.
///
/// # Errors
///
/// [`Error::Failed`] if the file system hangs.
pub async fn is_directory(path: &Path) -> Result<bool, Error> {
    let owned = path.to_owned();
    Threads::new(1).run(move |_| Ok(owned.is_dir())).await.map_err(|error| failure(path, &error))
}

fn failure(path: &Path, error: &io::Error) -> Error {
    let text = format!("{error} ({})", path.display());
    match error.kind() {
        ErrorKind::PermissionDenied | ErrorKind::NotADirectory | ErrorKind::IsADirectory => Error::Refused(text),
        _ => Error::Failed(text),
    }
}

fn if_present<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}

fn sync_parent(path: &Path) -> io::Result<()> {
    path.parent().map_or(Ok(()), |parent| File::open(parent)?.sync_all())
}

/// Creates a directory that only its owner can enter: an archive has all data, and the hashes of the passwords.
fn create_private(path: &Path) -> io::Result<()> {
    let Some(parent) = path.parent().filter(|_| !path.is_dir()) else { return Ok(()) };
    create_private(parent)?;
    DirBuilder::new().recursive(true).mode(0o700).create(path)?;
    sync_parent(path)
}

/// Creates `PATH#1`, or a file with a higher number if another writer has that one.
fn create_temporary(path: &Path) -> io::Result<(File, PathBuf)> {
    let mut number = 1_u64;
    loop {
        let mut name = path.as_os_str().to_owned();
        name.push(format!("#{number}"));
        match File::create_new(&name) {
            Err(error) if error.kind() == ErrorKind::AlreadyExists => number += 1,
            file => return Ok((file?, name.into())),
        }
    }
}

fn write(path: &Path, content: &[u8], step: Step<'_>) -> io::Result<()> {
    path.parent().map_or(Ok(()), create_private)?;
    let (mut file, temporary) = create_temporary(path)?;
    let fill_and_rename = || {
        for chunk in content.chunks(CHUNK_BYTES) {
            file.write_all(chunk)?;
            step(chunk.len())?;
        }
        file.sync_all()?;
        // Some FUSE file systems store a file only when it is closed.
        drop(file);
        step(0)?;
        fs::rename(&temporary, path)
    };
    // If the removal fails too, a later listing does it.
    fill_and_rename().inspect_err(|_| drop(fs::remove_file(&temporary)))?;
    sync_parent(path)
}

fn read(path: &Path, range: Range<u64>, step: Step<'_>) -> io::Result<Bytes> {
    let mut file = File::open(path)?;
    let length = range.end.min(file.metadata()?.len()).saturating_sub(range.start);
    file.seek(SeekFrom::Start(range.start))?;
    let mut content = Vec::new();
    content.try_reserve_exact(length as usize)?;
    let mut rest = file.take(length);
    while 0 < rest.by_ref().take(CHUNK_BYTES as u64).read_to_end(&mut content)? {
        step(0)?;
    }
    Ok(content.into())
}

/// The first `limit` names after `after`, in order. It keeps no others in memory.
fn first_names(folder: &Path, after: &str, limit: usize, step: Step<'_>) -> io::Result<Vec<String>> {
    let mut names = BinaryHeap::new();
    for entry in if_present(fs::read_dir(folder))?.into_iter().flatten() {
        step(0)?;
        let entry = entry?;
        match entry.file_name().into_string() {
            Ok(name) if name.contains('#') => remove_if_abandoned(&entry),
            Ok(name) if after < name.as_str() => names.push(name),
            _ => {}
        }
        if limit < names.len() {
            names.pop();
        }
    }
    Ok(names.into_sorted_vec())
}

fn list(folder: &Path, mut after: String, limit: usize, step: Step<'_>) -> io::Result<Vec<Listed>> {
    let mut listed = Vec::new();
    // A short result tells the caller that the folder ends. So files that are deleted meanwhile need a further pass.
    while listed.len() < limit {
        let wanted = limit - listed.len();
        let names = first_names(folder, &after, wanted, step)?;
        let is_end = names.len() < wanted;
        after = names.last().cloned().unwrap_or(after);
        for name in names {
            step(0)?;
            let metadata = if_present(fs::metadata(folder.join(&name)))?;
            listed.extend(metadata.map(|metadata| Listed { name, bytes: metadata.len() }));
        }
        if is_end {
            break;
        }
    }
    Ok(listed)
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
        &self.location
    }

    async fn put(&self, path: &str, content: Bytes) -> Result<(), Error> {
        let threads = if content.len() < SMALL_BYTES { &self.small_writes } else { &self.changes };
        self.run(threads, path, move |file, step| write(file, &content, step)).await
    }

    async fn get(&self, path: &str, range: Option<Range<u64>>) -> Result<Bytes, Error> {
        let range = range.unwrap_or(0..u64::MAX);
        let content = self.run(&self.reads, path, move |file, step| if_present(read(file, range, step))).await?;
        content.ok_or_else(|| Error::NotFound(path.to_owned()))
    }

    async fn list(&self, folder: &str, after: &str, limit: usize) -> Result<Vec<Listed>, Error> {
        let after = after.to_owned();
        self.run(&self.reads, folder, move |folder, step| list(folder, after, limit, step)).await
    }

    fn reads_whole_folder(&self) -> bool {
        true
    }

    async fn delete(&self, path: &str) -> Result<(), Error> {
        self.run(&self.changes, path, |file, _| {
            if_present(fs::remove_file(file))?.map_or(Ok(()), |()| sync_parent(file))
        })
        .await
    }
}
