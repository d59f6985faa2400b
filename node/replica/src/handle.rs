//! What a replica offers to the layers above: a few methods of its own, and a handle for each subject.
//!
//! For example, a read is `replica.reads().barrier(freshness)`, followed by `replica.with_state(..)`.

use std::sync::Arc;

use millstream_node_config::Config;
use millstream_node_network::Peers;
use millstream_node_watch::Watch;
use millstream_node_world::{World, spawn};
use millstream_proto::admin::v1::HealthFacts;
use millstream_streams::State;
use tokio::sync::{Semaphore, watch};

use super::archive::{ArchiveStatus, ArchivedIndex};
use super::hold::HoldKind;
use super::leader::leadership::{ServerMetrics, View};
use super::parts::ReplicaParts;
use super::read::barrier::ReadIndex;
use super::read::readers::Readers;
use super::start_error::StartError;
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
    pub(super) archiver: Option<Arc<dyn ArchiverCalls>>,
    /// Held while this node starts the state's clock or proposes a step of the time.
    pub(super) time_change: tokio::sync::Mutex<()>,
    /// Held while this node gives the state its first version.
    pub(super) first_version: tokio::sync::Mutex<()>,
    pub(super) proposer: Proposer,
    pub(super) queues: Queues,
    pub(super) read_index: ReadIndex,
    /// One permit for each query that reads from the store.
    pub(super) disk_reads: Arc<Semaphore>,
    /// The same for the replies to commands. Scripts and checkpoints wait for those, so they must not queue behind queries.
    pub(super) reply_reads: Arc<Semaphore>,
    pub(super) readers: Readers,
    pub(super) server: ServerMetrics,
    pub(super) view: watch::Receiver<View>,
    /// Held while this node changes the membership or transfers leadership.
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
    /// The hold of this node, which the archiver changes; and for a standby, the log of another cluster.
    standby: Standby,
}

/// The calls of a replica to its archiver.
#[async_trait::async_trait]
pub trait ArchiverCalls: Send + Sync {
    /// The index that the archiver shares with the replica.
    fn archived_index(&self) -> ArchivedIndex;

    /// The hold with which a node starts that has these parts and this stored state. `is_empty`: it has never had data or voted.
    fn hold_at_start(
        &self,
        parts: &ReplicaParts,
        state: &State,
        is_empty: bool,
    ) -> Result<Option<HoldKind>, StartError>;

    /// `None` if the node does not have, follow or need an archive. `has_segments`: its state has records of segments.
    fn status(&self, replica: &Replica, has_segments: bool) -> Option<ArchiveStatus>;

    /// Adds what the archiver knows about a standby, or about the cluster that it has become.
    fn add_facts(&self, replica: &Replica, facts: &mut HealthFacts);

    /// Answers another node of a standby.
    async fn agree_on_release(&self, replica: &Replica, message: &str) -> Result<String, String>;
}

impl Replica {
    /// Reports an event to the [`Probe`](millstream_node_world::Probe) of this node.
    pub fn mark(&self, name: &'static str) {
        self.inner.shared.world.probe.mark(name);
    }

    /// The environment of this node. Its network reaches the other nodes.
    pub fn world(&self) -> &World {
        &self.inner.shared.world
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

    /// Runs a task in the background. When the replica begins to stop, the task is dropped wherever it waits.
    pub fn spawn_until_stopping<F: Future<Output = ()> + Send + 'static>(&self, task: impl FnOnce(Self) -> F) {
        spawn(until_stopping(self.inner.ready.subscribe(), task(self.clone())));
    }

    /// Why this node accepts no writes; `None` if it does.
    pub fn hold(&self) -> Option<HoldKind> {
        self.inner.shared.hold.kind()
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
