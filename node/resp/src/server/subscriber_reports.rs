//! Reports the numbers of this node's subscribers to the cluster, so that PUBLISH and PUBSUB count them on every node.
//!
//! One report is in progress at a time, and the changes of all connections share the next one. A node renews its numbers while it
//! has subscribers, and otherwise writes nothing. Before it stops, it deletes them.

use std::sync::Arc;
use std::time::Duration;

use millstream_node_service::{Error, Leadership, Result, Service, Unavailable};
use millstream_node_watch::Channels;
use millstream_streams::limits::{SUBSCRIBER_COUNTS_MAX, SUBSCRIBER_LEASE_MS};
use millstream_streams::{Refusal, ReportSubscribers};
use parking_lot::Mutex;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep, timeout};

const LEASE: Duration = Duration::from_millis(SUBSCRIBER_LEASE_MS);
/// The time between two renewals. The rest of the lease covers several elections.
const RENEWAL_INTERVAL: Duration = Duration::from_millis(SUBSCRIBER_LEASE_MS / 4);
/// How long a node that stops waits until the cluster no longer counts its subscribers.
const WITHDRAWAL_TIME_MAX: Duration = Duration::from_secs(2);
/// The pause after a report has failed.
const RETRY_PAUSE: Duration = Duration::from_millis(50);

pub(crate) struct SubscriberReports {
    service: Service,
    channels: Arc<Channels>,
    /// Keeps the versions of the reports apart from those of earlier runs.
    first_version: u64,
    /// The connections that wait for the next report.
    waiting: Mutex<Vec<oneshot::Sender<Result<()>>>>,
}

/// What the node has reported so far.
struct Progress {
    /// The version of the last report that was sent.
    sent: u64,
    /// The version of the last report that was applied. `None`: the next report replaces all numbers.
    applied: Option<u64>,
}

impl SubscriberReports {
    /// `random` must differ between runs of the node.
    pub(super) fn new(service: Service, random: u64) -> Self {
        let channels = service.node().watch().channels().clone();
        Self { service, channels, first_version: random >> 1, waiting: Mutex::default() }
    }

    /// Waits at most `wait` until the cluster has the current numbers. They are still reported after a timeout.
    pub(crate) async fn flush(&self, wait: Duration) -> Result<()> {
        let (sender, reported) = oneshot::channel();
        self.waiting.lock().push(sender);
        self.channels.counts_changed.notify_one();
        timeout(wait, reported).await.ok().and_then(|result| result.ok()).unwrap_or(Err(Unavailable::NoLeader.into()))
    }

    /// Disconnects all subscribers for good, and waits until the cluster no longer counts them. Without a leader, or after a
    /// timeout, the cluster counts them until their numbers expire.
    pub(crate) async fn withdraw(&self) {
        self.channels.shut_down();
        if self.service.node().leadership() != Leadership::NoLeader {
            let _ = self.flush(WITHDRAWAL_TIME_MAX).await;
        }
    }

    /// Sends the reports, and never returns.
    pub(crate) async fn run(&self) {
        let mut progress = Progress { sent: self.first_version, applied: None };
        let mut reported_at = Instant::now();
        loop {
            if progress.applied.is_none() {
                self.channels.counts_changed.notified().await;
                reported_at = Instant::now();
            } else {
                let _ = timeout(RENEWAL_INTERVAL, self.channels.counts_changed.notified()).await;
            }
            let is_renewal_due = RENEWAL_INTERVAL <= reported_at.elapsed();
            let mut waiting = Vec::new();
            let result = loop {
                // Taken before the numbers, so that the report contains the changes of these connections.
                waiting.append(&mut self.waiting.lock());
                waiting.retain(|waiting| !waiting.is_closed());
                match self.report(&mut progress, is_renewal_due).await {
                    Err(Error::Refused(Refusal::Outdated)) => progress.applied = None,
                    Err(Error::Unavailable(_)) => self.pause(&mut progress, reported_at).await,
                    result => break result,
                }
            };
            if matches!(result, Ok(true)) {
                reported_at = Instant::now();
            }
            for waiting in waiting {
                // Fails if the connection no longer waits.
                let _ = waiting.send(result.clone().map(drop));
            }
        }
    }

    /// Reports the numbers that have changed. Returns false if no report was needed.
    async fn report(&self, progress: &mut Progress, is_renewal_due: bool) -> Result<bool> {
        if self.channels.is_shut_down() {
            return self.delete_counts(progress).await;
        }
        let counts = self.channels.take_changed_counts(progress.applied.is_none());
        let is_needed = match progress.applied {
            None => counts.iter().any(|count| 0 < count.subscribers),
            Some(_) => !counts.is_empty() || is_renewal_due && 0 < self.channels.subscriptions(),
        };
        if !is_needed {
            // The node has no subscribers if a renewal is due and not needed. Its version in the state will expire.
            progress.applied = progress.applied.filter(|_| !is_renewal_due);
            return Ok(false);
        }
        let node_id = self.service.node().config().node_id;
        let mut left = &counts[..];
        loop {
            let (next, later) = left.split_at(left.len().min(SUBSCRIBER_COUNTS_MAX));
            progress.sent += 1;
            let version = progress.sent;
            let base = progress.applied;
            let report = ReportSubscribers { node_id, version, base, counts: next.to_vec() };
            self.service
                .internal()
                .execute_for_node(&report.into())
                .await
                .inspect_err(|_| self.channels.mark_changed(left))?;
            progress.applied = Some(version);
            left = later;
            if left.is_empty() {
                return Ok(true);
            }
        }
    }

    /// Deletes all numbers of this node with one report, without waiting for the end of the subscribers' connections. Returns
    /// false if the cluster has none.
    async fn delete_counts(&self, progress: &mut Progress) -> Result<bool> {
        if progress.applied.is_none() {
            return Ok(false);
        }
        progress.sent += 1;
        let node_id = self.service.node().config().node_id;
        let report = ReportSubscribers { node_id, version: progress.sent, base: None, counts: Vec::new() };
        self.service.internal().execute_for_node(&report.into()).await?;
        progress.applied = None;
        Ok(true)
    }

    /// Waits before a failed report is repeated.
    async fn pause(&self, progress: &mut Progress, reported_at: Instant) {
        if LEASE <= reported_at.elapsed() {
            progress.applied = None;
            // The other nodes may publish without this one. Its subscribers would wait without noticing that.
            if self.service.node().leadership() == Leadership::NoLeader {
                self.channels.close_all();
            }
        }
        sleep(RETRY_PAUSE).await;
    }
}
