//! Applies each request once: a session or a request key records its outcome for a repetition.

use bytes::Bytes;

use super::proposal::encode_outcome;
use crate::cluster::sessions::{Admission, KeyLimit, RequestId};
use crate::commands::{Answer, Batched, Command, Outcome, Pipelined, Reply, ValuesWritten};
use crate::limits::RECORDED_BYTES_MAX;
use crate::state::State;
use crate::types::cluster_limits::ClusterLimit;
use crate::types::datum::Measured;
use crate::types::refusal::Refusal;

impl State {
    /// Decides whether a request is new. `fingerprint` is the hash of its command.
    #[inline]
    pub(crate) fn admit_request(&mut self, request: RequestId, fingerprint: u64) -> Admission {
        if request.is_key() {
            (self.rule_set().admit_key)(self, request, fingerprint)
        } else {
            self.sessions.admit(request, fingerprint, self.meta.clock_ms)
        }
    }

    /// The same for a request with a key.
    pub(crate) fn admit_key(&mut self, request: RequestId, fingerprint: u64) -> Admission {
        let bytes_max = self.limits().get(ClusterLimit::RequestKeys);
        let limit = KeyLimit { bytes_max, is_shared: self.users.has_named_users() };
        self.sessions.admit_key(request, fingerprint, self.meta.clock_ms, limit)
    }

    /// Records the outcome that a new request has had at the log index `index`, unless a repetition must be applied again.
    #[inline]
    pub(crate) fn record_request(
        &mut self,
        request: RequestId,
        fingerprint: u64,
        command: &Command,
        outcome: &Outcome,
        index: u64,
    ) {
        if is_recorded_later(command, outcome) {
            return;
        }
        if request.is_key() {
            (self.rule_set().record_key)(self, request, fingerprint, outcome, index);
        } else {
            self.sessions.record(request, fingerprint, self.recorded(outcome, RECORDED_BYTES_MAX));
        }
    }

    /// The same for a request with a key.
    pub(crate) fn record_key(&mut self, request: RequestId, fingerprint: u64, outcome: &Outcome, index: u64) {
        if !only_lacked_room(outcome) {
            self.store_key(request, fingerprint, outcome, index);
        }
    }

    pub(crate) fn store_key(&mut self, request: RequestId, fingerprint: u64, outcome: &Outcome, index: u64) {
        let (recorded, now_ms) = (self.recorded(outcome, RECORDED_BYTES_MAX), self.meta.clock_ms);
        if self.sessions.record_key(request, fingerprint, &recorded, index, now_ms) {
            self.sessions.schedule(&mut self.timers, now_ms);
        }
    }

    /// An outcome as a session records it. One of more than `bytes_max` bytes is replaced by a refusal.
    #[inline]
    pub(crate) fn recorded(&self, outcome: &Outcome, bytes_max: usize) -> Bytes {
        let is_too_large = |bytes: usize| bytes_max < bytes && self.rule_set().limits_records;
        // An outcome with an omitted result never passes the first check.
        let encoded = (!is_too_large(encoded_bytes_min(outcome))).then(|| encode_outcome(outcome));
        let encoded = encoded.filter(|encoded| !is_too_large(encoded.len()));
        encoded.unwrap_or_else(|| encode_outcome(&Err(Refusal::ReplyNotKept)))
    }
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
fn only_lacked_room(outcome: &Outcome) -> bool {
    let is_full = |outcome: &Outcome| outcome.as_ref().is_err_and(Refusal::lacks_room);
    match outcome {
        Ok(Reply::Batched(Batched { results })) => {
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
