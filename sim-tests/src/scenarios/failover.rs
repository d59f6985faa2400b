//! How soon a failed leader is replaced, and that a healthy one is not.

use std::time::Duration;

use millstream_node::world::RpcKind;

use super::Scenario;
use super::membership::{enter_joint_configuration, leave_joint_configuration};
use super::tools::*;
use super::values::values;
use crate::checks::Check;
use crate::cluster::{Cluster, Failure, Life, Setup, failure};
use crate::disk::{Area, DiskFault};
use crate::net::Links;
use crate::rpc::{RpcEffect, RpcFault};

pub(super) const THREE_VOTERS: Scenario =
    Scenario { name: "failed_leader_is_replaced_soon", setup: quick, run: replaced_soon };
pub(super) const FIVE_VOTERS: Scenario =
    Scenario { name: "failed_leader_of_five_is_replaced_soon", setup: quick_five, run: replaced_soon };
pub(super) const JOINT_CONFIGURATION: Scenario =
    Scenario { name: "leader_of_a_joint_configuration_is_replaced_soon", setup: quick_with_a_spare, run: joint };
pub(super) const RESET_CONNECTIONS: Scenario =
    Scenario { name: "leader_with_reset_connections_keeps_its_term", setup: quick, run: reset_connections };
pub(super) const WRONG_SUSPICIONS: Scenario =
    Scenario { name: "healthy_leader_keeps_its_term", setup: quick, run: wrong_suspicions };
pub(super) const NO_PAUSES: Scenario =
    Scenario { name: "healthy_leader_commits_without_pauses", setup: quick, run: no_pauses };
pub(super) const SLOW_LEADER: Scenario =
    Scenario { name: "slow_leader_keeps_its_term", setup: heavy_scripts, run: slow_leader };

/// Without the shortcuts, an election begins 1.5 s after the last message of the leader.
const AFTER_A_KILL: Duration = ms(400);
const AFTER_SILENCE: Duration = ms(1_100);

/// A fast network and fast disks.
fn quick(setup: &mut Setup) {
    values(setup);
    (setup.nodes.sync_ms, setup.nodes.latency_ms_max) = (1, 5);
}

fn heavy_scripts(setup: &mut Setup) {
    quick(setup);
    setup.nodes.part_bytes = 100;
}

fn quick_five(setup: &mut Setup) {
    quick(setup);
    setup.nodes.nodes = 5;
}

fn quick_with_a_spare(setup: &mut Setup) {
    quick(setup);
    setup.nodes.spares = 1;
}

/// The highest term in which a node has voted.
fn term(cluster: &Cluster) -> Option<u64> {
    cluster.nodes().iter().filter_map(|node| cluster.durable_log(node)?.vote).map(|vote| vote.leader.term).max()
}

/// Fails unless another node than `leader` is elected within `limit`.
fn elected_within(cluster: &mut Cluster, leader: &str, limit: Duration) -> Result<(), Failure> {
    let followed = |cluster: &Cluster, node: &String| cluster.durable_log(node)?.vote.filter(|vote| vote.committed);
    let before = others(cluster, &[leader]).iter().filter_map(|node| followed(cluster, node)).max();
    let is_elected = |cluster: &Cluster| others(cluster, &[leader]).iter().any(|node| before < followed(cluster, node));
    if steps_until(cluster, limit, is_elected)? {
        cluster.record_check(Check::FailedLeaderIsReplacedSoon);
        return Ok(());
    }
    Err(failure(Check::FailedLeaderIsReplacedSoon, format!("not within {limit:?}; {}", cluster.describe())))
}

fn replaced_soon(cluster: &mut Cluster) -> Result<(), Failure> {
    boot(cluster)?;
    for (life, limit, one_lags) in
        [(Life::Dead, AFTER_A_KILL, false), (Life::Dead, AFTER_A_KILL, true), (Life::PoweredOff, AFTER_SILENCE, false)]
    {
        let leader = a_leader(cluster)?;
        if one_lags {
            let follower = any_other(cluster, &leader);
            cluster.phase(&format!("{follower} lacks the last entries, so it cannot win"));
            let to = Some(cluster.id(&follower));
            let effect = RpcEffect::DelayRequest { min_ms: 500, max_ms: 600 };
            cluster.rpc().inject(RpcFault { from: None, to, kinds: vec![RpcKind::Append], one_in: 1, effect });
            cluster.run_for(ms(400))?;
        }
        set(cluster, &[&leader], life)?;
        cluster.rpc().clear();
        elected_within(cluster, &leader, limit)?;
        work_goes_on(cluster)?;
        set(cluster, &[&leader], Life::Runs)?;
        cluster.run_for(secs(4))?;
    }
    repair_and_verify(cluster)
}

