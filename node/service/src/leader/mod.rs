//! Execution on this node as the leader, for its own clients and for those of followers.

mod consumer_times;
mod pop;
mod presence;
pub(crate) mod questions;
mod read_group;

use std::pin::pin;

use millstream_node_network::{
    ChangeOutcome, CommandCalls, Committed, Execute, Executed, MemberChange, MembershipError, NodeDescription, Stored,
};
use millstream_node_replica::{Freshness, Leadership, Unavailable};
use millstream_node_types::NodeId;
use millstream_proto::admin::v1::UserUsage;
use millstream_streams::{Command, Query, Refusal, Takes, levels};
use tokio::time::Instant;

use crate::{Answered, Error, Result, Service};

/// Executes the commands that followers send.
pub struct LeaderCalls(pub Service);

#[async_trait::async_trait]
impl CommandCalls for LeaderCalls {
    async fn execute(&self, from: NodeId, call: Execute<'_>, on_blocked: &(dyn Fn() + Sync)) -> Executed {
        if let Err(refusal) = call.command.check() {
            return Ok(Some(Committed::refused(refusal)));
        }
        let permits = self.0.replica.watch().permits();
        let permit = (!call.wait.is_zero()).then(|| permits.acquire_for(from, call.command.keys()));
        let executing = pin!(self.0.execute_here(Some(from), call, on_blocked));
        match permit {
            None => self.0.replica.writes().wait_for_follower(executing).await,
            Some(Ok(_permit)) => executing.await,
            Some(Err(full)) => to_executed(Err(full.into())),
        }
    }

    async fn change_members(
        &self,
        change: MemberChange,
        users_at: u64,
    ) -> std::result::Result<ChangeOutcome, MembershipError> {
        self.0.replica.members().change_for_client(&change, users_at).await
    }

    fn stored(&self, log_index: u64) -> Option<Stored> {
        self.0.replica.remote().stored_here(log_index)
    }

    fn describe(&self) -> NodeDescription {
        self.0.node().describe()
    }

    fn usage(&self) -> Vec<UserUsage> {
        self.0.accounts().usage()
    }

    fn named_clients(&self) -> String {
        self.0.node().redis_server().map(|server| server.named_clients()).unwrap_or_default()
    }
}

impl Service {
    /// Executes a command that has been checked, if this node leads. `from` is the follower that has the client, if any. Calls
    /// `on_blocked` when a group read or a pop begins to wait.
    pub(crate) async fn execute_here(
        &self,
        from: Option<NodeId>,
        call: Execute<'_>,
        on_blocked: &(dyn Fn() + Sync),
    ) -> Executed {
        let Execute { request, command, users_at, wait, .. } = call;
        // Scripts and group reads look at the state before they propose anything.
        if self.replica.writes().lacks_version() {
            Box::pin(self.replica.writes().set_first_version()).await?;
        }
        if matches!(command, Command::Claim(_)) && self.refusal_by_pause(call).is_some() {
            // Another leader may have ended the pause.
            Box::pin(self.replica.reads().barrier(Freshness::Linearizable)).await?;
            if let Some(refusal) = self.refusal_by_pause(call) {
                return Ok(Some(Committed::refused(refusal)));
            }
        }
        let presence = || self.presence(if wait.is_zero() { None } else { from });
        let mut executed = match command {
            // Boxed, as the future of every command would otherwise be as large as these.
            Command::ReadGroup(read) => {
                Box::pin(self.read_group_here(request, read, users_at, Instant::now() + wait, presence(), on_blocked))
                    .await
            }
            Command::Query(query) => Box::pin(self.query_as_leader(query)).await.map(Some),
            Command::WriteValues(write) if let Some((kind, keys)) = write.awaited() => {
                let deadline = Instant::now() + wait;
                Box::pin(self.pop_here(request, (command, kind, keys), users_at, deadline, presence(), on_blocked))
                    .await
            }
            _ => {
                self.replica.writes().let_waiters_go_first(command).await;
                // If a pipeline adds an element for which a client waits, its next request must not remove that element. So such a
                // pipeline runs on a clone of the state like a script, which finds the request at which to divide it.
                let may_need_dividing = matches!(command, Command::Pipeline(_))
                    && self.replica.writes().takes_from_waiters(command) != Takes::Nothing;
                if may_need_dividing || command.has_scripts() {
                    Box::pin(self.run_scripts(call)).await.map(Some)
                } else {
                    // The usual way, also that of XADD: `submit` proposes the command, and returns when it is applied.
                    Ok(Some(self.replica.writes().submit(call).await?))
                }
            }
        };
        if let Ok(Some(committed)) = &mut executed {
            self.update_outcome(command, &mut committed.outcome);
        }
        to_executed(executed)
    }

    /// Keeps a claim that a worker repeats during a pause out of the log, unless an earlier attempt may have an outcome.
    fn refusal_by_pause(&self, call: Execute<'_>) -> Option<Refusal> {
        let now_ms = self.replica.time().stamp_ms();
        self.replica.with_state(|state| {
            let refusal = state.refusal_by_pause(call.command, now_ms)?;
            let is_new = call.is_first_attempt && call.request.is_none_or(|request| !state.request_recorded(&request));
            (is_new && levels::VERSION_0_7 <= state.feature_level()).then_some(refusal)
        })
    }

    /// Answers a query of a follower from the state of the leader, without the log.
    async fn query_as_leader(&self, query: &Query) -> Result<Committed> {
        self.barrier(Freshness::Linearizable).await?;
        match self.replica.leader().current() {
            Leadership::Leader { .. } => {}
            Leadership::Follower { leader } => return Err(Unavailable::NotLeader(leader).into()),
            Leadership::NoLeader => return Err(Unavailable::NoLeader.into()),
        }
        let Answered { answer, entries } = self.node().answer(query, self.limits.response_bytes_max).await?;
        let entries = entries.into_iter().map(Some).collect();
        Ok(Committed::without_entry(Ok(answer.into()), entries))
    }
}

fn to_executed(result: Result<Option<Committed>>) -> Executed {
    match result {
        Ok(committed) => Ok(committed),
        Err(Error::Refused(refusal)) => Ok(Some(Committed::refused(refusal))),
        Err(Error::Unavailable(unavailable)) => Err(unavailable),
        // Permissions are checked by the node that has the client.
        Err(Error::Denied(denied)) => Err(Unavailable::CommitUnknown(denied.to_string())),
        Err(Error::Storage(error)) => Err(Unavailable::CommitUnknown(error.to_string())),
        Err(Error::Archive(error)) => Err(Unavailable::CommitUnknown(error.to_string())),
        Err(Error::Internal(problem)) => Err(Unavailable::CommitUnknown(problem.into())),
    }
}
