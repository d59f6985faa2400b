//! A run from the start of the nodes to the verdict.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use millstream_client::TcpConnector;
use millstream_process_tests::node::{agreed, client, program};
use millstream_process_tests::{Outcome, Scratch, wait_for};
use millstream_workload::checks::{self, Violation};
use millstream_workload::clients::Workload;
use millstream_workload::entropy::Time;
use millstream_workload::history::{History, Tally};
use millstream_workload::load::Load;
use millstream_workload::marks::Marks;
use millstream_workload::trace::Trace;
use tokio::time::sleep;

use crate::cluster::{Cluster, RECOVERY};
use crate::fault::{Fault, Faults, Kind};
use crate::nemesis::{Struck, blackout, lead, restart, strike};
use crate::outages::{Outages, Role, longest_gap};
use crate::{Cli, Turn};

/// File with the calls of all clients and their results.
const HISTORY: &str = "history.log";
/// Time for which clients work before the first fault.
const WARM_UP: Duration = Duration::from_secs(2);
/// Shortest and longest time between two faults.
const PAUSE: (Duration, Duration) = (Duration::from_millis(500), Duration::from_millis(2_000));
/// Acknowledged operations of each kind that prove progress after a fault.
const FRESH_WORK: u64 = 5;
/// Time limit for consuming and reading everything.
const DRAIN: Duration = Duration::from_secs(180);
/// A run with fewer acknowledged appends in a second has tested too little.
const APPENDS_MIN: f64 = 10.0;
/// Most bytes of a violation that are printed.
const SHOWN: usize = 4_000;

/// The clients of each kind. They make some 250 calls in a second.
fn load() -> Load {
    Load { impatient: 6, groups: 2, consumers: 2, pause_max_ms: 250, resp_one_in: 3, ..Load::default() }
}

/// Returns whether everything passed. With `turn`, the nodes are upgraded in that order.
pub(crate) async fn run(cli: &Cli, turn: Option<Turn>, faketime: Option<&Path>) -> Outcome<bool> {
    let new = program(cli.node.as_deref())?;
    let first = cli.upgrade_from.as_deref().map_or(Ok(new.clone()), |old| program(Some(old)))?;
    let scratch = Scratch::create(&cli.dir, "millstream-hosts")?;
    let time = Time::real();
    let trace = Trace::new(time.clone(), Some(&scratch.path().join(HISTORY)))?;
    let mut cluster = Cluster::create(scratch.path(), &first, "sled", faketime)?;
    cluster.members().into_iter().try_for_each(|host| cluster.run(host))?;
    let history = History::new(trace.clone());
    let workload =
        Workload::new(Arc::new(TcpConnector), cluster.endpoints(), load(), cli.seed, history.clone(), Marks::default());
    let faults = Faults::new(cli.seed, cli.faults.clone());
    let mut run = Run { cluster, workload, history, time, faults, outages: Outages::default(), clock_jumped: false };
    let upgrade = match turn {
        None => "",
        Some(Turn::First) => ", upgrade of the leader first",
        Some(Turn::Last) => ", upgrade of the leader last",
    };
    println!("seed {}{upgrade}", cli.seed);

    let clients = run.workload.clone().run();
    let outcome = tokio::select! {
        outcome = run.whole(cli, turn, &new) => outcome,
        ended = clients => Err(format!("the clients have ended: {ended:?}").into()),
    };
    let passed = run.report(cli, outcome);
    // Flushes the history.
    trace.digest();
    let seed = cli.seed;
    let folder = cli.keep.clone().unwrap_or_else(|| cli.dir.join(format!("millstream-hosts-failed-{seed}")));
    if !passed || cli.keep.is_some() {
        run.cluster.keep(&folder, cli.keep.is_some())?;
        println!("logs and history are in {}", folder.display());
    }
    Ok(passed)
}

