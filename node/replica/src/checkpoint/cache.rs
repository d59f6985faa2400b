//! The cached blocks and their outlines. The least recently used ones leave first.
//!
//! Most readers need only the newest blocks, or each block once, so they share [`BLOCK_CACHE_BYTES_MIN`]. A group that reorders entries
//! returns to the blocks of its backlog many times. Only those blocks, which have outlines, let the cache grow to its limit.

use std::sync::Arc;

use lru::LruCache;
use millstream_node_config::BLOCK_CACHE_BYTES_MIN;
use millstream_streams::{Block, BlockKey, FieldNames, Outline};

/// Memory that a cached block takes beside its entries.
const BLOCK_OVERHEAD_BYTES: usize = 192;
/// The same for an outline.
const OUTLINE_OVERHEAD_BYTES: usize = 144;

pub(super) struct Cache {
    blocks: LruCache<BlockKey, CachedBlock>,
    block_bytes: usize,
    outlines: LruCache<BlockKey, Outline>,
    /// At most half of `bytes_max`.
    outline_bytes: usize,
    /// The limit for both together.
    bytes_max: usize,
}

pub(super) struct CachedBlock {
    pub(super) block: Arc<Block>,
    /// A reader has used it since a checkpoint last added entries to it.
    pub(super) was_read: bool,
}

impl CachedBlock {
    fn bytes(&self) -> usize {
        self.block.heap_bytes() + BLOCK_OVERHEAD_BYTES
    }
}

fn bytes_of(outline: &Outline) -> usize {
    outline.heap_bytes() + OUTLINE_OVERHEAD_BYTES
}

impl Cache {
    pub(super) fn new(bytes_max: usize) -> Self {
        // Bounded in bytes, not in number.
        Self {
            blocks: LruCache::unbounded(),
            block_bytes: 0,
            outlines: LruCache::unbounded(),
            outline_bytes: 0,
            bytes_max,
        }
    }

    /// Empties the cache, and returns what it had.
    pub(super) fn take(&mut self) -> Cache {
        std::mem::replace(self, Cache::new(self.bytes_max))
    }

    pub(super) fn insert(&mut self, key: BlockKey, block: Arc<Block>, was_read: bool) {
        let may_grow = was_read && self.outlines.contains(&key);
        let bytes_max = if may_grow { self.bytes_max } else { self.block_bytes.max(BLOCK_CACHE_BYTES_MIN) };
        let cached = CachedBlock { block, was_read };
        self.block_bytes += cached.bytes();
        if let Some((_, replaced)) = self.blocks.push(key, cached) {
            self.block_bytes -= replaced.bytes();
        }
        self.evict_blocks(bytes_max);
    }

    /// Leaves at most this many bytes of blocks, and room for the outlines.
    pub(super) fn evict_blocks(&mut self, bytes_max: usize) {
        while self.block_bytes > bytes_max.min(self.bytes_max - self.outline_bytes) {
            let Some((_, evicted)) = self.blocks.pop_lru() else { break };
            self.block_bytes -= evicted.bytes();
        }
    }

    pub(super) fn get(&mut self, key: BlockKey, entries: u32) -> Option<Arc<Block>> {
        let cached = self.blocks.get_mut(&key)?;
        cached.was_read = true;
        cached.block.cut(entries)
    }

    /// Does not count as a use.
    pub(super) fn peek(&self, key: BlockKey) -> Option<&CachedBlock> {
        self.blocks.peek(&key)
    }

    pub(super) fn insert_outline(&mut self, key: BlockKey, outline: Outline) {
        self.outline_bytes += bytes_of(&outline);
        if let Some((_, replaced)) = self.outlines.push(key, outline) {
            self.outline_bytes -= bytes_of(&replaced);
        }
        while self.outline_bytes > self.bytes_max / 2 {
            let Some((_, evicted)) = self.outlines.pop_lru() else { break };
            self.outline_bytes -= bytes_of(&evicted);
        }
        self.evict_blocks(self.bytes_max);
    }

    /// The error has the fields for a new outline. They include those of the cached one, which another group may need.
    pub(super) fn outline(&mut self, key: BlockKey, entries: u32, names: &FieldNames) -> Result<Outline, FieldNames> {
        match self.outlines.get(&key) {
            Some(outline) if outline.covers(entries, names) => Ok(outline.clone()),
            Some(outline) => Err(outline.names().union(names)),
            None => Err(names.clone()),
        }
    }

    pub(super) fn has_outlines(&self) -> bool {
        !self.outlines.is_empty()
    }

    /// Removes an outline together with its block.
    pub(super) fn remove_outlined(&mut self, key: BlockKey) {
        if let Some(outline) = self.outlines.pop(&key) {
            self.outline_bytes -= bytes_of(&outline);
            self.block_bytes -= self.blocks.pop(&key).map_or(0, |cached| cached.bytes());
        }
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "in a test a panic is a failure")]
mod tests {
    use super::*;
    use crate::testing::StoredState;

    #[test]
    fn only_blocks_of_a_backlog_let_the_cache_grow() {
        let mut fixture = StoredState::new();
        fixture.redis("XGROUP CREATE s g 0 MKSTREAM; XGROUP POLICY s g FAIRBY t");
        fixture.redis(&format!("XADD s * t 1 body {}", "x".repeat(1_000_000)));
        let body = fixture.write(false).remove(0);
        let outline = body.entries.outline(&body.outlined_fields.unwrap());
        let key = |version| BlockKey { version, ..body.key };

        let mut cache = Cache::new(100_500_000);
        (0..200).for_each(|n| cache.insert(key(n), body.entries.clone(), true));
        assert_eq!(cache.blocks.len(), 67);
        (200..400).for_each(|n| cache.insert_outline(key(n), outline.clone()));
        (200..400).for_each(|n| cache.insert(key(n), body.entries.clone(), false));
        assert_eq!(cache.blocks.len(), 67);
        (200..400).for_each(|n| cache.insert(key(n), body.entries.clone(), true));
        assert_eq!(cache.blocks.len(), 100);
        (200..400).for_each(|n| cache.remove_outlined(key(n)));
        assert_eq!((cache.block_bytes, cache.outline_bytes), (0, 0));

        let mut cache = Cache::new(20 * bytes_of(&outline));
        (0..200).for_each(|n| cache.insert_outline(key(n), outline.clone()));
        assert_eq!(cache.outlines.len(), 10);
    }
}
