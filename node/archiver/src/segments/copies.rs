//! A standby checks its future archive, and keeps [`Copies`] of the segments there, so it survives the loss of the source's bucket.
//!
//! It copies a new segment before it applies the record, which deletes its local entries. A task copies the segments of a base, and
//! those for which that has failed. Segments never change, so all nodes of a standby can do this without an agreement.
//!
//! The released cluster copies the segments into its own folder, as after a restore, and [deletes](delete_unused) the rest later.

use std::collections::BTreeSet;
use std::pin::pin;
use std::time::Duration;

use bytes::Bytes;
use futures::{FutureExt, StreamExt, TryStreamExt};
use millstream_node_archive::{Archive, ArchiveError, Copies, CopiesStatus, Folder, LogObject, Unused, decode_segment};
use millstream_streams::{Command, Offload, Proposal, SegmentId, SegmentRef};

use super::records::{LOST_MAX, Records};
use super::repair::find_copy;
use crate::handle::Archiver;
use crate::progress::Subject;

/// Segments that are copied at the same time.
const CONCURRENT_COPIES: usize = 4;
/// How long the log waits for a request to the future archive.
const STORE_WAIT: Duration = Duration::from_secs(5);
/// A larger proposal is no record of a segment, which has only numbers.
const RECORD_BYTES_MAX: usize = 512;
/// The longest pause after failures, in intervals of the archive.
const BACKOFF_MAX: u32 = 30;

/// The archive that this standby follows, and its copies. `None` on other nodes, and without a second location.
pub(crate) fn target(archiver: &Archiver) -> Option<(Archive, Copies)> {
    let source = archiver.archive().filter(|_| archiver.is_standby())?;
    let store = archiver.config().archive.store.as_ref().filter(|store| store.location() != source.location())?;
    let copies = Copies::new(store, source.cluster_id());
    Some((source, copies))
}

/// Starts the task that checks the future archive and completes the copies.
pub(crate) fn keep_copies(archiver: &Archiver) {
    if archiver.config().archive.store.is_none() {
        return;
    }
    check_again(archiver);
    archiver.spawn_until_stopping(|archiver| async move {
        let (options, progress) = (&archiver.config().archive, &archiver.progress);
        let mut intervals = 1;
        loop {
            let mut asked = pin!(progress.checks_asked());
            if let Some((source, copies)) = target(&archiver) {
                let access = check_access(&archiver, &source, &copies).await;
                let problem = round(&archiver, &source, &copies).boxed().await.err();
                let is_well = access.is_ok() && problem.is_none();
                intervals = if is_well { 1 } else { BACKOFF_MAX.min(2 * intervals) };
                // The state may have got further segments during the round.
                if problem.is_some() || asked.as_mut().now_or_never().is_none() {
                    progress.report(Subject::StandbyCopies, problem);
                    let pause = if is_well { options.maintenance_interval() } else { intervals * options.interval };
                    let _ = tokio::time::timeout(pause, asked).await;
                }
            }
            tokio::time::sleep(options.interval).await;
        }
    });
}

/// Starts a check, because the state may have segments without a copy. Health reports that until the check ends.
pub(crate) fn check_again(archiver: &Archiver) {
    let progress = &archiver.progress;
    if target(archiver).is_some()
        && progress.problem(Subject::StandbyCopies).is_none()
        && archiver.replica.with_state(|state| state.segments().next().is_some())
    {
        let problem = "the standby has not checked its copies of the offloaded entries yet";
        progress.report(Subject::StandbyCopies, Some(problem.to_owned()));
    }
    progress.check_all();
}

/// Copies the segments that get their records in this object. A failure of the future archive does not stop the standby.
///
/// # Errors
///
/// The source does not answer. It may be lost, so the standby must keep its local entries, and not apply the object.
pub(crate) async fn copy_before_applying(archiver: &Archiver, object: &LogObject) -> Result<(), ArchiveError> {
    let Some((source, copies)) = target(archiver) else { return Ok(()) };
    let (object, first) = (object.clone(), archiver.applied_index() + 1);
    let find =
        move || Ok(object.entries_from(first).filter_map(|(index, bytes)| Some((index, recorded(bytes)?))).collect());
    let records: Vec<(u64, SegmentId)> = archiver.world().blocking(find).await?;
    let Some(&(last, _)) = records.last() else { return Ok(()) };
    let attempts = futures::stream::iter(records).map(|(_, id)| copy_new(archiver, &source, &copies, id));
    let copied: Vec<bool> = attempts.buffered(CONCURRENT_COPIES).try_collect().await?;
    if copied.contains(&false) {
        let mut applied = archiver.replica.reads().applied();
        archiver.spawn_until_stopping(|archiver| async move {
            let _ = applied.wait_for(|index| last <= *index).await;
            check_again(&archiver);
        });
    }
    Ok(())
}

