//! The way of a request through a node, for the gRPC API, the RESP server and the console alike. Each of them calls a [`Service`]:
//!
//! | method | use | module |
//! |---|---|---|
//! | [`Service::execute`] | a write, such as XADD | [`routing`] |
//! | [`Service::execute_pipeline`] | several writes of one client in one log entry | [`pipeline`] |
//! | [`Service::execute_waiting`] | a write that may wait: a group read or a blocking pop | [`routing::waiting`] |
//! | [`Service::query`] | a read | [`query`] |
//! | [`Service::read`] | XREAD, which may wait | [`query`] |
//! | [`Service::barrier`] | one read barrier for all pipelined reads of a connection, before it [answers](LocalNode::answer) each | |
//! | [`Service::node`] | what this node knows, such as its leader, and the reads of its state | [`local_node`], [`local_state`] |
//! | [`Service::accounts`] | logins, and changes of the users | [`users`] |
//! | [`Service::records`] | metrics, and audit records of destructive and administrative commands | [`measure`], [`audit`] |
//! | [`Service::internal`] | the commands that the node makes itself | [`routing::internal`] |
//!
//! [`routing`] sends a command to the leader, where [`leader`] proposes it, or [`scripts`] runs it. The request id of the client, or for
//! clients of Redis one from a session of this node, makes it safe to send the command again after a lost answer or a change of leaders.
//!
//! - [`obstacle`] decides when the clients of this node should go elsewhere, and [`serving`] tells them.
//! - [`redis_address`] registers the addresses of this node. [`redis_server`] provides INFO, and the connections of other nodes.

pub mod audit;
mod leader;
mod local_node;
mod local_state;
mod long_replies;
mod measure;
mod obstacle;
mod pipeline;
mod query;
mod redis_address;
mod redis_server;
mod routing;
mod scripts;
mod serving;
#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "in a test a panic is a failure")]
mod tests;
mod users;

use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use futures::future::BoxFuture;
pub use leader::LeaderCalls;
use leader::questions::Followers;
pub use local_node::LocalNode;
pub use local_state::{ClusterSettings, DatabaseFigures, ValueFigures};
use measure::limit_refusals::LimitWarnings;
use measure::redeliveries::Redeliveries;
pub use measure::{Records, operations};
use millstream_node_access::Access;
pub use millstream_node_access::{Caller, Denied, Origin, Sites};
use millstream_node_archive::ArchiveError;
use millstream_node_archiver::Archiver;
use millstream_node_config::Limits;
use millstream_node_metrics::Metrics;
use millstream_node_replica::Replica;
pub use millstream_node_replica::{
    AcceptableProblem, BackupError, Committed, Freshness, HoldKind, LeaderHint, Leadership, MemberStatus,
    MembershipError, Position, Role, Status, Unavailable, Unhealthy,
};
use millstream_node_transport::Tls;
use millstream_node_watch::Full;
use millstream_node_world::{ComputePool, leave_runtime, spawn};
use millstream_streams::{BlockError, Refusal};
pub use obstacle::{CONNECTION_AGE_MIN, Obstacle};
use pipeline::coalesce_queue::CoalesceQueue;
pub use query::Answered;
pub use redis_server::RedisServer;
use redis_server::RedisState;
pub use routing::internal::InternalCommands;
pub use routing::segments::NO_ARCHIVE;
use routing::sessions::Sessions;
pub use routing::waiting::{Blocking, nothing_delivered};
use scripts::queue::Scripts;
pub use scripts::{SCRIPTS_DISABLED, USER_SCRIPT_LIMIT};
use tokio::sync::{Semaphore, watch};
use tokio::task::JoinHandle;
use tokio::time::Instant;
pub use users::Accounts;

use audit::log::AuditLog;

/// Pause before a read barrier is tried again.
const BARRIER_PAUSE: Duration = Duration::from_millis(50);
/// Most elections end within this time after a follower has presumed its leader lost.
const ELECTION_WAIT: Duration = Duration::from_millis(250);

