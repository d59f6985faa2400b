use crate::limits::{RETENTION_ENTRIES_MAX, SESSION_EXPIRIES_MAX, SESSION_IDLE_MS_MAX, TIMERS_MAX};
use crate::values::{ExpireIf, Expiry, KeyWrite};
use crate::*;

fn stream(name: &str) -> StreamName {
    StreamName::new(name).unwrap()
}

fn apply(state: &mut State, at_ms: u64, request: Option<RequestId>, command: impl Into<Command>) -> Applied {
    let proposal = Proposal { at_ms, request, command: command.into(), bytes_max: 0, users_at: 0 }.encode();
    state.apply(state.applied_index() + 1, &proposal, &NoBlocks, false).unwrap()
}

fn run(state: &mut State, at_ms: u64, command: impl Into<Command>) -> Reply {
    apply(state, at_ms, None, command).outcome.unwrap()
}

fn append(name: &str) -> Append {
    let fields = Fields::from_pairs([("f", "v")]).unwrap();
    Append {
        stream: stream(name),
        id: NewId::Auto,
        fields,
        no_create: false,
        trim: None,
        idempotency: None,
        defaults: None,
        if_key_last_id: None,
    }
}

fn retain(name: &str, retention: Retention) -> ConfigureStream {
    let (stream, retention) = (stream(name), Some(retention));
    ConfigureStream { stream, create_stream: true, idempotency_duration_s: None, idempotency_keys_max: None, retention }
}

fn at_most(entries: u64) -> Retention {
    Retention { max_length: Some(entries), ..Retention::default() }
}

fn deadlines(state: &State) -> Vec<u64> {
    state.timers().map(|(deadline_ms, _)| deadline_ms).collect()
}

/// Fires the first timers at their deadline, as a leader does, and returns that time.
fn fire(state: &mut State) -> (u64, TimersFired) {
    let at_ms = deadlines(state)[0];
    let due = state.timers().take_while(|(deadline_ms, _)| *deadline_ms <= at_ms).take(TIMERS_MAX);
    let timers = due.map(|(_, timer)| timer.clone()).collect();
    let Reply::TimersFired(fired) = run(state, at_ms, FireTimers::new(timers)) else { panic!() };
    (at_ms, fired)
}

fn restored(state: &State) -> State {
    State::restore(state.all_rows(&NoBlocks).unwrap().into_iter().map(Ok::<_, ()>)).unwrap()
}

#[test]
fn streams_that_are_due_in_one_second_share_a_command() {
    let mut state = State::new();
    for (name, at_ms) in [("a", 1_000), ("b", 1_400), ("c", 1_999), ("d", 2_000)] {
        run(&mut state, at_ms, retain(name, at_most(0)));
        run(&mut state, at_ms, append(name));
    }
    run(&mut state, 2_000, append("plain"));
    assert_eq!(deadlines(&state), [2_000, 2_000, 2_000, 3_000]);
    assert_eq!(
        [fire(&mut state), fire(&mut state)].map(|(at_ms, it)| (at_ms, it.retention.trimmed)),
        [(2_000, 3), (3_000, 1)]
    );
    assert_eq!(deadlines(&state), []);
}

#[test]
fn appends_do_not_postpone_a_timer_that_is_due() {
    let mut state = State::new();
    run(&mut state, 0, retain("s", at_most(1)));
    for at_ms in [100, 200, 1_000, 2_500, 9_000] {
        run(&mut state, at_ms, append("s"));
    }
    assert_eq!(deadlines(&state), [1_000]);
}

#[test]
fn the_timer_for_an_age_follows_the_oldest_entry_and_survives_a_restart() {
    let mut state = State::new();
    run(&mut state, 0, retain("s", Retention { max_age_ms: Some(60_000), ..Retention::default() }));
    assert_eq!(deadlines(&state), []);
    run(&mut state, 1_000, append("s"));
    run(&mut state, 30_500, append("s"));
    assert_eq!((deadlines(&state), deadlines(&restored(&state))), (vec![62_000], vec![62_000]));
    assert_eq!(fire(&mut state).1.retention.trimmed, 1);
    assert_eq!(deadlines(&state), [91_000]);
}

#[test]
fn a_timer_without_effect_waits_longer_each_time_until_the_stream_changes() {
    let mut state = State::new();
    for _ in 0..250 {
        run(&mut state, 1, append("s"));
    }
    run(&mut state, 1, Offload::Configure(stream("s"), LocalLimits { max_bytes: Some(0), max_age_ms: None }));
    let tasks = state.plan_offloads(1, OffloadOptions { segment_bytes: 0, loaded_ms: 0 });
    let Some(OffloadTask::Upload(plan)) = tasks.into_iter().next() else { panic!() };
    run(&mut state, 1, Offload::Record(plan.stream, plan.range, SegmentId { deadline_ms: u64::MAX, random: 1 }));
    // A retention deletes only whole segments, and this one has 100 entries.
    run(&mut state, 1, retain("s", at_most(151)));
    assert_eq!([(); 8].map(|()| fire(&mut state).0 / 1_000), [1, 2, 4, 8, 16, 32, 64, 96]);
    run(&mut state, 96_500, append("s"));
    let (at_ms, fired) = fire(&mut state);
    assert_eq!((at_ms, fired.retention.trimmed, deadlines(&state)), (97_000, 100, vec![]));
}

