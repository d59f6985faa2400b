//! Follows a stream without a group.

use std::time::Duration;

use futures_util::Stream;
use millstream_proto::v1 as pb;
use millstream_proto::v1::read_position::Position;

use super::pages;
use crate::types::{entries, id, to_id};
use crate::{Client, Entry, EntryId, Error};

/// A longer wait would hide an outage for as long.
const WAIT: prost_types::Duration = prost_types::Duration { seconds: 10, nanos: 0 };
/// Between two calls that have failed.
const PAUSE: Duration = Duration::from_millis(200);

/// A stream to follow.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Tail {
    stream: String,
    after: Option<EntryId>,
    reports_trims: bool,
    /// Entries up to this id were trimmed before a tail from 0-0 began, so it has not missed them.
    trimmed_before: Option<EntryId>,
    /// A node has answered.
    has_begun: bool,
}

impl Tail {
    /// The entries that are appended to `stream` after the first item is requested.
    pub fn of(stream: impl Into<String>) -> Self {
        Self { stream: stream.into(), after: None, reports_trims: true, trimmed_before: None, has_begun: false }
    }

    /// Starts after this id instead. After 0-0, it starts with the oldest entry that the stream still has.
    pub fn after(mut self, id: EntryId) -> Self {
        self.after = Some(id);
        self
    }

    /// Skips entries that were trimmed before they were read.
    pub fn skip_trims(mut self) -> Self {
        self.reports_trims = false;
        self
    }

    /// Ends with [`Error::Trimmed`] if entries were trimmed before they were read. This is the default.
    pub fn report_trims(mut self) -> Self {
        self.reports_trims = true;
        self
    }
}

impl Client {
    /// Returns entries without end. Once a node has answered, it continues after an outage of any length. It ends after a refusal,
    /// and with [`Error::Trimmed`] if it has missed entries.
    pub fn tail(&self, tail: Tail) -> impl Stream<Item = Result<Entry, Error>> + Send + use<> {
        let client = self.clone();
        pages::items(tail, move |tail| {
            let client = client.clone();
            async move { client.continue_tail(tail).await.map(|(entries, next)| (entries, Some(next))) }
        })
    }

    async fn continue_tail(&self, tail: Tail) -> Result<(Vec<Entry>, Tail), Error> {
        let position = Some(tail.after.map_or(Position::NewEntries(true), |after| Position::After(to_id(after))));
        let streams = vec![pb::ReadPosition { stream: tail.stream.clone(), position }];
        // The first call does not wait. It turns the end of the stream into an id, so that a retry skips no entry.
        let request = pb::ReadRequest { streams, wait: tail.has_begun.then_some(WAIT), ..Default::default() };
        let page = match self.call(request).await {
            Ok(response) => response.streams.into_iter().next().unwrap_or_default(),
            Err(error) if tail.has_begun && error.is_retryable() => {
                tracing::warn!(stream = tail.stream, %error, "reading again");
                tokio::time::sleep(PAUSE).await;
                return Ok((Vec::new(), tail));
            }
            Err(error) => return Err(error),
        };
        let trimmed = page.trimmed_id.map(EntryId::from_message);
        let begins_with_oldest = !tail.has_begun && tail.after == Some(EntryId::MIN);
        let trimmed_before = if begins_with_oldest { trimmed } else { tail.trimmed_before };
        if let Some(trimmed_id) = trimmed.filter(|_| tail.reports_trims && trimmed_before < trimmed) {
            return Err(Error::Trimmed { trimmed_id });
        }
        Ok((entries(page.entries), Tail { after: Some(id(page.next_after)), trimmed_before, has_begun: true, ..tail }))
    }
}
