//! Behind the backlog of a group that reorders entries, only the replies need the stored bodies.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use millstream_streams::limits::RECENT_BODIES;
use millstream_streams::*;

use crate::jobs::names;
use crate::support::{Store, redis_command};

/// Three such entries fill a block.
const JOB_BYTES: usize = 3_500;

/// A store with a cache of outlines and of the newest bodies, as a node has. It counts the bodies that it reads.
#[derive(Default)]
struct Caching {
    store: Store,
    keeps_outlines: bool,
    outlines: RefCell<BTreeMap<BlockKey, Outline>>,
    cached: RefCell<BTreeSet<BlockKey>>,
    reads: Cell<u64>,
}

impl Blocks for Caching {
    fn get(&self, key: BlockKey, entries: u32) -> Result<Arc<Block>, BlockError> {
        self.reads.update(|reads| reads + u64::from(self.cached.borrow_mut().insert(key)));
        self.store.get(key, entries)
    }

    fn outline(&self, key: BlockKey, entries: u32, names: &FieldNames) -> Result<Option<Outline>, BlockError> {
        if self.keeps_outlines && !self.outlines.borrow().get(&key).is_some_and(|it| it.covers(entries, names)) {
            self.outlines.borrow_mut().insert(key, self.get(key, entries)?.outline(names));
        }
        Ok(self.outlines.borrow().get(&key).cloned())
    }
}

#[derive(Default)]
struct Replica {
    state: State,
    blocks: Caching,
}

impl Replica {
    /// Afterwards the cache has only the recent bodies.
    fn checkpoint(&mut self) {
        let (_, _, bodies) = self.blocks.store.write(&mut self.state);
        for body in &bodies {
            if let Some(names) = &body.outlined_fields {
                self.blocks.outline(body.key, body.written(), names).unwrap();
            }
        }
        drop(self.state.thaw(&bodies));
        let keys = || self.blocks.store.rows.keys().filter_map(|key| Some(key.body_part()?.0));
        let newest = keys().map(|key| key.version).max().unwrap_or(0);
        self.blocks.cached.replace(keys().filter(|key| newest - key.version < RECENT_BODIES).collect());
        self.blocks.reads.take();
    }

    fn body_bytes(&self) -> usize {
        self.blocks.store.rows.iter().filter(|(key, _)| key.is_body()).map(|(_, row)| row.len()).sum()
    }
}

/// The leader keeps no outlines, so the comparison with the follower shows that no outcome depends on them.
struct Cluster {
    leader: Replica,
    follower: Replica,
    now_ms: u64,
}

impl Cluster {
    /// A work queue with a stored backlog. The tenant `small` has each third job.
    fn new(policy: &str, jobs: u64) -> Cluster {
        let mut cluster =
            Cluster { leader: Replica::default(), follower: Replica::default(), now_ms: 1_800_000_000_000 };
        cluster.follower.blocks.keeps_outlines = true;
        cluster.run("XDEFAULTS SET s RETENTION MAXLEN 0 ACKED");
        cluster.run("XGROUP CREATE s g 0 MKSTREAM");
        cluster.run(&format!("XGROUP POLICY s g {policy}"));
        let Command::Append(append) = redis_command(0, "XADD s 1 a b") else { panic!() };
        for n in 1..=jobs {
            cluster.apply(
                Append { id: NewId::Explicit(EntryId::new(n, 0)), fields: fields_of(n), ..append.clone() }.into(),
            );
        }
        cluster
    }

    fn run(&mut self, request: &str) -> Applied {
        self.apply(redis_command(0, request))
    }

    /// The leader's result lacks the stored entries.
    fn apply(&mut self, command: Command) -> Applied {
        let Cluster { leader, follower, now_ms } = self;
        follower.state.read_ahead([&command].into_iter(), *now_ms).run(&follower.blocks, 2 << 20).unwrap();
        let read_ahead = follower.blocks.reads.get();
        let is_timer = matches!(command, Command::FireTimers(_));
        let bytes = Proposal { at_ms: *now_ms, request: None, command, bytes_max: 0, users_at: 0 }.encode();
        let index = leader.state.applied_index() + 1;
        let applied = leader.state.apply_decoded(index, Decoded::new(&bytes).unwrap(), &leader.blocks, true).unwrap();
        let followed = follower.state.apply(index, &bytes, &follower.blocks, false).unwrap();
        assert!(applied.outcome.is_ok() && applied.outcome == followed.outcome, "{:?}", applied.outcome);
        if is_timer {
            assert_eq!(follower.blocks.reads.get(), read_ahead, "a retention reads only what was read ahead");
        }
        applied
    }

    /// Delivers, checks and acknowledges jobs, and lets the retention delete them. Returns their number.
    fn finish(&mut self, count: u32) -> usize {
        let mut applied = self.run(&format!("XREADGROUP GROUP g c COUNT {count} STREAMS s >"));
        applied.read_stored(&self.leader.blocks).unwrap();
        let entries: Vec<_> = applied.entries.into_iter().map(Option::unwrap).collect();
        assert!(entries.iter().all(|entry| entry.fields == fields_of(entry.id.ms)));
        if !entries.is_empty() {
            let (stream, group) = names();
            self.apply(Ack { stream, group, ids: entries.iter().map(|entry| entry.id).collect() }.into());
        }
        self.fire_timers();
        entries.len()
    }

    fn fire_timers(&mut self) {
        while let Some((at_ms, timer)) = self.next_timer() {
            self.now_ms = self.now_ms.max(at_ms);
            self.apply(FireTimers::new(vec![timer]).into());
        }
    }

