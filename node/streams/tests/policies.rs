//! The rules of policies, with Redis requests and a simulated clock.
#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "in a test a panic is a failure")]

use std::collections::BTreeSet;

use millstream_streams::limits::{DELIVERY_INTERVAL_MS, LOOKAHEAD_MAX, REASON_BYTES_MAX, REDRIVEN_BYTES_MAX};
use millstream_streams::*;

use crate::jobs::{Jobs, names};
use crate::support::redis_command;

#[test]
fn a_loop_over_pending_entries_waits_for_the_lease_and_the_backoff() {
    for (policy, dead_after_s) in
        [("LEASE 30000 BACKOFF 1000 60000", 3 * 30 + 1 + 2), ("BACKOFF 1000 60000", 1 + 2 + 4)]
    {
        let mut jobs = Jobs::new(&format!("{policy} MAXDELIVERIES 3 DEADLETTER dead"));
        jobs.add(1, "n 1");
        let start_ms = jobs.now_ms;
        while jobs.info().counters.dead_lettered == 0 {
            jobs.read("ada", 1);
            jobs.run("XREADGROUP GROUP g ada STREAMS s 0");
            jobs.wait(100);
        }
        assert_eq!((jobs.now_ms - start_ms) / 1_000, dead_after_s, "{policy}");
    }
}

#[test]
fn an_entry_that_crashes_its_worker_is_the_only_dead_letter() {
    for again in ["XREADGROUP GROUP g ada COUNT 10 STREAMS s >", "XAUTOCLAIM s g ada 1000 0 COUNT 10"] {
        let mut jobs = Jobs::new("BACKOFF 0 0 LEASE 500 MAXDELIVERIES 2 DEADLETTER dead");
        jobs.add(10, "n 1");
        assert_eq!(jobs.read("ada", 10).len(), 10);
        jobs.wait(500);
        for expected in 1..=10 {
            let ids: Vec<_> = jobs.apply(redis_command(0, again)).entries.iter().flatten().map(|it| it.id.ms).collect();
            assert_eq!(ids, [expected], "{again}");
            jobs.ack(if expected == 4 { &[] } else { &ids });
        }
        jobs.wait(600);
        assert_eq!(jobs.dead_letters(), [(4, 1, "lease expired".to_owned())]);
    }
}

#[test]
fn a_late_release_ends_neither_a_backoff_nor_another_delivery() {
    let mut jobs = Jobs::new("LEASE 100 BACKOFF 100 100");
    let release = |jobs: &mut Jobs, sender: Option<&str>| {
        let Command::Nack(nack) = redis_command(0, "XNACK s g SILENT IDS 1 1-0") else { panic!() };
        let consumer = sender.map(|name| ConsumerName::new(name).unwrap());
        jobs.apply(Nack { consumer, ..nack }.into()).outcome.unwrap() == Nacked { released: 1 }.into()
    };
    jobs.add(1, "n 1");
    jobs.read("slow", 1);
    jobs.wait(150);
    assert!(!release(&mut jobs, Some("slow")) && jobs.info().in_backoff == 1);
    jobs.wait(100);
    assert_eq!(jobs.read("second", 1), [1]);
    assert!(!release(&mut jobs, Some("slow")) && release(&mut jobs, Some("second")));

    // A release without a sender may be that of the present consumer.
    jobs.restart();
    assert_eq!(jobs.read("slow", 1), [1]);
    jobs.wait(150);
    assert!(!release(&mut jobs, None) && jobs.info().in_backoff == 1);
    jobs.wait(100);
    assert_eq!(jobs.read("second", 1), [1]);
    assert!(!release(&mut jobs, Some("slow")) && release(&mut jobs, None));
}

