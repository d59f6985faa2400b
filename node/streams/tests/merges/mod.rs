//! `recover --merge` on the state machine alone: conflicts, and cases that the [`generated`] test does not reach.
#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "in a test a panic is a failure")]

mod application;
mod generated;
pub(crate) mod node;
mod order;
mod values;

use millstream_streams::undo::{KeyCopy, Selection, describe_retention};
use millstream_streams::{ConfigureStream, Import, Key, References, Retention};

use self::node::{Node, Undo};

/// The last request of `before` is the mistake. Returns its log index.
fn damaged(before: &str, after: &str) -> (Node, u64) {
    let mut node = Node::new();
    let mistake = node.run(before).index;
    node.run(after);
    (node, mistake)
}

/// The first parts of the ids in a reply.
fn ids(node: &mut Node, request: &str) -> Vec<u64> {
    node.run(request).entries.iter().flatten().map(|entry| entry.id.ms).collect()
}

/// Sets the retention of the stream `s`.
fn set_retention(node: &mut Node, retention: Retention) {
    let configure = ConfigureStream {
        stream: "s".parse().unwrap(),
        create_stream: false,
        idempotency_duration_s: None,
        idempotency_keys_max: None,
        retention: Some(retention),
    };
    node.apply(configure.into()).outcome.unwrap();
}

#[test]
fn values_are_merged_once() {
    for (lost, live, expected, read) in [
        ("RPUSH k a b", "RPUSH k c", "RPUSH k a b c", "LRANGE k 0 -1"),
        ("LPUSH k a b", "LPUSH k c", "LPUSH k a b c", "LRANGE k 0 -1"),
        ("SADD k a b", "SADD k b c", "SADD k a b c", "SMISMEMBER k a b c"),
        ("ZADD k 1 a 2 b", "ZADD k 3 b", "ZADD k 1 a 3 b", "ZRANGE k 0 -1 WITHSCORES"),
        ("HSET k a 1 b 2", "HSET k b 2 c 3", "HSET k a 1 b 2 c 3", "HMGET k a b c"),
        ("SET k 40", "INCR k; INCR k", "SET k 42", "GET k"),
        ("SET k a PXAT 9000", "SET other a", "SET k a PXAT 9000", "PEXPIRETIME k"),
        ("SADD k a", "SADD k b; PEXPIREAT k 9000", "SET k a PXAT 9000", "PEXPIRETIME k"),
        ("SET k a", "SET other a", "SET k a", "PEXPIRETIME k"),
    ] {
        let (mut node, mistake) = damaged(&format!("{lost}; FLUSHALL"), live);
        assert_eq!([node.undo(mistake), node.undo(mistake)], [Ok(true), Ok(false)], "{lost}");
        assert_eq!(node.run(read).outcome, Node::new().run(&format!("{expected}; {read}")).outcome, "{lost}");
    }
}

#[test]
fn a_lock_that_has_expired_or_was_taken_again_does_not_return() {
    for (before, after) in [("SET k a PX 2; DEL k", "SET other a"), ("SET k a PX 9000; DEL k", "SET k b")] {
        let (mut node, mistake) = damaged(before, after);
        assert_eq!(node.undo(mistake), Ok(false), "{before}");
    }
}

#[test]
fn conflicts_are_named() {
    for (before, after, conflict) in [
        ("SET k a; DEL k", "SET k b", "another value"),
        ("SET k 5; DEL k", "SET k 1; INCR k", "another value"),
        ("HSET k f 1; DEL k", "HSET k f 2", "the field f"),
        ("XADD k 1 a b; SET k a", "GET k", "now a string"),
        ("XADD k 1 a b; DEL k", "XADD k 1 a c", "the id 1-0"),
        ("XADD k 1 a b; XGROUP CREATE k g 0; XGROUP SETID k g $", "XTRIM k MAXLEN 0", "undo that first"),
        ("XADD k 1 a b; XTRIM k MAXLEN 0", "DEL k", "deleted later"),
        ("XADD k 1 a b; XADD k 2 a b; XTRIM k MAXLEN 0", "XADD k MAXLEN 0 3 a b", "MAXLEN 0"),
    ] {
        let (mut node, mistake) = damaged(before, after);
        let found = node.undo(mistake).unwrap_err();
        assert!(found.contains(conflict), "{before}: {found}");
    }
}

