//! What a replica offers to the layers above: a few methods of its own, and a handle for each subject.
//!
//! For example, a read is `replica.reads().barrier(freshness)`, followed by `replica.with_state(..)`.

use std::sync::Arc;

use millstream_node_config::Config;
use millstream_node_metrics::Recorded;
use millstream_node_network::Peers;
use millstream_node_watch::Watch;
use millstream_node_world::spawn;
use tokio::sync::{Semaphore, watch};

use super::hold::HoldKind;
use super::leader::leadership::{ServerMetrics, View};
use super::read::barrier::ReadIndex;
use super::state_machine::Raft;
use super::stopping::until_stopping;
use super::subsystems::Subsystems;
use super::write::proposer::Proposer;
use super::write::queues::Queues;

/// A replica. Cheap to clone.
#[derive(Clone)]
pub struct Replica {
    pub(super) inner: Arc<Inner>,
}

pub(super) struct Inner {
    pub(super) shared: Arc<Subsystems>,
    pub(super) raft: Raft,
    pub(super) peers: Arc<Peers>,
    /// Held while this node starts the state's clock or proposes a step of the time.
    pub(super) time_change: tokio::sync::Mutex<()>,
    pub(super) proposer: Proposer,
    pub(super) queues: Queues,
    pub(super) read_index: ReadIndex,
    /// One permit for each query that reads from the store.
    pub(super) disk_reads: Arc<Semaphore>,
    pub(super) server: ServerMetrics,
    pub(super) view: watch::Receiver<View>,
    /// Held while this node changes the membership, transfers leadership, or proposes the release of its standby.
    pub(super) membership: tokio::sync::Mutex<()>,
    /// Becomes false when the node begins to stop.
    pub(super) ready: watch::Sender<bool>,
}

/// Declares each handle, and the method of the replica that returns it.
macro_rules! handles {
    ($($(#[$doc:meta])* $method:ident: $handle:ident,)*) => {
        $(
            $(#[$doc])*
            #[derive(Clone, Copy)]
            pub struct $handle<'a> {
                pub(super) replica: &'a Replica,
            }
        )*

        impl Replica {
            $(
                $(#[$doc])*
                pub fn $method(&self) -> $handle<'_> {
                    $handle { replica: self }
                }
            )*
        }
    };
}

handles! {
    /// Proposes commands, and tries scripts on a clone of the state.
    writes: Writes,
    /// Read barriers, stored blocks, and the users and limits in the state.
    reads: Reads,
    /// Which node leads, and since when.
    leader: Leader,
    /// The members and their feature level. Only the leader changes them.
    members: Members,
    /// Calls to other nodes, and from them.
    remote: Remote,
    /// The time of the cluster.
    time: Time,
    /// Whether this node can serve, and the problems of the cluster.
    health: Health,
    /// The log, the checkpoints and the disk of this node.
    storage: Storage,
}

impl Replica {
    /// Reports an event to the [`Probe`](millstream_node_world::Probe) of this node.
    pub fn mark(&self, name: &'static str) {
        self.inner.shared.world.probe.mark(name);
    }

    /// Where readers wait for changes of the state.
    pub fn watch(&self) -> &Arc<Watch> {
        &self.inner.shared.watch
    }

    /// The configuration of this node.
    pub fn config(&self) -> &Config {
        &self.inner.shared.config
    }

    /// Whether the replica takes calls: false once it begins to stop.
    pub fn is_ready(&self) -> bool {
        *self.inner.ready.borrow()
    }

    /// Runs a task in the background, see [`until_stopping`].
    pub(super) fn spawn_until_stopping<F: Future<Output = ()> + Send + 'static>(&self, task: impl FnOnce(Self) -> F) {
        spawn(until_stopping(self.inner.ready.subscribe(), task(self.clone())));
    }

    /// Why this node accepts no writes; `None` if it does.
    pub fn hold(&self) -> Option<HoldKind> {
        self.inner.shared.hold.kind()
    }

    /// Returns true if this node has a hold that is not replicated, so that its cluster can get no further members.
    pub fn is_held_alone(&self) -> bool {
        self.inner.shared.hold.of_node().is_some()
    }

    pub fn random(&self) -> u64 {
        self.inner.shared.world.random.next_u64()
    }

    /// Resolves when this node must stop, with the reason for the operator.
    pub async fn failed(&self) -> String {
        let mut reason = self.inner.shared.failure.reason();
        match reason.wait_for(Option::is_some).await {
            Ok(reason) => reason.clone().unwrap_or_default(),
            // Cannot happen while `self` lives.
            Err(_) => std::future::pending().await,
        }
    }
}

impl Members<'_> {
    /// Resolves when this node learns that it was removed from its cluster.
    pub async fn removed(self) {
        self.replica.inner.shared.removal.learn().await;
    }
}

impl Storage<'_> {
    /// Free disk space when last checked, in bytes.
    pub fn free_bytes(self) -> u64 {
        self.replica.inner.shared.free_space.free_bytes()
    }

    /// How long the syncs of the log took.
    pub fn sync_times(self) -> Recorded {
        self.replica.inner.shared.log.sync_times()
    }
}
