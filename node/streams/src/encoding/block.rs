//! Blocks: up to 100 entries of a stream, the unit of storing, trimming and reading.
//!
//! ```text
//! body:  version | count | entry * count                                   (all numbers LEB128 but the version byte)
//! entry: ms - previous ms | seq, or seq - previous seq if ms is the same | length | packed fields
//! ```
//!
//! A written body never changes: deletions are marked in the block's index row. A block in which most entries are deleted
//! is usually written again as a new version; a stream never uses a version number twice. While a block is open, each checkpoint can
//! write its new entries as a separate part: the parts together are the body.
//!
//! A copy of a body has [blanks](Block::with_blanks) in place of its deleted entries.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;

use super::outline::{FieldNames, Outline, OutlinedEntry};
use super::row::{KeyPart, RowKey, RowKind, encode_key};
use crate::limits::{BLOCK_BYTES, BLOCK_ENTRIES, COMMAND_BYTES_MAX};
use crate::types::entry::{Entry, Fields};
use crate::types::entry_id::EntryId;
use crate::types::segment::{SegmentId, SegmentRef};
use crate::types::varint;

const VERSION: u8 = 1;

/// Bytes of the version and the count. The count has one byte, so an append can change it in place.
const HEADER_BYTES: usize = 2;
const _: () = assert!(BLOCK_ENTRIES < 0x80);

/// Bytes of an entry before its fields, at most: the two parts of its id, and the length.
const ENTRY_HEADER_BYTES_MAX: usize = 10 + 10 + 4;
const _: () = assert!(BLOCK_ENTRIES * COMMAND_BYTES_MAX < u32::MAX as usize, "an offset in a body is a u32");

/// The number of fields of a blank entry. It is a 1 with a superfluous byte, which no other entry has.
const BLANK: [u8; 2] = [0x81, 0];

/// The body of a block: 1 to [`BLOCK_ENTRIES`] entries with ascending ids. It includes entries that were deleted after
/// it was written; only the state knows which.
///
/// It is kept in its stored form, so an entry needs no allocation of its own, and a checkpoint need not encode it.
#[derive(Debug, Clone, Default)]
pub struct Block {
    encoded: Buffer,
    slots: Vec<Slot>,
}

#[derive(Debug, Clone)]
enum Buffer {
    /// Readers copy their entries.
    Growing(Vec<u8>),
    /// Readers share the memory.
    Sealed(Bytes),
}

impl Default for Buffer {
    fn default() -> Self {
        Buffer::Growing(Vec::new())
    }
}

/// An entry, and where its packed fields are in the encoded body.
#[derive(Debug, Clone, Copy)]
struct Slot {
    id: EntryId,
    start: u32,
    end: u32,
}

/// An entry of a [`Block`].
#[derive(Debug, Clone, Copy)]
pub(crate) struct EntryRef<'a> {
    encoded: &'a Buffer,
    slot: &'a Slot,
}

impl<'a> EntryRef<'a> {
    pub(crate) fn id(self) -> EntryId {
        self.slot.id
    }

    /// See [`Fields::packed_len`].
    pub(crate) fn packed_len(self) -> usize {
        self.range().len()
    }

    pub(crate) fn to_entry(self) -> Entry {
        let packed = match self.encoded {
            Buffer::Growing(_) => Bytes::copy_from_slice(self.packed()),
            Buffer::Sealed(bytes) => bytes.slice(self.range()),
        };
        Entry { id: self.id(), fields: Fields::from_well_formed(packed) }
    }

    /// The packed fields.
    pub(crate) fn packed(self) -> &'a [u8] {
        match self.encoded {
            Buffer::Growing(bytes) => &bytes[self.range()],
            Buffer::Sealed(bytes) => &bytes[self.range()],
        }
    }

    /// Fails for a [blank](Block::with_blanks). Only a plan from before the entry's deletion can reach one, so that plan is stale.
    #[inline]
    pub(crate) fn check_not_blank(self, key: BlockKey) -> Result<(), BlockError> {
        if self.packed().starts_with(&BLANK) { Err(BlockError::Missing { key }) } else { Ok(()) }
    }

    fn range(self) -> Range<usize> {
        self.slot.start as usize..self.slot.end as usize
    }
}

