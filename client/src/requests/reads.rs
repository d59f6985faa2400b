//! The calls that read entries.

use std::ops::Bound;
use std::time::Duration;

use bytes::Bytes;
use futures_util::Stream;
use millstream_proto::v1 as pb;

use super::pages;
use crate::types::{Response, bound, to_id};
use crate::{Client, Entry, EntryId, Error, RangePage, StreamEntries};

/// A range of entries (XRANGE, XREVRANGE).
#[derive(Debug, Clone, PartialEq)]
pub struct Range(pub(crate) pb::RangeRequest);

impl Range {
    /// All entries of `stream`, in ascending order.
    pub fn of(stream: impl Into<String>) -> Self {
        Self(pb::RangeRequest { stream: stream.into(), ..Default::default() })
    }

    /// The start of the range. Default: the first entry.
    pub fn start(mut self, start: Bound<EntryId>) -> Self {
        self.0.start = bound(start);
        self
    }

    /// The end of the range. Default: the last entry.
    pub fn end(mut self, end: Bound<EntryId>) -> Self {
        self.0.end = bound(end);
        self
    }

    /// Descending order.
    pub fn reverse(mut self) -> Self {
        self.0.reverse = true;
        self
    }

    /// At most this many entries in a page, 1 to 10,000. Default: 1,000.
    pub fn page_size(mut self, entries: u32) -> Self {
        self.0.count = entries;
        self
    }
}

/// Streams to read (XREAD). The result has the order in which they are added.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct Read(pub(crate) pb::ReadRequest);

impl Read {
    /// A request without streams. 1 to 1,024 must be added.
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds the entries of `stream` with ids greater than `after`.
    pub fn after(self, stream: impl Into<String>, after: EntryId) -> Self {
        self.position(stream, pb::read_position::Position::After(to_id(after)))
    }

    /// Adds the entries of `stream` that are appended after the call has arrived (`$`). If none has arrived within the
    /// wait, continue from [`StreamEntries::next_after`]: another call of this kind would miss entries appended in
    /// between.
    pub fn new_entries(self, stream: impl Into<String>) -> Self {
        self.position(stream, pb::read_position::Position::NewEntries(true))
    }

    /// Adds the last entry of `stream` and the entries after it (`+`).
    pub fn last_entry(self, stream: impl Into<String>) -> Self {
        self.position(stream, pb::read_position::Position::LastEntry(true))
    }

    /// At most this many entries of each stream, 1 to 10,000. Default: 1,000.
    pub fn count(mut self, entries: u32) -> Self {
        self.0.count = entries;
        self
    }

    /// At most this many entries of all streams together, in the order of the streams: 1 to 640,000, and not fewer than
    /// [`count`](Self::count) if that is set. Default: no limit (MAXCOUNT).
    pub fn total_count(mut self, entries: u32) -> Self {
        self.0.total_count = entries;
        self
    }

    /// At most this many bytes of fields in total, but at least one entry. Default: the server's limit for a response
    /// (MAXSIZE).
    pub fn max_bytes(mut self, bytes: u64) -> Self {
        self.0.max_bytes = bytes;
        self
    }

    /// If there are no entries, waits up to this long for the first one, at most an hour. Default: does not wait.
    pub fn wait(mut self, wait: Duration) -> Self {
        self.0.wait = prost_types::Duration::try_from(wait).ok();
        self
    }

    fn position(mut self, stream: impl Into<String>, position: pb::read_position::Position) -> Self {
        self.0.streams.push(pb::ReadPosition { stream: stream.into(), position: Some(position) });
        self
    }
}

impl Response for pb::ReadResponse {
    type Value = Vec<StreamEntries>;

    fn value(self) -> Vec<StreamEntries> {
        self.streams.into_iter().map(StreamEntries::from_message).collect()
    }
}

impl Client {
    /// Returns the first page of a range. A stream that does not exist is empty.
    pub async fn range(&self, range: Range) -> Result<RangePage, Error> {
        self.send(range.0).await
    }

    /// Returns all entries of a range. Pages are fetched as they are consumed, and the stream ends after the first
    /// error. The pages are read at different times, so entries appended or removed in the meantime may be missing or
    /// included.
    pub fn range_all(&self, range: Range) -> impl Stream<Item = Result<Entry, Error>> + Send + use<> {
        self.pages_of(None, range)
    }

    /// Returns the first page of the entries in a range that have this value in the stream's key field (XHISTORY).
    ///
    /// Errors: INVALID_ARGUMENT if the stream has no key field, or is still being indexed.
    pub async fn history(&self, key: impl Into<Bytes>, range: Range) -> Result<RangePage, Error> {
        let pb::RangeRequest { stream, start, end, reverse, count, options } = range.0;
        let page =
            self.call(pb::HistoryRequest { stream, key: key.into(), start, end, reverse, count, options }).await?;
        Ok(pb::RangeResponse { header: page.header, entries: page.entries, more: page.more }.value())
    }

    /// Returns all such entries, page by page like [`Client::range_all`].
    pub fn history_all<K: Into<Bytes>>(
        &self,
        key: K,
        range: Range,
    ) -> impl Stream<Item = Result<Entry, Error>> + Send + use<K> {
        self.pages_of(Some(key.into()), range)
    }

    fn pages_of(&self, key: Option<Bytes>, range: Range) -> impl Stream<Item = Result<Entry, Error>> + Send + use<> {
        let client = self.clone();
        pages::items(range, move |range| {
            let (client, key) = (client.clone(), key.clone());
            async move {
                let page = match key {
                    Some(key) => client.history(key, range.clone()).await?,
                    None => client.range(range.clone()).await?,
                };
                let next = page.entries.last().filter(|_| page.more).map(|last| {
                    let beyond = Bound::Excluded(last.id);
                    if range.0.reverse { range.end(beyond) } else { range.start(beyond) }
                });
                Ok((page.entries, next))
            }
        })
    }

    /// Returns entries of several streams, with one item for each in the order of the request. After a wait without
    /// result, all are empty.
    pub async fn read(&self, read: Read) -> Result<Vec<StreamEntries>, Error> {
        let mut request = read.0;
        let is_new = |stream: &pb::ReadPosition| stream.position == Some(pb::read_position::Position::NewEntries(true));
        // A wait can fail and be repeated at another node. That attempt must start at the same ids, or it would miss the
        // entries that were appended in between.
        if request.wait.is_some_and(|wait| wait != Default::default()) && request.streams.iter().any(is_new) {
            let now = self.send(pb::ReadRequest { wait: None, ..request.clone() }).await?;
            if now.iter().any(|found| !found.entries.is_empty()) {
                return Ok(now);
            }
            for (stream, found) in request.streams.iter_mut().zip(now).filter(|(stream, _)| is_new(stream)) {
                stream.position = Some(pb::read_position::Position::After(to_id(found.next_after)));
            }
        }
        self.send(request).await
    }
}
