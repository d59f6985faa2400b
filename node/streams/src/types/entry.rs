//! An entry and its fields.
//!
//! Fields are kept packed as one sequence of bytes, from the proposal to the block and the reply:
//!
//! ```text
//! count | name length | name | value length | value | name length | ...        (lengths and count: LEB128)
//! ```
//!
//! This needs one allocation per entry instead of two per field. Finding the n-th field requires reading those before
//! it, but no caller needs the n-th field.

use std::fmt;

use bytes::Bytes;
use minicbor::{Decode, Decoder, Encode, Encoder, decode, encode};

use super::entry_id::EntryId;
use super::varint;
use crate::limits::{ENTRY_BYTES_MAX, FIELDS_MAX, STORED_ENTRY_BYTES_MAX, STORED_FIELDS_MAX};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Entry {
    pub id: EntryId,
    pub fields: Fields,
}

/// The fields of an entry: 1 to [`FIELDS_MAX`] pairs of name and value, at most [`ENTRY_BYTES_MAX`] bytes. The order is
/// kept, and a name can occur several times; names and values are arbitrary bytes and can be empty. Only a dead letter can have
/// a little more, up to [`STORED_FIELDS_MAX`] and [`STORED_ENTRY_BYTES_MAX`].
///
/// Invariant: the bytes are well-formed. Cheap to clone.
#[derive(Clone, PartialEq, Eq)]
pub struct Fields(Bytes);

/// Why pairs cannot be the fields of an entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum FieldsError {
    /// There are no pairs.
    #[error("an entry needs at least one field")]
    Empty,
    /// There are more than [`FIELDS_MAX`] pairs.
    #[error("an entry has at most {FIELDS_MAX} fields")]
    TooMany,
    /// Names and values have more than [`ENTRY_BYTES_MAX`] bytes.
    #[error("an entry has at most {ENTRY_BYTES_MAX} bytes")]
    TooLarge,
}

impl Fields {
    /// Packs 1 to [`FIELDS_MAX`] pairs of name and value, if they are not too large.
    pub fn from_pairs<N: AsRef<[u8]>, V: AsRef<[u8]>>(
        pairs: impl IntoIterator<Item = (N, V), IntoIter: Clone>,
    ) -> Result<Fields, FieldsError> {
        Fields::pack(pairs.into_iter(), FIELDS_MAX, ENTRY_BYTES_MAX)
    }

    /// Packs the pairs of a dead letter, which has room for its origin.
    pub(crate) fn of_dead_letter(pairs: &[(&[u8], &[u8])]) -> Result<Fields, FieldsError> {
        Fields::pack(pairs.iter().copied(), STORED_FIELDS_MAX, STORED_ENTRY_BYTES_MAX)
    }

    fn pack<N: AsRef<[u8]>, V: AsRef<[u8]>>(
        pairs: impl Iterator<Item = (N, V)> + Clone,
        count_max: usize,
        bytes_max: usize,
    ) -> Result<Fields, FieldsError> {
        let mut count = 0;
        let mut bytes = 0;
        let mut length_bytes = 0;
        for (name, value) in pairs.clone() {
            count += 1;
            for part in [name.as_ref(), value.as_ref()] {
                bytes += part.len();
                length_bytes += varint::len(part.len());
            }
        }
        if count == 0 {
            return Err(FieldsError::Empty);
        }
        if count > count_max {
            return Err(FieldsError::TooMany);
        }
        if bytes > bytes_max {
            return Err(FieldsError::TooLarge);
        }
        // Exact, because `Bytes` needs a second allocation for a `Vec` with spare capacity.
        let mut packed = Vec::with_capacity(varint::len(count) + length_bytes + bytes);
        varint::put(&mut packed, count as u64);
        for (name, value) in pairs {
            varint::put_bytes(&mut packed, name.as_ref());
            varint::put_bytes(&mut packed, value.as_ref());
        }
        Ok(Fields(packed.into()))
    }

    /// Whether the bytes are packed fields within the limits of a stored entry.
    pub(crate) fn is_well_formed(mut packed: &[u8]) -> bool {
        let Some(count) = varint::take(&mut packed).filter(|count| (1..=STORED_FIELDS_MAX as u64).contains(count))
        else {
            return false;
        };
        let bytes = (0..count * 2).try_fold(0, |bytes, _| Some(bytes + varint::take_bytes(&mut packed)?.len()));
        packed.is_empty() && bytes.is_some_and(|bytes| bytes <= STORED_ENTRY_BYTES_MAX)
    }

