//! Groups that are changed, copied, upgraded or moved back while they have a backlog.

use std::collections::{BTreeMap, BTreeSet};

use millstream_streams::*;

use crate::jobs::Jobs;
use crate::model::random::Random;
use crate::support::setting;

fn finish(jobs: &mut Jobs, count: u32) -> Vec<u64> {
    let ids = jobs.read("ada", count);
    jobs.ack(&ids);
    ids
}

#[test]
fn no_number_of_changes_ends_fairness() {
    const GROUP_ROW: u8 = 5;
    let mut jobs = Jobs::new("FAIRBY tenant LOOKAHEAD 4");
    jobs.add_each(1_500, |n| (n / 500, n % 5));
    let (mut all, mut head_bytes) = (Vec::new(), Vec::new());
    for change in 0..90 {
        let field = [&format!("typo{change}"), "key", "tenant"][change % 3].to_owned();
        jobs.run(&format!("XGROUP POLICY s g UPDATE FAIRBY {field}"));
        all.extend(finish(&mut jobs, 3));
        jobs.restart();
        head_bytes
            .extend(jobs.store.rows.iter().filter(|(key, _)| key.as_bytes()[0] == GROUP_ROW).map(|(_, row)| row.len()));
    }
    assert!(head_bytes[89] < 2 * head_bytes[11], "{head_bytes:?}");
    jobs.add(1, "tenant new");
    all.extend(finish(&mut jobs, 4));
    assert!(all.contains(&1_501));
    all.extend(jobs.drain(100));
    all.sort_unstable();
    assert!(all.into_iter().eq(1..=1_501));
}

#[test]
fn a_group_delivers_and_knows_its_lag_while_it_rebuilds() {
    const BACKLOG: u64 = 3_000;
    for requests in [
        "XGROUP POLICY s g UPDATE FILTER tenant EXISTS",
        "XGROUP POLICY s g UPDATE PRIORITY urgency",
        "COPY s t; RENAME t s; XGROUP POLICY s g FAIRBY tenant LOOKAHEAD 10",
    ] {
        // One step reads about a quarter of these entries.
        let mut jobs = Jobs::new("FAIRBY tenant LOOKAHEAD 10");
        (0..3).for_each(|tenant| jobs.add(BACKLOG / 3, &format!("tenant {tenant} filler {}", "x".repeat(4_000))));
        let mut all: Vec<_> = (0..9).flat_map(|_| finish(&mut jobs, 9)).collect();
        requests.split("; ").for_each(|request| drop(jobs.run(request)));
        jobs.add(1, "tenant new");
        for _ in 0..10 {
            jobs.restart();
            jobs.bytes_read.set(0);
            all.extend(finish(&mut jobs, 9));
            assert!(jobs.bytes_read.get() < 8 << 20, "{requests}");
            assert_eq!(jobs.lag(), Some(BACKLOG + 1 - all.len() as u64), "{requests}");
        }
        assert!(all.contains(&jobs.added), "{requests}");
        all.extend(jobs.drain(100));
        all.sort_unstable();
        assert!(all.into_iter().eq(1..=jobs.added), "{requests}");
    }
}

#[test]
fn the_backlog_of_each_release_is_delivered_once_and_in_order() {
    for rules in [Rules::V0_4, Rules::V0_5, Rules::V0_6] {
        for policy in ["FAIRBY tenant", "ORDERBY key", "ORDERBY key FAIRBY tenant"] {
            let mut jobs = Jobs::following(rules, &format!("{policy} LOOKAHEAD 2"));
            jobs.add_each(90, |n| (n / 30, n / 30));
            let mut all: Vec<_> = (0..3).flat_map(|_| finish(&mut jobs, 5)).collect();
            jobs.finish_upgrade();
            all.extend(finish(&mut jobs, 1));
            jobs.restart();
            assert_eq!(jobs.lag(), Some(90 - all.len() as u64), "{rules:?}, {policy}");
            all.extend(jobs.drain(5));
            all.sort_by_key(|id| (id - 1) / 30);
            assert!(all.into_iter().eq(1..=90), "{rules:?}, {policy}");
        }
    }
}

#[test]
fn a_move_to_0_replays_all_entries_while_the_first_one_waits() {
    let mut jobs = Jobs::checked_by(Some(Default::default()), "PRIORITY key");
    jobs.add_each(5, |n| (0, n));
    assert_eq!(finish(&mut jobs, 4), [5, 4, 3, 2]);
    jobs.run("XGROUP SETID s g 0");
    assert_eq!(jobs.drain(9), [5, 4, 3, 2, 1]);
}

