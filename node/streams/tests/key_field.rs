//! The key index at sizes that the [model](crate::model) does not reach, and with the features that it lacks. A scan of the stream is
//! the reference.
#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "in a test a panic is a failure")]

use std::collections::BTreeMap;
use std::sync::Arc;

use millstream_streams::*;

use crate::merges::node::{Node, Undo};
use crate::model::random::Random;
use crate::support::{Store, redis_command};

pub(crate) fn name(stream: &str) -> StreamName {
    stream.parse().unwrap()
}

/// All entries of a stream, or those of a key, read in pages.
pub(crate) fn read(state: &State, blocks: &dyn Blocks, stream: &str, key: Option<&[u8]>, reverse: bool) -> Vec<Entry> {
    let (start, end, key) = (EntryId::MIN, EntryId::MAX, key.map(KeyHash::of));
    let mut query = RangeQuery { stream: name(stream), start, end, reverse, count: 700, key };
    state.check_history(&query).unwrap();
    let mut entries = Vec::new();
    loop {
        let page = state.range(&query).run(blocks, usize::MAX).unwrap();
        entries.extend(page.entries);
        if !page.more {
            return entries;
        }
        let last_id = entries.last().unwrap().id;
        if reverse {
            query.end = last_id.prev().unwrap();
        } else {
            query.start = last_id.next().unwrap();
        }
    }
}

/// Compares the history of each key with a scan, and also that of the keys up to `keys` that have no entries.
pub(crate) fn assert_indexed(state: &State, blocks: &dyn Blocks, stream: &str, keys: u64) {
    let mut expected: BTreeMap<_, _> = (0..keys).map(|key| (key.to_string().into_bytes(), Vec::new())).collect();
    for entry in read(state, blocks, stream, None, false) {
        if let Some((_, key)) = entry.fields.clone().iter().find(|(field, _)| *field == b"k") {
            expected.entry(key.to_vec()).or_default().push(entry);
        }
    }
    for (key, mut entries) in expected {
        assert!(read(state, blocks, stream, Some(&key), false) == entries, "key {}", key.escape_ascii());
        entries.reverse();
        assert!(read(state, blocks, stream, Some(&key), true) == entries, "key {}", key.escape_ascii());
    }
}

fn fill(node: &mut Node, stream: &str, entries: u64, keys: u64) {
    (0..entries).for_each(|n| drop(node.run(&format!("XADD {stream} * k {} n {n}", n % keys))));
}

/// Fires timers until no index has work.
fn settle(node: &mut Node) {
    while node.state.timers().any(|(_, timer)| matches!(timer, Timer::KeyIndex(_))) {
        node.wait(100);
    }
}

fn restart(node: &mut Node) {
    node.store.checkpoint(&mut node.state);
    node.store.check(&node.state);
    node.state = node.store.restore();
}

pub(crate) fn refusal(node: &mut Node, request: &str) -> Refusal {
    node.apply(redis_command(0, request)).outcome.unwrap_err()
}

#[test]
fn the_index_follows_appends_deletions_trims_and_restarts() {
    const KEYS: u64 = 400;
    for seed in 1..=3 {
        let (mut node, mut random) = (Node::new(), Random::new(seed));
        node.run("XKEYFIELD s k MKSTREAM; XGROUP CREATE s g 0");
        let mut ids = Vec::new();
        for step in 1..=12_000 {
            // A third of the entries have the same key.
            let key = if random.once_in(3) { 0 } else { random.below(KEYS) };
            let length = node.state.key_summary(&name("s")).unwrap().length;
            let request = match random.below(2_000) {
                0 => format!("XTRIM s MAXLEN {}", length - length / 4),
                1 => format!("XTRIM s MAXLEN {} ACKED", length / 2),
                2..6 => "XREADGROUP GROUP g c COUNT 3 STREAMS s >".to_owned(),
                6..10 => "XREADGROUP GROUP g c COUNT 300 NOACK STREAMS s >".to_owned(),
                10..20 => format!("XERASE s {}", random.between(1, KEYS)),
                20..200 if !ids.is_empty() => format!("XDEL s {}", random.pick(&ids)),
                200..250 => "XADD s * other 1".to_owned(),
                _ => format!("XADD s * k {key}"),
            };
            if let Ok(Reply::Appended(appended)) = node.run(&request).outcome {
                ids.push(appended.id);
            }
            if random.once_in(100) {
                node.store.checkpoint(&mut node.state);
            }
            if step % 2_000 == 0 {
                restart(&mut node);
                assert_indexed(&node.state, &node.store, "s", KEYS);
            }
        }
        // A replica without checkpoints has the same rows.
        let mut other = State::before_first_entry();
        for (proposal, index) in node.log.iter().zip(1..) {
            other.apply(index, &proposal.encode(), &NoBlocks, false).unwrap();
        }
        assert!(other.all_rows(&NoBlocks) == node.state.all_rows(&node.store), "seed {seed}");
    }
}