impl Block {
    /// The bytes that [`Block::decode`] reads.
    pub fn encode(&self) -> Bytes {
        self.row_from(0)
    }

    pub(crate) const fn new() -> Block {
        Block { encoded: Buffer::Growing(Vec::new()), slots: Vec::new() }
    }

    /// A copy of entries with ascending ids.
    pub(crate) fn from_entries<'a>(entries: impl Iterator<Item = EntryRef<'a>>) -> Block {
        let mut block = Block::default();
        entries.for_each(|entry| block.push_packed(entry.id(), entry.packed()));
        block
    }

    /// The number of entries.
    #[expect(clippy::len_without_is_empty, reason = "a body has at least one entry")]
    pub fn len(&self) -> usize {
        self.slots.len()
    }

    /// Bytes that the block has allocated.
    pub fn heap_bytes(&self) -> usize {
        let encoded = match &self.encoded {
            Buffer::Growing(bytes) => bytes.capacity(),
            Buffer::Sealed(bytes) => bytes.len(),
        };
        encoded + self.slots.capacity() * size_of::<Slot>()
    }

    /// The sum of [`Fields::packed_len`] of all entries.
    pub fn packed_len(&self) -> usize {
        self.iter().map(EntryRef::packed_len).sum()
    }

    /// Ascending by id.
    pub(crate) fn iter(&self) -> impl DoubleEndedIterator<Item = EntryRef<'_>> + ExactSizeIterator {
        self.slots.iter().map(|slot| EntryRef { encoded: &self.encoded, slot })
    }

    pub(crate) fn get(&self, position: usize) -> Option<EntryRef<'_>> {
        self.slots.get(position).map(|slot| EntryRef { encoded: &self.encoded, slot })
    }

    pub(crate) fn first_id(&self) -> Option<EntryId> {
        self.slots.first().map(|slot| slot.id)
    }

    pub(crate) fn last_id(&self) -> Option<EntryId> {
        self.slots.last().map(|slot| slot.id)
    }

    /// The position of `id`, or where it would be.
    pub(crate) fn position(&self, id: EntryId) -> Result<usize, usize> {
        self.slots.binary_search_by_key(&id, |slot| slot.id)
    }

    /// The block must not be full, and the id must be greater than all ids in it.
    pub(crate) fn push(&mut self, id: EntryId, fields: &Fields) {
        self.push_packed(id, fields.packed());
    }

    fn push_packed(&mut self, id: EntryId, packed: &[u8]) {
        let previous = self.last_id().unwrap_or(EntryId::MIN);
        debug_assert!(previous < id || crate::mutant!(IdsNotClamped), "{id} is not greater than {previous}");
        debug_assert!(self.len() < BLOCK_ENTRIES, "the block is full");
        let mut out = match std::mem::take(&mut self.encoded) {
            Buffer::Growing(bytes) => bytes,
            Buffer::Sealed(bytes) => bytes.into(),
        };
        out.reserve(HEADER_BYTES + ENTRY_HEADER_BYTES_MAX + packed.len());
        match &mut out[..] {
            [_, count, ..] => *count += 1,
            _ => out.extend([VERSION, 1]),
        }
        varint::put_id(&mut out, previous, id);
        varint::put_bytes(&mut out, packed);
        self.slots.push(Slot { id, start: (out.len() - packed.len()) as u32, end: out.len() as u32 });
        // No entry follows one so large, and each reader would copy it.
        self.encoded = if BLOCK_BYTES < packed.len() { Buffer::Sealed(out.into()) } else { Buffer::Growing(out) };
    }

    /// Frees spare memory, and lets readers share the rest. A later append copies the body.
    pub fn seal(&mut self) {
        if let Buffer::Growing(bytes) = &mut self.encoded {
            // A copy, because an allocator may shrink an allocation without freeing anything.
            let has_spare = bytes.len() / 8 < bytes.capacity() - bytes.len();
            self.encoded = Buffer::Sealed(if has_spare { bytes.clone() } else { std::mem::take(bytes) }.into());
        }
    }

    /// The row with a part of the body: the entries from `position` on.
    pub(crate) fn row_from(&self, position: usize) -> Bytes {
        match (&self.encoded, position) {
            (Buffer::Growing(bytes), 0) => Bytes::copy_from_slice(bytes),
            (Buffer::Sealed(bytes), 0) => bytes.clone(),
            _ => Block::from_entries(self.iter().skip(position)).row_from(0),
        }
    }

    /// Verifies a row with a body or a part of it, and keeps its bytes. The error does not contain the key: see
    /// [`BlockFormatError::of`].
    pub fn decode(bytes: Bytes) -> Result<Block, BlockFormatError> {
        let mut rest = match bytes.split_first() {
            Some((&VERSION, rest)) => rest,
            Some((&version, _)) => return Err(BlockFormatError(format!("unknown block version {version}"))),
            None => return Err(BlockFormatError("no bytes".to_owned())),
        };
        let slots = decode_slots(bytes.len(), &mut rest).ok_or_else(|| BlockFormatError("malformed".to_owned()))?;
        if !rest.is_empty() {
            return Err(BlockFormatError(format!("{} unexpected bytes at the end", rest.len())));
        }
        Ok(Block { encoded: Buffer::Sealed(bytes), slots })
    }

    /// Adds the next part of the body; `position` is that of its first entry.
    pub fn append_part(&mut self, position: u32, part: &Block) -> Result<(), BlockFormatError> {
        let length = self.len();
        if position as usize != length {
            return Err(BlockFormatError(format!("a part starts at position {position} instead of {length}")));
        }
        if part.first_id() <= self.last_id() || BLOCK_ENTRIES < length + part.len() {
            return Err(BlockFormatError(format!("the part at position {position} does not continue the block")));
        }
        part.iter().for_each(|entry| self.push_packed(entry.id(), entry.packed()));
        Ok(())
    }

    /// A copy in which the marked entries have lost their fields: bit n is the n-th entry. Each keeps its id and its size, so the index
    /// row still describes the body.
    pub fn with_blanks(&self, marks: u128) -> Block {
        let mut block = Block::default();
        for (position, entry) in self.iter().enumerate() {
            let is_marked = marks >> position & 1 == 1;
            match is_marked.then(|| blank(entry.packed_len())).flatten() {
                Some(blank) => block.push_packed(entry.id(), &blank),
                None => block.push_packed(entry.id(), entry.packed()),
            }
        }
        block
    }

    /// The first `entries` entries. `None` if there are fewer.
    pub fn cut(self: &Arc<Self>, entries: u32) -> Option<Arc<Block>> {
        match self.len().checked_sub(entries as usize)? {
            0 => Some(self.clone()),
            _ => Some(Arc::new(Block::from_entries(self.iter().take(entries as usize)))),
        }
    }
}

