//! `sim mutants`: plants known bugs one by one and checks that the simulation detects each.
//!
//! A passing sweep is evidence only if the same sweep fails when there is a bug. The feature `mutants` compiles all
//! planted bugs (`node/streams/src/mutants.rs`) into one build, and each child process enables one of them. The first
//! seed or scenario that fails the check which `mutants/expected.rs` names *kills* the mutant. Other failures are printed,
//! and the search continues. Each seed or scenario first runs without a mutant. One that fails then cannot kill a mutant,
//! and the command fails.
//!
//! The attempts for a mutant do not depend on which other mutants are selected. So a mutant has the same result in every
//! sample as in a run of all mutants.

mod attempt;
mod expected;

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::io;
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use clap::Args;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use self::attempt::{Attempt, Ended};
use self::expected::{EXPECTED, Expected};
use crate::checks::Check;
use crate::run::Problem;
use crate::sample::Sample;

/// Environment variable with the mutant of a child process.
const VARIABLE: &str = "MILLSTREAM_MUTANT";
/// Prefix of the line on standard error with which a child reports how often the mutated code was reached.
const FAREWELL: &str = "mutant: reached ";

/// Limit of CPU time for a child process: a multiple of the time without a mutant, plus a number of seconds.
const HANGS_AFTER: (u64, u64) = (10, 30);
/// Limit of CPU time for a run without a mutant, in seconds.
const CONTROL_SECONDS_MAX: u64 = 300;

#[derive(Args, Debug, Clone)]
pub struct Arguments {
    /// Run only this mutant; may be repeated
    #[arg(long, value_name = "NAME")]
    only: Vec<String>,
    #[command(flatten)]
    sample: Sample,
    /// Largest number of random plans to try for each mutant
    // Most mutants need one plan. The hardest ones show in about one of ten, and a change of the timing changes which.
    #[arg(long, default_value_t = 60)]
    seeds: u64,
    /// First seed of the plans and of the scenarios
    #[arg(long, default_value_t = 1)]
    first_seed: u64,
    /// Largest number of seeds for each scenario that is assigned to a mutant. 0: none
    #[arg(long, default_value_t = 12)]
    scenario_seeds: u64,
    /// Run only the mutants that are killed fastest [default without N: 16]
    #[arg(long, value_name = "N", num_args = 0..=1, default_missing_value = "16")]
    fast: Option<usize>,
    /// Number of concurrent processes
    #[arg(long, default_value_t = 1)]
    jobs: usize,
    /// Further arguments of each run, for example `--tick-ms 5`
    #[arg(long, value_name = "ARGUMENT", allow_hyphen_values = true, num_args = 1..)]
    run: Vec<String>,
    /// Write the report to this file, as JSON
    #[arg(long, value_name = "FILE")]
    report: Option<PathBuf>,
    /// Print the mutants and exit
    #[arg(long)]
    list: bool,
}

/// The description of a mutant.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Planted {
    pub name: String,
    pub breaks: String,
    /// The check that must detect it.
    pub seen_by: Check,
    /// Names of the scenarios to try first.
    pub scenarios: Vec<String>,
}

/// All mutants of this build; empty without the feature `mutants`.
pub fn planted() -> Vec<Planted> {
    let planted = EXPECTED.iter().filter_map(|&Expected { name, check, scenarios }| {
        let scenarios = scenarios.iter().map(|name| (*name).to_owned()).collect();
        Some(Planted { name: name.to_owned(), breaks: breaks(name)?.to_owned(), seen_by: check, scenarios })
    });
    planted.collect()
}

#[cfg(feature = "mutants")]
fn breaks(name: &str) -> Option<&'static str> {
    millstream_streams::mutants::TABLE.iter().find(|described| described.name == name).map(|described| described.breaks)
}

#[cfg(not(feature = "mutants"))]
fn breaks(_: &str) -> Option<&'static str> {
    None
}

/// Enables the mutant that the environment names, if any, and calls `program`. To be called first in `main`.
pub fn around<T>(program: impl FnOnce() -> io::Result<T>) -> io::Result<T> {
    let Some(name) = std::env::var_os(VARIABLE) else { return program() };
    select(&name)?;
    let result = program();
    eprintln!("{FAREWELL}{}", reached());
    result
}

#[cfg(feature = "mutants")]
fn select(name: &OsString) -> io::Result<()> {
    let selected = name.to_str().is_some_and(millstream_streams::mutants::select);
    // The mutant affects the whole process, so a line in the log says so.
    eprintln!("mutant: {} is on", name.to_string_lossy());
    if selected || name == NONE { Ok(()) } else { Err(io::Error::other(format!("there is no mutant {name:?}"))) }
}

#[cfg(not(feature = "mutants"))]
fn select(name: &OsString) -> io::Result<()> {
    if name == NONE { Ok(()) } else { Err(io::Error::other(WITHOUT)) }
}

