//! The actions that change something. A GET request shows a form that says what will happen, and its POST request executes it.
//!
//! The address names the action and its object, and the form contains only what the user enters.
//!
//! - [`forms`] has the text of each [`form`], and [`impact`] adds the number of entries that it affects.
//! - [`commands`] converts a form, and [`outcome`] sums up the replies.
//! - [`letters`] and [`pending`] find the entries for both sides, and [`policy`], [`retention`] and [`compaction`] convert settings
//!   both ways.

mod action;
mod commands;
mod compaction;
mod form;
mod forms;
mod impact;
mod letters;
mod outcome;
mod pending;
mod policy;
mod retention;
mod schedules;

use action::Action;
use askama::Template;
use axum::response::{IntoResponse, Redirect, Response};
use commands::Plan;
use form::{Control, Form, TESTS, checksum};
use http::StatusCode;
use millstream_streams::Command;
use outcome::Outcome;

use super::failure::{Failure, Result};
use super::frame::Frame;
use super::text;
use super::visit::{Visit, render};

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

/// What follows on a form that was sent.
enum Step {
    /// The user has not seen these sentences about its effect yet.
    Review(Vec<String>),
    Done(Outcome),
}

fn page(visit: &Visit, form: Form, problem: Option<String>) -> Response {
    let kept = ["do", "stream", "group", "id", "consumer", "schedule", "reason", "text", "from", "to"];
    render(&ActionPage { frame: &visit.frame, form, action: visit.parameters.link("/action", &kept, &[]), problem })
}

pub(super) async fn confirm(visit: &Visit) -> Result<Response> {
    let action = Action::of(&visit.parameters)?;
    let mut form = forms::form(visit, action).await?;
    impact::add(visit, action, &mut form).await?;
    Ok(page(visit, form, None))
}

/// Executes the action and leads to its result. After a failure it shows the form again, with what the user has entered.
pub(super) async fn execute(visit: &Visit) -> Result<Response> {
    let action = Action::of(&visit.parameters)?;
    let mut form = forms::form(visit, action).await?.filled_from(&visit.form);
    match step(visit, action, &form).await {
        Ok(Step::Done(outcome)) => {
            Ok(Redirect::to(&outcome.link(visit.parameters.text("do"), &form.back)).into_response())
        }
        Ok(Step::Review(impact)) => {
            form.controls.push(Control::Hidden { name: "reviewed", value: checksum(&form.values()) });
            Ok(page(visit, Form { impact, needs_review: false, ..form }, None))
        }
        Err(failure) => {
            visit.report(&failure);
            if failure.status == StatusCode::CONFLICT {
                form = forms::form(visit, action).await?;
            }
            // A form must not be offered without its number.
            if impact::add(visit, action, &mut form).await.is_err() {
                return Err(Failure { denied: None, ..failure });
            }
            Ok((failure.status, page(visit, form, Some(failure.message))).into_response())
        }
    }
}

async fn step(visit: &Visit, action: Action, form: &Form) -> Result<Step> {
    let values = form.values();
    let Plan { commands, is_partial } = commands::plan(visit, action, &values).await?;
    for command in &commands {
        visit.caller.check_command(command)?;
        command.check()?;
        // A review is for one input. If the user changes that afterwards, it takes another one.
        if form.needs_review && visit.form.text("reviewed") != checksum(&values) {
            return Ok(Step::Review(impact::of_command(visit, command).await?));
        }
    }
    let mut outcome = Outcome { is_partial, ..Outcome::default() };
    for command in &commands {
        match run(visit, command, &mut outcome).await {
            Ok(()) => {}
            Err(failure) if outcome.count == 0 => return Err(failure),
            // The message of a failure says that nothing was changed, which is no longer true.
            Err(_) => {
                outcome.is_partial = true;
                break;
            }
        }
    }
    Ok(Step::Done(outcome))
}

async fn run(visit: &Visit, command: &Command, outcome: &mut Outcome) -> Result<()> {
    let committed = visit.admin.service.execute(None, &visit.caller, command).await?;
    let _ = tokio::time::timeout(APPLY_TIME_MAX, visit.admin.service.node().applied(committed.log_index)).await;
    outcome.add(command, committed.outcome?)
}
