//! [Queues](crate::workload::queues) with each pair of options, while leaders and the object store fail. The witness checks them.

use super::Scenario;
use super::archive::boot_with_base;
use super::tools::*;
use crate::checks::Check;
use crate::cluster::{Cluster, Failure, Life, Setup};
use crate::plan::{Load, Queues};
use crate::workload::queues::COUNT;

pub(super) const LOCAL: Scenario = Scenario { name: "pairs_of_options", setup: local, run: leaders_fail };
pub(super) const OFFLOADED: Scenario =
    Scenario { name: "pairs_of_options_offloaded", setup: offloaded, run: store_and_leaders_fail };

/// Few other clients, so that the run is short.
fn load(queues: Queues) -> Load {
    let mut load = Load { queues: Some(queues), resp_one_in: 2, large_one_in: 0, pause_max_ms: 300, ..Load::default() };
    (load.producers, load.consumers, load.claimers, load.readers, load.guarded) = (1, 1, 0, 0, 0);
    load
}

fn local(setup: &mut Setup) {
    short_log(setup);
    setup.load = load(Queues::Local);
}

fn offloaded(setup: &mut Setup) {
    coarse(setup);
    setup.load = load(Queues::Offloaded);
    let nodes = &mut setup.nodes;
    (nodes.archive_window_ms, nodes.transfer_bytes_kept) = (3_600_000, 64 << 20);
    // The entries are large, and each checkpoint writes the whole state.
    (nodes.dirty_bytes, nodes.segment_bytes, nodes.tail_bytes_max) = (2 << 20, 1 << 20, 1 << 20);
}

fn client_marks(cluster: &Cluster, mark: &str) -> u64 {
    cluster.marks().counts().get(mark).copied().unwrap_or_default()
}

fn fail_over(cluster: &mut Cluster, life: Life) -> Result<(), Failure> {
    let leader = a_leader(cluster)?;
    set(cluster, &[&leader], life)?;
    other_leader(cluster, &leader)?;
    cluster.run_for(secs(1))?;
    set(cluster, &[&leader], Life::Runs)?;
    cluster.run_for(secs(3))
}

/// One leader fails while some queues still have their first policy, and one when none has.
fn change_policies_and_verify(cluster: &mut Cluster) -> Result<(), Failure> {
    fail_over(cluster, Life::Dead)?;
    let have_changed = |cluster: &Cluster| client_marks(cluster, "queue_policy_changed") == COUNT as u64;
    cluster.run_until(Check::QueuesKeepGuarantees, secs(120), have_changed)?;
    fail_over(cluster, Life::PoweredOff)?;
    ensure(Check::QueuesKeepGuarantees, "refused appends", 0 < client_marks(cluster, "queue_full"), cluster)?;
    repair_and_verify(cluster)
}

fn leaders_fail(cluster: &mut Cluster) -> Result<(), Failure> {
    boot(cluster)?;
    cluster.run_for(secs(4))?;
    change_policies_and_verify(cluster)
}

fn store_and_leaders_fail(cluster: &mut Cluster) -> Result<(), Failure> {
    boot_with_base(cluster)?;
    wait_for(cluster, "backlogs are offloaded and return", secs(60), |cluster| {
        8 * COUNT as u64 <= marks(cluster, "offload_uploaded") && 0 < marks(cluster, "offload_loaded")
    })?;
    cluster.phase("the object store is down");
    cluster.objects().set_down(true);
    cluster.run_for(secs(6))?;
    cluster.objects().set_down(false);
    change_policies_and_verify(cluster)
}
