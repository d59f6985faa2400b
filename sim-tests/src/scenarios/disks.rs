//! Disks that fail, are full or slow, return wrong data, or lose power at critical times.

use super::Scenario;
use super::tools::*;
use crate::checks::Check;
use crate::cluster::{Cluster, Failure, Life, Setup};
use crate::disk::{Area, DiskFault, Step};
use crate::history::Tally;
use crate::plan::EnginePlan;

pub(super) const SYNC_FAILS_ON_THE_LEADER: Scenario =
    Scenario { name: "sync_fails_on_the_leader", setup: coarse, run: |cluster| sync_fails(cluster, true) };
pub(super) const SYNC_FAILS_ON_A_FOLLOWER: Scenario =
    Scenario { name: "sync_fails_on_a_follower", setup: coarse, run: |cluster| sync_fails(cluster, false) };
pub(super) const FULL_ON_THE_LEADER: Scenario =
    Scenario { name: "disk_full_on_the_leader_and_back", setup: with_reserve, run: |cluster| full(cluster, false) };
pub(super) const FULL_ON_ALL: Scenario =
    Scenario { name: "disk_full_on_all_and_back", setup: with_reserve, run: |cluster| full(cluster, true) };
pub(super) const FULL_FOR_LONG: Scenario =
    Scenario { name: "disk_full_for_long_during_an_election", setup: many_heartbeats, run: full_for_long };
pub(super) const STALLED_ON_THE_LEADER: Scenario =
    Scenario { name: "disk_stalls_on_the_leader", setup: coarse, run: stalled };
pub(super) const POWER_LOSS_DURING_CHECKPOINTS: Scenario = Scenario {
    name: "power_loss_of_all_during_checkpoints_under_trimming",
    setup: many_checkpoints,
    run: power_loss_during_checkpoints,
};
pub(super) const CRASH_BEFORE_DIRECTORY_SYNC: Scenario = Scenario {
    name: "crash_between_rename_and_directory_sync",
    setup: many_checkpoints,
    run: crash_before_directory_sync,
};
pub(super) const BITS_FLIPPED_ON_A_FOLLOWER: Scenario =
    Scenario { name: "bits_flipped_on_a_follower", setup: short_log, run: bits_flipped };
pub(super) const POWER_CUTS_UNDER_REDB: Scenario =
    Scenario { name: "power_cuts_under_redb", setup: redb, run: power_cuts_under_redb };
pub(super) const BACKPRESSURE_ENDS: Scenario =
    Scenario { name: "backpressure_ends_after_each_checkpoint", setup: little_memory, run: backpressure_ends };

fn with_reserve(setup: &mut Setup) {
    coarse(setup);
    setup.nodes.reserve_bytes = 4 << 20;
}

/// Six times as many heartbeats as usual. No checkpoints, so only the log notices that the disk is full.
fn many_heartbeats(setup: &mut Setup) {
    coarse(setup);
    setup.nodes.segment_bytes = 16 << 10;
    setup.nodes.checkpoint_entries = 1_000_000;
    (setup.nodes.dirty_bytes, setup.nodes.dirty_bytes_max) = (64 << 20, 128 << 20);
    setup.nodes.latency_ms_max = 4;
    setup.nodes.heartbeat_ms = 25;
}

fn many_checkpoints(setup: &mut Setup) {
    short_log(setup);
    setup.load.trimmers = 4;
    setup.load.deleters = 2;
}

/// Each checkpoint is as large as the limit on changed state, so it causes backpressure until it is stored.
fn little_memory(setup: &mut Setup) {
    coarse(setup);
    (setup.nodes.dirty_bytes, setup.nodes.dirty_bytes_max) = (32 << 10, 32 << 10);
}

fn backpressure_ends(cluster: &mut Cluster) -> Result<(), Failure> {
    boot(cluster)?;
    cluster.run_for(secs(5))?;
    require("backpressure", 0 < marks(cluster, "writes_throttled"), cluster)?;
    repair_and_verify(cluster)
}

fn redb(setup: &mut Setup) {
    short_log(setup);
    setup.nodes.engine = EnginePlan::Redb;
}

