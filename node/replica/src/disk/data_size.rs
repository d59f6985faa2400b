//! The size of the data, which the files of the store exceed by their unused space.

use millstream_node_config::Engine;
use millstream_node_storage::{StateStore, StoreError};

use crate::checkpoint::garbage::garbage_rows;
use crate::checkpoint::rows;
use crate::shared::Shared;

/// The bytes of the local entries, and of the values, in the current state. Visits each stream, without the lock of the state.
fn state_bytes(shared: &Shared) -> (u64, u64) {
    let state = shared.machine().state.clone_keys();
    (state.local_entry_bytes(), state.value_memory().0)
}

/// The approximate size of the stored rows without garbage, which is the length of a snapshot. Blocks.
pub(crate) fn data_bytes(shared: &Shared, store: &dyn StateStore) -> Result<u64, StoreError> {
    if store.needs_migration() {
        let (entries, values) = state_bytes(shared);
        return Ok(store.disk_bytes()?.min((entries + values) / 2 * 3));
    }
    let mut bytes = store.packed_bytes(&[0xff])?;
    if garbage_rows(store).next().transpose()?.is_some() {
        // Most garbage are bodies, and only the state knows how many of them are in use.
        let ((_, bodies), (entries, _)) = (rows::index_range(), state_bytes(shared));
        bytes = bytes.min(store.packed_bytes(&bodies)? + entries + entries / 8);
    }
    // Packs lack the keys of large rows.
    Ok(bytes + bytes / 64)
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
