//! `GET /streams/NAME` sends the entries of a stream as server-sent events.
//!
//! It repeats the call `Read`, and each call checks the permission. The next one begins only when the connection has taken the last
//! page, so a reader that stalls costs one page. The id of an event is that of its entry, so `Last-Event-ID` resumes at any node.

use std::convert::Infallible;
use std::fmt::Write;
use std::time::Duration;

use bytes::Bytes;
use futures::StreamExt;
use http::header::ACCEPT;
use http::{HeaderMap, HeaderValue, Response};
use http_body::Frame;
use http_body_util::StreamBody;
use millstream_node_json::{entry_as_text, id_text, parse_id};
use millstream_node_service::Service;
use millstream_node_transport::grpc::Connection;
use millstream_proto::v1 as pb;
use millstream_proto::v1::id_bound::Bound;
use millstream_proto::v1::read_position::Position;
use prost::Message;
use tokio::time::Instant;
use tonic::Status;
use tonic::body::Body;

use super::body;
use super::calls::{Answer, Calls, response};
use super::failure::Failure;
use super::url::Url;
use crate::errors::ApiError;

const READ: &str = "/millstream.v1.StreamService/Read";
const HISTORY: &str = "/millstream.v1.StreamService/History";
const EVENT_STREAM: &str = "text/event-stream";
/// Proxies end a silent response after a minute, some after half of that.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(15);
/// After a page with only other keys. Each append would otherwise cost every feed of a key several calls.
const OTHER_KEYS_PAUSE: Duration = Duration::from_millis(250);
const PAGE_BYTES: u64 = 256 << 10;
/// `History` has no limit of bytes but that of every response.
const HISTORY_PAGE_ENTRIES: u32 = 100;
/// Tells a browser to connect again one second after the end.
const RETRY: &str = "retry: 1000\n";

struct Feed {
    service: Service,
    calls: Calls,
    connection: Connection,
    stream: String,
    /// The value of the key field, if the feed has only those entries.
    key: Option<Bytes>,
    /// The reader has all entries up to this id.
    position: pb::EntryId,
    /// The reader knows of the trims up to this id.
    trimmed: pb::EntryId,
}

pub(super) fn follow(
    service: &Service,
    calls: Calls,
    connection: &Connection,
    mut url: Url,
    headers: &HeaderMap,
) -> Result<Answer, Failure> {
    let [after, key] = url.parameters(["after", "key"])?;
    // A browser repeats its URL, so the header is newer.
    let last_event_id = headers.get("last-event-id").filter(|id| !id.is_empty());
    let is_resumed = last_event_id.is_some();
    let after = match last_event_id {
        Some(id) => Some(read_id("Last-Event-ID", id.as_bytes())?),
        None => after.map(|id| read_id("after", &id)).transpose()?,
    };
    let accepted = headers.get(ACCEPT).and_then(|types| types.to_str().ok()).unwrap_or_default();
    let is_event_source = accepted.contains(EVENT_STREAM);
    let mut feed = Feed {
        service: service.clone(),
        calls,
        connection: Connection::new(connection.client.clone()),
        stream: url.stream,
        key,
        position: pb::EntryId::default(),
        trimmed: pb::EntryId::default(),
    };
    Ok(Box::pin(async move {
        match feed.begin(after, is_resumed).await {
            Ok(()) => Ok(feed.into_response()),
            // An EventSource gives up for good at any other status, although an election ends within a second.
            Err(failure) if is_event_source && failure.is_temporary() => {
                Ok(response(HeaderValue::from_static(EVENT_STREAM), format!("{RETRY}{}", problem(&failure)).into()))
            }
            Err(failure) => Err(failure),
        }
    }))
}

fn read_id(name: &str, text: &[u8]) -> Result<pb::EntryId, ApiError> {
    parse_id(&String::from_utf8_lossy(text)).map_err(|invalid| ApiError::invalid(name, invalid.problem))
}

fn is_before(first: pb::EntryId, second: pb::EntryId) -> bool {
    (first.ms, first.seq) < (second.ms, second.seq)
}

/// The last event of a feed.
fn problem(failure: &Failure) -> String {
    format!("event: problem\ndata: {}\n\n", failure.json())
}

impl Feed {
    /// Finds the position, and makes each kind of call once, so that a refusal becomes the status of the response.
    async fn begin(&mut self, after: Option<pb::EntryId>, is_resumed: bool) -> Result<(), Failure> {
        let found = self.read(after.map_or(Position::NewEntries(true), Position::After), first_entry()).await?;
        self.position = after.or(found.next_after).unwrap_or_default();
        // A reader that begins with the first entry, or now, has missed nothing.
        if !is_resumed && after.is_none_or(|id| id == pb::EntryId::default()) {
            self.trimmed = found.trimmed_id.unwrap_or_default();
        }
        if let Some(key) = self.key.clone() {
            self.history(key, self.position).await?;
        }
        Ok(())
    }

