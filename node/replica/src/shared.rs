//! The data of a replica that its subsystems share: environment, configuration, directories, log, state machine,
//! blocks, newest checkpoint and the reason to stop. What only one subsystem needs belongs to that subsystem.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use millstream_node_access::Users;
use millstream_node_config::Config;
use millstream_node_storage::{DataDir, DataDirError, LogStore, StateDir, StateStore};
use millstream_node_types::{LogId, NodeId, SnapshotMeta, StoredMembership};
use millstream_node_watch::Watch;
use millstream_node_world::{World, is_disk_full};
use millstream_streams::levels::Version;
use millstream_streams::{Blocks, ClusterLimits, NodeRecord, State};
use parking_lot::{RwLock, RwLockReadGuard, RwLockWriteGuard};
use tokio::sync::watch;

use super::checkpoint::blocks::{StoredBlocks, Uncached};
use super::hold::{Hold, HoldKind};
use super::integrity::failure::NodeFailure;
use super::probe::{StateAccess, StateProbe};
use super::time::cluster_clock::ClusterClock;

/// Time after a read during which a node counts as having readers, in milliseconds.
const READERS_MS: u64 = 1_000;

pub(crate) struct Shared {
    pub(crate) world: World,
    pub(crate) config: Config,
    pub(crate) clock: ClusterClock,
    pub(crate) hold: Hold,
    pub(crate) data_dir: DataDir,
    pub(crate) log: LogStore,
    pub(crate) state_dir: Arc<StateDir>,
    /// Never held across an await.
    machine: RwLock<Machine>,
    /// Held by a checkpoint while it changes the state, and while a heavy command is applied to a clone that will replace the state.
    pub(super) state_changes: tokio::sync::Mutex<()>,
    pub(crate) blocks: Arc<StoredBlocks>,
    /// Coverage of the newest synced checkpoint.
    checkpoint: watch::Sender<Option<SnapshotMeta>>,
    pub(crate) watch: Arc<Watch>,
    pub(crate) probe: Option<Arc<dyn StateProbe>>,
    /// Until when this node counts as having readers, in milliseconds of the monotonic clock.
    readers_until_ms: AtomicU64,
    /// Index of the last applied entry.
    pub(crate) applied: watch::Sender<u64>,
    /// The first deadline of the state's timers after the last applied entry. A change wakes the task that fires them.
    pub(crate) first_deadline_ms: watch::Sender<Option<u64>>,
    /// The log index of the state's last finalization of deletions; 0 if there was none.
    pub(crate) finalization_index: watch::Sender<u64>,
    identities: RwLock<Identities>,
    /// Copied from the state, like the identities.
    pub(super) users: watch::Sender<Arc<Users>>,
    users_changed_at: AtomicU64,
    /// Copied from the state.
    limits: RwLock<ClusterLimits>,
    version: RwLock<Option<Version>>,
    may_have_capacities: AtomicBool,
    pub(crate) failure: Arc<NodeFailure>,
}

/// The state machine: what applying the log changes, under one lock.
pub(crate) struct Machine {
    pub(crate) state: State,
    pub(crate) last_applied: Option<LogId>,
    /// The same without the parts of a command that is not complete yet. They are not in the state, so a checkpoint ends before them.
    pub(crate) last_complete: Option<LogId>,
    pub(crate) membership: StoredMembership,
}

impl Machine {
    /// A state that contains the log up to `last_applied`.
    pub(crate) fn new(state: State, last_applied: Option<LogId>, membership: StoredMembership) -> Self {
        Self { state, last_applied, last_complete: last_applied, membership }
    }

    /// The index that a checkpoint would cover.
    pub(crate) fn complete_index(&self) -> u64 {
        self.last_complete.as_ref().map_or(0, |id| id.index)
    }

    pub(crate) fn applied_index(&self) -> u64 {
        self.last_applied.as_ref().map_or(0, |id| id.index)
    }
}

/// The cluster's id and its nodes, copied from the state so that the network need not wait for the state's lock.
#[derive(Clone)]
pub(crate) struct Identities {
    /// Empty until known.
    pub(crate) cluster_id: Arc<str>,
    /// See [`State::restored_at`].
    pub(crate) restored_at: u64,
    pub(crate) nodes: BTreeMap<NodeId, NodeRecord>,
}

/// What [`Shared`] is made of at the start.
pub(crate) struct Parts {
    pub(crate) world: World,
    pub(crate) config: Config,
    pub(crate) data_dir: DataDir,
    pub(crate) log: LogStore,
    pub(crate) state_dir: StateDir,
    pub(crate) store: Arc<dyn StateStore>,
    pub(crate) machine: Machine,
    pub(crate) checkpoint: Option<SnapshotMeta>,
    pub(crate) hold: Option<HoldKind>,
    pub(crate) watch: Arc<Watch>,
    pub(crate) probe: Option<Arc<dyn StateProbe>>,
}

