//! Keeps the paths below a directory in that directory, whatever is mounted over it or moved to its place.
//!
//! A check before each operation would leave a gap, and sled opens files by itself. So the directory is opened once, and its paths
//! are resolved through that descriptor, as `/proc/self/fd/N/NAME`. Callers keep the paths of the user, also for their messages. A
//! system without `/proc` gets only the check.

use std::borrow::Cow;
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::fs::{File, Fs, OpenMode, RealFs};

/// Opens a directory without the permission to read it.
#[cfg(target_os = "linux")]
const OPEN_FLAGS: i32 = libc::O_DIRECTORY | libc::O_PATH;
#[cfg(not(target_os = "linux"))]
const OPEN_FLAGS: i32 = libc::O_DIRECTORY;

/// The file system of the machine, in which one path always leads to the same directory.
pub struct PinnedFs {
    path: PathBuf,
    /// A relative path would follow the working directory when that is covered or moved.
    absolute: PathBuf,
    directory: std::fs::File,
    /// The path of the descriptor. `None` if the system has none.
    by_descriptor: Option<PathBuf>,
}

impl PinnedFs {
    /// Pins the directory to which `path` leads now. Fails if there is none.
    pub fn new(path: &Path) -> io::Result<Self> {
        let directory = std::fs::OpenOptions::new().read(true).custom_flags(OPEN_FLAGS).open(path)?;
        let working = |path: PathBuf| leads_to(&path, &directory).unwrap_or(false).then_some(path);
        let by_descriptor = working(format!("/proc/self/fd/{}", directory.as_raw_fd()).into());
        let absolute = std::path::absolute(path).ok().and_then(working).unwrap_or_else(|| path.to_owned());
        Ok(Self { path: path.to_owned(), absolute, directory, by_descriptor })
    }

    /// Whether the path now leads to another directory, or to none. An error of the disk proves neither. Blocks.
    pub fn is_replaced(&self) -> bool {
        match leads_to(&self.absolute, &self.directory) {
            Ok(is_same) => !is_same,
            Err(error) => matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory),
        }
    }
}

fn leads_to(path: &Path, directory: &std::fs::File) -> io::Result<bool> {
    let (found, wanted) = (path.metadata()?, directory.metadata()?);
    Ok((found.dev(), found.ino()) == (wanted.dev(), wanted.ino()))
}

impl Fs for PinnedFs {
    fn native_path<'a>(&self, path: &'a Path) -> io::Result<Cow<'a, Path>> {
        match (path.strip_prefix(&self.path), &self.by_descriptor) {
            (Ok(rest), Some(root)) => Ok(root.join(rest).into()),
            (Ok(_), None) if self.is_replaced() => {
                Err(io::Error::other(format!("{} has become another directory", self.path.display())))
            }
            _ => Ok(path.into()),
        }
    }
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn File>> {
        RealFs.open(&self.native_path(path)?, mode)
    }
    fn create_dir_all(&self, path: &Path) -> io::Result<()> {
        RealFs.create_dir_all(&self.native_path(path)?)
    }
    fn list(&self, path: &Path) -> io::Result<Vec<String>> {
        RealFs.list(&self.native_path(path)?)
    }
    fn exists(&self, path: &Path) -> io::Result<bool> {
        RealFs.exists(&self.native_path(path)?)
    }
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        RealFs.rename(&self.native_path(from)?, &self.native_path(to)?)
    }
    fn remove_file(&self, path: &Path) -> io::Result<()> {
        RealFs.remove_file(&self.native_path(path)?)
    }
    fn remove_dir_all(&self, path: &Path) -> io::Result<()> {
        RealFs.remove_dir_all(&self.native_path(path)?)
    }
    fn sync_dir(&self, path: &Path) -> io::Result<()> {
        RealFs.sync_dir(&self.native_path(path)?)
    }
    fn free_bytes(&self, path: &Path) -> io::Result<u64> {
        RealFs.free_bytes(&self.native_path(path)?)
    }
    fn lock(&self, path: &Path) -> io::Result<Box<dyn Send + Sync>> {
        RealFs.lock(&self.native_path(path)?)
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "in a test a panic is a failure")]
mod tests {
    use super::*;

    #[test]
    #[cfg_attr(not(target_os = "linux"), ignore = "it needs Linux")]
    fn no_operation_reaches_a_directory_that_takes_the_place_of_the_pinned_one() {
        let folder = tempfile::tempdir().unwrap();
        let path = |name: &str| folder.path().join(name);
        for directory in ["data/old", "disk/old"] {
            RealFs.create_dir_all(&path(directory)).unwrap();
        }
        let fs = PinnedFs::new(&path("data")).unwrap();
        assert!(!fs.is_replaced());
        RealFs.rename(&path("data"), &path("covered")).unwrap();
        assert!(fs.is_replaced());
        RealFs.rename(&path("disk"), &path("data")).unwrap();
        assert!(fs.is_replaced());

        fs.lock(&path("data/lock")).unwrap();
        fs.create_dir_all(&path("data/wal")).unwrap();
        fs.write_atomically(&path("data/identity"), b"1").unwrap();
        fs.write_atomically(&path("data/identity"), b"2").unwrap();
        fs.remove_dir_all(&path("data/old")).unwrap();
        fs.write_atomically(&path("data.backup"), b"beside").unwrap();
        assert_eq!(fs.read(&path("data/identity")).unwrap(), b"2");
        assert_eq!(fs.list(&path("data")).unwrap(), ["identity", "lock", "wal"]);
        assert_eq!(RealFs.list(&path("covered")).unwrap(), ["identity", "lock", "wal"]);
        assert_eq!(RealFs.list(&path("data")).unwrap(), ["old"]);
        assert!(path("data.backup").exists());
    }

    #[test]
    fn without_proc_a_replaced_directory_is_refused() {
        let folder = tempfile::tempdir().unwrap();
        let data = folder.path().join("data");
        RealFs.create_dir_all(&data).unwrap();
        let fs = PinnedFs { by_descriptor: None, ..PinnedFs::new(&data).unwrap() };
        fs.write_atomically(&data.join("identity"), b"1").unwrap();
        RealFs.rename(&data, &folder.path().join("covered")).unwrap();
        RealFs.create_dir_all(&data).unwrap();
        assert!(fs.write_atomically(&data.join("identity"), b"2").is_err());
        assert_eq!(RealFs.list(&data).unwrap(), [""; 0]);
    }
}
