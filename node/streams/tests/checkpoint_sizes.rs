//! The estimate of the next checkpoint stays close to the rows that it really has, for every kind of state.
#![allow(clippy::unwrap_used, reason = "in a test a panic is a failure")]

use std::collections::BTreeSet;

use millstream_streams::*;
use proptest::prelude::*;
use proptest::test_runner::{RngAlgorithm, TestRng};

use crate::support::{Store, redis_command};

/// The bounds in the documentation of [`State::checkpoint_bytes`].
const FACTOR: u64 = 4;
const OPERATION_BYTES: u64 = 4 << 10;

#[derive(Default)]
struct Replica {
    state: State,
    store: Store,
    now_ms: u64,
    /// The size of the log and the number of operations since the last checkpoint.
    log_bytes: u64,
    operations: u64,
    /// The kinds of rows that checkpoints have written or deleted.
    kinds: BTreeSet<u8>,
}

impl Replica {
    fn apply(&mut self, request: Option<RequestId>, command: Command) -> Outcome {
        self.operations += command.operations().count() as u64;
        let proposal = Proposal { at_ms: self.now_ms, request, command, bytes_max: 0, users_at: 0 }.encode();
        self.log_bytes += proposal.len() as u64;
        self.state.apply(self.state.applied_index() + 1, &proposal, &self.store, false).unwrap().outcome
    }

    fn run(&mut self, request: &str) {
        self.apply(None, redis_command(0, request)).unwrap_or_else(|refusal| panic!("{request:.60}: {refusal}"));
    }

    fn open_session(&mut self) -> u64 {
        self.apply(None, OpenSession { owner: None }.into()).unwrap();
        self.state.applied_index()
    }

    fn fire_timers(&mut self) {
        let due = self.state.timers().take_while(|(ms, _)| *ms <= self.now_ms).map(|(_, timer)| timer.clone());
        let timers: Vec<_> = due.take(limits::TIMERS_MAX).collect();
        if !timers.is_empty() {
            self.operations += timers.len() as u64;
            self.apply(None, FireTimers::new(timers).into()).unwrap();
        }
    }

    fn try_and_undo(&mut self, commands: &[Command]) {
        let mut trial = self.state.trial(self.now_ms, 0);
        for command in commands {
            drop(trial.replay(command, &self.store).unwrap());
        }
    }

    /// Writes a checkpoint, and compares its size with the estimate. Returns the size.
    #[track_caller]
    fn checkpoint(&mut self, what: &str) -> u64 {
        let estimate = self.state.checkpoint_bytes();
        let FrozenRows { rows, bodies } = self.state.freeze().into_rows();
        let mut real = 0;
        for (key, value) in rows {
            real += (key.as_bytes().len() + value.as_ref().map_or(0, |value| value.len())) as u64;
            self.kinds.extend(key.as_bytes().first());
            match value {
                Some(value) => self.store.rows.insert(key, value),
                None => self.store.rows.remove(&key),
            };
        }
        drop(self.state.thaw(&bodies));
        let allowed = std::mem::take(&mut self.log_bytes) + OPERATION_BYTES * std::mem::take(&mut self.operations);
        assert!(real <= FACTOR * estimate, "{what:.80}: {real} bytes, estimated {estimate}");
        assert!(estimate <= FACTOR * real + allowed, "{what:.80}: {real} bytes, estimated {estimate}");
        assert_eq!(self.state.dirty_bytes(), 0);
        real
    }
}

fn text(length: usize) -> String {
    "x".repeat(length)
}

fn words(numbers: impl Iterator<Item = usize>, word: impl Fn(usize) -> String) -> String {
    numbers.map(word).collect::<Vec<_>>().join(" ")
}