impl StateAccess for Shared {
    fn with_state(&self, see: &mut dyn FnMut(u64, &State, &dyn Blocks)) {
        let machine = self.machine();
        see(machine.applied_index(), &machine.state, &Uncached(&self.blocks));
    }
}

impl Shared {
    pub(crate) fn new(parts: Parts) -> Arc<Self> {
        let Parts { world, config, data_dir, log, state_dir, store, machine, checkpoint, hold, watch, probe } = parts;
        // The data directory knows the cluster's id even while the state, which is rebuilt, does not.
        let cluster_id: Arc<str> = data_dir.identity().cluster_id.as_deref().unwrap_or_default().into();
        let applied = watch::Sender::new(machine.applied_index());
        let finalization_index = watch::Sender::new(finalization_index(&machine.state));
        let users = Users::of(&machine.state, None);
        let limits = RwLock::new(*machine.state.limits());
        let version = RwLock::new(machine.state.version());
        let may_have_capacities = AtomicBool::new(machine.state.may_have_capacities());
        let state_dir = Arc::new(state_dir);
        let failure = Arc::new(NodeFailure::new(world.clone(), state_dir.clone()));
        let blocks = StoredBlocks::with_cache(store, config.block_cache_bytes()).reporting_to(Arc::downgrade(&failure));
        let shared = Arc::new(Self {
            clock: ClusterClock::new(world.clock.clone(), config.raft.lease()),
            hold: Hold::new(hold, &machine.state),
            world,
            config,
            data_dir,
            log,
            state_dir,
            machine: RwLock::new(machine),
            state_changes: tokio::sync::Mutex::default(),
            blocks: Arc::new(blocks),
            checkpoint: watch::Sender::new(checkpoint),
            watch,
            probe,
            readers_until_ms: AtomicU64::new(0),
            applied,
            first_deadline_ms: watch::Sender::new(None),
            finalization_index,
            identities: RwLock::new(Identities { cluster_id, restored_at: 0, nodes: BTreeMap::new() }),
            users_changed_at: AtomicU64::new(users.changed_at),
            users: watch::Sender::new(Arc::new(users)),
            limits,
            version,
            may_have_capacities,
            failure,
        });
        shared.clock.set_stopped(shared.hold.stops_clock());
        shared.refresh_identities();
        shared
    }

    pub(crate) fn node_id(&self) -> NodeId {
        self.config.node_id
    }

