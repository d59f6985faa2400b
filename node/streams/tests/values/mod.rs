//! Sends Redis commands on values through the parsers to a state machine.
//!
//! Each line of the text files has a request, `=>`, and the reply of Redis 8.8.0 in RESP3, with spaces for line ends. `''` is the
//! empty string.

mod large_replies;

use bytes::{Bytes, BytesMut};
use millstream_streams::commands::values::KeyWrite;
use millstream_streams::redis::arguments::ErrorReply;
use millstream_streams::redis::call::{self, Call, Executed, Operation};
use millstream_streams::redis::{Execution, Resp, Version, dispatch, table};
use millstream_streams::{
    ClusterLimit, Command, FireTimers, Key, NoBlocks, Outcome, Pipeline, Proposal, Refusal, Reply, State, WriteValues,
};

const FILES: [&str; 9] = [
    include_str!("keys.txt"),
    include_str!("strings.txt"),
    include_str!("hashes.txt"),
    include_str!("lists.txt"),
    include_str!("sets.txt"),
    include_str!("sorted_sets.txt"),
    include_str!("field_expiry.txt"),
    include_str!("conditions.txt"),
    include_str!("bits.txt"),
];
/// The size of a large value.
const LARGE_BYTES: usize = 8 << 20;
/// The large values that fit into a transaction of [`Machine::with_small_transactions`].
const FITTING: usize = 4;

struct Machine {
    state: State,
    index: u64,
    now_ms: u64,
}

fn parse(line: &str) -> Result<Operation, Resp> {
    let words: Vec<_> = line.split(' ').map(|word| Bytes::from(word.replace("''", ""))).collect();
    match dispatch::find(&words).and_then(|spec| Ok(dispatch::without_waiting(spec, dispatch::parse(spec, &words, 0)?)))
    {
        Ok(Call::Execute(operation)) => Ok(operation),
        Ok(Call::Reply(reply)) => Err(reply),
        Ok(other) => panic!("{other:?} needs a node"),
        Err(ErrorReply { text, .. }) => Err(Resp::Error(text)),
    }
}

impl Machine {
    fn new() -> Self {
        Self { state: State::new(), index: 0, now_ms: 1_800_000_000_000 }
    }

    fn apply(&mut self, command: Command) -> Executed {
        self.index += 1;
        let proposal = Proposal { at_ms: self.now_ms, request: None, command, bytes_max: 1 << 20, users_at: 0 };
        let applied = self.state.apply(self.index, &proposal.encode(), &NoBlocks, true).expect("no block is read");
        (applied.outcome, applied.entries)
    }

    fn ask(&mut self, line: &str) -> String {
        let reply = parse(line).map_or_else(
            |reply| reply,
            |operation| {
                let executed = self.apply(operation.to_command());
                operation.reply_to_command(executed)
            },
        );
        let mut out = BytesMut::new();
        reply.encode(Version::Three, &mut out);
        String::from_utf8_lossy(&out).replace("\r\n", " ").replace('\0', "\\0").trim_end().to_owned()
    }

    /// The outcomes of a transaction.
    fn exec(&mut self, lines: &[impl AsRef<str>]) -> Result<Vec<Outcome>, Refusal> {
        let commands: Vec<_> = lines.iter().flat_map(|line| parse(line.as_ref()).expect("valid").commands).collect();
        match self.apply(call::batch(commands.iter(), Vec::new())).0? {
            Reply::Batched(batched) => Ok(batched.results),
            other => panic!("{other:?}"),
        }
    }

    fn with_small_transactions() -> Self {
        let mut machine = Machine::new();
        machine.limit(ClusterLimit::Transaction, (FITTING * LARGE_BYTES) as u64);
        machine
    }

    fn limit(&mut self, limit: ClusterLimit, bytes: u64) {
        assert!(
            self.apply(WriteValues::internal(Vec::new(), KeyWrite::SetLimits(vec![(limit, bytes)])).into()).0.is_ok()
        );
    }

