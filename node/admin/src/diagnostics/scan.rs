//! Reads a range of any size, page by page.

use std::ops::ControlFlow;

use millstream_streams::limits::COUNT_MAX;
use millstream_streams::{Answer, Entry, Query, RangeQuery};

use crate::{Admin, Answered, Error, Result};

/// Entries that a scan reads at a time.
const PAGE_ENTRIES: u32 = 1_000;

impl Admin {
    /// Passes all entries of a range to `take`, at most `count` if that is given, without the limits of a single query, until
    /// `take` breaks. The range is read page by page, so an entry that is appended or deleted meanwhile may be included or not.
    pub(crate) async fn scan<B>(
        &self,
        mut query: RangeQuery,
        count: Option<u64>,
        mut take: impl FnMut(&[Entry]) -> ControlFlow<B>,
    ) -> Result<ControlFlow<B>> {
        let mut left = count.unwrap_or(u64::MAX);
        loop {
            query.count = u32::try_from(left).unwrap_or(u32::MAX).min(PAGE_ENTRIES.min(COUNT_MAX));
            let page = self
                .service
                .node()
                .answer(&Query::Range(query.clone()), self.service.limits.response_bytes_max)
                .await?;
            let Answered { answer: Answer::Entries { more, .. }, entries } = page else {
                return Err(Error::Internal("the answer does not fit the query"));
            };
            if let ControlFlow::Break(reason) = take(&entries) {
                return Ok(ControlFlow::Break(reason));
            }
            left = left.saturating_sub(entries.len() as u64);
            let last = entries.last().filter(|_| more && 0 < left).map(|entry| entry.id);
            let next = last.and_then(|last| if query.reverse { last.prev() } else { last.next() });
            let Some(next) = next else { return Ok(ControlFlow::Continue(())) };
            if query.reverse {
                query.end = next
            } else {
                query.start = next
            }
            // A long scan must not keep other tasks of this thread waiting.
            tokio::task::yield_now().await;
        }
    }
}
