//! `dev chaos`.

use std::ffi::OsString;
use std::hash::{BuildHasher, RandomState};
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use millstream_lab::Signals;
use millstream_lab::chaos::{self, Expectations, Judgement, Kills, Report, Results, Run, Values, parse_time};
use serde_json::json;

use super::options::Nodes;
use super::page::Page;
use crate::error::CliError;
use crate::output::{Format, Output};

/// Runs a program on a new cluster under faults, and then checks that nothing was lost
#[derive(Args)]
#[command(
    after_help = "Exit codes: 0 passed, 1 the cluster has failed a check, 2 usage, or the program could not be judged, 3 the cluster did not start, \
                  4 the program or one of its checks has failed."
)]
pub(super) struct Chaos {
    /// Chooses the faults [default: random]
    #[arg(long, value_name = "N")]
    seed: Option<u64>,
    /// Time with faults, at most 1h; it ends earlier if the program exits. Kills of the program can add half of it
    /// [default: 1m, or the length of the scenario]
    #[arg(long = "for", value_name = "TIME", value_parser = parse_time)]
    duration: Option<Duration>,
    /// TOML file with the faults, instead of random ones. Each step has the TOML keys at, do, target and for
    #[arg(long, value_name = "FILE")]
    scenario: Option<PathBuf>,
    /// Time for which the program may still run after the repair, before it gets SIGTERM
    #[arg(long, value_name = "TIME", default_value = "10s", value_parser = parse_time)]
    grace: Duration,
    /// File for the timeline, a page of HTML [default: timeline.html, with a number while another run uses that]
    #[arg(long, value_name = "FILE")]
    report: Option<PathBuf>,
    #[command(flatten)]
    nodes: Nodes,
    /// Your program. It gets MILLSTREAM_ENDPOINTS, REDIS_URL, MILLSTREAM_REDIS_ADDRESSES and MILLSTREAM_SENTINEL_ADDRESSES
    #[arg(last = true, value_name = "PROGRAM")]
    program: Vec<OsString>,
    #[command(flatten)]
    checks: Checks,
}

#[derive(Args)]
#[command(next_help_heading = "Checks of your program")]
struct Checks {
    /// No two entries of the stream are equal. The run loses replies
    #[arg(long, value_name = "STREAM")]
    unique: Vec<String>,
    /// No two entries of the stream have the same value in the field. The run loses replies
    #[arg(long, num_args = 2, value_names = ["STREAM", "FIELD"])]
    unique_field: Vec<String>,
    /// The field ends with a counter, and no number is missing. The run loses requests
    #[arg(long, num_args = 2, value_names = ["STREAM", "FIELD"])]
    no_gaps: Vec<String>,
    /// Each value of the field appears once in RESULTS, which are streams separated by commas, or among the dead letters. The run
    /// kills and restarts the program
    #[arg(long, num_args = 3, value_names = ["STREAM", "FIELD", "RESULTS"])]
    exactly_once: Vec<String>,
    /// Entries with the same value in the field get their results in order. Needs --exactly-once for the stream
    #[arg(long, num_args = 2, value_names = ["STREAM", "FIELD"])]
    in_order: Vec<String>,
    /// All groups together make at most this many dead letters; without this option, any dead letter fails the run. With it, the run
    /// loses replies and requests
    #[arg(long, value_name = "N")]
    max_dead_letters: Option<u64>,
    /// This command of the shell succeeds after the program has ended. The run kills and restarts the program
    #[arg(long, value_name = "COMMAND", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    verify: Option<String>,
    /// No entry from before the repair is pending at the end. The run kills and restarts the program
    #[arg(long)]
    nothing_pending: bool,
    /// The program never stands still for longer while the cluster serves. The run freezes the node that it uses for longer
    #[arg(long, value_name = "TIME", value_parser = parse_time)]
    max_pause: Option<Duration>,
    /// The program ends by itself with the exit code 0
    #[arg(long)]
    must_exit: bool,
}

