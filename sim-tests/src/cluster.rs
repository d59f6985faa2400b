//! A simulated cluster and the driver that controls it.
//!
//! The driver runs the simulation step by step and injects faults between the steps, never from inside a host.

mod archive;
mod archive_view;
mod faults;
mod host;
mod offloading;
mod panics;
mod service;
mod sites;
mod steps;
mod timeline;
mod views;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fmt;
use std::io;
use std::mem::ManuallyDrop;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use futures::StreamExt;
use futures::channel::mpsc;
use futures::future::LocalBoxFuture;
use millstream_client::Connector;
use millstream_node::config::Config;
use millstream_node::world::Net;
use parking_lot::Mutex;
use turmoil::Sim;

pub use self::archive_view::{ArchiveView, SITE_STREAM, VIEW_INTERVAL};
use self::host::{Host, Stops, Timers};
use crate::checks::Check;
use crate::clock::NodeClock;
use crate::disk::{Disk, WorkingDirectory};
use crate::entropy::{EPOCH, Rng, SimRandom, Time};
use crate::history::{History, Tally};
use crate::invariants::{Events, Invariants};
use crate::marks::Marks;
use crate::net::{Between, Faults, SimNet};
use crate::objects::SimObjects;
use crate::plan::{EnginePlan, Load, Plan, SetupPlan};
use crate::recording::Recording;
use crate::rpc::RpcFaults;
use crate::trace::Trace;
use crate::witness::Witness;
use crate::workload::{Admin, Observer, Order, OrderResult, Workload};

/// Time limit for the election of a leader.
pub const ELECTION: Duration = Duration::from_secs(20);
/// The host of all clients.
pub const CLIENTS: &str = "clients";
const OBSERVER: &str = "observer";
/// Maximum age of a node's status that counts as current.
const FRESH: Duration = Duration::from_millis(600);
/// Time limit for waiting until nodes write to their disks. Under load they write all the time.
pub const WRITING_SOON: Duration = Duration::from_secs(2);
/// Longer than any scenario.
const DURATION_MAX: Duration = Duration::from_secs(24 * 3_600);

/// The setup of a simulation, without its faults.
#[derive(Debug, Clone)]
pub struct Setup {
    /// Determines everything that is random.
    pub seed: u64,
    /// Simulated time of a step. Larger steps are faster and less precise.
    pub tick: Duration,
    pub nodes: SetupPlan,
    pub load: Load,
}

impl Setup {
    pub fn new(seed: u64) -> Self {
        Self { seed, tick: Duration::from_millis(1), nodes: SetupPlan::default(), load: Load::default() }
    }

    pub fn of(plan: &Plan) -> Self {
        let Plan { seed, tick_ms, setup, load, .. } = plan.clone();
        Self { seed, tick: Duration::from_millis(tick_ms), nodes: setup, load }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Failure {
    pub check: Check,
    pub problem: String,
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.check, self.problem)
    }
}

impl std::error::Error for Failure {}

/// The state of a node's process and machine.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Life {
    Runs,
    /// The process does not run. The machine refuses connections and keeps unsynced writes.
    Dead,
    /// The machine has no power. It does not respond, and unsynced writes may be lost.
    PoweredOff,
}

/// Nodes, clients and the network between them.
pub struct Cluster {
    // Never dropped: after a panic its destructors would panic again, and the process exits after one simulation.
    sim: ManuallyDrop<Sim<'static>>,
    time: Time,
    trace: Trace,
    marks: Marks,
    faults: Faults,
    latency_max: Duration,
    rpc: RpcFaults,
    objects: Arc<SimObjects>,
    nodes: Vec<Node>,
    /// Faults that turmoil currently applies, by pair of hosts.
    applied_links: BTreeMap<(String, String), Between>,
    workload: Workload,
    admin: Admin,
    /// Further tasks for the host of the clients.
    client_tasks: mpsc::UnboundedSender<LocalBoxFuture<'static, ()>>,
    observer: Observer,
    stops: Stops,
    /// Nodes that have stopped because of an injected fault, with their message, until
    /// [`take_stopped`](Self::take_stopped).
    stopped: Vec<(String, String)>,
    witness: Witness,
    /// Times at which faults started or ended.
    faults_at: Vec<Duration>,
    /// See [`Evidence::clock_skew_ms`](crate::checks::Evidence::clock_skew_ms).
    clock_skew_ms: Option<u64>,
    /// See [`Evidence::unmounted`](crate::checks::Evidence::unmounted).
    unmounted: Option<(u64, u64)>,
    events: Events,
    invariants: Invariants,
    /// `None` if nobody wants the timeline, as in a sweep.
    recording: Option<RefCell<Recording>>,
    /// Keeps the files of sled.
    _working_directory: Option<WorkingDirectory>,
    /// For random choices of scenarios.
    pub rng: Rng,
}

