//! Applies the entries of the log to the state.

use bytes::Bytes;

use super::apply::Context;
use super::proposal::{Proposal, decode_outcome, decode_proposal, encode_outcome};
use crate::cluster::sessions::{Admission, KeyLimit};
use crate::commands::{Answer, Batched, Command, Outcome, Pipelined, Reply, ValuesWritten};
use crate::encoding::block::{BlockError, Blocks};
use crate::encoding::codec::DecodeError;
use crate::encoding::digest::{self, Summary};
use crate::limits::RECORDED_BYTES_MAX;
use crate::state::State;
use crate::types::change::Change;
use crate::types::cluster_limits::ClusterLimit;
use crate::types::datum::Measured;
use crate::types::entry::Entry;
use crate::types::refusal::Refusal;
use crate::types::rules::Rules;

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

/// Returns true if a repeated request is applied again instead of returning this outcome. A command that has found nothing has
/// changed nothing, and a caller that continues to wait with the same request must not get that outcome.
fn is_recorded_later(command: &Command, outcome: &Outcome) -> bool {
    command.found_nothing(outcome)
        || matches!(outcome, Err(Refusal::Offloaded(_)))
        || matches!(outcome, Ok(Reply::Delivered(_))) && crate::mutant!(DeliveriesNotRecorded)
}

/// Returns true if a full stream has refused a command, or a batch has changed nothing for that reason. The client repeats such a request
/// with the same key.
fn only_lacked_room(outcome: &Outcome, rules: Rules) -> bool {
    let is_full = |outcome: &Outcome| matches!(outcome, Err(Refusal::StreamFull { .. }));
    match outcome {
        Ok(Reply::Batched(Batched { results })) if Rules::V0_6 <= rules => {
            results.iter().all(|result| matches!(result, Err(_) | Ok(Reply::Answer(_)))) && results.iter().any(is_full)
        }
        outcome => is_full(outcome),
    }
}

/// The values and the replies of scripts in an outcome have at least this many bytes when they are encoded.
fn encoded_bytes_min(outcome: &Outcome) -> usize {
    match outcome {
        Ok(Reply::ScriptRun(run)) => run.reply.len(),
        Ok(Reply::ValuesWritten(ValuesWritten(result)) | Reply::Answer(Answer::Values(result))) => {
            result.size().encoded_bytes_min as usize
        }
        Ok(Reply::Batched(Batched { results }) | Reply::Pipelined(Pipelined { results })) => {
            results.iter().map(encoded_bytes_min).sum()
        }
        _ => 0,
    }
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

    /// An outcome as a session records it. From the rules of 0.4.0 on, one of more than `bytes_max` bytes is replaced by a refusal.
    #[inline]
    pub(crate) fn recorded(&self, outcome: &Outcome, bytes_max: usize) -> Bytes {
        let is_too_large = |bytes: usize| bytes_max < bytes && Rules::V0_4 <= self.rules();
        // An outcome with an omitted result never passes the first check.
        let encoded = (!is_too_large(encoded_bytes_min(outcome))).then(|| encode_outcome(outcome));
        let encoded = encoded.filter(|encoded| !is_too_large(encoded.len()));
        encoded.unwrap_or_else(|| encode_outcome(&Err(Refusal::ReplyNotKept)))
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
            Some(request) if request.is_key() && Rules::V0_5 <= self.rules() => {
                let bytes_max = self.limits().get(ClusterLimit::RequestKeys);
                let limit = KeyLimit { bytes_max, is_shared: self.users.has_named_users(), rules: self.rules() };
                self.sessions.admit_key(request, fingerprint, self.meta.clock_ms, limit)
            }
            Some(request) => self.sessions.admit(request, fingerprint, self.meta.clock_ms),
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
                // Under earlier rules, sessions record every outcome.
                if !serve && Rules::V0_4 <= context.state.rules() {
                    context.budget.omit_large_results();
                }
                let outcome = command.run_request(&mut context)?;
                let offset = self.time_offset();
                self.keyspace.update_timers(&mut self.timers, now_ms, offset, changes);
                if outcome.is_err() {
                    // A key that has expired is deleted even so.
                    changes.retain(|change| matches!(change, Change::StreamDeleted { .. } | Change::Published(_)));
                }
                if let Some(request) = request
                    && !is_recorded_later(&command, &outcome)
                    && !(request.is_key() && only_lacked_room(&outcome, self.rules()))
                {
                    let recorded = self.recorded(&outcome, RECORDED_BYTES_MAX);
                    if !request.is_key() {
                        self.sessions.record(request, fingerprint, recorded);
                    } else if self.sessions.record_key(request, fingerprint, &recorded, index, now_ms, self.rules()) {
                        self.sessions.schedule(&mut self.timers, now_ms);
                    }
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