/// A state with much of every kind, all of it stored.
fn large_state() -> Replica {
    let mut replica = Replica::default();
    replica.run("SETRANGE string 500000 x");
    replica.run(&format!("RPUSH list {}", words(0..2_000, |n| format!("{n}{}", text(200)))));
    replica.run(&format!("HSET hash {}", words(0..5_000, |n| format!("{n} {}", text(60)))));
    replica.run(&format!("ZADD sorted {}", words(0..5_000, |n| format!("{n} {n}"))));
    for n in 1..=3_000 {
        replica.run(&format!("SET {n}{} 1 PX 500000", text(n % 50)));
        replica.run(&format!("XADD stream {n} f {}", text(if n < 600 { 3_900 } else { 20 })));
        replica.run(&format!("XADD keyed IDMP producer{} {n}{} * f v", n % 100, text(500)));
    }
    for group in ["plain", "retried"] {
        replica.run(&format!("XGROUP CREATE stream {group} 0"));
    }
    replica.run("XGROUP POLICY stream retried LEASE 1000 MAXDELIVERIES 1 DEADLETTER dead");
    for n in 0..200 {
        replica.run(&format!("XGROUP CREATECONSUMER stream plain {n}{}", text(900)));
        replica.run(&format!("XSCHEDULE ADD later DELAY {} f {}", 2_000 + n, text(2_000)));
        replica.run(&format!("XADD {n}{} 1 f v", text(900)));
    }
    replica.run("XREADGROUP GROUP plain ada COUNT 3000 STREAMS stream >");
    replica.run("XREADGROUP GROUP retried ada COUNT 300 STREAMS stream >");
    replica.checkpoint("the large state");
    replica
}

#[test]
fn short_commands_with_large_effects() {
    let mut replica = large_state();
    let ids = |step: usize, end: usize| words((1..end).step_by(step), |n| n.to_string());
    let two_of_three = words((1..600).filter(|n| n % 3 != 0), |n| n.to_string());
    for request in [
        "APPEND string x",
        "EXPIRE string 9000",
        "COPY list copy",
        "RENAME copy renamed",
        "LREM renamed 0 none",
        "LTRIM renamed 5 9",
        "ZUNIONSTORE union 1 sorted",
        "ZREMRANGEBYSCORE union 10 4000",
        &format!("HDEL hash {}", ids(20, 5_000)),
        "DEL hash",
        "COPY stream other",
        &format!("XACK other plain {}", ids(100, 3_000)),
        &format!("XDEL other {two_of_three}"),
        "XGROUP DELCONSUMER other plain ada",
        "XTRIM other MAXLEN 1",
        "XGROUP DESTROY other plain",
        "DEL other",
        "XAUTOCLAIM stream plain bob 0 0 COUNT 3000 JUSTID",
        "XADD keyed IDMP producer1 new * f v",
        "XCFGSET keyed IDMP-MAXSIZE 5",
    ] {
        replica.run(request);
        replica.checkpoint(request);
    }
    for now_ms in [1_500, 1_600, 3_000, 600_000] {
        replica.now_ms = now_ms;
        replica.fire_timers();
        replica.checkpoint(&format!("timers at {now_ms}"));
    }
    for request in [
        "XREDRIVE dead stream retried COUNT 100",
        "XREADGROUP GROUP retried ada COUNT 100 STREAMS stream >",
        "FLUSHALL",
    ] {
        replica.run(request);
        assert!(50_000 < replica.checkpoint(request), "{request}");
    }
}

#[test]
fn repeated_changes_of_a_large_value_count_once() {
    let mut replica = large_state();
    for requests in [
        &["APPEND string x"][..],
        &["SETRANGE string 5 y"],
        &["RENAME list other", "RENAME other list"],
        &["RENAME hash other", "HSET other 1 changed", "RENAME other hash"],
        &["COPY list other REPLACE"],
        &["COPY sorted other REPLACE", "DEL other"],
        &["COPY stream other REPLACE"],
        &["LMOVE list list LEFT RIGHT"],
        &["FLUSHDB", "SETRANGE string 500000 x"],
    ] {
        for _ in 0..20 {
            requests.iter().for_each(|request| replica.run(request));
        }
        replica.checkpoint(&requests.join(", "));
    }
}

#[test]
fn a_page_of_recorded_outcomes_counts_as_a_whole() {
    let mut replica = large_state();
    let session = replica.open_session();
    let mut call = |sequence, completed_below, request: &str| {
        replica.apply(Some(RequestId { session, sequence, completed_below }), redis_command(0, request)).unwrap();
        replica.checkpoint(request)
    };
    assert!(500_000 < call(1, 0, "GETEX string"));
    assert!(500_000 < call(2, 0, "INCR counter"));
    assert!(call(3, 3, "INCR counter") < 1_000);
}

struct Random(TestRng);

impl Random {
    fn below(&mut self, end: usize) -> usize {
        self.0.next_u32() as usize % end
    }

    /// Most are short, and a few are larger than a page or a block.
    fn content(&mut self) -> String {
        let length = [5, 5, 40, 40, 300, 900, 3_000, 15_000][self.below(8)];
        format!("{}{}", self.below(300), text(length))
    }

