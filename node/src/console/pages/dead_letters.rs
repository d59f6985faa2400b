//! The dead letters of a group, the newest first. Other groups may share their stream.

use askama::Template;
use axum::response::Response;
use millstream_streams::redis::table;
use millstream_streams::{DeadLetter, Entry, EntryId, GroupReport, RangeQuery, StreamName};

use super::ROWS;
use super::heads::{GroupHead, badge, may, policy_info};
use crate::console::failure::Result;
use crate::console::frame::Frame;
use crate::console::text::Preview;
use crate::console::visit::{Visit, render};
use crate::console::{links, text};
use crate::service::Searched;

/// A page whose search examined more entries is not updated.
const LIVE_EXAMINED_MAX: u64 = 1_000;

#[derive(Template)]
#[template(path = "dead_letters.html")]
struct DeadLetters<'a> {
    frame: &'a Frame,
    head: GroupHead,
    /// `None` if the group has no dead-letter stream.
    source: Option<StreamName>,
    letters: Vec<Letter>,
    is_live: bool,
    may_redrive: bool,
    first: Option<String>,
    next: Option<String>,
}

struct Letter {
    /// The id in the dead-letter stream.
    id: EntryId,
    /// The id in the stream of the group.
    origin: EntryId,
    fields: Preview,
    consumer: String,
    deliveries: u64,
    reason: String,
}

pub(in crate::console) async fn show(visit: &Visit) -> Result<Response> {
    let head = GroupHead::read(visit)?;
    let GroupReport { stream, group, .. } = &head.report;
    let source = policy_info(visit, stream, group).await?.policy.and_then(|policy| policy.dead_letter_stream);
    let end = visit.parameters.optional_id("to")?;
    let mut searched = Searched::default();
    if let Some(source) = source.clone() {
        let (start, end) = (EntryId::MIN, end.unwrap_or(EntryId::MAX));
        let query = RangeQuery { stream: source, start, end, reverse: true, count: ROWS as u32 };
        let is_own = |entry: &Entry| DeadLetter::parse(entry.fields.iter(), stream, group).is_some();
        searched = visit.service.search(&visit.caller, query, is_own).await?;
    }
    let letter = |entry: &Entry| {
        let letter = DeadLetter::parse(entry.fields.iter(), stream, group)?;
        Some(Letter {
            id: entry.id,
            origin: letter.id,
            fields: Preview::of(letter.fields.into_iter()),
            consumer: text::line(letter.consumer, 120),
            deliveries: letter.deliveries,
            reason: text::line(letter.reason, 300),
        })
    };
    let link = head.link("/group/dead-letters");
    Ok(render(&DeadLetters {
        frame: &visit.frame,
        source,
        letters: searched.entries.iter().filter_map(letter).collect(),
        is_live: searched.examined <= LIVE_EXAMINED_MAX,
        may_redrive: may(visit, const { table::named("xredrive") }, stream),
        next: searched.next.map(|next| links::to(&link, &[("to", &next.to_string())])),
        first: end.map(|_| link),
        head,
    }))
}
