//! The queues of the task that [orders](super::order) proposals.

use std::sync::{Arc, Weak};
use std::time::Duration;

use millstream_node_watch::Awaited;
use millstream_streams::{Command, RequestId};
use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot};

use crate::outcome::{Committed, Unavailable};

/// A command on its way into the log. The fields are those of [`Execute`](millstream_node_network::Execute).
pub(crate) struct Submitted {
    pub(super) request: Option<RequestId>,
    pub(super) command: Command,
    pub(super) users_at: u64,
    pub(super) queue_timeout: Option<Duration>,
    /// The command does not advance the state's clock.
    pub(super) keeps_clock: bool,
    /// The appends that wait for this read, so that it shares their commit.
    pub(super) awaited: Vec<Awaited>,
}

impl Submitted {
    /// A command of this node.
    pub(crate) fn new(command: Command, users_at: u64) -> Self {
        Self { request: None, command, users_at, queue_timeout: None, keeps_clock: false, awaited: Vec::new() }
    }

    /// Passes the command to `send`, which fails if the task has ended, and waits for the result.
    async fn result(self, send: impl FnOnce(Job) -> bool) -> Result<Committed, Unavailable> {
        let (caller, result) = oneshot::channel();
        if !send((self, caller)) {
            return Err(Unavailable::NotReady);
        }
        result.await.unwrap_or(Err(Unavailable::Stopped))
    }
}

/// A command and its caller.
pub(super) type Job = (Submitted, oneshot::Sender<Result<Committed, Unavailable>>);

pub(super) enum Request {
    /// The caller owns the command while it waits, so its memory is freed at once if the caller gives up.
    Command(Weak<Mutex<Option<Job>>>),
    Turn(oneshot::Sender<Turn>),
}

/// The right to make the next proposal.
pub struct Turn(pub(super) oneshot::Sender<Job>);

impl Turn {
    /// Proposes a command and waits until it is applied. Other commands follow it at once.
    pub async fn propose(self, command: Command, users_at: u64) -> Result<Committed, Unavailable> {
        Submitted::new(command, users_at).result(|job| self.0.send(job).is_ok()).await
    }
}

pub(crate) struct Queues {
    requests: mpsc::UnboundedSender<Request>,
    pops: mpsc::UnboundedSender<Job>,
}

pub(crate) struct Receivers {
    pub(super) requests: mpsc::UnboundedReceiver<Request>,
    pub(super) pops: mpsc::UnboundedReceiver<Job>,
}

impl Queues {
    pub(crate) fn new() -> (Self, Receivers) {
        let (requests, pops) = (mpsc::unbounded_channel(), mpsc::unbounded_channel());
        (Self { requests: requests.0, pops: pops.0 }, Receivers { requests: requests.1, pops: pops.1 })
    }

    pub(super) async fn send(&self, submitted: Submitted) -> Result<Committed, Unavailable> {
        let waiting = Arc::new(Mutex::new(None));
        let send = |job: Job| match &job.0.command {
            Command::WriteValues(write) if write.waits => self.pops.send(job).is_ok(),
            _ => {
                *waiting.lock() = Some(job);
                self.requests.send(Request::Command(Arc::downgrade(&waiting))).is_ok()
            }
        };
        submitted.result(send).await
    }

    pub(super) async fn take_turn(&self) -> Result<Turn, Unavailable> {
        let (caller, turn) = oneshot::channel();
        // Without the task, `caller` is dropped.
        let _ = self.requests.send(Request::Turn(caller));
        turn.await.map_err(|_| Unavailable::NotReady)
    }
}
