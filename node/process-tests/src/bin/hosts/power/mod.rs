//! `hosts power`: cuts the power of real nodes under load, and checks that all acknowledged data is present.
//!
//! Three nodes run on one ext4 file system each. Clients append, trim, read as consumers, acknowledge, release, claim
//! and delete. Each client has its own stream, so it knows the expected content exactly ([`model`]). The program cuts
//! the power of one node, of two or of all, often while a checkpoint is being written, mounts the file
//! systems again, starts the nodes and compares everything. In half of the rounds it first compares with two of the
//! three nodes, since any two must have all acknowledged data. Then all three run, and each is asked for its local
//! state. The next cut continues with the same data. After a failure, the next cluster starts empty.
//!
//! The clients of the simulation cannot replace these: they write too little for checkpoints of many megabytes, and their
//! history is checked only at the end.

mod actor;
mod model;

use std::fs::File;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use clap::Args;
use millstream_client::Freshness;
use millstream_process_tests::disk::changed_last;
use millstream_process_tests::node::{agreed, client, program};
use millstream_process_tests::{Outcome, Scratch};
use millstream_workload::entropy::Rng;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;

use self::actor::{Actor, Tally, Verified};
use crate::Cli;
use crate::cluster::{Cluster, RECOVERY};
use crate::isolation::isolated;

/// Cut the power of real nodes, and check that all acknowledged data is present
#[derive(Args)]
pub(crate) struct Options {
    /// Number of cuts, including those in the resumed file
    #[arg(long, default_value_t = 10)]
    cuts: u64,
    /// Engine of the state store
    #[arg(long, default_value = "sled")]
    engine: String,
    /// Append a line for each cut to this file, and count the lines that it has
    #[arg(long, value_name = "FILE")]
    resume: Option<PathBuf>,
    /// Cut only one, a majority or all
    #[arg(long)]
    only: Option<Kind>,
}

/// Which nodes lose power.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, clap::ValueEnum)]
#[serde(rename_all = "kebab-case")]
enum Kind {
    /// One node. Another process may be killed at the same instant.
    One,
    /// Two of the three nodes.
    Majority,
    All,
}

/// One line of the results.
#[derive(Debug, Clone, Serialize, Deserialize)]
struct Line {
    cut: u64,
    seed: u64,
    engine: String,
    kind: Kind,
    /// Ids of the nodes that lost power.
    nodes: Vec<usize>,
    /// Whether one of them was writing a checkpoint.
    checkpoint: bool,
    /// Id of the node that started only after the others had been verified; 0: none.
    away: usize,
    /// Commands acknowledged since the previous cut.
    commands: u64,
    /// Entries acknowledged since the previous cut.
    appended: u64,
    /// Commands with unknown outcome.
    unknown: u64,
    /// Verified entries of each node.
    entries: u64,
    /// Verified pending entries of each node.
    pending: u64,
    /// Time from starting the nodes to the election of a leader.
    leader_ms: u64,
    /// Duration of the cut, with all checks.
    total_ms: u64,
    /// Empty if the cut passed.
    problem: String,
}

const ACTORS: usize = 4;
/// Keeps almost no log behind a checkpoint, so that the log cannot restore what a checkpoint loses. Segments are small,
/// so that the log is rolled and purged all the time.
const ARGUMENTS: [&str; 4] = ["--log-entries-kept", "20", "--log-segment-bytes", "2097152"];
/// Commands between checkpoints: from small checkpoints at the node's polling interval (250 ms) to large ones.
const CHECKPOINT_ENTRIES: [&str; 3] = ["50", "500", "3000"];

/// Returns whether all cuts passed.
pub(crate) fn run(cli: &Cli, options: &Options) -> Outcome<bool> {
    let mut lines = options.resume.as_deref().map_or(Ok(Vec::new()), read_lines)?;
    while (lines.len() as u64) < options.cuts {
        isolated(cut_until_failure(cli, options, &mut lines))?;
    }
    Ok(summarize(&lines, &options.engine))
}