fn joint(cluster: &mut Cluster) -> Result<(), Failure> {
    boot(cluster)?;
    let (leader, gone) = enter_joint_configuration(cluster)?;
    set(cluster, &[&leader], Life::Dead)?;
    cluster.rpc().clear();
    elected_within(cluster, &leader, AFTER_A_KILL)?;
    set(cluster, &[&leader], Life::Runs)?;
    leave_joint_configuration(cluster, &gone)?;
    repair_and_verify(cluster)
}

fn require_term(cluster: &Cluster, before: Option<u64>) -> Result<(), Failure> {
    cluster.record_check(Check::HealthyLeaderKeepsItsTerm);
    if term(cluster) == before {
        return Ok(());
    }
    Err(failure(Check::HealthyLeaderKeepsItsTerm, format!("it was {before:?}; {}", cluster.describe())))
}

fn wrong_suspicions(cluster: &mut Cluster) -> Result<(), Failure> {
    let leader = boot(cluster)?;
    let followers = others(cluster, &[&leader]);
    let before = term(cluster);
    cluster.phase("each follower in turn suspects the leader, while the other one has done so before");
    for follower in followers.iter().cycle().take(4) {
        // A follower that lags cannot win anyway, so the leader's entries reach neither of them.
        let effect = RpcEffect::DropRequest;
        cluster.rpc().inject(RpcFault { from: None, to: None, kinds: vec![RpcKind::Append], one_in: 1, effect });
        cluster.run_for(ms(100))?;
        cut(cluster, &[(&leader, follower)]);
        cluster.run_for(ms(1_200))?;
        cluster.rpc().clear();
        heal(cluster);
        // Commands have waited, so the leader may count as busy for up to 8 s, and is not suspected meanwhile.
        cluster.run_for(secs(9))?;
        require_term(cluster, before)?;
    }
    require("suspicions", followers.iter().all(|node| 0 < mark(cluster, node, "leader_silent")), cluster)?;
    repair_and_verify(cluster)
}

/// To the followers, a reset looks like the end of the leader's process, until they have connected again.
fn reset_connections(cluster: &mut Cluster) -> Result<(), Failure> {
    let leader = boot(cluster)?;
    let before = term(cluster);
    for _ in 0..8 {
        cluster.reset_connections(&leader);
        let pause = ms(500 + cluster.rng.below(1_000));
        cluster.run_for(pause)?;
    }
    work_goes_on(cluster)?;
    require_term(cluster, before)?;
    repair_and_verify(cluster)
}

/// This found a script that held back all proposals for a second, while it waited for a pop that waited for the script.
fn no_pauses(cluster: &mut Cluster) -> Result<(), Failure> {
    let leader = boot(cluster)?;
    let last_index = |cluster: &Cluster| cluster.witness().life(&leader).and_then(|life| life.applied);
    for _ in 0..50 {
        let before = last_index(cluster);
        cluster.run_for(ms(400))?;
        cluster.record_check(Check::HealthyLeaderCommits);
        if last_index(cluster) == before {
            return Err(failure(Check::HealthyLeaderCommits, format!("{leader} has paused; {}", cluster.describe())));
        }
    }
    repair_and_verify(cluster)
}

fn slow_leader(cluster: &mut Cluster) -> Result<(), Failure> {
    boot(cluster)?;
    let before = term(cluster);
    cluster.phase("syncs and heavy commands take a second, and messages up to 50 ms");
    let mut links = Links::default();
    for node in cluster.nodes() {
        cluster.disk(&node).inject(DiskFault::Stall { ms: 1_000, area: Area::Anywhere });
        others(cluster, &[&node]).iter().for_each(|other| links.slow(&node, other, ms(50)));
    }
    cluster.set_links(links);
    let heavy = marks(cluster, "heavy_command_applied");
    cluster.run_for(secs(20))?;
    require("heavy commands", heavy < marks(cluster, "heavy_command_applied"), cluster)?;
    require_term(cluster, before)?;
    repair_and_verify(cluster)
}