struct Run {
    cluster: Cluster,
    workload: Workload,
    history: History,
    time: Time,
    faults: Faults,
    outages: Outages,
    /// Whether the clocks of the nodes differed at some time.
    clock_jumped: bool,
}

impl Run {
    /// Returns the violations that the checkers found.
    async fn whole(&mut self, cli: &Cli, turn: Option<Turn>, new: &Path) -> Outcome<Vec<Violation>> {
        self.cluster.all_serve().await?;
        self.serves_clients().await?;
        sleep(WARM_UP).await;
        let start = self.time.elapsed();
        let total = Duration::from_secs_f64(60.0 * cli.minutes);
        if let Some(turn) = turn {
            self.upgrade(turn, new, start, total).await?;
        } else if cli.go_back {
            self.go_back(new, start, total).await?;
        }
        self.faults_until(start + total).await?;
        println!("no more faults; clients consume the rest");
        self.workload.drain();
        self.has_read().await?;
        self.cluster.check()?;
        println!("all hosts lose their power, and everything is read again");
        blackout(&mut self.cluster)?;
        self.cluster.all_serve().await?;
        self.workload.read_again();
        self.has_read().await?;
        agreed(&self.cluster.member_endpoints(), RECOVERY).await?;
        self.cluster.check()?;
        let mut evidence = self.workload.evidence();
        // Without jumps, all processes have the clock of this machine. Times of the history are rounded.
        evidence.clock_skew_ms = (!self.clock_jumped).then_some(5);
        Ok(checks::check(&evidence))
    }

    /// Replaces the program of one node after the other, with faults before and after each. The first one gets its old
    /// program back for a while, which is allowed as long as another node has the old program.
    async fn upgrade(&mut self, turn: Turn, new: &Path, start: Duration, total: Duration) -> Outcome<()> {
        let old = self.cluster.spec(1).program.clone();
        let steps = self.cluster.members().len() as u32 + 2;
        for step in 1..=steps {
            self.faults_until(start + total * step / (steps + 1)).await?;
            let mut leader = self.cluster.leader().await?;
            let has_old = |host: &usize| self.cluster.spec(*host).program == old;
            let (mut hosts, upgraded): (Vec<_>, Vec<_>) = self.cluster.members().into_iter().partition(has_old);
            if let (Turn::Last, [last]) = (turn, &hosts[..]) {
                // A fault may have made another node the leader.
                lead(&self.cluster, *last).await?;
                leader = *last;
            }
            // Ordered so that the next one is the last.
            hosts.sort_by_key(|host| (*host == leader) == (turn == Turn::First));
            let (kind, program, host) = match upgraded[..] {
                [host] if step == 2 => ("downgrade", &*old, Some(host)),
                _ => ("upgrade", new, hosts.pop()),
            };
            let host = host.ok_or("all nodes are upgraded")?;
            let from = self.time.elapsed();
            self.cluster.install(host, program)?;
            restart(&mut self.cluster, host).await?;
            let role = if host == leader { Role::Leader } else { Role::Follower };
            self.recover(kind, Struck { role, what: format!("host {host}") }, from).await?;
        }
        Ok(())
    }

    /// Moves all nodes to the new program, to the old one and to the new one, with faults after each round. Then finishes the upgrade.
    async fn go_back(&mut self, new: &Path, start: Duration, total: Duration) -> Outcome<()> {
        let old = self.cluster.spec(1).program.clone();
        self.cluster.upgrade_manually();
        for (round, (kind, program)) in (1..).zip([("upgrade", new), ("downgrade", &*old), ("upgrade", new)]) {
            for host in self.cluster.members() {
                let role = if host == self.cluster.leader().await? { Role::Leader } else { Role::Follower };
                let from = self.time.elapsed();
                self.cluster.install(host, program)?;
                restart(&mut self.cluster, host).await?;
                self.recover(kind, Struck { role, what: format!("host {host}") }, from).await?;
            }
            self.faults_until(start + total * round / 4).await?;
        }
        if !client(&self.cluster.member_endpoints(), RECOVERY)?.finish_upgrade().await? {
            return Err("the upgrade has finished by itself".into());
        }
        println!("the upgrade is finished");
        Ok(())
    }

