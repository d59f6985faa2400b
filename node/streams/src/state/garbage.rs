//! Garbage: the rows that a deletion leaves behind, so that the deletion itself is fast.
//!
//! It consists of the rows of deleted streams, groups, collections and databases, and of the bodies that rows of obsolete blocks list. It is not part of
//! the state: a restart ignores it, and the node's garbage collection deletes it.

use bytes::Bytes;
use minicbor::bytes::ByteVec;
use minicbor::{Decode, Encode};

use crate::encoding::block::BodyKey;
use crate::encoding::codec::{self, DecodeError};
use crate::encoding::row::{DeletedKey, RowKey, RowKind, encode_key, row_kind};
use crate::stream::entries::BlockIndexKey;
use crate::stream::entries::key_index::{JournalKey, ObsoleteKey, PageKey};
use crate::stream::entries::segment_records::SegmentKey;
use crate::stream::finished_ranges::FinishedKey;
use crate::stream::group::limits::PolicyKey;
use crate::stream::group::note::NoteKey;
use crate::stream::group::pending::PendingKey;
use crate::stream::group::turns::BucketKey;
use crate::stream::group::unread::deferred_ids::DeferredIdsKey;
use crate::stream::group::unread::{DeferredKey, WaitingKey};
use crate::stream::group::{ConsumerKey, GroupKey};
use crate::stream::producers::ProducersKey;
use crate::stream::schedule::{NamedKey, ScheduledKey};
use crate::value::rows::{FIRST_INCARNATION, HeadKey, PartKey, ValueKey};

/// The kinds whose keys start with the incarnation of a stream, a group or a key index.
const OWNED_KINDS: [u8; 19] = [
    BlockIndexKey::NUMBER,
    GroupKey::NUMBER,
    ProducersKey::NUMBER,
    BodyKey::NUMBER,
    ConsumerKey::NUMBER,
    PendingKey::NUMBER,
    PolicyKey::NUMBER,
    NoteKey::NUMBER,
    ScheduledKey::NUMBER,
    BucketKey::NUMBER,
    SegmentKey::NUMBER,
    WaitingKey::NUMBER,
    DeferredKey::NUMBER,
    FinishedKey::NUMBER,
    DeferredIdsKey::NUMBER,
    PageKey::NUMBER,
    JournalKey::NUMBER,
    NamedKey::NUMBER,
    ObsoleteKey::NUMBER,
];

row_kind! {
    /// Lists the keys of bodies to delete.
    12 "ObsoleteBlocks" ObsoleteBlocksKey { number: u64 } => ObsoleteBlocksRow, []
}

#[derive(Debug, Encode, Decode)]
pub(crate) struct ObsoleteBlocksRow {
    #[n(0)]
    keys: Vec<ByteVec>,
}

/// The range of keys, end exclusive, of the rows that describe garbage.
pub fn garbage_range() -> (RowKey, RowKey) {
    (encode_key(DeletedKey::NUMBER, &[]), encode_key(ObsoleteBlocksKey::NUMBER + 1, &[]))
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
        if let Some(DeletedKey { incarnation }) = DeletedKey::decode(key) {
            DeletedKey::decode_value(value)?;
            let range = |kind: u8| {
                let end =
                    incarnation.checked_add(1).map_or(encode_key(kind + 1, &[]), |next| encode_key(kind, &[&next]));
                (encode_key(kind, &[&incarnation]), end)
            };
            return Ok(Some(Garbage::Ranges(match incarnation.checked_sub(FIRST_INCARNATION).map(u8::try_from) {
                None => OWNED_KINDS.map(range).to_vec(),
                Some(Ok(db)) => {
                    vec![(encode_key(ValueKey::NUMBER, &[&db]), encode_key(ValueKey::NUMBER, &[&db.saturating_add(1)]))]
                }
                Some(Err(_)) => [HeadKey::NUMBER, PartKey::NUMBER].map(range).to_vec(),
            })));
        }
        if ObsoleteBlocksKey::decode(key).is_none() {
            return Ok(None);
        }
        let keys: Vec<_> = ObsoleteBlocksKey::decode_value(value)?.keys.into_iter().map(RowKey::from_bytes).collect();
        if keys.iter().any(|key| key.body_part().is_none()) {
            return Err(DecodeError::malformed("the key of an obsolete block is not that of a block"));
        }
        Ok(Some(Garbage::Rows(keys)))
    }

    /// Creates the row that lists bodies to delete. No other such row in the store can have the same `number`.
    pub fn bodies(number: u64, keys: &[RowKey]) -> (RowKey, Bytes) {
        let keys = keys.iter().map(|key| key.as_bytes().to_vec().into()).collect();
        (ObsoleteBlocksKey { number }.encode(), codec::encode(&ObsoleteBlocksRow { keys }).into())
    }
}
