//! Shows the driver which segments a node needs, and which problems it reports.

use std::convert::Infallible;
use std::time::Duration;

use millstream_node::replica::Replica;
use parking_lot::Mutex;

/// The time between two views.
pub const VIEW_INTERVAL: Duration = Duration::from_millis(250);

/// What a node has, and what it reports.
#[derive(Debug, Clone, Default)]
pub struct ArchiveView {
    pub cluster_id: String,
    pub applied_index: u64,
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
        let problems = replica.problems().into_iter().map(|problem| problem.text).collect();
        *view.lock() = ArchiveView { cluster_id, applied_index: status.applied_index, offloaded, loaded, problems };
        tokio::time::sleep(VIEW_INTERVAL).await;
    }
}
