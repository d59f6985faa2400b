//! The policy of a consumer group, pauses, and the return of dead letters.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::time::Duration;

use bytes::Bytes;
use millstream_proto::v1 as pb;

use crate::call::retry;
use crate::types::{Response, bound, id, ms, receipt};
use crate::{
    CircuitBreaker, Client, EntryId, Error, ErrorReason, FieldCondition, PolicyOption, RateLimit, Receipt, Rpc,
};

/// How the server retries, limits and orders the deliveries of a group (XGROUP POLICY). Each setting is optional. A
/// number must be at least 1, and times count in whole milliseconds.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
#[non_exhaustive]
pub struct Policy {
    /// A delivery fails if it is not acknowledged or extended within this time: at most 30 days.
    pub lease: Option<Duration>,
    /// The pause between a failed delivery and the next one.
    pub backoff: Option<PolicyBackoff>,
    /// An entry becomes a dead letter when this many deliveries have failed. Requires a dead-letter stream.
    pub max_deliveries: Option<u64>,
    /// The stream that receives the dead letters. It is created when it is needed, and must not be the group's stream.
    pub dead_letter_stream: Option<String>,
    /// The name of a field, 1 to 1,024 bytes. Entries with the same value in it are delivered in order, one at a time.
    /// It can only be changed while no entries are pending, waiting or deferred.
    pub ordering_key: Option<Bytes>,
    /// Maximum number of entries that the consumers of the group have together.
    pub max_in_flight: Option<u64>,
    /// Maximum number of entries that one consumer has.
    pub max_in_flight_per_consumer: Option<u64>,
    /// Shortens each backoff by up to this many percent, 1 to 100, so that entries that failed together are not retried
    /// together. Requires a backoff.
    pub jitter_percent: Option<u64>,
    /// Stops the deliveries while they all fail.
    pub circuit_breaker: Option<CircuitBreaker>,
    /// The group receives only entries that meet all of these conditions, at most 16. The others count as acknowledged.
    pub filter: Vec<FieldCondition>,
    /// Limits the deliveries per period.
    pub rate_limit: Option<RateLimit>,
    /// The name of a field. Entries with a greater number in it are delivered first; those without a number have the
    /// priority 0.
    pub priority_field: Option<Bytes>,
    /// The name of a field. Its values take turns, so that the backlog of one does not delay the others.
    pub fairness_field: Option<Bytes>,
    /// How many entries of one ordering key, or with one value and priority, may wait for their delivery: 1 to 1,000,
    /// which is the default. Further ones are [deferred](PolicyInfo::deferred).
    pub lookahead: Option<u64>,
    /// Maximum number of entries of one tenant that the consumers have together. A tenant is a value of the fairness field or of
    /// the field of the rate limit, one of which is required. Needs 0.5.0 on all members.
    pub max_in_flight_per_tenant: Option<u64>,
}

/// The exponential backoff of a [`Policy`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct PolicyBackoff {
    /// The pause after the first delivery. It doubles after each further one.
    pub min: Duration,
    /// The longest pause: from `min` to 30 days.
    pub max: Duration,
}

impl Policy {
    /// A policy without settings.
    pub fn new() -> Self {
        Self::default()
    }

    /// Sets the [lease](field@Self::lease).
    pub fn lease(self, lease: Duration) -> Self {
        Self { lease: Some(lease), ..self }
    }

    /// Sets the pause after the first failed delivery, which doubles after each further one, and the longest pause.
    pub fn backoff(self, min: Duration, max: Duration) -> Self {
        Self { backoff: Some(PolicyBackoff { min, max }), ..self }
    }

    /// Sets the [maximum number of deliveries](field@Self::max_deliveries).
    pub fn max_deliveries(self, deliveries: u64) -> Self {
        Self { max_deliveries: Some(deliveries), ..self }
    }

    /// Sets the [dead-letter stream](field@Self::dead_letter_stream).
    pub fn dead_letter_stream(self, stream: impl Into<String>) -> Self {
        Self { dead_letter_stream: Some(stream.into()), ..self }
    }

