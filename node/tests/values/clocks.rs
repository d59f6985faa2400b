//! Wrong wall clocks, their steps, and TIME.

use std::collections::BTreeSet;
use std::time::{SystemTime, UNIX_EPOCH};

use super::{ask, three_nodes};
use crate::resp::support::{Redis, request, with_resp};
use crate::support::{Cluster, run, with_stable_leader};

const HOUR_MS: i64 = 3_600_000;
const DAY_MS: i64 = 24 * HOUR_MS;

fn true_ms() -> i64 {
    SystemTime::now().duration_since(UNIX_EPOCH).expect("after 1970").as_millis() as i64
}

/// The first number in a reply.
fn number(reply: &str) -> i64 {
    let digits = reply.split(|c: char| !c.is_ascii_digit()).find(|digits| !digits.is_empty());
    digits.unwrap_or_else(|| panic!("no number in {reply}")).parse().expect("a number")
}

/// A time as the nearest number of hours.
fn hours(ms: i64) -> i64 {
    (ms + HOUR_MS / 2).div_euclid(HOUR_MS)
}

/// By how many hours the id of an entry in a new stream is ahead of the true time.
fn hours_ahead(cluster: &Cluster, node: u64) -> i64 {
    ask(cluster, node, "DEL probe");
    hours(number(&ask(cluster, node, "XADD probe * f v")) - true_ms())
}

/// Takes a lock of an hour, and delivers an entry with a lease of an hour.
fn take_lock_and_lease(cluster: &Cluster, node: u64) {
    assert_eq!(ask(cluster, node, "SET lock first NX EX 3600"), "OK");
    ask(cluster, node, "XADD jobs * f v");
    assert_eq!(ask(cluster, node, "XGROUP CREATE jobs g 0"), "OK");
    assert_eq!(ask(cluster, node, "XGROUP POLICY jobs g LEASE 3600000"), "OK");
    assert!(ask(cluster, node, "XREADGROUP GROUP g first STREAMS jobs >").contains("jobs"));
}

#[track_caller]
fn assert_lock_and_lease_hold(cluster: &Cluster, node: u64) {
    assert_ne!(ask(cluster, node, "SET lock second NX EX 3600"), "OK");
    assert_eq!(hours(number(&ask(cluster, node, "PTTL lock"))), 1);
    assert!(!ask(cluster, node, "XREADGROUP GROUP g second STREAMS jobs >").contains("jobs"));
    assert_eq!(ask(cluster, node, "XPENDING jobs g IDLE 1800000 - + 10"), "[]");
}

fn restart(cluster: &mut Cluster, node: u64, wrong_ms: i64) {
    cluster.stop(node);
    cluster.set_wall_clock(node, wrong_ms);
    cluster.boot(node).expect("it starts");
    cluster.leader();
    cluster.converged();
}

pub(super) fn transfer(cluster: &Cluster, to: u64) {
    let client = cluster.client(1..=3);
    cluster.eventually("a transfer", || run(client.transfer_leader(to)).ok());
}

#[test]
fn one_wrong_clock_moves_nothing_and_is_reported() {
    let (mut cluster, leader, [wrong, _]) = three_nodes();
    take_lock_and_lease(&cluster, leader);
    // The second clock is corrected before its node leads.
    for (at_start_ms, later_ms) in [(3_650 * DAY_MS, 3_650 * DAY_MS), (2 * HOUR_MS, -300), (-DAY_MS, -DAY_MS)] {
        restart(&mut cluster, wrong, at_start_ms);
        cluster.set_wall_clock(wrong, later_ms);
        transfer(&cluster, wrong);
        assert_lock_and_lease_hold(&cluster, wrong);
        assert_eq!(hours_ahead(&cluster, wrong), 0);
        assert_eq!(hours(cluster.status(wrong).clock_offset_ms), hours(later_ms));
        assert_eq!(hours(cluster.status(wrong).cluster_time_offset_ms), 0);
        assert_eq!(hours(1_000 * number(&ask(&cluster, wrong, "TIME")) - true_ms()), 0);
    }

    cluster.set_wall_clock(wrong, DAY_MS);
    (1..=3).for_each(|id| cluster.kill(id));
    for id in [wrong, leader] {
        cluster.boot(id).expect("it starts");
    }
    assert_lock_and_lease_hold(&cluster, cluster.leader());
    assert_eq!(hours_ahead(&cluster, wrong), 0);
}

