//! The file operations that the log and the stores need.
//!
//! All calls block. The guarantees are those of POSIX: a write is readable at once, and durable after [`File::sync`]; a
//! file name is durable after [`Fs::sync_dir`] on its directory. After an error from a sync it is not known what is
//! durable, so the caller must stop the node.

use std::borrow::Cow;
use std::io;
use std::ops::Range;
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Whether the disk or the quota is full.
pub fn is_disk_full(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OpenMode {
    /// The file must exist. For reading only.
    Read,
    /// The file must exist. For reading and writing.
    Write,
    /// The file must not exist. For reading and writing.
    CreateNew,
}

pub trait File: Send + Sync {
    /// Fills `buf` from `offset` on. Fails with `UnexpectedEof` if the file ends first.
    fn read_exact_at(&self, buf: &mut [u8], offset: u64) -> io::Result<()>;
    /// Writes all of `buf` at `offset`, growing the file if needed.
    fn write_all_at(&self, buf: &[u8], offset: u64) -> io::Result<()>;
    /// Truncates the file, or extends it with zeros.
    fn set_len(&self, len: u64) -> io::Result<()>;
    /// Extends the file with zeros to this length and reserves their disk space, without writing them. Returns false if the
    /// system cannot do that.
    fn allocate(&self, _len: u64) -> io::Result<bool> {
        Ok(false)
    }
    /// Replaces a range of bytes by zeros and frees its disk space, without changing the length. Returns false, and changes
    /// nothing, if the system cannot do that.
    fn punch_hole(&self, _range: Range<u64>) -> io::Result<bool> {
        Ok(false)
    }
    /// Length in bytes.
    fn len(&self) -> io::Result<u64>;
    fn is_empty(&self) -> io::Result<bool> {
        Ok(self.len()? == 0)
    }
    /// Bytes that the file takes on disk. Less than its length if it is sparse.
    fn disk_bytes(&self) -> io::Result<u64> {
        self.len()
    }
    /// Does the work of the next [`sync`](Self::sync) for a range of bytes, if the system can. Only that sync makes them durable.
    /// An error is that of a sync, which the next one may not report again.
    fn flush_range(&self, _range: Range<u64>) -> io::Result<()> {
        Ok(())
    }
    /// Makes content and length durable (fdatasync).
    fn sync(&self) -> io::Result<()>;
}

pub trait Fs: Send + Sync + 'static {
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn File>>;
    /// Creates a directory and its missing parents. Succeeds if it exists.
    fn create_dir_all(&self, path: &Path) -> io::Result<()>;
    /// The names in a directory, sorted.
    fn list(&self, path: &Path) -> io::Result<Vec<String>>;
    fn exists(&self, path: &Path) -> io::Result<bool>;
    /// Renames within one file system. Replaces an existing file.
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()>;
    fn remove_file(&self, path: &Path) -> io::Result<()>;
    /// Removes a directory and its content.
    fn remove_dir_all(&self, path: &Path) -> io::Result<()>;
    /// Makes the names in a directory durable.
    fn sync_dir(&self, path: &Path) -> io::Result<()>;
    /// Bytes that may still be written to the file system that holds `path`.
    fn free_bytes(&self, path: &Path) -> io::Result<u64>;
    /// Takes an exclusive lock on a file, which is created if it is missing. The lock is held until the returned value
    /// is dropped or the process ends. Fails with `WouldBlock` if another process holds it.
    fn lock(&self, path: &Path) -> io::Result<Box<dyn Send + Sync>>;

    /// The path under which a library that opens files by itself finds `path`. It is valid as long as this value exists.
    fn native_path<'a>(&self, path: &'a Path) -> io::Result<Cow<'a, Path>> {
        Ok(path.into())
    }

    /// Reads a whole file into memory.
    fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
        let file = self.open(path, OpenMode::Read)?;
        let mut content = vec![0; file.len()? as usize];
        file.read_exact_at(&mut content, 0)?;
        Ok(content)
    }

    /// Reads a small file that was written by [`write_atomically`](Self::write_atomically), and makes its name durable
    /// first. The writer may have crashed before it did so, and then the old file could come back after a power
    /// failure.
    fn read_durably(&self, path: &Path) -> io::Result<Vec<u8>> {
        let directory = path.parent().ok_or_else(|| io::Error::other("a file needs a directory"))?;
        self.sync_dir(directory)?;
        self.read(path)
    }

    /// Replaces a small file. After a crash either the old or the new content is there; when this returns, the new
    /// content is durable.
    fn write_atomically(&self, path: &Path, content: &[u8]) -> io::Result<()> {
        let directory = path.parent().ok_or_else(|| io::Error::other("a file needs a directory"))?;
        let mut name = path.file_name().ok_or_else(|| io::Error::other("a file needs a name"))?.to_owned();
        name.push(".new");
        let new: PathBuf = directory.join(name);
        if self.exists(&new)? {
            self.remove_file(&new)?;
        }
        let file = self.open(&new, OpenMode::CreateNew)?;
        file.write_all_at(content, 0)?;
        file.sync()?;
        self.rename(&new, path)?;
        self.sync_dir(directory)
    }
}

