//! Lets the writes of a store wait for disk space.
//!
//! A node checks the free space before a commit, but another program can take it at any moment, and no engine can be used after a
//! failed write. So such a write is repeated below the engine, to which the disk then merely seems slow. A sync is never repeated.

use std::borrow::Cow;
use std::io;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use millstream_node_world::{File, Fs, OpenMode, is_disk_full};

/// Time between two attempts.
const PAUSE: Duration = Duration::from_millis(100);

/// Whether the writes of one store wait. At first they do not.
#[derive(Default)]
pub(super) struct SpaceWait {
    is_enabled: AtomicBool,
    waiting_threads: AtomicUsize,
}

impl SpaceWait {
    pub(super) fn set_enabled(&self, is_enabled: bool) {
        self.is_enabled.store(is_enabled, Ordering::Release);
    }

    pub(super) fn is_enabled(&self) -> bool {
        self.is_enabled.load(Ordering::Acquire)
    }

    pub(super) fn is_waiting(&self) -> bool {
        0 < self.waiting_threads.load(Ordering::Acquire)
    }

    /// Calls `write` until the disk has space for it, or waiting is disabled.
    pub(super) fn retry<T>(&self, write: impl Fn() -> io::Result<T>) -> io::Result<T> {
        let must_wait = |result: &io::Result<T>| result.as_ref().is_err_and(is_disk_full) && self.is_enabled();
        let mut result = write();
        if !must_wait(&result) {
            return result;
        }
        if self.waiting_threads.fetch_add(1, Ordering::AcqRel) == 0 {
            tracing::error!(
                "the disk is full: a write to the state store waits; remove other files, or enlarge the disk"
            );
        }
        while must_wait(&result) {
            std::thread::sleep(PAUSE);
            result = write();
        }
        self.waiting_threads.fetch_sub(1, Ordering::AcqRel);
        result
    }
}

/// A file system or a file whose writes wait.
pub(super) struct Waiting<T: ?Sized> {
    pub(super) inner: Arc<T>,
    pub(super) wait: Arc<SpaceWait>,
}

impl Fs for Waiting<dyn Fs> {
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn File>> {
        let inner = self.wait.retry(|| self.inner.open(path, mode))?;
        Ok(Arc::new(Waiting { inner, wait: self.wait.clone() }))
    }
    fn create_dir_all(&self, path: &Path) -> io::Result<()> {
        self.wait.retry(|| self.inner.create_dir_all(path))
    }
    fn list(&self, path: &Path) -> io::Result<Vec<String>> {
        self.inner.list(path)
    }
    fn exists(&self, path: &Path) -> io::Result<bool> {
        self.inner.exists(path)
    }
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.wait.retry(|| self.inner.rename(from, to))
    }
    fn remove_file(&self, path: &Path) -> io::Result<()> {
        self.wait.retry(|| self.inner.remove_file(path))
    }
    fn remove_dir_all(&self, path: &Path) -> io::Result<()> {
        self.inner.remove_dir_all(path)
    }
    fn sync_dir(&self, path: &Path) -> io::Result<()> {
        self.inner.sync_dir(path)
    }
    fn free_bytes(&self, path: &Path) -> io::Result<u64> {
        self.inner.free_bytes(path)
    }
    fn lock(&self, path: &Path) -> io::Result<Box<dyn Send + Sync>> {
        self.inner.lock(path)
    }
    fn native_path<'a>(&self, path: &'a Path) -> io::Result<Cow<'a, Path>> {
        self.inner.native_path(path)
    }
}

impl File for Waiting<dyn File> {
    fn read_exact_at(&self, buf: &mut [u8], offset: u64) -> io::Result<()> {
        self.inner.read_exact_at(buf, offset)
    }
    fn write_all_at(&self, buf: &[u8], offset: u64) -> io::Result<()> {
        self.wait.retry(|| self.inner.write_all_at(buf, offset))
    }
    fn set_len(&self, len: u64) -> io::Result<()> {
        self.wait.retry(|| self.inner.set_len(len))
    }
    fn punch_hole(&self, range: Range<u64>) -> io::Result<bool> {
        self.wait.retry(|| self.inner.punch_hole(range.clone()))
    }
    fn len(&self) -> io::Result<u64> {
        self.inner.len()
    }
    fn disk_bytes(&self) -> io::Result<u64> {
        self.inner.disk_bytes()
    }
    fn flush_range(&self, range: Range<u64>) -> io::Result<()> {
        self.inner.flush_range(range)
    }
    fn sync(&self) -> io::Result<()> {
        self.inner.sync()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Fails this many calls with this error.
    struct Failing(AtomicUsize, io::ErrorKind);

    impl File for Failing {
        fn read_exact_at(&self, _: &mut [u8], _: u64) -> io::Result<()> {
            self.sync()
        }
        fn write_all_at(&self, _: &[u8], _: u64) -> io::Result<()> {
            self.sync()
        }
        fn set_len(&self, _: u64) -> io::Result<()> {
            self.sync()
        }
        fn len(&self) -> io::Result<u64> {
            Ok(0)
        }
        fn sync(&self) -> io::Result<()> {
            if self.0.fetch_sub(1, Ordering::SeqCst) == 0 { Ok(()) } else { Err(self.1.into()) }
        }
    }

    #[test]
    fn only_a_write_without_space_is_repeated_and_never_a_sync() {
        let wait = Arc::new(SpaceWait::default());
        let file = |kind| Waiting::<dyn File> { inner: Arc::new(Failing(2.into(), kind)), wait: wait.clone() };
        assert!(file(io::ErrorKind::StorageFull).write_all_at(b"x", 0).is_err());
        wait.set_enabled(true);
        assert!(file(io::ErrorKind::StorageFull).write_all_at(b"x", 0).is_ok() && !wait.is_waiting());
        assert!(file(io::ErrorKind::StorageFull).sync().is_err());
        assert!(file(io::ErrorKind::Other).write_all_at(b"x", 0).is_err());
    }
}
