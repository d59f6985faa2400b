//! Compares the segments in the store with the records of the state.
//!
//! A segment without a record gets a tombstone once its deadline has passed, because no later state can have one. It is deleted when
//! the tombstone is older than the window and than every base. Both facts stay true, so a replaced leader deletes nothing wrong.
//!
//! A record without a segment is reported, unless the segment can be copied from the cluster that this one was restored from.

use std::collections::BTreeSet;

use futures::{StreamExt, TryStreamExt};
use millstream_streams::{FireTimers, SegmentId, Timer, mutant};

use crate::archive::{Archive, ArchiveError, Folder, Tombstone, decode_segment, find_segment, seal};
use crate::replica::archive::progress::Subject;
use crate::replica::handle::Replica;

/// Objects that are written at the same time.
const CONCURRENT_WRITES: usize = 8;
/// After this many segments that are nowhere, a round looks for no further ones.
const LOST_MAX: usize = 100;

/// The records of an applied state.
struct Records {
    ids: BTreeSet<SegmentId>,
    log_index: u64,
    clock_ms: u64,
}

impl Records {
    async fn read(replica: &Replica) -> Result<Self, ArchiveError> {
        let (copy, log_index, clock_ms) =
            replica.with_state(|state| (state.trial(0, 0), state.applied_index(), state.clock_ms()));
        let collect = move || Ok(copy.state().segments().map(|segment| segment.id).collect());
        Ok(Self { ids: replica.inner.shared.world.blocking(collect).await?, log_index, clock_ms })
    }
}

/// Runs on the leader until the future is dropped.
pub(crate) async fn sweep_segments(replica: &Replica, archive: &Archive) {
    let shared = &replica.inner.shared;
    let options = &shared.config.archive;
    // The uploader of the log finds out whether the archive is that of this cluster.
    while shared.archive.index() == 0 {
        tokio::time::sleep(options.interval).await;
    }
    let mut backoff = options.interval;
    loop {
        let result = round(replica, archive).await;
        shared.archive.report_result(Subject::Segments, "the check of the segments has failed", &result);
        let is_unavailable = matches!(result, Err(ArchiveError::Unavailable(_)));
        backoff = if is_unavailable { options.maintenance_interval().min(2 * backoff) } else { options.interval };
        tokio::time::sleep(if is_unavailable { backoff } else { options.maintenance_interval() }).await;
    }
}

async fn round(replica: &Replica, archive: &Archive) -> Result<(), ArchiveError> {
    // In this order, so that the segment of each record was uploaded before the listing.
    let records = Records::read(replica).await?;
    let stored = archive.segments().await?;
    let collected = collect_garbage(replica, archive, &records, &stored).await;
    copy_missing(replica, archive, records.ids.difference(&stored).copied().collect()).await.and(collected)
}

async fn collect_garbage(
    replica: &Replica,
    archive: &Archive,
    records: &Records,
    stored: &BTreeSet<SegmentId>,
) -> Result<(), ArchiveError> {
    let now_ms = replica.stamp_ms();
    let listed = archive.list::<Tombstone>(Folder::Tombstones, 0, usize::MAX).await?;
    let mut tombstones: Vec<_> = listed.into_iter().map(|(tombstone, _)| tombstone).collect();
    let known: BTreeSet<_> = tombstones.iter().map(|tombstone| tombstone.segment).collect();
    let unrecorded = stored.difference(&records.ids).filter(|id| !known.contains(id));
    let (garbage, undecided): (Vec<SegmentId>, Vec<_>) = unrecorded.partition(|id| id.deadline_ms < records.clock_ms);
    if undecided.iter().any(|id| id.deadline_ms < now_ms) {
        // The clock of an idle state only advances with a command. The next round repeats this if it fails.
        let _ = replica.propose(None, FireTimers { timers: vec![Timer::Sessions] }.into()).await;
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
    let window_ms = replica.config().archive.window.as_millis();
    tombstones.retain(|it| {
        let has_expired = Some(it.log_index) <= oldest_base && window_ms <= now_ms.saturating_sub(it.clock_ms).into();
        (has_expired || mutant!(SegmentDeletedWithinWindow)) && !records.ids.contains(&it.segment)
    });
    archive.delete(Folder::Segments, &tombstones.iter().map(|it| it.segment).collect::<Vec<_>>()).await?;
    tombstones.iter().for_each(|_| replica.mark("offload_deleted"));
    archive.delete(Folder::Tombstones, &tombstones).await
}

async fn copy_missing(replica: &Replica, archive: &Archive, missing: Vec<SegmentId>) -> Result<(), ArchiveError> {
    let mut left = missing.len();
    let mut lost = Vec::new();
    let mut copies = futures::stream::iter(missing).map(|id| copy(replica, archive, id)).buffered(CONCURRENT_WRITES);
    while lost.len() < LOST_MAX
        && let Some(copied) = copies.next().await
    {
        match copied {
            Ok(()) => {
                left -= 1;
                let problem = format!("{left} segments are still to be copied from the archive of the old cluster");
                replica.inner.shared.archive.report(Subject::Segments, Some(problem));
            }
            Err(ArchiveError::Damaged(problem)) => lost.push(problem),
            Err(error) => return Err(error),
        }
    }
    let Some(first) = lost.first() else { return Ok(()) };
    replica.mark("offload_damaged");
    Err(ArchiveError::Damaged(format!("the archive lacks {left} of them; {first}")))
}

async fn copy(replica: &Replica, archive: &Archive, id: SegmentId) -> Result<(), ArchiveError> {
    let object = find_segment(Some(archive), &replica.config().archive.segment_sources(), id).await?;
    let verify = move || Ok(decode_segment(&object).map(|_| object.bytes));
    let bytes = replica.inner.shared.world.blocking(verify).await??;
    // The next round would take any object of this name for a good copy. A deletion could arrive after a later copy.
    while let Err(error) = archive.put_segment(id, bytes.clone()).await {
        let problem = format!("the segment {id} cannot be copied: {error}");
        replica.inner.shared.archive.report(Subject::Segments, Some(problem));
        tokio::time::sleep(10 * replica.config().archive.interval).await;
    }
    Ok(())
}
