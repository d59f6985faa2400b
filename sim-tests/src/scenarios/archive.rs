//! The archive while the object store and the leaders fail.

use super::tools::*;
use super::{Scenario, values};
use crate::checks::Check;
use crate::cluster::{Cluster, Failure, Life, Setup};
use crate::plan::Load;

pub(super) const UNDER_FAULTS: Scenario =
    Scenario { name: "archive_under_faults", setup: long_window, run: under_faults };
pub(super) const WINDOW_MOVES: Scenario =
    Scenario { name: "archive_window_moves", setup: short_window, run: window_moves };
pub(super) const LONG_OUTAGE: Scenario =
    Scenario { name: "archive_down_beyond_the_log", setup: little_log, run: long_outage };
pub(super) const SEGMENTS: Scenario = Scenario { name: "segments_under_faults", setup: old_entries, run: segments };

pub(super) const SHORT_WINDOW_MS: u64 = 8_000;

fn little_log(setup: &mut Setup) {
    values::values(setup);
    setup.nodes.part_bytes = 400;
    setup.nodes.archive_window_ms = 3_600_000;
}

fn long_window(setup: &mut Setup) {
    little_log(setup);
    setup.nodes.transfer_bytes_kept = 64 << 20;
}

fn short_window(setup: &mut Setup) {
    long_window(setup);
    setup.nodes.archive_window_ms = SHORT_WINDOW_MS;
}

pub(super) fn boot_with_base(cluster: &mut Cluster) -> Result<(), Failure> {
    boot(cluster)?;
    cluster.archive_catches_up(0)
}

/// The log is kept for the archive, so it gets no gap.
fn under_faults(cluster: &mut Cluster) -> Result<(), Failure> {
    boot_with_base(cluster)?;
    isolate_leader_before_upload(cluster)?;
    for round in 0..4 {
        cluster.objects().set_faults(4);
        cluster.run_for(secs(3))?;
        let leader = a_leader(cluster)?;
        cluster.objects().set_down(round % 3 == 2);
        if round % 2 == 0 {
            // It still reaches its clients and the store.
            cut_from_nodes(cluster, &leader);
            other_leader(cluster, &leader)?;
            heal(cluster);
        } else {
            cycle(cluster, &[leader], Life::PoweredOff, secs(2))?;
        }
        work_goes_on(cluster)?;
        cluster.run_for(secs(3))?;
        cluster.archive_catches_up(1)?;
    }
    interrupt_a_base(cluster)?;
    work_goes_on(cluster)?;
    cluster.archive_catches_up(20)?;
    cluster.check_archive_has_no_gap()?;
    repair_and_verify(cluster)
}

/// The leader uploads while it has entries that will never be committed.
fn isolate_leader_before_upload(cluster: &mut Cluster) -> Result<(), Failure> {
    let leader = a_leader(cluster)?;
    let uploads = marks(cluster, "archive_log_uploaded");
    let has_uploaded = steps_until(cluster, secs(5), |cluster| uploads < marks(cluster, "archive_log_uploaded"))?;
    require("the log is uploaded", has_uploaded, cluster)?;
    cluster.run_for(ms(750))?;
    cut_from_nodes(cluster, &leader);
    cluster.run_for(ms(450))?;
    cluster.check_archive(0)?;
    other_leader(cluster, &leader)?;
    heal(cluster);
    Ok(())
}

/// Whether the newest base lacks its last part.
fn is_base_unfinished(cluster: &Cluster) -> bool {
    cluster
        .objects()
        .content
        .objects()
        .keys()
        .rfind(|path| path.contains("/base/"))
        .is_some_and(|path| path.ends_with("-0"))
}

fn interrupt_a_base(cluster: &mut Cluster) -> Result<(), Failure> {
    let has_begun = steps_until(cluster, secs(120), is_base_unfinished)?;
    require("a base is being uploaded", has_begun, cluster)?;
    cluster.check_archive(0)?;
    let leader = a_leader(cluster)?;
    cycle(cluster, &[leader], Life::Dead, secs(1))
}

