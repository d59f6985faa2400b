//! Runs many seeds, each in its own process.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::{Duration, Instant};

use millstream_sim_tests::marks;
use millstream_sim_tests::plan::EnginePlan;
use parking_lot::Mutex;

use super::Seeds;
use super::child::{Task, cpu_seconds, in_parallel};
use super::results::{Build, Results, SeedResult};

/// Interval of progress messages.
const PROGRESS: Duration = Duration::from_secs(10);
/// Exit code of a sweep that found no failure, but had no time for all its seeds. The gate reports it as skipped.
const SKIPPED: u8 = 77;

/// Runs the seeds that have no result yet, and prints a summary. Starts no further seed after `limit`.
pub(crate) fn sweep(
    (first, last): Seeds,
    engine: Option<EnginePlan>,
    jobs: usize,
    directory: Option<PathBuf>,
    limit: Option<Duration>,
) -> io::Result<ExitCode> {
    let build = Build::this(engine)?;
    let results = match &directory {
        Some(directory) => Results::open(directory, &build)?,
        None => Results::forgotten(),
    };
    let to_do: Vec<_> = (first..=last).filter(|seed| !results.all.contains_key(seed)).collect();
    let total = to_do.len();
    println!("build {} at {}; {total} seeds to run, {jobs} at a time", build.executable, build.commit);
    struct State {
        results: Results,
        done: usize,
        failed: usize,
        cpu: f64,
        said: Instant,
    }
    let start = Instant::now();
    let state = Mutex::new(State { results, done: 0, failed: 0, cpu: cpu_seconds(), said: start });
    let cpu_before = cpu_seconds();
    // The first seed always runs, so that a sweep never passes without a run.
    let in_time = |index: usize| index == 0 || limit.is_none_or(|limit| start.elapsed() < limit);
    let in_time = to_do.into_iter().enumerate().take_while(|(index, _)| in_time(*index)).map(|(_, seed)| seed);
    in_parallel(in_time, jobs, |seed| {
        let task = Task::seed(seed, None).on(engine);
        let report = task.report()?;
        let mut state = state.lock();
        let cpu = cpu_seconds();
        let result = SeedResult::new(seed, report, cpu - state.cpu);
        state.cpu = cpu;
        state.done += 1;
        if !result.problems.is_empty() {
            state.failed += 1;
            print_failure(&result, engine);
        }
        state.results.add(result)?;
        if PROGRESS < state.said.elapsed() {
            state.said = Instant::now();
            let per_hour = state.done as f64 * 3_600.0 / (cpu - cpu_before).max(0.001);
            let (done, failed) = (state.done, state.failed);
            println!("{done} of {total} seeds, {failed} failed, {per_hour:.0} seeds per CPU-hour");
        }
        Ok(())
    })?;
    let State { results, done, .. } = state.into_inner();
    let of_range = results.all.range(first..=last).map(|(_, result)| result);
    if !print_summary(&of_range.collect::<Vec<_>>(), start.elapsed(), engine) {
        return Ok(ExitCode::FAILURE);
    }
    if done < total {
        println!("skipped: {} of {total} seeds, because the time has ended", total - done);
        return Ok(ExitCode::from(SKIPPED));
    }
    Ok(ExitCode::SUCCESS)
}

fn print_failure(result: &SeedResult, engine: Option<EnginePlan>) {
    println!("seed {} FAILED; to repeat: {}", result.seed, Task::seed(result.seed, None).on(engine).command_line());
    for problem in &result.problems {
        println!("  {}: {}", problem.check, problem.problem);
    }
}

