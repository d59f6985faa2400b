//! Compares the segments in the store with the records of the state.
//!
//! A segment without a record gets a tombstone once its deadline has passed, because no later state can have one. It is deleted when
//! the tombstone is older than the window and than every base. Both facts stay true, so a replaced leader deletes nothing wrong.
//! That holds only for the states of one cluster, so both steps need the proof that no copy of the cluster uses the archive.
//!
//! A record without a segment is reported, unless this node or the archive of an earlier cluster has a copy.

use std::collections::BTreeSet;
use std::convert::Infallible;

use futures::{StreamExt, TryStreamExt};
use millstream_node_archive::{Archive, ArchiveError, Folder, Tombstone, seal};
use millstream_streams::{FireTimers, SegmentId, SegmentRef, Timer, mutant};

use super::copies::delete_unused;
use super::records::{LOST_MAX, Records};
use super::repair::find_copy;
use crate::handle::Archiver;
use crate::ownership::Ownership;
use crate::progress::Subject;

/// Objects that are written at the same time.
const CONCURRENT_WRITES: usize = 8;

/// Runs on the leader until the future is dropped.
pub(crate) async fn sweep_segments(ownership: &Ownership<'_>) -> Infallible {
    let archiver = ownership.archiver;
    let options = &archiver.config().archive;
    let mut backoff = options.interval;
    loop {
        let asked = archiver.progress.checks_asked();
        let result = round(ownership).await;
        archiver.progress.report_result(Subject::Segments, "the check of the segments has failed", &result);
        backoff = if result.is_err() { options.maintenance_interval().min(2 * backoff) } else { options.interval };
        let _ =
            tokio::time::timeout(if result.is_err() { backoff } else { options.maintenance_interval() }, asked).await;
    }
}

async fn round(ownership: &Ownership<'_>) -> Result<(), ArchiveError> {
    let Ownership { archiver, archive, .. } = *ownership;
    // In this order, so that each tombstone is older than the records, and the segment of each record is older than the listing.
    let listed = archive.list::<Tombstone>(Folder::Tombstones, 0, usize::MAX).await?;
    ownership.confirm().await?;
    let records = Records::read(archiver).await?;
    let stored = archive.segments().await?;
    let (foreign, tombstones): (Vec<_>, _) =
        listed.into_iter().map(|(tombstone, _)| tombstone).partition(|it| records.segments.contains_key(&it.segment));
    let collect = async {
        // A copy of the cluster has written these. They would later permit a deletion within the window.
        archive.delete(Folder::Tombstones, &foreign).await?;
        collect_garbage(ownership, &records, &stored, tombstones).await
    };
    let collected = collect.await;
    let missing = records.segments.values().copied().filter(|segment| !stored.contains(&segment.id));
    copy_missing(archiver, archive, missing.collect()).await.and(collected)?;
    let oldest = async {
        if !ownership.is_alone().await? {
            return Ok(None);
        }
        let oldest_base = archive.bases().await?.complete.first().map(|base| base.id.point.log_index);
        Ok(oldest_base.zip(ownership.window_start_ms().await?))
    };
    delete_unused(archiver, archive.cluster_id(), &records, archiver.replica.time().stamp_ms(), oldest).await
}

async fn collect_garbage(
    ownership: &Ownership<'_>,
    records: &Records,
    stored: &BTreeSet<SegmentId>,
    mut tombstones: Vec<Tombstone>,
) -> Result<(), ArchiveError> {
    let Ownership { archiver, archive, .. } = *ownership;
    if !ownership.is_alone().await? {
        return Ok(());
    }
    let now_ms = archiver.replica.time().stamp_ms();
    // A tombstone from a start with a wrong clock can lie in the future.
    let known: BTreeSet<_> = tombstones.iter().filter(|it| it.clock_ms <= now_ms).map(|it| it.segment).collect();
    let unrecorded = stored.iter().filter(|id| !records.segments.contains_key(id) && !known.contains(id));
    let (garbage, undecided): (Vec<SegmentId>, Vec<_>) = unrecorded.partition(|id| id.deadline_ms < records.clock_ms);
    if undecided.iter().any(|id| id.deadline_ms < now_ms) {
        // The clock of an idle state only advances with a command. The next round repeats this if it fails.
        let _ = archiver.replica.writes().propose(None, FireTimers::new(vec![Timer::Sessions]).into()).await;
    }
    let write = |segment| {
        let name = Tombstone { segment, log_index: records.log_index, clock_ms: now_ms };
        archive.put(Folder::Tombstones, name, seal(&name.to_string(), &[]))
    };
    futures::stream::iter(garbage).map(write).buffered(CONCURRENT_WRITES).try_collect::<()>().await?;
    if tombstones.is_empty() {
        return Ok(());
    }

    let oldest_base = archive.bases().await?.complete.first().map(|base| base.id.point.log_index);
    let start_ms = ownership.window_start_ms().await?;
    tombstones.retain(|it| {
        Some(it.log_index) <= oldest_base && Some(it.clock_ms) <= start_ms || mutant!(SegmentDeletedWithinWindow)
    });
    if ownership.delete(Folder::Segments, &tombstones.iter().map(|it| it.segment).collect::<Vec<_>>()).await? {
        tombstones.iter().for_each(|_| archiver.replica.mark("offload_deleted"));
        archive.delete(Folder::Tombstones, &tombstones).await?;
    }
    Ok(())
}

async fn copy_missing(archiver: &Archiver, archive: &Archive, missing: Vec<SegmentRef>) -> Result<(), ArchiveError> {
    let mut left = missing.len();
    let mut lost = Vec::new();
    let mut copies = futures::stream::iter(missing).map(|it| copy(archiver, archive, it)).buffered(CONCURRENT_WRITES);
    while lost.len() < LOST_MAX
        && let Some(copied) = copies.next().await
    {
        match copied {
            Ok(()) => {
                left -= 1;
                let problem = format!("{left} segments are still to be copied into the archive");
                archiver.progress.report(Subject::Segments, Some(problem));
            }
            Err(ArchiveError::Damaged(problem)) => lost.push(problem),
            Err(error) => return Err(error),
        }
    }
    let Some(first) = lost.first() else { return Ok(()) };
    archiver.replica.mark("offload_damaged");
    Err(ArchiveError::Damaged(format!("the archive lacks {left} of them; {first}")))
}

async fn copy(archiver: &Archiver, archive: &Archive, segment: SegmentRef) -> Result<(), ArchiveError> {
    let (id, bytes) = (segment.id, find_copy(archiver, archive, segment).await?);
    // The next round would take any object of this name for a good copy. A deletion could arrive after a later copy.
    while let Err(error) = archive.put_segment(id, bytes.clone()).await {
        let problem = format!("the segment {id} cannot be copied: {error}");
        archiver.progress.report(Subject::Segments, Some(problem));
        tokio::time::sleep(10 * archiver.config().archive.interval).await;
    }
    Ok(())
}
