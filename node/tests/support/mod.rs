//! Complete nodes in one process, with real files and a network of channels instead of ports. Nodes can be isolated and killed.

#![allow(dead_code, reason = "each test file uses a part")]

mod abort;
mod clock;
pub(crate) mod fs;
mod pauses;
pub(crate) mod sparse;

use std::collections::{BTreeMap, BTreeSet};
use std::future::Future;
use std::io;
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;

use hyper_util::rt::TokioIo;
use millstream_client::{Client, ClientOptions};
use millstream_node::config::Config;
use millstream_node::replica::Status;
use millstream_node::server::{Server, StartError};
use millstream_node::world::{
    BoxedIo, Connect, FlushTask, Fs, Incoming, Job, Net, OnAnswer, OnRequest, RpcKind, RpcTap, Spawn, ThreadSpawn,
    World,
};
use parking_lot::Mutex;
use tokio::sync::mpsc;
use tonic::transport::{Channel, Endpoint};

pub(crate) use self::abort::Directory;
use self::abort::UnlessKilled;
use self::clock::ShiftedClock;
pub(crate) use self::pauses::Pauses;

/// A test fails if it waits longer for any event.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(60);

/// The shortest election timeout of [`with_stable_leader`].
const STABLE_ELECTION_MS: u64 = 10_000;

/// Bytes in flight on one connection.
const PIPE_BYTES: usize = 256 << 10;

/// A network of channels. Each node sees it through its own [`Port`].
#[derive(Default)]
pub(crate) struct Network {
    listeners: Mutex<BTreeMap<String, mpsc::UnboundedSender<BoxedIo>>>,
}

impl Network {
    pub(crate) fn connect(&self, address: &str) -> io::Result<tokio::io::DuplexStream> {
        let listeners = self.listeners.lock();
        let listener = listeners.get(address).ok_or(io::ErrorKind::ConnectionRefused)?;
        let (near, far) = tokio::io::duplex(PIPE_BYTES);
        listener.send(BoxedIo::new(far)).map_err(|_| io::ErrorKind::ConnectionRefused)?;
        Ok(near)
    }
}

pub(crate) struct Port(pub(crate) Arc<Network>);

/// The calls between nodes that are lost: of one kind or all, from one node to another.
pub(crate) type Cuts = Arc<Mutex<BTreeSet<(Option<RpcKind>, u64, u64)>>>;

/// The faults of a node's calls to its peers.
struct Lossy {
    from: u64,
    cuts: Cuts,
}

impl RpcTap for Lossy {
    fn request(&self, kind: RpcKind, to: u64) -> OnRequest {
        let cuts = self.cuts.lock();
        let lost = [Some(kind), None].into_iter().any(|kind| cuts.contains(&(kind, self.from, to)));
        if lost { OnRequest::Drop } else { OnRequest::Pass }
    }

    fn answer(&self, _: RpcKind, _: u64) -> OnAnswer {
        OnAnswer::Pass
    }
}

/// Keeps the threads of a node's log, so that a test can wait for their end.
#[derive(Default)]
struct LogThreads(Mutex<Vec<JoinHandle<()>>>);

impl Spawn for LogThreads {
    fn spawn_flusher(&self, task: Box<dyn FlushTask>) -> io::Result<()> {
        self.0.lock().push(std::thread::Builder::new().spawn(move || task.run())?);
        Ok(())
    }

    fn blocking(&self, job: Job) -> Pin<Box<dyn Future<Output = ()> + Send>> {
        ThreadSpawn.blocking(job)
    }

    fn worker(&self, name: &str) -> Option<io::Result<millstream_node_world::Worker>> {
        ThreadSpawn.worker(name)
    }
}

impl Net for Port {
    fn listen(&self, address: &str) -> Pin<Box<dyn Future<Output = io::Result<Incoming>> + Send>> {
        let (sender, mut accepted) = mpsc::unbounded_channel();
        let mut listeners = self.0.listeners.lock();
        let taken = listeners.get(address).is_some_and(|listener| !listener.is_closed());
        if !taken {
            listeners.insert(address.to_owned(), sender);
        }
        Box::pin(async move {
            if taken {
                return Err(io::ErrorKind::AddrInUse.into());
            }
            let incoming = futures::stream::poll_fn(move |cx| accepted.poll_recv(cx).map(|io| io.map(Ok)));
            Ok(Box::pin(incoming) as Incoming)
        })
    }

