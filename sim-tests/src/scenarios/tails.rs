//! Log entries that only a deposed leader has.

use super::Scenario;
use super::tools::*;
use crate::checks::Check;
use crate::cluster::{CLIENTS, Cluster, Failure, Life};

pub(super) const OLD_LEADER_WITH_A_LONGER_TAIL: Scenario =
    Scenario { name: "old_leader_returns_with_a_longer_tail", setup: coarse, run: old_leader_with_a_longer_tail };
pub(super) const TRUNCATION_THEN_POWER_LOSS: Scenario =
    Scenario { name: "truncation_then_power_loss", setup: coarse, run: truncation_then_power_loss };
pub(super) const ISOLATED_LEADER_WITH_CLIENTS: Scenario =
    Scenario { name: "isolated_leader_that_clients_reach", setup: coarse, run: isolated_leader_with_clients };

/// Disconnects the leader from the other nodes, and the clients from all nodes but the leader. It accepts entries that
/// no other node gets, until it steps down. Returns the old leader once there is a new one.
fn strand(cluster: &mut Cluster) -> Result<String, Failure> {
    // Clients that still wait after an earlier fault send the leader too little.
    for _ in 0..5 {
        if let (leader, true) = isolate_with_clients(cluster)? {
            return Ok(leader);
        }
        heal(cluster);
        cluster.run_for(secs(10))?;
    }
    let (leader, is_longer) = isolate_with_clients(cluster)?;
    require("the old leader's log is longer", is_longer, cluster).map(|()| leader)
}

/// Returns the old leader, and whether its log is longer than that of its successor.
fn isolate_with_clients(cluster: &mut Cluster) -> Result<(String, bool), Failure> {
    let leader = a_leader(cluster)?;
    let rest = others(cluster, &[&leader]);
    cluster.phase("the leader is isolated with all clients");
    let cuts = rest.iter().flat_map(|other| [(leader.as_str(), other.as_str()), (CLIENTS, other.as_str())]);
    let cuts = cuts.collect::<Vec<_>>();
    cut(cluster, &cuts);
    let new = other_leader(cluster, &leader)?;
    cluster.run_for(ms(500))?;
    let next = |node: &str| cluster.durable_log(node).map_or(0, |log| log.next());
    let (old_next, new_next) = (next(&leader), next(&new));
    Ok((leader, new_next < old_next))
}

fn old_leader_with_a_longer_tail(cluster: &mut Cluster) -> Result<(), Failure> {
    boot(cluster)?;
    for _ in 0..3 {
        let old = strand(cluster)?;
        let before = mark(cluster, &old, "log_truncated");
        cluster.phase("the old leader returns");
        heal(cluster);
        cluster.run_until(Check::NodesCatchUp, secs(20), |c| before < mark(c, &old, "log_truncated"))?;
        cluster.run_for(secs(2))?;
        work_goes_on(cluster)?;
    }
    repair_and_verify(cluster)
}

/// The old leader loses power in the step in which its extra entries were replaced; in every other round all nodes do.
fn truncation_then_power_loss(cluster: &mut Cluster) -> Result<(), Failure> {
    boot(cluster)?;
    for round in 0..4 {
        let old = strand(cluster)?;
        let before = mark(cluster, &old, "log_truncated");
        heal(cluster);
        let truncated = steps_until(cluster, secs(20), |cluster| before < mark(cluster, &old, "log_truncated"))?;
        ensure(Check::NodesCatchUp, "replaced entries", truncated, cluster)?;
        let more = cluster.rng.below(3);
        for _ in 0..more {
            cluster.step()?;
        }
        cluster.phase("power is lost");
        let powered_off = if round % 2 == 0 { vec![old] } else { cluster.nodes() };
        cycle(cluster, &powered_off, Life::PoweredOff, secs(3))?;
        a_leader(cluster)?;
        cluster.run_for(secs(2))?;
        work_goes_on(cluster)?;
    }
    repair_and_verify(cluster)
}

/// Clients reach an isolated leader as well as the other nodes. Commands that the isolated leader accepts must not be
/// acknowledged. Their outcome is unknown: the old leader reports this within 2 s, and does not wait for its successor.
fn isolated_leader_with_clients(cluster: &mut Cluster) -> Result<(), Failure> {
    boot(cluster)?;
    for alone in [ms(500), secs(12), ms(500), secs(2)] {
        let leader = a_leader(cluster)?;
        let (unknown, reported) = (cluster.tally().unknown, mark(cluster, &leader, "commit_unknown"));
        cluster.phase("the leader is disconnected from the other nodes, but not from clients");
        cut_from_nodes(cluster, &leader);
        let has_reported = |cluster: &Cluster| reported < mark(cluster, &leader, "commit_unknown");
        cluster.run_until(Check::IsolatedLeaderEndsCalls, secs(2), has_reported)?;
        other_leader(cluster, &leader)?;
        cluster.run_for(alone)?;
        heal(cluster);
        cluster.run_for(secs(4))?;
        work_goes_on(cluster)?;
        require("unknown outcomes", unknown < cluster.tally().unknown, cluster)?;
    }
    repair_and_verify(cluster)
}
