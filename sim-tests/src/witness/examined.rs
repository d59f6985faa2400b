//! What the checks of the witness have examined, for the timeline.

use super::Witness;
use crate::checks::{Check, Evidence};

impl Witness {
    /// The checks that had run at the end of the last [`Witness::check`], each with the number and the name of the things that it got.
    pub fn examined(&self, evidence: &Evidence) -> Vec<(Check, u64, &'static str)> {
        let inner = self.lock();
        let responses = || evidence.calls.iter().filter_map(|call| call.response.as_ref());
        let with_index = responses().filter(|response| response.index.is_some()).count() as u64;
        let entries = inner.log.entries().count() as u64;
        let mut examined = vec![
            (Check::AllApplyTheSame, entries, "log entries"),
            (Check::CommitsAreFinal, entries, "log entries"),
            (Check::LogHasNoGaps, entries, "log entries"),
            (Check::CheckpointsEndBetweenCommands, inner.checkpoints, "checkpoints"),
            (Check::LoadedSegmentsAreUnchanged, inner.checkpoints, "checkpoints"),
        ];
        if 0 < inner.recounts {
            examined.push((Check::QuotasMatchRecount, inner.recounts, "states"));
        }
        examined.extend(inner.checked.iter().map(|&check| match check {
            Check::ReplicasAreTheSame => (check, inner.states.indexes().count() as u64, "states"),
            Check::QueriesMatchModel => (check, inner.queries, "queries"),
            Check::AnswersMatchLog => (check, with_index, "responses"),
            Check::AnswersWithoutIndexMatchLog => (check, responses().count() as u64 - with_index, "responses"),
            Check::PolicyIsKept | Check::JobsAreAsConfirmed => (check, evidence.jobs.submitted.len() as u64, "jobs"),
            Check::PopsMatchLog | Check::MessagesMatchLog => (check, evidence.values.len() as u64, "calls on values"),
            Check::RealTimeIsKept | Check::TimePasses => (check, evidence.calls.len() as u64, "calls"),
            _ => (check, inner.commands, "commands"),
        }));
        examined
    }
}
