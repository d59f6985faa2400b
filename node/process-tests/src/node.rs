//! Runs a node as a process.

use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::net::Ipv4Addr;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

use millstream_client::{Client, ClientOptions, NodeRole, NodeStatus};

use crate::{Outcome, POLL_INTERVAL, wait_for};

/// Ports are the same for every node; the addresses differ.
const CLIENT_PORT: u16 = 7420;
const PEER_PORT: u16 = 7421;
const RESP_PORT: u16 = 7379;
/// Bytes of a node's log shown with an error.
const LOG_SHOWN: u64 = 3_000;

/// Command line of a node.
#[derive(Debug, Clone)]
pub struct NodeSpec {
    pub program: PathBuf,
    /// A program with its arguments that replaces itself by the node, such as `nsenter`; empty: none.
    pub launcher: Vec<String>,
    pub id: u64,
    /// See [`loopback`](crate::loopback).
    pub address: Ipv4Addr,
    pub data_dir: PathBuf,
    /// Initial members; if empty, the node forms a cluster by itself.
    pub members: Vec<(u64, Ipv4Addr)>,
    /// Value of `--engine`.
    pub engine: String,
    /// Additional arguments.
    pub arguments: Vec<String>,
    /// File to which standard error is appended.
    pub log: PathBuf,
}

impl NodeSpec {
    /// Client address, as `host:port`.
    pub fn endpoint(&self) -> String {
        format!("{}:{CLIENT_PORT}", self.address)
    }

    /// RESP address, as `host:port`.
    pub fn resp_address(&self) -> String {
        format!("{}:{RESP_PORT}", self.address)
    }

    /// Peer address, as `host:port`.
    pub fn peer_address(&self) -> String {
        format!("{}:{PEER_PORT}", self.address)
    }

    /// Starts the process. Must be called on the main thread, since the kernel kills the node when the thread that
    /// started it exits.
    pub fn start(&self) -> io::Result<NodeProcess> {
        let log = File::options().create(true).append(true).open(&self.log)?;
        let peer = self.peer_address();
        let mut command = match self.launcher.split_first() {
            None => Command::new(&self.program),
            Some((launcher, arguments)) => {
                let mut command = Command::new(launcher);
                command.args(arguments).arg(&self.program);
                command
            }
        };
        command.arg("--node-id").arg(self.id.to_string()).arg("--data-dir").arg(&self.data_dir);
        command.args(["--listen", &self.endpoint(), "--peer-listen", &peer, "--engine", &self.engine]);
        command.args(["--resp-listen", &self.resp_address()]);
        if !self.members.is_empty() {
            let members = self.members.iter().map(|(id, address)| format!("{id}={address}:{PEER_PORT}"));
            command.arg("--initial-members").arg(members.collect::<Vec<_>>().join(","));
        }
        command.args(&self.arguments).stdin(Stdio::null()).stdout(Stdio::null()).stderr(log).env("NO_COLOR", "1");
        // SAFETY: prctl is async-signal-safe and changes only attributes of this process.
        unsafe { command.pre_exec(crate::linux::die_with_parent) };
        Ok(NodeProcess { child: command.spawn()?, spec: self.clone(), started: Instant::now() })
    }
}

/// `given`, or `millstream-node` beside this executable.
pub fn program(given: Option<&Path>) -> Outcome<PathBuf> {
    let beside = || Ok::<_, io::Error>(std::env::current_exe()?.with_file_name("millstream-node"));
    let path = given.map_or_else(beside, |given| Ok(given.to_owned()))?;
    if path.is_file() {
        return Ok(path);
    }
    Err(format!("{} is missing: cargo build --release -p millstream-node, or name it with --node", path.display())
        .into())
}

/// A running node, killed on drop.
pub struct NodeProcess {
    child: Child,
    spec: NodeSpec,
    started: Instant,
}

/// Resident memory of a process, in bytes.
#[derive(Debug, Clone, Copy, Default)]
pub struct Memory {
    pub now: u64,
    pub peak: u64,
}

impl NodeProcess {
    pub fn spec(&self) -> &NodeSpec {
        &self.spec
    }

    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    pub fn started(&self) -> Instant {
        self.started
    }

    /// Sends SIGKILL and waits for the exit.
    pub fn kill(&mut self) -> io::Result<()> {
        self.child.kill()?;
        self.child.wait().map(drop)
    }

    /// Sends SIGKILL without waiting for the exit.
    pub fn strike(&mut self) -> io::Result<()> {
        self.child.kill()
    }

    /// Sends SIGTERM and waits at most `timeout` for the exit.
    pub async fn stop(&mut self, timeout: Duration) -> Outcome<()> {
        // SAFETY: a plain system call. The child was not waited for, so its process id is still its own.
        if unsafe { libc::kill(self.child.id() as libc::pid_t, libc::SIGTERM) } != 0 {
            return Err(io::Error::last_os_error().into());
        }
        let start = Instant::now();
        while start.elapsed() < timeout {
            match self.child.try_wait()? {
                Some(status) if status.success() => return Ok(()),
                Some(status) => return Err(self.ended(status)),
                None => tokio::time::sleep(POLL_INTERVAL / 4).await,
            }
        }
        Err(format!("node {} did not stop within {} s", self.spec.id, timeout.as_secs()).into())
    }

