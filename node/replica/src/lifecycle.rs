//! Starts and stops a replica.

use std::io;
use std::sync::{Arc, Weak};
use std::time::Duration;

use millstream_node_config::Config;
use millstream_node_network::{NetworkFactory, NetworkOptions, PeerContext, Peers, RaftCalls};
use openraft::SnapshotPolicy;
use tokio::sync::{Semaphore, watch};

use super::calls::Calls;
use super::checkpoint::blocks::Uncached;
use super::checkpoint::{gc, schedule};
use super::disk::{compact, finalize, pressure, watchdog};
use super::expectations;
use super::handle::{ArchiverCalls, Inner, Remote, Replica};
use super::integrity::recover::{self, Recovered};
use super::integrity::{compare, scrub};
use super::leader::leadership::{watch_leadership, watch_server};
use super::leader::{loss, placement, transfer};
use super::membership::bootstrap;
use super::membership::identity::Identity;
use super::membership::join;
use super::membership::{formation, other_clusters, removed, upgrade};
use super::parts::ReplicaParts;
use super::probe::StateAccess;
use super::probes;
use super::read::barrier::ReadIndex;
use super::read::readers::Readers;
use super::shared::{Parts, Shared};
use super::snapshot::{room, send};
use super::start_error::StartError;
use super::state_machine::{Raft, StateMachine};
use super::subsystems::Subsystems;
use super::time::steps;
use super::write::order::order_proposals;
use super::write::proposer::Proposer;
use super::write::queues::Queues;
use super::write::timers;

/// How long an orderly stop may take: 60 s.
const SHUTDOWN_MAX: Duration = Duration::from_secs(60);

/// Queries that may read from the store at once. Each takes a thread, and memory for its answer.
const DISK_READS_MAX: usize = 8;

impl Replica {
    /// Restores the state from the newest checkpoint, replays the log and joins the group.
    pub async fn start(parts: ReplicaParts, archiver: Option<Arc<dyn ArchiverCalls>>) -> Result<Self, StartError> {
        send::prepare_spool(&parts.world, &parts.data_dir.spool_path()).map_err(StartError::Spool)?;
        let recovered = recover::recover(&parts.world, &parts.config, &parts.data_dir, &parts.log).await?;
        let Recovered { state_dir, store, machine, checkpoint } = recovered;
        if parts.world.spawn.has_threads() {
            state_dir.wait_when_full();
        }
        let is_empty = checkpoint.is_none() && parts.log.vote().is_none();
        let hold = archiver.as_ref().map_or(Ok(None), |it| it.hold_at_start(&parts, &machine.state, is_empty))?;
        let ReplicaParts { world, config, data_dir, log, watch, probe } = parts;
        let options = NetworkOptions::default();
        let raft_config = Arc::new(raft_config(&config)?);

        let checkpoint_index = checkpoint.as_ref().and_then(|meta| meta.last_log_id);
        let data = Shared::new(Parts {
            world: world.clone(),
            config,
            data_dir,
            log: log.clone(),
            state_dir,
            store,
            machine,
            checkpoint,
            hold,
            watch,
            probe,
        });
        let shared = Subsystems::new(data, archiver.as_ref().map(|it| it.archived_index()).unwrap_or_default());
        if let Some(probe) = shared.probe.as_ref().filter(|_| checkpoint_index.is_some()) {
            let machine = shared.machine();
            probe.restored(machine.applied_index(), &machine.state, &Uncached(&shared.blocks));
        }
        let backpressure = &shared.checkpoints.backpressure;
        shared.free_space.check(&shared);
        shared.sync_latency.test_at_start(&shared).await;
        let context: Arc<dyn PeerContext> = Arc::new(Identity(shared.clone()));
        let peers = Peers::new(world, context, options);
        let network = NetworkFactory(peers.clone());
        // openraft applies the log here, and no checkpoints are written yet: with backpressure it could wait forever.
        let suspended = backpressure.suspend();
        let raft = Raft::new(shared.node_id(), raft_config, network, log, StateMachine::new(shared.clone()))
            .await
            .map_err(|fatal| StartError::Raft(fatal.to_string()))?;
        drop(suspended);

        let (ready, is_ready) = watch::channel(true);
        let server = watch_server(&raft);
        let view = watch_leadership(&shared, &raft, server.clone(), is_ready);
        let read_index = ReadIndex::start(shared.clone(), raft.clone(), peers.clone());
        let proposer = Proposer::start(raft.clone(), shared.config.limits.call_time_max);
        let disk_reads = Arc::new(Semaphore::new(DISK_READS_MAX));
        let membership = tokio::sync::Mutex::default();
        let time_change = tokio::sync::Mutex::default();
        let (queues, receivers) = Queues::new();
        let inner = Inner {
            shared,
            raft,
            peers,
            archiver,
            time_change,
            first_version: tokio::sync::Mutex::default(),
            proposer,
            queues,
            read_index,
            disk_reads,
            reply_reads: Arc::new(Semaphore::new(DISK_READS_MAX)),
            readers: Readers::new(),
            server,
            view,
            membership,
            ready,
        };
        let replica = Self { inner: Arc::new(inner) };
        if !replica.inner.shared.hold.is_standby() {
            formation::form_cluster(&replica).await?;
            replica.start_member_tasks();
        }
        order_proposals(&replica, receivers);
        replica.start_tasks();
        Ok(replica)
    }

