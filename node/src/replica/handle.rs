//! The handle of a replica, with which the services above propose commands and read the state.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use millstream_streams::levels::{FEATURE_LEVEL, FIRST_RELEASE};
use millstream_streams::limits::COMMAND_BYTES_MAX;
use millstream_streams::{Applied, BlockKey, Blocks, Command, Refusal, RequestId, State, encode_proposal};
use openraft::async_runtime::WatchReceiver;
use openraft::errors::RaftError;
use tokio::sync::{RwLock, RwLockWriteGuard, Semaphore, watch};

use super::checkpoint::blocks::Cached;
use super::disk::pressure;
use super::integrity::scrub;
use super::leader::leadership::{View, is_alone, leadership_of, not_written};
use super::membership::feature_levels::without_newer_fields;
use super::outcome::{Committed, Freshness, Leadership, Unavailable};
use super::read::barrier::{self, ReadIndex};
use super::state_machine::Raft;
use super::subsystems::Subsystems;
use super::write::admission::Admitted;
use super::write::proposer::Proposer;
use super::write::sandbox::Sandbox;
use crate::access::Users;
use crate::config::Config;
use crate::metrics::Recorded;
use crate::network::Peers;
use crate::types::{NodeId, Proposal};
use crate::watch::Watch;

/// How long a command waits to be proposed if its caller sets no timeout: 2 s. Clients usually wait longer for an
/// answer.
const ADMISSION_TIME: Duration = Duration::from_secs(2);

/// A leader that makes progress commits something more often than this: 2 s.
const SILENCE_MAX: Duration = Duration::from_secs(2);
/// The limit for a leader that is the only voter, whose commits depend on its own disk alone: 10 s.
const SILENCE_MAX_ALONE: Duration = Duration::from_secs(10);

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
    /// Each proposal holds it for reading until it is applied. See [`Replica::stop_proposals`].
    pub(super) turns: RwLock<()>,
    pub(super) read_index: ReadIndex,
    /// One permit for each query that reads from the store.
    pub(super) disk_reads: Arc<Semaphore>,
    pub(super) view: watch::Receiver<View>,
    /// Held while this node changes the membership or transfers leadership.
    pub(super) membership: tokio::sync::Mutex<()>,
    /// Becomes false when the node begins to stop.
    pub(super) ready: watch::Sender<bool>,
}

/// The right to make the next proposal.
pub(crate) struct Turn<'a>(RwLockWriteGuard<'a, ()>);

impl Replica {
    /// Reports an event to the [`Probe`](crate::world::Probe) of this node.
    pub(crate) fn mark(&self, name: &'static str) {
        self.inner.shared.world.probe.mark(name);
    }

