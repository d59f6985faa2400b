//! Executes the commands of a connection on the leader.

use std::time::Duration;

use millstream_node_service::{self as service, Committed, Error};
use millstream_streams::redis::Resp;
use millstream_streams::redis::call::{Executed, Operation};
use millstream_streams::redis::complete::{Progress, Recipient};
use millstream_streams::{ClusterLimit, Command};
use tokio::time::Instant;

use super::large_replies::is_large_read;
use super::parts::must_fail;
use super::{Barrier, Connection};

impl Connection {
    /// Executes the commands of one request, and returns its reply.
    pub(super) async fn write_operation(&mut self, operation: Operation) -> Resp {
        if operation.takes_several() {
            return Box::pin(self.write_completely(operation, None)).await;
        }
        let executed = match &operation.commands[..] {
            [command] => self.write(command).await,
            _ => Box::pin(self.write(&operation.to_command())).await,
        };
        match executed {
            Ok(executed) => self.reply_to_write(operation, executed),
            Err(error) => self.failed(&error),
        }
    }

    /// Begins a request that may need several commands.
    pub(super) fn progress(&self, operation: Operation) -> Progress {
        Progress::new(operation, Recipient::Client { bytes_max: self.limit(ClusterLimit::Reply) as u64 })
    }

    /// Executes an operation as several log entries, between which other clients may write. `first` is the result of its first command,
    /// if that was applied already.
    pub(super) async fn write_completely(&mut self, operation: Operation, mut first: Option<Executed>) -> Resp {
        let mut progress = self.progress(operation);
        let mut has_begun = false;
        while let Some(command) = progress.next_command() {
            let executed = match first.take() {
                Some(executed) => executed,
                None => match Box::pin(self.write(&command)).await {
                    Ok(executed) => executed,
                    Err(error) if !has_begun => return self.failed(&error),
                    Err(error) if let Command::ReadGroup(read) = &*command => {
                        if must_fail(read, &error) {
                            return self.failed(&error);
                        }
                        break;
                    }
                    Err(_) => return Resp::Error("UNKNOWN the first of the ids were done, perhaps all of them".into()),
                },
            };
            self.deliveries.note(&command, &executed.0);
            progress.add(executed);
            has_begun = true;
        }
        progress.reply()
    }

    /// The reply to a request that was applied as one command.
    pub(super) fn reply_to_write(&mut self, operation: Operation, mut executed: Executed) -> Resp {
        if let [command] = &operation.commands[..] {
            self.hide_names(command, &mut executed.0);
            self.deliveries.note(command, &executed.0);
        }
        operation.reply_to_command(executed)
    }

    /// Executes a command. A refusal is an outcome.
    pub(crate) async fn write(&mut self, command: &Command) -> service::Result<Executed> {
        if self.has_write_rate() {
            Box::pin(self.wait_for_rate(std::slice::from_ref(command))).await;
        }
        let began = self.begin_write().await?;
        let arrivals = self.wire.arrivals();
        let caller = self.caller.as_ref().map_err(|why| Error::Denied(why.clone()))?;
        let mut result = self.server.service.execute(None, caller, command).await;
        self.deadline.note(&result, began, self.server.options.wait);
        if self.server.clients.is_crowded() && result.as_ref().is_ok_and(|it| is_large_read(command, it)) {
            drop(result);
            result = Box::pin(self.repeat_with_memory(command)).await;
        }
        match result {
            Ok(committed) => {
                self.end_write(arrivals, committed.log_index, committed.work_time);
                Ok((committed.outcome, committed.entries))
            }
            Err(Error::Refused(refusal)) => {
                // A refusal comes without its time, and a stopped script must not look as if it had only waited.
                if command.operations().any(|it| matches!(it, Command::RunScript(_))) {
                    self.timing.leader_work = Some(began.elapsed());
                }
                Ok((Err(refusal), Vec::new()))
            }
            Err(error) => Err(error),
        }
    }

    /// Executes a command that had no effect again, when there is memory for its large reply.
    async fn repeat_with_memory(&mut self, command: &Command) -> service::Result<Committed> {
        let _turn = self.wait_for_memory().await;
        let caller = self.caller.as_ref().map_err(|why| Error::Denied(why.clone()))?;
        self.server.service.execute(None, caller, command).await
    }

    /// Executes the commands of several requests. See [`Service::execute_pipeline`](service::Service::execute_pipeline).
    pub(super) async fn write_pipeline(&mut self, mut commands: Vec<Command>) -> service::Result<Vec<Committed>> {
        let mut sizes = Vec::new();
        if self.has_write_rate() {
            sizes = Box::pin(self.wait_for_rate(&commands)).await;
            commands.truncate(sizes.len());
        }
        let began = self.begin_write().await?;
        let arrivals = self.wire.arrivals();
        let caller = self.caller.as_ref().map_err(|why| Error::Denied(why.clone()))?;
        // No change of Debezium may overtake a refused one.
        let is_atomic = self.debezium.is_some() && commands.iter().all(|it| matches!(it, Command::Append(_)));
        let result = Box::pin(self.server.service.execute_pipeline(caller, commands, is_atomic)).await;
        self.deadline.note(&result, began, self.server.options.wait);
        // The others are executed again.
        if let Some(others @ [_, ..]) = sizes.get(result.as_ref().map_or(0, Vec::len)..) {
            caller.account.usage.throttle.release(others.iter().sum());
        }
        let applied = result?;
        if let Some(first) = applied.first() {
            self.end_write(arrivals, first.log_index, first.work_time);
        }
        Ok(applied)
    }

    /// As [`begin_wait`](Self::begin_wait), for a command. Even a refusal shows the state of the leader, so later reads must
    /// not rely on an earlier barrier.
    pub(super) async fn begin_write(&mut self) -> service::Result<Instant> {
        self.barrier = None;
        self.timing.leader_work.get_or_insert_default();
        self.begin_wait().await
    }

    /// Records a write as the read barrier for the input of the first `arrivals` reads from the socket. The write was
    /// proposed after that input arrived, so it follows all writes that were acknowledged before.
    pub(super) fn end_write(&mut self, arrivals: u64, log_index: u64, work_time: Duration) {
        *self.timing.leader_work.get_or_insert_default() += work_time;
        self.last_write = self.last_write.max(log_index);
        self.hold_messages_from(log_index);
        self.barrier = (0 < log_index).then_some(Barrier { arrivals, unapplied: Some(log_index) });
    }
}
