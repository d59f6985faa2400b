//! The segments that were read most recently, and the downloads in progress.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures::FutureExt;
use futures::future::{BoxFuture, Shared};
use lru::LruCache;
use millstream_node_archive::ArchiveError;
use millstream_node_world::spawn;
use millstream_streams::{Block, SegmentId};
use parking_lot::Mutex;
use tokio::sync::Semaphore;

/// Downloads that run at the same time, and that run or wait.
const RUNNING_MAX: usize = 4;
const DOWNLOADS_MAX: usize = 256;

pub(super) type Segment = Arc<[Block]>;
type Downloaded = Result<Segment, ArchiveError>;

pub(crate) struct SegmentCache {
    bytes_max: usize,
    running: Semaphore,
    content: Mutex<Content>,
}

struct Content {
    segments: LruCache<SegmentId, Segment>,
    bytes: usize,
    downloads: BTreeMap<SegmentId, Shared<BoxFuture<'static, Downloaded>>>,
}

pub(super) fn heap_bytes(segment: &[Block]) -> usize {
    size_of_val(segment) + segment.iter().map(Block::heap_bytes).sum::<usize>()
}

impl SegmentCache {
    pub(crate) fn new(bytes_max: usize) -> Self {
        let content = Content { segments: LruCache::unbounded(), bytes: 0, downloads: BTreeMap::new() };
        Self { bytes_max, running: Semaphore::new(RUNNING_MAX), content: Mutex::new(content) }
    }

    pub(super) fn get(&self, id: SegmentId) -> Option<Segment> {
        self.content.lock().segments.get(&id).cloned()
    }

    /// Starts `download`, unless the segment is here or on its way. It continues if the result is dropped, so that the next attempt of
    /// a client finds the segment also if the store is slow.
    pub(super) fn fetch(
        self: &Arc<Self>,
        id: SegmentId,
        download: BoxFuture<'static, Downloaded>,
    ) -> BoxFuture<'static, Downloaded> {
        let mut content = self.content.lock();
        if let Some(segment) = content.segments.get(&id) {
            return std::future::ready(Ok(segment.clone())).boxed();
        }
        if DOWNLOADS_MAX <= content.downloads.len() && !content.downloads.contains_key(&id) {
            return std::future::ready(Err(ArchiveError::Unavailable("too many segments are being read".to_owned())))
                .boxed();
        }
        let cache = self.clone();
        let task = async move {
            let _permit = cache.running.acquire().await;
            let downloaded = download.await;
            cache.finish(id, &downloaded);
            downloaded
        };
        let start = || spawn(task).map(|joined| joined.map_err(ArchiveError::local)?).boxed().shared();
        content.downloads.entry(id).or_insert_with(start).clone().boxed()
    }

    fn finish(&self, id: SegmentId, downloaded: &Downloaded) {
        let mut content = self.content.lock();
        content.downloads.remove(&id);
        let Ok(segment) = downloaded else { return };
        content.bytes += heap_bytes(segment);
        while self.bytes_max < content.bytes
            && let Some((_, oldest)) = content.segments.pop_lru()
        {
            content.bytes -= heap_bytes(&oldest);
        }
        content.segments.put(id, segment.clone());
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use super::*;

    #[tokio::test]
    async fn readers_share_a_download_and_the_least_recently_used_segment_is_dropped() {
        let segment: Segment = [Block::default()].into();
        let cache = Arc::new(SegmentCache::new(2 * heap_bytes(&segment)));
        let downloads = Arc::new(AtomicUsize::new(0));
        let id = |random| SegmentId { deadline_ms: 0, random };
        let fetch = |number, result: Downloaded| {
            let downloads = downloads.clone();
            cache.fetch(
                id(number),
                async move {
                    downloads.fetch_add(1, Ordering::Relaxed);
                    result
                }
                .boxed(),
            )
        };
        assert!(fetch(1, Err(ArchiveError::Unavailable(String::new()))).await.is_err());
        for number in [1, 2, 1, 3] {
            futures::future::try_join_all((0..10).map(|_| fetch(number, Ok(segment.clone()))))
                .await
                .expect("downloaded");
        }
        assert_eq!(downloads.load(Ordering::Relaxed), 4);
        assert_eq!([1, 2, 3].map(|number| cache.get(id(number)).is_some()), [true, false, true]);
    }
}
