//! The nodes: processes on hosts with an own network, disk and clock.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use millstream_process_tests::disk::{PowerSwitch, Volume};
use millstream_process_tests::node::{NodeProcess, NodeSpec, client, leader};
use millstream_process_tests::{Outcome, linux, wait_for};

use crate::clock::Clock;
use crate::network::{Network, address, launcher};

/// Number of members.
const NODES: usize = 3;
/// Size of a disk, in bytes. The image is sparse.
const DISK_BYTES: u64 = 2 << 30;
/// Time limit for an election, and for all nodes to serve again after a repair.
pub(crate) const RECOVERY: Duration = Duration::from_secs(60);
/// Time limit for a node to stop after SIGTERM.
const STOP: Duration = Duration::from_secs(30);
/// Small sizes, so that checkpoints, purged logs and snapshots occur within minutes, and replicas are compared often.
const ARGUMENTS: [&str; 10] = [
    "--log-segment-bytes",
    "2097152",
    "--log-entries-kept",
    "2000",
    "--log-bytes-kept",
    "4194304",
    "--checkpoint-entries",
    "3000",
    "--compare-interval-ms",
    "1000",
];

struct Host {
    // Dropped before the volume, which cannot be unmounted while the node runs.
    node: Option<NodeProcess>,
    spec: NodeSpec,
    volume: Volume,
    clock: Clock,
}

pub(crate) struct Cluster {
    pub(crate) network: Network,
    /// Contains the disks and the logs.
    directory: PathBuf,
    /// By number, from 1. One of them is a spare without a node.
    hosts: BTreeMap<usize, Host>,
    /// Hosts whose nodes are members.
    members: Vec<usize>,
    /// The greatest id of a node.
    last_id: u64,
}

impl Cluster {
    /// Creates hosts for the nodes and a spare one, but starts no node. Without a library for it, the clocks
    /// cannot be moved.
    pub(crate) fn create(directory: &Path, program: &Path, engine: &str, faketime: Option<&Path>) -> Outcome<Self> {
        let network = Network::create(NODES + 1)?;
        let members: Vec<_> = (1..=NODES).map(|host| (host as u64, address(host))).collect();
        let mut hosts = BTreeMap::new();
        for number in 1..=NODES + 1 {
            let volume = Volume::create(&directory.join(format!("disk-{number}")), DISK_BYTES)?;
            let clock = Clock::create(directory.join(format!("clock-{number}")))?;
            let mut launcher = launcher(number);
            launcher.extend(["env", "MILLSTREAM_INSECURE=true"].map(str::to_owned));
            launcher.extend(faketime.map(|library| clock.environment(library)).unwrap_or_default());
            let spec = NodeSpec {
                program: program.to_owned(),
                launcher,
                id: number as u64,
                address: address(number),
                data_dir: volume.path().join(format!("node-{number}")),
                members: members.clone(),
                engine: engine.to_owned(),
                arguments: Vec::new(),
                log: directory.join(format!("host-{number}.log")),
            };
            hosts.insert(number, Host { node: None, spec, volume, clock });
        }
        let directory = directory.to_owned();
        Ok(Self { network, directory, hosts, members: (1..=NODES).collect(), last_id: NODES as u64 })
    }

    /// Client endpoints of all hosts, also of the spare one.
    pub(crate) fn endpoints(&self) -> Vec<String> {
        self.hosts.values().map(|host| host.spec.endpoint()).collect()
    }

    /// Client endpoints of the members.
    pub(crate) fn member_endpoints(&self) -> Vec<String> {
        self.members.iter().map(|host| self.hosts[host].spec.endpoint()).collect()
    }

    /// The hosts of the members.
    pub(crate) fn members(&self) -> Vec<usize> {
        self.members.clone()
    }

    pub(crate) fn spec(&self, host: usize) -> &NodeSpec {
        &self.hosts[&host].spec
    }

    /// The host of the leader.
    pub(crate) async fn leader(&self) -> Outcome<usize> {
        let (endpoint, _) = leader(&self.member_endpoints(), RECOVERY).await?;
        let host = self.members.iter().find(|host| self.hosts[host].spec.endpoint() == endpoint);
        Ok(*host.ok_or("the leader is not a member")?)
    }

