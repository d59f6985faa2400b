//! Mistakes of operators around the archive. None may destroy data, and while an acknowledged entry is unreadable or a standby is behind,
//! health must say so.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use millstream_objects::MemoryStore;
use millstream_timeline::FaultKind;

use super::Scenario;
use super::archive::{SHORT_WINDOW_MS, boot_with_base, old_entries};
use super::tools::*;
use crate::checks::Check;
use crate::cluster::{Cluster, Failure, Life, Setup, VIEW_INTERVAL, failure};

pub(super) const CLONED_CLUSTER: Scenario = Scenario { name: "cloned_cluster", setup, run: cloned_cluster };
pub(super) const DIFFERING_WINDOWS: Scenario = Scenario { name: "differing_windows", setup, run: differing_windows };
pub(super) const EMPTY_STORE: Scenario =
    Scenario { name: "empty_and_hanging_store", setup, run: empty_and_hanging_store };
pub(super) const LOST_WHILE_LOADED: Scenario =
    Scenario { name: "segments_lost_while_loaded", setup, run: lost_while_loaded };
pub(super) const RESTORED_SOURCE: Scenario = Scenario { name: "restored_source", setup, run: restored_source };

const REPORTED: Check = Check::HealthReportsEachDanger;
const KEPT: Check = Check::NoMistakeDestroysData;
const MEMBERS: [&str; 3] = ["n1", "n2", "n3"];
const SPARES: [&str; 3] = ["n4", "n5", "n6"];
/// A danger may be unreported for this long.
const REPORT_TIME: Duration = secs(36);
/// A standby of a cluster with offloaded entries always has this problem.
const STANDBY_LACKS_SEGMENTS: &str = "has no copy of the offloaded entries";

fn setup(setup: &mut Setup) {
    old_entries(setup);
    setup.nodes.spares = 3;
    setup.nodes.transfer_bytes_kept = 64 << 20;
}

fn boot_with_segments(cluster: &mut Cluster) -> Result<(), Failure> {
    boot_with_base(cluster)?;
    wait_for(cluster, "entries are offloaded", secs(60), |it| 2 < it.archive_view(MEMBERS[0]).offloaded.len())
}

/// A segment that a node needs, and that the store does not have. The scenarios damage an object by emptying it.
fn lost_segment(cluster: &Cluster, nodes: &[&str]) -> Option<String> {
    let objects = cluster.objects().content.objects();
    let mut needed = nodes.iter().flat_map(|node| cluster.archive_view(node).offloaded);
    needed.find(|path| objects.get(path).is_none_or(|content| content.is_empty()))
}

/// Runs for some time, in which these nodes must be able to read all their entries.
fn keeps_entries(cluster: &mut Cluster, nodes: &[&str], time: Duration) -> Result<(), Failure> {
    let end = cluster.elapsed() + time;
    while cluster.elapsed() < end {
        cluster.run_for(VIEW_INTERVAL)?;
        cluster.record_check(KEPT);
        if let Some(path) = lost_segment(cluster, nodes) {
            return Err(failure(KEPT, format!("{path} had the only copy of entries")));
        }
    }
    Ok(())
}

fn problems(cluster: &Cluster, node: &str) -> Vec<String> {
    let mut problems = cluster.archive_view(node).problems;
    problems.retain(|problem| !problem.contains(STANDBY_LACKS_SEGMENTS));
    problems
}

/// Each of these nodes must soon report a problem with `words`, and must not look healthy afterwards.
fn reports(cluster: &mut Cluster, nodes: &[&str], words: &str) -> Result<(), Failure> {
    let has =
        |cluster: &Cluster, words| nodes.iter().all(|node| problems(cluster, node).iter().any(|it| it.contains(words)));
    let is_reported = steps_until(cluster, REPORT_TIME, |it| it.is_check_due() && has(it, words))?
        && !steps_until(cluster, secs(5), |it| it.is_check_due() && !has(it, ""))?;
    let all: Vec<_> = nodes.iter().map(|node| (node, problems(cluster, node))).collect();
    cluster.record_check(REPORTED);
    if is_reported { Ok(()) } else { Err(failure(REPORTED, format!("expected {words:?}, found {all:?}"))) }
}

