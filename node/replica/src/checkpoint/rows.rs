//! The keys of the state store.
//!
//! ```text
//! 00 01          coverage: the last applied log id and the membership there, written with every checkpoint
//! 01 <row key>   the core's rows (millstream_streams::RowKey); block bodies are the last of them
//! ```

use bytes::Bytes;
use millstream_node_config::Engine;
use millstream_node_types::{LogId, StoredMembership, wire};
use millstream_streams::rows::{BLOCK_INDEX_PREFIX, BODY_PREFIX};
use millstream_streams::{BlockKey, RowKey};

/// Key of the coverage row.
pub(crate) const COVERAGE: &[u8] = &[0x00, 0x01];
/// First byte of the core's rows.
const CORE: u8 = 0x01;

/// Stored key of a row of the core.
pub fn core_key(key: &RowKey) -> Vec<u8> {
    let key = key.as_bytes();
    let mut stored = Vec::with_capacity(1 + key.len());
    stored.push(CORE);
    stored.extend_from_slice(key);
    stored
}

/// The core's key in a stored key; `None` for the coverage row.
pub(crate) fn from_core_key(stored: &[u8]) -> Option<RowKey> {
    stored.strip_prefix(&[CORE]).map(RowKey::from_bytes)
}

/// Stored key of the index row of a block.
pub(crate) fn index_key(body: &BlockKey) -> Vec<u8> {
    let BlockKey { stream, first, version: _ } = body;
    let numbers = [stream, &first.ms, &first.seq].map(|number| number.to_be_bytes());
    [&[CORE, BLOCK_INDEX_PREFIX][..], numbers.as_flattened()].concat()
}

/// The range of the core's rows without block bodies, which a restart reads.
pub(crate) fn index_range() -> (Vec<u8>, Vec<u8>) {
    (vec![CORE], vec![CORE, BODY_PREFIX])
}

/// The coverage row: length of the log id (4 bytes, little-endian), log id, membership.
pub(crate) fn encode_coverage(last_applied: Option<&LogId>, membership: &StoredMembership) -> Bytes {
    let log_id = last_applied.map(wire::encode_log_id).unwrap_or_default();
    let membership = wire::encode_stored_membership(membership);
    let mut row = Vec::with_capacity(4 + log_id.len() + membership.len());
    row.extend_from_slice(&(log_id.len() as u32).to_le_bytes());
    row.extend_from_slice(&log_id);
    row.extend_from_slice(&membership);
    row.into()
}

/// The encoded log id and membership of the coverage row.
fn split_coverage(row: &[u8]) -> Result<(&[u8], &[u8]), &'static str> {
    let parts = row.split_first_chunk::<4>();
    let parts = parts.and_then(|(length, rest)| rest.split_at_checked(u32::from_le_bytes(*length) as usize));
    parts.ok_or("the coverage row is cut short")
}

pub(crate) fn decode_coverage(row: &[u8]) -> Result<(Option<LogId>, StoredMembership), String> {
    let (log_id, membership) = split_coverage(row)?;
    let log_id = match log_id.is_empty() {
        true => None,
        false => Some(wire::decode_log_id(log_id).map_err(|error| error.to_string())?),
    };
    let membership = wire::decode_stored_membership(membership).map_err(|error| error.to_string())?;
    Ok((log_id, membership))
}

/// The number of an engine in a snapshot file. It never changes.
fn engine_number(engine: Engine) -> u32 {
    match engine {
        Engine::Sled => 1,
        Engine::Redb => 2,
        Engine::Memory => 3,
    }
}

/// The coverage row for a snapshot file, which also names the engine of the store. All versions can read it.
pub(crate) fn coverage_with_engine(row: &[u8], engine: Engine) -> Vec<u8> {
    [row, &wire::encode_snapshot_origin(&wire::SnapshotOrigin { engine: engine_number(engine) })].concat()
}

/// The engine in the coverage row of a snapshot file. `None` if the row names none that this version has.
pub fn engine_in_coverage(row: &[u8]) -> Result<Option<Engine>, String> {
    let (_, membership) = split_coverage(row)?;
    let origin = wire::decode_snapshot_origin(membership).map_err(|error| error.to_string())?;
    Ok([Engine::Sled, Engine::Redb, Engine::Memory].into_iter().find(|engine| engine_number(*engine) == origin.engine))
}
