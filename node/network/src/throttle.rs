//! Limits the warnings about a peer that repeats the same mistake.

use std::collections::BTreeMap;
use std::time::Duration;

use millstream_node_types::NodeId;
use parking_lot::Mutex;
use tokio::time::Instant;

/// Maximum number of peers to remember. Ids in messages may be invented, so the memory for them is bounded.
const PEERS_MAX: usize = 256;

/// Allows one event per peer and interval.
pub(super) struct Throttle {
    interval: Duration,
    last: Mutex<BTreeMap<NodeId, Instant>>,
}

impl Throttle {
    pub(super) fn new(interval: Duration) -> Self {
        Self { interval, last: Mutex::default() }
    }

    pub(super) fn admits(&self, peer: NodeId) -> bool {
        let now = Instant::now();
        let mut last = self.last.lock();
        if last.get(&peer).is_some_and(|&last| now < last + self.interval) {
            return false;
        }
        if PEERS_MAX <= last.len() {
            last.clear();
        }
        last.insert(peer, now);
        true
    }
}