    fn connect(&self, address: &str) -> Connect {
        let connected = self.0.connect(address).map(BoxedIo::new);
        Box::pin(async move { connected })
    }
}

/// A cluster of nodes, each with its own runtime and directory.
pub(crate) struct Cluster {
    pub(crate) network: Arc<Network>,
    pub(crate) directory: tempfile::TempDir,
    pub(crate) configs: BTreeMap<u64, Config>,
    pub(crate) cuts: Cuts,
    disks: BTreeMap<u64, Arc<dyn Fs>>,
    clocks: BTreeMap<u64, Arc<ShiftedClock>>,
    running: BTreeMap<u64, Running>,
    pauses: Pauses,
}

struct Running {
    runtime: tokio::runtime::Runtime,
    server: Server,
    killed: Arc<AtomicBool>,
    threads: Arc<LogThreads>,
}

impl Running {
    /// Cancels the node's tasks, and returns the threads that may still run.
    fn kill(self) -> Arc<LogThreads> {
        self.killed.store(true, Ordering::SeqCst);
        self.runtime.shutdown_timeout(TIMEOUT);
        drop(self.server);
        self.threads
    }
}

impl Cluster {
    /// Starts `nodes` nodes, and waits until their cluster is formed. `adjust` may change each configuration.
    pub(crate) fn start(nodes: u64, adjust: impl Fn(&mut Config)) -> Self {
        Self::start_on(nodes, adjust, |_| World::real().fs)
    }

    /// Starts a cluster with a separate file system for each node.
    pub(crate) fn start_on(nodes: u64, adjust: impl Fn(&mut Config), disk: impl Fn(u64) -> Arc<dyn Fs>) -> Self {
        let mut cluster = Self::prepare_on(nodes, adjust, disk);
        for id in 1..=nodes {
            cluster.boot(id).expect("the node starts");
        }
        cluster.wait_until_formed();
        cluster
    }

    /// Waits until all members have registered and have applied that. Before then, the nodes write log entries of their own.
    fn wait_until_formed(&self) {
        self.eventually("registration of all members", || {
            let status = self.status(self.leader());
            let all_registered = status.members.iter().all(|member| !member.client_address.is_empty());
            let replica = self.server(status.node_id).replica();
            let expected = replica.with_state(|state| state.expectations().clone());
            let is_recorded = (status.members.len() < 3 || expected.voters != 0)
                && (replica.config().archive.store.is_none() || expected.has_archive.is_some());
            (all_registered && is_recorded).then_some(())
        });
        self.converged();
    }

    /// Nodes that are not started yet.
    pub(crate) fn prepare(nodes: u64, adjust: impl Fn(&mut Config)) -> Self {
        Self::prepare_on(nodes, adjust, |_| World::real().fs)
    }

    pub(crate) fn prepare_on(nodes: u64, adjust: impl Fn(&mut Config), disk: impl Fn(u64) -> Arc<dyn Fs>) -> Self {
        // `MILLSTREAM_LOG=debug cargo test … -- --nocapture` shows the nodes' logs.
        let filter = tracing_subscriber::EnvFilter::from_env("MILLSTREAM_LOG");
        let _ = tracing_subscriber::fmt().with_env_filter(filter).with_test_writer().try_init();
        abort::record_panics();
        let directory = tempfile::tempdir().expect("a directory");
        let members: BTreeMap<u64, String> = (1..=nodes).map(|id| (id, peer(id))).collect();
        let mut cluster = Self {
            network: Arc::default(),
            directory,
            configs: BTreeMap::new(),
            cuts: Cuts::default(),
            disks: BTreeMap::new(),
            clocks: BTreeMap::new(),
            running: BTreeMap::new(),
            pauses: Pauses::default(),
        };
        for id in 1..=nodes {
            let mut config = cluster.config(id);
            config.initial_members = members.clone();
            adjust(&mut config);
            cluster.configs.insert(id, config);
            cluster.disks.insert(id, disk(id));
        }
        cluster
    }

