//! The outcomes of requests with keys are kept for a fixed time, in bounded memory.
#![allow(clippy::unwrap_used, reason = "in a test a panic is a failure")]

use millstream_streams::limits::{REQUEST_KEY_MS, REQUEST_KEYS_BYTES_MAX};
use millstream_streams::values::KeyWrite;
use millstream_streams::*;

use crate::support::{Store, redis_command};

#[derive(Default)]
struct Replica {
    state: State,
    store: Store,
    now_ms: u64,
}

impl Replica {
    fn apply(&mut self, request: Option<RequestId>, command: Command) -> Applied {
        let users_at = self.state.users_changed_at();
        let proposal = Proposal { at_ms: self.now_ms, request, command, bytes_max: 0, users_at };
        self.state.apply(self.state.applied_index() + 1, &proposal.encode(), &self.store, false).unwrap()
    }

    fn send(&mut self, key: u64, request: &str) -> Applied {
        self.apply(Some(RequestId::for_key(key.into())), redis_command(0, request))
    }

    fn restart(&mut self) {
        self.store.checkpoint(&mut self.state);
        self.store.check(&self.state);
        self.state = self.store.restore();
    }
}

#[test]
fn no_key_is_forgotten_early() {
    const STEP_MS: u64 = 500;
    let mut replica = Replica::default();
    let mut outcomes = Vec::new();
    for key in 0..1_000 {
        replica.now_ms = key * STEP_MS;
        outcomes.push(replica.send(key, "XADD s * f v").outcome);
        let oldest = key.saturating_sub(REQUEST_KEY_MS / STEP_MS);
        assert_eq!(Some(&replica.send(oldest, "XADD s * f v").outcome), outcomes.get(oldest as usize));
        assert_eq!(replica.send(oldest, "XADD s * f other").outcome, Err(Refusal::SequenceReused { sequence: 0 }));
        if key % 97 == 0 {
            replica.restart();
        }
    }
    assert!(!replica.send(0, "XADD s * f v").repeated);
}

#[test]
fn the_timer_deletes_the_keys_of_an_idle_cluster() {
    for restarts in [false, true] {
        let mut replica = Replica::default();
        let rows = replica.state.all_rows(&replica.store).unwrap().len();
        // More than one firing deletes.
        (0..13_000).for_each(|key| drop(replica.send(key, "XDEL s 1")));
        if restarts {
            replica.restart();
        }
        for _ in 0..2 {
            let (deadline_ms, timer) = replica.state.timers().map(|(ms, timer)| (ms, timer.clone())).next().unwrap();
            assert_eq!(deadline_ms, 360_000);
            replica.now_ms = deadline_ms;
            replica.apply(None, FireTimers::new(vec![timer]).into());
        }
        assert_eq!(replica.state.timers().count(), 0);
        replica.restart();
        assert_eq!(replica.store.rows.len(), rows);
    }
}

#[test]
fn at_the_limit_only_new_keys_are_refused_until_others_expire() {
    let mut replica = Replica::default();
    replica.send(0, "SETRANGE large 1048575 x");
    let keys = REQUEST_KEYS_BYTES_MAX >> 20;
    (1..=keys).for_each(|key| assert!(replica.send(key, "GETEX large PERSIST").outcome.is_ok()));
    assert_eq!(replica.send(keys + 1, "XADD s 1 f v").outcome, Err(Refusal::TooManyRequestKeys));
    assert!(replica.send(1, "GETEX large PERSIST").repeated);
    assert!(replica.apply(None, redis_command(0, "XADD other 1 f v")).outcome.is_ok());
    replica.now_ms = REQUEST_KEY_MS + 5_000;
    assert!(replica.send(keys + 1, "XADD s 1 f v").outcome.is_ok());
}

#[test]
fn one_user_leaves_memory_for_the_others() {
    let mut replica = Replica::default();
    let limit = WriteValues::internal(Vec::new(), KeyWrite::SetLimits(vec![(ClusterLimit::RequestKeys, 10_000_000)]));
    replica.apply(None, limit.into());
    replica.apply(None, redis_command(0, "SETRANGE large 99999 x"));
    let (passwords, commands, patterns) = Default::default();
    let user = User {
        name: "ada".into(),
        enabled: true,
        no_password: true,
        passwords,
        commands,
        patterns,
        channels: None,
        limits: None,
    };
    replica.apply(None, ChangeUsers { set: vec![user], delete: Vec::new() }.into()).outcome.unwrap();
    let mut key = 0;
    let mut fill = |replica: &mut Replica, user: u32| {
        let mut send = || {
            key += 1;
            let request = RequestId::for_key(key).of_user(user.try_into().unwrap());
            replica.apply(Some(request), redis_command(0, "GETEX large PERSIST")).outcome
        };
        (0..).take_while(|_| send() != Err(Refusal::TooManyRequestKeys)).count()
    };
    assert_eq!(fill(&mut replica, 1), 80);
    replica.restart();
    assert_eq!([1, 2, 3].map(|user| fill(&mut replica, user)), [0, 16, 4]);
    assert_eq!(replica.state.request_key_memory().next_expiry_ms, Some(REQUEST_KEY_MS + 5_000));
    replica.now_ms = REQUEST_KEY_MS + 5_000;
    replica.apply(None, FireTimers::new(vec![Timer::Sessions]).into());
    assert_eq!(fill(&mut replica, 1), 80);
}

