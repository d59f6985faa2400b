//! Runs the uploads while this node leads, and gives the services access to the archive.

use std::time::Duration;

use futures::FutureExt;

use super::maintain::maintain;
use super::replay::{OnProgress, Replayer};
use super::segments::sweep::sweep_segments;
use super::sharing::watch_sharing;
use super::upload::upload_log;
use crate::archive::{Archive, ArchiveError};
use crate::replica::handle::Replica;
use crate::replica::outcome::Leadership;
use crate::world::spawn;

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
            let leadership = replica.leadership();
            // A held node may be a trial that is never released.
            let archive = || replica.archive().filter(|_| shared.hold.kind().is_none());
            let had_archive = archive().is_some();
            let changed = async {
                while replica.is_ready() && replica.leadership() == leadership && archive().is_some() == had_archive {
                    if had_archive {
                        shared.archive.expect(shared.machine().complete_index());
                    }
                    let _ =
                        tokio::time::timeout(shared.config.archive.interval / 4, replica.leadership_changed()).await;
                }
            };
            match (&leadership, archive()) {
                (&Leadership::Leader { term }, Some(archive)) => tokio::select! {
                    biased;
                    () = changed => {}
                    () = upload_log(shared, &archive).boxed() => {}
                    () = maintain(shared, &archive, term).boxed() => {}
                    () = sweep_segments(&replica, &archive).boxed() => {}
                    () = watch_sharing(&replica, &archive).boxed() => {}
                },
                (_, Some(archive)) => tokio::select! {
                    biased;
                    () = changed => {}
                    () = watch_sharing(&replica, &archive).boxed() => {}
                },
                (_, None) => changed.await,
            }
            shared.archive.forget_problems();
        }
    });
}

impl Replica {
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
    pub(crate) async fn replayer(&self, archive: Archive, on_progress: OnProgress) -> Result<Replayer, ArchiveError> {
        let shared = self.inner.shared.data.clone();
        let create = move || {
            let replayer = Replayer::temporary(&shared.world, archive, &shared.data_dir.spool_path(), on_progress);
            Ok(replayer.map(|replayer| replayer.leaving_free(shared.config.log.reserve_bytes.saturating_mul(2))))
        };
        self.inner.shared.world.blocking(create).await?
    }
}