/// The segment whose record is in this log entry.
fn recorded(bytes: &Bytes) -> Option<SegmentId> {
    match Proposal::decode(Some(bytes).filter(|bytes| bytes.len() <= RECORD_BYTES_MAX)?).ok()?.command {
        Command::Offload(Offload::Record(_, _, id)) => Some(id),
        _ => None,
    }
}

/// Returns false if the segment is left to the task.
async fn copy_new(archiver: &Archiver, source: &Archive, copies: &Copies, id: SegmentId) -> Result<bool, ArchiveError> {
    if archiver.progress.problem(Subject::FutureArchive).is_some() {
        return Ok(false);
    }
    // Another node of the standby may have been faster.
    match request(archiver, copies, copies.folder.has_intact_segment(id)).await {
        Some(false) => {}
        found => return Ok(found.is_some()),
    }
    let object = source.get(Folder::Segments, id).await;
    match archiver.world().blocking(move || Ok(object.and_then(|it| decode_segment(&it).map(|_| it.bytes)))).await? {
        // The cluster deletes a segment whose record was refused.
        Err(ArchiveError::Damaged(_)) => Ok(false),
        bytes => Ok(request(archiver, copies, put(copies, id, bytes?)).await.is_some()),
    }
}

/// Waits for the future archive within [`STORE_WAIT`], and reports a failure.
async fn request<T>(
    archiver: &Archiver,
    copies: &Copies,
    call: impl Future<Output = Result<T, ArchiveError>>,
) -> Option<T> {
    let late = |_| Err(ArchiveError::Unavailable("it has not answered in time".to_owned()));
    let result = tokio::time::timeout(STORE_WAIT, call).await.unwrap_or_else(late);
    if result.is_err() {
        report_access(archiver, copies, &result);
    }
    result.ok()
}

async fn put(copies: &Copies, id: SegmentId, bytes: Bytes) -> Result<(), ArchiveError> {
    let result = copies.folder.put_segment(id, bytes).await;
    if let Err(ArchiveError::Damaged(_)) = result {
        // The next round would take any object of this name for a good copy.
        copies.folder.delete(Folder::Segments, &[id]).await?;
    }
    result
}

async fn check_access(archiver: &Archiver, source: &Archive, copies: &Copies) -> Result<(), ArchiveError> {
    let check = async {
        copies.put_status(&CopiesStatus { source: source.location().to_owned(), unused: None }).await?;
        copies.check_access(archiver.config().node_id).await
    };
    let result = check.await;
    report_access(archiver, copies, &result);
    result
}

fn report_access<T>(archiver: &Archiver, copies: &Copies, result: &Result<T, ArchiveError>) {
    let failure = format!("the standby cannot use its future archive at {}", copies.folder.location());
    archiver.progress.report_result(Subject::FutureArchive, &failure, result);
}

/// Fails with a sentence about what is missing.
async fn round(archiver: &Archiver, source: &Archive, copies: &Copies) -> Result<(), String> {
    let unchecked = |error| format!("the standby cannot check its copies of the offloaded entries: {error}");
    let records = Records::read(archiver).await.map_err(unchecked)?;
    let stored = match copies.folder.segments().await {
        Err(_) if records.segments.is_empty() => return Ok(()),
        stored => stored.map_err(unchecked)?,
    };
    copy_missing(archiver, source, copies, &records, &stored).await?;
    // A failure of either store has its own report.
    if let Err(error) = delete_expired(archiver, source, copies, &records, stored).await {
        tracing::warn!(%error, "the standby cannot delete its old copies of segments");
    }
    Ok(())
}

