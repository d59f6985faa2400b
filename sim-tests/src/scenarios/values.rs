//! Values, expiry, blocking pops and scripts under faults.

use millstream_node::world::RpcKind;

use super::Scenario;
use super::tools::*;
use crate::checks::Check;
use crate::cluster::{Cluster, Failure, Life, Setup};
use crate::disk::{Area, DiskFault};
use crate::plan::{ClockFault, Load};
use crate::rpc::{RpcEffect, RpcFault};
use crate::workload::{Order, OrderResult};

pub(super) const LEADERS_FAIL: Scenario =
    Scenario { name: "leaders_fail_under_values", setup: values, run: leaders_fail };
pub(super) const WITHOUT_ANSWER: Scenario =
    Scenario { name: "pops_and_scripts_without_answer", setup: values, run: without_answer };
pub(super) const CLOCKS_DIFFER: Scenario =
    Scenario { name: "keys_expire_while_clocks_differ", setup: values, run: clocks_differ };
pub(super) const LATE_COMMITS: Scenario =
    Scenario { name: "scripts_after_late_commits", setup: short_calls, run: late_commits };
pub(super) const SCRIPTS_AHEAD: Scenario =
    Scenario { name: "scripts_run_ahead_under_faults", setup: only_scripts, run: scripts_ahead };
pub(super) const LARGE_SCRIPTS: Scenario =
    Scenario { name: "large_scripts_while_leaders_fail", setup: small_parts, run: large_scripts };
pub(super) const CHECKPOINT_TOO_LARGE: Scenario =
    Scenario { name: "checkpoint_larger_than_the_free_space", setup: little_memory, run: checkpoint_too_large };

/// Few clients of streams, so that the run is short. Their commands share log entries with scripts.
pub(super) fn values(setup: &mut Setup) {
    short_log(setup);
    setup.nodes.checkpoint_entries = 150;
    let load = Load { producers: 1, consumers: 1, small_streams: 0, pause_max_ms: 200, ..Load::default() };
    let load = Load { keyed: 0, careless: 0, guarded: 0, claimers: 0, readers: 0, tailers: 0, ..load };
    let load = Load { trimmers: 0, deleters: 0, changers: 0, leave_one_in: 0, hurry_one_in: 0, ..load };
    setup.load = Load { resp_one_in: 1, value_clients: 3, value_pause_max_ms: 80, ..load };
}

fn only_scripts(setup: &mut Setup) {
    values(setup);
    setup.load =
        Load { only_transfers: true, value_clients: 5, value_pause_max_ms: 2, pause_max_ms: 600, ..setup.load.clone() };
}

fn short_calls(setup: &mut Setup) {
    values(setup);
    setup.nodes.call_time_max_ms = 400;
}

/// The effects of a transfer take more log entries than a node applies at once, and checkpoints are frequent.
fn small_parts(setup: &mut Setup) {
    values(setup);
    setup.nodes.part_bytes = 2;
    setup.load.value_pause_max_ms = 250;
    setup.nodes.checkpoint_entries = 40;
}

fn little_memory(setup: &mut Setup) {
    values(setup);
    setup.nodes.reserve_bytes = 512 << 10;
    (setup.nodes.dirty_bytes, setup.nodes.dirty_bytes_max) = (128 << 10, 512 << 10);
}

/// Fails unless the clients have reached each of these marks.
pub(super) fn require_marks(cluster: &Cluster, names: &[&str]) -> Result<(), Failure> {
    let counts = cluster.marks().counts();
    names.iter().try_for_each(|name| require(name, counts.contains_key(*name), cluster))
}

