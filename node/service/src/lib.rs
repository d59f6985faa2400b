//! Commands and queries of clients, for the gRPC API, the RESP server and the console alike. Each of them calls a [`Service`].
//!
//! There are four ways to execute a command. To follow XADD, begin with the first:
//!
//! | method | use |
//! |---|---|
//! | [`Service::execute`] | one command in a log entry of its own |
//! | [`Service::execute_coalesced`] | one command that may share its entry with those of other callers |
//! | [`Service::execute_pipeline`] | several commands of one caller in one entry |
//! | [`Service::execute_waiting`] | any group read, or a pop that waits until it finds something |
//!
//! - [`local_node`] is all that a protocol sees of the replica.
//! - [`routing`] runs a command on the leader, wherever that is. The request id of the client, or for clients of Redis one from a
//!   session of this node, makes it safe to send the command again after a lost answer or a change of leaders.
//! - [`pipeline`] executes independent commands as one log entry, also those of concurrent Redis clients.
//! - [`leader`] executes commands on the leader. Group reads and blocking pops wait there, and write nothing if they find nothing.
//! - [`scripts`] runs scripts on the leader.
//! - [`query`] answers from the state of this node, after a read barrier.
//! - [`obstacle`] decides when the clients of this node should go elsewhere, and [`serving`] tells them.
//! - [`users`] authenticates callers and changes the users. [`membership`] changes the members and registers their addresses.
//! - [`named_clients`] fetches the named Redis connections of the other nodes.
//! - [`archive`] reads the archive, recovers keys from it, and loads offloaded entries.
//! - [`audit`] records destructive and administrative commands, and [`measure`] counts calls and refusals.
//! - [`diagnostics`] explains entries and groups, and reads for the console.

mod archive;
mod audit;
mod diagnostics;
mod leader;
mod local_node;
mod measure;
mod membership;
mod named_clients;
mod obstacle;
mod pipeline;
mod query;
mod routing;
mod scripts;
mod serving;
#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "in a test a panic is a failure")]
mod tests;
mod users;

use std::sync::Arc;
use std::time::Duration;

pub use archive::Source;
pub use archive::recover::Recovery;
pub use archive::sites::SwitchStep;
pub use archive::undo::{Undo, UndoOutcome, Undone, UndoneKey};
pub use audit::log::{Action, Record as AuditRecord};
pub use audit::search::AuditRecords;
pub use diagnostics::{Amount, ClusterView, Examined, Explanation, NodeView, Report, words};
use diagnostics::{LetterCounts, ReportCache, Trends};
pub use leader::LeaderCalls;
use leader::questions::Followers;
pub use local_node::LocalNode;
use measure::limit_refusals::LimitWarnings;
pub use measure::operations;
use measure::redeliveries::Redeliveries;
use millstream_node_access::Access;
pub use millstream_node_access::{Caller, Denied, Origin};
use millstream_node_archive::ArchiveError;
pub use millstream_node_archive::{Content, Point, Until, Window};
use millstream_node_archiver::Archiver;
pub use millstream_node_archiver::OnProgress;
pub use millstream_node_archiver::{History, HistoryEvent, Released, Site, Verification};
use millstream_node_config::Limits;
use millstream_node_metrics::Metrics;
use millstream_node_replica::Replica;
pub use millstream_node_replica::{
    AcceptableProblem, BackupError, Committed, Freshness, HoldKind, LeaderHint, Leadership, MemberStatus,
    MembershipError, Position, Role, Status, Unavailable, Unhealthy,
};
use millstream_node_transport::Tls;
use millstream_node_watch::Full;
use millstream_streams::{BlockError, ClusterLimit, Refusal};
use named_clients::{ListOwn, NamedClients};
pub use obstacle::{CONNECTION_AGE_MIN, Obstacle};
use pipeline::coalesce_queue::CoalesceQueue;
pub use query::Answered;
use routing::sessions::Sessions;
pub use routing::waiting::Blocking;
pub use scripts::SCRIPTS_DISABLED;
use scripts::queue::Scripts;
use tokio::sync::{Semaphore, watch};
use tokio::time::Instant;
pub use users::login::Login;

use audit::log::AuditLog;