async fn copy_missing(
    archiver: &Archiver,
    source: &Archive,
    copies: &Copies,
    records: &Records,
    stored: &BTreeSet<SegmentId>,
) -> Result<(), String> {
    let mut missing: Vec<_> = records.segments.values().copied().filter(|it| !stored.contains(&it.id)).collect();
    // Each node has another order, so the nodes share the downloads from the other site.
    let factor = archiver.random() | 1;
    missing.sort_by_key(|segment| segment.id.random.wrapping_mul(factor));
    let describe = |left: usize| {
        let (count, location) = (records.segments.len(), source.location());
        format!(
            "the standby has no copy of {left} of {count} segments, so their entries are lost if {location} is lost"
        )
    };
    let copy = |segment: SegmentRef| async move {
        if copies.folder.has_intact_segment(segment.id).await? {
            return Ok(());
        }
        put(copies, segment.id, find_copy(archiver, source, segment).await?).await
    };
    let (mut left, mut errors) = (missing.len(), Vec::new());
    let mut attempts = futures::stream::iter(missing).map(copy).buffered(CONCURRENT_COPIES);
    // A segment that the source has lost must not keep the later ones from being copied.
    while errors.len() < left.min(LOST_MAX) && errors.iter().all(|error| matches!(error, ArchiveError::Damaged(_))) {
        archiver.progress.report(Subject::StandbyCopies, Some(describe(left)));
        match attempts.next().await {
            Some(Ok(())) => left -= 1,
            Some(Err(error)) => errors.push(error),
            None => break,
        }
    }
    errors.last().map_or(Ok(()), |error| Err(format!("{}: {error}", describe(left))))
}

/// Deletes the copies whose originals have left the window, and those for a cluster that the standby has followed earlier.
async fn delete_expired(
    archiver: &Archiver,
    source: &Archive,
    copies: &Copies,
    records: &Records,
    mut stored: BTreeSet<SegmentId>,
) -> Result<(), ArchiveError> {
    // No later state needs these. A node that is behind this one may, for as long as the source keeps them.
    stored.retain(|id| !records.segments.contains_key(id) && id.deadline_ms < records.clock_ms);
    if !stored.is_empty() {
        let expired: Vec<_> = stored.difference(&source.segments().await?).copied().collect();
        // A bucket that was emptied proves nothing.
        if !source.bases().await?.complete.is_empty() {
            copies.folder.delete(Folder::Segments, &expired).await?;
        }
    }
    let window_ms = archiver.config().archive.window.as_millis().try_into().unwrap_or(u64::MAX);
    let oldest = async { Ok(records.clock_ms.checked_sub(window_ms).map(|ms| (records.log_index, ms))) };
    delete_unused(archiver, source.cluster_id(), records, records.clock_ms, oldest).await
}

/// Marks the copies that an earlier standby has left at this node's location, and deletes them if the mark has lasted for a window. A
/// standby that still runs removes the mark.
///
/// The caller has all segments of `records` in its own folder. `oldest` gives the log index and the time of the oldest state that
/// must stay complete; `None` if that is unknown.
pub(super) async fn delete_unused(
    archiver: &Archiver,
    cluster_id: &str,
    records: &Records,
    now_ms: u64,
    oldest: impl Future<Output = Result<Option<(u64, u64)>, ArchiveError>>,
) -> Result<(), ArchiveError> {
    let options = &archiver.config().archive;
    let Some(store) = &options.store else { return Ok(()) };
    let mut earlier = Copies::all(store).await?;
    earlier.retain(|copies| copies.folder != Copies::new(store, cluster_id).folder);
    let oldest = if earlier.is_empty() { None } else { oldest.await? };
    for copies in earlier {
        let Some(CopiesStatus { source, unused }) = copies.status().await? else { continue };
        if let Some(mark) = unused.filter(|mark| mark.cluster_id == cluster_id) {
            if oldest.is_some_and(|(log_index, clock_ms)| mark.log_index <= log_index && mark.clock_ms <= clock_ms) {
                copies.delete().await?;
            }
            continue;
        }
        // The standby of an unrelated cluster keeps its copies, however long it is stopped.
        if options.source.as_ref().is_some_and(|own| own.location() == source)
            || copies.folder.segments().await?.iter().any(|id| records.segments.contains_key(id))
        {
            let unused = Unused { cluster_id: cluster_id.to_owned(), log_index: records.log_index, clock_ms: now_ms };
            copies.put_status(&CopiesStatus { source, unused: Some(unused) }).await?;
        }
    }
    Ok(())
}
