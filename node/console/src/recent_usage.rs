//! Remembers what the users had done some seconds ago. The nodes count only totals, which do not show who causes the present load.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use millstream_health::usage::{busiest_first, since};
use millstream_proto::admin::v1::{NodeUsage, UserUsage};
use parking_lot::Mutex;
use tokio::time::Instant;

/// The shortest time between two readings that are kept.
pub(super) const INTERVAL: Duration = Duration::from_millis(500);
/// Older readings are dropped.
const WINDOW: Duration = Duration::from_secs(10);

/// The readings of all nodes, the oldest first.
#[derive(Default)]
pub(super) struct RecentUsage(Mutex<VecDeque<(Instant, Vec<NodeUsage>)>>);

impl RecentUsage {
    /// Adds a reading, and returns what each user has done since the oldest one, the busiest user first. Returns `None` if that
    /// is less than [`INTERVAL`] old.
    pub(super) fn compare(&self, nodes: &[NodeUsage]) -> Option<Vec<UserUsage>> {
        let now = Instant::now();
        let mut readings = self.0.lock();
        readings.retain(|(at, _)| now - *at <= WINDOW);
        if readings.back().is_none_or(|(at, _)| INTERVAL <= now - *at) {
            readings.push_back((now, nodes.to_vec()));
        }
        let (_, earlier_nodes) = readings.front().filter(|(at, _)| INTERVAL <= now - *at)?;
        let mut changes = Vec::new();
        for node in nodes {
            // The totals of a node that did not answer then are not recent load.
            let earlier = earlier_nodes.iter().find(|earlier| earlier.node_id == node.node_id).unwrap_or(node);
            let by_name: BTreeMap<_, _> = earlier.users.iter().map(|usage| (&usage.user, usage)).collect();
            changes.extend(node.users.iter().map(|usage| since(usage, by_name.get(&usage.user).copied())));
        }
        Some(busiest_first(changes.into_iter()))
    }
}
