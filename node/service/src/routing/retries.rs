//! Sends a command to the leader, and repeats it under the same request id until its outcome is known.

use std::borrow::Cow;
use std::pin::pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use millstream_node_network::{Committed, Execute, NetworkOptions, PeerError};
use millstream_node_replica::{Leadership, Unavailable};
use millstream_streams::{Command, Refusal, RequestId};
use tokio::time::Instant;

use super::segments::Needed;
use crate::{Error, Result, Service};

/// The shortest and the longest pause before a command is sent again. A change of leaders ends the pause.
const PAUSE_MIN: Duration = Duration::from_millis(10);
const PAUSE_MAX: Duration = Duration::from_millis(250);
/// How often this node checks whether it still commits commands while the outcome of one is late.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(250);
/// How long another node may take for an answer, beyond the wait of the call. The caller's own timeout ends it sooner.
const ANSWER_TIME_MAX: Duration = Duration::from_secs(60);

/// Why an attempt failed.
enum Failed {
    /// Nothing was proposed. Another attempt may succeed.
    NotProposed(Unavailable),
    /// The command may have been proposed.
    OutcomeUnknown(String),
    /// Another attempt would fail in the same way.
    Final(Error),
}

/// A command on its way to the leader, with what its attempts have in common.
pub(super) struct Routed<'a> {
    pub(super) execute: Execute<'a>,
    /// Set if an attempt may have been proposed: the reason why its outcome is unknown.
    pub(super) outcome_unknown: Option<Cow<'static, str>>,
    /// Called when a group read begins to wait.
    pub(super) on_blocked: &'a (dyn Fn() + Sync),
    /// It only uses up the request id of another command.
    pub(super) is_replacement: bool,
}

impl Service {
    /// Sends a command to the leader until its outcome is known; a group read waits for entries until `until`. Gives up
    /// after the service's timeouts.
    pub(super) async fn send_with_retries(&self, routed: &mut Routed<'_>, until: Instant) -> Result<Option<Committed>> {
        let mut pause = PAUSE_MIN;
        let mut needed = Needed::default();
        // The timeouts count from the last time at which a leader had the command.
        let mut idle_since = Instant::now();
        // A leader that refuses the command because it stops or hands over is about to have a successor.
        let mut expects_successor = false;
        loop {
            // Subscribed before the attempt, so that a change during it ends the pause.
            let leadership_changed = self.replica.leader().changed();
            let answer_by = until.max(idle_since) + self.timeouts.answer;
            let was_accepted = AtomicBool::new(false);
            let failed = match self.attempt(routed, until, answer_by, &was_accepted).await {
                Ok(committed) => {
                    if routed.outcome_unknown.is_some() {
                        self.replica.mark("asked_again");
                    }
                    return Ok(committed);
                }
                Err(failed) => failed,
            };
            if was_accepted.load(Ordering::Relaxed) {
                idle_since = Instant::now();
                pause = PAUSE_MIN;
            }
            let error = match failed {
                // The commands of a refused pipeline are repeated one by one, so that appends do not depend on the object store.
                Failed::Final(Error::Refused(Refusal::Offloaded(segment)))
                    if routed.outcome_unknown.is_some() || !matches!(routed.execute.command, Command::Pipeline(_)) =>
                {
                    let waits = Instant::now() < until;
                    needed.add(segment, routed.execute.command, waits).map_err(|error| routed.final_error(error))?;
                    match self.load_segment(segment).await {
                        // The read's own loads can outrun the checkpoints. `needed` limits these repetitions.
                        Err(Error::Unavailable(Unavailable::Overloaded { .. })) if waits => {
                            tokio::time::sleep_until(until.min(Instant::now() + PAUSE_MAX)).await;
                        }
                        loaded => loaded.map_err(|error| routed.final_error(error))?,
                    }
                    idle_since = Instant::now();
                    continue;
                }
                Failed::Final(error) => return Err(routed.final_error(error)),
                Failed::NotProposed(unavailable) => {
                    expects_successor |= matches!(unavailable, Unavailable::NotLeader(_) | Unavailable::NotReady);
                    unavailable.into()
                }
                Failed::OutcomeUnknown(problem) if !may_repeat(&routed.execute) => return Err(unknown(problem)),
                Failed::OutcomeUnknown(problem) => {
                    // A gRPC client has its own deadline for the answer, so the timeout for the outcome starts now.
                    if routed.outcome_unknown.is_none() && self.clients_fail_over() {
                        idle_since = Instant::now();
                    }
                    routed.outcome_unknown = Some(problem.clone().into());
                    if millstream_streams::mutant!(RespRenumbers) {
                        routed.execute.request = None;
                    }
                    unknown(problem)
                }
            };
            let timeout = if routed.outcome_unknown.is_some() { self.timeouts.outcome } else { self.timeouts.leader };
            let end = match error {
                // The backpressure of a blocked read's loads also delays the read itself.
                Error::Unavailable(Unavailable::Overloaded { .. }) if !needed.is_empty() => {
                    until.max(idle_since + timeout / 2)
                }
                // The command has waited in the leader's queue, and would start again at its end.
                Error::Unavailable(Unavailable::Overloaded { .. }) => idle_since + timeout / 2,
                _ if expects_successor => idle_since + self.timeouts.outcome,
                Error::Unavailable(Unavailable::NoLeader) => idle_since + timeout.max(self.election_wait()),
                _ => idle_since + timeout,
            };
            if end <= Instant::now() || self.clients_fail_over() && self.replica.leader().is_cut_off() {
                if millstream_streams::mutant!(RespLostMeansNothing) {
                    return Err(Unavailable::NoLeader.into());
                }
                return Err(routed.final_error(error));
            }
            tokio::select! {
                () = tokio::time::sleep_until((Instant::now() + pause).min(end)) => {}
                () = leadership_changed => {
                    if millstream_streams::mutant!(RespRenumbersForNextLeader) {
                        routed.execute.request = None;
                    }
                }
            }
            pause = (2 * pause).min(PAUSE_MAX);
        }
    }

