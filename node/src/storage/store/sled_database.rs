//! Opens sled, and opens it again from time to time, so that a restart is quick.
//!
//! sled 0.34 writes a snapshot of its page table only when it is opened. For that, it reads all that it has written since the previous
//! snapshot, which after a long run is the whole database.

use std::io;
use std::ops::Deref;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;

use super::{StoreError, guard};

/// 32 MiB. sled's resident memory is up to ten times this.
const CACHE_BYTES: u64 = 32 << 20;
/// sled is opened again after rows of this many of its segments were written: 256 MiB. Reads of the store wait while it reads those.
const WRITTEN_SEGMENTS_MAX: u64 = 32;
/// A larger database waits until 1/N of its size was written. Each snapshot has the whole page table, so at a fixed interval the cost
/// of a write would grow with the database.
const WRITTEN_SHARE: u64 = 128;
/// Time between two attempts to take sled's lock, or to find the tree unused.
const PAUSE: Duration = Duration::from_millis(5);
/// Attempts to take sled's lock, for 30 s in all.
const LOCK_ATTEMPTS: u32 = 6_000;
/// Attempts to find the tree unused. A scan may take longer, so the next commit tries again.
const IDLE_ATTEMPTS: u32 = 4;

pub(super) struct Tree {
    tree: sled::Tree,
    /// Keeps the database of the tree open; dropped after it.
    _db: sled::Db,
}

impl Deref for Tree {
    type Target = sled::Tree;

    fn deref(&self) -> &sled::Tree {
        &self.tree
    }
}

pub(super) struct Database {
    directory: PathBuf,
    segment_bytes: usize,
    /// `None` after it could not be opened again.
    tree: Mutex<Option<Arc<Tree>>>,
    /// The bytes of the rows that were written since it was opened.
    written: AtomicU64,
}

impl Database {
    pub(super) fn open(directory: &Path, segment_bytes: usize) -> Result<Self, StoreError> {
        let tree = Mutex::new(Some(open_tree(directory, segment_bytes)?));
        Ok(Self { directory: directory.to_owned(), segment_bytes, tree, written: AtomicU64::new(0) })
    }

    /// sled stays open while the result lives.
    pub(super) fn tree(&self) -> Result<Arc<Tree>, StoreError> {
        self.tree.lock().clone().ok_or_else(|| io::Error::other("sled could not be opened again").into())
    }

    pub(super) fn note_written(&self, bytes: usize) {
        self.written.fetch_add(bytes as u64, Ordering::Relaxed);
    }

    /// Must be called when all changes are synced.
    pub(super) fn reopen_if_due(&self, file_bytes: u64) -> Result<(), StoreError> {
        if !is_due(self.written.load(Ordering::Relaxed), file_bytes, self.segment_bytes as u64) {
            return Ok(());
        }
        let mut tree = self.tree.lock();
        for _ in 0..IDLE_ATTEMPTS {
            if let Some(unused) = tree.take_if(|tree| Arc::strong_count(tree) == 1) {
                guarded(move || unused.flush())?;
                *tree = Some(open_tree(&self.directory, self.segment_bytes)?);
                self.written.store(0, Ordering::Relaxed);
                break;
            }
            std::thread::sleep(PAUSE);
        }
        Ok(())
    }
}

/// A start never reads more than `file_bytes`, so a small database stays open.
fn is_due(written_bytes: u64, file_bytes: u64, segment_bytes: u64) -> bool {
    (WRITTEN_SEGMENTS_MAX * segment_bytes).max(file_bytes / WRITTEN_SHARE) <= written_bytes.min(file_bytes)
}

fn open_tree(directory: &Path, segment_bytes: usize) -> Result<Arc<Tree>, StoreError> {
    remove_unfinished_snapshots(directory)?;
    let config = sled::Config::new()
        .path(directory)
        .segment_size(segment_bytes)
        .cache_capacity(CACHE_BYTES)
        .flush_every_ms(None);
    let mut attempts = 1;
    loop {
        let opened = guarded(|| {
            let db = config.open()?;
            Ok(Arc::new(Tree { tree: db.open_tree("rows")?, _db: db }))
        });
        match opened {
            // sled's threads may keep the file locked for a moment after it was closed. No other process can have
            // it open: the data directory is locked.
            Err(StoreError::Io(error)) if is_lock(&error) && attempts < LOCK_ATTEMPTS => attempts += 1,
            opened => return opened,
        }
        std::thread::sleep(PAUSE);
    }
}

/// After a crash, sled would take such a file for its newest snapshot, and report damage. The previous one still exists.
fn remove_unfinished_snapshots(directory: &Path) -> io::Result<()> {
    if !directory.try_exists()? {
        return Ok(());
    }
    for entry in std::fs::read_dir(directory)? {
        let path = entry?.path();
        if path.extension().is_some_and(|extension| extension == "generating") {
            std::fs::remove_file(path)?;
        }
    }
    Ok(())
}

fn is_lock(error: &io::Error) -> bool {
    error.to_string().contains("could not acquire lock")
}

/// Calls sled. Panics and errors that report damage both become [`StoreError::Corrupt`].
pub(super) fn guarded<T>(call: impl FnOnce() -> sled::Result<T>) -> Result<T, StoreError> {
    guard::guarded("sled", || {
        call().map_err(|error| match error {
            sled::Error::Io(error) => StoreError::Io(error),
            // All other errors concern settings and names that only sled itself has written.
            error => StoreError::corrupt(error.to_string()),
        })
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_larger_database_is_opened_less_often_and_a_small_one_never() {
        let written_mib = |file_mib: u64| (0..100_000).find(|mib| is_due(mib << 20, file_mib << 20, 8 << 20));
        assert_eq!([200, 7_000, 1 << 20].map(written_mib), [None, Some(256), Some(8_192)]);
    }
}
