//! Isolation, a crash and power cuts in one scenario.

use super::Scenario;
use super::tools::*;
use crate::cluster::{Cluster, Failure, Life};

pub(super) const LEADER_ISOLATED_THEN_POWER_CUT: Scenario =
    Scenario { name: "leader_isolated_then_power_cut", setup: |_| {}, run: leader_isolated_then_power_cut };

/// The leader is isolated, its successor is killed, a leader loses power, and finally all nodes lose power at the same
/// time. Clients work throughout and must always make progress with the remaining nodes.
fn leader_isolated_then_power_cut(cluster: &mut Cluster) -> Result<(), Failure> {
    cluster.phase("a cluster forms, and clients start to work");
    let leader = a_leader(cluster)?;
    cluster.run_for(secs(2))?;
    work_goes_on(cluster)?;

    cluster.phase("the leader is isolated");
    isolate(cluster, &leader);
    cluster.run_for(secs(8))?;
    work_goes_on(cluster)?;
    let stay = cluster.rng.duration(secs(0), secs(3));
    cluster.run_for(stay)?;

    cluster.phase("the old leader comes back");
    heal(cluster);
    cluster.run_for(secs(3))?;
    work_goes_on(cluster)?;

    cluster.phase("the leader's process is killed and starts again at once");
    let leader = a_leader(cluster)?;
    set(cluster, std::slice::from_ref(&leader), Life::Dead)?;
    let down = cluster.rng.duration(ms(1), ms(500));
    cluster.run_for(down)?;
    set(cluster, &[leader], Life::Runs)?;
    cluster.run_for(secs(8))?;
    work_goes_on(cluster)?;

    cluster.phase("the leader loses power");
    let leader = a_leader(cluster)?;
    let leader = [leader];
    cluster.run_until_writing(&leader, 1)?;
    set(cluster, &leader, Life::PoweredOff)?;
    cluster.run_for(secs(8))?;
    work_goes_on(cluster)?;

    cluster.phase("the old leader starts again");
    set(cluster, &leader, Life::Runs)?;
    cluster.run_for(secs(3))?;
    work_goes_on(cluster)?;

    cluster.phase("all nodes lose power at the same time, and start again");
    let all = cluster.nodes();
    cluster.run_until_writing(&all, 2)?;
    set(cluster, &all, Life::PoweredOff)?;
    let powered_off = cluster.rng.duration(secs(1), secs(4));
    cluster.run_for(powered_off)?;
    set(cluster, &all, Life::Runs)?;
    a_leader(cluster)?;
    cluster.run_for(secs(4))?;
    work_goes_on(cluster)?;

    repair_and_verify(cluster)
}
