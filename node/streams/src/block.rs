//! Blocks: up to 100 entries of a stream, the unit of storing, trimming and reading.
//!
//! ```text
//! body:  version | count | entry * count                                   (all numbers LEB128 but the version byte)
//! entry: ms - previous ms | seq, or seq - previous seq if ms is the same | length | packed fields
//! ```
//!
//! A written body never changes: deletions are marked in the block's index row. A block in which most entries are deleted
//! is written again as a new version; a stream never uses a version number twice. While a block is open, each checkpoint can
//! write its new entries as a separate part: the parts together are the body.

use std::sync::Arc;

use bytes::Bytes;

use crate::codec::varint;
use crate::entry::{Entry, Fields};
use crate::entry_id::EntryId;
use crate::limits::BLOCK_ENTRIES;
use crate::rows::RowKey;

const VERSION: u8 = 1;

/// The body of a block: 1 to [`BLOCK_ENTRIES`] entries with ascending ids. It includes entries that were deleted after
/// it was written; only the state knows which.
#[derive(Debug, Clone, Eq, Default)]
pub struct Block {
    entries: Vec<Entry>,
    /// The encoding of all entries, if their fields are slices of it.
    encoded: Option<Bytes>,
}

impl PartialEq for Block {
    fn eq(&self, other: &Self) -> bool {
        self.entries == other.entries
    }
}

impl Block {
    /// Ascending by id.
    pub fn entries(&self) -> &[Entry] {
        &self.entries
    }

    /// The id must be greater than all ids in the block.
    pub(crate) fn push(&mut self, entry: Entry) {
        debug_assert!(self.entries.last().is_none_or(|last| last.id < entry.id));
        self.entries.push(entry);
        self.encoded = None;
    }

    /// The same entries with their fields in one allocation, which a checkpoint writes as it is. `None` for a single entry, which
    /// may be large and would gain nothing.
    pub(crate) fn packed(&self) -> Option<Block> {
        (1 < self.entries.len()).then(|| Block::decode(self.row_from(0)).ok()).flatten()
    }

    /// The position of `id` in [`Block::entries`], or where it would be.
    pub(crate) fn position(&self, id: EntryId) -> Result<usize, usize> {
        self.entries.binary_search_by_key(&id, |entry| entry.id)
    }

    pub fn encode(&self) -> Vec<u8> {
        self.encode_from(0)
    }

    /// The row with a part of the body: the entries from `position` on.
    pub(crate) fn row_from(&self, position: usize) -> Bytes {
        self.encoded.clone().filter(|_| position == 0).unwrap_or_else(|| self.encode_from(position).into())
    }

    fn encode_from(&self, position: usize) -> Vec<u8> {
        let entries = self.entries.get(position..).unwrap_or_default();
        let bytes: usize = entries.iter().map(|entry| entry.fields.packed_len() + 16).sum();
        let mut out = Vec::with_capacity(bytes + 4);
        out.push(VERSION);
        varint::put(&mut out, entries.len() as u64);
        let mut previous = EntryId::MIN;
        for Entry { id, fields } in entries {
            varint::put(&mut out, id.ms - previous.ms);
            varint::put(&mut out, if id.ms == previous.ms { id.seq - previous.seq } else { id.seq });
            varint::put_bytes(&mut out, fields.packed());
            previous = *id;
        }
        out
    }

    /// Decodes [`Block::encode`]. The fields share the memory of `bytes`. The error does not contain the key: see
    /// [`BlockFormatError::of`].
    pub fn decode(bytes: Bytes) -> Result<Block, BlockFormatError> {
        let mut rest = match bytes.split_first() {
            Some((&VERSION, rest)) => rest,
            Some((&version, _)) => return Err(BlockFormatError(format!("unknown block version {version}"))),
            None => return Err(BlockFormatError("no bytes".to_owned())),
        };
        let entries = decode_entries(&bytes, &mut rest).ok_or_else(|| BlockFormatError("malformed".to_owned()))?;
        if !rest.is_empty() {
            return Err(BlockFormatError(format!("{} unexpected bytes at the end", rest.len())));
        }
        Ok(Block { entries, encoded: Some(bytes) })
    }

