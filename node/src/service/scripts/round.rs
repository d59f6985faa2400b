//! Executes the requests of one round in a sandbox, with the results that the state machine would give to their batches and
//! pipelines.

use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use millstream_scripts::{Abort, Interpreter, REPLY_BYTES_MAX};
use millstream_streams::redis::{Resp, Version};
use millstream_streams::{
    Batch, BatchMode, Batched, Command, Outcome, Pipelined, Refusal, Reply, RunScript, ScriptRun, TransactionMemory,
    Tried, ValueError, encode_outcome,
};

use super::host::{ScriptHost, Start};
use crate::access::{Access, Users};
use crate::config::Limits;
use crate::replica::{Interrupted, Sandbox};
use crate::service::script_queue::ScriptRequest;

/// A round starts no further request after this time, or with this many effects or bytes. Other commands wait for it.
const ROUND_TIME: Duration = Duration::from_millis(10);
const ROUND_EFFECTS: usize = 4_096;
const ROUND_BYTES: usize = 1 << 20;
/// The results of one request. Those of a round are part of its log entry, and of messages to the nodes of the clients.
const RESULT_BYTES_MAX: usize = REPLY_BYTES_MAX + (1 << 20);

type Done = Result<Tried, Interrupted>;

pub(super) struct Round<'a, 's> {
    sandbox: &'a mut Sandbox<'s>,
    interpreter: &'a mut Interpreter,
    users: &'a Users,
    access: &'a Access,
    limits: &'a Limits,
    /// By the monotonic clock.
    began: Duration,
    /// The bytes of all results so far.
    result_bytes: usize,
}

fn without_entries(outcome: Outcome) -> Tried {
    Tried::new(outcome, Vec::new())
}

impl<'a, 's> Round<'a, 's> {
    pub(super) fn new(
        sandbox: &'a mut Sandbox<'s>,
        interpreter: &'a mut Interpreter,
        users: &'a Users,
        access: &'a Access,
        limits: &'a Limits,
    ) -> Self {
        Round { began: sandbox.poll(), sandbox, interpreter, users, access, limits, result_bytes: 0 }
    }

    /// Returns the results of the first requests, at least one.
    pub(super) fn run(mut self, requests: &[Arc<ScriptRequest>]) -> Result<Vec<Tried>, Interrupted> {
        let mut results = Vec::new();
        for request in requests {
            // A retry can arrive beside its first attempt. The next round finds the recorded outcome.
            if !results.is_empty() && (self.is_full() || request.id.is_some_and(|id| self.sandbox.has_session(id))) {
                break;
            }
            results.push(self.request(request)?);
        }
        Ok(results)
    }

    fn is_full(&mut self) -> bool {
        let (effects, bytes) = self.sandbox.size();
        ROUND_EFFECTS <= effects
            || ROUND_BYTES <= bytes.max(self.result_bytes)
            || self.began + ROUND_TIME <= self.sandbox.poll()
    }

    fn request(&mut self, ScriptRequest { id, command, users_at }: &ScriptRequest) -> Done {
        // A retry must have the same fingerprint under a leader of an earlier version.
        let older = command.has_transaction_mode().then(|| command.clone().without_transaction_mode());
        let id = id.map(|id| (id, older.as_ref().unwrap_or(command).fingerprint()));
        if let Some((id, fingerprint)) = id
            && let Some(known) = self.sandbox.known(id, fingerprint, command)?
        {
            return Ok(known);
        }
        let changed_at = self.sandbox.state()?.users_changed_at();
        if changed_at != self.users.changed_at {
            return Err(Interrupted::Outdated);
        }
        if changed_at != *users_at {
            return Ok(without_entries(Err(Refusal::UsersChanged { changed_at })));
        }
        let tried = match command {
            Command::Pipeline(pipeline) => self.pipeline(&pipeline.requests)?,
            command => self.command(command)?,
        };
        if let Some((id, fingerprint)) = id
            && !millstream_streams::mutant!(ScriptOutcomeNotRecorded)
        {
            self.sandbox.record(id, fingerprint, &tried.outcome);
        }
        Ok(tried)
    }

    /// See [`Pipeline`](millstream_streams::Pipeline).
    fn pipeline(&mut self, requests: &[Command]) -> Done {
        let mut results = Vec::new();
        let mut entries = Vec::new();
        for request in requests {
            let tried = self.command(request)?;
            // A round allows smaller results than the state machine, so the caller must execute such a request by itself.
            if let Err(refusal) = &tried.outcome
                && is_reply_too_large(refusal)
                && !request.has_scripts()
            {
                if results.is_empty() {
                    return Ok(tried);
                }
                break;
            }
            if tried.is_large && matches!(request, Command::Query(_)) && !results.is_empty() {
                break;
            }
            results.push(tried.outcome);
            entries.extend(tried.entries);
            if tried.is_large || self.is_full() {
                break;
            }
        }
        Ok(Tried::new(Ok(Pipelined { results }.into()), entries))
    }

