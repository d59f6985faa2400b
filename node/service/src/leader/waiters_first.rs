//! Serves waiting clients before the next command, as Redis does.
//!
//! The pop of a waiting client is a log entry of its own, which the leader proposes after it has applied the push. A command that
//! could remove the new element must not get into the log between the two.

use std::time::Duration;

use millstream_node_network::{Committed, Execute};
use millstream_node_replica::{Turn, Unavailable};
use millstream_streams::{Command, Key, Refusal};

use crate::{Result, Service};

impl Service {
    /// Lets woken clients go ahead of a command that could remove what they wait for.
    ///
    /// Refuses a pipeline that adds an awaited element and could then remove it. Its node sends the requests one by one instead. A
    /// retry is not refused, because the first attempt may have been applied.
    pub(crate) async fn let_waiters_go_first(&self, command: &Command, is_first_attempt: bool) -> Result<()> {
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

    /// Returns true if a command could remove an awaited element whose push is proposed but not applied yet. It needs
    /// [`propose_after_waiters`](Self::propose_after_waiters).
    pub(crate) fn may_take_from_waiters(&self, command: &Command) -> bool {
        let watch = self.replica.watch();
        watch.has_queues() && command.may_remove_from(|key| watch.awaits_elements(key))
    }

    /// Proposes a command when all earlier ones are applied, and the clients that they have woken are served.
    pub(crate) async fn propose_after_waiters(&self, call: Execute<'_>) -> Result<Committed> {
        Ok(self.propose_in_turn(self.take_turn().await, call).await?)
    }

    /// Stops other proposals, and returns when the earlier ones and the pops of the clients that they have woken are applied.
    pub(crate) async fn take_turn(&self) -> Turn<'_> {
        self.replica.stop_proposals(self.serve_waiters(None)).await
    }

    /// Proposes a command. If it lets an awaited key expire soon, the clients that it wakes go before the next command.
    pub(crate) async fn propose_in_turn(
        &self,
        turn: Turn<'_>,
        call: Execute<'_>,
    ) -> std::result::Result<Committed, Unavailable> {
        let watch = self.replica.watch();
        if watch.has_queues() && call.command.may_expire_soon(|key| watch.awaits_elements(key)) {
            return Box::pin(self.replica.propose_before_waiters(turn, call, self.serve_waiters(None))).await;
        }
        self.replica.propose_in_turn(turn, call).await
    }

    /// Waits until the woken clients of these keys have proposed their commands. `None`: the clients that wait for any element.
    pub(crate) async fn serve_waiters(&self, keys: Option<&[&Key]>) {
        // A client of a follower may need as long as [`Service::may_take`].
        let time_max = Duration::from_millis(self.replica.config().raft.election_ms_max);
        let _ = tokio::time::timeout(time_max, self.replica.watch().woken_served(keys)).await;
    }
}
