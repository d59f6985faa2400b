//! A node on its turmoil host: configuration, `World`, and how it stops.

use std::future::Future;
use std::io;
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use millstream_node::config::{
    ArchiveOptions, CheckOptions, CheckpointOptions, Config, Engine, Limits, LogOptions, RaftTimes, RespOptions,
    Security,
};
use millstream_node::replica::{self, Offloaded, Restore, StateAccess, StateProbe};
use millstream_node::server::Server;
use millstream_node::storage::SnapshotFile;
use millstream_node::world::{
    Abort, FixedLogging, FlushTask, Fs, NoProbe, NoTap, OpenMode, Probe, Random, Spawn, World,
};
use millstream_streams::{Blocks, Outcome, Reply, RowKey, State};
use parking_lot::{Mutex, MutexGuard};
use tokio::runtime::{RngSeed, Runtime};
use tokio::sync::Notify;

use super::archive_view::{ArchiveView, publish_view};
use super::offloading::configure_offloading;
use crate::clock::NodeClock;
use crate::disk::Disk;
use crate::entropy::{Rng, SimRandom, Time};
use crate::invariants::{Events, Listener};
use crate::net::{Faults, SimNet};
use crate::plan::{EnginePlan, OFFLOAD_SEGMENT_BYTES, SetupPlan};
use crate::rpc::RpcFaults;
use crate::trace::Trace;
use crate::witness::{NodeProbe, Witness};
use crate::workload::resp;

const CLIENT_PORT: u16 = 7420;
const PEER_PORT: u16 = 7421;
/// Mount point of a node's disk.
const MOUNT: &str = "/data";
/// The byte before the key of a row of the state in a backup.
const STATE_ROW: u8 = 1;

/// What a node keeps across restarts of its process. Cheap to clone.
#[derive(Clone)]
pub(super) struct Host {
    pub(super) name: String,
    pub(super) disk: Disk,
    /// The data directory that the checks see.
    pub(super) data_dir: PathBuf,
    pub(super) clock: NodeClock,
    pub(super) timers: Timers,
    pub(super) net: SimNet,
    pub(super) random: Arc<dyn Random>,
    /// Takes effect at the next start.
    pub(super) config: Arc<Mutex<Config>>,
    pub(super) stops: Stops,
    pub(super) witness: Witness,
    pub(super) events: Events,
    pub(super) rpc: RpcFaults,
    pub(super) view: Arc<Mutex<ArchiveView>>,
    /// Asks the process to stop cleanly.
    pub(super) terminate: Arc<Notify>,
}

/// Client address of a node.
pub(super) fn endpoint(name: &str) -> String {
    format!("{name}:{CLIENT_PORT}")
}

pub(super) fn data_dir() -> PathBuf {
    Path::new(MOUNT).join("millstream")
}

/// Prepares a new disk.
pub(super) fn prepare(disk: &Disk) -> io::Result<()> {
    let machine = disk.mount();
    machine.create_dir_all(Path::new(MOUNT))?;
    machine.sync_dir(Path::new("/"))
}

