//! Only one cluster accepts the writes of an application, and its archive gets all of them.

use millstream_client::proto::admin::AcceptableProblem;
use millstream_client::{Append, Client};
use millstream_node::replica::HoldKind;

use super::Scenario;
use super::sites::{cut_power, lose_first_site, release, start_restore};
use super::tools::*;
use super::two_sites::{Site, TwoSites, setup};
use crate::checks::Check;
use crate::cluster::{Cluster, Failure, Life, SITE_STREAM};

pub(super) const FIRST_SITE_RETURNS: Scenario = Scenario { name: "first_site_returns", setup, run: first_site_returns };
pub(super) const EMPTY_SITE: Scenario = Scenario { name: "empty_site_beside_the_archive", setup, run: empty_site };
pub(super) const COPY_ELSEWHERE: Scenario = Scenario { name: "copy_at_another_address", setup, run: copy_elsewhere };
pub(super) const CLEAN_STOP: Scenario = Scenario { name: "clean_stop_under_load", setup, run: clean_stop };

fn until_held(sites: &mut TwoSites, check: Check, site: Site, kind: HoldKind) -> Result<(), Failure> {
    sites
        .until(check, |sites| site.iter().all(|node| sites.cluster.archive_view(node).hold == Some(kind)).then_some(()))
}

fn accept(sites: &mut TwoSites, nodes: &[&str], problem: AcceptableProblem) -> Result<(), Failure> {
    let options = sites.cluster.site_client(nodes);
    let call = sites.cluster.spawn_client(async move { Client::connect(options)?.accept_problem(problem).await });
    let is_accepted = sites.join(call)? == Ok(true);
    ensure(Check::ReportEndsWithItsCause, "the problem can be accepted", is_accepted, sites.cluster)
}

/// The first site returns after the promotion of its standby, while producers try to write to both.
fn first_site_returns(cluster: &mut Cluster) -> Result<(), Failure> {
    let mut sites = TwoSites::start(cluster)?;
    sites.start_standby()?;
    lose_first_site(&mut sites)?;
    let (promoted, old) = (sites.first, sites.second);
    let released = release(&mut sites, &promoted);
    // The answer may be lost in the restart of the node.
    let _ = sites.join(released)?;
    sites.start_producers();
    sites.writes_go_on()?;
    sites.run_for(secs(2))?;

    sites.hurry(true);
    set(sites.cluster, &old, Life::Runs)?;
    until_held(&mut sites, Check::OneSiteWrites, old, HoldKind::Switched)?;
    sites.hurry(false);
    // The hold needs the store no more, and the promoted site does not wait for it.
    sites.cluster.objects().set_down(true);
    cut_power(&mut sites, &[old, promoted].concat())?;
    sites.run_for(secs(10))?;
    sites.check_jobs(Check::OneSiteWrites)?;
    sites.cluster.objects().set_down(false);
    sites.finish()
}

/// All disks are lost. The empty nodes start while the store is down, and lose their power while they look at it.
fn empty_site(cluster: &mut Cluster) -> Result<(), Failure> {
    let mut sites = TwoSites::start(cluster)?;
    lose_first_site(&mut sites)?;
    let (empty, before) = (sites.first, sites.acknowledged());
    sites.cluster.objects().set_down(true);
    sites.cluster.start_site(&empty, |_| {})?;
    sites.start_producers();
    sites.run_for(secs(8))?;
    sites.cluster.objects().set_down(false);
    let delay = sites.cluster.rng.duration(ms(0), ms(1_500));
    sites.run_for(delay)?;
    cut_power(&mut sites, &empty)?;
    until_held(&mut sites, Check::NoSecondClusterIsFormed, empty, HoldKind::Empty)?;
    sites.run_for(secs(5))?;
    let is_idle = sites.acknowledged() == before;
    ensure(Check::NoSecondClusterIsFormed, "the empty nodes accept no write", is_idle, sites.cluster)?;

    // The empty cluster has left nothing in the store, so the restore needs no choice.
    sites.stop_producers();
    set(sites.cluster, &empty, Life::Dead)?;
    start_restore(&mut sites)?;
    sites.start_producers();
    sites.check_jobs(Check::RestoreCompletes)?;
    sites.finish()
}

/// The disk of a single node starts at another address while the original is down.
fn copy_elsewhere(cluster: &mut Cluster) -> Result<(), Failure> {
    let mut sites = TwoSites::start(cluster)?;
    sites.stop_producers();
    let [node, other, _] = sites.second;
    sites.cluster.start_site(&[node], |_| {})?;
    sites.until(Check::NoSecondClusterIsFormed, |it| it.cluster.archive_view(node).hold.map(drop))?;
    accept(&mut sites, &[node], AcceptableProblem::EmptyStart)?;
    sites.run_for(secs(10))?;
    let folder = sites.cluster.archive_view(node).cluster_id;
    let objects = |cluster: &Cluster| {
        let mut objects = cluster.objects().content.objects().clone();
        objects.retain(|path, _| path.starts_with(&folder));
        objects
    };

    set(sites.cluster, &[node], Life::PoweredOff)?;
    let before = objects(sites.cluster);
    sites.cluster.advertise_as(node, other);
    set(sites.cluster, &[node], Life::Runs)?;
    let options = sites.cluster.site_client(&[node]);
    let append = async move { Client::connect(options)?.append(Append::to(SITE_STREAM).field("job", "0")).await };
    let appended = sites.join(sites.cluster.spawn_client(append))?;
    ensure(Check::ServiceReturns, "a node at a new address accepts writes", appended.is_ok(), sites.cluster)?;
    // The original counts as stopped after 150 s, which is longer than one wait may be.
    sites.run_for(secs(80))?;
    sites.run_for(secs(80))?;
    let is_untouched = !before.is_empty() && objects(sites.cluster) == before;
    ensure(Check::NoMistakeDestroysData, "the copy leaves the archive as it is", is_untouched, sites.cluster)?;

    accept(&mut sites, &[node], AcceptableProblem::NewAddress)?;
    let is_new_log = |path: &String| path.contains("/log/") && !before.contains_key(path);
    sites.until(Check::ArchiveRestores, |sites| objects(sites.cluster).keys().any(is_new_log).then_some(()))?;
    sites.finish()
}

/// All nodes are asked to stop, at once or in turn, while the producers write as fast as they can.
fn clean_stop(cluster: &mut Cluster) -> Result<(), Failure> {
    let mut sites = TwoSites::start(cluster)?;
    sites.run_for(secs(3))?;
    sites.hurry(true);
    sites.run_for(secs(2))?;
    let (nodes, first) = (sites.first, sites.cluster.rng.below(3) as usize);
    let pause_max = if sites.cluster.rng.one_in(2) { ms(10) } else { ms(1_500) };
    for node in nodes.iter().cycle().skip(first).take(nodes.len()) {
        sites.cluster.terminate(node);
        let pause = sites.cluster.rng.duration(ms(0), pause_max);
        sites.run_for(pause)?;
    }
    let has_exited = |cluster: &Cluster| nodes.iter().all(|node| cluster.archive_view(node).has_exited);
    sites.until(Check::SituationOccurs, |sites| has_exited(sites.cluster).then_some(()))?;
    sites.hurry(false);
    sites.stop_producers();
    set(sites.cluster, &nodes, Life::PoweredOff)?;

    (sites.first, sites.second) = (sites.second, sites.first);
    start_restore(&mut sites)?;
    sites.start_producers();
    sites.check_jobs(Check::ArchiveRestores)?;
    sites.finish()
}
