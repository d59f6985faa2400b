//! The policy of a group, with the stages of its entries and its counters.

use askama::Template;
use axum::response::Response;
use millstream_node_admin::Explanation;
use millstream_streams::redis::table;
use millstream_streams::{Backoff, CircuitBreaker, FieldCondition, FieldTest, Policy, PolicyInfo, RateLimit};

use super::heads::{GroupHead, may, policy_info};
use crate::failure::Result;
use crate::frame::Frame;
use crate::visit::{Visit, render};
use crate::{links, position, text};

#[derive(Template)]
#[template(path = "policy.html")]
struct PolicyPage<'a> {
    frame: &'a Frame,
    head: GroupHead,
    info: PolicyInfo,
    /// Labels and values. Empty without a policy.
    settings: Vec<(&'static str, Option<String>)>,
    filter_warning: Option<Explanation>,
    may_change: bool,
}

fn settings(policy: &Policy) -> Vec<(&'static str, Option<String>)> {
    let backoff = |Backoff { min_ms, max_ms }| {
        format!("{} to {}", position::exact_duration(min_ms), position::exact_duration(max_ms))
    };
    let field = |field: &Option<Vec<u8>>| field.as_deref().map(text::value);
    let mut settings = vec![
        ("Lease", policy.lease_ms.map(position::exact_duration)),
        ("Backoff", policy.backoff.map(backoff)),
        ("Jitter", policy.jitter_percent.map(|percent| format!("{percent} %"))),
        ("Maximum deliveries", policy.max_deliveries.map(text::number)),
        ("Dead-letter stream", policy.dead_letter_stream.as_ref().map(text::name)),
        ("Longest wait", policy.max_wait_ms.map(position::exact_duration)),
        ("Deadline field", field(&policy.deadline_field)),
        ("Circuit breaker", policy.circuit_breaker.as_ref().map(circuit_breaker)),
        ("Maximum in flight", policy.max_in_flight.map(text::number)),
        ("Maximum for each consumer", policy.max_in_flight_per_consumer.map(text::number)),
        ("Maximum for each tenant", policy.max_in_flight_per_tenant.map(text::number)),
        ("Rate limit", policy.rate_limit.as_ref().map(rate_limit)),
        ("Ordering key", field(&policy.ordering_key)),
        ("Priority field", field(&policy.priority_field)),
        ("Fairness field", field(&policy.fairness_field)),
        ("Lookahead", policy.lookahead.map(text::number)),
    ];
    match &policy.filter {
        Some(conditions) => settings.extend(conditions.iter().map(|it| ("Filter", Some(condition(it))))),
        None => settings.push(("Filter", None)),
    }
    settings
}

fn circuit_breaker(breaker: &CircuitBreaker) -> String {
    let failures = text::counted(breaker.failures, "failure", "failures");
    format!("pauses {} after {failures}", position::exact_duration(breaker.pause_ms))
}

fn rate_limit(limit: &RateLimit) -> String {
    let rate = format!("{} in {}", text::number(limit.entries), position::exact_duration(limit.period_ms));
    let field = limit.field.as_deref().map(|field| format!(" for each {}", text::value(field)));
    let burst = limit.burst.map(|burst| format!(", burst {}", text::number(burst)));
    rate + &field.unwrap_or_default() + &burst.unwrap_or_default()
}

fn condition(condition: &FieldCondition) -> String {
    let field = text::value(&condition.field);
    match &condition.test {
        FieldTest::OneOf(values) => {
            let values: Vec<_> = values.iter().map(|value| text::value(value)).collect();
            format!("{field} is {}", values.join(" or "))
        }
        FieldTest::Prefix(prefix) => format!("{field} starts with {}", text::value(prefix)),
        FieldTest::Exists => format!("{field} exists"),
    }
}

pub(crate) async fn show(visit: &Visit) -> Result<Response> {
    let head = GroupHead::read(visit).await?;
    let info = policy_info(visit, &head.report.stream, &head.report.group).await?;
    let may_change = may(visit, const { table::named("xgroup|policy") }, &head.report.stream);
    let settings = info.policy.as_ref().map(settings).unwrap_or_default();
    let filter_warning = visit.admin.explain_filter(&visit.caller, &head.report.stream, info.policy.as_ref()).await;
    let head = head.with_warning(filter_warning.as_ref());
    Ok(render(&PolicyPage { frame: &visit.frame, head, info, settings, filter_warning, may_change }))
}
