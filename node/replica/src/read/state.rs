//! Gives the services access to the state: after a read barrier, or with stored blocks.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use millstream_node_config::Config;
use millstream_streams::{BlockKey, Blocks, ClusterLimits, State};
use tokio::sync::{Semaphore, watch};

use super::barrier;
use crate::checkpoint::blocks::{Cached, Queried};
use crate::handle::{Reads, Replica};
use crate::integrity::scrub;
use crate::outcome::{Freshness, Leadership, Unavailable};

impl Reads<'_> {
    /// The limits of the cluster, as of the last applied command.
    pub fn cluster_limits(self) -> ClusterLimits {
        self.replica.inner.shared.limits()
    }

    /// The log index at which deletions were last finalized; 0 if never. It does not wait for the state.
    pub fn finalization_index(self) -> u64 {
        *self.replica.inner.shared.finalization_index.borrow()
    }

    /// Waits until this node's state is as fresh as asked.
    pub async fn barrier(self, freshness: Freshness) -> Result<(), Unavailable> {
        if !self.replica.is_ready() {
            return Err(Unavailable::NotReady);
        }
        self.replica.inner.shared.note_read();
        let index = match freshness {
            Freshness::Local { min_applied_index } => min_applied_index,
            // A standby has no newer state to wait for, but an empty one is not the state of the cluster.
            Freshness::Linearizable if self.replica.inner.shared.hold.is_standby() => {
                match *self.replica.inner.shared.applied.borrow() {
                    0 => return Err(Unavailable::NotReady),
                    applied => applied,
                }
            }
            Freshness::Linearizable if millstream_streams::mutant!(StaleReads) => 0,
            Freshness::Linearizable => self.replica.inner.read_index.get().await?,
        };
        let Config { raft, limits, .. } = &self.replica.inner.shared.config;
        let timeout = match (freshness, self.replica.leader().current()) {
            // This follower may no longer get new entries, and another node can serve the read.
            (Freshness::Linearizable, Leadership::Follower { .. }) => Duration::from_millis(2 * raft.election_ms_max),
            _ => limits.call_time_max,
        };
        barrier::applied_at_least(&self.replica.inner.shared, index, timeout).await
    }

    /// The index of the last applied entry, and its changes.
    pub fn applied(self) -> watch::Receiver<u64> {
        self.replica.inner.shared.applied.subscribe()
    }

    /// Like [`Replica::with_state`], with the log index that a checkpoint would cover. That is never within the parts of a command.
    pub fn with_complete_state<R>(self, f: impl FnOnce(u64, &State) -> R) -> R {
        let machine = self.replica.inner.shared.machine();
        f(machine.complete_index(), &machine.state)
    }

    /// The stored blocks that are in memory.
    pub fn cached_blocks(self) -> impl Blocks {
        Cached(&self.replica.inner.shared.blocks)
    }

    /// All stored blocks, for a query. Reading them blocks, and does not displace those that commands need.
    pub fn query_blocks(self) -> impl Blocks {
        Queried(&self.replica.inner.shared.blocks)
    }

    /// Keeps the stored blocks of later clones of the state until the result is dropped. No disk space is freed meanwhile.
    pub fn hold_blocks(self) -> impl Send + use<> {
        self.replica.inner.shared.checkpoints.pins.hold_bodies()
    }

    /// Runs `read` with all stored blocks, on a thread that may wait for the disk. Fails if it panics.
    pub async fn with_blocks<R: Send + 'static>(
        self,
        read: impl FnOnce(&Replica, &dyn Blocks) -> R + Send + 'static,
    ) -> io::Result<R> {
        self.with_blocks_limited_by(&self.replica.inner.disk_reads, read).await
    }

    /// The same with one of these permits.
    pub(crate) async fn with_blocks_limited_by<R: Send + 'static>(
        self,
        permits: &Arc<Semaphore>,
        read: impl FnOnce(&Replica, &dyn Blocks) -> R + Send + 'static,
    ) -> io::Result<R> {
        let replica = self.replica.clone();
        let permit = permits.clone().acquire_owned().await;
        let job = move || {
            let _permit = permit;
            Ok(read(&replica, &*replica.inner.shared.blocks))
        };
        self.replica.inner.shared.world.blocking(job).await
    }

    /// Reports a block that the state names and the store repeatedly did not have. Stops this node if the store is
    /// corrupt. Reads some rows.
    pub fn lost_block(self, key: BlockKey) {
        scrub::check_body(&self.replica.inner.shared, key);
    }
}

impl Replica {
    /// Reads the state under its lock. Keep it short: apply waits.
    pub fn with_state<R>(&self, f: impl FnOnce(&State) -> R) -> R {
        f(&self.inner.shared.machine().state)
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "in a test a panic is a failure")]
mod tests {
    use super::*;
    use crate::testing::SingleNode;

    #[tokio::test]
    async fn a_node_has_readers_for_a_while_after_a_read() {
        let node = SingleNode::start().await;
        node.append("orders", 1).await;
        node.until(|_| !node.shared().has_readers()).await;
        node.replica.reads().barrier(Freshness::Local { min_applied_index: 0 }).await.unwrap();
        assert!(node.shared().has_readers());
        node.until(|_| !node.shared().has_readers()).await;
        node.stop().await;
    }
}
