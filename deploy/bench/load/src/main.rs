//! Closed-loop load on Redis, Millstream, etcd or NATS, for `../compare.sh`.
//!
//! `millstream-bench-load PEER HOST:PORT CLIENTS SECONDS`: each client has one connection and sends its next call when
//! the last one has been answered. Prints the commands per second and the median latency in microseconds. All clients run
//! on one thread, so that they take little CPU time from the servers.

mod etcd;
mod nats;
mod resp;

use std::cell::RefCell;
use std::error::Error;
use std::process::ExitCode;
use std::rc::Rc;
use std::time::{Duration, Instant};

use hdrhistogram::Histogram;
use tokio::task::LocalSet;

type Result<T> = std::result::Result<T, Box<dyn Error>>;

/// The value of each entry.
const VALUE: [u8; 100] = [b'x'; 100];

/// A connection of one client.
trait Peer: Sized + 'static {
    /// Commands sent by each call.
    const COMMANDS: u64 = 1;

    async fn connect(address: &str, client: usize) -> Result<Self>;
    async fn call(&mut self) -> Result<()>;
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
    if peer == "nats-create" {
        return local.block_on(&runtime, nats::create_stream(address));
    }
    let [clients, seconds] = rest else { return Err("expected CLIENTS SECONDS".into()) };
    let (clients, duration) = (clients.parse()?, Duration::from_secs(seconds.parse()?));
    local.block_on(&runtime, async {
        match peer.as_str() {
            "xadd" => measure::<resp::Append>(address, clients, duration).await,
            "xadd-wait" => measure::<resp::AppendAndWait>(address, clients, duration).await,
            "batch" => measure::<resp::Pipeline<100>>(address, clients, duration).await,
            "pipeline" => measure::<resp::Pipeline<16>>(address, clients, duration).await,
            "group" => measure::<resp::Group>(address, clients, duration).await,
            "etcd" => measure::<etcd::Put>(address, clients, duration).await,
            "nats" => measure::<nats::Publish>(address, clients, duration).await,
            _ => Err("the peers are xadd, xadd-wait, batch, pipeline, group, etcd, nats and nats-create".into()),
        }
    })
}

async fn measure<P: Peer>(address: &str, clients: usize, duration: Duration) -> Result<String> {
    let mut peers = Vec::new();
    for client in 0..clients {
        peers.push(P::connect(address, client).await?);
    }
    let latencies = Rc::new(RefCell::new(Histogram::<u64>::new(3)?));
    let started = Instant::now();
    let callers: Vec<_> = peers
        .into_iter()
        .map(|peer| tokio::task::spawn_local(call_until(peer, started + duration, latencies.clone())))
        .collect();
    for caller in callers {
        caller.await??;
    }
    let (seconds, latencies) = (started.elapsed().as_secs_f64(), latencies.borrow());
    Ok(format!("{:.0} {}", (latencies.len() * P::COMMANDS) as f64 / seconds, latencies.value_at_quantile(0.5)))
}

async fn call_until<P: Peer>(mut peer: P, end: Instant, latencies: Rc<RefCell<Histogram<u64>>>) -> Result<()> {
    while let started = Instant::now()
        && started < end
    {
        peer.call().await?;
        latencies.borrow_mut().record(started.elapsed().as_micros() as u64)?;
    }
    Ok(())
}
