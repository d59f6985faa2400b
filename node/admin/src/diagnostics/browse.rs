//! Reads of bounded size for a caller whose permission was not checked yet.

use std::ops::ControlFlow;
use std::time::Duration;

use millstream_node_access::Caller;
use millstream_streams::redis::table;
use millstream_streams::{
    Command, Entry, EntryId, GroupName, GroupReport, PendingStatus, Query, RangeQuery, StreamInfo, StreamName,
};
use tokio::time::Instant;

use super::count_letters;
use crate::{Admin, Answered, Result};

/// A search ends after this many entries, or bytes of them, or after this time.
pub(super) const SEARCH_ENTRIES_MAX: u64 = 100_000;
pub(super) const SEARCH_BYTES_MAX: usize = 32 << 20;
const SEARCH_TIME_MAX: Duration = Duration::from_millis(100);
/// The bytes of the entries that a search returns. The last entry can exceed them.
const FOUND_BYTES_MAX: usize = 1 << 20;
/// The streams that a list examines under the lock of the state at a time.
const STEP_STREAMS: usize = 4_000;

/// The result of a search.
#[derive(Debug, Default)]
pub struct Searched {
    /// In the order of the range.
    pub entries: Vec<Entry>,
    pub examined: u64,
    /// The first id that was not examined; `None` if the search has reached the end of the range.
    pub next: Option<EntryId>,
}

impl Admin {
    /// The time for ages and idle times, in milliseconds since the Unix epoch.
    pub fn now_ms(&self) -> u64 {
        self.replica.time().unix_us() / 1_000
    }

    /// Checks a query and the permission for it, and answers it.
    pub async fn answer_for(&self, caller: &Caller, query: &Query) -> Result<Answered> {
        let command = Command::Query(query.clone());
        caller.check_command(&command)?;
        command.check()?;
        self.service.node().answer(query, self.service.limits.response_bytes_max).await
    }

    /// Answers a query of a request that may last long, with the permissions that the caller has by now.
    pub async fn answer_again_for(&self, caller: &Caller, query: &Query) -> Result<Answered> {
        let caller = caller.current(&self.replica.reads().users())?;
        self.answer_for(&caller, query).await
    }

    /// Returns the first `query.count` entries of a range that match. Its work is limited, so it may end with fewer.
    pub async fn search(
        &self,
        caller: &Caller,
        query: RangeQuery,
        matches: impl Fn(&Entry) -> bool,
    ) -> Result<Searched> {
        let action =
            if query.key.is_some() { const { table::named("xhistory") } } else { const { table::named("xrange") } };
        caller.check(action, [query.stream.as_bytes()].into_iter())?;
        let count = query.count as usize;
        let end = Instant::now() + SEARCH_TIME_MAX;
        let mut searched = Searched::default();
        let mut bytes = 0;
        let mut found_bytes = 0;
        let mut take = |page: &[Entry]| {
            let is_late = 0 < searched.examined && end < Instant::now();
            for entry in page {
                let is_full = count <= searched.entries.len() || FOUND_BYTES_MAX <= found_bytes;
                if is_full || is_late || SEARCH_ENTRIES_MAX <= searched.examined || SEARCH_BYTES_MAX <= bytes {
                    return ControlFlow::Break(entry.id);
                }
                searched.examined += 1;
                bytes += entry.fields.packed_len();
                if matches(entry) {
                    found_bytes += entry.fields.packed_len();
                    searched.entries.push(entry.clone());
                }
            }
            ControlFlow::Continue(())
        };
        // Most searches match all entries, so the first read takes only what they need.
        let first = u64::from(query.count) + 1;
        let mut last = None;
        let mut read = 0;
        let mut flow = self
            .scan(query.clone(), Some(first), |page| {
                read += page.len() as u64;
                last = page.last().map(|entry| entry.id).or(last);
                take(page)
            })
            .await?;
        let rest = last.filter(|_| read == first && flow.is_continue()).and_then(|last| match query.reverse {
            true => Some(RangeQuery { end: last.prev()?, ..query }),
            false => Some(RangeQuery { start: last.next()?, ..query }),
        });
        if let Some(rest) = rest {
            flow = self.scan(rest, None, take).await?;
        }
        Ok(Searched { next: flow.break_value(), ..searched })
    }

