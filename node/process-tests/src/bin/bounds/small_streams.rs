//! Measures one node with many streams of one entry each: its memory at rest and during restarts.
//!
//! The node is killed directly after the filling, so that the first restart replays the log. The second restart follows
//! a clean stop. The memory at rest is that of the node some seconds after the second restart.

use std::path::Path;
use std::time::{Duration, Instant};

use futures::stream::{self, StreamExt};
use millstream_client::{Append, Batch, Client, Range};
use millstream_process_tests::Outcome;
use millstream_process_tests::disk::bytes_on_disk;
use millstream_process_tests::node::{Memory, NodeProcess, client};

use crate::Cli;
use crate::memory;
use crate::payloads::Payloads;
use crate::standalone::{self, TIMEOUT, settle};
use crate::table::{Bound, Table, Unit};

const PREFIX: &str = "order:";
/// Streams that one batch creates.
const BATCH: u64 = 500;
/// Concurrent batches.
const IN_FLIGHT: usize = 6;
/// Number of streams from which the full bounds apply.
const FULL: u64 = 1_000_000;
/// Bound of the peak during a restart, relative to the memory at rest.
const RESTART_RATIO_MAX: f64 = 1.2;
/// The same after a crash, as docs/explanation/performance.md states it. In a profile of the page faults, two thirds of the additional memory
/// are the checkpoint of the replayed changes, and the rest is mostly buffers of the log. Neither grows with the number of streams.
const REPLAY_RATIO_MAX: f64 = 1.35;
/// Bytes that a restart may need in addition with fewer than [`FULL`] streams, where buffers of fixed size dominate.
const RESTART_ALLOWANCE: f64 = (256 << 20) as f64;
/// Time after the last checkpoint in which the allocator returns free memory to the system. It keeps it for at least 10 s.
const REST: Duration = Duration::from_secs(30);
/// Streams whose entry is read after a restart.
const SAMPLES: u64 = 1_000;

pub(crate) async fn measure(
    cli: &Cli,
    streams: u64,
    program: &Path,
    directory: &Path,
    table: &mut Table,
) -> Outcome<()> {
    let spec = standalone::spec(cli, program, directory);
    let mut node = spec.start()?;
    node.ready(TIMEOUT).await?;
    let mut bench = Bench { streams, payload: cli.payload, node, client: client(&[spec.endpoint()], TIMEOUT)?, table };
    println!("{streams} streams with one entry of {} bytes, engine {}", cli.payload, cli.engine);
    let outcome = bench.all().await;
    if outcome.is_err() {
        println!("the end of the node's log:\n{}", bench.node.log_tail());
    }
    outcome
}

struct Bench<'a> {
    streams: u64,
    payload: usize,
    node: NodeProcess,
    client: Client,
    table: &'a mut Table,
}

