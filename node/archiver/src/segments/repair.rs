//! Puts a segment back into the archive from any copy that is left, and notices when an operator has done that.

use bytes::Bytes;
use millstream_node_archive::{Archive, ArchiveError, decode_segment, encode_segment, find_segment};
use millstream_streams::{BlockError, SegmentId, SegmentPlan, SegmentRef};

use crate::handle::Archiver;

/// The time between two attempts to read a segment that was missing or damaged, in intervals of the archive.
const RETRY_INTERVALS: u32 = 10;

/// Encodes local blocks as a segment. `None`: they have changed since the plan.
pub(super) async fn encode_local(
    archiver: &Archiver,
    plan: SegmentPlan,
    id: SegmentId,
) -> Result<Option<Bytes>, ArchiveError> {
    let replica = archiver.replica.clone();
    let encode = move || Ok(plan.read(&replica.storage().blocks()).map(|blocks| encode_segment(id, &blocks)));
    match archiver.world().blocking(encode).await? {
        Err(BlockError::Missing { .. }) => Ok(None),
        bytes => bytes.map(Some).map_err(ArchiveError::local),
    }
}

/// The bytes of a segment from the disk or the cache of this node, or from the archive of an earlier cluster.
pub(super) async fn find_copy(
    archiver: &Archiver,
    archive: &Archive,
    segment: SegmentRef,
) -> Result<Bytes, ArchiveError> {
    let id = segment.id;
    if let Some(plan) = archiver.replica.with_state(|state| state.loaded_segment(segment))
        && let Some(bytes) = encode_local(archiver, plan, id).await?
    {
        return Ok(bytes);
    }
    if let Some(blocks) = archiver.segments.get(id) {
        return Ok(archiver.world().blocking(move || Ok(encode_segment(id, &blocks))).await?);
    }
    let object = find_segment(Some(archive), &archiver.config().archive.segment_sources(), id).await?;
    archiver.world().blocking(move || Ok(decode_segment(&object).map(|_| object.bytes))).await?
}

/// Succeeds if the archive has the intact segment afterwards.
pub(super) async fn verify_or_upload(
    archiver: &Archiver,
    archive: &Archive,
    segment: SegmentRef,
) -> Result<(), ArchiveError> {
    if archive.has_intact_segment(segment.id).await? {
        return Ok(());
    }
    archive.put_segment(segment.id, find_copy(archiver, archive, segment).await?).await?;
    tracing::warn!(segment = %segment.id, "a segment that was missing or damaged has been uploaded again");
    Ok(())
}

/// Returns true if a segment is intact again or no longer needed. It is uploaded if this node still has its entries.
async fn is_repaired(archiver: &Archiver, segment: SegmentRef) -> bool {
    let is_offloaded = archiver.replica.with_state(|state| state.is_offloaded(segment));
    match archiver.own_archive() {
        // A restore of an earlier point also needs a segment whose entries are back on the nodes.
        Some(archive) if is_offloaded || is_loaded(archiver, segment) => {
            verify_or_upload(archiver, &archive, segment).await.is_ok()
        }
        None if is_offloaded => archiver.fetch_segment(segment.id).await.is_ok(),
        _ => true,
    }
}

fn is_loaded(archiver: &Archiver, segment: SegmentRef) -> bool {
    archiver.replica.with_state(|state| state.loaded_segment(segment).is_some())
}

/// Ends the report of each unreadable segment when it is back, or no longer needed.
pub(crate) fn watch_unreadable(archiver: &Archiver) {
    let options = &archiver.config().archive;
    if options.store.is_none() && options.segment_sources().is_empty() {
        return;
    }
    archiver.spawn_until_stopping(|archiver| async move {
        let unreadable = &archiver.progress.unreadable;
        loop {
            tokio::time::sleep(RETRY_INTERVALS * archiver.config().archive.interval).await;
            let segments: Vec<_> = unreadable.lock().iter().map(|(segment, _)| *segment).collect();
            let mut has_failed = false;
            for segment in segments {
                // Each attempt may download a segment. So after a failure, only those follow that this node can upload.
                if has_failed && !is_loaded(&archiver, segment) && archiver.segments.get(segment.id).is_none() {
                    continue;
                }
                if is_repaired(&archiver, segment).await {
                    unreadable.lock().retain(|(other, _)| *other != segment);
                } else {
                    has_failed = true;
                }
            }
        }
    });
}
