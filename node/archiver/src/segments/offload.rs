//! The leader moves old blocks into segments, and back. Each round plans from the state, so a new leader needs nothing else.

use std::time::Duration;

use futures::{FutureExt, StreamExt, TryFutureExt};
use millstream_node_archive::{Archive, ArchiveError, Folder};
use millstream_streams::{Offload, OffloadOptions, OffloadTask, Refusal, SegmentId, SegmentPlan, SegmentRef, mutant};

use super::repair::{encode_local, verify_or_upload};
use crate::handle::Archiver;
use crate::progress::Subject;
use crate::sharing::require_shared;

/// Tasks that run at the same time.
const CONCURRENT_TASKS: usize = 4;
/// A loaded segment stays local for this long.
const LOADED_MS: u64 = 5_000;
/// The time for an upload and the commit of its record.
const UPLOAD_TIME: Duration = Duration::from_secs(600);
/// The longest pause after failures, in intervals of the archive.
const BACKOFF_MAX: u32 = 16;

pub(crate) fn offload_segments(archiver: &Archiver) {
    let options = &archiver.config().archive;
    if options.store.is_none() && options.segment_sources().is_empty() {
        return;
    }
    archiver.spawn_until_stopping(|archiver| async move { run(&archiver).await });
}

async fn run(archiver: &Archiver) {
    let mut intervals = 1;
    loop {
        tokio::time::sleep(intervals * archiver.config().archive.interval).await;
        let (has_progressed, result) = round(archiver).await;
        archiver.progress.report_result(Subject::Offload, "old entries cannot be moved", &result);
        intervals = match result {
            _ if has_progressed => 0,
            Ok(()) => 1,
            Err(_) => (2 * intervals).clamp(1, BACKOFF_MAX),
        };
    }
}

fn is_responsible(archiver: &Archiver) -> bool {
    archiver.replica.leader().leads_for().is_some() && archiver.replica.hold().is_none()
}

/// Returns whether a task has taken effect, and the first error.
async fn round(archiver: &Archiver) -> (bool, Result<(), ArchiveError>) {
    let mut tasks = match plan(archiver).await {
        Ok(tasks) => tasks,
        Err(error) => return (false, Err(error)),
    };
    let is_load = |task: &OffloadTask| matches!(task, OffloadTask::Load(_));
    let mut first = match archiver.archive().filter(|_| !tasks.iter().all(is_load)) {
        Some(archive) => require_shared(archiver, &archive).await,
        None => Ok(()),
    };
    tasks.retain(|task| first.is_ok() || is_load(task));
    let run = |task| match task {
        OffloadTask::Upload(plan) => upload(archiver, plan).boxed(),
        OffloadTask::Evict(segment) => evict(archiver, segment).boxed(),
        OffloadTask::Load(segment) => load(archiver, segment).boxed(),
        OffloadTask::LookAhead(stream, group) => propose(archiver, Offload::LookAhead(stream, group)).boxed(),
    };
    let mut results = futures::stream::iter(tasks).map(run).buffered(CONCURRENT_TASKS);
    let mut has_progressed = false;
    while let Some(result) = results.next().await {
        has_progressed |= result == Ok(true);
        // Other errors may concern only one stream.
        let concerns_all = matches!(result, Err(ArchiveError::Unavailable(_)));
        first = first.and(result.map(drop));
        if !is_responsible(archiver) {
            return (false, Ok(()));
        }
        if concerns_all {
            break;
        }
    }
    (has_progressed, first)
}

fn archive(archiver: &Archiver) -> Result<Archive, ArchiveError> {
    archiver.archive().ok_or_else(|| ArchiveError::Invalid("--archive is not set".to_owned()))
}

async fn plan(archiver: &Archiver) -> Result<Vec<OffloadTask>, ArchiveError> {
    if !is_responsible(archiver) || archiver.replica.with_state(|state| state.offload_infos().next().is_none()) {
        return Ok(Vec::new());
    }
    let options = OffloadOptions { segment_bytes: archiver.config().archive.segment_bytes, loaded_ms: LOADED_MS };
    // A plan may visit many blocks, which must not delay the log.
    let (copy, now_ms) = (archiver.replica.with_state(|state| state.trial(0, 0)), archiver.replica.time().stamp_ms());
    let mut tasks = archiver.world().blocking(move || Ok(copy.state().plan_offloads(now_ms, options))).await?;
    // Evictions free space, and usually need no upload.
    tasks.sort_by_key(|task| !matches!(task, OffloadTask::Evict(_)));
    Ok(tasks)
}

/// Returns false if the command no longer fits its stream. After an error, it may still take effect.
async fn propose(archiver: &Archiver, command: Offload) -> Result<bool, ArchiveError> {
    let committed = archiver.replica.writes().propose(None, command.into()).await;
    match committed.map_err(|_| ArchiveError::local("the leader is busy, or disks are nearly full"))?.outcome {
        Ok(_) => Ok(true),
        Err(Refusal::Outdated) => Ok(false),
        Err(refusal) => Err(ArchiveError::Invalid(refusal.to_string())),
    }
}

async fn upload(archiver: &Archiver, plan: SegmentPlan) -> Result<bool, ArchiveError> {
    let archive = archive(archiver)?;
    if archiver.progress.writer().is_none() {
        return Ok(false);
    }
    let time = UPLOAD_TIME.min(archiver.config().archive.window);
    let random = archiver.random();
    let id =
        SegmentId { deadline_ms: archiver.replica.time().stamp_ms().saturating_add(time.as_millis() as u64), random };
    let record = Offload::Record(plan.stream, plan.range, id);
    let Some(bytes) = encode_local(archiver, plan, id).await? else { return Ok(false) };
    // Again after the upload, because a directory also accepts it after its file system was unmounted.
    let uploaded = archive.put_segment(id, bytes).and_then(|()| require_shared(archiver, &archive)).await;
    if uploaded.is_ok() && propose(archiver, record).await? {
        archiver.replica.mark("offload_uploaded");
        return Ok(true);
    }
    // It can never get a record. If this request fails, the sweep deletes it.
    let _ = archive.delete(Folder::Segments, &[id]).await;
    uploaded.map(|()| false)
}

/// The local blocks may have become the only copy since the segment was loaded.
async fn evict(archiver: &Archiver, segment: SegmentRef) -> Result<bool, ArchiveError> {
    let archive = archive(archiver)?;
    if archiver.progress.writer().is_none() {
        return Ok(false);
    }
    if !mutant!(MissingSegmentEvicted) {
        verify_or_upload(archiver, &archive, segment).await?;
    }
    require_shared(archiver, &archive).await?;
    propose(archiver, Offload::Evict(segment)).await
}

async fn load(archiver: &Archiver, segment: SegmentRef) -> Result<bool, ArchiveError> {
    if !archiver.replica.with_state(|state| state.is_offloaded(segment)) {
        return propose(archiver, Offload::load(segment, &[])).await;
    }
    if !archiver.replica.storage().has_room_for_segment().await {
        return Err(ArchiveError::local("the disks have no room for the entries that should return"));
    }
    let blocks = archiver.fetch_segment(segment.id).await?;
    archiver.replica.mark("offload_loaded");
    propose(archiver, Offload::load(segment, &blocks)).await
}
