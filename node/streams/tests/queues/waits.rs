//! Waits that a consumer asks for.

use millstream_streams::GroupHealth;
use millstream_streams_model::Model;

use crate::jobs::Jobs;

fn checked(options: &str) -> Jobs {
    Jobs::checked_by(Some(Model::default()), &format!("DEADLETTER dead {options}"))
}

#[test]
fn a_wait_uses_up_no_delivery_and_does_not_open_the_breaker() {
    let mut jobs = checked("MAXDELIVERIES 1 BREAKER 1 60000");
    jobs.add(1, "n 1");
    for _ in 0..5 {
        assert_eq!(jobs.read("ada", 9), [1]);
        jobs.run("XFAIL s g ada busy WAIT 500 1");
        jobs.wait(400);
        jobs.restart();
        assert!(jobs.read("ada", 9).is_empty());
        jobs.wait(200);
    }
    let info = jobs.info();
    assert_eq!((info.counters.failed, info.is_circuit_open, jobs.length("dead")), (0, false, 0));
}

#[test]
fn a_wait_keeps_the_deliveries_of_earlier_failures() {
    let mut jobs = checked("BACKOFF 0 0 MAXDELIVERIES 2");
    jobs.add(1, "n 1");
    for report in ["down", "busy WAIT 10", "down"] {
        assert_eq!(jobs.read("ada", 9), [1]);
        jobs.run(&format!("XFAIL s g ada {report} 1"));
        jobs.wait(100);
    }
    assert_eq!(jobs.length("dead"), 1);
}

#[test]
fn the_entry_keeps_its_place_in_its_key() {
    let mut jobs = checked("ORDERBY key");
    jobs.add(2, "key a");
    jobs.add(1, "key b");
    assert_eq!(jobs.read("ada", 1), [1]);
    jobs.run("XFAIL s g ada busy WAIT 500 1");
    assert_eq!(jobs.drain(9), [3]);
    jobs.wait(600);
    assert_eq!(jobs.drain(9), [1, 2]);
}

#[test]
fn the_entry_expires_after_a_wait_also_if_it_is_redriven() {
    for options in ["", " ORDERBY key", " FAIRBY key"] {
        let mut jobs = checked(&format!("DEADLINE until{options}"));
        jobs.add(1, &format!("key a until {}", jobs.now_ms + 1_000));
        for _ in 0..2 {
            assert_eq!(jobs.read("ada", 9), [1]);
            jobs.run("XFAIL s g ada busy WAIT 600 1");
            jobs.wait(610);
            jobs.restart();
        }
        assert!(jobs.read("ada", 9).is_empty());
        jobs.wait(100);
        let reasons: Vec<_> = jobs.dead_letters().into_iter().map(|(id, _, reason)| (id, reason)).collect();
        assert_eq!(reasons, [(1, "expired".to_owned())]);
        jobs.run("XREDRIVE dead s g");
        assert_eq!(jobs.read("ada", 9), [1]);
        jobs.run("XFAIL s g ada busy WAIT 10 1");
        jobs.wait(100);
        assert!(jobs.read("ada", 9).is_empty());
        jobs.wait(100);
        assert_eq!((jobs.length("dead"), jobs.info().counters.expired), (1, Some(2)));
        jobs.run("XREDRIVE dead s g");
        assert_eq!(jobs.drain(9), [1]);
    }
}

#[test]
fn a_release_after_a_wait_does_not_cancel_the_deadline() {
    let mut jobs = checked("DEADLINE until");
    jobs.add(1, &format!("until {}", jobs.now_ms + 1_000));
    jobs.read("ada", 9);
    jobs.run("XFAIL s g ada busy WAIT 10 1");
    jobs.wait(100);
    assert_eq!(jobs.read("ada", 9), [1]);
    jobs.run("XNACK s g SILENT IDS 1 1");
    jobs.wait(1_000);
    assert!(jobs.read("ada", 9).is_empty());
    assert_eq!(jobs.info().counters.expired, Some(1));
}

fn with_held_tenant(options: &str) -> Jobs {
    let mut jobs = checked(options);
    jobs.add(1, "tenant a");
    assert_eq!(jobs.read("ada", 1), [1]);
    jobs.run("XFAIL s g ada busy WAIT 60000 HOLDTENANT 1");
    jobs.add(1, "tenant a");
    jobs.add(1, "tenant b");
    assert_eq!(jobs.drain(9), [3]);
    jobs
}

#[test]
fn a_hold_stops_only_its_tenant_and_outlasts_a_restart_and_a_new_rate() {
    let policies =
        ["FAIRBY tenant", "RATE 1000 1000 RATEBY tenant", "RATE 500 1000 RATEBY tenant", "FAIRBY tenant RATE 900 1000"];
    for (first, second) in policies.into_iter().flat_map(|first| policies.map(|second| (first, second))) {
        let mut jobs = with_held_tenant(first);
        jobs.restart();
        jobs.run(&format!("XGROUP POLICY s g {second}"));
        jobs.wait(59_000);
        assert!(jobs.read("ada", 9).is_empty(), "{first}, then {second}");
        jobs.wait(1_100);
        assert_eq!(jobs.drain(9), [1, 2], "{first}, then {second}");
    }
}

