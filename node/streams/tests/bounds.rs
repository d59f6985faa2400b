//! The cost of a command is limited, whatever its arguments are.
#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "in a test a panic is a failure")]

use std::collections::BTreeSet;

use millstream_streams::limits::*;
use millstream_streams::*;

struct Log {
    state: State,
    index: u64,
}

impl Log {
    /// A stream with this many small entries.
    fn with(entries: u64) -> Log {
        let mut log = Log { state: State::new(), index: 0 };
        (0..entries).for_each(|_| drop(log.run(append(None))));
        log
    }

    fn run(&mut self, command: impl Into<Command>) -> Reply {
        self.try_run(command).unwrap()
    }

    fn try_run(&mut self, command: impl Into<Command>) -> Outcome {
        self.index += 1;
        let proposal =
            Proposal { at_ms: self.index, request: None, command: command.into(), bytes_max: 0, users_at: 0 };
        self.state.apply(self.index, &proposal.encode(), &NoBlocks, false).unwrap().outcome
    }

    /// Creates the group `billing` with this policy.
    fn create_group(&mut self, policy: Policy) {
        let (stream, group, position) = (orders(), billing(), GroupPosition::After(EntryId::MIN));
        self.run(CreateGroup { stream, group, position, create_stream: true, entries_read: None, defaults: None });
        self.run(SetPolicy { stream: orders(), group: billing(), policy: Some(Box::new(policy)), update: None });
    }

    /// Reads new entries. Returns their ids, and true if the read has reached a limit.
    fn read(&mut self) -> (Vec<EntryId>, bool) {
        let (group, consumer) = (billing(), ConsumerName::new("alice").unwrap());
        let streams = vec![GroupRead { stream: orders(), from: GroupReadFrom::New }];
        let read = ReadGroup {
            group,
            consumer,
            streams,
            count: 0,
            no_ack: false,
            bytes_max: 0,
            total_max: 0,
            claim_min_idle_ms: None,
            is_continuation: false,
        };
        let Reply::Delivered(mut delivered) = self.run(read) else { panic!("not delivered") };
        (delivered.streams.remove(0).ids, delivered.more)
    }

    /// Reads until nothing more comes.
    fn read_all(&mut self) -> Vec<EntryId> {
        let mut all = Vec::new();
        loop {
            let (ids, more) = self.read();
            if ids.is_empty() && !more {
                return all;
            }
            all.extend(ids);
        }
    }

    fn info(&self) -> PolicyInfo {
        self.state.policy_info(&orders(), &billing()).unwrap()
    }

    fn fire(&mut self, timer: Timer) -> DeliveriesFired {
        let Reply::TimersFired(fired) = self.run(FireTimers::new(vec![timer])) else { panic!("not fired") };
        fired.deliveries.unwrap_or_default()
    }

    /// The group has read all entries, and all but the last are pending.
    fn leave_all_but_one_pending(&mut self) {
        let (stream, group) = (orders(), billing());
        let position = GroupPosition::After(EntryId::MIN);
        self.run(CreateGroup { stream, group, position, create_stream: false, entries_read: None, defaults: None });
        let left = self.state.stream_info(&orders()).unwrap().length - 1;
        self.run(ReadGroup {
            group: billing(),
            consumer: ConsumerName::new("alice").unwrap(),
            streams: vec![GroupRead { stream: orders(), from: GroupReadFrom::New }],
            count: left as u32,
            no_ack: false,
            bytes_max: 0,
            total_max: 0,
            claim_min_idle_ms: None,
            is_continuation: false,
        });
        let (stream, group) = (orders(), billing());
        self.run(SetGroupPosition { stream, group, position: GroupPosition::End, entries_read: None });
    }
}

fn orders() -> StreamName {
    StreamName::new("orders").unwrap()
}

fn billing() -> GroupName {
    GroupName::new("billing").unwrap()
}

fn append(trim: Option<TrimPolicy>) -> Append {
    let fields = Fields::from_pairs([("n", "1")]).unwrap();
    Append {
        stream: orders(),
        id: NewId::Auto,
        fields,
        no_create: false,
        trim,
        idempotency: None,
        defaults: None,
        if_key_last_id: None,
    }
}

fn range(count: u32) -> Command {
    let (start, end) = (EntryId::MIN, EntryId::MAX);
    Query::Range(RangeQuery { stream: orders(), start, end, reverse: false, count, key: None }).into()
}

