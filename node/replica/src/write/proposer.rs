//! Passes the proposals of all connections to openraft, several at a time.
//!
//! A round of replication costs each node a message, a sync and several wake-ups, however few entries it has: as much
//! as twenty small commands. openraft starts a round for whatever has arrived. So proposals wait here while earlier
//! ones are being committed, and share the next round. Each is still a log entry of its own. A single proposal is
//! passed on at once, unless it is an append that has woken group reads: those join its round.

use std::time::Duration;

use futures::StreamExt;
use futures::stream::BoxStream;
use millstream_node_types::{Proposal, TypeConfig};
use millstream_node_world::spawn;
use openraft::errors::{ClientWriteError, Fatal, RaftError};
use openraft::raft::{WriteOption, WriteResponse, WriteResult};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{Instant, timeout_at};

use crate::state_machine::Raft;

/// The longest wait for the previous round. With slower disks or networks, several rounds are in progress.
const DELAY_MAX: Duration = Duration::from_millis(1);
/// Proposals that together reach one of these sizes do not wait: the leader can read further requests during their
/// commit.
const FULL_PROPOSALS: usize = 128;
const FULL_BYTES: usize = 32 << 10;
/// A round starts if no proposal arrives during this number of yields of its task: the runtime first polls the
/// sockets, then runs their connections, and then the task that coalesces their commands.
const IDLE_YIELDS: u32 = 3;

/// The log id and the outcome of a proposal, or why openraft has none.
pub(crate) type Written = Result<WriteResponse<TypeConfig>, RaftError<TypeConfig, ClientWriteError<TypeConfig>>>;

/// Resolves when the reads that are to share the round of an append are in the queue.
type Reads = oneshot::Receiver<()>;
/// The earlier parts of a large proposal, its last or only log entry, its caller, and its reads.
type Queued = (Vec<Proposal>, Proposal, oneshot::Sender<Written>, Option<Reads>);
type Queue = mpsc::UnboundedReceiver<Queued>;
/// The results of the proposals of one round, in their order.
type Results = BoxStream<'static, Result<WriteResult<TypeConfig>, Fatal<TypeConfig>>>;

/// The queue of proposals. [`admission`](super::admission) limits its length.
pub(crate) struct Proposer {
    queue: mpsc::UnboundedSender<Queued>,
    /// False while no read can be proposed.
    expects_reads: watch::Sender<bool>,
}

/// See [`Proposer::expect_no_reads`].
pub(super) struct NoReads<'a>(&'a Proposer);

impl Drop for NoReads<'_> {
    fn drop(&mut self) {
        self.0.expects_reads.send_replace(true);
    }
}

impl Proposer {
    /// Starts the task that passes on the proposals. It ends when this is dropped. `timeout` limits the wait for a commit.
    pub(crate) fn start(raft: Raft, timeout: Duration) -> Self {
        let (sender, queue) = mpsc::unbounded_channel();
        let (expects_reads, expectation) = watch::channel(true);
        spawn(async move {
            run(|proposals| raft.client_write_many(proposals, WriteOption::default()), queue, expectation, timeout)
                .await
        });
        Self { queue: sender, expects_reads }
    }

    /// Proposals enter the log in the order of these calls. The result fails if the proposal was not committed in time; it may
    /// still be. `earlier_parts` enter the log directly before the proposal.
    pub(crate) fn propose(
        &self,
        earlier_parts: Vec<Proposal>,
        proposal: Proposal,
        reads: Option<Reads>,
    ) -> oneshot::Receiver<Written> {
        let (caller, written) = oneshot::channel();
        // Without the task, `caller` is dropped.
        let _ = self.queue.send((earlier_parts, proposal, caller, reads));
        written
    }

    /// Until the result is dropped, no round waits for reads.
    pub(super) fn expect_no_reads(&self) -> NoReads<'_> {
        self.expects_reads.send_replace(false);
        NoReads(self)
    }
}

