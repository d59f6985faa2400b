//! Executes the requests of one round in a trial. The state machine executes them, and calls the interpreter here for their scripts.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use millstream_node_access::Account;
use millstream_node_replica::Sandbox;
use millstream_scripts::{Abort, CallFlags, Host, Interpreter};
use millstream_streams::redis::Version;
use millstream_streams::{
    Blob, BlockError, Calls, Change, ClusterLimit, Effects, Refusal, RunScript, Scripts, State, Stopped, Trial, Tried,
};

use super::deadline::{RunningScript, TimeLimit};
use super::host::{Node, ScriptHost, Written};
use super::stopwatch::{RoundTimer, Stopwatch};
use crate::scripts::queue::{ScriptRequest, StoppedScript};

/// A round starts no further request with this many effects or bytes, or when its [time](RoundTimer) is over. Other commands wait for it.
const ROUND_EFFECTS: usize = 4_096;
const ROUND_BYTES: usize = 1 << 20;

/// The error for a script on a node with `--no-scripts`.
pub const SCRIPTS_DISABLED: &str = "ERR scripts are disabled by --no-scripts";

pub(super) struct Round<'a> {
    sandbox: &'a Sandbox<'a>,
    interpreter: &'a mut Interpreter,
    node: Node<'a>,
    timer: RoundTimer<'a>,
    /// Measures the current script, or all scripts of the current transaction.
    stopwatch: Stopwatch<'a>,
    /// Describes the same scripts.
    running: RunningScript,
    /// The number of scripts and transactions with scripts that the current request has begun.
    scripts_begun: usize,
    /// What an earlier round has found for the current request.
    stopped_before: Option<StoppedScript>,
    /// The script that has ended this round.
    stopped: Option<StoppedScript>,
    written: Written,
    /// The bytes of the results so far.
    result_bytes: usize,
    /// The number of changes that are known to concern no waiting client.
    changes_checked: usize,
}

impl<'a> Round<'a> {
    pub(super) fn new(sandbox: &'a Sandbox<'a>, interpreter: &'a mut Interpreter, node: Node<'a>) -> Self {
        let timer = RoundTimer::start(sandbox.clock());
        let limit = TimeLimit::OfCluster(node.service.limits.script_time_max);
        let stopwatch = timer.stopwatch(limit.time());
        let running = RunningScript {
            request: 0,
            position: 0,
            began: stopwatch.began,
            limit,
            round_cpu_start: timer.cpu_start,
            has_compiled: false,
        };
        Round {
            sandbox,
            interpreter,
            node,
            timer,
            stopwatch,
            running,
            scripts_begun: 0,
            stopped_before: None,
            stopped: None,
            written: Written::default(),
            result_bytes: 0,
            changes_checked: 0,
        }
    }

    /// Returns the results of the first requests, at least one, each with the time that it took.
    pub(super) fn execute(
        mut self,
        trial: &mut Trial,
        requests: &[Arc<ScriptRequest>],
    ) -> Result<Vec<(Tried, Duration)>, BlockError> {
        let mut now = self.sandbox.clock().monotonic();
        let mut results = Vec::new();
        for request in requests {
            // A retry can arrive beside its first attempt. The next round finds the recorded outcome.
            let is_repeated = request.id.is_some_and(|id| trial.has_session(id));
            // A held node refuses a round with effects as a whole.
            let is_held = self.node.service.replica.hold().is_some();
            if !results.is_empty() && (is_repeated || is_held || self.is_full(trial.effects(), trial.changes())) {
                break;
            }
            self.running.request = results.len();
            self.scripts_begun = 0;
            self.stopped_before = request.stopped();
            let tried = self.request(trial, request);
            self.node.deadline.set(None);
            if self.node.deadline.is_given_up() {
                // The request is back in the queue, and belongs to another round.
                break;
            }
            let tried = tried?;
            self.result_bytes += tried.entries.iter().flatten().map(|entry| entry.fields.packed_len()).sum::<usize>();
            let began = std::mem::replace(&mut now, self.sandbox.clock().monotonic());
            let mut time = now.saturating_sub(began);
            if let Some(account) = request.user().and_then(|user| self.sandbox.users.get(user)) {
                account.usage.script_us.fetch_add(time.as_micros() as u64, Ordering::Relaxed);
            }
            if let Some(stopped) = self.stopped.clone() {
                time = time.max(stopped.time);
                request.stop(stopped);
            }
            results.push((tried, time));
        }
        Ok(results)
    }