    fn limit_memory(&mut self, bytes: u64) {
        assert!(self.apply(WriteValues::internal(Vec::new(), KeyWrite::SetMemoryLimit(bytes)).into()).0.is_ok());
    }
}

fn cases(file: &str) -> impl Iterator<Item = (&str, &str)> {
    let lines = file.lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
    lines.map(|line| line.split_once(" => ").expect("a request and a reply"))
}

#[test]
fn commands_reply_as_in_redis() {
    let mut differences = String::new();
    for file in FILES {
        let mut machine = Machine::new();
        for (request, expected) in cases(file) {
            let reply = machine.ask(request);
            if reply != expected {
                differences += &format!("{request}\n  Redis: {expected}\n  here:  {reply}\n");
            }
        }
    }
    assert!(differences.is_empty(), "{differences}");
}

#[test]
fn every_command_on_values_has_a_case() {
    let requests: Vec<_> = FILES.into_iter().flat_map(cases).map(|(request, _)| request.to_lowercase() + " ").collect();
    let groups = ["generic", "string", "hash", "list", "set", "sorted-set", "bitmap"];
    for row in
        table::permissions().filter(|row| groups.contains(&row.group) && matches!(row.execution, Execution::Parse(..)))
    {
        let start = row.name.replace('|', " ") + " ";
        assert!(requests.iter().any(|request| request.starts_with(&start)), "{}", row.name);
    }
}

#[test]
fn keys_of_every_type_expire() {
    let mut machine = Machine::new();
    for request in ["SET k v", "HSET k f v", "RPUSH k v", "SADD k v", "ZADD k 1 v", "XADD k 1-1 f v"] {
        machine.ask(request);
        assert_eq!(machine.ask("PEXPIRE k 10"), ":1", "{request}");
        machine.now_ms += 9;
        assert_eq!(machine.ask("PTTL k"), ":1", "{request}");
        machine.now_ms += 2;
        assert_eq!(machine.ask("EXISTS k"), ":0", "{request}");
    }
}

#[test]
fn fields_expire_one_by_one_and_the_last_one_deletes_the_hash() {
    let mut machine = Machine::new();
    machine.exec(&["HSET h a 1 b 2", "HPEXPIRE h 10 FIELDS 1 a", "HPEXPIRE h 20 FIELDS 1 b"]).expect("applied");
    machine.now_ms += 9;
    assert_eq!(machine.ask("HPTTL h FIELDS 2 a b"), "*2 :1 :11");
    machine.now_ms += 2;
    assert_eq!([machine.ask("HGETALL h"), machine.ask("HLEN h")], ["%1 $1 b $1 2", ":1"]);
    assert_eq!([machine.ask("HSETNX h a 3"), machine.ask("HPEXPIRE h 5 FIELDS 1 a")], [":1", "*1 :1"]);
    machine.now_ms += 10;
    assert_eq!(machine.ask("EXISTS h"), ":0");
}

#[test]
fn the_timer_deletes_expired_fields_that_no_command_names() {
    let mut machine = Machine::new();
    let empty = machine.state.value_memory().0;
    machine.ask(
        &(0..5_000).fold("HSETEX h PX 10 FIELDS 5000".to_owned(), |request, field| format!("{request} {field} v")),
    );
    machine.now_ms += 11;
    let mut firings = 0;
    while let Some((due_ms, timer)) = machine.state.timers().map(|(ms, timer)| (ms, timer.clone())).min() {
        machine.now_ms = machine.now_ms.max(due_ms);
        assert!(machine.apply(FireTimers::new(vec![timer]).into()).0.is_ok());
        firings += 1;
        assert!(firings <= 10, "each firing deletes 1,000 fields");
    }
    assert_eq!(
        (machine.state.key_count(0), machine.state.value_memory().0, machine.state.timers().count()),
        (0, empty, 0)
    );
}

