//! The options of a policy, as arguments and as output.

use std::time::Duration;

use clap::{Args, ValueEnum};
use millstream_client::{FieldCondition, FieldTest, Policy, PolicyOption, RateLimit};
use millstream_text::escape::{bytes_as_json, bytes_as_text};
use serde_json::{Value, json};

use super::filter_checks;
use crate::error::CliError;
use crate::parse;

/// The minimum and the maximum that the store gives a policy without a backoff.
pub(super) const BACKOFF_DEFAULT: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(60));

#[derive(Args)]
pub(crate) struct Settings {
    /// Deliver an entry again if it is not acknowledged within this time, such as 30s
    #[arg(long, value_name = "TIME", value_parser = parse::milliseconds)]
    lease: Option<Duration>,
    /// The pause after the first failed delivery; 0s is no pause [default: 1s, which doubles up to 1m]
    #[arg(long, value_name = "TIME", value_parser = parse::milliseconds)]
    min_backoff: Option<Duration>,
    /// Double the pause after each further failed delivery, up to this time [default: the minimum]
    #[arg(long, value_name = "TIME", requires = "min_backoff", value_parser = parse::milliseconds)]
    max_backoff: Option<Duration>,
    /// Shorten each backoff by up to this many percent, so that entries that failed together are not retried together
    #[arg(long, value_name = "PERCENT", value_parser = percent)]
    jitter: Option<u64>,
    /// Move an entry to the dead-letter stream when N deliveries have failed
    #[arg(long, value_name = "N")]
    max_deliveries: Option<u64>,
    /// The stream for rejected entries and those without deliveries left; created when it is needed
    #[arg(long, value_name = "STREAM")]
    dead_letter_stream: Option<String>,
    /// Deliver entries with the same value in this field in order, one at a time
    #[arg(long, value_name = "FIELD")]
    ordering_key: Option<String>,
    /// The consumers of the group have at most N entries together
    #[arg(long, value_name = "N")]
    max_in_flight: Option<u64>,
    /// Each consumer has at most N entries
    #[arg(long, value_name = "N")]
    max_in_flight_per_consumer: Option<u64>,
    /// The consumers have at most N entries with one value of --fairness-field or --rate-limit-field
    #[arg(long, value_name = "N")]
    max_in_flight_per_tenant: Option<u64>,
    /// Stop the deliveries after N consecutive failures, until an entry is acknowledged
    #[arg(long, value_name = "N", requires = "circuit_breaker_pause")]
    circuit_breaker_failures: Option<u64>,
    /// While the deliveries are stopped, try one entry after each such pause, such as 30s
    #[arg(long, value_name = "TIME", requires = "circuit_breaker_failures", value_parser = parse::milliseconds)]
    circuit_breaker_pause: Option<Duration>,
    /// Deliver only entries in which the field has this value; the others count as acknowledged. The filter options can
    /// be repeated, and all must match
    #[arg(long, value_name = "FIELD=VALUE", value_parser = parse::field)]
    filter: Vec<(String, String)>,
    /// Deliver only entries in which the field has one of these values, which are separated by commas
    #[arg(long, value_name = "FIELD=VALUES", value_parser = parse::field)]
    filter_one_of: Vec<(String, String)>,
    /// Deliver only entries in which the value of the field starts with this text
    #[arg(long, value_name = "FIELD=PREFIX", value_parser = parse::field)]
    filter_prefix: Vec<(String, String)>,
    /// Deliver only entries that have this field
    #[arg(long, value_name = "FIELD")]
    filter_exists: Vec<String>,
    /// At most N deliveries per period, including retries, such as 100/s or 5/10m
    #[arg(long, value_name = "N/TIME", value_parser = rate)]
    rate_limit: Option<RateLimit>,
    /// Apply the rate limit to each value of this field [default: to the group]
    #[arg(long, value_name = "FIELD", requires = "rate_limit")]
    rate_limit_field: Option<String>,
    /// After a time without deliveries, deliver up to N entries at once [default: those of about 4 % of the period]
    #[arg(long, value_name = "N", requires = "rate_limit")]
    rate_limit_burst: Option<u64>,
    /// Deliver entries with a greater number in this field first
    #[arg(long, value_name = "FIELD")]
    priority_field: Option<String>,
    /// The values of this field take turns, so that the backlog of one does not delay the others
    #[arg(long, value_name = "FIELD")]
    fairness_field: Option<String>,
    /// At most N entries of one ordering key, or with one value and priority, wait for their delivery; further ones are
    /// deferred [default: 1000]
    #[arg(long, value_name = "N")]
    lookahead: Option<u64>,
    /// Move an entry to the dead-letter stream instead of delivering it for the first time this long after its append, such as 10m
    #[arg(long, value_name = "TIME", value_parser = parse::milliseconds)]
    max_wait: Option<Duration>,
    /// The same for an entry that is past the time in this field, in milliseconds since the Unix epoch
    #[arg(long, value_name = "FIELD")]
    deadline_field: Option<String>,
}

