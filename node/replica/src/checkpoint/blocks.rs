//! Blocks in the state store, with a cache that is bounded in bytes. A block that does not verify is never served, and
//! stops this node.

use std::io;
use std::sync::{Arc, Weak};

use bytes::Bytes;
use millstream_node_config::BLOCK_CACHE_BYTES_MIN;
use millstream_node_storage::{StateStore, StoreError};
use millstream_streams::rows::NamedBody;
use millstream_streams::{Block, BlockError, BlockKey, Blocks, FieldNames, FrozenBody, Outline, RowKey};
use parking_lot::{Mutex, MutexGuard, RwLock};

use super::cache::Cache;
use super::rows;
use crate::integrity::failure::NodeFailure;

/// Blocks that are put into the cache at a time: readers wait for its lock meanwhile.
const KEEP_CHUNK: usize = 64;

/// A checkpoint with more bodies than this has changed many streams.
const MANY_BODIES: usize = 4_096;

/// The new entries of a body are small below this size.
const SMALL_BODY_BYTES: usize = 4 << 10;

/// The state store as the core sees it. The store behind it is replaced when a snapshot is installed.
pub struct StoredBlocks {
    store: RwLock<Arc<dyn StateStore>>,
    cache: Mutex<Cache>,
    /// Stops this node if a block does not verify.
    failure: Weak<NodeFailure>,
}

/// A store that is no longer used, and the blocks that were read from it.
pub(crate) struct Replaced {
    _store: Arc<dyn StateStore>,
    _cache: Cache,
}

impl StoredBlocks {
    pub fn new(store: Arc<dyn StateStore>) -> Self {
        Self::with_cache(store, BLOCK_CACHE_BYTES_MIN)
    }

    /// The [cache](super::cache) may grow to this many bytes.
    pub(crate) fn with_cache(store: Arc<dyn StateStore>, bytes_max: usize) -> Self {
        Self { store: RwLock::new(store), cache: Mutex::new(Cache::new(bytes_max)), failure: Weak::new() }
    }

    /// Reports damage, which stops the node. Without this, reads only fail.
    pub(crate) fn reporting_to(self, failure: Weak<NodeFailure>) -> Self {
        Self { failure, ..self }
    }

    /// The current store.
    pub(crate) fn store(&self) -> Arc<dyn StateStore> {
        self.store.read().clone()
    }

    /// Replaces the store by that of an installed snapshot. Drop the old one where blocking is allowed: its last user
    /// closes it and removes its files.
    pub(crate) fn replace(&self, store: Arc<dyn StateStore>) -> Replaced {
        let before = std::mem::replace(&mut *self.store.write(), store);
        let cache = self.cache().take();
        Replaced { _store: before, _cache: cache }
    }

    /// Replaces the store by one with the same blocks.
    pub(crate) fn replace_by_copy(&self, store: Arc<dyn StateStore>) {
        let _before = std::mem::replace(&mut *self.store.write(), store);
    }

    /// Caches entries that a checkpoint has just stored, so that the newest stay in memory. Skips a block whose first
    /// entries are not cached. Of many bodies, it skips the small ones that have no readers: they would displace all
    /// other blocks. It also caches the outlines that commands are going to need.
    pub(crate) fn keep(&self, bodies: &[FrozenBody]) {
        let is_many = MANY_BODIES < bodies.len();
        for chunk in bodies.chunks(KEEP_CHUNK) {
            let mut outlined = Vec::new();
            let mut cache = self.cache();
            for body in chunk {
                let cached = if 0 < body.held_from { cache.peek(body.key) } else { None };
                let is_small = body.entries.heap_bytes() < SMALL_BODY_BYTES;
                if is_many && is_small && !cached.is_some_and(|cached| cached.was_read) {
                    continue;
                }
                let whole = match body.held_from {
                    0 => Some(body.entries.clone()),
                    from => cached.and_then(|cached| join(&*cached.block.cut(from)?, from, &body.entries)),
                };
                if let Some(whole) = whole {
                    if let Some(names) = &body.outlined_fields {
                        outlined.push((body.key, whole.clone(), names));
                    }
                    cache.insert(body.key, whole, false);
                }
            }
            drop(cache);
            for (key, whole, names) in outlined {
                let outline = whole.outline(names);
                self.cache().insert_outline(key, outline);
            }
        }
    }

