//! The keys that are not streams, in the order of a scan.

use askama::Template;
use axum::response::Response;
use millstream_streams::limits::{DATABASES, NAME_BYTES_MAX};
use millstream_streams::{FIRST_VALUE_CURSOR, Key};

use super::ROWS;
use super::redis::{KeyFacts, flatten, query};
use crate::failure::{Failure, Result};
use crate::frame::Frame;
use crate::visit::{Visit, render};
use crate::{links, text};

/// The keys that one page examines, and one step of it.
const EXAMINED_MAX: usize = 100_000;
const STEP_MAX: usize = 2_000;
const SEARCH_TIME_MAX: std::time::Duration = std::time::Duration::from_millis(100);

#[derive(Template)]
#[template(path = "keys.html")]
struct Keys<'a> {
    frame: &'a Frame,
    db: u8,
    pattern: &'a str,
    keys: Vec<KeyFacts>,
    first: Option<String>,
    next: Option<String>,
}

pub(crate) async fn show(visit: &Visit) -> Result<Response> {
    let Visit { caller, frame, parameters, .. } = visit;
    let db = parameters.database()?;
    let pattern = parameters.search("match").unwrap_or_default();
    if NAME_BYTES_MAX < pattern.len() {
        return Err(Failure::invalid(format!("The pattern must not be longer than {NAME_BYTES_MAX} bytes.")));
    }
    // Without a wildcard, users expect the keys that contain the text.
    let glob = if pattern.contains(['*', '?', '[']) {
        pattern.clone()
    } else {
        format!("*{}*", pattern.replace('\\', "\\\\"))
    };
    let start = parameters.number("cursor", "The cursor")?;
    let (mut cursor, mut found, mut examined) = (start.unwrap_or(0).max(FIRST_VALUE_CURSOR).to_string(), Vec::new(), 0);
    let end = tokio::time::Instant::now() + SEARCH_TIME_MAX;
    while cursor != "0"
        && found.len() < ROWS
        && examined < EXAMINED_MAX
        && (examined == 0 || tokio::time::Instant::now() < end)
    {
        // The steps grow while few keys match.
        let count = ((ROWS - found.len()) * (examined + 1) / (found.len() + 1)).clamp(1, STEP_MAX);
        let step = count.to_string();
        let words: [&[u8]; 6] = [b"SCAN", cursor.as_bytes(), b"MATCH", glob.as_bytes(), b"COUNT", step.as_bytes()];
        let mut reply = flatten(query(visit, db, &words).await?).into_iter();
        cursor = String::from_utf8_lossy(&reply.next().ok_or_else(Failure::mismatched)?).into_owned();
        found.extend(reply.filter(|name| caller.may_read(name)).filter_map(|name| Key::from_bytes(db, &name).ok()));
        examined += count;
        tokio::task::yield_now().await;
    }
    found.sort();
    let mut keys = Vec::new();
    for key in found {
        keys.extend(KeyFacts::read(visit, key).await?);
    }
    let first = start.map(|_| parameters.link("/keys", &["db", "match"], &[]));
    let next = (cursor != "0").then(|| parameters.link("/keys", &["db", "match"], &[("cursor", &cursor)]));
    Ok(render(&Keys { frame, db, pattern: parameters.text("match"), keys, first, next }))
}
