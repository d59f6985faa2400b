//! `sim`: runs simulations and checks that they are deterministic.

#[cfg(all(target_os = "linux", target_arch = "x86_64"))]
mod shim;
mod sim;

use std::io;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use clap::{Parser, Subcommand};
use millstream_sim_tests::mutants;
use millstream_sim_tests::plan::EnginePlan;
use millstream_sim_tests::run::Simulation;
use millstream_sim_tests::sample::Sample;
use millstream_sim_tests::scenarios::SCENARIOS;

use crate::sim::child::Task;
use crate::sim::one::{self, Output};
use crate::sim::{Seeds, evidence, meta, regressions, seeds, shrink, sweep};

/// Simulates Millstream clusters: one seed determines network, disks, clocks and clients
#[derive(Parser)]
#[command(name = "sim", version)]
struct Cli {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Subcommand)]
enum Verb {
    /// Runs one seed and all checks
    Run {
        /// Determines everything that is random
        #[arg(long)]
        seed: u64,
        /// Simulated milliseconds of a step: 1, 2, 5 or 10 [default: as in the seed's plan]
        #[arg(long)]
        tick_ms: Option<u64>,
        /// Use this engine, and adapt the faults to it [default: as in the seed's plan]
        #[arg(long, conflicts_with = "scenario")]
        engine: Option<EnginePlan>,
        /// Run this scenario instead of the seed's plan
        #[arg(long)]
        scenario: Option<String>,
        /// Print the plan first
        #[arg(long)]
        plan: bool,
        #[command(flatten)]
        output: Output,
    },
    /// Prints the plan of a seed as JSON
    Plan {
        /// The seed
        #[arg(long)]
        seed: u64,
        /// Use this engine, and adapt the faults to it [default: as in the seed's plan]
        #[arg(long)]
        engine: Option<EnginePlan>,
    },
    /// Runs a plan from a file
    Replay {
        /// The plan, as printed by `sim plan`
        file: PathBuf,
        #[command(flatten)]
        output: Output,
    },
    /// Runs many seeds, each in its own process. Fails if a seed fails or a coverage mark is missing
    ///
    /// 20 seeds or more must reach the frequent marks, and 100 or more all marks.
    Sweep {
        /// One seed, or a range such as `0..199`, which includes both ends
        #[arg(long, value_parser = seeds)]
        seeds: Seeds,
        /// Use this engine, and adapt the faults to it [default: as in the seed's plan]
        #[arg(long)]
        engine: Option<EnginePlan>,
        /// Number of concurrent processes
        #[arg(long, default_value_t = 2)]
        jobs: usize,
        /// Keep results in this directory, and skip seeds that have a result. Results of another build are refused
        #[arg(long, value_name = "DIR")]
        results: Option<PathBuf>,
        /// Start no further seed after this many seconds. The exit code is 77 if seeds remain and nothing has failed
        #[arg(long, value_name = "SECONDS")]
        seconds: Option<u64>,
    },
    /// Prints the results of sweeps and of `sim mutants` as Markdown tables
    Evidence {
        /// Directory of `sweep --results`; may be repeated, for seeds that different builds have run
        #[arg(long, value_name = "DIR", required = true)]
        results: Vec<PathBuf>,
        /// File of `mutants --report`
        #[arg(long, value_name = "FILE")]
        kills: Option<PathBuf>,
    },
    /// Minimises a failing plan and keeps it as a regression test
    Shrink {
        /// The seed whose plan fails
        #[arg(long, required_unless_present = "plan", conflicts_with = "plan")]
        seed: Option<u64>,
        /// Use this engine, and adapt the faults to it [default: as in the seed's plan]
        #[arg(long, conflicts_with = "plan")]
        engine: Option<EnginePlan>,
        /// The file with the plan that fails
        #[arg(long, value_name = "FILE")]
        plan: Option<PathBuf>,
        /// Largest number of runs
        #[arg(long, default_value_t = 200)]
        runs: u32,
        /// Directory for the minimised plan
        #[arg(long, value_name = "DIR", default_value = regressions::DIRECTORY)]
        directory: PathBuf,
    },
    /// Runs all plans that once failed
    Regressions {
        /// Directory of the plans
        #[arg(long, value_name = "DIR", default_value = regressions::DIRECTORY)]
        directory: PathBuf,
        /// Number of concurrent processes
        #[arg(long, default_value_t = 2)]
        jobs: usize,
    },
    /// Runs directed scenarios
    Scenarios {
        /// Run only this scenario
        #[arg(long)]
        name: Option<String>,
        #[command(flatten)]
        sample: Sample,
        /// Seeds of each scenario
        #[arg(long, default_value = "1", value_parser = seeds)]
        seeds: Seeds,
        /// Number of concurrent processes
        #[arg(long, default_value_t = 2)]
        jobs: usize,
        /// Print the names of the scenarios and exit
        #[arg(long)]
        list: bool,
    },
    /// Runs one seed in two processes and compares the traces. If they differ, prints the first difference
    Meta {
        /// The seed
        #[arg(long)]
        seed: u64,
        /// Simulated milliseconds of a step [default: as in the seed's plan]
        #[arg(long)]
        tick_ms: Option<u64>,
        /// Use this engine, and adapt the faults to it [default: as in the seed's plan]
        #[arg(long)]
        engine: Option<EnginePlan>,
        /// Do not interpose the C library's clock and random source. The traces must then differ
        #[arg(long)]
        without_shim: bool,
    },
    /// Runs `meta` for each seed, and once without the interposed functions, where the traces must differ
    Check {
        /// One seed, or a range such as `1..3`, which includes both ends
        #[arg(long, default_value = "1..3", value_parser = seeds)]
        seeds: Seeds,
        /// Simulated milliseconds of a step [default: as in each seed's plan]
        #[arg(long)]
        tick_ms: Option<u64>,
        /// Use this engine, and adapt the faults to it [default: as in the seed's plan]
        #[arg(long)]
        engine: Option<EnginePlan>,
    },
    /// Checks that the simulation detects each planted bug
    Mutants(mutants::Arguments),
}

