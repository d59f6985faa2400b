//! The switch to a standby, its release, and the restore of a whole cluster.

use futures::future::RemoteHandle;
use millstream_client::proto::admin::{ReleaseRequest, Released};
use millstream_client::{Client, Error};
use millstream_node::config::{RestoreOptions, RestorePoint};
use millstream_node::replica::HoldKind;

use super::Scenario;
use super::tools::*;
use super::two_sites::{Switching, TwoSites, setup};
use crate::checks::Check;
use crate::cluster::{Cluster, Failure, Life};

pub(super) const SWITCH_WITH_CRASHES: Scenario =
    Scenario { name: "switch_with_crashes", setup, run: switch_with_crashes };
pub(super) const SWITCH_AND_ABORT: Scenario = Scenario { name: "switch_and_abort", setup, run: switch_and_abort };
pub(super) const CONCURRENT_RELEASES: Scenario =
    Scenario { name: "concurrent_releases", setup, run: concurrent_releases };
pub(super) const RESTORE_WITH_CRASHES: Scenario =
    Scenario { name: "restore_with_crashes", setup, run: restore_with_crashes };

/// The steps of the command, after its first wait for the standby.
const STOP: u64 = 2;
const CATCH_UP: u64 = 3;
const HAND_OVER: u64 = 4;
const TAKE_OVER: u64 = 5;

/// Runs a switch until it has begun this step, and the nodes of the standby have written this many records of their agreement.
fn switch_until(sites: &mut TwoSites, step: u64, records: u64) -> Result<Switching, Failure> {
    sites.cluster.phase(&format!("a switch runs up to step {step}, record {records}"));
    let records = records + marks(sites.cluster, "release_recorded");
    let switching = sites.begin_switch();
    sites.until(Check::SwitchCompletes, |sites| {
        (step <= switching.steps.get() && records <= marks(sites.cluster, "release_recorded")).then_some(())
    })?;
    Ok(switching)
}

pub(super) fn cut_power(sites: &mut TwoSites, nodes: &[&str]) -> Result<(), Failure> {
    set(sites.cluster, nodes, Life::PoweredOff)?;
    let time = sites.cluster.rng.duration(ms(100), secs(4));
    sites.run_for(time)?;
    set(sites.cluster, nodes, Life::Runs)
}

pub(super) fn release(sites: &mut TwoSites, nodes: &[&str]) -> RemoteHandle<Result<Released, Error>> {
    let options = sites.cluster.site_client(nodes);
    sites.cluster.spawn_client(async move { Client::connect(options)?.archive(ReleaseRequest {}, |_| {}).await })
}

/// The sites exchange their roles again and again. Each time, the command, a node or a site crashes at a later step.
fn switch_with_crashes(cluster: &mut Cluster) -> Result<(), Failure> {
    let mut sites = TwoSites::start(cluster)?;
    sites.start_standby()?;
    let switching = sites.begin_switch();
    let pause = sites.complete_switch(switching)?.pause;
    ensure(
        Check::SwitchCompletes,
        &format!("a pause of 5 s at most, not {pause:?}"),
        pause.is_some_and(|it| it <= secs(5)),
        sites.cluster,
    )?;
    let old = sites.second;
    cut_power(&mut sites, &old)?;
    sites.run_for(secs(12))?;
    for node in old {
        sites.cluster.configure_archive(node, |options| options.source = options.store.clone());
    }
    cut_power(&mut sites, &old)?;

    // Each of the three nodes records its promise, its acceptance, and the choice.
    for (step, records) in
        [(STOP, 0), (CATCH_UP, 0), (HAND_OVER, 0), (TAKE_OVER, 0), (TAKE_OVER, 1), (TAKE_OVER, 4), (TAKE_OVER, 7)]
    {
        sites.check_jobs(Check::SwitchLosesNothing)?;
        sites.standby_follows()?;
        for node in [sites.first, sites.second].concat() {
            sites.cluster.disk(node).cancel_crash();
        }
        sites.run_for(secs(3))?;
        sites.crashes_conversions = sites.cluster.rng.one_in(2);
        let switching = switch_until(&mut sites, step, records)?;
        let delay = sites.cluster.rng.duration(ms(0), ms(30));
        sites.run_for(delay)?;
        let switching = sites.cluster.rng.one_in(2).then_some(switching);
        let site = if step == STOP || step == HAND_OVER { sites.first } else { sites.second };
        let victims = match sites.cluster.rng.below(5) as usize {
            node @ 0..3 => vec![site[node]],
            3 => site.to_vec(),
            _ => [sites.first, sites.second].concat(),
        };
        cut_power(&mut sites, &victims)?;
        let switching = switching.unwrap_or_else(|| sites.begin_switch());
        sites.complete_switch(switching)?;
    }
    sites.check_jobs(Check::SwitchLosesNothing)?;
    sites.standby_follows()?;
    sites.finish()
}

