//! Proposes a command: checks that it may enter the log, adds the leader's time, and waits until it is applied.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use millstream_node_types::Proposal;
use millstream_node_world::{leave_runtime, return_to_runtime};
use millstream_streams::limits::{BATCH_OPERATIONS_MAX, COMMAND_BYTES_MAX};
use millstream_streams::{Applied, Command, Decoded, Part, Refusal, RequestId, State};
use openraft::errors::RaftError;
use tokio::sync::oneshot;

use super::admission::Admitted;
use super::queues::{Job, Submitted};
use crate::disk::pressure;
use crate::handle::Writes;
use crate::leader::leadership::{is_alone, not_written};
use crate::outcome::{Committed, Freshness, Leadership, Unavailable};

/// How long a command waits to be proposed if its caller sets no timeout: 2 s. Clients usually wait longer for an
/// answer.
pub(super) const ADMISSION_TIME: Duration = Duration::from_secs(2);

/// A leader that makes progress commits something more often than this: 2 s.
const SILENCE_MAX: Duration = Duration::from_secs(2);
/// The limit for a leader that is the only voter, whose commits depend on its own disk alone: 10 s.
const SILENCE_MAX_ALONE: Duration = Duration::from_secs(10);

/// A command that waits this long is in a backlog: 1 s.
const QUEUE_TIME_LONG: Duration = Duration::from_secs(1);

impl<'a> Writes<'a> {
    /// [Proposes](Self::propose_now) a command and sends its caller the result, unless the caller stops waiting.
    pub(super) async fn propose_job(self, (submitted, mut caller): Job, on_queued: Option<oneshot::Sender<()>>) {
        if !caller.is_closed() {
            // Several checks visit each operation.
            let is_long = submitted.command.operations_and_effects().nth(BATCH_OPERATIONS_MAX).is_some();
            if is_long {
                leave_runtime().await;
            }
            tokio::select! {
                biased;
                result = self.propose_now(submitted, on_queued) => drop(caller.send(result)),
                () = caller.closed() => {}
            }
            if is_long {
                return_to_runtime();
            }
        }
    }

    /// Proposes a command whose [order](super::order) is decided. Drops `on_queued` when its place in the log is certain.
    pub(crate) async fn propose_now(
        self,
        submitted: Submitted,
        on_queued: Option<oneshot::Sender<()>>,
    ) -> Result<Committed, Unavailable> {
        if self.may_lack_room(&submitted.command)
            && let Some(refused) = Box::pin(self.refuse_if_full(&submitted)).await?
        {
            return Ok(refused);
        }
        self.propose_whole(submitted, on_queued).await
    }