/// Starts an empty cluster, and adds its cuts to `lines`.
async fn cut_until_failure(cli: &Cli, options: &Options, lines: &mut Vec<Line>) -> Outcome<()> {
    let open = |path| File::options().create(true).append(true).open(path);
    let mut results = options.resume.as_ref().map(open).transpose()?;
    let scratch = Scratch::create(&cli.dir, "millstream-hosts")?;
    let cluster = Cluster::create(scratch.path(), &program(cli.node.as_deref())?, &options.engine, None)?;
    // The number of a cluster's first cut gives the cluster its own seed.
    let first = lines.len() as u64 + 1;
    let mut trial = Trial::start(cluster, cli.seed.wrapping_add(first << 32)).await?;
    for cut in first..=options.cuts {
        let line = trial.cut(options, cli.seed, cut).await;
        println!("{}", describe(&line));
        if let Some(results) = &mut results {
            writeln!(results, "{}", serde_json::to_string(&line)?)?;
        }
        let has_failed = !line.problem.is_empty();
        lines.push(line);
        if has_failed {
            break;
        }
    }
    if let Some(keep) = &cli.keep {
        let folder = keep.join(format!("cut-{}-seed-{}", lines.len(), cli.seed));
        trial.cluster.keep(&folder, true)?;
        println!("    disks and logs are in {}", folder.display());
    }
    Ok(())
}

fn read_lines(path: &Path) -> Outcome<Vec<Line>> {
    let text = match std::fs::read_to_string(path) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => String::new(),
        text => text?,
    };
    Ok(text.lines().map(serde_json::from_str).collect::<Result<_, _>>()?)
}

fn describe(line: &Line) -> String {
    let Line { cut, seed: _, engine: _, kind, nodes, checkpoint, away, problem, .. } = line;
    let during = if *checkpoint { " during a checkpoint" } else { "" };
    let away = if *away == 0 { String::new() } else { format!(", node {away} started later") };
    let what = format!(
        "cut {cut}: {kind:?} {nodes:?}{during}{away}: {} commands, {} entries appended, {} outcomes unknown; leader after {} ms; \
         {} entries and {} pending entries verified on each node; {:.1} s",
        line.commands,
        line.appended,
        line.unknown,
        line.leader_ms,
        line.entries,
        line.pending,
        line.total_ms as f64 / 1e3,
    );
    if problem.is_empty() { what } else { format!("{what}\n  FAILED: {problem}") }
}

fn summarize(lines: &[Line], engine: &str) -> bool {
    let count = |kind: Kind| lines.iter().filter(|line| line.kind == kind).count();
    let failed: Vec<_> = lines.iter().filter(|line| !line.problem.is_empty()).map(|line| line.cut).collect();
    let during = lines.iter().filter(|line| line.checkpoint).count();
    println!(
        "{} cuts with {engine}: {} of one node, {} of a majority, {} of all; {during} during a checkpoint; {} commands \
         acknowledged; {} failed{}",
        lines.len(),
        count(Kind::One),
        count(Kind::Majority),
        count(Kind::All),
        lines.iter().map(|line| line.commands).sum::<u64>(),
        failed.len(),
        if failed.is_empty() { String::new() } else { format!(": {failed:?}") },
    );
    failed.is_empty()
}

/// A cluster and its clients, used until the first failure.
struct Trial {
    cluster: Cluster,
    actors: Vec<Actor>,
    rng: Rng,
}

impl Trial {
    async fn start(cluster: Cluster, seed: u64) -> Outcome<Self> {
        let endpoints = cluster.member_endpoints();
        let actor = |number| Ok(Actor::new(number, client(&endpoints, Duration::from_secs(20))?, seed));
        let actors = (0..ACTORS).map(actor).collect::<Outcome<Vec<_>>>()?;
        let mut trial = Self { cluster, actors, rng: Rng::stream(seed, "cuts") };
        trial.start_nodes(trial.cluster.members())?;
        trial.cluster.leader().await?;
        Ok(trial)
    }

    /// Starts the nodes of these hosts, with a random checkpoint interval for each.
    fn start_nodes(&mut self, hosts: impl IntoIterator<Item = usize>) -> Outcome<()> {
        hosts.into_iter().try_for_each(|host| {
            let entries = CHECKPOINT_ENTRIES[self.rng.below(CHECKPOINT_ENTRIES.len() as u64) as usize];
            self.cluster.run_with(host, &[&ARGUMENTS[..], &["--checkpoint-entries", entries]].concat())
        })
    }