    /// Removes the bodies that a checkpoint deletes from a cache that has grown. They would displace those of a backlog, which are older.
    pub(crate) fn forget_deleted(&self, rows: &[(RowKey, Option<Bytes>)]) {
        if self.cache().may_have_grown() {
            let deleted = rows.iter().filter(|(_, row)| row.is_none()).filter_map(|(key, _)| key.body_part());
            deleted.for_each(|(key, _)| self.cache().forget(key));
        }
    }

    /// Returns a cached outline, or makes and caches one of the body in `blocks`.
    fn outline_from(
        &self,
        blocks: &dyn Blocks,
        key: BlockKey,
        entries: u32,
        names: &FieldNames,
    ) -> Result<Outline, BlockError> {
        let cached = self.cache().outline(key, entries, names);
        cached.or_else(|names| {
            let outline = blocks.get(key, entries)?.outline(&names);
            self.cache().insert_outline(key, outline.clone());
            Ok(outline)
        })
    }

    /// See [`Cache::passed_bytes`].
    pub(crate) fn passed_bytes(&self) -> u64 {
        self.cache().passed_bytes()
    }

    /// Returns a cached block, or reads it and lets `insert` cache it.
    fn get_with(
        &self,
        key: BlockKey,
        entries: u32,
        insert: impl FnOnce(&mut Cache, Arc<Block>),
    ) -> Result<Arc<Block>, BlockError> {
        if let Ok(block) = Cached(self).get(key, entries) {
            return Ok(block);
        }
        let block = Arc::new(self.read(key, entries)?);
        insert(&mut self.cache(), block.clone());
        block.cut(entries).ok_or_else(|| BlockError::Corrupt { key, problem: format!("less than {entries} entries") })
    }

    fn cache(&self) -> MutexGuard<'_, Cache> {
        self.cache.lock()
    }

    /// Reads the rows of a body up to that number of entries.
    fn read(&self, key: BlockKey, entries: u32) -> Result<Block, BlockError> {
        let read = read_body(&*self.store(), key, entries);
        if let (Err(error), Some(failure)) = (&read, self.failure.upgrade()) {
            failure.store_failed(error);
        }
        read.map_err(|error| BlockError::Corrupt { key, problem: error.to_string() })?
            .ok_or(BlockError::Missing { key })
    }
}

/// Reads the rows of a body up to that number of entries, without a cache. `None`: there is no such body.
pub(crate) fn read_body(store: &dyn StateStore, key: BlockKey, entries: u32) -> Result<Option<Block>, StoreError> {
    walk_body(store, key, entries, |_, _, _, _| Ok(()))
}

/// Verifies a body, and passes the key and the value of each of its rows to `each`. Deleted entries become
/// [blanks](Block::with_blanks). An error of `each` ends the copy.
pub(crate) fn copy_body(
    store: &dyn StateStore,
    NamedBody { key, entries, deleted }: NamedBody,
    mut each: impl FnMut(&[u8], &Bytes) -> io::Result<()>,
) -> Result<(), StoreError> {
    let copy_row = |stored_key: &[u8], row: &Bytes, position: u32, part: &Block| match deleted.checked_shr(position) {
        Some(marks @ 1..) => each(stored_key, &part.with_blanks(marks).encode()),
        _ => each(stored_key, row),
    };
    walk_body(store, key, entries, copy_row)?.map(drop).ok_or_else(|| missing_body(key))
}

/// Reads the body of a block. It passes each row to `each`: its key and value, the position of its first entry, and its entries.
fn walk_body(
    store: &dyn StateStore,
    key: BlockKey,
    entries: u32,
    mut each: impl FnMut(&[u8], &Bytes, u32, &Block) -> io::Result<()>,
) -> Result<Option<Block>, StoreError> {
    let damaged = |problem: String| StoreError::Corrupt { what: format!("block {key:?}: {problem}") };
    let first_key = rows::core_key(&key.row_key());
    let Some(row) = store.get(&first_key)? else { return Ok(None) };
    let mut block = Block::decode(row.clone()).map_err(|error| damaged(error.to_string()))?;
    each(&first_key, &row, 0, &block)?;
    let length = |block: &Block| block.len() as u32;
    if entries <= length(&block) {
        return Ok(Some(block));
    }
    let (from, to) = key.parts_from(length(&block));
    let joined = (|| {
        for row in store.scan(&rows::core_key(&from), &rows::core_key(&to)) {
            let (stored_key, row) = row?;
            let part = rows::from_core_key(&stored_key).and_then(|key| key.body_part());
            let (_, position) = part.ok_or_else(|| damaged("one of its parts has a malformed key".to_owned()))?;
            let part = Block::decode(row.clone()).map_err(|error| damaged(error.to_string()))?;
            each(&stored_key, &row, position, &part)?;
            block.append_part(position, &part).map_err(|error| damaged(error.to_string()))?;
            if entries <= length(&block) {
                block.seal();
                return Ok(());
            }
        }
        Err(damaged(format!("{} entries instead of {entries}", length(&block))))
    })();
    match joined {
        Ok(()) => Ok(Some(block)),
        // The body may have been deleted meanwhile: its first row is deleted first.
        Err(_) if store.get(&first_key)?.is_none() => Ok(None),
        Err(error) => Err(error),
    }
}

