use std::collections::BTreeMap;

use millstream_streams::limits::BLOCK_BYTES;
use millstream_streams::*;

use crate::jobs::Jobs;
use crate::support::setting;

#[test]
fn the_lag_counts_each_entry_that_no_consumer_has_received() {
    for policy in
        ["FAIRBY tenant", "PRIORITY key", "RATE 9 1 RATEBY tenant", "ORDERBY key", "ORDERBY key FAIRBY tenant"]
    {
        let mut jobs = Jobs::new(policy);
        jobs.add_each(5_000, |n| (n % 20, n / 2_000));
        let ids = jobs.read("ada", 2);
        jobs.ack(&ids[..1]);
        assert_eq!((jobs.lag(), jobs.report().lag, jobs.report().pending), (Some(4_998), 4_998, 1), "{policy}");
    }
}

/// `MILLSTREAM_BACKLOG` is the number of entries before those of the new tenant.
#[test]
fn a_new_tenant_is_served_within_300_deliveries() {
    let backlog = setting("MILLSTREAM_BACKLOG").unwrap_or(110_000);
    for (tenants, run) in [(1, 1), (1_000, 1), (1_000, backlog / 1_000)] {
        let mut jobs = Jobs::new("NONE");
        jobs.add_each(backlog, |n| (n / run % tenants, n));
        let filled = jobs.state.clone();
        for policy in ["FAIRBY tenant", "FAIRBY tenant ORDERBY key"] {
            jobs.state = filled.clone();
            jobs.run(&format!("XGROUP POLICY s g {policy}"));
            // The first one is there from the start, and the others arrive later.
            for tenant in 0..3 {
                jobs.add(1, &format!("tenant new-{tenant} key new"));
                let mut delivered = Vec::new();
                while !delivered.contains(&jobs.added) && delivered.len() < 300 {
                    let ids = jobs.read("ada", 100);
                    assert!(!ids.is_empty());
                    jobs.ack(&ids);
                    delivered.extend(ids);
                }
                let (position, waiting) = (delivered.iter().position(|id| *id == jobs.added), jobs.report().waiting);
                println!("{policy}, {tenants} tenants in runs of {run}: {position:?} deliveries, {waiting} wait");
                assert!(position.is_some_and(|it| it < 300) && waiting <= 50_000 + 16 * tenants);
            }
        }
    }
}

#[test]
fn tenants_with_too_many_keys_lose_no_entry_and_keep_the_order_of_each_key() {
    // A third of the entries has one of two keys, so that ranges of keys lie before the range of their tenant.
    let of = |n: u64| (n % 1_300, n % 1_300 + 10_000 * if n.is_multiple_of(3) { n % 2 } else { n });
    for change in ["UPDATE UNSET FAIRBY", "NONE"] {
        let mut jobs = Jobs::new("FAIRBY tenant ORDERBY key LOOKAHEAD 2");
        jobs.add_each(33_000, of);
        let mut all = Vec::new();
        while all.len() < 9_000 {
            let ids = jobs.read("ada", 1_000);
            jobs.ack(&ids);
            all.extend(ids);
        }
        assert_eq!(jobs.lag(), Some(33_000 - all.len() as u64));
        jobs.run(&format!("XGROUP POLICY s g {change}"));
        jobs.restart();
        all.extend(jobs.drain(1_000));
        let mut last = BTreeMap::new();
        assert!(all.iter().all(|id| last.insert(of(id - 1), id) < Some(id)), "{change}");
        assert_eq!((all.len(), jobs.lag(), jobs.report().look_ahead_stop), (33_000, Some(0), None), "{change}");
    }
}

#[test]
fn a_removed_policy_leaves_its_backlog_and_its_retries_to_plain_reads() {
    let mut jobs = Jobs::new("ORDERBY key LOOKAHEAD 2 BACKOFF 9000 9000");
    jobs.add(6, "key hot");
    jobs.add(1, "key other");
    assert_eq!(jobs.read("ada", 9), [1, 7]);
    jobs.run("XFAIL s g ada down 1");
    jobs.run("XGROUP POLICY s g NONE");
    jobs.add(1, "key new");
    jobs.restart();
    assert_eq!(
        (jobs.info().policy, jobs.lag(), jobs.report().look_ahead_stop),
        (None, Some(7), Some(LookAheadStop::PolicyChanged))
    );
    assert_eq!(jobs.read("ada", 9), [1, 2, 3, 4, 5, 6, 8]);
}

#[test]
fn the_first_read_after_the_upgrade_moves_undelivered_entries_to_the_lag() {
    let mut jobs = Jobs::following(Rules::V0_4, "FAIRBY tenant LOOKAHEAD 10");
    jobs.add_each(100, |n| (n % 2, n));
    jobs.read("ada", 1);
    assert_eq!((jobs.lag(), jobs.report().pending), (Some(80), 20));
    jobs.finish_upgrade();
    jobs.read("ada", 1);
    assert_eq!((jobs.lag(), jobs.report().pending, jobs.drain(7).len()), (Some(98), 2, 98));
}

#[test]
fn a_group_keeps_few_segments_local_and_each_tenant_gets_its_turn() {
    let mut jobs = Jobs::new("FAIRBY tenant");
    (0..20).for_each(|tenant| jobs.add(110, &format!("tenant {tenant} filler {}", "x".repeat(400))));
    let mut served = BTreeMap::new();
    for _ in 0..400 {
        assert!(jobs.offload() <= 6 * BLOCK_BYTES as u64);
        let ids = jobs.read("ada", 1);
        jobs.ack(&ids);
        served.insert((ids[0] - 1) / 110, ());
        jobs.wait(1_000);
    }
    assert_eq!((served.len(), jobs.drain(100).len()), (20, 1_800));
}