#[test]
fn a_hold_neither_makes_nor_hides_a_stuck_group() {
    let mut jobs = checked("FAIRBY tenant");
    // Only ids that are times have an age.
    jobs.added = jobs.now_ms - 2;
    jobs.add(2, "tenant a");
    let ids = jobs.read("ada", 2);
    jobs.run(&format!("XFAIL s g ada busy WAIT 86400000 HOLDTENANT {}", ids[0]));
    jobs.run(&format!("XNACK s g SILENT IDS 1 {}", ids[1]));
    jobs.wait(3_600_000);
    assert_eq!(jobs.report().health, GroupHealth::Behind);
    jobs.add(1, "tenant b");
    jobs.wait(3_600_000);
    assert_eq!(jobs.report().health, GroupHealth::Stuck);
}

#[test]
fn another_tenant_field_ends_a_hold() {
    let mut jobs = with_held_tenant("FAIRBY tenant");
    jobs.run("XGROUP POLICY s g PRIORITY urgency");
    assert_eq!(jobs.drain(9), [2]);
    jobs.run("XNACK s g SILENT IDS 1 1 FORCE");
    assert_eq!(jobs.drain(9), [1]);
}

#[test]
fn a_resume_ends_a_hold_with_the_waits_within_it() {
    let mut jobs = checked("FAIRBY tenant");
    jobs.add(4, "tenant a");
    jobs.add(1, "tenant b");
    assert_eq!(jobs.read("ada", 9).len(), 5);
    for report in
        ["WAIT 50000 HOLDTENANT 1", "WAIT 60000 HOLDTENANT 2", "WAIT 70000 3", "DELAY 50000 4", "WAIT 50000 5"]
    {
        jobs.run(&format!("XFAIL s g ada busy {report}"));
    }
    jobs.add(1, "tenant a");
    assert!(jobs.read("ada", 9).is_empty());
    jobs.run("XGROUP RESUME s g");
    jobs.restart();
    assert_eq!((jobs.drain(9), jobs.info().in_backoff), (vec![1, 2, 6], 3));
}

#[test]
fn healthy_tenants_do_not_wait_for_dead_endpoints() {
    let mut jobs = Jobs::new("FAIRBY tenant MAXDELIVERIES 3 DEADLETTER dead BREAKER 5 60000");
    let is_dead = |id: u64| (id - 1) % 100 < 25;
    let mut waits = 0;
    for second in 0..120 {
        for tenant in 0..100 {
            jobs.add(1, &format!("tenant {tenant}"));
        }
        let mut done = Vec::new();
        while let ids @ [_, ..] = &jobs.read("ada", 10)[..] {
            for &id in ids {
                if is_dead(id) {
                    jobs.run(&format!("XFAIL s g ada refused WAIT 10000 HOLDTENANT {id}"));
                    waits += 1;
                } else {
                    jobs.ack(&[id]);
                    done.push(id);
                }
            }
        }
        done.sort_unstable();
        assert!(done.into_iter().eq(second * 100 + 26..=second * 100 + 100), "second {second}");
        jobs.wait(1_000);
    }
    // The 3,000 entries of the dead endpoints cost a few attempts for each tenant and hold.
    assert!(waits <= 25 * 12 * 3, "{waits}");
    assert_eq!((jobs.length("dead"), jobs.info().is_circuit_open), (0, false));
}

#[test]
fn an_impossible_wait_is_refused_and_changes_nothing() {
    let mut jobs = checked("LEASE 60000");
    jobs.add(1, "n 1");
    jobs.read("ada", 9);
    for (options, problem) in [("WAIT 5 HOLDTENANT", "a field for tenants"), ("WAIT 2592000001", "delay_ms")] {
        let refusal = jobs.refusal(&format!("XFAIL s g ada busy {options} 1"));
        assert!(refusal.contains(problem), "{refusal}");
    }
    assert_eq!(jobs.info().in_flight, 1);
}

#[test]
fn a_wait_of_zero_uses_up_no_delivery() {
    let mut jobs = checked("MAXDELIVERIES 1 FAIRBY tenant");
    jobs.add(1, "tenant a");
    for options in ["", " HOLDTENANT"] {
        assert_eq!(jobs.read("ada", 9), [1]);
        jobs.run(&format!("XFAIL s g ada busy WAIT 0{options} 1"));
        jobs.wait(100);
    }
    assert_eq!((jobs.drain(9), jobs.info().counters.failed), (vec![1], 0));
}

#[test]
fn only_a_wait_needs_the_finished_upgrade() {
    assert!(crate::support::redis_command(0, "XFAIL s g ada busy WAIT 5 1").needs_newest_level());
    assert!(!crate::support::redis_command(0, "XFAIL s g ada busy DELAY 5 1").needs_newest_level());
}
