//! Runs the uploads while this node leads, and gives the services access to the archive.

use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use millstream_node_archive::{Archive, ArchiveError};
use millstream_node_replica::ArchiveStatus;
use millstream_node_world::spawn;

use super::earlier::watch_other_clusters;
use super::maintain::maintain;
use super::moved::wait_until_known;
use super::ownership::Ownership;
use super::progress::Subject;
use super::replay::{OnProgress, Replayer};
use super::segments::copies;
use super::segments::sweep::sweep_segments;
use super::sharing::watch_sharing;
use super::source::watch_former_source;
use super::upload::Uploader;
use crate::handle::Archiver;
use millstream_node_replica::Leadership;

/// Time between two looks at the archived index while a caller waits for it.
const POLL: Duration = Duration::from_millis(20);

pub(crate) fn run_archive(archiver: &Archiver) {
    if archiver.config().archive.store.is_none() {
        return;
    }
    let archiver = archiver.clone();
    spawn(async move {
        while archiver.replica.is_ready() {
            let leadership = archiver.replica.leader().current();
            // A held node may be a trial that is never released.
            let standby = archiver.replica.standby();
            let archive =
                || archiver.archive().filter(|_| !standby.awaits_start_check() && !standby.is_clock_stopped());
            let had_archive = archive().is_some();
            let changed = async {
                while archiver.replica.is_ready()
                    && archiver.replica.leader().current() == leadership
                    && archive().is_some() == had_archive
                {
                    if had_archive {
                        archiver.progress.expect(archiver.complete_index());
                    }
                    let _ = tokio::time::timeout(
                        archiver.config().archive.interval / 4,
                        archiver.replica.leader().changed(),
                    )
                    .await;
                }
            };
            match archive() {
                Some(archive) => tokio::select! {
                    biased;
                    () = changed => {}
                    () = use_archive(&archiver, &archive, &leadership).boxed() => {}
                    never = watch_former_source(&archiver, archive.cluster_id()).boxed() => match never {},
                },
                None => changed.await,
            }
            archiver.progress.forget_problems();
        }
    });
}

/// Does the work of a node with this role, until the future is dropped.
async fn use_archive(archiver: &Archiver, archive: &Archive, leadership: &Leadership) {
    wait_until_known(archiver, archive).await;
    let &Leadership::Leader { term } = leadership else { return watch_sharing(archiver, archive).await };
    tokio::select! {
        biased;
        () = lead(archiver, archive, term).boxed() => {}
        never = watch_other_clusters(archiver, archive).boxed() => match never {},
        () = watch_sharing(archiver, archive).boxed() => {}
    }
}

/// Does the work of the leader of `term`, until the future is dropped.
async fn lead(archiver: &Archiver, archive: &Archive, term: u64) {
    let (has_segments, is_restored) =
        archiver.replica.with_state(|state| (state.segments().next().is_some(), state.is_restored()));
    if has_segments
        && (is_restored && archiver.progress.index() == 0 || !archiver.config().archive.segment_sources().is_empty())
    {
        // An operator may delete the old location as soon as the cluster is healthy.
        archiver
            .progress
            .report(Subject::Segments, Some("the segments in the archive have not been checked yet".to_owned()));
    }
    let ownership = Ownership::new(archiver, archive, term);
    let evidence = match Uploader::start(&ownership).await {
        Ok(uploader) => tokio::select! {
            biased;
            evidence = ownership.keep().boxed() => evidence,
            evidence = uploader.run().boxed() => evidence,
            never = maintain(&ownership).boxed() => match never {},
            never = sweep_segments(&ownership).boxed() => match never {},
        },
        Err(evidence) => evidence,
    };
    match ownership.stay_out(&evidence).await {}
}

impl Archiver {
    /// `None` if this node does not have, follow or need an archive. `has_segments`: its state has records of segments.
    pub(crate) fn archive_status(&self, has_segments: bool) -> Option<ArchiveStatus> {
        let (options, is_standby) = (&self.config().archive, self.is_standby());
        if is_standby || options.store.is_some() {
            let mut status = self.progress.status(is_standby);
            let lacks_copies = is_standby && has_segments && copies::target(self).is_none();
            status.problems.extend(options.source.as_ref().filter(|_| lacks_copies).map(|source| {
                format!(
                    "this standby has no copy of the offloaded entries, so they are lost if {} is lost; give it an --archive \
                     at another location",
                    source.location()
                )
            }));
            return Some(status);
        }
        let problem = "streams have offloaded entries, but --archive is not set";
        has_segments.then(|| ArchiveStatus { problems: vec![problem.to_owned()], ..ArchiveStatus::default() })
    }

    /// The archive, if a leader of this cluster has found that it belongs to the cluster.
    pub fn own_archive(&self) -> Option<Archive> {
        self.archive().filter(|_| !self.replica.standby().is_clock_stopped() && self.progress.index() != 0)
    }

    /// The archive of this cluster, or the one that a standby follows. `None` if there is none, or the cluster has no id yet.
    pub fn archive(&self) -> Option<Archive> {
        let options = &self.config().archive;
        let store = if self.is_standby() { options.source.clone() } else { options.store.clone() }?;
        let cluster_id = self.cluster_id();
        (!cluster_id.is_empty()).then(|| Archive::new(store, &cluster_id))
    }

    /// Waits at most `timeout` until the archive has what this node has applied. Returns that index if it does.
    pub async fn flush_archive(&self, timeout: Duration) -> Option<u64> {
        let index = self.complete_index();
        self.progress.upload_now.notify_one();
        let flushed = async {
            // A node that must stop uploads nothing, and waiting would delay the handover of its leadership.
            while self.progress.index() < index && self.replica.is_ready() {
                tokio::time::sleep(POLL).await;
            }
        };
        let _ = tokio::time::timeout(timeout, flushed).await;
        (index <= self.progress.index()).then_some(index)
    }

    /// Prepares replays in the spool directory, which leave the node enough disk space to accept writes.
    pub async fn replayer(&self, archive: Archive, on_progress: OnProgress) -> Result<Replayer, ArchiveError> {
        let created = self.in_data_dir(|world, data_dir| {
            Ok(Replayer::temporary(world, archive, &data_dir.spool_path(), on_progress))
        });
        let mut replayer = created.await??.leaving_free(Arc::new(self.replica.storage().bytes_to_leave()));
        let shared = self.shared.clone();
        replayer.on_damaged_segment =
            Arc::new(move |segment, problem| shared.progress.note_unreadable(segment, problem));
        Ok(replayer)
    }
}