struct Node {
    id: u64,
    name: String,
    endpoint: String,
    disk: Disk,
    /// The data directory that the checks see.
    data_dir: PathBuf,
    clock: NodeClock,
    timers: Timers,
    net: SimNet,
    view: Arc<Mutex<ArchiveView>>,
    terminate: Arc<tokio::sync::Notify>,
    /// Takes effect at the next start.
    config: Arc<Mutex<Config>>,
    /// Whether the node is a member or about to join.
    is_member: bool,
    life: Life,
    /// When `life` last changed.
    life_since: Duration,
    /// Whether the last process has ended by itself.
    has_stopped: bool,
    /// The node may stop until this time because of an injected fault.
    excused_until: Duration,
    /// Highest term in which the node was seen as leader.
    led_term: u64,
}

impl Cluster {
    /// Builds the cluster without running it. With sled, the process has another working directory until the cluster is dropped.
    pub fn new(setup: &Setup, time: Time, trace: Trace, marks: Marks) -> io::Result<Self> {
        panics::keep_first();
        let Setup { seed, tick, nodes: setup, load } = setup.clone();
        let latency_max = Duration::from_millis(setup.latency_ms_max);
        let mut builder = turmoil::Builder::new();
        builder
            .rng_seed(Rng::stream(seed, "network").next_u64())
            .epoch(UNIX_EPOCH + EPOCH)
            .simulation_duration(DURATION_MAX)
            .tick_duration(tick)
            .min_message_latency(Duration::from_millis(1))
            .max_message_latency(latency_max)
            // Also limits the number of connections waiting to be accepted, above which turmoil panics.
            .tcp_capacity(65_536)
            .enable_random_order();
        let mut sim = builder.build();

        let faults = Faults::default();
        let net = SimNet::new(faults.clone(), trace.clone());
        let rpc = RpcFaults::new(Rng::stream(seed, "rpc"), trace.clone());
        let objects = Arc::new(SimObjects::new(Rng::stream(seed, "objects"), trace.clone()));
        let stops = Stops::default();
        let witness = Witness::new(trace.clone());
        let events = Events::default();
        let names: Vec<_> = (1..=setup.nodes + setup.spares).map(|number| format!("n{number}")).collect();
        let first = &names[..usize::from(setup.nodes)];
        let endpoints: Vec<_> = names.iter().map(|name| host::endpoint(name)).collect();
        let working_directory = (setup.engine == EnginePlan::Sled).then(WorkingDirectory::enter).transpose()?;
        let mut nodes = Vec::new();
        for (node_id, (name, endpoint)) in (1..).zip(names.iter().zip(&endpoints)) {
            let disk = Disk::new(name, Rng::stream(seed, &format!("disk {name}")), Some(trace.clone()));
            host::prepare(&disk)?;
            let mut config = host::config(&setup, node_id, name, first, 0 < load.resp_one_in);
            config.archive.store = (0 < setup.archive_window_ms).then(|| objects.clone() as _);
            if let Some(directory) = &working_directory {
                disk.attach(directory.files(&config.data_dir));
            }
            let host = Host {
                name: name.clone(),
                disk: disk.clone(),
                data_dir: config.data_dir.clone(),
                clock: NodeClock::new(time.clone()),
                timers: Timers::default(),
                net: net.at(name),
                random: Arc::new(SimRandom::new(Rng::stream(seed, &format!("identity {name}")))),
                config: Arc::new(Mutex::new(config)),
                stops: stops.clone(),
                witness: witness.clone(),
                events: events.clone(),
                rpc: rpc.clone(),
                view: Arc::default(),
                terminate: Arc::default(),
            };
            let is_spare = !first.contains(name);
            nodes.push(Node {
                id: node_id,
                name: name.clone(),
                endpoint: endpoint.clone(),
                disk,
                data_dir: host.data_dir.clone(),
                clock: host.clock.clone(),
                timers: host.timers.clone(),
                net: host.net.clone(),
                view: host.view.clone(),
                terminate: host.terminate.clone(),
                config: host.config.clone(),
                is_member: !is_spare,
                life: if is_spare { Life::Dead } else { Life::Runs },
                life_since: Duration::ZERO,
                has_stopped: false,
                excused_until: Duration::ZERO,
                led_term: 0,
            });
            sim.host(name.as_str(), move || host.clone().live());
            if is_spare {
                sim.crash(name.as_str());
                faults.set_running(name, false);
            }
        }

        let workload = {
            let history = History::new(trace.clone());
            Workload::new(connector(net.at(CLIENTS)), endpoints.clone(), load, seed, history, marks.clone())
        };
        let clients = workload.clone().run();
        let admin = Admin::new(connector(net.at(CLIENTS)), endpoints.clone(), seed, workload.history().clone());
        let orders = admin.clone().run();
        let (client_tasks, tasks) = mpsc::unbounded();
        sim.client(CLIENTS, async move {
            tokio::select! {
                biased;
                () = orders => Ok(()),
                done = clients => Ok(done?),
                () = tasks.for_each_concurrent(None, |task| task) => Ok(()),
            }
        });
        let observer = Observer::default();
        let watching = observer.clone().run(connector(net.at(OBSERVER)), endpoints, time.clone(), seed);
        sim.client(OBSERVER, async move { Ok(watching.await?) });

        let sim = ManuallyDrop::new(sim);
        let rng = Rng::stream(seed, "nemesis");
        Ok(Self {
            sim,
            time,
            trace,
            marks,
            faults,
            rpc,
            objects,
            latency_max,
            nodes,
            applied_links: Default::default(),
            workload,
            admin,
            client_tasks,
            observer,
            stops,
            stopped: Default::default(),
            witness,
            faults_at: Default::default(),
            clock_skew_ms: Some(0),
            unmounted: None,
            events,
            invariants: Invariants::new(),
            recording: None,
            _working_directory: working_directory,
            rng,
        })
    }

