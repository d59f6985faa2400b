//! The clients, with one file for each kind.
//!
//! Clients use the client library, or RESP ([`resp`]). All of them share one host: only the links to the nodes matter,
//! and an idle host costs as much simulation time as a busy one.

mod admin;
pub mod aggregates;
mod changers;
mod consumers;
mod deleters;
mod drain;
mod full_streams;
mod guarded;
mod impatient;
mod jobs;
mod keyed;
mod observer;
mod perform;
mod pipeliners;
mod producers;
pub mod projection;
pub mod queues;
mod readers;
pub mod resp;
mod start;
mod tailers;
mod trimmers;
mod values;
mod worker;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU64, Ordering};

use millstream_client::Connector;
use parking_lot::Mutex;

use crate::checks::{Ending, Evidence};
use crate::history::aggregates::AggregateCall;
use crate::history::{GroupName, History, JobReceipts};
use crate::load::Load;
use crate::marks::Marks;

pub use admin::{Admin, Order, OrderResult};
pub use observer::Observer;

/// The stream that gets most of the entries.
const HOT: &str = "orders";
/// For guarded appends, and for entries with ids that clients choose.
const GUARDED: &str = "guarded";
const EXPLICIT: &str = "explicit";
/// For appends with idempotency keys.
const KEYED: &str = "keyed";
const TRIMMED: &str = "trimmed";
const DELETED: &str = "deleted";
const IMPATIENT: &str = "impatient";
const PIPELINED: &str = "pipelined";

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd)]
#[repr(u8)]
pub enum Stage {
    /// Clients append and consume.
    Work,
    /// Clients consume until all groups are empty.
    Drain,
    /// All groups are empty.
    Done,
}

/// The driver's handle of the clients. Cheap to clone.
#[derive(Clone)]
pub struct Workload {
    net: Arc<dyn Connector>,
    endpoints: Vec<String>,
    resp_addresses: Vec<String>,
    /// Precedes the names of the streams in the history.
    prefix: &'static str,
    load: Load,
    seed: u64,
    history: History,
    jobs: Arc<Mutex<JobReceipts>>,
    aggregates: Arc<Mutex<Vec<AggregateCall>>>,
    marks: Marks,
    stage: Arc<AtomicU8>,
    /// Clients begin no calls while this is set.
    is_suspended: Arc<AtomicBool>,
    /// How often everything is to be read.
    readings: Arc<AtomicU64>,
    endings: Arc<Mutex<Vec<Ending>>>,
    /// What the drain waits for, for error messages.
    waits_for: Arc<Mutex<String>>,
}

impl Workload {
    pub fn new(
        net: Arc<dyn Connector>,
        endpoints: Vec<String>,
        load: Load,
        seed: u64,
        history: History,
        marks: Marks,
    ) -> Self {
        let stage = Arc::new(AtomicU8::new(Stage::Work as u8));
        let readings = Arc::new(AtomicU64::new(1));
        Self {
            net,
            resp_addresses: resp::addresses(&endpoints),
            prefix: "",
            endpoints,
            load,
            seed,
            history,
            jobs: Arc::default(),
            aggregates: Arc::default(),
            marks,
            stage,
            is_suspended: Arc::default(),
            readings,
            endings: Arc::default(),
            waits_for: Arc::default(),
        }
    }

    /// For a cluster on one host, which another application uses too. The names of the streams in the history begin with `prefix`.
    /// Jobs and values keep their names.
    #[must_use]
    pub fn on_shared_cluster(self, resp_addresses: Vec<String>, prefix: &'static str) -> Self {
        Self { resp_addresses, prefix, ..self }
    }

    fn stream(&self, name: &str) -> String {
        format!("{}{name}", self.prefix)
    }

    /// A small stream, numbered from 1.
    fn small(&self, number: u64) -> String {
        self.stream(&small(number))
    }

    /// Keeps the clients from beginning calls, or lets them continue.
    pub fn set_suspended(&self, is_suspended: bool) {
        self.is_suspended.store(is_suspended, Ordering::Relaxed);
    }

    /// Stops all appends. When the groups are empty, everything is read.
    pub fn drain(&self) {
        self.enter(Stage::Drain);
    }

    /// Requests another read of everything after the drain.
    pub fn read_again(&self) {
        self.readings.fetch_add(1, Ordering::Relaxed);
    }

    /// Number of times everything was read.
    pub fn readings(&self) -> usize {
        self.lock().len()
    }

    /// Whether everything was read as often as requested.
    pub fn has_read(&self) -> bool {
        self.readings.load(Ordering::Relaxed) <= self.readings() as u64
    }

    /// What the drain waits for, for error messages.
    pub fn waits_for(&self) -> String {
        self.waits_for.lock().clone()
    }

    fn wait_for(&self, what: String) {
        *self.waits_for.lock() = what;
    }

    /// The first read of everything; `None` until then.
    pub fn ending(&self) -> Option<Ending> {
        self.lock().first().cloned()
    }

    pub fn history(&self) -> &History {
        &self.history
    }

    /// Everything that clients recorded. The driver adds its own observations.
    pub fn evidence(&self) -> Evidence {
        let mut endings = self.lock().clone().into_iter();
        let end = endings.next().unwrap_or_default();
        Evidence {
            calls: self.history.calls(),
            jobs: self.jobs.lock().clone(),
            aggregates: self.aggregates.lock().clone(),
            values: self.history.values().with_calls(<[_]>::to_vec),
            end,
            later: endings.collect(),
            ..Evidence::default()
        }
    }

    /// The groups that are drained.
    fn groups(&self) -> Vec<GroupName> {
        let streams = [self.stream(HOT)].into_iter().chain((0 < self.load.small_streams).then(|| self.small(1)));
        let groups = |stream: String| (1..=self.load.groups).map(move |group| (stream.clone(), format!("g{group}")));
        streams.flat_map(groups).collect()
    }

    /// All streams that are read at the end.
    fn streams(&self) -> Vec<String> {
        let named = [HOT, GUARDED, EXPLICIT, KEYED, TRIMMED, DELETED].map(str::to_owned);
        let small = (1..=self.load.small_streams).map(small);
        let changed = (1..=self.load.changers).map(changed);
        let impatient = (0 < self.load.impatient).then(|| IMPATIENT.to_owned());
        let pipelined = (0 < self.load.pipeliners).then(|| PIPELINED.to_owned());
        named
            .into_iter()
            .chain(small)
            .chain(changed)
            .chain(impatient)
            .chain(pipelined)
            .map(|name| self.stream(&name))
            .collect()
    }

    fn enter(&self, stage: Stage) {
        self.stage.store(stage as u8, Ordering::Relaxed);
    }

    fn stage(&self) -> Stage {
        match self.stage.load(Ordering::Relaxed) {
            stage if stage == Stage::Work as u8 => Stage::Work,
            stage if stage == Stage::Drain as u8 => Stage::Drain,
            _ => Stage::Done,
        }
    }

    fn lock(&self) -> parking_lot::MutexGuard<'_, Vec<Ending>> {
        self.endings.lock()
    }
}

/// The streams whose old entries a cluster with an archive offloads. That of the jobs is not among them: its reads would pass
/// over offloaded entries, unlike those of the model.
pub fn offloaded_streams() -> [String; 7] {
    [HOT, GUARDED, EXPLICIT, KEYED, DELETED, PIPELINED, &changed(1)].map(str::to_owned)
}

fn small(number: u64) -> String {
    format!("small-{number}")
}

/// The stream of a changer.
fn changed(number: u64) -> String {
    format!("changed-{number}")
}
