use millstream_streams::limits::FIRED_ENTRIES_MAX;
use millstream_streams::*;

use crate::jobs::{Jobs, names};
use crate::support::redis_command;

#[test]
fn one_lost_batch_counts_once_for_the_circuit_breaker() {
    let mut jobs = Jobs::new("LEASE 100 BACKOFF 9000 9000 BREAKER 3 9000");
    jobs.add(150, "n 1");
    jobs.read("ada", 50);
    jobs.run("XGROUP DELCONSUMER s g ada");
    for is_open in [false, true] {
        assert_eq!(jobs.read("bob", 50).len(), 50);
        jobs.wait(100);
        assert_eq!(jobs.info().is_circuit_open, is_open);
    }
}

#[test]
fn a_changed_rate_limit_keeps_what_was_used() {
    for by in ["", " RATEBY tenant"] {
        let mut jobs = Jobs::new("NONE");
        jobs.add(500, "tenant a");
        let delivered = [100, 90, 80, 120].map(|rate| {
            jobs.run(&format!("XGROUP POLICY s g RATE {rate} 3600000 BURST {rate}{by}"));
            jobs.read("ada", 500).len()
        });
        assert_eq!(delivered, [100, 0, 0, 20], "{by}");
    }
}

#[test]
fn an_entry_that_matches_no_filter_gives_a_reader_nothing_to_do() {
    let mut jobs = Jobs::new("FILTER type EQ order");
    jobs.read("ada", 1);
    jobs.add(3, "type other");
    let found = jobs.state.availability(&names().0, &names().1, &"ada".parse().unwrap());
    assert_eq!(
        (found, jobs.lag(), jobs.info().counters.filtered),
        (Ok(Availability::Nothing { may_claim: true }), Some(0), Some(3))
    );
    jobs.add(1, "type order");
    jobs.add(1, "type other");
    assert_eq!(jobs.read("ada", 9), [4]);
}

#[test]
fn a_claim_returns_a_suspect_alone() {
    let mut jobs = Jobs::new("BACKOFF 0 0 LEASE 9000 MAXDELIVERIES 9 DEADLETTER dead");
    jobs.add(4, "n 1");
    for consumer in ["ada", "gone", "ada", "ada"] {
        jobs.read(consumer, 1);
    }
    jobs.run("XGROUP DELCONSUMER s g gone");
    assert_eq!(jobs.read("gone", 1), [2]);
    jobs.run("XGROUP DELCONSUMER s g gone");
    let ms = |ids: Vec<EntryId>| ids.iter().map(|id| id.ms).collect::<Vec<_>>();
    for (start, expected, cursor) in [(0, &[1][..], 2), (2, &[2], 3), (3, &[3, 4], 0)] {
        let Reply::AutoClaimed(claimed) = jobs.run(&format!("XAUTOCLAIM s g bob 0 {start}")) else { panic!() };
        assert_eq!((&ms(claimed.ids)[..], claimed.cursor.ms), (expected, cursor));
    }
    for (ids, expected) in [("1 2 3", &[1, 3][..]), ("2 3", &[2])] {
        let Reply::Claimed(claimed) = jobs.run(&format!("XCLAIM s g bob 0 {ids}")) else { panic!() };
        assert_eq!(ms(claimed.ids), expected);
    }
}

/// A worker crashes whenever it has the entry 5, and its successor claims what it had.
#[test]
fn claims_make_a_dead_letter_only_of_the_entry_that_crashes() {
    let claims = [
        "XAUTOCLAIM s g WORKER 50 0",
        "XCLAIM s g WORKER 50 1 2 3 4 5 6 7 8 9",
        "XREADGROUP GROUP g WORKER CLAIM 50 STREAMS s >",
    ];
    for claim in claims {
        for (deliveries, names) in [(2, 9), (3, 9), (5, 9), (3, 1)] {
            let policy = format!("LEASE 3600000 MAXDELIVERIES {deliveries} DEADLETTER dead");
            let mut jobs = Jobs::checked_by(Some(Default::default()), &policy);
            jobs.add(9, "n 1");
            assert_eq!(jobs.read("worker0", 9).len(), 9);
            for round in 1..30 {
                jobs.wait(50);
                let request = claim.replace("WORKER", &format!("worker{}", round % names));
                let claimed = jobs.apply(redis_command(0, &request)).entries;
                let ids: Vec<_> = claimed.iter().flatten().map(|entry| entry.id.ms).collect();
                if !ids.contains(&5) {
                    jobs.ack(&ids);
                }
                jobs.restart();
            }
            let dead: Vec<_> = jobs.dead_letters().into_iter().map(|(id, ..)| id).collect();
            assert_eq!((dead, jobs.report().pending), (vec![5], 0), "{policy}: {claim}");
        }
    }
}

