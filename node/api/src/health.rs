//! Whether this node can serve calls, for load balancers and orchestrators (`grpc.health.v1`).
//!
//! The empty service name, which load balancers ask for unless told otherwise, and the names of the other services say
//! whether a call can succeed now: see [`health`](millstream_node_service::LocalNode::health). [`WRITES`] also needs a node
//! that is not held.
//! `millstream.admin.v1.ClusterService` answers without a leader, so its name says that the node runs: serving until it begins
//! to stop. An orchestrator that restarts nodes asks for that one.

use std::time::Duration;

use millstream_node_service::{Service, Unhealthy};
use millstream_node_world::spawn;
use millstream_proto::admin::v1::cluster_service_server as cluster;
use tonic_health::ServingStatus;
use tonic_health::pb::health_server::{Health, HealthServer};
use tonic_health::server::{HealthReporter, health_reporter};

/// The name of the health service itself.
pub(super) const SERVICE_NAME: &str = tonic_health::pb::health_server::SERVICE_NAME;

/// The name that says whether the node accepts writes. It is not that of a service.
const WRITES: &str = "millstream.Writes";

/// Time between two checks of the conditions that change without an event, such as the lag of this node.
const INTERVAL: Duration = Duration::from_millis(500);
/// The interval while this node catches up, which usually takes only a moment.
const INTERVAL_BEHIND: Duration = Duration::from_millis(20);

/// The service, and where its answers come from.
pub(super) fn service() -> (HealthServer<impl Health>, HealthReporter) {
    let (reporter, service) = health_reporter();
    (service, reporter)
}

/// Reports what the replica says for all `services`, until it stops.
pub(super) fn follow(service: Service, reporter: HealthReporter, services: Vec<String>) {
    spawn(async move {
        let node = service.node();
        let (mut reported, mut reported_writes) = (None, None);
        loop {
            // Subscribed before the check, so that a later change is not missed.
            let changed = node.leadership_changed();
            let health = node.health().check();
            let serves = health.is_ok();
            let runs = health != Err(Unhealthy::Stopping);
            // Each report is sent to the clients that watch.
            if reported.replace((serves, runs)) != Some((serves, runs)) {
                reporter.set_service_status("", serving(serves)).await;
                for name in &services {
                    let is_up = if name == cluster::SERVICE_NAME { runs } else { serves };
                    reporter.set_service_status(name, serving(is_up)).await;
                }
            }
            let accepts_writes = service.node().accepts_writes().is_ok();
            if reported_writes.replace(accepts_writes) != Some(accepts_writes) {
                reporter.set_service_status(WRITES, serving(accepts_writes)).await;
            }
            if !runs {
                return;
            }
            let interval = if health == Err(Unhealthy::Behind) { INTERVAL_BEHIND } else { INTERVAL };
            let _ = tokio::time::timeout(interval, changed).await;
        }
    });
}

fn serving(yes: bool) -> ServingStatus {
    if yes { ServingStatus::Serving } else { ServingStatus::NotServing }
}
