//! Opens the state at the start of a node, or moves a corrupt one away and rebuilds it.
//!
//! The state store is corrupt if it does not open or does not verify, if it was marked as corrupt, or if it ends before
//! the log begins. Then it is moved to `broken-<n>`. If the log still has its first entry, Raft replays it to an empty
//! state. Otherwise the newest state of another member is fetched *before* Raft starts: a node must not vote or answer
//! with a state that lacks entries which its log does not have any more. The rebuild is noted on disk, so an
//! interrupted one continues at the next start.

use std::path::Path;
use std::sync::Arc;

use millstream_node_config::Config;
use millstream_node_storage::{DataDir, LogStore, StateDir, StateStore, StoreError};
use millstream_node_types::{LogId, SnapshotMeta, StoredMembership};
use millstream_node_world::World;
use millstream_streams::{RestoreError, State};
use openraft::storage::RaftLogStorage;

use crate::checkpoint::rows;
use crate::shared::Machine;
use crate::snapshot::fetch;
use crate::snapshot::install::restore_state;
use crate::start_error::StartError;

/// A complete state, or an empty one to which Raft replays the whole log.
pub(crate) struct Recovered {
    pub(crate) state_dir: StateDir,
    pub(crate) store: Arc<dyn StateStore>,
    pub(crate) machine: Machine,
    /// Coverage of the store's checkpoint, if it has one.
    pub(crate) checkpoint: Option<SnapshotMeta>,
}

/// Opens and restores the state, or rebuilds it.
pub(crate) async fn recover(
    world: &World,
    config: &Config,
    data_dir: &DataDir,
    log: &LogStore,
) -> Result<Recovered, StartError> {
    let recovered = recover_state(world, config, data_dir, log).await?;
    if drop_uncommitted(log, recovered.machine.last_applied.as_ref()).await.map_err(StartError::Log)? {
        world.probe.mark("log_emptied");
    }
    Ok(recovered)
}

/// Empties the log if it conflicts with the last entry that the state has applied. The state is then that of another
/// member, fetched or installed, and covers all entries committed up to there; the log from the conflicting entry on
/// was never committed. openraft replaces such a log in two steps when it installs a snapshot, and would take the state
/// between the two for a damaged log. Returns whether the log was emptied.
async fn drop_uncommitted(log: &LogStore, applied: Option<&LogId>) -> std::io::Result<bool> {
    let Some(applied) = applied.filter(|applied| log.contradicts(applied)) else { return Ok(false) };
    tracing::warn!(%applied, "dropping log entries that were never committed");
    let mut log = log.clone();
    let purged = log.purged();
    log.truncate_after(purged).await?;
    log.barrier().await?;
    Ok(true)
}

async fn recover_state(
    world: &World,
    config: &Config,
    data_dir: &DataDir,
    log: &LogStore,
) -> Result<Recovered, StartError> {
    let path = data_dir.state_path();
    let reason = match open(world, &path, config, log) {
        Ok(recovered) if recovered.state_dir.must_rebuild().is_none() => return Ok(recovered),
        Ok(incomplete) => return rebuild(world, config, data_dir, log, incomplete.state_dir, incomplete.store).await,
        Err(StartError::Store(StoreError::Corrupt { what })) => what,
        Err(error) => return Err(error),
    };
    tracing::error!(reason, path = %path.display(), "state store is corrupt; moved to broken-<n>, rebuilding");
    world.probe.mark("state_set_aside");
    let least_index = purged_index(log).unwrap_or(0);
    let (state_dir, store) = StateDir::set_aside(world, &path, config.engine, &reason, least_index)?;
    rebuild(world, config, data_dir, log, state_dir, store).await
}

/// Opens and restores the existing state. Changes its files only after it has found that state complete.
fn open(world: &World, path: &Path, config: &Config, log: &LogStore) -> Result<Recovered, StartError> {
    let (state_dir, store) = StateDir::open(world, path, config.engine)?;
    let (machine, checkpoint) = restore(&*store)?;
    let covered = machine.last_applied.as_ref().map(|id| id.index);
    // A state that is being rebuilt may be behind the log: the rebuild continues.
    if covered < purged_index(log) && state_dir.must_rebuild().is_none() {
        let what = format!("it has applied {} entries and the log begins at {}", entries(covered), log.first_index());
        return Err(StoreError::Corrupt { what }.into());
    }
    check_log_end(&state_dir, log, covered)?;
    if state_dir.must_rebuild().is_none() {
        state_dir.remove_other_generations()?;
        if store.needs_migration() {
            migrate(world, config, &state_dir)?;
        }
    }
    Ok(Recovered { state_dir, store, machine, checkpoint })
}

