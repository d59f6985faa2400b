//! Changes of members.

use millstream_node::world::RpcKind;

use super::Scenario;
use super::tools::*;
use crate::checks::Check;
use crate::cluster::{Cluster, Failure, Life, Setup};
use crate::rpc::{RpcEffect, RpcFault};
use crate::workload::{Order, OrderResult};

pub(super) const LEARNER_AWAY_WHILE_PURGED: Scenario =
    Scenario { name: "learner_away_while_the_log_is_purged", setup: with_a_spare, run: learner_away_while_purged };
pub(super) const REMOVE_THE_LEADER: Scenario =
    Scenario { name: "remove_the_leader", setup: with_a_spare, run: remove_the_leader };
pub(super) const WIPED_AND_REJOINED: Scenario =
    Scenario { name: "node_wiped_and_rejoined_under_a_new_id", setup: short_log, run: wiped_and_rejoined };

pub(super) const CHANGE_INTERRUPTED: Scenario =
    Scenario { name: "leader_killed_between_the_steps_of_a_change", setup: with_a_spare, run: change_interrupted };

/// The spare machine and the id of its node.
const SPARE: (&str, u64) = ("n4", 4);

fn with_a_spare(setup: &mut Setup) {
    short_log(setup);
    setup.nodes.spares = 1;
}

/// Starts a node on this machine and adds it as a learner.
pub(super) fn add(cluster: &mut Cluster, node: &str, id: u64) -> Result<(), Failure> {
    cluster.join(node, id)?;
    cluster.run_for(secs(1))?;
    let result = done(cluster, Order::AddLearner { id, address: cluster.peer_address(node) })?;
    ensure(
        Check::OrderIsCarriedOut,
        "a learner",
        matches!(result, OrderResult::Members(members) if members.get(&id) == Some(&false)),
        cluster,
    )
}

/// Repeats a change of voters until it succeeds.
fn change(cluster: &mut Cluster, add: &[u64], remove: &[u64]) -> Result<(), Failure> {
    let order = Order::ChangeVoters { add: add.to_vec(), remove: remove.to_vec() };
    let OrderResult::Members(members) = done(cluster, order)? else { return Ok(()) };
    let is_so =
        add.iter().all(|id| members.get(id) == Some(&true)) && remove.iter().all(|id| !members.contains_key(id));
    ensure(Check::OrderIsCarriedOut, "a change of voters", is_so, cluster)
}

/// Replaces the node on this machine by an empty one with a new id, and makes that a voter.
pub(super) fn replace(cluster: &mut Cluster, node: &str, id: u64) -> Result<(), Failure> {
    let old = cluster.id(node);
    set(cluster, &[node], Life::Dead)?;
    change(cluster, &[], &[old])?;
    add(cluster, node, id)?;
    change(cluster, &[id], &[])?;
    work_goes_on(cluster)
}

/// Disconnects a new learner until the log is purged past it. It must get a snapshot and become a voter, and the
/// cluster must work with it and one other node.
fn learner_away_while_purged(cluster: &mut Cluster) -> Result<(), Failure> {
    boot(cluster)?;
    let (node, id) = SPARE;
    add(cluster, node, id)?;
    isolate(cluster, node);
    let before = mark(cluster, node, "snapshot_installed");
    cluster.run_for(secs(2))?;
    until_purged_past(cluster, node)?;
    heal(cluster);
    cluster.run_until(Check::NodesCatchUp, secs(40), |c| before < mark(c, node, "snapshot_installed"))?;
    change(cluster, &[id], &[])?;
    cluster.phase("one of the initial voters loses power");
    let leader = a_leader(cluster)?;
    let gone = others(cluster, &[&leader, node]).into_iter().take(1).collect::<Vec<_>>();
    set(cluster, &gone, Life::PoweredOff)?;
    cluster.run_for(secs(3))?;
    work_goes_on(cluster)?;
    repair_and_verify(cluster)
}