/// A sync fails: its data is lost, but can still be read. The node must stop using it.
fn sync_fails(cluster: &mut Cluster, leads: bool) -> Result<(), Failure> {
    boot(cluster)?;
    let mut ended = 0;
    for _ in 0..4 {
        let leader = a_leader(cluster)?;
        let node = if leads { leader } else { any_other(cluster, &leader) };
        let before = cluster.disk(&node).counters().syncs_failed;
        let until = cluster.elapsed() + secs(30);
        cluster.expect_stop(&node, until);
        let nth = 1 + cluster.rng.below(6);
        cluster.nemesis(format_args!("sync {nth} of {node} is to fail"));
        cluster.disk(&node).inject(DiskFault::FailSync { nth });
        let failed = steps_until(cluster, secs(10), |cluster| before < cluster.disk(&node).counters().syncs_failed)?;
        require("a sync that fails", failed, cluster)?;
        cluster.run_for(secs(1))?;
        cluster.disk(&node).clear_faults();
        let stopped = cluster.take_stopped();
        ended += stopped.len();
        if !stopped.is_empty() {
            let life = if cluster.rng.one_in(2) { Life::PoweredOff } else { Life::Dead };
            cycle(cluster, &[&node], life, secs(3))?;
        }
        cluster.run_for(secs(4))?;
        a_leader(cluster)?;
        work_goes_on(cluster)?;
    }
    ensure(Check::FailedSyncStopsNode, "a node that stops because a sync failed", 0 < ended, cluster)?;
    repair_and_verify(cluster)
}

/// Disks are full except for a reserve. A node must refuse commands that add data, process others, and accept all again
/// when space is free.
///
/// This found a node that stopped because its garbage collection treated a full disk as a failure of the store. It now
/// waits for free space, as checkpoints do.
fn full(cluster: &mut Cluster, all: bool) -> Result<(), Failure> {
    boot(cluster)?;
    for _ in 0..2 {
        let nodes = if all { cluster.nodes() } else { vec![a_leader(cluster)?] };
        let refused = marks(cluster, "disk_full_refused");
        for node in &nodes {
            // Writes stop when a majority has less than the reserve. A leader alone continues until less than a quarter
            // of it is left. A node frees more than 1 MiB by itself, which must not take it above the reserve.
            let least = if all { 2 << 20 } else { 1 << 20 };
            let bytes_left = least + cluster.rng.below(512 << 10);
            cluster.nemesis(format_args!("{node} has room for {bytes_left} bytes"));
            cluster.disk(node).inject(DiskFault::Full { bytes_left });
        }
        let has_reacted = |cluster: &Cluster| {
            let moved = cluster.leader().is_some_and(|leader| !nodes.contains(&leader));
            refused < marks(cluster, "disk_full_refused") || moved
        };
        // The entries of the clients compress so well that the store may not fill that room.
        if !all && !steps_until(cluster, secs(10), has_reacted)? {
            cluster.nemesis(format_args!("another program takes most of that room"));
            nodes.iter().for_each(|node| cluster.disk(node).inject(DiskFault::Full { bytes_left: 256 << 10 }));
        }
        cluster.run_until(Check::FullDisksRefuseWrites, secs(20), has_reacted)?;
        let before = cluster.tally();
        cluster.run_until(Check::FullDisksServeReads, secs(10), |cluster| {
            let Tally { read, acknowledged, .. } = cluster.tally();
            before.read < read && before.acknowledged < acknowledged
        })?;
        if all {
            let appended = cluster.tally().appended;
            let refused = marks(cluster, "disk_full_refused");
            cluster.run_for(secs(5))?;
            ensure(
                Check::FullDisksRefuseWrites,
                "writes that are still refused",
                refused < marks(cluster, "disk_full_refused"),
                cluster,
            )?;
            ensure(Check::FullDisksRefuseWrites, "no appends", cluster.tally().appended == appended, cluster)?;
        } else {
            cluster.run_for(secs(5))?;
            // The other nodes have free space. If the leader has none at all, another node takes over.
            work_goes_on(cluster)?;
        }
        cluster.phase("the disks have room again");
        nodes.iter().for_each(|node| cluster.disk(node).clear_faults());
        cluster.run_for(secs(5))?;
        work_goes_on(cluster)?;
    }
    repair_and_verify(cluster)
}