#[test]
fn timers_stay_due_when_a_command_reaches_its_limit() {
    let mut state = State::new();
    let batch =
        Batch { operations: vec![append("a").into(); 10_000], guards: vec![], mode: BatchMode::ContinueOnError };
    (0..=RETENTION_ENTRIES_MAX / 10_000).for_each(|_| drop(run(&mut state, 1, batch.clone())));
    run(&mut state, 1, append("b"));
    ["a", "b"].into_iter().for_each(|name| drop(run(&mut state, 1, retain(name, at_most(0)))));
    let fired = [fire(&mut state), fire(&mut state)].map(|(at_ms, fired)| (at_ms, fired.retention.trimmed));
    assert_eq!(fired, [(1_000, RETENTION_ENTRIES_MAX), (1_000, 10_001)]);

    (0..=SESSION_EXPIRIES_MAX).for_each(|_| drop(run(&mut state, 1_000, OpenSession::default())));
    let fired = [fire(&mut state), fire(&mut state)].map(|(at_ms, fired)| (at_ms, fired.sessions));
    assert_eq!((fired, deadlines(&state)), ([(3_660_000, SESSION_EXPIRIES_MAX), (3_660_000, 1)], vec![]));
}

#[test]
fn a_deletion_removes_timers_unless_it_is_rolled_back() {
    let mut state = State::new();
    run(&mut state, 1, OpenSession::default());
    for name in ["a", "b", "c"] {
        run(&mut state, 1, retain(name, at_most(0)));
        run(&mut state, 1, append(name));
    }
    let batch = |operations: Vec<Command>| Batch { operations, guards: Vec::new(), mode: BatchMode::AllOrNothing };
    let refused = Append { no_create: true, ..append("missing") };
    apply(&mut state, 1, None, batch(vec![DeleteAll { db: None }.into(), refused.into()])).outcome.unwrap_err();
    assert_eq!(deadlines(&state), [1_000, 1_000, 1_000, 3_660_000]);
    run(&mut state, 1, DeleteStream { stream: stream("a") });
    assert_eq!(deadlines(&state), [1_000, 1_000, 3_660_000]);
    run(&mut state, 1, batch(vec![DeleteAll { db: None }.into(), retain("b", at_most(0)).into(), append("b").into()]));
    let timers: Vec<_> = state.timers().map(|(_, timer)| timer.clone()).collect();
    assert_eq!(timers, [Timer::Key(stream("b")), Timer::Sessions]);
}

#[test]
fn a_session_expires_an_hour_after_its_last_request() {
    let mut state = State::new();
    let Reply::SessionOpened(SessionOpened { session }) = run(&mut state, 0, OpenSession::default()) else { panic!() };
    let request = |sequence| Some(RequestId { session, sequence, completed_below: 0 });
    apply(&mut state, 60_000, request(1), append("s")).outcome.unwrap();
    assert_eq!(deadlines(&restored(&state)), [SESSION_IDLE_MS_MAX + 120_000]);
    let fired =
        [fire(&mut state), fire(&mut state)].map(|(at_ms, fired)| (at_ms - SESSION_IDLE_MS_MAX, fired.sessions));
    assert_eq!((fired, deadlines(&state)), ([(60_000, 0), (120_000, 1)], vec![]));
    assert_eq!(apply(&mut state, 0, request(2), append("s")).outcome, Err(Refusal::SessionNotFound { session }));
}

#[test]
fn a_key_expires_by_the_clock_of_the_state() {
    let mut state = State::new();
    run(&mut state, 1, retain("s", Retention::default()));
    run(
        &mut state,
        1,
        WriteValues::internal(vec![stream("s")], KeyWrite::Expire(Expiry::AtMs(5_432), ExpireIf::default())),
    );
    let mut state = restored(&state);
    assert_eq!(deadlines(&state), [5_432]);
    let command = FireTimers::new(vec![Timer::Key(stream("s"))]);
    assert_eq!(apply(&mut state, 5_431, None, command.clone()).changes, []);
    assert_eq!((state.key_count(DEFAULT_DB), deadlines(&state)), (1, vec![5_432]));
    assert_eq!(apply(&mut state, 5_432, None, command).changes, [Change::StreamDeleted { stream: stream("s") }]);
    assert_eq!((state.key_count(DEFAULT_DB), deadlines(&state)), (0, vec![]));
}
