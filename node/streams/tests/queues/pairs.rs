//! Runs a queue with each pair of options, with trims, a changed policy and restarts: once beside the model, and once with offloading.
//!
//! `MILLSTREAM_PAIR_ROUNDS` repeats that with further seeds.

use std::collections::{BTreeMap, BTreeSet};

use millstream_streams::limits::BLOCK_BYTES;
use millstream_streams::*;
use millstream_streams_model::Model;

use crate::jobs::{Jobs, names};
use crate::model::random::Random;
use crate::support::{redis_command, setting};

/// An option with those that it needs.
const OPTIONS: [&str; 15] = [
    "LEASE 3000",
    "BACKOFF 500 2000",
    "BACKOFF 500 2000 JITTER 50",
    "MAXDELIVERIES 1 DEADLETTER dead",
    "ORDERBY key",
    "MAXINFLIGHT 2",
    "CONSUMERINFLIGHT 2",
    "BREAKER 2 500",
    "FILTER kind EQ true",
    "RATE 2 1000 BURST 2",
    "RATE 1 1000 RATEBY tenant",
    "PRIORITY priority",
    "FAIRBY tenant",
    "FAIRBY tenant TENANTINFLIGHT 1",
    "DEADLINE deadline DEADLETTER dead",
];
const CHANGES: [&str; 6] = [
    "NONE",
    "UPDATE FAIRBY tenant UNSET LOOKAHEAD",
    "UPDATE FAIRBY tenant",
    "UPDATE PRIORITY priority",
    "UPDATE UNSET RATE UNSET FAIRBY UNSET PRIORITY UNSET TENANTINFLIGHT UNSET LOOKAHEAD",
    "UPDATE RATE 3 1000 BURST 3 RATEBY tenant",
];
const TENANTS: u64 = 3;
const KEYS: u64 = 3;
const LOOKAHEAD: u64 = 4;
/// The first tenant begins with these entries, which take more than twice [`WAIT_STEPS_MAX`].
const BACKLOG: u64 = 200;
const WAIT_STEPS_MAX: u64 = 45;
const CAPACITY: u64 = BACKLOG + 10;
const FILLER_BYTES: usize = 1_000;

fn is_expired(id: u64) -> bool {
    id.is_multiple_of(7)
}

#[derive(Clone, Copy)]
struct Job {
    tenant: u64,
    key: u64,
    passes_filter: bool,
}

struct Run {
    jobs: Jobs,
    random: Random,
    /// By id.
    unfinished: BTreeMap<u64, Job>,
    in_flight: Vec<u64>,
    /// The steps since each tenant has last had a delivery or nothing to do.
    waited: BTreeMap<u64, u64>,
    lost: u64,
}

impl Run {
    fn policy(&self) -> Policy {
        self.jobs.info().policy.unwrap_or_default()
    }

    fn pending(&self) -> BTreeSet<u64> {
        self.jobs
            .state
            .pending_statuses(&names().0, &names().1, EntryId::MIN, usize::MAX)
            .unwrap()
            .iter()
            .map(|(id, _)| id.ms)
            .collect()
    }

    fn add(&mut self, tenant: u64) {
        let job @ Job { key, passes_filter, .. } =
            Job { tenant, key: self.random.below(KEYS), passes_filter: !self.random.once_in(8) };
        let (id, filler) = (self.jobs.added + 1, "x".repeat(FILLER_BYTES));
        let request = format!(
            "XADD s {id} tenant {tenant} key {tenant}-{key} priority {} kind {passes_filter} filler {filler} deadline {}",
            id % KEYS,
            if is_expired(id) { 1 } else { u64::MAX }
        );
        let outcome = self.jobs.apply(redis_command(0, &request)).outcome;
        assert_eq!(outcome.is_ok(), (self.unfinished.len() as u64) < CAPACITY, "{outcome:?}");
        self.unfinished.extend(outcome.is_ok().then_some((id, job)));
        self.jobs.added = id;
        self.check();
    }

    fn work(&mut self) {
        let policy = self.policy();
        let earlier = std::mem::take(&mut self.in_flight);
        self.in_flight = self.jobs.read("ada", 2);
        self.check();
        for id in &self.in_flight {
            let job = self.unfinished[id];
            assert!(!(policy.has_expiry() && is_expired(*id)), "{id}");
            // An expired entry does not hold its key while it waits for the dead-letter stream.
            let mut earlier_jobs =
                self.unfinished.range(..id).filter(|(id, _)| !(policy.has_expiry() && is_expired(**id)));
            let overtakes = earlier_jobs.any(|(_, it)| (it.tenant, it.key) == (job.tenant, job.key));
            assert!(!(earlier.contains(id) || overtakes && policy.ordering_key.is_some()), "{id}");
            let of_tenant = earlier.iter().chain(&self.in_flight).filter(|id| self.unfinished[id].tenant == job.tenant);
            assert!(of_tenant.count() as u64 <= policy.max_in_flight_per_tenant.unwrap_or(u64::MAX));
            self.waited.remove(&job.tenant);
        }
        for id in earlier {
            let fails = self.jobs.info().policy.is_some() && self.random.once_in(8);
            self.jobs.run(&if fails { format!("XFAIL s g ada down {id}") } else { format!("XACK s g {id}") });
            self.unfinished.retain(|other, _| fails || *other != id);
        }
        let dead = self.jobs.length("dead");
        self.jobs.wait(1_000);
        if dead < self.jobs.length("dead") {
            for (id, ..) in self.jobs.dead_letters().into_iter().skip(dead as usize) {
                self.unfinished.remove(&id).unwrap();
            }
        }
    }

