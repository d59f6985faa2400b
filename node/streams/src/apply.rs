//! Applies the entries of the Raft log to the state. Every change of the state begins here.
//!
//! An entry holds a [`Proposal`]: a command, the leader's time, and perhaps the id of the client's request. It takes four steps:
//!
//! 1. The state's clock advances to the leader's time.
//! 2. The request is admitted. If it has been applied before, it gets its recorded outcome.
//! 3. Otherwise the command runs, and its outcome is recorded for retries.
//! 4. The entry and its outcome are added to the digest, by which the replicas compare their states.

use std::time::Duration;

use bytes::Bytes;

use crate::cluster::sessions::Admission;
use crate::commands::common::apply::Context;
use crate::commands::{Applied, ApplyError, Decoded, Proposal, StoredEntries, decode_outcome};
use crate::encoding::block::{BlockError, Blocks};
use crate::encoding::digest::{self, Summary};
use crate::state::State;
use crate::types::change::Change;
use crate::types::refusal::Refusal;

/// Bytes of rows that a checkpoint writes per command, besides those of the command and its outcome: heads, keys and
/// others.
const DIRTY_OVERHEAD: u64 = 64;

impl State {
    /// Applies the proposal at log index `index`, which must be greater than the previous one. If `has_client` is set, a client of
    /// this node waits for the result, which then also has the fields of the returned entries ([`Applied::entries`]).
    ///
    /// After an error, the state may be partly changed and must not be used again.
    pub fn apply(
        &mut self,
        index: u64,
        proposal: &Bytes,
        blocks: &dyn Blocks,
        has_client: bool,
    ) -> Result<Applied, ApplyError> {
        let mut applied = self.apply_decoded(index, Decoded::new(proposal)?, blocks, has_client)?;
        applied.read_stored(blocks)?;
        Ok(applied)
    }

    /// Applies a proposal that is decoded already, like [`State::apply`]. With `has_client`, the caller must complete the result with
    /// [`Applied::read_stored`], for which it needs no state.
    pub fn apply_decoded(
        &mut self,
        index: u64,
        decoded: Decoded,
        blocks: &dyn Blocks,
        has_client: bool,
    ) -> Result<Applied, ApplyError> {
        let Decoded { bytes, proposal, mut fingerprint } = decoded;
        let command = &proposal.command;
        if proposal.request.is_some()
            && let Some(sent) = command.without_declarers()
        {
            fingerprint = sent.fingerprint();
        }
        if let Some(request) = proposal.request.filter(|request| request.is_key()) {
            fingerprint = self.key_fingerprint(request, command, fingerprint);
        }
        debug_assert!(
            self.meta.applied < index || crate::mutant!(AppliesTwice),
            "entry {index} is applied after entry {}",
            self.meta.applied
        );
        let at_ms = proposal.at_ms + u64::from(has_client && crate::mutant!(NodeLocalTime));
        self.meta.clock_ms = self.meta.clock_ms.max(at_ms);
        self.peak_value_bytes = self.peak_value_memory();

        let mut changes = Vec::new();
        let mut entries = Vec::new();
        let mut stored = Vec::new();
        let mut repeated = false;
        // A command is refused if an entry of its reply is offloaded. So all replicas must look for these entries, even without a client.
        let reads_entries = has_client || command.may_need_segments(self);
        let outcome = match self.admit_proposal(&proposal, fingerprint) {
            Admission::New => {
                let now_ms = self.meta.clock_ms;
                let mut context = Context::new(self, index, now_ms, blocks, &mut changes, proposal.bytes_max);
                if reads_entries {
                    context.payloads = Some(&mut entries);
                    context.stored = Some(&mut stored);
                }
                if !has_client && context.state.rule_set().limits_records {
                    context.budget.omit_large_results();
                }
                let outcome = command.run_request(&mut context)?;
                self.keyspace.settle_quotas();
                let offset = self.time_offset();
                self.keyspace.update_timers(&mut self.timers, now_ms, offset, &mut changes);
                if outcome.is_err() {
                    // A refused command has no effect, except that it deletes its expired keys.
                    changes.retain(|change| matches!(change, Change::StreamDeleted { .. } | Change::Published(_)));
                }
                if let Some(request) = proposal.request {
                    self.record_request(request, fingerprint, command, &outcome, index);
                }
                outcome
            }
            Admission::Repeated(recorded) => {
                // The record has only the ids of the entries in the reply, so their fields are read again.
                let outcome = decode_outcome(&recorded)?;
                let read = match &outcome {
                    Ok(reply) if reads_entries => {
                        command.collect_payloads(reply, self, blocks, &mut entries, Some(&mut stored))
                    }
                    _ => Ok(()),
                };
                match read {
                    Ok(()) => {
                        repeated = true;
                        outcome
                    }
                    Err(BlockError::Offloaded(segment)) => Err(Refusal::Offloaded(segment)),
                    Err(error) => return Err(error.into()),
                }
            }
            Admission::Refused(refusal) => Err(refusal),
        };

        match &outcome {
            Ok(reply) if has_client => {
                debug_assert_eq!(
                    entries.len(),
                    command.payloads(reply),
                    "the payloads do not match the ids of the reply"
                );
            }
            _ => {
                entries.clear();
                stored.clear();
            }
        }
        let stored =
            if stored.is_empty() { None } else { Some(Box::new(StoredEntries { entries: stored, hold: None })) };
        self.keyspace.check_invariants();

        let mut summary = Summary::new();
        command.summarize_outcome(&outcome, &mut summary);
        self.meta.digest = digest::chain(self.meta.digest, index, &bytes, &summary);
        self.meta.applied = index;
        self.command_bytes += (bytes.len() + summary.len()) as u64 + DIRTY_OVERHEAD;

        Ok(Applied { index, outcome, repeated, entries, stored, changes, work_time: Duration::ZERO })
    }

    /// Decides whether the command runs. A refusal here is not recorded, so the same request can succeed later.
    #[inline]
    fn admit_proposal(&mut self, proposal: &Proposal, fingerprint: u64) -> Admission {
        // This comes first, because a retry must get its outcome even if the command would be refused now.
        if let Some(request) = proposal.request {
            let admission = self.admit_request(request, fingerprint);
            if !matches!(admission, Admission::New) {
                return admission;
            }
        }
        if let Some(refusal) = self.refusal_by_hold(&proposal.command)
            && !crate::mutant!(WritesInFlightPassHold)
        {
            return Admission::Refused(refusal);
        }
        // The users have changed since the client's node checked the permission, so that node must check it again.
        if proposal.command.needs_permission() && proposal.users_at != self.users.changed_at() {
            return Admission::Refused(Refusal::UsersChanged { changed_at: self.users.changed_at() });
        }
        Admission::New
    }
}
