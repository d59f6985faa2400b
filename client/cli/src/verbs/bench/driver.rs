//! Runs a workload with different numbers of clients, and measures CPU time and log syncs.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use clap::Args;
use millstream_client::{Append, Client, ClientOptions, Error};

use super::progress::Progress;
use super::record::{Record, Totals};
use super::schedule::{Schedule, Turn};
use crate::cpu;
use crate::error::CliError;
use crate::output::{say, warn};
use crate::parse;

/// The options of every workload.
#[derive(Args)]
pub(crate) struct Load {
    /// Numbers of concurrent clients, with one measurement each
    #[arg(long, value_name = "N,...", default_value = "1,16,256", value_delimiter = ',',
          value_parser = clap::value_parser!(u32).range(1..=4096))]
    clients: Vec<u32>,
    /// Duration of each measurement, such as 2m; a plain number is seconds
    #[arg(long, value_name = "TIME", default_value = "5", value_parser = parse::seconds)]
    seconds: Duration,
    /// Open loop: start this many calls per second, whether or not earlier ones have returned, and measure latency from
    /// the intended start. By default, each client starts its next call when the last one has returned
    #[arg(long, value_name = "CALLS", value_parser = clap::value_parser!(u32).range(1..=10_000_000))]
    pub(super) rate: Option<u32>,
    /// Size of each entry's value
    #[arg(long, value_name = "BYTES", default_value_t = 100, value_parser = parse::bytes::<usize>)]
    pub(super) payload: usize,
    /// The stream to use
    #[arg(long, default_value = "bench")]
    pub(super) stream: String,
    /// Connections shared by the clients, each with its own session
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=4096))]
    connections: u32,
    /// Also measure the CPU time of these processes, usually the nodes; only on Linux
    #[arg(long, value_name = "PID,...", value_delimiter = ',')]
    pids: Vec<u32>,
    /// Also measure the processes named in the *.pid files of this directory
    #[arg(long, value_name = "DIR")]
    pid_dir: Option<PathBuf>,
}

impl Load {
    pub(super) fn entry(&self) -> Append {
        Append::to(&self.stream).field("payload", Bytes::from(vec![b'x'; self.payload]))
    }
}

/// The result of a successful call.
pub(super) struct Done {
    pub(super) operation: &'static str,
    pub(super) entries: u64,
}

pub(super) trait Workload: Clone + Send + Sync + 'static {
    /// Creates the data that the calls need. Runs before each measurement.
    fn prepare(&mut self, _client: &Client) -> impl Future<Output = Result<(), Error>> + Send {
        async { Ok(()) }
    }

    fn call(&self, client: &Client, turn: Turn) -> impl Future<Output = Result<Done, Error>> + Send;

    /// One of the concurrent clients. It returns when the measurement ends.
    fn run(self, caller: Caller) -> impl Future<Output = ()> + Send {
        async move { caller.repeat(&self).await }
    }
}

/// What one of the concurrent clients uses.
pub(super) struct Caller {
    pub(super) index: usize,
    pub(super) client: Client,
    pub(super) schedule: Arc<Schedule>,
    pub(super) record: Arc<Record>,
}

impl Caller {
    /// Calls as scheduled until the end or a refusal.
    async fn repeat(&self, workload: &impl Workload) {
        while let Some(turn) = self.schedule.next(self.index).await {
            match workload.call(&self.client, turn).await {
                Ok(done) => self.record.done(done.operation, turn.intended.elapsed(), done.entries),
                Err(error) => {
                    if self.record.failed(error) {
                        break;
                    }
                }
            }
        }
    }
}

/// The results with one number of clients.
pub(super) struct Measurement {
    pub(super) clients: u32,
    pub(super) connections: u32,
    pub(super) seconds: f64,
    pub(super) totals: Totals,
    /// CPU time of each process; `None` if it does not exist.
    pub(super) servers_cpu: Vec<(u32, Option<Duration>)>,
    pub(super) bench_cpu: Option<Duration>,
    pub(super) log_syncs: Option<u64>,
}