async fn run<F>(
    write: impl Fn(Vec<Proposal>) -> F,
    mut queue: Queue,
    mut expects_reads: watch::Receiver<bool>,
    timeout: Duration,
) where
    F: Future<Output = Result<Results, Fatal<TypeConfig>>>,
{
    let mut next = Proposals::default();
    // Several clients write at the same time.
    let mut is_busy = false;
    while next.begin(&mut queue).await {
        next.take_queued(&mut queue);
        if is_busy {
            next.take_imminent(&mut queue).await;
        }
        if !next.reads.is_empty() {
            tokio::select! {
                biased;
                _ = tokio::time::timeout(DELAY_MAX, next.take_reads(&mut queue)) => {}
                _ = expects_reads.wait_for(|expects| !expects) => {}
            }
        }
        let Proposals { proposals, callers, .. } = std::mem::take(&mut next);
        is_busy = 1 < proposals.len();
        let deadline = Instant::now() + timeout;
        let Ok(results) = timeout_at(deadline, write(proposals)).await else { continue };
        let results = results.unwrap_or_else(|_| Box::pin(futures::stream::empty()));
        let mut answering = Box::pin(timeout_at(deadline, answer(callers, results)));
        tokio::select! {
            biased;
            _ = &mut answering => {}
            () = next.fill(&mut queue) => drop(spawn(answering)),
        }
        is_busy |= !next.proposals.is_empty();
    }
}

/// Sends each caller its result. The results end early if Raft stops.
async fn answer(callers: Vec<oneshot::Sender<Written>>, results: Results) {
    let mut results = results.fuse();
    for caller in callers {
        let result = results.next().await.unwrap_or(Err(Fatal::Stopped));
        // Fails if the call was cancelled.
        let _ = caller.send(result.map_err(RaftError::Fatal).and_then(|result| result.map_err(RaftError::APIError)));
    }
}

/// The proposals that are passed to openraft together.
#[derive(Default)]
struct Proposals {
    proposals: Vec<Proposal>,
    callers: Vec<oneshot::Sender<Written>>,
    reads: Vec<Reads>,
    bytes: usize,
    /// When the first proposal has waited long enough.
    due: Option<Instant>,
}

impl Proposals {
    fn push(&mut self, (earlier_parts, proposal, caller, reads): Queued) {
        for part in earlier_parts {
            self.push((Vec::new(), part, oneshot::channel().0, None));
        }
        self.due.get_or_insert_with(|| Instant::now() + DELAY_MAX);
        self.bytes += proposal.0.len();
        self.proposals.push(proposal);
        self.callers.push(caller);
        self.reads.extend(reads);
    }

    fn is_full(&self) -> bool {
        FULL_PROPOSALS <= self.proposals.len() || FULL_BYTES <= self.bytes
    }

    fn is_due(&self) -> bool {
        self.is_full() || self.due.is_some_and(|due| due <= Instant::now())
    }

    /// Waits until there is a proposal; false: there will be none.
    async fn begin(&mut self, queue: &mut Queue) -> bool {
        if self.proposals.is_empty()
            && let Some(queued) = queue.recv().await
        {
            self.push(queued);
        }
        !self.proposals.is_empty()
    }

    /// Adds the proposals that have arrived; false: there were none.
    fn take_queued(&mut self, queue: &mut Queue) -> bool {
        let before = self.proposals.len();
        while let Ok(queued) = queue.try_recv() {
            self.push(queued);
        }
        before < self.proposals.len()
    }

    /// Lets the connections run, and adds their proposals until they have no more requests or the round is due.
    async fn take_imminent(&mut self, queue: &mut Queue) {
        let mut idle = 0;
        while idle < IDLE_YIELDS && !self.is_due() {
            tokio::task::yield_now().await;
            idle = if self.take_queued(queue) { 0 } else { idle + 1 };
        }
    }

    /// Adds proposals until the appends have their reads. Cancelling it loses none.
    async fn take_reads(&mut self, queue: &mut Queue) {
        while let Some(reads) = self.reads.pop() {
            // The sender is only dropped.
            let _ = reads.await;
            self.take_queued(queue);
        }
    }

    /// Adds proposals until the round is due. Cancelling it loses none.
    async fn fill(&mut self, queue: &mut Queue) {
        self.begin(queue).await;
        let Some(due) = self.due else { return };
        let filling = async {
            while !self.is_full()
                && let Some(queued) = queue.recv().await
            {
                self.push(queued);
            }
        };
        let _ = timeout_at(due, filling).await;
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "in a test a panic is a failure")]
mod tests {
    use millstream_node_types::{CommittedLeaderId, LogId};
    use openraft::vote::RaftLeaderId;
    use tokio_stream::wrappers::UnboundedReceiverStream;

    use super::*;

    const TIMEOUT: Duration = Duration::from_secs(30);

    /// A round that has reached the log: the lengths of its proposals, and where the test sends their indexes to commit
    /// them.
    type Passed = (Vec<usize>, mpsc::UnboundedSender<u64>);

