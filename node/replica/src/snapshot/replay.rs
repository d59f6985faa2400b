//! Makes a backup from the state and the log of a node that does not run.
//!
//! The whole log is applied, also the entries that the node did not know to be committed: it may have been part of the
//! majority for them, and then a client has its acknowledgement.

use std::io;
use std::path::Path;
use std::pin::pin;
use std::sync::Arc;

use futures::StreamExt;
use millstream_node_config::Engine;
use millstream_node_storage::{LogStore, StateStore, StoreError};
use millstream_node_types::{LogPayload, SnapshotMeta, StoredMembership};
use millstream_node_world::World;
use millstream_streams::{FrozenRows, Part, Parts, State};

use super::install::{restore_state, why_not_restored};
use super::send;
use crate::checkpoint::blocks::StoredBlocks;
use crate::checkpoint::write;
use crate::integrity::inspect;

/// Bytes of changed state after which a checkpoint is written, which bounds the memory: 8 MiB.
pub(super) const DIRTY_BYTES_MAX: u64 = 8 << 20;

/// What a backup of a stopped node contains.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Replayed {
    /// The index of the last log entry.
    pub log_index: u64,
    /// The term of that entry. Of several nodes, the one with the highest term, and then index, has the newest log.
    pub term: u64,
    /// The number of commands at the end of the log that the node did not know to be committed.
    pub unconfirmed: u64,
    /// `None` if the first leader has not recorded it yet.
    pub cluster_id: Option<String>,
    /// The number of segments whose entries it does not contain.
    pub segments: u64,
    /// The time of the last command, in milliseconds since the Unix epoch.
    pub clock_ms: u64,
    /// The length of the backup in bytes.
    pub length: u64,
}

/// Applies the log to the state in `store`, and writes the result to a new snapshot file at `path`. Changes the store, so it
/// must be a copy. Calls `progress` with the index of each entry. Blocks on files.
///
/// Fails with [`StoreError::Corrupt`] if the state is damaged or the log does not continue it. `None`: the node has no data.
pub async fn replay_to_file(
    world: &World,
    store: Arc<dyn StateStore>,
    engine: Engine,
    log: LogStore,
    path: &Path,
    mut progress: impl FnMut(u64),
) -> Result<Option<Replayed>, StoreError> {
    let corrupt = |what| StoreError::Corrupt { what };
    let (mut state, mut covered) = match inspect::coverage(&*store)? {
        Some((last_log_id, last_membership)) => {
            let state = restore_state(&*store).map_err(|error| corrupt(why_not_restored(error)))?;
            (state, SnapshotMeta { last_log_id, last_membership })
        }
        None => (State::before_first_entry(), SnapshotMeta::default()),
    };
    let next = covered.last_log_id.map_or(0, |id| id.index + 1);
    if next < log.first_index() {
        return Err(corrupt(format!("the state has {next} entries, but the log begins at {}", log.first_index())));
    }
    // As at a start: a log that contradicts an installed snapshot was never committed.
    let end = if covered.last_log_id.is_some_and(|id| log.contradicts(&id)) { next } else { u64::MAX };
    let blocks = StoredBlocks::new(store.clone());
    let committed = log.committed();
    let mut unconfirmed = 0;
    let mut parts = Parts::default();
    let mut entries = pin!(log.entries(next..end));
    while let Some(entry) = entries.next().await {
        let entry = entry?;
        let index = entry.log_id.index;
        match entry.payload {
            LogPayload::Blank => {}
            LogPayload::Normal(proposal) => {
                let proposal = match Part::decode(&proposal.0).map(|part| parts.add(index, part)) {
                    None => proposal.0,
                    Some(Some(all)) => all.concat().into(),
                    // The backup does not cover the parts of a command that the log does not complete.
                    Some(None) => continue,
                };
                let failed = |error| io::Error::other(format!("log entry {index} cannot be applied: {error}"));
                state.apply(index, &proposal, &blocks, false).map_err(failed)?;
                unconfirmed += u64::from(committed < Some(entry.log_id));
            }
            LogPayload::Membership(membership) => {
                covered.last_membership = StoredMembership::new(Some(entry.log_id), membership);
            }
        }
        covered.last_log_id = Some(entry.log_id);
        if DIRTY_BYTES_MAX <= state.dirty_bytes() {
            checkpoint(&mut state, &*store, &covered)?;
        }
        progress(index);
    }
    // Not the cluster's id: a new leader may accept writes before it has created one.
    let Some(last) = covered.last_log_id.filter(|_| 0 < state.applied_index()) else { return Ok(None) };
    checkpoint(&mut state, &*store, &covered)?;
    let log_index = last.index;
    let term = last.leader_id.term;
    let length = send::copy_all(world, &*store, engine, path)?;
    Ok(Some(Replayed {
        log_index,
        term,
        unconfirmed,
        cluster_id: state.cluster_id().map(str::to_owned),
        segments: state.segments().filter(|segment| state.is_offloaded(*segment)).count() as u64,
        clock_ms: state.unix_ms(),
        length,
    }))
}

/// Stores the changes of the state, and frees their memory.
pub(super) fn checkpoint(state: &mut State, store: &dyn StateStore, covered: &SnapshotMeta) -> Result<(), StoreError> {
    let FrozenRows { rows, bodies } = state.freeze().into_rows();
    store.commit(write::batch(rows, covered, usize::MAX, false))?;
    drop(state.thaw(&bodies));
    Ok(())
}
