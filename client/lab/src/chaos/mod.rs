//! Runs the user's program and a checked workload under faults.

mod activity;
mod expectations;
mod judge;
mod killer;
mod metrics;
mod observer;
mod scenario;
mod verify;

use std::cell::{Cell, OnceCell, RefCell};
use std::ffi::OsString;
use std::os::unix::process::ExitStatusExt;
use std::path::PathBuf;
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use futures::future::join_all;
use millstream_client::{Client, ClientOptions};
pub use millstream_timeline::Judgement;
use millstream_timeline::{self as timeline, Period, Timeline};
use millstream_workload::clients::Workload;
use millstream_workload::entropy::Rng;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep, sleep_until, timeout};

use self::activity::PREFIX;
pub use self::expectations::{Expectations, Results, Values};
use self::judge::{Judge, Ledger};
use self::killer::Killer;
use self::observer::Observer;
use self::scenario::Step;
pub use self::scenario::parse_time;
use crate::cluster::Cluster;
use crate::directory::has_nodes;
use crate::error::Error;
use crate::fault::Fault;
pub use crate::network::writes::Kills;
use crate::options::Options;
use crate::program::Program;

const DURATION_DEFAULT: Duration = Duration::from_secs(60);
/// The time after the last step of a scenario.
const SCENARIO_TAIL: Duration = Duration::from_secs(2);
/// The program is not killed during the last third of the faults, up to this time, so that the leases of its entries can end.
const KILL_FREE_MAX: Duration = Duration::from_secs(20);
/// The time without kills before the long outage, and the least time before it.
const OUTAGE_LEAD: Duration = Duration::from_secs(2);
/// After the repair, the run's own clients work for at least this long before the program is blamed.
const CALM_MS_MIN: u64 = 10_000;
/// Variables with these beginnings after `MILLSTREAM_` belong to a real cluster, or would lock the lab's clients out.
const REMOVED_VARIABLES: [&str; 13] = [
    "TLS_",
    "PEER_TLS_",
    "ADMIN",
    "USER",
    "PASSWORD",
    "REQUIRE_AUTH",
    "METRICS_TOKEN",
    "CONFIG",
    "JOIN",
    "STANDBY_OF",
    "RESTORE",
    "SEGMENTS_FROM",
    "ARCHIVE_E",
];

/// The settings of a run.
pub struct Run {
    /// Chooses the random faults, and the calls of the workload.
    pub seed: u64,
    /// The time with faults; `None`: a minute, or as long as the scenario needs.
    pub duration: Option<Duration>,
    /// A file that replaces the random faults.
    pub scenario: Option<PathBuf>,
    /// The user's program with its arguments; empty: none.
    pub program: Vec<OsString>,
    /// For how long the program may still run after the repair.
    pub grace: Duration,
    pub expectations: Expectations,
    /// The standard output of the program goes to standard error.
    pub redirects_output: bool,
}

/// The result of a run.
pub struct Report {
    pub timeline: Timeline,
    /// The kills at each regular write of the program. Empty if no check needs kills.
    pub kills: Vec<Kills>,
    /// The steps and figures that were left out, each with the reason.
    pub skipped: Vec<String>,
    /// `None` if the data was removed.
    pub data_dir: Option<PathBuf>,
}

