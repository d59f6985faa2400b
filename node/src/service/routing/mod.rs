//! Leader routing: sends each command to the leader, which executes it once.
//!
//! A command with a request id is sent again under the same id after a lost answer or a change of leaders, until its outcome is
//! known. The outcome stays unknown only if no leader can be reached for longer than [`Timeouts::outcome`](super::Timeouts). A
//! command without an id is not sent again once it may have been proposed.
//!
//! A command passes through four steps: `route` chooses the request id, `send_with_retries` repeats attempts under that id,
//! `attempt` limits the time of one attempt, and `send_to_leader` executes the command here or forwards it. For a group read,
//! `wait_for_entries` and `send_group_read` come between the first two steps. A blocking pop takes the same way.

use std::borrow::Cow;
use std::ops::ControlFlow;
use std::pin::{Pin, pin};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use millstream_streams::commands::values::KeyWrite;
use millstream_streams::{Command, CreateConsumer, OpenSession, ReadGroup, Refusal, Reply, RequestId, WriteValues};
use tokio::time::Instant;

use super::sessions::{BORROW_TIME_MAX, BorrowedSession, Sessions};
use super::{Error, Result, Service, remote_calls_max};
use crate::access::Caller;
use crate::network::{Committed, Execute, PeerError};
use crate::replica::{Leadership, Unavailable};
use crate::watch::Permit;

/// The shortest and the longest pause before a command is sent again. A change of leaders ends the pause.
const PAUSE_MIN: Duration = Duration::from_millis(10);
const PAUSE_MAX: Duration = Duration::from_millis(250);
/// How often this node checks whether it still commits commands while the outcome of one is late.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(250);
/// How long another node may take for an answer, beyond the wait of the call. The caller's own timeout ends it sooner.
const ANSWER_TIME_MAX: Duration = Duration::from_secs(60);

const NO_OUTCOME: Error = Error::Internal("a command without an outcome");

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
struct Routed<'a> {
    execute: Execute<'a>,
    /// Set if an attempt may have been proposed: the reason why its outcome is unknown.
    outcome_unknown: Option<Cow<'static, str>>,
    /// Called when a group read begins to wait.
    on_blocked: &'a (dyn Fn() + Sync),
}

/// How long a group read waits for entries.
struct Wait<'a, C> {
    deadline: Instant,
    /// Resolves when the client ends the wait before the deadline.
    cancel: Pin<&'a mut C>,
    /// Whether `cancel` has resolved, after which it must not be polled.
    is_cancelled: bool,
    /// Called when the read begins to wait.
    on_blocked: &'a (dyn Fn() + Sync),
}

impl<'a, C> Wait<'a, C> {
    fn new(deadline: Instant, cancel: Pin<&'a mut C>, on_blocked: &'a (dyn Fn() + Sync)) -> Self {
        Self { deadline, cancel, is_cancelled: false, on_blocked }
    }
}

/// Whether a session of this node cannot be used any more: it has expired, or a client has used its id.
fn ends_session(refusal: &Refusal) -> bool {
    matches!(refusal, Refusal::SessionNotFound { .. } | Refusal::SequenceOutOfWindow { .. })
}

impl Service {
    /// Executes a command on the leader, for a caller that may do this as far as this node knows. The outcome is a reply; a
    /// refusal is an error.
    pub(crate) async fn execute(
        &self,
        request: Option<RequestId>,
        caller: &Caller,
        command: &Command,
    ) -> Result<Committed> {
        let measured = self.measure(command.name());
        measured.end(self.execute_permitted(request, caller, command).await)
    }

    /// Executes a command like [`Service::execute`], but does not count it in the metrics.
    pub(super) async fn execute_permitted(
        &self,
        request: Option<RequestId>,
        caller: &Caller,
        command: &Command,
    ) -> Result<Committed> {
        let mut never = std::future::pending();
        let wait = match command {
            Command::ReadGroup(_) => Some(Wait::new(Instant::now(), Pin::new(&mut never), &|| {})),
            _ => None,
        };
        self.route(request, caller, command, wait).await?.ok_or(NO_OUTCOME)
    }

