//! Converts a policy to the controls of its form, and back.
//!
//! Both directions name every field of the policy, so a new option does not compile until the form keeps it.

use millstream_streams::{Backoff, CircuitBreaker, Policy, RateLimit, StreamName};

use super::filter;
use super::form::{Control, choice, number_input, text_input};
use crate::failure::Result;
use crate::input::Input;
use crate::input::Kind::{Count, Duration, Field, Percent, Stream};
use crate::parameters::Parameters;

const LEASE: Input = Input::new("lease", "Lease", Duration).sets("policy.lease_ms");
const JITTER: Input = Input::new("jitter", "Jitter", Percent).sets("policy.jitter_percent");
const FIRST_BACKOFF: Input = Input::new("backoff-min", "First backoff", Duration).sets("policy.backoff.min_ms");
const LONGEST_BACKOFF: Input = Input::new("backoff-max", "Longest backoff", Duration).sets("policy.backoff.max_ms");
const DELIVERIES: Input = Input::new("deliveries", "Maximum deliveries", Count)
    .called("the maximum of deliveries")
    .sets("policy.max_deliveries");
const DEAD_LETTERS: Input = Input::new("dead-letters", "Dead-letter stream", Stream).sets("policy.dead_letter_stream");
const LONGEST_WAIT: Input = Input::new("max-wait", "Longest wait", Duration).sets("policy.max_wait_ms");
const DEADLINE: Input = Input::new("deadline", "Deadline field", Field).sets("policy.deadline_field");
const FAILURES: Input = Input::new("failures", "Failures in a row", Count)
    .called("the number of failures in a row")
    .sets("policy.circuit_breaker.failures");
const PAUSE: Input = Input::new("pause", "Pause", Duration).sets("policy.circuit_breaker.pause_ms");
const IN_FLIGHT: Input = Input::new("in-flight", "Maximum in flight", Count).sets("policy.max_in_flight");
const PER_CONSUMER: Input =
    Input::new("in-flight-each", "Maximum for each consumer", Count).sets("policy.max_in_flight_per_consumer");
const RATE: Input = Input::new("rate", "Rate limit", Count).sets("policy.rate_limit.entries");
const PERIOD: Input = Input::new("rate-period", "Period", Duration).sets("policy.rate_limit.period_ms");
const RATE_FIELD: Input = Input::new("rate-field", "Rate field", Field).sets("policy.rate_limit.field");
const BURST: Input = Input::new("rate-burst", "Burst", Count).sets("policy.rate_limit.burst");
const ORDERING_KEY: Input = Input::new("ordering-key", "Ordering key", Field).sets("policy.ordering_key");
const PRIORITY: Input = Input::new("priority", "Priority field", Field).sets("policy.priority_field");
const FAIRNESS: Input = Input::new("fairness", "Fairness field", Field).sets("policy.fairness_field");
const PER_TENANT: Input =
    Input::new("in-flight-tenant", "Maximum for each tenant", Count).sets("policy.max_in_flight_per_tenant");
const LOOKAHEAD: Input = Input::new("lookahead", "Lookahead", Count).sets("policy.lookahead");

pub(super) fn controls(policy: Option<Policy>) -> Vec<Control> {
    let mut controls = Vec::new();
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
    let letters = dead_letter_stream.as_ref().map(|name| name.as_str().as_bytes());
    let (min_ms, max_ms) = backoff.map(|Backoff { min_ms, max_ms }| (min_ms, max_ms)).unzip();
    let (failures, pause_ms) =
        circuit_breaker.map(|CircuitBreaker { failures, pause_ms }| (failures, pause_ms)).unzip();
    let (rate, period_ms, rate_field, burst) = match rate_limit {
        Some(RateLimit { entries, period_ms, field, burst }) => (Some(entries), Some(period_ms), field, burst),
        None => (None, None, None, None),
    };
    controls.extend([
        Control::Heading("Retries"),
        number_input(LEASE, "The time to acknowledge a delivery, such as 30s", lease_ms),
        number_input(JITTER, "Shortens a backoff by up to this many percent", jitter_percent),
        number_input(FIRST_BACKOFF, "The pause after a failure. Empty: 1s; no pause: 0s", min_ms),
        number_input(LONGEST_BACKOFF, "The pause doubles up to this time. Empty: 1m", max_ms),
        number_input(DELIVERIES, "Needs a dead-letter stream", max_deliveries),
        text_input(DEAD_LETTERS, "It is created when it is needed", letters),
        Control::Heading("Expiry"),
        number_input(LONGEST_WAIT, "An older entry becomes a dead letter instead of being delivered", max_wait_ms),
        text_input(DEADLINE, "The same after the Unix time in this field, in milliseconds", deadline_field.as_deref()),
        Control::Heading("Circuit breaker"),
        number_input(FAILURES, "The group pauses after this number of failures", failures),
        number_input(PAUSE, "The time until it tries one entry, such as 30s", pause_ms),
        Control::Heading("Limits"),
        number_input(IN_FLIGHT, "For all consumers together", max_in_flight),
        number_input(PER_CONSUMER, "Entries in flight", max_in_flight_per_consumer),
        number_input(RATE, "Deliveries in each period", rate),
        number_input(PERIOD, "Such as 1s or 1m", period_ms),
        text_input(RATE_FIELD, "Each value has its own limit", rate_field.as_deref()),
        number_input(BURST, "Deliveries at once after a quiet time", burst),
        Control::Heading("Order"),
        text_input(ORDERING_KEY, "Entries with one value are delivered in order", ordering_key.as_deref()),
        text_input(PRIORITY, "Greater numbers are delivered first", priority_field.as_deref()),
        text_input(FAIRNESS, "Its values take turns", fairness_field.as_deref()),
        number_input(
            PER_TENANT,
            "Entries in flight for each value of the fairness or rate field",
            max_in_flight_per_tenant,
        ),
        number_input(LOOKAHEAD, "Entries that may wait for each key or value", lookahead),
        Control::Heading("Filter"),
        filter::control(&filter.unwrap_or_default()),
    ]);
    controls
}

