//! Passes over the entries of a range within the limits of a search, to count or select them.

use std::ops::ControlFlow;
use std::time::Duration;

use millstream_node_access::Caller;
use millstream_streams::redis::table;
use millstream_streams::{COUNTED_MAX, Entry, EntryId, RangeQuery, StreamName};
use tokio::time::Instant;

use super::browse::{SEARCH_BYTES_MAX, SEARCH_ENTRIES_MAX};
use crate::{Admin, Result};

/// More entries are counted by the index of blocks, without reading them.
const READ_ENTRIES_MAX: u64 = 10_000;
const READ_TIME_MAX: Duration = Duration::from_secs(2);

/// How far a pass has come.
#[derive(Debug, Clone, Copy, Default)]
pub struct Examined {
    pub count: u64,
    /// The first id that was not examined; `None` at the end of the range.
    pub next: Option<EntryId>,
}

/// A number of entries, and how well it is known.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Amount {
    Exactly(u64),
    About(u64),
    MoreThan(u64),
}

impl Amount {
    pub fn number(self) -> u64 {
        let (Self::Exactly(number) | Self::About(number) | Self::MoreThan(number)) = self;
        number
    }

    /// Adds an exact number.
    pub fn plus(mut self, count: u64) -> Self {
        let (Self::Exactly(number) | Self::About(number) | Self::MoreThan(number)) = &mut self;
        *number = number.saturating_add(count);
        self
    }
}

impl Admin {
    /// Passes entries to `see` until the limits of a search or `time_max` are reached. It ignores `query.count`.
    pub async fn examine_for(
        &self,
        caller: &Caller,
        query: RangeQuery,
        time_max: Duration,
        see: impl FnMut(&Entry),
    ) -> Result<Examined> {
        caller.check(const { table::named("xrange") }, [query.stream.as_bytes()].into_iter())?;
        self.examine(query, Instant::now() + time_max, see).await
    }

    /// It examines at least one page, so that a caller who continues always makes progress.
    pub(super) async fn examine(
        &self,
        query: RangeQuery,
        deadline: Instant,
        mut see: impl FnMut(&Entry),
    ) -> Result<Examined> {
        let mut count = 0;
        let mut bytes = 0;
        let take = |page: &[Entry]| {
            let is_late = 0 < count && deadline < Instant::now();
            for entry in page {
                if is_late || SEARCH_ENTRIES_MAX <= count || SEARCH_BYTES_MAX <= bytes {
                    return ControlFlow::Break(entry.id);
                }
                count += 1;
                bytes += entry.fields.packed_len();
                see(entry);
            }
            ControlFlow::Continue(())
        };
        let next = self.scan(query, None, take).await?.break_value();
        Ok(Examined { count, next })
    }

    /// Counts the entries from `start` to `end`, for a caller who may change what happens to them.
    pub async fn count_entries(&self, stream: &StreamName, start: EntryId, end: EntryId) -> Result<Amount> {
        let (info, estimate) =
            self.replica.with_state(|state| (state.stream_info(stream), state.estimate_entries(stream, start, end)));
        let info = info?;
        if Some(start) <= info.first && info.last <= Some(end) {
            return Ok(Amount::Exactly(info.length));
        }
        if COUNTED_MAX < estimate {
            return Ok(Amount::MoreThan(COUNTED_MAX));
        }
        if READ_ENTRIES_MAX < estimate {
            return Ok(Amount::About(estimate));
        }
        let query = RangeQuery { stream: stream.clone(), start, end, reverse: false, count: 0, key: None };
        let examined = self.examine(query, Instant::now() + READ_TIME_MAX, |_| {}).await?;
        Ok(if examined.next.is_none() { Amount::Exactly(examined.count) } else { Amount::About(estimate) })
    }

    /// Returns true if all groups have passed entries after `id`, which one that reads ahead may or may not have delivered.
    pub fn have_all_passed(&self, stream: &StreamName, id: EntryId) -> bool {
        self.replica.with_state(|state| state.have_all_passed(stream, id))
    }

    /// The id up to which all groups of a stream have read; `None` if it has no group.
    pub fn read_by_all(&self, stream: &StreamName) -> Option<EntryId> {
        self.replica.with_state(|state| state.read_by_all(stream))
    }
}
