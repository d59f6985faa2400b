//! The result of a command on strings, hashes, lists, sets, sorted sets or keys.

use minicbor::{Decode, Decoder, Encode, decode};

use super::blob::Blob;
use super::number::Score;
use crate::limits::REPLY_ITEM_BYTES;

/// No command nests arrays more deeply.
const DEPTH_MAX: u8 = 4;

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

    /// The number of its items, and its size as [`REPLY_BYTES_MAX`](crate::limits::REPLY_BYTES_MAX) counts it.
    pub fn size(&self) -> (u64, u64) {
        let total = |sizes: &mut dyn Iterator<Item = usize>| {
            sizes.fold((0, 0), |(items, bytes), size| (items + 1, bytes + REPLY_ITEM_BYTES + size as u64))
        };
        match self {
            Datum::Ok | Datum::Null | Datum::NullArray | Datum::Integer(_) | Datum::Score(_) => (1, REPLY_ITEM_BYTES),
            Datum::Bytes(bytes) => (1, REPLY_ITEM_BYTES + bytes.len() as u64),
            Datum::Array(items) => items.iter().map(Datum::size).fold((0, 0), |a, b| (a.0 + b.0, a.1 + b.1)),
            Datum::Set(members) => total(&mut members.iter().map(|member| member.len())),
            Datum::Map(pairs) | Datum::Fields(pairs) => total(&mut pairs.iter().map(|(a, b)| a.len() + b.len())),
            Datum::Scored(pairs) => total(&mut pairs.iter().map(|(member, _)| member.len() + 8)),
        }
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
