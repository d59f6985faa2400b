//! The leader moves old blocks into segments, and back. Each round plans from the state, so a new leader needs nothing else.

use std::time::Duration;

use futures::{FutureExt, StreamExt, TryFutureExt};
use millstream_node_archive::{Archive, ArchiveError, Folder};
use millstream_streams::{Offload, OffloadOptions, OffloadTask, Refusal, SegmentId, SegmentPlan, SegmentRef, mutant};

use super::repair::{encode_local, verify_or_upload};
use crate::archive::progress::Subject;
use crate::archive::sharing::require_shared;
use crate::handle::Replica;

/// Tasks that run at the same time.
const CONCURRENT_TASKS: usize = 4;
/// A loaded segment stays local for this long.
const LOADED_MS: u64 = 5_000;
/// The time for an upload and the commit of its record.
pub(super) const UPLOAD_TIME: Duration = Duration::from_secs(600);
/// The bits of the random number in the name of a segment that are those of the id of its writer.
pub(super) const WRITER_BITS: u64 = u64::MAX << 48;
/// The longest pause after failures, in intervals of the archive.
const BACKOFF_MAX: u32 = 16;

pub(crate) fn offload_segments(replica: &Replica) {
    let options = &replica.config().archive;
    if options.store.is_none() && options.segment_sources().is_empty() {
        return;
    }
    replica.spawn_until_stopping(|replica| async move { run(&replica).await });
}

async fn run(replica: &Replica) {
    let mut intervals = 1;
    loop {
        tokio::time::sleep(intervals * replica.config().archive.interval).await;
        let (has_progressed, result) = round(replica).await;
        replica.inner.shared.archive.report_result(Subject::Offload, "old entries cannot be moved", &result);
        intervals = match result {
            _ if has_progressed => 0,
            Ok(()) => 1,
            Err(_) => (2 * intervals).clamp(1, BACKOFF_MAX),
        };
    }
}

fn is_responsible(replica: &Replica) -> bool {
    replica.leader().leads_for().is_some() && replica.hold().is_none()
}

/// Returns whether a task has taken effect, and the first error.
async fn round(replica: &Replica) -> (bool, Result<(), ArchiveError>) {
    let mut tasks = match plan(replica).await {
        Ok(tasks) => tasks,
        Err(error) => return (false, Err(error)),
    };
    let is_load = |task: &OffloadTask| matches!(task, OffloadTask::Load(_));
    let mut first = match replica.archive().filter(|_| !tasks.iter().all(is_load)) {
        Some(archive) => require_shared(replica, &archive).await,
        None => Ok(()),
    };
    tasks.retain(|task| first.is_ok() || is_load(task));
    let run = |task| match task {
        OffloadTask::Upload(plan) => upload(replica, plan).boxed(),
        OffloadTask::Evict(segment) => evict(replica, segment).boxed(),
        OffloadTask::Load(segment) => load(replica, segment).boxed(),
    };
    let mut results = futures::stream::iter(tasks).map(run).buffered(CONCURRENT_TASKS);
    let mut has_progressed = false;
    while let Some(result) = results.next().await {
        has_progressed |= result == Ok(true);
        // Other errors may concern only one stream.
        let concerns_all = matches!(result, Err(ArchiveError::Unavailable(_)));
        first = first.and(result.map(drop));
        if !is_responsible(replica) {
            return (false, Ok(()));
        }
        if concerns_all {
            break;
        }
    }
    (has_progressed, first)
}

fn archive(replica: &Replica) -> Result<Archive, ArchiveError> {
    replica.archive().ok_or_else(|| ArchiveError::Invalid("--archive is not set".to_owned()))
}

async fn plan(replica: &Replica) -> Result<Vec<OffloadTask>, ArchiveError> {
    if !is_responsible(replica) || replica.with_state(|state| state.offload_infos().next().is_none()) {
        return Ok(Vec::new());
    }
    let options = OffloadOptions { segment_bytes: replica.config().archive.segment_bytes, loaded_ms: LOADED_MS };
    // A plan may visit many blocks, which must not delay the log.
    let (copy, now_ms) = (replica.with_state(|state| state.trial(0, 0)), replica.time().stamp_ms());
    let mut tasks =
        replica.inner.shared.world.blocking(move || Ok(copy.state().plan_offloads(now_ms, options))).await?;
    // Evictions free space, and usually need no upload.
    tasks.sort_by_key(|task| !matches!(task, OffloadTask::Evict(_)));
    Ok(tasks)
}

/// Returns false if the command no longer fits its stream. After an error, it may still take effect.
async fn propose(replica: &Replica, command: Offload) -> Result<bool, ArchiveError> {
    let committed = replica.writes().propose(None, command.into()).await;
    match committed.map_err(|_| ArchiveError::local("the leader is busy, or disks are nearly full"))?.outcome {
        Ok(_) => Ok(true),
        Err(Refusal::Outdated) => Ok(false),
        Err(refusal) => Err(ArchiveError::Invalid(refusal.to_string())),
    }
}

async fn upload(replica: &Replica, plan: SegmentPlan) -> Result<bool, ArchiveError> {
    let shared = &replica.inner.shared;
    let archive = archive(replica)?;
    let Some(writer) = shared.archive.writer() else { return Ok(false) };
    let time = UPLOAD_TIME.min(shared.config.archive.window);
    let random = writer & WRITER_BITS | replica.random() & !WRITER_BITS;
    let id = SegmentId { deadline_ms: replica.time().stamp_ms().saturating_add(time.as_millis() as u64), random };
    let record = Offload::Record(plan.stream, plan.range, id);
    let Some(bytes) = encode_local(replica, plan, id).await? else { return Ok(false) };
    // Again after the upload, because a directory also accepts it after its file system was unmounted.
    let uploaded = archive.put_segment(id, bytes).and_then(|()| require_shared(replica, &archive)).await;
    if uploaded.is_ok() && propose(replica, record).await? {
        replica.mark("offload_uploaded");
        return Ok(true);
    }
    // It can never get a record. If this request fails, the sweep deletes it.
    let _ = archive.delete(Folder::Segments, &[id]).await;
    uploaded.map(|()| false)
}

/// The local blocks may have become the only copy since the segment was loaded.
async fn evict(replica: &Replica, segment: SegmentRef) -> Result<bool, ArchiveError> {
    let archive = archive(replica)?;
    if replica.inner.shared.archive.writer().is_none() {
        return Ok(false);
    }
    if !mutant!(MissingSegmentEvicted) {
        verify_or_upload(replica, &archive, segment).await?;
    }
    require_shared(replica, &archive).await?;
    propose(replica, Offload::Evict(segment)).await
}

async fn load(replica: &Replica, segment: SegmentRef) -> Result<bool, ArchiveError> {
    if !replica.with_state(|state| state.is_offloaded(segment)) {
        return propose(replica, Offload::load(segment, &[])).await;
    }
    if !replica.has_room_for_segment().await {
        return Err(ArchiveError::local("the disks have no room for the entries that should return"));
    }
    let blocks = replica.fetch_segment(segment.id).await?;
    replica.mark("offload_loaded");
    propose(replica, Offload::load(segment, &blocks)).await
}