/// At every moment, the whole window can be restored, and not much more is kept.
fn window_moves(cluster: &mut Cluster) -> Result<(), Failure> {
    boot_with_base(cluster)?;
    cluster.objects().set_faults(20);
    cluster.run_for(ms(SHORT_WINDOW_MS))?;
    for round in 0..30 {
        cluster.run_for(secs(1))?;
        if round % 10 == 5 {
            let leader = a_leader(cluster)?;
            cycle(cluster, &[leader], Life::Dead, ms(300))?;
        }
        let start_ms = cluster.witness().unix_ms() - SHORT_WINDOW_MS;
        let applied = cluster.applied_index();
        let first_ms = |cluster: &Cluster| {
            let windows = cluster.archive_windows();
            windows.iter().find(|window| applied <= window.last.log_index).map(|window| window.first.unix_ms)
        };
        let began = cluster.elapsed();
        cluster.run_until(Check::ArchiveRestores, secs(20), |cluster| first_ms(cluster).is_some())?;
        // The window has moved meanwhile, and the last command may be a moment ago.
        let start_ms = start_ms + (cluster.elapsed() - began).as_millis() as u64 + 1_000;
        let is_pending = |cluster: &Cluster| cluster.archive_windows().last().is_some_and(|it| it.first == it.last);
        ensure(
            Check::WindowCanBeRestored,
            "a base before the start of the window",
            first_ms(cluster) <= Some(start_ms) || is_pending(cluster),
            cluster,
        )?;
    }
    cluster.archive_catches_up(5)?;
    cluster.run_for(secs(12))?;
    let oldest_ms = cluster.archive_windows().first().map_or(0, |window| window.first.unix_ms);
    ensure(
        Check::OldObjectsAreDeleted,
        "no base that is three windows old",
        cluster.witness().unix_ms() < oldest_ms + 3 * SHORT_WINDOW_MS,
        cluster,
    )?;
    repair_and_verify(cluster)
}

/// The cluster serves without its archive, which then gets a gap and a new base.
fn long_outage(cluster: &mut Cluster) -> Result<(), Failure> {
    boot_with_base(cluster)?;
    cluster.objects().set_down(true);
    cluster.run_for(secs(1))?;
    let archived = cluster.applied_index();
    wait_for(cluster, "the log is purged past the archive", secs(120), |cluster| {
        cluster
            .statuses()
            .iter()
            .all(|(_, status)| status.as_ref().is_some_and(|it| archived + 100 < it.first_log_index))
    })?;
    work_goes_on(cluster)?;
    cluster.archive_catches_up(3)?;
    ensure(
        Check::HealthReportsEachDanger,
        "a report of the gap",
        2 <= cluster.archive_windows().len() && 0 < marks(cluster, "archive_gap"),
        cluster,
    )?;
    repair_and_verify(cluster)
}

pub(super) fn old_entries(setup: &mut Setup) {
    short_log(setup);
    setup.nodes.archive_window_ms = SHORT_WINDOW_MS;
    setup.load =
        Load { deleters: 3, producers: 2, large_one_in: 15, resp_one_in: 2, pause_max_ms: 200, ..Load::default() };
}

/// Clients read and delete old entries, while leaders and the store fail, and nodes catch up from snapshots.
fn segments(cluster: &mut Cluster) -> Result<(), Failure> {
    boot_with_base(cluster)?;
    for round in 0..4 {
        cluster.objects().set_faults(20);
        cluster.run_for(secs(8))?;
        let leader = a_leader(cluster)?;
        cluster.objects().set_down(round == 1);
        cycle(cluster, &[leader], Life::PoweredOff, secs(4))?;
        work_goes_on(cluster)?;
        cluster.archive_catches_up(2)?;
    }
    for mark in ["offload_uploaded", "offload_loaded", "offload_deleted"] {
        wait_for(cluster, "segments are uploaded, loaded and deleted", secs(60), |cluster| 0 < marks(cluster, mark))?;
    }
    cluster.archive_catches_up(3)?;
    repair_and_verify(cluster)
}
