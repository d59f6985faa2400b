//! The actions that change something. A GET request shows a form that says what will happen, and its POST request executes it.
//!
//! The address names the action and its object, and the form contains only what the user enters.
//!
//! - [`forms`] has the text of each [`form`], and [`impact`] adds the entries that it affects.
//! - [`conflict`] notices the changes of other users, [`commands`] converts a form, [`review`] says what its user must confirm, and
//!   [`outcome`] sums up the replies.
//! - [`letters`], [`pending`] and [`job`] find the entries for both sides, and [`policy`], [`filter`], [`retention`] and [`compaction`]
//!   convert settings both ways.

mod action;
mod commands;
mod compaction;
mod conflict;
mod filter;
mod form;
mod forms;
mod impact;
mod job;
mod letters;
mod outcome;
mod pending;
mod policy;
mod policy_review;
mod retention;
mod review;
mod schedules;

use std::time::Duration;

use action::Action;
use askama::{PrimitiveType, Template};
use axum::response::{IntoResponse, Redirect, Response};
use commands::Plan;
use form::{Control, Form, TESTS};
use millstream_streams::{Command, Refusal};
use outcome::Outcome;
use review::{REVIEWED, Review};

use super::failure::{Failure, Result, sentence};
use super::frame::Frame;
use super::text;
use super::visit::{Visit, render};

/// How long the page after an action waits until this node has applied it.
const APPLY_TIME_MAX: Duration = Duration::from_secs(2);
/// How long an action waits until this node has the changes of other users.
const CATCH_UP_TIME_MAX: Duration = Duration::from_secs(5);

#[derive(Template)]
#[template(path = "action.html")]
struct ActionPage<'a> {
    frame: &'a Frame,
    form: Form,
    /// The address to which the form is sent.
    action: String,
    problem: Option<Failure>,
}

impl ActionPage<'_> {
    fn is_review(&self) -> bool {
        self.form.values().get(REVIEWED).is_some()
    }

    /// The message to show at an input, if that is the wrong one.
    fn problem_at(&self, name: &str, row: impl PrimitiveType<Value = usize>) -> Option<&str> {
        let problem = self.problem.as_ref().filter(|problem| problem.input == Some((name, row.get())));
        problem.map(|problem| problem.message.as_str())
    }
}

/// What follows on a form that was sent.
enum Step {
    Review(Review),
    Done(Outcome),
}

fn page(visit: &Visit, form: Form, problem: Option<Failure>) -> Response {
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
    // The stored settings must be read after this.
    let is_ready =
        visit.frame.is_current || !action.needs_current_state() || visit.admin.catch_up(CATCH_UP_TIME_MAX).await;
    let stored = forms::form(visit, action).await?;
    let mut form = stored.clone().filled_from(&visit.form)?;
    let checked = async {
        if !is_ready {
            let message =
                "This node cannot confirm that its data are current. Nothing was changed; try again in a moment.";
            return Err(Failure::unavailable(message));
        }
        conflict::check(&stored, &mut form)?;
        step(visit, action, &form).await
    };
    match checked.await {
        Ok(Step::Done(outcome)) => {
            Ok(Redirect::to(&outcome.link(visit.parameters.text("do"), &form.back)).into_response())
        }
        Ok(Step::Review(Review { sentences, receipt })) => {
            form.controls.push(Control::Hidden { name: REVIEWED, value: receipt });
            Ok(page(visit, Form { impact: sentences, needs_review: false, ..form }, None))
        }
        Err(failure) => {
            visit.report(&failure);
            let failure = with_advice_for_hold(visit, form.explain(failure));
            // A form must not be offered without its number.
            if impact::add(visit, action, &mut form).await.is_err() {
                return Err(Failure { denied: None, ..failure });
            }
            Ok((failure.status, page(visit, form, Some(failure))).into_response())
        }
    }
}

/// The refusal does not know whether this node is a standby, or why it is held.
fn with_advice_for_hold(visit: &Visit, failure: Failure) -> Failure {
    match (failure.refusal.as_deref(), visit.admin.service.node().hold_advice()) {
        (Some(Refusal::Held), Some(advice)) => Failure::unavailable(sentence(advice)),
        _ => failure,
    }
}

async fn step(visit: &Visit, action: Action, form: &Form) -> Result<Step> {
    form.check_choices()?;
    let values = form.values();
    let Plan { commands, is_partial } = commands::plan(visit, action, &values).await?;
    for command in &commands {
        visit.caller.check_command(command)?;
        command.check()?;
        if let Some(review) = review::needed(visit, command, &values).await? {
            return Ok(Step::Review(review));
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
