//! A command of the log with its outcome, as the checks examine it.

use millstream_streams::{Command, DEFAULT_DB, Entry, Outcome, Pipeline, Refusal, Reply, RequestId};
use millstream_streams_model::Done;

/// A command of the log after the replay.
#[derive(Debug, Clone)]
pub struct Replayed {
    pub command: Command,
    /// The session and sequence number.
    pub request: Option<RequestId>,
    pub outcome: Outcome,
    /// Whether the command was applied, repeated or refused by its session.
    pub done: Done,
    /// The entries for the ids in the outcome, in the same order; `None`: deleted since. Empty for a repeated batch,
    /// where they are unknown.
    pub payloads: Vec<Option<Entry>>,
    /// The outcomes of the effects of scripts, which the reply does not contain.
    pub effects: Vec<Outcome>,
}

impl Replayed {
    /// The group reads that have shared this entry, each as if it had been alone. `None` for any other entry.
    pub(super) fn shared_reads(&self) -> Option<Vec<Replayed>> {
        let Command::Pipeline(Pipeline { request_ids: Some(ids), .. }) = &self.command else { return None };
        let mut payloads = self.payloads.iter().cloned();
        // The model follows only the default database.
        let count = |read: &Command, outcome: &Outcome| match outcome {
            Ok(reply) if read.keys().iter().all(|key| key.db() == DEFAULT_DB) => read.payloads(reply),
            _ => 0,
        };
        let reads = parts(&self.command, &self.outcome).zip(ids).map(|((command, outcome), &request)| Replayed {
            command: command.clone(),
            request,
            outcome: outcome.clone(),
            done: if *outcome == Err(Refusal::Outdated) { Done::NotTaken } else { Done::Now },
            payloads: payloads.by_ref().take(count(command, outcome)).collect(),
            effects: Vec::new(),
        });
        Some(reads.collect())
    }

    /// The effects of scripts with their outcomes.
    pub(super) fn effects(&self) -> impl Iterator<Item = (&Command, &Outcome)> {
        let effects = if let Command::CommitScripts(commit) = &self.command { &commit.effects[..] } else { &[] };
        effects.iter().zip(&self.effects)
    }
}

/// The commands of a batch or a pipeline with their outcomes; without the requests that a pipeline has not applied.
pub(super) fn parts<'a>(
    command: &'a Command,
    outcome: &'a Outcome,
) -> impl Iterator<Item = (&'a Command, &'a Outcome)> {
    let (commands, results) = match (command, outcome) {
        (Command::Batch(batch), Ok(Reply::Batched(batched))) => (&batch.operations[..], &batched.results[..]),
        (Command::Pipeline(pipeline), Ok(Reply::Pipelined(done))) => (&pipeline.requests[..], &done.results[..]),
        _ => (&[][..], &[][..]),
    };
    commands.iter().zip(results)
}