    /// Executes an operation or a transaction. All its commands together have one set of limits.
    fn command(&mut self, command: &Command) -> Done {
        self.sandbox.begin_request();
        let deadline = self.sandbox.poll_request() + self.limits.script_time_max;
        let (effects, effect_bytes) = self.sandbox.size();
        let state = self.sandbox.state()?;
        let start = Start {
            deadline,
            effects,
            effect_bytes,
            result_bytes: self.result_bytes,
            is_transaction: matches!(command, Command::Batch(_)),
            is_out_of_memory: state.is_out_of_memory(),
            memory: TransactionMemory::begin(state),
        };
        match command {
            Command::Batch(batch) => match command.check() {
                Ok(()) => self.transaction(batch, start),
                Err(refusal) => Ok(without_entries(Err(refusal))),
            },
            operation => self.operation(operation, start),
        }
    }

    /// Executes a batch. If it reaches a limit, it has no effect. Replicas get only the effects, so this needs no feature level.
    fn transaction(&mut self, Batch { operations, guards, mode }: &Batch, start: Start) -> Done {
        let now_ms = self.sandbox.now_ms();
        if let Err(refusal) = self.sandbox.state()?.check_guards(guards, now_ms) {
            return Ok(without_entries(Err(refusal)));
        }
        if start.is_out_of_memory && operations.iter().any(Command::may_add_values) {
            return Ok(without_entries(Err(Refusal::OutOfMemory)));
        }
        let wants_more = if let BatchMode::Transaction { wants_more } = mode { &wants_more[..] } else { &[] };
        let mut results = Vec::new();
        let mut entries = Vec::new();
        for (operation, index) in operations.iter().zip(0..) {
            let tried = self.operation(operation, start)?;
            let limit = match (operation, &tried.outcome) {
                (Command::RunScript(_), Err(stopped)) => Some(stopped.clone()),
                (_, outcome) => {
                    operation.reached_limit(outcome, tried.is_cut, wants_more.binary_search(&index).is_ok())
                }
            };
            if let Some(limit) = limit {
                self.sandbox.truncate(start.effects);
                self.result_bytes = start.result_bytes;
                return Ok(without_entries(Err(limit.of_operation(index))));
            }
            results.push(tried.outcome);
            entries.extend(tried.entries);
        }
        Ok(Tried::new(Ok(Batched { results }.into()), entries))
    }

    fn operation(&mut self, operation: &Command, start: Start) -> Done {
        self.sandbox.poll();
        let (effects, _) = self.sandbox.size();
        let tried = match operation {
            Command::RunScript(run) => without_entries(self.script(run, start)?),
            _ if operation.may_add_values()
                && (start.is_out_of_memory || start.memory.is_exhausted(self.sandbox.state()?)) =>
            {
                without_entries(Err(Refusal::OutOfMemory))
            }
            operation => self.sandbox.execute(operation)?,
        };
        let bytes = match &tried.outcome {
            Ok(Reply::ScriptRun(run)) => run.reply.len(),
            outcome => encode_outcome(outcome).len(),
        } + tried.entries.iter().flatten().map(|entry| entry.fields.packed_len()).sum::<usize>();
        if start.result_bytes + RESULT_BYTES_MAX < self.result_bytes + bytes {
            self.sandbox.truncate(effects);
            return Ok(without_entries(Err(ValueError::ReplyTooLarge.into())));
        }
        self.result_bytes += bytes;
        Ok(tried)
    }

    /// A script that is stopped has no effect. In a transaction its outcome is a refusal, and otherwise an error reply.
    fn script(&mut self, run: &RunScript, start: Start) -> Result<Outcome, Interrupted> {
        let version = if run.is_resp3 { Version::Three } else { Version::Two };
        let request: Vec<_> = run.request.iter().map(Bytes::from).collect();
        let executed = match self.users.get(&run.user) {
            Some(account) if self.limits.allows_scripts => {
                let mut host = ScriptHost::new(self.sandbox, account, self.access, self.limits, run.db, start);
                let executed = self.interpreter.execute(&request, &mut host);
                host.finish()?;
                executed
            }
            Some(_) => Err(Abort(SCRIPTS_DISABLED.to_owned())),
            None => Err(Abort("NOAUTH Authentication required.".to_owned())),
        };
        let reply = match executed {
            Ok(reply) => reply,
            Err(Abort(text)) => {
                self.sandbox.truncate(start.effects);
                if start.is_transaction {
                    return Ok(Err(Refusal::InvalidArgument { field: "script".to_owned(), problem: text }));
                }
                Resp::Error(text)
            }
        };
        let mut encoded = BytesMut::new();
        reply.encode(version, &mut encoded);
        Ok(Ok(ScriptRun { reply: (&encoded[..]).into() }.into()))
    }
}

fn is_reply_too_large(refusal: &Refusal) -> bool {
    match refusal {
        Refusal::OperationRefused { refusal, .. } => is_reply_too_large(refusal),
        refusal => *refusal == ValueError::ReplyTooLarge.into(),
    }
}

/// The error for a script on a node with `--no-scripts`.
pub(crate) const SCRIPTS_DISABLED: &str = "ERR scripts are disabled by --no-scripts";
