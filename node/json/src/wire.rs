//! The top level of an encoded message.
//!
//! A `DynamicMessage` takes some 700 bytes, so a tree of them would take a hundred times the size of a long list of ids. The
//! conversions therefore build one only for the scalars of one message at a time.

use bytes::{Buf, Bytes};
use prost::encoding::{DecodeContext, WireType, decode_key, decode_varint, encode_key, encode_varint, skip_field};

use crate::invalid::Invalid;

/// One field, or one element of a list.
pub(crate) struct Part {
    pub(crate) number: u32,
    /// With its number and its length.
    pub(crate) encoded: Bytes,
}

impl Part {
    /// The encoded message in this part.
    pub(crate) fn content(&self) -> Result<Bytes, Invalid> {
        let mut content = self.encoded.clone();
        let (_, wire_type) = decode_key(&mut content).map_err(Invalid::new)?;
        prost::encoding::check_wire_type(WireType::LengthDelimited, wire_type).map_err(Invalid::new)?;
        decode_varint(&mut content).map_err(Invalid::new)?;
        Ok(content)
    }
}

pub(crate) fn parts(mut message: Bytes) -> impl Iterator<Item = Result<Part, Invalid>> {
    std::iter::from_fn(move || {
        let mut rest = Some(&message[..]).filter(|rest| !rest.is_empty())?;
        let skipped = decode_key(&mut rest).and_then(|(number, wire_type)| {
            skip_field(wire_type, number, &mut rest, DecodeContext::default()).map(|()| number)
        });
        let length = if skipped.is_ok() { message.len() - rest.remaining() } else { message.len() };
        let encoded = message.split_to(length);
        Some(skipped.map(|number| Part { number, encoded }).map_err(Invalid::new))
    })
}

/// Appends a field whose value is an encoded message.
pub(crate) fn put_message(number: u32, message: &[u8], out: &mut Vec<u8>) {
    encode_key(number, WireType::LengthDelimited, out);
    encode_varint(message.len() as u64, out);
    out.extend_from_slice(message);
}
