//! The blocks of [replays](super::replays). They are kept apart from the block cache, so that they do not displace its blocks.

use std::sync::Arc;

use lru::LruCache;
use millstream_streams::{Block, BlockError, BlockKey, Blocks};
use parking_lot::Mutex;

use crate::checkpoint::blocks::{Bypass, Cached, StoredBlocks};

/// The memory for the blocks of all replays together.
pub(super) const BUFFER_BYTES: usize = 16 << 20;

/// Memory that a block takes beside its entries.
const BLOCK_OVERHEAD_BYTES: usize = 192;

pub(crate) struct ReplayBuffer(Mutex<Content>);

struct Content {
    blocks: LruCache<BlockKey, Arc<Block>>,
    bytes: usize,
    /// The bytes of all blocks that were ever inserted.
    inserted_bytes: u64,
}

fn bytes_of(block: &Block) -> usize {
    block.heap_bytes() + BLOCK_OVERHEAD_BYTES
}

impl ReplayBuffer {
    pub(crate) fn new() -> Self {
        Self(Mutex::new(Content { blocks: LruCache::unbounded(), bytes: 0, inserted_bytes: 0 }))
    }

    /// Removes all blocks, when a snapshot has replaced the store.
    pub(crate) fn clear(&self) {
        let mut content = self.0.lock();
        content.blocks.clear();
        content.bytes = 0;
    }

    /// The bytes of all blocks that were ever inserted. An unused block stays until this has grown by [`BUFFER_BYTES`].
    pub(super) fn inserted_bytes(&self) -> u64 {
        self.0.lock().inserted_bytes
    }

    fn get(&self, key: BlockKey, entries: u32) -> Option<Arc<Block>> {
        self.0.lock().blocks.get(&key)?.cut(entries)
    }

    fn insert(&self, key: BlockKey, block: Arc<Block>) {
        let bytes = bytes_of(&block);
        let mut content = self.0.lock();
        content.bytes += bytes;
        content.inserted_bytes += bytes as u64;
        if let Some(replaced) = content.blocks.put(key, block) {
            content.bytes -= bytes_of(&replaced);
        }
        while BUFFER_BYTES < content.bytes
            && let Some((_, evicted)) = content.blocks.pop_lru()
        {
            content.bytes -= bytes_of(&evicted);
        }
    }

    #[cfg(test)]
    pub(super) fn bytes(&self) -> usize {
        self.0.lock().blocks.iter().map(|(_, block)| bytes_of(block)).sum()
    }
}

/// The blocks in the cache and in the buffer. The others are missing.
pub(super) struct InMemory<'a>(pub(super) &'a StoredBlocks, pub(super) &'a ReplayBuffer);

impl Blocks for InMemory<'_> {
    fn get(&self, key: BlockKey, entries: u32) -> Result<Arc<Block>, BlockError> {
        let Self(stored, buffer) = self;
        Cached(stored).get(key, entries).or_else(|error| buffer.get(key, entries).ok_or(error))
    }
}

/// All stored blocks. Those that are not in memory are read into the buffer.
pub(super) struct Buffered<'a>(pub(super) &'a StoredBlocks, pub(super) &'a ReplayBuffer);

impl Blocks for Buffered<'_> {
    fn get(&self, key: BlockKey, entries: u32) -> Result<Arc<Block>, BlockError> {
        let Self(stored, buffer) = self;
        InMemory(stored, buffer).get(key, entries).or_else(|_| {
            let block = Bypass(stored).get(key, entries)?;
            buffer.insert(key, block.clone());
            Ok(block)
        })
    }
}
