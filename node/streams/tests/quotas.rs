//! Quotas: what they refuse, what continues, and that their usage equals a recount.
#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "in a test a panic is a failure")]

mod reserves;
mod ticks;

use millstream_streams::limits::QUOTA_COUNTED_KEYS_MAX;
use millstream_streams::*;

use crate::merges::node::Node;
use crate::model::random::Random;
use crate::support::redis_command;

fn info(node: &Node) -> QuotaInfo {
    node.state.verify_quotas().unwrap();
    node.state.quotas().next().unwrap()
}

/// Runs the requests, and then gives `a:` a quota that is exactly reached.
fn full(requests: &str) -> Node {
    let mut node = Node::new();
    node.run(&format!("XQUOTA SET a: MAXKEYS 1000; {requests}"));
    node.run(&format!("XQUOTA SET a: MAXBYTES {}", info(&node).usage.bytes));
    node
}

fn finish_upgrade(node: &mut Node) {
    node.apply(FinishUpgrade { version: levels::Version::NEWEST }.into()).outcome.unwrap();
}

/// A request, or a transaction of several.
fn command(db: u8, requests: &str) -> Command {
    let mut operations: Vec<_> = requests.split("; ").map(|request| redis_command(db, request)).collect();
    if operations.len() == 1 {
        return operations.remove(0);
    }
    let operations = operations.iter().flat_map(Command::operations).cloned().collect();
    Batch { operations, guards: Vec::new(), mode: BatchMode::Transaction { wants_more: Vec::new() } }.into()
}

/// The first word of the error, after a check that no key has changed.
fn refusal(node: &mut Node, requests: &str) -> String {
    let before = info(node);
    let applied = node.apply(command(0, requests));
    let Err(Refusal::QuotaReached(reached)) = applied.outcome else { panic!("{requests}: {:?}", applied.outcome) };
    assert_eq!((info(node), applied.changes), (before, Vec::new()), "{requests}");
    reached.redis_error().split(' ').next().unwrap().to_owned()
}

fn length(node: &mut Node, stream: &str) -> u64 {
    let Ok(Reply::Answer(Answer::Length(length))) = node.run(&format!("XLEN {stream}")).outcome else { panic!() };
    length
}

#[test]
fn each_way_to_add_data_is_refused() {
    let mut node = full("XADD a:s 1 f v; HSET a:h f v; SET b:k v; SADD b:set x; RPUSH b:list x; XADD b:s 1 f v");
    for request in [
        "XADD a:s * f v",
        "XADD a:s 9999 f v",
        "XADD a:s MAXLEN 100 * f v",
        "XADD {a:new} * f v",
        "XGROUP CREATE a:new g 0 MKSTREAM",
        "XSCHEDULE ADD a:s DELAY 5 f v",
        "XIDMPRECORD a:s producer key 1",
        "XKEYFIELD a:s f",
        "XSCHEDULE REPEAT a:s often EVERY 1000 f v",
        "XADD b:s * f v; XADD a:s * f v",
    ] {
        assert_eq!(refusal(&mut node, request), "FULL", "{request}");
    }
    for request in [
        "SET a:k v",
        "MSET b:other v a:k v",
        "HSET a:h g v",
        "HEXPIRE a:h 100 FIELDS 1 f",
        "HGETEX a:h EX 100 FIELDS 1 f",
        "COPY a:s a:copy",
        "RENAME b:k a:k",
        "RENAME b:s a:moved",
        "SMOVE b:set a:set x",
        "LMOVE b:list a:list LEFT LEFT",
        "LPOP a:missing; SET a:k v",
    ] {
        assert_eq!(refusal(&mut node, request), "OOM", "{request}");
    }
    assert!(matches!(node.apply(command(3, "SET a:k v")).outcome, Err(Refusal::QuotaReached(_))));
    node.run_scripts(&["XADD b:s * f v; SET a:k v", "XADD b:s * f v"]);
    assert_eq!(length(&mut node, "b:s"), 2);
    node.restart();
}

#[test]
fn a_team_at_its_quota_can_finish_its_work_and_get_out() {
    let mut node = full(
        "XGROUP CREATE a:s g 0 MKSTREAM; XGROUP POLICY a:s g DEADLETTER a:dead; XGROUP CREATECONSUMER a:s g ada; \
         XADD a:s 1 f v; XADD a:s 2 f v; SET a:n 1; \
         XSCHEDULE ADD a:s DELAY 1000 f v; XSCHEDULE REPEAT a:s often EVERY 1000 f v",
    );
    node.run("INCR a:n; EXPIRE a:n 100; XREADGROUP GROUP g ada STREAMS a:s >; XACK a:s g 1");
    node.run("XFAIL a:s g ada broken FATAL 2");
    node.wait(1);
    node.wait(1_500);
    // The scheduled entry was confirmed, but the tick is new data.
    assert_eq!((length(&mut node, "a:dead"), length(&mut node, "a:s")), (1, 3));
    assert_eq!(refusal(&mut node, "XADD a:s * f v"), "FULL");
    node.run("XTRIM a:s MAXLEN 0; DEL a:dead; XADD a:s * f v");
}

