//! Runs one simulation in this process.

use std::fs::File;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::{Duration, Instant};

use clap::Args;
use millstream_node::config::Engine;
use millstream_sim_tests::cluster::Setup;
use millstream_sim_tests::entropy;
use millstream_sim_tests::generate;
use millstream_sim_tests::plan::{EnginePlan, Plan};
use millstream_sim_tests::run::{self, Options, Report, Simulation};
use millstream_sim_tests::scenarios::SCENARIOS;
use millstream_timeline::Timeline;

/// CPU time limit of a child process, in seconds: about ten times the longest run.
const CPU_SECONDS_MAX: libc::rlim_t = 300;

/// Output options of a simulation.
#[derive(Args, Clone, Default)]
pub(crate) struct Output {
    /// Write every event to this file [default without FILE: standard output]
    #[arg(long, value_name = "FILE", num_args = 0..=1, default_missing_value = "/dev/stdout")]
    pub(crate) trace: Option<PathBuf>,
    /// Print logs of nodes and clients, for example `info` or `millstream_node=debug`
    #[arg(long, value_name = "FILTER")]
    pub(crate) log: Option<String>,
    /// Write the timeline of the run to this file, as a page of HTML
    #[arg(long, value_name = "FILE")]
    pub(crate) report: Option<PathBuf>,
    /// Print the report as one line of JSON
    #[arg(long)]
    pub(crate) json: bool,
    /// Do not interpose the C library's clock and random source. The traces of two runs must then differ
    #[arg(long)]
    pub(crate) without_shim: bool,
}

/// The plan of a seed, optionally with another tick or engine.
pub(crate) fn plan(seed: u64, tick_ms: Option<u64>, engine: Option<EnginePlan>) -> Plan {
    let mut plan = generate::plan(seed);
    if let Some(engine) = engine {
        plan = generate::plan_on_simulated_disk(seed);
        plan.set_engine(engine);
    }
    Plan { tick_ms: tick_ms.unwrap_or(plan.tick_ms), ..plan }
}

pub(crate) fn read_plan(path: &Path) -> io::Result<Plan> {
    let text = std::fs::read_to_string(path).map_err(|error| in_file(path, error))?;
    Plan::from_json(&text).map_err(|error| in_file(path, error))
}

fn in_file(path: &Path, error: impl std::fmt::Display) -> io::Error {
    io::Error::other(format!("{}: {error}", path.display()))
}

pub(crate) fn scenario(name: &str, seed: u64, tick_ms: Option<u64>) -> io::Result<Simulation> {
    let found = SCENARIOS.iter().find(|scenario| scenario.name == name);
    let scenario =
        found.ok_or_else(|| io::Error::other(format!("there is no scenario {name}; see `sim scenarios`")))?;
    let mut setup = Setup::new(seed);
    (scenario.setup)(&mut setup);
    let tick = tick_ms.map_or(setup.tick, Duration::from_millis);
    Ok(Simulation::Scenario(scenario, Setup { tick, ..setup }))
}

/// `again` is the command that repeats the run.
pub(crate) fn run(what: Simulation, output: Output, again: &str) -> io::Result<ExitCode> {
    let (seed, title) = match &what {
        Simulation::Plan(plan) => {
            (plan.seed, format!("Simulation on the engine {}", Engine::from(plan.setup.engine).name()))
        }
        Simulation::Scenario(scenario, setup) => (setup.seed, format!("Scenario {}", scenario.name)),
    };
    let Output { trace, log, report: page_path, json, without_shim } = output;
    // Created first, so that a wrong path does not waste a run.
    let page = page_path.as_ref().map(|path| File::create(path).map_err(|error| in_file(path, error))).transpose()?;
    if json {
        limit_cpu_time();
    }
    let options = Options { what, trace_file: trace, log, has_timeline: !json || page.is_some() };
    let start = Instant::now();
    // Runs on a new thread, since this one may have cached real random numbers.
    let simulation = std::thread::Builder::new().stack_size(32 << 20).spawn(move || {
        if !without_shim {
            entropy::enter_simulation(seed);
        }
        let report = run::run(&options);
        // Serialised here, since destructors at the end of the thread must not change the report.
        report.map(|(report, timeline)| serde_json::to_string(&report).map(|report| (report, timeline)))
    })?;
    let (report, timeline) = simulation.join().map_err(|_| io::Error::other("the driver itself panicked"))???;
    let (title, command) = (format!("{title} with seed {seed}"), format!("cargo {again}"));
    let timeline = Timeline { title, command, ..timeline.unwrap_or_default() };
    if let Some(mut page) = page {
        page.write_all(timeline.html().as_bytes())?;
    }
    if json {
        println!("{report}");
        return Ok(ExitCode::SUCCESS);
    }
    let report: Report = serde_json::from_str(&report)?;
    println!("{}\n", timeline.text().trim_end());
    println!("{}", summary(&report, start.elapsed()));
    if let Some(path) = page_path {
        println!("  timeline: {}", path.display());
    }
    for problem in &report.problems {
        println!("  {}: {}", problem.check, problem.problem);
    }
    if report.problems.is_empty() {
        return Ok(ExitCode::SUCCESS);
    }
    println!("  to repeat: {again} --log info");
    Ok(ExitCode::FAILURE)
}

/// Ends a run by a signal if simulated time stops because a task never yields.
fn limit_cpu_time() {
    let limit = libc::rlimit { rlim_cur: CPU_SECONDS_MAX, rlim_max: CPU_SECONDS_MAX };
    // SAFETY: the pointer is valid for a read. A failure only leaves the time unlimited.
    let _ = unsafe { libc::setrlimit(libc::RLIMIT_CPU, &limit) };
}

pub(crate) fn summary(report: &Report, wall: Duration) -> String {
    let Report { seed, hash, events, tally, stream_length, simulated_ms, syncs, writes_not_kept, .. } = report;
    format!(
        "seed {seed}: {events} events, hash {hash}; {} appends acknowledged ({} calls unknown, {} without effect), \
         {stream_length} entries stored, {} delivered, {} claimed, {} acknowledged, {} released; {syncs} syncs, \
         {writes_not_kept} writes lost or torn by power cuts; {:.1} s simulated in {:.1} s",
        tally.appended,
        tally.unknown,
        tally.nothing_changed,
        tally.delivered,
        tally.claimed,
        tally.acknowledged,
        tally.released,
        *simulated_ms as f64 / 1e3,
        wall.as_secs_f64(),
    )
}