impl Checks {
    fn expectations(self) -> Expectations {
        let Self {
            unique,
            unique_field,
            no_gaps,
            exactly_once,
            in_order,
            max_dead_letters,
            verify,
            nothing_pending,
            max_pause,
            must_exit,
        } = self;
        let values = |words: &[String]| Values { stream: words[0].clone(), field: words.get(1).cloned() };
        let results = |words: &[String; 3]| Results {
            input: values(words),
            streams: words[2].split(',').map(Into::into).collect(),
        };
        Expectations {
            unique: unique
                .chunks(1)
                .chain(unique_field.as_chunks::<2>().0.iter().map(|words| &words[..]))
                .map(values)
                .collect(),
            no_gaps: no_gaps.as_chunks::<2>().0.iter().map(|words| values(words)).collect(),
            exactly_once: exactly_once.as_chunks().0.iter().map(results).collect(),
            in_order: in_order.as_chunks::<2>().0.iter().map(|words| values(words)).collect(),
            max_dead_letters,
            verify,
            max_pause,
            nothing_pending,
            must_exit,
        }
    }
}

impl Chaos {
    pub(super) async fn run(self, data_dir: Option<PathBuf>, out: &mut Output) -> Result<(), CliError> {
        let Self { duration, scenario, grace, program, .. } = self;
        let page = Page::reserve(self.report)?;
        let seed = self.seed.unwrap_or_else(|| RandomState::new().hash_one(()) % 1_000_000);
        let (expectations, redirects_output) = (self.checks.expectations(), out.format() == Format::Json);
        let run = Run { seed, duration, scenario, program, grace, expectations, redirects_output };
        let running = Box::pin(chaos::run(self.nodes.options(data_dir), &run));
        let Report { mut timeline, kills, skipped, data_dir } = Signals::new()?.or_interrupted(running).await??;
        timeline.command = command(self.seed.is_none().then_some(seed));
        let written = page.write(&timeline.html());

        let (cluster, program) = timeline.judgements();
        let mut checks = timeline.program.iter().flat_map(|program| &program.checks);
        let unchecked = checks.find(|check| check.result == Judgement::NotJudged).map(|check| &check.name);
        let is_starved = timeline
            .program
            .as_ref()
            .is_some_and(|it| it.starvation.is_some() && (it.has_failed || unchecked.is_some()));
        let result = match (cluster, program, timeline.refused_step.as_ref().or(unchecked)) {
            (Judgement::Failed, ..) => Err(CliError::Reported { exit_code: 1 }),
            (_, Some(Judgement::Failed), _) => Err(CliError::Reported { exit_code: 4 }),
            _ if is_starved => {
                Err(CliError::Usage("the machine was too busy to judge the program; repeat the run".to_owned()))
            }
            (.., Some(skipped)) => Err(CliError::Usage(format!("the run has skipped {skipped}"))),
            _ => Ok(()),
        };
        let (page, data_dir) = (page.path().display().to_string(), data_dir.map(|path| path.display().to_string()));
        let mut lines = vec![String::new(), timeline.text().trim_end().to_owned()];
        lines.extend(kill_table(&kills));
        lines.extend(skipped.iter().map(|reason| format!("Skipped {reason}")));
        lines.extend(data_dir.iter().map(|path| format!("The data and the logs are in {path}")));
        lines.extend(written.is_ok().then(|| format!("The timeline is in {page}")));
        let json = json!({
            "passed": result.is_ok(),
            "verdicts": { "cluster": cluster, "program": program },
            "seed": seed,
            "duration_ms": timeline.duration_ms,
            "report": page,
            "data_dir": data_dir,
            "faults": timeline.faults,
            "kills": kills,
            "skipped": skipped,
            "checks": timeline.checks,
            "program": timeline.program,
        });
        // A closed pipe must not turn a failure into a success.
        let printed = out.result(lines.join("\n"), json).and_then(|()| out.flush());
        result.and(written).and(printed.map_err(CliError::from))
    }
}

/// How often the program was killed at each of its writes.
fn kill_table(kills: &[Kills]) -> Vec<String> {
    if kills.is_empty() {
        return Vec::new();
    }
    let mut lines = vec!["Kills of your program at its writes:".to_owned()];
    let line =
        |Kills { write, before, after }: &Kills| format!("{before:4} before, {after} after {}", write.escape_debug());
    lines.extend(kills.iter().map(line));
    lines
}

/// The command that repeats this run. `seed` is given if the arguments lack it.
fn command(seed: Option<u64>) -> String {
    let mut words: Vec<OsString> = ["millstream".into()].into_iter().chain(std::env::args_os().skip(1)).collect();
    let end = words.iter().position(|word| word == "--").unwrap_or(words.len());
    words.splice(end..end, seed.map(|seed| format!("--seed={seed}").into()));
    chaos::quoted(&words)
}