#[test]
fn a_conflict_during_the_merge_leaves_the_stream_unchanged() {
    for (meanwhile, conflict) in [
        ("XGROUP CREATE s g 0", "the group"),
        ("DEL s; XADD s 2 a b", "the stream"),
        ("XADD s 2 a b", "below the restored id 5-0"),
    ] {
        let (mut node, mistake) = damaged("XADD s 5 a b; XGROUP CREATE s g 0; DEL s", "XADD s 1 a b");
        let mut undo = Undo::plan(&node, Selection::Command, mistake).unwrap();
        let before = node.run(&format!("{meanwhile}; XINFO STREAM s FULL")).outcome;
        let found = std::iter::repeat_with(|| undo.step(&mut node)).find_map(Result::err).unwrap();
        assert!(found.contains(conflict), "{found}");
        node.restart();
        assert_eq!(node.run("XINFO STREAM s FULL").outcome, before);
    }
}

#[test]
fn large_streams_are_merged_in_several_steps_without_the_deleted_entries() {
    let (mut node, value) = (Node::new(), "x".repeat(300_000));
    let append = |node: &mut Node, first: u64| {
        (first..first + 8).for_each(|id| drop(node.run(&format!("XADD s {id} a {value}"))))
    };
    append(&mut node, 1);
    let mistake = node.run("DEL s").index;
    append(&mut node, 9);
    node.run("XDEL s 1");
    let mut undo = Undo::plan(&node, Selection::Command, mistake).unwrap();
    append(&mut node, 17);
    node.run("XDEL s 2 9");
    let mut repetitions = 0;
    while !undo.is_merged() {
        repetitions += u64::from(!undo.step(&mut node).unwrap());
    }
    undo.finish(&mut node);
    let missing: Vec<_> = (1..=24).filter(|id| ids(&mut node, &format!("XRANGE s {id} {id}")).is_empty()).collect();
    assert_eq!((repetitions, missing), (1, vec![1, 2, 9]));
}

#[test]
fn the_undo_of_a_later_mistake_keeps_what_an_earlier_undo_has_decided() {
    const READ: &str = "XREADGROUP GROUP g c STREAMS s >";
    let mut node = Node::new();
    let first = node.run("XADD s 1 a b; XGROUP CREATE s g 0; XGROUP SETID s g $").index;
    let second = node.run("XADD s 2 a b; XGROUP SETID s g $").index;
    assert_eq!([node.undo(first), node.undo(second)], [Ok(true), Ok(false)]);
    assert_eq!(ids(&mut node, READ), [1, 2]);

    let first = node.run("XACK s g 1 2; DEL s").index;
    let second = node.run("XADD s 3 a b; XGROUP CREATE s g 0; DEL s").index;
    node.run("XADD s 4 a b; XGROUP CREATE s g $");
    assert!(node.undo(first).unwrap_err().ends_with(&format!("--before-index {second}")));
    assert_eq!([node.undo(second), node.undo(first)], [Ok(true), Ok(true)]);
    assert_eq!(ids(&mut node, READ), [3, 4]);
}

#[test]
fn a_merge_after_a_plain_recovery_adds_nothing_twice() {
    let (mut node, [key, temporary]) = (Node::new(), ["k", "t"].map(|name| Key::new(name).unwrap()));
    node.run("RPUSH k a b");
    let copy = KeyCopy::new(&node.state, &key, &key).unwrap();
    let mistake = node.run("DEL k").index;
    for (n, step) in copy.first_steps().chain(copy.last_steps(0)).enumerate() {
        node.apply(Import { key: temporary.clone(), is_first: n == 0, step }.into()).outcome.unwrap();
    }
    assert_eq!(node.undo(mistake), Ok(false));
}

#[test]
fn a_group_is_paused_again() {
    let (mut node, mistake) =
        damaged("XADD s 1 a b; XGROUP CREATE s g 0; XGROUP PAUSE s g; DEL s", "XGROUP CREATE s g 0 MKSTREAM");
    assert_eq!(node.undo(mistake), Ok(true));
    assert!(ids(&mut node, "XREADGROUP GROUP g c STREAMS s >").is_empty());
    assert_eq!(ids(&mut node, "XGROUP RESUME s g; XREADGROUP GROUP g c STREAMS s >"), [1]);
}

#[test]
fn of_two_concurrent_undos_only_one_adds_the_lost_value() {
    let (mut node, mistake) = damaged("SET k 40; DEL k", "INCR k");
    let mut slower = Undo::plan(&node, Selection::Command, mistake).unwrap();
    node.run("INCR k");
    assert_eq!(node.undo(mistake), Ok(true));
    let conflict = std::iter::repeat_with(|| slower.step(&mut node)).find_map(Result::err).unwrap();
    assert!(conflict.contains("another undo"), "{conflict}");
    assert_eq!(node.undo(mistake), Ok(false));
    assert_eq!(node.run("GET k").outcome, Node::new().run("SET k 42; GET k").outcome);
}

