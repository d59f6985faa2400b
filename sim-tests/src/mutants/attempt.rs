//! Runs one simulation in a child process, with or without a mutant.

use std::io::{self, Read};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

use millstream_node::config::Engine;
use serde::Deserialize;

use super::{FAREWELL, VARIABLE};
use crate::checks::Check;
use crate::generate;
use crate::run::Problem;

/// Limit of a child's real time, as a multiple of its limit of CPU time.
const WAIT_FACTOR: u32 = 20;

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Attempt {
    Seed(u64),
    /// A scenario and its seed.
    Scenario(String, u64),
}

/// Never sled, because many planted bugs show only after a power cut.
fn engine_of(seed: u64) -> &'static str {
    Engine::from(generate::plan_on_simulated_disk(seed).setup.engine).name()
}

impl Attempt {
    /// Arguments of `sim`, which prints a report as JSON.
    fn arguments(&self) -> Vec<String> {
        let (seed, option, value) = match self {
            Self::Seed(seed) => (seed, "--engine", engine_of(*seed)),
            Self::Scenario(name, seed) => (seed, "--scenario", name.as_str()),
        };
        ["run", "--json", "--seed", &seed.to_string(), option, value].map(str::to_owned).into()
    }

    pub(super) fn name(&self) -> String {
        match self {
            Self::Seed(seed) => format!("seed {seed} on {}", engine_of(*seed)),
            Self::Scenario(name, seed) => format!("{name}, seed {seed}"),
        }
    }

    /// Runs the attempt with a mutant, for at most `seconds_max` of CPU time.
    pub(super) fn run(&self, mutant: &str, seconds_max: u64, further: &[String]) -> io::Result<Ended> {
        let mut child = Command::new(std::env::current_exe()?)
            .args(self.arguments())
            .args(further)
            .env(VARIABLE, mutant)
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()?;
        let (output, errors) = (reader(child.stdout.take()), reader(child.stderr.take()));
        let (status, cpu_ms) = wait(&mut child, Duration::from_secs(seconds_max))?;
        let (output, errors) = (output.join().unwrap_or_default(), errors.join().unwrap_or_default());
        let problems = match status {
            None => {
                let problem = format!("the process did not exit within {seconds_max} s of CPU");
                vec![Problem { check: Check::RunEnds, problem }]
            }
            Some(status) => problems(&output).unwrap_or_else(|| {
                let messages: Vec<_> = errors.lines().filter(|line| !line.starts_with("mutant: ")).take(3).collect();
                let problem = format!("the process exited without a report: {status}; {}", messages.join(" / "));
                vec![Problem { check: Check::ProcessSurvives, problem }]
            }),
        };
        Ok(Ended { problems, cpu_ms, reached: farewell(&errors) })
    }
}

/// The result of an attempt.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Ended {
    /// Empty if all checks passed.
    pub(super) problems: Vec<Problem>,
    /// In milliseconds.
    pub(super) cpu_ms: u64,
    /// How often the mutated code was reached; `None` if the process exited before reporting it.
    pub(super) reached: Option<u64>,
}

impl Ended {
    /// The failure of `check`. `None` also if the run has missed its situation or has broken down.
    pub(super) fn finding(&self, check: Check) -> Option<&Problem> {
        let is_valid = self.problems.iter().all(|problem| problem.check.is_property());
        self.problems.iter().find(|problem| is_valid && problem.check == check)
    }
}

/// CPU time of a running process, in milliseconds. `None` if the process is gone.
fn cpu_ms(process: u32) -> Option<u64> {
    let stat = std::fs::read_to_string(format!("/proc/{process}/stat")).ok()?;
    // Fields 14 and 15 of proc(5). They follow the name in parentheses, which may contain anything.
    let fields: Vec<_> = stat.rsplit_once(')')?.1.split_whitespace().collect();
    let ticks = |at: usize| fields.get(at)?.parse::<u64>().ok();
    // Linux reports 100 ticks a second.
    Some((ticks(11)? + ticks(12)?) * 10)
}

