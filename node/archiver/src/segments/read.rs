//! Gives queries and commands the segments that they need.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use futures::future::BoxFuture;
use millstream_node_archive::{ArchiveError, decode_segment, find_segment};
use millstream_node_replica::Replica;
use millstream_streams::{Block, BlockError, BlockKey, Blocks, SegmentId, SegmentRef};
use parking_lot::Mutex;

use super::cache::{Segment, SegmentCache, heap_bytes};
use super::copies;
use crate::handle::Archiver;

/// How long a client waits for a segment.
pub const SEGMENT_WAIT: Duration = Duration::from_secs(5);
/// The memory for the segments of one query: 256 MiB.
const QUERY_BYTES_MAX: usize = 256 << 20;

/// The segments of one query. A run that lacks one is repeated after its download.
pub struct QuerySegments {
    cache: Arc<SegmentCache>,
    /// They are kept here, because the cache may drop them before the next run.
    downloaded: BTreeMap<SegmentId, Segment>,
    missing: Mutex<Option<SegmentRef>>,
    ahead: Mutex<Option<SegmentId>>,
}

impl QuerySegments {
    /// The local blocks together with these segments.
    pub fn with<'a>(&'a self, local: &'a dyn Blocks) -> impl Blocks {
        Both { local, segments: self }
    }
}

struct Both<'a> {
    local: &'a dyn Blocks,
    segments: &'a QuerySegments,
}

impl Blocks for Both<'_> {
    fn get(&self, key: BlockKey, entries: u32) -> Result<Arc<Block>, BlockError> {
        self.local.get(key, entries)
    }

    fn segment(&self, segment: SegmentRef, next: Option<SegmentId>) -> Result<Segment, BlockError> {
        let QuerySegments { cache, downloaded, missing, ahead } = self.segments;
        let found = downloaded.get(&segment.id).cloned().or_else(|| cache.get(segment.id));
        *ahead.lock() = next;
        *missing.lock() = found.is_none().then_some(segment);
        found.ok_or(BlockError::Offloaded(segment))
    }
}

impl Archiver {
    /// Begins to download a segment if the cache lacks it. The result need not be awaited.
    pub(super) fn fetch_segment(&self, id: SegmentId) -> BoxFuture<'static, Result<Segment, ArchiveError>> {
        let (archive, sources) = (self.archive(), self.config().archive.segment_sources());
        let world = self.world().clone();
        let copies = copies::target(self).map(|(_, copies)| copies.folder);
        let download = async move {
            // The copies of a standby are nearer, and the source may be lost.
            if let Ok(copy) = find_segment(copies.as_ref(), &[], id).await
                && let Ok(segment) = world.blocking(move || Ok(decode_segment(&copy))).await?
            {
                world.probe.mark("offload_downloaded");
                return Ok(segment);
            }
            let found = find_segment(archive.as_ref(), &sources, id).await;
            let segment = world.blocking(move || Ok(found.and_then(|object| decode_segment(&object)))).await?;
            match &segment {
                Ok(_) => world.probe.mark("offload_downloaded"),
                Err(ArchiveError::Damaged(problem)) => {
                    tracing::error!(problem, "old entries cannot be read");
                    world.probe.mark("offload_damaged");
                }
                Err(_) => world.probe.mark("offload_unavailable"),
            }
            segment
        };
        self.segments.fetch(id, download.boxed())
    }

    /// The blocks of a segment, within [`SEGMENT_WAIT`]. Also begins to download the segment `ahead`.
    pub async fn segment(&self, segment: SegmentRef, ahead: Option<SegmentId>) -> Result<Arc<[Block]>, ArchiveError> {
        let SegmentRef { id, first, .. } = segment;
        let fetching = self.fetch_segment(id);
        drop(ahead.map(|id| self.fetch_segment(id)));
        let late = |_| ArchiveError::Unavailable(format!("the segment {id} has not arrived in time"));
        let fetched = tokio::time::timeout(SEGMENT_WAIT, fetching).await.map_err(late)?;
        fetched.map_err(|error| match (error, self.replica.with_state(|state| state.last_in_segment(segment))) {
            (ArchiveError::Damaged(problem), Some(last)) => {
                let problem = format!("the entries from {first} to {last} cannot be read: {problem}");
                self.progress.note_unreadable(segment, &problem);
                ArchiveError::Damaged(problem)
            }
            (error, _) => error,
        })
    }

    /// Like [`Reads::with_blocks`](millstream_node_replica::Reads::with_blocks), but repeats `read` until it has all its segments.
    pub async fn with_segments<R: Send + 'static>(
        &self,
        mut read: impl Fn(&Replica, &dyn Blocks, &QuerySegments) -> R + Send + 'static,
    ) -> Result<R, ArchiveError> {
        let cache = self.segments.clone();
        let mut segments =
            QuerySegments { cache, downloaded: BTreeMap::new(), missing: None.into(), ahead: None.into() };
        loop {
            let result;
            (result, read, segments) = self
                .replica
                .reads()
                .with_blocks(move |replica, blocks| (read(replica, blocks, &segments), read, segments))
                .await?;
            let ahead = segments.ahead.get_mut().take();
            let Some(missing) = segments.missing.get_mut().take() else {
                drop(ahead.map(|id| self.fetch_segment(id)));
                return Ok(result);
            };
            if QUERY_BYTES_MAX < segments.downloaded.values().map(|segment| heap_bytes(segment)).sum() {
                let problem =
                    format!("the query needs more than {} MiB of old entries; divide it", QUERY_BYTES_MAX >> 20);
                return Err(ArchiveError::Invalid(problem));
            }
            segments.downloaded.insert(missing.id, self.segment(missing, ahead).await?);
        }
    }
}
