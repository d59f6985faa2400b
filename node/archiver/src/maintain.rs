//! Decides when a base is due, deletes what has left the window, and looks for other clusters at the same location.
//!
//! Each round begins with a listing and remembers nothing, so it also repairs an archive that has lost objects.

use std::convert::Infallible;
use std::sync::atomic::Ordering;

use millstream_node_archive::{Archive, ArchiveError, Base, Bases, Coverage, Folder, LogName};
use millstream_streams::mutant;

use super::base::upload_base;
use super::ownership::Ownership;
use super::progress::Subject;
use super::sites::other::is_running;
use crate::handle::Archiver;

/// Log objects that are listed and deleted at a time.
const DELETED_MAX: usize = 10_000;
/// Another cluster is reported only if it has archived a command within this many milliseconds: an hour.
const RUNNING_MS: u64 = 3_600_000;

/// Maintains the archive until the future is dropped.
pub(crate) async fn maintain(ownership: &Ownership<'_>) -> Infallible {
    let archiver = ownership.archiver;
    let options = &archiver.config().archive;
    let interval = options.maintenance_interval();
    let mut backoff = options.interval;
    loop {
        let result = round(ownership).await;
        archiver.progress.report_result(Subject::Maintenance, "the bases of the archive cannot be maintained", &result);
        let pause = match result {
            Ok(Round::Idle) => interval,
            Ok(Round::Uploaded) => options.interval,
            Err(_) => backoff,
        };
        backoff = if result.is_ok() { options.interval } else { interval.min(2 * backoff) };
        let _ = tokio::time::timeout(pause, archiver.progress.check_now.notified()).await;
    }
}

enum Round {
    Idle,
    Uploaded,
}

async fn round(ownership: &Ownership<'_>) -> Result<Round, ArchiveError> {
    let (archiver, archive) = (ownership.archiver, ownership.archive);
    // The log must begin before the first base.
    while archiver.progress.index() == 0 {
        tokio::time::sleep(archiver.config().archive.interval / 10).await;
    }
    archive.register().await?;
    let bases = archive.bases().await?;
    // Unlike the estimate for queries, this time never comes from the wall clock of one node.
    let now_ms = archiver.replica.time().stamp_ms();
    let unix_ms = archiver.replica.with_state(|state| state.time_offset().to_unix(now_ms));
    // Deletions come first, because they may make room. If they are not permitted, bases are still needed.
    let deleted = delete_expired(ownership, &bases).await;
    if is_base_due(archiver, archive, bases.complete.last(), now_ms).await? {
        upload_base(archiver, archive, ownership.term).await?;
        archiver.progress.needs_base.store(false, Ordering::Relaxed);
        archiver.progress.report(Subject::Base, None);
        return deleted.map(|()| Round::Uploaded);
    }
    // The cluster that this one was restored from has ended before the first base.
    let began_ms =
        bases.complete.first().map_or(0, |base| unix_ms.saturating_sub(now_ms.saturating_sub(base.id.clock_ms)));
    let other = other_writer(archiver, archive, began_ms.max(unix_ms.saturating_sub(RUNNING_MS))).await?;
    let problem = other.map(|id| {
        format!("the cluster {id} also writes to the archive at {}, or did so within the last hour", archive.location())
    });
    archiver.progress.report(Subject::OtherCluster, problem);
    deleted.map(|()| Round::Idle)
}

/// Also reports a problem if the present state cannot be restored without a new base.
async fn is_base_due(
    archiver: &Archiver,
    archive: &Archive,
    newest: Option<&Base>,
    now_ms: u64,
) -> Result<bool, ArchiveError> {
    let options = &archiver.config().archive;
    let Some(base) = newest else {
        archiver.progress.report(Subject::Base, Some("the archive has no base yet".to_owned()));
        return Ok(true);
    };
    let start = base.id.point;
    let archived = archiver.progress.index();
    let coverage = Coverage::of(&archive.log_after(start.log_index).await?);
    let reach = coverage.reach(start);
    let has_gap = reach.log_index < archived;
    if has_gap {
        archiver.replica.mark("archive_gap");
    }
    archiver.progress.report(Subject::Base, has_gap.then(|| format!("the archive has a gap after {reach}")));
    let bytes_left = base.bytes.max(options.base_log_bytes).saturating_sub(coverage.bytes);
    archiver.progress.bytes_until_base.store(bytes_left, Ordering::Relaxed);
    // A base from a start with a wrong clock can lie in the future.
    let is_old = options.base_interval().as_millis() <= now_ms.abs_diff(base.id.clock_ms).into();
    Ok(has_gap
        || bytes_left == 0
        || archiver.progress.needs_base.load(Ordering::Relaxed)
        || is_old && start.log_index < archived)
}

/// Keeps the newest base from before the window, and everything after it.
async fn delete_expired(ownership: &Ownership<'_>, bases: &Bases) -> Result<(), ArchiveError> {
    let archive = ownership.archive;
    // A later term means that this node has been replaced, and that the upload may be in progress.
    for base in bases.unfinished.iter().filter(|base| base.id.term <= ownership.term) {
        ownership.delete(Folder::Base, &base.parts).await?;
    }
    let Some(start_ms) = ownership.window_start_ms().await? else { return Ok(()) };
    let is_before_window = |base: &&Base| base.id.clock_ms <= start_ms || mutant!(WindowIgnored);
    let Some(kept) = bases.complete.iter().rfind(is_before_window) else { return Ok(()) };
    let kept = kept.id.point.log_index;
    for base in bases.complete.iter().chain(&bases.damaged).filter(|base| base.id.point.log_index < kept) {
        // Without its last part, the rest does not look like damage.
        if !ownership.delete(Folder::Base, base.parts.last().as_slice()).await? {
            return Ok(());
        }
        ownership.delete(Folder::Base, &base.parts).await?;
        ownership.archiver.replica.mark("archive_base_deleted");
    }
    for folder in [Folder::Log, Folder::Audit] {
        loop {
            let listed = archive.list::<LogName>(folder, 0, DELETED_MAX).await?.into_iter().map(|(name, _)| name);
            let is_expired = |name: &LogName| name.last < kept || name.first <= kept + 1 && mutant!(NeededLogDeleted);
            let expired: Vec<_> = listed.filter(is_expired).collect();
            if !ownership.delete(folder, &expired).await? || expired.len() < DELETED_MAX {
                break;
            }
        }
    }
    Ok(())
}

/// The id of another cluster that may still run, and has archived a command after this Unix time in milliseconds.
async fn other_writer(archiver: &Archiver, archive: &Archive, since_ms: u64) -> Result<Option<String>, ArchiveError> {
    for other in archive.others().await? {
        if other.end().await?.is_some_and(|end| since_ms < end.unix_ms)
            && other.heartbeat().await?.is_none_or(|it| is_running(archiver, &it))
        {
            return Ok(Some(other.cluster_id().to_owned()));
        }
    }
    Ok(None)
}
