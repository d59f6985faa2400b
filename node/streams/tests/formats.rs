//! The formats of the log, of outcomes and of rows never change: every version must be able to read `tests/fixtures`.
//!
//! A fixture contains a log with every kind of command, the outcomes, and the rows of the resulting state, as written
//! by an earlier version of this crate. The bytes must decode to the same values, applying them must have the same
//! outcomes and rows, and the rows must restore the same state. Never overwrite a fixture: with `WRITE_FIXTURE=1`, only
//! a missing one is written. A new command needs a new story and an additional fixture.
#![allow(clippy::disallowed_methods, reason = "a test may look for its own files")]
#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "in a test a panic is a failure")]

mod backlogs;
mod compaction;
mod expectations;
mod group_reads;
mod key_field;
mod quotas;
mod schedules;
mod upgrade;
mod waits;

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::path::Path;

use bytes::Bytes;
use millstream_streams::rows::Garbage;
use millstream_streams::*;
use minicbor::Decoder;

use crate::merges::node::Node;
use crate::support::{Store, redis_command, upgrade};

#[derive(Debug, Default, PartialEq, Eq)]
struct Fixture {
    proposals: Vec<Vec<u8>>,
    outcomes: Vec<Vec<u8>>,
    rows: Vec<(Vec<u8>, Vec<u8>)>,
}

impl Fixture {
    fn of(story: &[Proposal]) -> Fixture {
        let (mut state, mut store, mut fixture) = (State::before_first_entry(), Store::default(), Fixture::default());
        for (proposal, index) in story.iter().zip(1..) {
            let bytes = proposal.encode();
            let applied = state.apply(index, &bytes, &store, true).unwrap();
            fixture.proposals.push(bytes.to_vec());
            fixture.outcomes.push(encode_outcome(&applied.outcome).to_vec());
        }
        store.checkpoint(&mut state);
        fixture.rows = bytes_of(state.all_rows(&store).unwrap());
        fixture
    }

    /// With the rows of a store after many checkpoints: bodies in parts, and garbage.
    fn stored(story: &[Proposal], checkpoint_every: u64) -> Fixture {
        let (mut state, mut store) = (State::before_first_entry(), Store::default());
        for (proposal, index) in story.iter().zip(1..) {
            state.apply(index, &proposal.encode(), &store, true).unwrap();
            if index % checkpoint_every == 0 {
                store.checkpoint(&mut state);
            }
        }
        store.checkpoint(&mut state);
        // The node writes this instead of deleting rows while the bodies are being copied.
        let dead = BlockKey { stream: 1, first: id(1, 1), version: 1 };
        let (key, value) = Garbage::bodies(7, &[dead.row_key(), dead.parts_from(40).0]);
        store.rows.insert(key, value);
        Fixture { rows: bytes_of(store.rows), ..Fixture::of(story) }
    }

    fn store(&self) -> Store {
        let rows = self.rows.iter().map(|(key, value)| (RowKey::from_bytes(key.clone()), Bytes::from(value.clone())));
        Store { rows: rows.collect() }
    }

    fn to_text(&self) -> String {
        let mut text = String::new();
        for (proposal, outcome) in self.proposals.iter().zip(&self.outcomes) {
            writeln!(text, "log {}\noutcome {}", hex(proposal), hex(outcome)).unwrap();
        }
        for (key, value) in &self.rows {
            writeln!(text, "row {} {}", hex(key), hex(value)).unwrap();
        }
        text
    }

    fn from_text(text: &str) -> Fixture {
        let mut fixture = Fixture::default();
        for line in text.lines() {
            let mut words = line.split(' ');
            match words.next().unwrap() {
                "log" => fixture.proposals.push(unhex(words.next().unwrap())),
                "outcome" => fixture.outcomes.push(unhex(words.next().unwrap())),
                "row" => fixture.rows.push((unhex(words.next().unwrap()), unhex(words.next().unwrap()))),
                other => panic!("{other:?} in a fixture"),
            }
        }
        fixture
    }
}

