//! Wrong clocks.

use super::Scenario;
use super::tools::*;
use super::values::{require_marks, values};
use crate::checks::Check;
use crate::cluster::{Cluster, Failure, Life, failure};
use crate::entropy::EPOCH;
use crate::net::Links;
use crate::plan::ClockFault;
use crate::workload::Order;

pub(super) const CLOCK_JUMPS_ON_THE_LEADER: Scenario =
    Scenario { name: "clock_jumps_on_the_leader", setup: coarse, run: clock_jumps };
pub(super) const ONE_IS_WRONG: Scenario = Scenario { name: "one_clock_is_wrong", setup: values, run: one_is_wrong };
pub(super) const MAJORITY_STEPS: Scenario =
    Scenario { name: "clocks_of_a_majority_step", setup: values, run: majority_steps };

/// Size of a jump.
const JUMP_MS: i64 = 20_000;

/// A clock that is far off.
const WRONG_MS: i64 = 7_200_000;

/// Runs for a second, and fails unless the cluster's time is then about `expected_ms` ahead of the true time.
fn require_time(cluster: &mut Cluster, expected_ms: i64) -> Result<(), Failure> {
    cluster.run_for(secs(1))?;
    work_goes_on(cluster)?;
    let ahead_ms = cluster.witness().unix_ms() as i64 - (EPOCH + cluster.elapsed()).as_millis() as i64;
    cluster.record_check(Check::TimeFollowsMajority);
    // The last command is some hundred milliseconds old.
    if (expected_ms - 1_000..=expected_ms + 100).contains(&ahead_ms) {
        return Ok(());
    }
    Err(failure(Check::TimeFollowsMajority, format!("it is {ahead_ms} ms ahead, not {expected_ms}")))
}

/// One node starts with a wrong clock, and leads: after a transfer, beside only one other node, and after a restart of all. Its
/// clock is also corrected while it follows. Locks must last as long as they were granted.
fn one_is_wrong(cluster: &mut Cluster) -> Result<(), Failure> {
    let leader = boot(cluster)?;
    let wrong = any_other(cluster, &leader);
    let to = cluster.id(&wrong);
    for (at_start_ms, later_ms) in [(WRONG_MS, WRONG_MS), (-WRONG_MS, -WRONG_MS), (WRONG_MS, -300)] {
        cluster.set_wall_clock(&wrong, at_start_ms);
        cycle(cluster, &[&wrong], Life::Dead, ms(500))?;
        require_time(cluster, 0)?;
        cluster.set_wall_clock(&wrong, later_ms);
        done(cluster, Order::Transfer { to })?;
        require_time(cluster, 0)?;

        let away = any_other(cluster, &wrong);
        set(cluster, &[&away], Life::Dead)?;
        require_time(cluster, 0)?;
        set(cluster, &[&away], Life::Runs)?;
    }
    cluster.set_wall_clock(&wrong, WRONG_MS);
    let all = cluster.nodes();
    cycle(cluster, &all, Life::Dead, ms(500))?;
    a_leader(cluster)?;
    require_time(cluster, 0)?;
    cluster.set_wall_clock(&wrong, 0);
    ensure(Check::TimeFollowsMajority, "no step of the time", marks(cluster, "time_stepped") == 0, cluster)?;
    require_marks(cluster, &["lock_acquired"])?;
    repair_and_verify(cluster)
}

/// The clocks of a majority step in both directions: those of all nodes, those of the followers, and at a failover. The cluster
/// must follow, while ids keep growing and locks last as long as they were granted.
fn majority_steps(cluster: &mut Cluster) -> Result<(), Failure> {
    boot(cluster)?;
    let all = cluster.nodes();
    for wrong_ms in [WRONG_MS, 0] {
        all.iter().for_each(|node| cluster.set_wall_clock(node, wrong_ms));
        require_time(cluster, wrong_ms)?;
    }
    let leader = a_leader(cluster)?;
    for wrong_ms in [-WRONG_MS, 0] {
        others(cluster, &[&leader]).iter().for_each(|node| cluster.set_wall_clock(node, wrong_ms));
        require_time(cluster, wrong_ms)?;
    }
    for wrong_ms in [WRONG_MS, 0] {
        let leader = a_leader(cluster)?;
        set(cluster, &[&leader], Life::Dead)?;
        all.iter().for_each(|node| cluster.set_wall_clock(node, wrong_ms));
        other_leader(cluster, &leader)?;
        set(cluster, &[&leader], Life::Runs)?;
        require_time(cluster, wrong_ms)?;
    }
    require_marks(cluster, &["lock_acquired"])?;
    repair_and_verify(cluster)
}

/// The leader's clock jumps forward and back under load, and then another node becomes the leader over slow links. Ids must
/// never go back, and the cluster's time must not follow.
fn clock_jumps(cluster: &mut Cluster) -> Result<(), Failure> {
    boot(cluster)?;
    for (number, by) in [(1, JUMP_MS), (2, -JUMP_MS), (3, JUMP_MS / 2)] {
        let leader = a_leader(cluster)?;
        cluster.nemesis(format_args!("{leader}'s clock jumps by {by} ms"));
        cluster.clock(&leader).begin(number, ClockFault::Jump { ms: by });
        cluster.run_for(secs(2))?;
        require_time(cluster, 0)?;
        cluster.phase("another node with a correct clock leads, and commits late");
        let nodes = cluster.nodes();
        let mut links = Links::default();
        for node in &nodes {
            others(cluster, &[node]).iter().for_each(|other| links.slow(node, other, ms(250)));
        }
        cluster.set_links(links);
        cluster.run_for(secs(1))?;
        cycle(cluster, &[&leader], Life::Dead, secs(1))?;
        a_leader(cluster)?;
        cluster.run_for(ms(500))?;
        heal(cluster);
        work_goes_on(cluster)?;
        cluster.clock(&leader).end(number);
        cluster.run_for(secs(2))?;
        work_goes_on(cluster)?;
    }
    repair_and_verify(cluster)
}
