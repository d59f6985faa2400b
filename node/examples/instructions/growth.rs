//! Runs each command at two sizes a factor of 100 apart, and compares the growth of its cost with the complexity that Redis documents.
//!
//! `growth.txt` has the requests. There are three costs: the instructions in a script, the instructions in the log, and the bytes of
//! the next checkpoint.

use std::fmt::Write as _;
use std::process;

use bytes::Bytes;
use millstream_streams::redis::{Execution, table};
use millstream_streams::{Command, NoBlocks, Proposal, Query, State};

use crate::support::redis_command;

const SIZES: [u64; 2] = [300, 30_000];
/// The most that a constant or logarithmic cost may grow, and a linear one or one of n log n.
const FACTORS_MAX: [u64; 2] = [4, 250];
/// Smaller costs count as this much. For bytes, it is a page with its head.
const INSTRUCTIONS_MIN: u64 = 10_000;
const BYTES_MIN: u64 = 4_096;

/// Whether the cost may be linear, the requests that prepare a case, and the measured request.
fn cases() -> impl Iterator<Item = (bool, Vec<&'static str>, &'static str)> {
    let lines = include_str!("growth.txt").lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
    lines.map(|line| {
        let mut requests: Vec<_> = line[2..].split("; ").collect();
        let measured = requests.pop().expect("a request");
        (line.starts_with('n'), requests, measured)
    })
}

fn parse(db: u8, request: &str) -> Command {
    let mut command = redis_command(db, request);
    command.complete(millstream_streams::StreamSettings::INITIAL, || 1);
    command
}

fn apply(state: &mut State, command: Command) -> bool {
    let proposal = Proposal { at_ms: 1_000_000, request: None, command, bytes_max: 2 << 20, users_at: 0 }.encode();
    state.apply(state.applied_index() + 1, &proposal, &NoBlocks, true).expect("blocks are in memory").outcome.is_ok()
}

fn prepare(state: &mut State, db: u8, request: &str) {
    assert!(apply(state, parse(db, request)), "{request:.80} is refused");
}

/// Returns the size of the rows.
fn checkpoint(state: &mut State) -> usize {
    let rows = state.freeze().into_rows().rows;
    rows.iter().map(|(key, value)| key.as_bytes().len() + value.as_ref().map_or(0, Bytes::len)).sum()
}

/// The state that `growth.txt` describes.
fn filled(size: u64) -> State {
    let mut state = State::new();
    prepare(&mut state, 0, &format!("SETRANGE string {} x", 100 * size));
    for first in (1..=size).step_by(100) {
        for (db, start, item) in [
            (0, "RPUSH list", " item#"),
            (0, "HSET hash", " item# #"),
            (0, "SADD set", " item#"),
            (0, "ZADD zset", " # item#"),
            (0, "ZADD names", " 0 item#"),
            (1, "MSET", " key# v"),
        ] {
            let items: String = (first..first + 100).map(|n| item.replace('#', &n.to_string())).collect();
            prepare(&mut state, db, &format!("{start}{items}"));
        }
    }
    for n in 1..=size {
        for request in [
            format!("XADD s {n} f v"),
            format!("XADD t {n} f {n}"),
            format!("XSCHEDULE ADD later DELAY {} f v", 9_000_000 + n),
        ] {
            prepare(&mut state, 0, &request);
        }
    }
    for request in [
        "XGROUP CREATE s g 0",
        "XGROUP CREATE t p 0",
        "XGROUP CREATE t o 0",
        "XGROUP POLICY t p LEASE 9999999 BACKOFF 1000 9000 MAXDELIVERIES 5 DEADLETTER dead",
        "XGROUP POLICY t o LEASE 9999999 MAXDELIVERIES 5 DEADLETTER dead ORDERBY f",
    ] {
        prepare(&mut state, 0, request);
    }
    for _ in 0..size / 100 {
        for (group, stream, count) in [("g", "s", 100), ("p", "t", 50), ("o", "t", 50)] {
            prepare(&mut state, 0, &format!("XREADGROUP GROUP {group} reader COUNT {count} STREAMS {stream} >"));
        }
    }
    state
}

/// Callgrind writes a file after each call.
#[inline(never)]
#[unsafe(no_mangle)]
pub(crate) fn measured_for_growth(work: &mut dyn FnMut()) {
    work();
    std::hint::black_box(());
}

