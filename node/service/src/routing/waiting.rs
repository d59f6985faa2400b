//! Routes the commands that can wait: group reads and blocking pops.
//!
//! XREADGROUP, `ReadGroup` and `Consume` all begin at [`Service::execute_waiting`], and go to the [leader](crate::leader). The leader lets
//! a read wait, and its queue puts concurrent reads into one log entry.

use std::ops::ControlFlow;
use std::pin::{Pin, pin};

use millstream_node_access::Caller;
use millstream_node_network::Committed;
use millstream_node_watch::Permit;
use millstream_streams::commands::values::KeyWrite;
use millstream_streams::{
    Command, CreateConsumer, Delivered, Delivery, ReadGroup, Refusal, Reply, RequestId, WriteValues,
};
use tokio::time::Instant;

use super::retries::Routed;
use crate::routing::sessions::BORROW_TIME_MAX;
use crate::{Error, Obstacle, Result, Service};

/// How long a group read waits for entries.
pub(super) struct Wait<'a, C> {
    deadline: Instant,
    /// Resolves when the client ends the wait before the deadline.
    cancel: Pin<&'a mut C>,
    /// Whether `cancel` has resolved, after which it must not be polled.
    is_cancelled: bool,
    /// Called when the read begins to wait.
    pub(super) on_blocked: &'a (dyn Fn() + Sync),
}

impl<'a, C> Wait<'a, C> {
    pub(super) fn new(deadline: Instant, cancel: Pin<&'a mut C>, on_blocked: &'a (dyn Fn() + Sync)) -> Self {
        Self { deadline, cancel, is_cancelled: false, on_blocked }
    }
}

/// How long a command waits until it finds something.
pub struct Blocking<'a, C> {
    pub deadline: Instant,
    /// Resolves when the client ends the wait before the deadline.
    pub cancel: C,
    /// Called when the command begins to wait.
    pub on_blocked: &'a (dyn Fn() + Sync),
    /// The caller's place among the waiting clients, if it has one already. The parts of a read of very many streams share one.
    pub permit: Option<&'a Permit>,
}

impl<C> Blocking<'_, C> {
    pub fn until(deadline: Instant, cancel: C) -> Self {
        Self { deadline, cancel, on_blocked: &|| {}, permit: None }
    }
}

impl Service {
    /// Executes a group read or a blocking pop. `None`: it has found nothing. If too many calls of this node wait, it is executed
    /// without a wait, and refused if it finds nothing.
    pub async fn execute_waiting(
        &self,
        request: Option<RequestId>,
        caller: &Caller,
        command: &Command,
        Blocking { deadline, cancel, on_blocked, permit }: Blocking<'_, impl Future<Output = ()>>,
    ) -> Result<Option<Committed>> {
        let measured = self.records().measure(command.name());
        let on_blocked = || {
            measured.waits();
            on_blocked();
        };
        let now = Instant::now();
        let needs_permit = now < deadline && permit.is_none();
        let permit = needs_permit.then(|| self.replica.watch().permits().acquire(command.keys())).transpose();
        let cancel = pin!(cancel);
        let wait = match permit {
            Ok(_) => Wait::new(deadline, cancel, &on_blocked),
            Err(_) => Wait::new(now, cancel, &|| {}),
        };
        let result = Box::pin(self.route(request, caller, command, Some(wait))).await;
        measured.end(match (result, permit) {
            (Ok(committed), Err(full)) if delivers_nothing(&committed) => Err(full.into()),
            (result, _) => result,
        })
    }

    /// Executes a group read under one request id. Returns `Continue` if the read found no entries and must continue
    /// its wait under another id, because a borrowed session would expire before the deadline.
    ///
    /// A held node delivers nothing, so it refuses a read that has no recorded outcome, instead of letting its client wait.
    pub(super) async fn wait_for_entries(
        &self,
        mut read: Routed<'_>,
        wait: &mut Wait<'_, impl Future<Output = ()>>,
        is_session_borrowed: bool,
    ) -> ControlFlow<Result<Option<Committed>>> {
        let mut is_held = self.replica.hold().is_some();
        let now = Instant::now();
        let deadline = if is_held { now } else { wait.deadline };
        let until = if is_session_borrowed { deadline.min(now + BORROW_TIME_MAX) } else { deadline };
        let finished = if wait.is_cancelled {
            None
        } else {
            tokio::select! {
                biased;
                result = self.send_group_read(&mut read, until) => Some(result),
                () = &mut wait.cancel => None,
                _ = self.node().obstructed_by(|obstacle| matches!(obstacle, Obstacle::Held { .. })), if now < deadline => {
                    is_held = true;
                    None
                }
            }
        };
        let result = match finished {
            Some(result) => result,
            None => {
                wait.is_cancelled = true;
                // An earlier attempt may be delivering entries. A read with the same request id returns that delivery.
                Box::pin(self.send_group_read(&mut read, Instant::now())).await
            }
        };
        match &result {
            Ok(committed) if is_held && delivers_nothing(committed) => ControlFlow::Break(Err(Refusal::Held.into())),
            _ if wait.is_cancelled => ControlFlow::Break(result),
            Ok(None) if until < deadline => ControlFlow::Continue(()),
            Ok(committed) if delivers_nothing(committed) && (until..deadline).contains(&Instant::now()) => {
                ControlFlow::Continue(())
            }
            _ => ControlFlow::Break(result),
        }
    }

    /// Sends a group read, and ensures that an empty result stays true. Sessions do not record a read that finds
    /// nothing, so a lost attempt that arrives late could still deliver entries, which no client would receive. After a
    /// lost attempt, another command therefore uses up the request id before the empty result is returned.
    async fn send_group_read(&self, routed: &mut Routed<'_>, until: Instant) -> Result<Option<Committed>> {
        let result = self.send_with_retries(routed, until).await;
        if routed.execute.request.is_none() {
            return result;
        }
        let Some(command) = replacement(routed.execute.command) else { return result };
        let is_recorded = match &result {
            Ok(committed) => !delivers_nothing(committed),
            Err(Error::Refused(Refusal::SequenceReused { .. })) => {
                // Either an earlier call for this request has used up the id, or the client has used it for another
                // command.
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
}

/// The result of a group read that has found nothing, and so has no log entry.
pub fn nothing_delivered(read: &ReadGroup) -> Committed {
    let nothing = Delivered { streams: vec![Delivery::default(); read.streams.len()], more: false };
    Committed::without_entry(Ok(nothing.into()), Vec::new())
}

fn delivers_nothing(committed: &Option<Committed>) -> bool {
    match committed {
        Some(Committed { outcome: Ok(Reply::Delivered(delivered)), .. }) => delivered.is_empty(),
        Some(_) => false,
        None => true,
    }
}

/// A command that uses up the request id of a group read or a pop, as its outcome is always recorded. A group read
/// creates its consumer itself.
fn replacement(command: &Command) -> Option<Command> {
    if let Command::WriteValues(_) = command {
        return Some(WriteValues::internal(Vec::new(), KeyWrite::Nothing).into());
    }
    let Command::ReadGroup(ReadGroup { group, consumer, streams, .. }) = command else { return None };
    let stream = streams.first()?.stream.clone();
    Some(CreateConsumer { stream, group: group.clone(), consumer: consumer.clone() }.into())
}