/// The server's defaults, except where a run of a minute would never reach an interesting state.
pub(super) fn config(setup: &SetupPlan, node_id: u64, name: &str, names: &[String], serves_resp: bool) -> Config {
    Config {
        http_listen: None,
        http_api: false,
        console: Default::default(),
        traces: None,
        node_id,
        chose_id: false,
        rejoins: false,
        manual_upgrade: false,
        creates_previous_version: false,
        preferred_leader: false,
        // sled resolves the path in the working directory, which all nodes share.
        data_dir: if setup.engine == EnginePlan::Sled {
            Path::new(MOUNT.trim_start_matches('/')).join(name)
        } else {
            data_dir()
        },
        listen: format!("0.0.0.0:{CLIENT_PORT}"),
        peer_listen: format!("0.0.0.0:{PEER_PORT}"),
        advertise: endpoint(name),
        peer_advertise: format!("{name}:{PEER_PORT}"),
        initial_members: (1..).zip(names.iter().map(|name| format!("{name}:{PEER_PORT}"))).collect(),
        engine: setup.engine.into(),
        // The simulated network has no keepalive probes.
        tcp_keepalive: None,
        limits: Limits { call_time_max: Duration::from_millis(setup.call_time_max_ms), ..Limits::default() },
        raft: RaftTimes { heartbeat_ms: setup.heartbeat_ms, ..RaftTimes::default() },
        log: LogOptions {
            segment_bytes: setup.segment_bytes,
            part_bytes: setup.part_bytes as usize,
            tail_bytes_max: setup.tail_bytes_max as usize,
            entries_kept: setup.entries_kept,
            bytes_kept_for_transfer: setup.transfer_bytes_kept,
            reserve_bytes: setup.reserve_bytes,
            simulated_sync: Some(Duration::from_millis(setup.sync_ms)),
            ..LogOptions::default()
        },
        checkpoint: CheckpointOptions {
            entries: setup.checkpoint_entries,
            dirty_bytes: setup.dirty_bytes,
            dirty_bytes_max: setup.dirty_bytes_max,
            ..CheckpointOptions::default()
        },
        resp: RespOptions { listen: serves_resp.then(|| format!("0.0.0.0:{}", resp::PORT)), ..RespOptions::default() },
        checks: CheckOptions {
            scrub_bytes_per_second: setup.scrub_bytes_per_second,
            compare_interval: Duration::from_millis(setup.compare_ms),
        },
        // The simulated network has no untrusted hosts.
        security: Security { insecure: true, ..Security::default() },
        archive: ArchiveOptions {
            window: Duration::from_millis(setup.archive_window_ms),
            check_interval: Duration::from_secs(3),
            object_bytes: 32 << 10,
            base_log_bytes: 128 << 10,
            segment_bytes: OFFLOAD_SEGMENT_BYTES,
            cache_bytes: 64 << 10,
            ..ArchiveOptions::default()
        },
    }
}

/// A machine outside the simulated network, with an empty disk.
pub(super) fn separate_machine(time: Time) -> io::Result<(World, Runtime)> {
    let disk = Disk::new("scratch", Rng::stream(0, "scratch disk"), None);
    prepare(&disk)?;
    let world = World {
        fs: Arc::new(disk.mount()),
        clock: Arc::new(NodeClock::new(time.clone())),
        random: Arc::new(SimRandom::new(Rng::stream(0, "scratch identity"))),
        spawn: Arc::new(OneThread(disk.clone())),
        net: Arc::new(SimNet::new(Faults::default(), Trace::new(time, None)?)),
        rpc: Arc::new(NoTap),
        abort: Arc::new(Doom { node: "scratch".into(), disk, stops: Stops::default() }),
        probe: Arc::new(NoProbe),
        logging: Arc::new(FixedLogging),
    };
    // The log's flusher is a task that sleeps for each sync. With a paused clock, tokio skips that time.
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    Ok((world, runtime.enable_time().start_paused(true).rng_seed(RngSeed::from_bytes(b"restore")).build()?))
}

/// Restores a backup on a separate machine, which has no archive. Returns its log index, and its rows of the state.
pub(super) fn restore(backup: &[u8], time: Time) -> Result<(u64, Vec<(RowKey, Bytes)>), String> {
    let words = |error: io::Error| error.to_string();
    let (world, runtime) = separate_machine(time).map_err(words)?;
    let file = Path::new(MOUNT).join("backup");
    world.fs.open(&file, OpenMode::CreateNew).and_then(|file| file.write_all_at(backup, 0)).map_err(words)?;
    let peer_advertise = format!("scratch:{PEER_PORT}");
    let segment_bytes = SetupPlan::default().segment_bytes;
    let (data_dir, engine) = (data_dir(), Engine::Memory);
    let asked =
        Restore { data_dir, node_id: 1, peer_advertise, engine, segment_bytes, with_users: true, is_held: false };
    let restored = runtime.block_on(replica::restore(&world, &file, &asked, Offloaded::Restored(&Default::default())));
    let log_index = restored.map_err(|error| error.to_string())?.log_index;
    let rows: Vec<_> = SnapshotFile::open(&world, &file).and_then(Iterator::collect).map_err(words)?;
    let of_state = |(key, value): (Vec<u8>, _)| Some((RowKey::from_bytes(key.strip_prefix(&[STATE_ROW])?), value));
    Ok((log_index, rows.into_iter().filter_map(of_state).collect()))
}