    /// Proposes a command like [`propose_now`](Self::propose_now), but does not first check whether its streams are full.
    pub(super) async fn propose_whole(
        self,
        submitted: Submitted,
        on_queued: Option<oneshot::Sender<()>>,
    ) -> Result<Committed, Unavailable> {
        let Submitted { request, command, users_at, queue_timeout, keeps_clock, awaited } = submitted;
        let inner = &*self.replica.inner;
        if !*inner.ready.borrow() || self.replica.standby().delays(&command) {
            return Err(Unavailable::NotReady);
        }
        if !inner.shared.hold.permits(&command) {
            return Ok(Committed::refused(Refusal::Held));
        }
        if self.replica.hold().is_some()
            && let Some(refusal) = Box::pin(self.refusal_by_hold(request, &command)).await?
        {
            return Ok(Committed::refused(refusal));
        }
        if self.lacks_version()
            && !matches!(command, Command::CreateCluster(_) | Command::FinishUpgrade(_) | Command::SetTimeOffset(_))
        {
            Box::pin(self.set_first_version()).await?;
        }
        let arrived = inner.shared.config.traces.as_ref().map(|_| inner.shared.world.clock.monotonic());
        let probe = &*inner.shared.world.probe;
        let growth = command.growth();
        let refused = |_: &Unavailable| probe.mark("disk_full_refused");
        pressure::check_growth(&inner.shared, &inner.raft, growth).inspect_err(refused)?;
        if !matches!(command, Command::SetTimeOffset(_)) {
            self.replica.time().synchronize().await?;
        }
        let bytes = command.byte_len();
        let is_large = inner.shared.config.log.part_bytes < bytes && command.may_have_parts();
        let admitted = self.wait_for_admission(bytes, is_large, queue_timeout.unwrap_or(ADMISSION_TIME)).await;
        let admitted = admitted.inspect_err(|_| probe.mark("overloaded"))?;
        if !self.replica.is_ready() {
            return Err(Unavailable::NotReady);
        }

        // The disk may have become full while the command waited.
        pressure::check_growth(&inner.shared, &inner.raft, growth).inspect_err(refused)?;
        let _reserved = pressure::reserve(&inner.shared, &inner.raft, &command).inspect_err(refused)?;

        // Other proposals may get an earlier place in the log with a later time. The state's clock never goes back.
        let at_ms = if keeps_clock { self.replica.with_state(State::clock_ms) } else { self.replica.time().stamp_ms() };
        let bytes_max = inner.shared.config.limits.response_bytes_max as u64;
        if let Err(refusal) = self.replica.members().check_supported(&command) {
            return Ok(Committed::refused(refusal));
        }
        let name = command.name();
        // A read cannot be withdrawn from the log, and its client may leave during the seconds that a large command takes.
        let awaited_entries = if is_large { Vec::new() } else { self.awaited_entries(&command) };
        let proposal = millstream_streams::Proposal { at_ms, request, command, bytes_max, users_at };
        let mut entries = if is_large {
            Box::pin(self.encode_in_parts(proposal)).await?
        } else {
            vec![Proposal(inner.shared.proposed.keep(Decoded::encode(proposal, bytes)))]
        };
        let Some(last) = entries.pop().filter(|last| last.0.len() <= COMMAND_BYTES_MAX) else {
            let limit = COMMAND_BYTES_MAX as u64;
            return Ok(Committed::refused(Refusal::LimitExceeded { field: "command".to_owned(), limit }));
        };
        // openraft now appends the entry to the log and replicates it. It answers when a majority has synced the entry, and the state
        // machine of this node has applied it.
        let (reads_awaited, reads) = (!awaited_entries.is_empty()).then(oneshot::channel).unzip();
        let written = inner.proposer.propose(entries, last, reads);
        drop((on_queued, awaited));
        let unapplied = reads_awaited.map(|reads| inner.shared.watch.offer(awaited_entries, Arc::new(reads)));
        let written = if is_large { Box::pin(inner.shared.busy.during(written)).await } else { written.await };
        drop(unapplied);
        let response = match written {
            Ok(Ok(response)) => response,
            // The node stops cleanly.
            Ok(Err(RaftError::Fatal(_))) if !self.replica.is_ready() => {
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
        let index = response.log_id.index;
        let term = response.log_id.committed_leader_id().term;
        if let Some(arrived) = arrived {
            probe.answered(index, name, arrived);
        }
        let Applied { outcome, entries, repeated, work_time, .. } = match response.response {
            Some(applied) if applied.stored.is_some() => Box::pin(self.read_stored(applied)).await?,
            Some(applied) => applied,
            None => return Err(Unavailable::CommitUnknown("the log entry held another payload".into())),
        };
        Ok(Committed { log_index: index, term, outcome, entries, repeated, work_time })
    }

    /// Keeps the commands that a held cluster would refuse out of its log.
    async fn refusal_by_hold(
        self,
        request: Option<RequestId>,
        command: &Command,
    ) -> Result<Option<Refusal>, Unavailable> {
        let refusal = |state: &State| {
            let is_retry = request.is_some_and(|request| state.request_recorded(&request));
            if is_retry { None } else { state.refusal_by_hold(command) }
        };
        if self.replica.with_state(refusal).is_none() {
            return Ok(None);
        }
        // Another leader may have ended the hold, and applied an earlier attempt of this request.
        self.replica.reads().barrier(Freshness::Linearizable).await?;
        Ok(self.replica.with_state(refusal))
    }

    /// Encodes a large command as the log entries of its [parts](Part), on another thread.
    async fn encode_in_parts(self, proposal: millstream_streams::Proposal) -> Result<Vec<Proposal>, Unavailable> {
        let shared = &self.replica.inner.shared;
        shared.world.probe.mark("command_in_parts");
        let part_bytes = shared.config.log.part_bytes;
        let encode = move || Ok(Part::split(&proposal.encode(), part_bytes).map(Proposal).collect());
        shared.busy.during(shared.world.blocking(encode)).await.map_err(|_| Unavailable::NotReady)
    }

    /// Waits for admission. A large command, and one that follows it, wait longer than `timeout`: the checkpoint of a large command
    /// takes time even on an idle node.
    async fn wait_for_admission(
        self,
        bytes: usize,
        is_large: bool,
        timeout: Duration,
    ) -> Result<Admitted<'a>, Unavailable> {
        let shared = &self.replica.inner.shared;
        if is_large || shared.checkpoints.backpressure.delays(bytes) && shared.checkpoints.lacks_large_command() {
            let timeout = timeout.max(shared.config.limits.call_time_max);
            return Box::pin(shared.busy.during(self.admit_within(bytes, timeout))).await;
        }
        self.admit_within(bytes, timeout).await
    }

    /// Waits at most `timeout` until there is memory for the effects of a command, and room in the log.
    async fn admit_within(self, bytes: usize, mut timeout: Duration) -> Result<Admitted<'a>, Unavailable> {
        let shared = &self.replica.inner.shared;
        let backpressure = &shared.checkpoints.backpressure;
        // A follower refuses the command anyway, with a better reason.
        if backpressure.delays(bytes) && matches!(self.replica.leader().current(), Leadership::Leader { .. }) {
            shared.world.probe.mark("writes_throttled");
            let deadline = tokio::time::Instant::now() + timeout;
            let throttled = Box::pin(tokio::time::timeout_at(deadline, backpressure.throttle(bytes))).await;
            throttled.map_err(|_| Unavailable::Overloaded { limit: backpressure.bytes_max() })?;
            timeout = deadline.saturating_duration_since(tokio::time::Instant::now());
        }
        shared.admission.admit(bytes, timeout).await
    }

