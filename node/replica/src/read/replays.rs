//! Reads ahead for a [replay](super::readers) while its last page is sent.

use millstream_node_world::spawn;
use millstream_streams::{Blocks, Entry, EntryId, RangeQuery};
use tokio::sync::watch;

use super::readers::{AHEAD_BYTES_MAX, PageSource, Reader};
use crate::checkpoint::blocks::Queried;
use crate::handle::Reads;
use crate::shared::Shared;

/// Memory that an entry in a block takes beside its fields.
const ENTRY_OVERHEAD_BYTES: usize = 32;

/// The next `count` entries of a range after the id `last`.
fn rest_of(range: &RangeQuery, last: EntryId, count: usize) -> Option<RangeQuery> {
    let (start, end) = if range.reverse { (range.start, last.prev()?) } else { (last.next()?, range.end) };
    Some(RangeQuery { start, end, count: u32::try_from(count).ok()?, ..range.clone() })
}

impl Reads<'_> {
    /// Returns true if the range continues a replay, after waiting for the blocks that are being read ahead for it. Such a range
    /// should be read from the [`cached_blocks`](Self::cached_blocks), or else from the [`query_blocks`](Self::query_blocks).
    pub async fn join_replay(self, range: &RangeQuery) -> bool {
        let Some(reader) = self.replica.inner.readers.find(range).filter(Reader::is_replay) else { return false };
        if let Some(mut job) = reader.job {
            // Nothing is ever sent, so this ends with the job.
            let _ = job.changed().await;
        }
        true
    }

    /// Notes the first entries of a range that has more, and begins to read ahead if they belong to a replay. Does not block.
    pub fn note_page(self, range: &RangeQuery, page: &[Entry], source: PageSource) {
        let inner = &self.replica.inner;
        let Some(last) = page.last() else { return };
        let known = inner.readers.take(range);
        if known.is_none() && source == PageSource::Memory {
            return;
        }
        let passed_bytes = inner.shared.blocks.passed_bytes();
        let mut reader = known.unwrap_or(Reader::new(passed_bytes));
        let bytes = page.iter().map(|entry| entry.fields.packed_len() + ENTRY_OVERHEAD_BYTES).sum();
        if let Some(count) = reader.advance(page.len(), bytes, source, passed_bytes)
            && let Some(rest) = rest_of(range, last.id, count)
        {
            reader.job = self.start_reading(rest);
        }
        inner.readers.put(range, last.id, reader);
    }

    /// Reads a range into the cache on another thread, unless queries use all threads for the store. The result is closed afterwards.
    fn start_reading(self, range: RangeQuery) -> Option<watch::Receiver<()>> {
        let inner = &self.replica.inner;
        let permit = inner.disk_reads.clone().try_acquire_owned().ok()?;
        let (running, job) = watch::channel(());
        let shared = inner.shared.data.clone();
        let read = move || {
            read_ahead(&shared, &range);
            drop((permit, running));
        };
        spawn(inner.shared.world.spawn.blocking(Box::new(read)));
        Some(job)
    }
}

/// Blocks.
fn read_ahead(shared: &Shared, range: &RangeQuery) {
    let plan = shared.machine().state.range(range);
    let mut bytes = 0;
    for (key, entries) in plan.stored_blocks() {
        // The query that needs the block gets the same error.
        let Ok(block) = Queried(&shared.blocks).get(key, entries) else { return };
        bytes += block.heap_bytes();
        if AHEAD_BYTES_MAX < bytes {
            return;
        }
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "in a test a panic is a failure")]
mod tests {
    use super::*;
    use crate::checkpoint::blocks::Cached;
    use crate::testing::{SingleNode, stream};

    /// The entries of [`SingleNode::append_large`] in one MiB.
    const ENTRIES_PER_MIB: usize = 4;

    fn all(name: &str, reverse: bool, count: u32) -> RangeQuery {
        RangeQuery { stream: stream(name), start: EntryId::MIN, end: EntryId::MAX, reverse, count, key: None }
    }

    /// Reads a range in pages of 1 MiB, as the service does. Returns the source of each page.
    async fn read_pages(node: &SingleNode, mut range: RangeQuery) -> Vec<PageSource> {
        let reads = node.replica.reads();
        let mut sources = Vec::new();
        loop {
            reads.join_replay(&range).await;
            let plan = node.replica.with_state(|state| state.range(&range));
            let (page, source) = match plan.run(&reads.cached_blocks(), usize::MAX) {
                Ok(page) => (page, PageSource::Memory),
                Err(_) => (plan.run(&reads.query_blocks(), usize::MAX).unwrap(), PageSource::Store),
            };
            assert_eq!(page.entries.len(), ENTRIES_PER_MIB);
            sources.push(source);
            if !page.more {
                return sources;
            }
            reads.note_page(&range, &page.entries, source);
            range = rest_of(&range, page.entries.last().unwrap().id, ENTRIES_PER_MIB).unwrap();
        }
    }

    #[tokio::test]
    async fn a_replay_is_read_ahead_and_only_its_end_stays_in_the_cache() {
        let node = SingleNode::start().await;
        let shared = node.shared();
        node.append_large("orders", 30).await;
        assert!(shared.checkpoints.write().await.unwrap());
        let plan = node.replica.with_state(|state| state.range(&all("orders", false, 1_000)));
        for range in [all("orders", false, ENTRIES_PER_MIB as u32), all("orders", true, ENTRIES_PER_MIB as u32)] {
            drop(shared.blocks.replace(shared.blocks.store()));
            // The first eight pages make it a replay, and the ninth shows that no other reader would evict what is read ahead.
            let expected = [vec![PageSource::Store; 9], vec![PageSource::Memory; 21]].concat();
            assert_eq!(read_pages(&node, range).await, expected);
            let is_cached = |(key, entries): &_| Cached(&shared.blocks).get(*key, *entries).is_ok();
            assert_eq!(plan.stored_blocks().filter(is_cached).count() / ENTRIES_PER_MIB, 15);
        }
        node.stop().await;
    }
}