    pub(crate) fn machine(&self) -> RwLockReadGuard<'_, Machine> {
        self.machine.read()
    }

    /// Waits at most `time` for the lock of the state. Returns true if a writer still holds it.
    pub(crate) fn stays_locked_for(&self, time: Duration) -> bool {
        self.machine.try_read_for(time).is_none()
    }

    pub(crate) fn machine_mut(&self) -> RwLockWriteGuard<'_, Machine> {
        self.machine.write()
    }

    /// Changes the state between two log entries.
    pub(crate) async fn change_state<R>(&self, change: impl FnOnce(&mut Machine) -> R) -> R {
        let _changes = self.state_changes.lock().await;
        change(&mut self.machine_mut())
    }

    /// Coverage of the newest synced checkpoint; `None` before the first.
    pub(crate) fn checkpoint(&self) -> Option<SnapshotMeta> {
        self.checkpoint.borrow().clone()
    }

    /// Index up to which the newest synced checkpoint covers the log; 0 before the first.
    pub(crate) fn checkpoint_index(&self) -> u64 {
        self.checkpoint.borrow().as_ref().and_then(|meta| meta.last_log_id).map_or(0, |id| id.index)
    }

    pub(crate) fn set_checkpoint(&self, meta: SnapshotMeta) {
        debug_assert!(
            self.checkpoint_index() <= meta.last_log_id.map_or(0, |id| id.index)
                || millstream_streams::mutant!(AppliesTwice),
            "a checkpoint covers less of the log than the previous one"
        );
        self.checkpoint.send_replace(Some(meta));
    }

    /// Sees every later checkpoint.
    pub(crate) fn checkpoints_written(&self) -> watch::Receiver<Option<SnapshotMeta>> {
        self.checkpoint.subscribe()
    }

    /// Notes that a client reads from the state of this node.
    pub(crate) fn note_read(&self) {
        self.readers_until_ms.store(self.monotonic_ms() + READERS_MS, Ordering::Relaxed);
    }

    /// Whether a client has read from this node recently, or waits for entries or messages here.
    pub(crate) fn has_readers(&self) -> bool {
        self.monotonic_ms() < self.readers_until_ms.load(Ordering::Relaxed)
            || 0 < self.watch.places_taken()
            || 0 < self.watch.channels().subscriptions()
    }

    fn monotonic_ms(&self) -> u64 {
        self.world.clock.monotonic().as_millis() as u64
    }

    pub(crate) fn identities(&self) -> RwLockReadGuard<'_, Identities> {
        self.identities.read()
    }

    /// The users as of the last applied command.
    pub(crate) fn users(&self) -> Arc<Users> {
        self.users.borrow().clone()
    }

    /// The log index of their last change. Faster than [`Self::users`], which is at least as new.
    pub(crate) fn users_changed_at(&self) -> u64 {
        self.users_changed_at.load(Ordering::Acquire)
    }

    /// The limits of the cluster as of the last applied command.
    pub(crate) fn limits(&self) -> ClusterLimits {
        *self.limits.read()
    }

    /// See [`State::version`].
    pub(crate) fn version(&self) -> Option<Version> {
        *self.version.read()
    }

    /// See [`State::may_have_capacities`].
    pub(crate) fn may_have_capacities(&self) -> bool {
        self.may_have_capacities.load(Ordering::Acquire)
    }

    /// Copies the limits, version and hold from the state. The caller holds its lock.
    pub(crate) fn refresh_settings(&self, state: &State) {
        *self.limits.write() = *state.limits();
        *self.version.write() = state.version();
        self.may_have_capacities.store(state.may_have_capacities(), Ordering::Release);
        if *self.finalization_index.borrow() != finalization_index(state) {
            self.finalization_index.send_replace(finalization_index(state));
        }
        if self.hold.refresh(state) {
            self.clock.set_stopped(self.hold.stops_clock());
        }
    }

    /// Replaces the users by the result of `next`, if they have changed. The caller holds the lock of the state, so that no
    /// query sees a state that is newer than the permissions.
    pub(crate) fn refresh_users(&self, state: &State, next: impl FnOnce(&Users) -> Users) {
        if state.users_changed_at() != self.users_changed_at() {
            self.users.send_replace(Arc::new(next(&self.users())));
            self.users_changed_at.store(state.users_changed_at(), Ordering::Release);
        }
    }

    /// Copies the identities from the state, and writes the cluster's id to the data directory when it is first known.
    pub(crate) fn refresh_identities(&self) {
        let (known, restored_at, nodes) = {
            let machine = self.machine();
            let nodes = machine.state.nodes().map(|node| (node.node_id, node.clone())).collect();
            (machine.state.cluster_id().map(Arc::<str>::from), machine.state.restored_at(), nodes)
        };
        if let Some(cluster_id) = &known {
            self.keep_cluster_id(cluster_id);
        }
        let mut identities = self.identities.write();
        if let Some(cluster_id) = known {
            identities.cluster_id = cluster_id;
        }
        identities.restored_at = restored_at;
        identities.nodes = nodes;
    }

    /// Writes the cluster's id to the data directory if it is not there yet. Blocks in that case.
    pub(crate) fn keep_cluster_id(&self, cluster_id: &str) {
        let stored = match self.data_dir.set_cluster_id(cluster_id) {
            // It has loaded a base of a successor.
            Err(DataDirError::OtherCluster { .. }) if self.hold.is_standby() => {
                self.data_dir.replace_cluster_id(cluster_id)
            }
            stored => stored,
        };
        match stored {
            Ok(()) => {}
            // Written at the next start, or when the next node registers.
            Err(DataDirError::Io { source, .. }) if is_disk_full(&source) => {
                tracing::warn!(%source, "the cluster's id is not written to the data directory yet");
            }
            Err(error) => self.failure.stop_node(error.to_string()),
        }
    }

    /// Whether a node was removed from the cluster, as far as this node has applied the log: it was registered as a
    /// member, and is not a member any more.
    pub(crate) fn has_removed(&self, node_id: NodeId, incarnation: u64) -> bool {
        let machine = self.machine();
        let is_it = |record: &NodeRecord| record.incarnation == incarnation;
        machine.membership.get_node(&node_id).is_none() && machine.state.node(node_id).is_some_and(is_it)
    }

    /// Whether the state store is corrupt: see [`NodeFailure::is_corrupt`].
    pub(crate) fn is_corrupt(&self) -> bool {
        self.failure.is_corrupt()
    }
}

fn finalization_index(state: &State) -> u64 {
    state.finalization().map_or(0, |finalization| finalization.log_index)
}