/// `N` or `N%`.
fn percent(text: &str) -> Result<u64, String> {
    match text.strip_suffix('%').unwrap_or(text).parse() {
        Ok(percent @ 1..=100) => Ok(percent),
        _ => Err("expected a percentage from 1 to 100".to_owned()),
    }
}

/// `N/TIME`, where a unit alone is one of that unit.
fn rate(text: &str) -> Result<RateLimit, String> {
    const FORMS: &str = "expected entries per period, such as 100/s or 5/10m";
    let (entries, period) = text.split_once('/').ok_or(FORMS)?;
    let entries = entries.parse().map_err(|_| FORMS)?;
    let count = if period.starts_with(char::is_alphabetic) { "1" } else { "" };
    Ok(RateLimit::new(entries, parse::milliseconds(&format!("{count}{period}"))?))
}

impl Settings {
    pub(crate) fn has_max_backoff(&self) -> bool {
        self.max_backoff.is_some()
    }

    /// Fails with [`CliError::Usage`] if the filter is probably a mistake.
    pub(crate) fn policy(self) -> Result<Policy, CliError> {
        let mut policy = Policy::new();
        if let Some(min) = self.min_backoff {
            policy = policy.backoff(min, self.max_backoff.unwrap_or(min));
        }
        if let Some((failures, pause)) = self.circuit_breaker_failures.zip(self.circuit_breaker_pause) {
            policy = policy.circuit_breaker(failures, pause);
        }
        if let Some(mut limit) = self.rate_limit {
            limit.field = self.rate_limit_field.map(Into::into);
            limit.burst = self.rate_limit_burst;
            policy = policy.rate_limit(limit);
        }
        for (field, value) in &self.filter {
            // The group would skip all entries.
            if self.filter.iter().any(|other| other.0 == *field && other.1 != *value) {
                let problem = "--filter: no entry has two values in one field; use --filter-one-of FIELD=A,B";
                return Err(CliError::Usage(problem.to_owned()));
            }
            policy = policy.filter(FieldCondition::equals(field.clone(), value.clone()));
        }
        for (field, values) in self.filter_one_of {
            policy = policy.filter(FieldCondition::one_of(field, values.split(',').map(str::to_owned)));
        }
        for (field, prefix) in self.filter_prefix {
            policy = policy.filter(FieldCondition::prefix(field, prefix));
        }
        for field in self.filter_exists {
            policy = policy.filter(FieldCondition::exists(field));
        }
        filter_checks::check_syntax(&policy.filter)?;
        policy.lease = self.lease;
        policy.jitter_percent = self.jitter;
        policy.max_deliveries = self.max_deliveries;
        policy.dead_letter_stream = self.dead_letter_stream;
        policy.ordering_key = self.ordering_key.map(Into::into);
        policy.max_in_flight = self.max_in_flight;
        policy.max_in_flight_per_consumer = self.max_in_flight_per_consumer;
        policy.max_in_flight_per_tenant = self.max_in_flight_per_tenant;
        policy.priority_field = self.priority_field.map(Into::into);
        policy.fairness_field = self.fairness_field.map(Into::into);
        policy.lookahead = self.lookahead;
        policy.max_wait = self.max_wait;
        policy.deadline_field = self.deadline_field.map(Into::into);
        Ok(policy)
    }
}

