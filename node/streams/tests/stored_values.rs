//! Values with many pages under random commands: they equal the collections of the standard library, and neither trials, rollbacks,
//! checkpoints nor restarts change them.
#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "in a test a panic is a failure")]

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use millstream_streams::*;
use proptest::prelude::*;
use proptest::test_runner::{RngAlgorithm, TestRng};

use crate::support::{Store, redis_command};

#[derive(Default)]
struct Replica {
    state: State,
    store: Store,
}

impl Replica {
    fn apply(&mut self, at_ms: u64, command: Command) -> Outcome {
        let proposal = Proposal { at_ms, request: None, command, bytes_max: 0, users_at: 0 }.encode();
        self.state.apply(self.state.applied_index() + 1, &proposal, &self.store, false).unwrap().outcome
    }

    /// Applies every other command as a node applies a heavy one.
    fn apply_to_clone(&mut self, at_ms: u64, command: Command) -> Outcome {
        if at_ms.is_multiple_of(2) {
            return self.apply(at_ms, command);
        }
        let mut clone = Replica { state: self.state.clone(), store: std::mem::take(&mut self.store) };
        let outcome = clone.apply(at_ms, command);
        self.state.replace(clone.state);
        self.store = clone.store;
        outcome
    }

    fn run(&mut self, request: &str) -> Datum {
        match self.apply(0, redis_command(0, request)) {
            Ok(Reply::ValuesWritten(ValuesWritten(result)) | Reply::Answer(Answer::Values(result))) => result,
            other => panic!("{request}: {other:?}"),
        }
    }

    fn texts(&mut self, request: &str) -> Vec<String> {
        texts(&self.run(request))
    }

    fn restart(&mut self) {
        self.store.checkpoint(&mut self.state);
        self.state = self.store.restore();
    }
}

/// The strings in a result, without its structure.
fn texts(result: &Datum) -> Vec<String> {
    match result {
        Datum::Array(items) => items.iter().flat_map(texts).collect(),
        Datum::Bytes(bytes) => vec![String::from_utf8(bytes.to_vec()).unwrap()],
        _ => Vec::new(),
    }
}

struct Random(TestRng);

impl Random {
    fn new(seed: u8) -> Random {
        Random(TestRng::from_seed(RngAlgorithm::ChaCha, &[seed; 32]))
    }

    fn below(&mut self, end: usize) -> usize {
        self.0.next_u32() as usize % end
    }

    /// A few names are larger than a page.
    fn name(&mut self) -> String {
        let number = self.below(600);
        format!("{number}{}", "x".repeat(if number.is_multiple_of(97) { 3_000 } else { 1 + number % 40 }))
    }

    fn words(&mut self, count: usize, word: impl Fn(&mut Random) -> String) -> String {
        (0..=self.below(count)).map(|_| word(self)).collect::<Vec<_>>().join(" ")
    }

    /// A command on few keys, so that their types collide.
    fn command(&mut self) -> Command {
        let (db, key, other) = (self.below(8) as u8 / 7, self.below(9), self.below(9));
        let (names, ms) = (self.words(150, Random::name), 1 + self.below(400));
        let pairs = self.words(150, |it| format!("{} {}", it.below(50), it.name()));
        let request = match self.below(46) {
            0..3 => format!("RPUSH {key} {names}"),
            3..6 => format!("SADD {key} {names}"),
            6..9 => format!("ZADD {key} {pairs}"),
            9..12 => format!("HSET {key} {pairs}"),
            12..15 => format!("XADD {key} * field value"),
            15 => format!("XGROUP CREATE {key} {other} 0"),
            16 => format!("XREADGROUP GROUP {other} consumer STREAMS {key} >"),
            17 => format!("SET {key} {} PX {ms}", self.name()),
            18 => format!("APPEND {key} {}", self.name()),
            19 if ms < 150 => format!("SETRANGE {key} {} {}", 200 * self.below(400), self.name()),
            19 => format!("LTRIM {key} {} -2", self.below(100)),
            20 => format!("LMOVE {key} {other} LEFT RIGHT"),
            21 => format!("SPOP {key} {}", 1 + self.below(100)),
            22 => format!("SREM {key} {names}"),
            23 => format!("SUNIONSTORE {other} {key} {other}"),
            24 => format!("ZREMRANGEBYRANK {key} 3 {}", self.below(100)),
            25 => format!("ZUNIONSTORE {other} 2 {key} {other}"),
            26 => format!("HDEL {key} {names}"),
            27..31 => format!("RENAME {key} {other}"),
            31..34 => format!("COPY {key} {} REPLACE", (key + 1 + other % 8) % 9),
            34 => format!("MOVE {key} {}", 1 - db),
            35 | 36 => format!("PEXPIRE {key} {ms}"),
            37 => format!("PERSIST {key}"),
            38 if ms < 100 => "FLUSHDB".to_owned(),
            39 if ms < 40 => "FLUSHALL".to_owned(),
            40..43 => format!("HPEXPIRE {key} {ms} FIELDS 3 {} {} {}", self.below(50), self.below(50), self.below(50)),
            43 => format!("HSETEX {key} PX {ms} FIELDS {} {pairs}", pairs.split(' ').count() / 2),
            44 => format!("HPERSIST {key} FIELDS 1 {}", self.below(50)),
            45 => format!("SETBIT {key} {} 1", 500 * ms),
            _ => format!("DEL {key}"),
        };
        redis_command(db, &request)
    }
}

