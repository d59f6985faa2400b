//! Links that are broken in one direction, and calls that are lost or repeated.

use millstream_node::world::RpcKind;

use super::Scenario;
use super::tools::*;
use crate::checks::Check;
use crate::cluster::{Cluster, Failure, Life, Setup};
use crate::rpc::{RpcEffect, RpcFault};

pub(super) const LEADER_HEARS_NOTHING: Scenario =
    Scenario { name: "leader_sends_and_hears_nothing", setup: coarse, run: leader_hears_nothing };
pub(super) const LEADER_ACCEPTS_NO_CALLS: Scenario =
    Scenario { name: "leader_accepts_no_calls", setup: coarse, run: leader_accepts_no_calls };
pub(super) const BRIDGE_BETWEEN_TWO: Scenario =
    Scenario { name: "bridge_between_leader_and_follower", setup: coarse, run: bridge_between_two };
pub(super) const BRIDGE_BETWEEN_HALVES: Scenario =
    Scenario { name: "bridge_between_halves", setup: five, run: bridge_between_halves };
pub(super) const REPLAYED_CALLS: Scenario =
    Scenario { name: "replayed_calls_of_each_kind", setup: short_log, run: replayed_calls };
pub(super) const LOST_ANSWERS_BETWEEN_NODES: Scenario =
    Scenario { name: "lost_answers_between_nodes", setup: coarse, run: lost_answers_between_nodes };

fn five(setup: &mut Setup) {
    coarse(setup);
    setup.nodes.nodes = 5;
}

fn term(cluster: &Cluster) -> u64 {
    cluster.statuses().into_iter().filter_map(|(_, status)| Some(status?.term)).max().unwrap_or_default()
}

fn applied(cluster: &Cluster) -> Vec<u64> {
    cluster.statuses().into_iter().filter_map(|(_, status)| Some(status?.applied_index)).collect()
}

/// The followers cannot call the leader, while its own calls work. It hands over, and its successor stays.
fn leader_accepts_no_calls(cluster: &mut Cluster) -> Result<(), Failure> {
    let leader = boot(cluster)?;
    cluster.phase("the leader accepts no calls of other nodes");
    let to = Some(cluster.id(&leader));
    cluster.rpc().inject(RpcFault { from: None, to, kinds: Vec::new(), one_in: 1, effect: RpcEffect::DropRequest });
    other_leader(cluster, &leader)?;
    cluster.run_for(secs(2))?;
    let before = term(cluster);
    cluster.run_for(secs(15))?;
    work_goes_on(cluster)?;
    ensure(Check::HealthyLeaderKeepsItsTerm, "no further election", before == term(cluster), cluster)?;
    cluster.rpc().clear();
    // A snapshot whose request was dropped is sent again only after its timeout.
    let newest = applied(cluster).into_iter().max();
    cluster.run_until(Check::NodesCatchUp, secs(30), |cluster| newest <= applied(cluster).into_iter().min())?;
    repair_and_verify(cluster)
}

/// The leader can send but not receive, so the followers do not start an election. It must step down.
fn leader_hears_nothing(cluster: &mut Cluster) -> Result<(), Failure> {
    let leader = boot(cluster)?;
    let before = term(cluster);
    cluster.phase("the leader receives nothing from other nodes");
    let nodes = cluster.nodes();
    one_way(cluster, &nodes, &[&leader]);
    let new = other_leader(cluster, &leader)?;
    ensure(Check::LeaderIsReplaced, "a new term", before < term(cluster) && new != leader, cluster)?;
    cluster.run_for(secs(3))?;
    work_goes_on(cluster)?;
    cluster.phase("the new leader cannot send to other nodes");
    one_way(cluster, std::slice::from_ref(&new), &nodes.iter().map(String::as_str).collect::<Vec<_>>());
    other_leader(cluster, &new)?;
    cluster.run_for(secs(3))?;
    work_goes_on(cluster)?;
    repair_and_verify(cluster)
}

/// A follower cannot reach the leader, and both reach the third node. The follower must not repeatedly depose a leader
/// that has a majority (openraft #2080), and clients must make progress all the time.
fn bridge_between_two(cluster: &mut Cluster) -> Result<(), Failure> {
    let leader = boot(cluster)?;
    let away = any_other(cluster, &leader);
    let before = term(cluster);
    cut(cluster, &[(&leader, &away)]);
    for _ in 0..6 {
        cluster.run_for(secs(3))?;
        work_goes_on(cluster)?;
    }
    let terms = term(cluster) - before;
    ensure(Check::HealthyLeaderKeepsItsTerm, "few elections while a majority follows the leader", terms <= 4, cluster)?;
    require("a node without a leader", terms != 0 || has_isolated_node(cluster), cluster)?;
    repair_and_verify(cluster)
}