/// The leader is killed while the other disks are completely full, so the votes for the next one wait for space.
/// openraft's timers must not fill the queue that it needs after it has saved a vote.
fn full_for_long(cluster: &mut Cluster) -> Result<(), Failure> {
    let leader = boot(cluster)?;
    let rest = others(cluster, &[&leader]);
    for node in &rest {
        cluster.nemesis(format_args!("{node} has no room"));
        cluster.disk(node).inject(DiskFault::Full { bytes_left: 0 });
    }
    wait_for(cluster, "the logs wait for room", secs(20), |cluster| {
        rest.iter().all(|node| 0 < mark(cluster, node, "log_waits_for_room"))
    })?;
    set(cluster, &[&leader], Life::Dead)?;
    // 65,536 ticks and some more.
    cluster.run_for(secs(345))?;
    cluster.phase("the disks have room again");
    rest.iter().for_each(|node| cluster.disk(node).clear_faults());
    a_leader(cluster)?;
    work_goes_on(cluster)?;
    repair_and_verify(cluster)
}

/// Each sync of the leader takes longer than an election timeout, for some seconds.
fn stalled(cluster: &mut Cluster) -> Result<(), Failure> {
    boot(cluster)?;
    for _ in 0..3 {
        let leader = a_leader(cluster)?;
        let before = cluster.disk(&leader).counters().stalls;
        let stall = 1_000 + cluster.rng.below(4_000);
        cluster.nemesis(format_args!("each sync of {leader} takes {stall} ms longer"));
        cluster.disk(&leader).inject(DiskFault::Stall { ms: stall, area: Area::Anywhere });
        cluster.run_for(secs(8))?;
        require("syncs that stall", before < cluster.disk(&leader).counters().stalls, cluster)?;
        cluster.disk(&leader).clear_faults();
        cluster.run_for(secs(3))?;
        a_leader(cluster)?;
        work_goes_on(cluster)?;
    }
    repair_and_verify(cluster)
}

/// All nodes lose power in the same step, while one of them writes a checkpoint.
fn power_loss_during_checkpoints(cluster: &mut Cluster) -> Result<(), Failure> {
    boot(cluster)?;
    let all = cluster.nodes();
    for round in 0..6 {
        // A checkpoint must not be ahead of the durable log, even if the log's disk is slow.
        let slow = round % 2 == 1;
        for node in all.iter().filter(|_| slow) {
            cluster.disk(node).inject(DiskFault::Stall { ms: 300, area: Area::Log });
        }
        for node in &all {
            let step = 1 + cluster.rng.below(8);
            cluster.disk(node).crash_in(Area::State, None, step);
        }
        let crashed = |cluster: &Cluster| all.iter().any(|node| cluster.disk(node).has_crashed());
        let came = steps_until(cluster, secs(20), crashed)?;
        require("an interrupted checkpoint", came, cluster)?;
        cluster.phase("all nodes lose their power during a checkpoint");
        cycle(cluster, &all, Life::PoweredOff, secs(2))?;
        all.iter().for_each(|node| cluster.disk(node).cancel_crash());
        all.iter().for_each(|node| cluster.disk(node).clear_faults());
        a_leader(cluster)?;
        cluster.run_for(secs(2))?;
        work_goes_on(cluster)?;
    }
    repair_and_verify(cluster)
}

/// A node loses power after renaming a file and before syncing the directory, so that the new name may be lost.
/// Alternates between log and state.
fn crash_before_directory_sync(cluster: &mut Cluster) -> Result<(), Failure> {
    boot(cluster)?;
    for (round, area) in [Area::Log, Area::State, Area::Log, Area::State, Area::Log].into_iter().enumerate() {
        let leader = a_leader(cluster)?;
        let node = if round % 2 == 0 { leader } else { any_other(cluster, &leader) };
        let nth = 1 + cluster.rng.below(3);
        cluster.disk(&node).crash_in(area, Some(Step::Rename), nth);
        let came = until_crash(cluster, &node, Life::PoweredOff, secs(60))?;
        require(&format!("a crash after a rename in {area:?}"), came, cluster)?;
        let powered_off = cluster.rng.duration(ms(50), secs(2));
        cluster.run_for(powered_off)?;
        set(cluster, &[&node], Life::Runs)?;
        a_leader(cluster)?;
        cluster.run_for(secs(2))?;
        work_goes_on(cluster)?;
    }
    repair_and_verify(cluster)
}

