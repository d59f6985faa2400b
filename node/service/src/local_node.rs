//! The protocols' view of their node. They cannot reach its replica, so all their commands pass through the [`Service`].

use std::sync::{Arc, Weak};
use std::time::Duration;

use millstream_node_access::Users;
use millstream_node_config::Config;
use millstream_node_network::{NodeDescription, Stored};
use millstream_node_replica::{Freshness, Health, HoldKind, Leadership, Position, Status, Unavailable};
use millstream_node_watch::Watch;
use millstream_streams::ClusterLimits;
use tokio::sync::{SemaphorePermit, watch};

use crate::{RedisServer, Result, Service, remote_calls_max};

/// A view of this node. Its state may be outdated, unless the caller has passed a [barrier](Service::barrier).
#[derive(Clone, Copy)]
pub struct LocalNode<'a>(pub(crate) &'a Service);

impl Service {
    pub fn node(&self) -> LocalNode<'_> {
        LocalNode(self)
    }
}

impl<'a> LocalNode<'a> {
    pub fn config(self) -> &'a Config {
        self.0.replica.config()
    }

    /// Where readers wait for changes of the state, and subscribers for messages.
    pub fn watch(self) -> &'a Arc<Watch> {
        self.0.replica.watch()
    }

    /// Whether the commands that are new in this version may be proposed.
    pub fn is_upgrade_finished(self) -> bool {
        self.0.replica.members().is_upgrade_finished()
    }

    pub fn users(self) -> Arc<Users> {
        self.0.replica.reads().users()
    }

    /// The log index of the last change of the users; 0: there was none.
    pub fn users_changed_at(self) -> u64 {
        self.0.replica.reads().users_changed_at()
    }

    /// Sees every later change of the users. A borrow delays the application of the log, so keep it short.
    pub fn watch_users(self) -> watch::Receiver<Arc<Users>> {
        self.0.replica.reads().watch_users()
    }

    pub fn cluster_limits(self) -> ClusterLimits {
        self.0.replica.reads().cluster_limits()
    }

    /// The log index at which deletions were last finalized; 0 if never.
    pub fn finalization_index(self) -> u64 {
        self.0.replica.reads().finalization_index()
    }

    /// The cluster's time, in microseconds since the Unix epoch.
    pub fn unix_us(self) -> u64 {
        self.0.replica.time().unix_us()
    }

    /// Waits until this node has applied a committed entry, as long as it would wait for a leader.
    pub async fn applied(self, index: u64) -> Result<()> {
        let applied = self.0.replica.reads().barrier(Freshness::Local { min_applied_index: index });
        let mut applied = std::pin::pin!(applied);
        loop {
            match tokio::time::timeout(self.0.timeouts.leader, &mut applied).await {
                Ok(result) => return Ok(result?),
                Err(_) if self.0.is_behind_for_heavy_command(self.0.timeouts.leader) => {}
                Err(_) => return Err(Unavailable::NotReady.into()),
            }
        }
    }

    /// Who leads and can serve calls.
    pub fn leadership(self) -> Leadership {
        self.0.replica.leader().current()
    }

    /// Resolves when the leader, its term or the readiness of this node differs from what it was at the call.
    pub fn leadership_changed(self) -> impl Future<Output = ()> + Send + use<> {
        self.0.replica.leader().changed()
    }

    /// `None` if this node knows a leader.
    pub fn time_without_leader(self) -> Option<Duration> {
        self.0.replica.leader().time_without_leader()
    }

    /// Whether this node has no leader, and cannot expect one from an election.
    pub fn is_cut_off(self) -> bool {
        self.0.replica.leader().is_cut_off()
    }

    /// Resolves when this node [is cut off](Self::is_cut_off), which may be at once.
    pub async fn cut_off(self) {
        self.0.replica.leader().cut_off().await;
    }

    /// Resolves when a client should ask another node for the outcome of a call in progress. A leader that has lost its majority
    /// keeps its proposals until it hears of its successor.
    pub async fn leader_lost(self) -> Unavailable {
        tokio::select! {
            biased;
            () = self.0.replica.leader().cut_off() => {}
            () = self.0.replica.leader().without_leader_for(self.0.timeouts.outcome) => {}
        }
        if millstream_streams::mutant!(TimeoutMeansNothing) {
            return Unavailable::NoLeader;
        }
        self.0.replica.mark("commit_unknown");
        Unavailable::CommitUnknown(Unavailable::CUT_OFF.into())
    }

    /// Must be held while a call waits for another node. Fails if too many wait.
    pub fn permit_remote_call(self) -> std::result::Result<SemaphorePermit<'a>, Unavailable> {
        let limit = remote_calls_max(&self.0.limits) as u64;
        self.0.remote_calls.try_acquire().map_err(|_| Unavailable::Overloaded { limit })
    }

    pub fn position(self) -> Position {
        self.0.replica.position()
    }

    /// The cluster's id, which is empty until known, and the log index of its restore or promotion, or 0.
    pub fn cluster(self) -> (Arc<str>, u64) {
        self.0.replica.cluster()
    }

    /// Whether the cluster is new, and may still turn out to be an empty start beside the archive of an earlier one.
    pub fn may_be_empty_start(self) -> bool {
        self.0.replica.standby().awaits_start_check() && self.0.replica.health().is_new()
    }

    pub fn status(self) -> Status {
        self.0.replica.status()
    }

    /// Why this node accepts no writes; `None` if it does.
    pub fn hold(self) -> Option<HoldKind> {
        self.0.replica.hold()
    }

    /// False once the node begins to stop.
    pub fn is_ready(self) -> bool {
        self.0.replica.is_ready()
    }

    /// Whether this node can serve, and the problems of the cluster.
    pub fn health(self) -> Health<'a> {
        self.0.replica.health()
    }

    /// On which nodes a log entry is on stable storage, according to the leader; `None` if no leader answers.
    pub async fn stored(self, log_index: u64) -> Option<Stored> {
        self.0.replica.remote().stored(log_index).await
    }

    /// Only the first call has an effect.
    pub fn set_redis_server(self, server: Weak<dyn RedisServer>) {
        self.0.redis.server.get_or_init(|| server);
    }

    /// `None` if this node serves no Redis clients.
    pub fn redis_server(self) -> Option<Arc<dyn RedisServer>> {
        self.0.redis.server.get()?.upgrade()
    }

    /// The lines of CLIENT LIST for the named connections of the other members that answer.
    pub async fn named_clients_of_others(self) -> Arc<str> {
        self.0.redis.named_clients_of_others(&self.0.replica).await
    }

    /// What the other members and the console show of this node.
    pub fn describe(self) -> NodeDescription {
        NodeDescription {
            version: env!("CARGO_PKG_VERSION").to_owned(),
            applied_index: self.0.replica.position().applied_index,
            disk_free_bytes: self.0.replica.storage().free_bytes(),
            memory_bytes: millstream_node_metrics::resident_bytes(),
            certificate_expiry_s: self.0.certificates.iter().filter_map(|tls| tls.first_expiry()).min(),
        }
    }
}