/// Runs for longer than a danger may be unreported. From then on, each of these nodes must have a problem whenever there is the danger.
fn reports_while(cluster: &mut Cluster, nodes: &[&str], is_danger: impl Fn(&Cluster) -> bool) -> Result<(), Failure> {
    cluster.run_for(REPORT_TIME)?;
    require("the danger lasts", is_danger(cluster), cluster)?;
    let looks_healthy = |cluster: &Cluster| nodes.iter().any(|node| problems(cluster, node).is_empty());
    let is_hidden = steps_until(cluster, secs(5), |it| it.is_check_due() && is_danger(it) && looks_healthy(it))?;
    cluster.record_check(REPORTED);
    match is_hidden {
        true => Err(failure(REPORTED, format!("one of {nodes:?} is healthy, although it lacks acknowledged entries"))),
        false => Ok(()),
    }
}

fn becomes_healthy(cluster: &mut Cluster, nodes: &[&str], limit: Duration) -> Result<(), Failure> {
    let all = |cluster: &Cluster| nodes.iter().flat_map(|node| problems(cluster, node)).collect::<Vec<_>>();
    let is_healthy = steps_until(cluster, limit, |it| it.is_check_due() && all(it).is_empty())?;
    cluster.record_check(Check::ReportEndsWithItsCause);
    match is_healthy {
        true => Ok(()),
        false => Err(failure(Check::ReportEndsWithItsCause, format!("{:?}", all(cluster)))),
    }
}

/// Snapshots of all disks are started for staging, while the cluster is idle or busy.
fn cloned_cluster(cluster: &mut Cluster) -> Result<(), Failure> {
    boot_with_segments(cluster)?;
    if !cluster.rng.one_in(4) {
        cluster.suspend_clients(true);
        cluster.run_for(secs(12))?;
    }
    cluster.start_copies(&SPARES)?;
    reports(cluster, &SPARES, "so this cluster archives nothing")?;
    reports(cluster, &MEMBERS, "so nothing is deleted there")?;
    cluster.suspend_clients(false);
    let both = [MEMBERS, SPARES].concat();
    keeps_entries(cluster, &both, ms(2 * SHORT_WINDOW_MS))?;
    // New leaders know nothing of the conflict.
    let leader = a_leader(cluster)?;
    cycle(cluster, &[leader], Life::Dead, secs(1))?;
    cycle(cluster, &SPARES, Life::Dead, secs(1))?;
    keeps_entries(cluster, &both, ms(2 * SHORT_WINDOW_MS))?;
    cluster.archive_catches_up(3)?;

    set(cluster, &SPARES, Life::Dead)?;
    cluster.suspend_clients(true);
    becomes_healthy(cluster, &MEMBERS, secs(180))?;
    cluster.suspend_clients(false);
    let deleted = marks(cluster, "archive_base_deleted");
    cluster.run_until(Check::OldObjectsAreDeleted, secs(30), |it| deleted < marks(it, "archive_base_deleted"))?;
    repair_and_verify(cluster)
}

/// Only one follower has the long window, and it is down for a part of the time.
fn differing_windows(cluster: &mut Cluster) -> Result<(), Failure> {
    boot_with_base(cluster)?;
    let leader = a_leader(cluster)?;
    let follower = any_other(cluster, &leader);
    cluster.configure_archive(&follower, |options| options.window = secs(3_600));
    cycle(cluster, &[&follower], Life::Dead, ms(300))?;
    reports(cluster, &MEMBERS, "--archive-window")?;
    let first = |cluster: &Cluster| cluster.archive_windows().first().map(|window| window.first);
    let before = first(cluster);
    set(cluster, &[&follower], Life::PoweredOff)?;
    cycle(cluster, &[leader], Life::Dead, ms(300))?;
    cluster.run_for(ms(3 * SHORT_WINDOW_MS))?;
    cluster.record_check(KEPT);
    if first(cluster) != before {
        return Err(failure(KEPT, format!("the window began at {before:?}, and now begins at {:?}", first(cluster))));
    }
    cluster.archive_catches_up(3)?;
    repair_and_verify(cluster)
}

