//! A node loads blocks on another thread before it applies a command. The command must then need no other block.
#![allow(clippy::unwrap_used, reason = "in a test a panic is a failure")]

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::sync::Arc;

use millstream_streams::{
    Block, BlockError, BlockKey, Blocks, Command, ConfigureStream, FireTimers, Proposal, Retention, State,
};

use crate::support::{Store, redis_command};

/// Records which blocks are read.
struct Recording<'a>(&'a Store, RefCell<BTreeSet<BlockKey>>);

impl Blocks for Recording<'_> {
    fn get(&self, key: BlockKey, entries: u32) -> Result<Arc<Block>, BlockError> {
        self.1.borrow_mut().insert(key);
        self.0.get(key, entries)
    }
}

fn apply(state: &mut State, at_ms: u64, command: Command, blocks: &dyn Blocks) {
    let proposal = Proposal { at_ms, request: None, command, bytes_max: 0, users_at: 0 }.encode();
    state.apply(state.applied_index() + 1, &proposal, blocks, false).unwrap().outcome.unwrap();
}

/// The stream `s` has the ids 1 to 2,000 in stored blocks, and the first 1,000 are pending.
fn stored_stream() -> (State, Store) {
    let mut state = State::new();
    let mut store = Store::default();
    let appends = (1..=2_000).map(|id| format!("XADD s {id} f v"));
    for request in
        appends.chain(["XGROUP CREATE s g 0", "XREADGROUP GROUP g c COUNT 1000 STREAMS s >"].map(String::from))
    {
        apply(&mut state, 0, redis_command(0, &request), &store);
    }
    store.checkpoint(&mut state);
    (state, store)
}

/// Returns the blocks that are read ahead, and those that the command reads.
fn blocks_read(state: &mut State, store: &Store, at_ms: u64, command: Command) -> [BTreeSet<BlockKey>; 2] {
    let [ahead, needed] = [(); 2].map(|()| Recording(store, RefCell::default()));
    state.read_ahead([&command].into_iter(), at_ms).run(&ahead, usize::MAX).unwrap();
    apply(state, at_ms, command, &needed);
    [ahead, needed].map(|recording| recording.1.into_inner())
}

#[test]
fn trims_and_deletions_read_only_blocks_that_were_read_ahead() {
    for request in [
        "XDEL s 5 700 1500",
        "XDELEX s DELREF IDS 2 5 700",
        "XACKDEL s g IDS 2 5 700",
        "XTRIM s MAXLEN 1234",
        "XTRIM s MINID 777",
        "XTRIM s MAXLEN 1234 DELREF",
        "XTRIM s MINID 777 ACKED",
        "XADD s MAXLEN 1234 * f v",
    ] {
        let (mut state, store) = stored_stream();
        let [ahead, needed] = blocks_read(&mut state, &store, 0, redis_command(0, request));
        assert!(!needed.is_empty() && needed.is_subset(&ahead), "{request} needs {needed:?}, not {ahead:?}");
        assert!(ahead.len() <= needed.len() + 1, "{request} reads {} blocks ahead for {}", ahead.len(), needed.len());
    }
}

#[test]
fn a_stream_within_its_limit_reads_nothing_ahead() {
    let (mut state, store) = stored_stream();
    let [ahead, _] = blocks_read(&mut state, &store, 0, redis_command(0, "XADD s MAXLEN 2001 * f v"));
    assert_eq!(ahead, BTreeSet::new());
}

#[test]
fn a_retention_reads_only_blocks_that_were_read_ahead() {
    let (mut state, store) = stored_stream();
    let configure = ConfigureStream {
        stream: "s".parse().unwrap(),
        create_stream: false,
        idempotency_duration_s: None,
        idempotency_keys_max: None,
        retention: Some(Retention { max_age_ms: Some(9_223), ..Retention::default() }),
    };
    apply(&mut state, 0, configure.into(), &store);
    let timers = state.timers().map(|(_, timer)| timer.clone()).collect();
    let [ahead, needed] = blocks_read(&mut state, &store, 10_000, FireTimers::new(timers).into());
    assert!(!needed.is_empty());
    assert_eq!(ahead, needed);
}