/// The first words of the message of a node whose start has failed.
pub(super) const NOT_STARTED: &str = "did not start";

impl Host {
    /// Runs the node's process. Never returns.
    pub(super) async fn live(self) -> Result<(), Box<dyn std::error::Error>> {
        let Self {
            name,
            disk,
            data_dir,
            clock,
            timers,
            net,
            random,
            config,
            stops,
            witness,
            events,
            rpc,
            view,
            terminate,
        } = self;
        let config = config.lock().clone();
        let has_archive = config.archive.store.is_some() || config.archive.source.is_some();
        view.lock().wants_restart = false;
        view.lock().has_exited = false;
        let leaps = timers.new_life();
        let (probe, state_probe) = match config.data_dir == data_dir {
            true => as_both(Probes { witness: witness.probe(&name), events: events.listener(config.node_id) }),
            false => as_both(OtherSite(witness.probe(&name))),
        };
        let world = World {
            fs: Arc::new(disk.mount()),
            clock: Arc::new(clock),
            random,
            spawn: Arc::new(OneThread(disk.clone())),
            net: Arc::new(net),
            rpc: rpc.at(config.node_id),
            abort: Arc::new(Doom { node: name.clone(), disk, stops: stops.clone() }),
            probe,
            logging: Arc::new(FixedLogging),
        };
        let node = async {
            match Server::start_with_probe(world, config, Some(state_probe)).await {
                Ok(server) => tokio::select! {
                    biased;
                    problem = server.failed() => format!("stopped: {problem}"),
                    () = server.promoted() => {
                        let _ = server.shutdown().await;
                        view.lock().wants_restart = true;
                        std::future::pending().await
                    }
                    () = terminate.notified() => {
                        let _ = server.shutdown().await;
                        view.lock().has_exited = true;
                        std::future::pending().await
                    }
                    never = configure_offloading(server.replica()), if has_archive => match never {},
                    never = publish_view(server.replica(), &view), if has_archive => match never {},
                },
                Err(error) => format!("{NOT_STARTED}: {error}"),
            }
        };
        let leaping = async {
            loop {
                leaps.notified().await;
                tokio::time::advance(timers.take()).await;
            }
        };
        let problem = tokio::select! {
            biased;
            never = leaping => never,
            problem = node => problem,
        };
        stops.report(&name, problem);
        std::future::pending().await
    }
}

/// Moves a host's timers forward, so that those due in that time fire at once. Cheap to clone.
#[derive(Clone, Default)]
pub(super) struct Timers(Arc<Mutex<(Duration, Arc<Notify>)>>);

impl Timers {
    /// Takes effect at the host's next step.
    pub(super) fn leap(&self, by: Duration) {
        let mut state = self.lock();
        state.0 += by;
        state.1.notify_one();
    }

    fn take(&self) -> Duration {
        std::mem::take(&mut self.lock().0)
    }

    /// Drops pending jumps of the previous process.
    fn new_life(&self) -> Arc<Notify> {
        let mut state = self.lock();
        *state = Default::default();
        state.1.clone()
    }

    fn lock(&self) -> MutexGuard<'_, (Duration, Arc<Notify>)> {
        self.0.lock()
    }
}

/// Nodes that have stopped, with their messages. Cheap to clone.
#[derive(Clone, Default)]
pub(super) struct Stops(Arc<Mutex<Vec<(String, String)>>>);

