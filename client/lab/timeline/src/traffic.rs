//! Sums of the clients' calls. The size of a report does not depend on the number of calls.

use millstream_workload::history::{Action, Call, Outcome};

use crate::words::length;

/// The calls that have ended in some period.
#[derive(Debug, Clone, Default)]
pub(crate) struct Traffic {
    /// Entries of acknowledged appends.
    pub appended: u64,
    pub refused: u64,
    pub unknown: u64,
    /// Of successful calls, except reads that may wait for entries. Sorted.
    latencies_ms: Vec<u64>,
}

impl Traffic {
    pub(crate) fn total(calls: &[Call]) -> Self {
        Self::buckets(calls, u64::MAX, 1).pop().unwrap_or_default()
    }

    /// `count` periods of `width_ms`; both are positive. The last one also has all later calls.
    pub(crate) fn buckets(calls: &[Call], width_ms: u64, count: usize) -> Vec<Self> {
        let mut buckets = vec![Self::default(); count];
        for call in calls {
            buckets[((end_ms(call) / width_ms) as usize).min(count - 1)].add(call);
        }
        buckets.iter_mut().for_each(|bucket| bucket.latencies_ms.sort_unstable());
        buckets
    }

    fn add(&mut self, call: &Call) {
        self.appended += call.placed().filter_map(|(_, placed)| placed?.id()).count() as u64;
        match (call.outcome(), &call.action) {
            (None | Some(Outcome::Unknown(_)), _) => self.unknown += 1,
            (Some(Outcome::NothingChanged { .. }), _) => self.refused += 1,
            (_, Action::Read { wait_ms: 1.., .. } | Action::ReadGroup { wait_ms: 1.., .. }) => {}
            // This can succeed without an answer from a node.
            (_, Action::CloseSessions) => {}
            _ => self.latencies_ms.push(end_ms(call).saturating_sub(call.made_ms)),
        }
    }

    /// A percentile by nearest rank. `None` without successful calls.
    pub(crate) fn latency_ms(&self, percent: usize) -> Option<u64> {
        self.latencies_ms.get((self.latencies_ms.len() * percent).div_ceil(100).checked_sub(1)?).copied()
    }

    /// [`Self::latency_ms`] as text.
    pub(crate) fn latency(&self, percent: usize) -> String {
        self.latency_ms(percent).map_or_else(|| "none".to_owned(), length)
    }
}

/// The time of the response, or that of the call if it has none.
pub(crate) fn end_ms(call: &Call) -> u64 {
    call.response.as_ref().map_or(call.made_ms, |response| response.ms)
}
