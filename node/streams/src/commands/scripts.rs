//! Scripts. The log contains their effects, so replicas never depend on an interpreter.
//!
//! A client's node sends [`RunScript`] to the leader. With all earlier proposals applied, the leader runs it in a [`Trial`], undoes
//! that, and proposes the commands that it has executed as [`CommitScripts`]. This is valid only directly after the state on
//! which the scripts ran.

use minicbor::{Decode, Encode};
use xxhash_rust::xxh3::xxh3_64;

use super::common::apply::{Apply, Context, Stop};
use super::common::nesting::decode_operations;
use super::common::proposal::decode_outcome;
use super::values::encoded_len;
use super::{Command, Outcome};
use crate::cluster::sessions::{Admission, RequestId};
use crate::encoding::block::{BlockError, Blocks};
use crate::encoding::codec;
use crate::encoding::digest::Summary;
use crate::keyspace::Keyspace;
use crate::levels;
use crate::limits::PIPELINE_LARGE_WORK;
use crate::state::State;
use crate::state::meta::Meta;
use crate::types::blob::Blob;
use crate::types::budget::Budget;
use crate::types::entry::Entry;
use crate::types::names::Key;
use crate::types::refusal::Refusal;

/// EVAL, FCALL, and the other commands on scripts and functions. It is never in the log.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct RunScript {
    /// The words of the client's request.
    #[n(0)]
    pub request: Vec<Blob>,
    /// The client's database.
    #[n(1)]
    pub db: u8,
    /// The client's user. The leader checks each call of the script against its permissions.
    #[n(2)]
    pub user: String,
    /// The client uses version 3 of the protocol.
    #[n(3)]
    pub is_resp3: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct ScriptRun {
    /// The reply in the client's version of the protocol. It may be an error.
    #[n(0)]
    pub reply: Blob,
}

impl Apply for RunScript {
    type Reply = ScriptRun;

    fn keys(&self) -> Vec<&Key> {
        Vec::new()
    }

    fn byte_len(&self) -> usize {
        self.request.iter().map(|word| word.len()).sum()
    }

    fn apply(&self, _: &mut Context<'_>) -> Result<ScriptRun, Stop> {
        Err(Refusal::invalid("command", "only the leader runs scripts").into())
    }
}

/// Applies what scripts have done on the leader, and records the outcomes of their requests.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct CommitScripts {
    /// The [`State::applied_index`] at which the scripts ran. At any other, the command is refused with `Outdated`.
    #[n(0)]
    pub after: u64,
    /// The time of the state's clock that the scripts saw, in milliseconds.
    #[n(1)]
    pub now_ms: u64,
    /// See [`Proposal::bytes_max`](crate::Proposal::bytes_max). It applies to each command separately.
    #[n(2)]
    pub bytes_max: u64,
    /// Operations as in a batch, in the order of their execution.
    #[n(3)]
    #[cbor(decode_with = "decode_operations")]
    pub effects: Vec<Command>,
    #[n(4)]
    pub outcomes: Vec<ScriptOutcome>,
}

/// The outcome of a request with scripts, for its retries.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct ScriptOutcome {
    #[n(0)]
    pub request: RequestId,
    /// See [`Command::fingerprint`].
    #[n(1)]
    pub fingerprint: u64,
    /// From [`encode_outcome`](crate::encode_outcome).
    #[n(2)]
    pub outcome: Blob,
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct ScriptsCommitted {
    /// Distinguishes the outcomes of the effects in the digest.
    #[n(0)]
    pub hash: u64,
}

impl Apply for CommitScripts {
    type Reply = ScriptsCommitted;

    fn keys(&self) -> Vec<&Key> {
        Vec::new()
    }

    fn byte_len(&self) -> usize {
        encoded_len(self)
    }

    fn check(&self) -> Result<(), Refusal> {
        match self.effects.iter().find(|effect| !effect.is_operation()) {
            Some(effect) => Err(Refusal::invalid("effects", format!("{} is no effect of a script", effect.name()))),
            None => Ok(()),
        }
    }

    fn summarize(&self, reply: &ScriptsCommitted, summary: &mut Summary) {
        summary.number(reply.hash);
    }

    fn apply(&self, context: &mut Context<'_>) -> Result<ScriptsCommitted, Stop> {
        if context.state.applied_index() != self.after && !crate::mutant!(OutdatedScriptsCommitted) {
            return Err(Refusal::Outdated.into());
        }
        let Context { state, index, blocks, changes, .. } = context;
        state.meta.clock_ms = state.meta.clock_ms.max(self.now_ms);
        let mut summary = Summary::new();
        for effect in &self.effects {
            let index = *index;
            let now_ms = self.now_ms;
            let budget = Budget::shared(self.bytes_max);
            let context = &mut Context {
                state,
                index,
                now_ms,
                blocks: *blocks,
                changes,
                budget,
                payloads: None,
                ignores_memory_limit: true,
            };
            effect.summarize_outcome(&effect.run(context)?, &mut summary);
        }
        for ScriptOutcome { request, fingerprint, outcome } in &self.outcomes {
            if let Admission::New = state.sessions.admit(*request, *fingerprint, state.meta.clock_ms) {
                state.sessions.record(*request, *fingerprint, outcome.into());
            }
        }
        state.require_level(levels::WITH_VALUES);
        Ok(ScriptsCommitted { hash: summary.hash() })
    }
}