/// The same worker, which takes its entries again without a claim that counts as a loss.
#[test]
fn repetitions_make_a_dead_letter_only_of_the_entry_that_crashes() {
    let (history, take_over) = ("XREADGROUP GROUP g WORKER STREAMS s 0", "XAUTOCLAIM s g WORKER 50 0 JUSTID");
    let loops = [
        ("", &[history][..], 1),
        ("", &[take_over, history], 9),
        ("LEASE 3600000", &[take_over, "XCLAIM s g WORKER 0 1 2 3 4 5 6 7 8 9"], 9),
        ("LEASE 3600000", &[take_over, "XCLAIM s g WORKER 0 1 2 3 4 5 6 7 8 9"], 1),
    ];
    for (lease, requests, names) in loops {
        for deliveries in [2, 4] {
            let policy = format!("BACKOFF 0 0 MAXDELIVERIES {deliveries} DEADLETTER dead {lease}");
            let mut jobs = Jobs::checked_by(Some(Default::default()), policy.trim());
            jobs.add(9, "n 1");
            assert_eq!(jobs.read("worker0", 9).len(), 9);
            for round in 1..30 {
                jobs.wait(50);
                let mut ids = Vec::new();
                for request in requests {
                    let request = request.replace("WORKER", &format!("worker{}", round % names));
                    ids = jobs.apply(redis_command(0, &request)).entries.iter().flatten().map(|it| it.id.ms).collect();
                }
                if !ids.contains(&5) {
                    jobs.ack(&ids);
                }
                jobs.restart();
            }
            let dead: Vec<_> = jobs.dead_letters().into_iter().map(|(id, ..)| id).collect();
            assert_eq!((dead, jobs.report().pending), (vec![5], 0), "{policy}: {requests:?}");
        }
    }
}

#[test]
fn a_repeated_suspect_hides_no_own_entries_and_gets_no_new_ones() {
    let mut jobs = Jobs::checked_by(Some(Default::default()), "BACKOFF 0 0 MAXDELIVERIES 2 DEADLETTER dead");
    jobs.add(2, "n 1");
    jobs.run("XGROUP CREATE t g 0 MKSTREAM");
    jobs.run("XADD t 7 n 1");
    jobs.run("XREADGROUP GROUP g ada STREAMS s t > >");
    jobs.run("XADD t 8 n 1");
    let entries = jobs.apply(redis_command(0, "XREADGROUP GROUP g ada STREAMS t t s > 0 0")).entries;
    assert_eq!(entries.iter().flatten().map(|entry| entry.id.ms).collect::<Vec<_>>(), [7, 1]);
}

#[test]
fn a_deleted_entry_is_repeated_once_and_without_a_suspect() {
    let mut jobs = Jobs::checked_by(Some(Default::default()), "BACKOFF 0 0 MAXDELIVERIES 2 DEADLETTER dead");
    jobs.add(3, "n 1");
    jobs.read("ada", 3);
    jobs.run("XDEL s 1");
    for expected in [None, Some(2)] {
        let entries = jobs.apply(redis_command(0, "XREADGROUP GROUP g ada STREAMS s 0")).entries;
        assert_eq!(entries.iter().map(|it| it.as_ref().map(|entry| entry.id.ms)).collect::<Vec<_>>(), [expected]);
    }
    jobs.wait(100);
    assert_eq!(jobs.dead_letters(), [(1, 0, "entry deleted".to_owned())]);
}

#[test]
fn a_renewal_that_returns_one_suspect_extends_all_leases() {
    let mut jobs = Jobs::checked_by(Some(Default::default()), "LEASE 1000 MAXDELIVERIES 2 DEADLETTER dead");
    jobs.add(3, "n 1");
    jobs.read("ada", 3);
    jobs.wait(600);
    assert_eq!(jobs.apply(redis_command(0, "XCLAIM s g ada 0 1 2 3")).entries.len(), 1);
    jobs.wait(600);
    assert_eq!(jobs.info().in_flight, 3);
}

#[test]
fn noack_returns_an_entry_once_if_its_stream_is_named_twice() {
    let mut jobs = Jobs::checked_by(Some(Default::default()), "LEASE 100");
    jobs.add(2, "n 1");
    assert_eq!(jobs.apply(redis_command(0, "XREADGROUP GROUP g ada NOACK STREAMS s s > 0")).entries.len(), 2);
}

#[test]
fn noack_acknowledges_the_retry_of_a_trimmed_entry() {
    let mut jobs = Jobs::checked_by(Some(Default::default()), "BACKOFF 0 0 LEASE 100");
    jobs.add(1, "n 1");
    jobs.read("ada", 1);
    jobs.run("XTRIM s MAXLEN 0");
    jobs.wait(200);
    let entries = jobs.apply(redis_command(0, "XREADGROUP GROUP g bob NOACK STREAMS s >")).entries;
    assert_eq!(entries.iter().flatten().map(|entry| entry.id.ms).collect::<Vec<_>>(), [1]);
    jobs.restart();
    assert_eq!(jobs.report().pending, 0);
}