/// Why a command or query failed.
#[derive(Debug, Clone)]
pub enum Error {
    /// The state machine refused it.
    Refused(Refusal),
    /// The caller has no permission for it, or not any more. It had no effect.
    Denied(Denied),
    /// The cluster cannot execute it now, or its outcome is unknown.
    Unavailable(Unavailable),
    /// The state store cannot be read.
    Storage(BlockError),
    /// The archive cannot be read, or lacks what is needed.
    Archive(ArchiveError),
    /// A fault of the program.
    Internal(&'static str),
}

pub type Result<T> = std::result::Result<T, Error>;

impl From<Refusal> for Error {
    fn from(refusal: Refusal) -> Self {
        Self::Refused(refusal)
    }
}

impl From<Denied> for Error {
    fn from(denied: Denied) -> Self {
        Self::Denied(denied)
    }
}

impl From<Unavailable> for Error {
    fn from(unavailable: Unavailable) -> Self {
        Self::Unavailable(unavailable)
    }
}

impl From<BlockError> for Error {
    fn from(error: BlockError) -> Self {
        Self::Storage(error)
    }
}

impl From<ArchiveError> for Error {
    fn from(error: ArchiveError) -> Self {
        Self::Archive(error)
    }
}

impl From<Full> for Error {
    fn from(full: Full) -> Self {
        match full {
            Full::Node { limit } => Unavailable::Overloaded { limit }.into(),
            Full::Keys { limit } => {
                Refusal::LimitExceeded { field: "the number of keys of a blocking call".into(), limit }.into()
            }
        }
    }
}

/// How long the service waits for a leader.
#[derive(Debug, Clone, Copy)]
struct Timeouts {
    /// While no leader accepts a command or confirms a read. 0: the first failure is returned.
    leader: Duration,
    /// For the answer to a command, beyond its own wait.
    answer: Duration,
    /// While the outcome of a command is unknown and no leader answers.
    outcome: Duration,
    /// While a blocked read has no leader. Longer than an election usually takes.
    blocked: Duration,
}

/// Executes commands and queries. Cheap to clone; clones share their sessions.
#[derive(Clone)]
pub struct Service {
    replica: Replica,
    archiver: Archiver,
    pub limits: Limits,
    pub access: Arc<Access>,
    /// `None` without `--http-listen`.
    pub metrics: Option<Arc<Metrics>>,
    /// For the connections and calls that compute for long.
    pub compute_pool: ComputePool,
    timeouts: Timeouts,
    obstacle: watch::Receiver<Option<Obstacle>>,
    /// For commands without a request id. `None`: such a command is sent only once, so its outcome may remain unknown.
    sessions: Option<Sessions>,
    /// Its commands may [share a log entry](pipeline::coalesce), which uses the sessions and the timeouts of one of their callers.
    coalesces: bool,
    coalesce_queue: Arc<CoalesceQueue<Result<Committed>>>,
    /// One permit for each command that waits for another node.
    remote_calls: Arc<Semaphore>,
    followers: Arc<Followers>,
    redis: Arc<RedisState>,
    scripts: Arc<Scripts<Result<Committed>>>,
    limit_warnings: Arc<LimitWarnings>,
    redeliveries: Arc<Redeliveries>,
    audit_log: Arc<AuditLog>,
    /// Held while this node sends a segment through the log, so that other commands wait behind at most one.
    loading: Arc<tokio::sync::Mutex<()>>,
    /// The TLS settings of the ports.
    certificates: Arc<[Arc<Tls>]>,
}

impl Service {
    /// For clients that send request ids and repeat calls, perhaps at another node.
    ///
    /// If the outcome of a numbered command is unknown, the service looks for the next leader for as long as an election usually
    /// takes. After that another node may know more, and the client can ask it. A node that is cut off does not wait that long.
    /// It counts calls in `metrics`, and reports the expiry of the `certificates`. Needs a runtime.
    pub fn new(
        archiver: Archiver,
        access: Access,
        metrics: Option<Arc<Metrics>>,
        certificates: Arc<[Arc<Tls>]>,
    ) -> Self {
        let replica = archiver.replica().clone();
        let (limits, raft) = (replica.config().limits.clone(), &replica.config().raft);
        let remote_calls = Arc::new(Semaphore::new(remote_calls_max(&limits).min(Semaphore::MAX_PERMITS)));
        let outcome = Duration::from_millis(3 * raft.election_ms_max);
        let blocked = replica.config().resp.wait.max(outcome);
        let timeouts = Timeouts { leader: Duration::ZERO, answer: limits.call_time_max, outcome, blocked };
        Self {
            audit_log: Arc::new(AuditLog::new(replica.config().archive.store.is_some())),
            obstacle: obstacle::follow(replica.clone(), blocked),
            loading: Arc::default(),
            compute_pool: ComputePool::new(replica.world()),
            replica,
            archiver,
            limits,
            access: Arc::new(access),
            metrics,
            timeouts,
            sessions: None,
            coalesces: false,
            coalesce_queue: Arc::new(CoalesceQueue::new()),
            remote_calls,
            followers: Arc::default(),
            redis: Arc::default(),
            scripts: Arc::new(Scripts::new()),
            limit_warnings: Arc::default(),
            redeliveries: Arc::default(),
            certificates,
        }
    }