/// The file system of the machine. Only the owner can use the files and directories that it creates, because they hold all data
/// and the hashes of the passwords.
pub struct RealFs;

const FILE_MODE: u32 = 0o600;
const DIRECTORY_MODE: u32 = 0o700;

struct RealFile(std::fs::File);

#[cfg(target_os = "linux")]
impl RealFile {
    /// Returns false if the system does not support this mode, or was interrupted.
    fn fallocate(&self, mode: libc::c_int, range: Range<u64>) -> io::Result<bool> {
        let offset = libc::off_t::try_from(range.start).map_err(io::Error::other)?;
        let len = libc::off_t::try_from(range.end.saturating_sub(range.start)).map_err(io::Error::other)?;
        // SAFETY: the file is open.
        if unsafe { libc::fallocate(std::os::fd::AsRawFd::as_raw_fd(&self.0), mode, offset, len) } == 0 {
            return Ok(true);
        }
        let error = io::Error::last_os_error();
        if matches!(error.raw_os_error(), Some(libc::EOPNOTSUPP | libc::ENOSYS | libc::EINTR)) {
            Ok(false)
        } else {
            Err(error)
        }
    }
}

impl File for RealFile {
    fn read_exact_at(&self, buf: &mut [u8], offset: u64) -> io::Result<()> {
        std::os::unix::fs::FileExt::read_exact_at(&self.0, buf, offset)
    }
    fn write_all_at(&self, buf: &[u8], offset: u64) -> io::Result<()> {
        std::os::unix::fs::FileExt::write_all_at(&self.0, buf, offset)
    }
    fn set_len(&self, len: u64) -> io::Result<()> {
        self.0.set_len(len)
    }
    #[cfg(target_os = "linux")]
    fn allocate(&self, len: u64) -> io::Result<bool> {
        self.fallocate(0, 0..len)
    }
    #[cfg(target_os = "linux")]
    fn punch_hole(&self, range: Range<u64>) -> io::Result<bool> {
        self.fallocate(libc::FALLOC_FL_PUNCH_HOLE | libc::FALLOC_FL_KEEP_SIZE, range)
    }
    fn len(&self) -> io::Result<u64> {
        Ok(self.0.metadata()?.len())
    }
    fn disk_bytes(&self) -> io::Result<u64> {
        // The unit is 512 bytes whatever the file system's blocks are.
        Ok(std::os::unix::fs::MetadataExt::blocks(&self.0.metadata()?) * 512)
    }
    // `msync` is the only call that syncs a range. `sync_file_range` leaves it in the cache of the disk, for the next sync of any file.
    #[cfg(target_os = "linux")]
    fn flush_range(&self, range: Range<u64>) -> io::Result<()> {
        let (Ok(offset), Ok(len)) = (range.start.try_into(), range.end.saturating_sub(range.start).try_into()) else {
            return Ok(());
        };
        let descriptor = std::os::fd::AsRawFd::as_raw_fd(&self.0);
        // SAFETY: the kernel chooses an unused address, and the mapping is removed without any access to its memory.
        unsafe {
            let address = libc::mmap(std::ptr::null_mut(), len, libc::PROT_READ, libc::MAP_SHARED, descriptor, offset);
            if address == libc::MAP_FAILED {
                return Ok(());
            }
            let synced =
                if libc::msync(address, len, libc::MS_SYNC) == 0 { Ok(()) } else { Err(io::Error::last_os_error()) };
            libc::munmap(address, len);
            synced
        }
    }
    fn sync(&self) -> io::Result<()> {
        self.0.sync_data()
    }
}

