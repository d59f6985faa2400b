//! Converts a policy to the controls of its form, and back.
//!
//! Both directions name every field of the policy, so a new option does not compile until the form keeps it.

use http::StatusCode;
use millstream_streams::limits::FILTER_VALUES_MAX;
use millstream_streams::{Backoff, Blob, CircuitBreaker, FieldCondition, FieldTest, Policy, RateLimit};

use super::form::{Condition, Control, checksum, choice, input};
use crate::failure::{Failure, Result};
use crate::parameters::Parameters;
use crate::position::{self, exact_duration};
use crate::{links, text};

/// The rows for new conditions of the filter.
const EMPTY_CONDITIONS: usize = 2;

pub(super) fn controls(policy: Option<Policy>) -> Vec<Control> {
    let mut controls = vec![Control::Hidden { name: "seen", value: checksum(&policy) }];
    if policy.is_some() {
        controls.push(choice("mode", "Policy", &[("set", "Use the settings below"), ("remove", "Remove the policy")]));
    }
    let Policy {
        lease_ms,
        backoff,
        jitter_percent,
        max_deliveries,
        dead_letter_stream,
        circuit_breaker,
        max_in_flight,
        max_in_flight_per_consumer,
        max_in_flight_per_tenant,
        rate_limit,
        ordering_key,
        priority_field,
        fairness_field,
        lookahead,
        filter,
        max_wait_ms,
        deadline_field,
    } = policy.unwrap_or_default();
    let number = |number: Option<u64>| number.map(|number| number.to_string());
    let time = |ms: Option<u64>| ms.map(exact_duration);
    let field = |field: Option<Vec<u8>>| field.as_deref().map(text::value);
    let letters = dead_letter_stream.map(|name| links::form_value(name.db(), name.as_str(), name.as_bytes()));
    let breaker = circuit_breaker.as_ref();
    let rate = rate_limit.as_ref();
    let mut conditions: Vec<_> = filter.iter().flatten().map(condition_row).collect();
    conditions.resize(conditions.len() + EMPTY_CONDITIONS, Condition::default());
    controls.extend([
        Control::Heading("Retries"),
        input("lease", "Lease", "The time to acknowledge a delivery, such as 30s", time(lease_ms)),
        input("jitter", "Jitter", "Shortens a backoff by up to this many percent", number(jitter_percent)),
        input(
            "backoff-min",
            "First backoff",
            "The pause after a failure, such as 1s",
            time(backoff.map(|it| it.min_ms)),
        ),
        input("backoff-max", "Longest backoff", "The pause doubles up to this time", time(backoff.map(|it| it.max_ms))),
        input("deliveries", "Maximum deliveries", "Needs a dead-letter stream", number(max_deliveries)),
        input("dead-letters", "Dead-letter stream", "It is created when it is needed", letters),
        Control::Heading("Expiry"),
        input(
            "max-wait",
            "Longest wait",
            "An older entry becomes a dead letter instead of being delivered",
            time(max_wait_ms),
        ),
        input(
            "deadline",
            "Deadline field",
            "The same after the Unix time in this field, in milliseconds",
            field(deadline_field),
        ),
        Control::Heading("Circuit breaker"),
        input(
            "failures",
            "Failures in a row",
            "The group pauses after this number of failures",
            number(breaker.map(|it| it.failures)),
        ),
        input("pause", "Pause", "The time until it tries one entry, such as 30s", time(breaker.map(|it| it.pause_ms))),
        Control::Heading("Limits"),
        input("in-flight", "Maximum in flight", "For all consumers together", number(max_in_flight)),
        input("in-flight-each", "Maximum for each consumer", "Entries in flight", number(max_in_flight_per_consumer)),
        input("rate", "Rate limit", "Deliveries in each period", number(rate.map(|it| it.entries))),
        input("rate-period", "Period", "Such as 1s or 1m", time(rate.map(|it| it.period_ms))),
        input("rate-field", "Rate field", "Each value has its own limit", field(rate.and_then(|it| it.field.clone()))),
        input("rate-burst", "Burst", "Deliveries at once after a quiet time", number(rate.and_then(|it| it.burst))),
        Control::Heading("Order"),
        input("ordering-key", "Ordering key", "Entries with one value are delivered in order", field(ordering_key)),
        input("priority", "Priority field", "Greater numbers are delivered first", field(priority_field)),
        input("fairness", "Fairness field", "Its values take turns", field(fairness_field)),
        input(
            "in-flight-tenant",
            "Maximum for each tenant",
            "Entries in flight for each value of the fairness or rate field",
            number(max_in_flight_per_tenant),
        ),
        input("lookahead", "Lookahead", "Entries that may wait for each key or value", number(lookahead)),
        Control::Heading("Filter"),
        Control::Conditions(conditions),
    ]);
    controls
}

