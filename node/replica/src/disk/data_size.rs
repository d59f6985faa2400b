//! The size of the data, which the files of the store exceed by their unused space.

use millstream_node_config::Engine;
use millstream_node_storage::{PackSizes, StateStore, StoreError};

use crate::checkpoint::garbage::garbage_rows;
use crate::checkpoint::rows;
use crate::shared::Shared;

/// Packs lack the keys of large rows, which add 1/N to their uncompressed length.
const KEY_SHARE: u64 = 64;

/// The bytes of the local entries, and of the values, in the current state. Visits each stream, without the lock of the state.
fn state_bytes(shared: &Shared) -> (u64, u64) {
    let state = shared.machine().state.clone_keys();
    (state.local_entry_bytes(), state.value_memory().0)
}

/// The approximate size of the stored rows without garbage and without compression, which is the length of a snapshot. Blocks.
pub(crate) fn data_bytes(shared: &Shared, store: &dyn StateStore) -> Result<u64, StoreError> {
    if store.needs_migration() {
        let (entries, values) = state_bytes(shared);
        return Ok(store.disk_bytes()?.min((entries + values) / 2 * 3));
    }
    let mut bytes = store.pack_sizes()?.uncompressed;
    if garbage_rows(store).next().transpose()?.is_some() {
        // Most garbage are bodies, and only the state knows how many of them are in use.
        let ((_, bodies), (entries, _)) = (rows::index_range(), state_bytes(shared));
        bytes = bytes.min(store.packed_bytes(&bodies)? + entries + entries / 8);
    }
    Ok(bytes + bytes / KEY_SHARE)
}

/// The approximate size of those rows in a copy of the store, which compresses them too. Blocks.
pub(crate) fn copied_bytes(shared: &Shared, store: &dyn StateStore) -> Result<u64, StoreError> {
    let bytes = data_bytes(shared, store)?;
    if store.needs_migration() {
        return Ok(bytes);
    }
    // Both are upper bounds. The garbage may compress much better than the rest, so the ratio of the packs says nothing.
    Ok(bytes.min(stored_bytes(store.pack_sizes()?)))
}

/// The approximate size of rows in the engine.
pub(crate) fn stored_bytes(sizes: PackSizes) -> u64 {
    sizes.stored + sizes.uncompressed / KEY_SHARE
}

/// The size of the data that takes `bytes` in a store, if it compresses like the average. It is never less than `bytes`.
pub(crate) fn before_compression(bytes: u64, sizes: PackSizes) -> u64 {
    let uncompressed = sizes.uncompressed + sizes.uncompressed / KEY_SHARE;
    let scaled = (u128::from(bytes) * u128::from(uncompressed)).checked_div(stored_bytes(sizes).into());
    scaled.map_or(bytes, |scaled| scaled.try_into().unwrap_or(u64::MAX))
}

/// The disk space of a new store with rows of this size.
pub(crate) fn store_bytes_for(engine: Engine, row_bytes: u64) -> u64 {
    row_bytes.saturating_add(match engine {
        Engine::Sled => row_bytes / 5,
        Engine::Redb => row_bytes / 5 * 2,
        // This engine writes a new file of the whole state beside the old one.
        Engine::Memory => row_bytes,
    })
}