/// The operator and the command abort a switch, and an abort comes too late. One node of the standby is down meanwhile.
fn switch_and_abort(cluster: &mut Cluster) -> Result<(), Failure> {
    let mut sites = TwoSites::start(cluster)?;
    sites.start_standby()?;
    let (first, absent) = (sites.first, sites.second[sites.cluster.rng.below(3) as usize]);
    set(sites.cluster, &[absent], Life::Dead)?;

    drop(switch_until(&mut sites, CATCH_UP, 0)?);
    let abort = release(&mut sites, &first);
    let is_aborted = sites.join(abort)?.is_ok_and(|released| released.was_held);
    ensure(Check::ServiceReturns, "an interrupted switch can be aborted", is_aborted, sites.cluster)?;
    sites.writes_go_on()?;

    let switching = switch_until(&mut sites, STOP, 0)?;
    sites.cluster.objects().set_down(true);
    let is_aborted = matches!(sites.join(switching.result)?, Ok(Err(error)) if !error.may_be_stopped);
    ensure(Check::SwitchLosesNothing, "a switch without the archive aborts itself", is_aborted, sites.cluster)?;
    sites.writes_go_on()?;
    sites.cluster.objects().set_down(false);

    let switching = switch_until(&mut sites, TAKE_OVER, 0)?;
    // The new cluster needs nothing more from the archive.
    sites.cluster.objects().set_down(true);
    let abort = release(&mut sites, &first);
    // The producers notice it if the first site accepts writes again.
    let _ = sites.join(abort)?;
    sites.complete_switch(switching)?;
    sites.run_for(secs(3))?;
    set(sites.cluster, &[absent], Life::Runs)?;
    sites.check_jobs(Check::SwitchLosesNothing)?;
    sites.finish()
}

/// The first site and its archive are lost while the nodes of the standby differ. Each of them is then released at the same time.
fn concurrent_releases(cluster: &mut Cluster) -> Result<(), Failure> {
    let mut sites = TwoSites::start(cluster)?;
    sites.start_standby()?;
    let [behind, crashing] = [(); 2].map(|()| sites.second[sites.cluster.rng.below(3) as usize]);
    set(sites.cluster, &[behind], Life::Dead)?;
    sites.writes_go_on()?;
    lose_first_site(&mut sites)?;
    sites.cluster.objects().set_down(true);
    set(sites.cluster, &[behind], Life::Runs)?;
    sites.run_for(secs(1))?;
    let _releases = sites.first.map(|node| release(&mut sites, &[node]));
    let records = 1 + sites.cluster.rng.below(7);
    sites.until(Check::SwitchCompletes, |sites| (records <= marks(sites.cluster, "release_recorded")).then_some(()))?;
    cut_power(&mut sites, &[crashing])?;
    sites.start_producers();
    sites.check_jobs(Check::SwitchLosesNothing)?;
    sites.finish()
}

/// Switches the first site off when the archive has all its writes.
pub(super) fn lose_first_site(sites: &mut TwoSites) -> Result<(), Failure> {
    sites.stop_producers();
    sites.run_for(secs(5))?;
    (sites.first, sites.second) = (sites.second, sites.first);
    set(sites.cluster, &sites.second, Life::PoweredOff)
}

/// Starts the first site with empty nodes that restore the end of the archive.
pub(super) fn start_restore(sites: &mut TwoSites) -> Result<(), Failure> {
    sites.cluster.start_site(&sites.first, |options| {
        options.restore = options.store.clone().map(|store| RestoreOptions { store, point: RestorePoint::Latest });
    })
}

/// Empty nodes restore the archive. They lose their power at ever later steps, and one stays away for some time.
fn restore_with_crashes(cluster: &mut Cluster) -> Result<(), Failure> {
    let mut sites = TwoSites::start(cluster)?;
    lose_first_site(&mut sites)?;
    let nodes @ [restorer, _, late] = sites.first;
    start_restore(&mut sites)?;
    sites.start_producers();
    let is_forming = |cluster: &Cluster| cluster.archive_view(restorer).hold == Some(HoldKind::Forming);
    let mut nth = 0;
    while !is_forming(sites.cluster) {
        nth += 1 + sites.cluster.rng.below(8);
        sites.cluster.disk(restorer).crash_at(nth);
        let has_ended = steps_until(sites.cluster, secs(30), |it| it.disk(restorer).has_crashed() || is_forming(it))?;
        ensure(Check::RestoreCompletes, "the restore makes progress", has_ended, sites.cluster)?;
        set(sites.cluster, &[restorer], Life::PoweredOff)?;
        sites.cluster.disk(restorer).cancel_crash();
        set(sites.cluster, &[restorer], Life::Runs)?;
    }
    set(sites.cluster, &[late], Life::PoweredOff)?;
    sites.run_for(secs(10))?;
    ensure(
        Check::RestoreCompletes,
        "the cluster waits for its third member",
        is_forming(sites.cluster),
        sites.cluster,
    )?;
    set(sites.cluster, &[late], Life::Runs)?;
    sites.check_jobs(Check::RestoreCompletes)?;
    cut_power(&mut sites, &nodes)?;
    sites.check_jobs(Check::RestoreCompletes)?;
    sites.finish()
}
