//! The pages of the archive. Only the POST requests in [`forms`] start a replay, so a page can be polled and reloaded freely.

pub(super) mod audit;
pub(super) mod forms;
mod labels;
pub(super) mod overview;
pub(super) mod task;

use std::sync::Arc;

use millstream_streams::Key;
use millstream_streams::redis::{CommandSpec, table};
use millstream_streams::undo::Selection;

use crate::background::tasks::{Task, Work};
use crate::failure::{Failure, Result};
use crate::links;
use crate::visit::Visit;

/// The permissions of the gRPC calls that do the same.
const READ: &CommandSpec = table::named("cluster|archive");
const UNDO: &CommandSpec = table::named("cluster|recover");
/// How long a preview can be confirmed. An undo by pattern would also reverse the deletions since then.
const PREVIEW_AGE_MAX_MS: u64 = 15 * 60_000;

fn check(visit: &Visit, permission: &CommandSpec) -> Result<()> {
    Ok(visit.caller.check(permission, std::iter::empty())?)
}

/// The task in the address. Its result can name any key that its user may read, so other users cannot open it.
fn own_task(visit: &Visit) -> Result<Arc<Task>> {
    let id = visit.parameters.number("task", "The task")?;
    let task = visit.background.tasks.all().into_iter().find(|it| Some(it.id) == id && it.belongs_to(&visit.caller));
    let task = task.ok_or_else(|| {
        Failure::not_found(
            "You have no such task on this node. A node keeps only its last tasks, and a restart ends them. \
             If it was an undo, a new preview shows which keys remain.",
        )
    })?;
    check(visit, if matches!(task.work, Work::Search { .. }) { READ } else { UNDO })?;
    Ok(task)
}

/// The address of the form that starts a preview; `None` if the user may not do that.
fn preview_link(visit: &Visit, selection: &Selection, log_index: u64) -> Option<String> {
    check(visit, UNDO).ok()?;
    let link = |name, value: &str| links::to("/archive/preview", &[("index", &log_index.to_string()), (name, value)]);
    Some(match selection {
        Selection::Key(key) => link("key", key.as_str()),
        Selection::Pattern(db, pattern) => link("match", Key::from_bytes(*db, pattern).ok()?.as_str()),
        Selection::Command => link("all", "yes"),
    })
}
