//! Runs scripts on the leader, and commits their effects.
//!
//! Requests with scripts wait in a queue. A *round* stops other proposals, waits until the earlier ones are applied, runs the
//! waiting requests in a [`Sandbox`](millstream_node_replica::Sandbox), and proposes their effects and outcomes as one command. Other
//! proposals follow it at once. Clients get their replies after its commit, which also proves that the round has seen the newest
//! state. A round without effects needs only a read barrier for that.
//!
//! If only scripts write, the next round runs *ahead*: on the clone of the previous round, while that is being committed. It is proposed
//! in its own turn if the state is then the one that it has assumed. Otherwise its requests run again.

mod host;
pub(crate) mod queue;
mod round;
mod stopwatch;

use std::cell::RefCell;
use std::iter::repeat;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join;
use millstream_node_access::Origin;
use millstream_node_network::Execute;
use millstream_node_replica::{Committed, Interrupted, Leadership, Turn, Unavailable, clone_in_steps};
use millstream_node_world::spawn;
use millstream_streams::{CommitScripts, Refusal, State, Tried};
use tokio::sync::oneshot;

use self::host::Node;
pub use self::host::USER_SCRIPT_LIMIT;
use self::round::Round;
pub use self::round::SCRIPTS_DISABLED;
use super::{Error, Result, Service};
use crate::audit::log::{Action, Effect};
use crate::scripts::queue::{ScriptRequest, Waiting};

/// Rounds that run ahead continue one clone, which keeps all their changes in memory. After this many, a new clone is made.
const ROUNDS_AHEAD_MAX: u32 = 32;

type Callers = Vec<Waiting<Result<Committed>>>;

/// A round that has run, and has had no effect yet.
struct Ran {
    callers: Callers,
    /// One for each caller, with the time that its request took.
    results: Vec<(Tried, Duration)>,
    commit: CommitScripts,
    /// See [`Node::actions`].
    actions: Vec<(String, Action)>,
    /// The state after the commit, if the next round should run ahead.
    next_state: Option<State>,
}

impl Service {
    /// Executes a script, a batch or a pipeline in a round, if this node leads.
    pub(super) async fn run_scripts(&self, call: Execute<'_>) -> Result<Committed> {
        let Execute { request: id, command, users_at, is_first_attempt, .. } = call;
        self.require_leader()?;
        self.replica.members().check_supported(command)?;
        let (result, done) = oneshot::channel();
        let command = clone_in_steps(command).await;
        // Without scripts, a retry may go into the log, where it must look like the same command.
        let command = if command.has_scripts() { command } else { self.replica.writes().for_all_members(command) };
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
        self.scripts.arrival.notify_one();
        done.await.unwrap_or(Err(Unavailable::Stopped.into()))
    }

    async fn run_rounds(self) {
        let mut ahead: Option<Ran> = None;
        // The log index of the previous round, and the number of rounds that have followed each other directly.
        let (mut previous, mut consecutive) = (None, 0);
        while ahead.is_some() || self.scripts.continue_or_stop() {
            let turn = self.take_turn().await;
            let follows = previous == Some(self.replica.with_state(State::applied_index));
            consecutive = if follows { (consecutive + 1) % ROUNDS_AHEAD_MAX } else { 0 };
            let is_valid =
                |ran: &Ran| turn.is_ok() && follows && self.replica.with_state(|state| ran.commit.may_follow(state));
            if let Some(outdated) = ahead.take_if(|ran| !is_valid(ran)) {
                self.scripts.put_back(outdated.callers);
                consecutive = 0;
            }
            let turn = match turn {
                Ok(turn) => turn,
                Err(error) => {
                    answer(self.scripts.take_all(), repeat(Err(error)));
                    continue;
                }
            };
            let ran = match ahead.take() {
                Some(ran) => {
                    self.replica.mark("scripts_ran_ahead");
                    Some(ran)
                }
                // While a clone exists, applying a command copies what it changes. A single client would pay that for nothing.
                None => self.run_round(None, 0 < consecutive).await,
            };
            let Some(mut ran) = ran else { continue };
            let next_state = ran.next_state.take().filter(|_| 0 < consecutive);
            let mut committing = pin!(self.commit(turn, ran));
            (previous, ahead) = tokio::select! {
                biased;
                index = &mut committing => (index, None),
                () = self.scripts.has_waiting(), if next_state.is_some() => join(committing, self.run_round(next_state, true)).await,
            };
        }
    }

