//! The process of a node, with its files and its proxies.

use std::fs::{self, File};
use std::io::{self, Read, Seek, SeekFrom};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::net::TcpStream;
use tokio::task::JoinSet;

use crate::guard;
use crate::network::ports::{Port, Ports};
use crate::network::protocols::Service;
use crate::network::proxy::{self, Network};

pub(crate) struct Node {
    /// From 1. It is also the node's id, until its data is wiped.
    pub(crate) number: usize,
    pub(crate) data_dir: PathBuf,
    pub(crate) ports: Ports,
    network: Arc<Network>,
    process: Mutex<Option<Process>>,
}

struct Process {
    child: Child,
    /// The lab has told it to end, and waits for that.
    is_ending: bool,
    _proxies: JoinSet<()>,
}

impl Node {
    pub(crate) fn new(number: usize, data_dir: PathBuf, ports: Ports, network: Arc<Network>) -> Self {
        Self { number, data_dir, ports, network, process: Mutex::default() }
    }

    /// A file beside the node's data, such as `1.pid`.
    pub(crate) fn file(&self, extension: &str) -> PathBuf {
        self.data_dir.with_extension(extension)
    }

    /// Removes such a file, and returns whether it existed.
    pub(crate) fn take_file(&self, extension: &str) -> bool {
        fs::remove_file(self.file(extension)).is_ok()
    }

    /// Whether the node was removed from the cluster, which is permanent.
    pub(crate) fn is_removed(&self) -> bool {
        self.file("removed").exists()
    }

    /// `None` while the node is down.
    pub(crate) fn pid(&self) -> Option<u32> {
        self.process.lock().as_ref().map(|process| process.child.id())
    }

    /// The servers that can have a proxy, by the prefix of their flags.
    fn servers(&self) -> impl Iterator<Item = (&'static str, Port)> {
        let Ports { grpc, peer, redis, sentinel, console, .. } = self.ports;
        let optional = [sentinel.map(|port| ("sentinel-", port)), console.map(|port| ("console-", port))];
        [("", grpc), ("peer-", peer), ("resp-", redis)].into_iter().chain(optional.into_iter().flatten())
    }

    /// Adds the node's directory and addresses to `command`, and starts it. Clients learn the addresses with `host`, if it is given.
    pub(crate) fn start(&self, mut command: Command, host: Option<&str>) -> io::Result<()> {
        let mut proxies = JoinSet::new();
        command.arg("--data-dir").arg(&self.data_dir).arg(format!("--http-listen={}", self.ports.metrics));
        for (prefix, port) in self.servers() {
            command.arg(format!("--{prefix}listen={}", port.direct));
            match (prefix, host) {
                ("console-", _) => command.args(host.map(|host| format!("--console-host={host}"))),
                ("peer-", _) | (_, None) => command.arg(format!("--{prefix}advertise={}", port.advertised)),
                (_, Some(host)) => command.arg(format!("--{prefix}advertise={host}:{}", port.advertised.port())),
            };
            if port.direct != port.advertised {
                let service = match prefix {
                    "" => Service::Api,
                    "resp-" => Service::Redis,
                    "peer-" => Service::Peers,
                    _ => Service::Other,
                };
                proxies.spawn(proxy::serve(self.network.clone(), self.number, port, service));
            }
        }
        self.take_file("start");
        self.take_file("kill");
        let log = File::options().create(true).append(true).open(self.file("log"))?;
        // A proxy must know the process when its first connection arrives.
        let mut pids = self.network.owners.pids.lock();
        let child = command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log).spawn()?;
        let pid = *pids[self.number - 1].insert(child.id());
        drop(pids);
        *self.process.lock() = Some(Process { child, is_ending: false, _proxies: proxies });
        // A reader never finds an empty file.
        fs::write(self.file("pid-next"), format!("{pid}\n"))?;
        fs::rename(self.file("pid-next"), self.file("pid"))
    }

    /// Does nothing while the node is down.
    pub(crate) fn signal(&self, signal: libc::c_int) {
        if let Some(process) = &mut *self.process.lock() {
            process.is_ending |= matches!(signal, libc::SIGKILL | libc::SIGTERM);
            guard::signal(process.child.id() as i32, signal);
        }
    }

    pub(crate) fn is_ending(&self) -> bool {
        self.process.lock().as_ref().is_some_and(|process| process.is_ending)
    }

    /// Returns once how the process has ended.
    pub(crate) fn try_wait(&self) -> Option<ExitStatus> {
        let mut process = self.process.lock();
        let status = process.as_mut()?.child.try_wait().ok()??;
        *process = None;
        self.network.owners.pids.lock()[self.number - 1] = None;
        self.take_file("pid");
        Some(status)
    }

    /// Whether all ports for clients accept connections.
    pub(crate) async fn listens(&self) -> bool {
        let proxied = self.servers().filter(|(prefix, _)| *prefix != "peer-").map(|(_, port)| port.advertised);
        let addresses: Vec<SocketAddr> = proxied.chain([self.ports.metrics]).collect();
        futures::future::try_join_all(addresses.into_iter().map(TcpStream::connect)).await.is_ok()
    }

    /// The last lines of the log.
    pub(crate) fn log_tail(&self) -> String {
        let mut tail = Vec::new();
        let _ = File::open(self.file("log")).and_then(|mut file| {
            file.seek(SeekFrom::Start(file.metadata()?.len().saturating_sub(2_000)))?;
            file.read_to_end(&mut tail)
        });
        let tail = String::from_utf8_lossy(&tail);
        tail.lines().skip(tail.lines().count().saturating_sub(5)).collect::<Vec<_>>().join("\n")
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        if let Some(mut process) = self.process.get_mut().take() {
            let _ = process.child.kill().and_then(|()| process.child.wait());
            self.take_file("pid");
        }
    }
}
