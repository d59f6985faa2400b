//! Converts a data directory for the new role of its node, before the log is opened. A start that is interrupted repeats that.

use millstream_node_config::Config;
use millstream_node_replica::stored::{Founding, convert_to_standby, standby_log_id};
use millstream_node_replica::{HoldKind, Locations, RestoreError, inspect};
use millstream_node_storage::{DataDir, StateDir, StateStore, StoreError};
use millstream_node_world::World;
use millstream_streams::mutant;

use super::hold_file;
use super::record::Record;

/// The new log begins with a small segment, because the start writes and reads all of it while no site accepts writes.
fn first_segment_bytes(config: &Config) -> u64 {
    config.log.segment_bytes.min(2 << 20)
}

/// Turns the data directory of a released standby into that of a new cluster, and that of a cluster which has switched into that of a
/// standby. Does nothing to other directories. Blocks on files.
pub async fn promote(world: &World, config: &Config, data_dir: &DataDir) -> Result<(), RestoreError> {
    let kind = hold_file::load(world, data_dir).map_err(StoreError::Io)?;
    if !matches!(kind, Some(HoldKind::Promoted | HoldKind::Switched)) {
        return Ok(());
    }
    let (_directory, store) = StateDir::open(world, &data_dir.state_path(), config.engine)?;
    let index = inspect::coverage(&*store)?.and_then(|(last, _)| last).map(|last| last.index);
    Locations::new(config).store(world, data_dir).map_err(StoreError::Io)?;
    let is_promoted = kind == Some(HoldKind::Promoted);
    match index {
        Some(index) if is_promoted => become_member(world, config, data_dir, &*store, index).await?,
        Some(index) => {
            convert_to_standby(world, data_dir, &*store, first_segment_bytes(config), index).await?;
            tracing::info!("this node has become a standby of the successor of its cluster");
        }
        // The leader sends a snapshot.
        None => {}
    }
    Ok(hold_file::store(world, data_dir, (!is_promoted).then_some(HoldKind::Standby)).map_err(StoreError::Io)?)
}

async fn become_member(
    world: &World,
    config: &Config,
    data_dir: &DataDir,
    store: &dyn StateStore,
    index: u64,
) -> Result<(), RestoreError> {
    let record = Record::load(world, data_dir).map_err(StoreError::Io)?;
    let founding = match record.chosen {
        Some(promotion) => {
            // A node without a promise may have lost its disk since the release, and with it later entries and votes.
            let has_state = record.promised.is_some() && [promotion.log_index, promotion.restored_at].contains(&index);
            let members = (has_state || mutant!(LaggingStandbyFounds)).then_some(promotion.members);
            Founding {
                cluster_id: promotion.cluster_id,
                restored_at: promotion.restored_at,
                members,
                with_users: true,
                hold: None,
            }
        }
        // Version 0.4.0 has released it.
        None => Founding::new(world, index, [(config.node_id, config.peer_advertise.clone())].into()),
    };
    founding.convert(world, data_dir, store, first_segment_bytes(config), standby_log_id(index)).await?;
    let needs_snapshot = founding.members.is_none();
    tracing::info!(cluster_id = founding.cluster_id, needs_snapshot, "the standby has become a node of a new cluster");
    Ok(())
}