/// Migrates a store of format 1. A node with a full disk starts without that, because only a running node can delete data.
fn migrate(world: &World, config: &Config, state_dir: &StateDir) -> Result<(), StoreError> {
    tracing::info!("migrating the state store to the format with packs");
    if state_dir.migrate(config.log.reserve_bytes)? {
        world.probe.mark("store_migrated");
    } else {
        tracing::warn!("the disk is too full to migrate the state store: free some space, and restart the node");
    }
    Ok(())
}

/// Checks that the log has not lost entries. No checkpoint is ahead of the durable log, so if the log ends before the
/// last applied entry, it has lost that entry and perhaps later ones. Only a state that was installed or fetched may be
/// ahead, until the log behind it is purged.
fn check_log_end(state_dir: &StateDir, log: &LogStore, covered: Option<u64>) -> Result<(), StartError> {
    let Some(applied) = covered else { return Ok(()) };
    let last = log.last_index();
    if last < applied && state_dir.is_from_log()? { Err(StartError::LogEndsEarly { applied, last }) } else { Ok(()) }
}

/// Rebuilds the state in a directory without a complete one.
async fn rebuild(
    world: &World,
    config: &Config,
    data_dir: &DataDir,
    log: &LogStore,
    state_dir: StateDir,
    store: Arc<dyn StateStore>,
) -> Result<Recovered, StartError> {
    let Some(least_index) = purged_index(log) else {
        if store.get(rows::COVERAGE)?.is_some() {
            // The last start ended after it had noted the rebuild and before it moved the state away.
            drop((store, state_dir));
            let reason = "the last start did not move it away";
            let path = data_dir.state_path();
            let (state_dir, store) = StateDir::set_aside(world, &path, config.engine, reason, 0)?;
            let (machine, checkpoint) = restore(&*store)?;
            state_dir.rebuilt(0)?;
            world.probe.mark("state_rebuilt");
            return Ok(Recovered { state_dir, store, machine, checkpoint });
        }
        // Raft applies the whole log to an empty state. The log is not purged before the next checkpoint.
        tracing::warn!("rebuilding the state from the log, which has all entries");
        let (machine, checkpoint) = restore(&*store)?;
        state_dir.rebuilt(0)?;
        world.probe.mark("state_rebuilt");
        return Ok(Recovered { state_dir, store, machine, checkpoint });
    };
    drop(store);
    tracing::warn!(least_index, "fetching the state from another member before Raft starts");
    let store = fetch::fetch(world, config, data_dir, &state_dir, least_index).await.map_err(|problem| {
        let reason = state_dir.must_rebuild().map(|rebuild| rebuild.reason).unwrap_or_default();
        StartError::Rebuild { reason, first_index: log.first_index(), problem, path: data_dir.state_path() }
    })?;
    let (machine, checkpoint) = restore(&*store)?;
    let covered = machine.last_applied.as_ref().map(|id| id.index);
    if covered < Some(least_index) {
        let problem = format!("the state that was fetched has applied {} entries", entries(covered));
        let reason = state_dir.must_rebuild().map(|rebuild| rebuild.reason).unwrap_or_default();
        let first_index = log.first_index();
        let path = data_dir.state_path();
        return Err(StartError::Rebuild { reason, first_index, problem, path });
    }
    state_dir.rebuilt(covered.unwrap_or(0))?;
    world.probe.mark("state_rebuilt");
    tracing::warn!(index = covered, "the state is complete again");
    Ok(Recovered { state_dir, store, machine, checkpoint })
}

/// Restores the state machine and the coverage of its checkpoint.
fn restore(store: &dyn StateStore) -> Result<(Machine, Option<SnapshotMeta>), StartError> {
    let Some(coverage) = store.get(rows::COVERAGE)? else {
        let machine = Machine::new(State::before_first_entry(), None, StoredMembership::default());
        return Ok((machine, None));
    };
    let (mut last_applied, membership) = rows::decode_coverage(&coverage).map_err(StartError::Undecodable)?;
    let state = restore_state(store).map_err(not_restored)?;
    let meta = SnapshotMeta { last_log_id: last_applied, last_membership: membership.clone() };
    if let Some(last) = last_applied.as_mut().filter(|_| millstream_streams::mutant!(AppliesTwice)) {
        last.index -= 1;
    }
    Ok((Machine::new(state, last_applied, membership), Some(meta)))
}

