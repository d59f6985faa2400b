//! `bounds`: checks the memory, disk usage and restart times of a real node against bounds.
//!
//! It opens 10,000 idle RESP connections ([`idle`]) and fills the node in batches: one hot stream, a few others, one to
//! delete, and many slow streams. It creates a group with many pending entries, reads old and new entries, trims half
//! of the hot stream and fills it again, makes a backup, verifies the stopped node ([`verify`]), deletes a large stream
//! during appends, and restarts the node after a clean stop and after `kill -9`. Each figure is printed with its bound;
//! the exit code is 1 if a bound is broken. With `--catch-up` it measures instead how a node that is far behind catches
//! up ([`catch_up`]), with `--scaling` whether operations cost more with more data ([`scaling`]), and with
//! `--small-streams` the memory of many streams with one entry each ([`small_streams`]). `--offload` measures a
//! stream whose old entries are in object storage ([`offload`]).
//!
//! The bounds of memory depend on the size of the run ([`memory`]). Runs with fewer than 10 million entries have weaker
//! bounds of rates, so that they do not fail on a slow machine.

mod catch_up;
mod idle;
mod load;
mod memory;
mod offload;
mod payloads;
mod scaling;
mod single;
mod small_streams;
mod standalone;
mod table;
mod verify;

use std::path::PathBuf;
use std::process::ExitCode;

use clap::Parser;
use millstream_process_tests::{Outcome, Scratch, linux, node, skipped, until_interrupted};

use crate::scaling::Dimension;
use crate::table::Table;

/// Measure a real node's memory, disk usage and restart times, and check them against bounds
#[derive(Parser, Debug, Clone)]
#[command(name = "bounds", version)]
pub(crate) struct Cli {
    /// Entries to append
    #[arg(long, default_value_t = 200_000, value_parser = clap::value_parser!(u64).range(10_000..))]
    entries: u64,
    /// Pending entries of one group [default: entries / 50]
    #[arg(long)]
    pending: Option<u64>,
    /// Streams that get few entries [default: entries / 500]
    #[arg(long)]
    slow_streams: Option<u64>,
    /// Bytes of an entry's only value
    #[arg(long, default_value_t = 100)]
    payload: usize,
    /// Engine of the state store
    #[arg(long, default_value = "sled")]
    engine: String,
    /// How often to trim half of the hot stream and fill it again
    #[arg(long, default_value_t = 1)]
    rounds: u64,
    /// Measure how a node of three catches up
    #[arg(long)]
    catch_up: bool,
    /// With --catch-up: add a new node instead of restarting one
    #[arg(long, requires = "catch_up")]
    new_node: bool,
    /// Compare what operations cost with few and with this many entries, streams and pending entries
    #[arg(long, value_name = "ONLY", conflicts_with = "catch_up")]
    scaling: Option<Option<Dimension>>,
    /// With --scaling: commands between two checkpoints [default: entries / 80, from 25,000 to 250,000]
    #[arg(long, requires = "scaling")]
    checkpoint_entries: Option<u64>,
    /// Measure a node with this many streams of one entry each; the full bounds apply from 1,000,000 on
    #[arg(long, value_name = "STREAMS", value_parser = clap::value_parser!(u64).range(1..))]
    #[arg(conflicts_with_all = ["catch_up", "scaling", "entries", "pending", "slow_streams", "rounds"])]
    small_streams: Option<u64>,
    /// Measure a node that moves old entries to an archive; the bounds are meant for 100,000,000 entries
    #[arg(long, conflicts_with_all = ["catch_up", "scaling", "small_streams"])]
    offload: bool,
    /// Path of the server [default: millstream-node beside this program]
    #[arg(long, value_name = "PROGRAM")]
    node: Option<PathBuf>,
    /// Additional argument for the nodes; may be repeated
    #[arg(long, value_name = "ARGUMENT", allow_hyphen_values = true)]
    node_argument: Vec<String>,
    /// Directory for the data
    #[arg(long, value_name = "DIRECTORY", default_value_os_t = std::env::temp_dir())]
    dir: PathBuf,
    /// Keep data and logs
    #[arg(long)]
    keep: bool,
}

impl Cli {
    fn pending(&self) -> u64 {
        self.pending.unwrap_or(self.entries / 50)
    }

    fn slow_streams(&self) -> u64 {
        self.slow_streams.unwrap_or(self.entries / 500)
    }
}

#[tokio::main]
async fn main() -> ExitCode {
    let cli = Cli::parse();
    if let Some(reason) = linux::missing() {
        return skipped(&reason);
    }
    match until_interrupted(run(&cli)).await {
        Ok(table) if table.broken().is_empty() => ExitCode::SUCCESS,
        Ok(table) => {
            eprintln!("bounds: broken: {}", table.broken().join("; "));
            ExitCode::FAILURE
        }
        Err(error) => {
            eprintln!("bounds: {error}");
            ExitCode::FAILURE
        }
    }
}

async fn run(cli: &Cli) -> Outcome<Table> {
    let program = node::program(cli.node.as_deref())?;
    let scratch = Scratch::create(&cli.dir, "millstream-bounds")?;
    let mut table = Table::default();
    let outcome = if cli.catch_up {
        catch_up::measure(cli, &program, scratch.path(), &mut table).await
    } else if cli.offload {
        offload::measure(cli, &program, scratch.path(), &mut table).await
    } else if let Some(only) = cli.scaling {
        scaling::measure(cli, only, &program, scratch.path(), &mut table).await
    } else if let Some(streams) = cli.small_streams {
        small_streams::measure(cli, streams, &program, scratch.path(), &mut table).await
    } else {
        single::measure(cli, &program, scratch.path(), &mut table).await
    };
    if cli.keep {
        println!("data and logs are in {}", scratch.keep().display());
    }
    outcome.map(|()| table)
}