    /// Sets the [ordering key](field@Self::ordering_key).
    pub fn ordering_key(self, field: impl Into<Bytes>) -> Self {
        Self { ordering_key: Some(field.into()), ..self }
    }

    /// Sets the [limit for the group](field@Self::max_in_flight).
    pub fn max_in_flight(self, entries: u64) -> Self {
        Self { max_in_flight: Some(entries), ..self }
    }

    /// Sets the [limit for each consumer](field@Self::max_in_flight_per_consumer).
    pub fn max_in_flight_per_consumer(self, entries: u64) -> Self {
        Self { max_in_flight_per_consumer: Some(entries), ..self }
    }

    /// Sets the [limit for each tenant](field@Self::max_in_flight_per_tenant).
    pub fn max_in_flight_per_tenant(self, entries: u64) -> Self {
        Self { max_in_flight_per_tenant: Some(entries), ..self }
    }

    /// Sets the [jitter](field@Self::jitter_percent) of the backoff.
    pub fn jitter_percent(self, percent: u64) -> Self {
        Self { jitter_percent: Some(percent), ..self }
    }

    /// Sets a [`CircuitBreaker`] that opens after `failures` consecutive failures, and then tries one entry after each
    /// `pause`.
    pub fn circuit_breaker(self, failures: u64, pause: Duration) -> Self {
        Self { circuit_breaker: Some(CircuitBreaker { failures, pause }), ..self }
    }

    /// Adds a condition to the [filter](field@Self::filter).
    pub fn filter(mut self, condition: FieldCondition) -> Self {
        self.filter.push(condition);
        self
    }

    /// Sets the [rate limit](field@Self::rate_limit).
    pub fn rate_limit(self, limit: RateLimit) -> Self {
        Self { rate_limit: Some(limit), ..self }
    }

    /// Sets the [field with the priority](field@Self::priority_field).
    pub fn priority_field(self, field: impl Into<Bytes>) -> Self {
        Self { priority_field: Some(field.into()), ..self }
    }

    /// Sets the [field whose values take turns](field@Self::fairness_field).
    pub fn fairness_field(self, field: impl Into<Bytes>) -> Self {
        Self { fairness_field: Some(field.into()), ..self }
    }

    /// Sets the [lookahead](field@Self::lookahead).
    pub fn lookahead(self, entries: u64) -> Self {
        Self { lookahead: Some(entries), ..self }
    }

    /// The options that are set.
    pub fn options(&self) -> Vec<PolicyOption> {
        let mut options = Vec::new();
        for (option, is_set) in [
            (PolicyOption::Lease, self.lease.is_some()),
            (PolicyOption::Backoff, self.backoff.is_some()),
            (PolicyOption::MaxDeliveries, self.max_deliveries.is_some()),
            (PolicyOption::DeadLetterStream, self.dead_letter_stream.is_some()),
            (PolicyOption::OrderingKey, self.ordering_key.is_some()),
            (PolicyOption::MaxInFlight, self.max_in_flight.is_some()),
            (PolicyOption::MaxInFlightPerConsumer, self.max_in_flight_per_consumer.is_some()),
            (PolicyOption::Jitter, self.jitter_percent.is_some()),
            (PolicyOption::CircuitBreaker, self.circuit_breaker.is_some()),
            (PolicyOption::Filter, !self.filter.is_empty()),
            (PolicyOption::RateLimit, self.rate_limit.is_some()),
            (PolicyOption::PriorityField, self.priority_field.is_some()),
            (PolicyOption::FairnessField, self.fairness_field.is_some()),
            (PolicyOption::Lookahead, self.lookahead.is_some()),
            (PolicyOption::MaxInFlightPerTenant, self.max_in_flight_per_tenant.is_some()),
        ] {
            if is_set {
                options.push(option);
            }
        }
        options
    }
}

/// The refusal that a node gives for an invalid field.
fn invalid(field: &str, problem: &str) -> Error {
    let metadata = BTreeMap::from([("field".to_owned(), field.to_owned()), ("problem".to_owned(), problem.to_owned())]);
    Error::Refused { reason: ErrorReason::InvalidArgument, message: format!("{field}: {problem}"), metadata }
}

