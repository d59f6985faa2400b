//! Executes the requests of one round in a sandbox, with the results that the state machine would give to their batches and
//! pipelines.

use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use millstream_scripts::{Abort, Interpreter, REPLY_BYTES_MAX};
use millstream_streams::redis::{Resp, Version};
use millstream_streams::{
    Batch, Batched, Command, Outcome, Pipelined, Refusal, Reply, RunScript, ScriptRun, TransactionMemory, Tried,
    ValueError, encode_outcome,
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
    Tried { outcome, entries: Vec::new(), is_large: false }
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
        let id = id.map(|id| (id, command.fingerprint()));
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
        let (mut results, mut entries) = (Vec::new(), Vec::new());
        for request in requests {
            let tried = self.command(request)?;
            let is_incomplete = tried.is_large || tried.outcome == Err(ValueError::ReplyTooLarge.into());
            if is_incomplete && matches!(request, Command::Query(_)) && !results.is_empty() {
                break;
            }
            results.push(tried.outcome);
            entries.extend(tried.entries);
            if tried.is_large || self.is_full() {
                break;
            }
        }
        Ok(Tried { outcome: Ok(Pipelined { results }.into()), entries, is_large: false })
    }

    /// Executes an operation or a transaction. All its commands together have one limit of time and one of memory.
    fn command(&mut self, command: &Command) -> Done {
        let deadline = self.sandbox.poll() + self.limits.script_time_max;
        let state = self.sandbox.state()?;
        let start =
            Start { deadline, is_out_of_memory: state.is_out_of_memory(), memory: TransactionMemory::begin(state) };
        let Command::Batch(Batch { operations, guards, .. }) = command else {
            return self.operation(command, start);
        };
        let now_ms = self.sandbox.now_ms();
        if let Err(refusal) = command.check().and(self.sandbox.state()?.check_guards(guards, now_ms)) {
            return Ok(without_entries(Err(refusal)));
        }
        if start.is_out_of_memory && operations.iter().any(Command::may_add_values) {
            return Ok(without_entries(Err(Refusal::OutOfMemory)));
        }
        let (mut results, mut entries) = (Vec::new(), Vec::new());
        for operation in operations {
            let tried = self.operation(operation, start)?;
            results.push(tried.outcome);
            entries.extend(tried.entries);
        }
        Ok(Tried { outcome: Ok(Batched { results }.into()), entries, is_large: false })
    }

    fn operation(&mut self, operation: &Command, start: Start) -> Done {
        self.sandbox.poll();
        let (effects, _) = self.sandbox.size();
        let tried = match operation {
            Command::RunScript(run) => without_entries(Ok(self.script(run, start)?.into())),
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
        // The results are part of the log entry, and of one message to the client's node.
        if REPLY_BYTES_MAX + ROUND_BYTES < self.result_bytes + bytes {
            self.sandbox.truncate(effects);
            return Ok(without_entries(Err(ValueError::ReplyTooLarge.into())));
        }
        self.result_bytes += bytes;
        Ok(tried)
    }

    fn script(&mut self, run: &RunScript, start: Start) -> Result<ScriptRun, Interrupted> {
        let version = if run.is_resp3 { Version::Three } else { Version::Two };
        let (request, (effects, _)) = (run.request.iter().map(Bytes::from).collect::<Vec<_>>(), self.sandbox.size());
        let executed = match self.users.get(&run.user) {
            Some(account) if self.limits.allows_scripts => {
                let mut host = ScriptHost::new(self.sandbox, account, self.access, self.limits, run.db, start);
                let executed = self.interpreter.execute(&request, version, &mut host);
                host.finish()?;
                executed
            }
            Some(_) => Err(Abort(SCRIPTS_DISABLED.to_owned())),
            None => Err(Abort("NOAUTH Authentication required.".to_owned())),
        };
        let reply = executed.unwrap_or_else(|Abort(text)| {
            self.sandbox.truncate(effects);
            Resp::Error(text)
        });
        let mut encoded = BytesMut::new();
        reply.encode(version, &mut encoded);
        Ok(ScriptRun { reply: (&encoded[..]).into() })
    }
}

/// The error for a script on a node with `--no-scripts`.
pub(crate) const SCRIPTS_DISABLED: &str = "ERR scripts are disabled by --no-scripts";
