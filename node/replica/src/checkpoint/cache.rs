//! The cached blocks and their outlines. The cache has three parts, and the least recently used blocks leave each of them first.
//!
//! - *Working* blocks were written by a checkpoint or read for a command. Most groups need only the newest blocks, or each block once, so
//!   they share [`BLOCK_CACHE_BYTES_MIN`]. A group that reorders entries returns to the blocks of its backlog many times. Those blocks,
//!   which have outlines, let this part grow to the limit.
//! - *Recent* blocks were read once for a query. A scan of any length passes through their [`RECENT_BYTES`], and evicts nothing else.
//! - *Repeated* blocks were read for a query again, soon after they had left the recent ones. They use the room that the working blocks
//!   leave.

use std::sync::Arc;

use lru::LruCache;
use millstream_node_config::BLOCK_CACHE_BYTES_MIN;
use millstream_streams::{Block, BlockKey, FieldNames, Outline};

/// The memory for recent blocks, beyond the limit of the cache.
pub(crate) const RECENT_BYTES: usize = 16 << 20;
/// Repeated blocks may use this much until commands miss blocks, because checkpoints fill a small cache with blocks that nobody may read.
const REPEATED_BYTES_MIN: usize = BLOCK_CACHE_BYTES_MIN / 2;
/// The key of an evicted block stands for at least this many bytes, so that the keys take little memory.
const EVICTED_BYTES_MIN: usize = 8 << 10;
/// Memory that a cached block takes beside its entries.
const BLOCK_OVERHEAD_BYTES: usize = 192;
/// The same for an outline.
const OUTLINE_OVERHEAD_BYTES: usize = 144;

pub(super) struct Cache {
    working: Part<CachedBlock>,
    recent: Part<CachedBlock>,
    repeated: Part<CachedBlock>,
    /// The blocks that have left the recent ones last, as many as the cache could hold.
    evicted: Part<()>,
    /// At most half of `bytes_max`.
    outlines: Part<Outline>,
    /// The limit for the working blocks, the repeated blocks and the outlines together.
    bytes_max: usize,
    /// The bytes of all blocks that were ever among the recent ones.
    passed_bytes: u64,
}

pub(super) struct CachedBlock {
    pub(super) block: Arc<Block>,
    /// A reader has used it since a checkpoint last added entries to it.
    pub(super) was_read: bool,
}

/// Values with their sizes, in the order of their use.
struct Part<T> {
    values: LruCache<BlockKey, (T, usize)>,
    bytes: usize,
}

impl<T> Part<T> {
    fn new() -> Self {
        Self { values: LruCache::unbounded(), bytes: 0 }
    }

    fn contains(&self, key: BlockKey) -> bool {
        self.values.contains(&key)
    }

    fn get(&mut self, key: BlockKey) -> Option<&mut T> {
        self.values.get_mut(&key).map(|(value, _)| value)
    }

    fn insert(&mut self, key: BlockKey, value: T, bytes: usize) {
        self.bytes += bytes;
        self.bytes -= self.values.put(key, (value, bytes)).map_or(0, |(_, replaced)| replaced);
    }

    /// Returns false if it was not there.
    fn remove(&mut self, key: BlockKey) -> bool {
        self.values.pop(&key).inspect(|(_, bytes)| self.bytes -= bytes).is_some()
    }

    /// Removes one value if there are more than `bytes_max`, and returns its key and its size.
    fn evict_one(&mut self, bytes_max: usize) -> Option<(BlockKey, usize)> {
        if self.bytes <= bytes_max {
            return None;
        }
        let (key, (_, bytes)) = self.values.pop_lru()?;
        self.bytes -= bytes;
        Some((key, bytes))
    }

    fn shrink_to(&mut self, bytes_max: usize) {
        while self.evict_one(bytes_max).is_some() {}
    }
}

fn bytes_of(block: &Block) -> usize {
    block.heap_bytes() + BLOCK_OVERHEAD_BYTES
}