pub(super) async fn run<W: Workload>(
    load: &Load,
    workload: W,
    options: &ClientOptions,
) -> Result<Vec<Measurement>, CliError> {
    let mut pids = load.pids.clone();
    if let Some(dir) = &load.pid_dir {
        pids.extend(cpu::pids_in(dir)?);
    }
    let mut measurements = Vec::new();
    for &clients in &load.clients {
        measurements.push(measure(load, workload.clone(), options, clients, &pids).await?);
    }
    Ok(measurements)
}

async fn measure<W: Workload>(
    load: &Load,
    mut workload: W,
    options: &ClientOptions,
    clients: u32,
    pids: &[u32],
) -> Result<Measurement, CliError> {
    let connections = load.connections.min(clients);
    let handles = (0..connections)
        .map(|_| Client::connect(options.clone()).map(|client| client.with_discovery().failing_if_held()))
        .collect::<Result<Vec<_>, _>>()?;
    workload.prepare(&handles[0]).await?;
    // Connects, finds the leader and opens the session before the measurement. Wrong options fail here.
    for (index, client) in handles.iter().enumerate() {
        workload.call(client, Turn::first(index)).await?;
    }

    let syncs_before = log_syncs(&handles[0]).await;
    let cpu_before: Vec<_> = pids.iter().map(|pid| cpu::used(*pid)).collect();
    let bench_cpu_before = cpu::used(std::process::id());
    let schedule = Schedule::start(load.seconds, load.rate);
    let record = Arc::new(Record::default());
    let progress = Progress::start(clients, load.seconds, record.clone());
    let callers: Vec<_> = (0..clients as usize)
        .map(|index| {
            let client = handles[index % handles.len()].clone();
            let caller = Caller { index, client, schedule: schedule.clone(), record: record.clone() };
            tokio::spawn(workload.clone().run(caller))
        })
        .collect();
    for caller in callers {
        // A panic has already been printed.
        let _ = caller.await;
    }
    progress.finish();
    let used = |before: Option<Duration>, pid| Some(cpu::used(pid)?.saturating_sub(before?));
    let bench_cpu = used(bench_cpu_before, std::process::id());
    let servers_cpu = pids.iter().zip(cpu_before).map(|(&pid, before)| (pid, used(before, pid))).collect();
    let syncs_after = log_syncs(&handles[0]).await;
    for client in &handles {
        // Sessions that are not closed expire.
        let _ = client.with_deadline(Duration::from_secs(1)).close().await;
    }

    let totals = record.take();
    if let Some(error) = &totals.last_error {
        say(format_args!("{clients} clients: {} errors, the last: {error}", totals.errors));
    }
    let late = schedule.not_started();
    if 0 < late {
        say(format_args!("{clients} clients: {late} calls were due and had not started at the end"));
    }
    let ended = totals.last_done.unwrap_or_else(Instant::now);
    Ok(Measurement {
        clients,
        connections,
        seconds: ended.saturating_duration_since(schedule.started).as_secs_f64(),
        totals,
        servers_cpu,
        bench_cpu,
        log_syncs: syncs_before.zip(syncs_after).map(|(before, after)| after.saturating_sub(before)),
    })
}

/// Total number of log syncs of the nodes given as endpoints; `None` if one of them does not answer. Warns once of each node
/// whose figures would mislead.
async fn log_syncs(client: &Client) -> Option<u64> {
    let mut syncs = Some(0);
    for endpoint in client.endpoints() {
        let report = client.status_report(endpoint).await.ok();
        if report.as_ref().is_some_and(|report| report.unoptimised) {
            warn(format!("the node at {endpoint} is unoptimised and slow; measure with deploy/local/run.sh --release"));
        }
        syncs = syncs.zip(report).map(|(syncs, report)| syncs + report.status.log_syncs);
    }
    syncs
}
