//! Runs a plan or a scenario from boot to the final checks.
//!
//! A plan has these phases: the cluster boots; faults occur while clients work; everything is repaired, or first only a
//! majority; the cluster must recover within a time limit, that is, agree on a leader and the members and process new
//! appends; clients consume the rest; a write, a deletion and checkpoints succeed; all checks run; all nodes lose power
//! at the same time and must have the same data after the restart. With sled they are killed instead.

use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;
use std::time::Duration;

use millstream_timeline::{CheckResult, Timeline};
use serde::{Deserialize, Serialize};

use crate::checks::{self, Check, Violation};
use crate::cluster::{Cluster, ELECTION, Failure, Life, Setup, failure};
use crate::entropy::Time;
use crate::history::Tally;
use crate::marks::Marks;
use crate::nemesis::Nemesis;
use crate::plan::{EnginePlan, Heal, Plan};
use crate::recording::passed;
use crate::scenarios::Scenario;
use crate::trace::{self, Trace};
use crate::workload::Order;

/// Time for which clients work before the first fault.
const WARM_UP: Duration = Duration::from_secs(2);
/// They cover most streams and values of the clients. The operator renews one quota after another, at this interval.
const QUOTA_PREFIXES: [&str; 14] = ["o", "t", "d", "j", "f", "q", "p", "a", "R", "L", "C", "S", "l", "m"];
const QUOTA_INTERVAL: Duration = Duration::from_secs(2);
/// Number of operations of each kind that prove progress after the last fault.
const FRESH_WORK: u64 = 5;
/// Time limit for the replacement of a member after the repair, with retries by the operator.
const CHANGE: Duration = Duration::from_secs(60);
/// Time limit for consuming and reading everything.
const DRAIN: Duration = Duration::from_secs(60);
/// Duration of the final power cut.
const POWER_CUT: Duration = Duration::from_millis(500);

#[derive(Clone)]
pub enum Simulation {
    Plan(Plan),
    Scenario(&'static Scenario, Setup),
}

#[derive(Clone)]
pub struct Options {
    pub what: Simulation,
    /// File for the lines of the trace; `None`: only their hash is computed.
    pub trace_file: Option<PathBuf>,
    /// Filter for the logs of nodes and clients, in the syntax of `RUST_LOG`; `None`: no logs.
    pub log: Option<String>,
    /// Whether to record the timeline, which does not change the run.
    pub has_timeline: bool,
}

/// A failed check.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Problem {
    pub check: Check,
    pub problem: String,
}

/// The result of a simulation, the same in each run of a seed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    pub seed: u64,
    /// Empty if all checks passed.
    pub problems: Vec<Problem>,
    /// Hash of the trace, in hexadecimal.
    pub hash: String,
    /// Number of lines in the trace.
    pub events: u64,
    /// Number of lines in the trace, by kind.
    pub events_by_kind: BTreeMap<String, u64>,
    pub tally: Tally,
    /// Entries in all streams at the end.
    pub stream_length: u64,
    /// Number of errors by their reason.
    pub reasons: BTreeMap<String, u64>,
    /// Last applied log index at the end, by node.
    pub applied_index: BTreeMap<String, u64>,
    /// Digest of the state at the end, by node.
    pub state_digest: BTreeMap<String, String>,
    /// File syncs on all nodes.
    pub syncs: u64,
    /// Unsynced writes lost or torn by power cuts, on all nodes.
    pub writes_not_kept: u64,
    pub simulated_ms: u64,
    /// Counts of the coverage marks.
    pub marks: BTreeMap<String, u64>,
    /// Duration of each phase, in simulated milliseconds.
    pub phases_ms: BTreeMap<String, u64>,
}