fn bytes_of(rows: impl IntoIterator<Item = (RowKey, Bytes)>) -> Vec<(Vec<u8>, Vec<u8>)> {
    rows.into_iter().map(|(key, value)| (key.as_bytes().to_vec(), value.to_vec())).collect()
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

fn unhex(text: &str) -> Vec<u8> {
    (0..text.len()).step_by(2).map(|at| u8::from_str_radix(&text[at..at + 2], 16).unwrap()).collect()
}

/// Reads a fixture. If it is missing and `WRITE_FIXTURE` is set, writes it first.
fn fixture(name: &str, now: impl FnOnce() -> Fixture) -> Fixture {
    let path = Path::new("tests/fixtures").join(name);
    if !path.exists() && std::env::var_os("WRITE_FIXTURE").is_some() {
        std::fs::create_dir_all("tests/fixtures").unwrap();
        std::fs::write(&path, now().to_text()).unwrap();
    }
    Fixture::from_text(&std::fs::read_to_string(path).unwrap())
}

/// Checks that the bytes decode to the same values, have the same outcomes and restore the same state.
fn check(fixture: &Fixture, story: &[Proposal]) {
    let decoded: Vec<_> =
        fixture.proposals.iter().map(|bytes| Proposal::decode(&bytes.clone().into()).unwrap()).collect();
    assert_eq!(decoded, story);
    for bytes in &fixture.outcomes {
        assert_eq!(encode_outcome(&decode_outcome(bytes).unwrap()).to_vec(), *bytes);
    }
    let now = Fixture::of(&decoded);
    for (n, (then, now)) in fixture.outcomes.iter().zip(&now.outcomes).enumerate() {
        let (then_outcome, now_outcome) = (decode_outcome(then).unwrap(), decode_outcome(now).unwrap());
        assert_eq!(then_outcome, now_outcome, "{n}: {:?}", story[n]);
    }
    assert_eq!((&fixture.proposals, &fixture.outcomes), (&now.proposals, &now.outcomes));
    let store = fixture.store();
    assert_eq!(bytes_of(store.restore().all_rows(&store).unwrap()), now.rows);
}

/// In this version, the index row of an open block contains its body.
#[test]
fn version_1_stays_readable() {
    let fixture = fixture("version-1", || unreachable!("rows of the first version are no longer written"));
    check(&fixture, &story());
    // The body gets its own row when the block changes.
    let mut store = fixture.store();
    let mut state = store.restore();
    let index = state.applied_index() + 1;
    let proposal =
        Proposal { at_ms: 0, request: None, command: append("orders", NewId::Auto).into(), bytes_max: 0, users_at: 0 };
    state.apply(index, &proposal.encode(), &store, false).unwrap();
    store.checkpoint(&mut state);
    assert_eq!(store.restore().all_rows(&store).unwrap(), state.all_rows(&store).unwrap());
}

/// In this version, bodies can have several parts, and deletions leave garbage.
#[test]
fn version_2_stays_readable() {
    let now = || Fixture::stored(&story(), 7);
    let fixture = fixture("version-2", now);
    check(&fixture, &story());
    assert_eq!(fixture, now());
    let mut store = fixture.store();
    assert!(store.sweep(usize::MAX));
    assert_eq!(store.restore().all_rows(&store).unwrap(), store.restore().all_rows(&fixture.store()).unwrap());
}

/// This version has users, and commands name the last change of the users.
#[test]
fn version_3_stays_readable() {
    let now = || Fixture::of(&story_of_users());
    let fixture = fixture("version-3", now);
    check(&fixture, &story_of_users());
    assert_eq!(fixture, now());
}

/// In this version, commands can have settings of a node. The story also has both kinds of repeated releases.
#[test]
fn version_4_stays_readable() {
    let now = || Fixture::of(&story_of_settings());
    let fixture = fixture("version-4", now);
    check(&fixture, &story_of_settings());
    assert_eq!(fixture, now());
    let last: Vec<_> = fixture.outcomes[8..].iter().map(|bytes| decode_outcome(bytes).unwrap().unwrap()).collect();
    let released = |released| Reply::from(Nacked { released });
    assert_eq!(last, [Trimmed { trimmed: 4 }.into(), released(1), released(2)]);
}

/// This version has pipelines, and queries for the length of a stream.
#[test]
fn version_5_stays_readable() {
    let now = || Fixture::of(&story_of_pipelines());
    let fixture = fixture("version-5", now);
    check(&fixture, &story_of_pipelines());
    assert_eq!(fixture, now());
    let results = |bytes: &Vec<u8>| match decode_outcome(bytes).unwrap() {
        Ok(Reply::Pipelined(pipelined)) => pipelined.results,
        other => panic!("{other:?}"),
    };
    let results: Vec<_> = fixture.outcomes.iter().map(results).collect();
    assert_eq!(results.iter().map(Vec::len).collect::<Vec<_>>(), [4, 1, 1]);
    assert_eq!(results[0][0], Err(Refusal::StreamNotFound { stream: stream("orders") }));
    assert_eq!(results[0][3], Ok(Answer::Length(3).into()));
}

/// This version has the command that fires timers.
#[test]
fn version_6_stays_readable() {
    let now = || Fixture::of(&story_of_timers());
    let fixture = fixture("version-6", now);
    check(&fixture, &story_of_timers());
    assert_eq!(fixture, now());
    let fired =
        TimersFired { retention: RetentionEnforced { trimmed: 1, expired: 0 }, keys: 0, sessions: 1, deliveries: None };
    assert_eq!(decode_outcome(&fixture.outcomes[3]).unwrap(), Ok(fired.into()));
}

/// This version has policies of groups, and scheduled entries.
#[test]
fn version_7_stays_readable() {
    let now = || Fixture::of(&story_of_policies());
    let fixture = fixture("version-7", now);
    check(&fixture, &story_of_policies());
    assert_eq!(fixture, now());
    assert!(fixture.outcomes.iter().all(|bytes| decode_outcome(bytes).unwrap().is_ok()));
    let info = fixture.store().restore().policy_info(&stream("jobs"), &group("workers")).unwrap();
    assert_eq!((info.paused, info.in_flight, info.ready, info.in_backoff, info.held, info.dead), (true, 2, 2, 1, 1, 1));
}

/// This version has other types than streams, databases, binary names, scripts and pub/sub.
#[test]
fn version_8_stays_readable() {
    let now = || Fixture::of(&story_of_values());
    let fixture = fixture("version-8", now);
    check(&fixture, &story_of_values());
    assert_eq!(fixture, now());
    let state = fixture.store().restore();
    assert_eq!((state.key_count(3), state.value_memory().1, state.feature_level()), (2, 1, 8));
}

/// This version has the addresses of the nodes for Redis clients.
#[test]
fn version_9_stays_readable() {
    let now = || Fixture::of(&story_of_redis_addresses());
    let fixture = fixture("version-9", now);
    check(&fixture, &story_of_redis_addresses());
    assert_eq!(fixture, now());
    let state = fixture.store().restore();
    let addresses: Vec<_> = state.nodes().map(|node| (node.node_id, node.redis_address.as_deref())).collect();
    assert_eq!(addresses, [(1, Some("a:6379")), (2, None)]);
    assert_eq!(decode_outcome(&fixture.outcomes[0]).unwrap(), Ok(RedisAddressRegistered { is_recorded: false }.into()));
}

/// This version has transactions that a limit refuses as a whole.
#[test]
fn transactions_of_version_10_stay_readable() {
    let now = || Fixture::of(&story_of_transactions());
    let fixture = fixture("version-10-transactions", now);
    check(&fixture, &story_of_transactions());
    assert_eq!(fixture, now());
    let outcome = |at: usize| decode_outcome(&fixture.outcomes[at]).unwrap();
    assert!(outcome(0).is_ok() && outcome(1).is_ok());
    assert_eq!(outcome(2), Err(Refusal::from(ValueError::StringTooLong).of_operation(2)));
    assert_eq!(outcome(3), Err(Refusal::incomplete().of_operation(1)));
    let state = fixture.store().restore();
    let length = state.stream_info(&stream("s")).unwrap().length;
    assert_eq!((length, state.key_count(0), state.feature_level()), (2, 3, 10));
}

/// A batch of earlier versions, which continues after a limit; a transaction with an error of Redis; two that reach limits.
fn story_of_transactions() -> Vec<Proposal> {
    let transaction = |wants_more| BatchMode::Transaction { wants_more };
    let batches = [
        (BatchMode::ContinueOnError, ["XADD s 1 f v", "SET a 1", "SETRANGE a 9000000 x"]),
        (transaction(Vec::new()), ["XADD s 2 f v", "SET b 1", "LPUSH b x"]),
        (transaction(Vec::new()), ["XADD s 3 f v", "SET c 1", "SETRANGE c 9000000 x"]),
        (transaction(vec![1]), ["XADD s 4 f v", "XRANGE s - + COUNT 2", "SET d 1"]),
    ];
    let proposal = |(mode, requests): (BatchMode, [&str; 3])| {
        let operations = requests.map(|request| redis_command(0, request)).into();
        let command = Batch { operations, guards: Vec::new(), mode }.into();
        Proposal { at_ms: 1_000, request: None, command, bytes_max: 0, users_at: 0 }
    };
    batches.map(proposal).into()
}

#[test]
fn version_10_with_steps_of_time_stays_readable() {
    let now = || Fixture::of(&story_of_time_steps());
    let fixture = fixture("version-10-time", now);
    check(&fixture, &story_of_time_steps());
    assert_eq!(fixture, now());
    let state = fixture.store().restore();
    assert_eq!((state.time_offset(), state.set_back_ms()), (TimeOffset(-500), 7_500));
}

#[test]
fn version_11_with_holds_stays_readable() {
    let now = || Fixture::of(&story_of_holds());
    let fixture = fixture("version-11-holds", now);
    check(&fixture, &story_of_holds());
    assert_eq!(fixture, now());
    assert!(fixture.store().restore().switch().is_some_and(|switch| switch.standby == "b:1" && 0 < switch.stopped_at));
}

#[test]
fn values_of_version_10_stay_readable() {
    let now = || Fixture::stored(&story_of_large_values(), 3);
    let fixture = fixture("version-10-values", now);
    check(&fixture, &story_of_large_values());
    let state = fixture.store().restore();
    assert_eq!((state.key_count(0), state.key_count(1), state.limits().get(ClusterLimit::String)), (5, 1, 1 << 20));
    let kinds: BTreeSet<_> = fixture.rows.iter().map(|(key, _)| key[0]).collect();
    assert!(kinds.is_superset(&[17, 21, 22, 23].into()), "{kinds:?}");
    let last = decode_outcome(fixture.outcomes.last().unwrap()).unwrap();
    assert_eq!(last, Err(Refusal::LimitReached { limit: ClusterLimit::String, value: 1 << 20 }));
}

#[test]
fn expiries_of_fields_and_notifications_of_version_10_stay_readable() {
    let now = || Fixture::stored(&story_of_fields(), 4);
    let fixture = fixture("version-10-fields", now);
    check(&fixture, &story_of_fields());
    assert!(fixture.outcomes.iter().all(|bytes| decode_outcome(bytes).unwrap().is_ok()));
    let state = fixture.store().restore();
    assert_eq!((state.key_count(0), state.timers().next().unwrap().0), (5, 5_000));
    assert_eq!(state.keyspace_events(), KeyspaceEvents::parse(b"Ex").unwrap());
    assert_eq!(state.node(1).unwrap().sentinel_address.as_deref(), Some("a:26379"));
}

#[test]
fn policies_of_version_10_stay_readable() {
    let now = || Fixture::stored(&story_of_policy_options(), 4);
    let fixture = fixture("version-10-policies", now);
    check(&fixture, &story_of_policy_options());
    assert!(fixture.outcomes.iter().all(|bytes| decode_outcome(bytes).unwrap().is_ok()));
    let state = fixture.store().restore();
    let info = state.policy_info(&StreamName::new("s").unwrap(), &GroupName::new("g").unwrap()).unwrap();
    assert_eq!((info.deferred, info.counters.filtered), (Some(2), Some(1)));
    assert_eq!((info.is_circuit_open, info.is_rate_limited), (true, true));
}

/// Every option of a policy that is new in 0.4.0, a kept entry, and the new commands on scheduled entries.
fn story_of_policy_options() -> Vec<Proposal> {
    let requests = "XGROUP CREATE s g 0 MKSTREAM; XGROUP POLICY s g BACKOFF 10 20 JITTER 50 BREAKER 1 500 FILTER t IN 2 a b \
        FILTER t PREFIX a FILTER p EXISTS RATE 1 1000 RATEBY t BURST 1 PRIORITY p; XGROUP POLICY s g UPDATE FAIRBY t LOOKAHEAD 2; \
        XADD s 1 t a p 1; XADD s 2 t a p 1; XADD s 3 t a p 1; XADD s 4 t a p 1; XADD s 5 t c p 1; \
        XREADGROUP GROUP g ada STREAMS s >; XFAIL s g ada busy DELAY 70 1; XTRIM s MINID 2; XINFO POLICY s g; \
        XSCHEDULE ADD s IDMP shop 1 DELAY 9 t a; XSCHEDULE ADD s IDMP shop 1 DELAY 9 t a; XSCHEDULE RUN s 1009-1";
    let Command::Nack(nack) = redis_command(0, "XNACK s g FAIL IDS 1 1") else { panic!() };
    let nack = Nack { consumer: ConsumerName::new("ada").ok(), ..nack }.into();
    let commands = requests.split("; ").map(|request| redis_command(0, request));
    let commands = [upgrade()].into_iter().chain(commands).chain([nack]);
    commands.map(|command| Proposal { at_ms: 1_000, request: None, command, bytes_max: 0, users_at: 0 }).collect()
}

/// Every operation on values that is new in 0.4.0, the setting for notifications, and the address of a Sentinel port.
fn story_of_fields() -> Vec<Proposal> {
    let requests = "HSETEX h FNX PX 4000 FIELDS 3 a 1 b 2 c 3; HSETEX h FXX KEEPTTL FIELDS 1 a 4; HEXPIREAT h 9 GT FIELDS 1 b; \
        HPERSIST h FIELDS 1 c; HGETEX h EX 7 FIELDS 1 c; HPTTL h FIELDS 1 a; COPY h copy; HGETDEL h FIELDS 1 b; \
        MSETEX 2 s 1 t 2 NX EX 60; SET s 3 IFEQ 1; SET s 4 IFDNE 0123456789abcdef; DIGEST s; DELEX t IFNE 2; SETBIT bits 9 1; \
        BITFIELD bits OVERFLOW SAT INCRBY u4 #1 20 SET i8 16 -1 GET u2 0; GETBIT bits 9; BITCOUNT bits 1 9 BIT; BITPOS bits 0 1";
    let (peer_address, client_address) = ("a:1".to_owned(), "a:2".to_owned());
    let events = values::KeyWrite::SetEvents(KeyspaceEvents::parse(b"Ex").unwrap());
    let commands = [
        upgrade(),
        RegisterNode { node_id: 1, incarnation: 7, peer_address, client_address }.into(),
        RegisterRedisAddress { node_id: 1, address: Some("a:6379".into()), sentinel_address: Some("a:26379".into()) }
            .into(),
        WriteValues::internal(Vec::new(), events).into(),
    ];
    let commands = commands.into_iter().chain(requests.split("; ").map(|request| redis_command(0, request)));
    commands.map(|command| Proposal { at_ms: 1_000, request: None, command, bytes_max: 0, users_at: 0 }).collect()
}

/// Values from before and after the upgrade, whose rows do not contain the name of their key.
fn story_of_large_values() -> Vec<Proposal> {
    let items =
        |start: &str, item: &str| (0..150).fold(start.to_owned(), |all, n| all + &item.replace('#', &n.to_string()));
    let limits = WriteValues::internal(Vec::new(), values::KeyWrite::SetLimits(vec![(ClusterLimit::String, 1 << 20)]));
    let mut commands = vec![redis_command(0, &items("RPUSH old", " an-element-of-a-list-#")), upgrade(), limits.into()];
    commands.push(redis_command(1, &items("SADD flushed", " a-member-of-a-set-#")));
    for request in [
        &items("HSET hash", " field-# value-#"),
        &items("ZADD sorted", " # member-#"),
        "SETRANGE string 20000 x",
        "APPEND string y",
        "RENAME old list",
        "COPY hash copy",
        "HSET hash field-1 changed",
        "ZADD sorted 0.5 new",
    ] {
        commands.push(redis_command(0, request));
    }
    commands.extend([
        redis_command(1, "FLUSHDB"),
        redis_command(1, "SET new 1"),
        redis_command(0, "SETRANGE string 1048576 x"),
    ]);
    commands
        .into_iter()
        .map(|command| Proposal { at_ms: 1_000, request: None, command, bytes_max: 0, users_at: 0 })
        .collect()
}

/// A reply of 20,000 short elements fits into 1 MiB only under the rules of 0.4.0.
#[test]
fn rules_of_version_11_stay_readable() {
    let limits = WriteValues::internal(Vec::new(), values::KeyWrite::SetLimits(vec![(ClusterLimit::Reply, 1 << 20)]));
    let story = [
        limits.into(),
        redis_command(0, "SADD s a"),
        WriteValues::switch_to(Rules::V0_5).into(),
        WriteValues::internal(Vec::new(), values::KeyWrite::SetRules(Rules::V0_4)).into(),
        redis_command(0, "SRANDMEMBER s -20000"),
    ];
    let story = story.map(|command| Proposal { at_ms: 1_000, request: None, command, bytes_max: 0, users_at: 0 });
    let fixture = fixture("version-11-rules", || Fixture::of(&story));
    check(&fixture, &story);
    let state = fixture.store().restore();
    assert_eq!((state.rules(), state.feature_level()), (Rules::V0_5, 11));
    assert_eq!(state.limits().get(ClusterLimit::Reply), 1 << 20);
    assert_eq!([9, 10, 11, 12, 13, 14].map(Rules::supported_at), Rules::ALL);
}

#[test]
fn request_keys_and_guards_of_version_11_stay_readable() {
    let proposal = |key: Option<u128>, command| Proposal {
        at_ms: 1_000,
        request: key.map(RequestId::for_key),
        command,
        bytes_max: 0,
        users_at: 0,
    };
    let batch = |guard, request| {
        Batch { operations: vec![redis_command(0, request)], guards: vec![guard], mode: BatchMode::AllOrNothing }.into()
    };
    let mut story = vec![
        proposal(None, WriteValues::switch_to(Rules::V0_5).into()),
        proposal(Some(u128::MAX), redis_command(0, "XADD s 1 f v")),
        proposal(Some(u128::MAX), redis_command(0, "XADD s 2 f v")),
    ];
    let watched = Fixture::of(&story).store().restore();
    let last_id = |ms| Guard::LastId { stream: stream("s"), last_id: id(ms, 0) };
    story.extend([
        proposal(None, redis_command(0, "XGROUP CREATE s g 0")),
        proposal(Some(1), batch(watched.watch(stream("s"), 0), "XADD s 2 f v")),
        proposal(Some(2), batch(last_id(1), "XADD s 3 f v")),
        proposal(Some(3), batch(last_id(2), "XEXTEND s g ada 1")),
    ]);
    let fixture = fixture("version-11-request-keys", || Fixture::of(&story));
    check(&fixture, &story);
    let outcome = |n: usize| decode_outcome(&fixture.outcomes[n]).unwrap();
    assert_eq!(outcome(5), Err(Refusal::LastIdDiffers { guard: 0, last_id: id(2, 0) }));
    assert_eq!(outcome(6), Err(Refusal::LeaseLost { id: id(1, 0) }.of_operation(0)));
}

#[test]
fn imports_of_version_10_stay_readable() {
    let now = || Fixture::of(&story_of_imports());
    let fixture = fixture("version-10-imports", now);
    check(&fixture, &story_of_imports());
    assert_eq!(fixture, now());
    let (source, copy) = (exported_state(), fixture.store().restore());
    for key in ["exported", "hash"].map(stream) {
        assert!(source.has_same_content(&key, &copy, &key), "{key:?}");
    }
}

/// A later version may plan other steps for the same mistake, so the proposals are those of the fixture.
#[test]
fn merges_of_version_11_stay_readable() {
    let fixture = fixture("version-11-merges", || Fixture::of(&story_of_merges()));
    let story: Vec<_> =
        fixture.proposals.iter().map(|bytes| Proposal::decode(&bytes.clone().into()).unwrap()).collect();
    check(&fixture, &story);
    // The row of the group has the range with the entry 4.
    let (store, command) = (fixture.store(), redis_command(0, "XREADGROUP GROUP g c STREAMS s >"));
    let read = Proposal { at_ms: 0, request: None, command, bytes_max: 0, users_at: 0 };
    let entries = store.restore().apply(1_000, &read.encode(), &store, true).unwrap().entries;
    assert_eq!(entries.iter().flatten().map(|entry| entry.id.ms).collect::<Vec<_>>(), [3, 5]);
}

#[test]
fn rewinds_of_version_12_stay_readable() {
    let fixture = fixture("version-12-rewinds", || Fixture::of(&story_of_rewinds()));
    let story: Vec<_> =
        fixture.proposals.iter().map(|bytes| Proposal::decode(&bytes.clone().into()).unwrap()).collect();
    check(&fixture, &story);
    let (store, command) = (fixture.store(), redis_command(0, "XREADGROUP GROUP g c STREAMS s >"));
    let mut state = store.restore();
    assert_eq!((state.rules(), state.feature_level()), (Rules::V0_6, 12));
    let read = Proposal { at_ms: 0, request: None, command, bytes_max: 0, users_at: 0 }.encode();
    let reads = (1_000..1_009).flat_map(|index| state.apply(index, &read, &store, true).unwrap().entries);
    assert_eq!(reads.flatten().map(|entry| entry.id.ms).collect::<Vec<_>>(), [2, 3, 5, 6]);
}

#[test]
fn workers_and_key_shares_of_version_12_stay_readable() {
    let limit = values::KeyWrite::SetLimits(vec![(ClusterLimit::RequestKeys, 1 << 20)]);
    let (stream, group, consumer) = (stream("s"), "g".parse().unwrap(), "bob".parse().unwrap());
    let mut commands: Vec<Command> =
        vec![WriteValues::switch_to(Rules::V0_6).into(), WriteValues::internal(Vec::new(), limit).into()];
    let requests = "XGROUP CREATE s g 0 MKSTREAM; XGROUP POLICY s g LEASE 9000 MAXDELIVERIES 9 DEADLETTER dead BREAKER 9 9000; \
        XADD s 1 f v; XADD s 2 f v; XREADGROUP GROUP g ada STREAMS s >; XGROUP DELCONSUMER s g ada; \
        XREADGROUP GROUP g ada COUNT 1 STREAMS s >; XGROUP POLICY s g UPDATE LEASE 1000";
    commands.extend(requests.split("; ").map(|request| redis_command(0, request)));
    let timer = Timer::Retries { stream: stream.clone(), group: "g".parse().unwrap() };
    commands.push(FireTimers::new(vec![timer]).into());
    commands.extend(["XCLAIM s g bob 0 2", "XEXTEND s g bob 2"].map(|request| redis_command(0, request)));
    commands.push(DeleteConsumer { stream, group, consumer, if_empty: true }.into());
    let story = Vec::from_iter(commands.into_iter().zip(1..).map(|(command, n)| {
        let request = (n == 5).then(|| RequestId::for_key(1).of_user(7.try_into().unwrap()));
        Proposal { at_ms: 1_000 * n, request, command, bytes_max: 0, users_at: 0 }
    }));
    let fixture = fixture("version-12-workers", || Fixture::of(&story));
    check(&fixture, &story);
    let (state, name) = (fixture.store().restore(), "s".parse().unwrap());
    let status = |ms| match state.entry_status(&name, &"g".parse().unwrap(), id(ms, 0)) {
        Ok(EntryStatus::Pending(status)) => status,
        other => panic!("{other:?}"),
    };
    assert!(status(1).is_suspect);
    assert!(matches!(status(2).stage, PendingStage::InFlight { delivered_ms: 12_000, lease_end_ms: Some(14_000), .. }));
    assert_eq!(state.request_key_memory().bytes_max, 1 << 20);
}

/// Merges a trim into a group that has deferred the entries of one tenant, and has delivered one of another tenant among them.
fn story_of_rewinds() -> Vec<Proposal> {
    let mut node = Node::following(Rules::V0_6);
    node.run("XGROUP CREATE s g 0 MKSTREAM; XGROUP POLICY s g FAIRBY t LOOKAHEAD 1");
    node.run("XADD s 1 t a; XADD s 2 t a; XADD s 3 t a; XADD s 4 t b; XADD s 5 t a; XADD s 6 t a");
    let trim = node.run("XREADGROUP GROUP g c COUNT 1 NOACK STREAMS s >; XREADGROUP GROUP g c COUNT 1 NOACK STREAMS s >; XTRIM s MINID 3").index;
    node.undo(trim).unwrap();
    node.log
}

#[test]
fn queues_of_version_11_stay_readable() {
    let now = || Fixture::of(&story_of_queues());
    let fixture = fixture("version-11-queues", now);
    check(&fixture, &story_of_queues());
    assert_eq!(fixture, now());
    let report = fixture.store().restore().group_report(&stream("s"), &"g".parse().unwrap(), 0).unwrap();
    assert_eq!((report.waiting, report.deferred, report.trimmed_unread), (1, 2, 1));
}

/// Ends with defaults, a full stream, and a group that has deferred entries by an earlier policy.
fn story_of_queues() -> Vec<Proposal> {
    let requests = [
        "XGROUP CREATE earlier g 0 MKSTREAM",
        "XDEFAULTS SET * RETENTION MAXLEN 1 ACKED CAPACITY MAXBYTES 999 OFFLOAD KEEPAGE 9 POLICY FAIRBY t TENANTINFLIGHT 1 LOOKAHEAD 3 BREAKER 5 9",
        "XDEFAULTS PREVIEW * 0",
        "XDEFAULTS APPLY * 0",
        "XDEFAULTS LIST",
        "XGROUP CREATE s g 0 MKSTREAM",
        "XCAPACITY s MAXLEN 5 MAXUNFINISHED 9",
    ];
    let later = [
        "XREADGROUP GROUP g c STREAMS s >",
        "XGROUP DELCONSUMER s g c",
        "XINFO CAPACITY s",
        "XINFO WAITING s g - 9",
        "XTRIM s MAXLEN 3",
        "XGROUP POLICY s g UPDATE PRIORITY p TENANTINFLIGHT 2",
        "XINFO POLICY s g",
    ];
    let commands =
        requests.into_iter().chain(["XADD s * t a"; 6]).chain(later).map(|request| redis_command(0, request));
    let commands = [WriteValues::switch_to(Rules::V0_5).into()].into_iter().chain(commands);
    commands.map(|command| Proposal { at_ms: 1_000, request: None, command, bytes_max: 0, users_at: 0 }).collect()
}

/// Merges a flush, and then a move of the group, which has ranges by then.
fn story_of_merges() -> Vec<Proposal> {
    let mut node = Node::following(Rules::V0_6);
    node.run(
        "XADD s 1 a b; XADD s 2 a b; XADD s 3 a b; XCFGSET s IDMP-MAXSIZE 5; XGROUP CREATE s g 0; XGROUP CREATE s h $",
    );
    node.run("XGROUP POLICY s g LEASE 60000; XREADGROUP GROUP g c COUNT 2 STREAMS s >; XACK s g 1");
    let flush = node.run("LPUSH list a; SET counter 5; SET lock a PX 60000; FLUSHALL").index;
    node.run("LPUSH list b; INCR counter; XADD s 4 a b; XGROUP CREATE s g 0; XREADGROUP GROUP g c STREAMS s >; XACK s g 4; XADD s 5 a b");
    node.undo(flush).unwrap();
    let moved = node.run("XGROUP SETID s g 0").index;
    node.run("XREADGROUP GROUP g c COUNT 1 STREAMS s >");
    node.undo(moved).unwrap();
    node.log
}

#[test]
fn segments_of_version_10_stay_readable() {
    let now = || Fixture::of(&story_of_segments());
    let fixture = fixture("version-10-segments", now);
    check(&fixture, &story_of_segments());
    assert_eq!(fixture, now());
    let info = fixture.store().restore().offload_info(&stream("long")).unwrap();
    assert_eq!((info.segments, info.offloaded_entries, info.local_entries), (2, 100, 201));
}

/// Ends with one offloaded and one loaded segment.
fn story_of_segments() -> Vec<Proposal> {
    let proposal = |command: Command| Proposal { at_ms: 1_000, request: None, command, bytes_max: 0, users_at: 0 };
    // Four blocks, which begin at the ids 1-0 to 4-0.
    let mut commands: Vec<_> = (100..=400).map(|n| redis_command(0, &format!("XADD long {}-* f v", n / 100))).collect();
    commands.push(Offload::Configure(stream("long"), LocalLimits { max_age_ms: Some(1), max_bytes: Some(2) }).into());
    let mut state = State::before_first_entry();
    for (command, index) in commands.iter().zip(1..) {
        state.apply(index, &proposal(command.clone()).encode(), &NoBlocks, false).unwrap().outcome.unwrap();
    }
    for (task, n) in state.plan_offloads(1_000, OffloadOptions { segment_bytes: 0, loaded_ms: 0 }).into_iter().zip(1..)
    {
        let OffloadTask::Upload(plan) = task else { panic!("{task:?}") };
        let segment =
            SegmentRef { stream: plan.stream, first: id(n, 0), id: SegmentId { deadline_ms: 9_000, random: n } };
        commands.push(Offload::Record(plan.stream, plan.range, segment.id).into());
        commands.push(Offload::load(segment, &plan.read(&NoBlocks).unwrap()).into());
        commands.extend((n == 1).then(|| Offload::Evict(segment).into()));
    }
    commands.push(redis_command(0, "XDEL long 1-0"));
    commands.into_iter().map(proposal).collect()
}

fn exported_state() -> State {
    let requests = [
        "XADD exported IDMP p k * customer a",
        "XADD exported * customer a",
        "XGROUP CREATE exported g 0",
        "XGROUP POLICY exported g LEASE 5000 MAXDELIVERIES 3 DEADLETTER dead ORDERBY customer",
        "XREADGROUP GROUP g c STREAMS exported >",
        "XSCHEDULE ADD exported DELAY 9000 f v",
        "HSET hash f v",
    ];
    let mut state = State::before_first_entry();
    for (request, index) in requests.into_iter().zip(1..) {
        let proposal = encode_proposal(1_000, None, &redis_command(0, request), 0, 0);
        state.apply(index, &proposal, &NoBlocks, false).unwrap().outcome.unwrap();
    }
    state
}

/// Every kind of step.
fn story_of_imports() -> Vec<Proposal> {
    let state = exported_state();
    let mut story = Vec::new();
    for key in ["exported", "hash"].map(stream) {
        let read = ReadQuery { stream: key.clone(), after: EntryId::MIN, count: 9 };
        let entries = state.read(&read).run(&NoBlocks, usize::MAX).unwrap().entries;
        let first = (!entries.is_empty()).then(|| ImportStep::entries(entries));
        // In the order of version 0.4.0.
        let copy = millstream_streams::undo::KeyCopy::new(&state, &key, &key).unwrap();
        let mut steps: Vec<_> = copy.last_steps(2).collect();
        let at = steps.len() / 2;
        steps.splice(at..at, copy.first_steps());
        for (n, step) in first.into_iter().chain(steps).enumerate() {
            let command = Import { key: stream("temporary"), is_first: n == 0, step }.into();
            story.push(Proposal { at_ms: 2_000, request: None, command, bytes_max: 0, users_at: 0 });
        }
    }
    story
}

/// It ends with a hold, so no other story can follow it.
fn story_of_holds() -> Vec<Proposal> {
    let switch =
        Switch { successor_id: "b".into(), standby: "b:1".into(), stopped_at: 0, is_final: false, found_by: None };
    let commands = [
        SetHold { expected: None, hold: Some(ClusterHold::Restored) }.into(),
        SetHold { expected: Some(ClusterHold::Forming), hold: None }.into(),
        SetHold { expected: Some(ClusterHold::Restored), hold: None }.into(),
        SetHold { expected: None, hold: Some(ClusterHold::Switch(switch)) }.into(),
        redis_command(0, "XADD s * f v"),
    ];
    commands.map(|command| Proposal { at_ms: 1_000, request: None, command, bytes_max: 0, users_at: 0 }).into()
}

fn story_of_time_steps() -> Vec<Proposal> {
    let commands = [
        SetTimeOffset { offset_ms: 7_000 }.into(),
        redis_command(0, "XADD s * f v"),
        redis_command(0, "SET k v PXAT 9000"),
        SetTimeOffset { offset_ms: -500 }.into(),
        redis_command(0, "XADD s * f v"),
    ];
    let proposal = |(command, at_ms)| Proposal { at_ms, request: None, command, bytes_max: 0, users_at: 0 };
    commands.into_iter().zip(1_000..).map(proposal).collect()
}

fn story_of_redis_addresses() -> Vec<Proposal> {
    let node = |node_id, client_address: &str| {
        let (peer_address, client_address) = ("a:1".to_owned(), client_address.to_owned());
        Command::from(RegisterNode { node_id, incarnation: 7, peer_address, client_address })
    };
    let address = |node_id, address: Option<&str>| {
        Command::from(RegisterRedisAddress { node_id, address: address.map(Into::into), sentinel_address: None })
    };
    let commands = [
        address(3, Some("c:6379")),
        node(1, "a:2"),
        node(2, "b:2"),
        address(1, Some("a:6379")),
        address(2, Some("b:6379")),
        address(2, None),
        node(1, "a:3"),
    ];
    commands.map(|command| Proposal { at_ms: 1_000, request: None, command, bytes_max: 0, users_at: 0 }).into()
}

/// Every operation on values, with each of its options.
const REQUESTS_ON_VALUES: &str = "\
    SET s 1 NX PX 9000; SET s 2 XX GET KEEPTTL; MSET t 1 u 2; MSETNX t 1 v 3; GETEX t EXAT 99; GETEX t PERSIST; GETDEL u; INCRBY s 5; \
    INCRBYFLOAT s 0.1; APPEND t x; SETRANGE t 4 y; GET s; MGET s none; STRLEN t; GETRANGE t 1 -1; INCR t; LLEN t; \
    HSET h a 1 b 2; HSETNX h c 3; HDEL h b; HINCRBY h a 2; HINCRBYFLOAT h c 0.5; HGET h a; HMGET h a b; HGETALL h; HKEYS h; HVALS h; \
    HLEN h; HEXISTS h a; HSTRLEN h c; HRANDFIELD h -3 WITHVALUES; HSCAN h 0 MATCH a* COUNT 5; \
    RPUSH l a b c d e f g h; LPUSHX l z; LPOP l 1; BRPOP none l 0; LMPOP 1 l LEFT COUNT 1; LMOVE l m LEFT RIGHT; LSET l 0 x; \
    LINSERT l BEFORE x y; LREM l -1 e; LTRIM l 0 3; LLEN l; LRANGE l 0 -1; LINDEX l 1; LPOS l x RANK -1 COUNT 2 MAXLEN 9; LPOP none 1; \
    SADD a 1 2 3 x y z; SREM a 1; SPOP a 1; SMOVE a b 2; SUNIONSTORE c a b; SINTERSTORE d a c; SDIFFSTORE e c b; SCARD a; \
    SISMEMBER a x; SMISMEMBER a x w; SMEMBERS c; SINTERCARD 2 a c LIMIT 2; SRANDMEMBER c 2; SSCAN c 0; \
    ZADD z NX 1 a 2.5 b 3 c 4 d 5 e 6 f inf g; ZADD z XX GT CH INCR 1 c; ZADD z LT 0 a; ZREM z f; ZREMRANGEBYSCORE z (4 5; ZPOPMAX z; \
    ZMPOP 1 z MIN COUNT 1; ZRANGESTORE y z + [b BYLEX REV LIMIT 0 5; ZUNIONSTORE x 2 z y WEIGHTS 1 2 AGGREGATE MAX; \
    ZINTERSTORE w 2 z y AGGREGATE MIN; ZLEXCOUNT z - (z; ZSCORE z b; ZMSCORE z b a; ZREVRANK z b WITHSCORE; ZRANGE z 0 -1 WITHSCORES; \
    ZINTER 2 z y WITHSCORES; ZRANDMEMBER z 2 WITHSCORES; ZINTERCARD 2 z y; ZSCAN z 0; \
    PEXPIRE h 5 NX; EXPIREAT l 99 GT; PERSIST l; RENAME m n; COPY n o DB 3; PTTL s; OBJECT ENCODING z; MEMORY USAGE z; RANDOMKEY; \
    SCAN 0 TYPE set; XADD stream 1 f v; EXPIRE stream 99; MOVE stream 3; PUBLISH news hello; SPUBLISH news hello";

fn story_of_values() -> Vec<Proposal> {
    let mut commands = vec![OpenSession::default().into(), redis_command(4, "SET k v"), redis_command(4, "FLUSHDB")];
    commands.extend(REQUESTS_ON_VALUES.split("; ").map(|request| redis_command(0, request)));
    let members: String = (0..130).map(|number| format!(" {} m{number}", number % 7)).collect();
    commands.extend([format!("ZADD large{members}"), format!("SADD many{members}")].map(|it| redis_command(0, &it)));
    let create = CreateGroup {
        stream: stream("millstream://0/%FF"),
        group: group("millstream://0/%FE"),
        position: GroupPosition::End,
        create_stream: true,
        entries_read: None,
        defaults: None,
    };
    let count = |kind| SubscriberCount { kind, name: "news".into(), subscribers: 2 };
    let report =
        ReportSubscribers { node_id: 1, version: 1, base: None, counts: SubscriptionKind::ALL.map(count).into() };
    let user = User {
        name: "ada".to_owned(),
        enabled: true,
        no_password: true,
        passwords: Vec::new(),
        commands: String::new(),
        patterns: Vec::new(),
        channels: Some(vec!["news".to_owned()]),
        limits: None,
    };
    commands.extend([create.into(), report.into(), FireTimers::new(vec![Timer::Values]).into()]);

    // The outcome of a script is in the log only for its retries.
    let run = RunScript { request: vec!["EVAL".into()], db: 0, user: "ada".to_owned(), is_resp3: true, settings: None };
    let (run, request) = (Command::from(run), RequestId { session: 1, sequence: 1, completed_below: 0 });
    let outcome = (&encode_outcome(&Ok(ScriptRun { reply: "+OK\r\n".into() }.into()))).into();
    let commit = CommitScripts {
        after: commands.len() as u64,
        now_ms: 1_000 + commands.len() as u64,
        bytes_max: 0,
        effects: vec![redis_command(0, "INCR counter")],
        outcomes: vec![ScriptOutcome { request, fingerprint: run.fingerprint(), outcome }],
    };
    let limit = WriteValues::internal(Vec::new(), values::KeyWrite::SetMemoryLimit(1));
    commands.extend([commit.clone().into(), commit.into(), run.clone(), limit.into(), redis_command(0, "SET k v")]);
    commands.push(ChangeUsers { set: vec![user], delete: Vec::new() }.into());
    let proposal = |(command, at_ms)| {
        let request = (command == run).then_some(request);
        Proposal { at_ms, request, command, bytes_max: 0, users_at: 0 }
    };
    commands.into_iter().zip(1_000..).map(proposal).collect()
}

/// Every setting of a policy, every settlement and every timer. It leaves entries in each stage, and a scheduled one.
fn story_of_policies() -> Vec<Proposal> {
    let (jobs, workers, failed) = (|| stream("jobs"), || group("workers"), || stream("failed"));
    let job = |key: u8| fields(&[("key", &[key])]);
    let policy = Some(Policy {
        lease_ms: Some(1_000),
        backoff: Some(Backoff { min_ms: 100, max_ms: 400 }),
        max_deliveries: Some(3),
        dead_letter_stream: Some(failed()),
        ordering_key: Some(b"key".to_vec()),
        max_in_flight: Some(20),
        max_in_flight_per_consumer: Some(10),
        ..Policy::default()
    });
    let read = ReadGroup {
        group: workers(),
        consumer: consumer("alice"),
        streams: vec![GroupRead { stream: jobs(), from: GroupReadFrom::New }],
        count: 0,
        no_ack: false,
        bytes_max: 0,
        total_max: 0,
        claim_min_idle_ms: None,
        is_continuation: false,
    };
    let settle = |settlements: &[(u64, Option<u64>, SettleAction)]| {
        let settlement = |(ms, token, action)| Settlement { id: id(ms, 0), token, action, delay_ms: None };
        let settlements = settlements.iter().cloned().map(settlement).collect();
        Settle { stream: jobs(), group: workers(), consumer: consumer("alice"), settlements }.into()
    };
    let (fail, reject) = (|| SettleAction::Fail("busy".to_owned()), || SettleAction::Reject("invalid".to_owned()));
    let timers = vec![
        Timer::Retries { stream: jobs(), group: workers() },
        Timer::DeadLetters { stream: jobs(), group: workers() },
        Timer::Schedule(jobs()),
    ];
    let schedule =
        |due| ScheduleEntry { stream: jobs(), due, fields: job(9), idempotency: None, debounce: None }.into();
    let (position, start, end) = (GroupPosition::End, EntryId::MIN, EntryId::MAX);
    let mut first: Vec<Command> = vec![
        CreateGroup {
            stream: jobs(),
            group: workers(),
            position,
            create_stream: true,
            entries_read: None,
            defaults: None,
        }
        .into(),
        SetPolicy { stream: jobs(), group: workers(), policy: None, update: None }.into(),
        SetPolicy { stream: jobs(), group: workers(), policy: policy.map(Box::new), update: None }.into(),
    ];
    first.extend(
        [1, 2, 3, 4, 5, 6, 6]
            .into_iter()
            .zip(1..)
            .map(|(key, ms)| Command::from(Append { fields: job(key), ..append("jobs", NewId::Ms(ms)) })),
    );
    first.extend([
        read.clone().into(),
        settle(&[
            (1, Some(1), SettleAction::Ack),
            (2, None, fail()),
            (3, None, reject()),
            (4, Some(99), SettleAction::Ack),
        ]),
        schedule(Due::AfterMs(5)),
        schedule(Due::AtMs(9_000)),
        schedule(Due::AtMs(9_000)),
        CancelScheduled { stream: jobs(), tickets: vec![id(9_000, 2)] }.into(),
    ]);
    let third = vec![
        FireTimers::new(timers[..1].to_vec()).into(),
        read.into(),
        settle(&[
            (2, None, SettleAction::Release),
            (4, None, fail()),
            (5, None, reject()),
            (6, None, SettleAction::Extend),
        ]),
        Redrive { stream: jobs(), group: workers(), dead_letter_stream: failed(), start, end, count: 5 }.into(),
        PauseGroup { stream: jobs(), group: workers(), paused: true }.into(),
        Query::Policy { stream: jobs(), group: workers() }.into(),
        Query::Scheduled { stream: jobs(), start, count: 5 }.into(),
    ];
    let phases = [(1_000, first), (2_000, vec![FireTimers::new(timers).into()]), (2_100, third)];
    let proposal = |at_ms, command| Proposal { at_ms, request: None, command, bytes_max: 0, users_at: 0 };
    phases.into_iter().flat_map(|(at_ms, commands)| commands.into_iter().map(move |it| proposal(at_ms, it))).collect()
}

/// A session and an entry, which both expire.
fn story_of_timers() -> Vec<Proposal> {
    let configure = ConfigureStream {
        stream: stream("orders"),
        create_stream: false,
        idempotency_duration_s: None,
        idempotency_keys_max: None,
        retention: Some(Retention { max_age_ms: Some(5), ..Retention::default() }),
    };
    let binary = Key::from_bytes(7, b"\xff").unwrap();
    let timers = vec![Timer::Key(stream("orders")), Timer::Key(binary), Timer::Sessions];
    let commands: [(u64, Command); 4] = [
        (1_000, OpenSession::default().into()),
        (1_000, append("orders", NewId::Auto).into()),
        (1_000, configure.into()),
        (4_000_000, FireTimers::new(timers).into()),
    ];
    commands.map(|(at_ms, command)| Proposal { at_ms, request: None, command, bytes_max: 0, users_at: 0 }).to_vec()
}

/// A complete pipeline, one that ends before a large query, and one that ends after it.
fn story_of_pipelines() -> Vec<Proposal> {
    let (add, length) = (Command::from(append("orders", NewId::Auto)), Command::from(Query::Length(stream("orders"))));
    let batch = Batch { operations: vec![add.clone(); 2], guards: Vec::new(), mode: BatchMode::ContinueOnError };
    let (start, end) = (EntryId::MIN, EntryId::MAX);
    let range = Command::from(Query::Range(RangeQuery {
        stream: stream("orders"),
        start,
        end,
        reverse: false,
        count: 9,
        key: None,
    }));
    let pipelines = [
        vec![length.clone(), add.clone(), batch.into(), length],
        vec![add.clone(), range.clone(), add.clone()],
        vec![range, add],
    ];
    let proposal = |requests| Proposal {
        at_ms: 1_000,
        request: None,
        command: Pipeline { requests, request_ids: None }.into(),
        bytes_max: 10,
        users_at: 0,
    };
    pipelines.into_iter().map(proposal).collect()
}

fn story_of_settings() -> Vec<Proposal> {
    let (orders, billing) = (stream("orders"), group("billing"));
    let defaults = Some(StreamDefaults { idempotency_duration_s: 7, idempotency_keys_max: 3 });
    let policy = TrimPolicy {
        threshold: TrimThreshold::MinId(id(6, 0)),
        approximate: true,
        limit: Some(5),
        references: References::Keep,
        node_size: Some(NodeSize { entries: 2, bytes: 4096 }),
    };
    let create = CreateGroup {
        stream: orders.clone(),
        group: billing.clone(),
        position: GroupPosition::End,
        create_stream: true,
        entries_read: None,
        defaults,
    };
    let mut commands: Vec<Command> =
        vec![create.into(), Append { defaults, trim: Some(policy), ..append("returns", NewId::Auto) }.into()];
    commands.extend((1..=6).map(|ms| append("orders", NewId::Ms(ms)).into()));
    commands.push(Trim { stream: orders.clone(), policy }.into());
    for skip_released in [true, false] {
        let (stream, group, ids) = (orders.clone(), billing.clone(), vec![id(5, 0), id(5, 0)]);
        commands.push(
            Nack {
                stream,
                group,
                ids,
                mode: NackMode::Silent,
                delivery_count: None,
                force: true,
                skip_released,
                consumer: None,
            }
            .into(),
        );
    }
    commands
        .into_iter()
        .map(|command| Proposal { at_ms: 1_000, request: None, command, bytes_max: 0, users_at: 0 })
        .collect()
}

/// The fixtures contain every command, reply, refusal and kind of row.
#[test]
fn the_stories_are_complete() {
    let (story, of_users) = (story(), story_of_users());
    let later = [
        story_of_segments(),
        story_of_pipelines(),
        story_of_timers(),
        story_of_policies(),
        story_of_redis_addresses(),
        story_of_time_steps(),
        story_of_policy_options(),
        story_of_imports(),
        story_of_queues(),
        expectations::story(),
        upgrade::story(),
        vec![upgrade::creation("mill", levels::Version::V0_8)],
        group_reads::story(),
        backlogs::story(),
        key_field::story(),
        schedules::story(),
        quotas::story(),
        story_of_holds(),
    ]
    .concat();
    let of_values = story_of_values();
    let of_defaults = [upgrade::story_of_defaults(), compaction::story()].concat();
    let proposals = [&story, &of_users, &later, &of_values, &of_defaults].into_iter().flatten();
    let commands: BTreeSet<_> = proposals.map(|proposal| proposal.command.name()).collect();
    assert_eq!(commands, Command::NAMES.iter().copied().collect());

    let (fixture, of_users) = (Fixture::of(&story), Fixture::of(&of_users));
    let (mut replies, mut refusals) = (BTreeSet::new(), BTreeSet::new());
    let (later, of_values, of_defaults) = (Fixture::of(&later), Fixture::of(&of_values), Fixture::of(&of_defaults));
    for bytes in
        [&fixture, &of_users, &later, &of_values, &of_defaults].into_iter().flat_map(|fixture| &fixture.outcomes)
    {
        // After the version byte: [0, [number, ..]] or [1, [number, ..]].
        let mut d = Decoder::new(&bytes[1..]);
        d.array().unwrap();
        let is_refusal = d.u32().unwrap() == 1;
        d.array().unwrap();
        let number = d.u32().unwrap();
        if is_refusal {
            refusals.insert(number)
        } else {
            replies.insert(number)
        };
    }
    assert_eq!(replies, (0..Command::NAMES.len() as u32).collect());
    assert_eq!(refusals, (0..=22).chain([25, 26, 30, 32, 33, 34, 35]).collect());
    let kinds = |fixture: &Fixture| fixture.rows.iter().map(|(key, _)| key[0]).collect::<BTreeSet<u8>>();
    assert_eq!(kinds(&fixture), (1..=10).chain([240]).collect());
    assert_eq!(kinds(&of_users), [1, 13].into());
    assert!(kinds(&Fixture::of(&story_of_policies())).is_superset(&[14, 15, 16].into()));
    assert!(kinds(&of_values).contains(&17));
    let stored = Fixture::stored(&story, 7);
    assert_eq!(kinds(&stored), (1..=12).chain([240]).collect());
    let parts = stored.rows.iter().filter_map(|(key, _)| RowKey::from_bytes(key.clone()).body_part());
    assert!(parts.filter(|(_, position)| *position > 0).count() > 10, "bodies in parts");
}

fn stream(name: &str) -> StreamName {
    StreamName::new(name).unwrap()
}

fn group(name: &str) -> GroupName {
    GroupName::new(name).unwrap()
}

fn consumer(name: &str) -> ConsumerName {
    ConsumerName::new(name).unwrap()
}

fn fields(pairs: &[(&str, &[u8])]) -> Fields {
    Fields::from_pairs(pairs.iter().copied()).unwrap()
}

fn id(ms: u64, seq: u64) -> EntryId {
    EntryId::new(ms, seq)
}

fn append(name: &str, id: NewId) -> Append {
    let fields = fields(&[("item", b"tea"), ("", b"\xff\x00")]);
    Append {
        stream: stream(name),
        id,
        fields,
        no_create: false,
        trim: None,
        idempotency: None,
        defaults: None,
        if_key_last_id: None,
    }
}

/// Users, and a command whose permission was checked before their last change.
fn story_of_users() -> Vec<Proposal> {
    let user = |name: &str, no_password: bool| User {
        name: name.to_owned(),
        enabled: !no_password,
        no_password,
        passwords: vec![PasswordHash([7; 32]), PasswordHash([8; 32])],
        commands: "-@all +@read +xadd".to_owned(),
        patterns: vec![
            StreamPattern { pattern: "orders:*".to_owned(), read: true, write: true },
            StreamPattern { pattern: "log".to_owned(), read: false, write: true },
        ],
        channels: None,
        limits: None,
    };
    let change = |set: Vec<User>, delete: &[&str]| {
        let delete = delete.iter().map(|name| (*name).to_owned()).collect();
        Command::from(ChangeUsers { set, delete })
    };
    let commands = [
        (change(vec![user("alice", false), user("bob", true), user("default", false)], &[]), 0),
        (Command::from(DeleteAll { db: None }), 0),
        (Command::from(DeleteAll { db: None }), 1),
        (change(vec![user("alice", true)], &["bob", "carol"]), 1),
        (change(vec![], &["default"]), 4),
    ];
    let proposal =
        |(command, users_at): (Command, u64)| Proposal { at_ms: 1_000, request: None, command, bytes_max: 0, users_at };
    commands.into_iter().map(proposal).collect()
}

/// Every command of version 1 with every option, and every refusal.
fn story() -> Vec<Proposal> {
    let mut log = Vec::new();
    let mut at_ms = 1_000;
    let mut say = |request: Option<RequestId>, command: Command| {
        at_ms += 1;
        log.push(Proposal { at_ms, request, command, bytes_max: 4_000_000, users_at: 0 });
    };
    let (orders, billing, alice, bob) = (stream("orders"), group("billing"), consumer("alice"), consumer("bob"));
    let idempotency = |key: Option<&'static str>| Idempotency {
        producer: ProducerId::new("till-7").unwrap(),
        key: key.map(|key| IdempotencyKey::new(key).unwrap()),
    };

    // The cluster, its nodes, sessions.
    say(None, SetClusterId { cluster_id: "mill".into() }.into());
    for incarnation in [7, 8] {
        let (peer_address, client_address) = ("a:1".into(), "a:2".into());
        say(None, RegisterNode { node_id: 1, incarnation, peer_address, client_address }.into());
    }
    say(None, OpenSession::default().into());
    say(None, OpenSession::default().into());
    say(None, CloseSession { session: 5 }.into());
    let request = |session, sequence| Some(RequestId { session, sequence, completed_below: 0 });

    // Appends of all kinds, in a session and out of it.
    say(request(4, 1), append("orders", NewId::Auto).into());
    say(request(4, 1), append("orders", NewId::Auto).into());
    say(request(4, 1), append("orders", NewId::Ms(9_000)).into());
    say(request(4, 5_000), append("orders", NewId::Auto).into());
    say(request(99, 1), append("orders", NewId::Auto).into());
    say(None, append("orders", NewId::Ms(2_000)).into());
    say(None, append("orders", NewId::Explicit(id(2_000, 7))).into());
    say(None, append("orders", NewId::Explicit(id(2_000, 7))).into());
    say(None, append("orders", NewId::Explicit(id(0, 0))).into());
    say(None, Append { no_create: true, ..append("nowhere", NewId::Auto) }.into());
    for key in [None, Some("a"), Some("a"), Some("b")] {
        say(None, Append { idempotency: Some(idempotency(key)), ..append("orders", NewId::Auto) }.into());
    }
    let (producer, key) = (ProducerId::new("till-8").unwrap(), IdempotencyKey::new("c").unwrap());
    for entry in [id(2_000, 0), id(2_000, 7), id(5, 5)] {
        let (stream, producer, key) = (orders.clone(), producer.clone(), key.clone());
        say(None, RecordIdempotency { stream, producer, key, id: entry }.into());
    }
    // More than a block, so that a body is stored.
    for _ in 0..120 {
        say(None, append("orders", NewId::Auto).into());
    }
    for (threshold, approximate, limit, references) in [
        (TrimThreshold::MaxLength(124), false, None, References::Keep),
        (TrimThreshold::MinId(id(2_000, 1)), true, Some(5), References::Delete),
        (TrimThreshold::MaxLength(123), true, Some(0), References::Acked),
    ] {
        let trim = Some(TrimPolicy { threshold, approximate, limit, references, node_size: None });
        say(None, Append { trim, ..append("orders", NewId::Auto) }.into());
    }
    let policy = TrimPolicy {
        threshold: TrimThreshold::MaxLength(123),
        approximate: false,
        limit: None,
        references: References::Keep,
        node_size: None,
    };
    say(None, Trim { stream: orders.clone(), policy }.into());
    say(None, Trim { stream: orders.clone(), policy: TrimPolicy { limit: Some(1), ..policy } }.into());

    // Groups.
    let create = |name: &str, position, create_stream| CreateGroup {
        stream: stream(name),
        group: group("billing"),
        position,
        create_stream,
        entries_read: Some(3),
        defaults: None,
    };
    say(None, create("orders", GroupPosition::After(id(0, 0)), false).into());
    say(None, create("orders", GroupPosition::End, false).into());
    say(None, create("empty", GroupPosition::End, true).into());
    say(None, CreateConsumer { stream: orders.clone(), group: billing.clone(), consumer: bob.clone() }.into());
    say(None, CreateConsumer { stream: orders.clone(), group: group("none"), consumer: bob.clone() }.into());
    let read = ReadGroup {
        group: billing.clone(),
        consumer: alice.clone(),
        streams: vec![
            GroupRead { stream: orders.clone(), from: GroupReadFrom::New },
            GroupRead { stream: stream("empty"), from: GroupReadFrom::PendingAfter(id(0, 0)) },
        ],
        count: 12,
        no_ack: false,
        bytes_max: 0,
        total_max: 0,
        claim_min_idle_ms: None,
        is_continuation: false,
    };
    say(request(4, 2), read.clone().into());
    let ids: Vec<EntryId> = (11..14).map(|seq| id(2_000, seq)).collect();
    let nack = |mode, delivery_count, ids: &[EntryId]| Nack {
        stream: stream("orders"),
        group: group("billing"),
        ids: ids.to_vec(),
        mode,
        delivery_count,
        force: true,
        skip_released: false,
        consumer: None,
    };
    say(None, nack(NackMode::Silent, None, &ids[0..1]).into());
    say(None, nack(NackMode::Fail, Some(7), &ids[1..2]).into());
    say(None, nack(NackMode::Fatal, None, &ids[2..3]).into());
    let again = ReadGroup { count: 1, total_max: 9, bytes_max: 100, claim_min_idle_ms: Some(50), ..read.clone() };
    say(None, ReadGroup { consumer: bob.clone(), ..again }.into());
    say(None, ReadGroup { count: 1, no_ack: true, ..read }.into());
    for (delivery_time, last_id) in
        [(DeliveryTime::Now, None), (DeliveryTime::IdleMs(5), Some(id(2_000, 30))), (DeliveryTime::UnixMs(1_001), None)]
    {
        let claim = Claim {
            stream: orders.clone(),
            group: billing.clone(),
            consumer: bob.clone(),
            min_idle_ms: 0,
            ids: vec![id(2_000, 15), id(2_000, 90)],
            delivery_time,
            delivery_count: Some(3),
            force: true,
            ids_only: false,
            last_id,
            is_continuation: false,
        };
        say(None, claim.into());
    }
    let gone = DeleteEntries { stream: orders.clone(), ids: vec![id(2_000, 14)], references: References::Keep };
    say(None, gone.into());
    let auto_claim = AutoClaim {
        stream: orders.clone(),
        group: billing.clone(),
        consumer: alice.clone(),
        min_idle_ms: 1,
        start: id(1, 1),
        count: 4,
        ids_only: true,
    };
    say(None, auto_claim.into());
    say(None, Ack { stream: orders.clone(), group: billing.clone(), ids: vec![id(2_000, 15), id(1, 1)] }.into());
    for (references, n) in [References::Keep, References::Delete, References::Acked].into_iter().zip(0..) {
        let ids = vec![id(2_000, 16 + n), id(2_000, 2)];
        say(None, AckAndDelete { stream: orders.clone(), group: billing.clone(), ids, references }.into());
        let ids = vec![id(2_000, 30 + n), id(2_000, 20 + n), id(2_000, 95 + n)];
        say(None, DeleteEntries { stream: orders.clone(), ids, references }.into());
    }
    say(
        None,
        SetGroupPosition {
            stream: orders.clone(),
            group: billing.clone(),
            position: GroupPosition::After(id(2_000, 40)),
            entries_read: None,
        }
        .into(),
    );
    say(None, create("short", GroupPosition::End, true).into());
    say(None, CreateConsumer { stream: stream("short"), group: billing.clone(), consumer: bob.clone() }.into());
    say(
        None,
        DeleteConsumer { stream: stream("short"), group: billing.clone(), consumer: bob.clone(), if_empty: false }
            .into(),
    );
    say(None, DeleteGroup { stream: stream("short"), group: billing.clone() }.into());
    say(None, DeleteStream { stream: stream("short") }.into());

    // Settings and counters.
    for (last_id, entries_added, max_deleted_id) in
        [(id(3_000, 0), Some(500), Some(id(2_500, 0))), (id(1, 0), None, None), (id(3_000, 0), Some(1), None)]
    {
        say(None, SetLastId { stream: orders.clone(), last_id, entries_added, max_deleted_id }.into());
    }
    let retention = Retention {
        max_length: Some(110),
        min_id: Some(id(1, 1)),
        max_age_ms: Some(1_000_000),
        max_bytes: Some(1_000_000),
        references: References::Acked,
    };
    let configure = ConfigureStream {
        stream: orders.clone(),
        create_stream: false,
        idempotency_duration_s: Some(100),
        idempotency_keys_max: Some(100),
        retention: Some(retention),
    };
    say(None, configure.clone().into());
    say(None, ConfigureStream { stream: stream("configured"), create_stream: true, ..configure }.into());
    say(None, EnforceRetention { streams: vec![orders.clone(), stream("nowhere")] }.into());
    say(None, EnforceRetention { streams: vec![orders.clone(); 1_001] }.into());

    // Queries, batches, and a stream without further ids.
    let last = SetLastId { stream: stream("empty"), last_id: EntryId::MAX, entries_added: None, max_deleted_id: None };
    say(None, last.into());
    say(None, append("empty", NewId::Auto).into());
    for query in queries(&orders, &billing) {
        say(None, query.into());
    }
    let batch = Batch {
        operations: vec![append("orders", NewId::Auto).into(), Query::Stream(orders.clone()).into()],
        guards: vec![Guard::Absent { stream: stream("nowhere") }],
        mode: BatchMode::AllOrNothing,
    };
    say(request(4, 3), batch.clone().into());
    let refused = vec![append("orders", NewId::Auto).into(), append("empty", NewId::Auto).into()];
    say(None, Batch { operations: refused.clone(), ..batch.clone() }.into());
    say(None, Batch { operations: refused, mode: BatchMode::ContinueOnError, ..batch.clone() }.into());
    let guards = vec![Guard::Unchanged { stream: orders.clone(), last_change_index: 1 }];
    say(None, Batch { guards, ..batch.clone() }.into());
    // A batch that deletes all streams is refused, so that rows remain; then all are deleted without a batch.
    let operations = vec![DeleteAll { db: None }.into(), Query::Stream(orders.clone()).into()];
    say(None, Batch { operations, ..batch }.into());
    say(None, DeleteAll { db: None }.into());
    rest(&mut say);
    log
}

