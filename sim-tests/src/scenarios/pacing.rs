//! Failures while the leader delays the entries for a follower that commits do not wait for.

use super::Scenario;
use super::tools::*;
use crate::checks::Check;
use crate::cluster::{Cluster, Failure, Life, Setup};
use crate::plan::Load;

pub(super) const FAILURES_WHILE_A_FOLLOWER_LAGS: Scenario =
    Scenario { name: "failures_while_a_follower_lags", setup: busy_writers, run: failures_while_a_follower_lags };

/// Many appends, and few reads from followers.
fn busy_writers(setup: &mut Setup) {
    setup.nodes.checkpoint_entries = 2_000;
    (setup.nodes.sync_ms, setup.nodes.latency_ms_max) = (1, 3);
    setup.load = Load {
        impatient: 60,
        keyed: 0,
        producers: 1,
        careless: 0,
        guarded: 0,
        claimers: 0,
        readers: 0,
        tailers: 0,
        trimmers: 0,
        deleters: 0,
        changers: 0,
        large_one_in: 0,
        resp_one_in: 1,
        pause_max_ms: 200,
        ..Load::default()
    };
}

/// Waits until the leader begins a pause, and returns it.
fn pausing_leader(cluster: &mut Cluster) -> Result<String, Failure> {
    let before = marks(cluster, "replication_paused");
    wait_for(cluster, "a pause", secs(10), |cluster| before < marks(cluster, "replication_paused"))?;
    a_leader(cluster)
}

fn failures_while_a_follower_lags(cluster: &mut Cluster) -> Result<(), Failure> {
    let leader = boot(cluster)?;
    cluster.phase("each follower in turn is disconnected, and commits need the other one");
    for follower in others(cluster, &[&leader]) {
        pausing_leader(cluster)?;
        cut_from_nodes(cluster, &follower);
        cluster.run_for(ms(100))?;
        let before = marks(cluster, "replication_paused");
        cluster.run_for(ms(200))?;
        work_goes_on(cluster)?;
        ensure(
            Check::NeededFollowerIsNotPaused,
            "no further pause",
            before == marks(cluster, "replication_paused"),
            cluster,
        )?;
        heal(cluster);
    }
    cluster.phase("the leader loses power while only one follower has its last entries");
    let leader = pausing_leader(cluster)?;
    set(cluster, &[&leader], Life::PoweredOff)?;
    other_leader(cluster, &leader)?;
    work_goes_on(cluster)?;
    require("commands of several clients in one entry", 0 < marks(cluster, "commands_batched"), cluster)?;
    repair_and_verify(cluster)
}
