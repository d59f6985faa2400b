//! Rows: how the state is stored.
//!
//! The first byte of a key is the kind of the row; numbers follow in big-endian order and names as they are, so that
//! the order of keys is that of the state. The kinds never change.
//!
//! ```text
//!   1 meta            | -
//!   2 node            | node id: 8
//!   3 stream head     | name
//!   4 block index     | stream: 8 | first ms: 8 | first seq: 8
//!   5 group head      | stream: 8 | group name
//!   6 consumer        | group: 8  | consumer: 8
//!   7 pending page    | group: 8  | from ms: 8  | from seq: 8        pending ids from here to the next page
//!   8 session head    | session: 8
//!   9 session page    | session: 8 | sequence / 128: 8
//!  10 producer page   | stream: 8 | number / 128: 8                  idempotency keys, by the number of their append
//!  11 deleted         | incarnation: 8                              a deleted stream or group
//!  12 obsolete blocks | number: 8                                   keys of bodies to delete
//!  13 user            | name
//! 239 reserved for the node's store
//! 240 block body      | stream: 8 | first ms: 8 | first seq: 8 | version: 8
//! 240 part of a body  | stream: 8 | first ms: 8 | first seq: 8 | version: 8 | position: 4
//! ```
//!
//! `stream` and `group` are incarnations: numbers that are never reused. Bodies are last, so that a restart reads all
//! it needs in one scan that ends before them. Values have no checksum: the store adds one to each row, and splits long
//! values.
//!
//! A body has one row, unless checkpoints were written while its block was open: each checkpoint wrote the new entries,
//! and the key contains the position of the first of them in the body. A row of a body is never overwritten.
//!
//! *Garbage* is what a deletion leaves behind, so that the deletion itself is fast: of a deleted stream the rows of the
//! kinds 4, 5, 10 and 240, of a deleted group those of 6 and 7, and the bodies listed in a row of kind 12. It is not
//! part of the state: a restart ignores it, and the node's garbage collection deletes it ([`garbage_range`] and
//! [`Garbage`]).

use std::fmt;
use std::sync::Arc;

use bytes::Bytes;
use minicbor::bytes::ByteVec;
use minicbor::{Decode, Encode};

use crate::block::{Block, BlockKey};
use crate::codec;
use crate::entries::IndexRow;
use crate::entry_id::EntryId;
use crate::error::DecodeError;
use crate::names::{GroupName, StreamName};
use crate::state::Meta;

/// The kind of the row with the clock, the digest and the cluster id.
pub const META_PREFIX: u8 = 1;
pub const NODE_PREFIX: u8 = 2;
pub const STREAM_PREFIX: u8 = 3;
pub const BLOCK_INDEX_PREFIX: u8 = 4;
pub const GROUP_PREFIX: u8 = 5;
pub const CONSUMER_PREFIX: u8 = 6;
pub const PENDING_PREFIX: u8 = 7;
pub const SESSION_PREFIX: u8 = 8;
pub const REPLIES_PREFIX: u8 = 9;
pub const PRODUCERS_PREFIX: u8 = 10;
/// The kind of the rows that name a deleted stream or group, of which rows may be left.
pub const DELETED_PREFIX: u8 = 11;
/// The kind of the rows that list bodies to delete.
pub const OBSOLETE_BLOCKS_PREFIX: u8 = 12;
pub const USER_PREFIX: u8 = 13;
/// Greater than all other kinds.
pub const BODY_PREFIX: u8 = 240;

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RowKey(Vec<u8>);

impl RowKey {
    pub fn as_bytes(&self) -> &[u8] {
        &self.0
    }

    /// Does not validate the bytes: [`describe`](crate::describe) and reading the row do.
    pub fn from_bytes(bytes: impl Into<Vec<u8>>) -> RowKey {
        RowKey(bytes.into())
    }

    /// Whether the row contains the body of a block, which a restart does not read.
    pub fn is_body(&self) -> bool {
        self.0.first() == Some(&BODY_PREFIX)
    }

    pub(crate) fn meta() -> RowKey {
        RowKey(vec![META_PREFIX])
    }

    pub(crate) fn node(node_id: u64) -> RowKey {
        numbers(NODE_PREFIX, &[node_id])
    }

    pub(crate) fn stream(name: &StreamName) -> RowKey {
        RowKey([&[STREAM_PREFIX], name.as_str().as_bytes()].concat())
    }

    pub(crate) fn block_index(stream: u64, first: EntryId) -> RowKey {
        numbers(BLOCK_INDEX_PREFIX, &[stream, first.ms, first.seq])
    }

    pub(crate) fn group(stream: u64, name: &GroupName) -> RowKey {
        RowKey([&[GROUP_PREFIX][..], &stream.to_be_bytes(), name.as_str().as_bytes()].concat())
    }

    pub(crate) fn consumer(group: u64, consumer: u64) -> RowKey {
        numbers(CONSUMER_PREFIX, &[group, consumer])
    }