    async fn take_turn(&self) -> Result<Turn> {
        let turn = self.replica.writes().take_turn().await?;
        self.require_leader()?;
        self.replica.time().synchronize().await?;
        Ok(turn)
    }

    /// Runs the first waiting requests on `state`, or on a clone of the current one. `None`: they have failed, or wait again.
    async fn run_round(&self, state: Option<State>, keeps_state: bool) -> Option<Ran> {
        let mut callers = self.scripts.take_all();
        let requests: Vec<_> = callers.iter().map(|waiting| waiting.request.clone()).collect();
        let service = self.clone();
        let leadership = self.replica.leader().current();
        let is_ahead = state.is_some();
        let ran = self.replica.writes().in_sandbox(state, move |sandbox, mut trial| {
            let interpreter = &mut *service.scripts.interpreter.lock();
            if let Leadership::Leader { term } = leadership {
                interpreter.set_term(term);
            }
            let actions = RefCell::default();
            let node = Node { service: &service, actions: &actions };
            let results = Round::new(sandbox, interpreter, node).execute(&mut trial, &requests)?;
            let next_state = keeps_state.then(|| trial.next_state()).flatten();
            Ok(Ran { callers: Vec::new(), results, commit: trial.finish(), actions: actions.into_inner(), next_state })
        });
        match ran.await {
            Ok(ran) => {
                self.scripts.put_back(callers.split_off(ran.results.len().min(callers.len())));
                // The limit on a user's scripts would not help others who wait behind a hundred of them.
                if let Some((caller, _)) = callers.iter().zip(&ran.results).max_by_key(|(_, (_, time))| *time)
                    && let Some(user) = caller.request.user()
                    && self.replica.reads().users().get(user).is_some_and(|it| it.limits().max_script_ms.is_some())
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

    /// Makes the effects of a round permanent, and answers its callers. Returns the log index if an entry has applied them.
    async fn commit(&self, turn: Turn, Ran { callers, results, commit, actions, .. }: Ran) -> Option<u64> {
        let finish = |log_index, term| {
            for (user, action) in actions {
                // The client may be connected to another node.
                self.audit_as(
                    &user,
                    Origin { protocol: "script", address: None },
                    action,
                    Effect::Done(Some(log_index)),
                );
            }
            results.into_iter().map(move |(Tried { outcome, entries }, work_time)| {
                Ok(Committed { log_index, term, outcome, entries, repeated: false, work_time })
            })
        };
        // An earlier attempt may still arrive, and have an effect. Only a recorded outcome prevents that.
        if callers.iter().all(|caller| caller.request.is_first_attempt)
            && let Some(term) = self.replica.writes().term_if_only_reads(&commit)
        {
            // The next round need not wait for that.
            spawn(self.clone().confirm_and_answer(term, callers, finish(0, 0).collect()));
            return None;
        }
        match turn.propose(commit.into(), 0).await {
            Ok(Committed { outcome: Ok(_), log_index, term, .. }) => {
                answer(callers, finish(log_index, term));
                return Some(log_index);
            }
            Ok(Committed { outcome: Err(Refusal::Outdated), .. }) => {
                self.replica.mark("scripts_outdated");
                self.scripts.put_back(callers);
            }
            failed => answer(callers, repeat(failed.map_err(Error::from))),
        }
        None
    }

    async fn confirm_and_answer(self, term: u64, callers: Callers, mut results: Vec<Result<Committed>>) {
        match self.replica.writes().confirm_newest(term).await {
            Ok(()) => self.replica.mark("scripts_only_read"),
            Err(unavailable) => results.fill(Err(unavailable.into())),
        }
        answer(callers, results);
    }
}

fn answer(callers: Callers, results: impl IntoIterator<Item = Result<Committed>>) {
    for (caller, result) in callers.into_iter().zip(results) {
        // Fails if the caller was cancelled.
        let _ = caller.result.send(result);
    }
}
