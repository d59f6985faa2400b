//! The names of the options of a policy, and the options that consist of several values.

use std::time::Duration;

use bytes::Bytes;
use millstream_proto::v1 as pb;
use millstream_proto::v1::field_condition::Test;

use crate::types::ms;

/// Names the field of the same name in [`Policy`](crate::Policy).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum PolicyOption {
    /// The lease of a delivery.
    Lease,
    /// The minimum and the maximum backoff.
    Backoff,
    /// The maximum number of deliveries.
    MaxDeliveries,
    /// The dead-letter stream.
    DeadLetterStream,
    /// The ordering key.
    OrderingKey,
    /// The group's limit for entries in flight.
    MaxInFlight,
    /// Each consumer's limit for entries in flight.
    MaxInFlightPerConsumer,
    /// The jitter of the backoff.
    Jitter,
    /// The circuit breaker.
    CircuitBreaker,
    /// All conditions of the filter.
    Filter,
    /// The rate limit, with its field and burst.
    RateLimit,
    /// The field with the priority.
    PriorityField,
    /// The field whose values take turns.
    FairnessField,
    /// The lookahead.
    Lookahead,
    /// Each tenant's limit for entries in flight.
    MaxInFlightPerTenant,
}

impl PolicyOption {
    /// Whether nodes before 0.4.0 ignore the option.
    pub(super) fn needs_0_4(self) -> bool {
        pb::PolicyOption::Jitter <= self.message()
    }

    pub(super) fn message(self) -> pb::PolicyOption {
        match self {
            Self::Lease => pb::PolicyOption::Lease,
            Self::Backoff => pb::PolicyOption::Backoff,
            Self::MaxDeliveries => pb::PolicyOption::MaxDeliveries,
            Self::DeadLetterStream => pb::PolicyOption::DeadLetterStream,
            Self::OrderingKey => pb::PolicyOption::OrderingKey,
            Self::MaxInFlight => pb::PolicyOption::MaxInFlight,
            Self::MaxInFlightPerConsumer => pb::PolicyOption::MaxInFlightPerConsumer,
            Self::Jitter => pb::PolicyOption::Jitter,
            Self::CircuitBreaker => pb::PolicyOption::CircuitBreaker,
            Self::Filter => pb::PolicyOption::Filter,
            Self::RateLimit => pb::PolicyOption::RateLimit,
            Self::PriorityField => pb::PolicyOption::PriorityField,
            Self::FairnessField => pb::PolicyOption::FairnessField,
            Self::Lookahead => pb::PolicyOption::Lookahead,
            Self::MaxInFlightPerTenant => pb::PolicyOption::MaxInFlightPerTenant,
        }
    }
}

/// Stops the deliveries of a group while they all fail. While it is open, the group delivers one entry after each pause,
/// and failed deliveries do not count against the maximum. The first acknowledgement closes it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct CircuitBreaker {
    /// It opens after this many failed deliveries without an acknowledgement between them.
    pub failures: u64,
    /// The time between deliveries while it is open: at most 30 days.
    pub pause: Duration,
}

/// Spreads the deliveries of a group evenly over time. Retries count, too.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct RateLimit {
    /// Deliveries per period: 1 to 1,000,000,000.
    pub entries: u64,
    /// At most 30 days.
    pub period: Duration,
    /// The limit applies to each value of this field, and the values take turns. It must not differ from the policy's
    /// fairness field. `None`: the limit applies to the group.
    pub field: Option<Bytes>,
    /// After a time without deliveries, this many entries may be delivered at once: 1 to `entries`. `None`: those of 4 %
    /// of the period or of 40 ms, whichever is longer, and one more.
    pub burst: Option<u64>,
}

impl RateLimit {
    /// At most `entries` deliveries of the group per `period`.
    pub fn new(entries: u64, period: Duration) -> Self {
        Self { entries, period, field: None, burst: None }
    }

    /// Applies the limit to each value of a [field](field@Self::field).
    pub fn field(self, field: impl Into<Bytes>) -> Self {
        Self { field: Some(field.into()), ..self }
    }

    /// Sets the [burst](field@Self::burst).
    pub fn burst(self, entries: u64) -> Self {
        Self { burst: Some(entries), ..self }
    }

    pub(super) fn into_message(self) -> pb::RateLimit {
        pb::RateLimit { entries: self.entries, period_ms: ms(self.period), field: self.field, burst: self.burst }
    }

    pub(super) fn from_message(limit: pb::RateLimit) -> Self {
        let period = Duration::from_millis(limit.period_ms);
        Self { entries: limit.entries, period, field: limit.field, burst: limit.burst }
    }
}

/// A condition of a filter. It examines the first field of an entry with the given name.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct FieldCondition {
    /// The name, 1 to 1,024 bytes.
    pub field: Bytes,
    /// What the field must meet.
    pub test: FieldTest,
}

/// What a [`FieldCondition`] requires.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum FieldTest {
    /// The field has this value.
    Equals(Bytes),
    /// The field has one of these 1 to 1,000 values.
    OneOf(Vec<Bytes>),
    /// The value starts with these bytes.
    Prefix(Bytes),
    /// The entry has the field.
    Exists,
    /// A test of a newer server that this version does not know. A policy that contains it is refused.
    Unknown,
}

impl FieldCondition {
    /// The field has this value.
    pub fn equals(field: impl Into<Bytes>, value: impl Into<Bytes>) -> Self {
        Self { field: field.into(), test: FieldTest::Equals(value.into()) }
    }

    /// The field has one of these 1 to 1,000 values.
    pub fn one_of(field: impl Into<Bytes>, values: impl IntoIterator<Item = impl Into<Bytes>>) -> Self {
        Self { field: field.into(), test: FieldTest::OneOf(values.into_iter().map(Into::into).collect()) }
    }

    /// The value of the field starts with `prefix`.
    pub fn prefix(field: impl Into<Bytes>, prefix: impl Into<Bytes>) -> Self {
        Self { field: field.into(), test: FieldTest::Prefix(prefix.into()) }
    }

    /// The entry has the field.
    pub fn exists(field: impl Into<Bytes>) -> Self {
        Self { field: field.into(), test: FieldTest::Exists }
    }

    pub(super) fn into_message(self) -> pb::FieldCondition {
        let test = match self.test {
            FieldTest::Equals(value) => Some(Test::Equals(value)),
            FieldTest::OneOf(values) => Some(Test::OneOf(pb::FieldValues { values })),
            FieldTest::Prefix(prefix) => Some(Test::Prefix(prefix)),
            FieldTest::Exists => Some(Test::Exists(true)),
            FieldTest::Unknown => None,
        };
        pb::FieldCondition { field: self.field, test }
    }

    pub(super) fn from_message(condition: pb::FieldCondition) -> Self {
        let test = match condition.test {
            Some(Test::Equals(value)) => FieldTest::Equals(value),
            Some(Test::OneOf(list)) => FieldTest::OneOf(list.values),
            Some(Test::Prefix(prefix)) => FieldTest::Prefix(prefix),
            Some(Test::Exists(true)) => FieldTest::Exists,
            Some(Test::Exists(false)) | None => FieldTest::Unknown,
        };
        Self { field: condition.field, test }
    }
}