/// Completes a --min-backoff that was given alone, because the store replaces both ends of the backoff together.
pub(super) fn keep_max_backoff(changes: &mut Policy, previous: Option<&Policy>) {
    if let Some(backoff) = changes.backoff.as_mut().filter(|backoff| !backoff.min.is_zero()) {
        let max = previous.and_then(|policy| policy.backoff).map_or(BACKOFF_DEFAULT.1, |before| before.max);
        backoff.max = max.max(backoff.min);
    }
}

/// The values of `--remove`.
#[derive(Debug, Clone, Copy, ValueEnum)]
pub(crate) enum OptionName {
    Lease,
    Backoff,
    Jitter,
    MaxDeliveries,
    DeadLetterStream,
    OrderingKey,
    MaxInFlight,
    MaxInFlightPerConsumer,
    MaxInFlightPerTenant,
    CircuitBreaker,
    Filter,
    RateLimit,
    PriorityField,
    FairnessField,
    Lookahead,
    MaxWait,
    DeadlineField,
}

impl From<OptionName> for PolicyOption {
    fn from(name: OptionName) -> Self {
        match name {
            OptionName::Lease => Self::Lease,
            OptionName::Backoff => Self::Backoff,
            OptionName::Jitter => Self::Jitter,
            OptionName::MaxDeliveries => Self::MaxDeliveries,
            OptionName::DeadLetterStream => Self::DeadLetterStream,
            OptionName::OrderingKey => Self::OrderingKey,
            OptionName::MaxInFlight => Self::MaxInFlight,
            OptionName::MaxInFlightPerConsumer => Self::MaxInFlightPerConsumer,
            OptionName::MaxInFlightPerTenant => Self::MaxInFlightPerTenant,
            OptionName::CircuitBreaker => Self::CircuitBreaker,
            OptionName::Filter => Self::Filter,
            OptionName::RateLimit => Self::RateLimit,
            OptionName::PriorityField => Self::PriorityField,
            OptionName::FairnessField => Self::FairnessField,
            OptionName::Lookahead => Self::Lookahead,
            OptionName::MaxWait => Self::MaxWait,
            OptionName::DeadlineField => Self::DeadlineField,
        }
    }
}

/// One value of a policy.
pub(crate) struct Setting {
    /// The option of which it is a part.
    pub(crate) option: PolicyOption,
    /// The key in JSON.
    pub(crate) name: &'static str,
    pub(crate) text: String,
    pub(crate) json: Value,
}

