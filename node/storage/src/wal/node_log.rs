//! The log of a node: opens it, starts its flusher, and hands out the logs of its Raft groups.

use std::path::Path;
use std::sync::Arc;

use millstream_node_world::World;
use parking_lot::Mutex;
use tokio::sync::watch;

use super::error::WalError;
use super::flusher::Flusher;
use super::janitor::Janitor;
use super::log_store::LogStore;
use super::options::WalOptions;
use super::queue::Queue;
use super::raft_group::RaftGroup;
use super::raft_group_log::{RaftGroupLog, Shared};
use super::recovery;
use super::segment::Fill;

/// The log of a node. A directory must not be opened twice at a time.
pub struct Wal {
    shared: Arc<Shared>,
}

impl Wal {
    /// Opens or creates the log in the directory `path` and starts its flusher. Blocks on files.
    pub fn open(world: &World, path: &Path, options: WalOptions) -> Result<Self, WalError> {
        let recovery::Recovered { files, groups } = recovery::recover(world, path, &options)?;
        let io = |source| WalError::Io { path: path.to_owned(), source };
        let queue = Arc::new(Queue::new(options.flush_bytes_max, options.unsynced_bytes_max));
        let (stopped, is_stopped) = watch::channel(false);
        let counters = Arc::clone(&files.counters);
        let registry = Arc::clone(&files.registry);
        let housekeeping = Arc::clone(&files.housekeeping);
        housekeeping.prepare(files.active.segment.sequence + 1, Fill::Write);
        Janitor::start(&housekeeping).map_err(io)?;
        let flusher = Flusher {
            world: world.clone(),
            queue: Arc::clone(&queue),
            files,
            simulated_sync_latency: options.simulated_sync_latency,
            stopped,
        };
        world.spawn.spawn_flusher(Box::new(flusher)).map_err(io)?;
        let groups = Mutex::new(groups);
        let shared = Shared {
            world: world.clone(),
            options,
            queue,
            groups,
            counters,
            housekeeping,
            registry,
            stopped: is_stopped,
        };
        Ok(Self { shared: Arc::new(shared) })
    }

    /// The log of one Raft group. Empty if nothing was written for it.
    pub fn group(&self, group: u32) -> LogStore {
        let mut groups = self.shared.groups.lock();
        let log =
            groups.entry(group).or_insert_with(|| Arc::new(RaftGroup::new(group, self.shared.options.tail_bytes_max)));
        LogStore::new(RaftGroupLog { shared: Arc::clone(&self.shared), group: Arc::clone(log), cursor: None })
    }

    /// Flushes what is queued and ends the flusher. Later calls to the log fail.
    pub fn close(&self) -> impl Future<Output = ()> + Send + use<> {
        self.shared.queue.close();
        let mut stopped = self.shared.stopped.clone();
        async move {
            // An error means that the flusher has ended already.
            let _ = stopped.wait_for(|stopped| *stopped).await;
        }
    }
}