pub(super) fn to_policy(policy: Policy) -> pb::Policy {
    pb::Policy {
        lease_ms: policy.lease.map(ms),
        backoff: policy.backoff.map(|backoff| pb::Backoff { min_ms: ms(backoff.min), max_ms: ms(backoff.max) }),
        max_deliveries: policy.max_deliveries,
        dead_letter_stream: policy.dead_letter_stream,
        ordering_key: policy.ordering_key,
        max_in_flight: policy.max_in_flight,
        max_in_flight_per_consumer: policy.max_in_flight_per_consumer,
        max_in_flight_per_tenant: policy.max_in_flight_per_tenant,
        jitter_percent: policy.jitter_percent,
        circuit_breaker: policy
            .circuit_breaker
            .map(|breaker| pb::CircuitBreaker { failures: breaker.failures, pause_ms: ms(breaker.pause) }),
        filter: policy.filter.into_iter().map(FieldCondition::into_message).collect(),
        rate_limit: policy.rate_limit.map(RateLimit::into_message),
        priority_field: policy.priority_field,
        fairness_field: policy.fairness_field,
        lookahead: policy.lookahead,
    }
}

pub(super) fn policy(policy: pb::Policy) -> Policy {
    let time = Duration::from_millis;
    Policy {
        lease: policy.lease_ms.map(time),
        backoff: policy.backoff.map(|backoff| PolicyBackoff { min: time(backoff.min_ms), max: time(backoff.max_ms) }),
        max_deliveries: policy.max_deliveries,
        dead_letter_stream: policy.dead_letter_stream,
        ordering_key: policy.ordering_key,
        max_in_flight: policy.max_in_flight,
        max_in_flight_per_consumer: policy.max_in_flight_per_consumer,
        max_in_flight_per_tenant: policy.max_in_flight_per_tenant,
        jitter_percent: policy.jitter_percent,
        circuit_breaker: policy
            .circuit_breaker
            .map(|breaker| CircuitBreaker { failures: breaker.failures, pause: time(breaker.pause_ms) }),
        filter: policy.filter.into_iter().map(FieldCondition::from_message).collect(),
        rate_limit: policy.rate_limit.map(RateLimit::from_message),
        priority_field: policy.priority_field,
        fairness_field: policy.fairness_field,
        lookahead: policy.lookahead,
    }
}

impl Response for pb::SetPolicyResponse {
    type Value = Receipt;

    fn value(self) -> Receipt {
        self.warnings.iter().for_each(|warning| tracing::warn!(warning, "check the policy"));
        receipt(self.receipt)
    }
}

/// The policy of a group, its pending entries and its counters (XINFO POLICY). With a policy, each pending or waiting
/// entry counts in exactly one of `in_flight`, `ready`, `in_backoff`, `held` and `dead`.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct PolicyInfo {
    /// `None` if the group has no policy.
    pub policy: Option<Policy>,
    /// The group delivers nothing.
    pub paused: bool,
    /// Entries that consumers have.
    pub in_flight: u64,
    /// Entries that the next reader gets.
    pub ready: u64,
    /// Entries that wait for the end of their backoff.
    pub in_backoff: u64,
    /// Entries that wait for an earlier one with the same ordering key.
    pub held: u64,
    /// Entries that wait for their append to the dead-letter stream.
    pub dead: u64,
    /// Deliveries that have failed since the group got a policy, including expired leases.
    pub failed: u64,
    /// Leases that have expired since then.
    pub leases_expired: u64,
    /// Entries that were appended to the dead-letter stream since then.
    pub dead_lettered: u64,
    /// Dead letters that were returned to the group since then.
    pub redriven: u64,
    /// Entries that the filter has skipped since then.
    pub filtered: u64,
    /// Entries that the group has passed and will read later, because enough entries with their key or value wait. They
    /// are not pending, and count in the lag.
    pub deferred: u64,
    /// The ready and held entries that no consumer has received yet. They are not pending, and count in the lag.
    pub waiting: u64,
    /// The circuit breaker is open.
    pub circuit_open: bool,
    /// The rate limit holds entries back: those of the group, or those of at least one value.
    pub rate_limited: bool,
}

