//! File systems whose power can be cut, and the disk usage of a directory.
//!
//! A [`Volume`] is an ext4 file system on a loop device. The image of that device lies on a second ext4 file system,
//! which simulates a disk with a write cache: data written to the device but not flushed is in the page cache of the
//! image. [`PowerSwitch`] shuts both file systems down without writing back their journals or any data
//! (EXT4_IOC_SHUTDOWN with NOLOGFLUSH). After the next mount, synced data is present, and other data only if the kernel
//! had already written it. A single file system would not detect missing flushes: sled's `flush`, which hands pages to
//! the device without flushing it, would be as good as a sync.
//!
//! This method does not tear sectors, and ext4 makes new names durable with the first sync of any file. The simulated
//! disk covers both.

use std::fs::File;
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use crate::Outcome;

/// `_IOR('X', 125, __u32)` of ext4.
const EXT4_IOC_SHUTDOWN: u32 = 0x8004_587d;
/// Discards the journal as well.
const NOLOGFLUSH: u32 = 2;
/// The kernel releases a file system shortly after the last process that used it has exited.
const UNMOUNT_ATTEMPTS: u32 = 100;

/// Disables ext4's heuristics that sync a file after a rename or truncation, and delays commits of the journal to an
/// explicit sync.
const MOUNT_OPTIONS: &str = "loop,noatime,noauto_da_alloc,commit=300";

/// Why this machine cannot cut power, or `None` if it can.
pub fn missing() -> Option<String> {
    // SAFETY: a plain system call without arguments.
    if unsafe { libc::geteuid() } != 0 {
        return Some("mounting file systems needs root".into());
    }
    if !Path::new("/dev/loop-control").exists() {
        return Some("there are no loop devices".into());
    }
    let there =
        |tool: &str| ["/usr/sbin", "/sbin", "/usr/bin", "/bin"].iter().any(|path| Path::new(path).join(tool).exists());
    ["mkfs.ext4", "mount", "umount"].iter().find(|tool| !there(tool)).map(|tool| format!("{tool} is not installed"))
}

/// A file system on a simulated disk, mounted while this value exists.
pub struct Volume {
    inner: Mount,
    outer: Mount,
}

/// A file system in an image file.
struct Mount {
    image: PathBuf,
    directory: PathBuf,
    mounted: bool,
}

/// Cuts the power of a volume. The volume cannot be unmounted while this value exists.
pub struct PowerSwitch {
    inner: File,
    outer: File,
}

impl Volume {
    /// Creates an empty file system of `bytes` at `directory`, in the sparse file `<directory>.disk`.
    pub fn create(directory: &Path, bytes: u64) -> Outcome<Self> {
        let cache = directory.with_extension("cache");
        let outer = Mount::create(directory.with_extension("disk"), cache.clone(), bytes + bytes / 8)?;
        let inner = Mount::create(cache.join("image"), directory.to_owned(), bytes)?;
        // The power cut must not remove the file system itself.
        sync(inner.directory.as_path())?;
        sync(&cache)?;
        Ok(Self { inner, outer })
    }

    /// Mount point.
    pub fn path(&self) -> &Path {
        &self.inner.directory
    }

    pub fn mount(&mut self) -> Outcome<()> {
        self.outer.mount()?;
        self.inner.mount()
    }

    pub fn switch(&self) -> io::Result<PowerSwitch> {
        Ok(PowerSwitch { inner: File::open(&self.inner.directory)?, outer: File::open(&self.outer.directory)? })
    }

    /// Unmounts both file systems. No process may use them any more.
    pub fn unmount(&mut self) -> Outcome<()> {
        self.inner.unmount()?;
        self.outer.unmount()
    }

    /// Copies the durable content to `path`, as an image that can be mounted.
    pub fn copy_to(&self, path: &Path) -> Outcome<()> {
        run(Command::new("cp").arg("--sparse=always").arg(&self.inner.image).arg(path))
    }
}

impl Mount {
    fn create(image: PathBuf, directory: PathBuf, bytes: u64) -> Outcome<Self> {
        File::create_new(&image)?.set_len(bytes)?;
        std::fs::create_dir(&directory)?;
        run(Command::new("mkfs.ext4").args(["-q", "-F", "-N", "4096", "-E", "nodiscard"]).arg(&image))?;
        let mut made = Self { image, directory, mounted: false };
        made.mount()?;
        Ok(made)
    }

    fn mount(&mut self) -> Outcome<()> {
        run(Command::new("mount").args(["-t", "ext4", "-o", MOUNT_OPTIONS]).arg(&self.image).arg(&self.directory))?;
        self.mounted = true;
        Ok(())
    }

    fn unmount(&mut self) -> Outcome<()> {
        unmount(&self.directory)?;
        self.mounted = false;
        Ok(())
    }
}

impl Drop for Mount {
    fn drop(&mut self) {
        if self.mounted
            && let Err(error) = unmount(&self.directory)
        {
            eprintln!("{error}");
        }
    }
}

impl PowerSwitch {
    /// Discards unsynced data. All later writes fail.
    pub fn cut(switches: &[Self]) -> io::Result<()> {
        switches.iter().try_for_each(|switch| shut_down(&switch.inner))?;
        switches.iter().try_for_each(|switch| shut_down(&switch.outer))
    }
}

fn shut_down(file: &File) -> io::Result<()> {
    // SAFETY: the request reads one u32 through the pointer, which outlives the call.
    let done = unsafe { libc::ioctl(file.as_raw_fd(), EXT4_IOC_SHUTDOWN as _, &NOLOGFLUSH) };
    if done == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}

/// Syncs a whole file system.
fn sync(directory: &Path) -> io::Result<()> {
    crate::linux::sync_file_system(&File::open(directory)?)
}

fn unmount(directory: &Path) -> Outcome<()> {
    let mut attempts = 0;
    loop {
        attempts += 1;
        match run(Command::new("umount").arg(directory)) {
            Err(_) if attempts < UNMOUNT_ATTEMPTS => std::thread::sleep(Duration::from_millis(50)),
            outcome => return outcome,
        }
    }
}

fn run(command: &mut Command) -> Outcome<()> {
    let output = command.output()?;
    if output.status.success() {
        return Ok(());
    }
    let program = command.get_program().to_string_lossy();
    Err(format!("{program}: {}: {}", output.status, String::from_utf8_lossy(&output.stderr).trim()).into())
}

/// Disk usage of the files below `path`, in bytes of allocated blocks. Ignores files that are deleted meanwhile.
pub fn bytes_on_disk(path: &Path) -> io::Result<u64> {
    let mut bytes = 0;
    visit(path, &mut |metadata| bytes += metadata.blocks() * 512)?;
    Ok(bytes)
}

/// Time of the last modification below `path`, in nanoseconds since the Unix epoch.
pub fn changed_last(path: &Path) -> io::Result<i64> {
    let mut last = 0;
    visit(path, &mut |metadata| last = last.max(metadata.mtime() * 1_000_000_000 + metadata.mtime_nsec()))?;
    Ok(last)
}

fn visit(path: &Path, see: &mut impl FnMut(&std::fs::Metadata)) -> io::Result<()> {
    let entries = match std::fs::read_dir(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        entries => entries?,
    };
    for entry in entries {
        let entry = entry?;
        match entry.metadata() {
            Ok(metadata) if metadata.is_dir() => visit(&entry.path(), see)?,
            Ok(metadata) => see(&metadata),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => return Err(error),
        }
    }
    Ok(())
}
