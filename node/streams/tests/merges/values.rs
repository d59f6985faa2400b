//! The undo of mistakes on values. Its result is compared with a node that has got the same requests without the mistake.

use millstream_streams::Key;
use millstream_streams::undo::Selection;

use super::damaged;
use super::node::{Node, Undo};

/// Compares the keys, separated by spaces, with those of a node that has got only `requests`.
#[track_caller]
fn assert_like(node: &mut Node, requests: &str, keys: &str) {
    let mut expected = Node::new();
    expected.run(requests);
    // The timer of expiries fires in intervals.
    node.wait(500);
    expected.wait(node.now_ms.saturating_sub(expected.now_ms));
    for name in keys.split(' ') {
        let key = Key::new(name).unwrap();
        let is_absent = [&node.state, &expected.state].iter().all(|state| state.key_summary(&key).is_none());
        assert!(is_absent || node.state.has_same_content(&key, &expected.state, &key), "{name} after {requests}");
        let expiry = format!("PEXPIRETIME {name}");
        assert_eq!(node.run(&expiry).outcome, expected.run(&expiry).outcome, "{name} after {requests}");
    }
}

const LIST: &str = "RPUSH k a b c b e f";
const HASH: &str = "HSET k a 1 b 2 c 3 d 4";
const SET: &str = "SADD k a b c d";
const SORTED: &str = "ZADD k 1 a 2 b 3 c 4 d";

#[test]
fn removed_elements_return_once() {
    for (before, mistake, after) in [
        (LIST, "LTRIM k 2 -1", "RPUSH k g"),
        (LIST, "LTRIM k 0 1", "LPUSH k g"),
        (LIST, "LTRIM k 2 3", "LREM k 0 b"),
        (LIST, "LTRIM k 6 -1", "LPUSH k g"),
        (LIST, "LPOP k 3", "RPUSH k g"),
        (LIST, "RPOP k 3", "LPUSH k g"),
        (SORTED, "ZREMRANGEBYSCORE k 2 3", "ZADD k 5 e"),
        (SORTED, "ZREMRANGEBYRANK k 0 -1", "ZADD k 5 a"),
        ("ZADD k 0 a 0 b 0 c", "ZREMRANGEBYLEX k - [b", "ZREM k a"),
        (SORTED, "ZREM k a c x", "ZREM k b"),
        (SORTED, "ZPOPMAX k 2", "ZREM k d"),
        (SET, "SREM k a b", "SADD k e"),
        (SET, "SPOP k 3", "SREM k a"),
        (HASH, "HDEL k a b c", "HSET k a 9; HDEL k b"),
        (HASH, "EXPIRE k 0", "HSET k e 5"),
    ] {
        let (mut node, index) = damaged(&format!("{before}; {mistake}"), after);
        assert_eq!([node.undo(index), node.undo(index)], [Ok(true), Ok(false)], "{mistake}");
        assert_eq!(node.problems, [""; 0], "{mistake}");
        assert_like(&mut node, &format!("{before}; {after}"), "k");
    }
}

#[test]
fn what_clients_have_removed_since_does_not_return() {
    for (before, after) in [
        (HASH, "HDEL k a"),
        (HASH, "HGETDEL k FIELDS 1 a"),
        (HASH, "HPEXPIRE k 1 FIELDS 1 a; GET x; GET x"),
        (HASH, "DEL k; HSET k e 5"),
        (HASH, "SET k a"),
        (HASH, "PEXPIRE k 1; GET x; HSET k e 5"),
        (HASH, "PEXPIREAT k 9000"),
        (SET, "SREM k a b c d"),
        (SET, "SADD x z; SUNIONSTORE k x"),
        (SET, "SADD x z; RENAME x k"),
        (SORTED, "ZREM k b"),
        (SORTED, "ZADD k 0 c; ZPOPMIN k"),
        (SORTED, "ZADD k XX 9 a"),
        (SORTED, "ZADD k 2.5 e; ZREMRANGEBYRANK k 0 -4"),
        (SORTED, "ZADD k 2.5 e; ZREMRANGEBYRANK k 3 -1"),
        (LIST, "LREM k -1 b"),
        (LIST, "RPUSH k b; LREM k -2 b"),
        (LIST, "LPUSH k g; LTRIM k 0 2"),
        (LIST, "RPUSH k g; LTRIM k -3 -1"),
        (LIST, "LTRIM k 1 0"),
        ("SET k a", "DEL k"),
        ("SET k a", "GETDEL k"),
        ("SET k a", "DELEX k IFEQ a"),
        ("SET k a", "DELEX k IFEQ b"),
        ("SET k a", "SET k b XX"),
        ("SET k a", "SET k b PX 1; GET x; GET x"),
        ("SET k 5", "DEL k; INCR k"),
    ] {
        let (mut node, index) = damaged(&format!("{before}; FLUSHALL"), after);
        // Until its timer fires, an expired string is a conflict.
        node.wait(500);
        node.undo(index).expect(after);
        assert_eq!((node.undo(index), &node.problems[..]), (Ok(false), &[][..]), "{after}");
        assert_like(&mut node, &format!("{before}; {after}"), "k");
    }
}