/// Packed fields of this size: an empty name with a value of zeros. `None` for the smallest entry, which has no text.
fn blank(packed_len: usize) -> Option<Vec<u8>> {
    let after_name = packed_len.checked_sub(BLANK.len() + 1).filter(|bytes| 0 < *bytes)?;
    // The length of the value has a fixed width, so that every size can be reached.
    let width = after_name.min(4);
    let mut packed = [&BLANK[..], &[0]].concat();
    for digit in 0..width {
        let continuation = if digit + 1 < width { 0x80 } else { 0 };
        packed.push(((after_name - width) >> (7 * digit)) as u8 & 0x7f | continuation);
    }
    packed.resize(packed_len, 0);
    Some(packed)
}

/// `rest` is what follows the version in a row of `row_len` bytes.
fn decode_slots(row_len: usize, rest: &mut &[u8]) -> Option<Vec<Slot>> {
    let count = usize::from(*rest.split_off_first()?);
    if count == 0 || count > BLOCK_ENTRIES {
        return None;
    }
    let mut slots = Vec::with_capacity(count);
    let mut previous = EntryId::MIN;
    for _ in 0..count {
        let id = varint::take_id(rest, previous)?;
        let packed = varint::take_bytes(rest)?;
        if id <= previous || !Fields::is_well_formed(packed) {
            return None;
        }
        let end = u32::try_from(row_len - rest.len()).ok()?;
        slots.push(Slot { id, start: end - packed.len() as u32, end });
        previous = id;
    }
    Some(slots)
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
        self.part(0)
    }

    /// The range of keys, end exclusive, of the other parts that start at `position` or later.
    pub fn parts_from(&self, position: u32) -> (RowKey, RowKey) {
        (self.part(position.max(1)), self.part(u32::MAX))
    }

    /// The key of the row that starts with the entry at `position`.
    pub fn part(&self, position: u32) -> RowKey {
        BodyKey { key: *self, position }.encode()
    }
}

