//! Puts a segment back into the archive from any copy that is left, and notices when an operator has done that.

use bytes::Bytes;
use millstream_node_archive::{Archive, ArchiveError, decode_segment, encode_segment, find_segment};
use millstream_streams::{BlockError, SegmentId, SegmentPlan, SegmentRef};

use crate::checkpoint::blocks::Bypass;
use crate::handle::Replica;

/// The time between two attempts to read a segment that was missing or damaged, in intervals of the archive.
const RETRY_INTERVALS: u32 = 10;

/// Encodes local blocks as a segment. `None`: they have changed since the plan.
pub(super) async fn encode_local(
    replica: &Replica,
    plan: SegmentPlan,
    id: SegmentId,
) -> Result<Option<Bytes>, ArchiveError> {
    let shared = &replica.inner.shared;
    let stored = shared.blocks.clone();
    let encode = move || Ok(plan.read(&Bypass(&stored)).map(|blocks| encode_segment(id, &blocks)));
    match shared.world.blocking(encode).await? {
        Err(BlockError::Missing { .. }) => Ok(None),
        bytes => bytes.map(Some).map_err(ArchiveError::local),
    }
}

/// The bytes of a segment from the disk or the cache of this node, or from the archive of an earlier cluster.
pub(super) async fn find_copy(
    replica: &Replica,
    archive: &Archive,
    segment: SegmentRef,
) -> Result<Bytes, ArchiveError> {
    let (shared, id) = (&replica.inner.shared, segment.id);
    if let Some(plan) = replica.with_state(|state| state.loaded_segment(segment))
        && let Some(bytes) = encode_local(replica, plan, id).await?
    {
        return Ok(bytes);
    }
    if let Some(blocks) = shared.segments.get(id) {
        return Ok(shared.world.blocking(move || Ok(encode_segment(id, &blocks))).await?);
    }
    let object = find_segment(Some(archive), &shared.config.archive.segment_sources(), id).await?;
    shared.world.blocking(move || Ok(decode_segment(&object).map(|_| object.bytes))).await?
}

/// Succeeds if the archive has the intact segment afterwards.
pub(super) async fn verify_or_upload(
    replica: &Replica,
    archive: &Archive,
    segment: SegmentRef,
) -> Result<(), ArchiveError> {
    if archive.has_intact_segment(segment.id).await? {
        return Ok(());
    }
    archive.put_segment(segment.id, find_copy(replica, archive, segment).await?).await?;
    tracing::warn!(segment = %segment.id, "a segment that was missing or damaged has been uploaded again");
    Ok(())
}

/// Returns true if a segment is intact again or no longer needed. It is uploaded if this node still has its entries.
async fn is_repaired(replica: &Replica, segment: SegmentRef) -> bool {
    let is_offloaded = replica.with_state(|state| state.is_offloaded(segment));
    match replica.own_archive() {
        // A restore of an earlier point also needs a segment whose entries are back on the nodes.
        Some(archive) if is_offloaded || is_loaded(replica, segment) => {
            verify_or_upload(replica, &archive, segment).await.is_ok()
        }
        None if is_offloaded => replica.fetch_segment(segment.id).await.is_ok(),
        _ => true,
    }
}

fn is_loaded(replica: &Replica, segment: SegmentRef) -> bool {
    replica.with_state(|state| state.loaded_segment(segment).is_some())
}

/// Ends the report of each unreadable segment when it is back, or no longer needed.
pub(crate) fn watch_unreadable(replica: &Replica) {
    let options = &replica.config().archive;
    if options.store.is_none() && options.segment_sources().is_empty() {
        return;
    }
    replica.spawn_until_stopping(|replica| async move {
        let unreadable = &replica.inner.shared.archive.unreadable;
        loop {
            tokio::time::sleep(RETRY_INTERVALS * replica.config().archive.interval).await;
            let segments: Vec<_> = unreadable.lock().iter().map(|(segment, _)| *segment).collect();
            let mut has_failed = false;
            for segment in segments {
                // Each attempt may download a segment. So after a failure, only those follow that this node can upload.
                if has_failed
                    && !is_loaded(&replica, segment)
                    && replica.inner.shared.segments.get(segment.id).is_none()
                {
                    continue;
                }
                if is_repaired(&replica, segment).await {
                    unreadable.lock().retain(|(other, _)| *other != segment);
                } else {
                    has_failed = true;
                }
            }
        }
    });
}