/// Runs a simulation. Must be called at most once in a process. The timeline has no title and no command yet.
pub fn run(options: &Options) -> io::Result<(Report, Option<Timeline>)> {
    let time = Time::default();
    let trace = Trace::new(time.clone(), options.trace_file.as_deref())?;
    let subscriber = trace::subscriber(&trace, options.log.as_deref(), time.clone());
    tracing::subscriber::with_default(subscriber, || {
        let setup = match &options.what {
            Simulation::Plan(plan) => Setup::of(plan),
            Simulation::Scenario(_, setup) => setup.clone(),
        };
        let marks = Marks::default();
        let mut phases = BTreeMap::new();
        let mut cluster = Cluster::new(&setup, time, trace.clone(), marks.clone())?;
        if options.has_timeline {
            cluster.start_recording();
        }
        let outcome = match &options.what {
            Simulation::Plan(plan) => Run::new(&mut cluster, plan, &mut phases).and_then(|run| run.whole(plan)),
            Simulation::Scenario(scenario, _) => (scenario.run)(&mut cluster).map_err(|failure| vec![failure.into()]),
        };
        let evidence = cluster.evidence();
        let problems = match outcome {
            Ok(()) => violations(&cluster),
            // The log may explain why the simulation did not get further.
            Err(problems) => problems.into_iter().chain(in_the_log(&cluster)).collect(),
        };
        note_marks(&cluster, &setup);
        let digest = trace.digest();
        let disks = cluster.disks();
        let by_node = evidence.replicas.iter();
        let timeline = cluster.finish_recording(problems.iter().map(|it| (it.check, it.problem.clone())));
        let report = Report {
            seed: setup.seed,
            problems,
            hash: format!("{:032x}", digest.hash),
            events: digest.events,
            events_by_kind: digest.by_kind.into_iter().map(|(kind, count)| (kind.to_owned(), count)).collect(),
            tally: cluster.tally(),
            stream_length: evidence.end.streams.values().map(|entries| entries.len() as u64).sum(),
            reasons: checks::reasons(&evidence.calls),
            applied_index: by_node.clone().map(|end| (end.node.clone(), end.applied_index)).collect(),
            state_digest: by_node.map(|end| (end.node.clone(), end.state_digest.clone())).collect(),
            syncs: disks.values().map(|disk| disk.syncs).sum(),
            writes_not_kept: disks.values().map(|disk| disk.writes_lost + disk.writes_torn).sum(),
            simulated_ms: cluster.elapsed().as_millis() as u64,
            marks: marks.counts(),
            phases_ms: phases,
        };
        Ok((report, timeline.map(|timeline| Timeline { calls: evidence.calls, ..timeline })))
    })
}

impl From<Failure> for Problem {
    fn from(failure: Failure) -> Self {
        Self { check: failure.check, problem: failure.problem }
    }
}

/// Runs all checks.
fn violations(cluster: &Cluster) -> Vec<Problem> {
    let evidence = cluster.evidence();
    let violations = checks::check(&evidence);
    cluster.record(|recording, _| recording.history = Some((evidence, violations.clone())));
    violations.into_iter().map(Problem::from).chain(in_the_log(cluster)).collect()
}

/// Compares the applied log with the model and with the responses that clients received.
fn in_the_log(cluster: &Cluster) -> Vec<Problem> {
    let (witness, evidence) = (cluster.witness(), cluster.evidence());
    let violations = witness.check(&evidence);
    cluster.record(|recording, _| {
        for (check, count, things) in witness.examined(&evidence) {
            let failure = CheckResult::of(check, &evidence, &violations).failure;
            if 0 < count || failure.is_some() {
                recording.set_result(CheckResult { failure, ..passed(check, count, things) });
            }
        }
    });
    violations.into_iter().map(Problem::from).collect()
}

impl From<Violation> for Problem {
    fn from(found: Violation) -> Self {
        Self { check: found.property, problem: found.problem }
    }
}

fn note_marks(cluster: &Cluster, setup: &Setup) {
    let marks = cluster.marks();
    let tally = cluster.tally();
    marks.add("outcome_unknown", tally.unknown);
    marks.add("promise_nothing_changed", tally.nothing_changed);
    marks.add("entry_taken_over", tally.claimed);
    marks.add("entry_given_back", tally.released);
    for disk in cluster.disks().values() {
        marks.add("write_lost", disk.writes_lost);
        marks.add("write_torn", disk.writes_torn);
        marks.add("name_lost", disk.names_lost);
    }
    for (mark, count) in cluster.witness().marks() {
        marks.add(mark, count);
    }
    marks.mark(match setup.nodes.engine {
        EnginePlan::Memory => "engine_memory",
        EnginePlan::Redb => "engine_redb",
        EnginePlan::Sled => "engine_sled",
    });
    marks.mark(if setup.nodes.nodes == 5 { "five_voters" } else { "three_voters" });
}

