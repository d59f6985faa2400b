//! The policy of a group, with the stages of its pending entries and its counters.

use askama::Template;
use axum::response::Response;
use millstream_streams::redis::table;
use millstream_streams::{Backoff, Policy, PolicyInfo};

use super::heads::{GroupHead, badge, may, policy_info};
use crate::console::failure::Result;
use crate::console::frame::Frame;
use crate::console::visit::{Visit, render};
use crate::console::{links, position, text};

#[derive(Template)]
#[template(path = "policy.html")]
struct PolicyPage<'a> {
    frame: &'a Frame,
    head: GroupHead,
    info: PolicyInfo,
    /// Labels and values. Empty without a policy.
    settings: Vec<(&'static str, Option<String>)>,
    may_change: bool,
}

fn settings(policy: &Policy) -> Vec<(&'static str, Option<String>)> {
    let backoff = |Backoff { min_ms, max_ms }| {
        format!("{} to {}", position::exact_duration(min_ms), position::exact_duration(max_ms))
    };
    vec![
        ("Lease", policy.lease_ms.map(position::exact_duration)),
        ("Backoff", policy.backoff.map(backoff)),
        ("Maximum deliveries", policy.max_deliveries.map(text::number)),
        ("Dead-letter stream", policy.dead_letter_stream.as_ref().map(text::name)),
        ("Ordering key", policy.ordering_key.as_ref().map(|field| text::line(field, field.len()))),
        ("Maximum in flight", policy.max_in_flight.map(text::number)),
        ("Maximum for each consumer", policy.max_in_flight_per_consumer.map(text::number)),
    ]
}

pub(in crate::console) async fn show(visit: &Visit) -> Result<Response> {
    let head = GroupHead::read(visit)?;
    let info = policy_info(visit, &head.report.stream, &head.report.group).await?;
    let may_change = may(visit, const { table::named("xgroup|policy") }, &head.report.stream);
    let settings = info.policy.as_ref().map(settings).unwrap_or_default();
    Ok(render(&PolicyPage { frame: &visit.frame, head, info, settings, may_change }))
}