fn reached() -> u64 {
    #[cfg(feature = "mutants")]
    let reached = millstream_streams::mutants::reached();
    #[cfg(not(feature = "mutants"))]
    let reached = 0;
    reached
}

/// Value of [`VARIABLE`] for runs without a mutant.
const NONE: &str = "none";
const WITHOUT: &str = "this build has no mutants; run `cargo sim mutants`";

/// The result for one mutant.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fate {
    pub name: String,
    pub breaks: String,
    /// The check that must detect it.
    pub seen_by: Check,
    /// The check that failed, or `None` if the mutant survived.
    pub killed_by: Option<Check>,
    /// The message of that check.
    pub problem: Option<String>,
    /// The seed or scenario that killed it.
    pub in_attempt: Option<String>,
    /// Number of seeds and scenarios tried, including the last one.
    pub attempts: u64,
    /// CPU time of all attempts, in milliseconds.
    pub cpu_ms: u64,
    /// How often the mutated code was reached. A survivor with 0 was never executed.
    pub reached: u64,
}

/// Tries the mutants and prints the results.
pub fn run(arguments: &Arguments) -> io::Result<ExitCode> {
    let mut mutants = planted();
    if mutants.is_empty() {
        return Err(io::Error::other(WITHOUT));
    }
    if let Some(unknown) = arguments.only.iter().find(|name| mutants.iter().all(|mutant| mutant.name != **name)) {
        return Err(io::Error::other(format!("there is no mutant {unknown}")));
    }
    if !arguments.only.is_empty() {
        mutants.retain(|mutant| arguments.only.contains(&mutant.name));
    }
    if let Some(count) = arguments.fast {
        let fast: Vec<_> = FAST.iter().take(count).collect();
        mutants.retain(|mutant| fast.iter().any(|name| **name == mutant.name));
    }
    arguments.sample.retain(&mut mutants, |mutant| &mutant.name);
    if arguments.list {
        for Planted { name, breaks, seen_by, scenarios } in &mutants {
            println!("{name}: {breaks} Seen by: {seen_by}. Scenarios: {scenarios:?}");
        }
        return Ok(ExitCode::SUCCESS);
    }

    let controls = Controls::default();
    let fates = each(&mutants, arguments.jobs, |mutant| {
        let fate = try_one(mutant, &controls, arguments)?;
        println!("{}", line(&fate));
        Ok(fate)
    })?;
    let failed = controls.failed.into_inner();
    println!("{}", table(&fates));
    if let Some(path) = &arguments.report {
        std::fs::write(path, serde_json::to_string_pretty(&fates)? + "\n")?;
    }
    let survived = fates.iter().filter(|fate| fate.killed_by.is_none()).count();
    println!("{} killed, {survived} survived; {failed} runs fail without a mutant", fates.len() - survived);
    Ok(if survived == 0 && failed == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// The runs without a mutant. Each one runs once, when the first mutant needs it.
#[derive(Default)]
struct Controls {
    /// The inner lock is held during the run, so that other threads wait for its result.
    runs: Mutex<BTreeMap<Attempt, Arc<Mutex<Option<Ended>>>>>,
    failed: AtomicUsize,
}

impl Controls {
    fn get(&self, attempt: &Attempt, arguments: &Arguments) -> io::Result<Ended> {
        let run = self.runs.lock().entry(attempt.clone()).or_default().clone();
        let mut result = run.lock();
        if let Some(ended) = &*result {
            return Ok(ended.clone());
        }
        let ended = attempt.run(NONE, CONTROL_SECONDS_MAX, &arguments.run)?;
        if let Some(Problem { check, problem }) = ended.problems.first() {
            println!("fails without a mutant, so it is not used: {}: {check}: {problem}", attempt.name());
            self.failed.fetch_add(1, Ordering::Relaxed);
        }
        *result = Some(ended.clone());
        Ok(ended)
    }
}

/// Calls `work` for each item, in `jobs` threads. Returns the results in the order of the items.
fn each<T: Sync, U: Send>(items: &[T], jobs: usize, work: impl Fn(&T) -> io::Result<U> + Sync) -> io::Result<Vec<U>> {
    let next = AtomicUsize::new(0);
    let results = Mutex::new(BTreeMap::new());
    let worker = || -> io::Result<()> {
        while let place = next.fetch_add(1, Ordering::Relaxed)
            && let Some(item) = items.get(place)
        {
            let result = work(item)?;
            results.lock().insert(place, result);
        }
        Ok(())
    };
    std::thread::scope(|scope| {
        let workers: Vec<_> = (0..jobs.max(1)).map(|_| scope.spawn(worker)).collect();
        workers.into_iter().try_for_each(|worker| match worker.join() {
            Ok(result) => result,
            Err(_) => Err(io::Error::other("a worker panicked")),
        })
    })?;
    Ok(results.into_inner().into_values().collect())
}

/// The attempts for a mutant: for each seed first its scenarios, which are most likely to kill it, and then the plan.
fn attempts(mutant: &Planted, arguments: &Arguments) -> Vec<Attempt> {
    let mut attempts = Vec::new();
    for index in 0..arguments.seeds.max(arguments.scenario_seeds) {
        let seed = arguments.first_seed.wrapping_add(index);
        if index < arguments.scenario_seeds {
            attempts.extend(mutant.scenarios.iter().map(|name| Attempt::Scenario(name.clone(), seed)));
        }
        if index < arguments.seeds {
            attempts.push(Attempt::Seed(seed));
        }
    }
    attempts
}

fn try_one(mutant: &Planted, controls: &Controls, arguments: &Arguments) -> io::Result<Fate> {
    let Planted { name, breaks, seen_by, .. } = mutant.clone();
    let mut fate = Fate {
        name,
        breaks,
        seen_by,
        killed_by: None,
        problem: None,
        in_attempt: None,
        attempts: 0,
        cpu_ms: 0,
        reached: 0,
    };
    for next in attempts(mutant, arguments) {
        let control = controls.get(&next, arguments)?;
        if !control.problems.is_empty() {
            continue;
        }
        let (times, seconds) = HANGS_AFTER;
        let ended = next.run(&mutant.name, seconds + times * control.cpu_ms / 1_000, &arguments.run)?;
        fate.attempts += 1;
        fate.cpu_ms += ended.cpu_ms;
        fate.reached += ended.reached.unwrap_or(0);
        if let Some(problem) = ended.finding(seen_by) {
            fate.killed_by = Some(problem.check);
            fate.problem = Some(problem.problem.clone());
            fate.in_attempt = Some(next.name());
            break;
        }
        if !ended.problems.is_empty() {
            let failed: Vec<_> = ended.problems.iter().map(|problem| problem.check.name()).collect();
            println!("{:<24} does not count: {} ({})", mutant.name, failed.join("; "), next.name());
        }
    }
    Ok(fate)
}

fn line(fate: &Fate) -> String {
    let Fate { name, seen_by, killed_by, in_attempt, attempts, cpu_ms, reached, .. } = fate;
    let seconds = *cpu_ms as f64 / 1e3;
    match (killed_by, in_attempt) {
        (Some(check), Some(attempt)) => {
            format!("{name:<24} killed by: {check} ({attempt}; {attempts} tried, {seconds:.1} s of CPU)")
        }
        _ => format!(
            "{name:<24} SURVIVED {attempts} runs, {seconds:.1} s of CPU, executed {reached} times; expected: \
             {seen_by}; to repeat: sim mutants --only {name}"
        ),
    }
}

/// Formats the results as a Markdown table.
pub fn table(fates: &[Fate]) -> String {
    let mut text = String::from(
        "\n| mutant | what it breaks | killed by | in | tried | CPU s |\n| --- | --- | --- | --- | --- | --- |\n",
    );
    for Fate { name, breaks, killed_by, in_attempt, attempts, cpu_ms, .. } in fates {
        let by = killed_by.map_or("**survived**", Check::name);
        let place = in_attempt.as_deref().unwrap_or_default();
        text += &format!("| {name} | {breaks} | {by} | {place} | {attempts} | {:.1} |\n", *cpu_ms as f64 / 1e3);
    }
    text
}

/// Mutants that are killed within a seed or two, ordered by CPU time.
const FAST: &[&str] = &[
    "VoteNotWritten",
    "AckBeforeFsync",
    "SegmentNameNotSynced",
    "NodeLocalTime",
    "AckAtLeaderOnly",
    "CheckpointNotStored",
    "CheckpointLosesRow",
    "IdsNotClamped",
    "SweepDeletesLiveRows",
    "ClaimKeepsOwner",
    "AckBeforeQuorum",
    "StaleReads",
    "DedupOff",
    "RefusedBatchKept",
    "TrimOneTooMany",
    "AnswersExchanged",
];

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[test]
    fn scenarios_and_plans_alternate_up_to_their_limits() {
        #[derive(Parser)]
        struct Cli {
            #[command(flatten)]
            arguments: Arguments,
        }
        let cli = Cli::parse_from(["sim", "--first-seed", "5", "--seeds", "3", "--scenario-seeds", "2"]);
        let name = "a_scenario".to_owned();
        let scenario = |seed| Attempt::Scenario(name.clone(), seed);
        let scenarios = vec![name.clone()];
        let mutant = Planted { name: "A".into(), breaks: String::new(), seen_by: Check::GuardsHold, scenarios };
        let expected = [scenario(5), Attempt::Seed(5), scenario(6), Attempt::Seed(6), Attempt::Seed(7)];
        assert_eq!(attempts(&mutant, &cli.arguments), expected);
    }

    #[test]
    fn the_fast_mutants_exist() {
        for name in FAST {
            assert!(EXPECTED.iter().any(|expected| expected.name == *name), "{name}");
        }
        assert!(28 <= EXPECTED.len(), "{}", EXPECTED.len());
    }
}
