//! Pipelines, which are an extension: independent requests as one command.

use millstream_streams::*;

use crate::outcome::{Step, Stop, is_same_refusal};
use crate::state::Model;

impl Model {
    /// The model does not count what a request examines, so it takes the number of applied requests from the observed
    /// outcome. It checks that there is at least one, and that none follows a request whose reply is incomplete.
    pub(crate) fn pipeline(&mut self, index: u64, command: &Pipeline, observed: Option<&Outcome>) -> Step<Pipelined> {
        let Some(Ok(Reply::Pipelined(Pipelined { results: observed }))) = observed else {
            return Err(format!("a valid pipeline is never refused: {observed:?}").into());
        };
        if !(1..=command.requests.len()).contains(&observed.len()) {
            return Err(format!("{} outcomes for {} requests", observed.len(), command.requests.len()).into());
        }
        self.corners.reach_if(observed.len() < command.requests.len(), "pipeline: ended early");
        let unused = self.shared.clone();
        let mut results = Vec::new();
        for (at, (request, observed)) in command.requests.iter().zip(observed).enumerate() {
            if self.shared.full {
                return Err(format!("request {at} was applied after one that reached the limit in bytes").into());
            }
            self.shared = unused.clone();
            // A refused batch discards the changes and payloads that the model has collected.
            let (changes, payloads) = (std::mem::take(&mut self.changes), std::mem::take(&mut self.payloads));
            let outcome = self.run(index, request, Some(observed));
            self.changes.splice(..0, changes);
            self.payloads.splice(..0, payloads);
            if 0 < at && self.shared.full && matches!(request, Command::Query(_)) {
                return Err(format!("request {at} is a query with an incomplete answer").into());
            }
            results.push(match outcome {
                Ok(reply) => Ok(reply),
                Err(Stop::Broken(problem)) => return Err(format!("request {at}: {problem}").into()),
                Err(Stop::Refused(refusals)) => {
                    let is_observed = |it: &&Refusal| observed.as_ref().is_err_and(|seen| is_same_refusal(it, seen));
                    Err(refusals.iter().find(is_observed).unwrap_or(&refusals[0]).clone())
                }
            });
        }
        Ok(Pipelined { results })
    }
}
