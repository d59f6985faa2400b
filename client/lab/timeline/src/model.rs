//! The data of a report.

use millstream_client::{NodeRole, NodeStatus};
use millstream_text::number::grouped;
use millstream_workload::checks::{Check, Evidence, Violation, counted};
use millstream_workload::history::Call;
use serde::Serialize;

use crate::{Period, ProgramCheck};

/// What happened in a run.
#[derive(Debug, Clone, Default)]
pub struct Timeline {
    /// For example "Chaos run with seed 7".
    pub title: String,
    /// The command that repeats the run.
    pub command: String,
    pub duration_ms: u64,
    pub nodes: Vec<Lane>,
    /// The start and the name of each phase.
    pub phases: Vec<(u64, String)>,
    pub faults: Vec<Fault>,
    /// The calls of the workload.
    pub calls: Vec<Call>,
    pub checks: Vec<CheckResult>,
    /// The user's program, if the run had one.
    pub program: Option<Program>,
    /// The first step of the user's scenario that was not possible, or all steps, with the reason. The run has then not tested what
    /// it should.
    pub refused_step: Option<String>,
}

/// The states of a node over time.
#[derive(Debug, Clone, Default)]
pub struct Lane {
    pub name: String,
    /// Each state with its start.
    pub states: Vec<(u64, NodeState)>,
}

impl Lane {
    /// Adds `state` if it differs from the last one.
    pub fn record(&mut self, at_ms: u64, state: NodeState) {
        if self.states.last().is_none_or(|(_, last)| *last != state) {
            self.states.push((at_ms, state));
        }
    }
}

/// A node as an observer sees it whose links have no faults.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NodeState {
    /// The process does not run.
    Down,
    /// The process runs, but is frozen or still starts.
    NoAnswer,
    Answers {
        role: NodeRole,
        term: u64,
    },
}

impl NodeState {
    /// The state of a running node with this recent status.
    pub fn of(status: Option<&NodeStatus>) -> Self {
        status.map_or(Self::NoAnswer, |status| Self::Answers { role: status.role(), term: status.term })
    }
}

/// An injected fault.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Fault {
    pub start_ms: u64,
    pub end_ms: u64,
    pub kind: FaultKind,
    /// For example "isolate node 1".
    pub description: String,
    /// The affected nodes, as indexes of [`Timeline::nodes`].
    #[serde(skip)]
    pub nodes: Vec<usize>,
}

/// What a fault affects.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum FaultKind {
    Network,
    Process,
    /// Disks and the archive.
    Storage,
    /// Clocks, and actions of an operator.
    Other,
}

/// A check that has run.
#[derive(Debug, Clone, Serialize)]
pub struct CheckResult {
    /// It never changes, because programs read it. People get the [title](Self::title).
    pub name: String,
    /// What the check has examined, for example "1,204 acknowledged entries".
    pub counted: String,
    /// `None` if the check has passed.
    pub failure: Option<Failure>,
}

/// The names that make sense only to those who know the checks, each with its title.
const TITLES: [(Check, &str); 9] = [
    (Check::AcknowledgedAppendsStay, "no acknowledged append is lost"),
    (Check::NothingIsInvented, "no entry is duplicated or made up"),
    (Check::ErrorsTellTheTruth, "a refused append is not stored"),
    (Check::ReadsFollowTheOrder, "reads see all earlier writes"),
    (Check::BatchesAreWhole, "a batch is stored whole or not at all"),
    (Check::ClaimsWait, "claims respect the idle time"),
    (Check::AcknowledgedEntriesRest, "no delivery after an acknowledgement"),
    (Check::DeliveriesAreComplete, "every entry is delivered"),
    (Check::EndingsAgree, "all data survives a kill of all nodes"),
];

impl CheckResult {
    /// What the check demands, in the words of a user.
    pub fn title(&self) -> &str {
        TITLES.iter().find(|(check, _)| check.name() == self.name).map_or(&self.name, |(_, title)| title)
    }

    /// The result of a check of the clients' history. `violations` are those of all checks.
    pub fn of(check: Check, evidence: &Evidence, violations: &[Violation]) -> Self {
        let failure = violations.iter().find(|violation| violation.property == check).cloned();
        let failure = failure.map(|Violation { problem, at_ms, calls, .. }| Failure { problem, at_ms, calls });
        let counted = match counted(check, evidence) {
            Some((1, things)) => format!("{things}: 1"),
            Some((count, things)) => format!("{} {things}", grouped(count as u64)),
            None => String::new(),
        };
        Self { name: check.name().to_owned(), counted, failure }
    }
}

/// The first violation that a check has found.
#[derive(Debug, Clone, Serialize)]
pub struct Failure {
    pub problem: String,
    /// `None` if only the final state shows it.
    pub at_ms: Option<u64>,
    /// The calls involved, by [`Call::made`].
    pub calls: Vec<u64>,
}

/// What the user's program did, as far as the cluster can see it.
#[derive(Debug, Clone, Serialize)]
pub struct Program {
    pub command: String,
    /// For example "exited with code 3 after 4.2 s".
    pub ending: String,
    /// Whether it has ended with an error.
    pub has_failed: bool,
    /// Present if the machine was too busy to judge the program; see [`Timeline::starvation`].
    pub starvation: Option<String>,
    /// The checks that the user has asked for.
    pub checks: Vec<ProgramCheck>,
    pub streams: Vec<StreamActivity>,
    pub groups: Vec<GroupActivity>,
}

/// The program's appends to a stream.
#[derive(Debug, Clone, Serialize)]
pub struct StreamActivity {
    pub stream: String,
    pub appended: u64,
    /// Periods of at least a second without an append that began at a fault, while the program ran. Empty if the stream was mostly quiet
    /// even without faults.
    pub pauses: Vec<Period>,
}

/// The program's work in a consumer group.
#[derive(Debug, Clone, Serialize)]
pub struct GroupActivity {
    pub stream: String,
    pub group: String,
    /// Entries that were never delivered.
    pub lag: u64,
    /// Entries that stayed pending.
    pub pending: u64,
    pub repeated_deliveries: u64,
    pub dead_letters: u64,
    /// Periods of at least a second in which the group had work and finished no entry, while the program ran.
    pub pauses: Vec<Period>,
}
