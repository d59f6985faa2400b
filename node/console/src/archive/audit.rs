//! The audit log, the newest record first. Each request reads the object store, so the page does not update itself.

use askama::Template;
use axum::response::Response;
use millstream_node_admin::{AuditRecord, AuditRecords};
use millstream_streams::undo::Selection;

use super::{READ, check, labels, preview_link};
use crate::failure::Result;
use crate::frame::Frame;
use crate::visit::{Visit, render};
use crate::{position, text};

const ROWS: usize = 100;

#[derive(Template)]
#[template(path = "audit.html")]
struct Audit<'a> {
    frame: &'a Frame,
    before: &'a str,
    /// Why `before` is no time.
    problem: Option<String>,
    rows: Vec<Row>,
    first: Option<String>,
    next: Option<String>,
}

struct Row {
    record: AuditRecord,
    key: String,
    notes: Vec<String>,
    preview: Option<String>,
}

impl Row {
    fn new(visit: &Visit, record: AuditRecord) -> Self {
        let key = record.key.as_ref().map(|name| labels::in_database(name.as_bytes(), record.db.unwrap_or(0)));
        let detail = (!record.detail.is_empty()).then(|| text::name(&record.detail));
        let count = match record.keys {
            Some(keys) => Some(text::counted(keys, "key", "keys in total")),
            None => (0 < record.omitted).then(|| format!("{} more without a record", text::number(record.omitted))),
        };
        let preview = undo_of(&record).and_then(|selection| preview_link(visit, &selection, record.log_index?));
        Self { record, key: key.unwrap_or_default(), notes: detail.into_iter().chain(count).collect(), preview }
    }
}

/// The keys for the undo of a command; `None` if it has destroyed nothing that an undo brings back.
fn undo_of(record: &AuditRecord) -> Option<Selection> {
    let has_destroyed = match &*record.command {
        "xgroup|destroy" | "xgroup|setid" => true,
        "rename" | "copy" | "expire" | "xschedule|cancel" => false,
        _ => record.removed.is_some(),
    };
    match record.keys {
        Some(keys) => (0 < keys).then_some(Selection::Command),
        None => record.exact_key().filter(|_| has_destroyed).map(Selection::Key),
    }
}

pub(crate) async fn show(visit: &Visit) -> Result<Response> {
    let Visit { admin, caller, frame, parameters, .. } = visit;
    check(visit, READ)?;
    let before = parameters.get("before").map(|text| position::past_ms(text, frame.now_ms)).transpose();
    let (before, problem) = match before {
        Ok(before) => (before, None),
        Err(failure) => (None, Some(failure.message)),
    };
    let cursor = parameters.number("cursor", "The cursor")?;
    let period = 0..cursor.or(before).unwrap_or(u64::MAX);
    let AuditRecords { records, more_before_ms } = admin.audit_records(caller, period, ROWS).await?;
    Ok(render(&Audit {
        frame,
        before: parameters.text("before"),
        problem,
        rows: records.into_iter().rev().map(|record| Row::new(visit, record)).collect(),
        first: cursor.map(|_| parameters.link("/archive/audit", &["before"], &[])),
        next: more_before_ms.map(|ms| parameters.link("/archive/audit", &["before"], &[("cursor", &ms.to_string())])),
    }))
}
