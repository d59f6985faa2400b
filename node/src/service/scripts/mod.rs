//! Runs scripts on the leader, and commits their effects.
//!
//! Requests with scripts wait in a queue. A *round* stops other proposals, waits until the earlier ones are applied, runs the
//! waiting requests in a [`Sandbox`](crate::replica::Sandbox), and proposes their effects and outcomes as one log entry. Other
//! proposals follow that entry at once. Clients get their replies after its commit, which also proves that the round has seen
//! the newest state.

mod host;
mod round;

use std::sync::Arc;

use millstream_streams::{Command, Refusal, RequestId, Tried};
use tokio::sync::oneshot;

use self::round::Round;
pub(crate) use self::round::SCRIPTS_DISABLED;
use super::script_queue::{ScriptRequest, Waiting};
use super::{Error, Result, Service};
use crate::replica::{Committed, Interrupted, Turn, Unavailable};
use crate::world::spawn;

impl Service {
    /// Executes a script, or a batch or pipeline with scripts, if this node leads.
    pub(super) async fn run_scripts(
        &self,
        id: Option<RequestId>,
        command: &Command,
        users_at: u64,
    ) -> Result<Committed> {
        self.require_leader()?;
        self.replica.check_supported(command)?;
        let (result, done) = oneshot::channel();
        let request = Arc::new(ScriptRequest { id, command: command.clone(), users_at });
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
            let turn = self.replica.stop_proposals().await;
            let mut waiting = std::mem::take(&mut self.scripts.queue.lock().waiting);
            let requests = waiting.iter().map(|waiting| waiting.request.clone()).collect();
            let results = self.run_round(turn, requests).await;
            for (result, waiting) in results.iter().zip(waiting.drain(..results.len().min(waiting.len()))) {
                // Fails if the caller was cancelled.
                let _ = waiting.result.send(result.clone());
            }
            let mut queue = self.scripts.queue.lock();
            waiting.append(&mut queue.waiting);
            queue.waiting = waiting;
        }
    }

    /// Returns the results of the first requests. The others have had no effect, and need another round.
    async fn run_round(&self, turn: Turn<'_>, requests: Vec<Arc<ScriptRequest>>) -> Vec<Result<Committed>> {
        let count = requests.len();
        if let Err(error) = self.require_leader() {
            return vec![Err(error); count];
        }
        if let Err(unavailable) = self.replica.synchronize_time().await {
            return vec![Err(unavailable.into()); count];
        }
        let scripts = self.scripts.clone();
        let access = self.access.clone();
        let limits = self.limits.clone();
        let ran = self.replica.in_sandbox(move |mut sandbox, users| {
            let interpreter = &mut *scripts.interpreter.lock();
            let results = Round::new(&mut sandbox, interpreter, users, &access, &limits).run(&requests)?;
            Ok((results, sandbox.finish()))
        });
        let (results, commit) = match ran.await {
            Ok(Ok(ran)) => ran,
            Ok(Err(Interrupted::Outdated)) => return Vec::new(),
            Ok(Err(Interrupted::Storage(error))) => return vec![Err(error.into()); count],
            Err(_) => return vec![Err(Error::Internal("a script panicked")); count],
        };
        match self.replica.propose_in_turn(turn, &commit.into()).await {
            Ok(Committed { outcome: Ok(_), log_index, term, .. }) => {
                let committed =
                    |tried: Tried| Committed { log_index, term, outcome: tried.outcome, entries: tried.entries };
                results.into_iter().map(committed).map(Ok).collect()
            }
            Ok(Committed { outcome: Err(Refusal::Outdated), .. }) => {
                self.replica.mark("scripts_outdated");
                Vec::new()
            }
            Ok(refused) => vec![Ok(refused); results.len()],
            Err(unavailable) => vec![Err(unavailable.into()); results.len()],
        }
    }
}