    /// Proposes a command and waits until it is applied here. The caller has validated the command. It is refused if it
    /// needs a permission and the cluster has users.
    pub fn propose(
        &self,
        request: Option<RequestId>,
        command: Command,
    ) -> BoxFuture<'_, Result<Committed, Unavailable>> {
        // Boxed, so that programs that call this do not compile the code behind it again.
        Box::pin(async move { self.propose_within(request, &command, 0, None).await })
    }

    /// Like [`propose`](Self::propose), with the permission as of the change of the users at the log index `users_at`.
    /// While too much is in progress, the command waits at most `timeout` to be proposed; `None` means 2 s.
    pub(crate) async fn propose_within(
        &self,
        request: Option<RequestId>,
        command: &Command,
        users_at: u64,
        timeout: Option<Duration>,
    ) -> Result<Committed, Unavailable> {
        let _shared = self.inner.turns.read().await;
        self.propose_now(request, command, users_at, timeout, || {}).await
    }

    /// Makes new proposals wait, and returns when the earlier ones are applied or given up.
    pub(crate) async fn stop_proposals(&self) -> Turn<'_> {
        Turn(self.inner.turns.write().await)
    }

    /// Proposes a command that needs no permission, and then lets the other proposals continue.
    pub(crate) async fn propose_in_turn(&self, turn: Turn<'_>, command: &Command) -> Result<Committed, Unavailable> {
        let mut shared = None;
        self.propose_now(None, command, 0, None, || shared = Some(turn.0.downgrade())).await
    }

    /// Calls `on_queued` when the place of the command in the log is certain.
    pub(super) async fn propose_now(
        &self,
        request: Option<RequestId>,
        command: &Command,
        users_at: u64,
        timeout: Option<Duration>,
        on_queued: impl FnOnce(),
    ) -> Result<Committed, Unavailable> {
        let inner = &*self.inner;
        if !*inner.ready.borrow() {
            return Err(Unavailable::NotReady);
        }
        let arrived = inner.shared.config.traces.as_ref().map(|_| inner.shared.world.clock.monotonic());
        let probe = &*inner.shared.world.probe;
        let (growth, refused) = (command.growth(), |_: &Unavailable| probe.mark("disk_full_refused"));
        pressure::check_growth(&inner.shared, &inner.raft, growth).inspect_err(refused)?;
        if !matches!(command, Command::SetTimeOffset(_)) {
            self.synchronize_time().await?;
        }
        let admitted = self.wait_for_admission(command.byte_len(), timeout.unwrap_or(ADMISSION_TIME)).await;
        let admitted = admitted.inspect_err(|_| probe.mark("overloaded"))?;
        if !self.is_ready() {
            return Err(Unavailable::NotReady);
        }

        // The disk may have become full while the command waited.
        pressure::check_growth(&inner.shared, &inner.raft, growth).inspect_err(refused)?;
        let _reserved = pressure::reserve(&inner.shared, &inner.raft, command).inspect_err(refused)?;

        // Other proposals may get an earlier place in the log with a later time. The state's clock never goes back.
        let at_ms = self.stamp_ms();
        let bytes_max = inner.shared.config.limits.response_bytes_max as u64;
        if let Err(refusal) = self.check_supported(command) {
            return Ok(Committed::refused(refusal));
        }
        let older = without_newer_fields(command, || self.feature_level());
        let proposal =
            Proposal(encode_proposal(at_ms, request, older.as_ref().unwrap_or(command), bytes_max, users_at));
        if COMMAND_BYTES_MAX < proposal.0.len() {
            let limit = COMMAND_BYTES_MAX as u64;
            return Ok(Committed::refused(Refusal::LimitExceeded { field: "command".to_owned(), limit }));
        }
        let written = inner.proposer.propose(proposal);
        on_queued();
        let response = match written.await {
            Ok(Ok(response)) => response,
            // The node stops cleanly.
            Ok(Err(RaftError::Fatal(_))) if !self.is_ready() => {
                return Err(Unavailable::CommitUnknown("this node stops".into()));
            }
            Ok(Err(error)) => return Err(not_written(&inner.shared, error)),
            Err(_) if millstream_streams::mutant!(TimeoutMeansNothing) => return Err(Unavailable::NoLeader),
            Err(_) => {
                probe.mark("commit_unknown");
                return Err(Unavailable::CommitUnknown("not committed in time".into()));
            }
        };
        admitted.committed();
        let (index, term) = (response.log_id.index, response.log_id.committed_leader_id().term);
        if let Some(arrived) = arrived {
            probe.answered(index, command.name(), arrived);
        }
        match response.response {
            Some(Applied { outcome, entries, .. }) => Ok(Committed { log_index: index, term, outcome, entries }),
            None => Err(Unavailable::CommitUnknown("the log entry held another payload".into())),
        }
    }

    /// Waits at most `timeout` until there is memory for the effects of a command, and room in the log.
    async fn wait_for_admission(&self, bytes: usize, mut timeout: Duration) -> Result<Admitted<'_>, Unavailable> {
        let shared = &self.inner.shared;
        let backpressure = &shared.checkpoints.backpressure;
        // A follower refuses the command anyway, with a better reason.
        if backpressure.delays(bytes) && matches!(self.leadership(), Leadership::Leader { .. }) {
            shared.world.probe.mark("writes_throttled");
            let deadline = tokio::time::Instant::now() + timeout;
            let throttled = Box::pin(tokio::time::timeout_at(deadline, backpressure.throttle(bytes))).await;
            throttled.map_err(|_| Unavailable::Overloaded { limit: backpressure.bytes_max() })?;
            timeout = deadline.saturating_duration_since(tokio::time::Instant::now());
        }
        shared.admission.admit(bytes, timeout).await
    }

    /// Refuses a command that a member could not decode. Only the leader knows that.
    pub(crate) fn check_supported(&self, command: &Command) -> Result<(), Refusal> {
        check_level(command, || self.feature_level())
    }

    /// Refuses to send a command to a leader that could not decode it.
    pub(crate) fn check_leader_can_read(&self, leader: NodeId, command: &Command) -> Result<(), Refusal> {
        check_level(command, || self.inner.shared.feature_levels.lowest([leader].into_iter()))
    }

    /// The feature level of the cluster, as known to the leader.
    pub(super) fn feature_level(&self) -> u32 {
        let shared = &self.inner.shared;
        let reported = {
            let receiver = self.inner.raft.metrics();
            let metrics = receiver.borrow_watched();
            let others = metrics.membership_config.nodes().map(|(id, _)| *id).filter(|id| *id != shared.node_id());
            shared.feature_levels.lowest(others)
        };
        // A member that has not answered yet supports at least what the log already contains.
        if reported < FEATURE_LEVEL { reported.max(self.with_state(State::feature_level)) } else { reported }
    }

    /// The highest feature level that the cluster is known to have reached. A leader determines it, and the others learn it from
    /// its messages.
    pub(super) fn update_cluster_level(&self) -> u32 {
        let levels = &self.inner.shared.feature_levels;
        if matches!(self.leadership(), Leadership::Leader { .. }) {
            levels.note_cluster(self.feature_level());
        }
        levels.cluster()
    }

    /// Whether this node leads and has committed something recently: then commands in progress will probably be
    /// committed.
    pub(crate) fn makes_progress(&self) -> bool {
        let silence_max = if is_alone(&self.inner.raft) { SILENCE_MAX_ALONE } else { SILENCE_MAX };
        matches!(self.leadership(), Leadership::Leader { .. })
            && self.inner.shared.admission.since_commit() < silence_max
    }

    /// Waits until this node's state is as fresh as asked.
    pub async fn read_barrier(&self, freshness: Freshness) -> Result<(), Unavailable> {
        if !self.is_ready() {
            return Err(Unavailable::NotReady);
        }
        self.inner.shared.note_read();
        let index = match freshness {
            Freshness::Local { min_applied_index } => min_applied_index,
            Freshness::Linearizable if millstream_streams::mutant!(StaleReads) => 0,
            Freshness::Linearizable => self.inner.read_index.get().await?,
        };
        let Config { raft, limits, .. } = &self.inner.shared.config;
        let timeout = match (freshness, self.leadership()) {
            // This follower may no longer get new entries, and another node can serve the read.
            (Freshness::Linearizable, Leadership::Follower { .. }) => Duration::from_millis(2 * raft.election_ms_max),
            _ => limits.call_time_max,
        };
        barrier::applied_at_least(&self.inner.shared, index, timeout).await
    }

    /// Reads the state under its lock. Keep it short: apply waits.
    pub fn with_state<R>(&self, f: impl FnOnce(&State) -> R) -> R {
        f(&self.inner.shared.machine().state)
    }

    /// The users as of the last applied command.
    pub(crate) fn users(&self) -> Arc<Users> {
        self.inner.shared.users()
    }

    /// The log index of their last change; 0: there was none.
    pub(crate) fn users_changed_at(&self) -> u64 {
        self.inner.shared.users_changed_at()
    }

    /// The stored blocks that are in memory.
    pub(crate) fn cached_blocks(&self) -> impl Blocks {
        Cached(&self.inner.shared.blocks)
    }

    /// Runs `read` with all stored blocks, on a thread that may wait for the disk. Fails if it panics.
    pub(crate) async fn with_blocks<R: Send + 'static>(
        &self,
        read: impl FnOnce(&Replica, &dyn Blocks) -> R + Send + 'static,
    ) -> io::Result<R> {
        let (replica, permit) = (self.clone(), self.inner.disk_reads.clone().acquire_owned().await);
        let job = move || {
            let _permit = permit;
            Ok(read(&replica, &*replica.inner.shared.blocks))
        };
        self.inner.shared.world.blocking(job).await
    }

    /// Runs `work` in a sandbox with the current users, on a thread that may wait. Fails if it panics.
    pub(crate) async fn in_sandbox<R: Send + 'static>(
        &self,
        work: impl FnOnce(Sandbox<'_>, &Users) -> R + Send + 'static,
    ) -> io::Result<R> {
        let (shared, now_ms) = (self.inner.shared.data.clone(), self.stamp_ms());
        self.inner.shared.world.blocking(move || Ok(work(Sandbox::new(&shared, now_ms), &shared.users()))).await
    }

    /// Reports a block that the state names and the store repeatedly did not have. Stops this node if the store is
    /// corrupt. Reads some rows.
    pub fn lost_block(&self, key: BlockKey) {
        scrub::check_body(&self.inner.shared, key);
    }

    /// Where readers wait for changes of the state.
    pub fn watch(&self) -> &Arc<Watch> {
        &self.inner.shared.watch
    }

    /// Who leads and can serve calls, as far as this node knows.
    pub fn leadership(&self) -> Leadership {
        leadership_of(&self.inner.shared, &self.inner.raft)
    }

    /// For how long this node has led; `None` if it does not.
    pub(crate) fn leads_for(&self) -> Option<Duration> {
        let leadership = self.leadership();
        let Leadership::Leader { .. } = leadership else { return None };
        let now = self.inner.shared.world.clock.monotonic();
        let view = self.inner.view.borrow();
        // If the view does not show it yet, it has just begun.
        let since = if view.leadership == leadership { view.since } else { now };
        Some(now.saturating_sub(since))
    }

    /// For how long this node has known no leader; `None` if it knows one.
    pub(crate) fn time_without_leader(&self) -> Option<Duration> {
        let view = self.inner.view.borrow();
        let now = || self.inner.shared.world.clock.monotonic();
        (view.leadership == Leadership::NoLeader).then(|| now().saturating_sub(view.since))
    }

    /// Resolves when this node has known no leader for `time` without interruption, counted from this call at the
    /// earliest.
    pub(crate) async fn without_leader_for(&self, time: Duration) {
        let mut view = self.inner.view.clone();
        let has_leader = |view: &View| view.leadership != Leadership::NoLeader;
        // The channel is closed only when the replica is dropped.
        while view.wait_for(|view| !has_leader(view)).await.is_ok() {
            if !tokio::time::timeout(time, view.wait_for(has_leader)).await.is_ok_and(|found| found.is_ok()) {
                return;
            }
        }
    }

    /// The configuration of this node.
    pub(crate) fn config(&self) -> &Config {
        &self.inner.shared.config
    }

    /// Resolves when the leader, its term or the readiness of this node differs from what it was at the call.
    pub fn leadership_changed(&self) -> impl Future<Output = ()> + Send + use<> {
        let mut view = self.inner.view.clone();
        view.mark_unchanged();
        async move {
            // An error means that the replica is being dropped, which is a change as well.
            let _ = view.changed().await;
        }
    }

    /// Resolves when this node learns that it was removed from its cluster.
    pub(crate) async fn removed(&self) {
        self.inner.shared.removal.learn().await;
    }

    /// The state's clock, continued to the present, in milliseconds: for idle times in queries. It does not decide whether a
    /// deadline has passed, because it differs between nodes.
    pub fn now_ms(&self) -> u64 {
        self.with_state(|state| self.now_ms_of(state))
    }

    /// Like [`Self::now_ms`], for a caller that holds the state's lock.
    pub(crate) fn now_ms_of(&self, state: &State) -> u64 {
        self.inner.shared.clock.now_us(state) / 1_000
    }

    /// The cluster's time, in microseconds since the Unix epoch.
    pub fn unix_us(&self) -> u64 {
        self.with_state(|state| self.inner.shared.clock.unix_us(state))
    }

    /// The time of the state's clock that a proposal made now would get, in milliseconds.
    pub fn stamp_ms(&self) -> u64 {
        self.inner.shared.clock.stamp_ms(self.with_state(State::clock_ms))
    }

    /// Free disk space when last checked, in bytes.
    pub(crate) fn free_bytes(&self) -> u64 {
        self.inner.shared.free_space.free_bytes()
    }

    /// How long the syncs of the log took.
    pub(crate) fn sync_times(&self) -> Recorded {
        self.inner.shared.log.sync_times()
    }

    /// Whether the replica takes calls: false once it begins to stop.
    pub fn is_ready(&self) -> bool {
        *self.inner.ready.borrow()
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

/// Refuses a command that needs a higher feature level than `supported` returns. Most commands need none.
fn check_level(command: &Command, supported: impl FnOnce() -> u32) -> Result<(), Refusal> {
    match command.feature_level() {
        needed if FIRST_RELEASE < needed && supported() < needed => Err(Refusal::unsupported(needed)),
        _ => Ok(()),
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "in a test a panic is a failure")]
mod tests {
    use millstream_streams::{Append, Batch, BatchMode, Fields, NewId, Refusal};

    use super::*;
    use crate::replica::testing::{SingleNode, stream};

    /// A batch that appends entries with this many bytes in total.
    fn batch(bytes: usize) -> Command {
        let append = |bytes| {
            let fields = Fields::from_pairs([("f", vec![b'x'; bytes])]).unwrap();
            let stream = stream("large");
            Append { stream, id: NewId::Auto, fields, no_create: false, trim: None, idempotency: None, defaults: None }
                .into()
        };
        let operations = vec![append(bytes / 2), append(bytes - bytes / 2)];
        Batch { operations, guards: Vec::new(), mode: BatchMode::AllOrNothing }.into()
    }

    #[tokio::test]
    async fn a_node_has_readers_for_a_while_after_a_read() {
        let node = SingleNode::start().await;
        node.append("orders", 1).await;
        node.until(|_| !node.shared().has_readers()).await;
        node.replica.read_barrier(Freshness::Local { min_applied_index: 0 }).await.unwrap();
        assert!(node.shared().has_readers());
        node.until(|_| !node.shared().has_readers()).await;
        node.stop().await;
    }

    #[tokio::test]
    async fn a_command_of_one_byte_too_many_is_refused_before_the_log() {
        let node = SingleNode::start().await;
        let bytes_max = node.shared().config.limits.response_bytes_max as u64;
        let at_ms = node.replica.stamp_ms();
        let encoded = |bytes| encode_proposal(at_ms, None, &batch(bytes), bytes_max, 0).len();
        let most = COMMAND_BYTES_MAX - (encoded(COMMAND_BYTES_MAX) - COMMAND_BYTES_MAX);
        assert_eq!(encoded(most), COMMAND_BYTES_MAX);
        let done = node.replica.propose(None, batch(most)).await.unwrap();
        assert!(done.outcome.is_ok() && 0 < done.log_index);
        let refused = node.replica.propose(None, batch(most + 1)).await.unwrap();
        let limit = COMMAND_BYTES_MAX as u64;
        assert_eq!(refused.outcome, Err(Refusal::LimitExceeded { field: "command".into(), limit }));
        assert_eq!((refused.log_index, node.shared().log.last_index()), (0, done.log_index));
        node.stop().await;
    }
}
