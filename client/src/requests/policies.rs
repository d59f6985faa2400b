//! The policy of a consumer group, pauses, and the return of dead letters.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::time::Duration;

use millstream_proto::v1 as pb;

use crate::types::{Response, bound, receipt};
use crate::{
    CircuitBreaker, Client, EntryId, Error, ErrorReason, Policy, PolicyBackoff, PolicyInfo, PolicyOption, Receipt,
    Redriven,
};

impl Policy {
    /// Sets the pause after the first failed delivery, which doubles after each further one, and the longest pause.
    /// Default: 1 s and 1 min. If both are zero, a failed entry is delivered again at once.
    pub fn backoff(self, min: Duration, max: Duration) -> Self {
        Self { backoff: Some(PolicyBackoff::new(min, max)), ..self }
    }

    /// Sets a [`CircuitBreaker`] that opens after `failures` consecutive failures, and then tries one entry after each
    /// `pause`.
    pub fn circuit_breaker(self, failures: u64, pause: Duration) -> Self {
        Self { circuit_breaker: Some(CircuitBreaker::new(failures, pause)), ..self }
    }
}

/// The refusal that a node gives for an invalid field.
pub(crate) fn invalid(field: &str, problem: &str) -> Error {
    let metadata = BTreeMap::from([("field".to_owned(), field.to_owned()), ("problem".to_owned(), problem.to_owned())]);
    Error::Refused { reason: ErrorReason::InvalidArgument, message: format!("{field}: {problem}"), metadata }
}

impl Response for pb::SetPolicyResponse {
    type Value = Receipt;

    fn value(self) -> Receipt {
        receipt(self.receipt)
    }
}

/// The result of pausing or resuming a group (XGROUP PAUSE, XGROUP RESUME).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct PauseChanged {
    /// False if the group was in this state already.
    pub changed: bool,
    /// The position of the command in the log.
    pub receipt: Receipt,
}

impl Response for pb::PauseGroupResponse {
    type Value = PauseChanged;

    fn value(self) -> PauseChanged {
        PauseChanged { changed: self.changed, receipt: receipt(self.receipt) }
    }
}

impl Response for pb::ResumeGroupResponse {
    type Value = PauseChanged;

    fn value(self) -> PauseChanged {
        PauseChanged { changed: self.changed, receipt: receipt(self.receipt) }
    }
}

/// Dead letters to return to the group in which they failed (XREDRIVE).
#[derive(Debug, Clone, PartialEq)]
pub struct Redrive(pb::RedriveRequest);

impl Redrive {
    /// The dead letters of `group`, which must have a policy. The other entries of `dead_letter_stream` stay.
    pub fn new(stream: impl Into<String>, group: impl Into<String>, dead_letter_stream: impl Into<String>) -> Self {
        let (stream, group, dead_letter_stream) = (stream.into(), group.into(), dead_letter_stream.into());
        Self(pb::RedriveRequest { stream, group, dead_letter_stream, ..Default::default() })
    }

    /// The start of the range in the dead-letter stream. Default: its first entry.
    pub fn start(mut self, start: Bound<EntryId>) -> Self {
        self.0.start = bound(start);
        self
    }

    /// The end of the range in the dead-letter stream. Default: its last entry.
    pub fn end(mut self, end: Bound<EntryId>) -> Self {
        self.0.end = bound(end);
        self
    }

    /// At most this many dead letters, 1 to 10,000. Default: 1,000.
    pub fn count(mut self, entries: u32) -> Self {
        self.0.count = entries;
        self
    }
}

impl Client {
    /// Replaces the policy of a group. The user needs permission to write to the dead-letter stream. An invalid policy
    /// is refused with INVALID_ARGUMENT or LIMIT_EXCEEDED, and changes nothing.
    pub async fn set_policy(
        &self,
        stream: impl Into<String>,
        group: impl Into<String>,
        policy: Policy,
    ) -> Result<Receipt, Error> {
        let policy = Some(policy.into_message());
        self.send(pb::SetPolicyRequest { stream: stream.into(), group: group.into(), policy, ..Default::default() })
            .await
    }

    /// Sets the options that `changes` has, removes those in `remove`, and keeps the others. An option is replaced as a
    /// whole, for example the filter with all its conditions.
    ///
    /// Errors: those of [`set_policy`](Self::set_policy); INVALID_ARGUMENT if no option is named, or if one is both set and
    /// removed.
    pub async fn update_policy(
        &self,
        stream: impl Into<String>,
        group: impl Into<String>,
        changes: Policy,
        remove: &[PolicyOption],
    ) -> Result<Receipt, Error> {
        let set = changes.options();
        let mut update: Vec<i32> = set.iter().map(|option| option.message().into()).collect();
        for option in remove {
            if set.contains(option) {
                return Err(invalid("update", "an option cannot be both set and removed"));
            }
            let number = option.message().into();
            if !update.contains(&number) {
                update.push(number);
            }
        }
        // A request without options would replace the whole policy.
        if update.is_empty() {
            return Err(invalid("update", "at least one option is needed"));
        }
        let policy = Some(changes.into_message());
        self.send(pb::SetPolicyRequest { stream: stream.into(), group: group.into(), policy, request: None, update })
            .await
    }

    /// Removes the policy of a group. The group then first delivers the entries that wait, and its retries.
    pub async fn remove_policy(&self, stream: impl Into<String>, group: impl Into<String>) -> Result<Receipt, Error> {
        self.send(pb::SetPolicyRequest { stream: stream.into(), group: group.into(), ..Default::default() }).await
    }

    /// Returns the policy of a group, its pending entries by what they wait for, and its counters.
    pub async fn get_policy(&self, stream: impl Into<String>, group: impl Into<String>) -> Result<PolicyInfo, Error> {
        self.send(pb::GetPolicyRequest { stream: stream.into(), group: group.into(), options: None }).await
    }

    /// Stops the deliveries of a group, with or without a policy. Acknowledgements and leases continue.
    pub async fn pause_group(
        &self,
        stream: impl Into<String>,
        group: impl Into<String>,
    ) -> Result<PauseChanged, Error> {
        self.send(pb::PauseGroupRequest { stream: stream.into(), group: group.into(), request: None }).await
    }

    /// Continues the deliveries of a paused group, and closes its circuit breaker.
    pub async fn resume_group(
        &self,
        stream: impl Into<String>,
        group: impl Into<String>,
    ) -> Result<PauseChanged, Error> {
        self.send(pb::ResumeGroupRequest { stream: stream.into(), group: group.into(), request: None }).await
    }

    /// Returns one page of dead letters to their group, and deletes them from the dead-letter stream. Other groups do
    /// not get them again.
    pub async fn redrive(&self, redrive: Redrive) -> Result<Redriven, Error> {
        self.send(redrive.0).await
    }
}
