//! Starts, watches and stops the nodes.

mod active;
mod inject;
pub(crate) mod status;

use std::convert::Infallible;
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::path::Path;
use std::process::{Command, ExitStatus};
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use millstream_client::Client;
use millstream_workload::entropy::Time;
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

use self::active::{Effect, Faults};
use crate::archive;
use crate::directory::Directory;
use crate::error::Error;
use crate::guard::Guard;
use crate::network::links::Host;
use crate::network::owner::Owners;
use crate::network::ports::Reservations;
use crate::network::proxy::Network;
use crate::node::Node;
use crate::options::Options;

pub(crate) const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// After this time, a node that ignores SIGTERM is killed.
const STOP_TIMEOUT: Duration = Duration::from_secs(20);
const STATUS_TIMEOUT: Duration = Duration::from_secs(2);

/// Nodes on 127.0.0.1. They are killed when this value is dropped, or when this process ends in any way.
pub struct Cluster {
    // The nodes are dropped before their directory.
    pub(crate) nodes: Vec<Node>,
    pub(crate) options: Options,
    pub(crate) time: Time,
    pub(crate) faults: Mutex<Faults>,
    /// The time and the description of the first exit of a node that the lab has not caused.
    pub(crate) first_crash: Mutex<Option<(u64, String)>>,
    /// Held while a fault starts or stops processes.
    changing: tokio::sync::Mutex<()>,
    pub(crate) network: Arc<Network>,
    client: Client,
    /// For nodes that refuse `client`, because their users were created after the start.
    later_client: Mutex<Option<Client>>,
    group: Guard,
    directory: Directory,
    _reservations: Reservations,
}

impl Cluster {
    /// Starts the processes. [`Cluster::until_ready`] waits for them.
    ///
    /// # Errors
    ///
    /// [`Error::Refused`] if a port or the directory is in use; [`Error::Usage`] if the options do not fit the directory;
    /// [`Error::Unavailable`] if the program of the nodes cannot be started.
    pub fn start(options: Options) -> Result<Self, Error> {
        // A proxy needs two files for each connection. With the usual limit, the lab still works for fewer clients.
        let _ = rlimit::increase_nofile_limit(65_536);
        let directory = Directory::open(&options)?;
        let network = Arc::new(Network {
            links: Default::default(),
            owners: Owners::new(options.nodes),
            reconnections: 0.into(),
            writes: Mutex::default(),
            release: Default::default(),
        });
        let mut reservations = Reservations::default();
        let mut nodes = Vec::new();
        for number in 1..=options.nodes {
            let ports = reservations.for_node(number, &options)?;
            nodes.push(Node::new(number, directory.path.join(number.to_string()), ports, network.clone()));
        }
        if options.has_archive {
            archive::set_available(&directory.path, true).map_err(Error::file(&archive::location(&directory.path)))?;
        }
        let cluster = Self {
            nodes,
            client: Client::connect(options.client.clone())?.with_deadline(STATUS_TIMEOUT),
            later_client: Mutex::default(),
            options,
            time: Time::real(),
            faults: Mutex::default(),
            first_crash: Mutex::default(),
            changing: tokio::sync::Mutex::default(),
            network,
            group: Guard::of_group(0)?,
            directory,
            _reservations: reservations,
        };
        if cluster.options.listens_on_all {
            (cluster.options.say)("the ports for clients are open to everyone who reaches this machine or container");
        }
        // Node 1 forms the cluster as soon as the others answer.
        for node in cluster.nodes.iter().rev() {
            cluster.start_node(node, cluster.directory.is_new)?;
        }
        Ok(cluster)
    }

    /// The absolute path of the data directory.
    pub fn data_dir(&self) -> &Path {
        &self.directory.path
    }

    /// Keeps a temporary data directory.
    pub(crate) fn keep_data(&mut self) {
        self.directory.removal.take().into_iter().for_each(Guard::dismiss);
    }

    pub(crate) fn now_ms(&self) -> u64 {
        self.time.elapsed().as_millis() as u64
    }

    pub(crate) fn say(&self, event: &str) {
        (self.options.say)(&format!("{:>6.1} s  {event}", self.time.elapsed().as_secs_f64()));
    }

    fn node(&self, number: usize) -> &Node {
        &self.nodes[number - 1]
    }

    /// A command without the variables that the options remove.
    pub(crate) fn command(&self, program: impl AsRef<std::ffi::OsStr>) -> Command {
        let mut command = Command::new(program);
        for name in &self.options.removed_variables {
            command.env_remove(name);
        }
        command
    }