    async fn faults_until(&mut self, end: Duration) -> Outcome<()> {
        while self.time.elapsed() < end {
            let Some(mut fault) = self.faults.next() else {
                sleep(end.saturating_sub(self.time.elapsed())).await;
                return Ok(());
            };
            let kind = fault.kind;
            let pause = fault.rng.duration(PAUSE.0, PAUSE.1);
            self.clock_jumped |= kind == Kind::Clock;
            self.fault(fault).await.map_err(|problem| format!("{}: {problem}", kind.name()))?;
            sleep(pause).await;
        }
        Ok(())
    }

    async fn fault(&mut self, fault: Fault) -> Outcome<()> {
        let kind = fault.kind;
        let from = self.time.elapsed();
        let struck = strike(&mut self.cluster, fault).await?;
        self.recover(&kind.name(), struck, from).await
    }

    /// Waits until everything works again, and notes how long writes were not possible since `from`.
    async fn recover(&mut self, kind: &str, Struck { role, what }: Struck, from: Duration) -> Outcome<()> {
        let repaired = self.time.elapsed();
        let served = async {
            self.cluster.all_serve().await?;
            self.serves_clients().await
        };
        served.await.map_err(|problem| format!("{what}: {problem}"))?;
        let now = self.time.elapsed();
        let ms = |time: Duration| time.as_millis() as u64;
        let gap = self.history.with_calls(|calls| longest_gap(calls, ms(from), ms(now)));
        let at = from.as_secs_f64();
        let recovery = (now - repaired).as_secs_f64();
        println!("{at:>6.1} s  {kind}, {role}: {what}; no writes for {gap} ms, recovered in {recovery:.1} s");
        self.outages.add(kind, role, gap);
        Ok(())
    }

    /// Waits until new entries are appended and consumed.
    async fn serves_clients(&mut self) -> Outcome<()> {
        let before = self.history.tally();
        wait_for("progress of the clients", RECOVERY, async || {
            self.cluster.check()?;
            let Tally { appended, delivered, acknowledged, .. } = self.history.tally();
            let works = before.appended + FRESH_WORK <= appended
                && before.delivered + FRESH_WORK <= delivered
                && before.acknowledged + FRESH_WORK <= acknowledged;
            Ok(works.then_some(()))
        })
        .await
    }

    /// Waits until the clients have read everything as often as requested.
    async fn has_read(&mut self) -> Outcome<()> {
        let read = wait_for("end of the clients", DRAIN, async || {
            self.cluster.check()?;
            Ok(self.workload.has_read().then_some(()))
        });
        read.await.map_err(|problem| format!("{problem}; they wait for {}", self.workload.waits_for()).into())
    }

    /// Prints the result, and returns whether everything passed.
    fn report(&self, cli: &Cli, outcome: Outcome<Vec<Violation>>) -> bool {
        let tally = self.history.tally();
        println!("\n{}\n{tally:?}\nrefused: {:?}", self.outages.table(), self.history.reasons());
        let mut problems = match outcome {
            Ok(violations) => violations.iter().map(ToString::to_string).collect(),
            Err(problem) => vec![problem.to_string()],
        };
        let least = APPENDS_MIN * 60.0 * cli.minutes;
        if problems.is_empty() && (tally.appended as f64) < least {
            problems.push(format!("only {} entries were appended, less than {least}", tally.appended));
        }
        for problem in &mut problems {
            let end = problem.floor_char_boundary(SHOWN);
            problem.truncate(end);
            println!("FAILED with seed {}: {problem}", cli.seed);
        }
        if problems.is_empty() {
            println!("seed {} passed", cli.seed);
        }
        problems.is_empty()
    }
}
