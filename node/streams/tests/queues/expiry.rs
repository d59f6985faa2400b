//! Entries that must not get their first delivery after a deadline.

use millstream_streams::limits::WAITING_DEAD_LETTERS_MAX;
use millstream_streams::*;
use millstream_streams_model::Model;

use crate::jobs::{Jobs, names};

fn checked(options: &str) -> Jobs {
    Jobs::checked_by(Some(Model::default()), &format!("DEADLETTER dead {options}"))
}

fn reasons(jobs: &mut Jobs) -> Vec<(u64, String)> {
    jobs.wait(100);
    jobs.dead_letters().into_iter().map(|(id, _, reason)| (id, reason)).collect()
}

#[test]
fn the_earlier_of_both_deadlines_applies_to_the_millisecond() {
    for order in ["", " ORDERBY key", " FAIRBY key"] {
        let mut jobs = checked(&format!("MAXWAIT 1000 DEADLINE until{order}"));
        let now_ms = jobs.now_ms;
        jobs.added = now_ms - 1_002;
        jobs.add(2, &format!("key a until {}", now_ms + 5_000));
        for until in [(now_ms - 1).to_string(), now_ms.to_string(), format!("{now_ms}.5"), "tomorrow".to_owned()] {
            jobs.add(1, &format!("key a until {until}"));
        }
        jobs.add(1, "key a");
        let first = now_ms - 1_001;
        assert_eq!(jobs.drain(9), [first + 1, first + 3, first + 4, first + 6], "{order}");
        let expected = [(first, "expired"), (first + 2, "expired"), (first + 5, "invalid deadline")];
        assert_eq!(reasons(&mut jobs), expected.map(|(id, reason)| (id, reason.to_owned())));
        assert_eq!((jobs.info().counters.expired, jobs.info().counters.failed), (Some(3), 0));
    }
}

#[test]
fn a_retry_and_a_redriven_entry_do_not_expire() {
    let mut jobs = checked("BACKOFF 0 0 DEADLINE until");
    jobs.add(2, &format!("until {}", jobs.now_ms + 10));
    assert_eq!(jobs.read("ada", 1), [1]);
    jobs.wait(1_000);
    jobs.run("XFAIL s g ada down 1");
    assert_eq!(jobs.drain(9), [1]);
    assert_eq!(reasons(&mut jobs), [(2, "expired".to_owned())]);
    jobs.run("XREDRIVE dead s g");
    assert_eq!(jobs.drain(9), [2]);
}

#[test]
fn expiry_neither_opens_the_breaker_nor_uses_up_a_rate() {
    for rate in ["RATE 1 3600000", "RATE 1 3600000 RATEBY tenant"] {
        let mut jobs = checked(&format!("DEADLINE until BREAKER 1 60000 {rate}"));
        jobs.add(20, "tenant a until 1");
        jobs.add(1, "tenant a");
        assert_eq!(jobs.read("ada", 9), [21]);
        assert_eq!((reasons(&mut jobs).len(), jobs.info().is_circuit_open), (20, false));
    }
}

#[test]
fn expired_backlogs_keep_priorities_and_turns() {
    let mut jobs = checked("DEADLINE until PRIORITY urgency LOOKAHEAD 2");
    jobs.add(1, "urgency 0");
    jobs.add(9, "urgency 5 until 1");
    jobs.add(1, "urgency 5");
    assert_eq!(jobs.drain(9), [11, 1]);

    let mut jobs = checked("DEADLINE until FAIRBY tenant LOOKAHEAD 2");
    jobs.add(50, "tenant a until 1");
    jobs.add(2, "tenant b");
    assert_eq!([jobs.read("ada", 1), jobs.read("ada", 1)], [[51], [52]]);
    assert!(jobs.info().counters.expired <= Some(4));
}

#[test]
fn a_backlog_expires_in_steps_and_waits_for_the_dead_letter_stream() {
    let mut jobs = Jobs::new("DEADLETTER dead MAXWAIT 1000");
    let backlog = WAITING_DEAD_LETTERS_MAX + 10_000;
    jobs.add_each(backlog, |_| (0, 0));
    jobs.run("XADD s * live 1");
    let Reply::Delivered(first) = jobs.run("XREADGROUP GROUP g ada COUNT 1 STREAMS s >") else { panic!() };
    assert!(first.more && jobs.info().dead < 3_000);
    assert_eq!(jobs.read("ada", 1), [0; 0]);
    assert!(jobs.info().dead < WAITING_DEAD_LETTERS_MAX + 3_000);
    let availability = |jobs: &Jobs| jobs.state.availability(&names().0, &names().1, &"ada".parse().unwrap());
    assert!(matches!(availability(&jobs), Ok(Availability::Nothing { .. })));
    let live = jobs.now_ms;
    jobs.wait(10);
    assert!(matches!(availability(&jobs), Ok(Availability::Entries { .. })));
    assert_eq!(jobs.read("ada", 1), [live]);
}

#[test]
fn expiry_needs_a_dead_letter_stream() {
    let mut jobs = checked("MAXWAIT 1000");
    assert!(jobs.refusal("XGROUP POLICY s g UPDATE UNSET DEADLETTER").contains("needs a dead-letter stream"));
    assert!(jobs.refusal("XGROUP POLICY s g DEADLINE until").contains("needs a dead-letter stream"));
}

#[test]
fn cancelling_frees_the_ordering_key_and_refuses_the_result() {
    let mut jobs = checked("LEASE 60000 BACKOFF 60000 60000 ORDERBY key");
    jobs.add(4, "key a");
    assert_eq!(jobs.read("ada", 9), [1]);
    let is_cancelled = |jobs: &Jobs| jobs.state.may_be_cancelled(&names().0, &names().1, EntryId::new(1, 0));
    jobs.run("XDELEX s DELREF IDS 1 3");
    assert!(!is_cancelled(&jobs));
    jobs.run("XDELEX s DELREF IDS 1 1");
    assert!(is_cancelled(&jobs));
    assert_eq!(jobs.run("XEXTEND s g ada 1"), Settled { accepted: vec![false] }.into());
    assert_eq!(jobs.read("ada", 9), [2]);
    jobs.run("XFAIL s g ada down 2");
    jobs.run("XDELEX s DELREF IDS 1 2");
    assert_eq!((jobs.drain(9), reasons(&mut jobs)), (vec![4], Vec::new()));
}

#[test]
fn a_job_whose_entry_was_trimmed_can_be_cancelled() {
    let mut jobs = checked("LEASE 1000");
    jobs.add(1, "job running");
    assert_eq!(jobs.read("ada", 1), [1]);
    jobs.run("XTRIM s MAXLEN 0");
    assert_eq!(jobs.run("XDELEX s DELREF IDS 1 1"), EntriesDeleted { results: vec![Removal::Deleted] }.into());
    let (stream, group) = names();
    assert!(jobs.state.may_be_cancelled(&stream, &group, EntryId::new(1, 0)));
}
