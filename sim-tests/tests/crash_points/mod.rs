//! Tests a node's storage on a simulated disk with a fault at each step.
//!
//! The script ([`script`]) creates a data directory, votes, appends until segments roll, commits checkpoints, purges,
//! truncates, sends a snapshot, receives one and installs it, and replaces a corrupt state by that of another node. It
//! runs once to count the steps of the disk, and then once for each step and each kind of fault: the process is killed,
//! or the power fails and the seed decides which unsynced data survives. Each time, the storage is opened again and
//! compared with what was acknowledged ([`promises`]). It must then continue to work, and keep everything after another
//! power failure.
//!
//! The same is done for each write and sync that fails, for a full disk, and for a restore ([`restore`]).
//!
//! These tests found two bugs. After a crash between renaming a file and syncing the directory, the next start relied
//! on the name without syncing it, so that a later power cut could remove the file. After a crash between creating the
//! data directory and syncing its parent, no later start made up for the sync, so that a power cut could remove the
//! whole directory.

mod promises;
mod restore;
mod script;

use std::collections::{BTreeMap, BTreeSet};

use millstream_node::config::Engine;
use millstream_sim_tests::disk::{Disk, Faults, Step};
use millstream_sim_tests::entropy::Rng;

use self::promises::Promises;
use self::script::{Ended, Machine};

const ENGINES: [Engine; 2] = [Engine::Memory, Engine::Redb];

/// Number of power losses at each step, each with other random results: `MILLSTREAM_POWER_LOSSES`, or 1. `.ci/run repetitions` runs
/// more. redb has its own tests of this kind.
fn power_losses(engine: Engine) -> u64 {
    match engine {
        Engine::Redb => 1,
        _ => std::env::var("MILLSTREAM_POWER_LOSSES").map_or(1, |losses| losses.parse().expect("a number")),
    }
}

/// How a run ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum End {
    ProcessDies,
    PowerFails { seed: u64 },
}

fn machine(engine: Engine, seed: u64, faults: Faults) -> Machine {
    let disk = Disk::new("n1", Rng::stream(seed, "disk"), None);
    let machine = Machine::new(disk, engine);
    machine.disk.plan(faults);
    machine
}

/// Number of steps in the whole script.
fn steps(engine: Engine) -> u64 {
    let machine = machine(engine, 0, Faults::default());
    let mut promises = Promises::default();
    assert_eq!(machine.run(&mut promises), Ended::AtItsEnd, "without a fault the script runs to its end");
    let steps = machine.disk.steps();
    promises.verify(&machine).expect("without a fault everything is there");
    steps
}

/// Runs the script with a fault and compares the result with what was acknowledged.
fn try_one(engine: Engine, faults: Faults, end: End) -> (Machine, Ended) {
    let seed = match end {
        End::ProcessDies => 0,
        End::PowerFails { seed } => seed,
    };
    let machine = machine(engine, seed, faults);
    let mut promises = Promises::default();
    let ended = machine.run(&mut promises);
    let failed = machine.disk.failed();
    match end {
        End::ProcessDies => machine.disk.kill_process(),
        End::PowerFails { .. } => machine.disk.power_loss(),
    }
    machine.disk.plan(Faults::default());
    let holds = promises.verify(&machine).and_then(|()| {
        // Everything that was found must be durable by now, and the storage must work.
        machine.continues(&mut promises).map_err(|problem| format!("it does not go on: {problem}"))?;
        machine.disk.power_loss();
        promises.verify(&machine).map_err(|problem| format!("after another power failure: {problem}"))
    });
    if let Err(problem) = holds {
        panic!("{engine:?}, {faults:?} ({failed:?}), {end:?}, the script ended {ended:?}: {problem}");
    }
    (machine, ended)
}

fn ends(engine: Engine, step: u64) -> impl Iterator<Item = End> {
    let losses = (0..power_losses(engine)).map(move |luck| End::PowerFails { seed: 10 * step + luck });
    [End::ProcessDies].into_iter().chain(losses)
}

#[test]
fn a_crash_at_any_step_loses_nothing_that_was_acknowledged() {
    for engine in ENGINES {
        let steps = steps(engine);
        assert!(200 < steps, "only {steps} steps: has the script become shorter?");
        for step in 1..=steps {
            for end in ends(engine, step) {
                let faults = Faults { crash_at: Some(step), ..Faults::default() };
                let (machine, ended) = try_one(engine, faults, end);
                let came = ended == Ended::Early || machine.crashed_in_time();
                assert!(came, "step {step} did not come: the script is not deterministic");
            }
        }
        println!("{engine:?}: {steps} steps, {} crashes", steps * (1 + power_losses(engine)));
    }
}

#[test]
fn a_write_or_sync_that_fails_ends_the_node_and_loses_nothing() {
    for engine in ENGINES {
        let mut unnoticed = BTreeMap::new();
        for step in 1..=steps(engine) {
            for end in ends(engine, step) {
                let faults = Faults { fail_at: Some(step), ..Faults::default() };
                let (machine, ended) = try_one(engine, faults, end);
                // An unused segment may remain instead of becoming a spare.
                let retires = machine.failed_name().is_some_and(|name| name.ends_with(".spare"));
                if ended == Ended::AtItsEnd && !machine.is_irrelevant(step) && !retires {
                    unnoticed.entry(machine.failed_in_time()).or_insert_with(BTreeSet::new).insert(step);
                }
            }
        }
        // An unused segment may remain. All other failures must be reported.
        let harmless = [Some(Step::Remove), Some(Step::SyncDir)];
        assert!(unnoticed.keys().all(|step| harmless.contains(step)), "{engine:?}: went on after {unnoticed:?}");
    }
}

#[test]
fn a_full_disk_loses_nothing() {
    for engine in ENGINES {
        for quota in (0..60_000).step_by(500) {
            for end in ends(engine, quota) {
                try_one(engine, Faults { quota: Some(quota), ..Faults::default() }, end);
            }
        }
    }
}