    pub(crate) fn pending(group: u64, from: EntryId) -> RowKey {
        numbers(PENDING_PREFIX, &[group, from.ms, from.seq])
    }

    pub(crate) fn session(session: u64) -> RowKey {
        numbers(SESSION_PREFIX, &[session])
    }

    pub(crate) fn replies(session: u64, page: u64) -> RowKey {
        numbers(REPLIES_PREFIX, &[session, page])
    }

    pub(crate) fn user(name: &str) -> RowKey {
        RowKey([&[USER_PREFIX], name.as_bytes()].concat())
    }

    pub(crate) fn producers(stream: u64, page: u64) -> RowKey {
        numbers(PRODUCERS_PREFIX, &[stream, page])
    }

    pub(crate) fn deleted(incarnation: u64) -> RowKey {
        numbers(DELETED_PREFIX, &[incarnation])
    }

    /// The row of the body that starts with the entry at `position`. The key of the first row has no position.
    pub(crate) fn body(key: &BlockKey, position: u32) -> RowKey {
        let BlockKey { stream, first, version } = key;
        let RowKey(mut bytes) = numbers(BODY_PREFIX, &[*stream, first.ms, first.seq, *version]);
        if position > 0 {
            bytes.extend_from_slice(&position.to_be_bytes());
        }
        RowKey(bytes)
    }

    /// For the row of a body: the body, and the position of the row's first entry in it. `None` for other rows.
    pub fn body_part(&self) -> Option<(BlockKey, u32)> {
        match self.parse()? {
            Row::Body { key, position } => Some((key, position)),
            _ => None,
        }
    }

    /// `None` if the key is not valid.
    pub(crate) fn parse(&self) -> Option<Row> {
        let (&kind, mut rest) = self.0.split_first()?;
        let rest = &mut rest;
        let row = match kind {
            META_PREFIX => Row::Meta,
            NODE_PREFIX => Row::Node { node_id: take(rest)? },
            STREAM_PREFIX => Row::Stream { name: StreamName::new(take_text(rest)?).ok()? },
            BLOCK_INDEX_PREFIX => Row::BlockIndex { stream: take(rest)?, first: take_id(rest)? },
            GROUP_PREFIX => Row::Group { stream: take(rest)?, name: GroupName::new(take_text(rest)?).ok()? },
            CONSUMER_PREFIX => Row::Consumer { group: take(rest)?, consumer: take(rest)? },
            PENDING_PREFIX => Row::Pending { group: take(rest)?, from: take_id(rest)? },
            SESSION_PREFIX => Row::Session { session: take(rest)? },
            REPLIES_PREFIX => Row::Replies { session: take(rest)?, page: take(rest)? },
            PRODUCERS_PREFIX => Row::Producers { stream: take(rest)?, page: take(rest)? },
            DELETED_PREFIX => Row::Deleted { incarnation: take(rest)? },
            OBSOLETE_BLOCKS_PREFIX => Row::ObsoleteBlocks { number: take(rest)? },
            USER_PREFIX => Row::User { name: take_text(rest)?.to_owned() },
            BODY_PREFIX => {
                let key = BlockKey { stream: take(rest)?, first: take_id(rest)?, version: take(rest)? };
                Row::Body { key, position: take_position(rest)? }
            }
            _ => return None,
        };
        rest.is_empty().then_some(row)
    }
}

impl fmt::Debug for RowKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.parse() {
            Some(row) => row.fmt(f),
            None => write!(f, "RowKey({:02x?})", self.0),
        }
    }
}

/// A decoded key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Row {
    Meta,
    Node { node_id: u64 },
    Stream { name: StreamName },
    BlockIndex { stream: u64, first: EntryId },
    Group { stream: u64, name: GroupName },
    Consumer { group: u64, consumer: u64 },
    Pending { group: u64, from: EntryId },
    Session { session: u64 },
    Replies { session: u64, page: u64 },
    Producers { stream: u64, page: u64 },
    Deleted { incarnation: u64 },
    ObsoleteBlocks { number: u64 },
    User { name: String },
    Body { key: BlockKey, position: u32 },
}

/// The value of the row of a deleted stream or group.
#[derive(Debug, Encode, Decode)]
pub(crate) struct DeletedRow {}

/// The value of a row of obsolete blocks.
#[derive(Debug, Encode, Decode)]
struct ObsoleteBlocksRow {
    #[n(0)]
    keys: Vec<ByteVec>,
}

/// The range of keys, end exclusive, of the rows that describe garbage.
pub fn garbage_range() -> (RowKey, RowKey) {
    (RowKey(vec![DELETED_PREFIX]), RowKey(vec![OBSOLETE_BLOCKS_PREFIX + 1]))
}

/// The garbage that a row in [`garbage_range`] describes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Garbage {
    /// All rows in these ranges of keys, end exclusive.
    Ranges(Vec<(RowKey, RowKey)>),
    Rows(Vec<RowKey>),
}

