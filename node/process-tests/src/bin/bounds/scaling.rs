//! Compares what an append and a group read cost a small and a large node: one with more entries, more streams or more
//! pending entries.
//!
//! The cost is CPU time of the node's process. The speed of a CPU varies, so the two nodes work in turns of about a
//! second. A figure covers the time from one checkpoint to a later one, and so its share of the background work: a
//! checkpoint, the deletion of rows and the purge of the log. Only the scrub is off, because it reads at a fixed rate,
//! whatever clients do.

use std::fmt;
use std::path::Path;
use std::time::Duration;

use bytes::Bytes;
use clap::ValueEnum;
use futures::stream::{self, StreamExt, TryStreamExt};
use millstream_client::{Append, Batch, Client, CreateGroup, EntryId, GroupPosition, ReadGroup, Trim};
use millstream_process_tests::node::{NodeProcess, NodeSpec, client};
use millstream_process_tests::{Outcome, loopback};

use crate::Cli;
use crate::load::{BATCH, slow};
use crate::table::{Bound, Table, Unit};

/// How much more an operation may cost the large node.
const RATIO_MAX: f64 = 1.2;
/// The same among many streams, as docs/reference/known-limitations.md states it. Each operation then has another stream, so a checkpoint
/// writes rows for each of them, and the search for a name misses the CPU's caches.
const STREAMS_RATIO_MAX: f64 = 1.6;
const SMALL_ENTRIES: u64 = 10_000;
const SMALL_PENDING: u64 = 10;
/// Entries of each of many streams.
const STREAM_ENTRIES: u64 = 10;

/// Operations of one turn.
const TURN: u64 = 10_000;
/// Periods between checkpoints in which an operation is measured.
const PERIODS: usize = 3;
/// Concurrent operations.
const CLIENTS: usize = 128;
/// Concurrent batches that prepare a node.
const BATCHES: usize = 6;
/// Groups that are created, and pending entries that are delivered, by one command.
const PREPARED: u64 = 10_000;
const GROUP: &str = "workers";
/// Sufficient for the slowest machine.
const TIMEOUT: Duration = Duration::from_secs(600);

/// What a node contains while it is measured.
#[derive(Debug, Clone, Copy)]
struct Size {
    entries: u64,
    streams: u64,
    /// Pending entries of the first stream's group.
    pending: u64,
    /// Whether the stream is trimmed to `entries` after each turn. Otherwise it grows.
    trimmed: bool,
}

/// The quantity in which the small and the large node differ.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Dimension {
    Entries,
    Streams,
    Pending,
}

#[derive(Debug, Clone, Copy)]
enum Operation {
    Append,
    /// Reads one new entry as a consumer and acknowledges it.
    ReadGroup,
}

pub(crate) async fn measure(
    cli: &Cli,
    dimension: Option<Dimension>,
    program: &Path,
    directory: &Path,
    table: &mut Table,
) -> Outcome<()> {
    for each in Dimension::value_variants() {
        if dimension.is_none_or(|dimension| dimension == *each) {
            measure_one(cli, *each, program, directory, table).await?;
        }
    }
    Ok(())
}

async fn measure_one(
    cli: &Cli,
    dimension: Dimension,
    program: &Path,
    directory: &Path,
    table: &mut Table,
) -> Outcome<()> {
    let (what, [small, large]) = dimension.sizes(cli);
    println!("{small}; {large}");
    let mut nodes =
        [Node::start(cli, program, directory, 1, small).await?, Node::start(cli, program, directory, 2, large).await?];
    let ratio_max = if dimension == Dimension::Streams { STREAMS_RATIO_MAX } else { RATIO_MAX };
    // Group reads are first: otherwise they would read what the appends have added.
    for (operation, name) in [(Operation::ReadGroup, "group read"), (Operation::Append, "append")] {
        let [small, large] = compare(&mut nodes, operation).await?;
        table.add(&format!("{name}, few {what}"), small, Unit::Us, Bound::None);
        table.add(&format!("{name}, many {what}"), large, Unit::Us, Bound::None);
        table.add(&format!("{name}, many / few {what}"), large / small, Unit::Times, Bound::AtMost(ratio_max));
    }
    for mut node in nodes {
        node.process.kill()?;
        if !cli.keep {
            std::fs::remove_dir_all(&node.process.spec().data_dir)?;
        }
    }
    Ok(())
}

