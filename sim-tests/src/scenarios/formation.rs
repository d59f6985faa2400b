//! Nodes without data that could form a second cluster.

use super::Scenario;
use super::tools::*;
use crate::checks::Check;
use crate::cluster::{Cluster, Failure, Life, failure};

pub(super) const TWO_EMPTY_NODES_BESIDE_THE_SURVIVOR: Scenario =
    Scenario { name: "two_empty_nodes_beside_the_survivor", setup: coarse, run: two_empty_nodes_beside_the_survivor };

/// A majority, with the node that forms the cluster.
const EMPTY: [&str; 2] = ["n1", "n2"];
const SURVIVOR: &str = "n3";

/// Two nodes start with empty data directories and their old configuration. They form no cluster, however long
/// they do not reach the third node.
fn two_empty_nodes_beside_the_survivor(cluster: &mut Cluster) -> Result<(), Failure> {
    boot(cluster)?;
    cluster.suspend_clients(true);
    cluster.run_for(secs(4))?;
    let formed = marks(cluster, "cluster_formed");

    let late = cluster.rng.duration(ms(500), secs(3));
    for (directory, cut_off) in [("reachable", ms(0)), ("late", late), ("unreachable", secs(20))] {
        cluster.phase("two empty nodes start beside the survivor");
        cut_from_nodes(cluster, SURVIVOR);
        restart_in(cluster, Some(directory))?;
        // They stop when the survivor tells them that their ids were used with other data.
        let until = cluster.elapsed() + cut_off + secs(10);
        EMPTY.iter().for_each(|node| cluster.expect_stop(node, until));
        cluster.run_for(cut_off)?;
        heal(cluster);
        cluster.run_for(until - cluster.elapsed())?;
        cluster.record_check(Check::NoSecondClusterIsFormed);
        if formed < marks(cluster, "cluster_formed") {
            return Err(failure(Check::NoSecondClusterIsFormed, cluster.describe()));
        }
        ensure(Check::DamageIsDetected, "two nodes that stop", cluster.take_stopped().len() == EMPTY.len(), cluster)?;
    }

    cluster.phase("the nodes get their data directories back");
    restart_in(cluster, None)?;
    cluster.suspend_clients(false);
    repair_and_verify(cluster)
}

fn restart_in(cluster: &mut Cluster, directory: Option<&str>) -> Result<(), Failure> {
    set(cluster, &EMPTY, Life::Dead)?;
    EMPTY.iter().for_each(|node| cluster.use_directory(node, directory));
    set(cluster, &EMPTY, Life::Runs)
}