/// Pause before a read barrier is tried again.
const BARRIER_PAUSE: Duration = Duration::from_millis(50);
/// Most elections end within this time after a follower has suspected its leader.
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
    timeouts: Timeouts,
    obstacle: watch::Receiver<Option<Obstacle>>,
    /// For commands without a request id. `None`: such a command is sent only once, so its outcome may remain unknown.
    sessions: Option<Sessions>,
    /// Its group reads may join the writes of Redis clients, which use the sessions and the timeouts of one of their callers.
    coalesces_reads: bool,
    coalesce_queue: Arc<CoalesceQueue<Result<Committed>>>,
    /// One permit for each command that waits for another node.
    remote_calls: Arc<Semaphore>,
    followers: Arc<Followers>,
    named_clients: Arc<NamedClients>,
    scripts: Arc<Scripts<Result<Committed>>>,
    limit_warnings: Arc<LimitWarnings>,
    redeliveries: Arc<Redeliveries>,
    reports: Arc<ReportCache>,
    trends: Arc<Trends>,
    letter_counts: Arc<LetterCounts>,
    audit_log: Arc<AuditLog>,
    /// Held while this node replays the archive, which takes as much memory as its own state.
    replaying: Arc<tokio::sync::Mutex<()>>,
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
    /// Needs a runtime.
    pub fn new(archiver: Archiver, access: Access) -> Self {
        let replica = archiver.replica().clone();
        let (limits, raft) = (replica.config().limits.clone(), &replica.config().raft);
        let remote_calls = Arc::new(Semaphore::new(remote_calls_max(&limits).min(Semaphore::MAX_PERMITS)));
        let outcome = Duration::from_millis(3 * raft.election_ms_max);
        let blocked = replica.config().resp.wait.max(outcome);
        let timeouts = Timeouts { leader: Duration::ZERO, answer: limits.call_time_max, outcome, blocked };
        Self {
            audit_log: Arc::new(AuditLog::new(replica.config().archive.store.is_some())),
            obstacle: obstacle::follow(replica.clone(), blocked),
            replaying: Arc::default(),
            loading: Arc::default(),
            replica,
            archiver,
            limits,
            access: Arc::new(access),
            metrics: None,
            timeouts,
            sessions: None,
            coalesces_reads: false,
            coalesce_queue: Arc::new(CoalesceQueue::new()),
            remote_calls,
            followers: Arc::default(),
            named_clients: Arc::default(),
            scripts: Arc::new(Scripts::new()),
            limit_warnings: Arc::default(),
            redeliveries: Arc::default(),
            reports: Arc::default(),
            trends: Arc::new(Trends::new()),
            letter_counts: Arc::new(LetterCounts::new()),
            certificates: Arc::new([]),
        }
    }

    /// Reports the expiry of these certificates from now on.
    pub fn with_certificates(self, certificates: Arc<[Arc<Tls>]>) -> Self {
        Self { certificates, ..self }
    }

    /// Logs and counts that a client of this node was refused at a limit, with the error `text`.
    pub fn note_refusal(&self, limit: ClusterLimit, user: &str, text: &str) {
        self.limit_warnings.note(self.metrics.as_deref(), limit, user, text);
    }

    /// Counts calls from now on.
    pub fn with_metrics(self, metrics: Option<Arc<Metrics>>) -> Self {
        Self { metrics, ..self }
    }

    /// For clients that do neither: the service numbers their commands, and repeats them until `timeout`.
    pub fn with_sessions(self, timeout: Duration) -> Self {
        let timeouts = Timeouts { leader: timeout, answer: timeout, outcome: timeout, blocked: timeout };
        Self { timeouts, sessions: Some(Sessions::default()), coalesces_reads: true, ..self }
    }

    /// For streaming calls and the console, whose commands have no request ids. They wait for a leader as long as a blocked read does.
    pub fn for_streaming_calls(self) -> Self {
        let timeout = self.timeouts.blocked;
        Self { coalesces_reads: false, ..self.with_sessions(timeout) }
    }

    /// The leader, if it is another node.
    pub fn remote_leader(&self) -> Option<LeaderHint> {
        match self.replica.leader().current() {
            Leadership::Follower { leader } => Some(leader),
            Leadership::Leader { .. } | Leadership::NoLeader => None,
        }
    }

    /// Waits until the state of this node is as fresh as asked.
    pub async fn barrier(&self, freshness: Freshness) -> Result<()> {
        self.barrier_within(freshness, self.timeouts.leader).await
    }

    /// Waits until this node has applied a committed entry, as long as it would wait for a leader.
    pub async fn applied(&self, index: u64) -> Result<()> {
        let applied = self.replica.reads().barrier(Freshness::Local { min_applied_index: index });
        let mut applied = std::pin::pin!(applied);
        loop {
            match tokio::time::timeout(self.timeouts.leader, &mut applied).await {
                Ok(result) => return Ok(result?),
                Err(_) if self.is_behind_for_heavy_command(self.timeouts.leader) => {}
                Err(_) => return Err(Unavailable::NotReady.into()),
            }
        }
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

    /// Lets other nodes list the named Redis connections of this node.
    pub fn offer_named_clients(&self, list_own: ListOwn) {
        self.named_clients.offer(list_own);
    }

    /// The lines of CLIENT LIST for the named connections of the other members that answer.
    pub async fn named_clients_of_others(&self) -> Arc<str> {
        self.named_clients.of_others(&self.replica).await
    }
}

/// As many as the leader would accept from its own clients.
fn remote_calls_max(limits: &Limits) -> usize {
    limits.proposals_max + limits.waiters_max
}