impl Command {
    /// Returns true if the leader must run the command in a [`Trial`] instead of proposing it.
    pub fn has_scripts(&self) -> bool {
        self.operations().any(|operation| matches!(operation, Command::RunScript(_)))
    }

    /// A hash that distinguishes a retry from another command with the same request id.
    pub fn fingerprint(&self) -> u64 {
        xxh3_64(&codec::encode_body(Vec::new(), self))
    }
}

/// Changes of the state that [`State::end_trial`] undoes. No other code may see the state meanwhile.
#[must_use = "a trial must be ended"]
pub struct Trial {
    meta: Meta,
    keyspace: Keyspace,
    command_bytes: u64,
    uncounted_bytes: u64,
    bytes_max: u64,
}

/// The result of a command in a trial.
pub struct Tried {
    pub outcome: Outcome,
    /// See [`Applied::entries`](crate::Applied::entries).
    pub entries: Vec<Option<Entry>>,
    /// The command would end a [`Pipeline`](crate::Pipeline), because its reply may be incomplete.
    pub is_large: bool,
    /// The command has used up the bytes or the work units of its budget.
    pub is_cut: bool,
}

impl Tried {
    /// A result that is complete.
    pub fn new(outcome: Outcome, entries: Vec<Option<Entry>>) -> Tried {
        Tried { outcome, entries, is_large: false, is_cut: false }
    }
}

impl State {
    /// Starts a trial at the time `now_ms`, which must not be before the state's clock. `bytes_max` limits the entries of each
    /// command.
    pub fn begin_trial(&mut self, now_ms: u64, bytes_max: u64) -> Trial {
        let command_bytes = self.command_bytes;
        let uncounted_bytes = self.uncounted_bytes;
        let trial = Trial {
            meta: self.meta.clone(),
            keyspace: self.keyspace.clone(),
            command_bytes,
            uncounted_bytes,
            bytes_max,
        };
        self.meta.clock_ms = now_ms;
        trial
    }

    /// Applies an operation as [`CommitScripts`] would. The caller enforces the limit on memory.
    pub fn try_operation(
        &mut self,
        trial: &Trial,
        operation: &Command,
        blocks: &dyn Blocks,
    ) -> Result<Tried, BlockError> {
        let mut entries = Vec::new();
        let budget = Budget::shared(trial.bytes_max);
        let index = self.meta.applied + 1;
        let now_ms = self.meta.clock_ms;
        let payloads = Some(&mut entries);
        let changes = &mut Vec::new();
        let mut context =
            Context { state: self, index, now_ms, blocks, changes, budget, payloads, ignores_memory_limit: true };
        let outcome = match operation.is_operation() {
            true => operation.run(&mut context)?,
            false => Err(Refusal::invalid("operations", format!("{} cannot stand in a batch", operation.name()))),
        };
        let used = context.budget.used_of(&budget);
        let is_large = used.has_reached_bytes_max || PIPELINE_LARGE_WORK <= used.work;
        let is_cut = context.budget.is_exhausted();
        Ok(Tried { outcome, entries, is_large, is_cut })
    }

    pub fn end_trial(&mut self, trial: Trial) {
        if !crate::mutant!(TrialNotUndone) {
            self.keyspace.rollback(trial.keyspace);
        }
        self.meta = trial.meta;
        self.command_bytes = trial.command_bytes;
        self.uncounted_bytes = trial.uncounted_bytes;
    }

    /// The outcome that a request gets without being executed: the recorded one, or the refusal of its session. `None`: the
    /// request is new.
    pub fn known_outcome(&self, request: RequestId, fingerprint: u64) -> Option<Outcome> {
        match self.sessions.peek(request, fingerprint) {
            Admission::New => None,
            // An outcome that this version cannot decode is not that of this command.
            Admission::Repeated(outcome) => {
                Some(decode_outcome(&outcome).unwrap_or(Err(Refusal::SequenceReused { sequence: request.sequence })))
            }
            Admission::Refused(refusal) => Some(Err(refusal)),
        }
    }

    /// The current payloads of the ids in a recorded reply. See [`Applied::entries`](crate::Applied::entries).
    pub fn payloads(
        &self,
        command: &Command,
        outcome: &Outcome,
        blocks: &dyn Blocks,
    ) -> Result<Vec<Option<Entry>>, BlockError> {
        let mut entries = Vec::new();
        if let Ok(reply) = outcome {
            command.collect_payloads(reply, self, blocks, &mut entries)?;
        }
        Ok(entries)
    }
}