#[test]
fn a_worker_has_a_bounded_reserve_for_its_results() {
    let mut node = full(&format!("SET a:large {}; RPUSH a:jobs{}", "x".repeat(10_000), " x".repeat(100)));
    let (limit, job) = (info(&node).usage.bytes, format!("LPOP a:jobs; RPUSH a:results {}", "x".repeat(200)));
    while node.apply(command(0, &job)).outcome.is_ok() {}
    assert!((limit * 120 / 100..limit * 125 / 100).contains(&info(&node).usage.bytes));
    assert_eq!(refusal(&mut node, &job), "OOM");
    node.run("LMOVE a:jobs a:taken LEFT RIGHT");
    // Workers must be able to finish a backlog that is older than its quota.
    for change in ["XQUOTA SET a: MAXBYTES 1000", "XQUOTA DEL a:; XQUOTA SET a: MAXBYTES 1000"] {
        node.run(change);
        node.restart();
        node.apply(command(0, &job)).outcome.unwrap();
    }
}

#[test]
fn an_approximate_trim_makes_room_for_its_append() {
    let mut node = full(&["XADD a:s MAXLEN ~ 5 * f v"; 20].join("; "));
    node.run("XADD a:s MAXLEN ~ 5 * f v");
    assert_eq!(length(&mut node, "a:s"), 5);
}

#[test]
fn each_limit_refuses_only_what_it_counts() {
    let mut node = Node::new();
    node.run("XQUOTA SET a: MAXKEYS 2; XADD a:s * f v; SET a:k v; XADD a:s * f v; APPEND a:k more; RENAME a:k a:j");
    assert_eq!([refusal(&mut node, "SET a:k v"), refusal(&mut node, "XADD a:t * f v")], ["OOM", "FULL"]);
    node.run("XQUOTA SET a: MAXMEMORY 1; XADD a:s * f v");
    assert_eq!([refusal(&mut node, "XADD a:t * f v"), refusal(&mut node, "XADD a:s IDMP p k * f v")], ["FULL"; 2]);
    assert_eq!([refusal(&mut node, "SET a:k v"), refusal(&mut node, "XSCHEDULE ADD a:s DELAY 9 f v")], ["OOM", "FULL"]);
    node.run("XQUOTA DEL a:; SET a:k v");
}

#[test]
fn an_undo_is_not_refused() {
    let mut node = full("XADD a:s 1 f v");
    let mistake = node.run("DEL a:s").index;
    node.run("XADD a:other 1 f v");
    assert_eq!(node.undo(mistake), Ok(true));
    assert_eq!(info(&node).usage.keys, 2);
}

#[test]
fn a_prefix_that_would_mislead_is_refused() {
    let mut node = Node::new();
    node.run("XQUOTA SET shop: MAXKEYS 1");
    for prefix in ["sho", "shop:eu:", "", "crm:*", "~crm:", "{crm"] {
        let outcome = node.apply(SetQuota { prefix: prefix.into(), quota: Some(info(&node).quota) }.into()).outcome;
        assert!(outcome.unwrap_err().to_string().contains("prefix"), "{prefix}");
    }
    assert_eq!(node.state.quotas().count(), 1);
}

fn add_keys(node: &mut Node, count: usize) {
    for first in (0..count).step_by(100) {
        let pairs: Vec<_> = (first..first + 100).map(|n| format!("a:many{n} v")).collect();
        node.run(&format!("MSET {}", pairs.join(" ")));
    }
}

#[test]
fn a_new_quota_counts_in_steps_and_continues_after_a_restart() {
    let mut node = Node::new();
    add_keys(&mut node, QUOTA_COUNTED_KEYS_MAX * 5 / 2);
    node.run("XQUOTA SET a: MAXKEYS 1");
    for expected in [(2_000, true), (4_000, true), (5_000, false)] {
        assert_eq!((info(&node).usage.keys, info(&node).is_counting), expected);
        node.restart();
        node.wait(1);
    }
    assert_eq!(node.state.timers().count(), 0);
}

/// `$` is a key, and `#` a value.
const REQUESTS: [&str; 40] = [
    "XADD $ * f #",
    "XADD $ * f #",
    "XADD $ MAXLEN 2 * f #",
    "XTRIM $ MAXLEN 1",
    "XGROUP CREATE $ g 0 MKSTREAM",
    "XGROUP POLICY $ g DEADLETTER $ MAXWAIT 20",
    "XREADGROUP GROUP g ada STREAMS $ >",
    "XREADGROUP GROUP g # COUNT 1 STREAMS $ >",
    "XGROUP CREATE $ # 0",
    "XGROUP DESTROY $ g",
    "XGROUP DELCONSUMER $ g ada",
    "XGROUP SETID $ g 0",
    "XGROUP POLICY $ g LEASE 100 FAIRBY f LOOKAHEAD 1",
    "XAUTOCLAIM $ g # 0 0",
    "XADD $ IDMP p # * f v",
    "XKEYFIELD $ f",
    "COPY $ a:copy REPLACE",
    "SMOVE $ $ #",
    "RPOPLPUSH $ $",
    "XSCHEDULE ADD $ DELAY 30 f #",
    "XSCHEDULE ADD $ NAME n DELAY 90 f #",
    "XSCHEDULE REPEAT $ often EVERY 1000 f #",
    "SET $ #",
    "SET $ # PX 20",
    "APPEND $ #",
    "HSET $ # #",
    "HSET $ f #",
    "HPEXPIRE $ 20 FIELDS 1 f",
    "RPUSH $ # #",
    "LPOP $",
    "LMOVE $ $ LEFT RIGHT",
    "SADD $ #",
    "ZADD $ 1 #",
    "ZPOPMIN $",
    "RENAME $ $",
    "RENAME $ $",
    "PEXPIRE $ 20",
    "DEL $",
    "DEL $ $",
    "MSET $ # $ #",
];