/// Replaces the leader by the spare node under load.
fn remove_the_leader(cluster: &mut Cluster) -> Result<(), Failure> {
    boot(cluster)?;
    let (node, id) = SPARE;
    add(cluster, node, id)?;
    let leader = a_leader(cluster)?;
    change(cluster, &[id], &[cluster.id(&leader)])?;
    cluster.leave(&leader);
    other_leader(cluster, &leader)?;
    work_goes_on(cluster)?;
    cluster.run_until(Check::RemovedNodeCloses, secs(60), |cluster| {
        let is_closed = cluster.statuses().into_iter().any(|(name, status)| name == leader && status.is_none());
        is_closed && 0 < mark(cluster, &leader, "removal_noticed")
    })?;
    cluster.phase("the new leader is killed");
    let leader = a_leader(cluster)?;
    cycle(cluster, &[&leader], Life::Dead, secs(2))?;
    a_leader(cluster)?;
    work_goes_on(cluster)?;
    repair_and_verify(cluster)
}

fn is_joint(cluster: &Cluster, node: &str) -> bool {
    let log = cluster.durable_log(node);
    log.and_then(|log| log.members_at(u64::MAX)).is_some_and(|voters| 1 < voters.len())
}

/// Begins to replace a follower by the spare node, and drops the answers to the leader, so that all nodes stay in the joint
/// configuration. Returns the leader and that follower.
pub(super) fn enter_joint_configuration(cluster: &mut Cluster) -> Result<(String, String), Failure> {
    let (node, id) = SPARE;
    add(cluster, node, id)?;
    let leader = a_leader(cluster)?;
    let mut gone = any_other(cluster, &leader);
    while gone == node {
        gone = any_other(cluster, &leader);
    }
    let rest = others(cluster, &[&leader]);
    cluster.phase(&format!("{node} is to replace {gone}"));
    cluster.order(Order::ChangeVoters { add: vec![id], remove: vec![cluster.id(&gone)] });
    let begun = steps_until(cluster, secs(20), |cluster| is_joint(cluster, &leader))?;
    require("a change that has begun", begun, cluster)?;
    cluster.phase("the leader does not learn that the first entry is committed");
    let (kinds, effect) = (vec![RpcKind::Append], RpcEffect::DropAnswer);
    cluster.rpc().inject(RpcFault { from: None, to: None, kinds, one_in: 1, effect });
    let arrived = steps_until(cluster, secs(20), |cluster| rest.iter().all(|node| is_joint(cluster, node)))?;
    require("a change that all nodes know", arrived, cluster)?;
    Ok((leader, gone))
}

/// Waits until the change of [`enter_joint_configuration`] is complete, and takes the replaced node out of the run.
pub(super) fn leave_joint_configuration(cluster: &mut Cluster, gone: &str) -> Result<(), Failure> {
    cluster.run_until(Check::MemberChangesEnd, secs(20), |cluster| {
        others(cluster, &[gone]).iter().all(|node| !is_joint(cluster, node))
    })?;
    cluster.leave(gone);
    Ok(())
}

/// The leader is killed between the two entries of a change of voters. An operator wants the old voters back, but the next
/// leader must complete the change first.
///
/// This found a leader that went back at once, and one that removed itself and then tried to change the voters.
fn change_interrupted(cluster: &mut Cluster) -> Result<(), Failure> {
    boot(cluster)?;
    let (leader, gone) = enter_joint_configuration(cluster)?;
    set(cluster, &[&leader], Life::Dead)?;
    cluster.rpc().clear();
    cluster.order(Order::ChangeVoters { add: vec![cluster.id(&gone)], remove: vec![SPARE.1] });
    other_leader(cluster, &leader)?;
    set(cluster, &[&leader], Life::Runs)?;
    leave_joint_configuration(cluster, &gone)?;
    repair_and_verify(cluster)
}

/// A follower loses its disk, is removed, and returns empty under a new id. Then the same happens to the leader.
fn wiped_and_rejoined(cluster: &mut Cluster) -> Result<(), Failure> {
    let leader = boot(cluster)?;
    let follower = any_other(cluster, &leader);
    for (node, id) in [(follower, 4), (leader, 5)] {
        replace(cluster, &node, id)?;
        let all = cluster.nodes();
        cluster.run_until(Check::NodesAgreeOnLeader, secs(40), |cluster| cluster.agree(&all))?;
    }
    require("two replaced disks", cluster.machines().iter().filter(|n| cluster.id(n) > 3).count() == 2, cluster)?;
    repair_and_verify(cluster)
}
