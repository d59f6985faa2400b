//! The entries of a stream: the newest ones as they arrive, those from a time on, or those with a key or a field.

use askama::Template;
use axum::response::Response;
use millstream_streams::{EntryId, RangeQuery};

use super::ROWS;
use super::heads::StreamHead;
use crate::failure::Result;
use crate::filters::{EntryFilter, key_of};
use crate::frame::Frame;
use crate::parameters::Parameters;
use crate::text::Preview;
use crate::visit::{Visit, render};
use crate::{links, position, text};

#[derive(Template)]
#[template(path = "entries.html")]
struct Entries<'a> {
    frame: &'a Frame,
    head: StreamHead,
    parameters: &'a Parameters,
    /// What is wrong with the place to start from.
    problem: Option<String>,
    entries: Vec<(EntryId, Preview)>,
    is_newest_first: bool,
    /// The page shows the newest entries, and repeats no search when it is updated.
    is_tail: bool,
    /// The number of entries that a search has examined.
    examined: Option<u64>,
    next: Option<String>,
    download: String,
}

pub(crate) async fn show(visit: &Visit) -> Result<Response> {
    let Visit { admin, caller, frame, parameters, .. } = visit;
    let head = StreamHead::read(visit)?;
    let (start, problem) = match parameters.get("from").map(|text| position::first_id(text, frame.now_ms)).transpose() {
        Ok(start) => (start, None),
        Err(failure) => (None, Some(failure.message)),
    };
    let end = parameters.optional_id("to")?;
    let query = RangeQuery {
        stream: head.name.clone(),
        start: start.unwrap_or(EntryId::MIN),
        end: end.unwrap_or(EntryId::MAX),
        reverse: start.is_none(),
        count: ROWS as u32,
        key: key_of(parameters),
    };
    let filter = EntryFilter::of(parameters);
    let searched = admin.search(caller, query, |entry| filter.matches(entry)).await?;
    let bound = if start.is_some() { "from" } else { "to" };
    Ok(render(&Entries {
        frame,
        head,
        parameters,
        problem,
        entries: searched.entries.iter().map(|entry| (entry.id, Preview::of(entry.fields.iter()))).collect(),
        is_newest_first: start.is_none(),
        is_tail: start.is_none() && end.is_none() && parameters.get("key").is_none() && !filter.is_search(),
        examined: filter.is_search().then_some(searched.examined),
        download: parameters.link("/stream/download", &["stream", "key", "field", "value", "from", "to"], &[]),
        next: searched
            .next
            .map(|id| parameters.link("/stream", &["stream", "key", "field", "value"], &[(bound, &id.to_string())])),
    }))
}
