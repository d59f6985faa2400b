//! The user's program, and the signals that end a run.

use std::ffi::OsString;
use std::io;
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::path::Path;
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use tokio::process::{Child, Command};
use tokio::signal::unix::{Signal, SignalKind, signal};

use crate::cluster::{Cluster, POLL_INTERVAL};
use crate::error::Error;
use crate::guard::{self, Guard};

/// After this time, a program that ignores SIGTERM is killed.
const STOP_TIMEOUT: Duration = Duration::from_secs(10);

/// A running program. Its process group is killed when this value is dropped.
pub struct Program {
    child: Child,
    group: u32,
    guard: Guard,
}

impl Program {
    /// Starts a program with the addresses of `cluster` in its environment. Returns `None` if `words` is empty.
    ///
    /// # Errors
    ///
    /// [`Error::Usage`] if it cannot be started.
    pub fn start(cluster: &Cluster, words: &[OsString], stdout: Stdio) -> Result<Option<Self>, Error> {
        let Some((name, arguments)) = words.split_first() else { return Ok(None) };
        let redis = cluster.addresses(|ports| Some(ports.redis));
        let scheme = if cluster.options.client.connector.is_encrypted() { "rediss" } else { "redis" };
        let mut command = cluster.command(name);
        command.args(arguments).stdin(Stdio::null()).stdout(stdout).process_group(0);
        command
            // A saved profile must not send the program to another cluster.
            .env_remove("MILLSTREAM_PROFILE")
            .env("MILLSTREAM_LOCAL_DIR", cluster.data_dir())
            .env("MILLSTREAM_ENDPOINTS", cluster.endpoints().join(","))
            .env("MILLSTREAM_REDIS_ADDRESSES", redis.join(","))
            .env("MILLSTREAM_SENTINEL_ADDRESSES", cluster.addresses(|ports| ports.sentinel).join(","))
            .envs(redis.first().map(|address| ("REDIS_URL", format!("{scheme}://{address}"))));
        let child = Command::from(command).kill_on_drop(true).spawn();
        let child = child.map_err(|error| Error::Usage(format!("cannot start {}: {error}", name.display())))?;
        let group = child.id().ok_or_else(|| io::Error::other("the program has no process id"))?;
        Ok(Some(Self { child, group, guard: Guard::of_group(group)? }))
    }

    /// Waits for the exit.
    pub async fn wait(&mut self) -> io::Result<ExitStatus> {
        self.child.wait().await
    }

    /// Its processes, whose ids stay valid while this value lives.
    pub(crate) fn group(&self) -> Group {
        Group { id: self.group as i32, guard: self.guard.id() as i32 }
    }

    /// Sends SIGKILL to the process group, and waits for the exit.
    pub(crate) async fn kill(&mut self) -> io::Result<ExitStatus> {
        guard::signal(-(self.group as i32), libc::SIGKILL);
        self.child.wait().await
    }

    /// Sends SIGTERM to the process group, and kills the group if one of its processes still runs after 10 s.
    pub async fn stop(&mut self) -> io::Result<ExitStatus> {
        guard::signal(-(self.group as i32), libc::SIGTERM);
        let ended = async {
            let _ = self.child.wait().await;
            // A shell ends at once, while the worker that it has started still settles its entries.
            while 1 < members(self.group) {
                tokio::time::sleep(5 * POLL_INTERVAL).await;
            }
        };
        if tokio::time::timeout(STOP_TIMEOUT, ended).await.is_err() {
            guard::signal(-(self.group as i32), libc::SIGKILL);
            self.child.wait().await?;
            // Also if a shell has ended, and only its worker had to be killed.
            return Ok(ExitStatus::from_raw(libc::SIGKILL));
        }
        self.child.wait().await
    }
}

/// The process group of a [`Program`].
#[derive(Clone, Copy)]
pub(crate) struct Group {
    id: i32,
    guard: i32,
}

/// A process group that is stopped while this value lives.
pub(crate) struct Stopped(Group);

impl Group {
    pub(crate) fn stop(self) -> Stopped {
        guard::signal(-self.id, libc::SIGSTOP);
        // It must still act if this process is killed.
        guard::signal(self.guard, libc::SIGCONT);
        Stopped(self)
    }
}

impl Drop for Stopped {
    fn drop(&mut self) {
        guard::signal(-self.0.id, libc::SIGCONT);
    }
}

/// The number of running processes in a group, including its guard.
fn members(group: u32) -> usize {
    // A minimal Linux has no `ps`, and other systems have no `/proc`.
    if !Path::new("/proc/self/stat").exists() {
        let listing = std::process::Command::new("ps").args(["-A", "-o", "pgid=", "-o", "stat="]).output();
        let listing = listing.map(|output| output.stdout).unwrap_or_default();
        let is_member = |line: &&str| {
            let mut fields = line.split_whitespace();
            fields.next() == Some(&group.to_string()) && fields.next().is_some_and(|state| !state.starts_with('Z'))
        };
        return String::from_utf8_lossy(&listing).lines().filter(is_member).count();
    }
    let is_member = |process: &std::fs::DirEntry| {
        let stat = std::fs::read_to_string(process.path().join("stat")).unwrap_or_default();
        // The state, the parent and the group follow the name, which may contain anything.
        let mut fields = stat.rsplit(')').next().unwrap_or_default().split_whitespace();
        fields.next() != Some("Z") && fields.nth(1).and_then(|id| id.parse().ok()) == Some(group)
    };
    std::fs::read_dir("/proc").into_iter().flatten().flatten().filter(is_member).count()
}

impl Drop for Program {
    fn drop(&mut self) {
        // The guard cannot act if the user has stopped the whole group.
        guard::signal(-(self.group as i32), libc::SIGKILL);
    }
}

/// SIGINT, SIGTERM and SIGHUP, from the creation of this value on.
pub struct Signals(Signal, Signal, Option<Signal>);

impl Signals {
    /// Installs the handlers.
    pub fn new() -> io::Result<Self> {
        // SAFETY: SIG_IGN is no function that could be called.
        let is_under_nohup = unsafe { libc::signal(libc::SIGHUP, libc::SIG_IGN) } == libc::SIG_IGN;
        let hangup = (!is_under_nohup).then(|| signal(SignalKind::hangup())).transpose()?;
        Ok(Self(signal(SignalKind::interrupt())?, signal(SignalKind::terminate())?, hangup))
    }

    /// Runs `work`, or drops it and returns [`Error::Interrupted`] at the next signal.
    pub async fn or_interrupted<T>(&mut self, work: impl Future<Output = T>) -> Result<T, Error> {
        tokio::select! {
            result = work => Ok(result),
            _ = self.0.recv() => Err(Error::Interrupted),
            Some(()) = async { self.2.as_mut()?.recv().await } => Err(Error::Interrupted),
            _ = self.1.recv() => Err(Error::Interrupted),
        }
    }
}
