//! Checks that the nodes have the same archive.
//!
//! The same `--archive` can be a different directory on each machine. Every upload then succeeds, but the archive is lost with the
//! disk of the leader, and so is the only copy of the offloaded entries. So each node writes an object with its id, and looks for
//! those of the voters.

use super::progress::Subject;
use crate::archive::{Archive, ArchiveError};
use crate::replica::handle::Replica;
use crate::types::NodeId;

/// The longest pause after failures, in intervals of the archive. Earlier failures are not reported, because nodes start in turn.
const BACKOFF_MAX: u32 = 16;

/// Runs on every node until the future is dropped.
pub(super) async fn watch_sharing(replica: &Replica, archive: &Archive) {
    let options = &replica.config().archive;
    let mut intervals = 1;
    loop {
        let result = round(replica, archive).await;
        if result.is_ok() || intervals == BACKOFF_MAX {
            let failure = "the archive may not be the same on all nodes";
            replica.inner.shared.archive.report_result(Subject::Sharing, failure, &result);
        }
        let pause = if result.is_ok() { options.maintenance_interval() } else { intervals * options.interval };
        intervals = if result.is_ok() { 1 } else { BACKOFF_MAX.min(2 * intervals) };
        tokio::time::sleep(pause).await;
    }
}

async fn round(replica: &Replica, archive: &Archive) -> Result<(), ArchiveError> {
    let mut nodes = archive.nodes().await?;
    if nodes.insert(replica.config().node_id) {
        archive.register_node(replica.config().node_id).await?;
    }
    let absent: Vec<_> = replica.voters().difference(&nodes).copied().collect();
    if absent.is_empty() { Ok(()) } else { Err(not_shared(archive, &absent)) }
}

/// Fails unless a majority of the voters has written to the archive. A node that is down must not stop the uploads of segments.
pub(super) async fn require_majority(replica: &Replica, archive: &Archive) -> Result<(), ArchiveError> {
    let (nodes, voters) = (archive.nodes().await?, replica.voters());
    let absent: Vec<_> = voters.difference(&nodes).copied().collect();
    if 2 * absent.len() < voters.len() { Ok(()) } else { Err(not_shared(archive, &absent)) }
}

fn not_shared(archive: &Archive, absent: &[NodeId]) -> ArchiveError {
    let absent: Vec<_> = absent.iter().map(|id| format!("node {id}")).collect();
    ArchiveError::Invalid(format!(
        "{} has no object of {}; all nodes need the same --archive, and a directory must be one that they share",
        archive.location(),
        absent.join(" or ")
    ))
}
