//! Tells the replica about the pages of a range, so that it can read ahead for a replay.

use millstream_node_replica::PageSource;
use millstream_streams::{Answer, EntryId, Query, RangeQuery, ReadFrom, StreamRead};

use super::Answered;
use crate::Service;

impl Service {
    /// See [`Reads::join_replay`](millstream_node_replica::Reads::join_replay).
    pub(super) async fn join_replay(&self, query: &Query) -> bool {
        let Some(range) = range_of(query) else { return false };
        self.replica.reads().join_replay(&range).await
    }

    /// Notes an answer, if it is a page that another one may continue.
    pub(super) fn note_page(&self, query: &Query, answered: &Answered, source: PageSource) {
        let has_more = match &answered.answer {
            Answer::Entries { more, .. } => *more,
            Answer::Read(found) => found.first().is_some_and(|found| found.more),
            _ => false,
        };
        if has_more && let Some(range) = range_of(query) {
            self.replica.reads().note_page(&range, &answered.entries, source);
        }
    }
}

/// The range of a query that reads the entries of one stream from a given id on.
fn range_of(query: &Query) -> Option<RangeQuery> {
    match query {
        Query::Range(range) if range.key.is_none() => Some(range.clone()),
        Query::Read(read) => {
            let [StreamRead { stream, from: ReadFrom::After(after) }] = &read.streams[..] else { return None };
            let (stream, start) = (stream.clone(), after.next()?);
            Some(RangeQuery { stream, start, end: EntryId::MAX, reverse: false, count: read.count, key: None })
        }
        _ => None,
    }
}
