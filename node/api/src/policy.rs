//! Converts the policy of a group from and to its message.

use bytes::Bytes;
use millstream_proto::v1 as pb;
use millstream_proto::v1::field_condition::Test;
use millstream_streams::{Backoff, Blob, CircuitBreaker, FieldCondition, FieldTest, Policy, PolicyOption, RateLimit};

use super::errors::{ApiError, Result};
use super::parse::{must_be_true, stream_in, unknown_value, unset};

/// The state machine checks the limits.
pub(super) fn parse(policy: pb::Policy) -> Result<Policy> {
    let dead_letter_stream = policy.dead_letter_stream.map(|name| stream_in("policy.dead_letter_stream", &name));
    let filter = policy.filter.into_iter().enumerate().map(parse_condition).collect::<Result<Vec<_>>>()?;
    Ok(Policy {
        lease_ms: policy.lease_ms,
        backoff: policy.backoff.map(|pb::Backoff { min_ms, max_ms }| Backoff { min_ms, max_ms }),
        max_deliveries: policy.max_deliveries,
        dead_letter_stream: dead_letter_stream.transpose()?,
        ordering_key: policy.ordering_key.map(Vec::from),
        max_in_flight: policy.max_in_flight,
        max_in_flight_per_consumer: policy.max_in_flight_per_consumer,
        max_in_flight_per_tenant: policy.max_in_flight_per_tenant,
        jitter_percent: policy.jitter_percent,
        circuit_breaker: policy
            .circuit_breaker
            .map(|it| CircuitBreaker { failures: it.failures, pause_ms: it.pause_ms }),
        filter: Some(filter).filter(|filter| !filter.is_empty()),
        rate_limit: policy.rate_limit.map(|pb::RateLimit { entries, period_ms, field, burst }| RateLimit {
            entries,
            period_ms,
            field: field.map(Vec::from),
            burst,
        }),
        priority_field: policy.priority_field.map(Vec::from),
        fairness_field: policy.fairness_field.map(Vec::from),
        lookahead: policy.lookahead,
        max_wait_ms: policy.max_wait_ms,
        deadline_field: policy.deadline_field.map(Vec::from),
    })
}

fn parse_condition((i, condition): (usize, pb::FieldCondition)) -> Result<FieldCondition> {
    let test = match condition.test {
        Some(Test::Equals(value)) => FieldTest::OneOf([Blob::from(&value)].into()),
        Some(Test::OneOf(one_of)) => FieldTest::OneOf(one_of.values.iter().map(Blob::from).collect()),
        Some(Test::Prefix(prefix)) => FieldTest::Prefix(Blob::from(&prefix)),
        Some(Test::Exists(true)) => FieldTest::Exists,
        Some(Test::Exists(false)) => return Err(must_be_true(format!("policy.filter[{i}].exists"))),
        None => return Err(unset(format!("policy.filter[{i}].test"))),
    };
    Ok(FieldCondition { field: condition.field.into(), test })
}

/// The options that a request changes; `None`: all.
pub(super) fn options(numbers: &[i32]) -> Result<Option<Vec<PolicyOption>>> {
    let option = |(i, number): (usize, &i32)| {
        Ok(match pb::PolicyOption::try_from(*number).map_err(|_| unknown_value(format!("update[{i}]")))? {
            pb::PolicyOption::Unspecified => return Err(ApiError::invalid(format!("update[{i}]"), "must be set")),
            pb::PolicyOption::Lease => PolicyOption::Lease,
            pb::PolicyOption::Backoff => PolicyOption::Backoff,
            pb::PolicyOption::MaxDeliveries => PolicyOption::MaxDeliveries,
            pb::PolicyOption::DeadLetterStream => PolicyOption::DeadLetterStream,
            pb::PolicyOption::OrderingKey => PolicyOption::OrderingKey,
            pb::PolicyOption::MaxInFlight => PolicyOption::MaxInFlight,
            pb::PolicyOption::MaxInFlightPerConsumer => PolicyOption::MaxInFlightPerConsumer,
            pb::PolicyOption::Jitter => PolicyOption::Jitter,
            pb::PolicyOption::CircuitBreaker => PolicyOption::CircuitBreaker,
            pb::PolicyOption::Filter => PolicyOption::Filter,
            pb::PolicyOption::RateLimit => PolicyOption::RateLimit,
            pb::PolicyOption::PriorityField => PolicyOption::PriorityField,
            pb::PolicyOption::FairnessField => PolicyOption::FairnessField,
            pb::PolicyOption::Lookahead => PolicyOption::Lookahead,
            pb::PolicyOption::MaxInFlightPerTenant => PolicyOption::MaxInFlightPerTenant,
            pb::PolicyOption::MaxWait => PolicyOption::MaxWait,
            pb::PolicyOption::DeadlineField => PolicyOption::DeadlineField,
        })
    };
    let options = numbers.iter().enumerate().map(option).collect::<Result<Vec<_>>>()?;
    Ok(Some(options).filter(|options| !options.is_empty()))
}

pub(super) fn message(policy: Policy) -> pb::Policy {
    pb::Policy {
        lease_ms: policy.lease_ms,
        backoff: policy.backoff.map(|Backoff { min_ms, max_ms }| pb::Backoff { min_ms, max_ms }),
        max_deliveries: policy.max_deliveries,
        dead_letter_stream: policy.dead_letter_stream.map(|name| name.to_string()),
        ordering_key: policy.ordering_key.map(Bytes::from),
        max_in_flight: policy.max_in_flight,
        max_in_flight_per_consumer: policy.max_in_flight_per_consumer,
        max_in_flight_per_tenant: policy.max_in_flight_per_tenant,
        jitter_percent: policy.jitter_percent,
        circuit_breaker: policy
            .circuit_breaker
            .map(|it| pb::CircuitBreaker { failures: it.failures, pause_ms: it.pause_ms }),
        filter: policy.filter.into_iter().flatten().map(condition_message).collect(),
        rate_limit: policy.rate_limit.map(|RateLimit { entries, period_ms, field, burst }| pb::RateLimit {
            entries,
            period_ms,
            field: field.map(Bytes::from),
            burst,
        }),
        priority_field: policy.priority_field.map(Bytes::from),
        fairness_field: policy.fairness_field.map(Bytes::from),
        lookahead: policy.lookahead,
        max_wait_ms: policy.max_wait_ms,
        deadline_field: policy.deadline_field.map(Bytes::from),
    }
}

fn condition_message(condition: FieldCondition) -> pb::FieldCondition {
    let test = match condition.test {
        FieldTest::OneOf(values) => match values.first() {
            Some(only) if values.len() == 1 => Test::Equals(only.into()),
            _ => Test::OneOf(pb::FieldValues { values: values.iter().map(Bytes::from).collect() }),
        },
        FieldTest::Prefix(prefix) => Test::Prefix(Bytes::from(&prefix)),
        FieldTest::Exists => Test::Exists(true),
    };
    pb::FieldCondition { field: condition.field.into(), test: Some(test) }
}