/// A body, or the part of it that starts with the entry at `position`. A row of a body is never overwritten.
pub(crate) struct BodyKey {
    key: BlockKey,
    /// Four bytes, which the key of the first part omits.
    position: u32,
}

impl RowKind for BodyKey {
    /// Greater than all other kinds, so a restart reads all that it needs in one scan that ends before the bodies.
    const NUMBER: u8 = 240;
    const FIELDS: &[&str] = &[];
    type Value = Block;

    fn encode(&self) -> RowKey {
        let BlockKey { stream, first, version } = &self.key;
        let key = encode_key(Self::NUMBER, &[stream, first, version]);
        match self.position {
            0 => key,
            position => RowKey::from_bytes([key.as_bytes(), &position.to_be_bytes()].concat()),
        }
    }

    fn decode(key: &RowKey) -> Option<BodyKey> {
        let rest = &mut key.as_bytes().strip_prefix(&[Self::NUMBER])?;
        let key = BlockKey { stream: u64::take(rest)?, first: EntryId::take(rest)?, version: u64::take(rest)? };
        let position = match *rest {
            [] => 0,
            bytes => Some(u32::from_be_bytes(bytes.try_into().ok()?)).filter(|position| *position > 0)?,
        };
        Some(BodyKey { key, position })
    }
}

impl std::fmt::Debug for BodyKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Body").field("key", &self.key).field("position", &self.position).finish()
    }
}

impl RowKey {
    /// Returns true if the row contains the body of a block, which a restart does not read.
    pub fn is_body(&self) -> bool {
        self.kind() == BodyKey::NUMBER
    }

    /// For the row of a body: the body, and the position of the row's first entry in it. `None` for other rows.
    pub fn body_part(&self) -> Option<(BlockKey, u32)> {
        BodyKey::decode(self).map(|BodyKey { key, position }| (key, position))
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
    /// The entries are only in the object store. For a command, this is equal on all replicas, and becomes a refusal.
    #[error("the entries are in the segment {}", .0.id)]
    Offloaded(SegmentRef),
}

impl<'a> From<EntryRef<'a>> for OutlinedEntry<'a> {
    #[inline]
    fn from(entry: EntryRef<'a>) -> Self {
        OutlinedEntry { id: entry.id(), packed_len: entry.packed_len(), packed: entry.packed() }
    }
}

impl Block {
    /// The outline of this body, with the first field of each of these names.
    pub fn outline(&self, names: &FieldNames) -> Outline {
        Outline::new(self.iter().map(OutlinedEntry::from), names)
    }
}

/// Reads stored bodies.
pub trait Blocks {
    /// Returns exactly the first `entries` entries of the body, verified. A body with fewer is [`BlockError::Corrupt`].
    fn get(&self, key: BlockKey, entries: u32) -> Result<Arc<Block>, BlockError>;

    /// Returns an outline that [covers](Outline::covers) the first `entries` entries of the body and these fields. Fails like
    /// [`Blocks::get`]. `None`: no outlines are kept, so the caller gets the body.
    fn outline(&self, _key: BlockKey, _entries: u32, _names: &FieldNames) -> Result<Option<Outline>, BlockError> {
        Ok(None)
    }