struct Run<'a> {
    cluster: &'a mut Cluster,
    nemesis: Nemesis,
    settle: Duration,
    phases: &'a mut BTreeMap<String, u64>,
}

impl<'a> Run<'a> {
    /// Boots the cluster and lets clients work for a while.
    fn new(cluster: &'a mut Cluster, plan: &Plan, phases: &'a mut BTreeMap<String, u64>) -> Result<Self, Vec<Problem>> {
        let mut boot = || {
            cluster.phase("a cluster forms, and clients start to work");
            cluster.run_until(Check::ClusterForms, ELECTION, |cluster| cluster.leader().is_some())?;
            cluster.run_for(WARM_UP)
        };
        boot().map_err(|failure: Failure| vec![failure.into()])?;
        let nemesis = Nemesis::new(plan, cluster.elapsed());
        Ok(Self { cluster, nemesis, settle: Duration::from_millis(plan.settle_ms), phases })
    }

    fn whole(mut self, plan: &Plan) -> Result<(), Vec<Problem>> {
        let problem = |failure: Failure| vec![failure.into()];
        self.faults(plan).map_err(problem)?;
        self.recovery(plan.heal).map_err(problem)?;
        self.drain().map_err(problem)?;
        if 0 < plan.setup.archive_window_ms {
            self.cluster.archive_catches_up(2).map_err(problem)?;
            // The leader may have moved segments meanwhile.
            self.wait_for_catch_up().map_err(problem)?;
        }
        let found = violations(self.cluster);
        if !found.is_empty() {
            return Err(found);
        }
        self.restart_all(plan.setup.engine).map_err(problem)
    }

    fn faults(&mut self, plan: &Plan) -> Result<(), Failure> {
        self.cluster.phase("faults");
        self.cluster.objects().set_faults(8);
        let end = self.cluster.elapsed() + Duration::from_millis(plan.faults_ms);
        let (mut prefixes, mut next_quota) = (QUOTA_PREFIXES.into_iter().cycle(), self.cluster.elapsed());
        while self.cluster.elapsed() < end {
            if plan.has_quotas
                && next_quota <= self.cluster.elapsed()
                && let Some(prefix) = prefixes.next()
            {
                self.cluster.order(Order::RenewQuota(prefix));
                next_quota += QUOTA_INTERVAL;
            }
            self.step()?;
        }
        Ok(())
    }

    fn recovery(&mut self, heal: Heal) -> Result<(), Failure> {
        self.cluster.objects().set_faults(0);
        self.nemesis.heal(self.cluster)?;
        if !self.nemesis.members_are_settled() {
            self.cluster.phase("changes of members come to their end");
            let start = self.cluster.elapsed();
            while !self.nemesis.members_are_settled() {
                if start + CHANGE <= self.cluster.elapsed() {
                    let problem = format!("not within {CHANGE:?}; {}", self.cluster.describe());
                    return Err(failure(Check::MemberChangesEnd, problem));
                }
                self.step()?;
            }
            self.cluster.record_check(Check::MemberChangesEnd);
            self.note("members settle", start);
        }
        let undamaged = self.undamaged();
        if let Heal::Core { first, dark } = heal {
            self.cluster.phase("a majority recovers alone");
            let all = self.cluster.nodes();
            let start = usize::from(first).saturating_sub(1);
            let round = (0..all.len()).map(|n| &all[(start + n) % all.len()]).filter(|node| undamaged.contains(node));
            let core: Vec<_> = round.take(all.len() / 2 + 1).cloned().collect();
            self.nemesis.leave_alone(self.cluster, &core, dark)?;
            self.recovered(&core, "core")?;
            self.cluster.marks().mark("core_alone");
            self.nemesis.heal(self.cluster)?;
        }
        self.cluster.phase("everything recovers");
        self.recovered(&undamaged, "all")
    }

