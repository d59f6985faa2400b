//! The real files of sled, which does not use the file system of its `World`.
//!
//! The data directory of such a node is a relative path. It names a directory on the simulated disk, with the log and the pointer to
//! the state, and also one in the [`WorkingDirectory`], with sled's files. So the trace contains no random path, and the invariants
//! can still read the log.

use std::path::{Path, PathBuf};
use std::{env, fs, io, thread};

use tempfile::TempDir;

/// A temporary directory that is the working directory of the process until it is dropped.
pub struct WorkingDirectory {
    directory: TempDir,
    previous: PathBuf,
}

impl WorkingDirectory {
    /// Creates the directory and changes to it.
    pub fn enter() -> io::Result<Self> {
        // On another thread, since the name must neither come from the simulation's random numbers nor change them.
        let created = thread::spawn(|| TempDir::with_prefix("millstream-sim-sled-")).join();
        let directory = created.map_err(|_| io::Error::other("no temporary directory could be created"))??;
        let previous = env::current_dir()?;
        env::set_current_dir(&directory)?;
        Ok(Self { directory, previous })
    }

    /// The files of the node with this data directory, which must be relative.
    pub fn files(&self, data_dir: &Path) -> RealFiles {
        assert!(data_dir.is_relative(), "real files stay in the temporary directory");
        RealFiles { data_dir: data_dir.to_owned(), real: self.directory.path().join(data_dir) }
    }
}

impl Drop for WorkingDirectory {
    fn drop(&mut self) {
        // Fails only if that directory was removed meanwhile.
        let _ = env::set_current_dir(&self.previous);
    }
}

/// The real files of a node. They follow the changes of directories on its simulated disk.
pub struct RealFiles {
    data_dir: PathBuf,
    real: PathBuf,
}

impl RealFiles {
    fn path(&self, simulated: &Path) -> Option<PathBuf> {
        Some(self.real.join(simulated.strip_prefix(&self.data_dir).ok()?))
    }

    pub(super) fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        match (self.path(from), self.path(to)) {
            (Some(from), Some(to)) if from.try_exists()? => fs::rename(from, to),
            _ => Ok(()),
        }
    }

    pub(super) fn remove_directory(&self, path: &Path) -> io::Result<()> {
        match self.path(path) {
            Some(path) if path.try_exists()? => fs::remove_dir_all(path),
            _ => Ok(()),
        }
    }

    pub(super) fn remove_all(&self) -> io::Result<()> {
        self.remove_directory(&self.data_dir)
    }

    /// Keeps what the kernel has received so far, as SIGKILL does. The destructors of a simulated process still run, and sled's
    /// flush its buffers. So each file is replaced by a copy, which their handles and locks do not reach.
    pub(super) fn kill_process(&self) -> io::Result<()> {
        if self.real.try_exists()? { replace_by_copy(&self.real) } else { Ok(()) }
    }
}

fn replace_by_copy(path: &Path) -> io::Result<()> {
    if path.is_dir() {
        let entries = fs::read_dir(path)?.collect::<io::Result<Vec<_>>>()?;
        return entries.iter().try_for_each(|entry| replace_by_copy(&entry.path()));
    }
    let mut original = fs::File::open(path)?;
    fs::remove_file(path)?;
    io::copy(&mut original, &mut fs::File::create_new(path)?).map(drop)
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use millstream_node::world::Fs;

    use super::*;
    use crate::disk::Disk;
    use crate::entropy::Rng;

    /// A disk whose directory `data/1` has the real file `db`.
    fn disk() -> (Disk, TempDir, fs::File) {
        let real = TempDir::new().expect("created");
        let disk = Disk::new("n1", Rng::stream(1, "disk"), None);
        disk.attach(RealFiles { data_dir: "data".into(), real: real.path().to_owned() });
        disk.mount().create_dir_all(Path::new("data/1")).expect("created");
        fs::create_dir(real.path().join("1")).expect("created");
        let file = fs::File::create(real.path().join("1/db")).expect("created");
        (disk, real, file)
    }

    #[test]
    fn a_killed_process_changes_nothing() {
        let (disk, real, mut file) = disk();
        let process = disk.mount();
        file.write_all(b"written").expect("written");
        disk.kill_process();
        file.write_all(b", and flushed by a destructor").expect("written");
        assert!(process.remove_dir_all(Path::new("data/1")).is_err());
        assert_eq!(fs::read(real.path().join("1/db")).expect("kept"), b"written");
    }

    #[test]
    fn real_files_follow_their_directory() {
        let (disk, real, _) = disk();
        disk.mount().rename(Path::new("data/1"), Path::new("data/2")).expect("renamed");
        assert!(real.path().join("2/db").exists());
        disk.mount().remove_dir_all(Path::new("data/2")).expect("removed");
        assert!(!real.path().join("2").exists());
        disk.replace();
        assert!(!real.path().exists());
    }
}