/// Odd seeds are also checked by the model, and even ones offload their entries.
#[test]
fn each_key_stays_in_order_and_complete_across_moves_and_changes() {
    for seed in 0..30 * setting("MILLSTREAM_PAIR_ROUNDS").unwrap_or(1) {
        let (mut random, is_offloaded) = (Random::new(seed), seed % 2 == 0);
        let mut jobs =
            Jobs::checked_by((!is_offloaded).then(Default::default), "ORDERBY key LOOKAHEAD 2 BACKOFF 10 10");
        let (mut keys, mut unfinished) = (BTreeMap::new(), BTreeSet::new());
        // With whether its acknowledgement finishes the entry.
        let mut in_flight = BTreeMap::new();
        for step in 0.. {
            let is_draining = 200 < step;
            match random.below(if is_draining { 12 } else { 24 }) {
                0..5 => {
                    for id in jobs.read("ada", random.between(1, 4) as u32) {
                        assert_eq!(unfinished.iter().find(|it| keys[*it] == keys[&id]), Some(&id), "seed {seed}");
                        assert!(in_flight.keys().all(|it| keys[it] != keys[&id]), "seed {seed}");
                        in_flight.insert(id, true);
                    }
                }
                5..10 if let Some((id, finishes)) = in_flight.pop_first() => {
                    jobs.ack(&[id]);
                    unfinished.retain(|other| !finishes || *other != id);
                }
                10 if let Some((id, _)) = in_flight.pop_last() => drop(jobs.run(&format!("XFAIL s g ada bug {id}"))),
                5..12 => jobs.wait(100),
                12..17 => {
                    let key = random.below(4);
                    jobs.add(1, &format!("key {key} a {} b {} filler {}", key % 2, key / 2, "x".repeat(3_000)));
                    keys.insert(jobs.added, key);
                    unfinished.insert(jobs.added);
                }
                17 => {
                    jobs.run("XGROUP SETID s g 0");
                    unfinished.extend(keys.keys());
                    in_flight.values_mut().for_each(|finishes| *finishes = false);
                }
                18..21 => {
                    let change =
                        random.pick(&["FAIRBY a", "FAIRBY b", "UNSET FAIRBY", "FILTER key EXISTS", "UNSET FILTER"]);
                    jobs.run(&format!("XGROUP POLICY s g UPDATE {change}"));
                }
                21 | 22 if is_offloaded => _ = jobs.offload(),
                _ => jobs.restart(),
            }
            if is_draining && unfinished.is_empty() {
                break;
            }
            assert!(step < 3_000, "seed {seed}: {unfinished:?} are never delivered");
        }
        assert_eq!((jobs.drain(9), jobs.report().lag, jobs.report().pending), (Vec::new(), 0, 0), "seed {seed}");
    }
}

#[test]
fn a_group_that_loses_its_tenants_lets_few_entries_wait() {
    let mut jobs = Jobs::new("ORDERBY key FAIRBY tenant");
    jobs.add_each(60_000, |n| (0, n));
    (0..3).for_each(|_| drop(finish(&mut jobs, 1)));
    jobs.run("XGROUP POLICY s g UPDATE UNSET FAIRBY");
    (0..5).for_each(|_| drop(finish(&mut jobs, 1)));
    assert!(jobs.report().waiting < 2 * limits::SHARED_WAITING);
    assert_eq!(jobs.lag(), Some(60_000 - 8));
}

#[test]
fn entries_without_a_key_are_delivered_once_after_a_rewind_and_a_rebuild() {
    let mut jobs = Jobs::checked_by(Some(Default::default()), "ORDERBY key FAIRBY tenant LOOKAHEAD 2");
    jobs.add(10, "n 1");
    let mut all = finish(&mut jobs, 1);
    jobs.run("XGROUP POLICY s g UPDATE UNSET FAIRBY");
    all.extend(finish(&mut jobs, 1));
    jobs.add(1, "n 1");
    all.extend(finish(&mut jobs, 10));
    jobs.run("XGROUP POLICY s g UPDATE FILTER n EXISTS");
    assert!(all.into_iter().chain(jobs.drain(10)).eq(1..=11));
}

#[test]
fn a_redriven_entry_that_is_trimmed_after_a_move_is_retried() {
    let mut jobs = Jobs::checked_by(Some(Default::default()), "BACKOFF 0 0 ORDERBY key DEADLETTER dead");
    jobs.add(1, "key a");
    jobs.read("ada", 1);
    jobs.run("XFAIL s g ada bug FATAL 1");
    jobs.wait(1_000);
    jobs.run("XREDRIVE dead s g");
    jobs.read("ada", 1);
    for request in ["XGROUP SETID s g 0", "XTRIM s MAXLEN 0", "XFAIL s g ada bug 1"] {
        jobs.run(request);
    }
    assert_eq!(jobs.drain(9), [1]);
}

