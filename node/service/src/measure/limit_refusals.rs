//! Counts and logs the refusals at the limits of the cluster. Frameworks often hide such an error, so an operator must see it here.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use millstream_node_metrics::Metrics;
use millstream_streams::ClusterLimit;
use parking_lot::Mutex;
use tokio::time::Instant;

/// The time between two warnings about the same limit.
const WARNING_INTERVAL: Duration = Duration::from_secs(10);

/// When each limit was last logged, and the refusals since then.
#[derive(Default)]
pub(crate) struct LimitWarnings([(Mutex<Option<Instant>>, AtomicU64); ClusterLimit::ALL.len()]);

impl LimitWarnings {
    /// Notes that a client of this node was refused with the error `text`.
    pub(crate) fn note(&self, metrics: Option<&Metrics>, limit: ClusterLimit, user: &str, text: &str) {
        if let Some(metrics) = metrics {
            metrics.limit_refusals[limit as usize].fetch_add(1, Ordering::Relaxed);
        }
        let (warned, refusals) = &self.0[limit as usize];
        refusals.fetch_add(1, Ordering::Relaxed);
        let mut warned = warned.lock();
        if warned.is_none_or(|at| WARNING_INTERVAL <= at.elapsed()) {
            *warned = Some(Instant::now());
            let refusals = refusals.swap(0, Ordering::Relaxed);
            tracing::warn!(limit = limit.name(), refusals, ?user, error = ?text, "a request was refused at a limit");
        }
    }
}
