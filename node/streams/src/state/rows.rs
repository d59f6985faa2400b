//! What a node must know about rows, to collect garbage, verify blocks and restore backups.

use std::sync::Arc;

use bytes::Bytes;

pub use super::garbage::{Garbage, garbage_range};
use super::meta::{Meta, MetaKey};
use crate::cluster::nodes::NodeKey;
use crate::cluster::sessions::{RepliesKey, SessionKey};
use crate::cluster::users::UserKey;
use crate::encoding::block::{Block, BlockKey, BodyKey};
use crate::encoding::codec::{self, DecodeError};
use crate::encoding::row::{RowKey, RowKind};
use crate::stream::entries::BlockIndexKey;

/// The first byte of the key of the row with the clock, the digest and the cluster id.
pub const META_PREFIX: u8 = MetaKey::NUMBER;
pub const BLOCK_INDEX_PREFIX: u8 = BlockIndexKey::NUMBER;
pub const SESSION_PREFIX: u8 = SessionKey::NUMBER;
pub const REPLIES_PREFIX: u8 = RepliesKey::NUMBER;
/// Greater than all other kinds.
pub const BODY_PREFIX: u8 = BodyKey::NUMBER;

/// The rows of the body that a block's index row refers to. Empty for other rows.
pub fn body_rows(key: &RowKey, value: &[u8]) -> Result<Vec<RowKey>, DecodeError> {
    let Some(BlockIndexKey { stream, first }) = BlockIndexKey::decode(key) else { return Ok(Vec::new()) };
    Ok(BlockIndexKey::decode_value(value)?.body_rows(stream, first).collect())
}

/// Checks that the value of an index row describes the block: its number of entries, the deleted ones, and the sizes.
pub fn describes(value: &[u8], block: &Arc<Block>) -> Result<bool, DecodeError> {
    Ok(BlockIndexKey::decode_value(value)?.describes(block))
}

/// The body that a block's index row refers to, and its number of entries. `None` for other rows, and for an index row
/// that contains the body itself, as the first release wrote it for open blocks.
pub fn body_of(key: &RowKey, value: &[u8]) -> Result<Option<(BlockKey, u32)>, DecodeError> {
    let Some(BlockIndexKey { stream, first }) = BlockIndexKey::decode(key) else { return Ok(None) };
    Ok(BlockIndexKey::decode_value(value)?.body_of(stream, first))
}

/// Converts a row for a new cluster: the meta row gets the new cluster id, and node records are removed (`None`), as are
/// users unless `with_users` is set.
pub fn in_new_cluster(
    key: &RowKey,
    value: Bytes,
    cluster_id: &str,
    with_users: bool,
) -> Result<Option<Bytes>, DecodeError> {
    if MetaKey::decode(key).is_some() {
        let meta = MetaKey::decode_value(&value)?;
        let users_changed_at = meta.users_changed_at.filter(|_| with_users);
        let cluster_id = Some(cluster_id.to_owned());
        return Ok(Some(codec::encode(&Meta { cluster_id, users_changed_at, ..meta }).into()));
    }
    let is_removed = NodeKey::decode(key).is_some() || !with_users && UserKey::decode(key).is_some();
    Ok((!is_removed).then_some(value))
}