    /// Adds the next part of the body; `position` is that of its first entry.
    pub fn append_part(&mut self, position: u32, part: Block) -> Result<(), BlockFormatError> {
        let length = self.entries.len();
        if position as usize != length {
            return Err(BlockFormatError(format!("a part starts at position {position} instead of {length}")));
        }
        let is_later = |first: &Entry| self.entries.last().is_none_or(|last| last.id < first.id);
        if !part.entries.first().is_some_and(is_later) || BLOCK_ENTRIES < length + part.entries.len() {
            return Err(BlockFormatError(format!("the part at position {position} does not continue the block")));
        }
        self.entries.extend(part.entries);
        self.encoded = None;
        Ok(())
    }

    /// The first `entries` entries. `None` if there are fewer.
    pub fn cut(self: &Arc<Self>, entries: u32) -> Option<Arc<Block>> {
        match self.entries.get(..entries as usize)? {
            all if all.len() == self.entries.len() => Some(self.clone()),
            first => Some(Arc::new(Block { entries: first.to_vec(), encoded: None })),
        }
    }
}

fn decode_entries(bytes: &Bytes, rest: &mut &[u8]) -> Option<Vec<Entry>> {
    let count = usize::try_from(varint::take(rest)?).ok()?;
    if count == 0 || count > BLOCK_ENTRIES {
        return None;
    }
    let mut entries = Vec::with_capacity(count);
    let mut previous = EntryId::MIN;
    for _ in 0..count {
        let ms_step = varint::take(rest)?;
        let seq = varint::take(rest)?;
        let id = if ms_step == 0 {
            EntryId::new(previous.ms, previous.seq.checked_add(seq)?)
        } else {
            EntryId::new(previous.ms.checked_add(ms_step)?, seq)
        };
        if id <= previous {
            return None;
        }
        let packed = varint::take_bytes(rest)?;
        entries.push(Entry { id, fields: Fields::from_packed(bytes.slice_ref(packed))? });
        previous = id;
    }
    Some(entries)
}

/// The bytes are not a valid block.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct BlockFormatError(pub String);

impl BlockFormatError {
    pub fn of(self, key: BlockKey) -> BlockError {
        BlockError::Corrupt { key, problem: self.0 }
    }
}

/// Identifies one version of a block's body.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct BlockKey {
    /// The stream's incarnation: a number that is never reused, so that a stream that is deleted and created again has
    /// different keys.
    pub stream: u64,
    /// The id of the first entry that was ever in the block.
    pub first: EntryId,
    /// The number of the body among all bodies of the stream, from 1. The first id is not sufficient: ids can be used
    /// again after the stream's last id was lowered.
    pub version: u64,
}

impl BlockKey {
    /// The key of the row that contains the body or its first part.
    pub fn row_key(&self) -> RowKey {
        RowKey::body(self, 0)
    }

    /// The range of keys, end exclusive, of the other parts that start at `position` or later.
    pub fn parts_from(&self, position: u32) -> (RowKey, RowKey) {
        (RowKey::body(self, position.max(1)), RowKey::body(self, u32::MAX))
    }
}

/// Why a block cannot be read.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum BlockError {
    /// The store does not contain the body. While applying a command, this stops the node. For a query, the plan is
    /// stale, since the block was deleted or rewritten: plan again.
    #[error("block {key:?} is not stored")]
    Missing { key: BlockKey },
    /// The body is not valid.
    #[error("block {key:?} is corrupt: {problem}")]
    Corrupt {
        key: BlockKey,
        /// A description for people.
        problem: String,
    },
}

/// Reads stored bodies.
pub trait Blocks {
    /// Returns exactly the first `entries` entries of the body, verified. A body with fewer is [`BlockError::Corrupt`].
    fn get(&self, key: BlockKey, entries: u32) -> Result<Arc<Block>, BlockError>;
}

/// No stored bodies: for a state that has all its blocks in memory, because it was never thawed.
#[derive(Debug, Clone, Copy, Default)]
pub struct NoBlocks;

impl Blocks for NoBlocks {
    fn get(&self, key: BlockKey, _: u32) -> Result<Arc<Block>, BlockError> {
        Err(BlockError::Missing { key })
    }
}