/// A change of a stream first takes its rows for the running checkpoint.
#[test]
fn a_clone_that_changes_a_stream_during_a_checkpoint_keeps_its_rows() {
    let mut replica = Replica::default();
    replica.apply(0, redis_command(0, "XADD s 1 f v")).unwrap();
    replica.state.begin_freeze();
    replica.apply_to_clone(1, redis_command(0, "XADD s 2 f v")).unwrap();
    let frozen = replica.state.continue_freeze(usize::MAX).unwrap();
    replica.store.write_frozen(frozen);
    let before = replica.state.logical_hash(&replica.store).unwrap();
    replica.restart();
    assert_eq!(replica.state.logical_hash(&replica.store).unwrap(), before);
}

#[test]
fn trials_rollbacks_checkpoints_and_restarts_change_nothing() {
    for seed in 0..8 {
        let random = &mut Random::new(seed);
        let [mut plain, mut leader, mut restarted] =
            std::array::from_fn(|_| Replica { state: State::before_first_entry(), store: Store::default() });
        let mut frozen_rows = None;
        for at_ms in (0..4_000).step_by(5) {
            let due = plain.state.timers().filter(|(ms, _)| *ms <= at_ms).map(|(_, timer)| timer.clone());
            let fire = FireTimers::new(due.collect());
            let command = match random.below(10) {
                // Values from before the upgrade have another layout.
                _ if at_ms == 300 * u64::from(seed) => FinishUpgrade { version: levels::Version::NEWEST }.into(),
                0 if !fire.timers.is_empty() => fire.into(),
                1 => {
                    let operations = (0..4).map(|_| random.command()).filter(Command::is_operation).collect();
                    Batch { operations, guards: Vec::new(), mode: BatchMode::AllOrNothing }.into()
                }
                _ => random.command(),
            };
            if random.below(3) == 0 {
                let mut trial = leader.state.trial(at_ms + 100, 0);
                for _ in 0..5 {
                    drop(trial.replay(&random.command(), &leader.store).unwrap());
                }
            }
            let outcome = plain.apply(at_ms, command.clone());
            assert_eq!(leader.apply_to_clone(at_ms, command.clone()), outcome, "seed {seed} at {at_ms}");
            assert_eq!(restarted.apply(at_ms, command), outcome, "seed {seed} at {at_ms}");
            if random.below(8) == 0 {
                restarted.restart();
            }
            // The leader takes one key at a time for its checkpoints, while further commands arrive.
            if frozen_rows.is_none() && random.below(10) == 0 {
                frozen_rows = Some(leader.state.all_rows(&leader.store).unwrap());
                leader.state.begin_freeze();
            } else if frozen_rows.is_some()
                && let Some(frozen) = leader.state.continue_freeze(1)
            {
                let (.., bodies) = leader.store.write_frozen(frozen);
                drop(leader.state.thaw(&bodies));
                let stored = leader.store.restore().all_rows(&leader.store).unwrap();
                let expected = frozen_rows.take().unwrap();
                let difference =
                    stored.iter().zip(&expected).find(|(stored, expected)| stored != expected).map(|(row, _)| &row.0);
                assert!(stored == expected, "seed {seed} at {at_ms}: the checkpoint differs: {difference:?}");
            }
        }
        restarted.store.checkpoint(&mut restarted.state);
        restarted.store.check(&restarted.state);
        let hash = |replica: &Replica| replica.state.logical_hash(&replica.store).unwrap();
        assert_eq!([hash(&leader), hash(&restarted)], [hash(&plain); 2], "seed {seed}");
        let memory = |replica: &Replica| replica.state.value_memory();
        assert_eq!([memory(&leader), memory(&restarted)], [memory(&plain); 2], "seed {seed}");
    }
}

#[test]
fn a_large_list_equals_a_deque() {
    let (random, mut replica, mut expected) = (&mut Random::new(1), Replica::default(), VecDeque::new());
    for step in 0..1_500 {
        let (name, rank) = (random.name(), random.below(expected.len() + 1));
        match random.below(10) {
            0..3 => _ = (replica.run(&format!("LPUSH l {name}")), expected.push_front(name)),
            3..7 => _ = (replica.run(&format!("RPUSH l {name}")), expected.push_back(name)),
            7 if rank < expected.len() => {
                replica.run(&format!("LSET l {rank} {name}"));
                expected[rank] = name;
            }
            8 => _ = (replica.run(&format!("LREM l 0 {name}")), expected.retain(|it| *it != name)),
            _ => assert_eq!(replica.texts("LPOP l"), Vec::from_iter(expected.pop_front())),
        }
        if step % 100 == 99 {
            replica.restart();
            assert_eq!(replica.texts("LRANGE l 0 -1"), Vec::from(expected.clone()));
        }
    }
    assert!(500 < expected.len());
}

