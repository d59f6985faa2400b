//! A view that is built from events counts each of them once: after a move of its group, and after a repeated transaction.

use millstream_streams::*;

use crate::jobs::{Jobs, names};
use crate::support::redis_command;

fn modes() -> [BatchMode; 2] {
    [BatchMode::AllOrNothing, BatchMode::Transaction { wants_more: Vec::new() }]
}

fn transaction(jobs: &mut Jobs, mode: &BatchMode, requests: &[&str]) -> Outcome {
    let operations = requests.iter().map(|request| redis_command(0, request)).collect();
    jobs.apply(Batch { operations, guards: Vec::new(), mode: mode.clone() }.into()).outcome
}

#[test]
fn a_result_from_before_a_move_is_refused() {
    for policy in ["LEASE 30000", "LEASE 30000 ORDERBY account"] {
        let mut jobs = Jobs::new(policy);
        jobs.add(3, "account a");
        for id in 1..=2 {
            jobs.read("ada", 1);
            jobs.ack(&[id]);
        }
        assert_eq!(jobs.read("ada", 1), [3]);
        jobs.run("XGROUP SETID s g 0");

        let ((stream, group), id) = (names(), EntryId::new(3, 0));
        let settlements = vec![Settlement { id, token: None, action: SettleAction::Ack, delay_ms: None }];
        let settle = Settle { stream, group, consumer: "ada".parse().unwrap(), settlements };
        let operations = vec![redis_command(0, "HINCRBY view a 100"), settle.into()];
        let result = jobs.apply(Batch { operations, guards: Vec::new(), mode: BatchMode::AllOrNothing }.into());
        assert_eq!(result.outcome, Err(Refusal::LeaseLost { id }.of_operation(1)), "{policy}");
        assert_eq!(jobs.run("XACK s g 3-0"), Acked { acknowledged: 0 }.into(), "{policy}");
        assert_eq!(jobs.drain(1), [1, 2, 3], "{policy}");
    }
}

#[test]
fn a_retry_is_delivered_once_after_a_move() {
    let mut jobs = Jobs::new("LEASE 30000 BACKOFF 0 0");
    jobs.add(2, "account a");
    jobs.read("ada", 2);
    jobs.ack(&[1]);
    jobs.run("XFAIL s g ada down 2-0");
    jobs.run("XGROUP SETID s g 0");
    assert_eq!(jobs.drain(1), [1, 2]);
}

#[test]
fn a_repeated_conditional_transaction_stores_nothing_again() {
    for mode in modes() {
        let mut jobs = Jobs::new("LEASE 30000");
        jobs.run("XKEYFIELD s account");
        let debit = "XADD s IDMP shop 1 IFKEYLAST 0 * account a";
        let transfer = [debit, "XADD s IFKEYLAST 0 * account b"];
        transaction(&mut jobs, &mode, &transfer).unwrap();
        let stored = Refusal::StoredBefore { first_id: EntryId::new(jobs.now_ms, 0) };
        assert_eq!(transaction(&mut jobs, &mode, &transfer), Err(stored.clone().of_operation(0)));
        assert_eq!(transaction(&mut jobs, &mode, &["XADD s * account c", debit]), Err(stored.of_operation(1)));
        // Without other writes, the repetition gets its first id.
        transaction(&mut jobs, &mode, &[debit, "XACK s g 1-0"]).unwrap();
        assert_eq!(jobs.length("s"), 2);
    }
}

#[test]
fn two_conditions_on_one_key_are_no_conflict() {
    for mode in modes() {
        let mut jobs = Jobs::new("LEASE 30000");
        jobs.run("XKEYFIELD s account");
        let refusal = transaction(&mut jobs, &mode, &["XADD s IFKEYLAST 0 * account a"; 2]).unwrap_err();
        assert!(refusal.to_string().ends_with("put the condition only on the first append of each key"), "{refusal}");
        assert_eq!(jobs.length("s"), 0);
    }
}
