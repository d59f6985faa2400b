//! Compaction at sizes that the [model](crate::model) does not reach, where a pass takes several steps, and with the features that the
//! model lacks.
#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "in a test a panic is a failure")]

use std::collections::BTreeMap;
use std::sync::LazyLock;

use millstream_streams::*;

use crate::key_field::{name, read, refusal};
use crate::merges::node::Node;
use crate::model::random::Random;
use crate::support::redis_command;

/// The value of the field `v` by that of the field `k`.
type Table = BTreeMap<Vec<u8>, Vec<u8>>;

fn field(entry: &Entry, name: &str) -> Option<Vec<u8>> {
    entry.fields.iter().find(|(field, _)| *field == name.as_bytes()).map(|(_, value)| value.to_vec())
}

/// What a reader makes of an entry.
fn fold(table: &mut Table, entry: &Entry) {
    let Some(key) = field(entry, "k") else { return };
    match field(entry, "v").filter(|value| value != b"gone") {
        Some(value) => table.insert(key, value),
        None => table.remove(&key),
    };
}

fn entries(node: &Node) -> Vec<Entry> {
    read(&node.state, &node.store, "s", None, false)
}

fn table(node: &Node) -> Table {
    let mut table = Table::new();
    entries(node).iter().for_each(|entry| fold(&mut table, entry));
    table
}

fn values(node: &Node) -> Vec<String> {
    entries(node).iter().map(|entry| String::from_utf8(field(entry, "v").unwrap()).unwrap()).collect()
}

fn info(node: &Node) -> CompactionInfo {
    *node.state.key_field_info(&name("s")).unwrap().compaction.unwrap()
}

fn length(node: &Node) -> u64 {
    node.state.key_summary(&name("s")).unwrap().length
}

/// Appends without firing timers, in few log entries.
fn append_all(node: &mut Node, fields: impl Iterator<Item = String>) {
    let appends: Vec<_> = fields.map(|fields| redis_command(0, &format!("XADD s * {fields}"))).collect();
    for operations in appends.chunks(1_000) {
        let batch = Batch { operations: operations.to_vec(), guards: Vec::new(), mode: BatchMode::ContinueOnError };
        node.apply(batch.into()).outcome.unwrap();
    }
}

fn is_cleaning(node: &Node) -> bool {
    node.state.timers().any(|(_, timer)| matches!(timer, Timer::Cleaning(_) | Timer::KeyIndex(_)))
}

/// Fires timers until the cleaner has examined everything.
fn settle(node: &mut Node) {
    for _ in 0..1_000 {
        if !is_cleaning(node) {
            return;
        }
        node.wait(500);
    }
    panic!("the cleaner does not finish");
}

fn rows_of_kind(node: &Node, kind: u8) -> usize {
    node.store.rows.keys().filter(|key| key.as_bytes()[0] == kind).count()
}

const OBSOLETE_IDS: u8 = 39;
const BLOCK_INDEX: u8 = 4;

/// A stream whose first pass has listed obsolete entries, and deleted none. Each of its 20,000 keys has the values 0, 1 and 2.
fn in_a_pass() -> Node {
    static NODE: LazyLock<Node> = LazyLock::new(begin_a_pass);
    NODE.clone()
}

fn begin_a_pass() -> Node {
    let mut node = Node::new();
    node.run("XKEYFIELD s k MKSTREAM");
    append_all(&mut node, (0..60_000).map(|n| format!("k {} v {}", n % 20_000, n / 20_000)));
    settle(&mut node);
    node.run("XCOMPACT s KEEP 1");
    node.wait(10);
    node.restart();
    assert!(0 < rows_of_kind(&node, OBSOLETE_IDS) && length(&node) == 60_000);
    node
}