    fn config(&self, id: u64) -> Config {
        let mut config = single_node();
        config.node_id = id;
        config.data_dir = self.data_dir(id);
        (config.listen, config.advertise) = (client_address(id), client_address(id));
        (config.peer_listen, config.peer_advertise) = (peer(id), peer(id));
        // The test has its own network.
        config.security.insecure = true;
        config
    }

    /// Starts a node that waits to be added.
    pub(crate) fn join(&mut self, id: u64, adjust: impl Fn(&mut Config)) -> Result<(), StartError> {
        let mut config = self.config(id);
        config.initial_members = BTreeMap::new();
        adjust(&mut config);
        self.configs.insert(id, config);
        self.boot(id)
    }

    /// Makes a node of another cluster reachable under the addresses of node `name` of this one.
    pub(crate) fn adopt(&mut self, other: &Self, id: u64, name: u64) {
        let theirs = other.network.listeners.lock();
        let mut ours = self.network.listeners.lock();
        for (from, to) in [(peer(id), peer(name)), (client_address(id), client_address(name))] {
            if let Some(listener) = theirs.get(&from) {
                ours.insert(to, listener.clone());
            }
        }
    }

    pub(crate) fn data_dir(&self, id: u64) -> PathBuf {
        self.directory.path().join(format!("node-{id}"))
    }

    /// Starts a node that is not running.
    pub(crate) fn boot(&mut self, id: u64) -> Result<(), StartError> {
        assert!(!self.running.contains_key(&id), "node {id} runs");
        let workers = std::env::var("MILLSTREAM_THREADS").map_or(1, |threads| threads.parse().expect("a number"));
        let runtime =
            tokio::runtime::Builder::new_multi_thread().worker_threads(workers).enable_all().build().expect("threads");
        let killed = Arc::new(AtomicBool::new(false));
        let abort = Arc::new(UnlessKilled(killed.clone()));
        let (net, fs) = (Arc::new(Port(self.network.clone())), self.disks.get(&id).cloned());
        let real = World::real();
        let rpc = Arc::new(Lossy { from: id, cuts: self.cuts.clone() });
        let threads = Arc::new(LogThreads::default());
        let clock = self.clocks.entry(id).or_default().clone();
        let world =
            World { net, fs: fs.unwrap_or_else(|| real.fs.clone()), clock, abort, rpc, spawn: threads.clone(), ..real };
        let server = runtime.block_on(Server::start(world, self.configs[&id].clone()));
        match server {
            Ok(server) => {
                if self.configs[&id].raft.election_ms_min == STABLE_ELECTION_MS {
                    self.pauses.watch(runtime.handle());
                }
                self.running.insert(id, Running { runtime, server, killed, threads });
                Ok(())
            }
            Err(error) => {
                killed.store(true, Ordering::SeqCst);
                runtime.shutdown_timeout(TIMEOUT);
                self.wait_until_closed(id, &threads);
                Err(error)
            }
        }
    }

    /// Ends a node as `kill -9` does, without a checkpoint.
    pub(crate) fn kill(&mut self, id: u64) {
        let threads = self.running.remove(&id).expect("it runs").kill();
        self.wait_until_closed(id, &threads);
    }

    /// Shuts a node down.
    pub(crate) fn stop(&mut self, id: u64) {
        let Running { runtime, server, killed, threads } = self.running.remove(&id).expect("it runs");
        runtime.block_on(server.shutdown()).expect("it stops cleanly");
        killed.store(true, Ordering::SeqCst);
        runtime.shutdown_timeout(TIMEOUT);
        self.wait_until_closed(id, &threads);
    }

    /// Waits until a node that has ended no longer writes to its directory. The threads of the log and of sled outlive its runtime.
    fn wait_until_closed(&self, id: u64, threads: &LogThreads) {
        self.eventually("end of the log's threads", || {
            threads.0.lock().iter().all(JoinHandle::is_finished).then_some(())
        });
        for generation in std::fs::read_dir(self.data_dir(id).join("state")).into_iter().flatten().flatten() {
            // sled holds a lock on this file for as long as it is open.
            if let Ok(file) = std::fs::File::open(generation.path().join("sled/db")) {
                self.eventually("end of sled's threads", || file.try_lock().ok());
                file.unlock().expect("unlocked");
            }
        }
    }

