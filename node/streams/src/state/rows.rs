//! What a node must know about rows, to collect garbage, verify blocks and restore backups.

use std::sync::Arc;

use bytes::Bytes;

pub use super::garbage::{Garbage, garbage_range};
use super::meta::{Meta, MetaKey};
use crate::cluster::hold::ClusterHold;
use crate::cluster::nodes::NodeKey;
use crate::cluster::origin::{Origin, OriginKey};
use crate::cluster::sessions::{RepliesKey, SessionKey};
use crate::cluster::users::UserKey;
use crate::encoding::block::{Block, BlockKey, BodyKey};
use crate::encoding::codec::{self, DecodeError};
use crate::encoding::row::{RowKey, RowKind};
use crate::stream::entries::BlockIndexKey;
use crate::stream::entries::segment_records::SegmentKey;
use crate::stream::group::GroupKey;
use crate::types::segment::SegmentId;

/// The first byte of the key of the row with the clock, the digest and the cluster id.
pub const META_PREFIX: u8 = MetaKey::NUMBER;
pub const BLOCK_INDEX_PREFIX: u8 = BlockIndexKey::NUMBER;
pub const SEGMENT_PREFIX: u8 = SegmentKey::NUMBER;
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

/// The body that a block's index row refers to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct NamedBody {
    pub key: BlockKey,
    /// The number of its entries.
    pub entries: u32,
    /// Which of them are deleted: bit n is the n-th.
    pub deleted: u128,
}

/// Returns `None` for other rows than index rows, and for an index row that contains the body itself, as the first release wrote it
/// for open blocks.
pub fn body_of(key: &RowKey, value: &[u8]) -> Result<Option<NamedBody>, DecodeError> {
    let Some(BlockIndexKey { stream, first }) = BlockIndexKey::decode(key) else { return Ok(None) };
    let row = BlockIndexKey::decode_value(value)?;
    Ok(row.body_of(stream, first).map(|(key, entries)| NamedBody { key, entries, deleted: row.deleted() }))
}

/// The segment that a row names, if that segment has the only copy of its entries.
pub fn offloaded_segment(key: &RowKey, value: &[u8]) -> Result<Option<SegmentId>, DecodeError> {
    if key.kind() != SegmentKey::NUMBER {
        return Ok(None);
    }
    let record = SegmentKey::decode_value(value)?;
    Ok(record.loaded_ms.is_none().then_some(record.id))
}

/// Converts the rows of a backup to those of a new cluster.
#[derive(Debug)]
pub struct NewCluster {
    cluster_id: String,
    restored_at: u64,
    with_users: bool,
    hold: Option<ClusterHold>,
    /// A backup of a cluster that has applied no command has no meta row.
    meta: Meta,
}

impl NewCluster {
    /// The log of the new cluster begins after the index `restored_at`, which must be greater than all log indexes, delivery
    /// tokens and numbers of tickets of the old cluster.
    pub fn new(cluster_id: &str, restored_at: u64, with_users: bool) -> NewCluster {
        NewCluster { cluster_id: cluster_id.to_owned(), restored_at, with_users, hold: None, meta: Meta::default() }
    }

    /// Lets the new cluster begin with this hold. It never inherits that of the old one.
    pub fn with_hold(self, hold: Option<ClusterHold>) -> NewCluster {
        NewCluster { hold, ..self }
    }

    /// The value of a row in the new cluster. `None`: the row is removed, or [`NewCluster::finish`] returns it.
    ///
    /// Sessions are removed, because their clients may have continued after the backup: a session would refuse their sequence
    /// numbers for good, or apply a retried request of which it has lost the record.
    pub fn convert(&mut self, key: &RowKey, value: Bytes) -> Result<Option<Bytes>, DecodeError> {
        Ok(match key.kind() {
            MetaKey::NUMBER => {
                self.meta = MetaKey::decode_value(&value)?;
                None
            }
            NodeKey::NUMBER | SessionKey::NUMBER | RepliesKey::NUMBER | OriginKey::NUMBER => None,
            UserKey::NUMBER if !self.with_users => None,
            GroupKey::NUMBER => {
                Some(codec::encode(&GroupKey::decode_value(&value)?.with_tokens_from(self.restored_at)).into())
            }
            _ => Some(value),
        })
    }

    /// The rows that describe the new cluster. Must be called after all rows were converted.
    pub fn finish(self) -> [(RowKey, Bytes); 2] {
        let NewCluster { cluster_id, restored_at, with_users, hold, mut meta } = self;
        if !meta.keeps_finalization() {
            meta.finalization = None;
        }
        let meta = Meta {
            cluster_id: Some(cluster_id),
            users_changed_at: meta.users_changed_at.filter(|_| with_users),
            feature_level: meta.level_after_restore(hold.is_some()),
            hold: hold.map(Box::new),
            ..meta
        };
        [
            (MetaKey {}.encode(), codec::encode(&meta).into()),
            (OriginKey {}.encode(), codec::encode(&Origin { restored_at }).into()),
        ]
    }
}
