//! `sim mutants`: plants known bugs one by one and checks that the simulation detects each.
//!
//! A passing sweep is evidence only if the same sweep fails when there is a bug. The feature `mutants` compiles all
//! planted bugs (`node/streams/src/mutants.rs`) into one build, and each child process enables one of them. The first
//! seed or scenario that fails *kills* the mutant; a process that panics, exits or hangs counts as a failure. All seeds
//! and scenarios first run without a mutant. One that fails then cannot kill a mutant, and the command fails.

mod attempt;

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::io;
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::atomic::{AtomicUsize, Ordering};

use clap::Args;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use self::attempt::{Attempt, Ended};
use crate::scenarios::SCENARIOS;

/// Environment variable with the mutant of a child process.
const VARIABLE: &str = "MILLSTREAM_MUTANT";
/// Prefix of the line on standard error with which a child reports how often the mutated code was reached.
const FAREWELL: &str = "mutant: reached ";

/// Limit of CPU time for a child process: a multiple of the time without a mutant, plus a number of seconds.
const HANGS_AFTER: (u64, u64) = (10, 30);
/// Limit of CPU time for a run without a mutant, in seconds.
const CONTROL_SECONDS_MAX: u64 = 300;
/// Further seeds for each scenario of a mutant that has survived.
const SURVIVOR_SEEDS: u64 = 10;

#[derive(Args, Debug, Clone)]
pub struct Arguments {
    /// Run only this mutant; may be repeated
    #[arg(long, value_name = "NAME")]
    only: Vec<String>,
    /// Seeds to try for each mutant
    #[arg(long, default_value_t = 20)]
    seeds: u64,
    /// First of these seeds
    #[arg(long, default_value_t = 1)]
    first_seed: u64,
    /// Seeds for each scenario that is assigned to a mutant; these run first. A survivor gets ten more. 0: none
    #[arg(long, default_value_t = 2)]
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
    /// The checker that is expected to detect it.
    pub seen_by: String,
    /// Names of the scenarios to try first.
    pub scenarios: Vec<String>,
}