/// Leaves something of everything in the final state.
fn rest(say: &mut impl FnMut(Option<RequestId>, Command)) {
    let producer = ProducerId::new("till-9").unwrap();
    for _ in 0..105 {
        let idempotency = Some(Idempotency { producer: producer.clone(), key: None });
        say(None, append("orders", NewId::Auto).into());
        say(None, Append { idempotency, ..append("returns", NewId::Auto) }.into());
    }
    let create = CreateGroup {
        stream: stream("orders"),
        group: group(""),
        position: GroupPosition::After(id(0, 0)),
        create_stream: false,
        entries_read: None,
        defaults: None,
    };
    say(None, create.into());
    let read = ReadGroup {
        group: group(""),
        consumer: consumer(""),
        streams: vec![GroupRead { stream: stream("orders"), from: GroupReadFrom::New }],
        count: 5,
        no_ack: false,
        bytes_max: 0,
        total_max: 0,
        claim_min_idle_ms: None,
        is_continuation: false,
    };
    say(None, read.into());
    let ids = vec![id(1_204, 0), id(1_206, 0)];
    let nack = Nack {
        stream: stream("orders"),
        group: group(""),
        ids,
        mode: NackMode::Fail,
        delivery_count: None,
        force: false,
        skip_released: false,
        consumer: None,
    };
    say(None, nack.into());
}

fn queries(orders: &StreamName, billing: &GroupName) -> Vec<Query> {
    let (start, end) = (EntryId::MIN, EntryId::MAX);
    vec![
        Query::Range(RangeQuery { stream: orders.clone(), start, end, reverse: true, count: 3, key: None }),
        Query::Read(ReadStreams {
            streams: [ReadFrom::After(id(2_000, 9)), ReadFrom::New, ReadFrom::Last]
                .map(|from| StreamRead { stream: orders.clone(), from })
                .to_vec(),
            count: 2,
            total_max: 5,
            bytes_max: 100,
        }),
        Query::Stream(orders.clone()),
        Query::Stream(stream("nowhere")),
        Query::Details { stream: orders.clone(), count: 2 },
        Query::PendingSummary { stream: orders.clone(), group: billing.clone() },
        Query::Pending(PendingQuery {
            stream: orders.clone(),
            group: billing.clone(),
            start,
            end,
            count: 4,
            consumer: None,
            min_idle_ms: 1,
        }),
        Query::Groups { stream: orders.clone(), after: None, count: 5 },
        Query::Consumers { stream: orders.clone(), group: billing.clone(), after: Some(consumer("alice")), count: 5 },
    ]
}