    fn numbers(&mut self, end: usize) -> String {
        let count = 1 + self.below(40);
        (0..count).map(|_| (1 + self.below(end)).to_string()).collect::<Vec<_>>().join(" ")
    }

    fn command(&mut self) -> Command {
        let values = ["string", "list", "hash", "sorted", "other"];
        let (key, target) = (values[self.below(5)], values[self.below(5)]);
        let stream = ["stream", "stream", "stream", "keyed", "later", "copy"][self.below(6)];
        let group = ["plain", "retried"][self.below(2)];
        let (n, ids, content) = (self.below(500), self.numbers(3_000), self.content());
        let request = match self.below(34) {
            0 => format!("APPEND {key} {content}"),
            1 => format!("SETRANGE {key} {} x", 500 * n),
            2 => format!("RPUSH {key} {content} {ids}"),
            3 => format!("LPOP {key} {n}"),
            4 => format!("LSET list {n} {content}"),
            5 => format!("HSET {key} {n} {content}"),
            6 => format!("HDEL hash {ids}"),
            7 => format!("ZADD {key} {n} {content}"),
            8 => format!("ZREM sorted {ids}"),
            9 => format!("ZUNIONSTORE other 1 {key}"),
            10 => format!("RENAME {key} {target}"),
            11 => format!("COPY {key} {target}2 REPLACE"),
            12 => format!("RENAME {key}2 {target}"),
            13 => format!("PEXPIRE {key}2 {}", 1 + 10 * n),
            14 => format!("GETEX {key}"),
            15 | 16 => format!("XADD {stream} * f {content}"),
            17 => format!("XADD keyed IDMP producer{} {n} * f v", n % 100),
            18 => format!("XDEL {stream} {ids}"),
            19 => format!("XTRIM {stream} MINID {}", 2 * n),
            20 => format!("XGROUP CREATE {stream} {group} 0"),
            21 | 22 => format!("XREADGROUP GROUP {group} c{} COUNT {n} STREAMS {stream} >", n % 3),
            23 => format!("XACK {stream} {group} {ids}"),
            24 => format!("XAUTOCLAIM {stream} {group} c1 0 0 COUNT {} JUSTID", n + 1),
            25 => format!("XGROUP DELCONSUMER {stream} {group} c{}", n % 3),
            26 => format!("XSCHEDULE ADD {stream} DELAY {n} f {content}"),
            27 => format!("XREDRIVE dead stream retried COUNT {}", n + 1),
            28 => format!("XACKDEL {stream} {group} DELREF IDS 1 {}", n + 1),
            29 if n < 100 => "COPY stream copy REPLACE".to_owned(),
            30 if n < 100 => format!("XGROUP DESTROY copy {group}"),
            31 if n < 100 => "DEL copy".to_owned(),
            32 if n < 5 => "FLUSHALL".to_owned(),
            _ => format!("SET {n} {content} PX {}", n + 1),
        };
        redis_command(0, &request)
    }
}

#[test]
fn random_commands() {
    let mut kinds = BTreeSet::new();
    for seed in 0..6 {
        let random = &mut Random(TestRng::from_seed(RngAlgorithm::ChaCha, &[seed; 32]));
        let mut replica = large_state();
        let session = replica.open_session();
        for sequence in 1..1_500_u64 {
            replica.now_ms += random.below(20) as u64;
            let completed_below = sequence.saturating_sub(random.below(200) as u64);
            let request = (random.below(2) == 0).then_some(RequestId { session, sequence, completed_below });
            let several: Vec<_> = (0..3).map(|_| random.command()).filter(Command::is_operation).collect();
            match random.below(10) {
                0 => replica.fire_timers(),
                1 => {
                    replica.operations += several.len() as u64;
                    replica.try_and_undo(&several);
                }
                2 => {
                    let batch = Batch { operations: several, guards: Vec::new(), mode: BatchMode::AllOrNothing };
                    drop(replica.apply(request, batch.into()));
                }
                _ => drop(replica.apply(request, random.command())),
            }
            if random.below(1 + 3 * usize::from(seed)) == 0 {
                replica.checkpoint(&format!("seed {seed}, step {sequence}"));
            }
        }
        kinds.append(&mut replica.kinds);
    }
    // All kinds except those of nodes, users and garbage collection.
    assert_eq!(kinds, BTreeSet::from([1, 3, 4, 5, 6, 7, 8, 9, 10, 11, 14, 15, 16, 17, 21, 22, 23, 26, 34, 240]));
}
