//! Executes independent commands of Redis clients as one log entry.

pub(crate) mod coalesce;
pub(crate) mod coalesce_queue;

use millstream_node_access::Caller;
use millstream_node_replica::{Committed, Unavailable};
use millstream_streams::{Batch, BatchMode, Batched, Command, Pipeline, Pipelined, Refusal, Reply};

use crate::long_replies::prepare_for_results;
use crate::{Error, Result, Service};

impl Service {
    /// Executes the first commands, at least one, in one log entry; each has the outcome that it would have had alone. The
    /// caller must execute the others again. If the entry as a whole is refused, the commands may still succeed one by one.
    ///
    /// With `is_atomic`, the commands form a transaction instead, so one refusal refuses the entry.
    pub async fn execute_pipeline(
        &self,
        caller: &Caller,
        mut commands: Vec<Command>,
        is_atomic: bool,
    ) -> Result<Vec<Committed>> {
        commands.iter().try_for_each(|command| self.accounts().check_transaction(caller, command))?;
        let measured = self.records().measure_pipeline(&commands);
        let audited = self.begin_audit(caller, &commands);
        let result = self.execute_together(caller, &mut commands, is_atomic).await;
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
        is_atomic: bool,
    ) -> Result<Vec<Committed>> {
        let all = merge(std::mem::take(commands), is_atomic);
        let executed = self.internal().execute_permitted(None, caller, &all).await;
        if let Command::Batch(Batch { operations: requests, .. }) | Command::Pipeline(Pipeline { requests, .. }) = all {
            *commands = requests;
        }
        let Committed { log_index, term, outcome, entries, repeated, work_time } =
            executed.map_err(unknown_if_applied)?;
        let reply = outcome.map_err(|refusal| unknown_if_applied(Error::Refused(refusal)))?;
        let (Reply::Pipelined(Pipelined { results }) | Reply::Batched(Batched { results })) = reply else {
            return Err(Error::Internal("the reply does not fit the command"));
        };
        self.replica.mark("pipeline_applied");
        let mut entries = entries.into_iter();
        let committed = commands.iter().zip(results).map(|(command, outcome)| {
            let count = outcome.as_ref().map_or(0, |reply| command.payloads(reply));
            Committed { log_index, term, outcome, entries: entries.by_ref().take(count).collect(), repeated, work_time }
        });
        Ok(committed.collect())
    }
}

fn merge(requests: Vec<Command>, is_atomic: bool) -> Command {
    if is_atomic {
        return Batch { operations: requests, guards: Vec::new(), mode: BatchMode::AllOrNothing }.into();
    }
    if millstream_streams::mutant!(MergedRequestsShareRefusals) {
        return Batch { operations: requests, guards: Vec::new(), mode: BatchMode::ContinueOnError }.into();
    }
    Pipeline { requests, request_ids: None }.into()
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
