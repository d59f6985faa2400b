//! Runs the uploads while this node leads, and gives the services access to the archive.

use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use millstream_node_archive::{Archive, ArchiveError};
use millstream_node_world::spawn;

use super::earlier::watch_other_clusters;
use super::maintain::maintain;
use super::ownership::Ownership;
use super::progress::{ArchiveStatus, Subject};
use super::replay::{OnProgress, Replayer};
use super::segments::copies;
use super::segments::sweep::sweep_segments;
use super::sharing::watch_sharing;
use super::sites::other::watch_released_standby;
use super::source::watch_former_source;
use super::upload::Uploader;
use crate::handle::Replica;
use crate::outcome::Leadership;

/// Time between two looks at the archived index while a caller waits for it.
const POLL: Duration = Duration::from_millis(20);

pub(crate) fn run_archive(replica: &Replica) {
    if replica.config().archive.store.is_none() {
        return;
    }
    let replica = replica.clone();
    spawn(async move {
        let shared = &replica.inner.shared;
        while replica.is_ready() {
            let leadership = replica.leader().current();
            // A held node may be a trial that is never released.
            let archive = || replica.archive().filter(|_| !shared.hold.stops_clock());
            let had_archive = archive().is_some();
            let changed = async {
                while replica.is_ready()
                    && replica.leader().current() == leadership
                    && archive().is_some() == had_archive
                {
                    if had_archive {
                        shared.archive.expect(shared.machine().complete_index());
                    }
                    let _ = tokio::time::timeout(shared.config.archive.interval / 4, replica.leader().changed()).await;
                }
            };
            match (&leadership, archive()) {
                (&Leadership::Leader { term }, Some(archive)) => tokio::select! {
                    biased;
                    () = changed => {}
                    () = lead(&replica, &archive, term).boxed() => {}
                    never = watch_other_clusters(&replica, &archive).boxed() => match never {},
                    never = watch_former_source(shared, archive.cluster_id()).boxed() => match never {},
                    () = watch_sharing(&replica, &archive).boxed() => {}
                },
                (_, Some(archive)) => tokio::select! {
                    biased;
                    () = changed => {}
                    never = watch_former_source(shared, archive.cluster_id()).boxed() => match never {},
                    () = watch_sharing(&replica, &archive).boxed() => {}
                },
                (_, None) => changed.await,
            }
            shared.archive.forget_problems();
        }
    });
}

/// Does the work of the leader of `term`, until the future is dropped.
async fn lead(replica: &Replica, archive: &Archive, term: u64) {
    let shared = &replica.inner.shared;
    let (has_segments, is_restored) =
        replica.with_state(|state| (state.segments().next().is_some(), state.is_restored()));
    if has_segments
        && (is_restored && shared.archive.index() == 0 || !shared.config.archive.segment_sources().is_empty())
    {
        // An operator may delete the old location as soon as the cluster is healthy.
        shared
            .archive
            .report(Subject::Segments, Some("the segments in the archive have not been checked yet".to_owned()));
    }
    let ownership = Ownership::new(replica, archive, term);
    let evidence = match Uploader::start(&ownership).await {
        Ok(uploader) => tokio::select! {
            biased;
            evidence = ownership.keep().boxed() => evidence,
            evidence = uploader.run().boxed() => evidence,
            never = watch_released_standby(shared, archive).boxed() => match never {},
            never = maintain(&ownership).boxed() => match never {},
            never = sweep_segments(&ownership).boxed() => match never {},
        },
        Err(evidence) => evidence,
    };
    match ownership.stay_out(&evidence).await {}
}

impl Replica {
    /// `None` if this node does not have, follow or need an archive. `has_segments`: its state has records of segments.
    pub(crate) fn archive_status(&self, has_segments: bool) -> Option<ArchiveStatus> {
        let shared = &self.inner.shared;
        let (options, is_standby) = (&shared.config.archive, shared.hold.is_standby());
        if is_standby || options.store.is_some() {
            let mut status = shared.archive.status(is_standby);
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
        self.archive().filter(|_| !self.inner.shared.hold.stops_clock() && self.inner.shared.archive.index() != 0)
    }

    /// The archive of this cluster, or the one that a standby follows. `None` if there is none, or the cluster has no id yet.
    pub fn archive(&self) -> Option<Archive> {
        let shared = &self.inner.shared;
        let options = &shared.config.archive;
        let store = if shared.hold.is_standby() { options.source.clone() } else { options.store.clone() }?;
        let cluster_id = shared.identities().cluster_id.clone();
        (!cluster_id.is_empty()).then(|| Archive::new(store, &cluster_id))
    }

    /// Waits at most `timeout` until the archive has what this node has applied. Returns that index if it does.
    pub async fn flush_archive(&self, timeout: Duration) -> Option<u64> {
        let shared = &self.inner.shared;
        let index = shared.machine().complete_index();
        shared.archive.upload_now.notify_one();
        let flushed = async {
            while shared.archive.index() < index {
                tokio::time::sleep(POLL).await;
            }
        };
        tokio::time::timeout(timeout, flushed).await.ok().map(|()| index)
    }

    /// Prepares replays in the spool directory, which leave twice the reserve of the disk free.
    pub async fn replayer(&self, archive: Archive, on_progress: OnProgress) -> Result<Replayer, ArchiveError> {
        let shared = self.inner.shared.data.clone();
        let create = move || {
            let replayer = Replayer::temporary(&shared.world, archive, &shared.data_dir.spool_path(), on_progress);
            Ok(replayer.map(|replayer| replayer.leaving_free(shared.config.log.reserve_bytes.saturating_mul(2))))
        };
        let mut replayer = self.inner.shared.world.blocking(create).await??;
        let shared = self.inner.shared.clone();
        replayer.on_damaged_segment =
            Arc::new(move |segment, problem| shared.archive.note_unreadable(segment, problem));
        Ok(replayer)
    }
}