/// Prints the sums over all seeds. Returns false if a seed failed, or if a required coverage mark is missing.
fn print_summary(results: &[&SeedResult], wall: Duration, engine: Option<EnginePlan>) -> bool {
    let mut counts: BTreeMap<String, u64> = BTreeMap::new();
    let mut phases: BTreeMap<&str, Vec<u64>> = BTreeMap::new();
    for result in results {
        for (name, count) in &result.marks {
            *counts.entry(name.clone()).or_default() += count;
        }
        for (name, took) in &result.phases_ms {
            phases.entry(name).or_default().push(*took);
        }
    }
    let sum = |of: fn(&SeedResult) -> u64| results.iter().map(|result| of(result)).sum::<u64>();
    let cpu = results.iter().map(|result| result.cpu_seconds).sum::<f64>().max(0.001);
    let simulated_seconds = sum(|result| result.simulated_ms) as f64 / 1e3;
    let seeds = results.len();
    println!(
        "{seeds} seeds: {:.2} simulated hours, {} appends acknowledged, {} entries delivered, {} acknowledged, {} calls \
         unknown, {} without effect",
        simulated_seconds / 3_600.0,
        sum(|result| result.tally.appended),
        sum(|result| result.tally.delivered + result.tally.claimed),
        sum(|result| result.tally.acknowledged),
        sum(|result| result.tally.unknown),
        sum(|result| result.tally.nothing_changed),
    );
    println!(
        "{cpu:.0} CPU-seconds ({:.1} a seed), {:.0} seeds and {:.1} simulated hours per CPU-hour; this took {:.0} s",
        cpu / seeds.max(1) as f64,
        seeds as f64 * 3_600.0 / cpu,
        simulated_seconds / cpu,
        wall.as_secs_f64(),
    );
    for (name, mut took) in phases {
        took.sort_unstable();
        let at = |percent: usize| took[(took.len() - 1) * percent / 100];
        println!("phase {name}: {} ms median, {} ms 90 %, {} ms longest", at(50), at(90), at(100));
    }
    for (name, count) in &counts {
        println!("mark {name}: {count}");
    }
    let failed: Vec<_> = results.iter().filter(|result| !result.problems.is_empty()).collect();
    failed.iter().for_each(|result| print_failure(result, engine));
    let mut required = marks::required(seeds);
    required.retain(|mark| engine.is_none_or(|engine| marks::occurs_on(engine, mark)));
    let missing = marks::missing(&required, &counts);
    println!("coverage: {seeds} seeds must reach {} marks", required.len());
    if !missing.is_empty() {
        println!("FAILED: missing marks: {}", missing.join(", "));
    }
    println!("{} passed, {} failed", seeds - failed.len(), failed.len());
    failed.is_empty() && missing.is_empty()
}

/// Runs these scenarios with each seed.
pub(crate) fn scenarios(names: &[&str], (first, last): Seeds, jobs: usize) -> io::Result<ExitCode> {
    let tasks = names.iter().flat_map(|name| (first..=last).map(|seed| Task::scenario(name, seed)));
    run_all(tasks.collect(), jobs)
}

/// Runs all plans in a directory.
pub(crate) fn plans(directory: &Path, jobs: usize) -> io::Result<ExitCode> {
    let files = super::regressions::files(directory)?;
    run_all(files.iter().map(|file| Task::plan(file)).collect(), jobs)
}

fn run_all(tasks: Vec<Task>, jobs: usize) -> io::Result<ExitCode> {
    let failed = Mutex::new(0);
    let count = tasks.len();
    in_parallel(tasks.into_iter(), jobs, |task| {
        let start = Instant::now();
        let result = SeedResult::new(0, task.report()?, 0.0);
        let took = start.elapsed().as_secs_f64();
        let command = task.command_line();
        if result.problems.is_empty() {
            println!("passed in {took:.1} s: {command}");
            return Ok(());
        }
        *failed.lock() += 1;
        let problems = result.problems.iter().map(|problem| format!("  {}: {}\n", problem.check, problem.problem));
        print!("FAILED in {took:.1} s: {command}\n{}", problems.collect::<String>());
        Ok(())
    })?;
    let failed = failed.into_inner();
    println!("{} passed, {failed} failed", count - failed);
    Ok(if failed == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}
