use minicbor::{Decode, Encode};

use super::Outcome;
use super::common::apply::{Apply, Context, Stop};
use super::common::nesting::{decode_request_results, decode_requests};
use super::{Command, batch};
use crate::cluster::sessions::{Admission, RequestId};
use crate::encoding::digest::Summary;
use crate::limits::{
    BATCH_IDS_MAX, BATCH_OPERATIONS_MAX, PIPELINE_LARGE_WORK, PIPELINE_UNCOUNTED_BYTES_MAX, SHARED_READS_MAX, WORK_MAX,
};
use crate::types::entry_id::EntryId;
use crate::types::names::StreamName;
use crate::types::refusal::Refusal;

/// Applies independent requests as one log entry. Each has the limits and the outcome that it would have in an entry of
/// its own.
///
/// A pipeline may end early, and the caller proposes the other requests again. It ends when its requests together have
/// reached the limits of one command. It also ends at a large request, whose reply may be incomplete, so that the
/// caller can complete it before the next request is applied: before that request if it is a query and not the first,
/// and otherwise after it. A request is large if it reaches the limit in bytes, or examines
/// [`PIPELINE_LARGE_WORK`](crate::limits::PIPELINE_LARGE_WORK) objects. Finally, it ends at
/// [`PIPELINE_UNCOUNTED_BYTES_MAX`](crate::limits::PIPELINE_UNCOUNTED_BYTES_MAX) and at
/// [`PIPELINE_ELEMENTS_MAX`](crate::limits::PIPELINE_ELEMENTS_MAX).
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Pipeline {
    /// At least one request: a batch, or an operation that may stand in a batch. Together they have at most as many
    /// operations and ids as one batch.
    #[n(0)]
    #[cbor(decode_with = "decode_requests")]
    pub requests: Vec<Command>,
    /// Set if the requests are at most [`SHARED_READS_MAX`] group reads of different clients: the id of each. Such a pipeline never ends
    /// early. A read that is not new, may need a segment, or follows reads with much work, is refused as `Outdated`, and must be proposed
    /// alone.
    #[n(1)]
    pub request_ids: Option<Vec<Option<RequestId>>>,
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Pipelined {
    /// The outcomes of the first requests, at least one. The other requests were not applied.
    #[n(0)]
    #[cbor(decode_with = "decode_request_results")]
    pub results: Vec<Outcome>,
}

impl Apply for Pipeline {
    type Reply = Pipelined;

    fn keys(&self) -> Vec<&StreamName> {
        Vec::new()
    }

    fn byte_len(&self) -> usize {
        self.requests.iter().flat_map(Command::operations).map(Command::byte_len_in_batch).sum()
    }

    fn check(&self) -> Result<(), Refusal> {
        if self.requests.is_empty() {
            return Err(Refusal::invalid("requests", "at least one request is needed"));
        }
        if let Some(ids) = &self.request_ids {
            Refusal::check_limit("request_ids", ids.len() as u64, SHARED_READS_MAX as u64)?;
            if ids.len() != self.requests.len() || !self.requests.iter().all(|it| matches!(it, Command::ReadGroup(_))) {
                return Err(Refusal::invalid("request_ids", "each needs one group read"));
            }
        }
        let mut operations = 0;
        for request in &self.requests {
            operations += match request {
                Command::Batch(batch) => batch.operations.len(),
                request if request.is_operation() => 1,
                _ => {
                    return Err(Refusal::invalid("requests", format!("{} cannot stand in a pipeline", request.name())));
                }
            };
        }
        Refusal::check_limit("requests", operations.max(self.requests.len()) as u64, BATCH_OPERATIONS_MAX as u64)?;
        Refusal::check_limit("requests.ids", self.ids(), BATCH_IDS_MAX)
    }

    fn ids(&self) -> u64 {
        self.requests.iter().map(Command::ids).sum()
    }

    fn summarize(&self, reply: &Pipelined, summary: &mut Summary) {
        for (request, result) in self.requests.iter().zip(&reply.results) {
            request.summarize_outcome(result, summary);
        }
    }

    fn apply(&self, context: &mut Context<'_>) -> Result<Pipelined, Stop> {
        if let Some(ids) = &self.request_ids {
            return self.apply_shared(ids, context);
        }
        let full_budget = context.budget;
        let uncounted_before = context.state.uncounted_bytes;
        let mut work = 0;
        let mut bytes = 0;
        let mut elements = 0;
        let mut results = Vec::with_capacity(self.requests.len());
        for request in &self.requests {
            let payloads = context.payloads.as_ref().map_or(0, |payloads| payloads.len());
            context.budget = full_budget;
            let outcome = request.run(context)?;
            // The next request gets the reserves that it would have alone. Not in a trial, which must agree with the log entry of its
            // effects, and that entry does not show where a request ends.
            if context.effects.is_none() {
                context.state.keyspace.settle_quotas();
            }
            let used = context.budget.used_of(&full_budget);
            let is_large = used.has_reached_bytes_max || PIPELINE_LARGE_WORK <= used.work;
            if is_large && matches!(request, Command::Query(_)) && !results.is_empty() {
                if let Some(collected) = &mut context.payloads {
                    collected.truncate(payloads);
                }
                break;
            }
            results.push(outcome);
            work += used.work;
            bytes += used.bytes;
            if is_large || WORK_MAX <= work || full_budget.bytes_left().is_some_and(|bytes_max| bytes_max <= bytes) {
                break;
            }
            elements += used.elements;
            if context.state.rule_set().pipeline_elements_max <= elements {
                break;
            }
            if let (Some(scripts), Some(effects)) = (&mut context.scripts, &context.effects)
                && scripts.is_full(effects, context.changes)
            {
                break;
            }
            if PIPELINE_UNCOUNTED_BYTES_MAX <= context.state.uncounted_bytes.wrapping_sub(uncounted_before) {
                break;
            }
        }
        Ok(Pipelined { results })
    }

    fn delivered<'a>(&'a self, reply: &'a Pipelined) -> Vec<(&'a StreamName, &'a [EntryId])> {
        batch::delivered(&self.requests, &reply.results)
    }
}

impl Pipeline {
    fn apply_shared(&self, ids: &[Option<RequestId>], context: &mut Context<'_>) -> Result<Pipelined, Stop> {
        let full_budget = context.budget;
        let mut results = Vec::with_capacity(ids.len());
        let mut work = 0;
        for (read, id) in self.requests.iter().zip(ids) {
            // Behind a new backlog, each read would look ahead by that much, and the node would serve nothing meanwhile.
            if WORK_MAX / 2 <= work {
                results.push(Err(Refusal::Outdated));
                continue;
            }
            let request = id.map(|id| (id, read.fingerprint()));
            let is_new =
                request.is_none_or(|(id, hash)| matches!(context.state.admit_request(id, hash), Admission::New));
            // A missing segment would undo the whole entry, but not its records.
            if !is_new || read.may_need_segments(context.state) {
                results.push(Err(Refusal::Outdated));
                continue;
            }
            context.budget = full_budget;
            let outcome = read.run(context)?;
            context.state.keyspace.settle_quotas();
            work += context.budget.used_of(&full_budget).work;
            if let Some((id, hash)) = request {
                context.state.record_request(id, hash, read, &outcome, context.index);
            }
            results.push(outcome);
        }
        Ok(Pipelined { results })
    }
}
