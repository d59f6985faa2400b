//! A group: its explanation, its pending entries and its consumers.

use askama::Template;
use axum::response::Response;
use millstream_node_admin::Explanation;
use millstream_streams::redis::table;
use millstream_streams::{Answer, ConsumerInfo, ConsumerName, EntryId, LATE_MS, PendingStage, PendingStatus, Query};

use super::heads::{GroupHead, may};
use super::{ROWS, take_next};
use crate::failure::{Failure, Result, if_permitted, sentence};
use crate::frame::Frame;
use crate::reason::Reason;
use crate::visit::{Visit, render};
use crate::{links, text};

#[derive(Template)]
#[template(path = "group.html")]
struct Group<'a> {
    frame: &'a Frame,
    head: GroupHead,
    explanation: Explanation,
    pending: Vec<PendingRow>,
    next_pending: Option<String>,
    /// `None` if the user may not see them.
    consumers: Option<Vec<ConsumerInfo>>,
    next_consumers: Option<String>,
    first_pending: Option<String>,
    first_consumers: Option<String>,
    may_release: bool,
}

struct PendingRow {
    id: EntryId,
    /// The class in the style sheet and the label of the stage.
    stage: (&'static str, &'static str),
    detail: String,
    deliveries: u64,
    /// Why the last delivery has ended.
    reason: Option<Reason>,
    /// That was no failure: the consumer has asked for a wait.
    is_wait: bool,
}

impl PendingRow {
    /// `has_overdue`: the group has an overdue delivery. Otherwise a long one is within its lease.
    fn new((id, status): (EntryId, PendingStatus), now_ms: u64, has_overdue: bool) -> Self {
        let (stage, detail) = match status.stage {
            PendingStage::InFlight { consumer, delivered_ms, .. } => {
                let held_ms = now_ms.saturating_sub(delivered_ms);
                let class = if has_overdue && LATE_MS <= held_ms { "bad" } else { "info" };
                ((class, "In flight"), format!("at {} for {}", text::name(&consumer), text::duration(held_ms)))
            }
            PendingStage::Ready => (("plain", "Ready"), "without a consumer".to_owned()),
            PendingStage::Backoff { until_ms } if status.is_wait => {
                (("info", "Asked to wait"), format!("for {}", text::duration(until_ms.saturating_sub(now_ms))))
            }
            PendingStage::TenantOnHold { until_ms } => {
                (("info", "Tenant on hold"), format!("for {}", text::duration(until_ms.saturating_sub(now_ms))))
            }
            PendingStage::Backoff { until_ms } => {
                (("warn", "In backoff"), format!("retry in {}", text::duration(until_ms.saturating_sub(now_ms))))
            }
            PendingStage::RateLimited { until_ms } => {
                (("info", "Rate limited"), format!("for {}", text::duration(until_ms.saturating_sub(now_ms))))
            }
            PendingStage::Held { behind } => {
                (("warn", "Held"), behind.map(|id| format!("behind {id}")).unwrap_or_default())
            }
            PendingStage::Dead => (("bad", "Failed"), String::new()),
        };
        let reason = status.failure.map(|(_, reason)| Reason::of(reason.as_bytes()));
        Self { id, stage, detail, deliveries: status.delivery_count, reason, is_wait: status.is_wait }
    }
}

pub(crate) async fn show(visit: &Visit) -> Result<Response> {
    let Visit { admin, caller, frame, parameters, .. } = visit;
    let head = GroupHead::read(visit).await?;
    let names @ (stream, group) = (&head.report.stream, &head.report.group);
    let explanation = admin.explain(caller, names, None, false).await?;

    let start = parameters.optional_id("from")?;
    let mut pending = admin.pending_for(caller, names, start.unwrap_or(EntryId::MIN), ROWS + 1)?;
    let next_pending =
        take_next(&mut pending).map(|(id, _)| links::to(&head.link("/group"), &[("from", &id.to_string())]));

    let after = parameters.all("after").next().map(ConsumerName::new).transpose();
    let after = after.map_err(|error| Failure::invalid(sentence(error)))?;
    let (first_pending, first_consumers) =
        (start.map(|_| head.link("/group")), after.as_ref().map(|_| head.link("/group")));
    let query = Query::Consumers { stream: stream.clone(), group: group.clone(), after, count: ROWS as u32 };
    let (consumers, next_consumers) = match if_permitted(admin.answer_for(caller, &query).await)?.map(|it| it.answer) {
        Some(Answer::Consumers { consumers, more }) => {
            let last = consumers.last().filter(|_| more);
            let next = last.map(|last| links::to(&head.link("/group"), &[("after", last.consumer.as_str())]));
            (Some(consumers), next)
        }
        Some(_) => return Err(Failure::mismatched()),
        None => (None, None),
    };
    let has_overdue = head.report.longest_delivery.as_ref().is_some_and(|delivery| delivery.is_overdue);
    let pending = pending.into_iter().map(|status| PendingRow::new(status, frame.now_ms, has_overdue)).collect();
    let may_release = may(visit, const { table::named("xnack") }, stream);
    Ok(render(&Group {
        frame,
        head: head.with_warning(Some(&explanation)),
        explanation,
        pending,
        next_pending,
        consumers,
        next_consumers,
        first_pending,
        first_consumers,
        may_release,
    }))
}