/// The values that a policy has.
pub(crate) fn settings_of(policy: &Policy) -> Vec<Setting> {
    let number = |number: u64| (number.to_string(), Value::from(number));
    let ms = |time: Duration| number(u64::try_from(time.as_millis()).unwrap_or(u64::MAX));
    let bytes = |bytes: &[u8]| (bytes_as_text(bytes), bytes_as_json(bytes));
    let dead_letter_stream = policy.dead_letter_stream.as_deref().map(str::as_bytes);
    let breaker = policy.circuit_breaker;
    let limit = policy.rate_limit.as_ref();
    let mut settings = Vec::new();
    for (option, name, value) in [
        (PolicyOption::Lease, "lease_ms", policy.lease.map(ms)),
        (PolicyOption::Backoff, "min_backoff_ms", policy.backoff.map(|backoff| ms(backoff.min))),
        (PolicyOption::Backoff, "max_backoff_ms", policy.backoff.map(|backoff| ms(backoff.max))),
        (PolicyOption::Jitter, "jitter_percent", policy.jitter_percent.map(number)),
        (PolicyOption::MaxDeliveries, "max_deliveries", policy.max_deliveries.map(number)),
        (PolicyOption::DeadLetterStream, "dead_letter_stream", dead_letter_stream.map(bytes)),
        (PolicyOption::OrderingKey, "ordering_key", policy.ordering_key.as_deref().map(bytes)),
        (PolicyOption::MaxInFlight, "max_in_flight", policy.max_in_flight.map(number)),
        (
            PolicyOption::MaxInFlightPerConsumer,
            "max_in_flight_per_consumer",
            policy.max_in_flight_per_consumer.map(number),
        ),
        (PolicyOption::MaxInFlightPerTenant, "max_in_flight_per_tenant", policy.max_in_flight_per_tenant.map(number)),
        (PolicyOption::CircuitBreaker, "circuit_breaker_failures", breaker.map(|breaker| number(breaker.failures))),
        (PolicyOption::CircuitBreaker, "circuit_breaker_pause_ms", breaker.map(|breaker| ms(breaker.pause))),
        (PolicyOption::Filter, "filter", describe_filter(&policy.filter)),
        (PolicyOption::RateLimit, "rate_limit_entries", limit.map(|limit| number(limit.entries))),
        (PolicyOption::RateLimit, "rate_limit_period_ms", limit.map(|limit| ms(limit.period))),
        (PolicyOption::RateLimit, "rate_limit_field", limit.and_then(|limit| limit.field.as_deref()).map(bytes)),
        (PolicyOption::RateLimit, "rate_limit_burst", limit.and_then(|limit| limit.burst).map(number)),
        (PolicyOption::PriorityField, "priority_field", policy.priority_field.as_deref().map(bytes)),
        (PolicyOption::FairnessField, "fairness_field", policy.fairness_field.as_deref().map(bytes)),
        (PolicyOption::Lookahead, "lookahead", policy.lookahead.map(number)),
        (PolicyOption::MaxWait, "max_wait_ms", policy.max_wait.map(ms)),
        (PolicyOption::DeadlineField, "deadline_field", policy.deadline_field.as_deref().map(bytes)),
    ] {
        if let Some((text, json)) = value {
            settings.push(Setting { option, name, text, json });
        }
    }
    settings
}

fn describe_filter(filter: &[FieldCondition]) -> Option<(String, Value)> {
    if filter.is_empty() {
        return None;
    }
    let mut texts = Vec::new();
    let mut objects = Vec::new();
    for condition in filter {
        let (text, key, value) = match &condition.test {
            FieldTest::Equals(value) => (format!("is {}", bytes_as_text(value)), "equals", bytes_as_json(value)),
            FieldTest::OneOf(values) => {
                let list: Vec<String> = values.iter().map(|value| bytes_as_text(value)).collect();
                let json: Value = values.iter().map(|value| bytes_as_json(value)).collect();
                (format!("is one of ({})", list.join(", ")), "one_of", json)
            }
            FieldTest::Prefix(start) => {
                (format!("starts with {}", bytes_as_text(start)), "prefix", bytes_as_json(start))
            }
            FieldTest::Exists => ("exists".to_owned(), "exists", true.into()),
            _ => ("meets a condition that this version does not know".to_owned(), "unknown", true.into()),
        };
        texts.push(format!("{} {text}", bytes_as_text(&condition.field)));
        objects.push(json!({ "field": bytes_as_json(&condition.field), key: value }));
    }
    Some((texts.join(" and "), objects.into()))
}

#[cfg(test)]
mod tests {
    use millstream_streams::Backoff;

    use super::*;

    #[test]
    fn the_default_backoff_is_that_of_the_store() {
        let Backoff { min_ms, max_ms } = Backoff::DEFAULT;
        assert_eq!(BACKOFF_DEFAULT, (Duration::from_millis(min_ms), Duration::from_millis(max_ms)));
    }
}