impl Dimension {
    /// Its name and the two sizes to compare. They differ in this dimension only.
    fn sizes(self, cli: &Cli) -> (&'static str, [Size; 2]) {
        let streams = cli.slow_streams();
        let pending = cli.pending();
        let one = Size { entries: SMALL_ENTRIES, streams: 1, pending: SMALL_PENDING, trimmed: false };
        match self {
            Self::Entries => {
                let few = Size { trimmed: true, ..one };
                ("entries", [few, Size { entries: cli.entries, ..few }])
            }
            Self::Streams => {
                let one = Size { entries: SMALL_ENTRIES.max(streams * STREAM_ENTRIES), ..one };
                ("streams", [one, Size { streams, ..one }])
            }
            Self::Pending => {
                let few = Size { entries: SMALL_ENTRIES.max(pending), ..one };
                ("pending entries", [few, Size { pending, ..few }])
            }
        }
    }
}

impl fmt::Display for Size {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { entries, streams, pending, .. } = self;
        write!(f, "{entries} entries, {streams} streams, {pending} pending entries")
    }
}

/// Microseconds of CPU time per operation: of each node the median of the periods between checkpoints.
async fn compare(nodes: &mut [Node; 2], operation: Operation) -> Outcome<[f64; 2]> {
    let mut costs = [Vec::new(), Vec::new()];
    // CPU time and number of operations at the end of the last checkpoint.
    let mut last = [None, None];
    let mut operations = 0;
    let mut checkpoints = [nodes[0].checkpoint().await?, nodes[1].checkpoint().await?];
    while costs.iter().any(|costs| costs.len() < PERIODS) {
        operations += TURN;
        for (((node, costs), last), known) in nodes.iter_mut().zip(&mut costs).zip(&mut last).zip(&mut checkpoints) {
            node.turn(operation).await?;
            // It may also have ended during the turn of the other node.
            let checkpoint = node.checkpoint().await?;
            if std::mem::replace(known, checkpoint) != checkpoint {
                let cpu = node.process.cpu()?;
                if let Some((cpu_before, before)) = last.replace((cpu, operations)) {
                    costs.push((cpu - cpu_before).as_secs_f64() * 1e6 / (operations - before) as f64);
                }
            }
        }
    }
    Ok(costs.map(|mut costs| {
        costs.sort_by(f64::total_cmp);
        costs[costs.len() / 2]
    }))
}

struct Node {
    process: NodeProcess,
    client: Client,
    size: Size,
    /// Number of appended entries. They go to the streams in turn.
    appended: u64,
    /// Value of each entry.
    value: Bytes,
}

impl Node {
    /// Starts a node and fills it. `number` distinguishes the address and files of the two.
    async fn start(cli: &Cli, program: &Path, directory: &Path, number: u64, size: Size) -> Outcome<Self> {
        // Small runs need checkpoints sooner.
        let checkpoint_entries = cli.checkpoint_entries.unwrap_or((cli.entries / 80).clamp(25_000, 250_000));
        let arguments = [
            format!("--checkpoint-entries={checkpoint_entries}"),
            "--scrub-bytes-per-second=0".to_owned(),
            // A node reuses the files of purged log. The small one shall do so as well.
            "--log-bytes-kept=0".to_owned(),
        ];
        let spec = NodeSpec {
            program: program.to_owned(),
            launcher: Vec::new(),
            // The same for both, because a node's id determines how often it writes checkpoints.
            id: 1,
            address: loopback(number),
            data_dir: directory.join(format!("data-{number}")),
            members: Vec::new(),
            engine: cli.engine.clone(),
            arguments: arguments.into_iter().chain(cli.node_argument.clone()).collect(),
            log: directory.join(format!("node-{number}.log")),
        };
        let mut process = spec.start()?;
        process.ready(TIMEOUT).await?;
        let value = vec![b'x'; cli.payload].into();
        let mut node = Self { process, client: client(&[spec.endpoint()], TIMEOUT)?, size, appended: 0, value };
        node.fill(size.entries).await?;
        node.groups().await?;
        Ok(node)
    }