/// Starts a new cluster, injects faults, repairs it, and runs the checks. Dropping the future ends all processes.
///
/// # Errors
///
/// [`Error::Usage`] for a wrong scenario, directory or program, and [`Error::Unavailable`] if the cluster does not start.
pub async fn run(mut options: Options, run: &Run) -> Result<Report, Error> {
    let (steps, duration) = run.steps(options.nodes)?;
    if let Some(path) = options.data_dir.as_ref().filter(|path| has_nodes(path)) {
        return Err(Error::Usage(format!("a chaos run needs a new cluster, and {} has data", path.display())));
    }
    let is_removed = |name: &str| REMOVED_VARIABLES.iter().any(|it| name.starts_with(&format!("MILLSTREAM_{it}")));
    options
        .removed_variables
        .extend(std::env::vars_os().map(|(name, _)| name).filter(|name| name.to_str().is_some_and(is_removed)));
    let mut cluster = Cluster::start(options).map_err(|error| match error {
        Error::Refused(problem) => Error::Unavailable(problem),
        error => error,
    })?;
    cluster.until_ready().await?;
    let workload = verify::workload(&cluster, run.seed, duration)?;
    let driver = Driver {
        cluster: &cluster,
        observer: Observer::new(&cluster),
        steps,
        duration,
        skipped: RefCell::default(),
        first_refusal: OnceCell::new(),
        kills: RefCell::default(),
        repaired_ms: Cell::new(0),
        worked: Cell::new(Period { start_ms: 0, end_ms: 0 }),
    };
    let ended = tokio::select! {
        result = cluster.serve_during(async {
            let program = driver.work(run, &workload).await?;
            driver.observer.begin_phase("checks", "everything is read, all nodes are killed, and everything is read again");
            // The final kill is a part of the checks, so a run without faults says so.
            let faults = driver.faults();
            Ok::<_, Error>((program, faults, verify::collect(&cluster, &workload).await))
        }) => result,
        Err(error) = workload.clone().run() => return Err(error.into()),
        () = driver.observer.watch_roles() => return Err(Error::Usage("a cluster needs nodes".to_owned())),
    };
    let duration_ms = cluster.now_ms();
    let (program, mut faults, (evidence, recovery)) = match ended {
        // The audit records in the logs show whether it really was a client.
        Err(Error::Usage(problem)) if driver.observer.activity.lock().is_workload_deleted() => {
            cluster.keep_data();
            return Err(Error::Usage(format!("{problem}. The logs are in {}", cluster.data_dir().display())));
        }
        ended => ended?,
    };
    faults.iter_mut().for_each(|fault| fault.end_ms = fault.end_ms.min(duration_ms));
    let Driver { observer, steps, skipped, first_refusal, worked, .. } = driver;
    let is_untested =
        program.is_some() && faults.is_empty() && steps.iter().any(|step| !matches!(step.fault, Fault::Heal(_)));
    let untested = is_untested.then(|| "all faults, because the program had exited".to_owned());
    let mut timeline = Timeline {
        title: format!("Chaos run with seed {}", run.seed),
        command: String::new(),
        duration_ms,
        nodes: observer.lanes.into_inner(),
        phases: observer.phases.into_inner(),
        faults,
        checks: [verify::check(&evidence), recovery].concat(),
        calls: evidence.calls,
        program,
        refused_step: first_refusal.into_inner().filter(|_| run.scenario.is_some()).or(untested),
    };
    let starvation = timeline.starvation(worked.get());
    if let Some(program) = &mut timeline.program
        && starvation.is_some()
    {
        judge::withhold(&mut program.checks, run.scenario.is_some());
        program.starvation = starvation;
    }
    let is_kept = cluster.options.data_dir.is_some() || timeline.checks.iter().any(|check| check.failure.is_some());
    if is_kept {
        cluster.keep_data();
    }
    let kills = if run.expectations.kills_program() { cluster.network.writes.lock().kills() } else { Vec::new() };
    Ok(Report {
        timeline,
        kills,
        skipped: skipped.into_inner(),
        data_dir: is_kept.then(|| cluster.data_dir().to_owned()),
    })
}