#[test]
fn a_reader_ends_with_the_current_state_while_keys_change_and_the_cleaner_runs() {
    const KEYS: u64 = 20_000;
    let (mut node, mut random) = (Node::new(), Random::new(1));
    node.run("XKEYFIELD s k MKSTREAM; XCOMPACT s KEEP 1 TOMBSTONE v gone LIFETIME 60000");
    let mut expected = Table::new();
    let mut update = |node: &mut Node, count: u64| {
        let updates = (0..count).map(|_| {
            // A quarter of the entries have the same key.
            let key = if random.once_in(4) { 0 } else { random.below(KEYS) }.to_string();
            let value = if random.once_in(20) { "gone".to_owned() } else { random.below(1_000).to_string() };
            expected.insert(key.clone().into_bytes(), value.clone().into_bytes());
            format!("k {key} v {value}")
        });
        append_all(node, updates);
    };
    update(&mut node, 70_000);
    let (mut seen, mut after) = (Table::new(), EntryId::MIN);
    for round in 0.. {
        let page = node.run(&format!("XRANGE s ({after} + COUNT 1500")).entries;
        for entry in page.iter().flatten() {
            fold(&mut seen, entry);
            after = entry.id;
        }
        if round < 25 {
            update(&mut node, 1_000);
        } else if page.is_empty() {
            break;
        }
        node.wait(10);
        node.store.checkpoint(&mut node.state);
        if round % 10 == 3 {
            node.state = node.store.restore();
        }
    }
    assert!(20_000 < info(&node).deleted, "the cleaner must run while the reader reads");
    settle(&mut node);
    assert_eq!(length(&node), expected.len() as u64);
    expected.retain(|_, value| value != b"gone");
    assert!(seen == expected && table(&node) == expected);

    node.wait(70_000);
    node.restart();
    assert_eq!(length(&node), expected.len() as u64);
    assert!(table(&node) == expected);
    for key in (0..KEYS).step_by(50).map(|key| key.to_string().into_bytes()) {
        let history = read(&node.state, &node.store, "s", Some(&key), false);
        assert!(history.iter().map(|entry| field(entry, "v")).eq(expected.get(&key).cloned().map(Some)));
    }
}

#[test]
fn a_key_whose_last_entry_is_deleted_during_a_pass_keeps_the_one_before() {
    let mut node = in_a_pass();
    let ids: Vec<_> = entries(&node)[40_000..].iter().step_by(100).map(|entry| entry.id).collect();
    node.apply(DeleteEntries { stream: name("s"), ids, references: References::Keep }.into()).outcome.unwrap();
    node.restart();
    settle(&mut node);
    assert_eq!(length(&node), 20_000);
    let value_of = |key: u64| if key.is_multiple_of(100) { "1" } else { "2" };
    assert!(table(&node) == (0..20_000).map(|key| (key.to_string().into(), value_of(key).into())).collect());
}

#[test]
fn a_group_that_is_created_during_a_pass_misses_nothing() {
    let mut node = in_a_pass();
    node.apply(redis_command(0, "XGROUP CREATE s g 0")).outcome.unwrap();
    (0..20).for_each(|_| node.wait(500));
    assert_eq!((length(&node), info(&node).waits_for), (60_000, Some("g".parse().unwrap())));
    let mut received = 0;
    while let delivered @ 1.. = node.run("XREADGROUP GROUP g c COUNT 10000 NOACK STREAMS s >").entries.len() {
        received += delivered;
        node.wait(60_000);
    }
    settle(&mut node);
    assert_eq!((received, length(&node), info(&node).waits_for), (60_000, 20_000, None));
}

#[test]
fn other_settings_end_a_pass_and_free_its_list() {
    for (request, length_after) in [("XCOMPACT s OFF", 60_000), ("XCOMPACT s KEEP 2", 40_000), ("XTRIM s MAXLEN 5", 5)]
    {
        let mut node = in_a_pass();
        node.apply(redis_command(0, request)).outcome.unwrap();
        settle(&mut node);
        node.restart();
        assert_eq!((length(&node), rows_of_kind(&node, OBSOLETE_IDS)), (length_after, 0), "{request}");
    }
}

#[test]
fn sparse_blocks_are_joined() {
    let mut node = Node::new();
    node.run("XKEYFIELD s k MKSTREAM");
    // One entry of each block stays.
    append_all(&mut node, (0..30_000).map(|n| format!("k {} v {n}", if n % 100 == 0 { n } else { 1 })));
    node.restart();
    node.run("XCOMPACT s KEEP 1");
    settle(&mut node);
    let expected = table(&node);
    node.restart();
    node.store.sweep(usize::MAX);
    assert_eq!(length(&node), 301);
    // Three full blocks, the open one, and the pages of the index.
    assert!(rows_of_kind(&node, BLOCK_INDEX) <= 7, "{}", rows_of_kind(&node, BLOCK_INDEX));
    assert!(table(&node) == expected && expected.len() == 301);
}

#[test]
fn the_lifetime_of_a_tombstone_begins_when_the_earlier_entries_are_gone() {
    let mut node = Node::new();
    node.run("XKEYFIELD s k MKSTREAM; XCOMPACT s KEEP 1 TOMBSTONE v gone LIFETIME 8000; XGROUP CREATE s g 0");
    node.run("XADD s 1 k a v 1; XADD s 2 k a v gone; XADD s 3 k b v 2; XADD s 4 v gone");
    node.run("XREADGROUP GROUP g c STREAMS s >; XACK s g 2 3 4");
    (0..10).for_each(|_| node.wait(60_000));
    assert_eq!(values(&node), ["1", "gone", "2", "gone"], "the pending entry would bring the key back");
    node.run("XACK s g 1");
    node.wait(60_000);
    node.wait(7_900);
    assert_eq!(values(&node), ["gone", "2", "gone"]);
    assert_eq!(
        refusal(&mut node, "XADD s IFKEYLAST 0 * k a"),
        Refusal::KeyLastIdDiffers { last_id: EntryId::new(2, 0) }
    );
    node.wait(1_200);
    assert_eq!(values(&node), ["2", "gone"], "an entry without a key stays");
    node.run("XADD s IFKEYLAST 0 * k a v 3");
}