    /// For clients of Redis, which do neither. The service numbers their commands, and repeats them until `timeout`. Their small
    /// commands share log entries.
    pub fn for_redis_clients(self, timeout: Duration) -> Self {
        let timeouts = Timeouts { leader: timeout, answer: timeout, outcome: timeout, blocked: timeout };
        Self { timeouts, sessions: Some(Sessions::default()), coalesces: true, ..self }
    }

    /// For streaming calls and the console, whose commands have no request ids. They wait for a leader as long as a blocked read does.
    pub fn for_streaming_calls(self) -> Self {
        let timeout = self.timeouts.blocked;
        Self { coalesces: false, ..self.for_redis_clients(timeout) }
    }

    /// Starts the tasks that run until `stopping` becomes true. The result ends when the last audit records are uploaded.
    pub fn start_tasks(&self, stopping: &watch::Receiver<bool>) -> JoinHandle<()> {
        if let Some(administrator) = self.replica.config().security.administrator.clone() {
            let service = self.clone();
            spawn_until(stopping.clone(), async move { service.accounts().check_administrator(&administrator).await });
        }
        let service = self.clone();
        spawn_until(stopping.clone(), async move { service.register_redis_address().await });
        let service = self.clone();
        spawn_until(stopping.clone(), async move { service.accounts().close_revoked_connections().await });
        spawn(self.clone().run_audit_log(stopping.clone()))
    }

    /// Runs a whole call in the [pool](ComputePool). Fails if it panics.
    pub async fn run_off_runtime<T: Send + 'static>(&self, call: BoxFuture<'static, T>) -> std::io::Result<T> {
        self.compute_pool.clone().run(Box::pin(leave_runtime().then(|()| call))).await
    }

    /// Waits until the state of this node is as fresh as asked.
    pub async fn barrier(&self, freshness: Freshness) -> Result<()> {
        self.barrier_within(freshness, self.timeouts.leader).await
    }

    /// Whether the clients repeat their calls at another node, so that a node that is cut off should end them. Most Redis clients
    /// stay with a node that answers with an error, so their commands wait for their whole timeout.
    fn clients_fail_over(&self) -> bool {
        self.sessions.is_none()
    }

    /// How long every command waits for a leader. A client that is refused during an election would pause for longer than that takes.
    fn election_wait(&self) -> Duration {
        let is_cut_off = self.replica.leader().time_without_leader().is_some_and(|time| ELECTION_WAIT < time);
        if is_cut_off { Duration::ZERO } else { ELECTION_WAIT }
    }

    /// Returns true if a caller that waits at all, for `timeout`, must wait longer, because this node applies a heavy command.
    fn is_behind_for_heavy_command(&self, timeout: Duration) -> bool {
        !timeout.is_zero() && self.replica.writes().is_busy()
    }

    /// Waits until the state of this node is as fresh as asked, and at most `timeout` for a leader.
    async fn barrier_within(&self, freshness: Freshness, timeout: Duration) -> Result<()> {
        if self.sessions.is_some() && millstream_streams::mutant!(RespReadsAlone) {
            return Ok(());
        }
        let end = Instant::now() + timeout;
        loop {
            let leadership_changed = self.replica.leader().changed();
            let unavailable = match self.replica.reads().barrier(freshness).await {
                Ok(()) => return Ok(()),
                // The node is shutting down. A read has no outcome that could be unknown.
                Err(_) if !self.replica.is_ready() => return Err(Unavailable::NotReady.into()),
                Err(unavailable) => unavailable,
            };
            let pause = Instant::now() + BARRIER_PAUSE;
            if end <= pause && !(unavailable == Unavailable::NotReady && self.is_behind_for_heavy_command(timeout)) {
                return Err(unavailable.into());
            }
            tokio::select! {
                () = leadership_changed => {}
                () = tokio::time::sleep_until(pause) => {}
            }
        }
    }
}

/// As many as the leader would accept from its own clients.
fn remote_calls_max(limits: &Limits) -> usize {
    limits.proposals_max + limits.waiters_max
}

fn spawn_until(mut stopping: watch::Receiver<bool>, task: impl Future<Output = ()> + Send + 'static) {
    spawn(async move {
        tokio::select! {
            biased;
            _ = stopping.wait_for(|stop| *stop) => {}
            () = task => {}
        }
    });
}