    /// Starts the node of a host, if it does not run.
    pub(crate) fn run(&mut self, number: usize) -> Outcome<()> {
        self.run_with(number, &ARGUMENTS)
    }

    /// Like [`Self::run`], with other arguments in place of [`ARGUMENTS`].
    pub(crate) fn run_with(&mut self, number: usize, arguments: &[&str]) -> Outcome<()> {
        let host = self.host(number)?;
        if host.node.is_none() {
            let mut spec = host.spec.clone();
            spec.arguments.extend(arguments.iter().map(ToString::to_string));
            host.node = Some(spec.start()?);
        }
        Ok(())
    }

    pub(crate) fn kill(&mut self, number: usize) -> Outcome<()> {
        if let Some(mut node) = self.host(number)?.node.take() {
            node.kill()?;
        }
        Ok(())
    }

    /// Stops the node of a host with SIGTERM.
    pub(crate) async fn stop(&mut self, number: usize) -> Outcome<()> {
        if let Some(mut node) = self.host(number)?.node.take() {
            node.stop(STOP).await?;
        }
        Ok(())
    }

    /// Sends SIGSTOP or SIGCONT.
    pub(crate) fn pause(&mut self, number: usize, pause: bool) -> Outcome<()> {
        let Some(node) = &self.host(number)?.node else { return Ok(()) };
        let signal = if pause { libc::SIGSTOP } else { libc::SIGCONT };
        // SAFETY: a plain system call. The child was not waited for, so its process id is still its own.
        if unsafe { libc::kill(node.pid() as libc::pid_t, signal) } != 0 {
            return Err(io::Error::last_os_error().into());
        }
        Ok(())
    }

    /// Cuts the power of these hosts and kills the node of `killed`, all at the same time. The disks can be used again
    /// afterwards.
    pub(crate) fn cut_power(&mut self, hosts: &[usize], killed: Option<usize>) -> Outcome<()> {
        let switches = hosts.iter().map(|host| Ok(self.hosts[host].volume.switch()?));
        let switches = switches.collect::<Outcome<Vec<PowerSwitch>>>()?;
        PowerSwitch::cut(&switches)?;
        for host in hosts.iter().chain(&killed) {
            if let Some(node) = &mut self.host(*host)?.node {
                node.strike()?;
            }
        }
        drop(switches);
        hosts.iter().chain(&killed).try_for_each(|host| self.kill(*host))?;
        for host in hosts {
            let volume = &mut self.host(*host)?.volume;
            volume.unmount()?;
            volume.mount()?;
        }
        Ok(())
    }

    /// Fills the disk of a host up to `left` bytes.
    pub(crate) fn fill_disk(&mut self, number: usize, left: u64) -> Outcome<()> {
        let path = self.ballast(number)?;
        let free = free_bytes(&path.with_file_name(""))?;
        let bytes = free.saturating_sub(left).max(1);
        let file = File::create(&path)?;
        if let Err(error) = linux::allocate(&file, bytes) {
            // The node writes meanwhile, so the disk may be full before.
            if error.kind() != io::ErrorKind::StorageFull {
                return Err(error.into());
            }
        }
        Ok(())
    }

    /// Makes the space available again.
    pub(crate) fn empty_disk(&mut self, number: usize) -> Outcome<()> {
        Ok(std::fs::remove_file(self.ballast(number)?)?)
    }

    fn ballast(&mut self, number: usize) -> Outcome<PathBuf> {
        Ok(self.host(number)?.volume.path().join("ballast"))
    }

    /// Sets the difference of a host's wall clock from the real time, in seconds.
    pub(crate) fn set_clock(&mut self, number: usize, seconds: f64) -> Outcome<()> {
        self.host(number)?.clock.set(seconds)
    }

