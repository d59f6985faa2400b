//! Workers that crash or hang.

use millstream_streams::*;
use millstream_streams_model::Model;

use crate::jobs::{Jobs, names};

fn with_model(policy: &str) -> Jobs {
    Jobs::checked_by(Some(Model::default()), policy)
}

#[test]
fn entries_are_delivered_alone_after_a_second_loss_or_before_their_last_delivery() {
    for (deliveries, sizes) in [(2, &[10, 1][..]), (3, &[10, 10, 1]), (9, &[10, 10, 1])] {
        let mut jobs = with_model(&format!("BACKOFF 0 0 LEASE 100 MAXDELIVERIES {deliveries} DEADLETTER dead"));
        jobs.add(10, "n 1");
        let mut read = Vec::new();
        // The first entry crashes each worker.
        while let ids @ [_, ..] = &jobs.read("ada", 10)[..] {
            read.push(ids.len());
            if ids.contains(&1) {
                jobs.wait(200)
            } else {
                jobs.ack(ids)
            }
            jobs.restart();
        }
        assert!(read.starts_with(sizes), "{read:?}");
        assert_eq!((jobs.length("dead"), jobs.report().pending), (1, 0), "{deliveries}");
    }
}

#[test]
fn a_release_neither_makes_nor_clears_a_suspect() {
    let mut jobs = with_model("BACKOFF 0 0 LEASE 100");
    jobs.add(2, "n 1");
    for expected in [&[1, 2][..], &[1, 2], &[1]] {
        for _ in 0..3 {
            assert_eq!(jobs.read("ada", 9), expected);
            let (stream, group) = names();
            let release = |ms: &u64| Settlement {
                id: EntryId::new(*ms, 0),
                token: None,
                action: SettleAction::Release,
                delay_ms: None,
            };
            let settlements = expected.iter().map(release).collect();
            jobs.apply(Settle { stream, group, consumer: "ada".parse().unwrap(), settlements }.into()).outcome.unwrap();
        }
        jobs.read("ada", 9);
        jobs.wait(200);
    }
}

#[test]
fn crashes_with_single_reads_count_once_each_for_the_circuit_breaker() {
    let mut jobs = with_model("LEASE 1000 BACKOFF 9000 9000 BREAKER 3 9000");
    jobs.add(100, "n 1");
    for _ in 0..20 {
        for consumer in ["ada", "bob"] {
            jobs.read(consumer, 1);
            jobs.wait(1);
        }
    }
    jobs.wait(980);
    jobs.restart();
    jobs.wait(100);
    assert_eq!((jobs.info().counters.leases_expired, jobs.info().is_circuit_open), (40, false));
    jobs.read("ada", 1);
    jobs.wait(1_000);
    assert!(jobs.info().is_circuit_open);
}

#[test]
fn the_age_of_a_delivery_counts_from_the_delivery() {
    for extension in ["XEXTEND s g ada 2", "XCLAIM s g ada 0 2 JUSTID"] {
        let mut jobs = with_model("LEASE 10000 BACKOFF 900000 900000");
        jobs.add(3, "n 1");
        jobs.read("ada", 2);
        let longest = |jobs: &Jobs| jobs.report().longest_delivery.map(|it| (it.id.ms, it.held_ms, it.is_long));
        for _ in 0..8 {
            jobs.wait(5_000);
            jobs.run(extension);
        }
        jobs.read("bob", 1);
        jobs.restart();
        assert_eq!((longest(&jobs), jobs.report().health), (Some((2, 40_000, true)), GroupHealth::Behind));
        jobs.ack(&[3]);
        jobs.run("XCLAIM s g bob 0 2");
        assert_eq!(longest(&jobs), Some((2, 0, false)));
    }
}

#[test]
fn a_shorter_lease_counts_from_the_change() {
    let mut jobs = with_model("LEASE 60000");
    jobs.add(1, "n 1");
    jobs.read("ada", 1);
    jobs.wait(15_000);
    jobs.run("XGROUP POLICY s g LEASE 5000");
    jobs.restart();
    for (wait_ms, in_flight) in [(4_999, 1), (100, 0)] {
        jobs.wait(wait_ms);
        assert_eq!(jobs.info().in_flight, in_flight);
    }
}

#[test]
fn a_group_that_is_created_again_repeats_no_token() {
    let mut jobs = Jobs::new("LEASE 100");
    let mut tokens = Vec::new();
    for deletion in ["XGROUP DESTROY s g", "DEL s", "FLUSHALL", "FLUSHALL"] {
        jobs.add(2, "n 1");
        let Reply::Delivered(delivered) = jobs.run("XREADGROUP GROUP g ada COUNT 2 STREAMS s >") else { panic!() };
        tokens.extend(delivered.streams[0].first_token);
        jobs.run(deletion);
        jobs.restart();
        jobs.run("XGROUP CREATE s g 0 MKSTREAM");
        jobs.run("XGROUP POLICY s g LEASE 100");
    }
    assert_eq!(tokens, [0, 2, 4, 6]);
}
