//! Runs real nodes as processes, on real files and in real time.
//!
//! This covers what the simulation cannot: the behaviour of this kernel and file system, and the use of memory, disk
//! and time. Only the random choices repeat with the seed. [`node`] runs processes, and [`disk`] provides file systems
//! whose power can be cut. The binaries `bounds` and `hosts` use them.
//!
//! Processes and mounts are removed when their values are dropped, also after a panic and, through
//! [`until_interrupted`], on Ctrl-C. If the program itself is killed, the kernel kills the nodes and removes the
//! mounts with the namespace of `hosts`. The next run removes the files.

use std::future::Future;
use std::io;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::{Duration, Instant};

use tokio::signal::unix::{SignalKind, signal};

pub mod disk;
pub mod linux;
pub mod node;

/// Any error ends the run and is printed.
pub type Outcome<T> = Result<T, Box<dyn std::error::Error + Send + Sync>>;

/// Polling interval of [`wait_for`].
pub const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Prints what was not tested and why, and returns the exit code that the gate reports as skipped.
pub fn skipped(reason: &str) -> ExitCode {
    println!("skipped: {reason}");
    ExitCode::from(77)
}

/// A temporary directory, removed with its content on drop.
pub struct Scratch(PathBuf);

impl Scratch {
    /// Creates `<name>-<process id>` in `parent`, after removing the directories of killed runs.
    pub fn create(parent: &Path, name: &str) -> io::Result<Self> {
        std::fs::create_dir_all(parent)?;
        remove_left_overs(parent, name)?;
        let path = parent.join(format!("{name}-{}", std::process::id()));
        std::fs::create_dir(&path)?;
        Ok(Self(path))
    }

    pub fn path(&self) -> &Path {
        &self.0
    }

    /// Keeps the directory.
    pub fn keep(self) -> PathBuf {
        let path = self.0.clone();
        std::mem::forget(self);
        path
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        if let Err(error) = std::fs::remove_dir_all(&self.0) {
            eprintln!("{} could not be removed: {error}", self.0.display());
        }
    }
}

fn remove_left_overs(parent: &Path, name: &str) -> io::Result<()> {
    for entry in std::fs::read_dir(parent)? {
        let entry = entry?;
        let left =
            entry.file_name().to_str().and_then(|found| found.strip_prefix(name)?.strip_prefix('-')?.parse().ok());
        let Some(pid) = left else { continue };
        let pid: u32 = pid;
        if pid != std::process::id() && !Path::new(&format!("/proc/{pid}")).exists() {
            std::fs::remove_dir_all(entry.path())?;
        }
    }
    Ok(())
}

/// A loopback address for node `id`, derived from this process's id so that no other program uses it. Ports of
/// localhost are not sufficient: while a node is down, the kernel may assign its port to an outgoing connection.
pub fn loopback(id: u64) -> Ipv4Addr {
    let pid = std::process::id();
    Ipv4Addr::new(127, 64 + (pid >> 8) as u8 % 128, pid as u8, id as u8)
}

/// Runs `work`. On SIGINT and SIGTERM it drops `work`, with the processes and mounts that belong to it.
pub async fn until_interrupted<T>(work: impl Future<Output = Outcome<T>>) -> Outcome<T> {
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    tokio::select! {
        outcome = work => outcome,
        _ = terminate.recv() => Err("asked to terminate".into()),
        _ = interrupt.recv() => Err("interrupted".into()),
    }
}

/// Polls `look` until it returns a value, for at most `timeout`.
pub async fn wait_for<T>(
    what: &str,
    timeout: Duration,
    mut look: impl AsyncFnMut() -> Outcome<Option<T>>,
) -> Outcome<T> {
    let start = Instant::now();
    loop {
        if let Some(found) = look().await? {
            return Ok(found);
        }
        if timeout < start.elapsed() {
            return Err(format!("no {what} within {} s", timeout.as_secs()).into());
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}
