//! The scheduled entries of a stream, in the order in which they are due.

use askama::Template;
use axum::response::Response;
use millstream_streams::redis::table;
use millstream_streams::{Answer, EntryId, Query};

use super::ROWS;
use super::heads::{StreamHead, may};
use crate::failure::{Failure, Result};
use crate::frame::Frame;
use crate::text::Preview;
use crate::visit::{Visit, render};
use crate::{links, text};

#[derive(Template)]
#[template(path = "scheduled.html")]
struct Scheduled<'a> {
    frame: &'a Frame,
    head: StreamHead,
    /// With their tickets.
    entries: Vec<(EntryId, Preview)>,
    may_run: bool,
    may_cancel: bool,
    first: Option<String>,
    next: Option<String>,
}

pub(crate) async fn show(visit: &Visit) -> Result<Response> {
    let (head, start) = (StreamHead::read(visit)?, visit.parameters.optional_id("from")?);
    let query =
        Query::Scheduled { stream: head.name.clone(), start: start.unwrap_or(EntryId::MIN), count: ROWS as u32 };
    let Answer::Scheduled(page) = visit.admin.answer_for(&visit.caller, &query).await?.answer else {
        return Err(Failure::mismatched());
    };
    let entries = page.entries.iter().map(|(ticket, fields)| (*ticket, Preview::of(fields.iter()))).collect();
    let link = head.link("/stream/scheduled");
    let next = page.next.map(|next| links::to(&link, &[("from", &next.to_string())]));
    let may_run = may(visit, const { table::named("xschedule|run") }, &head.name);
    let may_cancel = may(visit, const { table::named("xschedule|cancel") }, &head.name);
    Ok(render(&Scheduled { frame: &visit.frame, head, entries, may_run, may_cancel, first: start.map(|_| link), next }))
}
