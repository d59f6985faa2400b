//! Runs a queue with each pair of options behind two backlogs, and checks that the cost of a job does not grow with the backlog.
//!
//! A job is read, acknowledged and replaced by a new one, and has its share of the timers, such as that of the retention. There are two
//! costs: the instructions, and the bytes of the blocks that the state gets from the store, which has no cache.

use std::cell::Cell;
use std::sync::Arc;

use millstream_streams::limits::{BLOCK_BYTES, RETENTION_INTERVAL_MS};
use millstream_streams::{Block, BlockError, BlockKey, Blocks, Command, FireTimers, Outcome, Proposal, Reply, State};

use crate::growth::{measured_for_growth, profile};
use crate::support::{Store, redis_command};

const BACKLOGS: [u64; 2] = [600, 12_000];
/// The most that the instructions of a job may grow.
const FACTOR_MAX: u64 = 3;
/// The most that a job may read behind any backlog. A ratio would not do, because the jobs of a small backlog share their blocks.
const BYTES_MAX: u64 = 4 * BLOCK_BYTES as u64;
/// The jobs between two runs of the retention.
const ROUND_JOBS: usize = 20;
/// The first rounds may examine the whole backlog once, so they are not measured.
const WARM_UP_ROUNDS: usize = 5;
const ROUNDS: usize = 20;
const TENANTS: u64 = 100;

/// The options of the stream `s` and its group `g`, in the order in which they are set. Those with the same first word replace each other.
///
/// `{n}` is the backlog, and `{half}` half of it. A request with `{each}` is sent for each number below that half. `{length}` fills the
/// stream if a retention can make room. With the small look-ahead, both backlogs have deferred entries.
const OPTIONS: [(&str, &[&str]); 9] = [
    ("many groups", &["XGROUP CREATE s idle-{each} 0"]),
    ("pending entries", &["XREADGROUP GROUP g slow COUNT {half} STREAMS s >"]),
    ("ACKED", &["XDEFAULTS SET s RETENTION MAXLEN 0 ACKED", "XDEFAULTS APPLY s 0"]),
    ("FILTER", &["XGROUP POLICY s g UPDATE FILTER wanted EQ true"]),
    ("FAIRBY equal", &["XGROUP POLICY s g UPDATE FAIRBY equal LOOKAHEAD 4"]),
    ("FAIRBY unequal", &["XGROUP POLICY s g UPDATE FAIRBY unequal LOOKAHEAD 4"]),
    ("ORDERBY", &["XGROUP POLICY s g UPDATE ORDERBY unequal LOOKAHEAD 4"]),
    ("capacity MAXLEN", &["XCAPACITY s MAXLEN {length}"]),
    ("capacity MAXUNFINISHED", &["XCAPACITY s MAXUNFINISHED {n}0"]),
];
const LEFT_OUT: [[&str; 2]; 2] = [
    // The idle groups acknowledge nothing, and each of them may refer to an entry.
    ["many groups", "ACKED"],
    // The pending entries would block all ordering keys.
    ["pending entries", "ORDERBY"],
];

