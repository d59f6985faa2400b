//! Sends entries as JSON lines, in the format that `millstream append --jsonl` reads.
//!
//! A download has no limit, because a file that ends early would look complete. It holds only one page of entries at a time.

use axum::body::Body;
use axum::response::{IntoResponse, Response};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use http::header::{CONTENT_DISPOSITION, CONTENT_TYPE};
use millstream_node_admin::Admin;
use millstream_node_service::Caller;
use millstream_streams::{Answer, Entry, EntryId, Query, RangeQuery, StreamName};
use serde_json::{Value, json};

use super::failure::{Failure, Result};
use super::filters::{EntryFilter, LetterFilter, key_of};
use super::pages::heads::dead_letter_stream;
use super::position;
use super::visit::Visit;

const PAGE_ENTRIES: u32 = 500;
const FILE_NAME_CHARS_MAX: usize = 100;

type Matches = Box<dyn Fn(&Entry) -> bool + Send + Sync>;

struct Download {
    admin: Admin,
    caller: Caller,
    /// The entries that were not sent yet; `None` at the end.
    rest: Option<RangeQuery>,
    matches: Matches,
}

pub(super) async fn entries(visit: &Visit) -> Result<Response> {
    let filter = EntryFilter::of(&visit.parameters);
    begin(visit, visit.parameters.stream()?, Box::new(move |entry| filter.matches(entry))).await
}

pub(super) async fn dead_letters(visit: &Visit) -> Result<Response> {
    let filter = LetterFilter::of(&visit.parameters)?;
    begin(visit, dead_letter_stream(visit).await?, Box::new(move |entry| filter.letter(entry).is_some())).await
}

async fn begin(visit: &Visit, stream: StreamName, matches: Matches) -> Result<Response> {
    let Visit { admin, caller, frame, parameters, .. } = visit;
    let start = parameters.get("from").map(|text| position::first_id(text, frame.now_ms)).transpose()?;
    let start = start.unwrap_or(EntryId::MIN);
    let end = parameters.optional_id("to")?.unwrap_or(EntryId::MAX);
    let disposition = format!("attachment; filename=\"{}.jsonl\"", file_name(&stream));
    // This checks the permission while an error can still be a page. The newest entry is the end, so producers cannot prolong it.
    let newest = RangeQuery { stream, start, end, reverse: true, count: 1, key: key_of(parameters) };
    let last = admin.answer_for(caller, &Query::Range(newest.clone())).await?.entries.pop();
    let rest = last.map(|last| RangeQuery { end: last.id, reverse: false, count: PAGE_ENTRIES, ..newest });
    let download = Download { admin: admin.clone(), caller: caller.clone(), rest, matches };
    // After an error the connection ends without the last chunk, so the browser reports a failed download.
    let pages = futures::stream::try_unfold(download, |mut download| async move {
        let lines = download.next_lines().await.map_err(|failure| std::io::Error::other(failure.message))?;
        Ok::<_, std::io::Error>(lines.map(|lines| (lines, download)))
    });
    let headers = [(CONTENT_TYPE, "application/jsonl".to_owned()), (CONTENT_DISPOSITION, disposition)];
    Ok((headers, Body::from_stream(pages)).into_response())
}

impl Download {
    /// The lines of the next page, which may have none; `None` at the end.
    async fn next_lines(&mut self) -> Result<Option<String>> {
        let Some(range) = self.rest.take() else { return Ok(None) };
        // Pages without matches never wait for the browser.
        tokio::task::yield_now().await;
        let page = self.admin.answer_again_for(&self.caller, &Query::Range(range.clone())).await?;
        let Answer::Entries { more, .. } = page.answer else { return Err(Failure::mismatched()) };
        if more && let Some(start) = page.entries.last().and_then(|last| last.id.next()) {
            self.rest = Some(RangeQuery { start, ..range });
        }
        Ok(Some(page.entries.iter().filter(|entry| (self.matches)(entry)).map(line).collect()))
    }
}

fn line(entry: &Entry) -> String {
    let fields: Value = entry.fields.iter().map(|(name, value)| json!([as_json(name), as_json(value)])).collect();
    format!("{{\"id\":\"{}\",\"fields\":{fields}}}\n", entry.id)
}

fn as_json(bytes: &[u8]) -> Value {
    match std::str::from_utf8(bytes) {
        Ok(text) => text.into(),
        Err(_) => json!({ "$base64": STANDARD.encode(bytes) }),
    }
}

/// Only letters and digits are safe in a header and in every file system.
fn file_name(stream: &StreamName) -> String {
    let safe = |c: char| if c.is_ascii_alphanumeric() || c == '-' { c } else { '_' };
    stream.as_str().chars().take(FILE_NAME_CHARS_MAX).map(safe).collect()
}

#[cfg(test)]
mod tests {
    use millstream_streams::Fields;

    use super::*;

    #[test]
    fn a_line_keeps_repeated_names_and_binary_values() {
        let fields = Fields::from_pairs([("n", &b"\xff\x00"[..]), ("n", b"a\"\n")]).expect("valid");
        let expected = r#"{"id":"5-1","fields":[["n",{"$base64":"/wA="}],["n","a\"\n"]]}"#;
        assert_eq!(line(&Entry { id: EntryId::new(5, 1), fields }), format!("{expected}\n"));
        assert_eq!(file_name(&StreamName::new("../a\"\r\nü-1").expect("valid")), "___a____-1");
    }
}
