//! Snapshots and backups under faults.

use millstream_node::world::RpcKind;

use super::Scenario;
use super::tools::*;
use crate::checks::Check;
use crate::cluster::{Cluster, Failure, Life};
use crate::rpc::{RpcEffect, RpcFault};
use crate::workload::{Order, OrderResult};

pub(super) const INSTALL_INTERRUPTED: Scenario =
    Scenario { name: "snapshot_install_interrupted_at_each_step", setup: short_log, run: install_interrupted };
pub(super) const TWO_IN_SHORT_ORDER: Scenario =
    Scenario { name: "two_snapshots_in_short_order", setup: short_log, run: two_in_short_order };
pub(super) const PURGED_PAST_A_FOLLOWER: Scenario =
    Scenario { name: "log_purged_past_a_follower_that_was_away", setup: short_log, run: purged_past_a_follower };
pub(super) const BACKUP_DURING_FAULTS: Scenario =
    Scenario { name: "backup_during_faults", setup: coarse, run: backup_during_faults };

/// Adds a negligible delay to the parts of snapshots for this node, so that they are counted.
fn count_parts(cluster: &Cluster, to: &str) {
    let effect = RpcEffect::DelayRequest { min_ms: 0, max_ms: 1 };
    let to = Some(cluster.id(to));
    cluster.rpc().inject(RpcFault { from: None, to, kinds: vec![RpcKind::SnapshotPart], one_in: 1, effect });
}

fn parts(cluster: &Cluster) -> u64 {
    cluster.rpc().counts().get("rpc request delayed").copied().unwrap_or_default()
}

/// Runs until a part of a snapshot is sent.
fn until_part(cluster: &mut Cluster) -> Result<(), Failure> {
    let before = parts(cluster);
    let sent = steps_until(cluster, secs(30), |cluster| before < parts(cluster))?;
    require("a snapshot is sent", sent, cluster)
}

fn until_installed(cluster: &mut Cluster, node: &str, before: u64) -> Result<(), Failure> {
    let installed = steps_until(cluster, secs(40), |c| before < mark(c, node, "snapshot_installed"))?;
    ensure(Check::NodesCatchUp, "an installed snapshot", installed, cluster)
}

/// Interrupts a node at different steps of its disk while it receives a snapshot, alternately by a power cut and by
/// killing it.
///
/// The follower's replication stream then ends without its outstanding responses. The leader must not repeat that stream's last
/// request, whose entries may be purged.
fn install_interrupted(cluster: &mut Cluster) -> Result<(), Failure> {
    const ROUNDS: u64 = 6;
    let leader = boot(cluster)?;
    let node = any_other(cluster, &leader);
    count_parts(cluster, &node);
    fall_behind(cluster, &node)?;
    let before = mark(cluster, &node, "snapshot_installed");
    heal(cluster);
    until_part(cluster)?;
    let first = cluster.disk(&node).steps();
    until_installed(cluster, &node, before)?;
    let steps = (cluster.disk(&node).steps() - first).max(ROUNDS);
    let mut interrupted = 0;
    for round in 0..ROUNDS {
        fall_behind(cluster, &node)?;
        let before = mark(cluster, &node, "snapshot_installed");
        heal(cluster);
        until_part(cluster)?;
        let step = 1 + round * steps / ROUNDS + cluster.rng.below(steps / ROUNDS + 1);
        cluster.phase(&format!("the install of a snapshot is interrupted before step {step} of about {steps}"));
        cluster.disk(&node).crash_at(step);
        let life = if round % 2 == 0 { Life::PoweredOff } else { Life::Dead };
        let came = until_crash(cluster, &node, life, secs(10))?;
        interrupted += u64::from(came && mark(cluster, &node, "snapshot_installed") == before);
        let down = cluster.rng.duration(ms(50), ms(800));
        cluster.run_for(down)?;
        set(cluster, &[&node], Life::Runs)?;
        cluster.run_for(secs(2))?;
    }
    require("interrupted installs", 2 <= interrupted, cluster)?;
    until_installed(cluster, &node, 0)?;
    repair_and_verify(cluster)
}

/// Interrupts the transfer of a snapshot until there is a newer one. The node must install that one, and the next one
/// directly afterwards.
fn two_in_short_order(cluster: &mut Cluster) -> Result<(), Failure> {
    let leader = boot(cluster)?;
    let node = any_other(cluster, &leader);
    count_parts(cluster, &node);
    for _ in 0..2 {
        fall_behind(cluster, &node)?;
        heal(cluster);
        until_part(cluster)?;
        cluster.phase("the transfer is interrupted, and the snapshot becomes obsolete");
        let before = mark(cluster, &node, "snapshot_installed");
        isolate(cluster, &node);
        cluster.run_for(secs(3))?;
        until_purged_past(cluster, &node)?;
        heal(cluster);
        until_installed(cluster, &node, before)?;
        cluster.phase("the node falls behind again");
        fall_behind(cluster, &node)?;
        heal(cluster);
        until_installed(cluster, &node, before + 1)?;
    }
    repair_and_verify(cluster)
}

/// A follower without power returns after the log was purged past it, and loses power again after installing a
/// snapshot.
fn purged_past_a_follower(cluster: &mut Cluster) -> Result<(), Failure> {
    let leader = boot(cluster)?;
    let node = any_other(cluster, &leader);
    for _ in 0..3 {
        set(cluster, &[&node], Life::PoweredOff)?;
        until_purged_past(cluster, &node)?;
        let before = mark(cluster, &node, "snapshot_installed");
        set(cluster, &[&node], Life::Runs)?;
        until_installed(cluster, &node, before)?;
        let more = cluster.rng.below(40);
        for _ in 0..more {
            cluster.step()?;
        }
        cycle(cluster, &[&node], Life::PoweredOff, secs(1))?;
        work_goes_on(cluster)?;
    }
    repair_and_verify(cluster)
}

/// Makes backups while nodes fail. Each complete backup must contain everything that was acknowledged before it was
/// requested, and it must be possible to restore it.
fn backup_during_faults(cluster: &mut Cluster) -> Result<(), Failure> {
    boot(cluster)?;
    let mut complete = 0;
    for round in 0..6 {
        cluster.run_for(secs(2))?;
        let leader = a_leader(cluster)?;
        let acknowledged = cluster.acknowledged_index();
        let number = cluster.order(Order::Backup);
        let wait = cluster.rng.duration(ms(0), ms(120));
        cluster.run_for(wait)?;
        let follower = any_other(cluster, &leader);
        match round % 3 {
            0 => cycle(cluster, &[leader], Life::Dead, secs(1))?,
            1 => cycle(cluster, &[follower], Life::PoweredOff, secs(2))?,
            _ => isolate(cluster, &leader),
        }
        cluster.run_for(secs(3))?;
        heal(cluster);
        cluster.run_until(Check::OrderIsAnswered, secs(60), |cluster| cluster.order_result(number).is_some())?;
        if let Some(Ok(OrderResult::Backup { log_index, bytes })) = cluster.order_result(number) {
            complete += 1;
            cluster.check_backup(log_index, &bytes, acknowledged)?;
        }
    }
    require("complete backups", 2 <= complete, cluster)?;
    repair_and_verify(cluster)
}