    fn proposal(bytes: usize) -> Proposal {
        Proposal(vec![0; bytes].into())
    }

    fn start() -> (impl Fn(usize) -> oneshot::Receiver<Written>, mpsc::UnboundedReceiver<Passed>) {
        let (proposer, passed) = start_proposer();
        (move |bytes| proposer.propose(Vec::new(), proposal(bytes), None), passed)
    }

    fn start_proposer() -> (Proposer, mpsc::UnboundedReceiver<Passed>) {
        let ((sender, queue), (pass, passed)) = (mpsc::unbounded_channel(), mpsc::unbounded_channel());
        let write = move |round: Vec<Proposal>| {
            let (commit, indexes) = mpsc::unbounded_channel();
            pass.send((round.iter().map(|proposal| proposal.0.len()).collect(), commit)).unwrap();
            let written = |index| {
                Ok(Ok(WriteResponse { log_id: LogId::new(CommittedLeaderId::new(1, 1), index), response: None }))
            };
            std::future::ready(Ok(UnboundedReceiverStream::new(indexes).map(written).boxed()))
        };
        let (expects_reads, expectation) = watch::channel(true);
        tokio::spawn(run(write, queue, expectation, TIMEOUT));
        (Proposer { queue: sender, expects_reads }, passed)
    }

    #[tokio::test(start_paused = true)]
    async fn an_append_waits_for_its_read_only_briefly_and_only_if_that_can_come() {
        for (case, round, wait) in [
            ("comes", vec![1, 2], Duration::ZERO),
            ("late", vec![1], DELAY_MAX),
            ("cannot come", vec![1], Duration::ZERO),
        ] {
            let ((proposer, mut passed), began) = (start_proposer(), Instant::now());
            let (awaited, reads) = oneshot::channel();
            let _append = proposer.propose(Vec::new(), proposal(1), Some(reads));
            tokio::task::yield_now().await;
            assert!(passed.is_empty());
            let _no_reads = (case == "cannot come").then(|| proposer.expect_no_reads());
            if case == "comes" {
                drop((proposer.propose(Vec::new(), proposal(2), None), awaited));
            }
            assert_eq!((passed.recv().await.unwrap().0, began.elapsed()), (round, wait), "{case}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn proposals_that_arrive_during_a_commit_share_the_next_round() {
        let ((propose, mut passed), began) = (start(), Instant::now());
        let mut callers = vec![propose(1)];
        let (_, commit) = passed.recv().await.unwrap();
        for bytes in 2..=4 {
            callers.push(propose(bytes));
            tokio::task::yield_now().await;
        }
        assert!(passed.is_empty());
        // A cancelled call must not shift the results of the others.
        drop(callers.remove(2));
        commit.send(11).unwrap();
        let (round, commit) = passed.recv().await.unwrap();
        assert_eq!(round, [2, 3, 4]);
        (12..=14).for_each(|index| commit.send(index).unwrap());
        for (caller, index) in callers.into_iter().zip([11, 12, 14]) {
            assert_eq!(caller.await.unwrap().unwrap().log_id.index, index);
        }
        assert_eq!(began.elapsed(), Duration::ZERO, "no timer was needed");
    }

    #[tokio::test(start_paused = true)]
    async fn a_round_that_is_full_or_due_does_not_wait_for_the_one_before() {
        for (sizes, wait) in
            [(vec![1], DELAY_MAX), (vec![FULL_BYTES], Duration::ZERO), (vec![1; FULL_PROPOSALS], Duration::ZERO)]
        {
            let ((propose, mut passed), began) = (start(), Instant::now());
            let first = propose(1);
            let (_, commit) = passed.recv().await.unwrap();
            let _callers: Vec<_> = sizes.iter().copied().map(&propose).collect();
            assert_eq!((passed.recv().await.unwrap().0, began.elapsed()), (sizes, wait));
            commit.send(7).unwrap();
            assert_eq!(first.await.unwrap().unwrap().log_id.index, 7);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn callers_learn_of_a_timeout_and_of_the_end_of_raft() {
        let ((propose, mut passed), began) = (start(), Instant::now());
        let late = propose(1);
        let _uncommitted = passed.recv().await;
        assert!(late.await.is_err());
        assert_eq!(began.elapsed(), TIMEOUT);
        let callers = [propose(1), propose(2)];
        drop(passed.recv().await);
        for caller in callers {
            assert!(matches!(caller.await, Ok(Err(RaftError::Fatal(Fatal::Stopped)))));
        }
    }
}