#[test]
fn a_repeated_undo_applies_the_acknowledgements_that_an_interrupted_one_has_missed() {
    let before = "XADD s 1 a b; XADD s 2 a b; XGROUP CREATE s g 0; XREADGROUP GROUP g c STREAMS s >; DEL s";
    let (mut node, mistake) = damaged(before, "XADD s 3 a b");
    let mut interrupted = Undo::plan(&node, Selection::Command, mistake).unwrap();
    node.run("XACK s g 1");
    while !interrupted.is_merged() {
        interrupted.step(&mut node).unwrap();
    }
    assert_eq!(node.undo(mistake), Ok(false));
    assert_eq!(ids(&mut node, "XREADGROUP GROUP g c STREAMS s 0"), [2]);
}

#[test]
fn entries_that_a_group_skips_after_a_merge_do_not_fill_the_stream() {
    let (mut node, mistake) = damaged(
        "XGROUP CREATE s g 0 MKSTREAM; XADD s 1 a b; XTRIM s MAXLEN 0",
        "XADD s 2 a b; XADD s 3 a b; XREADGROUP GROUP g c NOACK STREAMS s >; XCAPACITY s MAXUNFINISHED 2",
    );
    assert_eq!(node.undo(mistake), Ok(true));
    assert!(1 <= node.state.capacity_info(&"s".parse().unwrap()).unwrap().unfinished);
    node.run("XADD s 4 a b");
    assert!(node.apply(crate::support::redis_command(0, "XADD s 5 a b")).outcome.is_err());
    assert_eq!(ids(&mut node, "XREADGROUP GROUP g c STREAMS s >"), [1, 4]);
}

#[test]
fn a_restored_backlog_waits_for_a_group_although_the_new_stream_has_a_capacity() {
    let mut node = Node::new();
    node.run("XADD s 1 a b; XGROUP CREATE s g 0");
    set_retention(&mut node, Retention { max_length: Some(0), references: References::Acked, ..Retention::default() });
    let mistake = node.run("XGROUP DESTROY s g; DEL s").index;
    node.run("XADD s 2 a b; XCAPACITY s MAXLEN 9");
    assert_eq!(node.undo(mistake), Ok(true));
    node.wait(9_000);
    assert!(node.apply(crate::support::redis_command(0, "XGROUP CREATE s g $")).outcome.is_err());
    assert_eq!(ids(&mut node, "XGROUP CREATE s g 0; XREADGROUP GROUP g c STREAMS s >"), [1, 2]);
}

#[test]
fn a_retention_that_equals_the_default_does_not_cost_the_capacity_of_the_new_stream() {
    let mut node = Node::new();
    node.run("XDEFAULTS SET s RETENTION MAXLEN 5; XADD s 1 a b");
    set_retention(&mut node, Retention { max_length: Some(5), ..Retention::default() });
    let mistake = node.run("DEL s").index;
    node.run("XDEFAULTS SET s CAPACITY MAXLEN 9; XADD s 2 a b");
    assert_eq!(node.undo(mistake), Ok(true));
    assert_eq!(node.state.capacity_info(&"s".parse().unwrap()).unwrap().capacity.max_length, Some(9));
}

#[test]
fn a_retention_that_a_client_has_set_on_the_new_stream_survives_a_merge_and_a_dead_letter() {
    let mut node = Node::new();
    node.run("XDEFAULTS SET * RETENTION MAXLEN 5; XADD s 1 a b; XCAPACITY s MAXLEN 9");
    set_retention(&mut node, Retention { max_length: Some(8), ..Retention::default() });
    let mistake = node.run("DEL s").index;
    node.run("XADD s 2 a b");
    let retention = Retention { max_length: Some(5), ..Retention::default() };
    set_retention(&mut node, retention);
    node.run("XDEFAULTS SET s CAPACITY MAXLEN 20");
    assert_eq!(node.undo(mistake), Ok(true));
    assert_eq!(node.state.capacity_info(&"s".parse().unwrap()).unwrap().capacity.max_length, Some(9));
    node.run("XTRIM s MAXLEN 0; XADD q 1 a b; XGROUP CREATE q g 0; XGROUP POLICY q g LEASE 100 DEADLETTER s");
    node.run("XREADGROUP GROUP g c STREAMS q >; XNACK q g FATAL IDS 1 1");
    node.wait(9_000);
    let info = node.state.stream_info(&"s".parse().unwrap()).unwrap();
    assert_eq!((info.length, info.config.retention), (1, retention));
}

#[test]
fn the_note_about_a_removed_retention_names_its_references() {
    let retention = Retention { max_length: Some(0), references: References::Acked, ..Retention::default() };
    let note = describe_retention(retention, |ms| ms.to_string()).unwrap();
    assert!(note.ends_with("it was: 0 entries, with --references acked"), "{note}");
}
