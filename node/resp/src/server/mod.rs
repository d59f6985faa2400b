//! What all connections of the RESP server share.

pub(super) mod clients;
pub(super) mod dismissal;
mod latency_monitor;
mod outage;
pub(super) mod settings;
pub(super) mod slow_log;
mod statistics;
mod subscriber_reports;
pub(super) mod topology;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use millstream_node_config::{RespMode, RespOptions};
use millstream_node_service::Service;
use millstream_node_world::{World, spawn};
use tokio::time::Instant;

use self::clients::{Client, Clients};
use self::latency_monitor::LatencyMonitor;
use self::outage::Outage;
use self::settings::Settings;
use self::slow_log::SlowLog;
use self::statistics::Statistics;
use self::subscriber_reports::SubscriberReports;
use self::topology::Discovery;

/// The RESP server of a node.
pub(crate) struct Server {
    pub(crate) world: World,
    pub(crate) options: RespOptions,
    pub(crate) service: Service,
    pub(crate) clients: Arc<Clients>,
    /// The connections of the port that is only a Sentinel.
    pub(crate) sentinel_clients: Arc<Clients>,
    pub(crate) settings: Settings,
    pub(crate) since: Instant,
    /// Identifies this run of the node: 40 hexadecimal digits, as in Redis.
    pub(crate) run_id: String,
    pub(crate) statistics: Statistics,
    /// The number of connections up to the last reset of the statistics.
    connections_before: AtomicU64,
    pub(crate) slow_log: SlowLog,
    pub(crate) latency_monitor: LatencyMonitor,
    pub(crate) discovery: Discovery,
    pub(crate) outage: Outage,
    pub(crate) subscriber_reports: SubscriberReports,
}

impl Server {
    pub(crate) fn new(service: Service, world: World, options: RespOptions, keepalive: Option<Duration>) -> Arc<Self> {
        let keepalive = keepalive.unwrap_or_default().as_secs();
        let mut id = [0; 20];
        id.chunks_mut(8).for_each(|part| {
            let drawn = world.random.next_u64().to_le_bytes();
            part.iter_mut().zip(drawn).for_each(|(to, from)| *to = from);
        });
        let clients = Clients::of(service.node().position().node_id, options.clients_bytes_max);
        let clients = Arc::new(clients.among(service.access.connections.clone()));
        follow_users(&service, clients.clone());
        Arc::new(Self {
            settings: Settings::new(&options, world.logging.clone()).with("tcp-keepalive", keepalive.to_string()),
            clients,
            sentinel_clients: Arc::new(
                Clients::of(service.node().position().node_id, 0).among(service.access.connections.clone()),
            ),
            subscriber_reports: SubscriberReports::new(
                service.clone(),
                id.first_chunk().map_or(0, |id| u64::from_le_bytes(*id)),
            ),
            discovery: Discovery::new(service.clone(), &options),
            outage: Outage::new(service.clone()),
            service,
            since: Instant::now(),
            run_id: id.iter().map(|byte| format!("{byte:02x}")).collect(),
            statistics: Statistics::new(),
            connections_before: AtomicU64::new(0),
            slow_log: SlowLog::default(),
            latency_monitor: LatencyMonitor::default(),
            world,
            options,
        })
    }

    /// The number of connections since the last reset of the statistics.
    pub(crate) fn connections_received(&self) -> u64 {
        self.clients.ever().saturating_sub(self.connections_before.load(Ordering::Relaxed))
    }

    /// Sets the counters of INFO to 0.
    pub(crate) fn reset_statistics(&self) {
        self.statistics.reset();
        let values = self.service.node().value_figures();
        *self.statistics.expired_before.lock() = (values.expired_keys, values.expired_fields);
        self.connections_before.store(self.clients.ever(), Ordering::Relaxed);
    }

    /// Returns true if the node must look like a Redis that restarts to a client that has connected at this time: see [`outage`]. Cluster
    /// clients always need CLUSTERDOWN, to look for another node.
    pub(crate) fn is_loading(&self, connected_at: Instant) -> bool {
        self.options.mode != RespMode::Cluster && self.outage.may_have_reconnected(connected_at)
    }

    /// Warns of an HTTP request: a web page may try to execute commands.
    pub(crate) fn warn_of_http(&self, client: &Client) {
        tracing::warn!(
            client = client.address(),
            "an HTTP request arrived at the port for clients of Redis, and its connection was closed; if no program was \
             meant to send it, a web page in somebody's browser may be trying to change data"
        );
    }

    pub(crate) fn count(&self, counter: &AtomicU64) {
        counter.fetch_add(1, Ordering::Relaxed);
    }
}

/// Closes the connections of each user that is deleted or disabled, and makes subscribers check their permissions, until the replica is
/// dropped.
fn follow_users(service: &Service, clients: Arc<Clients>) {
    let mut changes = service.node().watch_users();
    let channels = service.node().watch().channels().clone();
    spawn(async move {
        while changes.changed().await.is_ok() {
            let users = changes.borrow_and_update().clone();
            clients.close_revoked(&users);
            channels.wake_all();
        }
    });
}
