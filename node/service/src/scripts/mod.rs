//! Runs scripts on the leader, and commits their effects.
//!
//! Requests with scripts wait in a queue. A *round* stops other proposals, waits until the earlier ones are applied, runs the
//! waiting requests in a [`Sandbox`](millstream_node_replica::Sandbox), and proposes their effects and outcomes as one command. Other
//! proposals follow it at once. Clients get their replies after its commit, which also proves that the round has seen the newest
//! state. A round without effects needs only a read barrier for that.
//!
//! If only scripts write, the next round runs *ahead*: on the clone of the previous round, while that is being committed. It is proposed
//! in its own turn if the state is then the one that it has assumed. Otherwise its requests run again.
//!
//! A script stops at its time limit. If it does not, the leader gives up the round at its [`deadline`], and continues with a new
//! thread and a new interpreter.

mod code_quota;
mod deadline;
mod given_up;
mod host;
pub(crate) mod queue;
mod round;
mod run;
mod stopwatch;

use std::iter::repeat;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join;
use millstream_node_access::Origin;
use millstream_node_network::Execute;
use millstream_node_replica::{Committed, Turn, Unavailable, clone_in_steps};
use millstream_node_world::spawn;
use millstream_streams::{CommitScripts, Refusal, State, Tried};
use tokio::sync::oneshot;

pub use self::deadline::USER_SCRIPT_LIMIT;
pub use self::round::SCRIPTS_DISABLED;
use super::{Error, Result, Service};
use crate::audit::log::{Action, Effect};
use crate::scripts::queue::{ScriptRequest, Waiting};

/// Rounds that run ahead continue one clone, which keeps all their changes in memory. After this many, a new clone is made.
const ROUNDS_AHEAD_MAX: u32 = 32;
/// A request that takes this long lets those of other users go first.
const LONG_REQUEST: Duration = Duration::from_millis(10);

type Callers = Vec<Waiting<Result<Committed>>>;

/// A round that has run, and has had no effect yet.
struct Ran {
    callers: Callers,
    /// One for each caller, with the time that its request took.
    results: Vec<(Tried, Duration)>,
    commit: CommitScripts,
    /// See [`Node::actions`](host::Node::actions).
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
        if self.limits.proposals_max <= self.scripts.queue.lock().waiting.len() {
            return Err(Unavailable::Overloaded { limit: self.limits.proposals_max as u64 }.into());
        }
        let request = Arc::new(ScriptRequest::new(id, command, users_at, is_first_attempt));
        self.enqueue(Waiting { request, result });
        done.await.unwrap_or(Err(Unavailable::Stopped.into()))
    }

    fn enqueue(&self, waiting: Waiting<Result<Committed>>) {
        {
            let mut queue = self.scripts.queue.lock();
            queue.waiting.push_back(waiting);
            if !std::mem::replace(&mut queue.is_served, true) {
                spawn(self.clone().run_rounds());
            }
        }
        self.scripts.arrival.notify_one();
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
                self.run_again(outdated);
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

    /// Returns the requests of a round to the queue. A long one goes to its end, so that no request waits for it twice.
    fn run_again(&self, Ran { mut callers, results, .. }: Ran) {
        // Such a request has ended its round.
        if results.last().is_some_and(|(_, time)| LONG_REQUEST <= *time) {
            self.scripts.queue.lock().waiting.extend(callers.pop());
        }
        self.scripts.put_back(callers);
    }

    async fn take_turn(&self) -> Result<Turn> {
        let turn = self.replica.writes().take_turn().await?;
        self.require_leader()?;
        self.replica.time().synchronize().await?;
        Ok(turn)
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
