//! A released standby tells the first site that it was [replaced](super::replaced), and reports that site if it still accepts writes.
//!
//! They have only the archives in common. The released standby reads the heartbeat of the first site, and writes a notice beside it.

use std::convert::Infallible;

use millstream_node_archive::{Archive, ArchiveError, Heartbeat, ReleaseNotice};
use millstream_streams::lineage;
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

/// Runs on a node that was released as a standby and has kept its flag, until an operator accepts both sites.
pub(crate) fn watch_first_site(archiver: &Archiver) {
    let (Some(store), Some(promotion)) = (&archiver.config().archive.source, archiver.record().chosen) else { return };
    let archive = Archive::new(store.clone(), &promotion.source_id);
    archiver.spawn_until_stopping(|archiver| async move {
        let accepted = async {
            while !archiver.replica.health().overruled_clusters().contains(&promotion.source_id) {
                sleep(archiver.config().archive.interval).await;
            }
        };
        tokio::select! {
            biased;
            () = accepted => archiver.progress.report(Subject::FirstSite, None),
            never = tell_and_report(&archiver, &archive, &promotion) => match never {},
            never = keep_own_notice(&archiver, &promotion) => match never {},
        }
    });
}

async fn put_notice(archiver: &Archiver, archive: &Archive, promotion: &Promotion) -> Result<(), ArchiveError> {
    let notice = ReleaseNotice {
        cluster_id: promotion.cluster_id.clone(),
        address: archiver.config().advertise.clone(),
        log_index: promotion.log_index,
        unix_ms: archiver.world().clock.wall_ms(),
        is_lasting: true,
    };
    archive.put_release_notice(&notice).await
}

/// Writes the notice to this site's location too. The first site reads it there if it has been the standby of this one, even if its own
/// location was lost or permits no writes from here.
async fn keep_own_notice(archiver: &Archiver, promotion: &Promotion) -> Infallible {
    if let Some(store) = &archiver.config().archive.store {
        let archive = Archive::new(store.clone(), &promotion.source_id);
        // Other tasks report a store that fails.
        while archiver.own_archive().is_none() || put_notice(archiver, &archive, promotion).await.is_err() {
            sleep(archiver.config().archive.interval).await;
        }
    }
    std::future::pending().await
}

async fn tell_and_report(archiver: &Archiver, archive: &Archive, promotion: &Promotion) -> Infallible {
    let options = &archiver.config().archive;
    let is_due = |last: Option<Instant>| last.is_none_or(|at| options.heartbeat_interval() <= at.elapsed());
    let (mut successor, mut searched) = (None, None);
    let mut noticed: [Option<Instant>; 2] = [None; 2];
    let mut has_warned = false;
    loop {
        if is_due(searched) {
            successor = missed_successor(archiver, archive, promotion).await;
            searched = Some(Instant::now());
        }
        let mut problem = None;
        for (other, noticed) in std::iter::once(archive).chain(&successor).zip(&mut noticed) {
            // That location may have been lost with its site, or deleted by the operator.
            let heartbeat = other.heartbeat().await.ok().flatten().filter(|_| archiver.replica.hold().is_none());
            let Some(Heartbeat { writer, is_stopped, .. }) = heartbeat else { continue };
            // The notice holds a cluster, and one that only shares the location must go on.
            let is_related = lineage(other.cluster_id()) == lineage(&promotion.source_id);
            // A switch that is not final can be aborted, so a site that has stopped its writes also gets the notice once.
            if is_related && (noticed.is_none() || !is_stopped && is_due(*noticed)) {
                match put_notice(archiver, other, promotion).await {
                    Ok(()) => *noticed = Some(Instant::now()),
                    Err(_) if has_warned => {}
                    Err(error) => {
                        tracing::warn!(%error, "the first site cannot be told that its standby was released");
                        has_warned = true;
                    }
                }
            }
            if !is_stopped && promotion.unix_ms < writer.unix_ms && is_recent(archiver, writer.unix_ms) {
                let relation = if other == archive { "" } else { "a predecessor of " };
                problem = Some(format!(
                    "both sites accept writes: this cluster was the standby of {relation}the cluster {}, which still runs at {}; \
                     after a split, run `millstream cluster accept both-sites`, and otherwise {SEE}",
                    other.cluster_id(),
                    writer.address
                ));
            }
        }
        archiver.progress.report(Subject::FirstSite, problem);
        sleep(LOOK_INTERVALS * options.interval).await;
    }
}