    pub fn elapsed(&self) -> Duration {
        self.time.elapsed()
    }

    /// Names of all members, including nodes that are about to join.
    pub fn nodes(&self) -> Vec<String> {
        self.nodes.iter().filter(|node| node.is_member).map(|node| node.name.clone()).collect()
    }

    /// Names of all machines.
    pub fn machines(&self) -> Vec<String> {
        self.nodes.iter().map(|node| node.name.clone()).collect()
    }

    /// Id of the node on this machine.
    pub fn id(&self, node: &str) -> u64 {
        self.node(node).id
    }

    /// Client address.
    pub fn endpoint(&self, node: &str) -> String {
        self.node(node).endpoint.clone()
    }

    /// Peer address.
    pub fn peer_address(&self, node: &str) -> String {
        self.node(node).config.lock().peer_advertise.clone()
    }

    /// Gives an operator's order, which the clients' host carries out. Returns its number.
    pub fn order(&mut self, order: Order) -> u64 {
        self.trace.line("nemesis", format_args!("order {order:?}"));
        tracing::info!("order {order:?}");
        self.record_order(&order);
        self.admin.order(order)
    }

    /// The result of an order; `None` while it is in progress.
    pub fn order_result(&self, order: u64) -> Option<Result<OrderResult, String>> {
        self.admin.result(order)
    }

    pub fn history(&self) -> &History {
        self.workload.history()
    }

    pub fn witness(&self) -> &Witness {
        &self.witness
    }

    pub fn tally(&self) -> Tally {
        self.workload.history().tally()
    }

    pub fn marks(&self) -> &Marks {
        &self.marks
    }

    /// Keeps the clients from beginning calls, or lets them continue. Orders are carried out in any case.
    pub fn suspend_clients(&self, is_suspended: bool) {
        self.workload.set_suspended(is_suspended);
    }

    /// Clients stop appending, consume all entries and read everything.
    pub fn stop_appending(&self) {
        self.workload.drain();
    }

    /// Whether the clients have read everything since [`stop_appending`](Self::stop_appending) or
    /// [`read_again`](Self::read_again).
    pub fn has_read(&self) -> bool {
        self.workload.has_read()
    }

    /// Clients read everything once more.
    pub fn read_again(&self) {
        self.workload.read_again();
    }

    fn node(&self, name: &str) -> &Node {
        self.nodes.iter().find(|node| node.name == name).expect("the driver names nodes of the cluster")
    }

    fn node_mut(&mut self, name: &str) -> &mut Node {
        self.nodes.iter_mut().find(|node| node.name == name).expect("the driver names nodes of the cluster")
    }
}

fn connector(net: SimNet) -> Arc<dyn Connector> {
    Arc::new(move |address: String| net.connect(&address))
}

pub fn failure(check: Check, problem: impl fmt::Display) -> Failure {
    Failure { check, problem: problem.to_string() }
}
