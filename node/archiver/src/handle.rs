//! The handle of the archiver, and the data that its tasks share.

use std::collections::BTreeMap;
use std::io;
use std::ops::Deref;
use std::sync::Arc;
use std::time::Duration;

use millstream_node_config::Config;
use millstream_node_replica::{HoldKind, Replica};
use millstream_node_storage::DataDir;
use millstream_node_world::World;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::Instant;

use crate::progress::Progress;
use crate::segments::cache::SegmentCache;
use crate::sites::record::Record;

/// The archiver of a node. Every node has one, also without an archive. Cheap to clone.
#[derive(Clone)]
pub struct Archiver {
    pub(crate) replica: Replica,
    pub(crate) shared: Arc<Shared>,
}

/// The replica keeps this data too, so the data must not contain the replica.
pub struct Shared {
    pub(crate) progress: Progress,
    pub(crate) segments: Arc<SegmentCache>,
    /// Copied from its file.
    pub(crate) record: watch::Sender<Record>,
    /// When a standby has found the last sign of life of its cluster, and how old that was. `None`: too long ago, or the
    /// cluster has switched to this standby.
    pub(crate) source_seen: Mutex<Option<(Instant, Duration)>>,
    /// The peer addresses of the other nodes of a standby that could not take part in a release, each with the reason.
    pub(crate) missing_nodes: Mutex<BTreeMap<String, String>>,
    /// Becomes true when the node must restart in its new role.
    pub(crate) restarts: watch::Sender<bool>,
    /// Held while a standby applies a part of the archive, and during each step of a release.
    pub(crate) turn: tokio::sync::Mutex<()>,
    /// Held while this node proposes the release of its standby.
    pub(crate) proposing: tokio::sync::Mutex<()>,
}

impl Deref for Archiver {
    type Target = Shared;

    fn deref(&self) -> &Shared {
        &self.shared
    }
}

impl Archiver {
    pub fn replica(&self) -> &Replica {
        &self.replica
    }

    pub(crate) fn config(&self) -> &Config {
        self.replica.config()
    }

    pub(crate) fn world(&self) -> &World {
        self.replica.world()
    }

    pub(crate) fn random(&self) -> u64 {
        self.world().random.next_u64()
    }

    pub(crate) fn record(&self) -> Record {
        self.record.borrow().clone()
    }

    pub(crate) fn is_standby(&self) -> bool {
        self.replica.standby().hold_of_node() == Some(HoldKind::Standby)
    }

    /// The id of the cluster, or of the one that a standby follows. Empty until known.
    pub(crate) fn cluster_id(&self) -> Arc<str> {
        self.replica.position().cluster_id
    }

    pub(crate) fn applied_index(&self) -> u64 {
        *self.replica.reads().applied().borrow()
    }

    /// The same without the parts of a command that is not complete yet.
    pub(crate) fn complete_index(&self) -> u64 {
        self.replica.reads().with_complete_state(|index, _| index)
    }

    /// Runs a job that reads or writes a file of the data directory, on a thread that may block.
    pub(crate) async fn in_data_dir<T: Send + 'static>(
        &self,
        job: impl FnOnce(&World, &DataDir) -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let replica = self.replica.clone();
        self.world().blocking(move || job(replica.world(), replica.storage().data_dir())).await
    }

    /// See [`Replica::spawn_until_stopping`].
    pub(crate) fn spawn_until_stopping<F: Future<Output = ()> + Send + 'static>(&self, task: impl FnOnce(Self) -> F) {
        self.replica.spawn_until_stopping(|_| task(self.clone()));
    }
}