    /// Requires a leader, agreement and progress.
    fn recovered(&mut self, nodes: &[String], who: &str) -> Result<(), Failure> {
        let start = self.cluster.elapsed();
        self.until(Check::NodesAgreeOnLeader, self.settle, |c| c.agree(nodes))?;
        self.note(&format!("{who} agree"), start);
        let (before, start) = (self.cluster.tally(), self.cluster.elapsed());
        self.until(Check::FreshAppendsAreConsumed, self.settle, |cluster| {
            let Tally { appended, delivered, acknowledged, .. } = cluster.tally();
            before.appended + FRESH_WORK <= appended
                && before.delivered + FRESH_WORK <= delivered
                && before.acknowledged + FRESH_WORK <= acknowledged
        })?;
        self.note(&format!("{who} work"), start);
        Ok(())
    }

    fn drain(&mut self) -> Result<(), Failure> {
        self.cluster.phase("no more appends; everything is consumed and read");
        let start = self.cluster.elapsed();
        self.cluster.stop_appending();
        self.until(Check::EverythingIsConsumed, DRAIN, Cluster::has_read)?;
        self.wait_for_catch_up()?;
        self.cluster.all_serve(&self.undamaged())?;
        self.note("drain", start);
        self.cluster.service_returns(&self.undamaged())?;
        Ok(())
    }

    fn wait_for_catch_up(&mut self) -> Result<(), Failure> {
        let undamaged = self.undamaged();
        self.until(Check::NodesCatchUp, self.settle, |cluster| cluster.have_caught_up(&undamaged))
    }

    fn restart_all(&mut self, engine: EnginePlan) -> Result<(), Failure> {
        let (outage, what, phase) = match engine {
            EnginePlan::Sled => (Life::Dead, "are killed", "restart"),
            EnginePlan::Memory | EnginePlan::Redb => (Life::PoweredOff, "lose their power", "power cycle"),
        };
        self.cluster.phase(&format!("all nodes {what} at one instant, and start from their disks"));
        let start = self.cluster.elapsed();
        let lives = |life| self.cluster.nodes().into_iter().map(|node| (node, life)).collect();
        let (off, on) = (lives(outage), lives(Life::Runs));
        self.cluster.set_lives(&off)?;
        self.cluster.run_for(POWER_CUT)?;
        self.cluster.set_lives(&on)?;
        let undamaged = self.undamaged();
        self.until(Check::NodesAgreeOnLeader, self.settle, |c| c.agree(&undamaged))?;
        self.cluster.read_again();
        self.until(Check::EverythingIsReadAgain, DRAIN, Cluster::has_read)?;
        self.wait_for_catch_up()?;
        self.note(phase, start);
        Ok(())
    }

    /// The nodes without permanent disk damage.
    fn undamaged(&self) -> Vec<String> {
        self.cluster.nodes().into_iter().filter(|node| !self.cluster.is_damaged(node)).collect()
    }

    fn step(&mut self) -> Result<(), Failure> {
        self.cluster.step()?;
        self.nemesis.act(self.cluster)
    }

    fn until(&mut self, check: Check, limit: Duration, condition: impl Fn(&Cluster) -> bool) -> Result<(), Failure> {
        let end = self.cluster.elapsed() + limit;
        while !(self.cluster.is_check_due() && condition(self.cluster)) {
            if end <= self.cluster.elapsed() {
                self.cluster.record_check(check);
                return Err(failure(check, format!("not within {limit:?}; {}", self.cluster.describe())));
            }
            self.step()?;
        }
        self.cluster.record_check(check);
        Ok(())
    }

    fn note(&mut self, phase: &str, start: Duration) {
        let took = self.cluster.elapsed().saturating_sub(start);
        self.phases.insert(phase.to_owned(), took.as_millis() as u64);
    }
}