    fn into_response(self) -> Response<Body> {
        // With the position, a reader that has seen no entry yet also resumes without a gap.
        let first = format!("{RETRY}{}", self.heartbeat());
        let events = futures::stream::unfold(Some(self), async |feed| {
            let mut feed = feed?;
            Some(match feed.next_events().await {
                Ok(events) => (events, Some(feed)),
                Err(failure) => (problem(&failure), None),
            })
        });
        let parts = futures::stream::iter([first]).chain(events);
        let frames = parts.map(|text| Ok::<_, Infallible>(Frame::data(Bytes::from(text))));
        let mut response = response(HeaderValue::from_static(EVENT_STREAM), Bytes::new());
        // nginx would otherwise collect the events.
        response.headers_mut().insert("x-accel-buffering", HeaderValue::from_static("no"));
        response.map(|_| Body::new(StreamBody::new(frames)))
    }

    /// It has no data, so a browser only remembers its id.
    fn heartbeat(&self) -> String {
        format!("id: {}\n\n", id_text(self.position))
    }

    /// Waits for entries or a trim, or until a heartbeat is due.
    async fn next_events(&mut self) -> Result<String, Failure> {
        let due = Instant::now() + HEARTBEAT_INTERVAL;
        loop {
            let wait = due.saturating_duration_since(Instant::now());
            let page = match self.key.clone() {
                Some(key) => self.page_of_key(key, wait).await?,
                None => self.read(Position::After(self.position), waiting(wait, PAGE_BYTES)).await?,
            };
            let events = self.events_of(page).await?;
            if !events.is_empty() {
                return Ok(events);
            }
            if due <= Instant::now() {
                return Ok(self.heartbeat());
            }
            tokio::time::sleep(OTHER_KEYS_PAUSE).await;
        }
    }

    /// Advances by a page.
    async fn events_of(&mut self, page: pb::StreamEntries) -> Result<String, Failure> {
        let mut events = String::new();
        if let Some(trimmed) = page.trimmed_id.filter(|id| is_before(self.trimmed, *id)) {
            self.trimmed = trimmed;
            events = format!("event: trimmed\ndata: {{\"trimmedId\":\"{}\"}}\n\n", id_text(trimmed));
        }
        self.position = page.next_after.unwrap_or(self.position);
        if page.entries.is_empty() && !page.more && is_before(self.position, self.trimmed) {
            // Otherwise each resumption would report the same trim.
            self.position = self.trimmed;
            events.push_str(&self.heartbeat());
        }
        body::convert(&self.service, page.encoded_len(), move || {
            for entry in &page.entries {
                let _ = write!(
                    events,
                    "id: {}\ndata: {}\n\n",
                    id_text(entry.id.unwrap_or_default()),
                    entry_as_text(entry)?
                );
            }
            Ok(events)
        })
        .await
    }

    /// Waits for any entry, and then asks the index of the key field. So a key costs no scan of the stream.
    async fn page_of_key(&self, key: Bytes, wait: Duration) -> Result<pb::StreamEntries, Failure> {
        let mut next = self.read(Position::After(self.position), waiting(wait, 1)).await?;
        if next.entries.is_empty() {
            return Ok(next);
        }
        if next.more {
            next = self.read(Position::LastEntry(true), at_this_node(first_entry())).await?;
        }
        let last = next.next_after.filter(|last| is_before(self.position, *last)).unwrap_or(self.position);
        let pb::HistoryResponse { entries, more, .. } = self.history(key, last).await?;
        // After the history, so that no trim in between goes unnoticed.
        let trimmed_id = self.read(Position::After(self.position), at_this_node(first_entry())).await?.trimmed_id;
        let next_after = if more { entries.last().and_then(|entry| entry.id) } else { Some(last) };
        // The stream may have further entries after `last`.
        Ok(pb::StreamEntries { entries, next_after, more: true, trimmed_id, ..Default::default() })
    }

    async fn read(&self, position: Position, options: pb::ReadRequest) -> Result<pb::StreamEntries, Failure> {
        let streams = vec![pb::ReadPosition { stream: self.stream.clone(), position: Some(position) }];
        let read: pb::ReadResponse =
            self.calls.ask(&self.connection, READ, pb::ReadRequest { streams, ..options }).await?;
        read.streams.into_iter().next().ok_or_else(|| Status::internal("a read has returned no stream").into())
    }

    /// The entries of a key after the position, up to `last`, which this node has.
    async fn history(&self, key: Bytes, last: pb::EntryId) -> Result<pb::HistoryResponse, Failure> {
        let request = pb::HistoryRequest {
            stream: self.stream.clone(),
            key,
            start: Some(pb::IdBound { bound: Some(Bound::Exclusive(self.position)) }),
            end: Some(pb::IdBound { bound: Some(Bound::Inclusive(last)) }),
            count: HISTORY_PAGE_ENTRIES,
            options: local_options(),
            ..Default::default()
        };
        self.calls.ask(&self.connection, HISTORY, request).await
    }
}

fn first_entry() -> pb::ReadRequest {
    pb::ReadRequest { count: 1, ..Default::default() }
}

/// It is linearizable, so a node that is cut off ends the feed, and the reader goes elsewhere.
fn waiting(wait: Duration, max_bytes: u64) -> pb::ReadRequest {
    pb::ReadRequest { wait: wait.try_into().ok(), max_bytes, ..Default::default() }
}

fn at_this_node(request: pb::ReadRequest) -> pb::ReadRequest {
    pb::ReadRequest { options: local_options(), ..request }
}

fn local_options() -> Option<pb::ReadOptions> {
    Some(pb::ReadOptions { consistency: pb::Consistency::Local.into(), min_applied_index: 0 })
}
