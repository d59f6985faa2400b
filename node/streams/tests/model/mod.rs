//! Compares the state machine with a reference model (`millstream-streams-model`): a second implementation, written
//! independently from the behaviour of Redis Streams.
//!
//! Both get the same random commands. After each command the outcomes must be equal, and so must everything that can be
//! read of the affected streams; every few commands, everything that can be read at all. Where the state machine has a
//! choice (an approximate trim deletes whole blocks, which the model does not have), the model checks the limits of the
//! choice and adopts it.
//!
//! - `node/streams/model` contains the model and the check of outcomes; the simulator uses them, too.
//! - `generate.rs` generates commands, `run.rs` and `compare.rs` compare the two, `shrink.rs` shortens a failing run,
//!   `script.rs` prints it, `coverage.rs` counts what was reached.
//!
//! To run it, for longer, or with the seed of a failed run:
//!
//! ```text
//! cargo test -p millstream-streams --test integration model:: -- --nocapture
//! MILLSTREAM_MODEL_COMMANDS=20000000 MILLSTREAM_MODEL_SEED=12345 cargo test -p millstream-streams --test integration model::
//! MILLSTREAM_MODEL_COMMANDS=1 MILLSTREAM_MODEL_SEED=<seed> cargo test -p millstream-streams --test integration model::
//! ```
//!
//! A failure prints the seed and the shortest failing run that was found, as a script in the language of
//! `tests/scripts` and as lines. Save the lines as a file in `tests/model/regressions` and add it to `REGRESSIONS`:
//! unlike the seed, they keep their meaning when the generator changes.
//!
//! Sessions and the records of the cluster are not covered here, but in `tests/laws.rs`.
#![allow(clippy::unwrap_used, reason = "in a test a panic is a failure")]

mod compare;
mod coverage;
mod generate;
mod offload;
pub(crate) mod random;
mod run;
mod script;
mod shrink;

use std::cell::Cell;
use std::fmt::Write as _;

use coverage::Coverage;
use run::{Event, Failure, random, replay};

use crate::support::setting;

/// Commands per run. Short runs are easier to shorten and have small states; long ones reach other cases.
const RUN_LENGTHS: [u64; 4] = [60, 150, 300, 600];
/// The default seed of the first run; each following run uses the next one.
const FIRST_SEED: u64 = 1;
/// The default number of commands.
const COMMANDS: u64 = 100_000;
/// The number of commands after which all corner cases should have been reached. The gate runs that many.
const COMMANDS_FOR_COVERAGE: u64 = 500_000;

/// Runs that have failed before, with a real or a planted bug, by name.
const REGRESSIONS: &[(&str, &str)] = &[
    ("ack_and_read_when_full", include_str!("regressions/ack_and_read_when_full")),
    ("deferred_replay_is_trimmed", include_str!("regressions/deferred_replay_is_trimmed")),
    ("deleted_entry_is_replayed", include_str!("regressions/deleted_entry_is_replayed")),
    ("deleted_tick_is_finished", include_str!("regressions/deleted_tick_is_finished")),
    ("entries_read_stops", include_str!("regressions/entries_read_stops")),
    ("ids_come_again", include_str!("regressions/ids_come_again")),
    ("replayed_entry_is_trimmed", include_str!("regressions/replayed_entry_is_trimmed")),
    ("rewind_ends", include_str!("regressions/rewind_ends")),
    ("rewind_ends_with_waiting", include_str!("regressions/rewind_ends_with_waiting")),
];

#[test]
fn the_core_does_as_the_model_says() {
    let commands = setting("MILLSTREAM_MODEL_COMMANDS").unwrap_or(COMMANDS);
    let mut seed = setting("MILLSTREAM_MODEL_SEED").unwrap_or(FIRST_SEED);
    let mut coverage = Coverage::default();
    while coverage.commands < commands {
        let length = RUN_LENGTHS[(seed % RUN_LENGTHS.len() as u64) as usize];
        if let Err((events, failure)) = random(seed, length, &mut coverage) {
            panic!("{}", explain(seed, events, &failure));
        }
        seed += 1;
    }
    coverage.print();
    if commands >= COMMANDS_FOR_COVERAGE {
        let missing = coverage.missing();
        assert!(missing.is_empty(), "never reached:\n{}", missing.join("\n"));
    }
}

#[test]
fn what_failed_once_does_not_fail_again() {
    for (name, lines) in REGRESSIONS {
        if let Err(failure) = replay(&script::parse(lines)) {
            panic!("{name}, step {}: {}", failure.at + 1, failure.problem);
        }
    }
}

#[test]
fn a_run_survives_being_written_down() {
    for seed in 1..40 {
        // Other tests check whether the run fails.
        let events = random(seed, 150, &mut Coverage::default()).unwrap_or_else(|(events, _)| events);
        assert_eq!(script::parse(&script::lines(&events)), events);
        assert!(script::story(&events).lines().count() >= events.len());
    }
}

/// Describes the failure and the shortest run that also fails.
fn explain(seed: u64, events: Vec<Event>, failure: &Failure) -> String {
    let taken = events.len();
    // Suppresses the panics of the many attempts to shorten the run, but not those of tests in other threads.
    thread_local!(static IS_SHRINKING: Cell<bool> = const { Cell::new(false) });
    let hook = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        if !IS_SHRINKING.get() {
            hook(panic);
        }
    }));
    IS_SHRINKING.set(true);
    let events = shrink::shrink(events, &failure.problem);
    IS_SHRINKING.set(false);
    let mut text = format!("seed {seed} fails at command {}: {}\n", failure.at + 1, failure.problem);
    match replay(&events) {
        Ok(()) => writeln!(text, "It did not fail again: the core is not deterministic.").unwrap(),
        Err(failure) => {
            writeln!(text, "\nOf {taken} steps {} fail as well: {}", events.len(), failure.problem).unwrap();
            writeln!(text, "\n{}\n{}", script::story(&events), script::lines(&events)).unwrap();
        }
    }
    text
}