pub(crate) fn missing_body(body: BlockKey) -> StoreError {
    StoreError::Corrupt { what: format!("block {body:?} is named, but it is not there") }
}

/// Joins the first entries of a block and those that follow from a position on.
fn join(first: &Block, position: u32, rest: &Block) -> Option<Arc<Block>> {
    let mut whole = first.clone();
    whole.append_part(position, rest).ok()?;
    whole.seal();
    Some(Arc::new(whole))
}

/// Reads blocks for a [`StateProbe`](crate::StateProbe): without the cache, and without stopping the node if one is
/// damaged.
pub(crate) struct Uncached<'a>(pub(crate) &'a StoredBlocks);

impl Blocks for Uncached<'_> {
    fn get(&self, key: BlockKey, entries: u32) -> Result<Arc<Block>, BlockError> {
        let corrupt = |problem: String| BlockError::Corrupt { key, problem };
        let read = read_body(&*self.0.store(), key, entries).map_err(|error| corrupt(error.to_string()))?;
        let cut = Arc::new(read.ok_or(BlockError::Missing { key })?).cut(entries);
        cut.ok_or_else(|| corrupt(format!("less than {entries} entries")))
    }
}

/// The blocks that can be read without waiting for the disk. The others are missing.
pub(crate) struct Cached<'a>(pub(crate) &'a StoredBlocks);

impl Blocks for Cached<'_> {
    fn get(&self, key: BlockKey, entries: u32) -> Result<Arc<Block>, BlockError> {
        self.0.cache().get(key, entries).ok_or(BlockError::Missing { key })
    }

    fn outline(&self, key: BlockKey, entries: u32, names: &FieldNames) -> Result<Option<Outline>, BlockError> {
        self.0.outline_from(self, key, entries, names).map(Some)
    }
}

/// Reads blocks that are needed only once, without putting them into the cache.
pub(crate) struct Bypass<'a>(pub(crate) &'a StoredBlocks);

impl Blocks for Bypass<'_> {
    fn get(&self, key: BlockKey, entries: u32) -> Result<Arc<Block>, BlockError> {
        let read = |_| Arc::new(self.0.read(key, entries)?).cut(entries).ok_or(BlockError::Missing { key });
        Cached(self.0).get(key, entries).or_else(read)
    }
}

/// Reads blocks for a query. They do not displace those that commands need.
pub(crate) struct Queried<'a>(pub(crate) &'a StoredBlocks);

impl Blocks for Queried<'_> {
    fn get(&self, key: BlockKey, entries: u32) -> Result<Arc<Block>, BlockError> {
        self.0.get_with(key, entries, |cache, block| cache.insert_queried(key, block))
    }

    fn outline(&self, key: BlockKey, entries: u32, names: &FieldNames) -> Result<Option<Outline>, BlockError> {
        self.0.outline_from(self, key, entries, names).map(Some)
    }
}

impl Blocks for StoredBlocks {
    fn get(&self, key: BlockKey, entries: u32) -> Result<Arc<Block>, BlockError> {
        self.get_with(key, entries, |cache, block| cache.insert(key, block, true))
    }

    fn outline(&self, key: BlockKey, entries: u32, names: &FieldNames) -> Result<Option<Outline>, BlockError> {
        self.outline_from(self, key, entries, names).map(Some)
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "in a test a panic is a failure")]
mod tests {
    use millstream_streams::{EntryId, RangeQuery};

    use super::*;
    use crate::testing::{StoredState, stream};

    impl StoredBlocks {
        /// Leaves only the outlines in the cache.
        pub(crate) fn forget_blocks(&self) {
            self.cache().forget_blocks();
        }
    }

