//! Reads a stored state for the offline tools: describes its rows, and checks that they are consistent.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use millstream_node_storage::{StateStore, StoreError};
use millstream_node_types::{LogId, StoredMembership};
use millstream_streams::rows::{body_of, describes};
use millstream_streams::{Block, BlockKey, RowKey, State, cluster_id_key, stored_cluster_id};

use crate::checkpoint::rows;
use crate::snapshot::install::{restore_state, why_not_restored};

/// Problems that are listed. Further ones are left out.
const LISTED_MAX: usize = 100;

/// The last applied log id and the membership there. `None`: no checkpoint was ever written.
pub fn coverage(store: &dyn StateStore) -> Result<Option<(Option<LogId>, StoredMembership)>, StoreError> {
    let Some(row) = store.get(rows::COVERAGE)? else { return Ok(None) };
    rows::decode_coverage(&row).map(Some).map_err(|what| StoreError::Corrupt { what })
}

/// A new id for a cluster that begins with this state. `random` makes it unique.
pub fn successor_id(store: &dyn StateStore, random: u64) -> Result<String, StoreError> {
    let row = store.get(&rows::core_key(&cluster_id_key()))?;
    let id = row.map(|row| stored_cluster_id(&row)).transpose();
    let id = id.map_err(|error| StoreError::Corrupt { what: error.to_string() })?.flatten();
    // A cluster that was never created has had no clients.
    let id = id.unwrap_or_else(|| format!("{:016x}", random.reverse_bits()));
    Ok(millstream_streams::successor_id(&id, random))
}

/// Describes a row in one line. The error says what is wrong with it.
pub fn describe(key: &[u8], value: &Bytes) -> Result<String, String> {
    if key == rows::COVERAGE {
        let (log_id, membership) = rows::decode_coverage(value)?;
        let log_id = log_id.map_or("-".to_owned(), |log_id| log_id.to_string());
        return Ok(format!("Coverage = [log_id: {log_id}, membership: {membership}]"));
    }
    let core = rows::from_core_key(key).ok_or_else(|| format!("malformed key {}", key.escape_ascii()))?;
    millstream_streams::describe(&core, value).map_err(|error| format!("{core:?}: {error}"))
}

/// Restores the state as a start does.
pub fn restore(store: &dyn StateStore) -> Result<State, String> {
    restore_state(store).map_err(why_not_restored)
}

/// The result of checking all blocks.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct BlocksFound {
    /// Blocks that the index names and that have bodies of their own.
    pub blocks: u64,
    /// Entries in their bodies, deleted ones included.
    pub entries: u64,
    /// Bytes of all bodies.
    pub bytes: u64,
    /// Bodies that the index does not name: garbage that is not collected yet.
    pub unnamed: u64,
    /// One message for each problem.
    pub damage: Vec<String>,
}

/// Reads the index and all bodies, each once and in their order on disk. Holds the index in memory, as a node does.
/// Calls `progress` with the bytes of bodies read so far.
pub fn blocks(store: &dyn StateStore, mut progress: impl FnMut(u64)) -> Result<BlocksFound, StoreError> {
    let mut found = BlocksFound::default();
    let mut named: BTreeMap<BlockKey, Named> = BTreeMap::new();
    let (start, bodies) = rows::index_range();
    for row in store.scan(&start, &bodies) {
        // Rows that do not verify are reported by the check of the store itself.
        let Ok((stored, value)) = row else { continue };
        let Some(key) = rows::from_core_key(&stored) else { continue };
        match body_of(&key, &value) {
            Ok(Some(body)) => drop(named.insert(body.key, Named { entries: body.entries, row: value })),
            Ok(None) => {}
            Err(error) => found.wrong(format!("{key:?}: {error}")),
        }
    }
    found.blocks = named.len() as u64;

    let mut at_hand: Option<(BlockKey, Block)> = None;
    for row in store.scan(&bodies, &[0xff]) {
        let (stored, value) = match row {
            Ok(row) => row,
            Err(StoreError::Corrupt { .. }) => continue,
            Err(error) => return Err(error),
        };
        found.bytes += value.len() as u64;
        progress(found.bytes);
        let key = rows::from_core_key(&stored);
        let Some((body, position)) = key.as_ref().and_then(RowKey::body_part) else {
            found.wrong(format!("malformed key {}", stored.escape_ascii()));
            continue;
        };
        let part = match Block::decode(value) {
            Ok(part) => part,
            Err(error) => {
                found.wrong(error.of(body).to_string());
                continue;
            }
        };
        match &mut at_hand {
            Some((other, block)) if *other == body => {
                if let Err(error) = block.append_part(position, &part) {
                    found.wrong(error.of(body).to_string());
                }
            }
            _ => {
                if let Some((before, block)) = at_hand.replace((body, part)) {
                    found.compare(before, block, named.remove(&before));
                }
                if position != 0 {
                    found.wrong(format!("block {body:?}: its first entries are missing"));
                }
            }
        }
    }
    if let Some((last, block)) = at_hand {
        found.compare(last, block, named.remove(&last));
    }
    for key in named.into_keys() {
        found.wrong(format!("block {key:?} is named by the index, but it is not there or does not verify"));
    }
    Ok(found)
}

/// A body according to the index.
struct Named {
    entries: u32,
    row: Bytes,
}

impl BlocksFound {
    fn wrong(&mut self, problem: String) {
        if self.damage.len() < LISTED_MAX {
            self.damage.push(problem);
        }
    }

    fn compare(&mut self, key: BlockKey, block: Block, named: Option<Named>) {
        let Some(Named { entries, row }) = named else {
            self.unnamed += 1;
            return;
        };
        self.entries += u64::from(entries);
        let found = block.len();
        if found < entries as usize {
            self.wrong(format!("block {key:?} has {found} of {entries} entries"));
        } else if !matches!(describes(&row, &Arc::new(block)), Ok(true)) {
            self.wrong(format!("block {key:?} holds other entries than its index says"));
        }
    }
}