#[test]
fn a_step_of_a_majority_is_followed_and_ends_no_lock() {
    let mut cluster = Cluster::start(3, |config| {
        with_resp(config);
        with_stable_leader(config);
    });
    let leader = cluster.leader();
    let followers = [leader % 3 + 1, (leader + 1) % 3 + 1];
    take_lock_and_lease(&cluster, leader);
    let mut last_id = ask(&cluster, leader, "XADD orders * f v");
    for step in [5, -5, 0] {
        followers.into_iter().for_each(|id| cluster.set_wall_clock(id, step * HOUR_MS));
        cluster.eventually("the step", || (hours_ahead(&cluster, leader) == step).then_some(()));
        (1..=3).for_each(|id| assert_lock_and_lease_hold(&cluster, id));
        assert_eq!(hours(number(&ask(&cluster, leader, "PEXPIRETIME lock")) - true_ms()), step + 1);
        let id = ask(&cluster, leader, "XADD orders * f v");
        assert!(last_id < id, "{id} follows {last_id}");
        last_id = id;
    }
}

#[test]
fn a_single_node_follows_its_clock_at_once_and_keeps_its_locks_at_a_restart() {
    let mut cluster = Cluster::prepare(1, with_resp);
    cluster.set_wall_clock(1, -2 * HOUR_MS);
    cluster.boot(1).expect("it starts");
    cluster.leader();
    take_lock_and_lease(&cluster, 1);
    let due_ms = true_ms() - HOUR_MS;
    ask(&cluster, 1, &format!("XSCHEDULE ADD due AT {due_ms} f v"));
    assert_eq!(ask(&cluster, 1, "XLEN due"), ":0");

    cluster.set_wall_clock(1, 0);
    assert_eq!(ask(&cluster, 1, &format!("SET old v PXAT {}", true_ms() - 60_000)), "OK");
    assert_eq!(ask(&cluster, 1, "EXISTS old"), ":0");
    cluster.eventually("the scheduled entry", || (ask(&cluster, 1, "XLEN due") == ":1").then_some(()));
    assert_lock_and_lease_hold(&cluster, 1);
    restart(&mut cluster, 1, 0);
    assert_lock_and_lease_hold(&cluster, 1);

    // The clock is wrong for one run of the node, and corrected while it is stopped.
    for wrong_ms in [-DAY_MS, 0] {
        restart(&mut cluster, 1, wrong_ms);
        assert_eq!(hours_ahead(&cluster, 1), hours(wrong_ms));
        assert_lock_and_lease_hold(&cluster, 1);
    }
}

#[test]
fn the_time_goes_back_when_a_clock_that_was_ahead_is_corrected() {
    let mut cluster = Cluster::prepare(1, with_resp);
    cluster.set_wall_clock(1, 2 * HOUR_MS);
    cluster.boot(1).expect("it starts");
    cluster.leader();
    take_lock_and_lease(&cluster, 1);
    let first_id = ask(&cluster, 1, "XADD orders * f v");
    restart(&mut cluster, 1, 0);

    let in_an_hour_ms = true_ms() + HOUR_MS;
    assert_eq!(ask(&cluster, 1, &format!("SET session v PXAT {in_an_hour_ms}")), "OK");
    assert_eq!(number(&ask(&cluster, 1, "PEXPIRETIME session")), in_an_hour_ms);
    assert_eq!(number(&ask(&cluster, 1, &format!("XSCHEDULE ADD due AT {in_an_hour_ms} f v"))), in_an_hour_ms);
    assert_eq!(hours_ahead(&cluster, 1), 0);
    assert_eq!(ask(&cluster, 1, "XLEN due"), ":0");
    assert_eq!(ask(&cluster, 1, "XADD orders * f v"), first_id.replace("-0", "-1"));
    assert_lock_and_lease_hold(&cluster, 1);
}

#[test]
fn time_differs_between_scripts_and_stands_still_within_one() {
    let cluster = Cluster::start(1, with_resp);
    let script = "local a = redis.call('TIME') local b = redis.call('TIME') \
        assert(a[1] == b[1] and a[2] == b[2]) return a[1] * 1000000 + a[2]";
    let times: Vec<_> = run(async {
        let mut client = Redis::connect(&cluster, 1);
        client.send(&request(&["EVAL", script, "0"]).repeat(300)).await;
        let mut times = Vec::new();
        for _ in 0..300 {
            times.push(number(&client.reply().await));
        }
        times
    });
    assert!(times.is_sorted_by(|a, b| a < b), "{times:?}");
    assert_eq!(hours(times[0] / 1_000 - true_ms()), 0);

    let microseconds = |_| ask(&cluster, 1, "TIME").split('"').nth(3).map(number).expect("two numbers") % 1_000;
    assert!(1 < (0..20).map(microseconds).collect::<BTreeSet<_>>().len());
}