impl Run {
    /// The faults, and the time until the repair.
    fn steps(&self, nodes: usize) -> Result<(Vec<Step>, Duration), Error> {
        if nodes < 3 {
            return Err(Error::Usage("a chaos run needs 3 or 5 nodes".to_owned()));
        }
        if self.program.is_empty() && self.expectations != Expectations::default() {
            return Err(Error::Usage("the checks of a program need that program, after --".to_owned()));
        }
        if let Some(results) = self.expectations.exactly_once.iter().find(|it| it.streams.contains(&it.input.stream)) {
            return Err(Error::Usage(format!("the results of {} must be in another stream", results.input.stream)));
        }
        let has_results =
            |keys: &&Values| self.expectations.exactly_once.iter().any(|it| it.input.stream == keys.stream);
        if let Some(Values { stream, .. }) = self.expectations.in_order.iter().find(|keys| !has_results(keys)) {
            return Err(Error::Usage(format!("--in-order needs --exactly-once {stream}, which names the results")));
        }
        let Some(path) = &self.scenario else {
            let duration = self.duration.unwrap_or(DURATION_DEFAULT);
            let mut steps = scenario::generate(self.seed, nodes, duration, &self.expectations.losses());
            if let Some(outage) = self.expectations.outage() {
                if duration < outage + OUTAGE_LEAD {
                    let least_s = (outage + OUTAGE_LEAD).as_secs_f64().ceil();
                    return Err(Error::Usage(format!("this --max-pause needs --for {least_s}s or more")));
                }
                scenario::end_with_outage(&mut steps, duration - outage, duration);
            }
            return Ok((steps, duration));
        };
        let steps = scenario::read(path, nodes)?;
        let end = steps.iter().map(|step| step.at + step.lasts.unwrap_or_default() + SCENARIO_TAIL).max();
        let duration = end.max(self.duration);
        Ok((
            steps,
            duration.ok_or_else(|| {
                Error::Usage(format!("{} has no [[step]]; for a run without faults, add --for", path.display()))
            })?,
        ))
    }
}

struct Driver<'a> {
    cluster: &'a Cluster,
    observer: Observer<'a>,
    steps: Vec<Step>,
    duration: Duration,
    skipped: RefCell<Vec<String>>,
    first_refusal: OnceCell<String>,
    kills: RefCell<Vec<timeline::Fault>>,
    /// The time at which the last fault has ended.
    repaired_ms: Cell<u64>,
    /// From the first start of the program until it was judged.
    worked: Cell<Period>,
}