#[test]
fn watch_notices_the_same_writes_as_in_redis() {
    for (first, second, is_noticed) in [
        ("RPUSH k a", "LTRIM k 0 -1", true),
        ("RPUSH k a", "LREM k 0 b", false),
        ("HSET k f v", "HSET k f v", true),
        ("SADD k a", "SADD k a", false),
        ("ZADD k 1 a", "ZADD k 1 a", false),
        ("SET k v", "PERSIST k", false),
    ] {
        let (mut machine, key) = (Machine::new(), Key::from_bytes(0, b"k").expect("valid"));
        machine.ask(first);
        let before = machine.state.last_change_index(&key);
        machine.ask(second);
        assert_eq!(machine.state.last_change_index(&key) != before, is_noticed, "{second}");
    }
}

#[test]
fn many_random_members_are_members_and_have_a_limit() {
    let mut machine = Machine::new();
    machine.ask(&(1_000..3_000).fold("SADD s".to_owned(), |request, member| format!("{request} {member}")));
    for count in [10, 300, -10, -300_i64] {
        let reply = machine.ask(&format!("SRANDMEMBER s {count}"));
        let mut members: Vec<u32> = reply.split(' ').filter_map(|word| word.parse().ok()).collect();
        members.sort_unstable();
        assert!(members.iter().all(|member| (1_000..3_000).contains(member)) && members.first() != members.last());
        assert!(count < 0 || members.is_sorted_by(|a, b| a < b), "distinct");
        assert_eq!(members.len() as u64, count.unsigned_abs());
    }
    machine.ask(&format!("SADD long {}", "x".repeat(10_000)));
    assert!(machine.ask("SRANDMEMBER long -9223372036854775807").starts_with("-ERR the reply is too large"));
}

#[test]
fn the_limit_on_memory_refuses_a_whole_transaction_or_none_of_it() {
    let mut machine = Machine::new();
    machine.limit_memory(1);
    assert!(machine.ask("SET a 1").starts_with("-OOM "), "no key fits");
    machine.limit_memory(1_000);
    assert!(machine.exec(&["SETRANGE a 2000 x", "SET b 1"]).expect("applied").iter().all(Result::is_ok));
    assert_eq!(machine.exec(&["DEL b", "SET c 1"]), Err(Refusal::OutOfMemory));
    assert_eq!(machine.ask("EXISTS b c"), ":1");
    assert!(machine.exec(&["DEL b", "XADD s 1-1 f v"]).expect("applied").iter().all(Result::is_ok));
}

#[test]
fn a_transaction_exceeds_the_limit_on_memory_only_by_a_fixed_amount() {
    let mut machine = Machine::with_small_transactions();
    machine.ask(&format!("SETRANGE a {} x", LARGE_BYTES - 1));
    machine.limit_memory(2 * LARGE_BYTES as u64);
    let copies: Vec<_> = (0..2 * FITTING).map(|n| format!("COPY a copy{n}")).collect();
    let outcomes = machine.exec(&copies).expect("applied");
    assert_eq!(before_out_of_memory(&outcomes), Some(FITTING));
}

/// The number of outcomes before the first refusal for a lack of memory.
fn before_out_of_memory(outcomes: &[Outcome]) -> Option<usize> {
    outcomes.iter().position(|outcome| *outcome == Err(Refusal::OutOfMemory))
}

#[test]
fn flushed_values_count_as_used_until_their_transaction_ends() {
    let mut machine = Machine::with_small_transactions();
    machine.limit_memory(2 * LARGE_BYTES as u64);
    let fill = format!("SETRANGE a {} x", LARGE_BYTES - 1);
    let outcomes = machine.exec(&[&fill, "FLUSHDB"].repeat(FITTING + 2)).expect("applied");
    assert_eq!(before_out_of_memory(&outcomes), Some(2 * FITTING));
    assert_eq!(machine.ask("SET a 1"), "+OK");
}

