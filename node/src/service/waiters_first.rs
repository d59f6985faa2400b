//! Serves waiting clients before the next command, as Redis does.
//!
//! The pop of a waiting client is a log entry of its own, which the leader proposes after it has applied the push. A command that
//! could remove the new element must not get into the log between the two.

use std::time::Duration;

use millstream_streams::{Command, Key, Refusal};

use super::{Result, Service};
use crate::network::{Committed, Execute};

impl Service {
    /// Lets woken clients go ahead of a command that could remove what they wait for.
    ///
    /// Refuses a pipeline that adds an awaited element and could then remove it. Its node sends the requests one by one instead. A
    /// retry is not refused, because the first attempt may have been applied.
    pub(super) async fn let_waiters_go_first(&self, command: &Command, is_first_attempt: bool) -> Result<()> {
        let watch = self.replica.watch();
        if !watch.has_queues() {
            return Ok(());
        }
        if is_first_attempt && command.may_remove_what_it_adds(|key| watch.awaits_elements(key)) {
            self.replica.mark("pipeline_divided");
            return Err(Refusal::Outdated.into());
        }
        if command.operations().any(|operation| matches!(operation, Command::DeleteAll(_))) {
            Box::pin(self.serve_waiters(None)).await;
        }
        let keys: Vec<_> = command.operations().filter(|it| it.may_remove()).flat_map(Command::keys).collect();
        if !keys.is_empty() {
            Box::pin(self.serve_waiters(Some(&keys))).await;
        }
        Ok(())
    }

    /// Returns true if a command needs [`Replica::propose_before_waiters`](crate::replica::Replica::propose_before_waiters).
    pub(super) fn may_expire_before_waiters(&self, command: &Command) -> bool {
        let watch = self.replica.watch();
        watch.has_queues() && command.may_expire_soon(|key| watch.awaits_elements(key))
    }

    /// Proposes such a command.
    pub(super) async fn propose_before_waiters(&self, call: Execute<'_>) -> Result<Committed> {
        let turn = self.replica.stop_proposals().await;
        let served = self.serve_waiters(None);
        let mut committed =
            self.replica.propose_before_waiters(turn, call.request, call.command, call.users_at, served).await?;
        if let Ok(reply) = &mut committed.outcome {
            self.update_reply(call.command, reply);
        }
        Ok(committed)
    }

    /// Waits until the woken clients of these keys have proposed their commands. `None`: the clients that wait for any element.
    pub(super) async fn serve_waiters(&self, keys: Option<&[&Key]>) {
        // A client of a follower may need as long as [`Service::may_take`].
        let time_max = Duration::from_millis(self.replica.config().raft.election_ms_max);
        let _ = tokio::time::timeout(time_max, self.replica.watch().woken_served(keys)).await;
    }
}