#[test]
fn an_existing_stream_is_indexed_in_steps_while_it_changes() {
    let mut node = Node::new();
    fill(&mut node, "s", 45_000, 45_000);
    let ids: Vec<_> = read(&node.state, &node.store, "s", None, false).iter().map(|entry| entry.id).collect();
    node.run("XKEYFIELD s k");
    let mut progress = Vec::new();
    while let Some(indexed) = node.state.key_field_info(&name("s")).unwrap().indexed {
        for request in ["XHISTORY s 1", "XERASE s 1", "XADD s IFKEYLAST 0 * k new"] {
            assert!(matches!(refusal(&mut node, request), Refusal::Indexing { .. }), "{request}");
        }
        let (early, late) = (ids[5 + progress.len()], ids[44_000 - progress.len()]);
        node.apply(redis_command(0, &format!("XDEL s {early} {late}"))).outcome.unwrap();
        node.apply(redis_command(0, "XADD s * k 1")).outcome.unwrap();
        progress.push(indexed);
        restart(&mut node);
        node.wait(100);
    }
    progress.dedup();
    assert_eq!(progress, [0, 10_000, 20_000, 30_000, 40_000]);
    assert_indexed(&node.state, &node.store, "s", 45_000);
}

#[test]
fn the_pages_of_trimmed_entries_and_of_a_removed_index_are_freed() {
    let mut node = Node::new();
    node.run("XKEYFIELD s k MKSTREAM");
    let index_bytes = |node: &Node| node.state.key_field_info(&name("s")).unwrap().index_bytes;
    fill(&mut node, "s", 5_000, 5_000);
    assert!(50_000 < index_bytes(&node));
    node.run("XTRIM s MAXLEN 10");
    settle(&mut node);
    assert!(index_bytes(&node) < 13_000, "at most one block");
    node.apply(redis_command(0, "XADD s IFKEYLAST 0 * k 1")).outcome.expect("the key has no entry any more");

    fill(&mut node, "s", 1_000, 10);
    restart(&mut node);
    node.apply(SetKeyField { stream: name("s"), field: "".into(), create_stream: false }.into()).outcome.unwrap();
    restart(&mut node);
    node.store.sweep(usize::MAX);
    assert!(node.store.rows.keys().all(|key| ![35, 36].contains(&key.as_bytes()[0])));
    assert!(matches!(refusal(&mut node, "XHISTORY s 1"), Refusal::NoKeyField { .. }));
}

#[test]
fn copies_and_renamed_streams_have_their_own_index() {
    let mut node = Node::new();
    node.run("XKEYFIELD s k MKSTREAM");
    fill(&mut node, "s", 1_000, 30);
    restart(&mut node);
    node.run("COPY s copy; RENAME s renamed; XERASE renamed 3");
    fill(&mut node, "renamed", 400, 2);
    settle(&mut node);
    restart(&mut node);
    for stream in ["copy", "renamed"] {
        assert_indexed(&node.state, &node.store, stream, 30);
    }
    assert_eq!([node.run("XHISTORY copy 3").entries.len(), node.run("XHISTORY renamed 3").entries.len()], [34, 0]);
}

#[test]
fn an_undo_restores_the_index_but_no_erased_key() {
    for mistake in ["DEL s", "XTRIM s MAXLEN 100"] {
        let mut node = Node::new();
        node.run("XKEYFIELD s k MKSTREAM");
        fill(&mut node, "s", 900, 30);
        let index = node.run(mistake).index;
        node.run("XKEYFIELD s k MKSTREAM; XADD s * k 5; XERASE s 7");
        assert_eq!(node.undo(index), Ok(true));
        assert_indexed(&node.state, &node.store, "s", 30);
        let lengths = [5, 6, 7].map(|key| node.run(&format!("XHISTORY s {key}")).entries.len());
        assert_eq!(lengths, [31, 30, 0], "{mistake}");
    }
}

