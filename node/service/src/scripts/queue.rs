//! The requests with scripts that wait for a round, and the interpreter that runs them.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use millstream_node_world::Worker;
use millstream_scripts::Interpreter;
use millstream_streams::{Command, RequestId};
use parking_lot::Mutex;
use tokio::sync::{Notify, oneshot};

use super::given_up::GivenUpScripts;

/// `R` is the result of a request.
pub(crate) struct Scripts<R> {
    pub(crate) queue: Mutex<Queue<R>>,
    pub(crate) arrival: Notify,
    /// A round takes the interpreter and its thread, and returns them unless it is given up.
    pub(super) interpreter: Mutex<Option<Interpreter>>,
    pub(super) worker: Mutex<Option<Worker>>,
    pub(super) given_up: Mutex<GivenUpScripts>,
}

pub(crate) struct Queue<R> {
    pub(crate) waiting: VecDeque<Waiting<R>>,
    /// A task runs rounds until the queue is empty.
    pub(crate) is_served: bool,
}

pub(crate) struct Waiting<R> {
    pub(crate) request: Arc<ScriptRequest>,
    pub(crate) result: oneshot::Sender<R>,
}

/// A command with scripts, or a pipeline that must end when a waiting client can be served.
pub(crate) struct ScriptRequest {
    pub(crate) id: Option<RequestId>,
    pub(crate) command: Command,
    /// See [`Proposal::users_at`](millstream_streams::Proposal::users_at).
    pub(crate) users_at: u64,
    /// See [`Execute::is_first_attempt`](millstream_node_network::Execute::is_first_attempt).
    pub(crate) is_first_attempt: bool,
    stopped: Mutex<Option<StoppedScript>>,
    /// It was given up although it had hardly run, and has had its second attempt.
    pub(super) was_given_up: AtomicBool,
}

/// A script that fails without running, if its request takes part in another round.
#[derive(Clone)]
pub(super) struct StoppedScript {
    /// Its position among the scripts of its request.
    pub(super) position: usize,
    pub(super) error: String,
    /// How long it has run.
    pub(super) time: Duration,
}

impl ScriptRequest {
    pub(super) fn new(id: Option<RequestId>, command: Command, users_at: u64, is_first_attempt: bool) -> Self {
        Self { id, command, users_at, is_first_attempt, stopped: Mutex::default(), was_given_up: false.into() }
    }

    pub(super) fn stopped(&self) -> Option<StoppedScript> {
        self.stopped.lock().clone()
    }

    pub(super) fn stop(&self, script: StoppedScript) {
        *self.stopped.lock() = Some(script);
    }

    /// The user of its scripts, if it has any.
    pub(crate) fn user(&self) -> Option<&str> {
        self.command.operations().find_map(|it| if let Command::RunScript(run) = it { Some(&*run.user) } else { None })
    }
}

impl<R> Scripts<R> {
    pub(crate) fn new() -> Self {
        let queue = Mutex::new(Queue { waiting: VecDeque::new(), is_served: false });
        Self {
            queue,
            arrival: Notify::new(),
            interpreter: Mutex::default(),
            worker: Mutex::default(),
            given_up: Mutex::default(),
        }
    }

    /// Takes the requests whose callers still wait.
    pub(crate) fn take_all(&self) -> Vec<Waiting<R>> {
        self.queue.lock().waiting.drain(..).filter(|waiting| !waiting.result.is_closed()).collect()
    }

    /// Returns requests that have had no effect to the front of the queue.
    pub(crate) fn put_back(&self, requests: Vec<Waiting<R>>) {
        let mut queue = self.queue.lock();
        requests.into_iter().rev().for_each(|request| queue.waiting.push_front(request));
    }

    /// Lets the requests of all other users go first.
    pub(crate) fn move_to_back(&self, user: &str) {
        self.queue.lock().waiting.make_contiguous().sort_by_key(|waiting| waiting.request.user() == Some(user));
    }

    /// Resolves when a request waits.
    pub(crate) async fn has_waiting(&self) {
        while self.queue.lock().waiting.is_empty() {
            self.arrival.notified().await;
        }
    }

    /// Drops the requests of cancelled callers, and returns true if the task that runs rounds must continue. After
    /// false that task must stop, because the next request starts a new one.
    pub(crate) fn continue_or_stop(&self) -> bool {
        let mut queue = self.queue.lock();
        queue.waiting.retain(|waiting| !waiting.result.is_closed());
        queue.is_served = !queue.waiting.is_empty();
        queue.is_served
    }
}
