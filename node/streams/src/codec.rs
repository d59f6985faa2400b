//! The encoding of commands, outcomes and rows: one version byte, then minicbor arrays.
//!
//! ```text
//! proposal:  1 | [ at_ms, request or null, command, bytes_max, users_at if it is not 0 ]
//! outcome:   1 | [ 0, reply ] or [ 1, refusal ]
//! row value: 1 | the value
//! ```
//!
//! Array elements are identified by their index: a later version can append optional fields, which older versions ignore. A
//! command that must not be ignored gets a new number, which older versions refuse to decode.

use bytes::Bytes;
use minicbor::{Decode, Decoder, Encode, Encoder};
use xxhash_rust::xxh3::xxh3_64;

use crate::commands::{Command, Reply};
use crate::entry::{Entry, Fields};
use crate::entry_id::EntryId;
use crate::error::{DecodeError, Outcome};

/// The only version that this code reads and writes.
const VERSION: u8 = 1;
/// Approximate bytes of a proposal besides the entries and ids of its command.
const PROPOSAL_BYTES: usize = 96;
/// Bytes of most outcomes, at most.
const OUTCOME_BYTES: usize = 32;
/// Memory that is reserved for a proposal before it is encoded, at most.
const CAPACITY_MAX: usize = 64 << 10;

/// Identifies a request of a session, so that a retry is recognised.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct RequestId {
    /// The session's id, from [`OpenSession`](crate::OpenSession).
    #[n(0)]
    pub session: u64,
    /// The number of the request in its session, from 1. A retry has the number of the first attempt.
    #[n(1)]
    pub sequence: u64,
    /// All requests of the session with smaller sequences are finished and will not be retried. 0: none.
    #[n(2)]
    pub completed_below: u64,
}

/// An entry of the log: a command and everything else, besides the state, that determines its outcome.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Proposal {
    /// The leader's clock, in milliseconds since the Unix epoch. An earlier time than before does not set back the
    /// state's clock.
    pub at_ms: u64,
    /// Makes the command safe to retry. `None`: every attempt is applied.
    pub request: Option<RequestId>,
    pub command: Command,
    /// Maximum packed bytes of the returned entries, although at least one is returned; 0: no limit. Not part of the
    /// command, since a retry can come through a node with a different limit.
    pub bytes_max: u64,
    /// The log index of the last change of the users that was considered when the permission for the command was checked;
    /// 0: there was none.
    pub users_at: u64,
}

impl Proposal {
    pub fn encode(&self) -> Bytes {
        encode_proposal(self.at_ms, self.request, &self.command, self.bytes_max, self.users_at)
    }

    /// Decodes [`Proposal::encode`].
    pub fn decode(bytes: &Bytes) -> Result<Proposal, DecodeError> {
        Ok(decode_proposal(bytes)?.0)
    }
}

/// Encodes the [`Proposal`] with these fields.
pub fn encode_proposal(
    at_ms: u64,
    request: Option<RequestId>,
    command: &Command,
    bytes_max: u64,
    users_at: u64,
) -> Bytes {
    let mut bytes = Vec::with_capacity(command.byte_len().saturating_add(PROPOSAL_BYTES).min(CAPACITY_MAX));
    bytes.push(VERSION);
    let mut e = Encoder::new(Writer(bytes));
    let mut encode = || {
        e.array(4 + u64::from(users_at != 0))?.u64(at_ms)?.encode(request)?.encode(command)?.u64(bytes_max)?;
        if users_at != 0 { e.u64(users_at)?.ok() } else { Ok(()) }
    };
    let encoded = encode().is_ok();
    // Writing to a Vec cannot fail, and no `Encode` in this crate returns errors.
    debug_assert!(encoded);
    e.into_writer().0.into()
}

/// Returns the proposal and a hash of its command only: the attempts of one request can differ in time and limit, but
/// not in the command.
pub(crate) fn decode_proposal(bytes: &[u8]) -> Result<(Proposal, u64), DecodeError> {
    let body = body(bytes)?;
    let mut d = Decoder::new(body);
    let fields = definite_array(&mut d)?;
    if fields < 4 {
        return Err(DecodeError::Malformed { problem: "a proposal has four parts".to_owned() });
    }
    let at_ms = d.u64()?;
    let request = d.decode()?;
    let start = d.position();
    let command = d.decode()?;
    let fingerprint = xxh3_64(body.get(start..d.position()).unwrap_or_default());
    let bytes_max = d.u64()?;
    let users_at = if 4 < fields { d.u64()? } else { 0 };
    for _ in 5..fields {
        d.skip()?;
    }
    at_end(&d)?;
    Ok((Proposal { at_ms, request, command, bytes_max, users_at }, fingerprint))
}