#[test]
fn an_erasure_during_an_undo_is_repeated_for_the_entries_before_it() {
    let mut node = Node::new();
    node.run("XKEYFIELD s k MKSTREAM; XADD s * k a; XADD s * k b");
    let mistake = node.run("XTRIM s MAXLEN 0").index;
    node.run("XADD s * k a");
    let mut undo = Undo::plan(&node, undo::Selection::Command, mistake).unwrap();
    let operations = ["XERASE s a", "XADD s * k a type erased"].map(|it| redis_command(0, it)).into();
    node.apply(Batch { operations, guards: Vec::new(), mode: BatchMode::AllOrNothing }.into()).outcome.unwrap();
    let marker = node.run("XHISTORY s a").entries;
    while !undo.is_merged() {
        undo.step(&mut node).unwrap();
    }
    undo.finish(&mut node);
    assert_eq!((node.run("XHISTORY s a").entries, node.run("XHISTORY s b").entries.len()), (marker, 1));
}

#[test]
fn an_undo_returns_no_kept_fields_of_an_erased_key() {
    let mut node = Node::new();
    node.run("XKEYFIELD s k MKSTREAM; XGROUP CREATE s g 0; XGROUP POLICY s g LEASE 60000; XADD s 1 k a; XADD s 2 k b");
    let mistake = node.run("XREADGROUP GROUP g c STREAMS s >; XTRIM s MAXLEN 0; XGROUP DESTROY s g").index;
    node.run("XERASE s a");
    assert_eq!(node.undo(mistake), Ok(true));
    let pending = node.run("XREADGROUP GROUP g c STREAMS s 0").entries;
    assert_eq!(pending.iter().flatten().map(|entry| entry.id.ms).collect::<Vec<_>>(), [2]);
}

#[test]
fn a_long_history_is_erased_in_steps() {
    let mut node = Node::new();
    node.run("XKEYFIELD s k MKSTREAM; XGROUP CREATE s g 0");
    fill(&mut node, "s", 3_000, 2);
    node.run("XREADGROUP GROUP g c COUNT 2 STREAMS s >");
    for (erased, more) in [(1_000, true), (500, false), (0, false)] {
        assert_eq!(node.run("XERASE s 1").outcome, Ok(KeyErased { erased, more }.into()));
        restart(&mut node);
        assert_indexed(&node.state, &node.store, "s", 2);
    }
    assert_eq!(node.state.pending_summary(&name("s"), &GroupName::new("g").unwrap()).unwrap().count, 1);
}

#[test]
fn a_batch_of_events_is_stored_whole_or_not_at_all() {
    let mut node = Node::new();
    node.run("XKEYFIELD s k MKSTREAM; XADD s 1 k a");
    for mode in [BatchMode::AllOrNothing, BatchMode::Transaction { wants_more: Vec::new() }] {
        let operations = ["XADD s 2 k b", "XADD s IFKEYLAST 0 3 k a"].map(|it| redis_command(0, it)).into();
        let refused = node.apply(Batch { operations, guards: Vec::new(), mode }.into()).outcome;
        assert_eq!(refused, Err(Refusal::KeyLastIdDiffers { last_id: EntryId::new(1, 0) }.of_operation(1)));
        assert_eq!(node.run("XHISTORY s b").entries, []);
    }
}

#[test]
fn a_retry_with_an_idempotency_key_returns_the_first_result() {
    let mut node = Node::new();
    node.run("XKEYFIELD s k MKSTREAM");
    let request = "XADD s IDMP shop 1 IFKEYLAST 0 * k a";
    let Ok(Reply::Appended(first)) = node.run(request).outcome else { panic!() };
    assert_eq!(node.run(request).outcome, Ok(Appended { duplicate: true, ..first }.into()));
}

struct WithSegments<'a>(&'a Store, BTreeMap<SegmentId, Arc<[Block]>>);

impl Blocks for WithSegments<'_> {
    fn get(&self, key: BlockKey, entries: u32) -> Result<Arc<Block>, BlockError> {
        self.0.get(key, entries)
    }

    fn segment(&self, segment: SegmentRef, _: Option<SegmentId>) -> Result<Arc<[Block]>, BlockError> {
        Ok(self.1[&segment.id].clone())
    }
}