    /// Does nothing if the node runs.
    fn start_node(&self, node: &Node, is_new_cluster: bool) -> Result<(), Error> {
        let number = node.number;
        if node.is_removed() {
            self.say(&format!(
                "node {number} was removed from this cluster for good. For new nodes, delete {}",
                self.data_dir().display()
            ));
        } else if node.pid().is_none() {
            let program = self.options.node_program();
            let members: Vec<_> =
                self.nodes.iter().map(|it| format!("{}={}", it.number, it.ports.peer.advertised)).collect();
            let mut command = self.command(&program);
            // With `auto`, a node keeps the id in its data, and replaces its former self if it has none.
            let id = if is_new_cluster || self.nodes.len() == 1 { number.to_string() } else { "auto".to_owned() };
            command
                .args(["--node-id", &id, "--initial-members", &members.join(",")])
                .process_group(self.group.id() as i32);
            // A variable, because a node of an earlier version would refuse the flag.
            if std::env::var_os("MILLSTREAM_HTTP_API").is_none() {
                command.env("MILLSTREAM_HTTP_API", "true");
            }
            if self.options.has_archive {
                command.arg("--archive").arg(archive::location(self.data_dir()));
            }
            node.start(command, self.options.advertised_host.as_deref()).map_err(|error| {
                Error::Unavailable(format!("cannot start {} as node {number}: {error}", program.display()))
            })?;
        }
        self.faults.lock().end(self.now_ms(), |fault| fault.effect == Effect::Down(number));
        Ok(())
    }

    /// Ends a node with a signal, and waits for that. Returns `None` if it was down.
    async fn stop_node(&self, node: &Node, signal: libc::c_int) -> Option<ExitStatus> {
        node.signal(signal);
        node.signal(libc::SIGCONT);
        let start = Instant::now();
        loop {
            node.pid()?;
            if let Some(status) = node.try_wait() {
                return Some(status);
            }
            if STOP_TIMEOUT < start.elapsed() {
                node.signal(libc::SIGKILL);
            }
            sleep(POLL_INTERVAL / 4).await;
        }
    }

    /// Records that a node is down from now on, and returns the id of that fault.
    fn note_down(&self, number: usize, description: String) -> usize {
        let mut faults = self.faults.lock();
        faults
            .end(self.now_ms(), |fault| matches!(fault.effect, Effect::Frozen(it) | Effect::Down(it) if it == number));
        self.network.links.send_replace(faults.links(self.nodes.len()));
        faults.begin(self.now_ms(), description, [Host::Node(number)].into(), Effect::Down(number))
    }

    fn note_crash(&self, node: &Node, status: ExitStatus) {
        self.first_crash.lock().get_or_insert_with(|| (self.now_ms(), exit_with_log(node, status)));
    }

    /// Notices the end of nodes, and obeys the files `N.kill` and `N.start`.
    pub(crate) async fn supervise(&self) -> Infallible {
        loop {
            sleep(2 * POLL_INTERVAL).await;
            for node in self.nodes.iter().filter(|node| !node.is_ending()) {
                let number = node.number;
                let is_killed = node.pid().is_some() && node.take_file("kill");
                let ended = if is_killed { self.stop_node(node, libc::SIGKILL).await } else { node.try_wait() };
                if let Some(status) = ended {
                    // A signal from outside fails a chaos run too, because the kernel sends one when it lacks memory.
                    if !is_killed {
                        self.note_crash(node, status);
                    }
                    let cause = if is_killed {
                        "kill"
                    } else if status.success() || matches!(status.signal(), Some(libc::SIGKILL | libc::SIGTERM)) {
                        "signal from outside to"
                    } else {
                        "crash of"
                    };
                    self.note_down(number, format!("{cause} node {number}"));
                    self.say(&format!(
                        "node {number} has ended with {status}. To start it again: touch {}",
                        node.file("start").display()
                    ));
                }
                if node.pid().is_none() && node.take_file("start") {
                    let started = self.start_node(node, false);
                    self.say(
                        &started.map_or_else(|error| error.to_string(), |()| format!("node {number} started again")),
                    );
                }
            }
        }
    }

    /// Stops all nodes with SIGTERM.
    ///
    /// # Errors
    ///
    /// [`Error::Unavailable`] if one has failed, or was killed after 20 s.
    pub async fn stop(&self) -> Result<(), Error> {
        // The archive must stay readable, and a leader hands over before it stops.
        self.faults.lock().end(self.now_ms(), |_| true);
        let healed = self.apply_faults();
        // A node that has ended just before is not a failure of this stop.
        let running: Vec<_> = self.nodes.iter().filter(|node| node.try_wait().is_none()).collect();
        let ends = join_all(running.iter().map(|node| self.stop_node(node, libc::SIGTERM))).await;
        let failed = running.iter().zip(ends).find_map(|(node, end)| Some((node, end.filter(|it| !is_clean(*it))?)));
        failed.map_or(healed, |(node, status)| Err(Error::Unavailable(exit_with_log(node, status))))
    }
}

/// Whether this is a correct end after SIGTERM. A node that is just starting has no handler yet.
fn is_clean(status: ExitStatus) -> bool {
    status.success() || status.signal() == Some(libc::SIGTERM)
}

fn exit_with_log(node: &Node, status: ExitStatus) -> String {
    format!("node {} has ended with {status}; the end of its log:\n{}", node.number, node.log_tail())
}
