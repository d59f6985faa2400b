//! `dev chaos`.

use std::ffi::OsString;
use std::hash::{BuildHasher, RandomState};
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use millstream_lab::Signals;
use millstream_lab::chaos::{self, Report, Run, parse_time};
use serde_json::json;

use super::options::Nodes;
use crate::error::CliError;
use crate::output::{Format, Output};

/// Runs a program on a new cluster under faults, and then checks that nothing was lost
#[derive(Args)]
#[command(
    after_help = "Exit codes: 0 passed, 1 a check has failed, 2 usage, 3 the cluster did not start, 4 the program has failed."
)]
pub(super) struct Chaos {
    /// Chooses the faults [default: random]
    #[arg(long, value_name = "N")]
    seed: Option<u64>,
    /// Time with faults, at most 1h; it ends earlier if the program exits [default: 1m, or the length of the scenario]
    #[arg(long = "for", value_name = "TIME", value_parser = parse_time)]
    duration: Option<Duration>,
    /// TOML file with the faults, instead of random ones. Each step has the keys at, do, target and for
    #[arg(long, value_name = "FILE")]
    scenario: Option<PathBuf>,
    /// Time for which the program may still run after the repair, before it gets SIGTERM
    #[arg(long, value_name = "TIME", default_value = "10s", value_parser = parse_time)]
    grace: Duration,
    /// File for the timeline, a page of HTML
    #[arg(long, value_name = "FILE", default_value = "timeline.html")]
    report: PathBuf,
    #[command(flatten)]
    nodes: Nodes,
    /// Your program. It gets MILLSTREAM_ENDPOINTS, REDIS_URL, MILLSTREAM_REDIS_ADDRESSES and MILLSTREAM_SENTINEL_ADDRESSES
    #[arg(last = true, value_name = "PROGRAM")]
    program: Vec<OsString>,
}

impl Chaos {
    pub(super) async fn run(self, data_dir: Option<PathBuf>, out: &mut Output) -> Result<(), CliError> {
        let Self { duration, scenario, grace, program, .. } = self;
        let unwritable = |error| CliError::Usage(format!("cannot write {}: {error}", self.report.display()));
        let page = std::path::absolute(&self.report).map_err(unwritable)?;
        // A mistake in the path must not cost a whole run, and a run that does not start must not destroy the last page.
        let tried = match page.parent().filter(|_| !page.exists()) {
            Some(folder) => tempfile::tempfile_in(folder),
            None => std::fs::File::options().append(true).open(&page),
        };
        tried.map_err(unwritable)?;
        let seed = self.seed.unwrap_or_else(|| RandomState::new().hash_one(()) % 1_000_000);
        let run = Run { seed, duration, scenario, program, grace, redirects_output: out.format() == Format::Json };
        let running = Box::pin(chaos::run(self.nodes.options(data_dir), &run));
        let Report { mut timeline, skipped, data_dir } = Signals::new()?.or_interrupted(running).await??;
        timeline.command = command(self.seed.is_none().then_some(seed));
        let written = std::fs::write(&page, timeline.html()).map_err(unwritable);

        let has_passed = timeline.checks.iter().all(|check| check.failure.is_none());
        let has_program_failed = timeline.program.as_ref().is_some_and(|program| program.has_failed);
        let (page, data_dir) = (page.display().to_string(), data_dir.map(|path| path.display().to_string()));
        let mut lines = vec![String::new(), timeline.text().trim_end().to_owned()];
        lines.extend(skipped.iter().map(|reason| format!("Skipped {reason}")));
        lines.extend(data_dir.iter().map(|path| format!("The data and the logs are in {path}")));
        lines.extend(written.is_ok().then(|| format!("The timeline is in {page}")));
        let json = json!({
            "passed": has_passed && !has_program_failed && timeline.refused_step.is_none(),
            "seed": seed,
            "duration_ms": timeline.duration_ms,
            "report": page,
            "data_dir": data_dir,
            "faults": timeline.faults,
            "skipped": skipped,
            "checks": timeline.checks,
            "program": timeline.program,
        });
        // A closed pipe must not turn a failure into a success.
        let printed = out.result(lines.join("\n"), json).and_then(|()| out.flush());
        match (has_passed, has_program_failed, timeline.refused_step) {
            (false, ..) => Err(CliError::Reported { exit_code: 1 }),
            (true, true, _) => Err(CliError::Reported { exit_code: 4 }),
            (true, false, Some(step)) => Err(CliError::Usage(format!("the run has skipped {step}"))),
            (true, false, None) => written.and(printed.map_err(CliError::from)),
        }
    }
}

/// The command that repeats this run. `seed` is given if the arguments lack it.
fn command(seed: Option<u64>) -> String {
    let mut words: Vec<OsString> = ["millstream".into()].into_iter().chain(std::env::args_os().skip(1)).collect();
    let end = words.iter().position(|word| word == "--").unwrap_or(words.len());
    words.splice(end..end, seed.map(|seed| format!("--seed={seed}").into()));
    chaos::quoted(&words)
}