/// Leaders are killed, lose power and are isolated while locks are held, pops wait and scripts run. A follower gets the values in
/// a snapshot, and a backup must have them.
fn leaders_fail(cluster: &mut Cluster) -> Result<(), Failure> {
    boot(cluster)?;
    for life in [Life::Dead, Life::PoweredOff, Life::Runs] {
        let leader = a_leader(cluster)?;
        match life {
            Life::Runs => cut_from_nodes(cluster, &leader),
            life => set(cluster, &[&leader], life)?,
        }
        other_leader(cluster, &leader)?;
        cluster.run_for(secs(1))?;
        heal(cluster);
        set(cluster, &[&leader], Life::Runs)?;
        cluster.run_for(secs(2))?;
    }
    let leader = a_leader(cluster)?;
    let follower = any_other(cluster, &leader);
    let installed = mark(cluster, &follower, "snapshot_installed");
    fall_behind(cluster, &follower)?;
    heal(cluster);
    cluster.run_until(Check::NodesCatchUp, secs(30), |cluster| {
        installed < mark(cluster, &follower, "snapshot_installed")
    })?;
    let acknowledged = cluster.acknowledged_index();
    if let OrderResult::Backup { log_index, bytes } = done(cluster, Order::Backup)? {
        cluster.check_backup(log_index, &bytes, acknowledged)?;
    }
    require_marks(
        cluster,
        &["lock_acquired", "element_popped", "pop_timed_out", "message_received", "watched_key_replaced"],
    )?;
    repair_and_verify(cluster)
}

/// Leaders fail between the parts of a command, and nodes start from checkpoints that were due between them.
fn large_scripts(cluster: &mut Cluster) -> Result<(), Failure> {
    boot(cluster)?;
    for life in [Life::Dead, Life::PoweredOff, Life::Dead, Life::PoweredOff] {
        cluster.run_for(secs(2))?;
        let leader = a_leader(cluster)?;
        cycle(cluster, &others(cluster, &[&leader])[..1], life, secs(1))?;
        cluster.run_for(secs(1))?;
        let leader = a_leader(cluster)?;
        set(cluster, &[&leader], life)?;
        other_leader(cluster, &leader)?;
        set(cluster, &[&leader], Life::Runs)?;
    }
    require("commands in parts", 50 < marks(cluster, "command_in_parts"), cluster)?;
    require_marks(cluster, &["script_stopped"])?;
    repair_and_verify(cluster)
}

/// Followers repeat pops and scripts whose responses were lost, or whose first attempts arrive late.
fn without_answer(cluster: &mut Cluster) -> Result<(), Failure> {
    boot(cluster)?;
    let before = marks(cluster, "asked_again");
    for (effect, time) in [(RpcEffect::DropAnswer, secs(6)), (RpcEffect::Replay { min_ms: 100, max_ms: 900 }, secs(12))]
    {
        cluster.nemesis(format_args!("{effect:?} for the commands of followers"));
        cluster.rpc().inject(RpcFault { from: None, to: None, kinds: vec![RpcKind::Execute], one_in: 2, effect });
        cluster.run_for(time)?;
        cluster.rpc().clear();
    }
    require("repeated commands", before + 20 < marks(cluster, "asked_again"), cluster)?;
    // Whether the answer to an empty pop is lost depends on chance, so the first fault continues if necessary.
    let effect = RpcEffect::DropAnswer;
    cluster.rpc().inject(RpcFault { from: None, to: None, kinds: vec![RpcKind::Execute], one_in: 2, effect });
    wait_for(cluster, "a pop whose request id was used up", secs(90), |cluster| {
        0 < marks(cluster, "late_delivery_ruled_out")
    })?;
    cluster.rpc().clear();
    repair_and_verify(cluster)
}