    /// Returns the blocks of a segment, for a query. `next` is the segment that the reader will probably need after it. The blocks
    /// with which commands are applied must keep this default, because the outcome of a command cannot depend on a cache.
    fn segment(&self, segment: SegmentRef, _next: Option<SegmentId>) -> Result<Arc<[Block]>, BlockError> {
        Err(BlockError::Offloaded(segment))
    }
}

/// No stored bodies: for a state that has all its blocks in memory, because it was never thawed.
#[derive(Debug, Clone, Copy, Default)]
pub struct NoBlocks;

impl Blocks for NoBlocks {
    fn get(&self, key: BlockKey, _: u32) -> Result<Arc<Block>, BlockError> {
        Err(BlockError::Missing { key })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Entries 5-1, 5-3 and 7-0, whose field `f` is `a`, `b` and `c`.
    const ROW: &[u8] = b"\x01\x03\x05\x01\x05\x01\x01f\x01a\x00\x02\x05\x01\x01f\x01b\x02\x00\x05\x01\x01f\x01c";

    fn entry(ms: u64, seq: u64, value: impl AsRef<[u8]>) -> Entry {
        Entry { id: EntryId::new(ms, seq), fields: Fields::from_pairs([("f", value.as_ref())]).unwrap() }
    }

    fn entries(block: &Block) -> Vec<Entry> {
        block.iter().map(EntryRef::to_entry).collect()
    }

    #[test]
    fn an_append_does_not_change_rows_that_were_taken_before() {
        let all = [entry(5, 1, "a"), entry(5, 3, "b"), entry(7, 0, "c")];
        for seals in [false, true] {
            let (mut block, mut rows) = (Block::default(), Vec::new());
            for Entry { id, fields } in &all {
                block.push(*id, fields);
                if seals {
                    block.seal();
                }
                rows.push(block.row_from(0));
            }
            assert_eq!(block.row_from(0), ROW);
            assert_eq!(entries(&block), all);
            for (last, row) in rows.into_iter().enumerate() {
                assert_eq!(entries(&Block::decode(row).unwrap()), all[..=last]);
            }
        }
    }

    #[test]
    fn parts_are_joined_only_in_order() {
        let whole = Arc::new(Block::decode(ROW.into()).unwrap());
        for position in [1, 2] {
            let mut block = Block::decode(whole.cut(position).unwrap().row_from(0)).unwrap();
            let part = Block::decode(whole.row_from(position as usize)).unwrap();
            assert!(block.append_part(position + 1, &part).is_err());
            assert!(block.append_part(position, &whole).is_err());
            block.append_part(position, &part).unwrap();
            assert_eq!(block.row_from(0), ROW);
        }
        assert!(whole.cut(4).is_none());
    }

    #[test]
    fn a_blank_has_the_size_of_its_entry_and_none_of_its_text() {
        let key = BlockKey { stream: 1, first: EntryId::MIN, version: 1 };
        for length in (0..300).chain([16_380, 16_384, 100_000]) {
            let mut block = Block::default();
            let all = [entry(1, 0, "kept"), entry(2, 0, vec![b'~'; length])];
            all.iter().for_each(|entry| block.push(entry.id, &entry.fields));
            let row = block.with_blanks(0b10).encode();
            assert_eq!(row.len(), block.encode().len());
            assert!(!row.ends_with(b"~"), "{length}");
            let copy = Block::decode(row).unwrap();
            assert_eq!(entries(&copy)[0], all[0]);
            let checks: Vec<_> = copy.iter().map(|entry| entry.check_not_blank(key)).collect();
            assert_eq!(checks, [Ok(()), Err(BlockError::Missing { key })]);
        }
    }

    #[test]
    fn readers_share_a_large_entry() {
        let Entry { id, fields } = entry(1, 0, [0; BLOCK_BYTES]);
        let mut block = Block::default();
        block.push(id, &fields);
        let (first, second) = (entries(&block), entries(&block));
        assert_eq!(first[0].fields, fields);
        assert_eq!(first[0].fields.packed().as_ptr(), second[0].fields.packed().as_ptr());
    }
}
