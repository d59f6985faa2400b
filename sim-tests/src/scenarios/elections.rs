//! Votes, leases and leadership transfers.

use super::Scenario;
use super::tools::*;
use crate::checks::Check;
use crate::cluster::{Cluster, Failure, Life};
use crate::net::Links;
use crate::plan::ClockFault;
use crate::workload::{Order, OrderResult};

pub(super) const VOTE_GRANTED_THEN_POWER_LOSS: Scenario =
    Scenario { name: "vote_granted_then_power_loss", setup: coarse, run: vote_granted_then_power_loss };
pub(super) const PAUSE_THEN_READ: Scenario =
    Scenario { name: "pause_longer_than_a_lease_then_a_read", setup: |_| {}, run: pause_then_read };
pub(super) const TRANSFERS: Scenario =
    Scenario { name: "transfers_under_load_and_to_a_node_cut_off", setup: coarse, run: transfers };

/// A voter loses power just after its vote for a candidate became durable. It must not vote again in the same term when
/// the old leader and the candidate are back.
fn vote_granted_then_power_loss(cluster: &mut Cluster) -> Result<(), Failure> {
    boot(cluster)?;
    for _ in 0..3 {
        let leader = a_leader(cluster)?;
        let voters = others(cluster, &[&leader]);
        let vote = |cluster: &Cluster, node: &str| cluster.durable_log(node).and_then(|log| log.vote);
        let before = voters.iter().filter_map(|node| vote(cluster, node)).max();
        cluster.phase("the leader is isolated, and a follower asks for votes");
        isolate(cluster, &leader);
        let granted = |cluster: &Cluster| {
            let has_granted = |node: &&String| {
                let vote = vote(cluster, node).filter(|vote| Some(*vote) > before);
                vote.is_some_and(|vote| vote.leader.node != cluster.id(node) && !vote.committed)
            };
            voters.iter().find(has_granted).cloned()
        };
        steps_until(cluster, secs(20), |cluster| granted(cluster).is_some())?;
        let voter = granted(cluster);
        require("a durable vote for another node", voter.is_some(), cluster)?;
        let voter = voter.into_iter().collect::<Vec<_>>();
        cluster.phase("the voter loses power, and returns together with the old leader");
        set(cluster, &voter, Life::PoweredOff)?;
        let powered_off = cluster.rng.duration(ms(5), ms(1_500));
        cluster.run_for(powered_off)?;
        heal(cluster);
        set(cluster, &voter, Life::Runs)?;
        a_leader(cluster)?;
        cluster.run_for(secs(3))?;
        work_goes_on(cluster)?;
    }
    repair_and_verify(cluster)
}

/// The leader's time almost stops until the other nodes have elected a new leader. Clients send linearizable reads to
/// the old leader before it notices.
fn pause_then_read(cluster: &mut Cluster) -> Result<(), Failure> {
    boot(cluster)?;
    let mut were_two = 0;
    for number in 1_000..1_004 {
        let leader = a_leader(cluster)?;
        let rest = others(cluster, &[&leader]);
        cluster.phase("the leader's time stops; for all others seconds pass");
        let mut links = Links::default();
        rest.iter().for_each(|other| links.hold(&leader, other));
        cluster.nemesis(format_args!("the time of {leader} stops"));
        cluster.set_links(links);
        let leads = cluster.rng.duration(secs(3), secs(5));
        for node in &rest {
            cluster.leap(node, leads);
            let clock = cluster.clock(node);
            clock.begin(number, ClockFault::Ahead { ms: leads.as_millis() as u64 });
            clock.end(number);
        }
        // Before the old leader notices the election, and while clients write through the new one.
        let mut reads = Vec::new();
        for _ in 0..4 {
            cluster.run_for(ms(225))?;
            reads.push(cluster.order(Order::ReadAt { endpoint: cluster.endpoint(&leader) }));
        }
        let leaders = cluster.statuses().into_iter().filter_map(|(_, status)| status);
        let leaders = leaders.filter(|status| status.role() == millstream_client::NodeRole::Leader).count();
        were_two += u64::from(leaders == 2);
        heal(cluster);
        cluster.run_until(Check::OrderIsAnswered, secs(30), |c| {
            reads.iter().all(|read| c.order_result(*read).is_some())
        })?;
        cluster.run_for(secs(3))?;
        work_goes_on(cluster)?;
    }
    require("a leader that has not noticed its successor", 0 < were_two, cluster)?;
    repair_and_verify(cluster)
}

/// Transfers leadership under load, then to a disconnected node, which must fail with an error, and then while another
/// node is disconnected.
///
/// This found that a transfer made every voter start an election, and not only the new leader.
fn transfers(cluster: &mut Cluster) -> Result<(), Failure> {
    boot(cluster)?;
    for _ in 0..3 {
        let leader = a_leader(cluster)?;
        let heir = any_other(cluster, &leader);
        cluster.phase("leadership is transferred under load");
        let result = done(cluster, Order::Transfer { to: cluster.id(&heir) })?;
        ensure(Check::OrderIsCarriedOut, "a transfer of leadership", matches!(result, OrderResult::Leads(_)), cluster)?;
        cluster.run_until(Check::OrderIsCarriedOut, secs(5), |cluster| cluster.leader().as_ref() == Some(&heir))?;
        work_goes_on(cluster)?;
    }
    let leader = a_leader(cluster)?;
    let heir = any_other(cluster, &leader);
    cluster.phase("leadership is to be transferred to a disconnected node");
    isolate(cluster, &heir);
    cluster.run_for(secs(2))?;
    let result = ordered(cluster, Order::Transfer { to: cluster.id(&heir) })?;
    ensure(Check::TransferNeedsReachableNode, "a transfer that fails", result.is_err(), cluster)?;
    work_goes_on(cluster)?;
    cluster.phase("leadership is transferred to the remaining follower");
    let leader = a_leader(cluster)?;
    let last = others(cluster, &[&leader, &heir]);
    if let Some(last) = last.first() {
        done(cluster, Order::Transfer { to: cluster.id(last) })?;
        work_goes_on(cluster)?;
    }
    repair_and_verify(cluster)
}