#[test]
fn a_group_that_was_moved_back_gets_the_dead_letters_that_it_cannot_read_again() {
    for (deletion, expected) in [("XTRIM s MAXLEN 0", 2), ("XTRIM s MAXLEN 1", 1), ("XDEL s 2", 1), ("XDEL s 3", 0)] {
        let mut jobs =
            Jobs::checked_by(Some(Default::default()), "LEASE 100 MAXDELIVERIES 1 DEADLETTER dead ORDERBY n");
        jobs.add(2, "n 1");
        for _ in 0..2 {
            jobs.read("ada", 1);
            jobs.wait(200);
        }
        jobs.run(deletion);
        jobs.run("XGROUP SETID s g 0");
        let Reply::Redriven(reply) = jobs.run("XREDRIVE dead s g") else { panic!() };
        assert_eq!((reply.redriven, reply.skipped), (expected, 2 - expected));
        jobs.restart();
        // A redrive does not wait for the entries that the group has not read.
        for id in if deletion == "XDEL s 2" { [2, 1] } else { [1, 2] } {
            assert_eq!(jobs.read("ada", 9), [id]);
            jobs.ack(&[id]);
        }
        assert_eq!((jobs.read("ada", 9), jobs.report().pending), (vec![], 0));
    }
}

#[test]
fn a_worker_can_renew_all_its_entries_by_claims() {
    let mut jobs = Jobs::checked_by(Some(Default::default()), "LEASE 9000");
    jobs.add(3, "n 1");
    jobs.read("ada", 3);
    for _ in 0..4 {
        assert_eq!(jobs.apply(redis_command(0, "XCLAIM s g ada 0 1 2 3")).entries.len(), 3);
    }
}

#[test]
fn a_consumer_with_many_entries_is_deleted_in_steps() {
    for returns in [0, 1] {
        let mut jobs = Jobs::new("BACKOFF 0 0 BREAKER 2 9000");
        jobs.add_each(12_000, |n| (0, n));
        (0..2).for_each(|_| drop(jobs.read("ada", 6_000)));
        assert_eq!(jobs.run("XGROUP DELCONSUMER s g ada"), ConsumerDeleted { pending: 12_000 }.into());
        assert_eq!(jobs.info().ready, FIRED_ENTRIES_MAX);
        (0..returns).for_each(|_| drop(jobs.read("ada", 1)));
        jobs.restart();
        jobs.wait(50);
        let found = (jobs.info().in_flight, jobs.report().consumers, jobs.info().is_circuit_open, jobs.next_timer());
        assert_eq!(found, (returns, returns, false, None));
    }
}

#[test]
fn new_entries_do_not_keep_a_read_from_claiming_a_suspect() {
    let mut jobs = Jobs::checked_by(Some(Default::default()), "FAIRBY t MAXDELIVERIES 2 DEADLETTER dead");
    jobs.add(1, "t 1");
    jobs.read("ada", 1);
    jobs.wait(50);
    jobs.add(1, "t 1");
    for expected in [1, 2] {
        let claimed = jobs.apply(redis_command(0, "XREADGROUP GROUP g bob CLAIM 50 STREAMS s >")).entries;
        assert_eq!(claimed.iter().flatten().map(|entry| entry.id.ms).collect::<Vec<_>>(), [expected]);
    }
}

#[test]
fn a_late_release_is_ignored_after_the_next_consumer_has_claimed_its_own_entry() {
    let mut jobs = Jobs::checked_by(Some(Default::default()), "LEASE 100");
    jobs.add(1, "n 1");
    jobs.read("ada", 1);
    jobs.wait(100);
    jobs.read("bob", 1);
    jobs.run("XAUTOCLAIM s g bob 0 0");
    let Command::Nack(nack) = redis_command(0, "XNACK s g FAIL IDS 1 1") else { panic!() };
    let late = Nack { consumer: Some("ada".parse().unwrap()), ..nack };
    assert_eq!(jobs.apply(late.into()).outcome, Ok(Nacked { released: 0 }.into()));
}

#[test]
fn a_read_claims_idle_entries_at_a_limit_of_entries_in_flight() {
    for (policy, consumer, expected) in [
        ("MAXINFLIGHT 2", "bob", &[1, 2][..]),
        ("CONSUMERINFLIGHT 2", "ada", &[1, 2]),
        ("MAXINFLIGHT 2 CONSUMERINFLIGHT 1", "bob", &[2]),
    ] {
        let mut jobs = Jobs::checked_by(Some(Default::default()), policy);
        jobs.add(3, "n 1");
        jobs.read("ada", 2);
        jobs.read(consumer, 2);
        let (stream, group) = names();
        let due_ms =
            |after| jobs.state.next_claimable_at_limit_ms(&stream, &group, &consumer.parse().unwrap(), 50, after);
        assert_eq!(due_ms(None), Ok(Some(jobs.now_ms + 50)), "{policy}");
        assert_eq!(due_ms(Some(jobs.now_ms + 50)), Ok(None), "a read that has claimed nothing is not repeated at once");
        let claim = redis_command(0, &format!("XREADGROUP GROUP g {consumer} CLAIM 50 STREAMS s >"));
        assert!(jobs.apply(claim.clone()).entries.is_empty(), "{policy}");
        jobs.wait(50);
        let claimed = jobs.apply(claim).entries;
        assert_eq!(claimed.iter().flatten().map(|entry| entry.id.ms).collect::<Vec<_>>(), expected, "{policy}");
        assert_eq!(jobs.info().in_flight, 2, "{policy}");
    }
}
