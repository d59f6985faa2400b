//! Small appends and acknowledgements that Redis clients send at the same time share a log entry, like those of one pipeline.
//!
//! They become one [`Batch`], which needs one request id, one call to the leader and one pass through openraft. Each client gets
//! the outcome that its command would have had alone. No command waits for a timer or for a commit here.

use futures::FutureExt;
use futures::future::join_all;
use millstream_streams::{Batch, BatchMode, Command, References, Reply};
use tokio::sync::oneshot;

use super::batch_queue::Queued;
use super::{Error, Result, Service};
use crate::access::Caller;
use crate::replica::{Committed, SMALL_BYTES_MAX, Unavailable};
use crate::world::spawn;

impl Service {
    /// [`execute`](Self::execute) without a request id, perhaps in one log entry with the commands of other callers.
    pub(crate) async fn execute_batched(&self, caller: &Caller, command: &Command) -> Result<Committed> {
        // Boxed, so that the future of a command in a batch stays small.
        let alone = || self.execute(None, caller, command).boxed();
        let Some(bytes) = bytes_in_batch(command) else { return alone().await };
        let in_progress = self.batch_queue.begin();
        if in_progress.is_alone {
            return alone().await;
        }
        let measured = self.measure(command.name());
        let (result, outcome) = oneshot::channel();
        if self.batch_queue.push(Queued { caller: caller.clone(), command: command.clone(), bytes, result }) {
            // In a task, because the other commands must continue if this caller is cancelled.
            spawn(self.clone().execute_queued());
        }
        measured.end(outcome.await.unwrap_or(Err(Unavailable::Stopped.into())))
    }

    async fn execute_queued(self) {
        // The connections that have a request run first.
        tokio::task::yield_now().await;
        join_all(self.batch_queue.take().into_iter().map(|batch| self.execute_batch(batch).boxed())).await;
    }

    async fn execute_batch(&self, batch: Vec<Queued<Result<Committed>>>) {
        let Some(caller) = batch.first().map(|first| first.caller.clone()) else { return };
        let (commands, senders): (_, Vec<_>) = batch.into_iter().map(|queued| (queued.command, queued.result)).unzip();
        let mut results = self.execute_all(&caller, commands).await;
        if millstream_streams::mutant!(BatchedAnswersExchanged) {
            results.reverse();
        }
        for (sender, result) in senders.into_iter().zip(results) {
            // Fails if the caller was cancelled.
            let _ = sender.send(result);
        }
    }

    /// Returns the result of each command.
    async fn execute_all(&self, caller: &Caller, operations: Vec<Command>) -> Vec<Result<Committed>> {
        let count = operations.len();
        if let [command] = &operations[..] {
            return vec![self.execute_permitted(None, caller, command).await];
        }
        self.replica.mark("commands_batched");
        let command = Batch { operations, guards: Vec::new(), mode: BatchMode::ContinueOnError }.into();
        match (self.execute_permitted(None, caller, &command).await, &command) {
            (Ok(Committed { log_index, term, outcome: Ok(Reply::Batched(batched)), .. }), _) => {
                let committed = |reply| Committed { log_index, term, outcome: Ok(reply), entries: Vec::new() };
                batched.results.into_iter().map(|outcome| Ok(committed(outcome?))).collect()
            }
            // The user has just lost a permission, and nothing was applied. Some of the commands may not need it.
            (Err(Error::Denied(_)), Command::Batch(batch)) => {
                join_all(batch.operations.iter().map(|each| self.execute_permitted(None, caller, each).boxed())).await
            }
            (Err(error), _) => vec![Err(error); count],
            (Ok(_), _) => vec![Err(Error::Internal("the reply does not fit the command")); count],
        }
    }
}

/// `None` if the command must have an entry of its own.
fn bytes_in_batch(command: &Command) -> Option<usize> {
    let is_independent = match command {
        // Other trims take long, or use up a limit that holds for the whole batch.
        Command::Append(append) => append.trim.is_none_or(|trim| trim.references == References::Keep),
        Command::Ack(_) => true,
        _ => false,
    };
    let bytes = (is_independent && command.check().is_ok()).then(|| command.byte_len_in_batch());
    bytes.filter(|bytes| *bytes <= SMALL_BYTES_MAX / 2)
}