    /// Executes a command of this node that needs no permission. It has no request id, so its outcome may remain unknown.
    pub(crate) async fn execute_for_node(&self, command: &Command) -> Result<Committed> {
        command.check()?;
        self.send_with_retries(&mut Routed::new(None, command, 0), Instant::now()).await?.ok_or(NO_OUTCOME)
    }

    /// Delivers entries of a group, and waits for the first until `deadline` or until `cancel` resolves; calls `on_blocked`
    /// when it begins to wait. `None`: there were none.
    pub(crate) async fn read_group(
        &self,
        request: Option<RequestId>,
        caller: &Caller,
        read: ReadGroup,
        deadline: Instant,
        cancel: impl Future<Output = ()>,
        on_blocked: &(dyn Fn() + Sync),
    ) -> Result<Option<Committed>> {
        self.execute_waiting(request, caller, &read.into(), deadline, cancel, on_blocked).await
    }

    /// Executes a group read or a blocking pop, as [`Service::read_group`] describes. If too many calls of this node wait, it is
    /// executed without a wait, and refused if it finds nothing.
    pub(crate) async fn execute_waiting(
        &self,
        request: Option<RequestId>,
        caller: &Caller,
        command: &Command,
        deadline: Instant,
        cancel: impl Future<Output = ()>,
        on_blocked: &(dyn Fn() + Sync),
    ) -> Result<Option<Committed>> {
        let measured = self.measure(command.name());
        let on_blocked = || {
            measured.waits();
            on_blocked();
        };
        let now = Instant::now();
        let permit = (now < deadline).then(|| self.replica.watch().permits().acquire(command.keys())).transpose();
        let cancel = pin!(cancel);
        let wait = match permit {
            Ok(_) => Wait::new(deadline, cancel, &on_blocked),
            Err(_) => Wait::new(now, cancel, &|| {}),
        };
        let result = self.route(request, caller, command, Some(wait)).await;
        measured.end(match (result, permit) {
            (Ok(committed), Err(full)) if delivers_nothing(&committed) => Err(full.into()),
            (result, _) => result,
        })
    }

    /// Executes a part of a group read that has too many streams for one command. All parts share the permit of their client.
    pub(crate) async fn read_group_part(
        &self,
        _permit: &Permit,
        caller: &Caller,
        read: ReadGroup,
        deadline: Instant,
        cancel: impl Future<Output = ()>,
        on_blocked: &(dyn Fn() + Sync),
    ) -> Result<Option<Committed>> {
        let command = Command::from(read);
        let measured = self.measure(command.name());
        let on_blocked = || {
            measured.waits();
            on_blocked();
        };
        let cancel = pin!(cancel);
        let result = self.route(None, caller, &command, Some(Wait::new(deadline, cancel, &on_blocked))).await;
        measured.end(result)
    }

    /// Gives a command a request id if it has none, and executes it. The command starts again, with a new id if it was given
    /// one here, after an outcome that had no effect and that the client need not see. Only group reads and pops have a `wait`.
    async fn route(
        &self,
        request: Option<RequestId>,
        caller: &Caller,
        command: &Command,
        mut wait: Option<Wait<'_, impl Future<Output = ()>>>,
    ) -> Result<Option<Committed>> {
        command.check()?;
        let mut users_at = caller.users_at;
        loop {
            let session = self.borrow_session(request).await?;
            let request = session.as_ref().map(|session| session.request).or(request);
            // Here and below, rare branches are boxed. The future of every command would otherwise be as large as theirs.
            let result = match &mut wait {
                None => self.send_with_retries(&mut Routed::new(request, command, users_at), Instant::now()).await,
                Some(wait) => {
                    let read = Routed { on_blocked: wait.on_blocked, ..Routed::new(request, command, users_at) };
                    match Box::pin(self.wait_for_entries(read, wait, session.is_some())).await {
                        ControlFlow::Break(result) => result,
                        ControlFlow::Continue(()) => continue,
                    }
                }
            };
            match (result, session) {
                // A change of the users depends on what they were, so the caller repeats it.
                (Err(Error::Refused(Refusal::UsersChanged { changed_at })), _)
                    if !matches!(command, Command::ChangeUsers(_)) =>
                {
                    users_at = Box::pin(self.renewed(caller, changed_at, command)).await?.users_at;
                }
                (Err(Error::Refused(refusal)), Some(session)) if ends_session(&refusal) => session.discard(),
                (result, _) => return result,
            }
        }
    }