fn found(result: &Outcome) -> (usize, bool) {
    match result {
        Ok(Reply::Answer(Answer::Entries { ids, more })) => (ids.len(), *more),
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_pipeline_ends_at_a_large_request_and_at_the_limits_of_one_command() {
    let mut log = Log::with(2_000);
    let mut applied = |requests: Vec<Command>| match log.run(Pipeline { requests, request_ids: None }) {
        Reply::Pipelined(pipelined) => pipelined.results,
        other => panic!("{other:?}"),
    };
    let (add, large) = (Command::from(append(None)), PIPELINE_LARGE_WORK as u32);
    assert_eq!(applied(vec![add.clone(), range(large - 1), add.clone()]).len(), 3);
    assert_eq!(applied(vec![add.clone(), range(large), add.clone()]).len(), 1, "it ends before a large query");
    assert_eq!(applied(vec![range(large), add.clone()]).len(), 1, "the first request is always applied");
    let batch = Batch { operations: vec![range(large)], guards: Vec::new(), mode: BatchMode::ContinueOnError };
    assert_eq!(applied(vec![add.clone(), batch.into(), add]).len(), 2, "it ends after other large requests");
    let results = applied(vec![range(999); 200]);
    assert_eq!(results.len() as u64, WORK_MAX.div_ceil(999));
    assert!(results.iter().all(|result| found(result) == (999, true)), "each request has its own limits");
    assert_eq!(applied(vec![Query::Length(orders()).into()]), [Ok(Answer::Length(2_004).into())]);
}

#[test]
fn only_batches_can_be_nested_and_only_in_a_pipeline() {
    let batch = |operation: Command| -> Command {
        Batch { operations: vec![operation], guards: Vec::new(), mode: BatchMode::ContinueOnError }.into()
    };
    let pipeline = |request: Command| -> Command { Pipeline { requests: vec![request], request_ids: None }.into() };
    let decodes = |command: Command| {
        Proposal::decode(&Proposal { at_ms: 0, request: None, command, bytes_max: 0, users_at: 0 }.encode()).is_ok()
    };
    assert!(decodes(pipeline(batch(range(1)))));
    for nested in [pipeline(pipeline(range(1))), batch(pipeline(range(1))), pipeline(batch(batch(range(1))))] {
        assert!(!decodes(nested));
    }
}

#[test]
fn a_batch_examines_a_limited_number_of_entries_and_reports_the_cut() {
    let mut log = Log::with(10_000);
    let mut operations = vec![range(10_000); 12];
    operations.push(append(None).into());
    let batch = Batch { operations, guards: Vec::new(), mode: BatchMode::AllOrNothing };
    let Reply::Batched(Batched { results }) = log.run(batch) else { panic!("not a batch") };
    let looked_at: usize = results[..12].iter().map(|result| found(result).0).sum();
    assert_eq!(looked_at as u64, WORK_MAX);
    assert_eq!((found(&results[9]), found(&results[10]), found(&results[11])), ((10_000, false), (0, true), (0, true)));
    assert!(matches!(results[12], Ok(Reply::Appended(_))), "an operation that costs no work is applied");
    // Only existing entries count, not the requested number.
    let nowhere = StreamName::new("nowhere").unwrap();
    let (start, end) = (EntryId::MIN, EntryId::MAX);
    let empty = Query::Range(RangeQuery { stream: nowhere, start, end, reverse: false, count: 10_000, key: None });
    let mut operations = vec![Command::from(empty); 50];
    operations.push(range(10));
    let batch = Batch { operations, guards: Vec::new(), mode: BatchMode::AllOrNothing };
    let Reply::Batched(Batched { results }) = log.run(batch) else { panic!("not a batch") };
    assert_eq!(found(&results[50]), (10, true));
}

#[test]
fn an_append_skips_a_limited_number_of_referenced_entries() {
    let policy = TrimPolicy {
        threshold: TrimThreshold::MaxLength(0),
        approximate: false,
        limit: None,
        references: References::Acked,
        node_size: None,
    };
    for (pending, trimmed) in [(APPEND_SCAN_MAX - 1, 1), (APPEND_SCAN_MAX, 0)] {
        let mut log = Log::with(pending + 1);
        log.leave_all_but_one_pending();
        let Reply::Appended(appended) = log.run(append(Some(policy))) else { panic!("not appended") };
        assert_eq!(appended.trimmed, trimmed);
    }
}

#[test]
fn retention_goes_on_where_one_command_ended() {
    let mut log = Log::with(RETENTION_ENTRIES_MAX + 500);
    log.run(ConfigureStream {
        stream: orders(),
        create_stream: false,
        idempotency_duration_s: None,
        idempotency_keys_max: None,
        retention: Some(Retention { max_length: Some(10), ..Retention::default() }),
    });
    for expected in [RETENTION_ENTRIES_MAX, 490, 0] {
        let Reply::RetentionEnforced(enforced) = log.run(EnforceRetention { streams: vec![orders()] }) else {
            panic!("not enforced")
        };
        assert_eq!(enforced.trimmed, expected);
    }
}

#[test]
fn blocked_keys_hold_back_a_limited_number_of_entries_and_then_drain_in_order() {
    // So few entries of one key are never deferred.
    const PER_KEY: u64 = PARTITION_ENTRIES_MIN;
    let entries = HELD_ENTRIES_MAX * PER_KEY / (PER_KEY - 1) + 2_000;
    let mut log = Log::with(0);
    for n in 0..entries {
        let fields = Fields::from_pairs([("key", (n / PER_KEY).to_string())]).unwrap();
        log.run(Append { fields, ..append(None) });
    }
    log.create_group(Policy { ordering_key: Some(b"key".to_vec()), ..Policy::default() });
    let mut in_flight = log.read_all();
    assert_eq!(log.info().held, HELD_ENTRIES_MAX);
    let availability = log.state.availability(&orders(), &billing(), &ConsumerName::new("alice").unwrap());
    assert_eq!(
        availability,
        Ok(Availability::Nothing { may_claim: true }),
        "readers wait instead of writing to the log"
    );
    let mut finished = BTreeSet::new();
    while !in_flight.is_empty() {
        let is_next_of_its_key = |id: &EntryId| (id.ms - 1).is_multiple_of(PER_KEY) || finished.contains(&(id.ms - 1));
        assert!(in_flight.iter().all(is_next_of_its_key));
        finished.extend(in_flight.iter().map(|id| id.ms));
        for ids in in_flight.chunks(1_000) {
            log.run(Ack { stream: orders(), group: billing(), ids: ids.to_vec() });
        }
        in_flight = log.read_all();
    }
    assert_eq!((finished.len() as u64, log.info().held), (entries, 0));
}

#[test]
fn one_firing_ends_a_limited_number_of_leases_and_moves_a_limited_number_of_dead_letters() {
    let mut log = Log::with(FIRED_ENTRIES_MAX + 7);
    log.create_group(Policy { lease_ms: Some(1), ..one_delivery() });
    log.read();
    let retries = Timer::Retries { stream: orders(), group: billing() };
    assert_eq!([(); 3].map(|()| log.fire(retries.clone()).leases), [FIRED_ENTRIES_MAX, 7, 0]);
    let dead_letters = Timer::DeadLetters { stream: orders(), group: billing() };
    assert_eq!([(); 3].map(|()| log.fire(dead_letters.clone()).dead_letters), [FIRED_ENTRIES_MAX, 7, 0]);
    assert_eq!(log.state.timers().count(), 0);
}

fn one_delivery() -> Policy {
    Policy { max_deliveries: Some(1), dead_letter_stream: StreamName::new("failed").ok(), ..Policy::default() }
}

/// Fields of half a mebibyte, and what they count in the limits on scheduled and redriven entries.
fn large_fields() -> (Fields, u64) {
    let fields = Fields::from_pairs([("n", vec![b'x'; 1 << 19])]).unwrap();
    let bytes = KEPT_ENTRY_BYTES + fields.packed_len() as u64;
    (fields, bytes)
}

#[test]
fn scheduled_entries_are_limited_in_bytes() {
    let (mut log, (fields, bytes)) = (Log::with(0), large_fields());
    let schedule = ScheduleEntry { stream: orders(), due: Due::AtMs(0), fields, idempotency: None, debounce: None };
    (0..SCHEDULED_BYTES_MAX / bytes).for_each(|_| drop(log.run(schedule.clone())));
    assert!(matches!(log.try_run(schedule.clone()), Err(Refusal::LimitExceeded { limit: SCHEDULED_BYTES_MAX, .. })));
    assert_eq!(log.fire(Timer::Schedule(orders())).scheduled, COPIED_BYTES_MAX.div_ceil(bytes));
    assert!(log.try_run(schedule).is_ok(), "appended entries no longer count");
}

#[test]
fn redriven_entries_are_limited_in_bytes() {
    let (mut log, (fields, bytes)) = (Log::with(0), large_fields());
    let fit = REDRIVEN_BYTES_MAX / bytes;
    log.create_group(Policy { lease_ms: Some(1), ..one_delivery() });
    (0..=fit).for_each(|_| drop(log.run(Append { fields: fields.clone(), ..append(None) })));
    let (ids, _) = log.read();
    log.fire(Timer::Retries { stream: orders(), group: billing() });
    while 0 < log.fire(Timer::DeadLetters { stream: orders(), group: billing() }).dead_letters {}
    let (dead_letter_stream, start, end) = (StreamName::new("failed").unwrap(), EntryId::MIN, EntryId::MAX);
    let redrive = Redrive { stream: orders(), group: billing(), dead_letter_stream, start, end, count: COUNT_MAX };
    while log.info().ready < fit {
        let Reply::Redriven(reply) = log.run(redrive.clone()) else { panic!("not redriven") };
        assert!((1..=COPIED_BYTES_MAX.div_ceil(bytes)).contains(&reply.redriven) && reply.next.is_some());
    }
    assert!(matches!(log.try_run(redrive.clone()), Err(Refusal::LimitExceeded { limit: REDRIVEN_BYTES_MAX, .. })));
    log.run(Ack { stream: orders(), group: billing(), ids: ids[..1].to_vec() });
    assert_eq!(log.run(redrive), Redriven { redriven: 1, skipped: 0, next: None }.into());
}
