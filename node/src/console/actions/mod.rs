//! The actions that change something. A GET request shows a form that says what will happen, and its POST request executes it.
//!
//! The address names the action and its object, and the form contains only what the user enters.

mod action;
mod commands;
mod forms;

use askama::Template;
use axum::response::{IntoResponse, Redirect, Response};
use millstream_streams::{Command, Reply};

use super::failure::{Failure, Result};
use super::frame::Frame;
use super::visit::{Visit, render};
use super::{links, text};
use forms::{Control, Form};

/// How long the page after an action waits until this node has applied it.
const APPLY_TIME_MAX: std::time::Duration = std::time::Duration::from_secs(2);

#[derive(Template)]
#[template(path = "action.html")]
struct ActionPage<'a> {
    frame: &'a Frame,
    form: Form,
    /// The address to which the form is sent.
    action: String,
    problem: Option<String>,
}

fn page(visit: &Visit, form: Form, problem: Option<String>) -> Response {
    let action = visit.parameters.link("/action", &["do", "stream", "group", "id"], &[]);
    render(&ActionPage { frame: &visit.frame, form, action, problem })
}

pub(super) async fn confirm(visit: &Visit) -> Result<Response> {
    Ok(page(visit, forms::form(visit).await?, None))
}

/// Executes the action and leads to its result. After a failure it shows the form again, with what the user has entered.
pub(super) async fn execute(visit: &Visit) -> Result<Response> {
    let form = forms::form(visit).await?;
    let executed = async {
        let command = commands::command(visit).await?;
        visit.caller.check_command(&command)?;
        command.check()?;
        let committed = visit.service.execute(None, &visit.caller, &command).await?;
        let _ = tokio::time::timeout(APPLY_TIME_MAX, visit.service.applied(committed.log_index)).await;
        result_link(visit, &form, &command, committed.outcome?)
    };
    Ok(match executed.await {
        Ok(link) => Redirect::to(&link).into_response(),
        Err(failure) => {
            visit.report(&failure);
            (failure.status, page(visit, form.filled_from(&visit.form), Some(failure.message))).into_response()
        }
    })
}

/// The page that shows the result, with the parameters for [`notice`](super::frame::notice).
fn result_link(visit: &Visit, form: &Form, command: &Command, reply: Reply) -> Result<String> {
    let (mut link, mut done) = (form.back.clone(), visit.parameters.text("do"));
    let count = match (command, reply) {
        (Command::Append(append), Reply::Appended(appended)) => {
            link = links::entry(&append.stream, &appended.id);
            1
        }
        (_, Reply::Acked(acked)) => acked.acknowledged,
        (_, Reply::Nacked(nacked)) => nacked.released,
        (_, Reply::Trimmed(trimmed)) => trimmed.trimmed,
        (_, Reply::Redriven(redriven)) => {
            if redriven.next.is_some() || 0 < redriven.skipped {
                done = "redrive-some";
            }
            redriven.redriven
        }
        (_, Reply::GroupPaused(_) | Reply::PolicySet(_) | Reply::GroupPositionSet(_)) => 1,
        _ => return Err(Failure::mismatched()),
    };
    Ok(links::to(&link, &[("done", done), ("count", &count.to_string())]))
}
