//! Migrates the state store to the format with packs, once all members support that format.
//!
//! Until then a node may have to return to its previous version, so its store stays as that version writes it. Snapshots and
//! backups contain rows and no packs, so the members need not migrate at the same time.

use std::time::Duration;

use millstream_node_storage::{Migration, StoreError};
use millstream_node_world::{is_disk_full, spawn};
use millstream_streams::levels::WITH_PACKS;

use super::write::Checkpoints;
use crate::handle::Replica;

/// Time between two checks of the feature level or of the free disk space.
const INTERVAL: Duration = Duration::from_millis(250);
/// Pause between two steps, which leaves the disk to others.
const PAUSE: Duration = Duration::from_millis(20);

/// Migrates the store while the replica runs. Continues a migration that an earlier run has begun.
pub(crate) fn migrate_store(replica: &Replica) {
    let replica = replica.clone();
    let mut ready = replica.inner.ready.subscribe();
    spawn(async move {
        let shared = &replica.inner.shared;
        let mut steps = 0_u64;
        loop {
            let is_supported = WITH_PACKS <= replica.members().feature_level();
            let pause = match step(&shared.checkpoints, is_supported).await {
                Ok(None) => INTERVAL,
                Ok(Some(Migration::Behind | Migration::Incomplete)) => {
                    if steps == 0 {
                        tracing::info!("migrating the state store to the format with packs");
                    }
                    steps += 1;
                    PAUSE
                }
                Ok(Some(Migration::Complete)) => break,
                // The next start rebuilds the state.
                Err(error @ StoreError::Corrupt { .. }) => return shared.failure.store_failed(&error),
                Err(error) => {
                    return shared.world.abort.abort(&format!("the state store could not be migrated: {error}"));
                }
            };
            tokio::select! {
                biased;
                stopping = ready.wait_for(|ready| !ready) => { drop(stopping); return }
                () = tokio::time::sleep(pause) => {}
            }
        }
        if 0 < steps {
            tracing::info!("migrated the state store to the format with packs");
        }
        shared.checkpoints.use_full_limits();
        shared.world.probe.mark("store_migrated");
    });
}

/// Migrates some rows. `None`: that is not possible now.
async fn step(checkpoints: &Checkpoints, is_supported: bool) -> Result<Option<Migration>, StoreError> {
    let shared = &checkpoints.shared;
    let state_dir = shared.state_dir.clone();
    let allow = move || match is_supported {
        true => state_dir.allow_packs().map(|()| true),
        false => state_dir.allows_packs(),
    };
    match shared.world.blocking(move || Ok(allow())).await? {
        Ok(true) => {}
        Ok(false) => return Ok(None),
        Err(StoreError::Io(error)) if is_disk_full(&error) => return Ok(None),
        Err(error) => return Err(error),
    }
    let _writer = checkpoints.writer.lock().await;
    loop {
        let store = shared.blocks.store();
        // A commit that fails for lack of space ends the node.
        let has_no_space = store.needs_migration() && !checkpoints.has_space_to_migrate();
        // The copy of a compaction may have the earlier format.
        if shared.failure.is_corrupt() || has_no_space || checkpoints.is_compacting() {
            return Ok(None);
        }
        match shared.world.blocking(move || Ok(store.migrate())).await?? {
            Migration::Behind => {}
            migration => return Ok(Some(migration)),
        }
    }
}