    /// Returns the first `count` streams after `after` that the caller may read.
    pub async fn streams_for(
        &self,
        caller: &Caller,
        prefix: Option<&StreamName>,
        mut after: Option<StreamName>,
        count: usize,
    ) -> Result<Vec<(StreamName, StreamInfo)>> {
        caller.check(const { table::named("scan") }, [].into_iter())?;
        let mut found = Vec::new();
        let mut step = count;
        loop {
            after = self.replica.with_state(|state| {
                let listed = state.list_streams(prefix, after.as_ref(), step);
                let names =
                    listed.iter().map(|summary| &summary.stream).filter(|name| caller.may_read(name.as_bytes()));
                let described = names.filter_map(|name| Some((name.clone(), state.stream_info(name).ok()?)));
                found.extend(described.take(count - found.len()));
                listed.last().filter(|_| listed.len() == step).map(|last| last.stream.clone())
            });
            if count <= found.len() || after.is_none() {
                return Ok(found);
            }
            step = STEP_STREAMS;
            tokio::task::yield_now().await;
        }
    }

    /// Returns the counters of a stream and the number of its scheduled entries.
    pub fn stream_for(&self, caller: &Caller, stream: &StreamName) -> Result<(StreamInfo, u64)> {
        caller.check(const { table::named("xinfo|stream") }, [stream.as_bytes()].into_iter())?;
        self.replica.with_state(|state| Ok((state.stream_info(stream)?, state.scheduled_count(stream))))
    }

    /// Returns the first `count` groups of a stream with names after `after`.
    pub async fn groups_for(
        &self,
        caller: &Caller,
        stream: &StreamName,
        after: Option<&GroupName>,
        count: u32,
    ) -> Result<Vec<GroupReport>> {
        caller.check(const { table::named("xinfo|groups") }, [stream.as_bytes()].into_iter())?;
        let now_ms = self.now_ms();
        let mut reports: Vec<_> = self.replica.with_state(|state| {
            let groups = state.groups(stream, after, count)?;
            groups
                .iter()
                .map(|info| state.group_report(stream, &info.group, now_ms))
                .collect::<std::result::Result<_, _>>()
        })?;
        self.count_dead_letters(&mut reports, count_letters::deadline()).await;
        Ok(reports)
    }

    /// Reports one group.
    pub async fn group_for(&self, caller: &Caller, stream: &StreamName, group: &GroupName) -> Result<GroupReport> {
        caller.check(const { table::named("xinfo|groups") }, [stream.as_bytes()].into_iter())?;
        let now_ms = self.now_ms();
        let mut report = self.replica.with_state(|state| state.group_report(stream, group, now_ms))?;
        self.count_dead_letters(std::slice::from_mut(&mut report), count_letters::deadline()).await;
        Ok(report)
    }

    /// The number of tenants that consumers have put on hold. It checks no permission.
    pub fn tenants_on_hold(&self, stream: &StreamName, group: &GroupName) -> u64 {
        self.replica.with_state(|state| state.tenants_on_hold(stream, group))
    }

    /// Returns the first `count` pending entries from the id `start` on.
    pub fn pending_for(
        &self,
        caller: &Caller,
        (stream, group): (&StreamName, &GroupName),
        start: EntryId,
        count: usize,
    ) -> Result<Vec<(EntryId, PendingStatus)>> {
        caller.check(const { table::named("xpending") }, [stream.as_bytes()].into_iter())?;
        Ok(self.replica.with_state(|state| state.pending_statuses(stream, group, start, count))?)
    }
}
