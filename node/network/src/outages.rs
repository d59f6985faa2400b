//! Limits the warnings about failed calls to a peer: heartbeats alone fail several times a second.

use std::collections::BTreeMap;
use std::time::Duration;

use millstream_node_types::NodeId;
use parking_lot::{Mutex, MutexGuard};
use tokio::time::Instant;

/// Causes that are distinguished per peer. The number of different error texts is not bounded.
const CAUSES_MAX: usize = 8;

/// What was logged about failed calls, by peer and cause. Peers are members, so there are few.
pub(super) struct Outages {
    interval: Duration,
    peers: Mutex<BTreeMap<NodeId, Outage>>,
}

#[derive(Default)]
struct Outage {
    /// It was logged that the peer is unreachable, and not yet that it answers again.
    is_logged: bool,
    causes: BTreeMap<String, Logged>,
}

struct Logged {
    at: Instant,
    /// Failures since it was last logged.
    failures: u64,
}

impl Outages {
    /// `interval`: the minimum time between two warnings for the same cause and peer.
    pub(super) fn new(interval: Duration) -> Self {
        Self { interval, peers: Mutex::default() }
    }

    /// Records a failed call. If it is to be logged now, returns the number of failures for this cause since it was
    /// last logged, including this one. `is_unreachable`: the peer did not answer at all.
    pub(super) fn fail(&self, peer: NodeId, cause: &str, is_unreachable: bool) -> Option<u64> {
        let now = Instant::now();
        let mut peers = self.peers();
        let outage = peers.entry(peer).or_default();
        if let Some(logged) = outage.causes.get_mut(cause) {
            logged.failures += 1;
            if now < logged.at + self.interval {
                return None;
            }
        } else {
            if CAUSES_MAX <= outage.causes.len() {
                outage.causes.retain(|_, logged| now < logged.at + self.interval);
            }
            if CAUSES_MAX <= outage.causes.len() {
                return None;
            }
        }
        outage.is_logged |= is_unreachable;
        let before = outage.causes.insert(cause.to_owned(), Logged { at: now, failures: 0 });
        Some(before.map_or(1, |logged| logged.failures))
    }

    /// Records an answer. Returns whether to log that the peer answers again.
    pub(super) fn answer(&self, peer: NodeId) -> bool {
        self.peers().get_mut(&peer).is_some_and(|outage| std::mem::take(&mut outage.is_logged))
    }

    fn peers(&self) -> MutexGuard<'_, BTreeMap<NodeId, Outage>> {
        self.peers.lock()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MINUTE: Duration = Duration::from_secs(60);

    #[tokio::test(start_paused = true)]
    async fn a_cause_is_logged_at_once_and_then_once_a_minute_with_a_count() {
        let outages = Outages::new(MINUTE);
        assert_eq!(outages.fail(2, "refused", true), Some(1));
        for _ in 0..400 {
            tokio::time::advance(MINUTE / 500).await;
            assert_eq!(outages.fail(2, "refused", true), None);
        }
        assert_eq!(outages.fail(2, "silent", true), Some(1), "another cause");
        assert_eq!(outages.fail(3, "refused", true), Some(1), "another peer");
        tokio::time::advance(MINUTE).await;
        assert_eq!(outages.fail(2, "refused", true), Some(401));
        assert_eq!(outages.fail(2, "refused", true), None);
    }

    #[tokio::test(start_paused = true)]
    async fn recovery_is_logged_once_and_only_after_a_logged_outage() {
        let outages = Outages::new(MINUTE);
        assert!(!outages.answer(2));
        assert_eq!(outages.fail(2, "its disk is full", false), Some(1));
        assert!(!outages.answer(2), "it has answered all the time");
        assert_eq!(outages.fail(2, "refused", true), Some(1));
        assert!(outages.answer(2));
        assert!(!outages.answer(2));
        assert_eq!(outages.fail(2, "refused", true), None);
        assert!(!outages.answer(2), "flapping does not fill the log");
    }

    #[tokio::test(start_paused = true)]
    async fn many_distinct_causes_do_not_fill_memory_or_log() {
        let outages = Outages::new(MINUTE);
        let logged = (0..1_000).filter(|cause| outages.fail(2, &cause.to_string(), true).is_some()).count();
        assert_eq!(logged, CAUSES_MAX);
        tokio::time::advance(MINUTE).await;
        assert_eq!(outages.fail(2, "another", true), Some(1));
    }
}
