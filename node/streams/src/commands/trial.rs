//! Runs requests with scripts on a clone of the state, and collects their effects.
//!
//! A trial uses the same code as the log for commands, transactions and pipelines. It only adds an interpreter for
//! [`RunScript`](super::RunScript). The state itself is not changed and needs no lock meanwhile.

use super::common::apply::{Context, Scripts};
use super::common::effects::Effects;
use super::common::proposal::decode_outcome;
use super::{Command, CommitScripts, Outcome, ScriptOutcome};
use crate::cluster::sessions::{Admission, RequestId};
use crate::encoding::block::{BlockError, Blocks};
use crate::limits::SCRIPT_RECORDED_BYTES_MAX;
use crate::state::State;
use crate::types::change::Change;
use crate::types::entry::Entry;
use crate::types::refusal::Refusal;

/// A clone of the key space with the changes of the requests so far.
pub struct Trial {
    state: State,
    bytes_max: u64,
    effects: Effects,
    outcomes: Vec<ScriptOutcome>,
    changes: Vec<Change>,
}

/// The result of a request in a trial.
#[derive(Debug)]
pub struct Tried {
    pub outcome: Outcome,
    /// See [`Applied::entries`](crate::Applied::entries).
    pub entries: Vec<Option<Entry>>,
}

impl State {
    /// Starts a trial at the time `now_ms`, or at the state's clock if that is later. It takes constant time. `bytes_max` limits the
    /// entries of each command.
    pub fn trial(&self, now_ms: u64, bytes_max: u64) -> Trial {
        let mut state = self.clone_keys();
        state.keyspace.values.is_temporary = true;
        state.meta.clock_ms = state.meta.clock_ms.max(now_ms);
        let effects = Effects::new(&state, bytes_max);
        Trial { state, bytes_max, effects, outcomes: Vec::new(), changes: Vec::new() }
    }

    /// The outcome that a request gets without being executed: the recorded one, or the refusal of its session. `None`: the
    /// request is new. Its entries are read as they are now.
    pub fn known_outcome(
        &self,
        request: RequestId,
        fingerprint: u64,
        command: &Command,
        blocks: &dyn Blocks,
    ) -> Result<Option<Tried>, BlockError> {
        let outcome = match self.sessions.peek(request, fingerprint) {
            Admission::New => return Ok(None),
            // An outcome that this version cannot decode is not that of this command.
            Admission::Repeated(outcome) => {
                decode_outcome(&outcome).unwrap_or(Err(Refusal::SequenceReused { sequence: request.sequence }))
            }
            Admission::Refused(refusal) => Err(refusal),
        };
        let mut entries = Vec::new();
        if let Ok(reply) = &outcome {
            match command.collect_payloads(reply, self, blocks, &mut entries, None) {
                Err(BlockError::Offloaded(segment)) => {
                    return Ok(Some(Tried { outcome: Err(Refusal::Offloaded(segment)), entries: Vec::new() }));
                }
                collected => collected?,
            }
        }
        Ok(Some(Tried { outcome, entries }))
    }
}

impl Trial {
    /// The state with the changes so far. It has no sessions, users, nodes and timers.
    pub fn state(&self) -> &State {
        &self.state
    }

    /// Executes an operation, a batch or a pipeline as the log would, and its scripts with `scripts`.
    pub fn run(
        &mut self,
        command: &Command,
        blocks: &dyn Blocks,
        scripts: &mut dyn Scripts,
    ) -> Result<Tried, BlockError> {
        if !command.is_operation() && !matches!(command, Command::Batch(_) | Command::Pipeline(_)) {
            let refusal = Refusal::invalid("command", format!("{} cannot run beside scripts", command.name()));
            return Ok(Tried { outcome: Err(refusal), entries: Vec::new() });
        }
        let mut entries = Vec::new();
        let index = self.state.applied_index() + 1;
        let now_ms = self.state.clock_ms();
        let mut context = Context {
            payloads: Some(&mut entries),
            effects: Some(&mut self.effects),
            scripts: Some(scripts),
            ..Context::new(&mut self.state, index, now_ms, blocks, &mut self.changes, self.bytes_max)
        };
        Ok(Tried { outcome: command.run_request(&mut context)?, entries })
    }

    /// Applies an effect as [`CommitScripts`] does, and returns the outcome that its reply does not contain.
    pub fn replay(&mut self, effect: &Command, blocks: &dyn Blocks) -> Result<Outcome, BlockError> {
        let index = self.state.applied_index() + 1;
        let now_ms = self.state.clock_ms();
        let context = Context::new(&mut self.state, index, now_ms, blocks, &mut self.changes, self.bytes_max);
        effect.run(&mut context.of_script())
    }

    /// The writes so far that have changed something.
    pub fn effects(&self) -> &Effects {
        &self.effects
    }

    /// What those writes mean for waiting readers.
    pub fn changes(&self) -> &[Change] {
        &self.changes
    }

    /// Returns true if this trial has an outcome for the session of a request. The state does not show it yet.
    pub fn has_session(&self, request: RequestId) -> bool {
        self.outcomes.iter().any(|recorded| recorded.request.session == request.session)
    }

    /// Adds the outcome of a request for its session, and returns its size in the log.
    pub fn record(&mut self, request: RequestId, fingerprint: u64, outcome: &Outcome) -> usize {
        let outcome = self.state.recorded(outcome, SCRIPT_RECORDED_BYTES_MAX);
        self.outcomes.push(ScriptOutcome { request, fingerprint, outcome: (&outcome).into() });
        outcome.len()
    }

    /// The state if the effects become the next log entry, for a trial that runs before they do. `None`: that entry would also update the
    /// timers of a stream, which can change its groups. See [`CommitScripts::may_follow`].
    pub fn next_state(&self) -> Option<State> {
        let mut next = self.state.clone_keys();
        next.meta.applied += 1;
        // After SPOP, the next scripts will probably call it too, and would run in vain.
        Some(next)
            .filter(|next| !next.keyspace.has_outdated_timers() && !self.effects.iter().any(Command::chooses_by_digest))
    }

    /// The command that makes the effects permanent.
    pub fn finish(self) -> CommitScripts {
        CommitScripts {
            after: self.state.applied_index(),
            now_ms: self.state.clock_ms(),
            bytes_max: self.bytes_max,
            effects: self.effects.into_commands(),
            outcomes: self.outcomes,
        }
    }
}
