//! Filters and sorts all streams that a user may read, and returns one page of them.

use std::sync::Arc;

use millstream_node_access::Caller;
use millstream_streams::StreamName;
use millstream_streams::redis::table;

use super::rows::{FirstRows, name_contains};
use super::stream_list::{StreamList, StreamPage};
use crate::{Admin, Result};

/// The streams that are examined under the lock of the state at a time. That takes less than a millisecond.
const STEP_STREAMS: usize = 1_000;

impl Admin {
    /// A page of very many streams may be some seconds old.
    pub async fn list_streams(&self, caller: &Caller, list: &StreamList) -> Result<Arc<StreamPage>> {
        caller.check(const { table::named("scan") }, [].into_iter())?;
        Ok(self.reports.streams.get(Some(caller), list.clone(), self.compute_stream_page(caller, list)).await)
    }

    /// Also returns the number of examined streams.
    async fn compute_stream_page(&self, caller: &Caller, list: &StreamList) -> (StreamPage, u64) {
        let time_ms = self.now_ms();
        let is_wanted = |stream: &StreamName| {
            name_contains(stream.as_bytes(), stream.as_str(), &list.name) && caller.may_read(stream.as_bytes())
        };
        let mut first = FirstRows::new(list.rows);
        let mut total = 0;
        let mut examined = 0;
        let mut after = None;
        loop {
            let listed = self.replica.with_state(|state| state.list_streams(None, after.as_ref(), STEP_STREAMS));
            let wanted: Vec<_> = listed.iter().map(|summary| &summary.stream).filter(|name| is_wanted(name)).collect();
            let found: Vec<_> = self.replica.with_state(|state| {
                wanted.into_iter().filter_map(|name| Some((name.clone(), state.stream_info(name).ok()?))).collect()
            });
            total += found.len() as u64;
            examined += listed.len() as u64;
            first.add(found);
            if listed.len() < STEP_STREAMS {
                return (StreamPage { streams: first.into_page(), total, time_ms }, examined);
            }
            after = listed.last().map(|last| last.stream.clone());
            tokio::task::yield_now().await;
        }
    }
}