/// Reads in a thread, so that a full pipe cannot block the child.
fn reader(from: Option<impl Read + Send + 'static>) -> std::thread::JoinHandle<String> {
    std::thread::spawn(move || {
        let mut bytes = Vec::new();
        if let Some(mut from) = from {
            // Bytes read before an error are kept.
            let _ = from.read_to_end(&mut bytes);
        }
        String::from_utf8_lossy(&bytes).into_owned()
    })
}

/// Waits for the child and returns its status and CPU time in milliseconds. Kills it after `time_max` of CPU time, and
/// then returns no status. Real time is limited generously, since a busy machine slows the child down.
fn wait(child: &mut Child, time_max: Duration) -> io::Result<(Option<ExitStatus>, u64)> {
    let end = Instant::now() + time_max * WAIT_FACTOR;
    let mut used = 0;
    loop {
        if let Some(status) = child.try_wait()? {
            return Ok((Some(status), used));
        }
        used = cpu_ms(child.id()).map_or(used, |now| now.max(used));
        if time_max.as_millis() <= u128::from(used) || end <= Instant::now() {
            child.kill()?;
            child.wait()?;
            return Ok((None, used));
        }
        std::thread::sleep(Duration::from_millis(20));
    }
}

fn farewell(errors: &str) -> Option<u64> {
    errors.lines().rev().find_map(|line| line.strip_prefix(FAREWELL))?.parse().ok()
}

/// The problems in the report, or `None` if there is no report.
fn problems(output: &str) -> Option<Vec<Problem>> {
    #[derive(Deserialize)]
    struct Report {
        problems: Vec<Problem>,
    }
    let line = output.lines().rev().find(|line| line.starts_with('{'))?;
    serde_json::from_str::<Report>(line).ok().map(|report| report.problems)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_output_of_a_child_is_parsed() {
        assert_eq!(farewell("mutant: X is on\nnoise\nmutant: reached 12\n"), Some(12));
        assert_eq!(farewell("mutant: X is on\n"), None);
        let found = Problem { check: Check::GuardsHold, problem: "b".into() };
        let line = "note\n{\"seed\":1,\"problems\":[{\"check\":\"guards hold\",\"problem\":\"b\"}]}\n";
        assert_eq!(problems(line), Some(vec![found]));
        assert_eq!(problems("{\"seed\":1,\"problems\":[]}\n"), Some(Vec::new()));
        assert_eq!(problems("{\"seed\":1"), None);
        assert_eq!(problems(""), None);
        assert_eq!(cpu_ms(std::process::id()).is_some(), cfg!(target_os = "linux"));
    }

    #[test]
    fn only_the_named_check_in_a_valid_run_is_a_finding() {
        let is_found = |failed: &[Check]| {
            let problems = failed.iter().map(|&check| Problem { check, problem: String::new() }).collect();
            Ended { problems, ..Ended::default() }.finding(Check::GuardsHold).is_some()
        };
        assert!(is_found(&[Check::GuardsHold]));
        assert!(is_found(&[Check::OrderIsKept, Check::GuardsHold]));
        assert!(!is_found(&[]));
        assert!(!is_found(&[Check::OrderIsKept]));
        for invalid in [Check::SituationOccurs, Check::NothingPanics, Check::ProcessSurvives, Check::RunEnds] {
            assert!(!is_found(&[invalid]), "{invalid}");
            assert!(!is_found(&[invalid, Check::GuardsHold]), "{invalid}");
        }
    }

    #[test]
    fn a_scenario_has_a_seed() {
        let arguments = Attempt::Scenario("x".into(), 3).arguments();
        assert_eq!(arguments, ["run", "--json", "--seed", "3", "--scenario", "x"]);
        let arguments = Attempt::Seed(4).arguments();
        assert_eq!(arguments[..5], ["run", "--json", "--seed", "4", "--engine"]);
        assert_ne!(arguments[5], "sled");
    }
}
