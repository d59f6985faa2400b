//! The result of a command on strings, hashes, lists, sets, sorted sets or keys.

use minicbor::{Decode, Decoder, Encode, decode};

use super::blob::Blob;
use super::number::Score;
use crate::limits::{REPLY_ELEMENT_BYTES, REPLY_ITEM_BYTES};

/// No command nests arrays more deeply.
const DEPTH_MAX: u8 = 4;
/// The encoded bytes of a [`Datum`] without its content.
const VARIANT_BYTES: usize = 3;

/// A result in the shape of Redis's reply.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum Datum {
    #[n(0)]
    Ok,
    /// There is no such string or element.
    #[n(1)]
    Null,
    /// There is no such array.
    #[n(2)]
    NullArray,
    #[n(3)]
    Integer(#[n(0)] i64),
    #[n(4)]
    Bytes(#[n(0)] Blob),
    #[n(5)]
    Score(#[n(0)] Score),
    #[n(6)]
    Array(
        #[n(0)]
        #[cbor(decode_with = "decode_array")]
        Vec<Datum>,
    ),
    #[n(7)]
    Set(#[n(0)] Vec<Blob>),
    #[n(8)]
    Map(#[n(0)] Vec<(Blob, Blob)>),
    /// Fields with their values, which may repeat.
    #[n(9)]
    Fields(#[n(0)] Vec<(Blob, Blob)>),
    /// Members with their scores.
    #[n(10)]
    Scored(#[n(0)] Vec<(Blob, Score)>),
    /// A result that was only measured, because no client of this node waits for it, and no session can record it. It is never
    /// stored or sent.
    #[n(11)]
    Omitted(#[n(0)] Box<Size>),
}

/// The number of [`Datum::Array`].
const ARRAY: u32 = 6;

/// Decodes arrays without the derived code, which would recurse without limit on damaged bytes.
fn decode_array<C>(d: &mut Decoder<'_>, context: &mut C) -> Result<Vec<Datum>, decode::Error> {
    fn within<C>(d: &mut Decoder<'_>, context: &mut C, depth: u8) -> Result<Vec<Datum>, decode::Error> {
        let length = d.array()?.filter(|_| depth < DEPTH_MAX).ok_or_else(|| decode::Error::message("invalid array"))?;
        let item = |_| {
            let mut inner = d.clone();
            if (inner.array()?, inner.u32()?).1 != ARRAY {
                return d.decode_with(context);
            }
            inner.array()?;
            *d = inner;
            within(d, context, depth + 1).map(Datum::Array)
        };
        (0..length).map(item).collect()
    }
    within(d, context, 0)
}

impl Datum {
    pub(crate) fn count(count: usize) -> Datum {
        Datum::Integer(count as i64)
    }

    pub(crate) fn flag(is_set: bool) -> Datum {
        Datum::Integer(is_set.into())
    }

    pub(crate) fn bytes(bytes: &[u8]) -> Datum {
        Datum::Bytes(bytes.into())
    }

    pub(crate) fn optional(bytes: Option<&[u8]>) -> Datum {
        bytes.map_or(Datum::Null, Datum::bytes)
    }

    pub fn is_null(&self) -> bool {
        matches!(self, Datum::Null | Datum::NullArray)
    }

    /// Its size as the limit of a reply counts it, in bytes.
    pub fn memory_bytes(&self) -> u64 {
        self.size().counted(REPLY_ELEMENT_BYTES)
    }
}

/// The size of a result.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Encode, Decode)]
pub struct Size {
    /// A pair is one item.
    #[n(0)]
    pub(crate) items: u64,
    /// The strings and numbers. A pair has two.
    #[n(1)]
    elements: u64,
    /// With [`REPLY_ITEM_BYTES`] for each item. The digest depends on this number.
    #[n(2)]
    pub(crate) bytes: u64,
    /// The encoded result has at least this many bytes.
    #[n(3)]
    pub(crate) encoded_bytes_min: u64,
}

impl Size {
    fn item(elements: u64, bytes: usize, encoded_bytes_min: usize) -> Size {
        Size { items: 1, elements, bytes: REPLY_ITEM_BYTES + bytes as u64, encoded_bytes_min: encoded_bytes_min as u64 }
    }

    /// The size of a [`Datum::Bytes`] of this length.
    pub(crate) fn of_string(len: usize) -> Size {
        Size::item(1, len, VARIANT_BYTES + 1 + len)
    }

    fn of_all(items: &[impl Measured]) -> Size {
        items.iter().map(Measured::size).fold(Size::default(), Size::plus)
    }

    pub(crate) fn plus(self, other: Size) -> Size {
        Size {
            items: self.items.saturating_add(other.items),
            elements: self.elements.saturating_add(other.elements),
            bytes: self.bytes.saturating_add(other.bytes),
            encoded_bytes_min: self.encoded_bytes_min.saturating_add(other.encoded_bytes_min),
        }
    }

    /// The bytes that it uses of a limit in which an element counts `element_bytes`, which is at least [`REPLY_ITEM_BYTES`].
    pub(crate) fn counted(self, element_bytes: u64) -> u64 {
        self.bytes.saturating_add(self.elements.saturating_mul(element_bytes - REPLY_ITEM_BYTES))
    }
}

/// A result, or an item of one.
pub(crate) trait Measured {
    fn size(&self) -> Size;
}

impl Measured for Datum {
    fn size(&self) -> Size {
        match self {
            Datum::Ok | Datum::Null | Datum::NullArray | Datum::Integer(_) | Datum::Score(_) => {
                Size::item(1, 0, VARIANT_BYTES)
            }
            Datum::Bytes(bytes) => Size::of_string(bytes.len()),
            Datum::Array(items) => Size::of_all(items),
            Datum::Set(members) => Size::of_all(members),
            Datum::Map(pairs) | Datum::Fields(pairs) => Size::of_all(pairs),
            Datum::Scored(pairs) => Size::of_all(pairs),
            Datum::Omitted(size) => **size,
        }
    }
}

impl Measured for Blob {
    fn size(&self) -> Size {
        Size::item(1, self.len(), 1 + self.len())
    }
}

impl Measured for (Blob, Blob) {
    fn size(&self) -> Size {
        let len = self.0.len() + self.1.len();
        Size::item(2, len, 3 + len)
    }
}

impl Measured for (Blob, Score) {
    fn size(&self) -> Size {
        Size::item(2, self.0.len() + 8, 3 + self.0.len())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nested_arrays_are_decoded_up_to_a_depth() {
        let mut datum = Datum::Null;
        for depth in 1..=DEPTH_MAX + 1 {
            datum = Datum::Array(vec![Datum::Integer(1), datum, Datum::bytes(b"x")]);
            let decoded = minicbor::decode(&minicbor::to_vec(&datum).expect("encoded")).ok();
            assert_eq!(decoded, (depth <= DEPTH_MAX).then(|| datum.clone()));
        }
    }
}
