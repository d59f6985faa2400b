//! Installing a received snapshot.
//!
//! openraft's worker also applies the log, so installing must be quick. The new generation of the store is therefore
//! built and verified before openraft gets the snapshot ([`super::incoming`]), and only replaces the current one here.

use std::any::Any;
use std::io;

use millstream_node_access::Users;
use millstream_node_network::{SnapshotBytes, SnapshotSource};
use millstream_node_storage::{Batch, NextGeneration, SnapshotFile, StateStore, StoreError};
use millstream_node_types::{CommittedLeaderId, Membership, SnapshotMeta};
use millstream_node_world::{is_disk_full, spawn};
use millstream_streams::{RestoreError, RowKey, State};
use openraft::storage::Snapshot;
use tokio::sync::OwnedMutexGuard;

use crate::checkpoint::blocks::Uncached;
use crate::checkpoint::pins::WriteTurn;
use crate::checkpoint::rows;
use crate::disk::finalization::Finalization;
use crate::integrity::digests::Digests;
use crate::shared::{Machine, Shared};

/// Bytes of rows written in one commit: 4 MiB. Each commit syncs.
const INSTALL_BATCH_BYTES: usize = 4 << 20;

/// The data of a snapshot, as openraft passes it on.
pub(crate) type SnapshotData = Box<dyn SnapshotSource>;

/// The data and coverage of a snapshot.
pub(crate) type CheckpointSnapshot = Snapshot<CommittedLeaderId, Membership, SnapshotData>;

/// Restores the state of the core from its rows, without block bodies.
pub(crate) fn restore_state(store: &dyn StateStore) -> Result<State, RestoreError<StoreError>> {
    let (start, end) = rows::index_range();
    let stored = store.scan(&start, &end).map(|row| {
        let (key, value) = row?;
        let outside = || StoreError::Corrupt { what: "a row outside the core's range".to_owned() };
        Ok::<(RowKey, bytes::Bytes), StoreError>((rows::from_core_key(&key).ok_or_else(outside)?, value))
    });
    State::restore(stored)
}

/// Converts an error of [`restore_state`] to a message for the operator.
pub(crate) fn why_not_restored(error: RestoreError<StoreError>) -> String {
    match error {
        RestoreError::Source(error) => error.to_string(),
        other => other.to_string(),
    }
}

/// A new generation of the store that is ready to become the current one, and the state in it.
pub(crate) struct ReadySnapshot {
    pub(crate) next: NextGeneration,
    pub(crate) state: State,
    /// Excludes checkpoints.
    pub(crate) _writer: OwnedMutexGuard<()>,
    /// Excludes copies of the current generation.
    pub(crate) _turn: WriteTurn,
}

#[async_trait::async_trait]
impl SnapshotSource for ReadySnapshot {
    async fn spool(&self) -> io::Result<Box<dyn SnapshotBytes>> {
        Err(io::Error::other("this snapshot is being received"))
    }

    fn as_any(self: Box<Self>) -> Box<dyn Any + Send> {
        self
    }
}

/// Replaces the state and its store by those of a received snapshot.
pub(crate) async fn install(
    shared: &Shared,
    digests: &Digests,
    finalization: &Finalization,
    meta: &SnapshotMeta,
    snapshot: SnapshotData,
) -> io::Result<()> {
    // At its start, openraft installs the snapshot that it got from this node: that is the current state.
    let Ok(ready) = snapshot.as_any().downcast::<ReadySnapshot>() else { return Ok(()) };
    let ReadySnapshot { next, state, _writer, _turn } = *ready;
    let started = tokio::time::Instant::now();
    let state_dir = shared.state_dir.clone();
    let store = shared.world.blocking(move || state_dir.switch_to(next).map_err(io::Error::other)).await?;
    let replaced = shared.blocks.replace(store);
    digests.clear();
    let machine = Machine::new(state, meta.last_log_id, meta.last_membership.clone());
    let index = meta.last_log_id.map_or(0, |id| id.index);
    finalization.note_copy(index);
    let before = {
        let mut current = shared.machine_mut();
        let before = std::mem::replace(&mut *current, machine);
        shared.watch.guards().fail_all();
        shared.refresh_settings(&current.state);
        shared.refresh_users(&current.state, |previous| Users::of_snapshot(&current.state, previous));
        if let Some(probe) = &shared.probe {
            probe.restored(index, &current.state, &Uncached(&shared.blocks));
        }
        before
    };
    shared.set_checkpoint(meta.clone());
    shared.refresh_identities();
    shared.world.probe.mark("snapshot_installed");
    shared.applied.send_replace(index);
    shared.watch.notify_all();
    tracing::info!(index, swapped_us = started.elapsed().as_micros(), "installed a snapshot");
    // It takes long to free a state of millions of entries, and to close and remove a store of gigabytes.
    let world = shared.world.clone();
    spawn(async move { world.spawn.blocking(Box::new(move || drop((before, replaced)))).await });
    Ok(())
}

/// Writes the snapshot's rows to a new generation of the store, verifies them, restores the state, and prepares the
/// switch. Blocks.
pub(crate) fn build_generation(
    shared: &Shared,
    meta: &SnapshotMeta,
    snapshot: SnapshotFile,
) -> io::Result<(NextGeneration, State)> {
    let next = shared.state_dir.create_next().map_err(io::Error::other)?;
    fill(&*next.store, meta, snapshot)?;
    let state = restore_state(&*next.store).map_err(|error| io::Error::other(why_not_restored(error)))?;
    if let Some(cluster_id) = state.cluster_id() {
        shared.keep_cluster_id(cluster_id);
    }
    shared.state_dir.prepare(&next).map_err(|error| {
        if !matches!(&error, StoreError::Io(error) if is_disk_full(error)) {
            shared.failure.stop_node(format!("{error}; repair the disk and start the node again"));
        }
        io::Error::other(error)
    })?;
    Ok((next, state))
}

/// Writes a snapshot's rows to an empty store, and checks that the snapshot is complete and has the announced coverage.
pub(crate) fn fill(store: &dyn StateStore, meta: &SnapshotMeta, snapshot: SnapshotFile) -> io::Result<()> {
    let mut batch = Batch::new();
    let mut bytes = 0;
    let mut coverage = None;
    for row in snapshot {
        let (key, value) = row?;
        bytes += key.len() + value.len();
        if key == rows::COVERAGE {
            // Written last: without this row the store holds no state.
            coverage = Some(value);
            continue;
        }
        let is_a = |kind| rows::from_core_key(&key).is_some_and(|key| format!("{key:?}").starts_with(kind));
        if millstream_streams::mutant!(DedupNotInSnapshot) && is_a("Replies") {
            continue;
        }
        if millstream_streams::mutant!(SnapshotMissesPending) && is_a("Pending") {
            continue;
        }
        batch.push((key, Some(value)));
        if INSTALL_BATCH_BYTES <= bytes {
            store.commit(std::mem::take(&mut batch)).map_err(io::Error::other)?;
            bytes = 0;
        }
    }
    let coverage = coverage.ok_or_else(|| io::Error::other("the snapshot has no coverage row"))?;
    let covered = rows::decode_coverage(&coverage).map_err(io::Error::other)?;
    if covered != (meta.last_log_id, meta.last_membership.clone()) {
        return Err(io::Error::other("the snapshot does not have the announced coverage"));
    }
    // Encoded again, without the engine of the sender.
    let coverage = rows::encode_coverage(meta.last_log_id.as_ref(), &meta.last_membership);
    batch.push((rows::COVERAGE.to_vec(), Some(coverage)));
    store.commit(batch).map_err(io::Error::other)
}