/// Runs all cases at one size, and prints the bytes of the checkpoint after each.
pub(crate) fn run(size: u64) {
    let mut state = filled(size);
    for (_, preparation, request) in cases() {
        let sized = |request: &str| request.replace("{n}", &size.to_string()).replace("{m}", &(size / 2).to_string());
        let mut db = 0;
        for request in preparation {
            match request.strip_prefix("SELECT ") {
                Some(number) => db = number.parse().expect("a database"),
                None => prepare(&mut state, db, &sized(request)),
            }
        }
        checkpoint(&mut state);
        // The C library sorts the memory that a checkpoint has freed at the next large allocations.
        (0..100).for_each(|_| drop(std::hint::black_box(Vec::<u8>::with_capacity(100_000))));
        let command = parse(db, &sized(request));
        let mut is_done = false;
        measured_for_growth(&mut || drop(state.trial(0, 2 << 20).replay(&command, &NoBlocks)));
        measured_for_growth(&mut || is_done = apply(&mut state, command.clone()));
        // These ask for the length of a stream, so a value of another type refuses them.
        assert!(is_done || matches!(command, Command::Query(Query::Length(_))), "{request} is refused");
        println!("{}", checkpoint(&mut state));
    }
}

/// Runs this program under callgrind with `flag` and `size`. Each case makes `CALLS` calls of [`measured_for_growth`], and prints a number.
/// Returns the instructions of those calls, and that number.
pub(crate) fn profile<const CALLS: usize>(flag: &str, size: u64) -> Vec<([u64; CALLS], u64)> {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let file = directory.path().join("callgrind");
    let output = process::Command::new("valgrind")
        .args(["--tool=callgrind", "--toggle-collect=measured_for_growth", "--dump-after=measured_for_growth"])
        .arg(format!("--callgrind-out-file={}", file.display()))
        .arg(std::env::current_exe().expect("this program has a path"))
        .args([flag, &size.to_string()])
        .output()
        .unwrap_or_else(|error| panic!("valgrind cannot be run: {error}"));
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let instructions = |call: usize| -> u64 {
        let dump =
            std::fs::read_to_string(file.with_extension(call.to_string())).expect("callgrind has written a file");
        dump.lines().find_map(|line| line.strip_prefix("totals: ")?.parse().ok()).expect("a total")
    };
    let costs = |(case, bytes): (usize, &str)| -> ([u64; CALLS], u64) {
        (std::array::from_fn(|call| instructions(CALLS * case + call + 1)), bytes.parse().expect("a number"))
    };
    String::from_utf8_lossy(&output.stdout).lines().enumerate().map(costs).collect()
}

/// Prints the costs of all cases. Returns false if one grows too much, or if a command has no case.
pub(crate) fn check() -> bool {
    let costs = |size: u64| profile::<2>("--size", size).into_iter().map(|([script, log], bytes)| [script, log, bytes]);
    let [small, large] = SIZES.map(costs);
    let mut passed = true;
    println!(
        "{:<44}{:>20}{:>20}{:>20}",
        format!("at the sizes {SIZES:?}"),
        "in a script",
        "in the log",
        "bytes written"
    );
    for (((is_linear, _, request), small), large) in cases().zip(small).zip(large) {
        let mut line = format!("{request:<44.43}");
        let mut is_within = true;
        for ((small, large), least) in small.into_iter().zip(large).zip([INSTRUCTIONS_MIN, INSTRUCTIONS_MIN, BYTES_MIN])
        {
            write!(line, "{small:>10}{large:>10}").expect("a string grows");
            is_within &= large <= FACTORS_MAX[usize::from(is_linear)] * small.max(least);
        }
        println!("{line}{}", if is_within { "" } else { "  GROWS TOO MUCH" });
        passed &= is_within;
    }
    // Scripts cost what their calls cost, and PUBSUB depends on subscribers only.
    let on_keys =
        |name: &str, group: &str| group != "scripting" && !name.starts_with("pubsub") && !name.ends_with("help");
    for row in
        table::permissions().filter(|row| matches!(row.execution, Execution::Parse(..)) && on_keys(row.name, row.group))
    {
        let start = row.name.replace('|', " ").to_uppercase() + " ";
        if !cases().any(|(.., request)| format!("{request} ").starts_with(&start)) {
            println!("{} has no case in growth.txt", row.name);
            passed = false;
        }
    }
    passed
}