    /// Blocks the threads of a node's runtime until the result is dropped.
    pub(crate) fn freeze(&self, id: u64) -> Vec<std::sync::mpsc::Sender<()>> {
        let runtime = &self.running[&id].runtime;
        let block = |_| {
            let (sender, receiver) = std::sync::mpsc::channel();
            runtime.spawn(async move { receiver.recv() });
            sender
        };
        (0..runtime.metrics().num_workers()).map(block).collect()
    }

    /// Loses all calls between these nodes.
    pub(crate) fn cut(&self, nodes: &[u64]) {
        let mut cuts = self.cuts.lock();
        for (from, to) in nodes.iter().flat_map(|from| nodes.iter().map(move |to| (*from, *to))) {
            cuts.insert((None, from, to));
        }
    }

    /// Makes the wall clock of a node wrong by `ms`, or right again with 0. That lasts across restarts.
    pub(crate) fn set_wall_clock(&mut self, id: u64, ms: i64) {
        self.clocks.entry(id).or_default().shift(ms);
    }

    /// Ends all losses.
    pub(crate) fn heal(&self) {
        self.cuts.lock().clear();
    }

    pub(crate) fn running(&self) -> BTreeSet<u64> {
        self.running.keys().copied().collect()
    }

    pub(crate) fn server(&self, id: u64) -> &Server {
        &self.running[&id].server
    }

    pub(crate) fn status(&self, id: u64) -> Status {
        self.server(id).replica().status()
    }

    /// Waits until the running nodes agree on a leader among them, and returns it.
    pub(crate) fn leader(&self) -> u64 {
        self.eventually("a leader", || {
            let leaders: BTreeSet<_> = self.running.keys().map(|id| self.status(*id).leader_id).collect();
            match leaders.iter().copied().collect::<Vec<_>>()[..] {
                [Some(leader)] if self.running.contains_key(&leader) => Some(leader),
                _ => None,
            }
        })
    }

    /// Waits until the running nodes have applied the same log, and returns its last index.
    pub(crate) fn converged(&self) -> u64 {
        self.eventually("equal states", || {
            let states: BTreeSet<_> = self
                .running
                .keys()
                .map(|id| {
                    let status = self.status(*id);
                    (status.applied_index, status.last_log_index, status.state_digest)
                })
                .collect();
            match states.iter().collect::<Vec<_>>()[..] {
                [(applied, last, _)] if applied == last => Some(*applied),
                _ => None,
            }
        })
    }

    /// Polls until there is a result.
    pub(crate) fn eventually<T>(&self, what: &str, mut poll: impl FnMut() -> Option<T>) -> T {
        let start = std::time::Instant::now();
        loop {
            if let Some(found) = poll() {
                return found;
            }
            if TIMEOUT <= start.elapsed() {
                for id in self.running.keys() {
                    eprintln!("{:#?}", self.status(*id));
                }
                panic!("no {what} in time");
            }
            std::thread::sleep(Duration::from_millis(20));
        }
    }

    /// A client that starts with these nodes.
    pub(crate) fn client(&self, nodes: impl IntoIterator<Item = u64>) -> Client {
        Client::connect(self.client_options(nodes)).expect("sound options")
    }

    pub(crate) fn client_options(&self, nodes: impl IntoIterator<Item = u64>) -> ClientOptions {
        let network = self.network.clone();
        let connector = move |address: String| {
            let connected = network.connect(&address);
            async move { connected }
        };
        // With this scheme, a client may send a password without TLS.
        let mut options = ClientOptions::new(nodes.into_iter().map(|node| format!("http://{}", client_address(node))));
        options.connector = Arc::new(connector);
        options.deadline = TIMEOUT;
        options
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        for node in std::mem::take(&mut self.running).into_values() {
            node.kill();
        }
    }
}

