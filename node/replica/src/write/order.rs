//! The task that decides the order of proposals.
//!
//! Commands are proposed as they arrive, and many are in progress at once. Two kinds need a *turn*, which begins when all earlier
//! commands are applied and the clients that those have woken are served:
//!
//! - scripts, whose effects are valid only directly after the state on which they ran;
//! - a command that could remove an element for which a client waits. As in Redis, a BLPOP that was woken by RPUSH gets its element
//!   before the next DEL, although its pop is a log entry of its own.
//!
//! Blocking pops have a queue of their own, because they must pass the commands that wait for them.

use std::pin::pin;
use std::time::Duration;

use futures::future::BoxFuture;
use futures::stream::{FuturesUnordered, StreamExt};
use millstream_node_network::Execute;
use millstream_node_watch::Awaited;
use millstream_node_world::{ComputePool, spawn};
use millstream_streams::limits::SHARED_READS_MAX;
use millstream_streams::{Command, Key, RequestId, Takes};
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep_until};

use super::clone::clone_in_steps;
use super::queues::{Job, Receivers, Request, Submitted, Turn};
use crate::handle::{Replica, Writes};
use crate::outcome::{Committed, Unavailable};

/// With more log entries in progress, group reads gather until one of those is applied. They would wait for that commit anyway, so the
/// size of their entry does not depend on how soon a thread is free.
const FEW_ENTRIES: usize = 4;
/// They wait at most this long.
const READ_DELAY_MAX: Duration = Duration::from_millis(1);

impl Writes<'_> {
    /// Proposes a command of this node, as [`submit`](Self::submit) does. It is refused if it needs a permission and the cluster has
    /// users.
    pub async fn propose(self, request: Option<RequestId>, command: Command) -> Result<Committed, Unavailable> {
        self.submit(Execute::new(request, &command, 0)).await
    }

    /// Proposes a valid command and waits until it is applied here. The first poll gives it its place in the queue, unless it has
    /// thousands of operations.
    pub async fn submit(self, call: Execute<'_>) -> Result<Committed, Unavailable> {
        self.submit_awaited(call, None).await
    }

    /// Like [`submit`](Self::submit), for a read for which an append may wait.
    pub async fn submit_awaited(self, call: Execute<'_>, awaited: Option<Awaited>) -> Result<Committed, Unavailable> {
        let Execute { request, users_at, queue_timeout, .. } = call;
        let command = clone_in_steps(call.command).await;
        let awaited = awaited.into_iter().collect();
        let submitted = Submitted { request, command, users_at, queue_timeout, keeps_clock: false, awaited };
        self.replica.inner.queues.send(submitted).await
    }

    /// Waits for a turn. Other commands wait until it is used or dropped. Fails if this node stops.
    pub async fn take_turn(self) -> Result<Turn, Unavailable> {
        // This first wait does not delay other commands.
        self.waiters_served(None).await;
        self.replica.inner.queues.take_turn().await
    }

    /// What a command could take from the clients that wait for elements now.
    pub fn takes_from_waiters(self, command: &Command) -> Takes {
        let watch = self.replica.watch();
        if watch.has_queues() { command.takes(|key| watch.awaits_elements(key)) } else { Takes::Nothing }
    }

    /// Waits until the woken readers of the keys from which a command removes something have their places in the queue.
    pub async fn let_waiters_go_first(self, command: &Command) {
        if self.replica.watch().has_queues() {
            let keys: Vec<_> = command.operations().filter(|it| it.may_remove()).flat_map(Command::keys).collect();
            self.waiters_served(Some(&keys)).await;
        }
    }

    /// Waits until the woken clients of these keys have submitted their commands. `None`: the clients that wait for any element.
    async fn waiters_served(self, keys: Option<&[&Key]>) {
        if keys.is_none_or(|keys| !keys.is_empty()) && self.replica.watch().has_queues() {
            // The leader may have to ask the follower of a client whether it still runs.
            let time_max = Duration::from_millis(self.replica.config().raft.election_ms_max);
            let _ = Box::pin(tokio::time::timeout(time_max, self.replica.watch().woken_served(keys))).await;
        }
    }
}

/// Starts the task. When the replica stops, it answers the commands that it has, and ends.
pub(crate) fn order_proposals(replica: &Replica, Receivers { mut requests, pops }: Receivers) {
    let replica = replica.clone();
    // Its own pool, so that no proposal waits for the requests of connections.
    let compute_pool = ComputePool::new(replica.world());
    spawn(compute_pool.run(Box::pin(async move {
        let mut ready = replica.inner.ready.subscribe();
        let mut stopping = pin!(async { drop(ready.wait_for(|ready| !ready).await) });
        let mut order = Order {
            replica: &replica,
            pops,
            reads: Vec::new(),
            reads_due: Instant::now(),
            in_progress: FuturesUnordered::new(),
        };
        loop {
            let next = async {
                tokio::select! {
                    biased;
                    request = requests.recv() => request,
                    () = &mut stopping => None,
                }
            };
            let Some(request) = order.wait(next, Pops::Pass).await else { break };
            order.serve(request).await;
            if !order.reads.is_empty() && requests.is_empty() {
                // Lets the other readers submit their commands.
                tokio::task::yield_now().await;
                let is_awaited = || order.reads.iter().any(|(read, _)| !read.awaited.is_empty());
                if requests.is_empty() && (order.in_progress.len() <= FEW_ENTRIES || is_awaited()) {
                    order.start_reads();
                }
            }
        }
        requests.close();
        order.pops.close();
        while let Some(request) = requests.recv().await {
            order.serve(request).await;
        }
        order.start_reads();
        order.start_pops(Pops::Pass);
        order.drain().await;
    })));
}

