//! Shows the driver which segments a node needs, and which problems it reports.

use std::convert::Infallible;
use std::time::Duration;

use millstream_node::replica::{HoldKind, Replica};
use millstream_streams::Key;
use parking_lot::Mutex;

/// The time between two views.
pub const VIEW_INTERVAL: Duration = Duration::from_millis(250);
/// The stream of the scenarios with two sites.
pub const SITE_STREAM: &str = "orders";

/// What a node has, and what it reports.
#[derive(Debug, Clone, Default)]
pub struct ArchiveView {
    pub cluster_id: String,
    pub applied_index: u64,
    pub state_digest: u128,
    pub is_leader: bool,
    pub hold: Option<HoldKind>,
    /// [`SITE_STREAM`] has changed after a switch has stopped the writes.
    pub has_write_after_stop: bool,
    /// The node has stopped to change its role. The real program then starts itself again.
    pub wants_restart: bool,
    /// The node has stopped cleanly, because the driver has asked it to.
    pub has_exited: bool,
    /// The paths of the segments whose entries are only in the store, and of those that are also local.
    pub offloaded: Vec<String>,
    pub loaded: Vec<String>,
    /// Those of the whole cluster, as `cluster health` prints them.
    pub problems: Vec<String>,
}

/// Runs beside a node, and keeps its view current.
pub(super) async fn publish_view(replica: &Replica, view: &Mutex<ArchiveView>) -> Infallible {
    loop {
        let status = replica.status();
        let cluster_id = status.cluster_id.to_string();
        let [offloaded, loaded] = [true, false].map(|is_offloaded| {
            replica.with_state(|state| {
                let segments = state.segments().filter(|it| state.is_offloaded(*it) == is_offloaded);
                segments.map(|segment| format!("{cluster_id}/segments/{}", segment.id)).collect()
            })
        });
        let problems = replica.health().problems().into_iter().map(|problem| problem.text).collect();
        let has_write_after_stop = replica.with_state(|state| {
            let changed_at = || state.last_change_index(&Key::new(SITE_STREAM).ok()?);
            state.switch().is_some_and(|switch| Some(switch.stopped_at) < changed_at())
        });
        *view.lock() = ArchiveView {
            cluster_id,
            applied_index: status.applied_index,
            state_digest: status.state_digest,
            is_leader: status.leader_id == Some(status.node_id),
            hold: status.hold,
            has_write_after_stop,
            wants_restart: false,
            has_exited: false,
            offloaded,
            loaded,
            problems,
        };
        tokio::time::sleep(VIEW_INTERVAL).await;
    }
}
