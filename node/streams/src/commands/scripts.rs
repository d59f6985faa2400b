//! Scripts. The log contains their effects, so replicas never depend on an interpreter.
//!
//! A client's node sends [`RunScript`] to the leader. With all earlier proposals applied, the leader runs it in a
//! [`Trial`](super::Trial), and proposes the writes that it has executed as [`CommitScripts`]. This is valid only directly after the state on
//! which the scripts ran.

use minicbor::{Decode, Encode};
use xxhash_rust::xxh3::xxh3_64;

use super::common::apply::{Apply, Calls, Context, Stop, Stopped};
use super::common::nesting::decode_operations;
use super::values::{KeyWrite, SetWrite, ValueWrite, WriteValues, encoded_len};
use super::{BatchMode, Command};
use crate::cluster::sessions::{Admission, RequestId};
use crate::encoding::codec;
use crate::encoding::digest::Summary;
use crate::state::State;
use crate::stream::settings::StreamSettings;
use crate::types::blob::Blob;
use crate::types::names::Key;
use crate::types::refusal::Refusal;

/// The commands that the interpreter executes.
const COMMANDS: [&str; 8] = ["evalsha", "eval", "fcall", "evalsha_ro", "eval_ro", "fcall_ro", "script", "function"];

/// EVAL, FCALL, and the other commands on scripts and functions. It is never in the log.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct RunScript {
    /// The words of the client's request. See also [`RunScript::is_call`].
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
    /// The settings of the client's node, if they were changed. A leader before 0.5.0 ignores them.
    #[n(4)]
    pub settings: Option<StreamSettings>,
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct ScriptRun {
    /// The reply in the client's version of the protocol. It may be an error.
    #[n(0)]
    pub reply: Blob,
}

impl RunScript {
    /// Returns true if the request is no script but another command, which the leader executes like the call of one.
    pub fn is_call(&self) -> bool {
        let is_on_scripts = |name: &Blob| COMMANDS.iter().any(|command| name.eq_ignore_ascii_case(command.as_bytes()));
        self.request.first().is_some_and(|name| !is_on_scripts(name))
    }
}

impl Apply for RunScript {
    type Reply = ScriptRun;

    fn keys(&self) -> Vec<&Key> {
        Vec::new()
    }

    fn byte_len(&self) -> usize {
        self.request.iter().map(|word| word.len()).sum()
    }

    /// A script that is stopped has no effect. In a transaction its outcome is a refusal, and otherwise an error reply.
    fn apply(&self, context: &mut Context<'_>) -> Result<ScriptRun, Stop> {
        let scripts =
            context.scripts.take().ok_or_else(|| Refusal::invalid("command", "only the leader runs scripts"))?;
        let start = context.transaction.unwrap_or_else(|| context.start());
        let replied = context.undone_if_stopped(|context| {
            context.within_capacities(|context| match scripts.run(self, &mut Calls::new(context, start)) {
                Ok(reply) => Ok(reply),
                Err(Stopped::Aborted(text)) => Err(Refusal::invalid("script", text).into()),
                Err(Stopped::Failed(error)) => Err(error.into()),
            })
        });
        context.scripts = Some(scripts);
        let reply = match (replied, &mut context.transaction) {
            (replied, Some(transaction)) => {
                transaction.has_run_script = true;
                replied?
            }
            (Err(Stop::Refused(Refusal::InvalidArgument { problem, .. })), None) => {
                format!("-{}\r\n", problem.replace(['\r', '\n'], " ")).as_str().into()
            }
            (Err(Stop::Refused(full @ Refusal::StreamFull { .. })), None) => {
                format!("-FULL {}\r\n", full.to_string().replace(['\r', '\n'], " ")).as_str().into()
            }
            (Err(Stop::Refused(Refusal::QuotaReached(reached))), None) => {
                format!("-{}\r\n", reached.redis_error()).as_str().into()
            }
            (replied, None) => replied?,
        };
        context.budget.spend_on_values(reply.len() as u64);
        Ok(ScriptRun { reply })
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

impl CommitScripts {
    /// Checks scripts that ran on the [next state](super::Trial::next_state) of a trial, once `state` has applied that trial's effects.
    /// They could not know its log index, its time, its sessions, or the digest by which SPOP chooses.
    pub fn may_follow(&self, state: &State) -> bool {
        let is_new = |it: &ScriptOutcome| matches!(state.sessions.peek(it.request, it.fingerprint), Admission::New);
        state.applied_index() == self.after
            && state.clock_ms() <= self.now_ms
            && self.outcomes.iter().all(is_new)
            && !self.effects.iter().any(Command::chooses_by_digest)
    }

    /// Returns true if there is no other effect than the deletion of keys that have expired.
    pub fn only_deletes_expired(&self) -> bool {
        self.effects
            .iter()
            .all(|it| matches!(it, Command::WriteValues(write) if write.operation == KeyWrite::Nothing.into()))
    }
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
            let context = Context::new(state, *index, self.now_ms, *blocks, changes, self.bytes_max);
            let context = &mut context.of_script();
            context.budget.omit_large_results();
            effect.summarize_outcome(&effect.run(context)?, &mut summary);
        }
        for ScriptOutcome { request, fingerprint, outcome } in &self.outcomes {
            if let Admission::New = state.sessions.admit(*request, *fingerprint, state.meta.clock_ms) {
                state.sessions.record(*request, *fingerprint, outcome.into());
            }
        }
        Ok(ScriptsCommitted { hash: summary.hash() })
    }
}

impl Command {
    /// Returns true for SPOP, whose outcome depends on the digest of the log before it.
    pub(super) fn chooses_by_digest(&self) -> bool {
        matches!(self, Command::WriteValues(WriteValues { operation: ValueWrite::Set(SetWrite::Pop(_)), .. }))
            && !crate::mutant!(ScriptsAheadChooseEarly)
    }

    /// Returns true if the leader must run the command in a [`Trial`](super::Trial) instead of proposing it.
    pub fn has_scripts(&self) -> bool {
        self.operations().any(|operation| matches!(operation, Command::RunScript(_)))
    }

    /// A hash that distinguishes a retry from another command with the same request id.
    pub fn fingerprint(&self) -> u64 {
        // The end of an upgrade, or a change of the write rate, must not make a retry look like another command.
        if let Some(sent) = self.without_declarers() {
            return sent.fingerprint();
        }
        xxh3_64(&codec::encode_body(Vec::new(), self))
    }

    /// The [fingerprint](Self::fingerprint) that a trial records. Sessions store it, so all versions must compute the same one. For
    /// scripts, it leaves out the settings of the node and the mode `Transaction`.
    pub fn fingerprint_in_trial(&self) -> u64 {
        let has_settings = |it: &Command| matches!(it, Command::RunScript(run) if run.settings.is_some());
        if !self.has_scripts() || !self.has_transaction_mode() && !self.operations().any(has_settings) {
            return self.fingerprint();
        }
        let mut plain = self.clone();
        plain.remove_settings_and_mode();
        plain.fingerprint()
    }

    fn remove_settings_and_mode(&mut self) {
        match self {
            Command::RunScript(run) => run.settings = None,
            Command::Batch(batch) => {
                if let BatchMode::Transaction { .. } = batch.mode {
                    batch.mode = BatchMode::ContinueOnError;
                }
                batch.operations.iter_mut().for_each(Command::remove_settings_and_mode);
            }
            Command::Pipeline(pipeline) => pipeline.requests.iter_mut().for_each(Command::remove_settings_and_mode),
            _ => {}
        }
    }
}
