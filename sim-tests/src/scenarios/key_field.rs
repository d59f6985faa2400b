//! [Racing conditional appends](crate::workload::aggregates) and compaction under partitions, and deletions that become final while nodes
//! crash.

use std::collections::BTreeSet;

use super::Scenario;
use super::tools::*;
use crate::checks::Check;
use crate::cluster::{Cluster, Failure, Life, Setup};
use crate::plan::Load;
use crate::workload::Order;

pub(super) const RACES: Scenario = Scenario { name: "conditional_appends_race", setup, run: partitions };
pub(super) const FINALIZATION: Scenario = Scenario { name: "deletions_become_final", setup, run: finalization };

const DELETED_TEXT: &[u8] = b"Zq7deletedXw3";

/// Few other clients, so that the run is short.
fn setup(setup: &mut Setup) {
    short_log(setup);
    let mut load = Load { aggregate_clients: Some(4), resp_one_in: 2, large_one_in: 0, ..Load::default() };
    (load.producers, load.consumers, load.claimers, load.readers, load.guarded) = (1, 1, 0, 0, 0);
    setup.load = Load { pause_max_ms: 300, ..load };
}

fn partitions(cluster: &mut Cluster) -> Result<(), Failure> {
    boot(cluster)?;
    for _ in 0..3 {
        cluster.phase("the leader is cut off from the other nodes, but not from the clients");
        let leader = a_leader(cluster)?;
        cut_from_nodes(cluster, &leader);
        other_leader(cluster, &leader)?;
        cluster.run_for(secs(4))?;
        heal(cluster);
        cluster.run_for(secs(2))?;
        let node = any_other(cluster, &leader);
        cycle(cluster, &[node], Life::PoweredOff, secs(1))?;
    }
    let calls = cluster.evidence().aggregates;
    let conditions: Vec<_> = calls.iter().filter_map(|call| Some((call.key, call.if_last_id?))).collect();
    let repeated = conditions.len() - BTreeSet::from_iter(&conditions).len();
    require("appends with the same condition", 10 <= repeated, cluster)?;
    repair_and_verify(cluster)
}

/// The durable files that have the deleted text.
fn files_with_text(cluster: &Cluster) -> Vec<String> {
    let mut found = Vec::new();
    for node in cluster.nodes() {
        for (path, bytes) in cluster.disk(&node).durable_files() {
            if bytes.windows(DELETED_TEXT.len()).any(|window| window == DELETED_TEXT) {
                found.push(format!("{node}: {}", path.display()));
            }
        }
    }
    found
}

fn finalization(cluster: &mut Cluster) -> Result<(), Failure> {
    boot(cluster)?;
    for request in ["XADD letters * text kept", "XKEYFIELD letters text", "XADD letters * text Zq7deletedXw3"] {
        done(cluster, Order::Redis(request))?;
    }
    cluster.run_for(secs(2))?;
    done(cluster, Order::Redis("XERASE letters Zq7deletedXw3"))?;
    require("files with the deleted text", !files_with_text(cluster).is_empty(), cluster)?;
    done(cluster, Order::FinalizeDeletions)?;
    for _ in 0..4 {
        let pause = cluster.rng.duration(ms(0), ms(1_500));
        cluster.run_for(pause)?;
        let node = any_other(cluster, "");
        cycle(cluster, &[node], Life::PoweredOff, secs(1))?;
    }
    done(cluster, Order::CheckDeletions)?;
    let files = files_with_text(cluster);
    ensure(Check::DeletionsAreFinal, &format!("no deleted text in {files:?}"), files.is_empty(), cluster)?;
    repair_and_verify(cluster)
}