    pub(crate) fn from_well_formed(packed: Bytes) -> Fields {
        debug_assert!(Fields::is_well_formed(&packed));
        Fields(packed)
    }

    pub(crate) fn packed(&self) -> &Bytes {
        &self.0
    }

    /// The pairs in order.
    pub fn iter(&self) -> impl Iterator<Item = (&[u8], &[u8])> {
        Fields::iter_packed(&self.0)
    }

    /// The names and values of well-formed packed fields.
    pub(crate) fn iter_packed(mut rest: &[u8]) -> impl Iterator<Item = (&[u8], &[u8])> {
        // Cannot fail: the bytes are well-formed.
        let count = varint::take(&mut rest).unwrap_or(0);
        (0..count).map_while(move |_| Some((varint::take_bytes(&mut rest)?, varint::take_bytes(&mut rest)?)))
    }

    /// The value of the first pair with this name in packed fields.
    pub(crate) fn find_packed<'a>(packed: &'a [u8], wanted: &[u8]) -> Option<&'a [u8]> {
        Fields::iter_packed(packed).find(|(name, _)| *name == wanted).map(|(_, value)| value)
    }

    /// The pairs in order, as slices that share the memory of this value.
    pub fn iter_bytes(&self) -> impl Iterator<Item = (Bytes, Bytes)> {
        self.iter().map(|(name, value)| (self.0.slice_ref(name), self.0.slice_ref(value)))
    }

    /// The number of pairs, at least 1.
    #[expect(clippy::len_without_is_empty, reason = "there is always at least one pair")]
    pub fn len(&self) -> usize {
        varint::take(&mut self.0.as_ref()).unwrap_or(0) as usize
    }

    /// Bytes of all names and values, without the encoding. Reads all pairs.
    pub fn byte_len(&self) -> usize {
        self.iter().map(|(name, value)| name.len() + value.len()).sum()
    }

    /// Bytes in memory and in a block, including the encoding. Takes constant time, so the sizes of blocks and
    /// responses are measured by it.
    pub fn packed_len(&self) -> usize {
        self.0.len()
    }
}

impl fmt::Debug for Fields {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self.iter().map(|(name, value)| (Text(name), Text(value)))).finish()
    }
}

/// Formats bytes as text; those that are not printable are escaped.
struct Text<'a>(&'a [u8]);

impl fmt::Debug for Text<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "\"{}\"", self.0.escape_ascii())
    }
}

impl<C> Encode<C> for Fields {
    fn encode<W: encode::Write>(&self, e: &mut Encoder<W>, _: &mut C) -> Result<(), encode::Error<W::Error>> {
        e.bytes(&self.0)?.ok()
    }
}

impl<'b, C> Decode<'b, C> for Fields {
    fn decode(d: &mut Decoder<'b>, _: &mut C) -> Result<Self, decode::Error> {
        match d.bytes()? {
            packed if Fields::is_well_formed(packed) => Ok(Fields(Bytes::copy_from_slice(packed))),
            _ => Err(decode::Error::message("malformed fields")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keeps_order_duplicates_and_empty_parts() {
        let pairs: [(&[u8], &[u8]); 3] = [(b"a", b"1"), (b"", b"\xff\x00"), (b"a", b"")];
        let fields = Fields::from_pairs(pairs).unwrap();
        assert_eq!(fields.iter().collect::<Vec<_>>(), pairs);
        assert_eq!((fields.len(), fields.byte_len()), (3, 5));
        let shared: Vec<_> = fields.iter_bytes().collect();
        assert_eq!(shared[1].1.as_ref(), b"\xff\x00");
    }

    #[test]
    fn refuses_none_and_too_many() {
        assert_eq!(Fields::from_pairs::<&str, &str>([]), Err(FieldsError::Empty));
        assert_eq!(Fields::from_pairs(vec![("a", "b"); FIELDS_MAX + 1]), Err(FieldsError::TooMany));
        assert_eq!(Fields::from_pairs(vec![("a", "b"); FIELDS_MAX]).unwrap().len(), FIELDS_MAX);
    }
}
