//! Random producers and workers of the stream `s`. They know jobs by a number in a field, and judge only the replies that they get.

use std::collections::{BTreeMap, BTreeSet};

use millstream_streams::*;

use super::node::Node;
use crate::model::random::Random;
use crate::support::redis_command;

const POLICIES: [&str; 9] = [
    "",
    "",
    "LEASE 500 BACKOFF 10 100",
    "LEASE 500 ORDERBY key",
    "LEASE 500 ORDERBY key LOOKAHEAD 2",
    "LEASE 500 FAIRBY key LOOKAHEAD 2",
    "LEASE 500 FAIRBY key PRIORITY job LOOKAHEAD 1",
    "LEASE 500 FAIRBY key ORDERBY job",
    "LEASE 500 FILTER key EQ 0",
];
/// The field `key` is the number of the job modulo this.
const KEYS: u64 = 3;

#[derive(Default)]
struct Workers {
    policy: &'static str,
    in_progress: Vec<(EntryId, u64)>,
    /// The log index of the first delivery of each job.
    received: BTreeMap<u64, u64>,
    acknowledged: BTreeSet<u64>,
    /// See [`Application::late_until`].
    late: BTreeSet<u64>,
}

pub(super) struct Application {
    pub(super) node: Node,
    pub(super) random: Random,
    /// Printed after a failure.
    pub(super) trace: Vec<String>,
    /// A mistake makes groups read entries again.
    pub(super) is_rewound: bool,
    /// A merge is in progress. If a job that was delivered up to this log index is acknowledged now, it can be pending again until
    /// the undo ends.
    pub(super) late_until: u64,
    /// The jobs of these milliseconds may be repeated, because an acknowledgement of an id that was given twice is ambiguous.
    pub(super) ambiguous_ms: BTreeSet<u64>,
    groups: Vec<Workers>,
    jobs: u64,
}

fn job_of(entry: &Entry) -> u64 {
    str::from_utf8(entry.fields.iter().next().unwrap().1).unwrap().parse().unwrap()
}

impl Application {
    pub(super) fn new(seed: u64) -> Self {
        let mut random = Random::new(seed);
        let groups = (0..random.between(1, 2))
            .map(|_| Workers { policy: random.pick(&POLICIES), ..Workers::default() })
            .collect();
        let (trace, ambiguous_ms) = Default::default();
        let mut new =
            Self { node: Node::new(), random, trace, is_rewound: false, late_until: 0, ambiguous_ms, groups, jobs: 0 };
        (0..new.groups.len()).for_each(|group| new.create_group(group, "0", true));
        new
    }

    /// Several requests are a pipeline.
    pub(super) fn send(&mut self, requests: &[String]) -> Applied {
        let mut commands: Vec<_> = requests.iter().map(|request| redis_command(0, request)).collect();
        let command = if commands.len() == 1 {
            commands.remove(0)
        } else {
            Pipeline { requests: commands, request_ids: None }.into()
        };
        let applied = self.node.apply(command);
        let jobs: Vec<_> = applied.entries.iter().flatten().map(job_of).collect();
        let refused = if applied.outcome.is_ok() { "" } else { "refused" };
        self.trace.push(format!(
            "{} at {}: {} {jobs:?} {refused}",
            applied.index,
            self.node.now_ms,
            requests.join("; ")
        ));
        applied
    }

    /// The fields of a job that the caller appends.
    fn new_job(&mut self) -> String {
        self.jobs += 1;
        format!("job {} key {}", self.jobs, self.jobs % KEYS)
    }

    /// Requests that the caller must send.
    pub(super) fn appends(&mut self, least: u64, most: u64) -> Vec<String> {
        (0..self.random.between(least, most)).map(|_| format!("XADD s * {}", self.new_job())).collect()
    }

    fn create_group(&mut self, group: usize, position: &str, has_policy: bool) {
        self.send(&[format!("XGROUP CREATE s g{group} {position} MKSTREAM")]).outcome.unwrap();
        let policy = self.groups[group].policy;
        if has_policy && !policy.is_empty() {
            self.send(&[format!("XGROUP POLICY s g{group} {policy}")]).outcome.unwrap();
        }
    }