/// The clocks of the followers are ahead, so keys seem to expire there first. Then a node with such a clock leads.
///
/// This found that WATCH took a key for missing by the clock of the client's node. A read still returned the value, and the
/// transaction was executed although the key had expired in between.
fn clocks_differ(cluster: &mut Cluster) -> Result<(), Failure> {
    let leader = boot(cluster)?;
    for (follower, ms) in others(cluster, &[&leader]).iter().zip([150, 2_000]) {
        cluster.nemesis(format_args!("{follower}'s clock jumps by {ms} ms"));
        cluster.clock(follower).begin(1, ClockFault::Jump { ms });
    }
    cluster.run_for(secs(10))?;
    set(cluster, &[&leader], Life::Dead)?;
    other_leader(cluster, &leader)?;
    set(cluster, &[&leader], Life::Runs)?;
    cluster.run_for(secs(2))?;
    require("keys that timers have deleted", 0 < marks(cluster, "key_expired"), cluster)?;
    require_marks(cluster, &["watched_key_changed", "watched_key_replaced"])?;
    repair_and_verify(cluster)
}

/// Slow disks commit entries after the leader has stopped waiting for them, so its next scripts run on an outdated state.
fn late_commits(cluster: &mut Cluster) -> Result<(), Failure> {
    boot(cluster)?;
    cluster.nemesis(format_args!("the disks of all nodes are slow"));
    cluster.nodes().iter().for_each(|node| cluster.disk(node).inject(DiskFault::Stall { ms: 900, area: Area::Log }));
    cluster.run_for(secs(5))?;
    require("scripts on an outdated state", cluster.witness().has_outdated_scripts(), cluster)?;
    repair_and_verify(cluster)
}

/// Scripts run while earlier ones are committed. Meanwhile requests arrive twice, and leaders fail.
fn scripts_ahead(cluster: &mut Cluster) -> Result<(), Failure> {
    boot(cluster)?;
    let effect = RpcEffect::Replay { min_ms: 1, max_ms: 20 };
    cluster.rpc().inject(RpcFault { from: None, to: None, kinds: vec![RpcKind::Execute], one_in: 8, effect });
    for life in [Life::PoweredOff, Life::Runs] {
        let before = marks(cluster, "scripts_ran_ahead");
        wait_for(cluster, "scripts that run ahead", secs(180), |cluster| {
            before + 5 < marks(cluster, "scripts_ran_ahead")
        })?;
        let leader = a_leader(cluster)?;
        match life {
            Life::Runs => cut_from_nodes(cluster, &leader),
            life => set(cluster, &[&leader], life)?,
        }
        other_leader(cluster, &leader)?;
        heal(cluster);
        set(cluster, &[&leader], Life::Runs)?;
    }
    repair_and_verify(cluster)
}

/// A short command creates a string for which only the leader has space. The followers cannot write their checkpoints, and are beyond
/// the limit of backpressure. A deletion must end this, although no disk gets more space.
fn checkpoint_too_large(cluster: &mut Cluster) -> Result<(), Failure> {
    let leader = boot(cluster)?;
    let followers = others(cluster, &[&leader]);
    for node in &followers {
        cluster.nemesis(format_args!("{node} has no room for the string"));
        cluster.disk(node).inject(DiskFault::Full { bytes_left: 2 << 20 });
    }
    done(cluster, Order::Redis("SETRANGE large 1500000 x"))?;
    wait_for(cluster, "checkpoints wait, and writes are refused", secs(20), |cluster| {
        followers.iter().all(|node| 1 < mark(cluster, node, "checkpoint_refused"))
            && 0 < marks(cluster, "disk_full_refused")
    })?;
    let written = |cluster: &Cluster, node: &str| mark(cluster, node, "checkpoint_written");
    let before: Vec<_> = followers.iter().map(|node| written(cluster, node)).collect();
    done(cluster, Order::Redis("DEL large"))?;
    cluster.run_until(Check::ServiceReturns, secs(20), |cluster| {
        followers.iter().zip(&before).all(|(node, before)| *before < written(cluster, node))
    })?;
    work_goes_on(cluster)?;
    // The rows that have waited must be in those checkpoints.
    cycle(cluster, &followers, Life::PoweredOff, secs(1))?;
    repair_and_verify(cluster)
}
