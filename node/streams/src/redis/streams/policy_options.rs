//! Parses XGROUP POLICY and XGROUP QUEUE.

use super::policy::positive;
use crate::commands::{DeclareQueue, SetPolicy};
use crate::limits::FILTER_VALUES_MAX;
use crate::redis::arguments::{Arguments, ErrorReply, Parsed};
use crate::redis::call::{Call, Encoder};
use crate::stream::group::policy::filter::{FieldCondition, FieldTest};
use crate::stream::group::policy::rate::RateLimit;
use crate::stream::group::policy::{Backoff, CircuitBreaker, Policy, PolicyOption};
use crate::types::blob::Blob;

/// The word of each option, and the least number of arguments after it.
const OPTIONS: [(&str, PolicyOption, usize); 17] = [
    ("LEASE", PolicyOption::Lease, 1),
    ("BACKOFF", PolicyOption::Backoff, 2),
    ("MAXDELIVERIES", PolicyOption::MaxDeliveries, 1),
    ("DEADLETTER", PolicyOption::DeadLetterStream, 1),
    ("ORDERBY", PolicyOption::OrderingKey, 1),
    ("MAXINFLIGHT", PolicyOption::MaxInFlight, 1),
    ("CONSUMERINFLIGHT", PolicyOption::MaxInFlightPerConsumer, 1),
    ("JITTER", PolicyOption::Jitter, 1),
    ("BREAKER", PolicyOption::CircuitBreaker, 2),
    ("FILTER", PolicyOption::Filter, 2),
    ("RATE", PolicyOption::RateLimit, 2),
    ("PRIORITY", PolicyOption::PriorityField, 1),
    ("FAIRBY", PolicyOption::FairnessField, 1),
    ("LOOKAHEAD", PolicyOption::Lookahead, 1),
    ("TENANTINFLIGHT", PolicyOption::MaxInFlightPerTenant, 1),
    ("MAXWAIT", PolicyOption::MaxWait, 1),
    ("DEADLINE", PolicyOption::DeadlineField, 1),
];

/// The options replace the whole policy. After UPDATE, the others keep their values.
pub(crate) fn set_policy(arguments: &mut Arguments<'_>, encode: Encoder) -> Parsed<Call> {
    let stream = arguments.stream()?;
    let group = arguments.group()?;
    if arguments.len() == 1 && arguments.take_word("NONE") {
        return Ok(Call::command(SetPolicy { stream, group, policy: None, update: None }, encode));
    }
    let is_update = arguments.take_option("UPDATE", 1);
    let (policy, named) = options(arguments, is_update)?;
    if !arguments.is_empty() {
        return Err(arguments.invalid_tail("XGROUP"));
    }
    Ok(Call::command(
        SetPolicy { stream, group, policy: Some(Box::new(policy)), update: is_update.then_some(named) },
        encode,
    ))
}

/// DELETEFINISHED may stand before or after the options.
pub(crate) fn declare_queue(arguments: &mut Arguments<'_>, encode: Encoder) -> Parsed<Call> {
    let (stream, group) = (arguments.stream()?, arguments.group()?);
    let is_first = arguments.take_word("DELETEFINISHED");
    let (policy, _) = options(arguments, false)?;
    let delete_finished = is_first || arguments.take_word("DELETEFINISHED");
    if !arguments.is_empty() {
        return Err(arguments.invalid_tail("XGROUP"));
    }
    if let Some(lease_ms) = policy.lease_ms.filter(|lease_ms| *lease_ms < 1_000) {
        return Err(ErrorReply::err(format!("LEASE {lease_ms} is less than a second; give milliseconds")));
    }
    let declare = DeclareQueue::new(stream, group, policy, delete_finished);
    Ok(Call::command(declare.map_err(|refusal| ErrorReply::err(refusal.to_string()))?, encode))
}

/// Takes options up to the first other word. Also returns which were named.
pub(super) fn options(arguments: &mut Arguments<'_>, is_update: bool) -> Parsed<(Policy, Vec<PolicyOption>)> {
    let mut policy = Policy::default();
    let mut named = Vec::new();
    while !arguments.is_empty() {
        let is_unset = is_update && arguments.take_option("UNSET", 1);
        let found = OPTIONS
            .into_iter()
            .find(|(word, _, values)| arguments.take_option(word, if is_unset { 0 } else { *values }));
        let Some((word, option, _)) = found else { break };
        let adds_condition = option == PolicyOption::Filter && policy.filter.is_some() && !is_unset;
        if !adds_condition {
            if named.contains(&option) {
                return Err(ErrorReply::err(format!("{word} specified multiple times")));
            }
            named.push(option);
        }
        if !is_unset {
            parse_option(&mut policy, option, word, arguments)?;
        }
    }
    Ok((policy, named))
}

