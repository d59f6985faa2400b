//! Building blocks of scenarios.

use std::time::Duration;

use crate::checks::Check;
use crate::cluster::ELECTION;
use crate::cluster::{CLIENTS, Cluster, Failure, Life, Setup, failure};
use crate::net::Links;
use crate::workload::{Order, OrderResult};

/// Time limit for consuming and reading everything.
const DRAIN: Duration = Duration::from_secs(90);
/// Time limit for the agreement on a leader after the repair.
const RECOVERY: Duration = Duration::from_secs(40);
/// Time limit for progress of the clients once there is a leader.
const WORK: Duration = Duration::from_secs(20);
/// Time limit for purging the log past a disconnected follower.
const PURGE: Duration = Duration::from_secs(60);

pub(super) const fn secs(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

pub(super) const fn ms(milliseconds: u64) -> Duration {
    Duration::from_millis(milliseconds)
}

/// Coarse steps, as in most plans.
pub(super) fn coarse(setup: &mut Setup) {
    setup.tick = ms(5);
}

/// Keeps little log, so that a disconnected node soon needs a snapshot.
pub(super) fn short_log(setup: &mut Setup) {
    coarse(setup);
    setup.nodes.entries_kept = 40;
    // The default would keep the log for a minute after a snapshot was sent.
    setup.nodes.transfer_bytes_kept = 128 << 10;
    setup.nodes.checkpoint_entries = 50;
    setup.nodes.segment_bytes = 32 << 10;
    setup.nodes.tail_bytes_max = 16 << 10;
}

/// Lets the cluster form and the clients work. Returns the leader.
pub(super) fn boot(cluster: &mut Cluster) -> Result<String, Failure> {
    cluster.phase("a cluster forms, and clients start to work");
    a_leader(cluster)?;
    cluster.run_for(secs(2))?;
    work_goes_on(cluster)?;
    a_leader(cluster)
}

pub(super) fn a_leader(cluster: &mut Cluster) -> Result<String, Failure> {
    cluster.run_until(Check::LeaderEmerges, ELECTION, |cluster| cluster.leader().is_some())?;
    cluster.leader().ok_or_else(|| failure(Check::LeaderEmerges, "gone again"))
}

/// Waits until a node other than `than` leads.
pub(super) fn other_leader(cluster: &mut Cluster, than: &str) -> Result<String, Failure> {
    let is_other = |cluster: &Cluster| cluster.leader().filter(|leader| leader != than);
    cluster.run_until(Check::LeaderIsReplaced, 2 * ELECTION, |cluster| is_other(cluster).is_some())?;
    is_other(cluster).ok_or_else(|| failure(Check::LeaderIsReplaced, "gone again"))
}

/// The members without these, in order.
pub(super) fn others(cluster: &Cluster, than: &[&str]) -> Vec<String> {
    cluster.nodes().into_iter().filter(|node| !than.contains(&node.as_str())).collect()
}

/// A random member other than `than`.
pub(super) fn any_other(cluster: &mut Cluster, than: &str) -> String {
    let others = others(cluster, &[than]);
    let pick = cluster.rng.below(others.len() as u64) as usize;
    others[pick].clone()
}

/// Waits until clients complete appends, deliveries and acknowledgements.
pub(super) fn work_goes_on(cluster: &mut Cluster) -> Result<(), Failure> {
    let before = cluster.tally();
    cluster.run_until(Check::WorkGoesOn, WORK, |cluster| {
        let after = cluster.tally();
        before.appended < after.appended
            && before.delivered < after.delivered
            && before.acknowledged < after.acknowledged
    })
}

/// Fails `check` unless the cluster has done what it must.
pub(super) fn ensure(check: Check, expected: &str, yes: bool, cluster: &Cluster) -> Result<(), Failure> {
    cluster.record_check(check);
    if yes {
        return Ok(());
    }
    Err(failure(check, format!("expected: {expected}; {}", cluster.describe())))
}

/// Fails the scenario if its situation did not occur. For a property of the cluster, use [`ensure`].
pub(super) fn require(what: &str, yes: bool, cluster: &Cluster) -> Result<(), Failure> {
    ensure(Check::SituationOccurs, what, yes, cluster)
}

/// Runs until the situation of the scenario occurs. For a property of the cluster, use [`Cluster::run_until`].
pub(super) fn wait_for(
    cluster: &mut Cluster,
    what: &str,
    limit: Duration,
    condition: impl Fn(&Cluster) -> bool,
) -> Result<(), Failure> {
    let has_occurred = steps_until(cluster, limit, |cluster| cluster.is_check_due() && condition(cluster))?;
    require(&format!("{what}, within {limit:?}"), has_occurred, cluster)
}

/// Disconnects these pairs of hosts, and removes all other faults of links.
pub(super) fn cut(cluster: &mut Cluster, pairs: &[(&str, &str)]) {
    let mut links = Links::default();
    for (a, b) in pairs {
        links.cut(a, b);
        links.cut(b, a);
    }
    cluster.nemesis(format_args!("cut {pairs:?}"));
    cluster.set_links(links);
}

/// Disconnects a node from all other nodes and from the clients.
pub(super) fn isolate(cluster: &mut Cluster, node: &str) {
    let others = others(cluster, &[node]);
    let pairs: Vec<_> = others.iter().map(String::as_str).chain([CLIENTS]).map(|other| (node, other)).collect();
    cut(cluster, &pairs);
}

/// Disconnects a node from all other nodes, but not from the clients.
pub(super) fn cut_from_nodes(cluster: &mut Cluster, node: &str) {
    let others = others(cluster, &[node]);
    cut(cluster, &others.iter().map(|other| (node, other.as_str())).collect::<Vec<_>>());
}

/// Loses everything sent from `from` to `to`, and removes all other faults of links.
pub(super) fn one_way(cluster: &mut Cluster, from: &[String], to: &[&str]) {
    let mut links = Links::default();
    for from in from {
        to.iter().filter(|to| **to != from).for_each(|to| links.cut(from, to));
    }
    cluster.nemesis(format_args!("nothing gets from {from:?} to {to:?}"));
    cluster.set_links(links);
}

/// Removes all faults of links.
pub(super) fn heal(cluster: &mut Cluster) {
    cluster.nemesis(format_args!("heal links"));
    cluster.set_links(Links::default());
}

pub(super) fn set<S: AsRef<str>>(cluster: &mut Cluster, nodes: &[S], life: Life) -> Result<(), Failure> {
    cluster.set_lives(&nodes.iter().map(|node| (node.as_ref().to_owned(), life)).collect())
}

/// Stops these nodes and starts them again after a random time.
pub(super) fn cycle<S: AsRef<str>>(
    cluster: &mut Cluster,
    nodes: &[S],
    life: Life,
    most: Duration,
) -> Result<(), Failure> {
    set(cluster, nodes, life)?;
    let down = cluster.rng.duration(ms(20), most);
    cluster.run_for(down)?;
    set(cluster, nodes, Life::Runs)
}

/// How often this node has reached a mark.
pub(super) fn mark(cluster: &Cluster, node: &str, mark: &'static str) -> u64 {
    cluster.witness().marks_of(node, mark)
}

/// How often all nodes have reached a mark.
pub(super) fn marks(cluster: &Cluster, mark: &str) -> u64 {
    cluster.witness().marks().get(mark).copied().unwrap_or_default()
}

/// Runs until `condition` holds, and evaluates it after each step. Returns whether it held in time.
pub(super) fn steps_until(
    cluster: &mut Cluster,
    limit: Duration,
    condition: impl Fn(&Cluster) -> bool,
) -> Result<bool, Failure> {
    let end = cluster.elapsed() + limit;
    while !condition(cluster) {
        if end <= cluster.elapsed() {
            return Ok(false);
        }
        cluster.step()?;
    }
    Ok(true)
}

/// Runs until the planned crash of this node's disk occurs, and then sets the node to `life`. Returns whether it
/// occurred.
pub(super) fn until_crash(cluster: &mut Cluster, node: &str, life: Life, limit: Duration) -> Result<bool, Failure> {
    let came = steps_until(cluster, limit, |cluster| cluster.disk(node).has_crashed())?;
    if came {
        cluster.nemesis(format_args!("{node} crashes at the step of its disk"));
        set(cluster, &[node], life)?;
    }
    cluster.disk(node).cancel_crash();
    Ok(came)
}

/// Disconnects a follower until the log is purged past it, so that it needs a snapshot.
pub(super) fn fall_behind(cluster: &mut Cluster, node: &str) -> Result<(), Failure> {
    isolate(cluster, node);
    until_purged_past(cluster, node)
}

/// Runs until the other nodes have purged their logs past the end of this node's log.
pub(super) fn until_purged_past(cluster: &mut Cluster, node: &str) -> Result<(), Failure> {
    let others = others(cluster, &[node]);
    wait_for(cluster, "the log is purged past a node that is away", PURGE, |cluster| {
        let next = cluster.durable_log(node).map_or(0, |log| log.next());
        let is_past = |other: &String| cluster.durable_log(other).is_some_and(|log| next < log.first());
        others.iter().all(is_past)
    })
}

/// Gives an operator's order and waits for its result.
pub(super) fn ordered(cluster: &mut Cluster, order: Order) -> Result<Result<OrderResult, String>, Failure> {
    let number = cluster.order(order);
    cluster.run_until(Check::OrderIsAnswered, secs(60), |cluster| cluster.order_result(number).is_some())?;
    let result = cluster.order_result(number).unwrap_or_else(|| Err("no answer".into()));
    cluster.phase(&format!("the order is answered: {}", describe(&result)));
    Ok(result)
}

fn describe(result: &Result<OrderResult, String>) -> String {
    match result {
        Ok(OrderResult::Backup { log_index, bytes }) => format!("a backup of {} bytes up to {log_index}", bytes.len()),
        result => format!("{result:?}"),
    }
}

/// Repeats an operator's order until it succeeds.
pub(super) fn done(cluster: &mut Cluster, order: Order) -> Result<OrderResult, Failure> {
    let mut last = String::new();
    for _ in 0..8 {
        match ordered(cluster, order.clone())? {
            Ok(result) => {
                cluster.record_check(Check::OrderIsCarriedOut);
                return Ok(result);
            }
            Err(error) => last = error,
        }
        cluster.run_for(secs(2))?;
    }
    Err(failure(Check::OrderIsCarriedOut, format!("{order:?}: {last}; {}", cluster.describe())))
}

/// Restarts nodes that have stopped because of their disks. Returns their messages.
pub(super) fn restart_stopped(cluster: &mut Cluster) -> Result<Vec<String>, Failure> {
    let stopped = cluster.take_stopped();
    for (node, _) in &stopped {
        set(cluster, &[node], Life::Dead)?;
        set(cluster, &[node], Life::Runs)?;
    }
    Ok(stopped.into_iter().map(|(node, words)| format!("{node} {words}")).collect())
}

/// Repairs everything and applies the requirements that every run has at its end. The checkers run afterwards.
pub(super) fn repair_and_verify(cluster: &mut Cluster) -> Result<(), Failure> {
    cluster.phase("everything is repaired");
    heal(cluster);
    cluster.rpc().clear();
    let undamaged: Vec<_> = cluster.nodes().into_iter().filter(|node| !cluster.is_damaged(node)).collect();
    for node in &undamaged {
        cluster.disk(node).clear_faults();
        cluster.disk(node).cancel_crash();
    }
    restart_stopped(cluster)?;
    set(cluster, &undamaged, Life::Runs)?;
    cluster.run_until(Check::NodesAgreeOnLeader, RECOVERY, |c| c.agree(&undamaged))?;
    work_goes_on(cluster)?;
    cluster.phase("no more appends; everything is consumed and read");
    cluster.stop_appending();
    cluster.run_until(Check::EverythingIsConsumed, DRAIN, Cluster::has_read)?;
    cluster.run_until(Check::NodesCatchUp, RECOVERY, |cluster| cluster.have_caught_up(&undamaged))?;
    cluster.all_serve(&undamaged)?;
    cluster.service_returns(&undamaged)?;
    cluster.phase("all nodes lose their power at one instant, and start from their disks");
    let running: Vec<_> = cluster.machines().into_iter().filter(|node| cluster.life(node) == Life::Runs).collect();
    set(cluster, &running, Life::PoweredOff)?;
    cluster.run_for(ms(500))?;
    set(cluster, &running, Life::Runs)?;
    cluster.run_until(Check::NodesAgreeOnLeader, RECOVERY, |c| c.agree(&undamaged))?;
    cluster.read_again();
    cluster.run_until(Check::EverythingIsReadAgain, DRAIN, Cluster::has_read)?;
    cluster.run_until(Check::NodesCatchUp, RECOVERY, |cluster| cluster.have_caught_up(&undamaged))
}