impl Response for pb::GetPolicyResponse {
    type Value = PolicyInfo;

    fn value(self) -> PolicyInfo {
        PolicyInfo {
            policy: self.policy.map(policy),
            paused: self.paused,
            in_flight: self.in_flight,
            ready: self.ready,
            in_backoff: self.in_backoff,
            held: self.held,
            dead: self.dead,
            failed: self.failed,
            leases_expired: self.leases_expired,
            dead_lettered: self.dead_lettered,
            redriven: self.redriven,
            filtered: self.filtered,
            deferred: self.deferred,
            waiting: self.waiting,
            circuit_open: self.circuit_open,
            rate_limited: self.rate_limited,
        }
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

/// The result of returning dead letters (XREDRIVE).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct Redriven {
    /// Number of returned entries. Each is pending under its original id, with a delivery count of 0.
    pub redriven: u64,
    /// Number of the group's dead letters that stay: the entry is pending, the group has not read it yet, or its fields
    /// are neither in the dead letter nor in the stream.
    pub skipped: u64,
    /// The inclusive [`Redrive::start`] with which to continue; `None` at the end of the range.
    pub next_start: Option<EntryId>,
    /// The position of the command in the log.
    pub receipt: Receipt,
}

impl Response for pb::RedriveResponse {
    type Value = Redriven;

    fn value(self) -> Redriven {
        let Self { header: _, receipt: place, redriven, skipped, next_start } = self;
        Redriven { redriven, skipped, next_start: next_start.map(|next| id(Some(next))), receipt: receipt(place) }
    }
}

impl Client {
    /// Replaces the policy of a group. The user needs permission to write to the dead-letter stream. An invalid policy
    /// is refused with INVALID_ARGUMENT or LIMIT_EXCEEDED, and changes nothing. So is an option that the node does not
    /// know, because it is too old.
    pub async fn set_policy(
        &self,
        stream: impl Into<String>,
        group: impl Into<String>,
        policy: Policy,
    ) -> Result<Receipt, Error> {
        if policy.max_in_flight_per_tenant.is_some() {
            self.require_version::<pb::SetCapacityRequest>("0.5.0", "policy.max_in_flight_per_tenant").await?;
        } else if policy.options().into_iter().any(PolicyOption::needs_0_4) {
            self.require_version::<pb::RunScheduledRequest>("0.4.0", "policy").await?;
        }
        let policy = Some(to_policy(policy));
        self.send(pb::SetPolicyRequest { stream: stream.into(), group: group.into(), policy, ..Default::default() })
            .await
    }

    /// Sets the options that `changes` has, removes those in `remove`, and keeps the others. An option is replaced as a
    /// whole, for example the filter with all its conditions.
    ///
    /// Errors: those of [`set_policy`](Self::set_policy); INVALID_ARGUMENT if no option is named, if one is both set and
    /// removed, or if the node is older than version 0.4.0.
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
        self.require_version::<pb::RunScheduledRequest>("0.4.0", "update").await?;
        let policy = Some(to_policy(changes));
        self.send(pb::SetPolicyRequest { stream: stream.into(), group: group.into(), policy, request: None, update })
            .await
    }

    /// Refuses `field` if the node is older than `version`: it would ignore what it does not know, and store another policy.
    ///
    /// The version in the status needs a permission of its own. An empty request `R` of that version needs none, and
    /// changes nothing.
    async fn require_version<R: Rpc + Default>(&self, version: &str, field: &str) -> Result<(), Error> {
        match self.call(R::default()).await {
            Err(error) if retry::is_unimplemented(&error) => {
                Err(invalid(field, &format!("needs version {version} or later on all nodes")))
            }
            Ok(_)
            | Err(Error::Refused {
                reason: ErrorReason::InvalidArgument | ErrorReason::LimitExceeded | ErrorReason::PermissionDenied,
                ..
            }) => Ok(()),
            Err(Error::OutcomeUnknown { message }) => Err(Error::Unavailable { reason: None, message }),
            Err(error) => Err(error),
        }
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