/// All mutants of this build; empty without the feature `mutants`.
pub fn planted() -> Vec<Planted> {
    #[cfg(feature = "mutants")]
    let planted = millstream_streams::mutants::TABLE.iter().map(|described| Planted {
        name: described.name.to_owned(),
        breaks: described.breaks.trim().to_owned(),
        seen_by: described.seen_by.to_owned(),
        scenarios: described.scenarios.iter().map(|name| (*name).to_owned()).collect(),
    });
    #[cfg(not(feature = "mutants"))]
    let planted = std::iter::empty();
    planted.collect()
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
const WITHOUT: &str =
    "this build has no mutants: cargo run --release -p millstream-sim-tests --features mutants -- mutants";

/// The result for one mutant.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fate {
    pub name: String,
    pub breaks: String,
    /// The checker that was expected to detect it.
    pub seen_by: String,
    /// The check that failed, or `None` if the mutant survived.
    pub killed_by: Option<String>,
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
    if arguments.list {
        for Planted { name, breaks, seen_by, scenarios } in &mutants {
            println!("{name}: {breaks} Seen by: {seen_by}. Scenarios: {scenarios:?}");
        }
        return Ok(ExitCode::SUCCESS);
    }

    let (mut fates, mut failed) = try_all(&mutants, arguments)?;
    for (mutant, fate) in mutants.iter().zip(&mut fates) {
        // Some scenarios expose their bug only with some seeds, and any change of the timing changes which ones.
        if fate.killed_by.is_none() && !mutant.scenarios.is_empty() && 0 < arguments.scenario_seeds {
            let first_seed = arguments.first_seed.saturating_add(arguments.scenario_seeds);
            let more = Arguments { first_seed, seeds: 0, scenario_seeds: SURVIVOR_SEEDS, ..arguments.clone() };
            let (again, more_failed) = try_all(std::slice::from_ref(mutant), &more)?;
            failed += more_failed;
            for again in again {
                let (attempts, cpu_ms) = (fate.attempts + again.attempts, fate.cpu_ms + again.cpu_ms);
                *fate = Fate { attempts, cpu_ms, reached: fate.reached + again.reached, ..again };
            }
        }
    }
    println!("{}", table(&fates));
    if let Some(path) = &arguments.report {
        std::fs::write(path, serde_json::to_string_pretty(&fates)? + "\n")?;
    }
    let survived = fates.iter().filter(|fate| fate.killed_by.is_none()).count();
    println!("{} killed, {survived} survived; {failed} runs fail without a mutant", fates.len() - survived);
    Ok(if survived == 0 && failed == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// Returns the result for each mutant, and the number of runs that fail without a mutant.
fn try_all(mutants: &[Planted], arguments: &Arguments) -> io::Result<(Vec<Fate>, usize)> {
    let controls = controls(mutants, arguments)?;
    let failed: Vec<_> =
        controls.iter().filter_map(|(attempt, ended)| Some((attempt, ended.problem.as_ref()?))).collect();
    for (attempt, problem) in &failed {
        println!(
            "fails without a mutant, so it is not used: {}: {}: {}",
            attempt.name(),
            problem.check,
            problem.problem
        );
    }
    let cpu_ms: u64 = controls.values().map(|ended| ended.cpu_ms).sum();
    let passed = controls.len() - failed.len();
    println!("without a mutant {passed} of {} runs pass, {:.1} s of CPU", controls.len(), cpu_ms as f64 / 1e3);

    let fates = each(mutants, arguments.jobs, |mutant| {
        let fate = try_one(mutant, &controls, arguments)?;
        println!("{}", line(&fate));
        Ok(fate)
    })?;
    Ok((fates, failed.len()))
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

/// Seeds and scenarios for a mutant; the scenarios, which are most likely to kill it, come first.
fn attempts(mutant: &Planted, arguments: &Arguments) -> Vec<Attempt> {
    let seeds = |count| (arguments.first_seed..).take(count as usize);
    let known = |name: &&String| SCENARIOS.iter().any(|scenario| scenario.name == name.as_str());
    let scenarios = mutant.scenarios.iter().filter(known);
    let scenarios =
        scenarios.flat_map(|name| seeds(arguments.scenario_seeds).map(|seed| Attempt::Scenario(name.clone(), seed)));
    scenarios.chain(seeds(arguments.seeds).map(Attempt::Seed)).collect()
}

/// Runs all attempts without a mutant.
fn controls(mutants: &[Planted], arguments: &Arguments) -> io::Result<BTreeMap<Attempt, Ended>> {
    let all: BTreeSet<_> = mutants.iter().flat_map(|mutant| attempts(mutant, arguments)).collect();
    let all: Vec<_> = all.into_iter().collect();
    let ended = each(&all, arguments.jobs, |attempt| attempt.run(NONE, CONTROL_SECONDS_MAX, &arguments.run))?;
    Ok(all.into_iter().zip(ended).collect())
}

fn try_one(mutant: &Planted, controls: &BTreeMap<Attempt, Ended>, arguments: &Arguments) -> io::Result<Fate> {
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
        let Some(Ended { problem: None, cpu_ms, .. }) = controls.get(&next) else { continue };
        let (times, seconds) = HANGS_AFTER;
        let ended = next.run(&mutant.name, seconds + times * cpu_ms / 1_000, &arguments.run)?;
        fate.attempts += 1;
        fate.cpu_ms += ended.cpu_ms;
        fate.reached += ended.reached.unwrap_or(0);
        if let Some(problem) = ended.problem {
            fate.killed_by = Some(problem.check);
            fate.problem = Some(problem.problem);
            fate.in_attempt = Some(next.name());
            break;
        }
    }
    Ok(fate)
}

fn line(fate: &Fate) -> String {
    let Fate { name, killed_by, in_attempt, attempts, cpu_ms, reached, .. } = fate;
    let seconds = *cpu_ms as f64 / 1e3;
    match (killed_by, in_attempt) {
        (Some(check), Some(attempt)) => {
            format!("{name:<24} killed by: {check} ({attempt}; {attempts} tried, {seconds:.1} s of CPU)")
        }
        _ => format!("{name:<24} SURVIVED {attempts} runs, {seconds:.1} s of CPU, executed {reached} times"),
    }
}

/// Formats the results as a Markdown table.
pub fn table(fates: &[Fate]) -> String {
    let mut text = String::from(
        "\n| mutant | what it breaks | killed by | in | tried | CPU s |\n| --- | --- | --- | --- | --- | --- |\n",
    );
    for Fate { name, breaks, killed_by, in_attempt, attempts, cpu_ms, .. } in fates {
        let by = killed_by.as_deref().unwrap_or("**survived**");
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
    use super::*;

    #[test]
    fn the_fast_mutants_exist() {
        let planted = planted();
        if !planted.is_empty() {
            let known = |name: &&&str| planted.iter().any(|mutant| mutant.name == **name);
            assert_eq!(FAST.iter().filter(known).count(), FAST.len());
            assert!(28 <= planted.len(), "{}", planted.len());
        }
    }
}