    /// Makes one attempt. It ends at `answer_by`, or later while the outcome will probably become known.
    async fn attempt(
        &self,
        routed: &mut Routed<'_>,
        until: Instant,
        answer_by: Instant,
        was_accepted: &AtomicBool,
    ) -> std::result::Result<Option<Committed>, Failed> {
        let now = Instant::now();
        routed.execute.wait = until.saturating_duration_since(now);
        let leadership = self.replica.leader().current();
        let is_here = matches!(leadership, Leadership::Leader { .. });
        routed.execute.is_first_attempt = routed.outcome_unknown.is_none();
        // The rest of the time is for the commit, of which another leader needs more.
        let time = answer_by.saturating_duration_since(now);
        let queue_timeout = if is_here { time / 4 * 3 } else { time / 2 };
        routed.execute.queue_timeout = if self.timeouts.leader.is_zero() { None } else { Some(queue_timeout) };
        let on_blocked = || {
            was_accepted.store(true, Ordering::Relaxed);
            (routed.on_blocked)();
        };
        // If the caller drops this future, the attempt may still be proposed.
        let before = routed.outcome_unknown.replace("the call was cancelled".into());
        // Most attempts end before the first timeout, and so save the cost of watching for the loss of the leader.
        let first_end = if self.clients_fail_over() { answer_by.min(now + PROGRESS_INTERVAL) } else { answer_by };
        let result = {
            let mut attempt = pin!(self.send_to_leader(routed.execute, leadership.clone(), &on_blocked));
            match tokio::time::timeout_at(first_end, &mut attempt).await {
                Ok(result) => result,
                Err(_) => tokio::select! {
                    biased;
                    result = attempt => result,
                    failed = Box::pin(self.give_up(routed.execute.command, &leadership, answer_by)) => Err(failed),
                },
            }
        };
        routed.outcome_unknown = before;
        result
    }

    /// Resolves when an attempt that was sent under this leadership should end without its answer.
    async fn give_up(&self, command: &Command, leadership: &Leadership, answer_by: Instant) -> Failed {
        let late = async {
            tokio::time::sleep_until(answer_by).await;
            while self.may_be_answered(command, leadership, answer_by) {
                tokio::time::sleep(PROGRESS_INTERVAL).await;
            }
        };
        tokio::select! {
            biased;
            () = late => Failed::OutcomeUnknown("no answer in time".into()),
            unavailable = self.node().leader_lost(), if self.clients_fail_over() => Failed::Final(unavailable.into()),
        }
    }

    /// Returns true if a command that was sent under this leadership, and is late since `answer_by`, will probably still be answered.
    fn may_be_answered(&self, command: &Command, leadership: &Leadership, answer_by: Instant) -> bool {
        if matches!(leadership, Leadership::Leader { .. }) {
            return self.replica.writes().makes_progress();
        }
        let transfer_time = NetworkOptions::time_for(command.byte_len());
        self.replica.leader().current() == *leadership
            && (self.replica.writes().is_leader_busy() || answer_by.elapsed() < transfer_time)
    }

