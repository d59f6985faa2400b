//! Runs scripts on the leader, and commits their effects.
//!
//! Requests with scripts wait in a queue. A *round* stops other proposals, waits until the earlier ones are applied, runs the
//! waiting requests in a [`Sandbox`](millstream_node_replica::Sandbox), and proposes their effects and outcomes as one command. Other
//! proposals follow it at once. Clients get their replies after its commit, which also proves that the round has seen the newest
//! state. A round without effects needs only a read barrier for that.

mod host;
pub(crate) mod queue;
mod round;
mod stopwatch;

use std::cell::RefCell;
use std::sync::Arc;

use millstream_node_access::Origin;
use millstream_node_network::Execute;
use millstream_node_replica::{Committed, Interrupted, Turn, Unavailable, clone_in_steps};
use millstream_node_world::spawn;
use millstream_streams::{Refusal, Tried};
use tokio::sync::oneshot;

use self::host::Node;
use self::round::Round;
pub use self::round::SCRIPTS_DISABLED;
use super::{Error, Result, Service};
use crate::audit::log::Effect;
use crate::scripts::queue::{Info, ScriptRequest, Waiting};

/// The results of the first requests of a round. The others have had no effect, and need another round.
#[derive(Default)]
struct Ran {
    results: Vec<Result<Committed>>,
    /// The results are not in the log, and valid only if this node still leads in this term.
    unconfirmed_term: Option<u64>,
}

impl Ran {
    fn each(result: Result<Committed>, count: usize) -> Self {
        Self { results: vec![result; count], unconfirmed_term: None }
    }
}

impl Service {
    /// Sets what answers INFO in scripts. Later calls have no effect.
    pub fn set_script_info(&self, info: Info) {
        self.scripts.info.get_or_init(|| info);
    }

    /// Executes a script, or a batch or pipeline with scripts, if this node leads.
    pub(super) async fn run_scripts(&self, call: Execute<'_>) -> Result<Committed> {
        let Execute { request: id, command, users_at, is_first_attempt, .. } = call;
        self.require_leader()?;
        self.replica.check_supported(command)?;
        let (result, done) = oneshot::channel();
        let command = clone_in_steps(command).await;
        let request = Arc::new(ScriptRequest { id, command, users_at, is_first_attempt });
        {
            let mut queue = self.scripts.queue.lock();
            if self.limits.proposals_max <= queue.waiting.len() {
                return Err(Unavailable::Overloaded { limit: self.limits.proposals_max as u64 }.into());
            }
            queue.waiting.push_back(Waiting { request, result });
            if !std::mem::replace(&mut queue.is_served, true) {
                spawn(self.clone().run_rounds());
            }
        }
        done.await.unwrap_or(Err(Unavailable::Stopped.into()))
    }

    async fn run_rounds(self) {
        while self.scripts.continue_or_stop() {
            let turn = self.replica.take_turn().await;
            let mut waiting = std::mem::take(&mut self.scripts.queue.lock().waiting);
            let requests = waiting.iter().map(|waiting| waiting.request.clone()).collect();
            let Ran { results, unconfirmed_term } = match turn {
                Ok(turn) => self.run_round(turn, requests).await,
                Err(stops) => Ran::each(Err(stops.into()), waiting.len()),
            };
            let callers = waiting.drain(..results.len().min(waiting.len())).map(|waiting| waiting.result).collect();
            match unconfirmed_term {
                // The next round need not wait for that.
                Some(term) => drop(spawn(self.clone().confirm_and_answer(term, callers, results))),
                None => answer(callers, results),
            }
            let mut queue = self.scripts.queue.lock();
            waiting.append(&mut queue.waiting);
            queue.waiting = waiting;
        }
    }

    async fn confirm_and_answer(self, term: u64, callers: Vec<Answer>, mut results: Vec<Result<Committed>>) {
        match self.replica.confirm_newest(term).await {
            Ok(()) => self.replica.mark("scripts_only_read"),
            Err(unavailable) => results.fill(Err(unavailable.into())),
        }
        answer(callers, results);
    }

    async fn run_round(&self, turn: Turn, requests: Vec<Arc<ScriptRequest>>) -> Ran {
        let count = requests.len();
        if let Err(error) = self.require_leader() {
            return Ran::each(Err(error), count);
        }
        if let Err(unavailable) = self.replica.synchronize_time().await {
            return Ran::each(Err(unavailable.into()), count);
        }
        let service = self.clone();
        let ran = self.replica.in_sandbox(move |sandbox, mut trial| {
            let interpreter = &mut *service.scripts.interpreter.lock();
            let actions = RefCell::default();
            let node = Node { service: &service, actions: &actions };
            let results = Round::new(sandbox, interpreter, node).execute(&mut trial, &requests)?;
            // An earlier attempt may still arrive, and have an effect. Only a recorded outcome prevents that.
            let only_reads = requests.iter().take(results.len()).all(|it| it.is_first_attempt);
            Ok((results, trial.finish(), only_reads, actions.into_inner()))
        });
        let (results, commit, only_reads, actions) = match ran.await {
            Ok(ran) => ran,
            Err(Interrupted::Outdated) => return Ran::default(),
            Err(Interrupted::Storage(error)) => return Ran::each(Err(error.into()), count),
            Err(Interrupted::Panicked) => return Ran::each(Err(Error::Internal("a script panicked")), count),
        };
        let unconfirmed_term = self.replica.term_if_only_reads(&commit).filter(|_| only_reads);
        let (log_index, term) = match unconfirmed_term {
            Some(_) => (0, 0),
            None => match turn.propose(commit.into(), 0).await {
                Ok(Committed { outcome: Ok(_), log_index, term, .. }) => (log_index, term),
                Ok(Committed { outcome: Err(Refusal::Outdated), .. }) => {
                    self.replica.mark("scripts_outdated");
                    return Ran::default();
                }
                failed => return Ran::each(failed.map_err(Error::from), results.len()),
            },
        };
        for (user, action) in actions {
            // The client may be connected to another node.
            self.audit_as(&user, Origin { protocol: "script", address: None }, action, Effect::Done(Some(log_index)));
        }
        let committed = |Tried { outcome, entries }| Ok(Committed { log_index, term, outcome, entries });
        Ran { results: results.into_iter().map(committed).collect(), unconfirmed_term }
    }
}

type Answer = oneshot::Sender<Result<Committed>>;

fn answer(callers: Vec<Answer>, results: Vec<Result<Committed>>) {
    for (caller, result) in callers.into_iter().zip(results) {
        // Fails if the caller was cancelled.
        let _ = caller.send(result);
    }
}
