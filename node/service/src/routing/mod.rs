//! Leader routing: sends each command to the leader, which executes it once.
//!
//! A command with a request id is sent again under the same id after a lost answer or a change of leaders, until its
//! outcome is known. The outcome stays unknown only if no leader can be reached for longer than
//! [`Timeouts::outcome`](super::Timeouts), or if the node of a gRPC client is cut off.
//! A command without an id is not sent again once it may have been proposed.
//!
//! `route` chooses the request id, if necessary from a session that it [borrows](borrow). [`retries`] then sends the
//! command under that id. Group reads and blocking pops pass through [`waiting`] between these two steps.

mod borrow;
pub(crate) mod internal;
mod retries;
pub(crate) mod segments;
pub(crate) mod sessions;
pub(crate) mod waiting;

use std::ops::ControlFlow;

use borrow::ends_session;
use millstream_node_access::Caller;
use millstream_node_network::Committed;
use millstream_node_replica::HoldKind;
use millstream_streams::{Command, Refusal, RequestId};
use retries::Routed;
use tokio::time::Instant;
use waiting::Wait;

use super::long_replies::prepare_for_results;
use super::{Error, Result, Service};

impl Service {
    /// Executes a command on the leader, for a caller that may do this as far as this node knows. The outcome is a
    /// reply; a refusal is an error.
    pub async fn execute(&self, request: Option<RequestId>, caller: &Caller, command: &Command) -> Result<Committed> {
        self.accounts().check_transaction(caller, command)?;
        // A Redis connection waits by itself, so that it notices when its client leaves.
        if caller.account.usage.throttle.has_rate() && self.clients_fail_over() {
            Box::pin(self.accounts().wait_for_rate(caller, command)).await?;
        }
        let measured = self.records().measure(command.name());
        let audited = self.begin_audit(caller, std::slice::from_ref(command));
        let result = if self.coalesces && request.is_none() {
            self.coalesce(caller, command).await
        } else {
            // Boxed, so that the future of a command that shares an entry stays small.
            Box::pin(self.internal().execute_permitted(request, caller, command)).await
        };
        if let Ok(committed) = &result {
            prepare_for_results(std::slice::from_ref(committed)).await;
        }
        audited.end(&result);
        // A Redis connection notes such errors itself, also those within transactions and scripts.
        if !self.coalesces
            && let Err(Error::Refused(refusal @ Refusal::LimitReached { limit, .. })) = &result
        {
            self.records().note_refusal(*limit, caller.name(), &refusal.to_string());
        }
        measured.end(result)
    }

    /// Gives a command a request id if it has none, and executes it. If the users have changed or a borrowed session
    /// has ended, the command had no effect, and starts again. Only group reads and pops have a `wait`.
    async fn route(
        &self,
        request: Option<RequestId>,
        caller: &Caller,
        command: &Command,
        mut wait: Option<Wait<'_, impl Future<Output = ()>>>,
    ) -> Result<Option<Committed>> {
        command.check()?;
        self.check_offload_defaults(command)?;
        let mut users_at = caller.users_at;
        loop {
            // A standby cannot open a session, and its scripts have no effects that a retry could repeat.
            let only_reads = self.replica.hold() == Some(HoldKind::Standby) && command.has_scripts();
            let session = if only_reads { None } else { self.borrow_session(request).await? };
            let request = session.as_ref().map(|session| session.request).or(request);
            // Here and below, rare branches are boxed. The future of every command would otherwise be as large as
            // theirs.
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
            match (&self.metrics, &result) {
                (Some(metrics), Ok(Some(committed))) => {
                    self.redeliveries.count(command, &committed.outcome);
                    metrics.refused_appends.count(committed.outcome.as_ref());
                }
                (Some(metrics), Err(Error::Refused(refusal))) => metrics.refused_appends.count(Err(refusal)),
                _ => {}
            }
            match (result, session) {
                // A change of the users depends on what they were, so the caller repeats it.
                (Err(Error::Refused(Refusal::UsersChanged { changed_at })), _)
                    if !matches!(command, Command::ChangeUsers(_)) =>
                {
                    users_at = Box::pin(self.accounts().renewed(caller, changed_at, command)).await?.users_at;
                }
                (Err(Error::Refused(refusal)), Some(session)) if ends_session(&refusal) => session.discard(),
                (result, _) => return result,
            }
        }
    }
}