#[test]
fn a_large_string_equals_a_vector() {
    let (random, mut replica, mut expected) = (&mut Random::new(4), Replica::default(), String::new());
    for step in 0..600 {
        let (name, offset) = (random.name(), random.below(expected.len() + 9_000));
        if random.below(2) == 0 {
            replica.run(&format!("APPEND s {name}"));
            expected += &name;
        } else {
            replica.run(&format!("SETRANGE s {offset} {name}"));
            expected += &"\0".repeat((offset + name.len()).saturating_sub(expected.len()));
            expected.replace_range(offset..offset + name.len(), &name);
        }
        let start = random.below(expected.len());
        let end = expected.len().min(start + 1 + random.below(20_000));
        assert!(replica.texts(&format!("GETRANGE s {start} {}", end - 1)) == [&expected[start..end]], "step {step}");
        if step % 100 == 99 {
            replica.restart();
            assert!(replica.texts("GET s") == [expected.as_str()], "step {step}");
        }
    }
    assert!(60_000 < expected.len());
}

#[test]
fn a_large_sorted_set_equals_a_sorted_map() {
    let (random, mut replica, mut scores) = (&mut Random::new(2), Replica::default(), BTreeMap::new());
    for step in 0..1_500 {
        let (name, score) = (random.name(), random.below(60));
        match random.below(10) {
            0 => _ = (replica.run(&format!("ZREM z {name}")), scores.remove(&name)),
            1 if step % 9 == 0 => {
                replica.run(&format!("ZREMRANGEBYSCORE z {score} ({}", score + 2));
                scores.retain(|_, it| !(score..score + 2).contains(it));
            }
            _ => _ = (replica.run(&format!("ZADD z {score} {name}")), scores.insert(name.clone(), score)),
        }
        let sorted: BTreeSet<_> = scores.iter().map(|(name, score)| (*score, name.as_str())).collect();
        let rank = sorted.iter().position(|(_, it)| *it == name).map_or(Datum::Null, |it| Datum::Integer(it as i64));
        assert_eq!(replica.run(&format!("ZRANK z {name}")), rank);
        let below: Vec<_> = sorted.iter().rev().filter(|it| it.0 <= score).skip(2).take(70).map(|it| it.1).collect();
        assert_eq!(replica.texts(&format!("ZREVRANGEBYSCORE z {score} -inf LIMIT 2 70")), below);
        if step % 100 == 99 {
            replica.restart();
        }
    }
    assert!(300 < scores.len());
}

/// The guarantee of Redis's cursors, although the collection changes and the node restarts between the calls.
#[test]
fn a_scan_returns_every_name_that_stays() {
    for (add, remove, scan) in [("SADD s {}", "SREM s {}", "SSCAN s"), ("SET {} 1", "GETDEL {}", "SCAN")] {
        let (random, mut replica) = (&mut Random::new(3), Replica::default());
        let mut missing: BTreeSet<_> = (0..500).map(|number| format!("n{number}")).collect();
        missing.iter().for_each(|name| drop(replica.run(&add.replace("{}", name))));
        let (mut cursor, mut calls) = ("0".to_owned(), 0);
        while calls == 0 || cursor != "0" {
            let mut found = replica.texts(&format!("{scan} {cursor} COUNT 20"));
            (cursor, calls) = (found.remove(0), calls + 1);
            missing.retain(|name| !found.contains(name));
            for _ in 0..10 {
                replica.run(&add.replace("{}", &format!("m{}", random.below(100))));
                replica.run(&remove.replace("{}", &format!("m{}", random.below(100))));
            }
            replica.restart();
        }
        assert!(missing.is_empty() && (20..40).contains(&calls), "{scan}: {calls} calls, {missing:?}");
    }
}

#[test]
fn a_checkpoint_writes_only_the_changed_pages() {
    let mut replica = Replica::default();
    (0..10_000).for_each(|number| drop(replica.run(&format!("HSET h field{number} value"))));
    assert!(150 < replica.store.checkpoint(&mut replica.state).0);
    replica.run("HSET h field5 other");
    // The meta row with the rules and the version, the head and one page.
    assert_eq!(replica.store.checkpoint(&mut replica.state), (5, 0));
}

#[test]
fn the_limit_on_memory_refuses_only_commands_that_add_values() {
    let mut replica = Replica::default();
    replica.run(&format!("RPUSH l a {}", "x".repeat(2_000)));
    replica.apply(0, WriteValues::internal(Vec::new(), values::KeyWrite::SetMemoryLimit(1_000)).into()).unwrap();
    replica.restart();
    for request in ["SET k v", "RPUSH l b", "COPY l m", "INCR n"] {
        assert_eq!(replica.apply(0, redis_command(0, request)), Err(Refusal::OutOfMemory), "{request}");
    }
    for request in ["XADD s * a b", "LLEN l", "EXPIRE l 9", "RPOP l", "SET k v"] {
        assert!(replica.apply(0, redis_command(0, request)).is_ok(), "{request}");
    }
}
