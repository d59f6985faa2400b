//! Each check accepts a correct history and rejects wrong ones.

use super::{keys, locks, queues, transfers};
use crate::checks::Evidence;
use crate::history::values::KeyAction::{Acquire, Extend, Get, Increment, Release, Replace, Set};
use crate::history::values::*;

/// A call from `made` to `answered` in milliseconds.
fn call(action: ValueAction, made: u64, answered: u64, returned: &[i64]) -> ValueCall {
    let at = |ms| Moment { number: ms, ms };
    ValueCall { action, made: at(made), answered: at(answered), outcome: ValueOutcome::Returned(returned.to_vec()) }
}

fn unknown(call: ValueCall) -> ValueCall {
    ValueCall { answered: Moment::NEVER, outcome: ValueOutcome::Unknown, ..call }
}

fn on_key(action: KeyAction, made: u64, answered: u64, returned: &[i64]) -> ValueCall {
    call(ValueAction::OnKey(Key { kind: KeyKind::Register, number: 0 }, action), made, answered, returned)
}

fn evidence(calls: &[&ValueCall]) -> Evidence {
    Evidence { values: calls.iter().copied().cloned().collect(), clock_skew_ms: Some(0), ..Evidence::default() }
}

#[test]
fn reads_of_a_key_follow_one_order() {
    let passes = |calls: &[&ValueCall]| keys::check(&evidence(calls)).is_ok();
    let set = on_key(Set { value: 7, ttl_ms: None }, 1, 10, &[1]);
    assert!(passes(&[&set, &on_key(Get, 2, 3, &[]), &on_key(Get, 4, 5, &[7])]));
    assert!(!passes(&[&set, &on_key(Get, 2, 3, &[7]), &on_key(Get, 4, 5, &[])]));
    assert!(!passes(&[&set, &on_key(Get, 11, 12, &[])]));
    assert!(!passes(&[&set, &on_key(Replace { expected: None, value: 8 }, 11, 12, &[1])]));
    let increment = unknown(on_key(Increment, 11, 0, &[]));
    assert!(passes(&[&set, &increment, &on_key(Get, 20, 21, &[7]), &on_key(Get, 22, 23, &[8])]));
    assert!(!passes(&[&set, &increment, &on_key(Get, 20, 21, &[9])]));
}

/// Each read is explained by either of two lost writes, so the complete search would keep 2^24 states.
#[test]
fn many_unknown_outcomes_do_not_stop_the_search() {
    let mut calls = Vec::new();
    for value in 0..24 {
        let ms = 10 * value as u64;
        calls.push(unknown(on_key(Set { value, ttl_ms: None }, ms, 0, &[])));
        calls.push(unknown(on_key(Replace { expected: (0 < value).then_some(value - 1), value }, ms + 1, 0, &[])));
        calls.push(on_key(Get, ms + 2, ms + 3, &[value]));
    }
    assert_eq!(keys::check(&evidence(&calls.iter().collect::<Vec<_>>())), Ok(()));
}

#[test]
fn a_key_expires_once_and_on_time() {
    let set = on_key(Set { value: 7, ttl_ms: Some(100) }, 1, 10, &[1]);
    let (early, late) = (on_key(Get, 50, 60, &[]), on_key(Get, 150, 160, &[7]));
    let passes =
        |calls: &[&ValueCall], clock_skew_ms| keys::check(&Evidence { clock_skew_ms, ..evidence(calls) }).is_ok();
    assert!(passes(&[&set, &on_key(Get, 50, 60, &[7]), &on_key(Get, 150, 160, &[])], Some(0)));
    for read in [&early, &late] {
        assert!(!passes(&[&set, read], Some(0)) && passes(&[&set, read], None));
    }
    assert!(!passes(&[&set, &early, &late], None));
}

#[test]
fn leases_of_a_lock_must_not_overlap() {
    let passes = |calls: &[&ValueCall]| locks::check(&evidence(calls)).is_ok();
    let first = on_key(Acquire { token: 1, ttl_ms: 100 }, 1, 10, &[1]);
    let extend = on_key(Extend { token: 1, ttl_ms: 100 }, 80, 90, &[1]);
    let second = on_key(Acquire { token: 2, ttl_ms: 100 }, 120, 130, &[1]);
    assert!(passes(&[&first, &second]));
    assert!(!passes(&[&first, &extend, &second]));
    assert!(passes(&[&first, &extend, &unknown(on_key(Release { token: 1 }, 95, 0, &[])), &second]));
}

#[test]
fn elements_are_neither_lost_nor_doubled() {
    let passes = |calls: &[&ValueCall]| queues::popped_once(&evidence(calls)).is_ok();
    let push = call(ValueAction::Push(Queue::List, vec![1, 2]), 1, 2, &[2]);
    let pop = |at, popped| call(ValueAction::Pop { queue: Queue::List, tag: String::new() }, at, at + 1, popped);
    let rest = |listed| call(ValueAction::ListElements, 90, 91, listed);
    assert!(passes(&[&push, &pop(3, &[1]), &rest(&[2])]));
    assert!(passes(&[&push, &pop(3, &[1]), &unknown(pop(5, &[])), &rest(&[])]));
    assert!(!passes(&[&push, &pop(3, &[1]), &rest(&[])]));
    assert!(!passes(&[&push, &pop(3, &[1]), &rest(&[1, 2])]));
    assert!(!passes(&[&push, &pop(3, &[1]), &pop(5, &[1])]));
    assert!(queues::pops_find_elements(&evidence(&[&push, &pop(3, &[]), &pop(5, &[1])])).is_err());
}

#[test]
fn transfers_are_seen_once_and_as_a_whole() {
    let transfer = call(ValueAction::Transfer(4), 1, 10, &[1]);
    let passes = |audit: ValueCall, order| {
        transfers::check(&evidence(&[&transfer, &audit, &call(ValueAction::ListTransfers, 90, 91, order)])).is_ok()
    };
    let audit = |at, returned| call(ValueAction::Audit, at, at + 1, returned);
    assert!(passes(audit(5, &[]), &[4]));
    assert!(passes(audit(20, &[-5, 5, 1, 1, 1, 1, 0, 1]), &[4]));
    assert!(!passes(audit(20, &[]), &[4]), "an old state");
    assert!(!passes(audit(20, &[-5, 5, 1, 0, 1, 1, 0, 1]), &[4]), "a part");
    assert!(!passes(audit(5, &[]), &[4, 4]), "twice");
    assert!(!passes(audit(5, &[]), &[]), "lost");
}
