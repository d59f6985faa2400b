//! Counts the CPU instructions of frequent operations and compares them with `expected.txt`. Unlike times, these counts do not
//! depend on other load on the machine. Needs valgrind.
//!
//! ```sh
//! cargo build --release --workspace --example instructions
//! target/release/examples/instructions            # fails if an operation needs many more
//! target/release/examples/instructions --update   # writes the present counts to expected.txt
//! target/release/examples/instructions --growth   # checks the complexity of all commands, and then as --pairs
//! target/release/examples/instructions --pairs    # checks that a job costs the same behind any backlog
//! ```
//!
//! To see where the instructions of a workload are spent, run its name under callgrind:
//!
//! ```sh
//! valgrind --tool=callgrind --toggle-collect='instructions::counted*' target/release/examples/instructions apply-append
//! callgrind_annotate callgrind.out.*
//! ```
//!
//! Only the user-space instructions of one thread count, so waits, system calls and cache misses do not; the
//! benchmarks in `deploy/bench` measure times. The workloads use the C library's allocator, because what
//! mimalloc does depends on the time. The expected counts are for x86-64 with AVX2; another compiler may need an
//! update.

mod codec;
mod compare;
mod growth;
mod log;
mod pairs;
mod permissions;
mod resp;
mod scripts;
mod state;
#[allow(dead_code, reason = "the tests of the state machine use the rest")]
#[path = "../../streams/tests/support/mod.rs"]
mod support;

use std::process::{Command, ExitCode};

use compare::{Expectations, Finding};

/// Number of operations in each workload.
const OPERATIONS: u64 = 1_000;

const EXPECTED: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/examples/instructions/expected.txt");

const WORKLOADS: [(&str, fn()); 16] = [
    ("apply-append", state::append),
    ("apply-append-quota", state::append_with_quota::<0>),
    ("apply-append-quota-many-keys", state::append_with_quota::<50_000>),
    ("apply-group-read", state::group_read),
    ("apply-ack", state::ack),
    ("apply-nack", state::nack),
    ("apply-claim", state::claim),
    ("encode-proposal", codec::encode_proposal),
    ("decode-proposal", codec::decode_proposal),
    ("encode-applied", codec::encode_applied),
    ("decode-applied", codec::decode_applied),
    ("log-append", log::append),
    ("parse-request", resp::parse_request),
    ("encode-reply", resp::encode_reply),
    ("check-permission", permissions::check),
    ("script-job", scripts::job),
];

/// Callgrind counts only what happens in this function, so the preparation of a workload does not count.
#[inline(never)]
fn counted<T>(work: impl FnOnce() -> T) -> T {
    work()
}

/// Runs a workload in a process of its own, so that it does not depend on the others, and returns instructions per operation.
fn count(workload: &str) -> u64 {
    let program = std::env::current_exe().expect("this program has a path");
    let output = Command::new("valgrind")
        .args(["--tool=callgrind", "--callgrind-out-file=/dev/null", "--toggle-collect=instructions::counted*"])
        .arg(program)
        .arg(workload)
        .output()
        .unwrap_or_else(|error| panic!("valgrind cannot be run: {error}"));
    let messages = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{workload} failed:\n{messages}");
    // "==12345== Collected : 1234567"
    let collected = messages.lines().find_map(|line| line.split_once("Collected : ")?.1.trim().parse::<u64>().ok());
    match collected {
        Some(instructions @ 1..) => instructions / OPERATIONS,
        _ => panic!("callgrind counted nothing for {workload}:\n{messages}"),
    }
}

/// Compares all workloads with the expectations; returns whether none needs too many instructions.
fn check() -> bool {
    let expected = Expectations::parse(&std::fs::read_to_string(EXPECTED).expect("expected.txt is readable"));
    println!("{:<20}{:>12}{:>12}", "per operation", "instructions", "expected");
    let mut passed = true;
    for (workload, _) in WORKLOADS {
        let counted = count(workload);
        let finding = expected.compare(workload, counted);
        let before = expected.of(workload).map_or("-".to_owned(), |count| count.to_string());
        println!("{workload:<20}{counted:>12}{before:>12}  {finding}");
        passed &= !matches!(finding, Finding::TooMany | Finding::Unknown);
    }
    passed
}

fn update() {
    let lines = WORKLOADS.map(|(workload, _)| format!("{workload} {}\n", count(workload)));
    std::fs::write(EXPECTED, lines.concat()).expect("expected.txt is writable");
    print!("{}", lines.concat());
}

fn main() -> ExitCode {
    let argument = std::env::args().nth(1);
    let size = || -> u64 { std::env::args().nth(2).and_then(|size| size.parse().ok()).expect("a size") };
    match argument.as_deref() {
        None if !check() => return ExitCode::FAILURE,
        None => {}
        Some("--update") => update(),
        Some("--growth") if [growth::check(), pairs::check()].contains(&false) => return ExitCode::FAILURE,
        Some("--pairs") if !pairs::check() => return ExitCode::FAILURE,
        Some("--growth" | "--pairs") => {}
        Some("--size") => growth::run(size()),
        Some("--backlog") => pairs::run(size()),
        Some(name) => match WORKLOADS.iter().find(|(workload, _)| *workload == name) {
            Some((_, run)) => run(),
            None => {
                eprintln!("usage: instructions [--update | --growth | --pairs | WORKLOAD]");
                return ExitCode::from(2);
            }
        },
    }
    ExitCode::SUCCESS
}
