//! How a node without a leader answers the clients that connect again after it has disconnected them.
//!
//! Workers such as those of Celery and RQ wait for a Redis that is down or answers LOADING, but exit on any other error. So the
//! node ends a blocking call by closing its connection. The worker then connects again and sends ordinary commands first, which
//! must get LOADING instead of CLUSTERDOWN, as they do from a Redis that restarts.

use millstream_node_service::Service;
use parking_lot::Mutex;
use tokio::time::Instant;

pub(crate) struct Outage {
    service: Service,
    /// When the node first disconnected a client in its last period without a leader. The start of the node counts as such an
    /// event, because the clients of the previous run have lost their connections.
    disconnected_at: Mutex<Instant>,
}

impl Outage {
    pub(super) fn new(service: Service) -> Self {
        Self { service, disconnected_at: Mutex::new(Instant::now()) }
    }

    /// Records that a client is disconnected because the cluster is unavailable.
    pub(crate) fn note_disconnection(&self) {
        let mut disconnected_at = self.disconnected_at.lock();
        if !self.has_no_leader_since(*disconnected_at) {
            *disconnected_at = Instant::now();
        }
    }

    /// Returns true if the node had disconnected a client before `connected_at`, and has had no leader since.
    pub(crate) fn may_have_reconnected(&self, connected_at: Instant) -> bool {
        let disconnected_at = *self.disconnected_at.lock();
        disconnected_at <= connected_at && self.has_no_leader_since(disconnected_at)
    }

    fn has_no_leader_since(&self, time: Instant) -> bool {
        let elapsed = time.elapsed();
        self.service.node().time_without_leader().is_some_and(|without_leader| elapsed <= without_leader)
    }
}
