//! A pack: neighbouring rows that are stored together as one row of the engine.
//!
//! ```text
//! one row with a value:  the value; its key is in the `PackRef`
//! otherwise, each row:   key length u16 | value length u16, or ffff for a tombstone | key | value      little-endian
//! ```

use std::ops::Range;

use bytes::Bytes;
use minicbor::{Decode, Encode};

/// The value length of a tombstone, which says that the row is deleted.
const TOMBSTONE: u16 = u16::MAX;
const ROW_HEADER_BYTES: usize = 4;

/// Describes a pack. These descriptions are the index of the store, and stay in memory.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub(super) struct PackRef {
    /// Part of the key of the pack. Numbers are not used twice.
    #[n(0)]
    pub(super) number: u64,
    /// The length of the pack without compression.
    #[n(1)]
    pub(super) bytes: u32,
    /// The number of rows, including tombstones.
    #[n(2)]
    pub(super) rows: u16,
    #[n(3)]
    pub(super) has_tombstones: bool,
    /// The key of the first row.
    #[n(4)]
    #[cbor(with = "minicbor::bytes")]
    pub(super) first: Vec<u8>,
    /// The key of the last row. Empty if there is only one row.
    #[n(5)]
    #[cbor(with = "minicbor::bytes")]
    last: Vec<u8>,
    /// The length in the engine, if the pack is [compressed](super::compression). `None` is not encoded.
    #[n(6)]
    pub(super) compressed_bytes: Option<u32>,
}

impl PackRef {
    /// Describes a pack that is the value of one row.
    pub(super) fn single(number: u64, key: &[u8], bytes: u32) -> Self {
        let (first, last) = (key.to_vec(), Vec::new());
        Self { number, bytes, rows: 1, has_tombstones: false, first, last, compressed_bytes: None }
    }

    /// The length of the pack in the engine.
    pub(super) fn stored_bytes(&self) -> u32 {
        self.compressed_bytes.unwrap_or(self.bytes)
    }

    /// Whether the pack is the value of one row.
    pub(super) fn is_single(&self) -> bool {
        self.rows == 1 && !self.has_tombstones
    }

    /// The key of the last row.
    pub(super) fn last(&self) -> &[u8] {
        if self.rows == 1 { &self.first } else { &self.last }
    }
}

/// Rows in the order of their keys. Keys and values are shorter than 64 KiB.
#[derive(Debug)]
pub(super) struct Pack {
    encoded: Bytes,
    slots: Vec<Slot>,
}

/// The place of a row in an encoded pack.
#[derive(Debug, Clone, Copy)]
struct Slot {
    key_start: u32,
    key_len: u16,
    value_len: u16,
}

impl Slot {
    fn key(self) -> Range<usize> {
        self.key_start as usize..self.key_start as usize + usize::from(self.key_len)
    }

    fn value(self) -> Option<Range<usize>> {
        (self.value_len != TOMBSTONE).then(|| self.key().end..self.key().end + usize::from(self.value_len))
    }

    fn end(self) -> usize {
        self.value().unwrap_or(self.key()).end
    }
}

impl Pack {
    /// Decodes a pack that is not [single](PackRef::is_single). `None`: it is malformed, or differs from its description.
    pub(super) fn decode(described: &PackRef, encoded: Bytes) -> Option<Self> {
        let mut slots = Vec::with_capacity(described.rows.into());
        let mut at = 0;
        while at < encoded.len() {
            let [a, b, c, d] = *encoded[at..].first_chunk::<ROW_HEADER_BYTES>()?;
            let key_start = u32::try_from(at + ROW_HEADER_BYTES).ok()?;
            let slot = Slot { key_start, key_len: u16::from_le_bytes([a, b]), value_len: u16::from_le_bytes([c, d]) };
            at = slot.end();
            slots.push(slot);
        }
        let pack = Self { encoded, slots };
        let is_whole = at == pack.encoded.len() && pack.slots.len() == usize::from(described.rows);
        let last = pack.slots.len().checked_sub(1)?;
        (is_whole && pack.key(0) == described.first && pack.key(last) == described.last()).then_some(pack)
    }

    /// The key of the row at a position, which must be less than the number of rows.
    pub(super) fn key(&self, position: usize) -> &[u8] {
        &self.encoded[self.slots[position].key()]
    }

