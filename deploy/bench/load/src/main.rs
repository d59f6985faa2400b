//! Closed-loop load on Redis or Millstream, for the scripts in `..`.
//!
//! `millstream-bench-load PEER HOST:PORT CLIENTS SECONDS`: each client has one connection and sends its next call when
//! the last one has been answered. Prints the commands per second, the median latency in microseconds, and the number
//! of commands. All clients run on one thread, so that they take little CPU time from the servers.
//!
//! The loads with many streams in [`storage`] also print the longest latency of another client in microseconds.
//!
//! The loads over gRPC are in `millstream bench`, which measures the client library with its sessions and retries. This
//! program sends prepared bytes instead.

mod delivery;
mod pipelines;
mod policies;
mod resp;
mod storage;

use std::cell::RefCell;
use std::error::Error;
use std::fmt;
use std::process::ExitCode;
use std::rc::Rc;
use std::time::{Duration, Instant};

use hdrhistogram::Histogram;
use tokio::task::LocalSet;

use crate::delivery::{Deadline, Group};
use crate::pipelines::{MIXED, Pipeline};

type Result<T> = std::result::Result<T, Box<dyn Error>>;

/// The value of each entry.
const VALUE: [u8; 100] = [b'x'; 100];

/// A connection of one client.
trait Peer: Sized + 'static {
    /// Commands sent by each call.
    fn commands(&self) -> u64 {
        1
    }

    /// Runs before each call. Its time does not count, so only loads with one client may use it.
    async fn prepare(&mut self) -> Result<()> {
        Ok(())
    }

    async fn call(&mut self) -> Result<()>;
}

struct Measurement {
    commands: u64,
    seconds: f64,
    /// Median latency of a call, in microseconds.
    median_us: u64,
}

impl fmt::Display for Measurement {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{:.0} {} {}", self.commands as f64 / self.seconds, self.median_us, self.commands)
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
    let [peer, address, rest @ ..] = args else { return Err("expected PEER HOST:PORT CLIENTS SECONDS".into()) };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let local = LocalSet::new();
    match peer.as_str() {
        "group-fill" => return local.block_on(&runtime, Group::fill(address)).map(|()| String::new()),
        "lease-many" => return local.block_on(&runtime, delivery::lease_many(address)),
        "policy-fill" | "policy-drain" => {
            let [number] = rest else { return Err("expected ENTRIES or CLIENTS".into()) };
            return match peer.as_str() {
                "policy-fill" => local.block_on(&runtime, policies::fill(address, number.parse()?)),
                _ => local.block_on(&runtime, policies::drain(address, number.parse()?)),
            };
        }
        _ => {}
    }
    let [clients, seconds] = rest else { return Err("expected CLIENTS SECONDS".into()) };
    let (clients, duration) = (clients.parse()?, Duration::from_secs(seconds.parse()?));
    local.block_on(&runtime, async {
        let measured = match peer.as_str() {
            "xadd" => measure(clients, duration, |_| Pipeline::appends(address, 1)).await,
            "xadd-wait" => measure(clients, duration, |_| Pipeline::append_and_wait(address)).await,
            "batch" => measure(clients, duration, |_| Pipeline::appends(address, 100)).await,
            "pipeline" => measure(clients, duration, |_| Pipeline::appends(address, 16)).await,
            "group" => measure(clients, duration, |n| Group::connect(address, n, 10)).await,
            "group-1000" => measure(clients, duration, |n| Group::connect(address, n, 1000)).await,
            "lease" => return delivery::lateness(Deadline::Lease, address, clients, duration).await,
            "schedule" => return delivery::lateness(Deadline::Schedule, address, clients, duration).await,
            "policy-blocked" => return policies::blocked(address, clients, duration).await,
            "streams" => return many_streams::<1>(address, clients, duration).await,
            "streams-pipeline" => return many_streams::<16>(address, clients, duration).await,
            "large" => measure(clients, duration, |n| storage::LargeEntry::connect(address, n)).await,
            name if MIXED.contains(&name) => measure(clients, duration, |n| Pipeline::mixed(name, address, n)).await,
            _ => {
                let mixed = MIXED.join(", ");
                Err(format!(
                    "the peers are xadd, xadd-wait, batch, pipeline, group, group-fill, group-1000, lease, lease-many, \
                     schedule, policy-fill, policy-drain, policy-blocked, {mixed}, streams, streams-pipeline and large"
                )
                .into())
            }
        };
        Ok(measured?.to_string())
    })
}

/// `N` is the length of a pipeline.
async fn many_streams<const N: usize>(address: &str, clients: usize, duration: Duration) -> Result<String> {
    let load = measure(clients, duration, |n| storage::ManyStreams::<N>::connect(address, n));
    let (measured, longest) = storage::with_probe(address, load).await?;
    Ok(format!("{measured} {}", longest.as_micros()))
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
    let preparing = each_client(peers, |peer| call_until(peer, started + duration, latencies.clone())).await?;
    let preparing = preparing.into_iter().max().unwrap_or_default();
    let (seconds, latencies) = (started.elapsed().saturating_sub(preparing).as_secs_f64(), latencies.borrow());
    Ok(Measurement { commands: latencies.len() * commands, seconds, median_us: latencies.value_at_quantile(0.5) })
}

/// Runs `work` for all clients concurrently, and returns their results.
async fn each_client<C, T: 'static, F>(clients: impl IntoIterator<Item = C>, work: impl Fn(C) -> F) -> Result<Vec<T>>
where
    F: Future<Output = Result<T>> + 'static,
{
    let tasks: Vec<_> = clients.into_iter().map(work).map(tokio::task::spawn_local).collect();
    let mut results = Vec::new();
    for task in tasks {
        results.push(task.await??);
    }
    Ok(results)
}

/// Returns the time that was spent on preparations.
async fn call_until<P: Peer>(mut peer: P, end: Instant, latencies: Rc<RefCell<Histogram<u64>>>) -> Result<Duration> {
    let mut preparing = Duration::ZERO;
    while let before = Instant::now()
        && before < end
    {
        peer.prepare().await?;
        let started = Instant::now();
        preparing += started - before;
        peer.call().await?;
        latencies.borrow_mut().record(started.elapsed().as_micros() as u64)?;
    }
    Ok(preparing)
}