    /// Whether this node leads and has committed something recently, or is busy: then commands in progress will probably be
    /// committed.
    pub fn makes_progress(self) -> bool {
        let silence_max = if is_alone(&self.replica.inner.raft) { SILENCE_MAX_ALONE } else { SILENCE_MAX };
        matches!(self.replica.leader().current(), Leadership::Leader { .. })
            && (self.replica.inner.shared.admission.since_commit() < silence_max || self.is_busy())
    }

    /// Waits for the command of a follower. If it waits long in a queue while other commands are committed, this node counts as busy,
    /// so that the follower continues to wait, as a client of this node would.
    pub async fn wait_for_follower<T>(self, command: impl Future<Output = T>) -> T {
        let shared = &self.replica.inner.shared;
        let mut command = pin!(command);
        loop {
            match tokio::time::timeout(QUEUE_TIME_LONG, &mut command).await {
                Ok(result) => return result,
                // A commit at the start of the wait may have been the last one before a partition, which a busy node reports later.
                Err(_) if shared.admission.since_commit() < QUEUE_TIME_LONG / 2 => shared.busy.note(),
                Err(_) => {}
            }
        }
    }

    /// Whether this node has recently worked on a long script or a large command.
    pub fn is_busy(self) -> bool {
        self.replica.inner.shared.busy.is_busy()
    }

    /// Whether the leader has recently said that commands wait for a long script or a large command.
    pub fn is_leader_busy(self) -> bool {
        self.replica.inner.shared.busy.is_leader_busy()
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "in a test a panic is a failure")]
mod tests {
    use millstream_streams::{Append, Batch, BatchMode, Fields, NewId, encode_proposal};

    use super::*;
    use crate::testing::{SingleNode, stream};

    /// A batch that appends entries with this many bytes in total.
    fn batch(bytes: usize) -> Command {
        let append = |bytes| {
            let fields = Fields::from_pairs([("f", vec![b'x'; bytes])]).unwrap();
            let stream = stream("large");
            Append {
                stream,
                id: NewId::Auto,
                fields,
                no_create: false,
                trim: None,
                idempotency: None,
                defaults: None,
                if_key_last_id: None,
            }
            .into()
        };
        let operations = vec![append(bytes / 2), append(bytes - bytes / 2)];
        Batch { operations, guards: Vec::new(), mode: BatchMode::AllOrNothing }.into()
    }

    #[tokio::test]
    async fn a_command_of_one_byte_too_many_is_refused_before_the_log() {
        let node = SingleNode::start().await;
        let bytes_max = node.shared().config.limits.response_bytes_max as u64;
        let at_ms = node.replica.time().stamp_ms();
        let encoded = |bytes| encode_proposal(at_ms, None, &batch(bytes), bytes_max, 0).len();
        let most = COMMAND_BYTES_MAX - (encoded(COMMAND_BYTES_MAX) - COMMAND_BYTES_MAX);
        assert_eq!(encoded(most), COMMAND_BYTES_MAX);
        let done = node.replica.writes().propose(None, batch(most)).await.unwrap();
        assert!(done.outcome.is_ok() && 0 < done.log_index);
        let refused = node.replica.writes().propose(None, batch(most + 1)).await.unwrap();
        let limit = COMMAND_BYTES_MAX as u64;
        assert_eq!(refused.outcome, Err(Refusal::LimitExceeded { field: "command".into(), limit }));
        assert_eq!((refused.log_index, node.shared().log.last_index()), (0, done.log_index));
        node.stop().await;
    }
}