struct LockGuard(std::fs::File);

impl Drop for LockGuard {
    // Closing the file is not enough: a child that another thread starts has a copy of the descriptor until its `exec`.
    fn drop(&mut self) {
        // After an error, the lock ends when the last copy is closed.
        let _ = self.0.unlock();
    }
}

impl Fs for RealFs {
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn File>> {
        let mut options = std::fs::OpenOptions::new();
        options.read(true);
        match mode {
            OpenMode::Read => {}
            OpenMode::Write => {
                options.write(true);
            }
            OpenMode::CreateNew => {
                options.write(true).create_new(true).mode(FILE_MODE);
            }
        }
        Ok(Arc::new(RealFile(options.open(path)?)))
    }
    fn create_dir_all(&self, path: &Path) -> io::Result<()> {
        std::fs::DirBuilder::new().recursive(true).mode(DIRECTORY_MODE).create(path)
    }
    fn list(&self, path: &Path) -> io::Result<Vec<String>> {
        let mut names = std::fs::read_dir(path)?
            .map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned()))
            .collect::<io::Result<Vec<_>>>()?;
        names.sort();
        Ok(names)
    }
    fn exists(&self, path: &Path) -> io::Result<bool> {
        path.try_exists()
    }
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        std::fs::rename(from, to)
    }
    fn remove_file(&self, path: &Path) -> io::Result<()> {
        std::fs::remove_file(path)
    }
    fn remove_dir_all(&self, path: &Path) -> io::Result<()> {
        std::fs::remove_dir_all(path)
    }
    fn sync_dir(&self, path: &Path) -> io::Result<()> {
        std::fs::File::open(path)?.sync_all()
    }
    fn free_bytes(&self, path: &Path) -> io::Result<u64> {
        let path = std::ffi::CString::new(path.as_os_str().as_encoded_bytes())?;
        let mut found = std::mem::MaybeUninit::<libc::statvfs>::uninit();
        // SAFETY: `path` ends with a zero byte, and `found` is large enough for what the call writes.
        if unsafe { libc::statvfs(path.as_ptr(), found.as_mut_ptr()) } != 0 {
            return Err(io::Error::last_os_error());
        }
        // SAFETY: the call has succeeded, so it has initialized `found`.
        let found = unsafe { found.assume_init() };
        #[allow(clippy::useless_conversion, reason = "the number of blocks has 32 bits on macOS")]
        let blocks = u64::from(found.f_bavail);
        Ok(blocks.saturating_mul(found.f_frsize))
    }
    fn lock(&self, path: &Path) -> io::Result<Box<dyn Send + Sync>> {
        let file = std::fs::OpenOptions::new().create(true).truncate(false).write(true).mode(FILE_MODE).open(path)?;
        match file.try_lock() {
            Ok(()) => Ok(Box::new(LockGuard(file))),
            Err(std::fs::TryLockError::WouldBlock) => Err(io::ErrorKind::WouldBlock.into()),
            Err(std::fs::TryLockError::Error(error)) => Err(error),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    #[test]
    fn new_files_and_directories_are_for_their_owner_only() {
        let folder = tempfile::tempdir().expect("is created");
        let path = |name: &str| folder.path().join(name);
        RealFs.create_dir_all(&path("data/spool")).expect("is created");
        RealFs.open(&path("backup"), OpenMode::CreateNew).expect("is created");
        RealFs.lock(&path("lock")).expect("is locked");
        let mode = |name| path(name).metadata().expect("exists").permissions().mode() & 0o777;
        assert_eq!(["data", "data/spool", "backup", "lock"].map(mode), [0o700, 0o700, 0o600, 0o600]);
    }

    #[test]
    fn a_lock_ends_with_its_guard_although_the_descriptor_was_copied() {
        let (file, path) = tempfile::NamedTempFile::new().expect("is created").into_parts();
        file.lock().expect("is locked");
        let _copy = file.try_clone().expect("is copied");
        let guard = LockGuard(file);
        assert_eq!(RealFs.lock(&path).err().map(|error| error.kind()), Some(io::ErrorKind::WouldBlock));
        drop(guard);
        assert!(RealFs.lock(&path).is_ok());
    }
}