impl Driver<'_> {
    /// Those of the cluster and of the program, sorted by their starts.
    fn faults(&self) -> Vec<timeline::Fault> {
        let mut faults = [self.cluster.faults.lock().record.clone(), self.kills.borrow().clone()].concat();
        faults.sort_by_key(|fault| fault.start_ms);
        faults
    }

    /// The longest time with only kills before the random faults, which leave the program too little time to reach each of its writes.
    fn first_kills_time(&self, run: &Run) -> Duration {
        if run.expectations.kills_program() && run.scenario.is_none() { self.duration / 2 } else { Duration::ZERO }
    }

    /// For how long the program is killed again and again. A restart during the long outage would hide that it stands still.
    fn kill_time(&self, run: &Run) -> Duration {
        let outage = run.expectations.outage().filter(|_| run.scenario.is_none()).map(|it| it + OUTAGE_LEAD);
        let free = KILL_FREE_MAX.min(self.duration / 3).max(outage.unwrap_or_default());
        if run.expectations.kills_program() { self.duration.saturating_sub(free) } else { Duration::ZERO }
    }

    /// Runs the program and the faults, and repairs the cluster.
    async fn work(&self, run: &Run, workload: &Workload) -> Result<Option<timeline::Program>, Error> {
        let Self { cluster, observer, .. } = self;
        if let Err(problem) = verify::until_serving(cluster, workload).await {
            return Err(Error::Unavailable(format!("the cluster does not work even without faults: {problem}")));
        }
        observer.sample_all().await;
        observer.begin_phase("faults", &format!("seed {}, nodes at {}", run.seed, cluster.endpoints().join(",")));
        let stdout = || if run.redirects_output { Stdio::from(std::io::stderr()) } else { Stdio::inherit() };
        let start = || Program::start_with(cluster, &run.program, stdout(), run.expectations.kills_program());
        cluster.network.writes.lock().watch(PREFIX, run.expectations.appended_once().cloned());
        for Results { input, streams } in &run.expectations.exactly_once {
            cluster.network.writes.lock().check_streams(&input.stream, streams);
        }
        let (has_exited, start_ms) = (watch::Sender::new(false), cluster.now_ms());
        let Some(mut program) = start()? else {
            self.faults_and_repair(&has_exited).await;
            return Ok(None);
        };
        observer.activity.lock().begin(start_ms);
        let direct = cluster.nodes.iter().map(|node| node.ports.grpc.direct.to_string());
        let client = Client::connect(ClientOptions::new(direct))?;
        let (ledger, watched) = (Ledger::default(), Vec::from_iter(run.expectations.watched()));
        let mut killer = Killer { cluster, rng: Rng::stream(run.seed, "kills"), kills: Vec::new() };
        let (may_begin, is_repaired, faults_start_ms) = (Notify::new(), Notify::new(), Cell::new(start_ms));
        let faults = async {
            may_begin.notified().await;
            faults_start_ms.set(cluster.now_ms());
            self.faults_and_repair(&has_exited).await;
            is_repaired.notify_one();
            let groups =
                observer.activity.lock().groups().filter(|_| run.expectations.nothing_pending).cloned().collect();
            judge::last_ids(&client, groups).await
        };
        let ending = async {
            let restart = || start()?.ok_or_else(|| Error::Usage("there is no program".to_owned()));
            let is_tested = || cluster.network.writes.lock().are_all_tested();
            let mut exit =
                killer.run(&mut program, restart, Instant::now() + self.first_kills_time(run), is_tested).await;
            may_begin.notify_one();
            if matches!(exit, Ok(None)) {
                exit = killer.run(&mut program, restart, Instant::now() + self.kill_time(run), || false).await;
            }
            let exit = match exit {
                Ok(None) => tokio::select! {
                    exit = program.wait() => Some(exit),
                    () = is_repaired.notified() => timeout(run.grace, program.wait()).await.ok(),
                }
                .transpose()
                .map_err(Error::from),
                ended => ended,
            };
            has_exited.send_replace(true);
            (exit, cluster.now_ms())
        };
        let deleted = Error::Usage(format!(
            "the program has deleted the streams {PREFIX}*, which the checks need; it must not call FLUSHALL"
        ));
        let (due_ids, (exit, end_ms)) = tokio::select! {
            ended = async { tokio::join!(faults, ending) } => ended,
            () = observer.watch_activity() => return Err(deleted),
            error = ledger.watch(cluster, &watched) => return Err(error.into()),
        };
        let own_exit = exit?;
        self.kills.replace(killer.kills);
        cluster.network.writes.lock().end_watching();
        // A program may verify its work when it is told to stop.
        let stopped = program.stop().await?;
        let is_killed = own_exit.is_none() && stopped.signal() == Some(libc::SIGKILL);
        let exit = own_exit.or(Some(stopped).filter(|status| !is_usual_after_sigterm(*status)));
        drop(program);
        // The program can inject faults too. A restarted node shows the final figures only after it has caught up, and the checks
        // report one that does not.
        let _ = cluster.end_faults(|_| true).await;
        observer.sample_all().await;
        if observer.activity.lock().is_workload_deleted() {
            return Err(deleted);
        }
        let _ = verify::until_serving(cluster, workload).await;
        observer.sample_all().await;
        observer.count_other_streams(&client).await;
        self.skipped.borrow_mut().extend(observer.activity.lock().gap());
        let (activity, faults) = (observer.activity.lock().clone(), self.faults());
        let starts: Vec<_> = self.kills.borrow().iter().map(|kill| kill.end_ms).chain([start_ms]).collect();
        let outage = run.expectations.outage().filter(|_| run.scenario.is_none());
        let judge = Judge {
            cluster,
            client: &client,
            ledger: &ledger,
            faults: &faults,
            groups: activity.groups().cloned().collect(),
            standstills: activity.standstills(&starts, end_ms),
            abandoned: activity.abandoned_group(end_ms, own_exit.is_some(), &faults),
            exit: own_exit,
            due_ms: if own_exit.is_some() { u64::MAX } else { self.repaired_ms.get() },
            due_ids,
            end_ms,
            is_random: run.scenario.is_none(),
            serving: activity.serving(),
            first_progress_ms: activity.first_progress_ms(),
            outage_ms: outage
                .map(|outage| faults_start_ms.get() + self.duration.saturating_sub(outage).as_millis() as u64),
        };
        let checks = judge.check(&run.expectations).await;
        // The command of `--verify` may have cleaned up.
        observer.sample_all().await;
        if observer.activity.lock().is_workload_deleted() {
            return Err(deleted);
        }
        let has_failed = exit.is_some_and(|status| !status.success());
        if has_failed || checks.iter().any(|check| check.result == Judgement::Failed) {
            // Only a time without faults shows whether the machine is to blame.
            sleep(Duration::from_millis((self.repaired_ms.get() + CALM_MS_MIN).saturating_sub(cluster.now_ms()))).await;
        }
        self.worked.set(Period { start_ms, end_ms: cluster.now_ms() });
        let (streams, groups) = activity.summary(end_ms, own_exit.is_some_and(|status| status.success()), &faults);
        let how = match exit.map(|status| (status.code(), status)) {
            Some((Some(code), _)) => format!("exited with code {code}"),
            Some(_) if is_killed => "did not stop at SIGTERM, and was killed".to_owned(),
            Some((None, status)) => format!("ended with {status}"),
            None => "was still running, and was stopped".to_owned(),
        };
        Ok(Some(timeline::Program {
            command: quoted(&run.program),
            ending: format!("{how} after {:.1} s", (end_ms - start_ms) as f64 / 1e3),
            has_failed,
            starvation: None,
            checks,
            streams,
            groups,
        }))
    }

    /// A step that has begun is completed, also if the time ends or the program exits meanwhile.
    async fn faults_and_repair(&self, has_exited: &watch::Sender<bool>) {
        let (cluster, start) = (self.cluster, Instant::now());
        let end = start + self.duration;
        let continues_at = async |time: Instant| {
            let mut has_exited = has_exited.subscribe();
            tokio::select! {
                biased;
                _ = has_exited.wait_for(|has_exited| *has_exited) => false,
                () = sleep_until(time.min(end)) => time < end,
            }
        };
        // Steps begin in their order. Each ends by its own timer, because the next one may wait for that.
        let begun = watch::Sender::new(0);
        let steps = self.steps.iter().enumerate().map(async |(position, step)| {
            if !continues_at(start + step.at).await {
                begun.send_modify(|begun| *begun += 1);
                return;
            }
            let _ = begun.subscribe().wait_for(|begun| position <= *begun).await;
            let injected = cluster.inject(&step.fault).await;
            begun.send_modify(|begun| *begun += 1);
            match (injected, step.lasts) {
                (Ok(injected), Some(lasts)) if continues_at(Instant::now() + lasts).await => {
                    // The checks report a node that does not start.
                    let _ = cluster.end_faults(|fault| injected.ids.contains(&fault.id)).await;
                }
                (Ok(_), _) => {}
                (Err(error), _) => {
                    let reason = format!("the step at {:.1} s: {error}", step.at.as_secs_f64());
                    cluster.say(&format!("skipped {reason}"));
                    self.first_refusal.get_or_init(|| reason.clone());
                    self.skipped.borrow_mut().push(reason);
                }
            }
        });
        join_all(steps).await;
        continues_at(end).await;
        if *has_exited.borrow() {
            let left = self.steps.iter().filter(|step| start.elapsed() < step.at).count();
            self.skipped
                .borrow_mut()
                .extend((0 < left).then(|| format!("{left} of {} steps: the program had exited", self.steps.len())));
        }
        self.observer.begin_phase("repair", "all faults end");
        let _ = cluster.end_faults(|_| true).await;
        self.repaired_ms.set(cluster.now_ms());
    }
}

/// Returns false for a crash, an error, and a program that had to be killed.
fn is_usual_after_sigterm(status: ExitStatus) -> bool {
    matches!(status.code(), Some(0 | 130 | 143)) || matches!(status.signal(), Some(libc::SIGTERM | libc::SIGINT))
}

/// A command as it is typed into a shell.
pub fn quoted(words: &[OsString]) -> String {
    let quote = |word: &OsString| {
        let word = word.to_string_lossy();
        let is_plain = !word.is_empty() && word.chars().all(|it| it.is_alphanumeric() || "-_./=:,@+".contains(it));
        if is_plain { word.into_owned() } else { format!("'{}'", word.replace('\'', r"'\''")) }
    };
    words.iter().map(quote).collect::<Vec<_>>().join(" ")
}
