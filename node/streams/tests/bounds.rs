//! The cost of a command is limited, whatever its arguments are.
#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "in a test a panic is a failure")]

use millstream_streams::limits::{APPEND_SCAN_MAX, LOOKS_MAX, PIPELINE_LARGE_LOOKS, RETENTION_ENTRIES_MAX};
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
        self.index += 1;
        let proposal =
            Proposal { at_ms: self.index, request: None, command: command.into(), bytes_max: 0, users_at: 0 };
        self.state.apply(self.index, &proposal.encode(), &NoBlocks, false).unwrap().outcome.unwrap()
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
    Append { stream: orders(), id: NewId::Auto, fields, no_create: false, trim, idempotency: None, defaults: None }
}

fn range(count: u32) -> Command {
    let (start, end) = (EntryId::MIN, EntryId::MAX);
    Query::Range(RangeQuery { stream: orders(), start, end, reverse: false, count }).into()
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
    let mut applied = |requests: Vec<Command>| match log.run(Pipeline { requests }) {
        Reply::Pipelined(pipelined) => pipelined.results,
        other => panic!("{other:?}"),
    };
    let (add, large) = (Command::from(append(None)), PIPELINE_LARGE_LOOKS as u32);
    assert_eq!(applied(vec![add.clone(), range(large - 1), add.clone()]).len(), 3);
    assert_eq!(applied(vec![add.clone(), range(large), add.clone()]).len(), 1, "it ends before a large query");
    assert_eq!(applied(vec![range(large), add.clone()]).len(), 1, "the first request is always applied");
    let batch = Batch { operations: vec![range(large)], guards: Vec::new(), mode: BatchMode::ContinueOnError };
    assert_eq!(applied(vec![add.clone(), batch.into(), add]).len(), 2, "it ends after other large requests");
    let results = applied(vec![range(999); 200]);
    assert_eq!(results.len() as u64, LOOKS_MAX.div_ceil(999));
    assert!(results.iter().all(|result| found(result) == (999, true)), "each request has its own limits");
    assert_eq!(applied(vec![Query::Length(orders()).into()]), [Ok(Answer::Length(2_004).into())]);
}

#[test]
fn only_batches_can_be_nested_and_only_in_a_pipeline() {
    let batch = |operation: Command| -> Command {
        Batch { operations: vec![operation], guards: Vec::new(), mode: BatchMode::ContinueOnError }.into()
    };
    let pipeline = |request: Command| -> Command { Pipeline { requests: vec![request] }.into() };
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
    assert_eq!(looked_at as u64, LOOKS_MAX);
    assert_eq!((found(&results[9]), found(&results[10]), found(&results[11])), ((10_000, false), (0, true), (0, true)));
    assert!(matches!(results[12], Ok(Reply::Appended(_))), "what is no look is done");
    // Only existing entries count, not the requested number.
    let nowhere = StreamName::new("nowhere").unwrap();
    let (start, end) = (EntryId::MIN, EntryId::MAX);
    let empty = Query::Range(RangeQuery { stream: nowhere, start, end, reverse: false, count: 10_000 });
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
