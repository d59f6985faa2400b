//! What a replica knows of the archive. The archiver, a layer above, does the work.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use millstream_streams::OtherCluster;
use parking_lot::Mutex;

/// The archive of the cluster, or the one that a standby follows.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ArchiveStatus {
    /// The last log index that is known to be in the archive; 0 if none is.
    pub log_index: u64,
    /// For how long an applied entry has been missing in the archive. On a standby, the time since it last had all of the archive.
    pub lag: Duration,
    /// What needs attention, as sentences for the operator.
    pub problems: Vec<String>,
    /// On a standby: the cluster that it follows gives no sign of life, cannot upload, or has a successor. `problems` says which.
    pub is_source_stale: Option<bool>,
}

/// The log index up to which the archive needs no entry any more; 0 if that is unknown. Nodes send it with each message, and keep the
/// log after it. Clones share the index.
#[derive(Clone, Default)]
pub struct ArchivedIndex(Arc<AtomicU64>);

impl ArchivedIndex {
    pub fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }

    /// Does nothing if the index is greater already.
    pub fn advance(&self, index: u64) {
        self.0.fetch_max(index, Ordering::Relaxed);
    }
}

#[derive(Default)]
pub(crate) struct Observations {
    pub(crate) index: ArchivedIndex,
    /// This node has written to an archive before its present start.
    pub(crate) was_used: AtomicBool,
    /// The other clusters that it has found beside the archive since that start.
    pub(crate) other_clusters: Mutex<Vec<OtherCluster>>,
    /// Its cluster is not new, or is known to have no predecessor in the archive, or is held for that reason.
    pub(crate) is_start_checked: AtomicBool,
    /// It has found that another site has replaced its cluster.
    pub(crate) is_replaced: AtomicBool,
}