    /// Does at most this many random things.
    pub(super) fn work(&mut self, most: u64) {
        for _ in 0..self.random.between(0, most) {
            let group = self.random.below(self.groups.len() as u64) as usize;
            let (consumer, count) = (self.random.below(2), self.random.between(1, 4));
            match self.random.below(40) {
                0..7 => {
                    let most = self.random.weighted(&[(50, 1), (50, 6), (1, 150)]);
                    let requests = self.appends(1, most);
                    self.send(&requests).outcome.unwrap();
                }
                7 => {
                    let request = format!("XSCHEDULE ADD s DELAY {} {}", 200 * count, self.new_job());
                    self.send(&[request]).outcome.unwrap();
                }
                8..17 => {
                    self.receive(group, format!("XREADGROUP GROUP g{group} c{consumer} COUNT {count} STREAMS s >"))
                }
                17..19 => self.receive(group, format!("XAUTOCLAIM s g{group} c{consumer} 100 0 COUNT {count}")),
                19..27 => self.acknowledge(group, count),
                // A worker crashes.
                27 => drop(self.groups[group].in_progress.pop()),
                28..34 => self.node.wait(self.random.pick(&[1, 1, 30, 300])),
                34 if self.random.once_in(2) => self.node.restart(),
                _ => self.node.advance_checkpoint(),
            }
        }
    }

    fn receive(&mut self, group: usize, request: String) {
        let applied = self.send(&[request]);
        if applied.outcome.is_err() && self.random.once_in(2) {
            let (position, has_policy) = (self.random.pick(&["0", "$"]), self.random.once_in(2));
            self.create_group(group, position, has_policy);
        }
        let workers = &mut self.groups[group];
        for entry in applied.entries.iter().flatten() {
            let job = job_of(entry);
            let may_repeat = self.is_rewound || self.ambiguous_ms.contains(&entry.id.ms);
            assert!(may_repeat || !workers.acknowledged.contains(&job), "g{group} gets the acknowledged job {job}");
            workers.received.entry(job).or_insert(applied.index);
            workers.in_progress.push((entry.id, job));
        }
    }

    fn acknowledge(&mut self, group: usize, most: u64) {
        let (workers, mut ids) = (&mut self.groups[group], String::new());
        for _ in 0..most.min(workers.in_progress.len() as u64) {
            let (id, job) =
                workers.in_progress.swap_remove(self.random.below(workers.in_progress.len() as u64) as usize);
            if workers.received[&job] <= self.late_until { &mut workers.late } else { &mut workers.acknowledged }
                .insert(job);
            ids += &format!(" {id}");
        }
        if !ids.is_empty() {
            self.send(&[format!("XACK s g{group}{ids}")]);
        }
    }

    pub(super) fn finish_jobs_in_progress(&mut self) {
        (0..self.groups.len()).for_each(|group| self.acknowledge(group, u64::MAX));
    }

    /// Must be called when an undo has ended.
    pub(super) fn count_late_acknowledgements(&mut self) {
        self.late_until = 0;
        self.groups.iter_mut().for_each(|workers| workers.acknowledged.append(&mut workers.late));
    }

    /// Works until the groups deliver nothing more. Those with a policy depend on their timers for that.
    pub(super) fn drain(&mut self) {
        let mut idle_rounds = 0;
        while idle_rounds < 4 {
            self.finish_jobs_in_progress();
            self.node.wait(1_000);
            for group in 0..self.groups.len() {
                self.receive(group, format!("XREADGROUP GROUP g{group} c0 COUNT 100 STREAMS s >"));
                if self.groups[group].policy.is_empty() {
                    self.receive(group, format!("XAUTOCLAIM s g{group} c0 100 0"));
                }
            }
            idle_rounds = if self.groups.iter().all(|it| it.in_progress.is_empty()) { idle_rounds + 1 } else { 0 };
        }
    }

    /// Checks that the stream has each job once, and that each group has finished it.
    pub(super) fn check(&mut self) {
        self.drain();
        let mut stored: Vec<_> =
            self.node.run("XRANGE s - + COUNT 10000").entries.iter().flatten().map(job_of).collect();
        stored.sort_unstable();
        assert_eq!(stored, Vec::from_iter(1..=self.jobs));
        for (group, workers) in self.groups.iter().enumerate() {
            let wanted = (1..=self.jobs).filter(|job| job % KEYS == 0 || !workers.policy.contains("FILTER"));
            // A late acknowledgement of an old id also ends the delivery of the new entry with that id.
            let is_finished = |job: &u64| {
                workers.acknowledged.contains(job)
                    || !self.ambiguous_ms.is_empty() && workers.received.contains_key(job)
            };
            let missing: Vec<_> = wanted.filter(|job| !is_finished(job)).collect();
            assert!(missing.is_empty(), "g{group} has not finished the jobs {missing:?}");
        }
        for group in self.node.state.groups(&"s".parse().unwrap(), None, 9).unwrap() {
            assert_eq!((group.pending, group.lag), (0, Some(0)), "{group:?}");
        }
        self.node.restart();
    }
}