fn condition_row(condition: &FieldCondition) -> Condition {
    let test = match condition.test {
        FieldTest::OneOf(_) => "one-of",
        FieldTest::Prefix(_) => "prefix",
        FieldTest::Exists => "exists",
    };
    let values: Vec<_> = values_of(condition).into_iter().map(text::value).collect();
    Condition { field: text::value(&condition.field), test: test.to_owned(), values: values.join("\n") }
}

fn values_of(condition: &FieldCondition) -> Vec<&[u8]> {
    match &condition.test {
        FieldTest::OneOf(values) => values.iter().map(|value| &value[..]).collect(),
        FieldTest::Prefix(prefix) => vec![&prefix[..]],
        FieldTest::Exists => Vec::new(),
    }
}

/// Returns `None` if the user removes the policy.
pub(super) fn parse(form: &Parameters, old: Option<Policy>) -> Result<Option<Policy>> {
    if form.text("seen") != checksum(&old) {
        let message =
            "The policy was changed since you opened this form, so nothing was saved. These are its current settings.";
        return Err(Failure::new(StatusCode::CONFLICT, "Changed meanwhile", message));
    }
    if form.text("mode") == "remove" {
        return Ok(None);
    }
    let old = old.unwrap_or_default();
    Ok(Some(Policy {
        lease_ms: duration(form, "lease", "The lease")?,
        backoff: backoff(form)?,
        jitter_percent: form.number("jitter", "The jitter")?,
        max_deliveries: form.number("deliveries", "The maximum of deliveries")?,
        dead_letter_stream: form.optional_key("dead-letters")?,
        circuit_breaker: circuit_breaker(form)?,
        max_in_flight: form.number("in-flight", "The maximum in flight")?,
        max_in_flight_per_consumer: form.number("in-flight-each", "The maximum for each consumer")?,
        max_in_flight_per_tenant: form.number("in-flight-tenant", "The maximum for each tenant")?,
        rate_limit: rate_limit(form, old.rate_limit.and_then(|limit| limit.field))?,
        ordering_key: field(form, "ordering-key", old.ordering_key),
        priority_field: field(form, "priority", old.priority_field),
        fairness_field: field(form, "fairness", old.fairness_field),
        lookahead: form.number("lookahead", "The lookahead")?,
        max_wait_ms: duration(form, "max-wait", "The longest wait")?,
        deadline_field: field(form, "deadline", old.deadline_field),
        filter: filter(form, &old.filter.unwrap_or_default())?,
    }))
}

fn duration(form: &Parameters, name: &str, label: &str) -> Result<Option<u64>> {
    form.get(name).map(|text| position::duration_ms(text, label)).transpose()
}

fn field(form: &Parameters, name: &str, old: Option<Vec<u8>>) -> Option<Vec<u8>> {
    form.get(name).map(|sent| bytes(sent, old.as_deref()))
}