impl Bench<'_> {
    async fn all(&mut self) -> Outcome<()> {
        let spec = self.node.spec().clone();
        settle(&self.client, &spec).await?;
        let empty = self.node.memory()?.now;
        self.table.add("resident, empty node", empty as f64, Unit::Bytes, Bound::None);
        self.fill().await?;

        let status = self.client.status(&spec.endpoint()).await?;
        self.node.kill()?;
        let replayed = status.applied_index.saturating_sub(status.checkpoint_index);
        self.table.add("batches after the last checkpoint at kill -9", replayed as f64, Unit::Count, Bound::None);
        let killed = self.restart("kill -9").await?;

        let stopping = Instant::now();
        self.node.stop(TIMEOUT).await?;
        self.table.add("clean stop", stopping.elapsed().as_secs_f64(), Unit::Seconds, Bound::None);
        let stopped = self.restart("a clean stop").await?;

        self.memory(empty, stopped.now, stopped.peak, killed.peak);
        for (name, folder) in [("disk of the log", "wal"), ("disk of the store", "state")] {
            self.table.add(name, bytes_on_disk(&spec.data_dir.join(folder))? as f64, Unit::Bytes, Bound::None);
        }
        Ok(())
    }

    async fn fill(&mut self) -> Outcome<()> {
        let (streams, client, payloads) = (self.streams, &self.client, Payloads::new(self.payload));
        let batches = (0..streams).step_by(BATCH as usize).map(|first| {
            let append = |number| Append::to(name(number)).field("payload", payloads.get(number));
            let batch = (first..streams.min(first + BATCH)).map(append).fold(Batch::new(), Batch::add);
            async move {
                let start = Instant::now();
                client.batch(batch).await.map(|_| start.elapsed())
            }
        });
        let (start, mut longest) = (Instant::now(), Duration::ZERO);
        let mut latencies = stream::iter(batches).buffer_unordered(IN_FLIGHT);
        while let Some(latency) = latencies.next().await {
            longest = longest.max(latency?);
        }
        self.table.add("filling: rate", streams as f64 / start.elapsed().as_secs_f64(), Unit::PerSecond, Bound::None);
        self.table.add("filling: longest batch", longest.as_secs_f64() * 1e3, Unit::Ms, Bound::None);
        self.table.add("resident while filling, peak", self.node.memory()?.peak as f64, Unit::Bytes, Bound::None);
        Ok(())
    }

    /// Starts the stopped node and checks its streams. Returns its memory at rest, before the check reads anything.
    async fn restart(&mut self, after: &str) -> Outcome<Memory> {
        self.node = self.node.spec().start()?;
        let ready = self.node.ready(TIMEOUT).await?;
        self.table.add(&format!("ready after {after}"), ready.as_secs_f64(), Unit::Seconds, Bound::None);
        settle(&self.client, self.node.spec()).await?;
        tokio::time::sleep(REST).await;
        let memory = self.node.memory()?;
        self.check().await?;
        self.table.add(&format!("streams found after {after}"), self.streams as f64, Unit::Count, Bound::None);
        Ok(memory)
    }

    /// Fails unless the node lists exactly the filled streams, each with one entry, and a sample of them can be read.
    async fn check(&self) -> Outcome<()> {
        let mut names: Vec<_> = (0..self.streams).map(name).collect();
        names.sort_unstable();
        let (mut expected, mut token) = (names.iter(), None);
        loop {
            let page = self.client.list_streams(PREFIX, token).await?;
            for found in &page.streams {
                let name = expected.next();
                if name != Some(&found.stream) || found.length != 1 {
                    return Err(format!("the node lists {found:?} instead of {name:?} with one entry").into());
                }
            }
            token = page.next;
            if token.is_none() {
                break;
            }
        }
        if let Some(name) = expected.next() {
            return Err(format!("the streams from {name} on are missing").into());
        }
        for name in names.iter().step_by(self.streams.div_ceil(SAMPLES) as usize) {
            let entries = self.client.range(Range::of(name.as_str())).await?.entries.len();
            if entries != 1 {
                return Err(format!("a read of {name} returns {entries} entries").into());
            }
        }
        Ok(())
    }

    /// All figures are resident bytes. `stopped` and `killed` are the peaks of the two restarts.
    fn memory(&mut self, empty: u64, at_rest: u64, stopped: u64, killed: u64) {
        self.table.add("resident at rest", at_rest as f64, Unit::Bytes, memory::STREAMS.at(self.streams));
        let each = at_rest.saturating_sub(empty) as f64 / self.streams as f64;
        self.table.add("bytes of memory per stream, without the empty node", each, Unit::Count, Bound::None);
        let mut ratio_max = RESTART_RATIO_MAX;
        if self.streams < FULL {
            ratio_max += RESTART_ALLOWANCE / at_rest as f64;
            println!(
                "note: with fewer than {FULL} streams, a restart may need {RESTART_RATIO_MAX} times the memory at rest \
                 plus {} MiB",
                RESTART_ALLOWANCE / f64::from(1 << 20)
            );
        }
        let bound = memory::STREAMS_RESTART.at(self.streams);
        let peaks = [("a clean stop", stopped, ratio_max), ("kill -9", killed, ratio_max.max(REPLAY_RATIO_MAX))];
        for (after, peak, ratio_max) in peaks {
            self.table.add(&format!("resident in the restart after {after}, peak"), peak as f64, Unit::Bytes, bound);
            let name = format!("peak in the restart after {after} / resident at rest");
            self.table.add(&name, peak as f64 / at_rest as f64, Unit::Times, Bound::AtMost(ratio_max));
        }
    }
}

/// The name of a stream. The mixing function of SplitMix64 is a bijection, so names are distinct and in random order.
fn name(number: u64) -> String {
    let mixed = (number ^ (number >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    format!("{PREFIX}{:016x}", mixed ^ (mixed >> 31))
}