#[test]
fn a_batch_that_a_full_stream_has_refused_completely_is_not_kept() {
    for (other, is_kept) in [("XLEN s", false), ("XADD other * f v", true)] {
        let mut replica = Replica::default();
        for request in ["XADD s 1 f v", "XCAPACITY s MAXLEN 1"] {
            replica.apply(None, redis_command(0, request)).outcome.unwrap();
        }
        let operations = ["XADD s 2 f v", other].map(|request| redis_command(0, request)).into();
        let batch = Command::from(Batch { operations, guards: Vec::new(), mode: BatchMode::ContinueOnError });
        replica.apply(Some(RequestId::for_key(1)), batch.clone());
        replica.apply(None, redis_command(0, "XDEL s 1"));
        assert_eq!(replica.apply(Some(RequestId::for_key(1)), batch).repeated, is_kept);
        assert_eq!(replica.state.stream_info(&"s".parse().unwrap()).unwrap().length, u64::from(!is_kept));
    }
}

#[test]
fn a_repetition_may_belong_to_another_trace() {
    let mut replica = Replica::default();
    replica.send(1, "XADD s * f v traceparent 1").outcome.unwrap();
    assert!(replica.send(1, "XADD s * f v traceparent 2 tracestate 3").repeated);
    assert!(replica.send(1, "XADD s * f v").repeated);
    assert_eq!(replica.send(1, "XADD s * f w traceparent 1").outcome, Err(Refusal::SequenceReused { sequence: 0 }));
}

#[test]
fn a_traced_request_can_be_repeated_across_an_upgrade() {
    let mut replica = Replica { state: State::before_first_entry(), ..Replica::default() };
    replica.apply(None, WriteValues::switch_to(Rules::V0_6).into());
    replica.send(1, "XADD s * f v traceparent 1").outcome.unwrap();
    replica.apply(None, FinishUpgrade { version: levels::Version::V0_7 }.into());
    assert!(replica.send(1, "XADD s * f v traceparent 1").repeated);
}

#[test]
fn a_refusal_at_maxmemory_is_not_recorded() {
    let mut replica = Replica::default();
    replica.apply(None, WriteValues::internal(Vec::new(), KeyWrite::SetMemoryLimit(1 << 20)).into()).outcome.unwrap();
    replica.apply(None, redis_command(0, "SETRANGE large 2000000 x")).outcome.unwrap();
    assert_eq!(replica.send(1, "SET a b").outcome, Err(Refusal::OutOfMemory));
    replica.apply(None, redis_command(0, "DEL large"));
    assert!(replica.send(1, "SET a b").outcome.is_ok());
}

#[test]
fn a_declaration_is_the_same_request_with_any_write_rate() {
    let plain = redis_command(0, "XSCHEDULE REPEAT s a EVERY 1000 f v");
    let declared = |max_write_rate: u64| {
        let Command::SetRecurring(mut set) = plain.clone() else { panic!() };
        set.declarer = Some(Declarer { user: "shop".into(), max_write_rate: Some(max_write_rate) });
        Command::SetRecurring(set)
    };
    for first in [plain.clone(), declared(5_000)] {
        for has_key in [false, true] {
            let mut replica = Replica::default();
            replica.apply(None, OpenSession::default().into());
            let in_session = RequestId { session: replica.state.applied_index(), sequence: 1, completed_below: 1 };
            let request = Some(if has_key { RequestId::for_key(7) } else { in_session });
            let reply = replica.apply(request, first.clone()).outcome.unwrap();
            for retry in [plain.clone(), declared(1)] {
                assert_eq!(replica.apply(request, retry).outcome, Ok(reply.clone()));
            }
            let other = redis_command(0, "XSCHEDULE REPEAT s a EVERY 2000 f v");
            assert!(replica.apply(request, other).outcome.is_err());
        }
    }
}
