//! Executes independent commands of Redis clients as one log entry, in a form that all members can apply.

pub(crate) mod coalesce;
pub(crate) mod coalesce_queue;

use millstream_node_access::Caller;
use millstream_node_replica::{Committed, Unavailable};
use millstream_streams::{Batch, BatchMode, Batched, Command, Pipeline, Pipelined, References, Refusal, Reply};

use crate::long_replies::prepare_for_results;
use crate::{Error, Result, Service};

impl Service {
    /// Executes the first commands, at least one, in one log entry; each has the outcome that it would have had alone. The
    /// caller must execute the others again. If the entry as a whole is refused, the commands may still succeed one by one.
    ///
    /// If all commands are plain appends and acknowledgements, they form a batch with this `mode`. With
    /// [`BatchMode::AllOrNothing`], one refusal then refuses the entry, and capacities are checked as for a transaction.
    pub async fn execute_pipeline(
        &self,
        caller: &Caller,
        mut commands: Vec<Command>,
        mode: BatchMode,
    ) -> Result<Vec<Committed>> {
        commands.iter().try_for_each(|command| self.accounts().check_transaction(caller, command))?;
        let measured = self.records().measure_pipeline(&commands);
        let audited = self.begin_audit(caller, &commands);
        let result = self.execute_together(caller, &mut commands, mode).await;
        if let Ok(results) = &result {
            prepare_for_results(results).await;
        }
        audited.end_all(result.as_deref());
        measured.end(&result);
        result
    }

    /// Executes commands like [`Service::execute_pipeline`], but does not count the call.
    /// The commands are moved into the entry and back.
    pub(crate) async fn execute_together(
        &self,
        caller: &Caller,
        commands: &mut Vec<Command>,
        mode: BatchMode,
    ) -> Result<Vec<Committed>> {
        let batch = |operations| Command::from(Batch { operations, guards: Vec::new(), mode: mode.clone() });
        // Every version can apply a batch, so it is preferred where it has the same effect.
        let independent = commands.iter().take_while(|command| is_independent(command)).count();
        let is_batch = independent == commands.len();
        let requests = std::mem::take(commands);
        let all = if is_batch { batch(requests) } else { Pipeline { requests, request_ids: None }.into() };
        let result = self.execute_split(caller, &all).await;
        if let Command::Batch(Batch { operations: requests, .. }) | Command::Pipeline(Pipeline { requests, .. }) = all {
            *commands = requests;
        }
        match result {
            result if is_batch => result,
            Err(Error::Refused(refusal)) if refusal.is_unsupported() && 1 < independent => {
                self.execute_split(caller, &batch(commands.iter().take(independent).cloned().collect())).await
            }
            result => result.inspect(|_| self.replica.mark("pipeline_applied")),
        }
    }

    /// Executes one command without a request id, and without counting the call.
    async fn execute_alone(&self, caller: &Caller, command: &Command) -> Result<Committed> {
        self.internal().execute_permitted(None, caller, command).await
    }

    /// Executes a pipeline or a batch, and returns the outcome of each of its commands with their entries.
    async fn execute_split(&self, caller: &Caller, all: &Command) -> Result<Vec<Committed>> {
        let executed = self.internal().execute_permitted(None, caller, all).await;
        let Committed { log_index, term, outcome, entries, repeated, work_time } =
            executed.map_err(unknown_if_applied)?;
        let reply = outcome.map_err(|refusal| unknown_if_applied(Error::Refused(refusal)))?;
        let ((Command::Pipeline(Pipeline { requests: commands, .. }), Reply::Pipelined(Pipelined { results }))
        | (Command::Batch(Batch { operations: commands, .. }), Reply::Batched(Batched { results }))) = (all, reply)
        else {
            return Err(Error::Internal("the reply does not fit the command"));
        };
        let mut entries = entries.into_iter();
        let committed = commands.iter().zip(results).map(|(command, outcome)| {
            let count = outcome.as_ref().map_or(0, |reply| command.payloads(reply));
            Committed { log_index, term, outcome, entries: entries.by_ref().take(count).collect(), repeated, work_time }
        });
        Ok(committed.collect())
    }
}

/// Whether a command uses none of the limits that the operations of a batch share.
fn is_independent(command: &Command) -> bool {
    match command {
        Command::Append(append) => append.trim.is_none_or(|trim| trim.references == References::Keep),
        Command::Ack(_) => true,
        _ => false,
    }
}

/// Callers repeat the commands of a refused entry one by one. If only its reply was lost, that would apply them twice. The entry may
/// have ended early, so it is unknown which of them were applied.
fn unknown_if_applied(error: Error) -> Error {
    match error {
        Error::Refused(Refusal::ReplyNotKept) => {
            Error::Unavailable(Unavailable::CommitUnknown("the reply was lost, and was too large to keep".into()))
        }
        error => error,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lost_reply_is_no_refusal() {
        let convert = |refusal| unknown_if_applied(Error::Refused(refusal));
        assert!(matches!(convert(Refusal::ReplyNotKept), Error::Unavailable(Unavailable::CommitUnknown(_))));
        assert!(matches!(convert(Refusal::Outdated), Error::Refused(Refusal::Outdated)));
    }
}