impl Garbage {
    /// Decodes a row. `None`: the row does not describe garbage.
    pub fn read(key: &RowKey, value: &[u8]) -> Result<Option<Garbage>, DecodeError> {
        match key.parse() {
            Some(Row::Deleted { incarnation }) => {
                codec::decode::<DeletedRow>(value)?;
                // The number is that of a stream or of a group, so one of these sets of ranges is empty.
                let kinds =
                    [BLOCK_INDEX_PREFIX, GROUP_PREFIX, PRODUCERS_PREFIX, BODY_PREFIX, CONSUMER_PREFIX, PENDING_PREFIX];
                let ranges = kinds.map(|kind| {
                    let end = incarnation.checked_add(1).map_or(RowKey(vec![kind + 1]), |next| numbers(kind, &[next]));
                    (numbers(kind, &[incarnation]), end)
                });
                Ok(Some(Garbage::Ranges(ranges.to_vec())))
            }
            Some(Row::ObsoleteBlocks { .. }) => {
                let ObsoleteBlocksRow { keys } = codec::decode(value)?;
                let keys: Vec<RowKey> = keys.into_iter().map(|key| RowKey(key.into())).collect();
                if keys.iter().any(|key| key.body_part().is_none()) {
                    return Err(DecodeError::Malformed {
                        problem: "the key of an obsolete block is not that of a block".to_owned(),
                    });
                }
                Ok(Some(Garbage::Rows(keys)))
            }
            _ => Ok(None),
        }
    }

    /// Creates the row that lists bodies to delete. No other such row in the store can have the same `number`.
    pub fn bodies(number: u64, keys: &[RowKey]) -> (RowKey, Bytes) {
        let keys = keys.iter().map(|key| ByteVec::from(key.0.clone())).collect();
        (numbers(OBSOLETE_BLOCKS_PREFIX, &[number]), codec::encode(&ObsoleteBlocksRow { keys }).into())
    }
}

/// The rows of the body that a block's index row refers to. Empty for other rows.
pub fn body_rows(key: &RowKey, value: &[u8]) -> Result<Vec<RowKey>, DecodeError> {
    match key.parse() {
        Some(Row::BlockIndex { stream, first }) => {
            codec::decode::<IndexRow>(value).map(|row| row.body_rows(stream, first).collect())
        }
        _ => Ok(Vec::new()),
    }
}

/// Whether the value of an index row describes the block: number of entries, which of them are deleted, and sizes.
pub fn describes(value: &[u8], block: &Arc<Block>) -> Result<bool, DecodeError> {
    Ok(codec::decode::<IndexRow>(value)?.describes(block))
}

/// The body that a block's index row refers to, and its number of entries. `None` for other rows, and for an index row
/// that contains the body itself, as the first release wrote it for open blocks.
pub fn body_of(key: &RowKey, value: &[u8]) -> Result<Option<(BlockKey, u32)>, DecodeError> {
    match key.parse() {
        Some(Row::BlockIndex { stream, first }) => {
            codec::decode::<IndexRow>(value).map(|row| row.body_of(stream, first))
        }
        _ => Ok(None),
    }
}

/// Converts a row for a new cluster: the meta row gets the new cluster id, and node records are removed (`None`), as are
/// users unless `with_users` is set.
pub fn in_new_cluster(
    key: &RowKey,
    value: Bytes,
    cluster_id: &str,
    with_users: bool,
) -> Result<Option<Bytes>, DecodeError> {
    match key.parse() {
        Some(Row::Meta) => {
            let meta: Meta = codec::decode(&value)?;
            let users_changed_at = meta.users_changed_at.filter(|_| with_users);
            let cluster_id = Some(cluster_id.to_owned());
            Ok(Some(codec::encode(&Meta { cluster_id, users_changed_at, ..meta }).into()))
        }
        Some(Row::Node { .. }) => Ok(None),
        Some(Row::User { .. }) if !with_users => Ok(None),
        _ => Ok(Some(value)),
    }
}

fn numbers(kind: u8, numbers: &[u64]) -> RowKey {
    // With space for the position in the key of a body.
    let mut key = Vec::with_capacity(1 + 8 * numbers.len() + 4);
    key.push(kind);
    for number in numbers {
        key.extend_from_slice(&number.to_be_bytes());
    }
    RowKey(key)
}

fn take(rest: &mut &[u8]) -> Option<u64> {
    let (number, tail) = rest.split_first_chunk::<8>()?;
    *rest = tail;
    Some(u64::from_be_bytes(*number))
}

fn take_id(rest: &mut &[u8]) -> Option<EntryId> {
    Some(EntryId::new(take(rest)?, take(rest)?))
}

/// Removes the position from the end of a body's key. The first row has none.
fn take_position(rest: &mut &[u8]) -> Option<u32> {
    if rest.is_empty() {
        return Some(0);
    }
    let (position, tail) = rest.split_first_chunk::<4>()?;
    *rest = tail;
    Some(u32::from_be_bytes(*position)).filter(|position| *position > 0)
}

fn take_text<'a>(rest: &mut &'a [u8]) -> Option<&'a str> {
    std::str::from_utf8(std::mem::take(rest)).ok()
}
