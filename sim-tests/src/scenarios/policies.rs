//! A group with a policy while leaders fail and disks are full.

use super::Scenario;
use super::tools::*;
use crate::checks::Check;
use crate::cluster::{Cluster, Failure, Life, Setup};
use crate::disk::DiskFault;

pub(super) const LEADER_FAILS_WITH_LEASES: Scenario =
    Scenario { name: "leader_fails_with_leases_and_dead_letters", setup: jobs, run: leader_fails };
pub(super) const LEADER_FAILS_WITH_ALL_OPTIONS: Scenario =
    Scenario { name: "leader_fails_with_all_options_of_a_policy", setup: all_options, run: leader_fails };
pub(super) const LEADER_FAILS_WITH_PLAIN_STUBS: Scenario =
    Scenario { name: "leader_fails_while_nodes_extend_leases", setup: plain_stubs, run: leader_fails };
pub(super) const SLOW_WORKER: Scenario =
    Scenario { name: "worker_outlasts_its_leases", setup: long_work, run: slow_worker };
pub(super) const FULL_DISKS: Scenario =
    Scenario { name: "leases_continue_while_disks_are_full", setup: backlog, run: full_disks };

/// Few other clients, so that the run is short.
fn jobs(setup: &mut Setup) {
    short_log(setup);
    let load = &mut setup.load;
    (load.job_workers, load.job_pause_max_ms) = (3, 150);
    load.has_job_options = false;
    (load.producers, load.consumers, load.claimers, load.readers, load.pause_max_ms) = (1, 1, 0, 0, 300);
}

/// Enough jobs that some wait for their turns.
fn all_options(setup: &mut Setup) {
    jobs(setup);
    setup.load.has_job_options = true;
    setup.load.job_producers = 2;
}

fn plain_stubs(setup: &mut Setup) {
    jobs(setup);
    setup.load.has_plain_stubs = true;
}

fn long_work(setup: &mut Setup) {
    all_options(setup);
    setup.load.job_work_max_ms = 1_600;
}

/// Jobs arrive faster than the workers finish them.
fn backlog(setup: &mut Setup) {
    jobs(setup);
    (setup.load.job_producers, setup.load.job_pause_max_ms) = (4, 10);
    setup.nodes.reserve_bytes = 4 << 20;
}

/// How often a worker got the confirmation for a rejected job. Its dead letter is due at the next tick of the timers.
fn rejected(cluster: &Cluster) -> u64 {
    cluster.marks().counts().get("job_rejected").copied().unwrap_or_default()
}

fn until_marked(cluster: &mut Cluster, check: Check, mark: &str) -> Result<(), Failure> {
    let before = marks(cluster, mark);
    let is_marked = steps_until(cluster, secs(30), |it| it.is_check_due() && before < marks(it, mark))?;
    ensure(check, mark, is_marked, cluster)
}

/// The leader fails while it moves a dead letter and other jobs are in flight. The next leader continues from its own timers.
fn leader_fails(cluster: &mut Cluster) -> Result<(), Failure> {
    boot(cluster)?;
    for life in [Life::Dead, Life::PoweredOff, Life::Dead] {
        let (leader, before) = (a_leader(cluster)?, rejected(cluster));
        let came = steps_until(cluster, secs(30), |cluster| before < rejected(cluster))?;
        require("a rejected job", came, cluster)?;
        set(cluster, &[&leader], life)?;
        other_leader(cluster, &leader)?;
        until_marked(cluster, Check::TimersFire, "lease_expired")?;
        until_marked(cluster, Check::TimersFire, "dead_letter_appended")?;
        set(cluster, &[&leader], Life::Runs)?;
        cluster.run_for(secs(2))?;
    }
    repair_and_verify(cluster)
}

/// A worker acknowledges and releases jobs after their leases have ended, when they wait for a retry or have another owner.
fn slow_worker(cluster: &mut Cluster) -> Result<(), Failure> {
    boot(cluster)?;
    cluster.run_for(secs(40))?;
    require("expired leases", 0 < marks(cluster, "lease_expired"), cluster)?;
    repair_and_verify(cluster)
}

/// Dead letters and scheduled jobs need space, so they wait. Leases and retries do not.
fn full_disks(cluster: &mut Cluster) -> Result<(), Failure> {
    boot(cluster)?;
    cluster.run_for(secs(3))?;
    cluster.phase("the disks are full except for a reserve");
    let nodes = cluster.nodes();
    nodes.iter().for_each(|node| cluster.disk(node).inject(DiskFault::Full { bytes_left: 3 << 20 }));
    until_marked(cluster, Check::FullDisksRefuseWrites, "disk_full_refused")?;
    // Appends that were admitted before are completed.
    cluster.run_for(ms(300))?;
    let appended = |cluster: &Cluster| marks(cluster, "dead_letter_appended") + marks(cluster, "scheduled_appended");
    let (appended_before, rejected_before) = (appended(cluster), rejected(cluster));
    wait_for(cluster, "a job is rejected", secs(30), |cluster| rejected_before < rejected(cluster))?;
    until_marked(cluster, Check::TimersFire, "lease_expired")?;
    ensure(Check::FullDisksRefuseWrites, "no appends by timers", appended(cluster) == appended_before, cluster)?;
    cluster.phase("the disks have free space again");
    nodes.iter().for_each(|node| cluster.disk(node).clear_faults());
    until_marked(cluster, Check::TimersFire, "dead_letter_appended")?;
    repair_and_verify(cluster)
}