/// What happens to blocking pops during a wait.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Pops {
    Wait,
    Pass,
    /// They do not advance the state's clock, so nothing expires before them.
    PassWithoutTime,
}

struct Order<'a> {
    replica: &'a Replica,
    pops: mpsc::UnboundedReceiver<Job>,
    /// The last commands, if they are group reads that may [share an entry](super::shared_reads) with the next one.
    reads: Vec<Job>,
    /// When those reads start at the latest.
    reads_due: Instant,
    /// They are first polled in the order of their arrival, and end when they are applied or their callers give up.
    in_progress: FuturesUnordered<BoxFuture<'a, ()>>,
}

impl Order<'_> {
    async fn serve(&mut self, request: Request) {
        let mut job = match request {
            Request::Command(waiting) => {
                let Some(job) = waiting.upgrade().and_then(|job| job.lock().take()) else { return };
                if job.0.is_small_read() {
                    return self.add_read(job);
                }
                self.start_reads();
                if self.replica.writes().takes_from_waiters(&job.0.command) == Takes::Nothing {
                    return self.start(job, None);
                }
                self.begin_turn().await;
                job
            }
            Request::Turn(caller) => {
                self.start_reads();
                self.begin_turn().await;
                let (turn, used) = oneshot::channel();
                // If the caller has given up, that drops the turn.
                let _ = caller.send(Turn(turn));
                let Ok(job) = used.await else { return };
                job
            }
        };
        if self.replica.writes().takes_from_waiters(&job.0.command) == Takes::ByExpiry {
            // Scripts advance the clock only to the time at which they have run.
            job.0.keeps_clock = matches!(job.0.command, Command::CommitScripts(_));
            self.start(job, None);
            self.serve_waiters(Pops::PassWithoutTime).await;
        } else {
            let (on_queued, queued) = oneshot::channel();
            self.start(job, Some(on_queued));
            let _ = self.wait(queued, Pops::Wait).await;
        }
    }

    fn add_read(&mut self, job: Job) {
        let differs =
            self.reads.first().is_some_and(|(first, _)| !self.replica.writes().may_share_entry(first, &job.0));
        if differs || self.reads.len() == SHARED_READS_MAX {
            self.start_reads();
        }
        if self.reads.is_empty() {
            self.reads_due = Instant::now() + READ_DELAY_MAX;
        }
        self.reads.push(job);
    }

    fn start_reads(&mut self) {
        if 1 < self.reads.len() {
            self.in_progress.push(Box::pin(self.replica.writes().propose_together(std::mem::take(&mut self.reads))));
        } else if let Some(read) = self.reads.pop() {
            self.start(read, None);
        }
    }

    async fn begin_turn(&mut self) {
        self.serve_waiters(Pops::Pass).await;
        self.drain().await;
    }

    /// Waits for the commands in progress, and starts the pops of the clients that they have woken.
    async fn serve_waiters(&mut self, pops: Pops) {
        self.drain().await;
        let replica = self.replica;
        self.wait(replica.writes().waiters_served(None), pops).await;
        self.start_pops(pops);
    }

    async fn drain(&mut self) {
        // Meanwhile, no read can join the commit of an append.
        let _no_reads = self.replica.inner.proposer.expect_no_reads();
        while self.in_progress.next().await.is_some() {}
    }

    /// Waits for `event` while the commands in progress continue.
    async fn wait<T>(&mut self, event: impl Future<Output = T>, pops: Pops) -> T {
        let mut event = pin!(event);
        loop {
            let reads_due = self.reads_due;
            tokio::select! {
                biased;
                Some(()) = self.in_progress.next() => self.start_reads(),
                Some(pop) = self.pops.recv(), if pops != Pops::Wait => self.start_pop(pop, pops),
                result = &mut event => return result,
                // The block creates the timer only if it is polled.
                () = async { sleep_until(reads_due).await }, if !self.reads.is_empty() => self.start_reads(),
            }
        }
    }

    fn start_pops(&mut self, pops: Pops) {
        while let Ok(pop) = self.pops.try_recv() {
            self.start_pop(pop, pops);
        }
    }

    fn start_pop(&mut self, mut pop: Job, pops: Pops) {
        pop.0.keeps_clock = pops == Pops::PassWithoutTime;
        self.start(pop, None);
    }

    /// Drops `on_queued` when the place of the command in the log is certain, or when it has failed.
    fn start(&mut self, job: Job, on_queued: Option<oneshot::Sender<()>>) {
        self.in_progress.push(Box::pin(self.replica.writes().propose_job(job, on_queued)));
    }
}
