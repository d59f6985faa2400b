//! The POST requests that start and stop tasks. Each leads to the page of its task.

use axum::response::{IntoResponse, Redirect, Response};
use millstream_streams::Key;
use millstream_streams::undo::Selection;

use super::{PREVIEW_AGE_MAX_MS, READ, UNDO, check, overview, own_task};
use crate::background::tasks::{Mistake, Outcome, Task, Work};
use crate::failure::{Failure, Result};
use crate::input::{Input, Kind};
use crate::parameters::Parameters;
use crate::position;
use crate::visit::Visit;

pub(crate) async fn search(visit: &Visit) -> Result<Response> {
    check(visit, READ)?;
    start(visit, parse_search(&visit.form, visit.frame.now_ms)).await
}

fn parse_search(form: &Parameters, now_ms: u64) -> Result<Work> {
    const SINCE: Input = Input::new("since", "Since", Kind::Text);
    const KEY: Input = Input::new("key", "Key", Kind::Text);
    let since_ms = position::past_ms(form.text(SINCE.name), now_ms).map_err(|failure| SINCE.mark(failure))?;
    let db = form.database()?;
    let key = KEY.bytes(form)?.map(|name| Key::from_bytes(db, &name)).transpose();
    Ok(Work::Search { key: key.map_err(|error| KEY.invalid_name(error))?, since_ms })
}

pub(crate) async fn preview(visit: &Visit) -> Result<Response> {
    let parameters = &visit.parameters;
    check(visit, UNDO)?;
    let incomplete = || Failure::invalid("The address must have \"index\", and one of \"key\", \"match\" and \"all\".");
    let log_index = parameters.number("index", "The log index")?.ok_or_else(incomplete)?;
    let selection = match (parameters.optional_key("key")?, parameters.optional_key("match")?, parameters.get("all")) {
        (Some(key), None, None) => Selection::Key(key),
        (None, Some(pattern), None) => Selection::Pattern(pattern.db(), pattern.as_bytes().into()),
        (None, None, Some(_)) => Selection::Command,
        _ => return Err(incomplete()),
    };
    start(visit, Ok(Work::Preview(Mistake { selection, log_index }))).await
}

/// The request names only a preview, so nothing can be undone without one.
pub(crate) async fn undo(visit: &Visit) -> Result<Response> {
    let preview = own_task(visit)?;
    let (Work::Preview(mistake), Some((Outcome::Undone(_), ended_ms))) = (&preview.work, preview.end()) else {
        return Err(Failure::invalid("An undo needs a finished preview. Nothing was changed."));
    };
    if PREVIEW_AGE_MAX_MS < visit.frame.now_ms.saturating_sub(*ended_ms) {
        // Its page says that it is too old, and offers a new one.
        return Ok(lead_to(&preview).await);
    }
    start(visit, Ok(Work::Undo(mistake.clone(), preview.id))).await
}

pub(crate) async fn stop(visit: &Visit) -> Result<Response> {
    let task = own_task(visit)?;
    if task.is_undo() {
        return Err(Failure::invalid("An undo cannot be stopped, because only some of its keys would return."));
    }
    task.stop();
    Ok(lead_to(&task).await)
}

async fn start(visit: &Visit, work: Result<Work>) -> Result<Response> {
    match work.and_then(|work| visit.background.tasks.start(&visit.admin, &visit.caller, work)) {
        Ok(task) => Ok(lead_to(&task).await),
        Err(failure) => match overview::with_problem(visit, Some(failure.clone())).await {
            Ok(page) => Ok((failure.status, page).into_response()),
            Err(_) => Err(failure),
        },
    }
}

async fn lead_to(task: &Task) -> Response {
    task.wait_briefly().await;
    Redirect::to(&task.link("task")).into_response()
}