    /// Starts the tasks of a member of a cluster, which a standby is not.
    fn start_member_tasks(&self) {
        bootstrap::register(self);
        join::join_cluster(self);
        bootstrap::create_administrator(self);
        bootstrap::maintain_membership(self);
        loss::watch_leader(self);
        probes::probe_members(self);
        placement::move_leadership(self);
        removed::detect_removal(self);
        other_clusters::detect_other_clusters(self);
        steps::follow_wall_clocks(self);
        timers::fire_timers(self);
        compare::compare_replicas(self);
        expectations::record_expectations(self);
        upgrade::finish_upgrade_when_possible(self);
    }

    /// Starts the tasks that look after the data of this node.
    fn start_tasks(&self) {
        let Inner { shared, raft, ready, .. } = &*self.inner;
        if let Some(probe) = &shared.probe {
            probe.started(Arc::downgrade(&shared.data) as Weak<dyn StateAccess>);
        }
        bootstrap::abort_with_raft(self);
        schedule::schedule_checkpoints(self);
        watchdog::watch_disk(self);
        pressure::watch_space(shared, raft, ready.subscribe());
        compact::compact_when_unused(shared, ready.subscribe());
        finalize::finalize_deletions(shared, ready.subscribe());
        room::watch_room(shared, ready.subscribe());
        bootstrap::stop_serving_on_failure(self);
        scrub::start_scrub(&shared.data, &shared.scrub, ready.subscribe());
        gc::collect_garbage(&shared.checkpoints, ready.subscribe());
    }

    /// Takes no new calls, hands leadership to a follower that has the whole log, writes a checkpoint and stops. Gives
    /// up after 60 s: a write that waits for free disk space may wait forever.
    pub async fn shutdown(&self) -> io::Result<()> {
        let gave_up = |_| Err(io::Error::other("it takes too long; nothing that was acknowledged is lost"));
        tokio::time::timeout(SHUTDOWN_MAX, self.stop()).await.unwrap_or_else(gave_up)
    }

    async fn stop(&self) -> io::Result<()> {
        let Inner { shared, raft, ready, .. } = &*self.inner;
        ready.send_replace(false);
        // If the handover fails, this node must not lead again.
        raft.runtime_config().elect(false);
        shared.checkpoints.backpressure.end();
        transfer::hand_over(self).await;
        if let Err(error) = raft.shutdown().await {
            tracing::warn!(%error, "Raft did not stop cleanly");
        }
        shared.checkpoints.write().await.map(drop)
    }
}

impl Remote<'_> {
    /// The calls that other nodes may make to this one.
    pub fn calls(self) -> Arc<dyn RaftCalls> {
        Arc::new(Calls(self.replica.clone()))
    }

    /// Checks the sender and the receiver of messages between nodes.
    pub fn peer_context(self) -> Arc<dyn PeerContext> {
        Arc::new(Identity(self.replica.inner.shared.clone()))
    }
}

/// Whether openraft accepts the times of the configuration.
pub fn check_times(config: &Config) -> Result<(), StartError> {
    raft_config(config).map(drop)
}

/// openraft's configuration. node/README.md has the reasons for settings that differ from the defaults.
///
/// `api_batch_linger_ms` stays at its default: a delay of 1 ms cuts the rate of a single client to a fifth.
fn raft_config(config: &Config) -> Result<openraft::Config, StartError> {
    let times = &config.raft;
    if times.leader_timeout_ms.is_some_and(|timeout| timeout < 2 * times.heartbeat_ms) {
        let problem = "the leader timeout is shorter than two heartbeats: raise --leader-timeout-ms";
        return Err(StartError::Config(problem.to_owned()));
    }
    openraft::Config {
        cluster_name: "millstream".into(),
        heartbeat_interval: times.heartbeat_ms,
        election_timeout_min: times.election_ms_min,
        election_timeout_max: times.election_ms_max,
        enable_pre_vote: Some(true),
        quorum_loss_probe_interval: Some(2 * times.election_ms_max),
        enable_leader_restore: Some(false),
        max_payload_entries: 2_048,
        max_append_entries: Some(4_096),
        // If this queue is full, a follower that waits for a checkpoint accepts no more entries.
        state_machine_channel_size: Some(1 << 18),
        snapshot_policy: SnapshotPolicy::Never,
        // `checkpoint::schedule` purges the log by bytes. A follower gets a snapshot only if the log lacks entries that
        // it needs.
        max_in_snapshot_log_to_keep: u64::MAX,
        replication_lag_threshold: u64::MAX,
        install_snapshot_timeout: 30_000,
        ..openraft::Config::default()
    }
    .validate()
    .map_err(|error| {
        StartError::Config(format!("{error}: check the heartbeat and election times of the configuration"))
    })
}
