//! The user's program, and the signals that end a run.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::hash::{BuildHasher, RandomState};
use std::io;
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use tokio::process::{Child, Command};
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::time::{Instant, sleep, timeout};

use crate::cluster::{Cluster, POLL_INTERVAL};
use crate::error::Error;
use crate::guard::{self, Guard};
use crate::processes::{self, Process};

/// After this time, a program that ignores SIGTERM is killed.
const STOP_TIMEOUT: Duration = Duration::from_secs(10);
/// The descendants of a program inherit this variable with a random value, so they are found even after their parents have ended.
const MARK: &str = "CHAOS_PROGRAM_ID";

/// A running program. Its process group and its descendants are killed when this value is dropped.
pub struct Program {
    child: Child,
    group: u32,
    guard: Guard,
    /// The value of [`MARK`].
    mark: Option<u64>,
}

impl Program {
    /// Starts a program with the addresses of `cluster` in its environment. Returns `None` if `words` is empty.
    ///
    /// # Errors
    ///
    /// [`Error::Usage`] if it cannot be started.
    pub fn start(cluster: &Cluster, words: &[OsString], stdout: Stdio) -> Result<Option<Self>, Error> {
        Self::start_with(cluster, words, stdout, false)
    }

    /// `ends_orphans`: on Linux, descendants whose parents have ended also belong to the program. Otherwise a daemon outlives it.
    pub(crate) fn start_with(
        cluster: &Cluster,
        words: &[OsString],
        stdout: Stdio,
        ends_orphans: bool,
    ) -> Result<Option<Self>, Error> {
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
        let mark = ends_orphans.then(|| RandomState::new().hash_one(()));
        command.envs(mark.map(|mark| (MARK, mark.to_string())));
        let child = Command::from(command).kill_on_drop(true).spawn();
        let child = child.map_err(|error| Error::Usage(format!("cannot start {}: {error}", name.display())))?;
        let group = child.id().ok_or_else(|| io::Error::other("the program has no process id"))?;
        Ok(Some(Self { child, group, guard: Guard::of_group(group)?, mark }))
    }

    /// Waits for the exit.
    pub async fn wait(&mut self) -> io::Result<ExitStatus> {
        self.child.wait().await
    }

    /// Its process group, whose id stays valid while this value lives.
    fn group(&self) -> Group {
        Group { ids: BTreeSet::from([self.group]), guard: self.guard.id(), mark: self.mark }
    }

    /// Sends SIGKILL to the process group and its descendants, and waits for the exit.
    pub(crate) async fn kill(&mut self) -> io::Result<ExitStatus> {
        self.group().with_descendants().signal(libc::SIGKILL);
        self.child.wait().await
    }

    /// Sends SIGTERM to the process group, and kills the group if one of its processes still runs after 10 s. Descendants in other
    /// groups may be shielded on purpose, so they are stopped afterwards, and do not affect the status.
    pub async fn stop(&mut self) -> io::Result<ExitStatus> {
        let mut descendants = self.group().with_descendants();
        descendants.ids.remove(&self.group);
        let has_stopped = self.group().terminate().await;
        // Without a list of processes, nothing was waited for.
        let status = match timeout(STOP_TIMEOUT, self.child.wait()).await {
            Ok(status) => status?,
            Err(_) => self.kill().await?,
        };
        if descendants.retain_running() {
            descendants.terminate().await;
        }
        // Also if a shell has ended, and only its worker had to be killed.
        Ok(if has_stopped { status } else { ExitStatus::from_raw(libc::SIGKILL) })
    }
}

/// The process groups of a [`Program`].
#[derive(Clone)]
struct Group {
    ids: BTreeSet<u32>,
    guard: u32,
    mark: Option<u64>,
}

impl Group {
    /// Adds the groups that descendants lead now, as `timeout` does in a script. Nothing reserves their ids, so use the result at once.
    fn with_descendants(&self) -> Self {
        let (processes, mut group) = (processes::running(), self.clone());
        if let Some(variable) = self.mark.map(|mark| format!("{MARK}={mark}")) {
            // For `kill`, the groups 0 and 1 would mean this process and all processes.
            group
                .ids
                .extend(processes.iter().filter(|it| 1 < it.group && it.has_variable(&variable)).map(|it| it.group));
        }
        loop {
            let is_member = |pid| processes.iter().any(|it| it.id == pid && group.ids.contains(&it.group));
            let leads = |it: &&Process| it.id == it.group && !group.ids.contains(&it.id) && is_member(it.parent);
            let Some(leader) = processes.iter().find(leads) else { return group };
            group.ids.insert(leader.id);
        }
    }

    /// Forgets the groups in which nothing but the guard runs, and returns whether one is left.
    fn retain_running(&mut self) -> bool {
        let processes = processes::running();
        self.ids.retain(|id| processes.iter().any(|it| it.group == *id && it.id != self.guard));
        !self.ids.is_empty()
    }

    /// Sends SIGTERM, and waits for all processes: a shell ends at once, while the worker that it has started still settles its entries.
    /// Returns false if they had to be killed.
    async fn terminate(mut self) -> bool {
        self.signal(libc::SIGTERM);
        let deadline = Instant::now() + STOP_TIMEOUT;
        while self.retain_running() {
            if deadline <= Instant::now() {
                self.signal(libc::SIGKILL);
                return false;
            }
            sleep(5 * POLL_INTERVAL).await;
        }
        true
    }

    fn signal(&self, signal: libc::c_int) {
        self.ids.iter().for_each(|id| guard::signal(-(*id as i32), signal));
    }
}

impl Drop for Program {
    fn drop(&mut self) {
        // The guard cannot act if the user has stopped the whole group.
        self.group().with_descendants().signal(libc::SIGKILL);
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