/// Whether a node is so far behind that it receives nothing from the leader.
fn has_isolated_node(cluster: &Cluster) -> bool {
    let next = |node: &String| cluster.durable_log(node).map_or(0, |log| log.next());
    let all: Vec<_> = cluster.nodes().iter().map(next).collect();
    all.iter().max().zip(all.iter().min()).is_some_and(|(most, least)| 200 < most - least)
}

/// Two pairs of nodes reach each other only through the fifth node, so each pair has a majority with it. If that node
/// leads, it stays the leader. Otherwise one pair has no leader until it gets one that it can reach.
fn bridge_between_halves(cluster: &mut Cluster) -> Result<(), Failure> {
    boot(cluster)?;
    for leads in [true, false, false] {
        let leader = a_leader(cluster)?;
        let bridge = if leads { leader.clone() } else { any_other(cluster, &leader) };
        let (before, mut unheard) = (term(cluster), false);
        let halves = others(cluster, &[&bridge]);
        let (left, right) = halves.split_at(2);
        let pairs = left.iter().flat_map(|a| right.iter().map(move |b| (a.as_str(), b.as_str())));
        cluster.phase(&format!("{bridge} is the bridge, {leader} leads"));
        cut(cluster, &pairs.collect::<Vec<_>>());
        for _ in 0..4 {
            cluster.run_for(secs(3))?;
            unheard |= has_isolated_node(cluster) || before < term(cluster);
            work_goes_on(cluster)?;
        }
        if leads {
            ensure(Check::HealthyLeaderKeepsItsTerm, "a bridge that all nodes follow", !unheard, cluster)?;
        } else {
            require("a pair of nodes without a leader", unheard, cluster)?;
        }
        heal(cluster);
        cluster.run_for(secs(3))?;
        work_goes_on(cluster)?;
    }
    repair_and_verify(cluster)
}

fn rpc_faults(cluster: &Cluster, name: &str) -> u64 {
    cluster.rpc().counts().get(name).copied().unwrap_or_default()
}

/// Repeats half of the calls seconds later, in another term: AppendEntries, then votes, then parts of snapshots.
fn replayed_calls(cluster: &mut Cluster) -> Result<(), Failure> {
    boot(cluster)?;
    let kinds =
        [&[RpcKind::Append, RpcKind::Heartbeat][..], &[RpcKind::Vote, RpcKind::PreVote], &[RpcKind::SnapshotPart]];
    for kinds in kinds {
        cluster.phase(&format!("{kinds:?} are repeated"));
        let before = rpc_faults(cluster, "rpc request replayed");
        let effect = RpcEffect::Replay { min_ms: 50, max_ms: 5_000 };
        cluster.rpc().inject(RpcFault { from: None, to: None, kinds: kinds.to_vec(), one_in: 2, effect });
        for _ in 0..3 {
            let leader = a_leader(cluster)?;
            if kinds == [RpcKind::SnapshotPart] {
                let behind = any_other(cluster, &leader);
                fall_behind(cluster, &behind)?;
                heal(cluster);
            } else {
                cycle(cluster, &[leader], Life::Dead, secs(2))?;
            }
            cluster.run_for(secs(5))?;
            a_leader(cluster)?;
            work_goes_on(cluster)?;
        }
        cluster.rpc().clear();
        require("repeated calls", before < rpc_faults(cluster, "rpc request replayed"), cluster)?;
    }
    repair_and_verify(cluster)
}

/// Many responses are lost although the requests arrive. The sender must not treat a missing response as a refusal.
fn lost_answers_between_nodes(cluster: &mut Cluster) -> Result<(), Failure> {
    const VOTES: [RpcKind; 2] = [RpcKind::Vote, RpcKind::PreVote];
    boot(cluster)?;
    for kinds in [vec![RpcKind::Execute, RpcKind::ReadIndex], vec![RpcKind::Append], VOTES.to_vec()] {
        let before = rpc_faults(cluster, "rpc answer dropped");
        let what = format!("lost responses: {kinds:?}");
        // A leader that restarts at once continues without a vote. Votes are rare, so a larger share must be lost.
        let (away, one_in) = if kinds == VOTES { (secs(3), 2) } else { (ms(500), 3) };
        let fault = RpcFault { from: None, to: None, kinds, one_in, effect: RpcEffect::DropAnswer };
        cluster.rpc().inject(fault);
        for _ in 0..4 {
            cluster.run_for(secs(3))?;
            let leader = [a_leader(cluster)?];
            set(cluster, &leader, Life::Dead)?;
            cluster.run_for(away)?;
            set(cluster, &leader, Life::Runs)?;
        }
        cluster.rpc().clear();
        require(&what, before < rpc_faults(cluster, "rpc answer dropped"), cluster)?;
        a_leader(cluster)?;
        work_goes_on(cluster)?;
    }
    repair_and_verify(cluster)
}