    /// Fails with the end of the log if the process has exited.
    pub fn check(&mut self) -> Outcome<()> {
        match self.child.try_wait()? {
            None => Ok(()),
            Some(status) => Err(self.ended(status)),
        }
    }

    fn ended(&self, status: ExitStatus) -> Box<dyn std::error::Error + Send + Sync> {
        format!("node {} has exited ({status}); the end of its log:\n{}", self.spec.id, self.log_tail()).into()
    }

    /// Last bytes of the log.
    pub fn log_tail(&self) -> String {
        let read = || -> io::Result<String> {
            let mut file = File::open(&self.spec.log)?;
            let length = file.metadata()?.len();
            file.seek(SeekFrom::Start(length.saturating_sub(LOG_SHOWN)))?;
            let mut tail = Vec::new();
            file.read_to_end(&mut tail)?;
            Ok(String::from_utf8_lossy(&tail).into_owned())
        };
        read().unwrap_or_else(|error| format!("(its log cannot be read: {error})"))
    }

    pub fn memory(&self) -> io::Result<Memory> {
        let status = std::fs::read_to_string(format!("/proc/{}/status", self.pid()))?;
        let bytes = |name: &str| {
            let line = status.lines().find_map(|line| line.strip_prefix(name))?;
            line.trim().strip_suffix(" kB")?.parse::<u64>().ok().map(|kib| kib << 10)
        };
        match (bytes("VmRSS:"), bytes("VmHWM:")) {
            (Some(now), Some(peak)) => Ok(Memory { now, peak }),
            _ => Err(io::Error::other("/proc has no memory figures for the process")),
        }
    }

    /// CPU time used so far.
    pub fn cpu(&self) -> io::Result<Duration> {
        let stat = std::fs::read_to_string(format!("/proc/{}/stat", self.pid()))?;
        // Fields 14 and 15 of proc(5), in ticks of 10 ms. They follow the name in parentheses, which may contain
        // anything.
        let fields = stat.rsplit_once(')').map_or("", |(_, rest)| rest);
        let ticks =
            fields.split_whitespace().skip(11).take(2).map(|ticks| ticks.parse::<u64>().unwrap_or(0)).sum::<u64>();
        Ok(Duration::from_millis(10 * ticks))
    }

    /// Waits until the node answers a linearizable read. Returns the time since its start.
    pub async fn ready(&mut self, timeout: Duration) -> Outcome<Duration> {
        let client = client(&[self.spec.endpoint()], Duration::from_secs(1))?;
        loop {
            self.check()?;
            if client.list_streams("no such stream", None).await.is_ok() {
                return Ok(self.started.elapsed());
            }
            if timeout < self.started.elapsed() {
                return Err(format!("node {} does not serve after {} s", self.spec.id, timeout.as_secs()).into());
            }
            tokio::time::sleep(POLL_INTERVAL / 4).await;
        }
    }
}

impl Drop for NodeProcess {
    fn drop(&mut self) {
        // The process may have exited already.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

pub fn client(endpoints: &[String], deadline: Duration) -> Outcome<Client> {
    Ok(Client::connect(ClientOptions { deadline, ..ClientOptions::new(endpoints) })?)
}

/// Waits for a leader. Returns its endpoint and status.
pub async fn leader(endpoints: &[String], timeout: Duration) -> Outcome<(String, NodeStatus)> {
    let client = client(endpoints, Duration::from_secs(1))?;
    wait_for("leader", timeout, async || {
        for endpoint in endpoints {
            if let Ok(status) = client.status(endpoint).await
                && status.role() == NodeRole::Leader
            {
                return Ok(Some((endpoint.clone(), status)));
            }
        }
        Ok(None)
    })
    .await
}

/// Waits until all these nodes have applied the same log, and returns its last index. Fails at once if their states
/// differ at the same index.
pub async fn agreed(endpoints: &[String], timeout: Duration) -> Outcome<u64> {
    let client = client(endpoints, Duration::from_secs(1))?;
    wait_for("agreement of the nodes", timeout, async || {
        let mut first: Option<NodeStatus> = None;
        for endpoint in endpoints {
            let Ok(status) = client.status(endpoint).await else { return Ok(None) };
            let first = first.get_or_insert_with(|| status.clone());
            if status.applied_index != first.applied_index || status.leader_id == 0 {
                return Ok(None);
            }
            if status.state_digest != first.state_digest || status.state_digest.is_empty() {
                let index = status.applied_index;
                let ours = &first.state_digest;
                let theirs = &status.state_digest;
                let nodes = (first.node_id, status.node_id);
                return Err(
                    format!("at index {index} the nodes {nodes:?} have the digests {ours:?}, {theirs:?}").into()
                );
            }
        }
        Ok(first.map(|status| status.applied_index))
    })
    .await
}
