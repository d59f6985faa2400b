//! Samples the roles and the metrics of the nodes during a run.

use std::time::Duration;

use futures::future::join_all;
use millstream_client::Client;
use millstream_timeline::{Lane, NodeState};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep, timeout};

use super::activity::Activity;
use super::metrics;
use crate::cluster::Cluster;
use crate::node::Node;

const ROLE_INTERVAL: Duration = Duration::from_millis(100);
const METRICS_INTERVAL: Duration = Duration::from_millis(200);
const METRICS_TIMEOUT: Duration = Duration::from_secs(3);
const COUNT_TIMEOUT: Duration = Duration::from_secs(15);
const COUNTS_AT_ONCE: usize = 32;

pub(super) struct Observer<'a> {
    cluster: &'a Cluster,
    pub(super) lanes: Mutex<Vec<Lane>>,
    pub(super) phases: Mutex<Vec<(u64, String)>>,
    pub(super) activity: Mutex<Activity>,
}

impl<'a> Observer<'a> {
    pub(super) fn new(cluster: &'a Cluster) -> Self {
        let lanes = cluster.nodes.iter().map(|node| Lane { name: format!("node {}", node.number), states: Vec::new() });
        Self { cluster, lanes: Mutex::new(lanes.collect()), phases: Mutex::default(), activity: Mutex::default() }
    }

    pub(super) fn begin_phase(&self, name: &str, explanation: &str) {
        self.phases.lock().push((self.cluster.now_ms(), name.to_owned()));
        self.cluster.say(&format!("{name}: {explanation}"));
    }

    /// Never returns.
    pub(super) async fn watch_roles(&self) {
        let watch = async |node: &Node| {
            let mut pid = node.pid();
            loop {
                let asked_ms = self.cluster.now_ms();
                // A new process accepts the call at once, but answers it only after its start.
                if std::mem::replace(&mut pid, node.pid()) != pid && pid.is_some() {
                    self.lanes.lock()[node.number - 1].record(asked_ms, NodeState::NoAnswer);
                }
                let status = self.cluster.ask(node).await.ok();
                let at_ms = if status.is_some() { self.cluster.now_ms() } else { asked_ms };
                let state = node.pid().map_or(NodeState::Down, |_| NodeState::of(status.as_ref()));
                self.lanes.lock()[node.number - 1].record(at_ms, state);
                sleep(ROLE_INTERVAL).await;
            }
        };
        join_all(self.cluster.nodes.iter().map(watch)).await;
    }

    /// Returns only if the lab's streams were deleted.
    pub(super) async fn watch_activity(&self) {
        let watch = async |node: &Node| {
            while !self.activity.lock().is_workload_deleted() {
                let start = Instant::now();
                self.sample(node).await;
                // A page with a thousand groups must not keep its node busy.
                sleep((2 * start.elapsed()).clamp(METRICS_INTERVAL, 3 * METRICS_INTERVAL)).await;
            }
        };
        join_all(self.cluster.nodes.iter().map(watch)).await;
    }

    pub(super) async fn sample_all(&self) {
        join_all(self.cluster.nodes.iter().map(|node| self.sample(node))).await;
    }

    /// Asks for the streams that have no metrics. [`Activity::gap`] reports those that remain after an error or the timeout.
    pub(super) async fn count_other_streams(&self, client: &Client) {
        if self.activity.lock().streams_without_metrics() == 0 {
            return;
        }
        let count = async |stream: &str| {
            let has_metrics = self.activity.lock().has_metrics(stream);
            if !has_metrics && let Ok(info) = client.get_stream(stream).await {
                self.activity.lock().add_final_count(stream.to_owned(), info.entries_added);
            }
        };
        let count_all = async {
            let mut next = None;
            while let Ok(page) = client.list_streams("", next).await {
                for streams in page.streams.chunks(COUNTS_AT_ONCE) {
                    join_all(streams.iter().map(|it| count(&it.stream))).await;
                }
                next = page.next;
                if next.is_none() {
                    break;
                }
            }
        };
        let _ = timeout(COUNT_TIMEOUT, count_all).await;
    }

    async fn sample(&self, node: &Node) {
        if let Some(pid) = node.pid()
            && let Ok(Ok(sample)) = timeout(METRICS_TIMEOUT, metrics::read(node.ports.metrics)).await
        {
            self.activity.lock().add(self.cluster.now_ms(), pid, sample);
        }
    }
}
