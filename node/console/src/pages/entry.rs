//! One entry: its fields, and its state in the groups of its stream.

use askama::Template;
use axum::response::Response;
use millstream_node_admin::Explanation;
use millstream_proto::v1::Finding;
use millstream_streams::redis::table;
use millstream_streams::{Entry, EntryId, GroupName, Query, RangeQuery, StreamName};

use super::heads::may;
use super::origin::Origin;
use crate::failure::{Result, if_permitted};
use crate::frame::Frame;
use crate::json::Value;
use crate::visit::{Visit, render};
use crate::{links, reason, text};

/// The groups that the page explains if the address names none. Each may need a search for a dead letter.
const GROUPS_MAX: usize = 5;
/// The fields that the page shows, and the bytes of their values together.
const FIELDS_MAX: usize = 500;
const VALUE_BYTES_MAX: usize = 256 << 10;
/// Proxies refuse much longer addresses.
const LINKED_KEY_BYTES_MAX: usize = 1_024;

#[derive(Template)]
#[template(path = "entry.html")]
struct EntryPage<'a> {
    frame: &'a Frame,
    stream: StreamName,
    id: EntryId,
    /// The group that the address names.
    group: Option<GroupName>,
    /// Each with the lines of its last failure, if that has several.
    explanations: Vec<(GroupName, Explanation, String)>,
    has_more_groups: bool,
    content: Content,
    origin: Option<Origin>,
    /// The page with the entries that have the same value in the key field.
    history: Option<String>,
    may_acknowledge: bool,
    may_release: bool,
    may_redrive: bool,
    may_cancel: bool,
}

enum Content {
    /// The first fields, and the number of further ones.
    Fields(Vec<(String, Value)>, usize),
    Missing,
    NotPermitted,
}

impl EntryPage<'_> {
    /// An entry that is done changes only by an action, and its explanation may need a search.
    fn is_live(&self) -> bool {
        self.explanations.iter().any(|(_, explanation, _)| !is_done(explanation.finding))
    }

    /// Cancelling deletes the entry, so it is offered only while a group has yet to process it.
    fn is_unfinished(&self) -> bool {
        let will_process = |finding| !is_done(finding) && !matches!(finding, Finding::NotAppended | Finding::Skipping);
        self.explanations.iter().any(|(_, explanation, _)| will_process(explanation.finding))
    }
}

fn is_done(finding: Finding) -> bool {
    use Finding::{Acknowledged, DeadLettered, Filtered, Removed, RemovedBeforeDelivery};
    matches!(finding, Acknowledged | DeadLettered | Filtered | Removed | RemovedBeforeDelivery)
}

/// Returns `None` unless the entry has a value in the key field that an address can hold.
fn history_link(visit: &Visit, stream: &StreamName, entry: &Entry) -> Option<String> {
    let field = visit.admin.key_field_of(stream)?.field?;
    let (_, value) = entry.fields.iter().find(|(name, _)| **name == *field)?;
    let key = str::from_utf8(value).ok().filter(|key| (1..=LINKED_KEY_BYTES_MAX).contains(&key.len()))?;
    may(visit, const { table::named("xhistory") }, stream).then(|| links::history(stream, key))
}

/// The class in the style sheet and the label of a finding about an entry.
fn badge(finding: &Finding) -> (&'static str, &'static str) {
    match finding {
        Finding::NotAppended => ("plain", "Not appended"),
        Finding::NotDelivered => ("plain", "Not delivered"),
        Finding::InFlight => ("info", "In flight"),
        Finding::Ready => ("plain", "Ready"),
        Finding::InBackoff => ("warn", "In backoff"),
        Finding::Held => ("warn", "Held"),
        Finding::Dead => ("bad", "Failed"),
        Finding::DeadLettered => ("bad", "Dead letter"),
        // A group does not record why an entry is not pending. It may have been skipped, or be a dead letter that was discarded.
        Finding::Acknowledged => ("plain", "Not pending"),
        Finding::RemovedBeforeDelivery => ("bad", "Never delivered"),
        Finding::Removed => ("plain", "Removed"),
        Finding::Paused => ("info", "Paused"),
        Finding::Filtered => ("plain", "Filtered out"),
        Finding::Deferred => ("plain", "Deferred"),
        Finding::RateLimited => ("info", "Rate limited"),
        Finding::CircuitOpen => ("warn", "Circuit open"),
        Finding::Skipping => ("bad", "Skipped"),
        Finding::TenantAtLimit => ("info", "Tenant at limit"),
        Finding::Unspecified
        | Finding::UpToDate
        | Finding::CatchingUp
        | Finding::Behind
        | Finding::Stuck
        | Finding::TrimmedUnread
        | Finding::StreamFull
        | Finding::FieldMissing
        | Finding::HoldsRetention
        | Finding::HoldsCompaction
        | Finding::FilterMatchesNothing => ("plain", "Unknown"),
    }
}

pub(crate) async fn show(visit: &Visit) -> Result<Response> {
    let Visit { admin, caller, frame, parameters, .. } = visit;
    let (stream, id, group) = (parameters.stream()?, parameters.id()?, parameters.optional_group("group")?);
    let query =
        Query::Range(RangeQuery { stream: stream.clone(), start: id, end: id, reverse: false, count: 1, key: None });
    let answered = admin.answer_for(caller, &query).await;
    let (mut explanations, mut has_more_groups) = (Vec::new(), false);
    let answered = if let Some(group) = &group {
        explanations.push((group.clone(), admin.explain(caller, (&stream, group), Some(id), false).await?));
        if_permitted(answered)?
    } else {
        let answered = answered?;
        let groups =
            if_permitted(admin.groups_for(caller, &stream, None, GROUPS_MAX as u32 + 1).await)?.unwrap_or_default();
        has_more_groups = GROUPS_MAX < groups.len();
        for report in groups.into_iter().take(GROUPS_MAX) {
            let explanation = if_permitted(admin.explain(caller, (&stream, &report.group), Some(id), false).await)?;
            explanations.extend(explanation.map(|explanation| (report.group, explanation)));
        }
        Some(answered)
    };
    let content = match answered.as_ref().map(|answered| answered.entries.first()) {
        Some(Some(entry)) => {
            let (mut budget, fields) = (VALUE_BYTES_MAX, entry.fields.iter().take(FIELDS_MAX));
            let fields = fields.map(|(name, value)| (text::line(name, 200), Value::of(value, &mut budget))).collect();
            Content::Fields(fields, entry.fields.len().saturating_sub(FIELDS_MAX))
        }
        Some(None) => Content::Missing,
        None => Content::NotPermitted,
    };
    let entry = answered.as_ref().and_then(|answered| answered.entries.first());
    let history = entry.and_then(|entry| history_link(visit, &stream, entry));
    let origin = match entry {
        Some(entry) => Origin::of(visit, &stream, entry).await,
        None => None,
    };
    let with_lines = |(group, mut explanation)| {
        let lines = reason::take_lines(&mut explanation).unwrap_or_default();
        (group, explanation, lines)
    };
    Ok(render(&EntryPage {
        frame,
        may_acknowledge: may(visit, const { table::named("xack") }, &stream),
        may_release: may(visit, const { table::named("xnack") }, &stream),
        may_redrive: may(visit, const { table::named("xredrive") }, &stream),
        may_cancel: may(visit, const { table::named("xdel") }, &stream),
        stream,
        id,
        group,
        explanations: explanations.into_iter().map(with_lines).collect(),
        has_more_groups,
        content,
        origin,
        history,
    }))
}