    /// Executes a group read under one request id. Returns `Continue` if the read found no entries and must continue its wait
    /// under another id, because a borrowed session would expire before the deadline.
    async fn wait_for_entries(
        &self,
        mut read: Routed<'_>,
        wait: &mut Wait<'_, impl Future<Output = ()>>,
        is_session_borrowed: bool,
    ) -> ControlFlow<Result<Option<Committed>>> {
        let deadline = wait.deadline;
        let until = if is_session_borrowed { deadline.min(Instant::now() + BORROW_TIME_MAX) } else { deadline };
        let finished = if wait.is_cancelled {
            None
        } else {
            tokio::select! {
                biased;
                result = self.send_group_read(&mut read, until) => Some(result),
                () = &mut wait.cancel => None,
            }
        };
        let Some(result) = finished else {
            wait.is_cancelled = true;
            // An earlier attempt may be delivering entries. A read with the same request id returns that delivery.
            return ControlFlow::Break(Box::pin(self.send_group_read(&mut read, Instant::now())).await);
        };
        match &result {
            Ok(None) if until < deadline => ControlFlow::Continue(()),
            Ok(committed) if delivers_nothing(committed) && (until..deadline).contains(&Instant::now()) => {
                ControlFlow::Continue(())
            }
            _ => ControlFlow::Break(result),
        }
    }

    /// Borrows a session for a command without a request id. Opens a session if none is idle.
    async fn borrow_session(&self, request: Option<RequestId>) -> Result<Option<BorrowedSession>> {
        let Some(sessions) = self.sessions.as_ref().filter(|_| request.is_none()) else { return Ok(None) };
        match sessions.take() {
            Some(session) => Ok(Some(session)),
            None => Box::pin(self.open_session(sessions)).await.map(Some),
        }
    }

    async fn open_session(&self, sessions: &Sessions) -> Result<BorrowedSession> {
        let command = OpenSession { owner: Some(String::new()) }.into();
        match self.send_with_retries(&mut Routed::new(None, &command, 0), Instant::now()).await {
            Ok(Some(Committed { outcome: Ok(Reply::SessionOpened(opened)), .. })) => {
                Ok(sessions.opened(opened.session))
            }
            Ok(_) => Err(Error::Internal("the reply does not fit the command")),
            // The client's command was not proposed, and an unused session expires.
            Err(Error::Unavailable(Unavailable::CommitUnknown(_))) if self.replica.makes_progress() => {
                Err(Unavailable::Overloaded { limit: self.limits.proposals_max as u64 }.into())
            }
            Err(Error::Unavailable(Unavailable::CommitUnknown(_))) => Err(Unavailable::NoLeader.into()),
            Err(error) => Err(error),
        }
    }