    /// The value of the row at a position. `None` for a tombstone.
    pub(super) fn value(&self, position: usize) -> Option<&[u8]> {
        self.slots[position].value().map(|range| &self.encoded[range])
    }

    /// The number of rows whose keys are less than `key`.
    pub(super) fn rows_before(&self, key: &[u8]) -> usize {
        self.slots.partition_point(|slot| self.encoded[slot.key()] < *key)
    }
}

/// Collects the rows of the next pack.
#[derive(Debug, Default)]
pub(super) struct PackBuilder {
    encoded: Vec<u8>,
    slots: Vec<Slot>,
}

impl PackBuilder {
    /// Adds a row or a tombstone. Its key must be greater than the previous one; key and value must be shorter than 64 KiB.
    pub(super) fn push(&mut self, key: &[u8], value: Option<&[u8]>) {
        debug_assert!(
            self.slots.last().is_none_or(|last| self.encoded[last.key()] < *key),
            "the keys of a pack are not ascending"
        );
        debug_assert!(key.len() <= usize::from(u16::MAX), "a key is too long for a pack");
        debug_assert!(value.is_none_or(|value| value.len() < usize::from(TOMBSTONE)), "a value is too long for a pack");
        let key_len = key.len() as u16;
        let value_len = value.map_or(TOMBSTONE, |value| value.len() as u16);
        self.encoded.extend_from_slice(&key_len.to_le_bytes());
        self.encoded.extend_from_slice(&value_len.to_le_bytes());
        self.slots.push(Slot { key_start: self.encoded.len() as u32, key_len, value_len });
        self.encoded.extend_from_slice(key);
        self.encoded.extend_from_slice(value.unwrap_or_default());
    }

    /// The length of the pack so far.
    pub(super) fn bytes(&self) -> usize {
        self.encoded.len()
    }

    /// Returns the pack with this number, and starts the next one. `None`: there are no rows.
    pub(super) fn finish(&mut self, number: u64) -> Option<(PackRef, Bytes)> {
        let first = *self.slots.first()?;
        let last = *self.slots.last()?;
        let first_key = &self.encoded[first.key()];
        let (described, stored) = match (&self.slots[..], first.value()) {
            ([_], Some(value)) => (PackRef::single(number, first_key, value.len() as u32), &self.encoded[value]),
            (slots, _) => {
                let described = PackRef {
                    number,
                    bytes: self.encoded.len() as u32,
                    rows: slots.len() as u16,
                    has_tombstones: slots.iter().any(|slot| slot.value_len == TOMBSTONE),
                    first: first_key.to_vec(),
                    last: if slots.len() == 1 { Vec::new() } else { self.encoded[last.key()].to_vec() },
                    compressed_bytes: None,
                };
                (described, &self.encoded[..])
            }
        };
        let stored = Bytes::copy_from_slice(stored);
        self.encoded.clear();
        self.slots.clear();
        Some((described, stored))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pack_without_compression_is_described_as_by_earlier_versions() {
        let described = PackRef::single(7, b"a", 9);
        assert_eq!(minicbor::to_vec(&described).expect("encodes"), b"\x86\x07\x09\x01\xf4\x41a\x40");
        let compressed = PackRef { compressed_bytes: Some(5), ..described };
        assert_eq!(minicbor::to_vec(&compressed).expect("encodes"), b"\x87\x07\x09\x01\xf4\x41a\x40\x05");
    }

    #[test]
    fn a_pack_is_decoded_only_if_it_matches_its_description() {
        let mut builder = PackBuilder::default();
        builder.push(b"a", Some(b"1"));
        builder.push(b"bb", None);
        let (described, encoded) = builder.finish(7).expect("has rows");
        assert_eq!(&encoded[..], b"\x01\0\x01\0a1\x02\0\xff\xffbb");
        let pack = Pack::decode(&described, encoded.clone()).expect("decodes");
        assert_eq!((pack.value(0), pack.key(1), pack.value(1)), (Some(&b"1"[..]), &b"bb"[..], None));
        for length in 0..encoded.len() {
            assert!(Pack::decode(&described, encoded.slice(..length)).is_none(), "cut to {length}");
        }
        assert!(Pack::decode(&PackRef { first: b"b".to_vec(), ..described }, encoded).is_none());
    }
}