fn main() -> ExitCode {
    // Without `shim`, a seed would not determine a run.
    if !cfg!(all(target_os = "linux", target_arch = "x86_64")) {
        println!("skipped: the simulation needs Linux on x86-64");
        return ExitCode::from(77);
    }
    run().unwrap_or_else(|error| {
        eprintln!("error: {error}");
        ExitCode::FAILURE
    })
}

fn run() -> io::Result<ExitCode> {
    mutants::around(|| match Cli::parse().verb {
        Verb::Run { seed, tick_ms, scenario: Some(name), output, .. } => {
            let again = Task::scenario(&name, seed).command_line();
            one::run(one::scenario(&name, seed, tick_ms)?, output, &again)
        }
        Verb::Run { seed, tick_ms, engine, scenario: None, plan: show, output } => {
            let plan = one::plan(seed, tick_ms, engine);
            if show {
                println!("{}", plan.to_json());
            }
            one::run(Simulation::Plan(plan), output, &Task::seed(seed, tick_ms).on(engine).command_line())
        }
        Verb::Plan { seed, engine } => {
            println!("{}", one::plan(seed, None, engine).to_json());
            Ok(ExitCode::SUCCESS)
        }
        Verb::Replay { file, output } => {
            one::run(Simulation::Plan(one::read_plan(&file)?), output, &Task::plan(&file).command_line())
        }
        Verb::Sweep { seeds, engine, jobs, results, seconds } => {
            sweep::sweep(seeds, engine, jobs, results, seconds.map(Duration::from_secs))
        }
        Verb::Evidence { results, kills } => {
            println!("{}", evidence::evidence(&results, kills.as_deref())?);
            Ok(ExitCode::SUCCESS)
        }
        Verb::Shrink { seed, engine, plan, runs, directory } => {
            let plan = match (seed, plan) {
                (_, Some(file)) => one::read_plan(&file)?,
                (seed, None) => one::plan(seed.unwrap_or(0), None, engine),
            };
            shrink::shrink(plan, runs, &directory)
        }
        Verb::Regressions { directory, jobs } => sweep::plans(&directory, jobs),
        Verb::Scenarios { list: true, .. } => {
            SCENARIOS.iter().for_each(|scenario| println!("{}", scenario.name));
            Ok(ExitCode::SUCCESS)
        }
        Verb::Scenarios { name, sample, seeds, jobs, list: false } => {
            let names: Vec<_> = SCENARIOS.iter().map(|scenario| scenario.name).collect();
            let mut wanted: Vec<_> =
                names.iter().copied().filter(|n| name.as_ref().is_none_or(|name| name == n)).collect();
            if wanted.is_empty() {
                return Err(io::Error::other(format!("unknown scenario; the scenarios are {}", names.join(", "))));
            }
            sample.retain(&mut wanted, |name| name);
            sweep::scenarios(&wanted, seeds, jobs)
        }
        Verb::Meta { seed, tick_ms, engine, without_shim } => {
            let task = Task::seed(seed, tick_ms).on(engine);
            let same = meta::meta(&seed.to_string(), &if without_shim { task.without_shim() } else { task })?;
            Ok(if same { ExitCode::SUCCESS } else { ExitCode::FAILURE })
        }
        Verb::Check { seeds, tick_ms, engine } => meta::check(seeds, tick_ms, engine),
        Verb::Mutants(arguments) => mutants::run(&arguments),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use millstream_sim_tests::entropy;

    #[test]
    fn the_options_are_consistent() {
        <Cli as clap::CommandFactory>::command().debug_assert();
    }

    #[test]
    fn ranges_of_seeds_include_their_end() {
        assert_eq!(seeds("5"), Ok((5, 5)));
        assert_eq!(seeds("1..3"), Ok((1, 3)));
        assert!(seeds("3..1").is_err());
        assert!(seeds("x").is_err());
    }

    #[test]
    #[cfg_attr(not(all(target_os = "linux", target_arch = "x86_64")), ignore = "the simulation needs Linux on x86-64")]
    fn the_shim_is_active_only_inside_a_simulation() {
        let draw = || {
            std::thread::spawn(|| {
                entropy::enter_simulation(9);
                let map: std::collections::HashMap<u32, u32> = (0..20).map(|number| (number, number)).collect();
                (rand::random::<u64>(), map.into_keys().collect::<Vec<_>>(), std::time::SystemTime::now())
            })
        };
        let (first, second) = (draw().join().expect("no panic"), draw().join().expect("no panic"));
        assert_eq!(first, second);
        assert_eq!(first.2, std::time::UNIX_EPOCH + entropy::EPOCH);
        assert_ne!(rand::random::<u64>(), rand::random::<u64>());
        assert!(std::time::SystemTime::now() != first.2);
    }
}