/// Returns `None` if the user removes the policy. It reads the inputs in the order of the form, so the first wrong one is marked.
pub(super) fn parse(form: &Parameters) -> Result<Option<Policy>> {
    if form.text("mode") == "remove" {
        return Ok(None);
    }
    Ok(Some(Policy {
        lease_ms: LEASE.number(form)?,
        jitter_percent: JITTER.number(form)?,
        backoff: backoff(form)?,
        max_deliveries: DELIVERIES.number(form)?,
        dead_letter_stream: DEAD_LETTERS.text_form(form, StreamName::new)?,
        max_wait_ms: LONGEST_WAIT.number(form)?,
        deadline_field: DEADLINE.bytes(form)?,
        circuit_breaker: circuit_breaker(form)?,
        max_in_flight: IN_FLIGHT.number(form)?,
        max_in_flight_per_consumer: PER_CONSUMER.number(form)?,
        rate_limit: rate_limit(form)?,
        ordering_key: ORDERING_KEY.bytes(form)?,
        priority_field: PRIORITY.bytes(form)?,
        fairness_field: FAIRNESS.bytes(form)?,
        max_in_flight_per_tenant: PER_TENANT.number(form)?,
        lookahead: LOOKAHEAD.number(form)?,
        filter: filter::parse(form)?,
    }))
}

fn backoff(form: &Parameters) -> Result<Option<Backoff>> {
    match (FIRST_BACKOFF.number(form)?, LONGEST_BACKOFF.number(form)?) {
        (Some(0), None | Some(0)) => Ok(Some(Backoff::NO_PAUSE)),
        (Some(0), Some(_)) => Err(LONGEST_BACKOFF.invalid("must be empty if the first backoff is 0s")),
        (Some(min_ms), None) => Ok(Some(Backoff { min_ms, max_ms: min_ms.max(Backoff::DEFAULT.max_ms) })),
        (Some(min_ms), Some(max_ms)) if max_ms < min_ms => {
            Err(LONGEST_BACKOFF.invalid("must not be shorter than the first backoff"))
        }
        (Some(min_ms), Some(max_ms)) => Ok(Some(Backoff { min_ms, max_ms })),
        (None, Some(_)) => Err(FIRST_BACKOFF.invalid("the longest backoff needs a first backoff")),
        (None, None) => Ok(None),
    }
}

fn circuit_breaker(form: &Parameters) -> Result<Option<CircuitBreaker>> {
    const INCOMPLETE: &str = "a circuit breaker needs both the failures in a row and a pause";
    match (FAILURES.number(form)?, PAUSE.number(form)?) {
        (Some(failures), Some(pause_ms)) => Ok(Some(CircuitBreaker { failures, pause_ms })),
        (None, None) => Ok(None),
        (None, Some(_)) => Err(FAILURES.invalid(INCOMPLETE)),
        (Some(_), None) => Err(PAUSE.invalid(INCOMPLETE)),
    }
}

fn rate_limit(form: &Parameters) -> Result<Option<RateLimit>> {
    const INCOMPLETE: &str = "a rate limit needs both a number of deliveries and a period";
    match (RATE.number(form)?, PERIOD.number(form)?, RATE_FIELD.bytes(form)?, BURST.number(form)?) {
        (Some(entries), Some(period_ms), field, burst) => Ok(Some(RateLimit { entries, period_ms, field, burst })),
        (None, None, None, None) => Ok(None),
        (None, ..) => Err(RATE.invalid(INCOMPLETE)),
        (Some(_), None, ..) => Err(PERIOD.invalid(INCOMPLETE)),
    }
}
