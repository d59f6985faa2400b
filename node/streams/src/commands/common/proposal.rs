//! Proposals and outcomes, and their encoding.
//!
//! ```text
//! proposal:  1 | [ at_ms, request or null, command, bytes_max, users_at if it is not 0 ]
//! outcome:   1 | [ 0, reply ] or [ 1, refusal ]
//! ```

use std::fmt::Write as _;

use bytes::Bytes;
use minicbor::{Decoder, Encode, Encoder, encode};
use xxhash_rust::xxh3::xxh3_64;

use super::parts::Part;
use crate::cluster::sessions::RequestId;
use crate::commands::values::encoded_len;
use crate::commands::{Batched, Command, Outcome, Pipelined, Reply};
use crate::encoding::codec::{self, DecodeError, at_end, body, decode, definite_array, encode_into};
use crate::types::entry::{Entry, Fields};
use crate::types::entry_id::EntryId;

/// Approximate bytes of a proposal besides the entries and ids of its command.
const PROPOSAL_BYTES: usize = 96;
/// Bytes of most outcomes, at most.
const OUTCOME_BYTES: usize = 32;
/// Memory that is reserved for a proposal before it is encoded, at most.
const CAPACITY_MAX: usize = 64 << 10;

/// A log entry: a command and everything else, besides the state, that determines its outcome.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Proposal {
    /// The new time of the state's clock, in milliseconds. An earlier time than before does not set it back.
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

    /// Encodes a proposal whose command has the [`byte_len`](Command::byte_len) `bytes`.
    pub(super) fn encode_sized(&self, bytes: usize) -> Bytes {
        let Proposal { at_ms, request, ref command, bytes_max, users_at } = *self;
        encode_into(
            Vec::with_capacity(bytes + PROPOSAL_BYTES),
            &ProposalRef { at_ms, request, command, bytes_max, users_at },
        )
        .into()
    }

    /// The hash that [`decode_proposal`] returns for `encoded`, the encoding of this proposal.
    pub(super) fn fingerprint_in(&self, encoded: &[u8]) -> u64 {
        // The version and the length of the array take a byte each.
        let start = 2 + encoded_len(self.at_ms) + encoded_len(self.request);
        let after = encoded_len(self.bytes_max) + if self.users_at == 0 { 0 } else { encoded_len(self.users_at) };
        xxh3_64(encoded.get(start..encoded.len().saturating_sub(after)).unwrap_or_default())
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
    let bytes = Vec::with_capacity(command.byte_len().saturating_add(PROPOSAL_BYTES).min(CAPACITY_MAX));
    encode_into(bytes, &ProposalRef { at_ms, request, command, bytes_max, users_at }).into()
}

/// A [`Proposal`] that borrows its command.
struct ProposalRef<'a> {
    at_ms: u64,
    request: Option<RequestId>,
    command: &'a Command,
    bytes_max: u64,
    users_at: u64,
}

impl Encode<()> for ProposalRef<'_> {
    fn encode<W: encode::Write>(&self, e: &mut Encoder<W>, (): &mut ()) -> Result<(), encode::Error<W::Error>> {
        let ProposalRef { at_ms, request, command, bytes_max, users_at } = *self;
        e.array(4 + u64::from(users_at != 0))?.u64(at_ms)?.encode(request)?.encode(command)?.u64(bytes_max)?;
        if users_at != 0 { e.u64(users_at)?.ok() } else { Ok(()) }
    }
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
        codec::encode(self).into()
    }

    /// Decodes [`Reply::to_bytes`].
    pub fn from_bytes(bytes: &[u8]) -> Result<Reply, DecodeError> {
        decode(bytes)
    }
}

/// Encodes an outcome as sessions record it.
pub fn encode_outcome(outcome: &Outcome) -> Bytes {
    let results = match outcome {
        Ok(Reply::Batched(Batched { results }) | Reply::Pipelined(Pipelined { results })) => results.len(),
        _ => 0,
    };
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
    codec::encode(&(outcome, entries.iter().map(payload).collect::<Vec<_>>())).into()
}

/// Decodes [`encode_applied`].
pub fn decode_applied(bytes: &[u8]) -> Result<(Outcome, Vec<Option<Entry>>), DecodeError> {
    let (outcome, payloads): (Outcome, Vec<Option<(EntryId, Fields)>>) = decode(bytes)?;
    let entries = payloads.into_iter().map(|payload| payload.map(|(id, fields)| Entry { id, fields }));
    Ok((outcome, entries.collect()))
}

/// Describes a proposal in one line.
pub fn describe_proposal(proposal: &Bytes) -> Result<String, DecodeError> {
    if let Some(Part { number, count, bytes }) = Part::decode(proposal) {
        return Ok(format!("part {} of {count} of a command, {} bytes", u64::from(number) + 1, bytes.len()));
    }
    let Proposal { at_ms, request, command, bytes_max, users_at } = Proposal::decode(proposal)?;
    let mut text = format!("at_ms={at_ms}");
    if let Some(request) = request {
        let _ = write!(text, " session={} sequence={}", request.session, request.sequence);
        let _ = write!(text, " completed_below={}", request.completed_below);
    }
    if users_at != 0 {
        let _ = write!(text, " users_at={users_at}");
    }
    let _ = write!(text, " bytes_max={bytes_max} {command:?}");
    Ok(text)
}
