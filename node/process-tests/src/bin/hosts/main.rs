//! `hosts`: runs a cluster on several hosts of one machine, causes faults while clients work, and checks the history of
//! the clients.
//!
//! Each node is a process with its own network namespace, address, disk and clock. The seed chooses the [`fault`]s, and
//! [`nemesis`] causes one after the other: the cluster must serve again before the next one. Clients and checks are
//! those of the simulation. At the end all hosts lose their power, and the nodes must have the same data afterwards.
//!
//! With `--upgrade-from`, all nodes start with the last release, and the new program replaces it node by node: in one run the
//! leader first, in a second one the leader last. With `--go-back`, all nodes return to the last release in between.
//!
//! `hosts power` only cuts the power, with clients that write much more and a comparison after each cut: see [`power`].
//!
//! The program needs root. Without it, or without one of the tools, it exits with code 77, which means skipped.

mod clock;
mod cluster;
mod fault;
mod isolation;
mod nemesis;
mod network;
mod outages;
mod power;
mod run;

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::{Parser, Subcommand, ValueEnum};
use millstream_process_tests::{Outcome, skipped};

use crate::fault::Kind;

/// Cause faults between the nodes of a real cluster, and check what its clients saw
#[derive(Parser)]
#[command(name = "hosts", version, args_conflicts_with_subcommands = true)]
struct Cli {
    #[command(subcommand)]
    mode: Option<Mode>,
    /// Seed of the faults and of the commands of the clients
    #[arg(long, global = true, default_value_t = 1)]
    seed: u64,
    /// Minutes with faults of a run; start and checks take about one more
    #[arg(long, default_value_t = 5.0)]
    minutes: f64,
    /// Kinds of faults, separated by commas [default: all]
    #[arg(long, value_name = "LIST", value_delimiter = ',')]
    faults: Vec<Kind>,
    /// Path of the server [default: millstream-node beside this program]
    #[arg(long, global = true, value_name = "PROGRAM")]
    node: Option<PathBuf>,
    /// Path of the server of the last release, which is upgraded in two runs: the leader first, and the leader last
    #[arg(long, value_name = "PROGRAM")]
    upgrade_from: Option<PathBuf>,
    /// Make only one of the two runs, in which the leader is upgraded first or last
    #[arg(long, value_name = "TURN", requires = "upgrade_from")]
    upgrade_leader: Option<Turn>,
    /// Make one run with --manual-upgrade: upgrade all nodes, take all back, upgrade them again, and finish
    #[arg(long, requires = "upgrade_from", conflicts_with = "upgrade_leader")]
    go_back: bool,
    /// Directory for the disks
    #[arg(long, global = true, value_name = "DIRECTORY", default_value_os_t = std::env::temp_dir())]
    dir: PathBuf,
    /// Keep logs, history and disks in this directory, also after a success
    #[arg(long, global = true, value_name = "DIRECTORY")]
    keep: Option<PathBuf>,
}

#[derive(Subcommand)]
enum Mode {
    Power(power::Options),
}

/// The place of the leader in the order of an upgrade.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Turn {
    First,
    Last,
}

fn main() -> ExitCode {
    let mut cli = Cli::parse();
    if let Some(reason) = isolation::missing() {
        return skipped(&reason);
    }
    if cli.faults.is_empty() {
        cli.faults = Kind::value_variants().to_vec();
    }
    let faketime = clock::library();
    let skips_clocks = cli.mode.is_none() && faketime.is_none() && cli.faults.contains(&Kind::Clock);
    if skips_clocks {
        cli.faults.retain(|kind| *kind != Kind::Clock);
    }
    match start(&cli, faketime.as_deref()) {
        Ok(true) if skips_clocks => {
            skipped("the faults of clocks, because libfaketime is not installed (Debian: apt-get install libfaketime)")
        }
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(error) => {
            eprintln!("hosts: {error}");
            ExitCode::FAILURE
        }
    }
}

/// Returns whether everything passed.
fn start(cli: &Cli, faketime: Option<&Path>) -> Outcome<bool> {
    if let Some(Mode::Power(options)) = &cli.mode {
        return power::run(cli, options);
    }
    let runs = match cli.upgrade_leader {
        None if cli.upgrade_from.is_some() && !cli.go_back => vec![Some(Turn::First), Some(Turn::Last)],
        turn => vec![turn],
    };
    let mut passed = true;
    for turn in runs {
        passed &= isolation::isolated(run::run(cli, turn, faketime))?;
    }
    Ok(passed)
}