fn random_request(random: &mut Random) -> String {
    let words = random.pick(&REQUESTS).split(' ').map(|word| match word {
        "$" => format!("{}{}", random.pick(&["a:", "a:", "{a:}", "b:", "c:"]), random.below(3)),
        "#" => "x".repeat(random.between(1, 300) as usize),
        _ => word.to_owned(),
    });
    words.collect::<Vec<_>>().join(" ")
}

#[test]
fn the_usage_equals_a_recount_after_any_requests_restarts_and_undos() {
    let (mut refused, mut undone, mut while_counting) = (0, 0, 0);
    for seed in 0..24 {
        let random = &mut Random::new(seed);
        let mut node = Node::following(if seed % 3 == 1 { Rules::V0_7 } else { Rules::NEWEST });
        add_keys(&mut node, if seed % 8 == 0 { QUOTA_COUNTED_KEYS_MAX * 3 / 2 } else { 0 });
        for step in 0..500 {
            if step == 250 {
                finish_upgrade(&mut node);
            }
            let (db, prefix) = (u8::from(random.once_in(5)), random.pick(&["a:", "b:"]));
            match random.below(200) {
                0..8 => {
                    let limit = random.pick(&["MAXBYTES 5000", "MAXMEMORY 2500", "MAXKEYS 3", "MAXKEYS 9000"]);
                    node.run(&format!("XQUOTA DEL {prefix}; XQUOTA SET {prefix} {limit}"));
                }
                8 if 300 < step => drop(node.apply(command(db, random.pick(&["FLUSHDB", "FLUSHALL"])))),
                9..11 => node.restart(),
                11..13 => {
                    let mistake = node.run("DEL a:0 a:1 b:0").index;
                    node.apply(command(0, &random_request(random)));
                    undone += u32::from(node.undo(mistake) == Ok(true));
                }
                13..25 => node.advance_checkpoint(),
                25..40 => node.wait(random.pick(&[1, 15, 500])),
                40..45 => drop(node.run_scripts(&["DEL a:0; XADD a:0 * f v", "SET a:1 v; SET b:1 v"])),
                _ => {
                    let requests: Vec<_> = (0..random.pick(&[1, 1, 3])).map(|_| random_request(random)).collect();
                    let outcome = node.apply(command(db, &requests.join("; "))).outcome;
                    refused += u32::from(matches!(outcome, Err(Refusal::QuotaReached(_))));
                }
            }
            while_counting += u32::from(node.state.quotas().any(|it| it.is_counting));
            assert_eq!(node.state.verify_quotas(), Ok(()), "seed {seed}, step {step}: {:?}", node.log.last());
        }
        node.restart();
    }
    assert!(200 < refused && 20 < undone && 100 < while_counting, "{refused} {undone} {while_counting}");
}

#[test]
fn no_append_of_a_batch_overtakes_a_refused_one() {
    let mut node = full("XADD a:s 1 f medium");
    let requests = ["XADD a:s MAXLEN 1 * f much-larger", "XADD a:s MAXLEN 1 * f v", "XADD b:s * f v"];
    let operations = requests.iter().map(|request| redis_command(0, request)).collect();
    let batch = Batch { operations, guards: Vec::new(), mode: BatchMode::ContinueOnError };
    let Ok(Reply::Batched(Batched { results })) = node.apply(batch.into()).outcome else { panic!() };
    assert!(
        matches!(results[..], [Err(Refusal::QuotaReached(_)), Err(Refusal::QuotaReached(_)), Ok(_)]),
        "{results:?}"
    );
}

#[test]
fn a_transaction_cannot_add_more_than_the_whole_quota() {
    let mut node = Node::new();
    node.run("XQUOTA SET a: MAXMEMORY 5000");
    let set = |count| (0..count).map(|n| format!("SET a:{n} {}", "x".repeat(1_000))).collect::<Vec<_>>().join("; ");
    let outcome = node.apply(command(0, &set(5))).outcome;
    assert!(matches!(outcome, Err(Refusal::LimitExceeded { limit: 5_000, .. })), "{outcome:?}");
    assert_eq!(info(&node).usage.keys, 0);
    node.apply(command(0, &set(4))).outcome.unwrap();
}
