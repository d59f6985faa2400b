//! Reads dead-letter streams to bring their [counts](super::letter_counts) up to date.

use std::time::Duration;

use millstream_streams::{GroupReport, RangeQuery, StreamInfo, StreamName};
use tokio::time::Instant;

use super::letter_counts::Counts;
use crate::Admin;

/// How long one request may count, for all of its groups. Later requests continue.
const REQUEST_TIME_MAX: Duration = Duration::from_millis(200);

/// The time until which a request that begins now may count.
pub(super) fn deadline() -> Instant {
    Instant::now() + REQUEST_TIME_MAX
}

impl Admin {
    /// Replaces the estimates in the reports by counted numbers, as far as those are known by `deadline`.
    pub(super) async fn count_dead_letters(&self, reports: &mut [GroupReport], deadline: Instant) {
        for report in reports {
            let Some(stream) = report.dead_letter_stream.clone() else { continue };
            let info = self.replica.with_state(|state| state.stream_info(&stream));
            // The estimate for an empty or missing stream is 0 already.
            let Some(info) = info.ok().filter(|info| 0 < info.length) else { continue };
            let mut streams = self.letter_counts.0.lock().await;
            let counts = streams.get_or_insert_mut(stream.clone(), Counts::default);
            if Instant::now() < deadline {
                counts.restart_if_outdated(&info, Instant::now());
                self.continue_count(counts, stream, &info, deadline).await;
            }
            if let Some(count) = counts.of_group(report, info.length) {
                report.set_dead_letters(count);
            }
        }
    }

    async fn continue_count(&self, counts: &mut Counts, stream: StreamName, info: &StreamInfo, deadline: Instant) {
        let tally = &mut counts.current;
        if let Some(start) = tally.last.next().filter(|start| Some(*start) <= info.last) {
            let query = RangeQuery { stream, start, end: info.last_id, reverse: false, count: 0, key: None };
            let examined = self.examine(query, deadline, |entry| tally.add(entry)).await;
            // A stream that cannot be read must not keep a report from showing the other groups.
            if !examined.is_ok_and(|examined| examined.next.is_none()) {
                return;
            }
        }
        tally.completed_at.get_or_insert_with(Instant::now);
        counts.previous = None;
    }
}