    /// Executes the command here if this node leads, or else sends it to the leader.
    async fn send_to_leader(
        &self,
        execute: Execute<'_>,
        leadership: Leadership,
        on_blocked: &(dyn Fn() + Sync),
    ) -> std::result::Result<Option<Committed>, Failed> {
        if !self.replica.is_ready() {
            return Err(Failed::Final(Unavailable::NotReady.into()));
        }
        let executed = match leadership {
            Leadership::Leader { .. } => self.execute_here(None, execute, on_blocked).await,
            Leadership::NoLeader => Err(Unavailable::NoLeader),
            Leadership::Follower { leader } => {
                let readable = self.replica.members().check_leader_can_read(leader.node_id, execute.command);
                readable.map_err(|refusal| Failed::Final(refusal.into()))?;
                let _permit = self.node().permit_remote_call().map_err(Failed::NotProposed)?;
                self.replica.mark("forwarded");
                let time = execute.wait.saturating_add(ANSWER_TIME_MAX);
                // The connection to a silent leader stays open for seconds after its successor was elected.
                let answered = tokio::select! {
                    biased;
                    answered = Box::pin(self.replica.remote().execute_at(leader.node_id, &execute, time, on_blocked)) => answered,
                    () = self.replica.leader().replaced(leader.node_id), if may_repeat(&execute) => {
                        Err(PeerError::Unreachable("another node leads".to_owned()))
                    }
                };
                match answered {
                    Ok(executed) => executed,
                    Err(PeerError::NotSent(_)) => Err(Unavailable::NoLeader),
                    Err(_) if millstream_streams::mutant!(LostForwardMeansNothing) => Err(Unavailable::NoLeader),
                    // The log of this node has the cause.
                    Err(PeerError::Unreachable(_)) => Err(Unavailable::CommitUnknown(Unavailable::LEADER_LOST.into())),
                    Err(error) => return Err(Failed::OutcomeUnknown(error.to_string())),
                }
            }
        };
        match executed {
            Ok(Some(Committed { outcome: Err(refusal), .. })) => Err(Failed::Final(refusal.into())),
            Ok(committed) => Ok(committed),
            Err(Unavailable::CommitUnknown(problem)) => Err(Failed::OutcomeUnknown(problem)),
            Err(end @ (Unavailable::Stopped | Unavailable::DiskFull { .. })) => Err(Failed::Final(end.into())),
            // The address of the new leader is not known yet.
            Err(Unavailable::NotLeader(leader)) if leader.client_address.is_empty() => {
                Err(Failed::NotProposed(Unavailable::NoLeader))
            }
            Err(unavailable) => Err(Failed::NotProposed(unavailable)),
        }
    }
}

impl<'a> Routed<'a> {
    /// Creates a command that does not wait for entries.
    pub(super) fn new(request: Option<RequestId>, command: &'a Command, users_at: u64) -> Self {
        let execute = Execute::new(request, command, users_at);
        Self { execute, outcome_unknown: None, on_blocked: &|| {}, is_replacement: false }
    }

    /// Returns the error for the client after the last attempt has failed with `error`. An earlier attempt with an
    /// unknown outcome takes precedence, unless `error` is a refusal that proves that the attempt had no effect.
    fn final_error(&mut self, error: Error) -> Error {
        match &error {
            // The other command has an outcome, for which the caller must now ask.
            Error::Refused(Refusal::SequenceReused { .. }) if self.is_replacement => error,
            Error::Refused(refusal) if !leaves_outcome_open(refusal) => error,
            _ => self.outcome_unknown.take().map_or(error, unknown),
        }
    }

    /// Returns another command with the same request id.
    pub(super) fn with<'b>(&'b self, command: &'b Command) -> Routed<'b> {
        let execute = Execute::new(self.execute.request, command, self.execute.users_at);
        Routed { outcome_unknown: self.outcome_unknown.clone(), execute, on_blocked: &|| {}, is_replacement: true }
    }
}

/// Whether a command takes effect only once although it is sent again. A session that is opened twice does no harm: the other one
/// expires.
fn may_repeat(execute: &Execute<'_>) -> bool {
    execute.request.is_some() || matches!(execute.command, Command::OpenSession(_))
}

fn unknown(problem: impl Into<String>) -> Error {
    Unavailable::CommitUnknown(problem.into()).into()
}

/// Whether an earlier attempt of a command may have been applied although a repeat of it was refused.
fn leaves_outcome_open(refusal: &Refusal) -> bool {
    match refusal {
        // The session may have expired together with the recorded outcome.
        Refusal::SessionNotFound { .. } | Refusal::SequenceOutOfWindow { .. } => true,
        // An earlier attempt may still arrive, when other keys have expired.
        Refusal::TooManyRequestKeys => true,
        // A leader of 0.7.0 removes fields until its own upgrade is finished, so the repeat can look like another command.
        Refusal::SequenceReused { .. } => true,
        // An earlier leader may have known that the upgrade is finished.
        refusal => refusal.is_unsupported(),
    }
}
