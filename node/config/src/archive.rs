//! The options of the archive and of a standby.

use std::sync::Arc;
use std::time::Duration;

use millstream_objects::{Encryption, ObjectStore};

use crate::restore::RestoreOptions;

#[derive(Debug, Clone)]
pub struct ArchiveOptions {
    /// Where the cluster keeps its archive. `None`: it has none. All nodes must have the same.
    pub store: Option<Arc<dyn ObjectStore>>,
    /// How `store` encrypts new objects, for the comparison between the members. `None`: as the bucket does.
    pub encryption: Option<Encryption>,
    /// The archive that this node follows as a standby, if it starts without data or is a standby already.
    pub source: Option<Arc<dyn ObjectStore>>,
    /// The cluster in that archive. `None`: the only one.
    pub source_cluster: Option<String>,
    /// Every point of this much of the past can be restored: 7 days. The longest window of the members applies.
    pub window: Duration,
    /// Time between two uploads of the log: 1 s. A shorter one loses less with a site, and costs more requests.
    pub interval: Duration,
    /// Time between two listings that check the archive and delete what has left the window: 5 minutes.
    pub check_interval: Duration,
    /// An object ends when its content has this many bytes before compression: 8 MiB.
    pub object_bytes: usize,
    /// A base is due when the log after the last one is larger than that base, and has this many bytes in the store: 256 MiB. That
    /// bounds the replay of a restore.
    pub base_log_bytes: u64,
    /// The bytes of old entries in a segment, before compression: 4 MiB. A command that needs one sends all of it through the log.
    pub segment_bytes: u64,
    /// The memory for segments that were read: 128 MiB.
    pub cache_bytes: usize,
    /// The archive with the segments of the cluster that this one was restored from, if that is not `store` or `source`.
    pub segments_from: Option<Arc<dyn ObjectStore>>,
    /// What a cluster without data restores at its start.
    pub restore: Option<RestoreOptions>,
}

impl ArchiveOptions {
    /// The other locations that may have segments.
    pub fn segment_sources(&self) -> Vec<Arc<dyn ObjectStore>> {
        let own = self.store.as_ref().map(|store| store.location());
        let restored = self.restore.iter().map(|it| &it.store).filter(|store| Some(store.location()) != own);
        self.segments_from.iter().chain(&self.source).chain(restored).cloned().collect()
    }

    /// Each location that the flags name, beginning with the own archive.
    pub fn locations(&self) -> Vec<Arc<dyn ObjectStore>> {
        let mut stores: Vec<_> = self.store.iter().cloned().collect();
        for store in self.segment_sources() {
            if stores.iter().all(|known| known.location() != store.location()) {
                stores.push(store);
            }
        }
        stores
    }

    /// Time between two checks of the archive.
    pub fn maintenance_interval(&self) -> Duration {
        self.check_interval.min(self.base_interval())
    }

    /// The longest time between two heartbeats of the leader in the archive: a minute.
    pub fn heartbeat_interval(&self) -> Duration {
        (60 * self.interval).min(self.base_interval())
    }

    /// A cluster that has written no heartbeat for this time counts as stopped: 150 s.
    pub fn silence_max(&self) -> Duration {
        150 * self.interval
    }

    /// A base is also due after this time, if anything has changed.
    pub fn base_interval(&self) -> Duration {
        (self.window / 2).min(Duration::from_secs(24 * 3_600))
    }

    /// The longest time for which deleted data stays in the archive of a running cluster. It leaves an hour for the checks, which find
    /// unused segments, upload the next base, and delete the older objects.
    pub fn deleted_data_time(&self) -> Duration {
        self.window.saturating_add(self.base_interval() + Duration::from_secs(3_600))
    }
}

impl Default for ArchiveOptions {
    fn default() -> Self {
        Self {
            store: None,
            encryption: None,
            source: None,
            source_cluster: None,
            window: Duration::from_secs(7 * 24 * 3_600),
            interval: Duration::from_secs(1),
            check_interval: Duration::from_secs(300),
            object_bytes: 8 << 20,
            base_log_bytes: 256 << 20,
            segment_bytes: 4 << 20,
            cache_bytes: 128 << 20,
            segments_from: None,
            restore: None,
        }
    }
}