/// The entry 5 is in flight during the move. After a read, the group has reached it again, or has deferred it.
#[test]
fn a_replay_omits_nothing_after_the_removal_of_the_policy_or_a_copy() {
    for change in ["XGROUP POLICY s g NONE", "COPY s t; RENAME t s"] {
        for (policy, reads) in [("ORDERBY key", 0), ("ORDERBY key", 1), ("ORDERBY key LOOKAHEAD 2", 1)] {
            let mut jobs = Jobs::new(policy);
            jobs.add(6, "key a");
            (1..5).for_each(|id| assert_eq!(finish(&mut jobs, 1), [id]));
            assert_eq!(jobs.read("ada", 1), [5]);
            jobs.run("XGROUP SETID s g 0");
            (0..reads).for_each(|_| assert!(jobs.read("bob", 1).is_empty()));
            change.split("; ").for_each(|request| drop(jobs.run(request)));
            jobs.ack(&[5]);
            jobs.restart();
            assert_eq!(jobs.lag(), Some(6), "{change}, {policy}, {reads}");
            assert_eq!(jobs.drain(9), [1, 2, 3, 4, 5, 6], "{change}, {policy}, {reads}");
        }
    }
}

#[test]
fn redriven_entries_precede_the_waiting_ones_of_their_key() {
    for policy in ["ORDERBY key DEADLETTER dead", "ORDERBY key FAIRBY tenant DEADLETTER dead"] {
        let mut jobs = Jobs::checked_by(Some(Default::default()), policy);
        jobs.add(4, "key a");
        for id in [1, 2] {
            assert_eq!(jobs.read("ada", 9), [id]);
            jobs.run(&format!("XFAIL s g ada bug FATAL {id}"));
            jobs.wait(1_000);
        }
        // The second dead letter returns first.
        let second = jobs.state.last_id(&"dead".parse().unwrap());
        jobs.run(&format!("XREDRIVE dead s g START {second}"));
        jobs.run("XREDRIVE dead s g");
        jobs.restart();
        assert_eq!(jobs.drain(9), [1, 2, 3, 4], "{policy}");
    }
}

#[test]
fn the_deletion_of_an_entry_in_backoff_frees_its_key() {
    for deletion in ["XDEL s 1", "XACKDEL s other IDS 1 1"] {
        let mut jobs =
            Jobs::checked_by(Some(Default::default()), "ORDERBY key BACKOFF 3600000 3600000 DEADLETTER dead");
        jobs.add(2, "key a");
        assert_eq!(jobs.read("ada", 9), [1]);
        for request in
            ["XGROUP CREATE s other 0", "XREADGROUP GROUP other bob STREAMS s >", "XFAIL s g ada bug 1", deletion]
        {
            jobs.run(request);
        }
        assert_eq!(jobs.drain(9), [2], "{deletion}");
        jobs.wait(1_000);
        assert_eq!(jobs.dead_letters(), [(1, 0, "entry deleted".to_owned())]);
    }
}

/// The entry 1 is in flight during the move. After a read, the group has reached it again.
#[test]
fn a_replayed_entry_that_is_deleted_leaves_the_lag() {
    for deletion in ["XDEL s 1", "XDELEX s DELREF IDS 1 1", "XTRIM s MAXLEN 1", "XTRIM s MAXLEN 1 DELREF"] {
        let mut jobs = Jobs::checked_by(Some(Default::default()), "ORDERBY key");
        jobs.add(2, "key a");
        assert_eq!(jobs.read("ada", 1), [1]);
        jobs.run("XGROUP SETID s g 0");
        assert!(jobs.read("bob", 1).is_empty());
        jobs.run(deletion);
        jobs.run("XACK s g 1");
        assert_eq!(jobs.lag(), Some(1), "{deletion}");
        assert_eq!(jobs.drain(9), [2], "{deletion}");
    }
}

#[test]
fn a_deleted_entry_leaves_the_lag_once_although_the_greatest_deleted_id_is_lowered() {
    let mut jobs = Jobs::checked_by(Some(Default::default()), "FAIRBY tenant LOOKAHEAD 2");
    jobs.add(10, "tenant a");
    assert_eq!(finish(&mut jobs, 1), [1]);
    jobs.run("XDEL s 5");
    jobs.run("XSETID s 10 MAXDELETEDID 1");
    for (id, lag) in [2, 3, 4, 6, 7, 8, 9, 10].into_iter().zip((0..8).rev()) {
        assert_eq!((finish(&mut jobs, 1), jobs.lag()), (vec![id], Some(lag)));
    }
}
