//! Runs one round on the interpreter's thread, and gives it up when a script outlasts its time limit.

use std::cell::RefCell;
use std::iter::repeat;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use millstream_node_replica::{Interrupted, Leadership};
use millstream_node_world::{Worker, spawn};
use millstream_streams::State;

use super::deadline::{Deadline, RunningScript};
use super::given_up::{Admission, BUSY};
use super::host::Node;
use super::queue::{ScriptRequest, StoppedScript};
use super::round::Round;
use super::{Callers, LONG_REQUEST, Ran, answer};
use crate::{Error, Service};

/// How often a request checks whether the given-up script of its user has ended.
const ADMISSION_INTERVAL: Duration = Duration::from_millis(20);

impl Service {
    /// Runs the first waiting requests on `state`, or on a clone of the current one. `None`: they have failed, or wait again.
    pub(super) async fn run_round(&self, state: Option<State>, keeps_state: bool) -> Option<Ran> {
        let mut callers = self.take_admitted();
        if callers.is_empty() {
            return None;
        }
        let idle = self.scripts.worker.lock().take();
        let worker = match idle.map(Ok).or_else(|| self.replica.world().spawn.worker("scripts")).transpose() {
            Ok(worker) => worker,
            Err(error) => {
                tracing::error!(%error, "the thread for scripts did not start");
                answer(callers, repeat(Err(Error::Internal("the thread for scripts did not start"))));
                return None;
            }
        };
        let is_ahead = state.is_some();
        let requests = callers.iter().map(|waiting| waiting.request.clone()).collect();
        let deadline = Arc::<Deadline>::default();
        let ended = tokio::select! {
            biased;
            ran = self.execute_round(worker.as_ref(), deadline.clone(), state, requests, keeps_state) => Ok(ran),
            script = deadline.give_up(&*self.replica.world().clock), if worker.is_some() => Err(script),
        };
        let ran = match ended {
            Ok(ran) => ran,
            Err(script) => {
                self.give_up_round(worker?, &deadline, script, callers);
                return None;
            }
        };
        *self.scripts.worker.lock() = worker;
        match ran {
            Ok(ran) => {
                self.scripts.put_back(callers.split_off(ran.results.len().min(callers.len())));
                // A time limit would not help others who wait behind a hundred scripts of one user.
                if let Some((caller, (_, time))) = callers.iter().zip(&ran.results).max_by_key(|(_, (_, time))| *time)
                    && let Some(user) = caller.request.user()
                    && (LONG_REQUEST <= *time || self.has_script_limit(user))
                {
                    self.scripts.move_to_back(user);
                }
                return Some(Ran { callers, ..ran });
            }
            Err(Interrupted::Storage(error)) if !is_ahead => answer(callers, repeat(Err(error.into()))),
            Err(Interrupted::Panicked) => answer(callers, repeat(Err(Error::Internal("a script panicked")))),
            Err(Interrupted::Outdated | Interrupted::Storage(_)) => self.scripts.put_back(callers),
        }
        None
    }

    fn has_script_limit(&self, user: &str) -> bool {
        self.replica.reads().users().get(user).is_some_and(|account| account.limits().max_script_ms.is_some())
    }

    async fn execute_round(
        &self,
        worker: Option<&Worker>,
        deadline: Arc<Deadline>,
        state: Option<State>,
        requests: Vec<Arc<ScriptRequest>>,
        keeps_state: bool,
    ) -> Result<Ran, Interrupted> {
        let service = self.clone();
        let leadership = self.replica.leader().current();
        let running = self.replica.writes().in_sandbox(worker, state, move |sandbox, mut trial| {
            // The round owns the interpreter, so the next one finds none if this one is given up or panics.
            let mut interpreter = service.scripts.interpreter.lock().take().unwrap_or_default();
            if let Leadership::Leader { term } = leadership {
                interpreter.set_term(term);
            }
            let actions = RefCell::default();
            let node = Node { service: &service, actions: &actions, deadline: &deadline };
            let results = Round::new(sandbox, &mut interpreter, node).execute(&mut trial, &requests);
            if !deadline.is_given_up() {
                *service.scripts.interpreter.lock() = Some(interpreter);
            }
            let results = results?;
            let next_state = keeps_state.then(|| trial.next_state()).flatten();
            Ok(Ran { callers: Vec::new(), results, commit: trial.finish(), actions: actions.into_inner(), next_state })
        });
        running.await
    }

    /// Leaves a round to itself. All its requests run again, but the overdue script then fails at once.
    fn give_up_round(&self, worker: Worker, deadline: &Arc<Deadline>, script: RunningScript, callers: Callers) {
        let request = callers[script.request].request.clone();
        let user = request.user().unwrap_or_default();
        let time = self.replica.world().clock.monotonic().saturating_sub(script.began);
        // A node that was frozen, or had to wait for its disk, must not fail a short script.
        let has_hardly_run = worker.cpu_time().is_some_and(|cpu| cpu < script.round_cpu_start + 2 * LONG_REQUEST);
        let runs_again = has_hardly_run && !script.has_compiled && !request.was_given_up.swap(true, Ordering::Relaxed);
        worker.abandon();
        tracing::warn!(user, ?time, runs_again, "a script has not stopped at its time limit, and was given up");
        if !runs_again {
            request.stop(StoppedScript { position: script.position, error: script.limit.error(), time });
        }
        if let Some(account) = self.replica.reads().users().get(user) {
            account.usage.script_us.fetch_add(time.as_micros() as u64, Ordering::Relaxed);
        }
        self.scripts.given_up.lock().add(user, deadline);
        self.scripts.put_back(callers);
        self.scripts.move_to_back(user);
    }

    /// Takes the waiting requests, except those that must wait for a given-up script of their user.
    fn take_admitted(&self) -> Callers {
        let callers = self.scripts.take_all();
        if !self.scripts.given_up.lock().restrict_users() {
            return callers;
        }
        let (admitted, delayed): (Callers, Callers) = callers.into_iter().partition(|it| self.admit(&it.request));
        if !delayed.is_empty() {
            // Outside the queue, they take no room from other users.
            spawn(self.clone().enqueue_when_admitted(delayed));
        }
        admitted
    }

    /// Returns false if a request must wait. A refused request takes part in a round too, which records its outcome.
    fn admit(&self, request: &ScriptRequest) -> bool {
        let Some(user) = request.user() else { return true };
        if request.stopped().is_some_and(|script| script.position == 0) {
            return true;
        }
        match self.scripts.given_up.lock().admission(user) {
            Admission::Runs => true,
            Admission::Waits => false,
            Admission::IsRefused => {
                request.stop(StoppedScript { position: 0, error: BUSY.to_owned(), time: Duration::ZERO });
                true
            }
        }
    }

    async fn enqueue_when_admitted(self, mut delayed: Callers) {
        while !delayed.is_empty() {
            tokio::time::sleep(ADMISSION_INTERVAL).await;
            for waiting in delayed.extract_if(.., |waiting| self.admit(&waiting.request)) {
                self.enqueue(waiting);
            }
        }
    }
}