#[test]
fn a_transaction_can_replace_all_values_whatever_their_size() {
    let mut machine = Machine::with_small_transactions();
    machine.ask(&format!("SETRANGE a {} x", LARGE_BYTES - 1));
    let copies = 2 * FITTING;
    (0..copies).for_each(|n| assert_eq!(machine.ask(&format!("COPY a copy{n}")), ":1"));
    machine.limit_memory(machine.state.value_memory().0);
    assert_eq!(before_out_of_memory(&machine.exec(&["FLUSHDB", "SET a 1", "SET b 1"]).expect("applied")), None);
}

#[test]
fn copies_of_streams_count_as_used_until_their_transaction_ends() {
    let mut machine = Machine::with_small_transactions();
    machine.limit_memory(1 << 20);
    machine.ask(&format!("XADD s 1 f {}", "x".repeat(LARGE_BYTES)));
    let outcomes = machine.exec(&["COPY s copy REPLACE"; FITTING + 2]).expect("applied");
    assert_eq!(before_out_of_memory(&outcomes), Some(FITTING));
}

#[test]
fn a_pipeline_ends_when_only_a_checkpoint_can_free_its_memory() {
    let fill = format!("SETRANGE a {} x", LARGE_BYTES - 1);
    // DEL frees the memory at once, so that pipeline ends only at the limit on its work.
    for (lines, applied) in [([&fill, "FLUSHDB"], 4), (["COPY s copy REPLACE"; 2], 2), ([&fill, "DEL a"], 5)] {
        let mut machine = Machine::new();
        machine.ask(&format!("XADD s 1 f {}", "x".repeat(LARGE_BYTES)));
        let requests = lines.repeat(5).into_iter().map(|line| parse(line).expect("valid").to_command()).collect();
        let Ok(Reply::Pipelined(pipelined)) = machine.apply(Pipeline { requests, request_ids: None }.into()).0 else {
            panic!("refused")
        };
        assert_eq!(pipelined.results.len(), applied, "{lines:?}");
    }
}

#[test]
fn a_pipeline_ends_after_much_work_on_values() {
    let mut machine = Machine::new();
    machine.ask(&(0..9_000).fold("SADD s".to_owned(), |request, member| format!("{request} {member}")));
    for (line, applied) in [("SUNIONSTORE t s", 2), ("SISMEMBER s 1", 50)] {
        let requests = vec![parse(line).expect("valid").to_command(); 50];
        let Ok(Reply::Pipelined(pipelined)) = machine.apply(Pipeline { requests, request_ids: None }.into()).0 else {
            panic!("refused")
        };
        assert_eq!(pipelined.results.len(), applied, "{line}");
    }
}

#[test]
fn a_reply_that_is_too_large_halves_the_limit_for_the_rest_of_its_transaction() {
    let mut machine = Machine::new();
    machine.limit(ClusterLimit::Reply, 16 << 20);
    machine.ask(&format!("SADD s {}", "x".repeat(1_000_000)));
    let lines = ["SRANDMEMBER s -17", "SRANDMEMBER s -9", "SRANDMEMBER s -4"];
    let outcomes = machine.exec(&lines).expect("applied");
    assert_eq!(outcomes.iter().map(Result::is_ok).collect::<Vec<_>>(), [false, false, true]);
    assert!(machine.exec(&lines[1..]).expect("applied").iter().all(Result::is_ok));
}

#[test]
fn a_pattern_has_a_limit() {
    let mut machine = Machine::new();
    machine.exec(&["HSET h f v", "SADD s a", "ZADD z 1 a"]).expect("applied");
    assert_eq!(machine.ask(&format!("SSCAN s 0 MATCH {}", "?".repeat(1_024))), "*2 $1 0 *0");
    for request in ["KEYS", "SCAN 0 MATCH", "HSCAN h 0 MATCH", "SSCAN s 0 MATCH", "ZSCAN z 0 MATCH"] {
        let reply = machine.ask(&format!("{request} {}", "?".repeat(1_025)));
        assert_eq!(reply, "-ERR a pattern may have 1024 bytes at most in Millstream");
    }
}
