//! The list of streams, by name.

use askama::Template;
use axum::response::Response;
use millstream_streams::redis::table;
use millstream_streams::{StreamInfo, StreamName};

use super::{ROWS, take_next};
use crate::failure::Result;
use crate::frame::Frame;
use crate::visit::{Visit, render};
use crate::{links, text};

#[derive(Template)]
#[template(path = "streams.html")]
struct Streams<'a> {
    frame: &'a Frame,
    prefix: &'a str,
    streams: Vec<(StreamName, StreamInfo)>,
    may_append: bool,
    first: Option<String>,
    next: Option<String>,
}

pub(crate) async fn show(visit: &Visit) -> Result<Response> {
    let Visit { admin, caller, frame, parameters, .. } = visit;
    let (prefix, after) = (parameters.optional_key("prefix")?, parameters.optional_key("after")?);
    let first = after.is_some().then(|| parameters.link("/streams", &["prefix"], &[]));
    let mut streams = admin.streams_for(caller, prefix.as_ref(), after, ROWS + 1).await?;
    let last = take_next(&mut streams).and(streams.last());
    let next = last.map(|(last, _)| parameters.link("/streams", &["prefix"], &[("after", last.as_str())]));
    let may_append = caller.check(const { table::named("xadd") }, [].into_iter()).is_ok();
    Ok(render(&Streams { frame, prefix: parameters.text("prefix"), streams, may_append, first, next }))
}