impl Cache {
    pub(super) fn new(bytes_max: usize) -> Self {
        Self {
            working: Part::new(),
            recent: Part::new(),
            repeated: Part::new(),
            evicted: Part::new(),
            outlines: Part::new(),
            bytes_max,
            passed_bytes: 0,
        }
    }

    /// Empties the cache, and returns what it had.
    pub(super) fn take(&mut self) -> Cache {
        std::mem::replace(self, Cache::new(self.bytes_max))
    }

    /// Inserts a block that a checkpoint has written, or that was read for a command.
    pub(super) fn insert(&mut self, key: BlockKey, block: Arc<Block>, was_read: bool) {
        let may_grow = was_read && self.outlines.contains(key);
        let bytes_max = if may_grow { self.bytes_max } else { self.working.bytes.max(BLOCK_CACHE_BYTES_MIN) };
        self.recent.remove(key);
        self.repeated.remove(key);
        let bytes = bytes_of(&block);
        self.working.insert(key, CachedBlock { block, was_read }, bytes);
        self.working.shrink_to(bytes_max);
        if was_read {
            // A command has missed this block, so the working blocks need their room.
            self.repeated.shrink_to(self.bytes_max.saturating_sub(self.outlines.bytes + self.working.bytes));
        }
        self.keep_limit();
    }

    /// Inserts a block that was read for a query.
    pub(super) fn insert_queried(&mut self, key: BlockKey, block: Arc<Block>) {
        // The cache may have the first entries of the block.
        if self.working.contains(key) {
            return self.insert(key, block, true);
        }
        let bytes = bytes_of(&block);
        let cached = CachedBlock { block, was_read: true };
        if self.evicted.remove(key) || self.repeated.contains(key) {
            self.repeated.insert(key, cached, bytes);
            return self.keep_limit();
        }
        self.passed_bytes += bytes as u64;
        self.recent.insert(key, cached, bytes);
        while let Some((key, bytes)) = self.recent.evict_one(RECENT_BYTES) {
            self.evicted.insert(key, (), bytes.max(EVICTED_BYTES_MIN));
        }
        self.evicted.shrink_to(self.bytes_max);
    }

    fn keep_limit(&mut self) {
        let room = self.bytes_max - self.outlines.bytes;
        self.repeated.shrink_to(room.saturating_sub(self.working.bytes).max(REPEATED_BYTES_MIN.min(room)));
        self.working.shrink_to(room - self.repeated.bytes);
    }

    /// An unused recent block stays until this has grown by [`RECENT_BYTES`].
    pub(super) fn passed_bytes(&self) -> u64 {
        self.passed_bytes
    }

    pub(super) fn get(&mut self, key: BlockKey, entries: u32) -> Option<Arc<Block>> {
        let cached = self.working.get(key).or_else(|| self.recent.get(key)).or_else(|| self.repeated.get(key))?;
        cached.was_read = true;
        cached.block.cut(entries)
    }

    /// Does not count as a use.
    pub(super) fn peek(&self, key: BlockKey) -> Option<&CachedBlock> {
        let parts = [&self.working, &self.recent, &self.repeated];
        parts.into_iter().find_map(|part| part.values.peek(&key)).map(|(cached, _)| cached)
    }

    pub(super) fn insert_outline(&mut self, key: BlockKey, outline: Outline) {
        let bytes = outline.heap_bytes() + OUTLINE_OVERHEAD_BYTES;
        self.outlines.insert(key, outline, bytes);
        self.outlines.shrink_to(self.bytes_max / 2);
        self.keep_limit();
    }

    /// The error has the fields for a new outline. They include those of the cached one, which another group may need.
    pub(super) fn outline(&mut self, key: BlockKey, entries: u32, names: &FieldNames) -> Result<Outline, FieldNames> {
        match self.outlines.get(key) {
            Some(outline) if outline.covers(entries, names) => Ok(outline.clone()),
            Some(outline) => Err(outline.names().union(names)),
            None => Err(names.clone()),
        }
    }

    /// Returns true if the cache has something that [`forget`](Self::forget) would remove.
    pub(super) fn may_have_grown(&self) -> bool {
        0 < self.outlines.bytes + self.repeated.bytes
    }