    /// Deletes the oldest entries, whether or not the group has read them.
    fn trim(&mut self) {
        // Otherwise the count is an estimate.
        self.jobs.state.segments().collect::<Vec<_>>().into_iter().for_each(|segment| self.jobs.load(segment));
        let first = self.unfinished.keys().next().map_or(0, |first| first + self.random.below(9));
        self.jobs.run(&format!("XTRIM s MINID {first}"));
        let (pending, has_filter) = (self.pending(), self.policy().filter.is_some());
        let removed = self.unfinished.extract_if(..first, |id, _| !pending.contains(id));
        self.lost += removed.filter(|(_, job)| job.passes_filter || !has_filter).count() as u64;
    }

    /// The lag, the pending, the finished and the lost entries add up, and few entries take memory.
    fn check(&mut self) {
        let (report, has_filter) = (self.jobs.report(), self.policy().filter.is_some());
        self.unfinished.retain(|id, job| job.passes_filter || !has_filter || report.position.ms < *id);
        // If XINFO GROUPS has no lag, the report may count all entries of the block with the position.
        let is_estimate = self.jobs.lag().is_none() && report.position.ms < self.jobs.added;
        let excess_max = if is_estimate { (BLOCK_BYTES / FILLER_BYTES) as u64 } else { 0 };
        let (reported, expected) = (report.lag + report.pending, self.unfinished.len() as u64);
        assert!((expected..=expected + excess_max).contains(&reported), "{reported} instead of {expected}: {report:?}");
        assert_eq!(report.trimmed_unread, self.lost);
        assert!(self.policy().lookahead.is_none() || report.waiting <= 2 * TENANTS * KEYS * LOOKAHEAD);
    }

    fn check_progress(&mut self) {
        let takes_turns = self.policy().turn_field().is_some()
            && self.jobs.report().look_ahead_stop != Some(LookAheadStop::PolicyChanged);
        for tenant in 0..TENANTS {
            let waits = takes_turns && self.unfinished.values().any(|job| job.tenant == tenant && job.passes_filter);
            let waited = self.waited.entry(tenant).or_default();
            *waited = if waits { *waited + 1 } else { 0 };
            assert!(*waited <= WAIT_STEPS_MAX, "the tenant {tenant} gets no turn");
        }
    }
}

fn run([first, second]: [&str; 2], seed: u64, is_offloaded: bool) {
    let mut jobs = Jobs::checked_by((!is_offloaded).then(Model::default), first);
    jobs.run(&format!("XGROUP POLICY s g UPDATE {second}"));
    jobs.run(&format!("XCAPACITY s MAXUNFINISHED {CAPACITY}"));
    // It is refused for a group that does not reorder its entries.
    jobs.apply(redis_command(0, &format!("XGROUP POLICY s g UPDATE LOOKAHEAD {LOOKAHEAD}")));
    let (unfinished, in_flight, waited, lost) = Default::default();
    let mut run = Run { jobs, random: Random::new(seed), unfinished, in_flight, waited, lost };
    (0..CAPACITY + 3).for_each(|n| run.add(if n < BACKLOG { 0 } else { n % TENANTS }));
    for step in 0..1_000 {
        if is_offloaded {
            assert!(run.jobs.offload() <= (6 + run.jobs.report().pending) * BLOCK_BYTES as u64);
        }
        match run.random.below(30) {
            // It is refused while the policy keeps the fields of a trimmed entry.
            _ if step == 50 => {
                drop(run.jobs.apply(redis_command(0, &format!("XGROUP POLICY s g {}", run.random.pick(&CHANGES)))))
            }
            0 => run.jobs.restart(),
            1 => run.trim(),
            2 | 3 => drop(run.jobs.run("XTRIM s MAXLEN 0 ACKED")),
            4..10 if step < 80 => run.add(step % TENANTS),
            _ => {}
        }
        run.check();
        run.work();
        run.check();
        run.check_progress();
        if 50 <= step && run.unfinished.is_empty() {
            run.jobs.drain(1);
            run.jobs.run("XTRIM s MAXLEN 0 ACKED");
            return assert_eq!((run.jobs.length("s"), run.jobs.report().waiting), (0, 0));
        }
    }
    panic!("{} entries are never finished", run.unfinished.len());
}

fn run_all(is_offloaded: bool) {
    let pairs: Vec<_> = (0..OPTIONS.len()).flat_map(|a| (0..a).map(move |b| [OPTIONS[a], OPTIONS[b]])).collect();
    for (pair, seed) in pairs.iter().cycle().zip(0..setting("MILLSTREAM_PAIR_ROUNDS").unwrap_or(1) * pairs.len() as u64)
    {
        assert!(std::panic::catch_unwind(|| run(*pair, seed, is_offloaded)).is_ok(), "{pair:?}, seed {seed}");
    }
}

#[test]
fn each_pair_of_options_works_as_in_the_model() {
    run_all(false);
}

#[test]
fn each_pair_of_options_works_with_offloading() {
    run_all(true);
}

#[test]
fn the_lag_is_an_estimate_after_a_rewind_to_a_position_before_a_deleted_entry() {
    run(["FAIRBY tenant TENANTINFLIGHT 1", "MAXDELIVERIES 1 DEADLETTER dead"], 263, false);
}
