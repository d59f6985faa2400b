//! The value of a key that is not a stream, page by page.

use askama::Template;
use axum::response::{IntoResponse, Redirect, Response};
use bytes::Bytes;
use millstream_streams::ValueType;

use super::ROWS;
use super::redis::{KeyFacts, flatten, query};
use crate::failure::{Failure, Result};
use crate::frame::Frame;
use crate::json::Value;
use crate::visit::{Visit, render};
use crate::{links, text};

/// The bytes of all values on the page together.
const VALUE_BYTES_MAX: usize = 256 << 10;

#[derive(Template)]
#[template(path = "key.html")]
struct KeyPage<'a> {
    frame: &'a Frame,
    facts: KeyFacts,
    /// The headings of the columns. The first is empty if the rows have no labels.
    columns: (&'static str, &'static str),
    rows: Vec<(String, Value)>,
    first: Option<String>,
    next: Option<String>,
}

pub(crate) async fn show(visit: &Visit) -> Result<Response> {
    let key = visit.parameters.optional_key("key")?.ok_or_else(|| Failure::invalid("The address names no key."))?;
    let facts = KeyFacts::read(visit, key.clone()).await?;
    let facts = facts.ok_or_else(|| Failure::not_found(format!("The key {key:?} does not exist, or has expired.")))?;
    // A cursor for hashes and sets, and an index for lists and sorted sets.
    let start = visit.parameters.number("from", "The position")?.unwrap_or(0);
    let end = start.saturating_add(ROWS as u64);
    let (from, to, count) = (start.to_string(), (end - 1).to_string(), ROWS.to_string());
    let read = async |command: &str, arguments: &[&str]| {
        let words =
            [command.as_bytes(), key.as_bytes()].into_iter().chain(arguments.iter().map(|word| word.as_bytes()));
        query(visit, key.db(), &words.collect::<Vec<_>>()).await.map(flatten)
    };
    let label = |bytes: &Bytes| text::line(bytes, 200);
    let next_index = (end < facts.length).then(|| end.to_string());
    let next_cursor = |reply: &[Bytes]| reply.first().map(label).filter(|cursor| cursor != "0");
    let (columns, rows, next): (_, Vec<(String, Bytes)>, _) = match facts.kind {
        ValueType::Stream => return Ok(Redirect::to(&links::stream("/stream", &key)).into_response()),
        ValueType::String => {
            (("", "Value"), read("GET", &[]).await?.into_iter().map(|it| (String::new(), it)).collect(), None)
        }
        ValueType::List => {
            let elements = read("LRANGE", &[&from, &to]).await?;
            (("Index", "Element"), (start..end).map(text::number).zip(elements).collect(), next_index)
        }
        ValueType::SortedSet => {
            let reply = read("ZRANGE", &[&from, &to, "WITHSCORES"]).await?;
            let members = reply.as_chunks().0.iter().map(|[member, score]| (label(score), member.clone()));
            (("Score", "Member"), members.collect(), next_index)
        }
        ValueType::Hash => {
            let reply = read("HSCAN", &[&from, "COUNT", &count]).await?;
            let fields = reply.get(1..).unwrap_or_default().as_chunks().0.iter();
            (
                ("Field", "Value"),
                fields.map(|[name, value]| (label(name), value.clone())).collect(),
                next_cursor(&reply),
            )
        }
        ValueType::Set => {
            let reply = read("SSCAN", &[&from, "COUNT", &count]).await?;
            (("", "Member"), reply.iter().skip(1).map(|it| (String::new(), it.clone())).collect(), next_cursor(&reply))
        }
    };
    let mut budget = VALUE_BYTES_MAX;
    Ok(render(&KeyPage {
        frame: &visit.frame,
        facts,
        columns,
        rows: rows.into_iter().map(|(label, value)| (label, Value::of(&value, &mut budget))).collect(),
        first: (0 < start).then(|| links::key(&key)),
        next: next.map(|next| links::to(&links::key(&key), &[("from", &next)])),
    }))
}