/// The file system of the archive is unmounted on all machines, and later its server stops answering.
fn empty_and_hanging_store(cluster: &mut Cluster) -> Result<(), Failure> {
    boot_with_segments(cluster)?;
    // The leader would restore a few segments from its cache.
    wait_for(cluster, "more entries are offloaded", secs(60), |it| 30 < it.archive_view(MEMBERS[0]).offloaded.len())?;
    cluster.with_archive_unmounted(|cluster| {
        if cluster.rng.one_in(2) {
            cycle(cluster, &MEMBERS, Life::Dead, secs(1))?;
        }
        reports_while(cluster, &MEMBERS, |cluster| lost_segment(cluster, &MEMBERS).is_some())
    })?;
    keeps_entries(cluster, &MEMBERS, secs(5))?;
    becomes_healthy(cluster, &MEMBERS, secs(60))?;

    cluster.suspend_clients(true);
    cluster.run_for(secs(8))?;
    cluster.objects().set_hanging(true);
    reports(cluster, &MEMBERS, "no answer")?;
    cluster.suspend_clients(false);
    work_goes_on(cluster)?;
    cluster.objects().set_hanging(false);
    becomes_healthy(cluster, &MEMBERS, secs(60))?;
    keeps_entries(cluster, &MEMBERS, secs(2))?;
    cluster.archive_catches_up(2)?;
    repair_and_verify(cluster)
}

/// Each segment is damaged in the store as soon as its entries have returned to the nodes.
fn lost_while_loaded(cluster: &mut Cluster) -> Result<(), Failure> {
    boot_with_segments(cluster)?;
    let leader = a_leader(cluster)?;
    let mut intact = BTreeMap::new();
    let mut was_evicted = false;
    let end = cluster.elapsed() + secs(180);
    while !was_evicted && cluster.elapsed() < end {
        let before = cluster.archive_view(&leader).offloaded;
        keeps_entries(cluster, &[&leader], VIEW_INTERVAL)?;
        let view = cluster.archive_view(&leader);
        was_evicted = view.offloaded.iter().any(|path| intact.contains_key(path));
        for path in view.loaded.into_iter().filter(|path| before.contains(path)) {
            let content = cluster.objects().content.objects().get_mut(&path).map(std::mem::take);
            cluster.record_event(FaultKind::Storage, &[], "damage a segment in the archive");
            intact.extend(content.map(|content| (path, content)));
        }
    }
    require("a damaged segment is evicted", was_evicted, cluster)?;
    // Earlier points need the segments that have lost their record meanwhile.
    for (path, content) in cluster.objects().content.objects().iter_mut().filter(|(_, content)| content.is_empty()) {
        *content = intact.remove(path).unwrap_or_default();
    }
    cluster.archive_catches_up(2)?;
    repair_and_verify(cluster)
}

/// The cluster is restored with another archive, and then with the same. Each time, its standby stays with the old folder.
fn restored_source(cluster: &mut Cluster) -> Result<(), Failure> {
    let [standby, elsewhere, same_location] = SPARES;
    boot_with_base(cluster)?;
    cluster.start_standby(standby)?;
    let follows = |cluster: &mut Cluster| {
        let index = cluster.applied_index();
        cluster.run_until(Check::StandbyFollows, secs(20), |it| index <= it.archive_view(standby).applied_index)?;
        becomes_healthy(cluster, &[standby], secs(5))
    };
    follows(cluster)?;
    cluster.configure_archive(elsewhere, |options| {
        options.segments_from = options.store.replace(Arc::new(MemoryStore::default()));
    });
    for (machine, words) in [(elsewhere, "no sign of life"), (same_location, "the newer cluster")] {
        work_goes_on(cluster)?;
        cluster.run_for(secs(3))?;
        follows(cluster)?;
        set(cluster, &MEMBERS, Life::PoweredOff)?;
        cluster.start_restored(machine)?;
        let index = |cluster: &Cluster, node| cluster.archive_view(node).applied_index;
        reports_while(cluster, &[standby], |cluster| index(cluster, standby) < index(cluster, machine))?;
        reports(cluster, &[standby], words)?;
        set(cluster, &[machine], Life::Dead)?;
        set(cluster, &MEMBERS, Life::Runs)?;
        a_leader(cluster)?;
    }
    cluster.record_check(Check::NoFalseAlarm);
    if 0 < marks(cluster, "archive_gap") {
        return Err(failure(Check::NoFalseAlarm, "a gap was reported, although all nodes have kept their logs"));
    }
    set(cluster, &[standby], Life::Dead)?;
    repair_and_verify(cluster)
}