#[test]
fn a_trim_leaves_the_fields_of_pending_entries_to_the_group() {
    for trim in ["XTRIM s MAXLEN 0", "XTRIM s MINID ~ 1000", "XADD s MAXLEN 1 4 key b"] {
        let mut jobs = Jobs::new("BACKOFF 500 500 MAXDELIVERIES 2 DEADLETTER dead ORDERBY key");
        jobs.add(3, "key a");
        assert_eq!(jobs.read("ada", 10), [1]);
        jobs.run("XFAIL s g ada down 1-0");
        jobs.restart();
        jobs.run(trim);
        jobs.restart();
        jobs.wait(500);
        let again = jobs.apply(redis_command(0, "XREADGROUP GROUP g ada COUNT 1 STREAMS s >")).entries;
        assert_eq!(
            again,
            [Some(Entry { id: EntryId::new(1, 0), fields: Fields::from_pairs([("key", "a")]).unwrap() })]
        );
        jobs.run("XFAIL s g ada down 1-0");
        jobs.wait(DELIVERY_INTERVAL_MS);
        assert_eq!(jobs.dead_letters(), [(1, 1, "down".to_owned())], "{trim}");
        // The entries that waited for the key were unread, so they are gone.
        jobs.run("XADD s 5 key a");
        assert_eq!(jobs.drain(9).into_iter().filter(|id| *id != 4).collect::<Vec<_>>(), [5], "{trim}");
    }
}

#[test]
fn entries_beyond_the_limit_of_kept_fields_do_not_delay_their_key() {
    let mut jobs = Jobs::new("BACKOFF 0 0 DEADLETTER dead ORDERBY key");
    let kept = (REDRIVEN_BYTES_MAX >> 20) - 1;
    let filler = "x".repeat((1 << 20) - 100);
    for key in 1..=kept + 20 {
        jobs.add(1, &format!("key {key} filler {filler}"));
    }
    jobs.add(1, &format!("key {}", kept + 20));
    for id in 1..=kept + 20 {
        assert_eq!(jobs.read("ada", 1), [id]);
    }
    jobs.run("XTRIM s MAXLEN 1");
    for id in 1..=kept + 20 {
        jobs.run(&format!("XFAIL s g ada down {id}"));
    }
    assert_eq!(jobs.drain(1), Vec::from_iter((1..=kept).chain([kept + 21])));
    assert_eq!(jobs.info().dead, 20);
}

#[test]
fn the_backlog_of_one_key_does_not_stop_the_others() {
    let mut jobs = Jobs::new("ORDERBY key");
    jobs.add(102_000, "key hot");
    jobs.add(1, "key other");
    assert_eq!([jobs.read("ada", 10), jobs.read("bob", 10)], [[1], [102_001]]);
    let deferred = 102_000 - 1 - LOOKAHEAD_MAX;
    assert_eq!((jobs.info().held, jobs.info().deferred, jobs.lag()), (LOOKAHEAD_MAX, Some(deferred), Some(101_999)));
    assert_eq!(jobs.run("XTRIM s MAXLEN 0 ACKED"), Trimmed { trimmed: 0 }.into());
    jobs.restart();
    for done in 1..3_000 {
        jobs.ack(&[done]);
        assert_eq!(jobs.read("ada", 10), [done + 1]);
        assert!(jobs.info().held <= LOOKAHEAD_MAX);
    }
}

#[test]
fn an_outage_opens_the_circuit_breaker_and_causes_no_dead_letter() {
    let mut jobs = Jobs::new("BACKOFF 10 10 MAXDELIVERIES 2 DEADLETTER dead BREAKER 5 1000");
    jobs.add(100, "n 1");
    let mut attempts = 0;
    for _ in 0..600 {
        for id in jobs.read("ada", 10) {
            attempts += 1;
            jobs.run(&format!("XFAIL s g ada down {id}"));
        }
        jobs.wait(100);
    }
    assert_eq!((attempts, jobs.info().is_circuit_open), (10 + 59, true));
    jobs.restart();
    let mut done = BTreeSet::new();
    for _ in 0..30 {
        let ids = jobs.read("ada", 10);
        jobs.ack(&ids);
        done.extend(ids);
        jobs.wait(100);
    }
    assert_eq!((done.len(), jobs.info().is_circuit_open, jobs.dead_letters().len()), (100, false, 0));
}