impl Reply {
    /// Encodes the reply for other nodes.
    pub fn to_bytes(&self) -> Bytes {
        encode(self).into()
    }

    /// Decodes [`Reply::to_bytes`].
    pub fn from_bytes(bytes: &[u8]) -> Result<Reply, DecodeError> {
        decode(bytes)
    }
}

/// Encodes an outcome as sessions record it.
pub fn encode_outcome(outcome: &Outcome) -> Bytes {
    let results = if let Ok(Reply::Batched(batched)) = outcome { batched.results.len() } else { 0 };
    // The copy is one allocation of the exact size.
    Bytes::copy_from_slice(&encode_into(Vec::with_capacity(OUTCOME_BYTES * (2 + results)), outcome))
}

/// Decodes [`encode_outcome`].
pub fn decode_outcome(bytes: &[u8]) -> Result<Outcome, DecodeError> {
    decode(bytes)
}

/// Encodes an outcome and the entries it refers to, for other nodes.
pub fn encode_applied(outcome: &Outcome, entries: &[Option<Entry>]) -> Bytes {
    let payload = |entry: &Option<Entry>| entry.as_ref().map(|entry| (entry.id, entry.fields.clone()));
    encode(&(outcome, entries.iter().map(payload).collect::<Vec<_>>())).into()
}

/// Decodes [`encode_applied`].
pub fn decode_applied(bytes: &[u8]) -> Result<(Outcome, Vec<Option<Entry>>), DecodeError> {
    let (outcome, payloads): (Outcome, Vec<Option<(EntryId, Fields)>>) = decode(bytes)?;
    let entries = payloads.into_iter().map(|payload| payload.map(|(id, fields)| Entry { id, fields }));
    Ok((outcome, entries.collect()))
}

/// Encodes a value after the version byte.
pub(crate) fn encode<T: Encode<()>>(value: &T) -> Vec<u8> {
    encode_into(Vec::with_capacity(64), value)
}

/// Appends the version byte and the value.
pub(crate) fn encode_into<T: Encode<()>>(mut bytes: Vec<u8>, value: &T) -> Vec<u8> {
    bytes.push(VERSION);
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

/// LEB128 numbers and byte strings, for packed fields and blocks, which do not use minicbor.
pub(crate) mod varint {
    /// The number of bytes that [`put`] appends.
    pub(crate) fn len(number: usize) -> usize {
        (number | 1).ilog2() as usize / 7 + 1
    }

    pub(crate) fn put(out: &mut Vec<u8>, mut number: u64) {
        while number >= 0x80 {
            out.push(number as u8 | 0x80);
            number >>= 7;
        }
        out.push(number as u8);
    }

    /// Removes a number from the front. `None` if the bytes are incomplete or the number exceeds 2^64-1.
    pub(crate) fn take(rest: &mut &[u8]) -> Option<u64> {
        let mut number = 0u64;
        for shift in (0..64).step_by(7) {
            let (&byte, tail) = rest.split_first()?;
            *rest = tail;
            let bits = u64::from(byte & 0x7f);
            if (bits << shift) >> shift != bits {
                return None;
            }
            number |= bits << shift;
            if byte < 0x80 {
                return Some(number);
            }
        }
        None
    }

    /// Appends the length and the bytes.
    pub(crate) fn put_bytes(out: &mut Vec<u8>, bytes: &[u8]) {
        put(out, bytes.len() as u64);
        out.extend_from_slice(bytes);
    }

    /// Removes a length and that many bytes from the front.
    pub(crate) fn take_bytes<'a>(rest: &mut &'a [u8]) -> Option<&'a [u8]> {
        let length = usize::try_from(take(rest)?).ok()?;
        let (bytes, tail) = rest.split_at_checked(length)?;
        *rest = tail;
        Some(bytes)
    }
}