    /// Sends a group read, and ensures that an empty result stays true. Sessions do not record a read that finds nothing, so
    /// a lost attempt that arrives late could still deliver entries, which no client would receive. After a lost attempt,
    /// another command therefore uses up the request id before the empty result is returned.
    async fn send_group_read(&self, routed: &mut Routed<'_>, until: Instant) -> Result<Option<Committed>> {
        let result = self.send_with_retries(routed, until).await;
        let command = replacement(routed.execute.command).filter(|_| routed.execute.request.is_some());
        let Some(command) = command else { return result };
        let is_recorded = match &result {
            Ok(committed) => !delivers_nothing(committed),
            Err(Error::Refused(Refusal::SequenceReused { .. })) => {
                // Either an earlier call for this request has used up the id, or the client has used it for another command.
                return match Box::pin(self.send_with_retries(&mut routed.with(&command), Instant::now())).await {
                    Err(Error::Refused(Refusal::SequenceReused { .. })) => result,
                    Ok(_) | Err(Error::Refused(_)) => Ok(None),
                    Err(error) => Err(error),
                };
            }
            // Without the session, a late attempt has no effect.
            Err(Error::Refused(Refusal::SessionNotFound { .. })) => true,
            Err(Error::Refused(_)) => false,
            Err(_) => return result,
        };
        if routed.outcome_unknown.is_none() || is_recorded || millstream_streams::mutant!(LateDeliveryNotRuledOut) {
            return result;
        }
        match Box::pin(self.send_with_retries(&mut routed.with(&command), Instant::now())).await {
            // The late attempt was first, and its delivery is recorded.
            Err(Error::Refused(Refusal::SequenceReused { .. })) => {
                Box::pin(self.send_with_retries(routed, Instant::now())).await
            }
            Ok(_) | Err(Error::Refused(_)) => {
                self.replica.mark("late_delivery_ruled_out");
                result
            }
            Err(error) => Err(error),
        }
    }