#[test]
fn one_bad_entry_does_not_keep_the_circuit_open() {
    let mut jobs = Jobs::new("BACKOFF 0 0 BREAKER 2 100");
    jobs.add(2, "n 1");
    jobs.read("ada", 2);
    jobs.run("XFAIL s g ada bad 1 2");
    jobs.wait(100);
    assert_eq!(jobs.read("ada", 2), [1]);
    jobs.run("XFAIL s g ada bad 1");
    jobs.wait(100);
    assert_eq!(jobs.read("ada", 2), [2]);
    assert_eq!(jobs.run("XGROUP RESUME s g"), GroupPaused { changed: true }.into());
    assert_eq!(jobs.read("ada", 2), [1]);
}

#[test]
fn a_failure_can_have_a_delay_and_a_long_reason() {
    let mut jobs = Jobs::new("BACKOFF 10 10 MAXDELIVERIES 2 DEADLETTER dead");
    jobs.add(1, "n 1");
    jobs.read("ada", 1);
    jobs.run("XFAIL s g ada busy DELAY 2000 1");
    jobs.wait(1_990);
    assert_eq!(jobs.read("ada", 1), []);
    jobs.wait(10);
    assert_eq!(jobs.read("ada", 1), [1]);
    assert!(jobs.refusal("XFAIL s g ada busy FATAL DELAY 1 1").contains("only for a failure that is retried"));
    jobs.run(&format!("XFAIL s g ada a{} 1", "é".repeat(REASON_BYTES_MAX)));
    jobs.wait(DELIVERY_INTERVAL_MS);
    assert_eq!(jobs.dead_letters()[0].2, format!("a{}", "é".repeat(REASON_BYTES_MAX / 2 - 1)));
}

#[test]
fn jitter_spreads_the_retries_of_a_batch() {
    let mut jobs = Jobs::new("BACKOFF 1000 1000 JITTER 50");
    jobs.add(1_000, "n 1");
    let ids: Vec<_> = jobs.read("ada", 1_000).iter().map(u64::to_string).collect();
    jobs.run(&format!("XFAIL s g ada down {}", ids.join(" ")));
    let ready = [490, 260, 250].map(|ms| {
        jobs.wait(ms);
        jobs.info().ready
    });
    assert!(ready[0] == 0 && (450..550).contains(&ready[1]) && ready[2] == 1_000, "{ready:?}");
}

#[test]
fn a_filter_skips_other_entries_in_bounded_steps() {
    let mut jobs = Jobs::new("FILTER type IN 2 paid sent FILTER region PREFIX eu- FILTER user EXISTS FILTER v EQ 1");
    for other in ["type new region eu-1 user a v 1", "type paid region us-1 user a v 1", "type paid region eu-1 v 1"] {
        jobs.add(1, other);
    }
    jobs.add(60_000, "type paid region eu-1 user a v 11");
    jobs.add(1, "v 1 user a region eu- type sent");
    let Reply::Delivered(first) = jobs.run("XREADGROUP GROUP g ada STREAMS s >") else { panic!() };
    assert_eq!((first.is_empty(), first.more, jobs.lag()), (true, true, Some(10_004)));
    assert_eq!(
        (jobs.read("ada", 10), jobs.info().counters.filtered, jobs.lag()),
        (vec![60_004], Some(60_003), Some(0))
    );
}

#[test]
fn a_rate_limit_is_met_across_a_restart_and_an_idle_group_has_no_timer() {
    for (rate, per_second) in [("7 1000", 7), ("600 60000", 10), ("300 1000", 300), ("50 1000 RATEBY tenant", 100)] {
        let mut jobs = Jobs::new(&format!("RATE {rate}"));
        jobs.add(10_000, "tenant a");
        jobs.add(10_000, "tenant b");
        let mut delivered = 0;
        for step in 0..6_000 {
            let ids = jobs.read("ada", 100);
            jobs.ack(&ids);
            delivered += ids.len() as u64;
            jobs.wait(10);
            if step == 3_000 {
                jobs.restart();
            }
        }
        assert!((60 * per_second * 99 / 100..=60 * per_second * 105 / 100).contains(&delivered), "{rate}: {delivered}");
        jobs.wait(1_000);
        assert_eq!(jobs.next_timer(), None, "{rate}");
    }
}