/// Flips bits on a follower's disk and restarts it: first in the log, then in the state, then anywhere. The node must
/// detect the damage before it serves reads or votes. It either stops with a message, or replaces the damaged data from
/// the other nodes. Then its disk is replaced.
fn bits_flipped(cluster: &mut Cluster) -> Result<(), Failure> {
    const NOTICED: [&str; 4] = ["state_suspect", "state_set_aside", "state_rebuilt", "snapshot_installed"];
    boot(cluster)?;
    for (id, area) in (4..).zip([Area::Log, Area::State, Area::Anywhere]) {
        let leader = a_leader(cluster)?;
        let node = any_other(cluster, &leader);
        let noticed = |cluster: &Cluster| NOTICED.iter().map(|name| mark(cluster, &node, name)).sum::<u64>();
        // Ensures that there is a log and a state.
        wait_for(cluster, "a checkpoint is written", secs(20), |c| 0 < mark(c, &node, "checkpoint_written"))?;
        cluster.nemesis(format_args!("bits of {node} are flipped in {area:?}"));
        cluster.expect_stop(&node, std::time::Duration::MAX);
        let (seed, before, changed) = (cluster.rng.next_u64(), noticed(cluster), bits(cluster, &node));
        // Enough bits to damage data that the node needs, and not only the end of the log.
        cluster.disk(&node).inject(DiskFault::FlipBits { count: 200, seed, area });
        require("flipped bits", changed < bits(cluster, &node), cluster)?;
        cycle(cluster, &[&node], Life::Dead, secs(1))?;
        cluster.run_for(secs(12))?;
        let words: Vec<_> = cluster.take_stopped().into_iter().filter(|(name, _)| *name == node).collect();
        match words.first() {
            Some((_, words)) => {
                cluster.phase(&format!("{node} has stopped: {words}"));
                cluster.marks().mark("stopped_by_damage");
            }
            None => {
                ensure(Check::DamageIsDetected, "detected damage", before < noticed(cluster), cluster)?;
                cluster.marks().mark("healed_damage");
                let all = cluster.nodes();
                cluster.run_until(Check::NodesAgreeOnLeader, secs(30), |cluster| cluster.agree(&all))?;
            }
        }
        super::membership::replace(cluster, &node, id)?;
    }
    repair_and_verify(cluster)
}

fn bits(cluster: &Cluster, node: &str) -> u64 {
    cluster.disk(node).counters().bits_flipped
}

/// All nodes lose power repeatedly, alternately during writes and within a transaction of the store.
fn power_cuts_under_redb(cluster: &mut Cluster) -> Result<(), Failure> {
    boot(cluster)?;
    let all = cluster.nodes();
    let lost =
        |cluster: &Cluster| cluster.disks().values().map(|disk| disk.writes_lost + disk.writes_torn).sum::<u64>();
    let before = lost(cluster);
    for round in 0..6 {
        if round % 2 == 0 {
            cluster.run_until_writing(&all, 2)?;
        } else {
            for node in &all {
                let step = 1 + cluster.rng.below(30);
                cluster.disk(node).crash_in(Area::State, None, step);
            }
            let crashed = |cluster: &Cluster| all.iter().any(|node| cluster.disk(node).has_crashed());
            let came = steps_until(cluster, secs(20), crashed)?;
            require("an interrupted transaction", came, cluster)?;
        }
        cycle(cluster, &all, Life::PoweredOff, secs(2))?;
        all.iter().for_each(|node| cluster.disk(node).cancel_crash());
        all.iter().for_each(|node| cluster.disk(node).clear_faults());
        a_leader(cluster)?;
        cluster.run_for(secs(2))?;
        work_goes_on(cluster)?;
    }
    require("lost writes", before < lost(cluster), cluster)?;
    repair_and_verify(cluster)
}