    /// Returns `true` as soon as a file of the node's state changes, that is, when a checkpoint is being written, and
    /// `false` after `timeout`.
    async fn checkpoint_begins(&self, host: usize, timeout: Duration) -> Outcome<bool> {
        let state = self.cluster.spec(host).data_dir.join("state");
        let before = changed_last(&state)?;
        let start = Instant::now();
        while start.elapsed() < timeout {
            if changed_last(&state)? != before {
                return Ok(true);
            }
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        Ok(false)
    }

    async fn cut(&mut self, options: &Options, seed: u64, cut: u64) -> Line {
        let start = Instant::now();
        let kind = options.only.unwrap_or_else(|| [Kind::One, Kind::Majority, Kind::All][self.rng.below(3) as usize]);
        let mut order = self.cluster.members();
        for at in (1..3).rev() {
            order.swap(at, self.rng.below(at as u64 + 1) as usize);
        }
        let victims = match kind {
            Kind::One => &order[..1],
            Kind::Majority => &order[..2],
            Kind::All => &order[..],
        };
        // Any two nodes must have everything that was acknowledged, so the third may start later. If only one node
        // loses power, one of the others is killed at the same instant and stays away, since otherwise the two would
        // not need the data of the first.
        let away =
            self.rng.one_in(2).then(|| order[if kind == Kind::Majority { 1 + self.rng.below(2) as usize } else { 2 }]);
        let mut line = Line {
            cut,
            seed,
            engine: options.engine.clone(),
            kind,
            nodes: victims.to_vec(),
            checkpoint: false,
            away: away.unwrap_or(0),
            commands: 0,
            appended: 0,
            unknown: 0,
            entries: 0,
            pending: 0,
            leader_ms: 0,
            total_ms: 0,
            problem: String::new(),
        };
        if let Err(problem) = self.try_cut(kind, victims, away, &mut line).await {
            line.problem = problem.to_string();
            for log in self.cluster.logs() {
                println!("    {}", log.replace('\n', "\n    "));
            }
        }
        line.total_ms = start.elapsed().as_millis() as u64;
        line
    }

    async fn try_cut(&mut self, kind: Kind, victims: &[usize], away: Option<usize>, line: &mut Line) -> Outcome<()> {
        let (stop, stopped) = watch::channel(false);
        let work: Vec<_> = self.actors.drain(..).map(|actor| tokio::spawn(actor.work(stopped.clone()))).collect();

        let ms = Duration::from_millis;
        tokio::time::sleep(self.rng.duration(ms(500), ms(2_500))).await;
        if self.rng.below(3) != 0 {
            line.checkpoint = self.checkpoint_begins(victims[0], Duration::from_secs(2)).await?;
            tokio::time::sleep(Duration::from_micros(self.rng.below(12_000))).await;
        }
        self.cluster.check()?;
        self.cluster.cut_power(victims, away.filter(|away| !victims.contains(away)))?;
        if kind == Kind::One && away.is_none() {
            tokio::time::sleep(self.rng.duration(ms(500), ms(2_500))).await;
        }
        stop.send_replace(true);
        for actor in work {
            let mut actor = actor.await??;
            let Tally { commands, appended, unknown } = std::mem::take(&mut actor.tally);
            line.commands += commands;
            line.appended += appended;
            line.unknown += unknown;
            self.actors.push(actor);
        }

        let start = Instant::now();
        self.start_nodes(victims.iter().copied().filter(|host| Some(*host) != away))?;
        let endpoints = self.cluster.member_endpoints();
        let led = self.cluster.leader().await;
        self.cluster.check()?;
        led?;
        line.leader_ms = start.elapsed().as_millis() as u64;
        let verified = self.verify(&endpoints, Freshness::Linearizable).await;
        self.cluster.check()?;
        verified?;

        self.start_nodes(away)?;
        let agreement = agreed(&endpoints, RECOVERY).await;
        self.cluster.check()?;
        agreement?;
        for endpoint in endpoints {
            let verified = self.verify(std::slice::from_ref(&endpoint), Freshness::Local).await;
            let verified = verified.map_err(|problem| format!("local state of {endpoint}: {problem}"))?;
            line.entries = verified.entries;
            line.pending = verified.pending;
        }
        Ok(())
    }

    async fn verify(&mut self, endpoints: &[String], freshness: Freshness) -> Outcome<Verified> {
        let client = client(endpoints, RECOVERY)?.with_freshness(freshness);
        let mut sum = Verified::default();
        for actor in &mut self.actors {
            if freshness == Freshness::Linearizable {
                actor.fence().await?;
            }
            let Verified { entries, pending } = actor.verify(&client).await?;
            sum.entries += entries;
            sum.pending += pending;
        }
        Ok(sum)
    }
}