#[test]
fn a_burst_serves_a_reader_that_polls() {
    let mut jobs = Jobs::new("RATE 100 1000 BURST 100");
    jobs.add(1_000, "n 1");
    for _ in 0..3 {
        assert_eq!((jobs.read("ada", 1_000).len(), jobs.read("ada", 1_000).len()), (100, 0));
        jobs.wait(1_000);
    }
}

#[test]
fn the_highest_priority_is_delivered_first_from_behind_a_backlog() {
    let mut jobs = Jobs::new("PRIORITY p");
    jobs.add(20_000, "p -1");
    for fields in ["p text", "p 2.5", "other 9", "p 10", "p -0.5"] {
        jobs.add(1, fields);
    }
    assert_eq!(jobs.read("ada", 7), [20_004, 20_002, 20_001, 20_003, 20_005, 1, 2]);
}

#[test]
fn tenants_take_turns_and_each_keeps_its_order() {
    let mut jobs = Jobs::new("FAIRBY tenant");
    jobs.add(5_000, "tenant large");
    jobs.add(3, "tenant small");
    jobs.add(2_000, "tenant medium");
    let mut all = jobs.read("ada", 9);
    assert_eq!(BTreeSet::from_iter(all.clone()), [1, 2, 3, 5_001, 5_002, 5_003, 5_004, 5_005, 5_006].into());
    jobs.restart();
    while let ids @ [_, ..] = &jobs.read("ada", 700)[..] {
        all.extend(ids);
    }
    let (large, others): (Vec<u64>, Vec<u64>) = all.iter().partition(|id| **id <= 5_000);
    assert!(large.into_iter().eq(1..=5_000) && others.into_iter().filter(|id| 5_003 < *id).eq(5_004..=7_003));
    assert_eq!((all.len(), jobs.info().deferred, jobs.lag()), (7_003, None, Some(0)));
}

#[test]
fn an_update_keeps_the_other_options_and_refuses_a_combination_without_meaning() {
    let mut jobs = Jobs::new("LEASE 10 BACKOFF 1 2 MAXDELIVERIES 3 DEADLETTER dead FAIRBY tenant");
    let before = jobs.info().policy.unwrap();
    jobs.run("XGROUP POLICY s g UPDATE LEASE 60000 UNSET BACKOFF");
    let expected = Policy { lease_ms: Some(60_000), backoff: Some(Backoff::DEFAULT), ..before };
    for (options, problem) in [
        ("UNSET DEADLETTER", "needs a dead-letter stream"),
        ("RATE 1 1 RATEBY user", "must be the field for fairness"),
        ("PRIORITY tenant", "must not be the field whose values take turns"),
        ("UNSET FAIRBY LOOKAHEAD 5", "needs an ordering key"),
    ] {
        let refusal = jobs.refusal(&format!("XGROUP POLICY s g UPDATE {options}"));
        assert!(refusal.contains(problem), "{options}: {refusal}");
    }
    assert_eq!(jobs.info().policy, Some(expected));
}

#[test]
fn a_scheduled_entry_has_an_idempotency_key_and_can_be_appended_early() {
    let mut jobs = Jobs::new("LEASE 10");
    let request = "XSCHEDULE ADD s IDMP shop order-1 DELAY 3600000 n 1";
    let Reply::EntryScheduled(EntryScheduled { ticket, duplicate: false }) = jobs.run(request) else { panic!() };
    // Longer than the stream remembers the key of an append.
    jobs.wait(1_800_000);
    assert_eq!(jobs.run(request), EntryScheduled { ticket, duplicate: true }.into());
    let ids = vec![EntryId::new(jobs.now_ms, 0)];
    assert_eq!(jobs.run(&format!("XSCHEDULE RUN s {ticket} {ticket} 1-1")), ScheduledRun { ids }.into());
    assert_eq!(jobs.state.scheduled_count(&names().0), 0);
    assert!(matches!(jobs.run("XADD s IDMP shop order-1 * n 1"), Reply::Appended(Appended { duplicate: false, .. })));
}
