//! Makes deletions final: after [`FinalizeDeletions`](millstream_streams::FinalizeDeletions), each node replaces all files that may
//! still have deleted data.
//!
//! 1. The log continues in a new file, and a checkpoint covers the older files.
//! 2. The [schedule](crate::checkpoint::schedule) purges the log as soon as the followers and the archive have those entries.
//! 3. A [compaction](super::compact) copies the store without its garbage, and with blanks for deleted entries.
//! 4. The node waits until the files in its spool are gone, and records the log index.
//!
//! Each step is proved by listing a directory. After a restart, the node begins again.

use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use millstream_node_world::spawn;
use tokio::sync::watch;

use crate::subsystems::Subsystems;

/// Time between two checks whether a step is complete.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// Time before another attempt after an error.
const RETRY_PAUSE: Duration = Duration::from_secs(30);

/// Follows the finalizations in the state while the replica runs.
pub(crate) fn finalize_deletions(shared: &Arc<Subsystems>, mut ready: watch::Receiver<bool>) {
    let shared = shared.clone();
    spawn(async move {
        tokio::select! {
            biased;
            stopping = ready.wait_for(|ready| !ready) => drop(stopping),
            () = follow_state(&shared) => {}
        }
    });
}

async fn follow_state(shared: &Arc<Subsystems>) {
    let own = &shared.finalization;
    let mut requested = shared.finalization_index.subscribe();
    while let Ok(index) =
        requested.wait_for(|index| own.final_index.load(Ordering::Acquire) < *index).await.map(|it| *it)
    {
        match finalize(shared, index).await {
            Ok(final_index) => {
                own.final_index.store(final_index, Ordering::Release);
                own.wait_for("");
            }
            Err(error) => {
                tracing::warn!(%error, "deleted data could not be removed from the files; the node tries again");
                own.purges_log.store(false, Ordering::Release);
                own.wait_for(format!("another attempt after this error: {error}"));
                tokio::time::sleep(RETRY_PAUSE).await;
            }
        }
    }
}

/// Returns when no file has data that was deleted up to `index`. The result is that index, or a greater one.
async fn finalize(shared: &Arc<Subsystems>, index: u64) -> io::Result<u64> {
    let own = &shared.finalization;
    let recorded = blocking(shared, |shared| Ok(shared.state_dir.final_index())).await?;
    if index <= recorded {
        return Ok(recorded);
    }
    own.wait_for("a checkpoint");
    let first_new = shared.log.begin_new_file().await?;
    while shared.checkpoint_index() < index {
        write_checkpoint(shared).await?;
    }

    own.wait_for("the archive and the followers to get its log, and for a minute after the last backup or snapshot");
    own.purges_log.store(true, Ordering::Release);
    while !blocking(shared, move |shared| shared.log.remove_old_files(first_new)).await? {
        // The old files also have entries after `index`.
        if shared.checkpoint_index() < shared.log.first_index() {
            shared.checkpoints.write().await?;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    own.purges_log.store(false, Ordering::Release);

    own.wait_for("the compaction of its store");
    own.wanted_copy_index.store(index, Ordering::Release);
    while own.needs_compaction() {
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    while let Some(left) =
        blocking(shared, |it| it.state_dir.remove_replaced_stores().map_err(io::Error::other)).await?
    {
        own.wait_for(format!("the removal of {}", left.display()));
        tokio::time::sleep(POLL_INTERVAL).await;
    }

    own.wait_for("the end of a snapshot, a backup or a replay of the archive");
    let spooled = blocking(shared, list_spool).await?;
    while blocking(shared, list_spool).await?.iter().any(|name| spooled.contains(name)) {
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    blocking(shared, move |shared| shared.state_dir.set_final_index(index).map_err(io::Error::other)).await?;
    tracing::info!(index, "the files of this node have no data that was deleted up to this log index");
    Ok(index)
}

/// Pauses if the disk has no space for the checkpoint.
async fn write_checkpoint(shared: &Subsystems) -> io::Result<()> {
    if !shared.checkpoints.write().await? {
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    Ok(())
}

fn list_spool(shared: &Subsystems) -> io::Result<Vec<String>> {
    shared.world.fs.list(&shared.data_dir.spool_path())
}

async fn blocking<R: Send + 'static>(
    shared: &Arc<Subsystems>,
    job: impl FnOnce(&Subsystems) -> io::Result<R> + Send + 'static,
) -> io::Result<R> {
    let owned = shared.clone();
    shared.world.blocking(move || job(&owned)).await
}