    /// Sends a command to the leader until its outcome is known; a group read waits for entries until `until`. Gives up after
    /// the service's timeouts.
    async fn send_with_retries(&self, routed: &mut Routed<'_>, until: Instant) -> Result<Option<Committed>> {
        let mut pause = PAUSE_MIN;
        // The timeouts count from the last time at which a leader had the command.
        let mut idle_since = Instant::now();
        loop {
            // Subscribed before the attempt, so that a change during it ends the pause.
            let leadership_changed = self.replica.leadership_changed();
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
                (idle_since, pause) = (Instant::now(), PAUSE_MIN);
            }
            let error = match failed {
                Failed::Final(error) => return Err(routed.final_error(error)),
                Failed::NotProposed(unavailable) => unavailable.into(),
                Failed::OutcomeUnknown(problem) if !routed.may_repeat() => return Err(unknown(problem)),
                Failed::OutcomeUnknown(problem) => {
                    // A client that repeats calls itself limits the time for an answer, and only the rest is limited here.
                    if routed.outcome_unknown.is_none() && self.sessions.is_none() {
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
                // The command has waited in the leader's queue, and would start again at its end.
                Error::Unavailable(Unavailable::Overloaded { .. }) => idle_since + timeout / 2,
                _ => idle_since + timeout,
            };
            if end <= Instant::now() {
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

    /// Makes one attempt. It ends at `answer_by`, or later if the command was proposed on this node and the node still commits
    /// commands: then the outcome will be known.
    async fn attempt(
        &self,
        routed: &mut Routed<'_>,
        until: Instant,
        answer_by: Instant,
        was_accepted: &AtomicBool,
    ) -> std::result::Result<Option<Committed>, Failed> {
        let now = Instant::now();
        routed.execute.wait = until.saturating_duration_since(now);
        let leadership = self.replica.leadership();
        let is_here = matches!(leadership, Leadership::Leader { .. });
        // The rest of the time is for the commit, of which another leader needs more.
        let time = answer_by.saturating_duration_since(now);
        let queue_timeout = if is_here { time / 4 * 3 } else { time / 2 };
        routed.execute.queue_timeout = Some(queue_timeout).filter(|_| !self.timeouts.leader.is_zero());
        let on_blocked = || {
            was_accepted.store(true, Ordering::Relaxed);
            (routed.on_blocked)();
        };
        // If the caller drops this future, the attempt may still be proposed.
        let before = routed.outcome_unknown.replace("the call was cancelled".into());
        let mut end = answer_by;
        let result = {
            let mut attempt = pin!(self.send_to_leader(routed.execute, leadership, &on_blocked));
            loop {
                match tokio::time::timeout_at(end, &mut attempt).await {
                    Ok(result) => break result,
                    Err(_) if is_here && self.replica.makes_progress() => end = Instant::now() + PROGRESS_INTERVAL,
                    Err(_) => break Err(Failed::OutcomeUnknown("no answer in time".into())),
                }
            }
        };
        routed.outcome_unknown = before;
        result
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
                let readable = self.replica.check_leader_can_read(leader.node_id, execute.command);
                readable.map_err(|refusal| Failed::Final(refusal.into()))?;
                let Ok(_permit) = self.remote_calls.try_acquire() else {
                    let limit = remote_calls_max(&self.limits) as u64;
                    return Err(Failed::NotProposed(Unavailable::Overloaded { limit }));
                };
                self.replica.mark("forwarded");
                let time = execute.wait.saturating_add(ANSWER_TIME_MAX);
                match Box::pin(self.replica.execute_at(leader.node_id, &execute, time, on_blocked)).await {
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
    fn new(request: Option<RequestId>, command: &'a Command, users_at: u64) -> Self {
        Self { execute: Execute::new(request, command, users_at), outcome_unknown: None, on_blocked: &|| {} }
    }

    /// Whether the command takes effect only once although it is sent again. A session that is opened twice does no harm: the
    /// other one expires.
    fn may_repeat(&self) -> bool {
        self.execute.request.is_some() || matches!(self.execute.command, Command::OpenSession(_))
    }

    /// Returns the error for the client after the last attempt has failed with `error`. An earlier attempt with an unknown
    /// outcome takes precedence, unless `error` is a refusal that proves that the attempt had no effect.
    fn final_error(&mut self, error: Error) -> Error {
        match &error {
            Error::Refused(refusal) if !leaves_outcome_open(refusal, self.execute.command) => error,
            _ => self.outcome_unknown.take().map_or(error, unknown),
        }
    }

    /// Returns another command with the same request id.
    fn with<'b>(&'b self, command: &'b Command) -> Routed<'b> {
        let execute = Execute::new(self.execute.request, command, self.execute.users_at);
        Routed { outcome_unknown: self.outcome_unknown.clone(), execute, on_blocked: &|| {} }
    }
}

fn delivers_nothing(committed: &Option<Committed>) -> bool {
    match committed {
        Some(Committed { outcome: Ok(Reply::Delivered(delivered)), .. }) => delivered.is_empty(),
        Some(_) => false,
        None => true,
    }
}

/// A command that uses up the request id of a group read or a pop, as its outcome is always recorded. A group read creates its
/// consumer itself.
fn replacement(command: &Command) -> Option<Command> {
    if let Command::WriteValues(_) = command {
        return Some(WriteValues::internal(Vec::new(), KeyWrite::Nothing).into());
    }
    let Command::ReadGroup(ReadGroup { group, consumer, streams, .. }) = command else { return None };
    let stream = streams.first()?.stream.clone();
    Some(CreateConsumer { stream, group: group.clone(), consumer: consumer.clone() }.into())
}

fn unknown(problem: impl Into<String>) -> Error {
    Unavailable::CommitUnknown(problem.into()).into()
}

/// Whether an earlier attempt of a command may have been applied although a repeat of it was refused.
fn leaves_outcome_open(refusal: &Refusal, command: &Command) -> bool {
    match refusal {
        // The session may have expired together with the recorded outcome.
        Refusal::SessionNotFound { .. } | Refusal::SequenceOutOfWindow { .. } => true,
        // Leaders that know different feature levels encode the command differently, so it looks like another one.
        Refusal::SequenceReused { .. } => command.is_newer_than_first_release(),
        // An earlier leader may have known that all members support the command.
        refusal => refusal.is_unsupported(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_repeat_that_looks_like_another_command_leaves_the_outcome_open() {
        let old = OpenSession::default().into();
        let new = OpenSession { owner: Some("ada".into()) }.into();
        let reused = Refusal::SequenceReused { sequence: 1 };
        assert!(leaves_outcome_open(&reused, &new));
        assert!(!leaves_outcome_open(&reused, &old), "all leaders encode it alike");
        assert!(leaves_outcome_open(&Refusal::SessionNotFound { session: 1 }, &old));
        assert!(!leaves_outcome_open(&Refusal::LimitExceeded { field: "ids".into(), limit: 1 }, &new));
    }
}
