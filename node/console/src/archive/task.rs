//! The progress of a task, and then the commands that it has found or what it does to each key.

use askama::Template;
use axum::response::Response;
use millstream_node_admin::{AuditRecord, HistoryEvent, UndoOutcome, UndoneKey};
use millstream_streams::undo::Selection;

use super::{PREVIEW_AGE_MAX_MS, labels, own_task, preview_link};
use crate::background::tasks::{Mistake, Outcome, Task, Work};
use crate::failure::{Result, sentence};
use crate::frame::Frame;
use crate::text;
use crate::visit::{Visit, render};

#[derive(Template)]
#[template(path = "task.html")]
struct TaskPage<'a> {
    frame: &'a Frame,
    task: &'a Task,
    state: (&'static str, &'static str),
    outcome: Option<&'a Outcome>,
    /// The newest first.
    events: Vec<EventRow<'a>>,
    keys: Vec<&'a UndoneKey>,
    /// The number of keys without a row.
    further_keys: u64,
    /// The address of the form that starts a new preview.
    again: Option<String>,
    /// The page of the undo that has followed this preview.
    confirmed: Option<String>,
    is_old: bool,
    has_pattern: bool,
}

struct EventRow<'a> {
    event: &'a HistoryEvent,
    record: Option<&'a AuditRecord>,
    preview: Option<String>,
}

impl TaskPage<'_> {
    fn look(&self, key: &UndoneKey) -> (&'static str, &'static str) {
        match (key.outcome, self.task.is_undo()) {
            (UndoOutcome::Conflict, _) => ("bad", "Conflict"),
            (UndoOutcome::Incomplete, _) => ("warn", "Incomplete"),
            (UndoOutcome::Unchanged, _) => ("plain", "Unchanged"),
            (UndoOutcome::Merged, true) => ("good", "Merged"),
            (UndoOutcome::Merged, false) => ("info", "To merge"),
            (UndoOutcome::Recovered, true) => ("good", "Recovered"),
            (UndoOutcome::Recovered, false) => ("info", "To recover"),
        }
    }
}

pub(crate) fn show(visit: &Visit) -> Result<Response> {
    let Visit { caller, frame, background, .. } = visit;
    let task = own_task(visit)?;
    // The task may end at any moment, so the whole page uses this one result.
    let end = task.end();
    let outcome = end.map(|(outcome, _)| outcome);
    let (mut events, mut keys, mut further_keys) = (Vec::new(), Vec::new(), 0);
    // The user may have lost the permission for a key since the start.
    match outcome {
        Some(Outcome::Found(history, records)) => {
            for (event, record) in history.events.iter().zip(records).rev() {
                let preview = event.undo().and_then(|selection| preview_link(visit, &selection, event.at.log_index));
                let row = EventRow { event, record: record.as_ref(), preview };
                events.extend(caller.may_read(event.key.as_bytes()).then_some(row));
            }
        }
        Some(Outcome::Undone(undone)) => {
            keys.extend(undone.keys.iter().filter(|it| caller.may_read(it.key.as_bytes())));
            let all = undone.recovered + undone.merged + undone.unchanged + undone.conflicts;
            further_keys = all.saturating_sub(keys.len() as u64);
        }
        _ => {}
    }
    let again = match &task.work {
        Work::Search { .. } => None,
        Work::Preview(mistake) | Work::Undo(mistake, _) => preview_link(visit, &mistake.selection, mistake.log_index),
    };
    let undo = background.tasks.all().into_iter().find(|it| matches!(it.work, Work::Undo(_, id) if id == task.id));
    Ok(render(&TaskPage {
        frame,
        task: &task,
        state: labels::state(end),
        outcome,
        events,
        keys,
        further_keys,
        again,
        confirmed: undo.map(|undo| undo.link("task")),
        is_old: end.is_some_and(|(_, ended_ms)| PREVIEW_AGE_MAX_MS < frame.now_ms.saturating_sub(*ended_ms)),
        has_pattern: matches!(task.work, Work::Preview(Mistake { selection: Selection::Pattern(..), .. })),
    }))
}