impl Stops {
    fn report(&self, node: &str, words: String) {
        let mut stops = self.lock();
        // Later messages are consequences of the first one.
        if !stops.iter().any(|(stopped, _)| stopped == node) {
            stops.push((node.to_owned(), words));
        }
    }

    pub(super) fn take(&self) -> Vec<(String, String)> {
        std::mem::take(&mut self.lock())
    }

    /// Removes the message of this node.
    pub(super) fn forget(&self, node: &str) {
        self.lock().retain(|(stopped, _)| stopped != node);
    }

    fn lock(&self) -> MutexGuard<'_, Vec<(String, String)>> {
        self.0.lock()
    }
}

/// Runs everything in one thread: the log's flusher is a task, and blocking work blocks. Both wait for stalls of the
/// disk.
struct OneThread(Disk);

impl Spawn for OneThread {
    fn spawn_flusher(&self, task: Box<dyn FlushTask>) -> io::Result<()> {
        tokio::spawn(self.0.clone().stalling(task.run_async()));
        Ok(())
    }

    fn blocking(&self, job: Box<dyn FnOnce() + Send>) -> Pin<Box<dyn Future<Output = ()> + Send>> {
        Box::pin(self.0.clone().stalling_job(job))
    }
}

fn as_both(observer: impl Probe + StateProbe) -> (Arc<dyn Probe>, Arc<dyn StateProbe>) {
    let observer = Arc::new(observer);
    (observer.clone(), observer)
}

/// Both observers of a node.
struct Probes {
    witness: NodeProbe,
    events: Listener,
}

impl StateProbe for Probes {
    fn applied(&self, index: u64, term: u64, proposal: &[u8], outcome: Option<&Outcome>, repeated: bool) {
        self.witness.applied(index, term, proposal, outcome, repeated);
    }

    fn restored(&self, index: u64, state: &State, blocks: &dyn Blocks) {
        self.events.restored(index, state, blocks);
        self.witness.restored(index, state, blocks);
    }

    fn checkpoint(&self, index: u64, state: &State, blocks: &dyn Blocks) {
        self.events.checkpoint(index, state, blocks);
        self.witness.checkpoint(index, state, blocks);
    }

    fn started(&self, access: Weak<dyn StateAccess>) {
        self.events.started(access.clone());
        self.witness.started(access);
    }
}

impl Probe for Probes {
    fn applied_payload(&self, index: u64, term: u64, payload: &[u8]) {
        self.events.applied_payload(index, term, payload);
        self.witness.applied_payload(index, term, payload);
    }

    fn members_appended(&self, index: u64) {
        self.events.members_appended(index);
    }

    fn committed(&self, index: u64, term: u64) {
        self.events.committed(index, term);
        self.witness.committed(index, term);
    }

    fn mark(&self, name: &'static str) {
        self.witness.mark(name);
    }
}

/// The observer of a node whose log is not that of the simulated cluster.
struct OtherSite(NodeProbe);

impl StateProbe for OtherSite {
    fn applied(&self, _: u64, _: u64, _: &[u8], outcome: Option<&Outcome>, repeated: bool) {
        if matches!(outcome, Some(Ok(Reply::Imported(_)))) && !repeated {
            self.mark("import_step");
        }
    }

    fn restored(&self, _: u64, state: &State, _: &dyn Blocks) {
        self.0.recount(state);
    }

    fn checkpoint(&self, _: u64, state: &State, _: &dyn Blocks) {
        self.0.recount(state);
    }
}

impl Probe for OtherSite {
    fn mark(&self, name: &'static str) {
        self.0.mark(name);
    }
}

/// Ends a process: it writes nothing after this.
struct Doom {
    node: String,
    disk: Disk,
    stops: Stops,
}

impl Abort for Doom {
    fn abort(&self, reason: &str) {
        self.disk.kill_process();
        self.stops.report(&self.node, format!("aborted: {reason}"));
    }
}