    fn next_timer(&self) -> Option<(u64, Timer)> {
        self.leader.state.timers().next().map(|(at_ms, timer)| (at_ms, timer.clone()))
    }

    /// Also restarts the follower, but leaves it its outlines.
    fn checkpoint(&mut self) {
        self.leader.checkpoint();
        self.follower.checkpoint();
        assert!(self.leader.blocks.store.rows == self.follower.blocks.store.rows);
        self.follower.state = self.follower.blocks.store.restore();
    }

    /// Reads until the group has looked at all entries.
    fn look_ahead(&mut self) {
        while self.finish(2) < 2 {}
        self.checkpoint();
    }
}

fn fields_of(n: u64) -> Fields {
    let tenant = if n.is_multiple_of(3) { "small" } else { "large" };
    let (key, body) = ((n % 500).to_string(), "x".repeat(JOB_BYTES));
    Fields::from_pairs([("n", &*n.to_string()), ("tenant", tenant), ("key", &key), ("body", &body)]).unwrap()
}

#[test]
fn a_follower_reads_no_body_while_the_backlog_outweighs_the_deleted_jobs() {
    for policy in ["FAIRBY tenant LOOKAHEAD 20", "FAIRBY tenant ORDERBY key FILTER n EXISTS LOOKAHEAD 20"] {
        let mut cluster = Cluster::new(policy, 3 * RECENT_BODIES + 3_000);
        cluster.look_ahead();
        let finished: usize = (0..10).map(|_| cluster.finish(100)).sum();
        let (reads, length) =
            (cluster.follower.blocks.reads.get(), cluster.leader.state.stream_info(&names().0).unwrap().length);
        // The pages of deferred ids are in a few blocks of their own.
        assert!(300 < finished && reads <= 2, "{policy}: {reads} blocks for {finished} jobs");
        assert!(length <= 3 * RECENT_BODIES + 3_000 - finished as u64);
        cluster.checkpoint();
    }
}

#[test]
fn old_blocks_are_rewritten_when_most_of_the_stream_is_deleted() {
    let mut cluster = Cluster::new("FAIRBY tenant LOOKAHEAD 20", 3 * RECENT_BODIES + 3_000);
    cluster.look_ahead();
    while 0 < cluster.finish(1_000) {
        cluster.checkpoint();
        let live_bytes = cluster.leader.state.stream_info(&names().0).unwrap().bytes as usize;
        assert!(cluster.leader.body_bytes() <= 3 * live_bytes + 100_000, "{live_bytes}");
    }
    assert_eq!(cluster.leader.state.stream_info(&names().0).unwrap().length, 0);
}

#[test]
fn an_old_block_is_rewritten_at_the_latest_when_a_quarter_is_left() {
    let jobs = 3 * (RECENT_BODIES + 10);
    let mut cluster = Cluster::new("FAIRBY tenant", 0);
    cluster.run("XADD s 1 tenant a");
    cluster.run(&format!("XADD s 2 tenant b body {}", "x".repeat(5_000)));
    cluster.run(&format!("XADD s 3 tenant c body {}", "x".repeat(5_000)));
    for id in 4..jobs {
        cluster.run(&format!("XADD s {id} tenant a body {}", "x".repeat(JOB_BYTES)));
    }
    cluster.checkpoint();
    // The first job of each tenant is in the first block. That of `a` stays pending.
    (0..4).for_each(|_| _ = cluster.run("XREADGROUP GROUP g c COUNT 1 STREAMS s >"));
    assert!(matches!(cluster.run("XACK s g 2 3").outcome, Ok(Reply::Acked(Acked { acknowledged: 2 }))));
    cluster.fire_timers();
    cluster.checkpoint();
    let mut bodies = cluster.leader.blocks.store.rows.keys().filter_map(RowKey::body_part);
    let (first, _) = bodies.find(|(key, _)| key.first == EntryId::new(1, 0)).unwrap();
    assert!(RECENT_BODIES < first.version);
}

#[test]
fn an_old_block_that_is_mostly_deleted_is_not_rewritten() {
    let mut cluster = Cluster::new("FAIRBY tenant", 3 * (RECENT_BODIES + 10));
    // The first job of each tenant is in the first block.
    assert_eq!([cluster.finish(1), cluster.finish(1)], [1, 1]);
    cluster.checkpoint();
    let mut bodies = cluster.leader.blocks.store.rows.keys().filter_map(RowKey::body_part);
    let (first, _) = bodies.find(|(key, _)| key.first == EntryId::new(1, 0)).unwrap();
    assert_eq!(first.version, 1);
}

#[test]
fn a_reply_has_its_entries_as_they_were_when_its_command_was_applied() {
    let mut cluster = Cluster::new("FAIRBY tenant", 30);
    cluster.look_ahead();
    let pending = cluster.run("XREADGROUP GROUP g c COUNT 6 STREAMS s >").outcome;
    let Ok(Reply::Delivered(Delivered { streams, .. })) = pending else { panic!() };
    let ids: BTreeSet<_> = streams[0].ids.iter().map(|id| id.ms).collect();
    cluster.run("XDEL s 4");
    cluster.checkpoint();
    let mut applied = cluster.run("XREADGROUP GROUP g c STREAMS s 0");
    assert!(applied.stored.is_some() && ids.contains(&4));
    cluster.run("XDEL s 5 6 9");
    assert!(applied.read_stored(&NoBlocks).is_err());
    applied.read_stored(&cluster.leader.blocks).unwrap();
    let expected =
        ids.iter().map(|&n| if n == 4 { None } else { Some(Entry { id: EntryId::new(n, 0), fields: fields_of(n) }) });
    assert_eq!(applied.entries, expected.collect::<Vec<_>>());
}