    fn request(&mut self, trial: &mut Trial, request: &ScriptRequest) -> Result<Tried, BlockError> {
        let ScriptRequest { id, command, users_at, .. } = request;
        let id = id.map(|id| (id, command.fingerprint_in_trial()));
        if let Some((id, fingerprint)) = id
            && let Some(known) = self.sandbox.known(id, fingerprint, command)?
        {
            return Ok(known);
        }
        let changed_at = self.sandbox.users.changed_at;
        if changed_at != *users_at {
            return Ok(Tried { outcome: Err(Refusal::UsersChanged { changed_at }), entries: Vec::new() });
        }
        let actions = self.node.actions.borrow().len();
        let effects = trial.effects().len();
        let tried = trial.run(command, self.sandbox.blocks(), self)?;
        if trial.effects().len() == effects {
            // A full stream undoes a script after its end.
            self.node.actions.borrow_mut().truncate(actions);
        }
        if matches!(tried.outcome, Err(Refusal::Offloaded(_))) {
            // The request was undone, and comes again with the same id.
            self.node.actions.borrow_mut().truncate(actions);
            return Ok(tried);
        }
        if let Some((id, fingerprint)) = id
            && !millstream_streams::mutant!(ScriptOutcomeNotRecorded)
        {
            self.result_bytes += trial.record(id, fingerprint, &tried.outcome);
        }
        Ok(tried)
    }

    /// Starts the time of a script, or of the first script of a transaction. Fails if that script must not run again.
    fn begin_script(&mut self, state: &State, account: &Account) -> Result<(), Stopped> {
        let position = self.scripts_begun;
        self.scripts_begun += 1;
        if let Some(stopped) = self.stopped_before.take_if(|stopped| stopped.position == position) {
            return Err(Stopped::Aborted(self.stopped.insert(stopped).error.clone()));
        }
        let of_cluster = match state.limits().get(ClusterLimit::ScriptTime) {
            0 => self.node.service.limits.script_time_max,
            ms => Duration::from_millis(ms),
        };
        let limit = match account.limits().max_script_ms.map(Duration::from_millis) {
            Some(of_user) if of_user <= of_cluster => TimeLimit::OfUser(of_user),
            _ => TimeLimit::OfCluster(of_cluster),
        };
        self.stopwatch = self.timer.stopwatch(limit.time());
        self.running = RunningScript { position, began: self.stopwatch.began, limit, ..self.running };
        self.node.deadline.set(Some(self.running));
        self.written = Written::default();
        Ok(())
    }
}

impl Scripts for Round<'_> {
    fn run(&mut self, script: &RunScript, calls: &mut Calls<'_, '_>) -> Result<Blob, Stopped> {
        let aborted = |text: &str| Stopped::Aborted(text.to_owned());
        let account = self.sandbox.users.get(&script.user).ok_or_else(|| aborted("NOAUTH Authentication required."))?;
        if !self.node.service.limits.allows_scripts && !script.is_call() {
            return Err(aborted(SCRIPTS_DISABLED));
        }
        if !calls.follows_script() {
            self.begin_script(calls.state(), account)?;
        }
        let actions = self.node.actions.borrow().len();
        let RunningScript { position, limit, .. } = self.running;
        let mut host = ScriptHost::new(calls, self.sandbox, &mut self.stopwatch, limit, account, self.node, script);
        host.written = self.written;
        host.written.request_bytes += script.request.iter().map(|word| word.len()).sum::<usize>();
        let executed = match script.is_call() {
            true => host
                .call(&script.request.iter().map(Bytes::from).collect::<Vec<_>>(), CallFlags::default())
                .and_then(|reply| host.check_reply(reply.bytes()).map(|()| reply)),
            false => self.interpreter.execute(&script.request, &mut host),
        };
        self.written = host.written;
        host.finish().map_err(Stopped::Failed)?;
        if executed.is_err() {
            self.node.actions.borrow_mut().truncate(actions);
            if self.stopwatch.has_reached_limit() {
                self.stopped = Some(StoppedScript { position, error: limit.error(), time: limit.time() });
            }
        }
        let reply = executed.map_err(|Abort(text)| Stopped::Aborted(text))?;
        let mut encoded = BytesMut::with_capacity(reply.bytes());
        reply.encode(if script.is_resp3 { Version::Three } else { Version::Two }, &mut encoded);
        drop(reply);
        self.result_bytes += encoded.len();
        Ok((&encoded[..]).into())
    }

    /// A round also ends with a new element for a waiting client, which must get it before the next request.
    fn is_full(&mut self, effects: &Effects, changes: &[Change]) -> bool {
        self.node.deadline.set(None);
        // A request remembers only one stopped script.
        if self.stopped.is_some() || self.node.deadline.is_given_up() {
            return true;
        }
        let is_awaited =
            |change: &Change| matches!(change, Change::Filled { key, .. } if self.sandbox.watch().awaits_elements(key));
        if changes.iter().skip(self.changes_checked).any(is_awaited) {
            self.node.service.replica.mark("pipeline_divided");
            return true;
        }
        self.changes_checked = changes.len();
        ROUND_EFFECTS <= effects.len() || ROUND_BYTES <= effects.bytes().max(self.result_bytes) || self.timer.is_over()
    }
}