    #[test]
    fn a_checkpoint_caches_the_outlines_for_groups_that_reorder_until_their_bodies_are_deleted() {
        let mut fixture = StoredState::new();
        fixture.redis("XADD plain 1 t a; XADD s 1 t a; XGROUP CREATE s g 0; XGROUP POLICY s g FAIRBY t");
        fixture.redis("XGROUP CREATE plain g 0; XGROUP POLICY plain g LEASE 1000");
        let bodies = fixture.write(false);
        fixture.blocks.keep(&bodies);
        fixture.blocks.forget_blocks();
        let names = bodies[1].outlined_fields.clone().unwrap();
        let cached = |blocks: &StoredBlocks| [0, 1].map(|n| Cached(blocks).outline(bodies[n].key, 1, &names).is_ok());
        assert_eq!(cached(&fixture.blocks), [false, true]);

        let cold = StoredBlocks::new(fixture.store());
        assert!(cold.outline(bodies[1].key, 1, &names).unwrap().is_some());
        cold.forget_blocks();
        assert_eq!(cached(&cold), [false, true]);

        fixture.redis("XTRIM s MAXLEN 0");
        fixture.blocks.forget_deleted(&fixture.state.freeze().into_rows().rows);
        assert_eq!(cached(&fixture.blocks), [false, false]);
    }

    /// A block of 90 entries in three parts, and its keys.
    fn parted() -> (StoredState, BlockKey) {
        let mut fixture = StoredState::new();
        let mut key = None;
        for _ in 0..3 {
            fixture.append("orders", 30);
            key = fixture.write(false).first().map(|body| body.key);
        }
        (fixture, key.unwrap())
    }

    fn remove(fixture: &StoredState, key: &millstream_streams::RowKey) {
        fixture.store().commit(vec![(rows::core_key(key), None)]).unwrap();
    }

    #[test]
    fn a_body_in_parts_is_read_as_far_as_it_is_wanted() {
        let (fixture, key) = parted();
        for entries in [1, 30, 31, 60, 90, 10] {
            assert_eq!(fixture.blocks.get(key, entries).unwrap().len(), entries as usize);
            let cold = StoredBlocks::new(fixture.store());
            assert_eq!(cold.get(key, entries).unwrap().len(), entries as usize);
        }
        let cold = StoredBlocks::new(fixture.store());
        assert!(matches!(cold.get(key, 91), Err(BlockError::Corrupt { .. })));
        // A cached block with fewer entries is read again.
        cold.get(key, 20).unwrap();
        assert_eq!(cold.get(key, 80).unwrap().len(), 80);
    }

    #[test]
    fn a_part_that_is_missing_is_damage_and_a_body_that_is_gone_is_missing() {
        let (fixture, key) = parted();
        let (second, _) = key.parts_from(30);
        remove(&fixture, &second);
        let cold = StoredBlocks::new(fixture.store());
        assert!(matches!(cold.get(key, 90), Err(BlockError::Corrupt { .. })));
        assert!(cold.get(key, 30).is_ok(), "these entries are there");
        remove(&fixture, &key.row_key());
        let cold = StoredBlocks::new(fixture.store());
        assert!(matches!(cold.get(key, 90), Err(BlockError::Missing { .. })));
    }

    #[test]
    fn of_many_small_bodies_only_those_with_readers_are_cached() {
        let mut fixture = StoredState::new();
        let mut checkpoint = || {
            (0..=MANY_BODIES).for_each(|n| fixture.append(&format!("order-{n}"), 1));
            let bodies = fixture.write(false);
            fixture.blocks.keep(&bodies);
            fixture.blocks.get(bodies[0].key, 1).unwrap();
            [0, 1].map(|n| fixture.blocks.cache().peek(bodies[n].key).map(|cached| cached.block.len()))
        };
        assert_eq!(checkpoint(), [Some(1), None]);
        assert_eq!(checkpoint(), [Some(2), None]);
    }

    #[test]
    fn the_tail_of_a_hot_stream_is_read_from_memory() {
        let mut fixture = StoredState::new();
        for round in 0..4 {
            fixture.append("orders", 30);
            let bodies = fixture.write(false);
            fixture.blocks.keep(&bodies);
            // Without its rows a block can come only from the cache.
            bodies.iter().for_each(|body| {
                remove(&fixture, &body.key.row_key());
                let (from, _) = body.key.parts_from(1);
                remove(&fixture, &from);
            });
            let (start, end) = (EntryId::MIN, EntryId::MAX);
            let query = RangeQuery { stream: stream("orders"), start, end, reverse: true, count: 40, key: None };
            let page = fixture.state.range(&query).run(&fixture.blocks, usize::MAX).unwrap();
            assert_eq!(page.entries.len(), 40.min(30 * (round + 1)));
        }
    }
}
