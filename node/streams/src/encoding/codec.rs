//! The encoding of commands, outcomes and rows: one version byte, then minicbor arrays.
//!
//! Array elements are identified by their index: a later version can append optional fields, which older versions ignore. A
//! command that must not be ignored gets a new number, which older versions refuse to decode.

use minicbor::{Decode, Decoder, Encode, Encoder};

/// The only version that this code reads and writes.
const VERSION: u8 = 1;

/// Why bytes cannot be decoded.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    /// There is no version byte.
    #[error("no bytes")]
    Empty,
    /// The version byte is unknown to this version.
    #[error("unknown format version {version}")]
    UnknownVersion { version: u8 },
    /// The bytes do not follow the format.
    #[error("malformed: {problem}")]
    Malformed {
        /// A description for people.
        problem: String,
    },
}

impl From<minicbor::decode::Error> for DecodeError {
    fn from(error: minicbor::decode::Error) -> Self {
        DecodeError::Malformed { problem: error.to_string() }
    }
}

impl DecodeError {
    pub(crate) fn malformed(problem: impl Into<String>) -> DecodeError {
        DecodeError::Malformed { problem: problem.into() }
    }
}

/// Encodes a value after the version byte.
pub(crate) fn encode<T: Encode<()>>(value: &T) -> Vec<u8> {
    encode_into(Vec::with_capacity(64), value)
}

/// Appends the version byte and the value.
pub(crate) fn encode_into<T: Encode<()>>(mut bytes: Vec<u8>, value: &T) -> Vec<u8> {
    bytes.push(VERSION);
    encode_body(bytes, value)
}

/// Appends the value without the version byte. Use this instead of `minicbor::to_vec`, whose writer would make the
/// compiler generate the encoders of all types once more.
pub(crate) fn encode_body<T: Encode<()>>(bytes: Vec<u8>, value: &T) -> Vec<u8> {
    let mut e = Encoder::new(Writer(bytes));
    let encoded = e.encode(value).is_ok();
    // Writing to a Vec cannot fail, and no `Encode` in this crate returns errors.
    debug_assert!(encoded);
    e.into_writer().0
}

/// minicbor's own writer for a `Vec` is not inlined, so it calls `memcpy` for every single byte.
struct Writer(Vec<u8>);

impl minicbor::encode::Write for Writer {
    type Error = std::convert::Infallible;

    #[inline]
    fn write_all(&mut self, bytes: &[u8]) -> Result<(), Self::Error> {
        self.0.extend_from_slice(bytes);
        Ok(())
    }
}

/// Decodes [`encode`]. Remaining bytes are an error.
pub(crate) fn decode<'b, T: Decode<'b, ()>>(bytes: &'b [u8]) -> Result<T, DecodeError> {
    let mut d = Decoder::new(body(bytes)?);
    let value = d.decode()?;
    at_end(&d)?;
    Ok(value)
}

pub(crate) fn body(bytes: &[u8]) -> Result<&[u8], DecodeError> {
    match bytes.split_first() {
        None => Err(DecodeError::Empty),
        Some((&VERSION, body)) => Ok(body),
        Some((&version, _)) => Err(DecodeError::UnknownVersion { version }),
    }
}

pub(crate) fn definite_array(d: &mut Decoder<'_>) -> Result<u64, DecodeError> {
    d.array()?.ok_or_else(|| DecodeError::Malformed { problem: "array of unknown length".to_owned() })
}

pub(crate) fn at_end(d: &Decoder<'_>) -> Result<(), DecodeError> {
    if d.position() == d.input().len() {
        return Ok(());
    }
    Err(DecodeError::Malformed { problem: "unexpected bytes at the end".to_owned() })
}

/// A `bool` that was added to an existing type. False is encoded as an absent field, so that the values of earlier versions keep their
/// bytes, and with them their digests and fingerprints.
pub(crate) mod flag {
    use minicbor::decode::{Decoder, Error as DecodeError};
    use minicbor::encode::{Encoder, Error as EncodeError, Write};

    pub(crate) fn encode<C, W: Write>(flag: &bool, e: &mut Encoder<W>, _: &mut C) -> Result<(), EncodeError<W::Error>> {
        if *flag { e.bool(true)?.ok() } else { e.null()?.ok() }
    }

    pub(crate) fn decode<C>(d: &mut Decoder<'_>, context: &mut C) -> Result<bool, DecodeError> {
        Ok(d.decode_with::<C, Option<bool>>(context)? == Some(true))
    }

    /// The value of an absent field.
    pub(crate) fn nil() -> Option<bool> {
        Some(false)
    }

    /// Whether the field can be omitted at the end.
    pub(crate) fn is_nil(flag: &bool) -> bool {
        !flag
    }
}

/// 128-bit numbers as 16 bytes, big-endian: CBOR has no such integers.
pub(crate) mod wide {
    use minicbor::decode::{Decoder, Error as DecodeError};
    use minicbor::encode::{Encoder, Error as EncodeError, Write};

    pub(crate) fn encode<C, W: Write>(
        number: &u128,
        e: &mut Encoder<W>,
        _: &mut C,
    ) -> Result<(), EncodeError<W::Error>> {
        e.bytes(&number.to_be_bytes())?.ok()
    }

    pub(crate) fn decode<C>(d: &mut Decoder<'_>, _: &mut C) -> Result<u128, DecodeError> {
        let bytes = d.bytes()?.try_into().map_err(|_| DecodeError::message("a 128-bit number has 16 bytes"))?;
        Ok(u128::from_be_bytes(bytes))
    }
}

/// Optional 128-bit numbers.
pub(crate) mod wide_option {
    use minicbor::data::Type;
    use minicbor::decode::{Decoder, Error as DecodeError};
    use minicbor::encode::{Encoder, Error as EncodeError, Write};

    pub(crate) fn encode<C, W: Write>(
        number: &Option<u128>,
        e: &mut Encoder<W>,
        context: &mut C,
    ) -> Result<(), EncodeError<W::Error>> {
        match number {
            Some(number) => super::wide::encode(number, e, context),
            None => e.null()?.ok(),
        }
    }

    pub(crate) fn decode<C>(d: &mut Decoder<'_>, context: &mut C) -> Result<Option<u128>, DecodeError> {
        if d.datatype()? == Type::Null {
            return d.null().map(|()| None);
        }
        super::wide::decode(d, context).map(Some)
    }

    /// The value of an absent field.
    pub(crate) fn nil() -> Option<Option<u128>> {
        Some(None)
    }

    /// Whether the field can be omitted at the end.
    pub(crate) fn is_nil(number: &Option<u128>) -> bool {
        number.is_none()
    }
}