/// The default configuration with small log segments, because a start fills them with zeros and syncs each MiB.
pub(crate) fn single_node() -> Config {
    let mut config = Config::single_node();
    config.log.segment_bytes = 1 << 20;
    config
}

/// Lets a leader survive the pauses of a busy machine. For tests that load their nodes and need no election.
/// A node that blocks its own runtime still fails the test: see [`Pauses`].
pub(crate) fn with_stable_leader(config: &mut Config) {
    (config.raft.election_ms_min, config.raft.election_ms_max) = (STABLE_ELECTION_MS, 2 * STABLE_ELECTION_MS);
    config.raft.leader_timeout_ms = None;
}

pub(crate) fn client_address(id: u64) -> String {
    format!("n{id}:7420")
}

/// A channel to the client port of a node, for calls without the client library. Needs a runtime.
pub(crate) fn channel(network: Arc<Network>, id: u64) -> Channel {
    channel_to(network, client_address(id))
}

pub(crate) fn channel_to(network: Arc<Network>, address: String) -> Channel {
    let endpoint = Endpoint::try_from(format!("http://{address}")).expect("an address");
    endpoint.connect_with_connector_lazy(tower::service_fn(move |_: http::Uri| {
        let connected = network.connect(&address);
        async move { connected.map(TokioIo::new) }
    }))
}

pub(crate) fn peer(id: u64) -> String {
    format!("n{id}:7421")
}

/// Returns an unused loopback port.
pub(crate) fn free_port() -> u16 {
    let socket = tokio::net::TcpSocket::new_v4().expect("a socket");
    socket.set_reuseaddr(true).expect("an option");
    socket.bind(([127, 0, 0, 1], 0).into()).expect("a port");
    let port = socket.local_addr().expect("an address").port();
    // While this socket is open, Linux gives its port to no other test, but lets a listener that names the port bind it.
    if cfg!(target_os = "linux") {
        std::mem::forget(socket);
    }
    port
}

/// Runs a future with a time limit.
pub(crate) fn run<T>(work: impl Future<Output = T>) -> T {
    // macOS allows 256 files by default, and the clusters of several tests share this process.
    let _ = rlimit::increase_nofile_limit(10_000);
    tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .expect("a runtime")
        .block_on(async { tokio::time::timeout(2 * TIMEOUT, work).await.expect("done in time") })
}

/// Removes a directory with its content.
pub(crate) fn wipe(path: &Path) {
    std::fs::remove_dir_all(path).expect("removable");
}

/// Extracts an archive of `tests/fixtures` into a directory, which is created if it is missing.
pub(crate) fn unpack(fixture: &str, to: &Path) {
    std::fs::create_dir_all(to).expect("created");
    let archive = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures").join(fixture);
    let status = std::process::Command::new("tar").arg("-xzf").arg(archive).arg("-C").arg(to).status();
    assert!(status.expect("tar runs").success());
}

/// The files below a directory, with their contents.
pub(crate) fn image(path: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut files = BTreeMap::new();
    let mut directories = vec![path.to_owned()];
    while let Some(directory) = directories.pop() {
        for entry in std::fs::read_dir(&directory).expect("lists") {
            let found = entry.expect("lists").path();
            if found.is_dir() {
                directories.push(found);
            } else {
                let name = found.strip_prefix(path).expect("is below").to_owned();
                files.insert(name, std::fs::read(&found).expect("reads"));
            }
        }
    }
    files
}

/// Writes them to a directory.
pub(crate) fn write_image(path: &Path, files: &BTreeMap<PathBuf, Vec<u8>>) {
    for (name, content) in files {
        let file = path.join(name);
        std::fs::create_dir_all(file.parent().expect("has one")).expect("creates");
        std::fs::write(file, content).expect("writes");
    }
}

/// Random letters and digits, which take their full size in the store. LZ4 gains only from repetitions.
pub(crate) fn incompressible(bytes: usize) -> String {
    const SYMBOLS: &[u8] = b"0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";
    let random = World::real().random;
    let numbers = std::iter::repeat_with(|| random.next_u64().to_le_bytes()).flatten();
    numbers.take(bytes).map(|number| char::from(SYMBOLS[usize::from(number) % SYMBOLS.len()])).collect()
}
