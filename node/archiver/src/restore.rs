//! Creates the first node of a new cluster from an archive.

use std::collections::BTreeMap;
use std::sync::Arc;

use millstream_node_archive::{Archive, ArchiveError, Folder, Until, decode_rows};
use millstream_node_config::Engine;
use millstream_node_replica::stored::{begin_cluster, copy_without_deleted, engine_in_coverage};
use millstream_node_replica::{Restore, RestoreError, Restored};
use millstream_node_storage::{DataDir, NextGeneration, Restoring, StateDir, StoreError};
use millstream_node_types::NodeId;
use millstream_node_world::World;

use super::replay::{OnProgress, Replayer};

/// Creates a data directory with the state at `until`. It is built elsewhere and renamed at the end, so an interrupted restore
/// can be repeated.
pub async fn restore_archive(
    world: &World,
    archive: Archive,
    until: Until,
    restore: &Restore,
    on_progress: OnProgress,
) -> Result<Restored, RestoreError> {
    restore_with_members(world, archive, until, restore, None, on_progress).await
}

/// The same for a cluster that may have further `members`.
pub(crate) async fn restore_with_members(
    world: &World,
    archive: Archive,
    until: Until,
    restore: &Restore,
    members: Option<&BTreeMap<NodeId, String>>,
    on_progress: OnProgress,
) -> Result<Restored, RestoreError> {
    let not_empty = || RestoreError::NotEmpty { path: restore.data_dir.clone() };
    if !Restoring::is_possible(world, &restore.data_dir)? {
        return Err(not_empty());
    }
    let restoring = Restoring::begin(world, &restore.data_dir)?.ok_or_else(not_empty)?;
    let build = async {
        let data_dir = DataDir::open(world, restoring.path(), restore.node_id)?;
        let directory = Arc::new(StateDir::open(world, &data_dir.state_path(), restore.engine)?.0);
        let replayer = Replayer::new(world, archive, directory.clone(), data_dir.state_path(), on_progress);
        // The block ends all other uses of the replayed store, so that its files are gone as soon as a copy replaces it.
        let (mut generation, start, log_index, final_index, digests_compared, damaged_bases) = {
            let mut replay = replayer.replay(until).await?;
            replay.store_changes()?;
            let log_index = replay.point().log_index;
            let final_index = replay.state.finalization().map_or(0, |finalization| finalization.log_index);
            (replay.generation, replay.start, log_index, final_index, replay.digests_compared, replay.damaged_bases)
        };
        // A base has no deleted data, but the log after it has.
        let mut is_final = final_index <= start.log_index;
        if !is_final && let Some(copy) = final_copy(world, &directory, &data_dir, &generation)? {
            (generation, is_final) = (copy, true);
        }
        directory.prepare(&generation)?;
        let store = directory.switch_to(generation)?;
        if is_final {
            directory.set_final_index(final_index)?;
        }
        let restored = begin_cluster(world, &data_dir, &*store, restore, members, log_index).await?;
        Ok(Restored { digests_compared, damaged_bases, ..restored })
    };
    let restored: Result<_, RestoreError> = Box::pin(build).await;
    match restored {
        Ok(_) => restoring.finish()?,
        // The next restore removes what is left.
        Err(_) => drop(world.fs.remove_dir_all(restoring.path())),
    }
    restored
}

/// Copies a replayed state without its deleted data. Blocks.
///
/// A restore must not fail for lack of space for that copy. The result is then `None`, and the running node completes the
/// finalization that it finds in its state.
fn final_copy(
    world: &World,
    directory: &StateDir,
    data_dir: &DataDir,
    replayed: &NextGeneration,
) -> Result<Option<NextGeneration>, StoreError> {
    let needed = replayed.store.disk_bytes().unwrap_or(0);
    if world.fs.free_bytes(&data_dir.state_path()).is_ok_and(|free| free < needed.saturating_add(needed / 2)) {
        return Ok(None);
    }
    let copy = directory.create_next()?;
    Ok(copy_without_deleted(replayed.store.clone(), copy.store.clone())?.then_some(copy))
}

/// The storage engine of the node that made the newest base; `None` if that base is missing or damaged.
///
/// # Errors
///
/// [`ArchiveError::Unavailable`], so that an outage does not select another engine.
pub async fn engine_in_archive(archive: &Archive) -> Result<Option<Engine>, ArchiveError> {
    let bases = archive.bases().await?;
    let Some(&part) = bases.complete.last().and_then(|base| base.parts.first()) else { return Ok(None) };
    let rows = match archive.get(Folder::Base, part).await.and_then(|object| decode_rows(&object)) {
        Err(error @ ArchiveError::Unavailable(_)) => return Err(error),
        rows => rows.unwrap_or_default(),
    };
    // The coverage row has the smallest key.
    Ok(rows.first().and_then(|(_, row)| engine_in_coverage(row).ok()?))
}
