//! Closed-loop load on Millstream, Redis, NATS or etcd, for the scripts in `..`.
//!
//! `millstream-bench-load LOAD HOST:PORT CLIENTS SECONDS`: each client has one connection and sends its next call when
//! the last one has been answered. Prints the commands per second, the median latency, the number of commands, and the 99th
//! percentile of the latency. Latencies are in microseconds. All clients run on one thread, so that they take little CPU time
//! from the servers.
//!
//! `millstream-bench-load nats-create HOST:PORT` creates the stream of the load `nats`, and prints the name of its leader.
//! `replay-fill` and `replay` take the same argument: they write a stream of 500 MB, and read it once. The loads that begin
//! with `keys-` are those of [`keys::run`], and those with `table-` those of [`table::run`].
//!
//! Millstream's gRPC loads are in `millstream bench`, which measures the client library with its sessions and retries. This
//! program sends prepared bytes instead.

mod etcd;
mod groups;
mod keys;
mod nats;
mod pipelines;
mod random;
mod replay;
mod resp;
mod storage;
mod table;

use std::cell::RefCell;
use std::error::Error;
use std::fmt;
use std::process::ExitCode;
use std::rc::Rc;
use std::time::{Duration, Instant};

use hdrhistogram::Histogram;
use tokio::task::LocalSet;

use crate::pipelines::{MIXED, OccasionalAppend, Pipeline, SyncedAppend};

type Result<T> = std::result::Result<T, Box<dyn Error>>;

/// The value of each entry.
const VALUE: [u8; 100] = [b'x'; 100];

/// A connection of one client.
trait Peer: Sized + 'static {
    /// Commands sent by each call.
    fn commands(&self) -> u64 {
        1
    }

    /// The wait before the next call, which is no part of its latency.
    fn pause(&mut self) -> Option<Duration> {
        None
    }

    async fn call(&mut self) -> Result<()>;
}

struct Measurement {
    commands: u64,
    seconds: f64,
    /// Median latency of a call, in microseconds.
    median_us: u64,
    p99_us: u64,
}

impl fmt::Display for Measurement {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            formatter,
            "{:.0} {} {} {}",
            self.commands as f64 / self.seconds,
            self.median_us,
            self.commands,
            self.p99_us
        )
    }
}

fn main() -> ExitCode {
    let args: Vec<String> = std::env::args().skip(1).collect();
    match run(&args) {
        Ok(line) => {
            println!("{line}");
            ExitCode::SUCCESS
        }
        Err(error) => {
            eprintln!("millstream-bench-load {}: {error}", args.join(" "));
            ExitCode::FAILURE
        }
    }
}

fn run(args: &[String]) -> Result<String> {
    let [load, address, rest @ ..] = args else { return Err("expected LOAD HOST:PORT CLIENTS SECONDS".into()) };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let local = LocalSet::new();
    match load.as_str() {
        "nats-create" => return local.block_on(&runtime, nats::create_stream(address)),
        "replay-fill" => return local.block_on(&runtime, replay::fill(address)).map(|()| "filled".to_owned()),
        "replay" => return local.block_on(&runtime, replay::read(address)),
        _ if let Some(load) = load.strip_prefix("keys-") => {
            return local.block_on(&runtime, keys::run(load, address, rest));
        }
        _ if let Some(load) = load.strip_prefix("table-") => {
            return local.block_on(&runtime, table::run(load, address, rest));
        }
        _ => {}
    }
    let [clients, seconds] = rest else { return Err("expected CLIENTS SECONDS".into()) };
    let (clients, duration) = (clients.parse()?, Duration::from_secs(seconds.parse()?));
    local.block_on(&runtime, async {
        let measured = match load.as_str() {
            "xadd" => measure(clients, duration, |_| Pipeline::appends(address, 1)).await,
            "xadd-waitaof" => measure(clients, duration, |n| SyncedAppend::connect(address, n)).await,
            "xadd-pauses" => measure(clients, duration, |n| OccasionalAppend::connect(address, n)).await,
            "groups" => measure(clients, duration, |n| groups::WaitingGroups::connect(address, n)).await,
            "pipeline" => measure(clients, duration, |_| Pipeline::appends(address, 16)).await,
            "nats" => measure(clients, duration, |n| nats::Publish::connect(address, n)).await,
            "etcd" => measure(clients, duration, |n| etcd::Put::connect(address, n)).await,
            "streams-pipeline" => measure(clients, duration, |n| storage::ManyStreams::<16>::connect(address, n)).await,
            "large" => measure(clients, duration, |n| storage::LargeEntry::connect(address, n)).await,
            name if MIXED.contains(&name) => measure(clients, duration, |n| Pipeline::mixed(name, address, n)).await,
            _ => {
                let loads = "xadd, xadd-waitaof, xadd-pauses, groups, pipeline, nats, etcd, streams-pipeline, large";
                Err(format!("the loads are {loads}, {}", MIXED.join(", ")).into())
            }
        };
        Ok(measured?.to_string())
    })
}

/// `connect` gets the number of a client.
async fn measure<P: Peer, F>(clients: usize, duration: Duration, connect: impl Fn(usize) -> F) -> Result<Measurement>
where
    F: Future<Output = Result<P>>,
{
    let mut peers = Vec::new();
    for client in 0..clients {
        peers.push(connect(client).await?);
    }
    let commands = peers.first().map_or(1, P::commands);
    let latencies = Rc::new(RefCell::new(Histogram::<u64>::new(3)?));
    let started = Instant::now();
    let start = |peer| tokio::task::spawn_local(call_until(peer, started + duration, latencies.clone()));
    let tasks: Vec<_> = peers.into_iter().map(start).collect();
    for task in tasks {
        task.await??;
    }
    // The last call of each client ends after the round, and does not count for the rate. Without further writes, the last WAITAOF
    // can take a second.
    let (seconds, latencies) = (duration.as_secs_f64(), latencies.borrow());
    let calls = latencies.len().saturating_sub(clients as u64);
    let (median_us, p99_us) = (latencies.value_at_quantile(0.5), latencies.value_at_quantile(0.99));
    Ok(Measurement { commands: calls * commands, seconds, median_us, p99_us })
}

async fn call_until<P: Peer>(mut peer: P, end: Instant, latencies: Rc<RefCell<Histogram<u64>>>) -> Result<()> {
    while let started = Instant::now()
        && started < end
    {
        peer.call().await?;
        latencies.borrow_mut().record(started.elapsed().as_micros() as u64)?;
        if let Some(pause) = peer.pause() {
            tokio::time::sleep(pause).await;
        }
    }
    Ok(())
}