#[test]
fn tenants_with_local_entries_continue_while_the_store_is_down() {
    let mut jobs = Jobs::new("FAIRBY tenant LOOKAHEAD 10");
    jobs.add(1_000, "tenant old");
    let first = jobs.read("ada", 6);
    jobs.ack(&first);
    jobs.wait(100_000);
    jobs.offload();
    jobs.is_store_down = true;
    jobs.add(3, "tenant new");
    assert_eq!(jobs.read("ada", 10), [1_001, 1_002, 1_003]);
    assert!(jobs.refusal("XREADGROUP GROUP g ada STREAMS s >").contains("segment"));
    assert_eq!(jobs.report().look_ahead_stop, Some(LookAheadStop::Offloaded));
    jobs.is_store_down = false;
    assert!(jobs.drain(100).into_iter().eq(7..=1_000));
}

#[test]
fn a_tenant_has_a_limited_number_of_entries_in_flight() {
    let mut jobs = Jobs::new("FAIRBY tenant TENANTINFLIGHT 2");
    jobs.add(9, "tenant slow");
    assert_eq!(jobs.read("ada", 9), [1, 2]);
    jobs.add(1, "tenant other");
    jobs.restart();
    assert_eq!(jobs.read("bob", 9), [10]);
    jobs.ack(&[2]);
    assert_eq!(jobs.read("bob", 9), [3]);
    jobs.run("XGROUP POLICY s g UPDATE TENANTINFLIGHT 3");
    assert_eq!(jobs.read("bob", 9), [4]);
    assert!(jobs.refusal("XGROUP POLICY s g UPDATE UNSET FAIRBY").contains("needs the field with the tenant"));
}

#[test]
fn a_group_that_was_moved_back_before_the_upgrade_delivers_each_entry_once() {
    for policy in ["ORDERBY key", "ORDERBY key FAIRBY tenant"] {
        let mut jobs = Jobs::following(Rules::V0_4, policy);
        jobs.add(3, "key hot");
        assert_eq!(jobs.read("ada", 9), [1]);
        jobs.ack(&[1]);
        jobs.run("XGROUP SETID s g 1");
        jobs.finish_upgrade();
        assert_eq!(jobs.read("ada", 9), [2]);
        jobs.restart();
        jobs.ack(&[2]);
        assert_eq!(jobs.drain(9), [3]);
    }
}

#[test]
fn a_copy_and_an_unchanged_position_keep_the_backlog() {
    for (requests, left) in [
        (&["COPY s t", "RENAME t s"][..], &[2, 3, 4, 5, 6][..]),
        (&["XGROUP SETID s g 1"], &[2, 3, 4, 5, 6]),
        (&["XGROUP SETID s g 7"], &[]),
        (&["XGROUP SETID s g $"], &[]),
    ] {
        let mut jobs = Jobs::new("ORDERBY key LOOKAHEAD 2");
        jobs.add(6, "key hot");
        jobs.add(1, "key other");
        assert_eq!(jobs.read("ada", 9), [1, 7]);
        jobs.ack(&[1, 7]);
        requests.iter().for_each(|request| drop(jobs.run(request)));
        jobs.restart();
        assert_eq!(jobs.drain(9), left, "{requests:?}");
    }
}

#[test]
fn a_policy_stays_until_its_dead_letters_are_appended() {
    let mut jobs = Jobs::new("DEADLETTER dead");
    jobs.add(1, "n 1");
    jobs.read("ada", 1);
    jobs.run("XNACK s g FATAL IDS 1 1");
    assert!(jobs.refusal("XGROUP POLICY s g NONE").contains("depend on it"));
    jobs.wait(1_000);
    jobs.run("XGROUP POLICY s g NONE");
    assert_eq!(jobs.length("dead"), 1);
}

#[test]
fn a_corrected_field_for_tenants_applies_to_the_backlog() {
    for backlog in [500, 20_000] {
        let mut jobs = Jobs::new("RATE 1 60000 RATEBY tennant");
        jobs.add_each(backlog, |n| (n.saturating_sub(backlog - 50), n));
        assert_eq!(jobs.drain(100), [1]);
        jobs.run("XGROUP POLICY s g UPDATE RATE 1 60000 RATEBY tenant");
        jobs.restart();
        assert_eq!(jobs.drain(100).len(), 50);
        jobs.add(1, "tenant new");
        assert_eq!((jobs.read("ada", 9), jobs.lag()), (vec![backlog + 1], Some(backlog - 51)));
    }
}

#[test]
fn the_lag_is_not_zero_while_a_wider_filter_finds_deferred_entries() {
    let mut jobs = Jobs::checked_by(Some(Default::default()), "FILTER key EQ 1 FAIRBY tenant LOOKAHEAD 8");
    jobs.add_each(300, |n| (1, n % 2));
    let mut delivered = jobs.read("ada", 1);
    jobs.run("XGROUP POLICY s g UPDATE UNSET FILTER");
    while jobs.lag() != Some(0) {
        delivered = jobs.read("ada", 100);
        assert!(!delivered.is_empty());
    }
    assert_eq!(delivered.last(), Some(&300));
}

#[test]
fn a_blocked_key_stops_no_other_one_after_a_priority_is_added() {
    let mut jobs = Jobs::new("ORDERBY key");
    jobs.add_each(2_000, |_| (0, 0));
    assert_eq!(jobs.read("ada", 10), [1]);
    jobs.run("XGROUP POLICY s g UPDATE PRIORITY urgency");
    jobs.add(1, "key other");
    assert_eq!((jobs.read("bob", 10), jobs.lag()), (vec![2_001], Some(1_999)));
}