/// The names and the requests of each pair.
fn pairs() -> impl Iterator<Item = ([&'static str; 2], Vec<&'static str>)> {
    let all = OPTIONS.into_iter().enumerate().flat_map(|(at, a)| OPTIONS.into_iter().skip(at + 1).map(move |b| (a, b)));
    all.map(|(a, b)| ([a.0, b.0], [a.1, b.1].concat()))
        .filter(|(names, _)| names[0].split(' ').next() != names[1].split(' ').next() && !LEFT_OUT.contains(names))
}

struct CountingStore {
    store: Store,
    bytes_read: Cell<u64>,
}

impl Blocks for CountingStore {
    fn get(&self, key: BlockKey, entries: u32) -> Result<Arc<Block>, BlockError> {
        let block = self.store.get(key, entries)?;
        self.bytes_read.set(self.bytes_read.get() + block.packed_len() as u64);
        Ok(block)
    }
}

/// Appends a job of 1 kB. In the field `unequal`, the tenant `n` has a share of about 1/n.
fn append(number: u64) -> Command {
    // The multiples of the golden ratio spread evenly between 0 and 1.
    let unequal = (TENANTS as f64).powf((number as f64 * 0.618_034).fract()) as u64;
    let (equal, wanted, body) = (number % TENANTS, !number.is_multiple_of(11), "x".repeat(1_000));
    redis_command(0, &format!("XADD s * equal {equal} unequal {unequal} wanted {wanted} body {body}"))
}

struct Queue {
    state: State,
    blocks: CountingStore,
    now_ms: u64,
}

impl Queue {
    /// Continues from the checkpoint in `store`, so no entries are in memory.
    fn restore(store: Store) -> Queue {
        let state = store.restore();
        Queue { now_ms: state.clock_ms(), state, blocks: CountingStore { store, bytes_read: Cell::new(0) } }
    }

    /// Returns the checkpoint of a queue with this backlog and without options.
    fn filled(backlog: u64) -> Store {
        let blocks = CountingStore { store: Store::default(), bytes_read: Cell::new(0) };
        let mut queue = Queue { state: State::new(), blocks, now_ms: 1_800_000_000_000 };
        queue.run("XGROUP CREATE s g 0 MKSTREAM");
        for number in 0..backlog {
            queue.apply(append(number)).expect("the stream has no capacity");
        }
        queue.checkpoint();
        queue.blocks.store
    }

    fn checkpoint(&mut self) {
        self.blocks.store.checkpoint(&mut self.state);
    }

    fn apply(&mut self, command: Command) -> Outcome {
        let proposal = Proposal { at_ms: self.now_ms, request: None, command, bytes_max: 0, users_at: 0 }.encode();
        let index = self.state.applied_index() + 1;
        self.state.apply(index, &proposal, &self.blocks, true).expect("the store has all blocks").outcome
    }

    fn run(&mut self, request: &str) -> Reply {
        self.apply(redis_command(0, request)).unwrap_or_else(|refusal| panic!("{request}: {refusal}"))
    }

    /// Finishes [`ROUND_JOBS`] jobs, applies as many appends, and lets the timers of a second fire.
    fn round(&mut self, appends: &[Command]) {
        let mut left = ROUND_JOBS;
        while left > 0 {
            let reply = self.run(&format!("XREADGROUP GROUP g worker COUNT {left} STREAMS s >"));
            let Reply::Delivered(delivered) = reply else { panic!("a group read has another reply") };
            let ids: Vec<_> = delivered.streams.iter().flat_map(|it| &it.ids).map(|id| id.to_string()).collect();
            assert!(!ids.is_empty() || delivered.more, "the backlog is not delivered");
            if !ids.is_empty() {
                self.run(&format!("XACK s g {}", ids.join(" ")));
            }
            left -= ids.len();
        }
        let refused: Vec<_> = appends.iter().filter(|&append| self.apply(append.clone()).is_err()).collect();
        self.now_ms += RETENTION_INTERVAL_MS;
        loop {
            let due = self.state.timers().take_while(|(at_ms, _)| *at_ms <= self.now_ms);
            let timers: Vec<_> = due.map(|(_, timer)| timer.clone()).collect();
            if timers.is_empty() {
                break;
            }
            self.apply(FireTimers::new(timers).into()).expect("timers fire");
        }
        for append in refused {
            self.apply(append.clone()).expect("the retention has made room");
        }
    }
}

/// Runs all pairs behind one backlog, and prints the bytes that each has read.
pub(crate) fn run(backlog: u64) {
    let filled = Queue::filled(backlog);
    let appends: Vec<_> = (backlog..).take((WARM_UP_ROUNDS + ROUNDS) * ROUND_JOBS).map(append).collect();
    let (first_appends, appends) = appends.split_at(WARM_UP_ROUNDS * ROUND_JOBS);
    for (names, requests) in pairs() {
        // The output of a failed run then ends with its pair.
        eprintln!("{}", names.join(" x "));
        let mut queue = Queue::restore(filled.clone());
        let length = if names.contains(&"ACKED") { backlog } else { 10 * backlog };
        for request in requests {
            let request = request.replace("{n}", &backlog.to_string()).replace("{length}", &length.to_string());
            let request = request.replace("{half}", &(backlog / 2).to_string());
            for number in 0..if request.contains("{each}") { backlog / 2 } else { 1 } {
                queue.run(&request.replace("{each}", &number.to_string()));
            }
        }
        first_appends.chunks(ROUND_JOBS).for_each(|appends| queue.round(appends));
        queue.checkpoint();
        // The C library sorts the memory that a checkpoint has freed at the next large allocations.
        (0..100).for_each(|_| drop(std::hint::black_box(Vec::<u8>::with_capacity(100_000))));
        queue.blocks.bytes_read.set(0);
        measured_for_growth(&mut || appends.chunks(ROUND_JOBS).for_each(|appends| queue.round(appends)));
        println!("{}", queue.blocks.bytes_read.get());
    }
}

/// Prints the costs of a job for all pairs. Returns false if one grows too much.
pub(crate) fn check() -> bool {
    let [small, large] = BACKLOGS.map(|backlog| profile::<1>("--backlog", backlog));
    let jobs = (ROUNDS * ROUND_JOBS) as u64;
    let mut passed = true;
    println!("{:<44}{:>20}{:>20}", format!("a job behind {BACKLOGS:?} others"), "instructions", "bytes read");
    for (((names, _), small), large) in pairs().zip(small).zip(large) {
        let [[few, few_bytes], [many, many_bytes]] =
            [small, large].map(|([count], bytes)| [count / jobs, bytes / jobs]);
        let is_within = many <= FACTOR_MAX * few && few_bytes.max(many_bytes) <= BYTES_MAX;
        let finding = if is_within { "" } else { "  COSTS TOO MUCH" };
        println!("{:<44}{few:>10}{many:>10}{few_bytes:>10}{many_bytes:>10}{finding}", names.join(" x "));
        passed &= is_within;
    }
    passed
}