/// A row that does not verify is damage, which a rebuild repairs. Rows that verify but do not decode or contradict each
/// other were written by another version or by a faulty program; discarding them would repair neither.
fn not_restored(error: RestoreError<StoreError>) -> StartError {
    match error {
        RestoreError::Source(error) => error.into(),
        RestoreError::Row { .. } => StartError::Undecodable(error.to_string()),
        RestoreError::Inconsistent { problem } => StartError::Inconsistent(problem),
    }
}

/// Index of the last purged entry; `None` if the log has all entries from the first.
fn purged_index(log: &LogStore) -> Option<u64> {
    log.first_index().checked_sub(1)
}

/// Number of entries that a state has applied if this is the index of the last: indexes begin at 0.
fn entries(last_index: Option<u64>) -> u64 {
    last_index.map_or(0, |index| index + 1)
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "in a test a panic is a failure")]
mod tests {
    use millstream_node_config::Engine;
    use millstream_node_storage::{Wal, WalOptions};
    use millstream_node_types::{CommittedLeaderId, LogEntry, LogPayload};
    use openraft::RaftLogReader;
    use openraft::storage::IOFlushed;
    use openraft::vote::RaftLeaderId;

    use super::*;

    fn id(term: u64, index: u64) -> LogId {
        LogId { leader_id: CommittedLeaderId::new(term, 1), index }
    }

    #[tokio::test]
    async fn only_a_state_from_a_snapshot_may_be_ahead_of_the_log() {
        let directory = tempfile::tempdir().unwrap();
        let (world, path) = (World::real(), directory.path().join("state"));
        let wal = Wal::open(&world, &directory.path().join("wal"), WalOptions::default()).unwrap();
        let open = || StateDir::open(&world, &path, Engine::Memory).unwrap().0;
        // Two compactions, a snapshot, and a compaction of that.
        for (is_copy, is_refused) in [(true, true), (true, true), (false, false), (true, false)] {
            let state_dir = open();
            let next = state_dir.create_next().unwrap();
            if is_copy {
                state_dir.mark_as_copy(&next).unwrap();
            }
            drop((state_dir.switch_to(next).unwrap(), state_dir));
            let checked = check_log_end(&open(), &wal.group(0), Some(9));
            assert_eq!(matches!(checked, Err(StartError::LogEndsEarly { applied: 9, .. })), is_refused);
        }
        open().mark_log_reached().unwrap();
        let checked = check_log_end(&open(), &wal.group(0), Some(9));
        assert!(
            matches!(checked, Err(StartError::LogEndsEarly { applied: 9, .. })),
            "the log had reached the snapshot"
        );
        wal.close().await;
    }

    #[tokio::test]
    async fn only_a_log_that_conflicts_with_the_state_is_emptied() {
        let directory = tempfile::tempdir().unwrap();
        let (world, path) = (World::real(), directory.path().join("wal"));
        let wal = Wal::open(&world, &path, WalOptions::default()).unwrap();
        let mut log = wal.group(0);
        let entries = (0..120).map(|index| LogEntry { log_id: id(4, index), payload: LogPayload::Blank });
        log.append(entries, IOFlushed::noop()).await.unwrap();
        log.purge(id(4, 9)).await.unwrap();
        for applied in [None, Some(id(4, 5)), Some(id(4, 105)), Some(id(5, 120))] {
            drop_uncommitted(&log, applied.as_ref()).await.unwrap();
            assert_eq!(log.try_get_log_entries(..).await.unwrap().len(), 110, "{applied:?}");
        }
        drop_uncommitted(&log, Some(&id(5, 105))).await.unwrap();
        wal.close().await;
        drop((wal, log));

        let wal = Wal::open(&world, &path, WalOptions::default()).unwrap();
        let mut log = wal.group(0);
        assert_eq!(log.try_get_log_entries(..).await.unwrap().len(), 0);
        assert_eq!((log.purged(), log.first_index()), (Some(id(4, 9)), 10));
        wal.close().await;
    }
}
