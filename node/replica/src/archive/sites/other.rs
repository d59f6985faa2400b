//! A cluster and its released standby report each other while both accept writes. Neither stops, because the release may be a test.
//!
//! They have only the cluster's archive in common. The released standby reads the heartbeat there, and writes a notice beside it.

use std::convert::Infallible;

use millstream_node_archive::{Archive, Heartbeat, ReleaseNotice};
use tokio::time::{Instant, sleep};

use super::record::Promotion;
use crate::archive::progress::Subject;
use crate::handle::Replica;
use crate::subsystems::Subsystems;

/// The time between two looks at the other site, in intervals of the archive.
const LOOK_INTERVALS: u32 = 20;

pub(in crate::archive) const SEE: &str = "see \"Both sites accept writes\" in docs/operations/standby.md";

fn is_recent(shared: &Subsystems, unix_ms: u64) -> bool {
    u128::from(shared.world.clock.wall_ms().saturating_sub(unix_ms)) <= shared.config.archive.silence_max().as_millis()
}

/// Whether the cluster with this heartbeat may still accept writes.
pub(in crate::archive) fn is_running(shared: &Subsystems, heartbeat: &Heartbeat) -> bool {
    !heartbeat.is_stopped && is_recent(shared, heartbeat.writer.unix_ms)
}

/// A running cluster that had replaced the one of `source` before the release, because the standby was outdated. Later clusters have
/// their own report.
async fn missed_successor(shared: &Subsystems, source: &Archive, promotion: &Promotion) -> Option<Archive> {
    let mut newer = source.newer_clusters(promotion.log_index, 0).await.ok()?.into_iter();
    newer.find(|(_, it)| it.log_index < promotion.restored_at && is_running(shared, it)).map(|(archive, _)| archive)
}

/// Runs on a node that was released as a standby, and has kept its flag.
pub(crate) fn watch_first_site(replica: &Replica) {
    let shared = &replica.inner.shared;
    let (Some(store), Some(promotion)) = (&shared.config.archive.source, shared.hold.record().chosen) else { return };
    let archive = Archive::new(store.clone(), &promotion.source_id);
    replica.spawn_until_stopping(|replica| async move {
        let shared = &replica.inner.shared;
        let options = &shared.config.archive;
        let is_due = |last: Option<Instant>| last.is_none_or(|at| options.heartbeat_interval() <= at.elapsed());
        let (mut successor, mut searched) = (None, None);
        let mut noticed: [Option<Instant>; 2] = [None; 2];
        loop {
            if is_due(searched) {
                successor = missed_successor(shared, &archive, &promotion).await;
                searched = Some(Instant::now());
            }
            let mut problem = None;
            for (other, noticed) in std::iter::once(&archive).chain(&successor).zip(&mut noticed) {
                // That location may have been lost with its site, or deleted by the operator.
                let heartbeat = other.heartbeat().await.ok().flatten().filter(|it| !it.is_stopped && replica.hold().is_none());
                let Some(Heartbeat { writer, .. }) = heartbeat else { continue };
                if is_due(*noticed) {
                    let notice = ReleaseNotice {
                        cluster_id: promotion.cluster_id.clone(),
                        address: shared.config.advertise.clone(),
                        log_index: promotion.log_index,
                        unix_ms: shared.world.clock.wall_ms(),
                    };
                    if let (Err(error), None) = (other.put_release_notice(&notice).await, *noticed) {
                        tracing::warn!(%error, "the first site cannot be told that its standby was released");
                    }
                    *noticed = Some(Instant::now());
                }
                if promotion.unix_ms < writer.unix_ms && is_recent(shared, writer.unix_ms) {
                    let relation = if *other == archive { "" } else { "a predecessor of " };
                    problem = Some(format!(
                        "both sites accept writes: this cluster was the standby of {relation}the cluster {}, which still runs at {}; {SEE}",
                        other.cluster_id(),
                        writer.address
                    ));
                }
            }
            shared.archive.report(Subject::FirstSite, problem);
            sleep(LOOK_INTERVALS * options.interval).await;
        }
    });
}

/// Runs on a leader, until the future is dropped.
pub(in crate::archive) async fn watch_released_standby(shared: &Subsystems, archive: &Archive) -> Infallible {
    loop {
        // Other tasks report a store that fails.
        if let Ok(notice) = archive.release_notice().await {
            let notice = notice.filter(|it| is_recent(shared, it.unix_ms) && shared.hold.kind().is_none());
            let problem = notice.map(|ReleaseNotice { cluster_id, address, log_index, .. }| {
                format!(
                    "both sites accept writes: a standby of this cluster was released at log index {log_index}, and runs as the \
                     cluster {cluster_id} at {address}; {SEE}"
                )
            });
            shared.archive.report(Subject::ReleasedStandby, problem);
        }
        sleep(LOOK_INTERVALS * shared.config.archive.interval).await;
    }
}