#[test]
fn a_stream_near_its_capacity_is_cleaned_without_a_pause() {
    let mut node = Node::new();
    node.run("XKEYFIELD s k MKSTREAM; XCOMPACT s KEEP 1; XCAPACITY s MAXLEN 100");
    // `run` fails at a refusal.
    (0..2_000).for_each(|n| drop(node.run(&format!("XADD s * k {} v {n}", n % 60))));
}

#[test]
fn a_full_stream_gets_room_a_second_after_its_group_has_caught_up() {
    let mut node = Node::new();
    node.run("XKEYFIELD s k MKSTREAM; XCOMPACT s KEEP 1; XCAPACITY s MAXLEN 100; XGROUP CREATE s g 0; XGROUP CREATE s busy 0");
    (0..100).for_each(|n| drop(node.run(&format!("XADD s * k {}", n.min(1)))));
    node.run("XREADGROUP GROUP busy c STREAMS s >; XREADGROUP GROUP g c COUNT 1 NOACK STREAMS s >");
    (0..20).for_each(|_| node.wait(40_000));
    assert_eq!((length(&node), info(&node).waits_for), (100, Some("g".parse().unwrap())));
    node.run("XREADGROUP GROUP g c NOACK STREAMS s >");
    node.wait(1_010);
    assert_eq!((length(&node), info(&node).waits_for), (100, Some("busy".parse().unwrap())));
    node.run("XGROUP DESTROY s busy");
    node.wait(1_010);
    assert_eq!(length(&node), 2);
}

#[test]
fn a_reader_learns_of_trims_but_not_of_compaction() {
    let mut node = Node::new();
    node.run("XKEYFIELD s k MKSTREAM; XCOMPACT s KEEP 1; XADD s 1 k a; XADD s 2 k a; XADD s 3 k a; XADD s 4 k b");
    settle(&mut node);
    let trimmed_id = |node: &mut Node| {
        node.restart();
        let Command::Query(query) = redis_command(0, "XREAD STREAMS s 1") else { panic!() };
        let mut plan = node.state.plan_query(&query, node.now_ms, 0).unwrap();
        plan.note_trims(&node.state, &query);
        let (Answer::Read(found), _) = plan.run(&node.store, 0).unwrap() else { panic!() };
        found[0].trimmed_id
    };
    assert_eq!((length(&node), trimmed_id(&mut node)), (2, None));
    node.run("COPY s t; RENAME t s; XCOMPACT s OFF");
    assert_eq!(trimmed_id(&mut node), None);
    node.run("XTRIM s MAXLEN 1");
    assert!(trimmed_id(&mut node).is_some());
}

#[test]
fn what_would_lose_the_last_entries_of_keys_is_refused() {
    let mut node = Node::new();
    let is_invalid = |node: &mut Node, request| matches!(refusal(node, request), Refusal::InvalidArgument { .. });
    node.run("XDEFAULTS SET s RETENTION MAXLEN 1 KEYFIELD k; XADD s * k a v 1");
    assert!(is_invalid(&mut node, "XCOMPACT s KEEP 1"));
    node.run("XDEFAULTS SET s RETENTION NONE; XDEFAULTS APPLY s 0; XCOMPACT s KEEP 1; XADD s * k b v 2");
    for request in ["XKEYFIELD s v", "XGROUP QUEUE s g DELETEFINISHED", "XCOMPACT s KEEP 1 TOMBSTONE k a"] {
        assert!(is_invalid(&mut node, request), "{request}");
    }
    for request in ["XADD s MAXLEN 1 * k c v 3", "XADD s MINID ~ 99999999999999 * k c v 3"] {
        assert!(is_invalid(&mut node, request), "{request}");
    }
    node.run("XGROUP CREATE jobs g 0 MKSTREAM");
    for request in ["XGROUP POLICY jobs g DEADLETTER s", "XGROUP QUEUE jobs g DEADLETTER s"] {
        assert!(is_invalid(&mut node, request), "{request}");
    }
    node.run("XDEFAULTS SET job* POLICY LEASE 100 DEADLETTER s");
    assert!(is_invalid(&mut node, "XGROUP CREATE jobs other 0"));
    let Ok(Reply::DefaultsApplied(applied)) = node.run("XDEFAULTS APPLY job* 0").outcome else { panic!() };
    assert!(applied.changes.len() == 1 && applied.changes[0].problem.is_some(), "{applied:?}");
    node.run("XDEFAULTS DEL job*");
    let retention = Some(Retention { max_length: Some(1), ..Retention::default() });
    let (stream, idempotency_duration_s, idempotency_keys_max) = (name("s"), None, None);
    let configure =
        ConfigureStream { stream, create_stream: false, idempotency_duration_s, idempotency_keys_max, retention };
    node.apply(configure.into()).outcome.unwrap_err();
    let offload = Offload::Configure(name("s"), LocalLimits { max_bytes: Some(0), max_age_ms: None });
    node.apply(offload.clone().into()).outcome.unwrap_err();
    node.run("XDEFAULTS SET s RETENTION MAXLEN 1 OFFLOAD KEEPBYTES 0 KEYFIELD v");
    let Ok(Reply::DefaultsApplied(applied)) = node.run("XDEFAULTS APPLY s 0").outcome else { panic!() };
    assert!(applied.changes.len() == 3 && applied.changes.iter().all(|change| change.problem.is_some()), "{applied:?}");
    node.wait(5_000);
    assert_eq!(values(&node), ["1", "2"]);

    node.run("XGROUP QUEUE jobs g DELETEFINISHED; XKEYFIELD jobs k");
    assert!(is_invalid(&mut node, "XCOMPACT jobs KEEP 1"));

    node.run("XCOMPACT s OFF");
    node.apply(offload.into()).outcome.unwrap();
    assert!(is_invalid(&mut node, "XCOMPACT s KEEP 1"));
}