fn parse_option(policy: &mut Policy, option: PolicyOption, word: &str, arguments: &mut Arguments<'_>) -> Parsed<()> {
    match option {
        PolicyOption::Lease => policy.lease_ms = Some(positive(arguments, word)?),
        PolicyOption::Backoff => {
            let mut pause = || {
                let ms = arguments.integer().ok().and_then(|ms| u64::try_from(ms).ok());
                ms.ok_or_else(|| ErrorReply::err("BACKOFF needs two positive integers, or 0 0 for no pause"))
            };
            policy.backoff = Some(Backoff { min_ms: pause()?, max_ms: pause()? });
        }
        PolicyOption::MaxDeliveries => policy.max_deliveries = Some(positive(arguments, word)?),
        PolicyOption::DeadLetterStream => policy.dead_letter_stream = Some(arguments.stream()?),
        PolicyOption::OrderingKey => policy.ordering_key = Some(arguments.next()?.to_vec()),
        PolicyOption::MaxInFlight => policy.max_in_flight = Some(positive(arguments, word)?),
        PolicyOption::MaxInFlightPerConsumer => policy.max_in_flight_per_consumer = Some(positive(arguments, word)?),
        PolicyOption::Jitter => policy.jitter_percent = Some(positive(arguments, word)?),
        PolicyOption::CircuitBreaker => {
            let failures = positive(arguments, word)?;
            policy.circuit_breaker = Some(CircuitBreaker { failures, pause_ms: positive(arguments, word)? });
        }
        PolicyOption::Filter => policy.filter.get_or_insert_default().push(condition(arguments)?),
        PolicyOption::RateLimit => policy.rate_limit = Some(rate_limit(arguments)?),
        PolicyOption::PriorityField => policy.priority_field = Some(arguments.next()?.to_vec()),
        PolicyOption::FairnessField => policy.fairness_field = Some(arguments.next()?.to_vec()),
        PolicyOption::Lookahead => policy.lookahead = Some(positive(arguments, word)?),
        PolicyOption::MaxInFlightPerTenant => policy.max_in_flight_per_tenant = Some(positive(arguments, word)?),
        PolicyOption::MaxWait => policy.max_wait_ms = Some(positive(arguments, word)?),
        PolicyOption::DeadlineField => policy.deadline_field = Some(arguments.next()?.to_vec()),
    }
    Ok(())
}

/// `field EQ value`, `field IN count value…`, `field PREFIX text` or `field EXISTS`.
fn condition(arguments: &mut Arguments<'_>) -> Parsed<FieldCondition> {
    let field = arguments.next()?.to_vec();
    let value = |arguments: &mut Arguments<'_>| arguments.next().map(Blob::from);
    let test = if arguments.take_word("EQ") {
        FieldTest::OneOf([value(arguments)?].into())
    } else if arguments.take_word("IN") {
        let count = positive(arguments, "the count after IN")?;
        if FILTER_VALUES_MAX < count {
            return Err(ErrorReply::err(format!("IN takes at most {FILTER_VALUES_MAX} values")));
        }
        FieldTest::OneOf((0..count).map(|_| value(arguments)).collect::<Parsed<_>>()?)
    } else if arguments.take_word("PREFIX") {
        FieldTest::Prefix(value(arguments)?)
    } else if arguments.take_word("EXISTS") {
        FieldTest::Exists
    } else {
        return Err(ErrorReply::err("syntax error, expected EQ, IN, PREFIX or EXISTS after the field of FILTER"));
    };
    Ok(FieldCondition { field, test })
}

/// `count period-ms [RATEBY field] [BURST count]`.
fn rate_limit(arguments: &mut Arguments<'_>) -> Parsed<RateLimit> {
    let entries = positive(arguments, "RATE")?;
    let mut limit = RateLimit { entries, period_ms: positive(arguments, "RATE")?, field: None, burst: None };
    loop {
        if limit.field.is_none() && arguments.take_option("RATEBY", 1) {
            limit.field = Some(arguments.next()?.to_vec());
        } else if limit.burst.is_none() && arguments.take_option("BURST", 1) {
            limit.burst = Some(positive(arguments, "BURST")?);
        } else {
            return Ok(limit);
        }
    }
}