#[test]
fn removals_of_scripts_count_although_they_found_nothing() {
    let before = "HSET h a 1 b 2; ZADD z 1 a 2 b; SADD s a b; RPUSH l a b; SET k a";
    let removals = "DEL k; HDEL h a; ZREM z a; SREM s a; LREM l 1 a";
    let (mut node, index) = damaged(&format!("{before}; FLUSHALL"), "GET x");
    node.run_scripts(&[removals]).unwrap();
    assert_eq!(node.run_scripts(&["RPOPLPUSH wait active; ZPOPMIN prioritized; DEL counter"]), None, "a poll");
    assert_eq!(node.undo(index), Ok(true));
    assert_like(&mut node, &format!("{before}; {removals}"), "h z s l k");
}

#[test]
fn what_cannot_be_exact_is_a_problem_also_for_a_repetition() {
    for (before, mistake, after, problem) in [
        (LIST, "LREM k 0 b", "GET x", "earlier places"),
        (LIST, "LTRIM k 2 -1", "LPUSH k g", "earlier places"),
        (LIST, "LTRIM k 0 1", "LPUSH k g; LTRIM k 0 1", "the same command"),
        (SORTED, "DEL k", "ZREMRANGEBYSCORE k 0 2", "may not have seen"),
        (SORTED, "DEL k", "ZINCRBY k 1 a", "wrong result"),
        (SET, "DEL k", "SMOVE k x a", "wrong result"),
        (SET, "DEL k", "SADD k e; RENAME k x", "renamed"),
        (HASH, "DEL k", "HINCRBY k a 1", "the field a"),
        (HASH, "DEL k", "HSET k b 9", "the field b"),
        ("HSET k a 1; HEXPIRE k 100 FIELDS 1 a", "DEL k", "GET x", "expiries"),
    ] {
        let (mut node, index) = damaged(&format!("{before}; {mistake}"), after);
        for _ in 0..2 {
            node.undo(index).unwrap();
            assert!(matches!(&node.problems[..], [only] if only.contains(problem)), "{after}: {:?}", node.problems);
        }
    }
}

#[test]
fn an_overwritten_collection_returns_when_the_new_value_is_deleted() {
    for mistake in ["SET k a", "SUNIONSTORE k x", "RENAME x k"] {
        let (mut node, index) = damaged(&format!("{SET}; SADD x z; {mistake}"), "GET y");
        assert!(node.undo(index).unwrap_err().contains("overwritten"), "{mistake}");
        node.run("DEL k");
        assert_eq!(node.undo(index), Ok(true), "{mistake}");
        assert_like(&mut node, SET, "k");
    }
}

#[test]
fn a_later_deletion_does_not_count_once_it_is_undone() {
    let (mut node, first) = damaged("RPUSH k a; DEL k", "RPUSH k b");
    let second = node.run("DEL k").index;
    assert_eq!([first, second, first].map(|index| node.undo(index)), [Ok(false), Ok(true), Ok(true)]);
    assert_like(&mut node, "RPUSH k a b", "k");
}

#[test]
fn removals_during_the_merge_are_repeated_even_after_an_interruption() {
    let before = "HSET h a 1 b 2; ZADD z 1 a 2 b; SADD s a b; RPUSH l a b a; SET k a; SADD gone a b";
    let removals = "HDEL h a; ZADD z 0 b; ZPOPMIN z; SREM s a; SADD s b; LREM l 1 a; DEL k; DEL gone";
    for is_interrupted in [false, true] {
        let (mut node, index) = damaged(&format!("{before}; FLUSHALL"), "GET x");
        let mut undo = Undo::plan(&node, Selection::Command, index).unwrap();
        node.run(removals);
        while !undo.is_merged() {
            undo.step(&mut node).unwrap();
        }
        if !is_interrupted {
            undo.finish(&mut node);
            assert_like(&mut node, &format!("{before}; {removals}"), "h z s l k gone");
        }
        assert_eq!([node.undo(index), node.undo(index)], [Ok(false), Ok(false)]);
        assert_like(&mut node, &format!("{before}; {removals}"), "h z s l k gone");
    }
}