#[test]
fn copies_renamed_streams_and_undone_mistakes_stay_compacted() {
    let cases = [("COPY s t; DEL s; RENAME t s", false), ("DEL s", true), ("XTRIM s MAXLEN 0", true)];
    for (requests, is_undone) in cases {
        let mut node = Node::new();
        node.run("XKEYFIELD s k MKSTREAM; XCOMPACT s KEEP 1; XADD s * k a v 1; XADD s * k b v 2");
        let index = node.run(requests).index;
        node.run("XADD s * k a v 3");
        if is_undone {
            assert_eq!(node.undo(index), Ok(true));
        }
        settle(&mut node);
        assert_eq!(values(&node), ["2", "3"], "{requests}");
    }
}

#[test]
fn an_undo_says_that_it_cannot_restore_the_compaction() {
    let mut node = Node::new();
    node.run("XKEYFIELD s k MKSTREAM; XCOMPACT s KEEP 1; XADD s * k a v 1; XADD s * k b v 1");
    let mistake = node.run("DEL s").index;
    node.run("XKEYFIELD s v MKSTREAM");
    assert_eq!(node.undo(mistake), Ok(true));
    settle(&mut node);
    assert!(node.problems.iter().any(|problem| problem.contains("no longer compacted")), "{:?}", node.problems);
    assert_eq!(length(&node), 2);
}

#[test]
fn an_undo_says_that_keys_with_expired_tombstones_may_return() {
    let mut node = Node::new();
    node.run("XKEYFIELD s k MKSTREAM; XCOMPACT s KEEP 1 TOMBSTONE v gone LIFETIME 1; XADD s * k a v 1");
    let mistake = node.run("XTRIM s MAXLEN 0").index;
    node.run("XADD s * k a v gone");
    (0..3).for_each(|_| node.wait(2_000));
    node.run("XCOMPACT s OFF");
    assert_eq!(node.undo(mistake), Ok(true));
    assert!(node.problems.iter().any(|problem| problem.contains("tombstones have expired")), "{:?}", node.problems);
}

#[test]
fn health_names_only_a_group_that_holds_the_cleaner_up() {
    let mut node = Node::new();
    node.run("XKEYFIELD s k MKSTREAM; XCOMPACT s KEEP 1");
    append_all(&mut node, (0..2_000).map(|n| format!("k {n} v 0")));
    settle(&mut node);
    let holding = |node: &mut Node| {
        (0..10).for_each(|_| node.wait(40_000));
        let found = node.state.doubtful_groups(9, node.now_ms).holding_cleaner;
        found.into_iter().map(|report| report.group.to_string()).collect::<Vec<_>>()
    };
    node.run("XGROUP CREATE s abandoned 0; XGROUP CREATE s working $");
    assert_eq!(holding(&mut node), [""; 0]);
    append_all(&mut node, (0..5_000).map(|n| format!("k {} v 1", n % 2_000)));
    node.run("XREADGROUP GROUP working c NOACK STREAMS s >");
    assert_eq!(holding(&mut node), ["abandoned"]);
    node.run("XGROUP DESTROY s abandoned");
    settle(&mut node);
    assert_eq!((holding(&mut node).len(), length(&node)), (0, 2_000));
}
