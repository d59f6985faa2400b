//! Compaction: returns unused space of the state store to the file system.
//!
//! An engine keeps the space of deleted rows in its files, and uses it again. While the disk is nearly full, the log
//! and snapshots need that space more. So once most of the store is unused, its rows are copied to a new generation of
//! the store, which replaces the old one as an installed snapshot does; then the old files are removed. Reads continue
//! meanwhile; checkpoints wait. After a crash one of the two generations is there.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use millstream_node_config::Engine;
use millstream_node_storage::{Batch, NextGeneration, StateStore, StoreError};
use millstream_node_world::{is_disk_full, spawn};
use millstream_streams::rows::garbage_range;
use tokio::sync::watch;

use super::space;
use crate::checkpoint::rows;
use crate::shared::Shared;
use crate::subsystems::Subsystems;

/// Time between two checks.
const INTERVAL: Duration = Duration::from_secs(1);
/// Time before another attempt after the copy did not fit.
const PAUSE: Duration = Duration::from_secs(30);
/// The store is compacted only if that frees at least 1/16 of the reserve.
const GAIN_SHARE: u64 = 16;
/// Bytes of rows copied in one commit: 4 MiB. Each commit syncs.
const BATCH_BYTES: usize = 4 << 20;
/// Greater than all stored keys.
const END: &[u8] = &[0xff];

/// Compacts the store while the replica runs, whenever the node is short of disk space and this frees much.
pub(crate) fn compact_when_short(shared: &Arc<Subsystems>, mut ready: watch::Receiver<bool>) {
    let shared = shared.clone();
    spawn(async move {
        let mut pause = INTERVAL;
        let mut compacted_bytes = 0;
        loop {
            tokio::select! {
                biased;
                stopping = ready.wait_for(|ready| !ready) => { drop(stopping); return }
                () = tokio::time::sleep(pause) => {}
            }
            pause = INTERVAL;
            // The estimate may count as unused what a copy still contains: without this check it would be copied again
            // and again.
            if !shared.free_space.is_short_of_disk() || store_bytes(&shared) / 2 <= compacted_bytes {
                continue;
            }
            match compact(&shared).await {
                Ok(Compacted::Nothing) => {}
                Ok(Compacted::Done) => compacted_bytes = store_bytes(&shared),
                Ok(Compacted::NoSpace) => pause = PAUSE,
                // The next start rebuilds the state.
                Err(error @ StoreError::Corrupt { .. }) => return shared.failure.store_failed(&error),
                Err(error) => {
                    shared.world.abort.abort(&format!("the state store could not be compacted: {error}"));
                    return;
                }
            }
        }
    });
}

/// The result of an attempt.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Compacted {
    /// The gain is too small, or it is too early.
    Nothing,
    Done,
    /// The copy did not fit.
    NoSpace,
}

fn store_bytes(shared: &Shared) -> u64 {
    shared.blocks.store().disk_bytes().unwrap_or(0)
}

/// Compacts the store if most of it is unused and the rest fits into half of the free disk space. An error ends the
/// node.
async fn compact(shared: &Subsystems) -> Result<Compacted, StoreError> {
    let free = || shared.world.fs.free_bytes(&shared.data_dir.state_path()).unwrap_or(0);
    let used = space::live_bytes(shared);
    let held = store_bytes(shared);
    let least = shared.config.log.reserve_bytes / GAIN_SHARE;
    if shared.config.engine == Engine::Memory || held / 2 < used || held < used + least || free() / 2 < used {
        return Ok(Compacted::Nothing);
    }
    // What was deleted since the last checkpoint is still in the store.
    let applied = shared.machine().last_complete;
    let written = shared.checkpoints.write().await;
    if written.is_err() || shared.checkpoint().and_then(|meta| meta.last_log_id) < applied {
        return Ok(Compacted::Nothing);
    }
    // Held to the end: the store must not change while it is copied.
    let _writer = shared.checkpoints.writer.lock().await;
    if shared.failure.is_corrupt() {
        return Ok(Compacted::Nothing);
    }
    let started = tokio::time::Instant::now();
    let job = shared.data.clone();
    let bytes_max = free() / 2;
    let copied = shared.world.blocking(move || Ok(copy(&job, bytes_max))).await?;
    let next = match copied {
        Ok(Some(next)) => next,
        Ok(None) => return Ok(Compacted::Nothing),
        // Nothing refers to the copy yet.
        Err(StoreError::Io(error)) if is_disk_full(&error) => {
            tracing::warn!(%error, "the state store is not compacted: there is no disk space for a copy");
            return Ok(Compacted::NoSpace);
        }
        Err(error) => return Err(error),
    };
    // Waits for those who read the store as a whole.
    let _turn = shared.checkpoints.pins.write().await;
    let state_dir = shared.state_dir.clone();
    let store = shared.world.blocking(move || Ok(state_dir.switch_to(next))).await??;
    let replaced = shared.blocks.replace(store);
    // The last reader of the old files removes them.
    shared.world.spawn.blocking(Box::new(move || drop(replaced))).await;
    let bytes = store_bytes(shared);
    let took_ms = started.elapsed().as_millis();
    tracing::info!(bytes_before = held, bytes, took_ms, "compacted the state store, as the disk is nearly full");
    Ok(Compacted::Done)
}

/// Copies all rows to a new generation and prepares the switch to it. `None`: there is garbage that is not collected
/// yet. Fails with `StorageFull` if the rows take more than `bytes_max` bytes. Blocks.
fn copy(shared: &Shared, bytes_max: u64) -> Result<Option<NextGeneration>, StoreError> {
    let store = shared.blocks.store();
    let (start, end) = garbage_range();
    if let Some(garbage) = store.scan(&rows::core_key(&start), &rows::core_key(&end)).next() {
        return garbage.map(|_| None);
    }
    let next = shared.state_dir.create_next()?;
    copy_rows(&*store, &*next.store, bytes_max)?;
    shared.state_dir.prepare(&next)?;
    Ok(Some(next))
}

fn copy_rows(from: &dyn StateStore, to: &dyn StateStore, bytes_max: u64) -> Result<(), StoreError> {
    let mut batch = Batch::new();
    let mut batch_bytes = 0;
    let mut bytes = 0;
    for row in from.scan(&[], END) {
        let (key, value) = row?;
        batch_bytes += key.len() + value.len();
        batch.push((key, Some(value)));
        if BATCH_BYTES <= batch_bytes {
            bytes += std::mem::take(&mut batch_bytes) as u64;
            if bytes_max < bytes {
                return Err(io::Error::from(io::ErrorKind::StorageFull).into());
            }
            to.commit(std::mem::take(&mut batch))?;
        }
    }
    to.commit(batch)
}
