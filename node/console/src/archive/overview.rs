//! The window that can be restored, the form of a search, and the tasks of this node.

use std::sync::Arc;

use askama::Template;
use axum::response::Response;
use millstream_node_admin::Content;
use millstream_node_service::Caller;
use millstream_streams::limits::DATABASES;

use super::{READ, check, labels};
use crate::background::tasks::Task;
use crate::failure::{Failure, Result, sentence};
use crate::frame::Frame;
use crate::parameters::Parameters;
use crate::text;
use crate::visit::{Visit, render};

#[derive(Template)]
#[template(path = "archive.html")]
struct Overview<'a> {
    frame: &'a Frame,
    caller: &'a Caller,
    form: &'a Parameters,
    problem: Option<Failure>,
    has_archive: bool,
    /// `None` while the objects are being listed.
    content: Option<Result<Content>>,
    tasks: Vec<Arc<Task>>,
    is_final: bool,
}

impl Overview<'_> {
    fn is_wrong(&self, input: &str) -> bool {
        self.problem.as_ref().is_some_and(|problem| problem.input == Some((input, 0)))
    }
}

pub(crate) async fn show(visit: &Visit) -> Result<Response> {
    with_problem(visit, None).await
}

/// `problem` says why a form has started no task.
pub(super) async fn with_problem(visit: &Visit, problem: Option<Failure>) -> Result<Response> {
    let Visit { admin, caller, frame, background, .. } = visit;
    check(visit, READ)?;
    let has_archive = visit.has_archive();
    // A link can fill in the form.
    let form = if visit.form.0.is_empty() { &visit.parameters } else { &visit.form };
    let content = background.listing.content(admin).await;
    let tasks = background.tasks.all();
    let is_final = content.is_some() && !tasks.iter().any(|task| task.is_running());
    Ok(render(&Overview { frame, caller, form, problem, has_archive, content, tasks, is_final }))
}