    async fn checkpoint(&self) -> Outcome<u64> {
        Ok(self.client.status(&self.process.spec().endpoint()).await?.checkpoint_index)
    }

    fn stream(&self, entry: u64) -> String {
        slow(entry % self.size.streams)
    }

    /// Appends entries in batches.
    async fn fill(&mut self, entries: u64) -> Outcome<()> {
        let from = self.appended;
        let to = self.appended + entries;
        let batches = (from..to).step_by(BATCH as usize).map(|first| {
            let batch = (first..to.min(first + BATCH))
                .fold(Batch::new(), |batch, entry| batch.add(self.entry(self.stream(entry))));
            self.client.batch(batch)
        });
        stream::iter(batches).buffer_unordered(BATCHES).try_for_each(async |_| Ok(())).await?;
        self.appended = to;
        Ok(())
    }

    /// Creates a group in each stream that has read everything, and makes entries pending in the first one.
    async fn groups(&self) -> Outcome<()> {
        let Size { streams, pending, .. } = self.size;
        for first in (0..streams).step_by(PREPARED as usize) {
            let batch = (first..streams.min(first + PREPARED)).fold(Batch::new(), |batch, stream| {
                batch.add(CreateGroup::new(slow(stream), GROUP, GroupPosition::End))
            });
            self.client.batch(batch).await?;
        }
        let start = GroupPosition::After(EntryId::MIN);
        self.client.set_group_position(slow(0), GROUP, start, None).await?;
        for first in (0..pending).step_by(PREPARED as usize) {
            let count = PREPARED.min(pending - first) as u32;
            self.client.read_group(ReadGroup::new(GROUP, "absent").new_entries(slow(0)).count(count)).await?;
        }
        self.client.set_group_position(slow(0), GROUP, GroupPosition::End, None).await?;
        Ok(())
    }

    /// Executes operations concurrently.
    async fn turn(&mut self, operation: Operation) -> Outcome<()> {
        let entries = self.appended..self.appended + TURN;
        match operation {
            Operation::Append => self.appended += TURN,
            // Appends the entries that will be read. In batches, an append costs much less than a read.
            Operation::ReadGroup => self.fill(TURN).await?,
        }
        let operations = stream::iter(entries).map(|entry| self.execute(operation, self.stream(entry)));
        operations.buffer_unordered(CLIENTS).try_for_each(async |()| Ok(())).await?;
        if self.size.trimmed {
            self.client.trim(slow(0), Trim::max_length(self.size.entries)).await?;
        }
        Ok(())
    }

    async fn execute(&self, operation: Operation, stream: String) -> Outcome<()> {
        match operation {
            Operation::Append => {
                self.client.append(self.entry(stream)).await?;
            }
            Operation::ReadGroup => {
                let read = ReadGroup::new(GROUP, "worker").new_entries(&stream).count(1);
                let delivered = self.client.read_group(read).await?;
                let ids: Vec<_> =
                    delivered.streams.iter().flat_map(|stream| &stream.entries).map(|read| read.entry.id).collect();
                if ids.len() != 1 {
                    return Err(format!("a group read of {stream} delivered {} entries", ids.len()).into());
                }
                self.client.ack(stream, GROUP, ids).await?;
            }
        }
        Ok(())
    }

    fn entry(&self, stream: String) -> Append {
        Append::to(stream).field("payload", self.value.clone())
    }
}
