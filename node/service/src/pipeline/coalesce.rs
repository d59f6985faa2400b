//! Small writes that Redis clients send at the same time share a log entry, like those of one pipeline.
//!
//! They need one request id, one call to the leader and one pass through openraft. Each client gets the outcome that its command
//! would have had alone.
//!
//! gRPC calls share no entries with writes. Their receipts contain the log index, and a guard with that index must fail after
//! any later change of the stream. Only concurrent group reads can have the same index.

use futures::FutureExt;
use futures::future::join_all;
use millstream_node_access::Caller;
use millstream_node_replica::{Committed, SMALL_BYTES_MAX, Unavailable};
use millstream_node_world::spawn;
use millstream_streams::Command;
use tokio::sync::oneshot;

use crate::pipeline::coalesce_queue::Queued;
use crate::{Error, Result, Service};

impl Service {
    /// Executes a command without a request id, perhaps in one log entry with the commands of other callers.
    pub(crate) async fn coalesce(&self, caller: &Caller, command: &Command) -> Result<Committed> {
        // Boxed, so that the future of a command that shares an entry stays small.
        let alone = || self.internal().execute_permitted(None, caller, command).boxed();
        let Some(bytes) = bytes_in_shared_entry(command) else { return alone().await };
        // The leader keeps the claims of a paused group out of the log.
        let is_paused = || self.replica.with_state(|state| state.refusal_by_pause(command, u64::MAX).is_some());
        if matches!(command, Command::Claim(_)) && is_paused() {
            return alone().await;
        }
        // Beside a command that succeeds, its refused fields would enter the log.
        if self.replica.writes().may_lack_room(command) {
            return alone().await;
        }
        let in_progress = self.coalesce_queue.begin();
        if in_progress.is_alone {
            return alone().await;
        }
        let (result, outcome) = oneshot::channel();
        if self.coalesce_queue.push(Queued { caller: caller.clone(), command: command.clone(), bytes, result }) {
            // In a task, because the other commands must continue if this caller is cancelled.
            spawn(self.clone().execute_queued());
        }
        outcome.await.unwrap_or(Err(Unavailable::Stopped.into()))
    }

    async fn execute_queued(self) {
        // Lets the other connections add their commands to the queue first.
        tokio::task::yield_now().await;
        if self.replica.leader().leads_for().is_some() {
            self.coalesce_queue.gather().await;
        }
        join_all(self.coalesce_queue.take().into_iter().map(|entry| self.execute_entry(entry).boxed())).await;
    }

    /// Executes the commands of one log entry, and sends each caller its result.
    async fn execute_entry(&self, entry: Vec<Queued<Result<Committed>>>) {
        let Some(caller) = entry.first().map(|first| first.caller.clone()) else { return };
        let (mut commands, mut senders): (Vec<_>, Vec<_>) =
            entry.into_iter().map(|queued| (queued.command, queued.result)).unzip();
        if millstream_streams::mutant!(BatchedAnswersExchanged) {
            senders.reverse();
        }
        let mut senders = senders.into_iter();
        let results = self.execute_first(&caller, &mut commands).await;
        let rest = commands.iter().skip(results.len());
        // Each result is sent at once, because a large one counts as memory of its client only from then on. Sending fails if the
        // caller was cancelled.
        for (result, sender) in results.into_iter().zip(&mut senders) {
            let _ = sender.send(result);
        }
        let caller = &caller;
        let execute = |(command, sender): (_, oneshot::Sender<_>)| {
            self.internal().execute_permitted(None, caller, command).map(|result| drop(sender.send(result))).boxed()
        };
        join_all(rest.zip(senders).map(execute)).await;
    }

    /// Returns the results of the first commands. The others have had no effect.
    async fn execute_first(&self, caller: &Caller, commands: &mut Vec<Command>) -> Vec<Result<Committed>> {
        if commands.len() < 2 {
            return Vec::new();
        }
        self.replica.mark("commands_batched");
        match self.execute_together(caller, commands, false).await {
            Ok(applied) => applied.into_iter().map(|it| Ok(Committed { outcome: Ok(it.outcome?), ..it })).collect(),
            // The cause may concern only some of the commands.
            Err(Error::Denied(_) | Error::Refused(_) | Error::Unavailable(Unavailable::DiskFull { .. })) => Vec::new(),
            Err(error) => vec![Err(error); commands.len()],
        }
    }
}

/// `None` if the command must have an entry of its own.
fn bytes_in_shared_entry(command: &Command) -> Option<usize> {
    // Only the leader knows whether a group read finds entries and whose turn it is, so the leader merges those.
    if matches!(command, Command::ReadGroup(_) | Command::ChangeUsers(_)) || command.check().is_err() {
        return None;
    }
    Some(command.byte_len_in_batch()).filter(|bytes| *bytes <= SMALL_BYTES_MAX / 2)
}