const JOBS: &str = "HSET q:1 d 1; HSET q:2 d 2; HSET q:3 d 3; HSET q:4 d 4; HSET q:5 d 5; \
                    LPUSH q:active 1; LPUSH q:wait 2 3; ZADD q:delayed 1 4 2 5";
const KEYS: &str = "q:1 q:2 q:3 q:4 q:5 q:active q:wait q:delayed";

#[test]
fn the_undo_of_a_drain_keeps_the_work_of_scripts_in_the_same_log_entry() {
    let worker =
        "SREM q:stalled 1; LREM q:active -1 1; DEL q:1; ZREM q:delayed 4; LPUSH q:wait 4; RPOPLPUSH q:wait q:active";
    let mut node = Node::new();
    node.run(JOBS);
    let drain = node.run_scripts(&[worker, "DEL q:4; DEL q:3; LTRIM q:wait 2 -1; DEL q:5; ZREM q:delayed 5"]).unwrap();
    assert_eq!((node.undo(drain), &node.problems[..]), (Ok(true), &[][..]));
    assert_like(&mut node, &format!("{JOBS}; {worker}"), KEYS);
}

#[test]
fn concurrent_scripts_neither_hide_a_removed_job_nor_repeat_a_finished_one() {
    let many = 100..140;
    let more: String = many.clone().map(|id| format!("; HSET q:{id} d 1; LPUSH q:active {id}")).collect();
    let finishing: Vec<_> = many.map(|id| format!("SREM q:stalled {id}; LREM q:active -1 {id}; DEL q:{id}")).collect();
    let (finishing, drain) = (finishing.join("; "), "DEL q:5; ZREM q:delayed 5");
    for (before, mistake, after) in [
        ("GET x", drain, "LPUSH other:wait 5"),
        (&finishing[..], drain, "GET x"),
        ("RPOPLPUSH q:wait q:active", "LSET q:wait 0 mark; DEL q:3; LREM q:wait 0 mark", "GET x"),
    ] {
        let mut node = Node::new();
        node.run(&format!("{JOBS}{more}"));
        let index = node.run_scripts(&[before, mistake, after]).unwrap();
        assert_eq!(node.undo(index), Ok(true), "{mistake}");
        assert_like(&mut node, &format!("{JOBS}{more}; {before}; {after}"), &format!("{KEYS} q:100"));
    }
}

#[test]
fn a_pattern_undoes_removals_of_elements_only_if_they_repeat_the_mistake() {
    let before = "SET q:a 1; RPUSH q:b 1 2 3; RPUSH q:c 1 2 3; SADD q:tasks 1 2 3";
    for mistake in ["DEL q:a", "LTRIM q:b 2 -1; LTRIM q:c 2 -1"] {
        let mut node = Node::new();
        let first = node.run(before).index + 1;
        node.run(&format!("{mistake}; SREM q:tasks 1 2"));
        assert_eq!(node.undo_keys(Selection::Pattern(0, "q:*".into()), first), Ok(true));
        assert_like(&mut node, &format!("{before}; SREM q:tasks 1 2"), "q:a q:b q:c q:tasks");
    }
}

#[test]
fn elements_that_a_script_has_marked_and_removed_return_without_the_marks() {
    let mut node = Node::new();
    node.run("RPUSH k a b");
    let index = node.run_scripts(&["LSET k 0 mark; LSET k 1 mark; LREM k 0 mark"]).unwrap();
    assert_eq!(node.undo(index), Ok(true));
    assert_like(&mut node, "RPUSH k a b", "k");
}

#[test]
fn a_pattern_returns_the_jobs_of_a_loop_to_their_queue() {
    let mut node = Node::new();
    node.run(JOBS);
    let first = node.run_scripts(&["ZREM q:delayed 4; DEL q:4"]).unwrap();
    node.run_scripts(&["ZREM q:delayed 5; DEL q:5"]).unwrap();
    node.run_scripts(&["LREM q:wait 1 3; DEL q:3"]).unwrap();
    node.run("LREM q:wait 1 2");
    assert_eq!(node.undo_keys(Selection::Pattern(0, "q:*".into()), first), Ok(true));
    assert_like(&mut node, &format!("{JOBS}; LREM q:wait 1 2"), KEYS);
}
