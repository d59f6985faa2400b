//! Applies the entries of the log to the state.

use bytes::Bytes;

use super::apply::Context;
use super::proposal::{Proposal, decode_outcome, decode_proposal};
use crate::cluster::sessions::Admission;
use crate::commands::Outcome;
use crate::encoding::block::{BlockError, Blocks};
use crate::encoding::codec::DecodeError;
use crate::encoding::digest::{self, Summary};
use crate::state::State;
use crate::types::change::Change;
use crate::types::entry::Entry;
use crate::types::refusal::Refusal;

/// Bytes of rows that a checkpoint writes per command, besides those of the command and its outcome: heads, keys and
/// others.
const DIRTY_OVERHEAD: u64 = 64;

/// A proposal with its bytes, for a caller that examines the command before it is applied.
#[derive(Debug, Clone)]
pub struct Decoded {
    bytes: Bytes,
    proposal: Proposal,
    /// A hash of the command.
    fingerprint: u64,
}

impl Decoded {
    /// Fails if the bytes are damaged, or of a later version.
    pub fn new(bytes: &Bytes) -> Result<Decoded, ApplyError> {
        let (proposal, fingerprint) = decode_proposal(bytes)?;
        Ok(Decoded { bytes: bytes.clone(), proposal, fingerprint })
    }

    /// Encodes a proposal. `command_bytes` is the [`byte_len`](Command::byte_len) of its command.
    pub fn encode(proposal: Proposal, command_bytes: usize) -> Decoded {
        let bytes = proposal.encode_sized(command_bytes);
        let fingerprint = proposal.fingerprint_in(&bytes);
        debug_assert_eq!(
            decode_proposal(&bytes),
            Ok((proposal.clone(), fingerprint)),
            "followers would apply another command"
        );
        Decoded { bytes, proposal, fingerprint }
    }

    pub fn bytes(&self) -> &Bytes {
        &self.bytes
    }

    pub fn proposal(&self) -> &Proposal {
        &self.proposal
    }
}

/// The result of applying a proposal.
#[derive(Debug, Clone)]
pub struct Applied {
    /// The log index of the proposal.
    pub index: u64,
    /// Equal on every replica, except that very large results are [omitted](crate::Datum::Omitted) where no client waits.
    pub outcome: Outcome,
    /// The outcome is the recorded one of an earlier attempt; nothing was applied now.
    pub repeated: bool,
    /// The payloads of the ids in the reply, in the same order; `None` for an entry that was deleted. Only if
    /// requested, and only for group reads, queries, claims and auto-claims without `ids_only`, and batches of these.
    pub entries: Vec<Option<Entry>>,
    /// Events for waiting readers and subscribers. A repeated command has none, and a refused one only those of expired keys.
    pub changes: Vec<Change>,
}

/// Why this replica cannot continue. Never a refusal, since other replicas may have applied the command. The state may
/// be partly changed and must not be used again.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ApplyError {
    /// The log contains a command that this version cannot decode.
    #[error("cannot decode the command: {0}")]
    Undecodable(#[from] DecodeError),
    /// A block that the command needs cannot be read.
    #[error(transparent)]
    Block(#[from] BlockError),
}

impl State {
    /// Applies the proposal at log index `index`, which must be greater than the previous one. If `serve` is set, also
    /// returns the payloads of the reply ([`Applied::entries`]), which only a node with a waiting client needs.
    ///
    /// After an error, the state may be partly changed and must not be used again.
    pub fn apply(
        &mut self,
        index: u64,
        proposal: &Bytes,
        blocks: &dyn Blocks,
        serve: bool,
    ) -> Result<Applied, ApplyError> {
        self.apply_decoded(index, Decoded::new(proposal)?, blocks, serve)
    }

    /// Applies a proposal that is decoded already. See [`State::apply`].
    pub fn apply_decoded(
        &mut self,
        index: u64,
        decoded: Decoded,
        blocks: &dyn Blocks,
        serve: bool,
    ) -> Result<Applied, ApplyError> {
        let Decoded { bytes, proposal: Proposal { at_ms, request, command, bytes_max, users_at }, fingerprint } =
            decoded;
        debug_assert!(
            self.meta.applied < index || crate::mutant!(AppliesTwice),
            "entry {index} is applied after entry {}",
            self.meta.applied
        );
        let at_ms = at_ms + u64::from(serve && crate::mutant!(NodeLocalTime));
        self.meta.clock_ms = self.meta.clock_ms.max(at_ms);

        let mut admission = match request {
            Some(request) => self.admit_request(request, fingerprint),
            None => Admission::New,
        };
        self.peak_value_bytes = self.peak_value_memory();
        let mut changes = Vec::new();
        let mut entries = Vec::new();
        // Whether a payload is offloaded is part of the outcome, so all replicas must look for it.
        let collects = serve || command.may_need_segments(self);
        // Not recorded, like a refusal before the log. A retry of an earlier request still gets its outcome.
        if matches!(admission, Admission::New)
            && let Some(refusal) = self.refusal_by_hold(&command)
            && !crate::mutant!(WritesInFlightPassHold)
        {
            admission = Admission::Refused(refusal);
        }
        let (outcome, repeated) = match admission {
            // Not recorded: the request is repeated after another check.
            Admission::New if command.needs_permission() && users_at != self.users.changed_at() => {
                (Err(Refusal::UsersChanged { changed_at: self.users.changed_at() }), false)
            }
            Admission::New => {
                let now_ms = self.meta.clock_ms;
                let changes = &mut changes;
                let mut context = Context::new(self, index, now_ms, blocks, changes, bytes_max);
                context.payloads = collects.then_some(&mut entries);
                if !serve && context.state.rule_set().limits_records {
                    context.budget.omit_large_results();
                }
                let outcome = command.run_request(&mut context)?;
                let offset = self.time_offset();
                self.keyspace.update_timers(&mut self.timers, now_ms, offset, changes);
                if outcome.is_err() {
                    // A key that has expired is deleted even so.
                    changes.retain(|change| matches!(change, Change::StreamDeleted { .. } | Change::Published(_)));
                }
                if let Some(request) = request {
                    self.record_request(request, fingerprint, &command, &outcome, index);
                }
                (outcome, false)
            }
            Admission::Repeated(encoded) => {
                let outcome = decode_outcome(&encoded)?;
                let reply = outcome.as_ref().ok().filter(|_| collects);
                match reply.map_or(Ok(()), |reply| command.collect_payloads(reply, self, blocks, &mut entries)) {
                    Err(BlockError::Offloaded(segment)) => (Err(Refusal::Offloaded(segment)), false),
                    collected => collected.map(|()| (outcome, true))?,
                }
            }
            Admission::Refused(refusal) => (Err(refusal), false),
        };

        if !serve || outcome.is_err() {
            entries.clear();
        }
        self.keyspace.check_invariants();
        debug_assert_eq!(
            entries.len(),
            outcome.as_ref().ok().filter(|_| serve).map_or(0, |reply| command.payloads(reply)),
            "the payloads do not match the ids of the reply"
        );

        let mut summary = Summary::new();
        command.summarize_outcome(&outcome, &mut summary);
        self.meta.digest = digest::chain(self.meta.digest, index, &bytes, &summary);
        self.meta.applied = index;
        self.command_bytes += (bytes.len() + summary.len()) as u64 + DIRTY_OVERHEAD;

        Ok(Applied { index, outcome, repeated, entries, changes })
    }
}