#[test]
fn offloaded_entries_stay_in_the_index() {
    let mut node = Node::new();
    node.run("XKEYFIELD s k MKSTREAM; XADD s 1 k old");
    fill(&mut node, "s", 1_000, 30);
    node.apply(Offload::Configure(name("s"), LocalLimits { max_bytes: Some(0), max_age_ms: None }).into());
    let mut objects: BTreeMap<_, Arc<[Block]>> = BTreeMap::new();
    for task in node.state.plan_offloads(node.now_ms, OffloadOptions { segment_bytes: 0, loaded_ms: 0 }) {
        let OffloadTask::Upload(plan) = task else { panic!() };
        let id = SegmentId { deadline_ms: u64::MAX, random: objects.len() as u64 };
        objects.insert(id, plan.read(&node.store).unwrap().into());
        node.apply(Offload::Record(plan.stream, plan.range, id).into()).outcome.unwrap();
    }
    assert!(limits::HISTORY_SEGMENTS_MAX < objects.len());
    restart(&mut node);
    // A condition reads no segment.
    node.run("XADD s IFKEYLAST 1 * k old");
    assert!(matches!(refusal(&mut node, "XKEYFIELD s n"), Refusal::InvalidArgument { .. }));

    let mut erased = 0;
    while erased < 34 {
        match node.apply(redis_command(0, "XERASE s 3")).outcome {
            Err(Refusal::Offloaded(segment)) => drop(node.apply(Offload::load(segment, &objects[&segment.id]).into())),
            Ok(Reply::KeyErased(step)) if 0 < step.erased => erased += step.erased,
            other => panic!("{other:?}"),
        }
    }
    let blocks = WithSegments(&node.store, objects);
    assert_indexed(&node.state, &blocks, "s", 30);
    assert_eq!(read(&node.state, &blocks, "s", Some(b"3"), false), []);
}

#[test]
fn the_rows_of_a_snapshot_lack_deleted_entries() {
    let mut node = Node::new();
    node.run("XADD s 1 f trimmed; XADD s 2 f kept; XADD s 3 f deleted; XADD s 4 f last");
    restart(&mut node);
    node.run("XDEL s 3; XTRIM s MAXLEN 2");
    let rows = node.state.all_rows(&node.store).unwrap();
    let has = |text: &str| rows.iter().any(|(_, row)| row.windows(text.len()).any(|it| it == text.as_bytes()));
    assert_eq!(["trimmed", "kept", "deleted", "last"].map(has), [false, true, false, true]);
}

/// Counts the blocks that are read.
struct Counted<'a>(&'a Store, std::cell::Cell<u64>);

impl Blocks for Counted<'_> {
    fn get(&self, key: BlockKey, entries: u32) -> Result<Arc<Block>, BlockError> {
        self.1.set(self.1.get() + 1);
        self.0.get(key, entries)
    }
}

#[test]
fn only_the_first_lookup_passes_over_deleted_entries() {
    let mut node = Node::new();
    node.run("XKEYFIELD s k MKSTREAM");
    // Ids that differ much fill many pages.
    let id = |n: u64| EntryId::new(n << 40, u64::MAX / 2);
    (1..=8_000).for_each(|n| drop(node.run(&format!("XADD s {} k 0", id(n)))));
    settle(&mut node);
    restart(&mut node);
    let before = node.state.clone();
    // It fires no timer, so no sweep removes the records.
    let delete = |node: &mut Node, numbers: std::ops::RangeInclusive<u64>| {
        let (ids, references) = (numbers.map(id).collect(), References::Keep);
        node.apply(DeleteEntries { stream: name("s"), ids, references }.into()).outcome.unwrap();
    };
    let look_up = |state: &State, store: &Store, start: EntryId, reverse: bool| {
        let (blocks, key) = (Counted(store, 0.into()), Some(KeyHash::of(b"0")));
        let query = RangeQuery { stream: name("s"), start, end: EntryId::MAX, reverse, count: 1, key };
        (state.range(&query).run(&blocks, usize::MAX).unwrap().entries[0].id, blocks.1.get())
    };
    delete(&mut node, 2..=3_000);
    for (deleted, last) in [(6_001..=8_000, 6_000), (4_001..=6_000, 4_000)] {
        delete(&mut node, deleted);
        for (start, reverse, expected) in [(EntryId::MIN, true, id(last)), (id(2), false, id(3_001))] {
            assert_eq!(look_up(&node.state, &node.store, start, reverse).0, expected);
            let (found, blocks) = look_up(&node.state, &node.store, start, reverse);
            assert_eq!(found, expected);
            assert!(blocks <= 4, "{blocks}");
        }
    }
    // A clone from before the deletions still has the entries.
    assert_eq!(look_up(&before, &node.store, EntryId::MIN, true).0, id(8_000));
    assert_eq!(look_up(&before, &node.store, id(2), false).0, id(2));
    assert_indexed(&node.state, &node.store, "s", 1);
    restart(&mut node);
    let (_, blocks) = look_up(&node.state, &node.store, EntryId::MIN, true);
    assert!(10 < blocks, "without the cache, the lookup reads only {blocks} blocks");
}
