//! Applies each request once: a session or a request key records its outcome for a repetition.

use bytes::Bytes;

use super::proposal::encode_outcome;
use crate::cluster::sessions::{Admission, KeyLimit, RequestId};
use crate::commands::{Answer, Append, Batched, Command, Outcome, Pipelined, Reply, ScheduleEntry, ValuesWritten};
use crate::limits::RECORDED_BYTES_MAX;
use crate::state::State;
use crate::types::cluster_limits::ClusterLimit;
use crate::types::datum::Measured;
use crate::types::entry::Fields;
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

    /// The fingerprint of a request with a key. One that was recorded before the switch to today's rules keeps its `whole` fingerprint.
    pub(crate) fn key_fingerprint(&self, request: RequestId, command: &Command, whole: u64) -> u64 {
        let fingerprint = (self.rule_set().key_fingerprint)(command, whole);
        if fingerprint != whole && self.sessions.recorded_fingerprint(request) == Some(whole) {
            whole
        } else {
            fingerprint
        }
    }

    /// [`State::admit_request`] for a request with a key.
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
        let lacks_room = |refusal: &Refusal| match refusal {
            Refusal::OperationRefused { refusal, .. } => **refusal == Refusal::OutOfMemory,
            refusal => refusal.lacks_room() || *refusal == Refusal::OutOfMemory,
        };
        if !only_lacked_room(outcome, lacks_room) {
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

impl Command {
    /// The fingerprint for a request key: that of the command without the trace context in its entries. A request that another process
    /// repeats belongs to another trace. `whole` is the fingerprint of the command as it is.
    pub(crate) fn fingerprint_without_traces(&self, whole: u64) -> u64 {
        let is_trace = |(name, _): &(&[u8], &[u8])| matches!(*name, b"traceparent" | b"tracestate");
        let has_trace = |operation: &Command| match operation {
            Command::Append(Append { fields, .. }) | Command::ScheduleEntry(ScheduleEntry { fields, .. }) => {
                fields.iter().any(|field| is_trace(&field))
            }
            _ => false,
        };
        if !self.operations().any(has_trace) {
            return whole;
        }
        let mut plain = self.clone();
        let operations = match &mut plain {
            Command::Batch(batch) => &mut batch.operations[..],
            single => std::slice::from_mut(single),
        };
        for operation in operations {
            if let Command::Append(Append { fields, .. }) | Command::ScheduleEntry(ScheduleEntry { fields, .. }) =
                operation
                && let Ok(others) =
                    Fields::from_pairs(fields.iter().filter(|field| !is_trace(field)).collect::<Vec<_>>())
            {
                *fields = others;
            }
        }
        plain.fingerprint()
    }
}

/// Returns true if a repeated request is applied again instead of returning this outcome. A command that has found nothing has
/// changed nothing, and a caller that continues to wait with the same request must not get that outcome.
fn is_recorded_later(command: &Command, outcome: &Outcome) -> bool {
    command.found_nothing(outcome)
        || matches!(outcome, Err(Refusal::Offloaded(_)))
        || matches!(outcome, Ok(Reply::Delivered(_))) && crate::mutant!(DeliveriesNotRecorded)
}

/// Returns true if a command was refused for a lack of room, or a batch has changed nothing for that reason. The client repeats such a
/// request with the same key.
pub(crate) fn only_lacked_room(outcome: &Outcome, lacks_room: fn(&Refusal) -> bool) -> bool {
    let is_full = |outcome: &Outcome| outcome.as_ref().is_err_and(lacks_room);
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
