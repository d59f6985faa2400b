//! A cluster and its released standby report each other while both accept writes. Neither stops, because the release may be a test.
//!
//! They have only the cluster's archive in common. The released standby reads the heartbeat there, and writes a notice beside it.

use std::convert::Infallible;

use millstream_node_archive::{Archive, Heartbeat, ReleaseNotice};
use tokio::time::{Instant, sleep};

use super::record::Promotion;
use crate::handle::Archiver;
use crate::progress::Subject;

/// The time between two looks at the other site, in intervals of the archive.
const LOOK_INTERVALS: u32 = 20;

pub(crate) const SEE: &str = "see \"Both sites accept writes\" in docs/operations/standby.md";

fn is_recent(archiver: &Archiver, unix_ms: u64) -> bool {
    u128::from(archiver.world().clock.wall_ms().saturating_sub(unix_ms))
        <= archiver.config().archive.silence_max().as_millis()
}

/// Whether the cluster with this heartbeat may still accept writes.
pub(crate) fn is_running(archiver: &Archiver, heartbeat: &Heartbeat) -> bool {
    !heartbeat.is_stopped && is_recent(archiver, heartbeat.writer.unix_ms)
}

/// A running cluster that had replaced the one of `source` before the release, because the standby was outdated. Later clusters have
/// their own report.
async fn missed_successor(archiver: &Archiver, source: &Archive, promotion: &Promotion) -> Option<Archive> {
    let mut newer = source.newer_clusters(promotion.log_index, 0).await.ok()?.into_iter();
    newer.find(|(_, it)| it.log_index < promotion.restored_at && is_running(archiver, it)).map(|(archive, _)| archive)
}

/// Runs on a node that was released as a standby, and has kept its flag.
pub(crate) fn watch_first_site(archiver: &Archiver) {
    let (Some(store), Some(promotion)) = (&archiver.config().archive.source, archiver.record().chosen) else { return };
    let archive = Archive::new(store.clone(), &promotion.source_id);
    archiver.spawn_until_stopping(|archiver| async move {
        let options = &archiver.config().archive;
        let is_due = |last: Option<Instant>| last.is_none_or(|at| options.heartbeat_interval() <= at.elapsed());
        let (mut successor, mut searched) = (None, None);
        let mut noticed: [Option<Instant>; 2] = [None; 2];
        loop {
            if is_due(searched) {
                successor = missed_successor(&archiver, &archive, &promotion).await;
                searched = Some(Instant::now());
            }
            let mut problem = None;
            for (other, noticed) in std::iter::once(&archive).chain(&successor).zip(&mut noticed) {
                // That location may have been lost with its site, or deleted by the operator.
                let heartbeat = other.heartbeat().await.ok().flatten().filter(|it| !it.is_stopped && archiver.replica.hold().is_none());
                let Some(Heartbeat { writer, .. }) = heartbeat else { continue };
                if is_due(*noticed) {
                    let notice = ReleaseNotice {
                        cluster_id: promotion.cluster_id.clone(),
                        address: archiver.config().advertise.clone(),
                        log_index: promotion.log_index,
                        unix_ms: archiver.world().clock.wall_ms(),
                    };
                    if let (Err(error), None) = (other.put_release_notice(&notice).await, *noticed) {
                        tracing::warn!(%error, "the first site cannot be told that its standby was released");
                    }
                    *noticed = Some(Instant::now());
                }
                if promotion.unix_ms < writer.unix_ms && is_recent(&archiver, writer.unix_ms) {
                    let relation = if *other == archive { "" } else { "a predecessor of " };
                    problem = Some(format!(
                        "both sites accept writes: this cluster was the standby of {relation}the cluster {}, which still runs at {}; {SEE}",
                        other.cluster_id(),
                        writer.address
                    ));
                }
            }
            archiver.progress.report(Subject::FirstSite, problem);
            sleep(LOOK_INTERVALS * options.interval).await;
        }
    });
}

/// Runs on a leader, until the future is dropped.
pub(crate) async fn watch_released_standby(archiver: &Archiver, archive: &Archive) -> Infallible {
    loop {
        // Other tasks report a store that fails.
        if let Ok(notice) = archive.release_notice().await {
            let notice = notice.filter(|it| is_recent(archiver, it.unix_ms) && archiver.replica.hold().is_none());
            let problem = notice.map(|ReleaseNotice { cluster_id, address, log_index, .. }| {
                format!(
                    "both sites accept writes: a standby of this cluster was released at log index {log_index}, and runs as the \
                     cluster {cluster_id} at {address}; {SEE}"
                )
            });
            archiver.progress.report(Subject::ReleasedStandby, problem);
        }
        sleep(LOOK_INTERVALS * archiver.config().archive.interval).await;
    }
}