    /// Starts a new node on the spare host, with a new id and the program of the node that it replaces. It waits to be
    /// added to the cluster.
    pub(crate) fn join(&mut self, replaces: usize) -> Outcome<usize> {
        let spare = self.hosts.keys().copied().find(|host| !self.members.contains(host)).ok_or("no host is left")?;
        self.last_id += 1;
        let id = self.last_id;
        let program = self.spec(replaces).program.clone();
        let host = self.host(spare)?;
        if host.spec.data_dir.exists() {
            std::fs::remove_dir_all(&host.spec.data_dir)?;
        }
        let data_dir = host.volume.path().join(format!("node-{id}"));
        let arguments = vec!["--join".to_owned()];
        host.spec = NodeSpec { id, program, data_dir, members: Vec::new(), arguments, ..host.spec.clone() };
        self.run(spare)?;
        self.members.push(spare);
        Ok(spare)
    }

    /// Stops a node that the cluster has removed. Its host becomes the spare one.
    pub(crate) async fn leave(&mut self, host: usize) -> Outcome<()> {
        self.stop(host).await?;
        self.members.retain(|member| *member != host);
        Ok(())
    }

    /// Gives all nodes `--manual-upgrade` from their next start on.
    pub(crate) fn upgrade_manually(&mut self) {
        for host in self.hosts.values_mut() {
            host.spec.launcher.push("MILLSTREAM_MANUAL_UPGRADE=true".to_owned());
        }
    }

    /// Lets a host run another program from its next start on.
    pub(crate) fn install(&mut self, number: usize, program: &Path) -> Outcome<()> {
        self.host(number)?.spec.program = program.to_owned();
        Ok(())
    }

    /// Fails if a node has exited by itself.
    pub(crate) fn check(&mut self) -> Outcome<()> {
        self.hosts.values_mut().filter_map(|host| host.node.as_mut()).try_for_each(NodeProcess::check)
    }

    /// Waits until each member answers a linearizable read.
    pub(crate) async fn all_serve(&mut self) -> Outcome<()> {
        for host in self.members() {
            self.serves(host).await?;
        }
        Ok(())
    }

    /// Waits until the node of a host answers a linearizable read.
    pub(crate) async fn serves(&mut self, host: usize) -> Outcome<()> {
        let client = client(&[self.spec(host).endpoint()], Duration::from_secs(1))?;
        let what = format!("linearizable read from host {host}");
        wait_for(&what, RECOVERY, async || {
            self.check()?;
            Ok(client.list_streams("no such stream", None).await.ok().map(drop))
        })
        .await
    }

    /// The last lines of the log of each running node.
    pub(crate) fn logs(&self) -> Vec<String> {
        let nodes = self.hosts.values().filter_map(|host| host.node.as_ref());
        nodes.map(|node| format!("node {}:\n{}", node.spec().id, node.log_tail())).collect()
    }

    /// Copies logs and history to `folder`. With `disks`, it also kills the nodes and copies their disks.
    pub(crate) fn keep(&mut self, folder: &Path, disks: bool) -> Outcome<()> {
        std::fs::create_dir_all(folder)?;
        for file in std::fs::read_dir(&self.directory)? {
            let path = file?.path();
            if let Some(name) = path.file_name().filter(|_| path.extension().is_some_and(|end| end == "log")) {
                std::fs::copy(&path, folder.join(name))?;
            }
        }
        if disks {
            for (number, host) in &mut self.hosts {
                host.node = None;
                host.volume.copy_to(&folder.join(format!("disk-{number}.ext4")))?;
            }
        }
        Ok(())
    }

    fn host(&mut self, number: usize) -> Outcome<&mut Host> {
        self.hosts.get_mut(&number).ok_or_else(|| format!("there is no host {number}").into())
    }
}

/// Free bytes of the file system of `path`, including those reserved for root.
fn free_bytes(path: &Path) -> Outcome<u64> {
    let path = std::ffi::CString::new(path.as_os_str().as_encoded_bytes())?;
    // SAFETY: the structure consists of integers, for which zero is valid.
    let mut found: libc::statvfs = unsafe { std::mem::zeroed() };
    // SAFETY: both pointers are valid during the call.
    match unsafe { libc::statvfs(path.as_ptr(), &raw mut found) } {
        0 => Ok(found.f_bfree as u64 * found.f_frsize),
        _ => Err(io::Error::last_os_error().into()),
    }
}