    /// Removes a deleted block, if it is one of those that let the cache grow.
    pub(super) fn forget(&mut self, key: BlockKey) {
        self.repeated.remove(key);
        if self.outlines.remove(key) {
            self.working.remove(key);
        }
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "in a test a panic is a failure")]
mod tests {
    use std::ops::Range;

    use super::*;
    use crate::testing::StoredState;

    impl Cache {
        /// Leaves only the outlines.
        pub(in crate::checkpoint) fn forget_blocks(&mut self) {
            (self.working, self.recent, self.repeated) = (Part::new(), Part::new(), Part::new());
        }
    }

    /// A block of one megabyte, its outline, and keys for copies of it.
    fn large_block() -> (Arc<Block>, Outline, impl Fn(u64) -> BlockKey) {
        let mut fixture = StoredState::new();
        fixture.redis("XGROUP CREATE s g 0 MKSTREAM; XGROUP POLICY s g FAIRBY t");
        fixture.redis(&format!("XADD s * t 1 body {}", "x".repeat(1_000_000)));
        let body = fixture.write(false).remove(0);
        let (outline, key) = (body.entries.outline(&body.outlined_fields.unwrap()), body.key);
        (body.entries, outline, move |version| BlockKey { version, ..key })
    }

    #[test]
    fn of_the_working_blocks_only_those_of_a_backlog_let_the_cache_grow() {
        let (block, outline, key) = large_block();
        let mut cache = Cache::new(100_500_000);
        (0..200).for_each(|n| cache.insert(key(n), block.clone(), true));
        assert_eq!(cache.working.values.len(), 67);
        (200..400).for_each(|n| cache.insert_outline(key(n), outline.clone()));
        (200..400).for_each(|n| cache.insert(key(n), block.clone(), false));
        assert_eq!(cache.working.values.len(), 67);
        (200..400).for_each(|n| cache.insert(key(n), block.clone(), true));
        assert_eq!(cache.working.values.len(), 100);
        (200..400).for_each(|n| cache.forget(key(n)));
        assert_eq!((cache.working.bytes, cache.outlines.bytes), (0, 0));

        let mut cache = Cache::new(20 * (outline.heap_bytes() + OUTLINE_OVERHEAD_BYTES));
        (0..200).for_each(|n| cache.insert_outline(key(n), outline.clone()));
        assert_eq!(cache.outlines.values.len(), 10);
    }

    #[test]
    fn repeated_queries_use_the_free_room_and_a_scan_evicts_nothing() {
        let (block, _, key) = large_block();
        // Returns the number of reads from the store.
        let query = |cache: &mut Cache, numbers: Range<u64>| {
            let mut misses = 0;
            for n in numbers {
                if cache.get(key(n), 1).is_none() {
                    cache.insert_queried(key(n), block.clone());
                    misses += 1;
                }
            }
            misses
        };
        let mut cache = Cache::new(300_500_000);
        (0..67).for_each(|n| cache.insert(key(n), block.clone(), false));
        assert_eq!([(); 3].map(|()| query(&mut cache, 100..300)), [200, 184, 0]);
        assert_eq!([(); 2].map(|()| query(&mut cache, 1_000..2_000)), [1_000, 1_000]);
        assert_eq!(query(&mut cache, 100..284), 0);
        assert_eq!([(); 2].map(|()| query(&mut cache, 3_000..3_300)), [300, 284]);
        assert_eq!((query(&mut cache, 0..67), cache.repeated.values.len()), (0, 233));
        (3_000..3_300).for_each(|n| cache.forget(key(n)));
        assert!(!cache.may_have_grown());

        let mut small = Cache::new(BLOCK_CACHE_BYTES_MIN);
        (0..67).for_each(|n| small.insert(key(n), block.clone(), false));
        assert_eq!([(); 3].map(|()| query(&mut small, 100..145)), [45, 29, 0]);
        (0..67).for_each(|n| small.insert(key(n), block.clone(), true));
        assert_eq!((small.working.values.len(), small.repeated.values.len()), (67, 0));
    }
}