/// The form shows bytes that are not plain text with escapes. They stay as they are unless the user changes them.
fn bytes<'a>(sent: &str, old: impl IntoIterator<Item = &'a [u8]>) -> Vec<u8> {
    match old.into_iter().find(|old| text::value(old) == sent) {
        Some(unchanged) => unchanged.to_vec(),
        None if sent == text::EMPTY => Vec::new(),
        None => sent.as_bytes().to_vec(),
    }
}

fn backoff(form: &Parameters) -> Result<Option<Backoff>> {
    match (duration(form, "backoff-min", "The first backoff")?, duration(form, "backoff-max", "The longest backoff")?) {
        (Some(0), None) => Ok(Some(Backoff::NO_PAUSE)),
        (Some(min_ms), None) => Ok(Some(Backoff { min_ms, max_ms: min_ms.max(Backoff::DEFAULT.max_ms) })),
        (Some(min_ms), Some(max_ms)) => Ok(Some(Backoff { min_ms, max_ms })),
        (None, Some(_)) => Err(Failure::invalid("The longest backoff needs a first backoff.")),
        (None, None) => Ok(None),
    }
}

fn circuit_breaker(form: &Parameters) -> Result<Option<CircuitBreaker>> {
    match (form.number("failures", "The failures in a row")?, duration(form, "pause", "The pause")?) {
        (Some(failures), Some(pause_ms)) => Ok(Some(CircuitBreaker { failures, pause_ms })),
        (None, None) => Ok(None),
        _ => Err(Failure::invalid("A circuit breaker needs both the failures in a row and a pause.")),
    }
}

fn rate_limit(form: &Parameters, old_field: Option<Vec<u8>>) -> Result<Option<RateLimit>> {
    let field = field(form, "rate-field", old_field);
    let burst = form.number("rate-burst", "The burst")?;
    match (form.number("rate", "The rate limit")?, duration(form, "rate-period", "The period")?) {
        (Some(entries), Some(period_ms)) => Ok(Some(RateLimit { entries, period_ms, field, burst })),
        (None, None) if field.is_none() && burst.is_none() => Ok(None),
        _ => Err(Failure::invalid("A rate limit needs both a number of deliveries and a period.")),
    }
}

fn filter(form: &Parameters, old: &[FieldCondition]) -> Result<Option<Vec<FieldCondition>>> {
    let mut conditions = Vec::new();
    for (number, row) in Condition::all(form).enumerate() {
        let old = old.get(number);
        if let Some(unchanged) = old.filter(|old| condition_row(old) == row) {
            conditions.push(unchanged.clone());
        } else if !row.field.is_empty() || !row.values.is_empty() {
            conditions.push(condition(&row, old)?);
        }
    }
    Ok((!conditions.is_empty()).then_some(conditions))
}

fn condition(row: &Condition, old: Option<&FieldCondition>) -> Result<FieldCondition> {
    if row.field.is_empty() {
        return Err(Failure::invalid("A condition of the filter needs a field. To remove it, empty its values, too."));
    }
    let lines: Vec<_> = row.values.lines().filter(|line| !line.is_empty()).collect();
    // Each line is compared with all old values, so their number must be limited first.
    if FILTER_VALUES_MAX < lines.len() as u64 {
        return Err(Failure::invalid("A condition of the filter has too many values."));
    }
    let old_values = old.map(values_of).unwrap_or_default();
    let value = |line: &str| Blob::from(bytes(line, old_values.iter().copied()).as_slice());
    let test = match (row.test.as_str(), lines.as_slice()) {
        ("one-of", [_, ..]) => FieldTest::OneOf(lines.iter().map(|line| value(line)).collect()),
        ("prefix", [line]) => FieldTest::Prefix(value(line)),
        ("exists", []) => FieldTest::Exists,
        _ => {
            let advice =
                "In the filter, \"is one of\" needs values, \"starts with\" needs one, and \"exists\" takes none.";
            return Err(Failure::invalid(advice));
        }
    };
    Ok(FieldCondition { field: bytes(&row.field, old.map(|old| &old.field[..])), test })
}
